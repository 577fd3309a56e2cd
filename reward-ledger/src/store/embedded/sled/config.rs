use std::path::PathBuf;
use std::time::Duration;

use super::index::BLOCK_BYTES;
use super::progress::{Stage, Step};
use crate::core::Protections;
use crate::error::InvalidConfig;
use crate::limits::{ATTEMPT_ID_BYTES_MAX, EVENT_ID_BYTES_MAX, RECORD_BYTES_MAX, RESOURCE_BYTES_MAX};
use crate::store::hook::Hook;

/// Bytes of one segment of sled's log, and of its write buffer. sled moves a page of more than a quarter of this to a
/// file of its own, and syncs neither that file nor its removal; at this size the largest page fits.
pub(super) const SEGMENT_BYTES: usize = 2 * 1_024 * 1_024;
/// A checkpoint starts when the journal's current file has this many bytes, or about 12,000 grants.
const CHECKPOINT_BYTES: u64 = if cfg!(test) { 64 * 1_024 } else { 2 * 1_024 * 1_024 };
/// The default size of the caches. Half is for sled, a quarter for the index, and a quarter for an export.
const CACHE_BYTES: u64 = 32 * 1_024 * 1_024;
/// sled counts a page by its size in the log. Decoded, with an allocation for each long key and value, it takes about twice that.
const MEMORY_PER_LOG_BYTE: u64 = 2;
const CACHE_BYTES_MIN: u64 = 1_024 * 1_024;
/// How long one step of the writer may take, unless said. A barrier takes a millisecond or so; a second is a sick disk.
const STUCK_AFTER: Duration = Duration::from_secs(5);
const STUCK_AFTER_MIN: Duration = Duration::from_millis(100);
const STUCK_AFTER_MAX: Duration = Duration::from_secs(600);

/// sled 0.34.7 keeps at most this many rows in a leaf, and writes up to this many changes to it before it rewrites the leaf.
const LEAF_ROWS_MAX: usize = 16 + 1 + 10;
/// Most children of an inner page of sled 0.34.7.
const INDEX_KEYS_MAX: usize = 256 + 1 + 10;
const KEY_BYTES_MAX: usize = RESOURCE_BYTES_MAX + 32;
const _: () = assert!(KEY_BYTES_MAX >= EVENT_ID_BYTES_MAX + ATTEMPT_ID_BYTES_MAX);
const _: () = assert!(LEAF_ROWS_MAX * (2 * RECORD_BYTES_MAX + KEY_BYTES_MAX + 16) < SEGMENT_BYTES / 4 - 64);
const _: () = assert!(INDEX_KEYS_MAX * (KEY_BYTES_MAX + 24) < SEGMENT_BYTES / 4 - 64);

/// The configuration of a [`SledStore`](super::SledStore).
#[derive(Debug, Clone)]
pub struct SledConfig {
    pub(super) dir: PathBuf,
    pub(super) segment_bytes: usize,
    cache_bytes: u64,
    pub(super) checkpoint_bytes: u64,
    pub(super) stuck_after: Duration,
    pub(super) protections: Protections,
    pub(super) hook: Hook<Stage>,
    pub(super) step_hook: Hook<Step>,
}

impl SledConfig {
    /// Returns a builder with the default settings for a ledger in `dir`.
    pub fn builder(dir: impl Into<PathBuf>) -> SledConfigBuilder {
        SledConfigBuilder {
            config: Self::of(dir.into()),
        }
    }

    pub(super) fn of(dir: PathBuf) -> Self {
        Self {
            dir,
            segment_bytes: SEGMENT_BYTES,
            cache_bytes: CACHE_BYTES,
            checkpoint_bytes: CHECKPOINT_BYTES,
            stuck_after: STUCK_AFTER,
            protections: Protections::ALL,
            hook: Hook::none(),
            step_hook: Hook::none(),
        }
    }

    /// The size of the cache as sled counts it.
    pub(super) const fn cache_log_bytes(&self) -> u64 {
        self.cache_bytes / 2 / MEMORY_PER_LOG_BYTE
    }

    /// The number of index blocks that are cached. Their slots are allocated at once, so the number is limited.
    pub(super) fn cached_blocks(&self) -> usize {
        usize::from(u16::try_from(self.cache_bytes / 4 / BLOCK_BYTES as u64).unwrap_or(u16::MAX))
    }
}

/// Builds a [`SledConfig`].
#[derive(Debug, Clone)]
#[must_use = "a builder makes nothing until `build`"]
pub struct SledConfigBuilder {
    config: SledConfig,
}

impl SledConfigBuilder {
    /// Sets the page cache size in bytes. Default: 32 MiB. Minimum: 1 MiB. The index uses about 10 more bytes per claim.
    ///
    /// A smaller cache saves memory but reads old events from disk more often.
    pub const fn cache_bytes(mut self, bytes: u64) -> Self {
        self.config.cache_bytes = bytes;
        self
    }

    /// Sets how long a writer step may take before the writer is reported as stalled and calls fail with
    /// [`StoreError::Stalled`](crate::StoreError::Stalled). Range: 0.1 s to 10 min. Default: 5 s.
    ///
    /// Low values report a slow disk as stalled; high values keep callers waiting on a failed disk.
    pub const fn stuck_after(mut self, time: Duration) -> Self {
        self.config.stuck_after = time;
        self
    }

    /// Smaller segments, for a test with small rows: a group then fills many of them.
    #[cfg(test)]
    pub(super) const fn segment_bytes(mut self, bytes: usize) -> Self {
        self.config.segment_bytes = bytes;
        self
    }

    #[cfg(test)]
    pub(crate) const fn checkpoint_bytes(mut self, bytes: u64) -> Self {
        self.config.checkpoint_bytes = bytes;
        self
    }

    #[cfg(test)]
    pub(super) fn on_step(
        mut self,
        hook: impl Fn(Step) -> std::io::Result<()> + Send + Sync + 'static,
    ) -> Self {
        self.config.step_hook = Hook::calling(hook);
        self
    }

    /// Disables a protection for a negative-control test.
    #[cfg(any(test, feature = "test-util"))]
    pub const fn protections(mut self, protections: Protections) -> Self {
        self.config.protections = protections;
        self
    }

    /// Calls `hook` on the writer thread at the start of every stage. The hook can exit the process (a crash), block (a
    /// stall) or return an error (a disk failure).
    #[cfg(any(test, feature = "test-util"))]
    pub fn on_stage(mut self, hook: impl Fn(Stage) -> std::io::Result<()> + Send + Sync + 'static) -> Self {
        self.config.hook = Hook::calling(hook);
        self
    }

    /// Builds the configuration.
    ///
    /// # Errors
    /// [`InvalidConfig`] if a value is out of range.
    pub fn build(self) -> Result<SledConfig, InvalidConfig> {
        let SledConfig {
            cache_bytes,
            stuck_after,
            ..
        } = self.config;
        if cache_bytes < CACHE_BYTES_MIN {
            return Err(InvalidConfig::CacheBytes {
                min: CACHE_BYTES_MIN,
                value: cache_bytes,
            });
        }
        if !(STUCK_AFTER_MIN..=STUCK_AFTER_MAX).contains(&stuck_after) {
            return Err(InvalidConfig::StuckAfter {
                min: STUCK_AFTER_MIN,
                max: STUCK_AFTER_MAX,
                value: stuck_after,
            });
        }
        Ok(self.config)
    }
}
