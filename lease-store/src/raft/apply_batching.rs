//! Lets a follower without readers, waiters or subscribers apply several entries at a time, which takes less CPU time
//! than applying each on its own with cold caches.
//!
//! The follower ignores the commit index of some AppendEntries requests. That is always safe in Raft. It stores and
//! acknowledges the entries as usual.

use std::ops::Range;

/// Entries per batch.
const BATCH: u64 = 16;
/// Larger requests gain nothing, and a batch of them would hold up the next reader.
const REQUEST_BYTES_MAX: usize = 16 * 1_024;

/// Whether `node` may ignore the commit index of a request with these `entries`. `committed` is the index after it.
pub(super) fn may_defer(node: u64, entries: Range<u64>, committed: u64, bytes: usize) -> bool {
    // Only an entry that has yet to commit guarantees another request.
    let has_successor = !entries.is_empty() && entries.end > committed;
    // Followers take turns, so that one of them is free to acknowledge.
    let batch = |index: u64| index.saturating_add(node % BATCH * 5) / BATCH;
    has_successor && bytes <= REQUEST_BYTES_MAX && batch(entries.start) == batch(entries.end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_commit_index_is_used_if_no_request_may_follow_or_the_request_is_large() {
        assert!(may_defer(1, 3..5, 4, 100));
        assert!(!may_defer(1, 3..5, 5, 100), "the entries are committed already");
        assert!(!may_defer(1, 5..5, 4, 100), "a heartbeat or a commit notice");
        assert!(!may_defer(1, 3..5, 4, REQUEST_BYTES_MAX + 1));
    }
}
