//! Checks an export without a ledger.

use std::io::BufRead;

use super::{ImportError, Reader};
use crate::types::UnixMillis;

/// An export that is complete and unchanged.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Verified {
    pub(crate) rows: u64,
    pub(crate) exported_at: UnixMillis,
    /// False for the format of 0.1.0, in which a changed value can pass.
    pub(crate) has_checksums: bool,
}

/// Reads an export as an import does: every line's fields, checksum and order, and the last line's count and sum.
pub(crate) async fn verify(input: impl BufRead) -> Result<Verified, ImportError> {
    let mut reader = Reader::begin(input)?;
    let mut rows = 0;
    while let Some(batch) = reader.batch()? {
        rows += batch.rows.len() as u64;
        // Lets the caller cancel.
        tokio::task::yield_now().await;
    }
    Ok(Verified {
        rows,
        exported_at: reader.exported_at,
        has_checksums: reader.sums.is_some(),
    })
}
