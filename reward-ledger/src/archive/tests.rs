//! Every row survives a round trip through its line, and every change to an export is detected.

use proptest::prelude::*;
use serde_json::{Value, json};
use test_servers::sweep::sample;

use super::{Exporter, ImportError, import};
use crate::json::{self, Fields, read_archived, write_archived};
use crate::ledger::Ledger;
use crate::store::{Archived, MemoryStore};
use crate::testing::mutation::{JSON, bent, carry_out, cases};
use crate::testing::strategies::archived;
use crate::types::Doubt;

/// Written by 0.1.0.
const OLD: &str = include_str!("../../tests/data/0.1.0/export.jsonl");

async fn imported(export: impl AsRef<[u8]>) -> Result<Ledger, ImportError> {
    let ledger = Ledger::open(MemoryStore::new());
    import(&ledger, export.as_ref(), |_| {}).await?;
    Ok(ledger)
}

async fn export(ledger: Ledger) -> String {
    let (mut exporter, mut text) = (Exporter::new(ledger), String::new());
    while let Some(page) = exporter.next().await.unwrap() {
        text.push_str(&page);
    }
    text
}

/// The same ledger in the current format.
async fn current() -> String {
    export(imported(OLD).await.unwrap()).await
}

#[tokio::test]
async fn an_export_without_rows_goes_in() {
    let empty = export(Ledger::open(MemoryStore::new())).await;
    assert_eq!(empty.lines().count(), 2);
    imported(empty).await.unwrap();
}

/// Every string of the value changed in turn, at its last character.
fn changes(value: &Value) -> Vec<Value> {
    if let Value::Object(fields) = value {
        let with = |name: &String, changed| {
            let mut fields = fields.clone();
            fields.insert(name.clone(), changed);
            Value::Object(fields)
        };
        let all = fields
            .iter()
            .flat_map(|(name, inner)| changes(inner).into_iter().map(move |changed| with(name, changed)));
        return all.collect();
    }
    let mut text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let other = if text.pop() == Some('1') { '2' } else { '1' };
    vec![format!("{text}{other}").into()]
}

#[tokio::test]
async fn a_change_to_any_value_is_refused_with_its_line() {
    let export = current().await;
    imported(&export).await.unwrap();
    for (index, line) in export.lines().enumerate() {
        for changed in changes(&serde_json::from_str(line).unwrap()) {
            let refused = imported(export.replacen(line, &changed.to_string(), 1)).await;
            let refused = refused.unwrap_err().to_string();
            let number = refused.split([',', ':']).next().unwrap();
            assert_eq!(number, format!("line {}", index + 1), "{changed}: {refused}");
        }
    }
}

#[tokio::test]
async fn a_missing_repeated_replaced_or_moved_line_is_refused_in_both_formats() {
    // One swap gives the order in which 0.1.0 exports these attempts from PostgreSQL.
    let mut lines: Vec<_> = OLD.lines().collect();
    lines.swap(9, 14);
    let from_postgresql = lines.join("\n");
    for export in [OLD.to_owned(), current().await] {
        let lines: Vec<_> = export.lines().collect();
        for at in sample(4, 0..lines.len()) {
            let mut damaged = vec![lines.clone(); 2];
            damaged[0].remove(at);
            damaged[1].insert(at, lines[at]);
            for other in (0..lines.len()).filter(|other| *other != at) {
                let (mut swapped, mut replaced) = (lines.clone(), lines.clone());
                swapped.swap(at, other);
                replaced[at] = lines[other];
                damaged.extend([swapped, replaced]);
            }
            for text in damaged.iter().map(|lines| lines.join("\n")) {
                assert_eq!(imported(&text).await.is_ok(), text == from_postgresql, "{text}");
            }
        }
    }
}

/// Each line is valid in itself, and the count is right.
#[tokio::test]
async fn a_line_of_another_export_is_refused() {
    let export = current().await;
    for (from, to) in [("\"tries\":1", "\"tries\":2"), ("chargeback", "refund")] {
        let other = self::export(imported(OLD.replace(from, to)).await.unwrap()).await;
        let is_it = |line: &&str| line.contains("\"reversal_id\":\"4\"");
        let (own, foreign) = (export.lines().find(is_it), other.lines().find(is_it));
        let refused = imported(export.replace(own.unwrap(), foreign.unwrap())).await;
        assert!(refused.unwrap_err().to_string().starts_with("line 18, sum"));
    }
}

#[tokio::test]
async fn without_checksums_what_the_export_says_twice_must_agree() {
    for (from, to, cause) in [
        ("01f40000", "01f50000", "line 6, receipt_hex"),
        (
            r#""receipt":{"amount":"500""#,
            r#""receipt":{"amount":"900""#,
            "line 6, receipt_hex",
        ),
        (
            r#""reversal":{"claim_id":"2""#,
            r#""reversal":{"claim_id":"1""#,
            "line 7, reversal",
        ),
        (
            r#""reversal_id":"4""#,
            r#""reversal_id":"3""#,
            "line 8: claim id 3",
        ),
        ("first_sent_ms", "first_sent_us", "line 6, delivery.first_sent_us"),
        (
            r#"{"amount":"500","answer""#,
            r#"{"amount":"600","answer""#,
            "differs from the claim",
        ),
        (r#""try-9","fence"#, r#""try-8","fence"#, "its attempt try-9"),
        (
            r#"_token":"102","last"#,
            r#"_token":"101","last"#,
            "lock:player-42 is lower",
        ),
        (
            r#"_token":"5","last"#,
            r#"_token":"4","last"#,
            "lock:order-1 is lower",
        ),
        (r#""failed""#, r#""approved""#, "line 17: order order-1"),
        (r#""failed""#, r#""ready""#, "line 16, status"),
    ] {
        let refused = imported(OLD.replacen(from, to, 1)).await.unwrap_err();
        assert!(refused.to_string().contains(cause), "{to}: {refused}");
    }
}

proptest! {
    #![proptest_config(cases(1_000))]

    #[test]
    fn any_row_comes_back_from_its_line(row in archived()) {
        if let Archived::Claim(crate::store::ArchivedClaim::Granted(claim)) = &row {
            let told = Fields::of(json!(json::Receipt::from(&claim.receipt))).and_then(json::Receipt::read);
            prop_assert_eq!(told, Ok(claim.receipt.clone()));
        }
        let (line, mut expected) = (write_archived(&row), row);
        // A line has the outcome, which for a delivered row or one in flight follows from the state.
        if let Archived::Claim(crate::store::ArchivedClaim::Granted(claim)) = &mut expected {
            let reversal = claim.reversal.as_mut().map(|(_, progress)| progress);
            for progress in reversal.into_iter().chain([&mut claim.progress]) {
                progress.doubt = if progress.outcome() == "unknown" { Doubt::Unknown } else { Doubt::NotDone };
            }
        }
        prop_assert_eq!(read_archived(line), Ok(expected));
    }

    /// What goes in comes out again.
    #[test]
    fn a_fuzzed_export_is_refused_or_round_trips(text in bent(vec![OLD.into()], JSON)) {
        carry_out(async {
            if let Ok(ledger) = imported(text).await {
                imported(export(ledger).await).await.unwrap();
            }
        });
    }
}

#[tokio::test]
async fn a_spend_that_could_reach_a_target_is_not_imported() {
    let ledger = Ledger::builder(MemoryStore::new()).allow_unfenced().open();
    let _pending = ledger
        .claim_bundle(&crate::core::spend_tests::sword())
        .await
        .unwrap();
    let refused = imported(export(ledger).await).await.unwrap_err().to_string();
    assert!(refused.contains("a spend, which is always credited"), "{refused}");
}
