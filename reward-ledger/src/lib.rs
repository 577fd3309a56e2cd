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
//! In production, open a [`SledStore`] or use [`Ledger::on_postgres`], and call [`Ledger::keep_balances`]. `SqlxLedger` runs on
//! an sqlx pool. With [`Rewards::new`], each grant and spend also takes its player's lease.
//!
//! The [modules](#modules) group the rest of the API by topic. Their names can also be imported from the crate root, except
//! those of `command_line` and `testing`.
//!
//! # Features
//! * `sled` (default): the embedded store, [`SledStore`].
//! * `service` (with `server`): the HTTP service [`Service`].
//! * `server` (default): payouts, and the command line `reward-ledger`.
//! * `remote` (with `server`): `RemoteLedger`, for [`Rewards`] on another process's service.
//! * `http-target` (with `remote`): deliveries over HTTP.
//! * `leases` (with `lease-guard`): [`Rewards::new`].
//! * `lease-guard` (default): publishers that divide the partitions using lease-store leases.
//! * `postgres` (default): the shared store, [`PostgresStore`].
//! * `sqlx`: `SqlxLedger`, for [`Rewards`] on your own pool or transaction. With `leases`, it has a `Checkout`.
//! * `test-store`: `Rewards::for_test`, with a lease store in memory.
//! * `test-util`: the `testing` module.
#![cfg_attr(
    not(any(test, feature = "test-util")),
    expect(
        unreachable_pub,
        reason = "what `testing` shows can be reached with test-util only"
    )
)]
#![cfg_attr(
    not(all(feature = "server", feature = "sled", feature = "postgres")),
    allow(
        dead_code,
        unused_imports,
        reason = "the stores and the command line share limits and calls with the library"
    )
)]

// Reading order: `types` and `event_id` define the values, `core::decide` decides a claim without I/O, `store` provides
// transactions and durability, `ledger` and `rewards` are the public API, and `audit` checks the invariants.
#[cfg(feature = "service")]
mod archive;
mod audit;
mod clock;
#[cfg(feature = "server")]
pub mod command_line;
mod core;
mod error;
mod event_id;
#[cfg(feature = "service")]
mod http;
#[cfg(feature = "http-target")]
mod http_client;
#[cfg(feature = "service")]
mod json;
mod ledger;
mod limits;
mod mutex;
mod outbox;
#[cfg(feature = "server")]
mod payout;
mod reward_error;
mod rewards;
mod store;
#[cfg(feature = "server")]
mod table;
#[cfg(any(test, feature = "test-util"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod types;

pub use lease_core::Fence;
pub use ledger::Ledger;
pub use reward_error::RewardError;
#[cfg(feature = "remote")]
pub use rewards::RemoteLedger;
#[cfg(feature = "sqlx")]
pub use rewards::SqlxLedger;
pub use rewards::{Grant, Rewards, Spend};
#[cfg(feature = "postgres")]
pub use store::PostgresStore;
#[cfg(feature = "sled")]
pub use store::SledStore;
pub use types::{PartialRefundResult, RefundOutcome, RewardOutcome, RewardRecord, RewardResult, VoidResult};

// Every name is also available at the root. rustdoc shows each glob as one line.
pub use auditing::*;
pub use claims::*;
pub use delivery::*;
pub use history::*;
pub use payments::*;
#[cfg(feature = "server")]
pub use payouts::*;
pub use reversals::*;
#[cfg(feature = "service")]
pub use service::*;
pub use storage::*;
pub use values::*;

/// The inputs and the report of [`Ledger::audit`].
pub mod auditing {
    pub use crate::audit::{AuditReport, Expectations, OutsideRecords, RecordDetails, Violation};
    pub use crate::types::WalletDifference;
}

/// Claims with your own fencing token, their receipts, and searches.
///
/// A lease cannot stop a worker that was paused past its expiry from writing. The ledger can: each claim carries its
/// lease's fencing token, and the ledger refuses tokens below the highest it has seen for the resource. Even without
/// a lease, each event is granted to a player once, and a repeated claim returns the original receipt.
///
/// ```
/// use reward_ledger::claims::{Claim, ClaimOutcome};
/// use reward_ledger::values::{FenceToken, LeaseName, RewardEventId};
/// use reward_ledger::{Fence, Ledger, storage::MemoryStore};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let ledger = Ledger::open(MemoryStore::new());
/// let resource = LeaseName::new("lock:player-42")?;
/// let event = RewardEventId::builder("season-2026-week-34", 42, "rank-3").build()?;
/// let claim = |token| -> Result<Claim, Box<dyn std::error::Error>> {
///     let fence = Fence::new(resource.clone(), FenceToken::new(token)?);
///     Ok(Claim::builder(fence, 42, event.clone(), 500).item("gold").build()?)
/// };
///
/// // A holds the lease with token 101, is paused, and B acquires it with token 102.
/// let granted = ledger.claim(claim(102)?).await?;
/// assert!(matches!(granted, ClaimOutcome::Applied(_)));
///
/// // A wakes up, still believing that it holds the lease: it is refused and gets B's receipt.
/// let ClaimOutcome::Stale { seen, applied, .. } = ledger.claim(claim(101)?).await? else {
///     unreachable!("101 is lower than 102");
/// };
/// assert_eq!(seen.get(), 102);
/// assert_eq!(applied.as_ref(), granted.receipt());
///
/// // B's message is delivered again: the first receipt, and nothing is granted twice.
/// let replayed = ledger.claim(claim(102)?).await?;
/// assert!(matches!(&replayed, ClaimOutcome::Replayed(receipt) if Some(receipt) == granted.receipt()));
/// assert!(ledger.audit().await?.is_clean());
/// # Ok(())
/// # }
/// ```
pub mod claims {
    pub use crate::core::{ClaimOutcome, ConflictSubject};
    pub use crate::error::ClaimError;
    pub use crate::ledger::ClaimFilter;
    pub use crate::store::{ClaimRecord, Cursor, Query, Records};
    pub use crate::types::{
        Authority, Claim, ClaimBuilder, ClaimField, FenceReset, FenceState, InvalidClaim, Receipt,
    };
}

/// The outbox, from which a [`Publisher`] delivers grants and reversals to a [`Target`].
pub mod delivery {
    #[cfg(feature = "lease-guard")]
    pub use crate::outbox::LeaseGuard;
    pub use crate::outbox::{
        Answer, PublishPolicy, PublishPolicyBuilder, Published, Publisher, Reply, Status, Target,
        TargetFuture, Territory,
    };
    #[cfg(feature = "http-target")]
    pub use crate::outbox::{HttpTarget, HttpTargetBuilder};
    pub use crate::store::{Amended, Deliveries, OutboxQuery};
    pub use crate::types::{
        Delivery, DeliveryProgress, DeliveryState, Doubt, Partition, PublisherId, RewardDelivery,
    };
}

/// The pages of [`Rewards::history`].
pub mod history {
    pub use crate::rewards::History;
    pub use crate::types::{EntryKind, HistoryEntry, HistoryPage};
}

/// Payment attempts, which charge an order once. On sqlx, start with `Rewards::checkout`, and otherwise with
/// [`Ledger::start_payment`].
pub mod payments {
    pub use crate::core::{Judgement, PaymentField, PaymentOutcome, PaymentReport, ReportOutcome};
    #[cfg(all(feature = "sqlx", feature = "leases"))]
    pub use crate::rewards::checkout::{
        Checkout, CheckoutAttempt, CheckoutOutcome, CheckoutResult, Gateway, GatewayReply, Orders,
        PaymentGroup,
    };
    pub use crate::store::{PaymentQuery, Payments};
    pub use crate::types::{
        Contradiction, Finding, FoundBy, OrderId, PaymentAttempt, PaymentDetails, PaymentGateway,
        PaymentResult, PaymentStart, PaymentStatus, Recording,
    };
}

/// Rewards from a CSV file or a workbook.
#[cfg(feature = "server")]
pub mod payouts {
    pub use crate::payout::{InvalidPayout, Payout, PayoutOptions, PayoutRow};
}

/// The voids and reversals of [`Ledger`], which cancel claims.
pub mod reversals {
    pub use crate::core::{ReversalOutcome, SourceVoidOutcome, VoidOutcome, VoidRefusal};
    pub use crate::types::{Owed, Reversal, SourceVoid, Void};
}

/// The HTTP service.
#[cfg(feature = "service")]
pub mod service {
    pub use crate::http::{Access, BearerTokens, Service, ServiceError};
}

/// The configuration, health and errors of a ledger and its store.
pub mod storage {
    pub use crate::clock::Clock;
    pub use crate::error::{Certainty, InvalidConfig, OpenError, SettingError, StorageFailure, StoreError};
    pub use crate::ledger::LedgerBuilder;
    #[cfg(feature = "remote")]
    pub use crate::rewards::RemoteLedgerBuilder;
    #[cfg(feature = "sqlx")]
    pub use crate::rewards::{PlayerTransaction, SqlxTransaction};
    pub use crate::rewards::{RewardBackend, RewardReader};
    pub use crate::store::{Health, MemoryStore, Standing, Store};
    #[cfg(feature = "postgres")]
    pub use crate::store::{OpenPostgresError, PostgresConfig, PostgresConfigBuilder};
    #[cfg(feature = "sled")]
    pub use crate::store::{SledConfig, SledConfigBuilder};
    pub use crate::types::Settings;
    pub use lease_core::error_chain;
}

/// Ids, amounts and the other values in requests and results.
pub mod values {
    pub use crate::event_id::{EventIdBuilder, InvalidEventId, RandomLook, RewardEventId};
    pub use crate::types::{
        Amount, Amounts, AttemptId, ClaimId, InvalidField, Item, Note, PlayerId, PlayerIdType, Reason,
        UnixMillis,
    };
    pub use lease_core::{FenceToken, LeaseName};
}
