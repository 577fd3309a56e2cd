//! A ledger that grants each reward once and refuses stale fencing tokens.
//!
//! Start with [`Rewards`], where a reward, a sale or a refund is one call that is safe to repeat:
//!
//! ```
//! use reward_ledger::{Ledger, Rewards};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), reward_ledger::RewardError> {
//! let rewards = Rewards::unfenced(Ledger::in_memory());
//! rewards.grant(42, "s34:rank-3", [("gold", 500)]).await?;
//! rewards.spend(42, "shop:7", [("gold", 100)]).items([("sword", 1)]).await?;
//!
//! rewards.grant(42, "purchase:pi_1", [("gold", 200)]).source_key("pi_1").await?;
//! rewards.void_source("pi_1", "refunded").await?;
//! assert_eq!(rewards.balance(42, "gold").await?, 400);
//! # Ok(())
//! # }
//! ```
//!
//! In production, open a [`SledStore`] and call [`Ledger::keep_balances`], or use [`Ledger::on_postgres`] or `SqlxLedger`
//! with a wallet function. With [`Rewards::new`], each grant and spend also takes its player's lease.
//!
//! # Claims with your own token
//! A lease cannot stop a worker that was paused past its expiry from writing. The ledger can: each claim carries its
//! lease's fencing token, and the ledger refuses tokens below the highest it has seen for the resource. Even without
//! a lease, each event is granted to a player once, and a repeated claim returns the original receipt.
//!
//! ```
//! use reward_ledger::{Claim, ClaimOutcome, Fence, FenceToken, LeaseName, Ledger, MemoryStore, RewardEventId};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let ledger = Ledger::open(MemoryStore::new());
//! let resource = LeaseName::new("lock:player-42")?;
//! let event = RewardEventId::builder("season-2026-week-34", 42, "rank-3").build()?;
//! let claim = |token| -> Result<Claim, Box<dyn std::error::Error>> {
//!     let fence = Fence::new(resource.clone(), FenceToken::new(token)?);
//!     Ok(Claim::builder(fence, 42, event.clone(), 500).item("gold").build()?)
//! };
//!
//! // A holds the lease with token 101, is paused, and B is granted it with token 102.
//! let granted = ledger.claim(claim(102)?).await?;
//! assert!(matches!(granted, ClaimOutcome::Applied(_)));
//!
//! // A wakes up, still believing that it holds the lease: it is refused and gets B's receipt.
//! let ClaimOutcome::Stale { seen, applied, .. } = ledger.claim(claim(101)?).await? else {
//!     unreachable!("101 is lower than 102");
//! };
//! assert_eq!(seen.get(), 102);
//! assert_eq!(applied.as_ref(), granted.receipt());
//!
//! // B's message is delivered again: the first receipt, and nothing is granted twice.
//! let replayed = ledger.claim(claim(102)?).await?;
//! assert!(matches!(&replayed, ClaimOutcome::Replayed(receipt) if Some(receipt) == granted.receipt()));
//! assert!(ledger.audit().await?.is_clean());
//! # Ok(())
//! # }
//! ```
//!
//! # Reading order
//! `types` and `event_id` define the values, `core::decide` decides a claim without I/O, `store` provides
//! transactions and durability, `ledger` and `rewards` are the public API, and `audit` checks the invariants.
//!
//! # Features
//! * `sled` (default): the embedded store, [`SledStore`].
//! * `server` (default): the HTTP service [`Service`], exports, imports, payouts, and the command line `reward-ledger`.
//! * `http-target` (with `server`): deliveries over HTTP.
//! * `leases` (with `lease-guard`): [`Rewards::new`].
//! * `lease-guard` (default): publishers that divide the partitions using lease-store leases.
//! * `postgres` (default): the shared store, [`PostgresStore`].
//! * `sqlx`: `SqlxLedger`, for [`Rewards`] on your own pool or transaction.
//! * `test-store`: `Rewards::for_test`, with a lease store in memory.
//! * `test-util`: the `testing` module.
#![cfg_attr(
    not(any(test, feature = "test-util")),
    expect(
        unreachable_pub,
        reason = "what `testing` shows can be reached with test-util only"
    )
)]

#[cfg(feature = "server")]
mod archive;
mod audit;
mod clock;
#[cfg(feature = "server")]
pub mod command_line;
mod config;
mod core;
mod error;
mod event_id;
#[cfg(feature = "server")]
mod http;
#[cfg(feature = "server")]
mod json;
mod ledger;
pub mod limits;
mod mutex;
mod outbox;
#[cfg(feature = "server")]
mod payout;
mod reward_error;
mod rewards;
mod store;
#[cfg(any(test, feature = "test-util"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod types;

pub use crate::core::{
    BatchOutcome, ClaimOutcome, ConflictSubject, Judgement, PaymentField, PaymentOutcome, PaymentReport,
    PaymentWitness, RefusedClaim, ReportOutcome, ReversalOutcome, SourceVoidOutcome, VoidOutcome,
    VoidRefusal,
};
#[cfg(feature = "server")]
pub use archive::{Exporter, ImportError, import};
pub use audit::{AuditReport, Expectations, OutsideRecords, RecordDetails, Violation};
pub use clock::{Clock, SystemClock};
pub use config::LedgerBuilder;
pub use error::{
    Certainty, ClaimError, InvalidConfig, OpenError, ResetError, SettingError, StorageFailure, StoreError,
};
pub use event_id::{EventIdBuilder, EventParts, InvalidEventId, RandomLook, RewardEventId};
#[cfg(feature = "server")]
pub use http::{Access, BearerTokens, Service, ServiceError};
pub use lease_core::{Fence, FenceToken, LeaseName};
pub use ledger::{ClaimFilter, CountedReversals, ItemTotal, Ledger, Reversals, Selected};
#[cfg(feature = "lease-guard")]
pub use outbox::LeaseGuard;
pub use outbox::{
    Answer, MemoryTarget, Mood, PublishPolicy, PublishPolicyBuilder, Published, Publisher, Reply, Status,
    Target, TargetFuture, Territory,
};
#[cfg(feature = "http-target")]
pub use outbox::{HttpTarget, HttpTargetBuilder};
#[cfg(feature = "server")]
pub use payout::{InvalidPayout, Payout, PayoutOptions, PayoutRow};
pub use reward_error::RewardError;
pub use rewards::{Grant, Rewards, Spend};
#[cfg(feature = "sqlx")]
pub use rewards::{SqlxLedger, SqlxTransaction};
pub use store::{
    Amended, ArchivePage, ArchiveTable, Archived, ClaimRecord, Cursor, Deliveries, Health, ImportStart,
    MemoryStore, OutboxQuery, PaymentQuery, Payments, Pruned, Query, Records, Snapshot, Standing, Store,
};
#[cfg(feature = "postgres")]
pub use store::{OpenPostgresError, PostgresConfig, PostgresConfigBuilder, PostgresStore};
#[cfg(feature = "sled")]
pub use store::{SledConfig, SledConfigBuilder, SledStore};
pub use types::{
    Amount, Amounts, AttemptId, Authority, Bundle, Claim, ClaimBuilder, ClaimField, ClaimId, Contradiction,
    Delivery, DeliveryProgress, DeliveryState, Doubt, FenceReset, FenceState, Finding, FoundBy, InvalidClaim,
    InvalidField, InvalidReceipt, Item, Note, OrderId, Owed, Partition, PaymentAttempt, PaymentDetails,
    PaymentResult, PaymentStart, PaymentStatus, PlayerId, PlayerIdType, PublisherId, Reason, Receipt,
    Recording, Reversal, RewardDelivery, RewardOutcome, RewardRecord, RewardResult, Settings, Settled,
    Settlement, SourceVoid, UnixMillis, Verdict, Void, VoidResult, WalletDifference,
};
