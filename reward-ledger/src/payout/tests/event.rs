//! The event ids that an author names, and those that the ledger has paid in another spelling.

use std::sync::atomic::Ordering;

use super::*;
use crate::MemoryStore;
use crate::event_id::RewardEventId;
use crate::payout::fixtures::{HEADER, Observed, fence, options, pay, pay_with, read_with, results, stated};
use crate::types::Reason;

fn named(events: &[&str], prefixes: &[&str]) -> PayoutOptions {
    options(|it| {
        it.events = events.iter().map(ToString::to_string).collect();
        it.event_prefixes = prefixes.iter().map(ToString::to_string).collect();
        (it.new_items, it.max_new_players, it.expect_total) = (vec!["a".into()], 1, Some(5));
    })
}

fn with_event(cell: &str) -> String {
    format!("{HEADER}\n1,{cell},a,5\n")
}

#[tokio::test]
async fn a_file_is_checked_without_event_ids_but_not_paid() {
    let ledger = Ledger::builder(MemoryStore::with_balances())
        .allow_unfenced()
        .open();
    let mut payout = Payout::read(with_event("s34").as_bytes(), &named(&[], &[])).unwrap();
    payout.check(&ledger, None, |_| {}).await.unwrap();
    assert_eq!(results(&payout), ["unpaid"]);
    for refused in [
        payout.pay(&ledger, &fence(1), |_| {}).await,
        payout.pay_unfenced(&ledger, |_| {}).await,
    ] {
        let error = refused.unwrap_err().to_string();
        assert!(
            error.starts_with("events is required") && !error.contains("s34"),
            "{error}"
        );
    }
    assert_eq!(ledger.audit().await.unwrap().claims, 0);
}

#[test]
fn only_a_named_id_is_read() {
    for (id, changed) in [
        ("season-34", "season-35"),
        ("season-34", "Season-34"),
        ("season-34", "'season-34"),
        ("3-4", "4-Mar"),
        ("3-4", "3月4日"),
        ("3-4", "04-mars"),
        ("0042", "42"),
        ("20261225123456789", "2.02612E+16"),
        ("fête", "fÃªte"),
        ("fête", "f?te"),
        ("s34:player-1:rank-1", "s34:player-1:rank-2"),
    ] {
        let options = PayoutOptions {
            allow_suspect_cells: true,
            ..named(&["other", id], &[])
        };
        for cell in [id.to_owned(), format!("=\"{id}\"")] {
            assert_eq!(read_with(with_event(&cell), &options), format!("1 {id} a 5"));
        }
        let problem = read_with(with_event(changed), &options);
        let expected = format!("row 2: reward_event_id {changed:?}: is not among the named event ids");
        assert!(problem.starts_with(&expected), "{problem}");
    }
}

#[test]
fn a_prefix_admits_only_a_rest_that_no_encoding_changes() {
    let options = named(&["s34:été"], &["s34:", "s34:fête:", "시즌:"]);
    for id in [
        "s34:player-1:rank-1",
        "s34:3-4",
        "s34:été",
        "s34:e\u{301}té",
        "s34:fête:1",
        "시즌:1",
    ] {
        assert_eq!(read_with(with_event(id), &options), format!("1 {id} a 5"));
    }
    for (id, why) in [
        ("s34:hôte", "must be ASCII without `?`"),
        ("s34:h?te", "must be ASCII without `?`"),
        ("s35:rank-1", "is not among"),
        ("S34:rank-1", "is not among"),
        ("s34", "is not among"),
    ] {
        assert!(read_with(with_event(id), &options).contains(why), "{id}");
    }
    for prefix in ["", ":", "s34", "season-", "10:", "=a:"] {
        let problem = read_with(with_event("s34:1"), &named(&[], &[prefix]));
        assert!(
            problem.ends_with("must start with a letter and end in `:`"),
            "{problem}"
        );
    }
}

#[test]
fn a_named_id_fills_a_missing_column_but_no_empty_cell() {
    let (file, one) = ("player_id,item,amount\n1,a,5\n", named(&["e"], &[]));
    assert_eq!(read_with(file, &one), "1 e a 5");
    assert!(read_with(with_event(""), &one).starts_with("row 2: reward_event_id \"\": is empty"));
    let mistyped = PayoutOptions {
        columns: vec![("reward_event_id".into(), "Evnet".into())],
        ..one
    };
    for options in [
        named(&[], &[]),
        named(&["e", "f"], &[]),
        named(&["e"], &["e:"]),
        mistyped,
    ] {
        assert!(
            read_with(file, &options).starts_with("no header row has the column"),
            "{options:?}"
        );
    }
}

#[tokio::test]
async fn an_unfenced_payout_needs_the_ledgers_consent_and_pays_once() {
    let read = || Payout::read(with_event("e").as_bytes(), &named(&["e"], &[])).unwrap();
    let refused = read().pay_unfenced(&Ledger::in_memory(), |_| {}).await;
    assert!(matches!(refused, Err(ClaimError::UnfencedNotAllowed)));

    let ledger = Ledger::builder(MemoryStore::with_balances())
        .allow_unfenced()
        .open();
    for result in ["applied", "replayed"] {
        let mut payout = read();
        payout.pay_unfenced(&ledger, |_| {}).await.unwrap();
        assert_eq!(results(&payout), [result]);
    }
    assert_eq!(results(&pay(&ledger, "1,e,a,5").await), ["replayed"]);
    assert_eq!(ledger.audit().await.unwrap().granted, 5);
}

#[tokio::test]
async fn a_retyped_id_is_refused_unless_it_is_allowed() {
    for (paid, retyped) in [
        ("season-34", "Season-34"),
        ("season-34", "season_34."),
        ("été-34", "ÉTÉ-34"),
        ("dec-25", "Dec-25"),
        ("s-61:player-1:rank-1", "s_61:player-1:rank-1"),
        ("'Dez-25", "dez-25"),
        // An earlier release paid a cell with its marks.
        (r#"="=""0042""""#, "0042"),
    ] {
        let ledger = Ledger::in_memory();
        assert_eq!(
            results(&pay(&ledger, &format!("1,{paid},a,5")).await),
            ["applied"]
        );
        let rows = format!("7,new,a,5\n1,{retyped},a,6");
        let again = pay(&ledger, &rows).await;
        assert_eq!(results(&again), ["unpaid", "conflict"], "{retyped}");
        assert!(again.rows[1].detail().contains("resembles claim 1"));
        let allowed = pay_with(&ledger, &rows, &options(|it| it.allow_suspect_cells = true)).await;
        assert_eq!(results(&allowed), ["applied", "applied"]);
        assert!(allowed.warnings.last().unwrap().contains("resembles claim 1"));
    }
}

#[tokio::test]
async fn a_reversed_row_is_noted_and_not_paid_again() {
    let ledger = Ledger::in_memory();
    pay(&ledger, "1,42,a,5\n2,e,a,5").await;
    let (event, reason) = (
        RewardEventId::parse("42").unwrap(),
        Reason::new("wrong id").unwrap(),
    );
    let _reversed = ledger.reverse(1, &event, reason).await.unwrap();
    let rerun = pay(&ledger, "2,e,a,5\n1,42,a,5").await;
    let details = Vec::from_iter(rerun.rows.iter().map(PayoutRow::detail));
    assert_eq!(details, ["", "reversed since it was paid: wrong id"]);
    assert!(rerun.warnings[0].starts_with("rows that were paid and then reversed: 1, the first is row 3"));
}

#[tokio::test]
async fn any_event_id_is_compared_with_only_the_newest_entries() {
    let ledger = Ledger::in_memory();
    pay(
        &ledger,
        &String::from_iter((0..600).map(|n| format!("1,quest-{n},a,5\n"))),
    )
    .await;
    for (id, result) in [
        ("season-34", "unpaid"),
        ("Quest-599", "conflict"),
        ("42", "unpaid"),
        ("2026-12-25", "unpaid"),
        ("fête", "unpaid"),
    ] {
        let mut payout = stated(&format!("1,{id},a,5"), &PayoutOptions::default());
        let observed = Observed::new(&ledger);
        payout.check_with(&observed, None, |_| {}).await.unwrap();
        assert_eq!(observed.entries.load(Ordering::Relaxed), 40, "{id}");
        assert_eq!(results(&payout), [result], "{id}");
    }
}
