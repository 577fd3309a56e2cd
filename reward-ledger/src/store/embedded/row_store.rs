//! Implements [`Store`] for any store of ordered rows. Such a store only has to run a transaction and make it durable.

use std::convert::identity;
use std::fmt;
use std::ops::ControlFlow;
use std::pin::Pin;

use lease_core::{Fence, LeaseName};
use tokio::sync::watch;

use super::balance_audit::BalanceAudit;
use super::read_ahead::read_ahead;
use super::rows::Rows;
use super::transaction::{
    Transaction, find_receipt, join_record, read_fence_state, read_payments, read_receipt, read_source_void,
    read_void,
};
use super::{known, pages, queries, report};
use crate::core::{
    BatchOutcome, ClaimOutcome, PaymentOutcome, PaymentReport, ReportOutcome, ReversalOutcome,
    SourceVoidOutcome, VoidOutcome,
};
use crate::error::StorageFailure;
use crate::event_id::RewardEventId;
use crate::store::totals::Totals;
use crate::store::{
    AmendRequest, Amended, Archived, Backlog, BatchRequest, ClaimLines, ClaimRecord, Cursor, Decided,
    Deliveries, Entry, Health, HistoryLine, HistoryPosition, ImportStart, ImportState, Inspection, ItemPage,
    ItemTotal, LeaseRequest, LeasedRows, OutboxQuery, PartialRefundRequest, PaymentQuery, Payments,
    PruneRequest, Pruned, Query, Records, ResetRequest, Restored, ReversalRequest, Sealed, SettleRequest,
    Snapshot, Standing, Store, StoreFuture, Sums, Table, TablePages, split_failure,
};
use crate::types::{
    Amounts, AttemptId, Claim, ClaimId, FenceState, Item, OrderId, PartialRefundResult, PaymentAttempt,
    PaymentStart, PlayerId, PlayerIdType, Receipt, RewardRecord, RewardResult, Seal, Settings, Settled,
    SourceVoid, UnixMillis, Void, VoidResult, VoidSubject,
};

const REPAIRED: &str = "the ledger has repaired damaged or missing files since it was opened; check its disk";

/// A store over ordered rows.
pub(crate) trait RowStore: Sealed + fmt::Debug + Send + Sync + 'static {
    /// Runs `job` in a transaction, and returns its result once that is durable. In a group, it counts as `weight` requests.
    fn run<T: Send + 'static>(
        &self,
        weight: usize,
        job: impl FnOnce(&mut Transaction<'_>) -> Result<T, StorageFailure> + Send + 'static,
    ) -> StoreFuture<'_, T>;

    /// As [`RowStore::run`], but not in a sealed ledger, or while an import is unfinished.
    fn serve<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut Transaction<'_>) -> Result<T, StorageFailure> + Send + 'static,
    ) -> StoreFuture<'_, T> {
        self.run(1, move |transaction| {
            transaction.check_writable()?;
            job(transaction)
        })
    }

    /// As [`RowStore::run`], for a job that neither writes nor confirms a write. It also runs in a read-only store.
    fn read<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut Transaction<'_>) -> Result<T, StorageFailure> + Send + 'static,
    ) -> StoreFuture<'_, T> {
        self.run(1, job)
    }

    /// As [`RowStore::read`], but not while an import is unfinished.
    fn query<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut Transaction<'_>) -> Result<T, StorageFailure> + Send + 'static,
    ) -> StoreFuture<'_, T> {
        self.read(move |transaction| {
            transaction.refuse_unfinished_import()?;
            job(transaction)
        })
    }

    /// As [`RowStore::query`], for a long job. A store that has a writer runs it on a snapshot, so that no write waits.
    fn long_query<T: Send + 'static>(
        &self,
        job: impl FnOnce(&dyn Rows) -> Result<T, StorageFailure> + Send + 'static,
    ) -> StoreFuture<'_, T> {
        self.query(|transaction| job(transaction.rows()))
    }

    /// The ledger as it is now, to be read at leisure.
    fn snapshot(&self) -> StoreFuture<'_, Box<dyn Snapshot>>;

    /// Reads the files that no request reads, and repairs them or fails if they are corrupt. Describes a lost file that
    /// no other can replace.
    fn verify_files(&self) -> StoreFuture<'_, Option<String>> {
        Box::pin(async { Ok(None) })
    }

    /// See [`Store::repairs`].
    fn repairs(&self) -> u64 {
        0
    }

    fn watch_health(&self) -> watch::Receiver<Health>;

    fn close(&self) -> StoreFuture<'_, ()>;
}

impl<S: RowStore> Store for S {
    fn claim_each(&self, request: BatchRequest) -> StoreFuture<'_, Vec<ClaimOutcome>> {
        self.run(request.claims.len(), move |transaction| {
            transaction.claim_each(&request, identity)
        })
    }

    fn claim_all(&self, request: BatchRequest) -> StoreFuture<'_, BatchOutcome> {
        self.run(request.claims.len(), move |transaction| {
            transaction.claim_all(&request, identity)
        })
    }

    fn preview(&self, claims: Vec<Claim>) -> StoreFuture<'_, Vec<Option<ClaimOutcome>>> {
        self.run(claims.len(), move |transaction| {
            transaction.check_writable()?;
            claims.iter().map(|claim| transaction.preview(claim)).collect()
        })
    }

    fn reverse_each(&self, requests: Vec<ReversalRequest>) -> StoreFuture<'_, Vec<ReversalOutcome>> {
        self.serve(move |transaction| {
            requests
                .iter()
                .map(|request| transaction.reverse(request))
                .collect()
        })
    }

    fn void(&self, void: Void) -> StoreFuture<'_, VoidOutcome> {
        self.serve(move |transaction| transaction.void(&void))
    }

    fn void_source(&self, void: SourceVoid) -> StoreFuture<'_, SourceVoidOutcome> {
        with_grants(self, void.source_key.clone(), move |it, grants| {
            it.void_source(&void, grants)
        })
    }

    fn knows_players(&self, players: Vec<PlayerId>) -> StoreFuture<'_, Vec<bool>> {
        self.query(move |it| known::players(it.rows(), &players))
    }

    fn items(&self, before: ClaimId) -> StoreFuture<'_, ItemPage> {
        self.query(move |it| known::items(it.rows(), before.min(it.last_number().next())))
    }

    fn sources(&self, keys: Vec<String>) -> StoreFuture<'_, Vec<(Option<SourceVoid>, Option<Receipt>)>> {
        self.query(move |it| {
            let source = |key: &String| Ok((read_source_void(it.rows(), key)?, it.first_grant(key)?));
            keys.iter().map(source).collect()
        })
    }

    fn spelled(&self, events: Vec<(PlayerId, RewardEventId)>) -> StoreFuture<'_, Vec<ClaimLines>> {
        self.query(move |it| queries::spelled(it.rows(), &events))
    }

    fn event_void(&self, player: PlayerId, event: RewardEventId) -> StoreFuture<'_, Option<Void>> {
        self.query(move |it| read_void(it.rows(), player, &event))
    }

    fn first_grant(&self, source_key: String) -> StoreFuture<'_, Option<Receipt>> {
        self.query(move |transaction| transaction.first_grant(&source_key))
    }

    fn find_payments(
        &self,
        query: PaymentQuery,
        after: Option<AttemptId>,
        rows_max: usize,
    ) -> StoreFuture<'_, Payments> {
        self.query(move |transaction| queries::payments(transaction.rows(), query, after.as_ref(), rows_max))
    }

    fn record(&self, player: PlayerId, event: RewardEventId) -> StoreFuture<'_, Option<ClaimRecord>> {
        self.query(move |transaction| {
            let rows = transaction.rows();
            find_receipt(rows, player, &event)?
                .map(|receipt| join_record(rows, receipt))
                .transpose()
        })
    }

    fn find(&self, query: Query, after: Option<Cursor>, rows_max: usize) -> StoreFuture<'_, Records> {
        self.query(move |transaction| queries::find(transaction.rows(), &query, after.as_ref(), rows_max))
    }

    fn can_call_wallet(&self) -> bool {
        false
    }

    fn scanned_rows_max(&self) -> usize {
        crate::limits::PAGE_ROWS_MAX
    }

    fn totals(&self, player: PlayerId) -> StoreFuture<'_, Vec<ItemTotal>> {
        Box::pin(async move {
            let (mut totals, mut after) = (Totals::default(), None);
            loop {
                let page = self.query(move |it| {
                    let next = queries::add_to_totals(it.rows(), player, after.as_ref(), &mut totals)?;
                    Ok((totals, next))
                });
                (totals, after) = page.await?;
                if after.is_none() {
                    return Ok(totals.by_item());
                }
            }
        })
    }

    fn sum(&self, sums: Sums) -> StoreFuture<'_, Sums> {
        self.long_query(|rows| report::sum(rows, sums))
    }

    fn fence(&self, resource: LeaseName) -> StoreFuture<'_, Option<FenceState>> {
        self.query(move |transaction| read_fence_state(transaction.rows(), &resource))
    }

    fn raise_fence(&self, fence: Fence) -> StoreFuture<'_, Decided<()>> {
        self.serve(move |transaction| transaction.enter_fence(&fence))
    }

    fn reset_fence(&self, request: ResetRequest) -> StoreFuture<'_, FenceState> {
        self.serve(move |transaction| transaction.reset_fence(&request))
    }

    fn lease_outbox(&self, request: LeaseRequest) -> StoreFuture<'_, LeasedRows> {
        self.serve(move |transaction| transaction.lease_outbox(&request))
    }

    fn settle_outbox(&self, request: SettleRequest) -> StoreFuture<'_, Vec<Settled>> {
        self.serve(move |transaction| transaction.settle_outbox(&request))
    }

    fn amend_outbox(&self, request: AmendRequest) -> StoreFuture<'_, Amended> {
        self.serve(move |transaction| transaction.amend_outbox(&request))
    }

    fn prune_outbox(&self, request: PruneRequest) -> StoreFuture<'_, Pruned> {
        self.serve(move |transaction| transaction.prune_outbox(&request))
    }

    fn deliveries(
        &self,
        query: OutboxQuery,
        after: Option<ClaimId>,
        rows_max: usize,
    ) -> StoreFuture<'_, Deliveries> {
        self.query(move |transaction| queries::deliveries(transaction.rows(), query, after, rows_max))
    }

    fn start_payment(&self, start: PaymentStart, at: UnixMillis) -> StoreFuture<'_, PaymentOutcome> {
        self.serve(move |transaction| transaction.start_payment(&start, at))
    }

    fn report_payment(&self, report: PaymentReport, at: UnixMillis) -> StoreFuture<'_, ReportOutcome> {
        self.serve(move |transaction| transaction.report_payment(&report, at))
    }

    fn payments(&self, order: OrderId) -> StoreFuture<'_, Vec<PaymentAttempt>> {
        self.query(move |transaction| read_payments(transaction.rows(), &order))
    }

    fn settings(&self) -> StoreFuture<'_, Settings> {
        self.read(|transaction| transaction.settings().map(Settings::shown))
    }

    fn set_player_id_type(&self, id_type: PlayerIdType) -> StoreFuture<'_, ()> {
        Box::pin(async move {
            let mut after = None;
            loop {
                after = self
                    .serve(move |it| it.set_player_id_type(id_type, after.as_ref()))
                    .await?;
                if after.is_none() {
                    return Ok(());
                }
            }
        })
    }

    fn restore_settings(&self, settings: Settings) -> StoreFuture<'_, ()> {
        self.run(1, |it| it.restore_settings(settings))
    }

    fn standing(&self) -> StoreFuture<'_, Standing> {
        self.query(|transaction| transaction.standing())
    }

    fn complete_upto(&self) -> StoreFuture<'_, ClaimId> {
        self.read(|transaction| Ok(transaction.last_number()))
    }

    /// Also runs during an unfinished import, so that an audit can show what went wrong with it.
    fn inspect(&self) -> StoreFuture<'_, Inspection<'_>> {
        let tables = [
            Table::Claims,
            Table::Ledger,
            Table::Outbox,
            Table::Attempts,
            Table::Payments,
        ];
        Box::pin(async move {
            let lost_file = self.verify_files().await?;
            let counts = self.read(|it| {
                Ok((
                    it.last_number(),
                    it.rows().derived_attempts(),
                    it.keeps_balances(),
                ))
            });
            let (upto, derived_attempts, keeps_balances) = counts.await?;
            Ok(Inspection {
                upto,
                derived_attempts,
                sequence_fault: None,
                lost_file,
                warning: (RowStore::repairs(self) > 0).then(|| REPAIRED.to_owned()),
                balances: keeps_balances.then(|| read_ahead(BalanceAudit::new(self))),
                tables: tables.map(|table| read_ahead(Pages(self, table, None))),
            })
        })
    }

    fn lacking(&self, receipts: Vec<Receipt>) -> StoreFuture<'_, Vec<(Receipt, Option<Receipt>)>> {
        self.read(move |transaction| {
            let mut lacking = Vec::new();
            for receipt in &receipts {
                // The audit of the tables reports a corrupt claim.
                let held = read_receipt(transaction.rows(), receipt.player(), receipt.event());
                let held = split_failure(held)?.unwrap_or(None);
                if held.as_ref() != Some(receipt) {
                    lacking.push((receipt.clone(), held));
                }
            }
            Ok(lacking)
        })
    }

    fn snapshot(&self) -> StoreFuture<'_, Box<dyn Snapshot>> {
        Box::pin(async {
            self.query(|_| Ok(())).await?;
            RowStore::snapshot(self).await
        })
    }

    fn begin_import(&self, exported_at: UnixMillis) -> StoreFuture<'_, ImportStart> {
        self.run(1, move |transaction| transaction.begin_import(exported_at))
    }

    fn restore(&self, rows: Vec<Archived>, exported_at: UnixMillis) -> StoreFuture<'_, Restored> {
        self.run(1, move |transaction| transaction.restore(&rows, exported_at))
    }

    fn restore_verified(&self, rows: Vec<Archived>, exported_at: UnixMillis) -> StoreFuture<'_, Restored> {
        self.run(1, move |it| it.restore_verified(&rows, exported_at))
    }

    fn finish_import(&self) -> StoreFuture<'_, ()> {
        self.run(1, |transaction| {
            transaction.finish_import();
            Ok(())
        })
    }

    fn import_state(&self) -> StoreFuture<'_, ImportState> {
        self.read(|transaction| transaction.import_state())
    }

    fn snapshot_of_import(&self) -> StoreFuture<'_, Box<dyn Snapshot>> {
        RowStore::snapshot(self)
    }

    fn seal(&self, seal: Seal) -> StoreFuture<'_, ()> {
        self.run(1, move |it| {
            it.update_settings(|settings| settings.set_seal(seal))
        })
    }

    fn repairs(&self) -> u64 {
        RowStore::repairs(self)
    }

    fn health(&self) -> Health {
        self.watch_health().borrow().clone()
    }

    fn ended(&self) -> Pin<Box<dyn Future<Output = Health> + Send + '_>> {
        Box::pin(async {
            let has_ended = |health: &Health| matches!(health, Health::Stopped(_) | Health::Closed);
            let _has_died = self.watch_health().wait_for(has_ended).await.is_err();
            self.health()
        })
    }

    fn close(&self) -> StoreFuture<'_, ()> {
        RowStore::close(self)
    }

    fn apply_reward(&self, request: BatchRequest) -> StoreFuture<'_, Decided<RewardResult>> {
        self.run(request.claims.len(), move |it| it.apply_reward(&request))
    }

    fn refund_event(&self, void: Void) -> StoreFuture<'_, Decided<VoidResult>> {
        self.serve(move |it| it.refund_event(&void))
    }

    fn refund_source(&self, void: SourceVoid) -> StoreFuture<'_, Decided<VoidResult>> {
        with_grants(self, void.source_key.clone(), move |it, grants| {
            it.refund_source(&void, grants)
        })
    }

    fn refund_part(&self, request: PartialRefundRequest) -> StoreFuture<'_, Decided<PartialRefundResult>> {
        self.serve(move |it| it.refund_part(&request))
    }

    fn retry_owed(&self, subject: VoidSubject) -> StoreFuture<'_, Decided<VoidResult>> {
        match subject {
            VoidSubject::Event(player, event) => {
                self.query(move |it| it.retry_owed(&it.entries(player, &event)?))
            }
            VoidSubject::SourceKey(key) => with_grants(self, key, |it, grants| it.retry_owed(grants)),
        }
    }

    fn reward(&self, subject: VoidSubject) -> StoreFuture<'_, Decided<Option<RewardRecord>>> {
        self.query(move |it| match &subject {
            VoidSubject::Event(player, event) => it.reward(*player, event),
            VoidSubject::SourceKey(key) => it.purchase(key),
        })
    }

    fn item_balances(&self, wanted: Vec<(PlayerId, Item)>) -> StoreFuture<'_, Decided<Vec<i64>>> {
        self.query(move |it| {
            wanted
                .iter()
                .map(|(player, item)| it.balance(*player, item))
                .collect()
        })
    }

    fn balances(&self, player: PlayerId) -> StoreFuture<'_, Decided<Amounts>> {
        self.query(move |it| it.all_balances(player))
    }

    fn history_end(&self, player: PlayerId) -> StoreFuture<'_, HistoryPosition> {
        self.query(move |it| {
            Ok(HistoryPosition {
                before: it.last_number().next(),
                balances: it.all_balances(player)?.ok(),
            })
        })
    }

    fn history(
        &self,
        player: PlayerId,
        before: ClaimId,
        rows_max: usize,
    ) -> StoreFuture<'_, Vec<HistoryLine>> {
        self.query(move |it| queries::history(it.rows(), player, before, rows_max))
    }

    fn keep_balances(&self, backlog: Backlog, at: UnixMillis) -> StoreFuture<'_, ()> {
        Box::pin(async move {
            let mut after = self.serve(move |it| it.keep_balances(backlog)).await?;
            while let Some(last) = after {
                after = self.serve(move |it| it.credit_backlog(last, at)).await?;
            }
            Ok(())
        })
    }

    fn use_outbox(&self) -> StoreFuture<'_, ()> {
        self.serve(|it| it.use_outbox())
    }
}

/// Searches for a source key's grants in short transactions, and calls `finish` in the one that completes the search.
fn with_grants<T: Send + 'static>(
    store: &impl RowStore,
    source_key: String,
    finish: impl Fn(&mut Transaction<'_>, &[Receipt]) -> Result<T, StorageFailure> + Clone + Send + 'static,
) -> StoreFuture<'_, T> {
    Box::pin(async move {
        let mut search = None;
        loop {
            let (key, finish, unfinished) = (source_key.clone(), finish.clone(), search.take());
            let step = store.serve(move |it| match it.search_source(&key, unfinished)? {
                ControlFlow::Break(grants) => finish(it, &grants).map(ControlFlow::Break),
                ControlFlow::Continue(search) => Ok(ControlFlow::Continue(search)),
            });
            match step.await? {
                ControlFlow::Break(answer) => return Ok(answer),
                ControlFlow::Continue(unfinished) => search = Some(unfinished),
            }
        }
    })
}

/// A table of a store, and where its next page starts.
#[derive(Debug)]
struct Pages<'a, S>(&'a S, Table, Option<Cursor>);

impl<S: RowStore> TablePages for Pages<'_, S> {
    fn next(&mut self) -> StoreFuture<'_, (Vec<Entry>, bool)> {
        let (table, after) = (self.1, self.2.take());
        let page = self
            .0
            .read(move |it| pages::page(it.rows(), table, after.as_ref()));
        Box::pin(async move {
            let (entries, next) = page.await?;
            self.2 = next;
            Ok((entries, self.2.is_none()))
        })
    }
}
