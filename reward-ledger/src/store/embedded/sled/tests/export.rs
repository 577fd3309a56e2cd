//! An export of a ledger that has lost rows.

use super::corrupt::tamper;
use super::open;
use crate::archive::{Exporter, import};
use crate::error::StoreError;
use crate::ledger::Ledger;

async fn export(ledger: &Ledger) -> Result<u64, StoreError> {
    let mut exporter = Exporter::new(ledger.clone());
    while exporter.next().await?.is_some() {}
    Ok(exporter.rows())
}

#[tokio::test]
async fn an_export_is_complete_or_fails_whichever_table_lost_rows() {
    // By the first bytes of their keys. An import rebuilds the ledger rows from the claims.
    for lost in ["", "l", "o", "c", "v", "f", "a", "co", "clo", "loa", "coa"] {
        let dir = tempfile::tempdir().unwrap();
        let ledger = open(dir.path());
        let old = include_bytes!("../../../../../tests/data/0.1.0/export.jsonl");
        import(&ledger, &old[..], |_| {}).await.unwrap();
        ledger.close().await.unwrap();
        tamper(dir.path(), |rows| {
            rows.retain(|key, _| !lost.as_bytes().contains(&key[0]))
        });
        let ledger = open(dir.path());
        match (lost, export(&ledger).await) {
            ("" | "l", exported) => assert_eq!(exported.unwrap(), 16),
            (_, exported) => assert!(
                format!("{exported:?}").contains("is missing"),
                "{lost}: {exported:?}"
            ),
        }
        ledger.close().await.unwrap();
    }
}
