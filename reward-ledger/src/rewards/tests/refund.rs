//! Partial refunds and ordered costs beyond the shared cases: the history, the calls of [`Ledger`], the audit and exports.

use super::fence;
use crate::{
    Amounts, ClaimFilter, Ledger, MemoryStore, Reason, ReversalOutcome, RewardDelivery, RewardError,
    RewardOutcome, Rewards, StorageFailure, VoidOutcome,
};

/// Player 42 buys 10 axes and 1,000 gems, and gets 30% of the price back.
async fn refunded(ledger: &Ledger) -> Rewards {
    let rewards = Rewards::unfenced(ledger.clone());
    let purchase = rewards.grant(42, "pack", [("axe", 10), ("gems", 1_000)]);
    purchase.source_key("pi_1").fence(fence(1)).await.unwrap();
    rewards.refund_part("pi_1", 300, 1_000, "goodwill").await.unwrap();
    rewards
}

fn amounts<const N: usize>(entries: [(&str, i64); N]) -> Amounts {
    Amounts::from(entries.map(|(item, amount)| (item.to_owned(), amount)))
}

fn reason() -> Reason {
    Reason::new("chargeback").unwrap()
}

/// The `check_` functions need an empty ledger that keeps balances.
pub(crate) async fn check_history_and_totals(ledger: &Ledger) {
    let rewards = refunded(ledger).await;
    let gems = ledger.totals(42).await.unwrap().pop().unwrap();
    assert_eq!((gems.granted, gems.reversed, gems.spent), (1_000, 300, 0));
    let report = ledger.audit().await.unwrap();
    assert!(report.is_clean(), "{report:?}");
    assert_eq!((report.granted, report.spent, report.unfenced), (707, 0, 0));

    rewards.void_source("pi_1", "chargeback").await.unwrap();
    let mut entries = rewards.history(42).await.unwrap().entries;
    assert!(entries.iter().all(|entry| entry.event == "pack"), "{entries:?}");
    entries.retain(|entry| entry.item == "gems");
    let found = entries
        .iter()
        .map(|it| (it.amount, it.reason.as_deref(), it.reverses));
    let expected = [
        (-1_000, Some("chargeback"), Some(entries[3].id)),
        (300, Some("chargeback"), Some(entries[2].id)),
        (-300, Some("goodwill"), None),
        (1_000, None, None),
    ];
    assert_eq!(Vec::from_iter(found), expected);
    assert_eq!(ledger.totals(42).await.unwrap().pop().unwrap().reversed, 1_000);
}

pub(crate) async fn check_reversal_of_one_item(ledger: &Ledger) {
    let rewards = refunded(ledger).await;
    let claims = ledger
        .search(&ClaimFilter::default(), None, 9)
        .await
        .unwrap()
        .records;
    let part = &claims.last().unwrap().receipt;
    assert!(part.is_partial_refund());
    let reversed = ledger.reverse(42, part.event(), reason()).await.map(drop);
    let voided = ledger.void(42, part.event(), reason()).await.map(drop);
    for refused in [reversed, voided] {
        let error = refused.unwrap_err();
        assert!(
            matches!(
                error.public_failure(),
                Some(StorageFailure::SpendNotVoided { .. })
            ),
            "{error:?}"
        );
    }

    let gems = ledger.reverse(42, &"pack#2".parse().unwrap(), reason()).await;
    assert!(matches!(gems, Ok(ReversalOutcome::Reversed(_))), "{gems:?}");
    let half = rewards.refund_part("pi_1", 500, 1_000, "goodwill").await.unwrap();
    assert_eq!(half.balances, amounts([("axe", 5)]));
    assert_eq!(
        rewards.get(42, "pack").await.unwrap().unwrap().refunded,
        amounts([("axe", 5)])
    );

    let voided = ledger.void(42, &"pack".parse().unwrap(), reason()).await.unwrap();
    assert!(
        matches!(&voided, VoidOutcome::Reversed(reversals) if reversals.len() == 2),
        "{voided:?}"
    );
    assert_all_taken(&rewards).await;
}

pub(crate) async fn check_bulk_reversal(ledger: &Ledger) {
    let rewards = refunded(ledger).await;
    let filter = ClaimFilter {
        source_key: Some("pi_1".to_owned()),
        ..ClaimFilter::default()
    };
    for _repeat in 0..2 {
        let page = ledger
            .reverse_matching(&filter, Some(&reason()), None)
            .await
            .unwrap();
        assert_eq!(page.claims.len(), 2);
        assert_all_taken(&rewards).await;
    }
}

async fn assert_all_taken(rewards: &Rewards) {
    assert_eq!(
        rewards.balances(42).await.unwrap(),
        amounts([("axe", 0), ("gems", 0)])
    );
    assert_eq!(rewards.ledger().audit().await.unwrap().violations, []);
}

/// Moves a partly refunded purchase and an ordered spend into `copy`, and continues there.
#[cfg(feature = "service")]
pub(crate) async fn check_move(ledger: &Ledger, copy: &Ledger) {
    let spend = async |rewards: &Rewards| {
        rewards
            .spend_in_order(42, "shop", 9, ["axe", "gems"])
            .await
            .unwrap()
    };
    let spent = spend(&refunded(ledger).await).await;
    let (mut exporter, mut text) = (crate::archive::Exporter::new(ledger.clone()), String::new());
    while let Some(page) = exporter.next().await.unwrap() {
        text.push_str(&page);
    }
    crate::archive::import(copy, text.as_bytes(), |_| {})
        .await
        .unwrap();
    copy.keep_balances().await.unwrap();

    let rewards = Rewards::unfenced(copy.clone());
    let again = spend(&rewards).await;
    assert_eq!(
        (again.outcome, again.split),
        (RewardOutcome::Replayed, spent.split)
    );
    let again = rewards.refund_part("pi_1", 300, 1_000, "goodwill").await.unwrap();
    assert_eq!(again.outcome, RewardOutcome::Replayed);
    let half = rewards.refund_part("pi_1", 500, 1_000, "goodwill").await.unwrap();
    assert_eq!(half.balances, amounts([("axe", -2), ("gems", 498)]));
    rewards.void_event(42, "shop", "mistake").await.unwrap();
    assert_eq!(
        copy.void_source("pi_1", reason()).await.unwrap().reversals.len(),
        2
    );
    assert_all_taken(&rewards).await;
}

#[tokio::test]
async fn the_history_and_the_totals_show_a_part() {
    check_history_and_totals(&Ledger::in_memory()).await;
}

#[tokio::test]
async fn a_reversal_takes_the_rest_of_its_item_and_never_a_part_alone() {
    check_reversal_of_one_item(&Ledger::in_memory()).await;
    check_bulk_reversal(&Ledger::in_memory()).await;
}

#[cfg(all(feature = "service", feature = "sled"))]
#[tokio::test]
async fn refunds_and_spends_continue_after_an_import() {
    let dir = tempfile::tempdir().unwrap();
    let copy = Ledger::open(crate::SledStore::open(dir.path()).unwrap());
    check_move(&Ledger::in_memory(), &copy).await;
}

#[tokio::test]
async fn a_part_belongs_to_its_player_in_any_spelling() {
    let (lower, upper) = ("d5a3f0c19b7e2468", "D5A3F0C19B7E2468");
    let rewards = Rewards::unfenced(Ledger::in_memory());
    let longest = "e".repeat(crate::limits::EVENT_ID_BYTES_MAX);
    rewards
        .grant(upper, &longest, [("gems", 10)])
        .source_key("pi_1")
        .await
        .unwrap();
    rewards.refund_part("pi_1", 3, 10, "r".repeat(256)).await.unwrap();
    assert_eq!(rewards.history(lower).await.unwrap().entries[0].event, longest);
    assert_eq!(rewards.balance(lower, "gems").await.unwrap(), 7);
    assert_eq!(
        rewards
            .void_event(lower, &longest, "chargeback")
            .await
            .unwrap()
            .balances["gems"],
        0
    );
    assert_eq!(rewards.ledger().audit().await.unwrap().violations, []);
}

#[tokio::test]
async fn without_balances_only_the_whole_price_is_refunded() {
    let rewards = Rewards::unfenced(Ledger::open(MemoryStore::new()));
    rewards
        .grant(42, "pack", [("gems", 10)])
        .source_key("pi_1")
        .await
        .unwrap();
    let part = rewards.refund_part("pi_1", 3, 10, "goodwill").await.map(drop);
    let spend = rewards.spend_in_order(42, "shop", 1, ["gems"]).await.map(drop);
    for refused in [part, spend] {
        assert!(
            matches!(&refused, Err(RewardError::NoBalances { problem }) if problem.contains("keep_balances")),
            "{refused:?}"
        );
    }
    let whole = rewards.refund_part("pi_1", 10, 10, "goodwill").await.unwrap();
    assert_eq!(
        (whole.outcome, whole.delivery),
        (RewardOutcome::Applied, Some(RewardDelivery::Outbox))
    );
}

#[tokio::test]
async fn a_stale_token_pays_no_ordered_cost() {
    let rewards = Rewards::unfenced(Ledger::in_memory());
    rewards
        .grant(42, "pack", [("paid", 5)])
        .fence(fence(2))
        .await
        .unwrap();
    let spend = rewards.spend_in_order(42, "shop", 5, ["free", "paid"]);
    let stale = spend.clone().fence(fence(1)).await;
    assert!(matches!(stale, Err(RewardError::StaleToken { .. })), "{stale:?}");
    let spent = spend.fence(fence(2)).await.unwrap();
    assert_eq!((spent.fenced, spent.balances), (true, amounts([("paid", 0)])));
}

#[cfg(feature = "sled")]
#[tokio::test]
async fn the_audit_finds_a_part_that_disagrees_with_its_purchase() {
    use crate::ClaimId;
    use crate::store::schema::Key;

    // The claims 1 and 2 are the purchase, and 3 and 4 are their parts.
    let reversal_of = |id| Key::Reversal(ClaimId::new(id));
    for (lost, problem) in [
        (
            reversal_of(4),
            "its purchase was reversed without it, so it was taken twice",
        ),
        (reversal_of(2), "it was reversed without its purchase"),
        (Key::Claim(42, "pack#2".to_owned()), "its purchase is missing"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let open = || Ledger::open(crate::SledStore::open(dir.path()).unwrap());
        let ledger = open();
        ledger.keep_balances().await.unwrap();
        refunded(&ledger)
            .await
            .void_source("pi_1", "chargeback")
            .await
            .unwrap();
        ledger.close().await.unwrap();
        crate::store::tamper(dir.path(), |rows| assert!(rows.remove(&lost.encode()).is_some()));
        let expected = crate::Violation::PartialRefundUnpaired {
            claim_id: ClaimId::new(4),
            problem,
        };
        let found = open().audit().await.unwrap().violations;
        assert!(found.contains(&expected), "{found:?}");
    }
}
