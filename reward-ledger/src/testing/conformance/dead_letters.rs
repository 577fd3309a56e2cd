//! Listing, retrying and discarding dead letters. A retry keeps its player's order, and never follows its reversal.
#![expect(clippy::indexing_slicing, reason = "a suite fails by panicking")]

use super::outbox::{LEASE_MS, counts, dead, four_claims, ids, lease, row, settle};
use super::{ManualClock, applied, claim, event, gold, is_sound};
use crate::event_id::RewardEventId;
use crate::ledger::Ledger;
use crate::ledger::LedgerBuilder;
use crate::store::{Amended, OutboxQuery};
use crate::types::{
    ClaimId, Delivery, DeliveryState, Doubt, Note, PlayerId, Reason, Settled, UnixMillis, Verdict,
};

fn reason(text: &str) -> Reason {
    Reason::new(text).unwrap_or_else(|_| unreachable!("the suite's reasons are valid"))
}

/// The first row dead, the others as they were.
async fn one_dead(open: LedgerBuilder) -> Ledger {
    let ledger = four_claims(open).await;
    for row in lease(&ledger, "a", 100, 10).await {
        let verdict = match row.id.get() {
            1 => dead(),
            _ => Verdict::Released,
        };
        settle(&ledger, 150, &row, verdict).await;
    }
    ledger
}

pub(super) async fn dead_letters_hold_up_nobody_are_listed_and_wait_for_a_person(open: LedgerBuilder) {
    let ledger = four_claims(open).await;
    let rows = lease(&ledger, "a", 100, 10).await;
    for row in &rows {
        let verdict = if row.id.get() == 1 {
            dead()
        } else {
            Verdict::Released
        };
        assert_eq!(settle(&ledger, 150, row, verdict).await, Settled::Done);
    }
    assert_eq!(counts(&ledger).await, (3, 1));
    let listed = ledger.deliveries(OutboxQuery::Dead, None, 10).await;
    let listed = listed.map(|found| found.deliveries).unwrap_or_default();
    assert_eq!(ids(&listed), [1]);
    assert_eq!(listed[0].progress.note().as_str(), "no such item");
    let next = lease(&ledger, "a", 200, 1).await;
    assert!(!ids(&next).contains(&1));
    let open = ledger
        .deliveries(OutboxQuery::OpenOf(PlayerId::new(42)), None, 10)
        .await;
    assert_eq!(
        open.map(|found| ids(&found.deliveries)).unwrap_or_default(),
        [2, 3]
    );

    let discarded = ledger
        .discard_delivery(ClaimId::new(1), reason("given by hand"))
        .await;
    assert!(matches!(discarded, Ok(Amended::Done(_))), "{discarded:?}");
    let twice = ledger.discard_delivery(ClaimId::new(1), reason("again")).await;
    assert!(matches!(twice, Ok(Amended::Refused(_))), "{twice:?}");
    assert_eq!(counts(&ledger).await, (3, 0));
    let kept = row(&ledger, 1).await;
    assert!(matches!(kept.progress.state(), DeliveryState::Discarded { .. }));
    assert_eq!(kept.progress.note().as_str(), "given by hand");

    let silently = ledger.retry_delivery(ClaimId::new(1)).await;
    assert!(matches!(silently, Ok(Amended::Unexplained(_))), "{silently:?}");
    let retried = ledger
        .resend_delivery(ClaimId::new(1), reason("it was not given after all"))
        .await;
    assert!(matches!(retried, Ok(Amended::Done(_))), "{retried:?}");
    let open = ledger.retry_delivery(ClaimId::new(2)).await;
    assert!(matches!(open, Ok(Amended::Refused(_))), "{open:?}");
    assert_eq!(
        ledger.retry_delivery(ClaimId::new(99)).await.ok(),
        Some(Amended::NotFound)
    );
    assert_eq!(counts(&ledger).await, (4, 0));
    let rows = lease(&ledger, "a", 10_000, 10).await;
    assert_eq!(
        rows.first().map(|row| (row.id.get(), row.progress.tries())),
        Some((1, 0))
    );
    assert_eq!(
        rows[0].progress.first_sent(),
        None,
        "nothing was done: it begins anew"
    );
    is_sound(&ledger).await;
}

/// A retried row that may have been applied keeps its horizon, unless an operator gives a reason to send it
/// anyway. The reason is recorded.
pub(super) async fn a_possibly_applied_row_restarts_its_horizon_only_with_a_reason(open: LedgerBuilder) {
    let ledger = four_claims(open).await;
    let unknown = Verdict::Dead {
        doubt: Doubt::Unknown,
        note: Note::new("no answer"),
    };
    let rows = lease(&ledger, "a", 100, 10).await;
    let four = rows.iter().find(|row| row.id.get() == 4);
    let Some(four) = four else {
        unreachable!("player 43 has one row: {rows:?}");
    };
    settle(&ledger, 150, four, unknown.clone()).await;
    let known = |row: &Delivery| {
        let progress = &row.progress;
        let reason = progress.resend_reason().map(|reason| reason.as_str().to_owned());
        (progress.first_sent(), progress.doubt(), reason)
    };

    let retried = ledger.retry_delivery(ClaimId::new(4)).await;
    assert!(matches!(retried, Ok(Amended::Done(_))), "{retried:?}");
    let first = Some(UnixMillis::new(100));
    assert_eq!(known(&row(&ledger, 4).await), (first, Doubt::Unknown, None));

    let rows = lease(&ledger, "a", 100 + LEASE_MS, 10).await;
    let four = rows.iter().find(|row| row.id.get() == 4);
    let Some(four) = four else {
        unreachable!("it is due: {rows:?}");
    };
    settle(&ledger, 100 + LEASE_MS, four, unknown).await;
    let why = "the player says that it never came";
    let resent = ledger.resend_delivery(ClaimId::new(4), reason(why)).await;
    assert!(matches!(resent, Ok(Amended::Done(_))), "{resent:?}");
    let anew = (None, Doubt::Unknown, Some(why.to_owned()));
    assert_eq!(known(&row(&ledger, 4).await), anew);
    for row in lease(&ledger, "a", 100 + 2 * LEASE_MS, 10).await {
        settle(&ledger, 100 + 2 * LEASE_MS, &row, Verdict::Delivered).await;
    }
    assert_eq!(known(&row(&ledger, 4).await).2, anew.2, "it stays on record");
    is_sound(&ledger).await;
}

/// A row that an operator retries is sent before the player's other undelivered rows, and never while one of them is
/// in flight.
pub(super) async fn a_dead_letter_that_is_tried_again_keeps_its_players_order(open: LedgerBuilder) {
    let ledger = one_dead(open).await;
    let under_way = lease(&ledger, "b", 200, 64).await;
    assert_eq!(ids(&under_way), [2, 3, 4]);
    let retried = ledger.retry_delivery(ClaimId::new(1)).await;
    let Ok(Amended::Done(retried)) = retried else {
        unreachable!("{retried:?}");
    };
    let over = 200 + LEASE_MS;
    let due = UnixMillis::new(over);
    assert_eq!(*retried.progress.state(), DeliveryState::Pending { due });
    assert!(lease(&ledger, "c", over - 1, 64).await.is_empty());
    settle(&ledger, 300, &under_way[0], Verdict::Delivered).await;
    settle(&ledger, 300, &under_way[1], Verdict::Released).await;
    settle(&ledger, 300, &under_way[2], Verdict::Delivered).await;
    assert!(lease(&ledger, "c", over - 1, 64).await.is_empty());
    let mut rest = Vec::new();
    while rest.len() < 2 {
        // A store may lease the heads alone.
        for row in lease(&ledger, "c", over, 64).await {
            rest.push(row.id.get());
            settle(&ledger, over, &row, Verdict::Delivered).await;
        }
    }
    assert_eq!(rest, [1, 3]);
    assert_eq!(counts(&ledger).await, (0, 0));
    is_sound(&ledger).await;
}

/// The reversal of a grant that was refused is not sent, and after that neither is the grant.
pub(super) async fn a_grant_is_never_delivered_after_its_reversal(open: LedgerBuilder) {
    let ledger = one_dead(open).await;
    let reversed = match RewardEventId::parse("a") {
        Ok(event) => ledger.reverse(42, &event, reason("a chargeback")).await,
        Err(error) => unreachable!("{error}"),
    };
    assert!(reversed.is_ok(), "{reversed:?}");
    let early = ledger.retry_delivery(ClaimId::new(1)).await;
    assert!(matches!(early, Ok(Amended::Done(_))), "{early:?}");
    let mut told = Vec::new();
    while counts(&ledger).await.0 > 0 {
        for row in lease(&ledger, "a", 10_000, 10).await {
            let verdict = match row.id.get() {
                1 => dead(),
                _ => Verdict::Delivered,
            };
            told.push(row.idempotency_key());
            settle(&ledger, 10_000, &row, verdict).await;
        }
    }
    assert!(told.contains(&"grant/42/a".to_owned()), "{told:?}");
    assert!(!told.contains(&"reverse/42/a".to_owned()), "{told:?}");
    assert_eq!(row(&ledger, 5).await.progress.state().name(), "discarded");
    let forced = ledger
        .resend_delivery(ClaimId::new(5), reason("all the same"))
        .await;
    assert!(matches!(forced, Ok(Amended::Held(_))), "{forced:?}");

    let late = ledger.retry_delivery(ClaimId::new(1)).await;
    assert!(matches!(late, Ok(Amended::TakenBack(_))), "{late:?}");
    assert_eq!(counts(&ledger).await, (0, 1), "it stays where it is");
    let given_up = ledger
        .discard_delivery(ClaimId::new(1), reason("never told"))
        .await;
    assert!(matches!(given_up, Ok(Amended::Done(_))), "{given_up:?}");
    is_sound(&ledger).await;
}

/// Gives each due row this verdict until none is open, and returns their ids.
async fn drain(ledger: &Ledger, verdict: &Verdict) -> Vec<u64> {
    let mut sent = Vec::new();
    while counts(ledger).await.0 > 0 {
        for row in lease(ledger, "a", 10_000, 256).await {
            sent.push(row.id.get());
            settle(ledger, 10_000, &row, verdict.clone()).await;
        }
    }
    sent
}

/// Many at once, because a store may need a round of reads for each.
pub(super) async fn a_reversal_waits_until_the_outcome_of_its_grant_is_known(open: LedgerBuilder) {
    const GRANTS: u64 = 40;
    let ledger = open.clock(ManualClock::at(100)).open();
    for player in 1..=GRANTS.cast_signed() {
        applied(claim(&ledger, gold(1, player, "a")).await);
    }
    for player in 1..=GRANTS.cast_signed() {
        assert!(
            ledger
                .reverse(player, &event("a"), reason("a chargeback"))
                .await
                .is_ok()
        );
    }
    let unknown = Verdict::Dead {
        doubt: Doubt::Unknown,
        note: Note::new("no answer"),
    };
    let sent = drain(&ledger, &unknown).await;
    assert!(sent.iter().all(|id| *id <= GRANTS), "only grants: {sent:?}");
    assert_eq!(counts(&ledger).await, (0, 2 * GRANTS));
    let id = ClaimId::new;
    let forced = ledger.resend_delivery(id(GRANTS + 1), reason("too early")).await;
    assert!(matches!(forced, Ok(Amended::Held(_))), "{forced:?}");

    assert!(matches!(ledger.retry_delivery(id(1)).await, Ok(Amended::Done(_))));
    assert_eq!(drain(&ledger, &Verdict::Delivered).await, [1, GRANTS + 1]);

    assert!(matches!(ledger.retry_delivery(id(2)).await, Ok(Amended::Done(_))));
    assert_eq!(drain(&ledger, &dead()).await, [2]);
    assert_eq!(
        row(&ledger, GRANTS + 2).await.progress.state().name(),
        "discarded"
    );

    let discarded = ledger.discard_delivery(id(3), reason("it was applied")).await;
    assert!(matches!(discarded, Ok(Amended::Done(_))), "{discarded:?}");
    assert!(matches!(
        ledger.retry_delivery(id(GRANTS + 3)).await,
        Ok(Amended::Held(_))
    ));
    let explained = ledger
        .resend_delivery(id(GRANTS + 3), reason("the player has it"))
        .await;
    assert!(matches!(explained, Ok(Amended::Done(_))), "{explained:?}");
    assert_eq!(drain(&ledger, &Verdict::Delivered).await, [GRANTS + 3]);
    is_sound(&ledger).await;
}

pub(super) async fn the_oldest_open_row_is_known(open: LedgerBuilder) {
    let clock = ManualClock::at(0);
    let ledger = open.clock(clock.clone()).open();
    let oldest = async || {
        let standing = ledger.standing().await.ok();
        standing.map(|standing| standing.outbox_oldest.map(UnixMillis::get))
    };
    assert_eq!(oldest().await, Some(None));
    for id in 1..=70 {
        clock.set(id);
        applied(claim(&ledger, gold(1, -id.cast_signed(), "a")).await);
    }
    clock.set(71);
    assert!(
        ledger
            .reverse(-1, &event("a"), reason("a chargeback"))
            .await
            .is_ok()
    );
    for id in 1..=71 {
        assert_eq!(oldest().await, Some(Some(id)));
        let discarded = ledger
            .discard_delivery(ClaimId::new(id), reason("withdrawn"))
            .await;
        assert!(matches!(discarded, Ok(Amended::Done(_))), "{discarded:?}");
    }
    assert_eq!(oldest().await, Some(None));
    let resent = ledger
        .resend_delivery(ClaimId::new(65), reason("a mistake"))
        .await;
    assert!(matches!(resent, Ok(Amended::Done(_))), "{resent:?}");
    assert_eq!(oldest().await, Some(Some(65)));
    is_sound(&ledger).await;
}

/// The notes are those that version 0.1.0 wrote.
pub(super) async fn old_dead_letters_show_no_url_and_no_unverified_outcome(open: LedgerBuilder) {
    let ledger = four_claims(open).await;
    let verdict = Verdict::Dead {
        doubt: Doubt::NotDone,
        note: Note::new(
            "it was not done, and is too late to be sent again; last: error sending request for url \
             (http://items/grant?http_key=SECRET): connection closed",
        ),
    };
    drain(&ledger, &verdict).await;
    let old = row(&ledger, 1).await.progress;
    assert_eq!(old.outcome(), "unknown");
    assert!(
        old.note()
            .as_str()
            .ends_with("last: error sending request: connection closed"),
        "{old:?}"
    );
}
