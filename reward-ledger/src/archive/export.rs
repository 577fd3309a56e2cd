//! Writes an export.

use serde_json::json;

use super::FORMAT;
use super::checksum::{Sums, write_json};
use super::order::AttemptOrder;
use crate::error::StoreError;
use crate::json::write_archived;
use crate::ledger::Ledger;
use crate::store::{ArchiveTable, Archived, Cursor, Snapshot};

/// Exports a consistent snapshot of a ledger as JSON lines, one page at a time.
#[derive(Debug)]
pub(crate) struct Exporter {
    ledger: Ledger,
    /// From the first line on.
    snapshot: Option<Box<dyn Snapshot>>,
    tables: std::slice::Iter<'static, ArchiveTable>,
    table: Option<ArchiveTable>,
    after: Option<Cursor>,
    /// Read, and not yet returned.
    ahead: Vec<Archived>,
    rows: u64,
    sums: Sums,
}

impl Exporter {
    /// Creates an exporter. The first call to [`Exporter::next`] takes the snapshot.
    #[must_use]
    pub(crate) fn new(ledger: Ledger) -> Self {
        let mut tables = ArchiveTable::ALL.iter();
        let table = tables.next().copied();
        Self {
            ledger,
            snapshot: None,
            tables,
            table,
            after: None,
            ahead: Vec::new(),
            rows: 0,
            sums: Sums::default(),
        }
    }

    /// Returns the next newline-terminated lines, or `None` after the last. A page may be empty. The first call may wait
    /// for any other export in this process to end.
    ///
    /// # Errors
    /// [`StoreError`] if the store is unavailable, or if it has lost rows so that the export would be incomplete.
    /// Discard the output of a failed export.
    ///
    /// # Cancel safety
    /// Safe: the next call returns the same page.
    pub(crate) async fn next(&mut self) -> Result<Option<String>, StoreError> {
        let Some(table) = self.table else {
            return Ok(None);
        };
        let Some(snapshot) = &mut self.snapshot else {
            return self.begin().await.map(Some);
        };
        // The store reads the next page while the previous one is formatted.
        let mut sums = self.sums;
        let (page, mut text) = tokio::join!(biased; snapshot.archive(table, self.after.clone()), async {
            lines(&self.ahead, &mut sums)
        });
        let page = page?;
        self.rows += std::mem::replace(&mut self.ahead, page.rows).len() as u64;
        self.after = page.next;
        if self.after.is_none() {
            self.table = self.tables.next().copied();
        }
        if self.table.is_none() {
            self.snapshot = None;
            self.rows += self.ahead.len() as u64;
            text += &lines(&self.ahead, &mut sums);
            text += &format!("{}\n", sums.seal(sums.end(self.rows + 1)));
        }
        self.sums = sums;
        Ok(Some(text))
    }

    async fn begin(&mut self) -> Result<String, StoreError> {
        // Before the moment itself: whatever is sent after it is sent after this.
        let at = self.ledger.now();
        let snapshot = self.ledger.store().snapshot().await?;
        // Read after the snapshot, because a change of a setting is valid for all rows before it.
        let settings = self.ledger.settings().await?.without_seal();
        let snapshot = self.snapshot.insert(snapshot);
        let order = match snapshot.sorts_attempts_by_length() {
            true => AttemptOrder::Length,
            false => AttemptOrder::Bytes,
        };
        let begin = json!({
            "row": "begin",
            "format": FORMAT.to_string(),
            "at_ms": at.get().to_string(),
            "attempt_order": order.to_string(),
            "settings": settings,
        });
        Ok(format!("{}\n", Sums::default().seal(begin)))
    }

    /// Returns the number of rows exported so far.
    #[must_use]
    pub(crate) const fn rows(&self) -> u64 {
        self.rows
    }
}

fn lines(rows: &[Archived], sums: &mut Sums) -> String {
    let mut text = Vec::new();
    for row in rows {
        write_json(&mut text, &sums.seal(write_archived(row)));
        text.push(b'\n');
    }
    String::from_utf8(text).unwrap_or_default()
}
