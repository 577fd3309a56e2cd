//! Text player ids, metadata, searches, totals and reversals by query.
#![expect(clippy::unwrap_used, reason = "a suite fails by panicking")]

use lease_core::Fence;

use super::{applied, claim, event, gold, is_sound, resource, token};
use crate::core::{ClaimOutcome, PaymentReport, ReversalOutcome, VoidOutcome, VoidRefusal};
use crate::error::StoreError;
use crate::event_id::RewardEventId;
use crate::ledger::LedgerBuilder;
use crate::ledger::{ClaimFilter, CountedReversals, Ledger, Selected};
use crate::store::PaymentQuery;
use crate::types::{
    Amount, AttemptId, Claim, ClaimBuilder, ClaimField, Item, OrderId, PaymentResult, PaymentStart, PlayerId,
    Reason,
};

pub(super) const UUID: &str = "5f0c4a7e-8a44-4c0e-9a53-0d8f5c9b2a11";

pub(super) fn player(text: &str) -> PlayerId {
    PlayerId::parse(text).unwrap()
}

pub(super) fn reason() -> Reason {
    Reason::new("a refund").unwrap()
}

/// 500 gold, under a lock for this spelling of the player.
pub(super) fn gold_for(id: &str, name: &str) -> ClaimBuilder {
    let event = RewardEventId::parse_for(player(id), name).unwrap();
    Claim::builder(Fence::new(resource(id), token(7)), player(id), event, 500).item("gold")
}

/// Each item's net total.
pub(super) async fn net(ledger: &Ledger, player: PlayerId) -> Vec<String> {
    let totals = ledger.totals(player).await.unwrap();
    totals
        .iter()
        .map(|total| format!("{} {}", total.net(), total.item))
        .collect()
}

pub(super) async fn spellings_of_a_player_collect_once(open: LedgerBuilder) {
    let (ledger, upper) = (open.open(), UUID.to_uppercase());
    let bare = UUID.replace('-', "");
    let first = applied(claim(&ledger, gold_for(&upper, "daily").metadata("match", "17")).await);
    assert_eq!(first.player().to_string(), upper);
    assert_eq!(first.metadata().get("match").unwrap(), "17");
    let again = claim(&ledger, gold_for(&bare, "daily").metadata("match", "18")).await;
    assert_eq!(again, ClaimOutcome::Replayed(first));

    for (scope, granted, other) in [("s34", upper.as_str(), UUID), ("s35", UUID, bare.as_str())] {
        let name = |id: &str| format!("{scope}:player-{id}:rank-3");
        let receipt = applied(claim(&ledger, gold_for(granted, &name(granted))).await);
        let earlier = receipt.event().clone();
        assert_eq!(
            claim(&ledger, gold_for(other, &name(other))).await,
            ClaimOutcome::SpellingConflict { earlier }
        );
        let spelled = RewardEventId::parse_allowing_random_look(name(other)).unwrap();
        assert_eq!(ledger.get(player(other), &spelled).await.unwrap(), Some(receipt));
    }
    let reversed = ledger
        .reverse(player(UUID), &event("daily"), reason())
        .await
        .unwrap();
    assert!(matches!(reversed, ReversalOutcome::Reversed(it) if it.player == player(&upper)));
    assert_eq!(net(&ledger, player(&bare)).await, ["1000 gold"]);
    is_sound(&ledger).await;
}

pub(super) async fn players_with_one_key_never_get_each_others_claims(open: LedgerBuilder) {
    let (ledger, twin) = (open.open(), player(UUID).keyed());
    applied(claim(&ledger, gold_for(UUID, "daily")).await);
    let refused = claim(&ledger, gold(7, twin.key(), "daily")).await;
    assert!(matches!(refused, ClaimOutcome::Conflict { fields, .. } if fields == [ClaimField::Player]));
    assert_eq!(ledger.get(twin, &event("daily")).await.unwrap(), None);
    assert_eq!(
        ledger.reverse(twin, &event("daily"), reason()).await.unwrap(),
        ReversalOutcome::NotFound
    );
    let _ = ledger.void(player(UUID), &event("late"), reason()).await.unwrap();
    for name in ["daily", "late"] {
        let voided = ledger.void(twin, &event(name), reason()).await.unwrap();
        assert_eq!(voided, VoidOutcome::Refused(VoidRefusal::SharedHash));
    }
    applied(claim(&ledger, gold(7, twin.key(), "weekly").item("gems")).await);
    assert_eq!(net(&ledger, twin).await, ["500 gems"]);
    assert_eq!(net(&ledger, player(UUID)).await, ["500 gold"]);
    is_sound(&ledger).await;
}

/// The ids of the matching claims, read one at a time.
pub(super) async fn found(ledger: &Ledger, filter: &ClaimFilter) -> Vec<u64> {
    let (mut ids, mut after) = (Vec::new(), None);
    loop {
        let page = ledger.search(filter, after, 1).await.unwrap();
        ids.extend(page.records.iter().map(|record| record.receipt.claim_id().get()));
        after = page.next;
        if after.is_none() {
            return ids;
        }
    }
}

pub(super) async fn filters_combine_and_reversals_follow_them(open: LedgerBuilder) {
    let ledger = open.open();
    for (player, name, item) in [
        (1, "s3", "gold"),
        (1, "s34-b", "gold"),
        (2, "s34-a", "gold"),
        (1, "s34-a", "gems"),
        (1, "s35", "gold"),
    ] {
        applied(claim(&ledger, gold(7, player, name).item(item)).await);
    }
    let mut filter = ClaimFilter {
        event_prefix: Some("s34-".to_owned()),
        ..ClaimFilter::default()
    };
    assert_eq!(found(&ledger, &filter).await, [3, 4, 2]);
    assert_eq!(
        found(
            &ledger,
            &ClaimFilter {
                player: Some(1.into()),
                ..filter.clone()
            }
        )
        .await,
        [2, 4]
    );
    let of_lock = ClaimFilter {
        event: Some(event("s34-a")),
        resource: Some(resource("lock:reward:2")),
        ..filter.clone()
    };
    assert_eq!(found(&ledger, &of_lock).await, [3]);

    filter.item = Item::new("gold").ok();
    let reason = reason();
    for (reason, outcome, total) in [
        (None, "would-reverse", "1500 gold"),
        (Some(&reason), "reversed", "1000 gold"),
        (Some(&reason), "already-reversed", "1000 gold"),
    ] {
        let page = ledger.reverse_matching(&filter, reason, None).await.unwrap();
        assert_eq!(
            Vec::from_iter(page.claims.iter().map(Selected::outcome)),
            [outcome; 2]
        );
        assert_eq!(net(&ledger, 1.into()).await, ["500 gems", total]);
    }
    is_sound(&ledger).await;
}

/// A search that reads the history one claim at a time returns an empty page before it gets there.
pub(super) async fn a_source_key_is_found_behind_a_long_history(open: LedgerBuilder) {
    let ledger = open.open();
    let history = (1..=100).map(|day| gold(7, 1, &format!("day-{day}")).build().unwrap());
    ledger.claim_each(history.collect()).await.unwrap();
    applied(claim(&ledger, gold(7, 1, "a").shared_source_key("shared")).await);
    applied(claim(&ledger, gold(7, 1, "b").source_key("once")).await);
    applied(claim(&ledger, gold(7, 1, "c").shared_source_key("shared")).await);
    let filter = |player: Option<i64>, key: &str| ClaimFilter {
        player: player.map(PlayerId::new),
        source_key: Some(key.to_owned()),
        ..ClaimFilter::default()
    };
    for (key, ids) in [("once", vec![102]), ("shared", vec![101, 103])] {
        for player in [None, Some(1)] {
            let first = ledger.search(&filter(player, key), None, 1).await.unwrap();
            assert_eq!(first.records.len(), 1, "{key}");
            assert_eq!(found(&ledger, &filter(player, key)).await, ids);
        }
        assert!(found(&ledger, &filter(Some(2), key)).await.is_empty());
    }
    for key in ["unused", "\0"] {
        assert!(found(&ledger, &filter(Some(1), key)).await.is_empty());
    }
}

pub(super) async fn a_counted_reversal_spans_pages(open: LedgerBuilder) {
    let (ledger, reason) = (open.open(), reason());
    for players in [0..200, 200..400, 400..501] {
        let claims = players.map(|player| gold(7, player, "s34:a").build().unwrap());
        ledger.claim_each(claims.collect()).await.unwrap();
    }
    let filter = |prefix: &str| ClaimFilter {
        event_prefix: Some(prefix.to_owned()),
        ..ClaimFilter::default()
    };
    for prefix in ["", "s3", "시즌"] {
        let open = ledger
            .reverse_matching(&filter(prefix), Some(&reason), None)
            .await;
        assert!(matches!(open, Err(StoreError::Field(_))), "{open:?}");
    }
    let short = ledger
        .reverse_exactly(&filter("s34:"), Some(&reason), 500)
        .await
        .unwrap();
    assert!(matches!(short, CountedReversals::Unexpected(501)), "{short:?}");
    let exact = ledger
        .reverse_exactly(&filter("s34:"), Some(&reason), 501)
        .await
        .unwrap();
    assert!(
        matches!(exact, CountedReversals::Done(claims) if claims.iter().filter(|it| it.outcome() == "reversed").count() == 501)
    );
}

pub(super) async fn payments_are_listed_by_status(open: LedgerBuilder) {
    use PaymentResult::{Approved, Failed, Unknown};
    let ledger = open.open();
    let reports: [(_, &[_]); 6] = [
        ("a", &[Unknown]),
        ("b", &[]),
        ("c", &[Unknown, Approved]),
        ("d", &[Unknown]),
        ("e", &[Failed, Approved]),
        ("f", &[Approved, Failed]),
    ];
    for (id, results) in reports {
        let (attempt, fence) = (AttemptId::new(id).unwrap(), Fence::new(resource(id), token(1)));
        let (order, amount) = (OrderId::new(id).unwrap(), Amount::new(5).unwrap());
        let start = PaymentStart::for_order(order, fence, Item::none(), amount, super::gateway())
            .with_attempt(attempt.clone());
        let _started = ledger.start_payment(start).await.unwrap();
        for result in results {
            let report = PaymentReport::of_worker(attempt.clone(), *result, token(1), "".into())
                .with_reference(id)
                .with_amount(amount);
            let _recorded = ledger.report_payment(report).await.unwrap();
        }
    }
    for (query, expected) in [
        (PaymentQuery::Unknown, "ad"),
        (PaymentQuery::Ready, "b"),
        (PaymentQuery::Approved, "cf"),
        (PaymentQuery::Contradicted, "ef"),
        (PaymentQuery::All, "abcdef"),
    ] {
        let (mut ids, mut after) = (String::new(), None);
        loop {
            let page = ledger.find_payments(query, after, 1).await.unwrap();
            ids.extend(page.attempts.iter().map(|it| it.attempt.as_str()));
            after = page.next;
            if after.is_none() {
                break;
            }
        }
        assert_eq!(ids, expected);
    }
}
