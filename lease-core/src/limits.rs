//! Fixed limits, with their units and rationale.
//!
//! Configurable limits are fields of [`crate::machine::Limits`]. Mailbox capacities are defined with their actors.

/// Maximum length of a lease name in `LEASE.*` commands, in bytes: enough for path-like keys and small enough to index.
pub const NAME_BYTES_MAX: usize = 1_024;
/// Maximum length of an owner id in `LEASE.*` commands, in bytes.
pub const OWNER_BYTES_MAX: usize = 1_024;
/// Maximum length of a request id, in bytes. A UUID string needs 36.
pub const REQUEST_ID_BYTES_MAX: usize = 64;
/// Maximum size of a lease's metadata, in bytes.
pub const METADATA_BYTES_MAX: usize = 4_096;
/// Maximum length of the reason for a forced release, in bytes.
pub const REASON_BYTES_MAX: usize = 256;
/// Maximum size of a Redis key or value in any configuration, in bytes. This is the upper limit for `--max-value`.
pub const VALUE_BYTES_MAX: usize = 16 * 1_024 * 1_024;
/// Default for `--max-value`, in bytes. It allows for clients that use the Redis interface as a cache.
pub const VALUE_BYTES_DEFAULT: usize = 1_024 * 1_024;
/// Maximum size of a set's members before state machine version 3, including their length prefixes, in bytes.
pub const SET_BYTES_MAX: usize = 16 * 1_024;
/// Maximum size of a hash, set, sorted set or list, in bytes. It must fit in one reply and one snapshot item.
pub const COLLECTION_BYTES_MAX: usize = 16 * 1_024 * 1_024;
/// Bytes that each member of a collection counts for in addition to its data: roughly its share of the tree.
pub const MEMBER_OVERHEAD_BYTES: usize = 128;
/// How many leases a script that releases something may add beyond the store's limit or a quota. Unlock scripts write
/// short-lived keys, to remember their result or to wake a waiter.
pub const RELEASE_HEADROOM_LEASES: usize = 1_024;
/// How many bytes such a script may add beyond the store's limit.
pub const RELEASE_HEADROOM_BYTES: usize = 1_024 * 1_024;
/// The keys that such a script adds or grows must expire within this many milliseconds.
pub const RELEASE_HEADROOM_TTL_MS: u64 = 5 * 60 * 1_000;
/// Maximum number of a hash's fields for which one change reports events.
pub const FIELD_EVENTS_MAX: usize = 16;
/// The keys in which Redisson's `RFencedLock` counts. A plain counter would repeat its numbers after a restore or a `DEL`.
pub(crate) const FENCE_COUNTER_PREFIX: &[u8] = b"redisson_lock_token:";
/// How long an unused fence counter is kept, in milliseconds. Its next token does not depend on it.
pub const FENCE_COUNTER_KEEP_MS: u64 = 24 * 60 * 60 * 1_000;

/// Maximum number of databases available to `SELECT`.
pub const DATABASES_MAX: u8 = 64;

/// Highest token that the store issues. It is exact as a JavaScript number and fits a signed 64-bit column.
pub const ISSUED_TOKEN_MAX: u64 = (1 << 53) - 1;
/// Highest token accepted from another issuer. It fits a signed 64-bit column.
pub const FENCE_TOKEN_MAX: u64 = i64::MAX as u64;
/// Maximum TTL, in milliseconds. Some Redis clients request values this large.
pub const TTL_MS_MAX: u64 = i64::MAX as u64;

/// Maximum number of commands per log entry. Larger batches do not justify their added latency.
pub const BATCH_COMMANDS_MAX: usize = 512;
/// Maximum number of leases in a batch renewal.
pub const RENEW_MANY_MAX: usize = 1_024;
/// Maximum number of names that one request acquires together.
pub const LOCK_NAMES_MAX: usize = 64;
/// Maximum number of holders of one name. Deleting the name ends them all in one log entry.
pub const CO_HOLDERS_MAX: u32 = 50_000;
/// Maximum limit of a semaphore, in permits.
pub const PERMITS_MAX: u32 = 1_000_000_000;
/// Maximum number of keys in a write command or transaction. At about a microsecond per key, an entry applies within a
/// few milliseconds.
pub const KEYS_PER_CHANGE_MAX: usize = 4_096;
/// Maximum number of commands in a transaction.
pub const TRANSACTION_COMMANDS_MAX: usize = 1_024;
/// Maximum size of an encoded log entry, in bytes: one batch, or the largest command plus headroom.
pub const ENTRY_BYTES_MAX: usize = 64 * 1_024 * 1_024;

/// Maximum number of waits and leases that one entry expires. At about a microsecond each, an entry takes about a
/// millisecond. If more are due, the next tick follows immediately.
pub const SWEEP_RECORDS_MAX: usize = 1_024;
/// Number of names after which one entry grants or times out no more shared or multi-name waiters. At a few microseconds
/// each, they take about 4 ms. If more can be served, the next tick follows immediately.
pub const WAITED_NAMES_PER_ENTRY_MAX: usize = 1_024;
/// Maximum number of expired request ids and end reasons that one entry prunes. It exceeds [`BATCH_COMMANDS_MAX`], so
/// pruning always keeps up with new records.
pub const PRUNE_RECORDS_MAX: usize = 2_048;

/// Maximum size of the names and operator-supplied reasons retained for ended leases, in bytes. Beyond it the oldest
/// are evicted, so `SET` and `DEL` of huge keys cannot fill the store. A million records with typical names fit.
pub const ENDINGS_BYTES_MAX: usize = 256 * 1_024 * 1_024;

/// Maximum number of cached results of forwarded commands per node; beyond it the oldest are evicted. A node resends
/// only its last batch, which has an eighth of this.
pub const FORWARDED_ANSWERS_MAX: usize = 4_096;
/// Maximum size of the values in a node's cached results, in bytes; beyond it the oldest are evicted.
pub const FORWARDED_BYTES_MAX: usize = 16 * 1_024 * 1_024;
/// Retention of a forwarded command's result, in milliseconds of cluster time: several times the caller's timeout.
pub const FORWARDED_MEMORY_MS: u64 = 10_000;
/// Maximum size of a script's source, in bytes. Lock libraries' scripts are a few hundred bytes; this is 60 times the
/// longest known.
pub const SCRIPT_TEXT_BYTES_MAX: usize = 64 * 1_024;
/// Maximum size of a compiled script, in bytes. A program is always less than ten times the size of its source.
pub const PROGRAM_BYTES_MAX: usize = 1_024 * 1_024;
/// Maximum nesting depth of blocks and of expressions in a script, counted separately.
pub const SCRIPT_DEPTH_MAX: usize = 64;
/// Maximum number of functions in a script.
pub const SCRIPT_FUNCTIONS_MAX: usize = 64;
/// Maximum run-time nesting of blocks, expressions and calls. It needs a few hundred kilobytes of stack.
pub const SCRIPT_NEST_MAX: usize = 160;
/// Maximum number of steps per script run, apart from [`SCRIPT_STEPS_PER_ITEM`]. At about 30 ns per step, a script blocks
/// the state machine for a few milliseconds. Locking a thousand keys needs fewer steps.
pub const SCRIPT_STEPS_MAX: usize = 100_000;
/// Further steps for each item of a script's data, from state machine version 5. The items are its arguments, the
/// existing keys that it accesses, their members, and each [`SCRIPT_BYTES_PER_ITEM`] of these. Renewing or visiting one
/// holder takes up to 150 steps.
pub const SCRIPT_STEPS_PER_ITEM: usize = 256;
/// Further bytes that a script may allocate for each item.
pub const SCRIPT_BYTES_PER_ITEM: usize = 1_024;
/// Maximum number of items that raise a script's budget. Their steps take a few tenths of a second, which must stay below
/// the default election timeout.
pub const SCRIPT_ITEMS_MAX: usize = 32_768;
/// Maximum number of those items that come from arguments, which cost the caller nothing to send.
pub const SCRIPT_GIVEN_ITEMS_MAX: usize = 8_192;
/// Steps after which the rest of a log entry is deferred, so that other work can run. Before state machine version 3,
/// the entry's remaining scripts got only [`SCRIPT_STEPS_ALWAYS`] each instead.
pub const SCRIPT_STEPS_PER_ENTRY_MAX: usize = 300_000;
/// Steps guaranteed to each script, regardless of the other scripts in its entry. Locking one key needs about a
/// hundred; a dozen keys need at most a few hundred more than 2,000.
pub const SCRIPT_STEPS_ALWAYS: usize = 3_000;
/// Maximum size of the strings and tables that a script run allocates, in bytes, apart from
/// [`SCRIPT_BYTES_PER_ITEM`]. Values that are only read and stored are shared.
pub const SCRIPT_BYTES_MAX: usize = 4 * 1_024 * 1_024;
/// Maximum size of a script's reply, in bytes: the largest value plus headroom.
pub const SCRIPT_REPLY_BYTES_MAX: usize = 2 * VALUE_BYTES_MAX;
/// Maximum nesting depth of tables in a script's reply, the same as for any reply.
pub const SCRIPT_REPLY_DEPTH_MAX: usize = REPLY_DEPTH_MAX;
/// Maximum number of cached scripts. Beyond it the least recently used is evicted, and clients reload it as they would
/// after a Redis restart.
pub const SCRIPTS_HELD_MAX: usize = 1_024;
/// Maximum total size of the compiled scripts in the cache, in bytes.
pub const SCRIPTS_HELD_BYTES_MAX: usize = 8 * 1_024 * 1_024;

/// How long a disconnected waiter keeps its queue position for a retry, in milliseconds.
pub const DETACHED_WAIT_MS: u64 = 2_000;

/// Maximum length of an inline request or of a count or length line, in bytes. Matches Redis.
pub const INLINE_BYTES_MAX: usize = 64 * 1_024;
/// Maximum number of arguments per request. It allows a large `MGET` and bounds the span table (8 bytes per argument).
pub const REQUEST_ARGUMENTS_MAX: usize = 65_536;
/// Maximum number of arguments per request before `AUTH`. Matches Redis and allows `HELLO 3 AUTH user password SETNAME
/// name`.
pub const UNAUTHENTICATED_ARGUMENTS_MAX: usize = 10;
/// Maximum argument length before `AUTH`, in bytes. Matches Redis.
pub const UNAUTHENTICATED_BULK_BYTES_MAX: usize = 16 * 1_024;
/// How far an argument may exceed the value size limit, in bytes, so that a slightly oversized value gets a clear error
/// instead of a closed connection.
pub const BULK_SLACK_BYTES: usize = 64 * 1_024;
/// Maximum request size including framing, in bytes. It is below 2^32 because spans are 32 bits.
pub const REQUEST_BYTES_MAX: usize = 64 * 1_024 * 1_024;
/// Size of one socket read, in bytes: about 300 small requests. An idle connection retains no more than this.
pub const READ_BYTES: usize = 16 * 1_024;
/// Size above which a connection's request or reply buffer is freed once empty, in bytes.
pub const BUFFER_KEEP_BYTES: usize = 64 * 1_024;

/// Maximum pattern length for `KEYS`, `SCAN`, `PSUBSCRIBE` and `PUBSUB CHANNELS`, in bytes, the same as for a lease
/// name. Matching cost is proportional to pattern length times text length.
pub const PATTERN_BYTES_MAX: usize = 1_024;
/// Maximum length of a key or channel that any pattern can match, in bytes. Longer ones match only patterns with no `*`
/// except at the end, which take linear time.
pub const PATTERN_TEXT_BYTES_MAX: usize = 1_024;

/// Maximum length of an error message, in bytes: enough for a cause and a remedy, but not for an entire value.
pub const ERROR_TEXT_BYTES_MAX: usize = 1_024;
/// Maximum nesting depth of arrays in a reply, which bounds stack use. The store's own replies need two levels.
pub const REPLY_DEPTH_MAX: usize = 8;
/// Maximum number of elements in a reply, across all levels. The largest listing has 6,000.
pub const REPLY_ELEMENTS_MAX: usize = 65_536;
/// Maximum total size of the values read by a command or transaction, in bytes: twice the largest value. A key that is
/// repeated in a request counts each time.
pub const REPLY_VALUES_BYTES_MAX: usize = 2 * VALUE_BYTES_MAX;
/// Maximum reply size including framing, in bytes.
pub const REPLY_BYTES_MAX: usize = 64 * 1_024 * 1_024;

/// Maximum wait for `LEASE.ACQUIRE`, in milliseconds, the same as the maximum TTL.
pub const WAIT_MS_MAX: u64 = i64::MAX as u64;
/// Maximum number of leases in a `LEASE.LIST` reply, so that one page does not block other clients.
pub const LIST_COUNT_MAX: u64 = 1_000;
/// Maximum number of records scanned per page, so that listing a rare prefix does not block other clients.
pub const LIST_RECORDS_MAX: u32 = 10_000;
/// Maximum number of events in a `LEASE.HISTORY` reply.
pub const HISTORY_COUNT_MAX: u64 = 1_000;

const _: () = assert!(NAME_BYTES_MAX <= VALUE_BYTES_MAX && OWNER_BYTES_MAX <= VALUE_BYTES_MAX);
const _: () = assert!(VALUE_BYTES_DEFAULT <= VALUE_BYTES_MAX && SET_BYTES_MAX <= VALUE_BYTES_MAX);
const _: () = assert!(
    2 * VALUE_BYTES_MAX < ENTRY_BYTES_MAX,
    "the largest SET must fit one entry"
);
const _: () = assert!(
    FORWARDED_BYTES_MAX + 256 * FORWARDED_ANSWERS_MAX < ENTRY_BYTES_MAX,
    "a session is one item of a snapshot"
);
const _: () = assert!(PROGRAM_BYTES_MAX <= SCRIPTS_HELD_BYTES_MAX && PROGRAM_BYTES_MAX < ENTRY_BYTES_MAX / 2);
const _: () = assert!(
    SCRIPT_REPLY_BYTES_MAX < ENTRY_BYTES_MAX,
    "nodes send each other what scripts answer"
);
const _: () =
    assert!(SCRIPT_STEPS_ALWAYS < SCRIPT_STEPS_MAX && SCRIPT_STEPS_MAX <= SCRIPT_STEPS_PER_ENTRY_MAX);
const _: () = assert!(NAME_BYTES_MAX <= PATTERN_TEXT_BYTES_MAX && NAME_BYTES_MAX <= PATTERN_BYTES_MAX);
const _: () = assert!(ISSUED_TOKEN_MAX < FENCE_TOKEN_MAX);
const _: () = assert!(PRUNE_RECORDS_MAX > BATCH_COMMANDS_MAX);
const _: () =
    assert!(REQUEST_BYTES_MAX < u32::MAX as usize && VALUE_BYTES_MAX + BULK_SLACK_BYTES < REQUEST_BYTES_MAX);
const _: () = assert!(UNAUTHENTICATED_ARGUMENTS_MAX < REQUEST_ARGUMENTS_MAX);
const _: () = assert!(READ_BYTES <= BUFFER_KEEP_BYTES && ERROR_TEXT_BYTES_MAX < INLINE_BYTES_MAX);
const _: () = assert!(VALUE_BYTES_MAX + BULK_SLACK_BYTES < REPLY_BYTES_MAX);
const _: () = assert!(
    REPLY_VALUES_BYTES_MAX + 64 * REPLY_ELEMENTS_MAX < REPLY_BYTES_MAX,
    "a reply of values has room for its framing"
);
