//! [`Ledger`], the public API over a store.

mod balances;
mod config;
#[cfg(feature = "service")]
mod metrics;
mod outbox;
mod payments;
#[cfg(feature = "service")]
mod payouts;
#[cfg(feature = "service")]
mod purchase_chain;
mod purchase_claims;
mod receipts;
#[cfg(feature = "service")]
mod report;
mod reversals;
mod search;
mod settings;
#[cfg(feature = "service")]
mod statement;
mod wallet;

use std::sync::{Arc, Mutex};

use lease_core::{FenceToken, LeaseName};

pub use self::config::LedgerBuilder;
use self::config::LedgerConfig;
#[cfg(feature = "service")]
pub(crate) use self::purchase_chain::Purchase;
#[cfg(feature = "service")]
pub(crate) use self::report::{Moment, Report, ReportQuery, ReportRow};
pub(crate) use self::reversals::{CountedReversals, Reversals, Selected};
pub use self::search::ClaimFilter;
use self::settings::all_typed;
#[cfg(feature = "service")]
pub(crate) use self::statement::{Statement, StatementEntry, StatementFilter};
use crate::audit::{Against, AuditReport, Expectations, OutsideRecords, Violation, audit};
use crate::core::{BatchOutcome, ClaimOutcome, ReversalOutcome, SourceVoidOutcome, VoidOutcome};
use crate::error::{ClaimError, ResetError, StoreError};
use crate::event_id::RewardEventId;
use crate::limits::{BATCH_CLAIMS_MAX, QUERY_ROWS_MAX, RESOURCE_BYTES_MAX};
use crate::store::{
    BatchRequest, ClaimRecord, Cursor, Health, Query, Records, ResetRequest, ReversalRequest, Standing,
    Store, StoreFuture, only,
};
#[cfg(feature = "service")]
pub(crate) use crate::types::VoidSubject;
use crate::types::missing_value::check_complete;
use crate::types::{
    Authority, Bundle, Claim, FenceState, PlayerId, PlayerIdType, Reason, Receipt, SourceVoid, UnixMillis,
    Void, check_length, check_source_key,
};

/// A reward ledger. Clones are cheap and share the store.
#[derive(Debug, Clone)]
pub struct Ledger {
    store: Arc<dyn Store>,
    config: Arc<LedgerConfig>,
    assumed_id_type: Arc<Mutex<PlayerIdType>>,
    #[cfg(feature = "service")]
    pub(crate) metrics: Arc<metrics::ClaimMetrics>,
}

impl Ledger {
    /// Opens a ledger that accepts only fenced claims.
    #[must_use]
    pub fn open(store: impl Store) -> Self {
        Self::builder(store).open()
    }

    /// Starts configuring a ledger.
    pub fn builder(store: impl Store) -> LedgerBuilder {
        LedgerBuilder::new(store)
    }

    pub(crate) fn new(store: Arc<dyn Store>, config: LedgerConfig) -> Self {
        Self {
            store,
            config: Arc::new(config),
            assumed_id_type: Arc::default(),
            #[cfg(feature = "service")]
            metrics: Arc::new(metrics::ClaimMetrics::new()),
        }
    }

    pub(crate) fn store(&self) -> &dyn Store {
        &*self.store
    }

    pub(crate) fn now(&self) -> UnixMillis {
        self.config.clock.now()
    }

    /// Grants a reward at most once. The result is durable when it is returned.
    ///
    /// If the outcome is unknown, resend the same claim or a clone of it to get the original result.
    ///
    /// # Errors
    /// [`ClaimError`]. Check [`ClaimError::may_have_applied`]: the request may have succeeded.
    ///
    /// # Cancel safety
    /// A claim whose future is dropped may or may not be granted; send the same claim again to learn it.
    pub async fn claim(&self, claim: Claim) -> Result<ClaimOutcome, ClaimError> {
        Ok(only(self.claim_each(vec![claim]).await?)?)
    }

    /// Processes several claims, and returns one result for each, in order. They share one commit, unless one of them is
    /// blocked, slow or rejected in PostgreSQL.
    ///
    /// # Errors
    /// [`ClaimError`]. Check [`ClaimError::may_have_applied`]: the request may have succeeded.
    ///
    /// # Cancel safety
    /// As [`Ledger::claim`].
    pub async fn claim_each(&self, claims: Vec<Claim>) -> Result<Vec<ClaimOutcome>, ClaimError> {
        let written = self.batch(&claims, |request| self.store.claim_each(request));
        #[cfg(feature = "service")]
        let written = self.metrics.measure(written);
        written.await
    }

    /// Grants all of the claims or none. A claim whose event is voided still voids its source key.
    ///
    /// # Errors
    /// [`ClaimError`]. Check [`ClaimError::may_have_applied`]: the request may have succeeded.
    ///
    /// # Cancel safety
    /// As [`Ledger::claim`].
    pub(crate) async fn claim_all(&self, claims: Vec<Claim>) -> Result<BatchOutcome, ClaimError> {
        let written = self.batch(&claims, |request| self.store.claim_all(request));
        #[cfg(feature = "service")]
        let written = self.metrics.measure(written);
        let outcome = written.await?;
        // The refusal has rolled back the voids of source keys, which these claims write when they are sent alone.
        let voided = outcome.first_voided_of_each_key(&claims);
        if !voided.is_empty() {
            self.batch(&voided, |request| self.store.claim_each(request))
                .await?;
        }
        Ok(outcome)
    }

    /// Grants all items of a bundle or none. Resending it returns the original receipts, and other contents under the
    /// same event id are a conflict.
    ///
    /// # Errors
    /// [`ClaimError`]. Check [`ClaimError::may_have_applied`]: the request may have succeeded.
    ///
    /// # Cancel safety
    /// As [`Ledger::claim`].
    pub(crate) async fn claim_bundle(&self, bundle: &Bundle) -> Result<BatchOutcome, ClaimError> {
        self.claim_all(bundle.claims().to_vec()).await
    }

    /// Returns the result that each claim would get by itself, or `None` if it would be granted. An unfenced claim is
    /// checked for everything but its token, even if the ledger would not accept it.
    ///
    /// # Errors
    /// [`ClaimError`]. Nothing is modified.
    ///
    /// # Cancel safety
    /// Safe.
    pub(crate) async fn preview(&self, claims: Vec<Claim>) -> Result<Vec<Option<ClaimOutcome>>, ClaimError> {
        check_batch(&claims)?;
        self.check_complete(&claims).await?;
        let claims = all_typed(&claims, self.player_id_type().await?).map_err(StoreError::from)?;
        Ok(self.store.preview(claims).await?)
    }

    /// Cancels an event, as a refund does. If it was granted under any spelling, it is reversed, with all items of its
    /// bundle. Otherwise it is voided, and a later claim gets [`ClaimOutcome::Voided`]. An id that names another player
    /// or one item of a bundle is [refused](VoidOutcome::Refused).
    ///
    /// A reversal that the wallet rejects is still recorded; check [`Reversal::owed`](crate::Reversal::owed).
    ///
    /// # Errors
    /// [`StoreError::Field`] for an id such as `purchase:null`. After any other error the request may have been applied;
    /// retrying is safe.
    ///
    /// # Cancel safety
    /// A dropped call may or may not have cancelled the event.
    pub async fn void(
        &self,
        player: impl Into<PlayerId>,
        event: &RewardEventId,
        reason: Reason,
    ) -> Result<VoidOutcome, StoreError> {
        self.store
            .void(self.new_void(player.into(), event, reason).await?)
            .await
    }

    /// Checks the ids of every void of an event. One that was granted stays voidable, even if its id is incomplete.
    pub(crate) async fn new_void(
        &self,
        player: PlayerId,
        event: &RewardEventId,
        reason: Reason,
    ) -> Result<Void, StoreError> {
        let player = self.player_id_type().await?.admit(player)?;
        if let Err(invalid) = check_complete("the event id", event.as_str())
            && self.record(player, event).await?.is_none()
        {
            return Err(invalid.into());
        }
        Ok(Void::new(player, event, self.now(), reason))
    }

    /// Cancels a source key, as a store's refund notice does. Every grant with the key is reversed, and a later claim with
    /// it gets [`ClaimOutcome::Voided`].
    ///
    /// # Errors
    /// [`StoreError::Field`] for an invalid key. After any other error the request may have been applied; retrying is safe.
    ///
    /// # Cancel safety
    /// A dropped call may or may not have cancelled the key.
    pub async fn void_source(
        &self,
        source_key: &str,
        reason: Reason,
    ) -> Result<SourceVoidOutcome, StoreError> {
        self.store
            .void_source(self.new_source_void(source_key, reason).await?)
            .await
    }

    /// Like [`Ledger::new_void`], for a source key.
    pub(crate) async fn new_source_void(&self, key: &str, reason: Reason) -> Result<SourceVoid, StoreError> {
        check_source_key(key)?;
        if let Err(invalid) = check_complete("the source key", key)
            && self.store.first_grant(key.to_owned()).await?.is_none()
        {
            return Err(invalid.into());
        }
        Ok(SourceVoid {
            source_key: key.to_owned(),
            recorded_at: self.now(),
            reason,
        })
    }

    async fn batch<'a, T>(
        &self,
        claims: &[Claim],
        send: impl Fn(BatchRequest) -> StoreFuture<'a, T>,
    ) -> Result<T, ClaimError> {
        check_batch(claims)?;
        for claim in claims {
            self.check_authority(claim.authority())?;
        }
        self.check_complete(claims).await?;
        let at = self.now();
        let written = self.write_typed(|id_type| {
            Ok(send(BatchRequest {
                claims: all_typed(claims, id_type)?,
                at,
                forget_before: at.before(self.config.refusals_kept),
            }))
        });
        Ok(written.await?)
    }

    /// An older release may have granted an incomplete id, and its retry still gets the receipt.
    async fn check_complete(&self, claims: &[Claim]) -> Result<(), ClaimError> {
        for (index, claim) in claims.iter().enumerate() {
            if let Some((field, value)) = claim.incomplete_field()
                && self.record(claim.player(), claim.event()).await?.is_none()
            {
                let value = value.to_owned();
                return Err(ClaimError::MissingValue { index, field, value });
            }
        }
        Ok(())
    }

    pub(crate) fn check_authority(&self, authority: &Authority) -> Result<(), ClaimError> {
        if *authority == Authority::Unfenced && !self.config.allows_unfenced {
            return Err(ClaimError::UnfencedNotAllowed);
        }
        Ok(())
    }

    /// Reverses a grant at most once, by adding a linked ledger row. The claim is kept, so its event cannot be
    /// granted again. `event` may have any spelling. Of a bundle, this reverses one item; [`Ledger::void`] reverses all.
    ///
    /// # Errors
    /// [`StoreError`]. The reversal may have been applied; retrying is safe.
    ///
    /// # Cancel safety
    /// A dropped call may or may not have applied the reversal.
    pub async fn reverse(
        &self,
        player: impl Into<PlayerId>,
        event: &RewardEventId,
        reason: Reason,
    ) -> Result<ReversalOutcome, StoreError> {
        let request = ReversalRequest {
            player: self.resolve(player.into()).await?,
            event: event.clone(),
            reason,
            at: self.now(),
        };
        only(self.store.reverse_each(vec![request]).await?)
    }

    /// Returns the receipt of a player's event, if it was granted under any spelling.
    ///
    /// # Errors
    /// [`StoreError`]. Nothing is modified.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn get(
        &self,
        player: impl Into<PlayerId>,
        event: &RewardEventId,
    ) -> Result<Option<Receipt>, StoreError> {
        let record = self.record(player, event).await?;
        Ok(record.map(|record| record.receipt))
    }

    /// Like [`Ledger::get`], with the claim's delivery and reversal.
    ///
    /// # Errors
    /// [`StoreError`]. Nothing is modified.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn record(
        &self,
        player: impl Into<PlayerId>,
        event: &RewardEventId,
    ) -> Result<Option<ClaimRecord>, StoreError> {
        let player = self.resolve(player.into()).await?;
        self.store.record(player, event.clone()).await
    }

    /// Returns a page of at most `rows_max` matching claims, capped at 500. Pass the page's `next` as
    /// `after` until it is `None`; a short or empty page need not be the last.
    ///
    /// # Errors
    /// [`StoreError`]. Nothing is modified.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn find(
        &self,
        mut query: Query,
        after: Option<Cursor>,
        rows_max: usize,
    ) -> Result<Records, StoreError> {
        if let Query::Player(player) = &mut query {
            *player = self.resolve(*player).await?;
        }
        self.store
            .find(query, after, rows_max.clamp(1, QUERY_ROWS_MAX))
            .await
    }

    /// Returns the ledger's counters.
    ///
    /// # Errors
    /// [`StoreError`]. Nothing is modified.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn standing(&self) -> Result<Standing, StoreError> {
        self.store.standing().await
    }

    /// Returns the state of a resource's fence, or `None` if it has seen no token.
    ///
    /// # Errors
    /// [`StoreError`]. Nothing is modified.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn fence(&self, resource: &LeaseName) -> Result<Option<FenceState>, StoreError> {
        self.store.fence(resource.clone()).await
    }

    /// Resets a resource's highest token, even to a lower value or none, after the token issuer has lost its
    /// counter. All tokens from `to` upwards are then accepted, including superseded ones, so stop old holders
    /// first. Attempts already refused as stale stay refused.
    ///
    /// # Errors
    /// [`ResetError`]. After a store's error, the reset may have succeeded.
    ///
    /// # Cancel safety
    /// A dropped call may or may not have reset the fence; read it back.
    pub(crate) async fn reset_fence(
        &self,
        resource: &LeaseName,
        to: Option<FenceToken>,
        reason: &str,
    ) -> Result<FenceState, ResetError> {
        check_length("resource", 1, RESOURCE_BYTES_MAX, resource.as_bytes().len())?;
        let reason = Reason::new(reason)?;
        let request = ResetRequest {
            resource: resource.clone(),
            to,
            at: self.now(),
            reason: reason.into_text(),
        };
        let state = self.store.reset_fence(request).await?;
        if let Some(reset) = &state.last_reset {
            let (from, to) = (reset.from.map(FenceToken::get), to.map(FenceToken::get));
            tracing::warn!(%resource, from, to, reason = &*reset.reason, "an operator reset a fence");
        }
        Ok(state)
    }

    /// Checks the ledger's invariants. Claims continue during an audit; those made after its
    /// start may not be checked. It covers the [ledger's own balances](Ledger::keep_balances); for a wallet
    /// function, see [`Ledger::audit_wallet`].
    ///
    /// # Errors
    /// [`StoreError`]. Violations are not errors; they are in the report.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn audit(&self) -> Result<AuditReport, StoreError> {
        self.audit_with(&Expectations::default(), None, |_| {}, |_| {})
            .await
    }

    /// Like [`Ledger::audit`], and also compares with expected amounts and downstream records. Every violation is passed to
    /// `found`; the report keeps only the first 1,000. `progress` receives the number of rows checked. Collect the records
    /// while the ledger is idle, because deliveries in flight count as not done.
    ///
    /// # Errors
    /// [`StoreError`]. An audit applies nothing.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn audit_with(
        &self,
        expectations: &Expectations,
        outside: Option<&OutsideRecords>,
        found: impl FnMut(&Violation),
        progress: impl FnMut(u64),
    ) -> Result<AuditReport, StoreError> {
        let against = Against {
            expectations: &[expectations],
            outside,
            now: self.now(),
        };
        audit(&*self.store, against, found, progress).await
    }

    /// Returns the store's health.
    #[must_use]
    pub fn health(&self) -> Health {
        self.store.health()
    }

    /// Waits until the ledger is closed or stopped by a storage error. A service should then exit.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn ended(&self) -> Health {
        self.store.ended().await
    }

    /// Completes accepted requests, then releases files and threads. Later requests fail. Dropping the last handle
    /// also closes the ledger, without waiting.
    ///
    /// # Errors
    /// [`StoreError`] if the store had stopped or did not close cleanly. Acknowledged data is safe.
    ///
    /// # Cancel safety
    /// Safe: the ledger still closes.
    pub async fn close(&self) -> Result<(), StoreError> {
        self.store.close().await
    }
}

const fn check_batch(claims: &[Claim]) -> Result<(), ClaimError> {
    match claims.len() {
        len if len > BATCH_CLAIMS_MAX => Err(ClaimError::BatchTooLarge {
            max: BATCH_CLAIMS_MAX,
            len,
        }),
        _ => Ok(()),
    }
}
