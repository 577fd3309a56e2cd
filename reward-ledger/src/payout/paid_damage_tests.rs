//! Damaged rows that are compared with what the ledger has already paid.

use std::sync::atomic::Ordering;

use super::fixtures::{HEADER, Observed, options, pay, pay_with, read, results, stated};
use super::*;
use crate::event_id::RewardEventId;
use crate::types::Reason;

#[tokio::test]
async fn a_row_that_was_paid_before_its_ids_were_damaged_is_refused() {
    for (paid, damaged) in [
        ("1,2000000812345671", "1,2000000812345670"),
        ("1,2000000812345679", "1,2000000812345670"),
        ("1,2000000812345679", "1,2000000812345680"),
        ("1,2026.10", "1,2026.1"),
        ("1,2026.10", "1,\"2026,1\""),
        ("1,0042", "1,42"),
        ("1,42", "1,0042"),
        ("1,42", "1,42.0"),
        ("1,+5", "1,5"),
        ("1,(5)", "1,-5"),
        ("1,12E3", "1,12000"),
        ("1,50%", "1,50.00%"),
        ("1,20261225", "1,\"20,261,225\""),
        ("1,true", "1,TRUE"),
        ("1,2026-12-25", "1,12/25/2026"),
        ("1,2026-12-25", "1,25.12.26"),
        ("1,2026-12-25", "1,46381"),
        ("1,2026-1-5", "1,2026-01-05"),
        ("1,2026-10", "1,Oct-26"),
        ("1,3-4", "1,4-Mar"),
        ("1,1/2", "1,01/02/26"),
        ("1,DEC1", "1,1-Dec"),
        ("1,10:30", "1,10:30:00"),
        ("1,fête", "1,f√™te"),
        ("1,fête", "1,fкte"),
        ("1,-0", "1,0"),
        ("1,1.10", "1,1-Oct"),
        ("1,1.10", "1,01.Okt"),
        ("1,2026-12-25T10:00:00", "1,2026-12-25T10:00"),
    ] {
        let ledger = Ledger::in_memory();
        assert_eq!(results(&pay(&ledger, &format!("{paid},a,5")).await), ["applied"]);
        let rows = format!("7,new,a,5\n{damaged},a,6");
        let again = pay(&ledger, &rows).await;
        assert_eq!(results(&again), ["unpaid", "conflict"], "{damaged}");
        assert!(again.rows[1].detail().contains("resembles claim 1"));
        let allowed = pay_with(&ledger, &rows, &options(|it| it.allow_suspect_cells = true)).await;
        assert_eq!(results(&allowed), ["applied", "applied"]);
        assert!(allowed.warnings.last().unwrap().contains("resembles claim 1"));
    }
}

#[tokio::test]
async fn an_allowed_row_with_lost_characters_is_compared_with_the_ledger() {
    let ledger = Ledger::in_memory();
    assert_eq!(results(&pay(&ledger, "1,łódź-1,a,5").await), ["applied"]);
    let row = "1,?ód?-1,a,6";
    assert!(read(format!("{HEADER}\n{row}")).contains("has lost characters"));
    let lenient = options(|it| it.allow_suspect_cells = true);
    let allowed = pay_with(&ledger, row, &lenient).await;
    assert!(allowed.warnings.last().unwrap().contains("resembles claim 1"));
}

#[tokio::test]
async fn different_ids_that_are_close_are_paid() {
    for (paid, next) in [
        ("1,2000000812345671", "1,2000000812345672"),
        ("1,2000000812345670", "1,2000000812345671"),
        ("1,2026.1", "1,2026.10"),
        ("1,0042", "2,42"),
        ("1,42", "1,420"),
        ("1,2026-01-02", "1,2026-02-01"),
        ("1,12/25/2025", "1,12/25/2026"),
        ("1,2026-10", "1,2026-10-01"),
        ("1,1-2", "1,2-1"),
        ("1,1.2", "1,2.1"),
        ("1,1-Jan", "1,1-Oct"),
        ("1,2026-12-25T10:11:00", "1,2026-12-25T11:10:00"),
        ("1,추석-2026", "1,설날-2026"),
        ("1,0042", "1,0042,a,5\n1,42"),
    ] {
        let ledger = Ledger::in_memory();
        pay(&ledger, &format!("{paid},a,5")).await;
        let payout = pay(&ledger, &format!("{next},a,5")).await;
        assert_eq!(results(&payout).last(), Some(&"applied"), "{next}");
    }
}

#[tokio::test]
async fn a_damaged_id_that_was_reversed_does_not_block_the_correct_one() {
    let ledger = Ledger::in_memory();
    pay(&ledger, "1,42,a,5\n2,e,a,5").await;
    let (event, reason) = (
        RewardEventId::parse("42").unwrap(),
        Reason::new("wrong id").unwrap(),
    );
    let _reversed = ledger.reverse(1, &event, reason).await.unwrap();
    assert_eq!(results(&pay(&ledger, "1,0042,a,5").await), ["applied"]);
    let rerun = pay(&ledger, "2,e,a,5\n1,42,a,5").await;
    let details = Vec::from_iter(rerun.rows.iter().map(PayoutRow::detail));
    assert_eq!(details, ["", "reversed since it was paid: wrong id"]);
    assert!(rerun.warnings[0].starts_with("rows that were paid and then reversed: 1, the first is row 3"));
}

#[tokio::test]
async fn a_reversed_row_is_not_paid_again_under_a_rounded_id() {
    let ledger = Ledger::in_memory();
    pay(&ledger, "1,2000000812345671,a,5").await;
    let (event, reason) = (
        RewardEventId::parse("2000000812345671").unwrap(),
        Reason::new("refund").unwrap(),
    );
    let _reversed = ledger.reverse(1, &event, reason).await.unwrap();
    assert_eq!(
        results(&pay(&ledger, "1,2000000812345670,a,5").await),
        ["conflict"]
    );
}

#[tokio::test]
async fn every_damaged_row_of_a_large_file_is_found() {
    let ledger = Ledger::in_memory();
    pay(&ledger, "1001,0042,a,5\n1002,0042,a,5\n4999,0042,a,5").await;
    let rows = String::from_iter((2..5_000).map(|player| format!("{player},42,a,5\n")));
    let payout = pay(&ledger, &rows).await;
    let refused = Vec::from_iter(payout.refused().map(|row| row.number));
    assert_eq!(refused, [1_001, 1_002, 4_999]);
}

#[tokio::test]
async fn a_row_that_was_paid_with_its_marks_is_never_paid_again() {
    let lenient = options(|it| it.allow_suspect_cells = true);
    for id in ["0042", "s34", "2026.10", "2000000812345671"] {
        let ledger = Ledger::in_memory();
        // The claim of a similar id must not hide the one with the marks.
        for paid in ["42".to_owned(), format!(r#"="=""{id}""""#)] {
            let first = pay_with(&ledger, &format!("1,{paid},a,5"), &lenient).await;
            assert_eq!(results(&first), ["applied"]);
        }
        let row = format!("1,=\"{id}\",a,5");
        for options in [&PayoutOptions::default(), &lenient] {
            let again = pay_with(&ledger, &row, options).await;
            assert_eq!(results(&again), ["conflict"], "{id}");
            assert!(again.rows[0].detail().ends_with("so remove the row"));
        }
    }
}

#[tokio::test]
async fn only_a_fragile_event_id_reads_a_whole_history() {
    let ledger = Ledger::in_memory();
    pay(&ledger, "1,0042,a,5\n2,0042,a,5").await;
    let quests = |player, count| String::from_iter((0..count).map(|n| format!("{player},quest-{n},a,5\n")));
    pay(&ledger, &(quests(1, 40) + &quests(2, 600))).await;
    for (row, entries, result) in [
        ("1,season-34,a,5", 40, "unpaid"),
        ("2,season-34,a,5", 40, "unpaid"),
        ("2,Quest-599,a,5", 40, "conflict"),
        ("2,42,a,5", 601, "conflict"),
        ("2,2026-12-25,a,5", 601, "unpaid"),
        ("2,fête,a,5", 601, "unpaid"),
    ] {
        let (mut payout, observed) = (stated(row, &PayoutOptions::default()), Observed::new(&ledger));
        payout.check_with(&observed, None, |_| {}).await.unwrap();
        assert_eq!(observed.entries.load(Ordering::Relaxed), entries, "{row}");
        assert_eq!(results(&payout), [result], "{row}");
    }
}
