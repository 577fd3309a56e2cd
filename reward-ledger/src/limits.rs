//! The ledger's fixed limits.
//!
//! Queue depths and configurable defaults are defined where they are used.

/// Maximum resource name length in bytes, the same as for a `LEASE.*` name.
pub(crate) const RESOURCE_BYTES_MAX: usize = 1_024;
/// Maximum reward event id length in bytes. The longest structured id fits.
pub(crate) const EVENT_ID_BYTES_MAX: usize = 256;
/// Maximum length of a scope, achievement or kind in the event id builder, in bytes.
pub(crate) const EVENT_PART_BYTES_MAX: usize = 64;
/// Maximum item name length in bytes.
pub(crate) const ITEM_BYTES_MAX: usize = 128;
/// Maximum attempt id length in bytes. UUIDs and common brokers' message ids fit.
pub(crate) const ATTEMPT_ID_BYTES_MAX: usize = 128;
/// Maximum length of a player id that is not a number, in bytes.
pub(crate) const PLAYER_ID_BYTES_MAX: usize = 64;
/// Maximum source key length in bytes.
pub(crate) const SOURCE_KEY_BYTES_MAX: usize = 512;
/// Maximum metadata entries of a claim.
pub(crate) const METADATA_ENTRIES_MAX: usize = 16;
/// Maximum total length of a claim's metadata keys and values, in bytes.
pub(crate) const METADATA_BYTES_MAX: usize = 1_024;
/// Maximum items in a bundle.
pub(crate) const BUNDLE_ITEMS_MAX: u8 = 32;
/// Maximum order id length in bytes.
pub(crate) const ORDER_ID_BYTES_MAX: usize = 128;
/// The longest id of an order that has a kind, in bytes. It leaves room for the longest kind and a colon.
pub(crate) const ORDER_IN_KIND_BYTES_MAX: usize = 95;
/// Maximum length of an operator's reason or a stored note, in bytes.
pub(crate) const REASON_BYTES_MAX: usize = 256;

/// Maximum requests per group commit; larger groups add more latency than they save. Each claim of a batch counts,
/// and a batch is never split.
pub(crate) const GROUP_REQUESTS_MAX: usize = 512;
/// Maximum expired refusals deleted per transaction. It exceeds [`GROUP_REQUESTS_MAX`], so that deletion keeps up.
pub(crate) const PRUNE_ROWS_MAX: usize = 1_024;
/// Maximum rows per audit page in an embedded store. Claims wait for at most one page.
pub(crate) const PAGE_ROWS_MAX: usize = 64;
/// Maximum rows per audit page on PostgreSQL, where larger pages amortize round trips. Only other reads wait for a
/// page.
pub(crate) const DATABASE_PAGE_ROWS_MAX: usize = 512;
/// Maximum violations listed in an audit report. The rest are counted.
pub(crate) const VIOLATIONS_KEPT_MAX: usize = 1_000;
/// Maximum expected amounts in one set of expectations.
pub(crate) const EXPECTATIONS_MAX: usize = 1_000_000;
/// Number of outbox partitions. It is part of the stored format and cannot change.
pub(crate) const PARTITIONS: u16 = 16;
/// Maximum outbox rows that a publisher leases, and holds in memory, at once.
pub(crate) const LEASED_ROWS_MAX: usize = 1_024;
/// Maximum assumed clock drift, as one part in this many: 0.1 %.
pub(crate) const CLOCK_RATE_ERROR_PART: u32 = 1_000;
/// Maximum rows of one player in a lease. They are delivered in sequence.
pub(crate) const LEASED_ROWS_OF_PLAYER_MAX: usize = 16;
/// Maximum claims per batch, which bounds the length of a transaction.
pub(crate) const BATCH_CLAIMS_MAX: usize = 256;
/// Default row limit of a payout or a counted reversal over HTTP. The service holds all of its rows in memory.
pub(crate) const BULK_ROWS_MAX: usize = 100_000;
/// Maximum bytes of an uploaded payout, or of an audit's records: about 50,000 receipts.
#[cfg(feature = "service")]
pub(crate) const BOOKS_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Maximum payment attempts per order, which ends a retry loop.
pub(crate) const PAYMENT_ATTEMPTS_MAX: usize = 100;
/// Maximum rows per query page.
pub(crate) const QUERY_ROWS_MAX: usize = 500;
/// Maximum days in a report by day.
pub(crate) const REPORT_DAYS_MAX: usize = 400;
/// Default row limit of the memory store. A claim uses about ten rows.
pub(crate) const MEMORY_ROWS_MAX: usize = 20_000_000;

/// Maximum size of an encoded record in bytes. A longer one is treated as corrupt.
pub(crate) const RECORD_BYTES_MAX: usize = 8_192;

const _: () = assert!(
    // scope, achievement, kind; `player-` and 20 digits; `v` and 10 digits; four colons
    3 * EVENT_PART_BYTES_MAX + 27 + 11 + 4 <= EVENT_ID_BYTES_MAX,
    "the longest typed event id must fit"
);
const _: () = assert!(
    RESOURCE_BYTES_MAX
        + EVENT_ID_BYTES_MAX
        + ITEM_BYTES_MAX
        + ATTEMPT_ID_BYTES_MAX
        + PLAYER_ID_BYTES_MAX
        + SOURCE_KEY_BYTES_MAX
        + METADATA_BYTES_MAX
        + 8 * METADATA_ENTRIES_MAX
        + 128
        <= RECORD_BYTES_MAX,
    "the longest receipt must fit"
);
const _: () = assert!(ATTEMPT_ID_BYTES_MAX <= 255, "keys write its length in one byte");
const _: () = assert!(PRUNE_ROWS_MAX > GROUP_REQUESTS_MAX + BATCH_CLAIMS_MAX);

/// The response header with a service's version. Clients refuse a service without it, which has weaker rules.
#[cfg(any(feature = "service", feature = "remote"))]
pub(crate) const VERSION_HEADER: &str = "ledger-version";
