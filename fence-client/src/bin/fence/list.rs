//! `fence list`.

use std::ffi::OsString;

use clap::Args;
use serde_json::json;

use crate::connecting::Store;
use crate::output::{Ended, Failure, remaining};

/// Leases that are asked for at once: an answer of some 100 KiB.
const PAGE: u64 = 1_000;

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// List only names with this prefix
    #[arg(default_value = "")]
    prefix: OsString,
}

/// Page by page, a line each: leases that come and go meanwhile may be missing.
pub(crate) async fn list(store: &Store, args: ListArgs) -> Result<Ended, Failure> {
    let output = store.output();
    let client = store.client()?;
    let mut cursor = None;
    loop {
        let page = client
            .list(args.prefix.as_encoded_bytes(), cursor, Some(PAGE))
            .await?;
        for lease in &page.leases {
            output.say(
                &format!(
                    "{}\t{}\t{}\t{}\t{} waiting",
                    lease.name,
                    lease.token,
                    lease.owner,
                    remaining(lease.remaining_ms),
                    lease.waiters
                ),
                &json!({
                    "name": lease.name.to_string(),
                    "token": lease.token.get(),
                    "owner": lease.owner.to_string(),
                    "remaining_ms": lease.remaining_ms,
                    "waiters": lease.waiters,
                }),
            )?;
        }
        cursor = page.next;
        if cursor.is_none() {
            return Ok(Ended::Done);
        }
    }
}
