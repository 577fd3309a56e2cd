//! Sheets that a spreadsheet has saved, paid and audited on each store and through a service.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::done;
use crate::export::import::fails;
use crate::program::{Exit, Serving, run};
use crate::stores::on_sampled_stores;

const HEADER: &str = "player_id,reward_event_id,item,amount";
const KOREAN: &str =
    "[시즌 34] 보상\n유저ID,수량,비고\n7,\"12,500\",\"1위\n금화, 보석, 열쇠, 칭호\"\n8,500,\n";

/// Runs `words` with a file that has `text` as their last argument.
pub(crate) fn with_file(store: &str, words: &str, text: &str) -> Exit {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("input");
    std::fs::write(&path, text).unwrap();
    let words = Vec::from_iter(words.split_whitespace().chain(path.to_str()));
    run(store, &words)
}

/// The options that state the event ids and totals of some rows, and announce all of their items and players as new.
pub(crate) fn stated(rows: &str) -> String {
    let rows = Vec::from_iter(rows.lines().map(|row| Vec::from_iter(row.split(','))));
    let mut totals = BTreeMap::<_, u64>::new();
    for row in &rows {
        *totals.entry(row[2]).or_default() += row[3].parse::<u64>().unwrap();
    }
    let items = totals
        .iter()
        .map(|(item, total)| format!(" --new-item={item} --expect-total={item}={total}"));
    let events = BTreeSet::from_iter(rows.iter().map(|row| format!(" --event={}", row[1])));
    format!(
        "--max-new-players={}{}",
        rows.len(),
        String::from_iter(items.chain(events))
    )
}

/// Pays rows with no other options than these.
pub(crate) fn pay_as_given(store: &str, options: &str, rows: &str) -> Exit {
    let words = format!("payout --resource lock --fence-token 1 {options}");
    with_file(store, &words, &format!("{HEADER},note\n{rows}\n"))
}

pub(crate) fn pay(store: &str, options: &str, rows: &str) -> Exit {
    pay_as_given(store, &format!("{} {options}", stated(rows)), rows)
}

pub(crate) async fn on_stores_and_service(test: impl Fn(&str)) {
    on_sampled_stores(&test).await;
    let service = Serving::start("memory:");
    test(&format!("http://{}", service.address));
}

#[tokio::test]
async fn only_what_the_cells_say_is_paid() {
    on_stores_and_service(|store| {
        let marked = r#"="1001",="20261225",="3001",500"#;
        let options = "--event 20261225 --expect-total 500 --new-item 3001 --max-new-players 1";
        done(&pay_as_given(store, options, marked), "applied: 500 3001 in");
        fails(
            &pay(store, "", "2,Err:502,gold,5"),
            1,
            "row 2: reward_event_id \"Err:502\"",
        );
        fails(
            &pay(store, "--expect-rows 2", "2,e,gold,5"),
            1,
            "has 1 row, but 2 were expected",
        );
        done(&run(store, &["audit"]), "1 claim of");
    })
    .await;
}

#[tokio::test]
async fn a_sheet_with_its_own_headers_is_paid_and_audited() {
    on_stores_and_service(|store| {
        let options = "--column player_id=유저ID --column amount=수량 --event s34 --item gold \
                       --thousands-separator , --expect-rows 2 --expect-total 13000";
        let words =
            format!("payout --resource lock --fence-token 1 --new-item gold --max-new-players 2 {options}");
        done(&with_file(store, &words, KOREAN), "applied: 13000 gold in 2 rows");
        let words = format!("audit {options} --expected");
        done(&with_file(store, &words, KOREAN), "no violation");
        assert_eq!(
            with_file(store, &words.replace("gold", "gems"), KOREAN).code,
            Some(4)
        );
    })
    .await;
}

#[test]
fn a_posted_sheet_takes_the_same_options() {
    let service = Serving::start("memory:");
    let post = |query: &str, file: &str| {
        let (status, body) = service.post(&format!("/v1/payouts?resource=lock&fence_token=1&{query}"), file);
        (status, serde_json::from_str::<Value>(&body).unwrap())
    };
    let file = "user,n\n7,\"12,500\"\n";
    let query = "player_id_column=user&amount_column=n&item=gold&thousands_separator=,&expect_rows=1\
                 &new_item=gold&max_new_players=1";
    assert_eq!(post(&format!("{query}&event=s34&expect_total=12"), file).0, 400);
    let (status, paid) = post(&format!("{query}&event=s34&expect_total=12500"), file);
    assert_eq!(
        (status, &paid["summary"]["totals"][0]["amount"]),
        (200, &"12500".into())
    );
    let query = format!("{query}&expect_total=12500");
    assert_eq!(post(&format!("{query}&event=S34"), file).0, 422);
    assert_eq!(
        post(&format!("{query}&event=S34&allow_suspect_cells=true"), file).0,
        200
    );
}
