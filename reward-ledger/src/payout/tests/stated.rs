//! Files that contradict what their author has stated, or what the ledger has had.

use std::sync::atomic::Ordering;

use super::*;
use crate::payout::fixtures::{HEADER, Observed, fence, options, pay, read, read_with, results};
use crate::types::PlayerIdType;

fn payout(rows: &str, set: impl FnOnce(&mut PayoutOptions)) -> Payout {
    let mut options = options(set);
    options.events = ["a", "e", "f"].map(String::from).into();
    Payout::read(format!("{HEADER}\n{rows}").as_bytes(), &options).unwrap()
}

#[tokio::test]
async fn nothing_is_paid_without_an_expected_total() {
    let ledger = Ledger::in_memory();
    pay(&ledger, "1,welcome,gold,5").await;
    let mut payout = payout("1,e,gold,15", |_| {});
    payout.check(&ledger, None, |_| {}).await.unwrap();
    let error = payout.pay(&ledger, &fence(1), |_| {}).await.unwrap_err();
    assert!(
        error.to_string().starts_with("expect_total is required"),
        "{error}"
    );
    assert_eq!(ledger.audit().await.unwrap().granted, 5);
}

#[tokio::test]
async fn several_items_are_not_paid_with_one_total() {
    let ledger = Ledger::in_memory();
    pay(&ledger, "1,welcome,gold,1\n2,welcome,gems,1").await;
    let total = |it: &mut PayoutOptions| it.expect_total = Some(13_500);
    let mut mistaken = payout("1,e,gems,12500\n2,e,gold,1000", total);
    let error = mistaken.pay(&ledger, &fence(1), |_| {}).await.unwrap_err();
    assert!(
        error.to_string().starts_with("expect_item_totals is required"),
        "{error}"
    );
    assert_eq!(ledger.audit().await.unwrap().granted, 2);

    let mut single = payout("1,e,gold,13500\n2,e,gems,0", total);
    single.pay(&ledger, &fence(1), |_| {}).await.unwrap();
    assert_eq!(results(&single), ["applied", "zero"]);
}

#[test]
fn the_total_refuses_a_file_whose_amounts_were_misread() {
    for (rows, meant) in [
        ("1,e,a,15", 1_500),
        ("1,e,a,12,500", 12_500),
        ("1,e,a,12,50", 1_250),
        ("1,e,a,5\n2,e,a,7\nYhteensa,e,a,12", 12),
        ("1,e,a,5,\"open\n2,e,a,7,close\"", 12),
        ("1,e,a,1234567890123450", 1_234_567_890_123_456),
    ] {
        let problem = read_with(
            format!("{HEADER},note\n{rows}"),
            &options(|it| it.expect_total = Some(meant)),
        );
        assert!(problem.starts_with("the amounts add up to"), "{rows}: {problem}");
    }
    let above = read_with(
        format!("1,e,a,5\n{HEADER}\n2,e,a,5"),
        &options(|it| it.expect_total = Some(10)),
    );
    assert_eq!(above, "the amounts add up to 5, but 10 was expected");
}

#[test]
fn each_item_can_have_its_own_total() {
    let with = |totals: &[&str]| {
        let options = options(|it| totals.iter().for_each(|total| it.add_total(total).unwrap()));
        read_with(format!("{HEADER}\n1,e,gold,5\n2,e,a=b,7\n3,e,keys,0"), &options)
    };
    assert_eq!(
        with(&["gold=5", "a=b=7", "12"]),
        "1 e gold 5 / 2 e a=b 7 / 3 e keys 0"
    );
    assert!(with(&["gold=7", "a=b=5"]).starts_with("the amounts of \"gold\" add up to 5, but 7"));
    assert!(with(&["gold=5"]).starts_with("the item \"a=b\" has no expected total"));
    assert!(with(&["gold=5", "a=b=7", "gems=1"]).starts_with("the amounts of \"gems\" add up to 0"));
    let mut options = options(|it| it.expect_total = Some(1));
    for total in ["2", "gold=1,500", "gold=", "gold=-1"] {
        assert!(options.add_total(total).is_err(), "{total}");
    }
}

#[test]
fn a_repeated_row_is_refused() {
    for (first, second) in [
        ("1,e,gold,500", "1,e,gold,500"),
        ("1,e,gold,0", "1,e,gems,5"),
        ("D5A3F0C19B7E2468,e,gold,5", "d5a3f0c19b7e2468,ｅ,gold,5"),
    ] {
        let problem = read(format!("{HEADER}\n{first}\n2,e,gold,500\n{second}"));
        assert!(
            problem.starts_with("row 4: player ") && problem.contains("in row 2; keep one row"),
            "{problem}"
        );
    }
}

#[tokio::test]
async fn a_damaged_item_is_new() {
    let ledger = Ledger::in_memory();
    pay(&ledger, "1,a,gold,5\n1,b,épée,5").await;
    for item in [
        "Gold",
        "gold.",
        "Ã©pÃ©e",
        "?p?e",
        "e\u{301}pe\u{301}e",
        "#N/A",
        "NULL",
        "'gold",
        "=A1",
        "",
    ] {
        let mut payout = payout(&format!("1,e,{item},5"), |it| it.expect_total = Some(5));
        payout.pay(&ledger, &fence(1), |_| {}).await.unwrap();
        assert_eq!(results(&payout), ["new-item"], "{item}");
    }
    assert_eq!(ledger.audit().await.unwrap().granted, 10);
}

#[tokio::test]
async fn a_damaged_player_id_is_new() {
    let ledger = Ledger::in_memory();
    ledger.set_player_id_type(PlayerIdType::Text).await.unwrap();
    let exact =
        |it: &mut PayoutOptions| (it.player_id_type, it.expect_total) = (PlayerIdType::Text, Some(15));
    let mut first = payout(
        "04102605,a,gold,5\n9f3ab2c1,a,gold,5\n80000000000000001,a,gold,5",
        exact,
    );
    (first.options.new_items, first.options.max_new_players) = (vec!["gold".into()], 3);
    first.pay(&ledger, &fence(1), |_| {}).await.unwrap();
    for player in ["4102605", "9F3AB2C1", "8E16", "80000000000000000", "Total"] {
        let mut payout = payout(
            &format!("04102605,e,gold,5\n{player},e,gold,5\n{player},f,gold,5"),
            exact,
        );
        payout.pay(&ledger, &fence(1), |_| {}).await.unwrap();
        assert_eq!(
            results(&payout),
            ["unpaid", "new-player", "new-player"],
            "{player}"
        );
        assert_eq!(
            Vec::from_iter(payout.new_players().iter().map(ToString::to_string)),
            [player]
        );
    }
    assert_eq!(ledger.audit().await.unwrap().granted, 15);
}

#[tokio::test]
async fn only_an_absent_or_long_unused_item_is_searched_for() {
    let ledger = Ledger::in_memory();
    pay(&ledger, "1,first,relic,1").await;
    pay(
        &ledger,
        &String::from_iter((0..1_000).map(|player| format!("{player},a,gold,1\n"))),
    )
    .await;
    for (item, named, pages, result) in [
        ("gold", None, 1, "unpaid"),
        ("relic", None, 3, "unpaid"),
        ("gems", None, 3, "new-item"),
        ("gems", Some("gems"), 0, "unpaid"),
    ] {
        let mut payout = payout(&format!("1,e,{item},5"), |it| {
            it.new_items.extend(named.map(String::from))
        });
        let observed = Observed::new(&ledger);
        payout.check_with(&observed, None, |_| {}).await.unwrap();
        assert_eq!(observed.item_pages.load(Ordering::Relaxed), pages, "{item}");
        assert_eq!(results(&payout), [result], "{item}");
    }
}

#[test]
fn a_file_that_ends_inside_an_id_or_an_item_is_refused() {
    for file in [
        "reward_event_id,item,amount,player_id\ne,gold,5,12",
        "player_id,item,amount,reward_event_id,note\n1,gold,5,season-34-r",
        "player_id,reward_event_id,amount,item\n1,e,5,\"gold",
    ] {
        assert!(read(file).contains("may be cut off"), "{}", read(file));
    }
    for end in ["\n", "\r", ","] {
        let file = format!("reward_event_id,item,amount,player_id,note\ne,gold,5,12{end}");
        assert_eq!(read(file), "12 e gold 5");
    }
}
