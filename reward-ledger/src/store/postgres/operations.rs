//! Maps each operation of [`Store`] to its transaction.

use std::pin::Pin;
use std::sync::Arc;

use lease_core::{Fence, LeaseName};
use tokio::sync::OwnedSemaphorePermit;

use super::batcher::Batch;
use super::export::PostgresSnapshot;
use super::link::Link;
use super::pool::Mode::{Exclusive, Import, Inspect, Read, Write};
use super::scan::Scan;
use super::transaction_error::TransactionError;
use super::{
    Access, LOCK_LEDGER, PostgresStore, audit, balances, claims, fences, import, lookup, origin, outbox,
    payment_events, payments, reversals, rewards, settings,
};
use crate::core::{
    BatchOutcome, ClaimOutcome, PaymentOutcome, PaymentReport, ReportOutcome, ReversalOutcome,
    SourceVoidOutcome, VoidOutcome,
};
use crate::error::StoreError;
use crate::event_id::RewardEventId;
use crate::mutex::lock;
use crate::store::{
    AmendRequest, Amended, Archived, Backlog, BatchRequest, ClaimLines, ClaimRecord, Cursor, Decided,
    Deliveries, Health, HistoryLine, HistoryPosition, ImportStart, ImportState, Inspection, LeaseRequest,
    LeasedRows, OutboxQuery, PartialRefundRequest, PaymentQuery, Payments, PruneRequest, Pruned, Query,
    Records, ResetRequest, Restored, ReversalRequest, Sealed, SettleRequest, Snapshot, Standing, Store,
    StoreFuture, Sums, WalletDifferences, only,
};
use crate::types::{
    Amounts, AttemptId, Claim, ClaimId, FenceState, Item, OrderId, PartialRefundResult, PaymentAttempt,
    PaymentStart, PlayerId, PlayerIdType, Receipt, RewardRecord, RewardResult, Settings, Settled, SourceVoid,
    UnixMillis, Void, VoidResult, VoidSubject,
};

/// The sequence may be behind the stored rows.
const LAST_ID: &str = "SELECT greatest(last_value - (NOT is_called)::int, (SELECT max(id) FROM reward_ledger)) FROM reward_claim_number";

/// Defines each operation that is one transaction: `name(arguments) -> Result = mode, statements;`.
macro_rules! transactions {
    ($($name:ident($($argument:ident: $type:ty),+) -> $result:ty = $mode:ident, $work:path;)*) => {$(
        fn $name(&self, $($argument: $type),+) -> StoreFuture<'_, $result> {
            self.run($mode, ($($argument),+), |link, it| Box::pin($work(link, it)))
        }
    )*};
}

impl Sealed for PostgresStore {}

impl Store for PostgresStore {
    transactions! {
        reverse_each(requests: Vec<ReversalRequest>) -> Vec<ReversalOutcome> =
            Exclusive, reversals::reverse_each;
        void(void: Void) -> VoidOutcome = Exclusive, reversals::void;
        void_source(void: SourceVoid) -> SourceVoidOutcome = Exclusive, reversals::void_source;
        wallet_players(players: Vec<PlayerId>) -> Vec<PlayerId> = Read, super::wallet_players::of_payout;
        knows_players(players: Vec<PlayerId>) -> Vec<bool> = Read, super::known::players;
        items(before: ClaimId) -> crate::store::ItemPage = Read, super::known::items;
        sources(keys: Vec<String>) -> Vec<(Option<SourceVoid>, Option<Receipt>)> = Read, reversals::sources;
        spelled(events: Vec<(PlayerId, RewardEventId)>) -> Vec<ClaimLines> = Read, lookup::spelled;
        event_void(player: PlayerId, event: RewardEventId) -> Option<Void> = Read, reversals::event_void;
        first_grant(source_key: String) -> Option<Receipt> = Read, reversals::first_grant;
        record(player: PlayerId, event: RewardEventId) -> Option<ClaimRecord> = Read, lookup::record;
        find(query: Query, after: Option<Cursor>, rows_max: usize) -> Records = Read, lookup::find;
        totals(player: PlayerId) -> Vec<crate::store::ItemTotal> = Read, super::totals::of_player;
        fence(resource: LeaseName) -> Option<FenceState> = Read, fences::read;
        reset_fence(request: ResetRequest) -> FenceState = Write, fences::reset;
        lease_outbox(request: LeaseRequest) -> LeasedRows = Write, outbox::lease;
        settle_outbox(request: SettleRequest) -> Vec<Settled> = Write, outbox::settle;
        try_settle_outbox(request: SettleRequest) -> Vec<Option<Settled>> = Write, outbox::try_settle;
        amend_outbox(request: AmendRequest) -> Amended = Exclusive, outbox::amend;
        prune_outbox(request: PruneRequest) -> Pruned = Exclusive, outbox::prune;
        deliveries(query: OutboxQuery, after: Option<ClaimId>, rows_max: usize) -> Deliveries =
            Read, outbox::list;
        start_payment(start: PaymentStart, at: UnixMillis) -> PaymentOutcome = Write, payment_events::start;
        report_payment(report: PaymentReport, at: UnixMillis) -> ReportOutcome = Write, payment_events::report;
        payments(order: OrderId) -> Vec<PaymentAttempt> = Read, payments::of_order;
        find_payments(query: PaymentQuery, after: Option<AttemptId>, rows_max: usize) -> Payments =
            Read, payments::find;
        lacking(receipts: Vec<Receipt>) -> Vec<(Receipt, Option<Receipt>)> = Inspect, lookup::lacking;
        begin_import(exported_at: UnixMillis) -> ImportStart = Import, import::begin;
        restore(rows: Vec<Archived>, exported_at: UnixMillis) -> Restored = Import, import::restore;
        set_player_id_type(id_type: PlayerIdType) -> () = Exclusive, settings::set_player_id_type;
        restore_settings(exported: Settings) -> () = Import, settings::restore;
        refund_event(void: Void) -> Decided<VoidResult> = Write, rewards::refund_event;
        refund_source(void: SourceVoid) -> Decided<VoidResult> = Write, rewards::refund_source;
        refund_part(request: PartialRefundRequest) -> Decided<PartialRefundResult> =
            Write, rewards::refund_part;
        retry_owed(subject: VoidSubject) -> Decided<VoidResult> = Write, rewards::retry_owed;
        reward(subject: VoidSubject) -> Decided<Option<RewardRecord>> = Read, rewards::get;
        item_balances(wanted: Vec<(PlayerId, Item)>) -> Decided<Vec<i64>> = Read, balances::of_items;
        balances(player: PlayerId) -> Decided<Amounts> = Read, balances::all;
        history_end(player: PlayerId) -> HistoryPosition = Read, lookup::history_end;
        history(player: PlayerId, before: ClaimId, rows_max: usize) -> Vec<HistoryLine> =
            Read, lookup::history;
    }

    fn apply_reward(&self, request: BatchRequest) -> StoreFuture<'_, Decided<RewardResult>> {
        Box::pin(async { Ok(self.apply_entries(request.claims).await) })
    }

    fn raise_fence(&self, fence: Fence) -> StoreFuture<'_, Decided<()>> {
        Box::pin(async { Ok(self.enter_fence(fence).await) })
    }

    fn keep_balances(&self, backlog: Backlog, _at: UnixMillis) -> StoreFuture<'_, ()> {
        Box::pin(balances::keep(self, backlog))
    }

    fn use_outbox(&self) -> StoreFuture<'_, ()> {
        self.run(Import, (), |link, ()| Box::pin(settings::use_outbox(link)))
    }

    fn check_wallet_guard(&self) -> StoreFuture<'_, ()> {
        self.run(Inspect, (), |link, ()| Box::pin(settings::check_guard(link)))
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

    fn preview(&self, claims: Vec<Claim>) -> StoreFuture<'_, Vec<Option<ClaimOutcome>>> {
        // Callers take a replay as proof of payment, so it must wait for a synchronous standby as a claim does.
        let mode = match self.reads.config.access() {
            Access::ReadWrite => Write,
            Access::ReadOnly => Read,
        };
        self.run(mode, claims, |link, it| Box::pin(claims::preview(link, it)))
    }

    #[cfg(feature = "service")]
    fn check_wallet(&self, request: BatchRequest) -> StoreFuture<'_, crate::store::WalletCheck> {
        Box::pin(super::wallet_check::check(self, request))
    }

    fn settings(&self) -> StoreFuture<'_, Settings> {
        self.run(Inspect, (), |link, ()| Box::pin(settings::read(link)))
    }

    fn standing(&self) -> StoreFuture<'_, Standing> {
        Box::pin(async { only(self.run(Read, (), |link, ()| Box::pin(standing(link))).await?) })
    }

    fn complete_upto(&self) -> StoreFuture<'_, ClaimId> {
        let last = self.run(Inspect, (), |link, ()| Box::pin(complete_upto(link)));
        Box::pin(async { only(last.await?) })
    }

    fn inspect(&self) -> StoreFuture<'_, Inspection<'_>> {
        Box::pin(async {
            let inspection: Inspection<'_> = self.spawn(audit::inspect(Arc::clone(&self.reads))).await?;
            Ok(inspection)
        })
    }

    fn wallet_differences(&self, balances: String) -> StoreFuture<'_, WalletDifferences> {
        Box::pin(self.spawn(audit::wallet_differences(Arc::clone(&self.reads), balances)))
    }

    fn sum(&self, sums: Sums) -> StoreFuture<'_, Sums> {
        Box::pin(async {
            // Like every read, this fails during an import.
            self.run(Read, (), |_, ()| Box::pin(async { Ok(()) })).await?;
            // The server finishes the query even if the caller has gone, so the task outlives the call, with its turn.
            let task = self
                .runtime
                .spawn(super::report::sum(Arc::clone(&self.reads), sums));
            task.await
                .map_err(|_| super::died(crate::error::Certainty::NotApplied))?
        })
    }

    fn snapshot(&self) -> StoreFuture<'_, Box<dyn Snapshot>> {
        Box::pin(async {
            let turn = Arc::clone(&self.export).acquire_owned().await.ok();
            if let Some(warning) = self
                .run(Read, (), |link, ()| Box::pin(origin::warning(link)))
                .await?
            {
                tracing::warn!("{warning}");
            }
            begin_snapshot(self, turn).await
        })
    }

    fn snapshot_of_import(&self) -> StoreFuture<'_, Box<dyn Snapshot>> {
        Box::pin(begin_snapshot(self, None))
    }

    fn import_state(&self) -> StoreFuture<'_, ImportState> {
        self.run(Import, (), |link, ()| Box::pin(import::state_for_owner(link)))
    }

    fn mark_restored(&self) -> StoreFuture<'_, Option<usize>> {
        Box::pin(async {
            self.run(Exclusive, (), |link, ()| Box::pin(origin::declare_restored(link)))
                .await?;
            let mut marked = 0;
            while let Some(rows) = self
                .run(Write, (), |link, ()| Box::pin(origin::mark_next(link)))
                .await?
            {
                marked += rows;
            }
            Ok(Some(marked))
        })
    }

    fn finish_import(&self) -> StoreFuture<'_, ()> {
        Box::pin(async {
            balances::rebuild(self).await?;
            self.run(Import, (), |link, ()| Box::pin(import::finish(link)))
                .await
        })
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
            lock(&self.mailboxes).clear();
            match self.ended().await {
                Health::Stopped(_) => Err(super::died(crate::error::Certainty::NotApplied)),
                Health::Serving | Health::ReadOnly | Health::Stalled | Health::Closed => Ok(()),
            }
        })
    }
}

async fn begin_snapshot(
    store: &PostgresStore,
    turn: Option<OwnedSemaphorePermit>,
) -> Result<Box<dyn Snapshot>, StoreError> {
    Ok(Box::new(PostgresSnapshot {
        reading: None,
        scan: store.spawn(Scan::begin(Arc::clone(&store.reads))).await?,
        _turn: turn,
    }))
}

async fn standing(link: &Link) -> Result<Vec<Standing>, TransactionError> {
    let counters = link.select(include_str!("sql/status.sql"), &[], |row| {
        Ok(Standing {
            last: row.id()?,
            outbox_open: row.count()?,
            outbox_oldest: row.time()?,
            outbox_dead: row.count()?,
            payments_contradicted: row.count()?,
            payments_unresolved: row.count()?,
            payments_oldest: row.time()?,
            payments_oldest_pending: row.time()?,
            payments_unrecorded: row.count()?,
        })
    });
    counters.await
}

async fn complete_upto(link: &Link) -> Result<Vec<ClaimId>, TransactionError> {
    link.run("wait for claims", LOCK_LEDGER).await?;
    link.select(LAST_ID, &[], |row| row.id()).await
}
