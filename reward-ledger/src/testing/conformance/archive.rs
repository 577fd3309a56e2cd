//! Paged queries, and the import of an export into another store.

use lease_core::Fence;

use super::{ManualClock, applied, claim, event, gold, is_sound, outbox, resource, seen, token};
use crate::core::{ClaimOutcome, PaymentOutcome, PaymentReport, ReversalOutcome};
use crate::error::{ClaimError, StorageFailure, StoreError};
use crate::ledger::Ledger;
use crate::ledger::LedgerBuilder;
use crate::store::{
    ArchiveTable, Archived, ArchivedClaim, ArchivedGrant, ImportStart, OutboxQuery, Query, Restored, Snapshot,
};
use crate::types::{
    Amount, AttemptId, Doubt, Item, Note, OrderId, PaymentResult, PaymentStart, PlayerId, Reason, Receipt,
    Settled, UnixMillis, Verdict,
};

/// The numbers of all claims of a query, read in pages of `rows_max`.
#[expect(clippy::expect_used, reason = "a suite fails by panicking")]
async fn numbers(ledger: &Ledger, query: Query, rows_max: usize) -> Vec<u64> {
    let (mut numbers, mut after) = (Vec::new(), None);
    loop {
        let page = ledger
            .find(query.clone(), after, rows_max)
            .await
            .expect("the store answers");
        assert!(page.records.len() <= rows_max);
        numbers.extend(page.records.iter().map(|record| record.receipt.claim_id().get()));
        after = page.next;
        if after.is_none() {
            return numbers;
        }
    }
}

pub(super) async fn claims_are_found_by_player_event_resource_token_and_time(open: LedgerBuilder) {
    let clock = ManualClock::at(0);
    let ledger = open.clock(clock.clone()).open();
    for (at, token, player, name) in [
        (10, 3, 42, "a"),
        (20, 3, 43, "a"),
        (20, 3, -5, "a"),
        (30, 5, 42, "b"),
        (40, 4, 44, "b"),
    ] {
        clock.set(at);
        applied(claim(&ledger, gold(token, player, name)).await);
    }
    let reason = Reason::new("wrong player").unwrap_or_else(|_| unreachable!("it is valid"));
    let reversed = ledger.reverse(43, &event("a"), reason).await;
    assert!(matches!(reversed, Ok(ReversalOutcome::Reversed(_))));
    clock.set(50);
    applied(claim(&ledger, gold(6, 42, "c")).await);

    let between = |from, to| Query::Time {
        from: UnixMillis::new(from),
        to: UnixMillis::new(to),
    };
    for (query, expected) in [
        (Query::All, vec![1, 2, 3, 4, 5, 7]),
        (Query::Player(PlayerId::new(42)), vec![1, 4, 7]),
        (Query::Player(PlayerId::new(43)), vec![2]),
        (Query::Player(PlayerId::new(99)), vec![]),
        (Query::Event(event("a")), vec![1, 2, 3]),
        (Query::Event(event("b")), vec![4, 5]),
        (Query::Resource(resource("lock:reward:42")), vec![1, 4, 7]),
        (
            Query::Token(Fence::new(resource("lock:reward:42"), token(5))),
            vec![4],
        ),
        (between(20, 30), vec![2, 3, 4]),
        (between(0, 10), vec![1]),
        (between(41, 49), vec![]),
    ] {
        for rows_max in [1, 2, 3, 100] {
            let found = numbers(&ledger, query.clone(), rows_max).await;
            assert_eq!(found, expected, "{query:?} in pages of {rows_max}");
        }
    }
}

/// The rest of a table of a snapshot.
#[expect(clippy::expect_used, reason = "a suite fails by panicking")]
async fn read_table(snapshot: &mut dyn Snapshot, table: ArchiveTable) -> Vec<Archived> {
    let (mut rows, mut after) = (Vec::new(), None);
    loop {
        let page = snapshot.archive(table, after).await.expect("the store answers");
        rows.extend(page.rows);
        after = page.next;
        if after.is_none() {
            return rows;
        }
    }
}

#[expect(clippy::expect_used, reason = "a suite fails by panicking")]
pub(super) async fn export(ledger: &Ledger) -> Vec<Archived> {
    let mut snapshot = ledger.store().snapshot().await.expect("the store answers");
    let mut rows = Vec::new();
    for table in ArchiveTable::ALL {
        rows.extend(read_table(&mut *snapshot, table).await);
    }
    rows
}

/// Begins the import of an export that was made at 70 ms.
pub(super) async fn begin(ledger: &Ledger, expected: ImportStart) {
    let start = ledger.store().begin_import(EXPORTED_AT).await;
    assert_eq!(start.ok(), Some(expected));
}

pub(super) async fn put_in(ledger: &Ledger, rows: &[Archived]) -> Option<Restored> {
    ledger.store().restore(rows.to_vec(), EXPORTED_AT).await.ok()
}

const EXPORTED_AT: UnixMillis = UnixMillis::new(70);

async fn reverse(ledger: &Ledger, player: i64, name: &str) {
    let reason = Reason::new("a chargeback").unwrap_or_else(|_| unreachable!("it is valid"));
    let reversed = ledger.reverse(player, &event(name), reason).await;
    assert!(
        matches!(reversed, Ok(ReversalOutcome::Reversed(_))),
        "{reversed:?}"
    );
}

fn order() -> OrderId {
    OrderId::new("order-1").unwrap_or_else(|_| unreachable!("it is valid"))
}

/// Starts a payment attempt of the order.
async fn pay(ledger: &Ledger, attempt: &str) {
    let (Ok(attempt), Ok(currency)) = (AttemptId::new(attempt), Item::new("EUR-cent")) else {
        unreachable!("they are valid");
    };
    let amount = Amount::new(100).unwrap_or_else(|_| unreachable!("it is valid"));
    let fence = Fence::new(resource("lock:order-1"), token(3));
    let start =
        PaymentStart::for_order(order(), fence, currency, amount, super::gateway()).with_attempt(attempt);
    let started = ledger.start_payment(start).await;
    assert!(matches!(started, Ok(PaymentOutcome::Started(_))), "{started:?}");
}

/// Ninety claims and a refused one, a reversal, a payment.
async fn filled(open: LedgerBuilder) -> Ledger {
    let ledger = open.clock(ManualClock::at(70)).open();
    for player in 0..90 {
        applied(claim(&ledger, gold(10, player, "a").attempt(format!("try-{player}"))).await);
    }
    let stale = claim(&ledger, gold(9, 7, "b").attempt("late")).await;
    assert!(matches!(stale, ClaimOutcome::Stale { .. }));
    reverse(&ledger, 7, "a").await;
    pay(&ledger, "pay-1").await;
    ledger
}

/// Everything that can change does, between any two pages: claims and fences, reversals, deliveries, payments.
async fn change_everything(ledger: &Ledger, round: i64) {
    applied(claim(ledger, gold(100, round, &format!("later-{round}"))).await);
    applied(claim(ledger, gold(1, 1_000 + round, "later")).await);
    let refused = claim(
        ledger,
        gold(1, round, &format!("stale-{round}")).attempt(format!("later-{round}")),
    )
    .await;
    assert!(matches!(refused, ClaimOutcome::Stale { .. }));
    reverse(ledger, 20 + round, "a").await;
    let at = 100 + round.unsigned_abs();
    if let Some(delivery) = outbox::lease(ledger, "p", at, 1).await.first() {
        assert_eq!(
            outbox::settle(ledger, at, delivery, Verdict::Delivered).await,
            Settled::Done
        );
    }
    if round == 0 {
        let attempt = AttemptId::new("pay-1").unwrap_or_else(|_| unreachable!("it is valid"));
        let result = PaymentReport::of_worker(attempt, PaymentResult::Failed, token(3), Note::default());
        assert!(ledger.report_payment(result).await.is_ok());
        pay(ledger, "pay-2").await;
    }
}

pub(super) async fn an_export_is_of_one_moment_whatever_is_written_meanwhile(open: LedgerBuilder) {
    let ledger = filled(open).await;
    let expected = export(&ledger).await;
    let Ok(mut snapshot) = ledger.store().snapshot().await else {
        unreachable!("the store answers");
    };
    let (mut rows, mut round) = (Vec::new(), 0);
    for table in ArchiveTable::ALL {
        let mut after = None;
        loop {
            change_everything(&ledger, round).await;
            round += 1;
            let Ok(page) = snapshot.archive(table, after).await else {
                unreachable!("the store answers");
            };
            rows.extend(page.rows);
            after = page.next;
            if after.is_none() {
                break;
            }
        }
    }
    drop(snapshot);
    assert_eq!(rows, expected);
    assert_ne!(
        export(&ledger).await,
        expected,
        "the next one is of another moment"
    );
    is_sound(&ledger).await;
}

pub(super) async fn an_export_put_into_an_empty_store_answers_as_the_first_one(
    from: LedgerBuilder,
    into: LedgerBuilder,
) {
    let from = filled(from).await;
    let rows = export(&from).await;
    let into = into.clock(ManualClock::at(99)).open();
    begin(&into, ImportStart::GoOn).await;
    for round in 0..2 {
        assert_eq!(
            put_in(&into, &rows).await,
            Some(Restored::Done),
            "round {round}: again is harmless"
        );
    }
    assert!(into.store().finish_import().await.is_ok());
    begin(&into, ImportStart::IsInAlready).await;
    is_sound(&into).await;
    let stale = claim(&from, gold(9, 7, "b").attempt("late")).await;
    assert_eq!(claim(&into, gold(9, 7, "b").attempt("late")).await, stale);
    let replay = claim(&into, gold(10, 8, "a").attempt("try-8")).await;
    let first = from.get(8, &event("a")).await.ok().flatten();
    assert!(
        first.is_some() && replay.receipt() == first.as_ref(),
        "byte for byte: {replay:?}"
    );
    assert_eq!(seen(&into, "lock:reward:7").await, Some(10));
    let payments = into.payments(&order()).await.ok();
    assert_eq!(payments, from.payments(&order()).await.ok());
    let open = into
        .deliveries(OutboxQuery::OpenOf(PlayerId::new(7)), None, 9)
        .await;
    assert_eq!(
        open.map(|found| found.deliveries.len()).ok(),
        Some(2),
        "grant and reversal"
    );
    let next = applied(claim(&into, gold(11, 7, "c")).await);
    assert_eq!(next.claim_id().get(), 92, "numbers go on");
    is_sound(&into).await;
}

/// The source ledger may have delivered rows since the export, so their status is queried first.
pub(super) async fn what_an_export_left_open_may_have_been_done_since(
    from: LedgerBuilder,
    into: LedgerBuilder,
) {
    let from = outbox::four_claims(from).await;
    let leased = outbox::lease(&from, "p", 100, 2).await;
    let [done, _] = leased.as_slice() else {
        unreachable!("two are due: {leased:?}");
    };
    outbox::settle(&from, 110, done, Verdict::Delivered).await;
    let rows = export(&from).await;
    let into = into.open();
    begin(&into, ImportStart::GoOn).await;
    assert_eq!(put_in(&into, &rows).await, Some(Restored::Done));
    assert!(into.store().finish_import().await.is_ok());
    let due = outbox::lease(&into, "q", 5_000, 100).await;
    assert_eq!(due.len(), 3, "what was delivered stays so");
    for delivery in due {
        let progress = &delivery.progress;
        assert_eq!(progress.doubt(), Doubt::Unknown, "{delivery:?}");
        assert!(progress.first_sent().is_some(), "{delivery:?}");
    }
    is_sound(&into).await;
}

/// What is not in yet would be granted again, so nothing is served. Fences are in first.
pub(super) async fn an_import_that_broke_off_serves_nobody_until_it_is_finished(
    from: LedgerBuilder,
    into: LedgerBuilder,
) {
    let from = filled(from).await;
    let rows = export(&from).await;
    assert!(matches!(rows.first(), Some(Archived::Fence(..))));
    let into = into.open();
    begin(&into, ImportStart::GoOn).await;
    let (some, rest) = rows.split_at(rows.len() / 2);
    assert_eq!(put_in(&into, some).await, Some(Restored::Done));

    let Ok(again) = gold(10, 80, "a").build() else {
        unreachable!("it is valid");
    };
    let refused = into.claim(again.clone()).await;
    let is_unfinished =
        |error: &StoreError| matches!(error.public_failure(), Some(StorageFailure::ImportUnfinished));
    assert!(
        matches!(&refused, Err(ClaimError::Store(error)) if is_unfinished(error) && !error.may_have_applied()),
        "{refused:?}"
    );
    assert!(
        into.get(80, &event("a"))
            .await
            .is_err_and(|error| is_unfinished(&error))
    );
    assert!(into.standing().await.is_err_and(|error| is_unfinished(&error)));
    assert!(
        into.store().snapshot().await.is_err(),
        "half a ledger is not exported"
    );
    let other = into.store().begin_import(UnixMillis::new(71)).await;
    assert_eq!(other.ok(), Some(ImportStart::OtherUnfinished));

    begin(&into, ImportStart::GoOn).await;
    assert_eq!(put_in(&into, some).await, Some(Restored::Done));
    assert_eq!(put_in(&into, rest).await, Some(Restored::Done));
    assert!(into.store().finish_import().await.is_ok());
    let told = into.claim(again).await;
    assert!(matches!(told, Ok(ClaimOutcome::Replayed(_))), "{told:?}");
    is_sound(&into).await;

    let full = from.store().begin_import(EXPORTED_AT).await;
    assert_eq!(full.ok(), Some(ImportStart::NotEmpty), "a ledger in use goes on");
    assert!(from.standing().await.is_ok());
}

pub(super) async fn an_import_that_differs_is_refused_whole(from: LedgerBuilder, into: LedgerBuilder) {
    let (from, into) = (from.open(), into.open());
    applied(claim(&from, gold(1, 2, "a").item("gems")).await);
    let other = export(&from).await;
    applied(claim(&from, gold(1, 1, "a")).await);
    let rows = export(&from).await;
    begin(&into, ImportStart::GoOn).await;
    assert_eq!(put_in(&into, &other).await, Some(Restored::Done));
    let as_gold = |claim: &ArchivedGrant| {
        let Ok(claimed) = gold(1, 2, "a").build() else {
            unreachable!("it is valid");
        };
        let receipt = &claim.receipt;
        let receipt = Receipt::issue(&claimed, receipt.claim_id(), receipt.recorded_at());
        Archived::Claim(ArchivedClaim::Granted(ArchivedGrant {
            receipt,
            ..claim.clone()
        }))
    };
    let claims = rows.iter().rev().filter_map(|row| match row {
        Archived::Claim(ArchivedClaim::Granted(claim)) if claim.receipt.player() == PlayerId::new(2) => {
            Some(as_gold(claim))
        }
        Archived::Claim(_) => Some(row.clone()),
        Archived::Fence(..) | Archived::Attempt(_) | Archived::Payment(_) => None,
    });
    let differing: Vec<_> = claims.collect();
    let refused = put_in(&into, &differing).await;
    assert!(
        matches!(refused, Some(Restored::Refused { index: 1, .. })),
        "{refused:?}"
    );
    assert!(into.store().finish_import().await.is_ok());
    assert!(
        matches!(into.get(1, &event("a")).await, Ok(None)),
        "nothing of it was written"
    );
    is_sound(&into).await;
}
