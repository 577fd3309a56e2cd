//! Uses a stopped node's data directory as a backup, for recovery from permanent quorum loss.

use std::io;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use lease_core::machine::{LeaseMachine, codec};

use super::head::Head;
use super::{BackupSummary, summary};
use crate::node::replica::LeaseApplier;
use crate::raft::offline::OfflineLog;

/// The lost nodes may or may not have committed each entry of the log's tail. The last token and the longest TTL cover
/// every case.
pub(super) fn read(directory: &Path) -> io::Result<(BackupSummary, LeaseMachine)> {
    let (log, snapshot) = OfflineLog::open::<LeaseApplier>(directory)?;
    let mut machine = snapshot.unwrap_or_default();
    let mut longest_ttl = Duration::ZERO;
    for range in log.ranges() {
        log.replay(range, |entry| {
            let body = codec::decode_body(&entry.body).map_err(io::Error::other)?;
            let mut applying = machine.begin_entry(entry.at, body).map_err(io::Error::other)?;
            while machine.continue_entry(&mut applying).is_none() {}
            Ok(())
        })?;
        longest_ttl = longest_ttl.max(Duration::from_millis(machine.longest_ttl_ms()));
    }
    let modified = log.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
    let head = Head {
        taken_at_ms: u64::try_from(modified.as_millis()).unwrap_or(u64::MAX),
        node: log.node(),
    };
    Ok((
        BackupSummary {
            longest_ttl,
            ..summary(&head, &machine)
        },
        machine,
    ))
}
