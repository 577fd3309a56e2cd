//! Sheets with a column for each item.

use super::*;
use crate::payout::fixtures::{Observed, fence, options, pay, read_with, results};
use crate::rewards::Rewards;

const RANKING: &str = "player_id,Gold,Gems\n1,500,20\n2,100,0\n3,0,0\n";

fn ranking(totals: [u128; 2]) -> PayoutOptions {
    options(|it| {
        it.add_bundle_column("gold=Gold");
        it.add_bundle_column("gems");
        it.expect_item_totals = ["gold", "gems"]
            .map(String::from)
            .into_iter()
            .zip(totals)
            .collect();
        it.events = vec!["s34".into()];
        (it.new_items, it.max_new_players) = (vec!["gold".into(), "gems".into()], 100);
    })
}

#[tokio::test]
async fn a_row_is_the_bundle_that_a_game_would_grant() {
    let ledger = Ledger::in_memory();
    let mut payout = Payout::read(RANKING.as_bytes(), &ranking([600, 20])).unwrap();
    payout.pay(&ledger, &fence(1), |_| {}).await.unwrap();
    let mut out = Vec::new();
    payout.write_results(&mut out).unwrap();
    assert_eq!(
        Vec::from_iter(str::from_utf8(&out).unwrap().lines().skip(1)),
        [
            "2,1,s34,gems,20,applied,1,",
            "2,1,s34,gold,500,applied,2,",
            "3,2,s34,gems,0,zero,,",
            "3,2,s34,gold,100,applied,3,",
            "4,3,s34,gems,0,zero,,",
            "4,3,s34,gold,0,zero,,",
        ]
    );
    let rewards = Rewards::unfenced(ledger.clone());
    rewards
        .grant(1, "s34", [("gold", 500), ("gems", 20)])
        .await
        .unwrap();
    rewards.grant(2, "s34", [("gold", 100)]).await.unwrap();
    assert_eq!(ledger.audit().await.unwrap().granted, 620);
}

#[tokio::test]
async fn a_bundle_that_differs_from_the_paid_one_is_a_conflict() {
    for paid in ["1,s34,gold,500", "1,s34,gems,20", "1,S34,gems,20"] {
        let ledger = Ledger::in_memory();
        pay(&ledger, paid).await;
        let mut payout = Payout::read(RANKING.as_bytes(), &ranking([600, 20])).unwrap();
        payout.pay(&ledger, &fence(1), |_| {}).await.unwrap();
        assert_eq!(results(&payout), ["conflict", "unpaid", "zero"], "{paid}");
        assert_eq!(ledger.audit().await.unwrap().claims, 1);
    }
}

#[tokio::test]
async fn an_interrupted_run_leaves_whole_bundles_and_the_next_pays_the_rest() {
    let ledger = Ledger::in_memory();
    let rows = String::from_iter((0..100).map(|player| format!("{player},5,1\n")));
    let read = || {
        Payout::read(
            format!("player_id,Gold,Gems\n{rows}").as_bytes(),
            &ranking([500, 100]),
        )
        .unwrap()
    };
    let (mut first, mut overtaken) = (read(), Observed::new(&ledger));
    overtaken.successor = Some(fence(2));
    first.pay_with(&overtaken, Some(&fence(1)), |_| {}).await.unwrap();
    let paid = results(&first).into_iter().filter(|it| *it == "applied").count();
    assert!((1..100).contains(&paid), "{paid}");
    assert_eq!(ledger.audit().await.unwrap().granted, 6 * paid as i128);

    read().pay(&ledger, &fence(2), |_| {}).await.unwrap();
    assert_eq!(ledger.audit().await.unwrap().granted, 600);
}

#[tokio::test]
async fn one_total_for_all_columns_is_not_enough_to_pay() {
    let mut options = ranking([0, 0]);
    (options.expect_item_totals, options.expect_total) = (Vec::new(), Some(620));
    let mut payout = Payout::read(RANKING.as_bytes(), &options).unwrap();
    let error = payout
        .pay(&Ledger::in_memory(), &fence(1), |_| {})
        .await
        .unwrap_err();
    assert!(error.to_string().contains("expect_item_totals"), "{error}");
}

#[test]
fn a_wrong_column_is_refused() {
    let with = |change: fn(&mut PayoutOptions)| {
        let mut options = ranking([600, 20]);
        change(&mut options);
        read_with(RANKING, &options)
    };
    for (problem, expected) in [
        (
            with(|it| it.add_bundle_column("keys")),
            "no header row has the column keys;",
        ),
        (
            with(|it| it.add_bundle_column("gold=Other")),
            "give each item one column",
        ),
        (
            with(|it| it.add_bundle_column("keys=gold")),
            "cannot be two columns",
        ),
        (
            with(|it| it.item = Some("gold".into())),
            "--bundle-column replaces --item",
        ),
        (
            with(|it| (0..31).for_each(|n| it.add_bundle_column(&format!("i{n}")))),
            "at most 32 items",
        ),
        (
            with(|it| it.events = vec!["e".repeat(256)]),
            "row 2: reward event id",
        ),
        (
            read_with(RANKING, &ranking([20, 600])),
            "the amounts of \"gold\" add up to 600",
        ),
        (
            read_with(RANKING.replace("100,0", "100,"), &ranking([600, 20])),
            "row 3: gems \"\": is empty",
        ),
    ] {
        assert!(problem.contains(expected), "{expected}: {problem}");
    }
}
