//! `fence list`.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::Args;
use fence_client::{HoldersReply, Sharing};
use serde_json::json;

use crate::connecting::Store;
use crate::output::{Failure, remaining};

/// Leases that are asked for at once: an answer of some 100 KiB.
const PAGE: u64 = 1_000;

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// List only names with this prefix
    #[arg(default_value = "")]
    prefix: OsString,
}

/// Page by page, a line each: leases that come and go meanwhile may be missing.
pub(crate) async fn list(store: &Store, args: ListArgs) -> Result<ExitCode, Failure> {
    let output = store.output();
    let client = store.client()?;
    let mut cursor = None;
    loop {
        let HoldersReply { page, shares } = client
            .list_holders(args.prefix.as_encoded_bytes(), cursor, Some(PAGE))
            .await?;
        for (lease, share) in page.leases.iter().zip(shares) {
            let (sharing, fence) =
                share.map_or((None, lease.token), |(sharing, fence)| (Some(sharing), fence));
            let (mode, permits) = match sharing.map(|sharing| (sharing.permits(), sharing.limit())) {
                None => ("exclusive", String::new()),
                Some((_, None)) => ("shared", String::new()),
                Some((permits, Some(limit))) => ("semaphore", format!(" ({permits} of {limit} permits)")),
            };
            output.say(
                &format!(
                    "{}\t{}\t{}\t{}\t{} waiting\t{mode}{permits}\tfencing token {fence}",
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
                    "mode": mode,
                    "permits": sharing.map(Sharing::permits),
                    "limit": sharing.and_then(Sharing::limit),
                    "fencing_token": fence.get(),
                }),
            )?;
        }
        cursor = page.next;
        if cursor.is_none() {
            return Ok(ExitCode::SUCCESS);
        }
    }
}
