//! Maps each operation of [`Store`] to its transaction.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use lease_core::LeaseName;

use super::batcher::Batch;
use super::export::PostgresSnapshot;
use super::link::Link;
use super::pool::Mode::{Exclusive, Import, Inspect, Read, Write};
use super::scan::{LAST_ID, Scan};
use super::trouble::{Trouble, failed};
use super::{
    Access, PostgresStore, READERS_LOCK, audit, claims, fences, import, lookup, outbox, payments, reversals,
};
use crate::core::{
    BatchOutcome, ClaimOutcome, PaymentOutcome, PaymentReport, ReportOutcome, ReversalOutcome,
    SourceVoidOutcome, VoidOutcome,
};
use crate::error::StoreError;
use crate::event_id::RewardEventId;
use crate::store::{
    AmendRequest, Amended, Archived, BatchRequest, ClaimRecord, ClaimRequest, Cursor, Deliveries, Health,
    ImportStart, Inspection, LeaseRequest, LeasedRows, OutboxQuery, PaymentQuery, Payments, PruneRequest,
    Pruned, Query, Records, ResetRequest, Restored, ReversalRequest, Sealed, SettleRequest, Snapshot,
    Standing, Store, StoreFuture,
};
use crate::types::{
    AttemptId, Claim, ClaimId, FenceState, OrderId, PaymentAttempt, PaymentStart, PlayerId, Receipt, Settled,
    SourceVoid, UnixMillis, Void,
};

impl Sealed for PostgresStore {}

impl Store for PostgresStore {
    fn claim(&self, request: ClaimRequest) -> StoreFuture<'_, ClaimOutcome> {
        let ClaimRequest {
            claim,
            at,
            forget_before,
        } = request;
        let claims = vec![claim];
        Box::pin(only(self.claim_each(BatchRequest {
            claims,
            at,
            forget_before,
        })))
    }

    fn claim_each(&self, request: BatchRequest) -> StoreFuture<'_, Vec<ClaimOutcome>> {
        Box::pin(self.send(request, Batch::Each))
    }

    fn claim_all(&self, request: BatchRequest) -> StoreFuture<'_, BatchOutcome> {
        Box::pin(async {
            self.send(request, Batch::AllOrNothing)
                .await
                .map(BatchOutcome::of)
        })
    }

    fn reverse(&self, request: ReversalRequest) -> StoreFuture<'_, ReversalOutcome> {
        Box::pin(only(self.reverse_each(vec![request])))
    }

    fn preview(&self, claims: Vec<Claim>) -> StoreFuture<'_, Vec<Option<ClaimOutcome>>> {
        // Callers take a replay as proof of payment, so it must wait for a synchronous standby as a claim does.
        let mode = match self.reads.config.access() {
            Access::ReadWrite => Write,
            Access::ReadOnly => Read,
        };
        self.run(mode, claims, |link, it| Box::pin(claims::preview(link, it)))
    }

    fn reverse_each(&self, requests: Vec<ReversalRequest>) -> StoreFuture<'_, Vec<ReversalOutcome>> {
        self.run(Exclusive, requests, |link, it| {
            Box::pin(reversals::reverse_each(link, it))
        })
    }

    fn void(&self, void: Void) -> StoreFuture<'_, VoidOutcome> {
        self.run(Exclusive, void, |link, it| Box::pin(reversals::void(link, it)))
    }

    fn void_source(&self, void: SourceVoid) -> StoreFuture<'_, SourceVoidOutcome> {
        self.run(Exclusive, void, |link, it| {
            Box::pin(reversals::void_source(link, it))
        })
    }

    fn rest_of_bundles(&self, receipts: Vec<Receipt>) -> StoreFuture<'_, Vec<Vec<Receipt>>> {
        self.run(Read, receipts, |link, it| {
            Box::pin(reversals::rest_of_bundles(link, it))
        })
    }

    fn redeemer(&self, source_key: String) -> StoreFuture<'_, Option<PlayerId>> {
        self.run(Read, source_key, |link, it| {
            Box::pin(reversals::redeemer(link, it))
        })
    }

    fn record(&self, player: PlayerId, event: RewardEventId) -> StoreFuture<'_, Option<ClaimRecord>> {
        self.run(Read, (player, event), |link, it| {
            Box::pin(lookup::record(link, it))
        })
    }

    fn find(&self, query: Query, after: Option<Cursor>, rows_max: usize) -> StoreFuture<'_, Records> {
        self.run(Read, (query, after, rows_max), |link, it| {
            Box::pin(lookup::find(link, it))
        })
    }

    fn fence(&self, resource: LeaseName) -> StoreFuture<'_, Option<FenceState>> {
        self.run(Read, resource, |link, it| Box::pin(fences::read(link, it)))
    }

    fn reset_fence(&self, request: ResetRequest) -> StoreFuture<'_, FenceState> {
        self.run(Write, request, |link, it| Box::pin(fences::reset(link, it)))
    }

    fn lease_outbox(&self, request: LeaseRequest) -> StoreFuture<'_, LeasedRows> {
        self.run(Write, request, |link, it| Box::pin(outbox::lease(link, it)))
    }

    fn settle_outbox(&self, request: SettleRequest) -> StoreFuture<'_, Vec<Settled>> {
        self.run(Write, request, |link, it| Box::pin(outbox::settle(link, it)))
    }

    fn try_settle_outbox(&self, request: SettleRequest) -> StoreFuture<'_, Vec<Option<Settled>>> {
        self.run(Write, request, |link, it| Box::pin(outbox::try_settle(link, it)))
    }

    fn amend_outbox(&self, request: AmendRequest) -> StoreFuture<'_, Amended> {
        self.run(Exclusive, request, |link, it| Box::pin(outbox::amend(link, it)))
    }

    fn prune_outbox(&self, request: PruneRequest) -> StoreFuture<'_, Pruned> {
        self.run(Exclusive, request, |link, it| Box::pin(outbox::prune(link, it)))
    }

    fn deliveries(
        &self,
        query: OutboxQuery,
        after: Option<ClaimId>,
        rows_max: usize,
    ) -> StoreFuture<'_, Deliveries> {
        self.run(Read, (query, after, rows_max), |link, it| {
            Box::pin(outbox::list(link, it))
        })
    }

    fn start_payment(&self, start: PaymentStart, at: UnixMillis) -> StoreFuture<'_, PaymentOutcome> {
        self.run(Write, (start, at), |link, it| Box::pin(payments::start(link, it)))
    }

    fn report_payment(&self, report: PaymentReport, at: UnixMillis) -> StoreFuture<'_, ReportOutcome> {
        self.run(Write, (report, at), |link, it| {
            Box::pin(payments::report(link, it))
        })
    }

    fn payments(&self, order: OrderId) -> StoreFuture<'_, Vec<PaymentAttempt>> {
        self.run(Read, order, |link, it| Box::pin(payments::of_order(link, it)))
    }

    fn find_payments(
        &self,
        query: PaymentQuery,
        after: Option<AttemptId>,
        rows_max: usize,
    ) -> StoreFuture<'_, Payments> {
        self.run(Read, (query, after, rows_max), |link, it| {
            Box::pin(payments::find(link, it))
        })
    }

    fn standing(&self) -> StoreFuture<'_, Standing> {
        Box::pin(only(self.run(Read, (), |link, ()| Box::pin(standing(link)))))
    }

    fn complete_upto(&self) -> StoreFuture<'_, ClaimId> {
        Box::pin(only(
            self.run(Inspect, (), |link, ()| Box::pin(complete_upto(link))),
        ))
    }

    fn inspect(&self) -> StoreFuture<'_, Inspection<'_>> {
        Box::pin(async {
            let scan = self.spawn(audit::begin(Arc::clone(&self.reads))).await?;
            Ok(audit::inspect(scan))
        })
    }

    fn lacking(&self, receipts: Vec<Receipt>) -> StoreFuture<'_, Vec<(Receipt, Option<Receipt>)>> {
        self.run(Inspect, receipts, |link, it| Box::pin(lookup::lacking(link, it)))
    }

    fn snapshot(&self) -> StoreFuture<'_, Box<dyn Snapshot>> {
        Box::pin(async {
            let _turn = Arc::clone(&self.export).acquire_owned().await.ok();
            self.run(Read, (), |_, ()| Box::pin(async { Ok(()) })).await?;
            let scan = self.spawn(Scan::begin(Arc::clone(&self.reads))).await?;
            Ok(Box::new(PostgresSnapshot {
                reading: None,
                scan,
                _turn,
            }) as Box<dyn Snapshot>)
        })
    }

    fn begin_import(&self, exported_at: UnixMillis) -> StoreFuture<'_, ImportStart> {
        self.run(Import, exported_at, |link, it| Box::pin(import::begin(link, it)))
    }

    fn restore(&self, rows: Vec<Archived>, exported_at: UnixMillis) -> StoreFuture<'_, Restored> {
        self.run(Import, (rows, exported_at), |link, it| {
            Box::pin(import::restore(link, it))
        })
    }

    fn finish_import(&self) -> StoreFuture<'_, ()> {
        self.run(Import, (), |link, ()| Box::pin(import::finish(link)))
    }

    fn health(&self) -> Health {
        let has_ended = self.closed.has_changed().is_err();
        match (*self.closed.borrow(), has_ended) {
            (true, _) => Health::Closed,
            (false, true) => Health::Stopped(Arc::new(crate::error::StorageFailure::WriterDied)),
            (false, false) => self.monitor.health(),
        }
    }

    fn ended(&self) -> Pin<Box<dyn Future<Output = Health> + Send + '_>> {
        Box::pin(async {
            let _has_died = self.closed.clone().wait_for(|closed| *closed).await.is_err();
            self.health()
        })
    }

    fn close(&self) -> StoreFuture<'_, ()> {
        Box::pin(async {
            self.mailboxes().clear();
            match self.ended().await {
                Health::Stopped(_) => Err(super::died(crate::error::Certainty::NotApplied)),
                Health::Serving | Health::Stalled | Health::Closed => Ok(()),
            }
        })
    }
}

/// The one result of a request.
async fn only<T>(results: StoreFuture<'_, Vec<T>>) -> Result<T, StoreError> {
    let none = || StoreError::of_one_request(failed("read the ledger", "the server returned no row"));
    results.await?.pop().ok_or_else(none)
}

async fn standing(link: &Link) -> Result<Vec<Standing>, Trouble> {
    let counters = link.select(include_str!("sql/status.sql"), &[], |row| {
        Ok(Standing {
            last: row.id()?,
            outbox_open: row.count()?,
            outbox_oldest: row.time()?,
            outbox_dead: row.count()?,
            payments_contradicted: row.count()?,
        })
    });
    counters.await
}

async fn complete_upto(link: &Link) -> Result<Vec<ClaimId>, Trouble> {
    link.run(
        "wait for claims",
        &format!("SELECT pg_advisory_xact_lock({READERS_LOCK})"),
    )
    .await?;
    link.select(LAST_ID, &[], |row| row.id()).await
}
