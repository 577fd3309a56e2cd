//! S6: the same request arrives in several messages, one after another and at once.

use reward_ledger::testing::Protection;
use reward_ledger::{ClaimOutcome, Receipt};

use crate::books::{broken, granted_twice, hold_exactly, stale};
use crate::desk::Place;
use crate::ladder::{Failures, Trial};
use crate::stage::{GOLD, PLAYER, Stage, claim, gold, rank_3};

const MESSAGES: usize = 24;

/// Gives each message to its own worker, all at once. Returns each worker's fence and outcome.
async fn deliver_all_at_once(stage: &Stage) -> Vec<(fence_client::Fence, ClaimOutcome)> {
    let mut workers = tokio::task::JoinSet::new();
    for number in 0..MESSAGES {
        let worker = stage.worker(&format!("worker-{number}"));
        workers.spawn(async move {
            let lease = worker.acquire().await;
            let told = worker.claim(lease.fence()).await;
            let fence = lease.fence();
            lease.release().await.unwrap();
            (fence, told)
        });
    }
    workers.join_all().await
}

fn receipts(told: &[(fence_client::Fence, ClaimOutcome)]) -> Vec<&Receipt> {
    told.iter().filter_map(|(_, outcome)| outcome.receipt()).collect()
}

#[tokio::test(start_paused = true)]
async fn s06_many_messages_grant_once_and_all_get_the_same_receipt() {
    for place in Place::all() {
        let stage = Stage::on(place).await;
        let told = deliver_all_at_once(&stage).await;
        let granted = told
            .iter()
            .filter(|(_, outcome)| matches!(outcome, ClaimOutcome::Applied(_)))
            .count();
        assert_eq!(granted, 1);
        let receipts = receipts(&told);
        assert_eq!(receipts.len(), MESSAGES, "each held the lease when it claimed");
        assert!(
            receipts
                .iter()
                .all(|receipt| receipt.as_bytes() == receipts[0].as_bytes())
        );

        // One more delivery, to a worker that believes that it still holds the first lease.
        let (oldest, _) = told.iter().min_by_key(|(fence, _)| fence.token).unwrap();
        let late = claim(&stage.ledger, gold(oldest.clone(), rank_3())).await;
        assert_eq!(stale(late).2.as_ref(), Some(receipts[0]));
        hold_exactly(&stage.ledger, &[(PLAYER, rank_3(), GOLD)]).await;
    }
}

/// One message is redelivered repeatedly, each time to the current holder of the lease.
#[tokio::test(start_paused = true)]
async fn s06_one_message_delivered_again_under_new_tokens_is_replayed() {
    for place in Place::all() {
        let stage = Stage::on(place).await;
        let worker = stage.worker("a");
        let mut first: Option<Receipt> = None;
        for _ in 0..5 {
            let lease = worker.acquire().await;
            let told = claim(&stage.ledger, gold(lease.fence(), rank_3()).attempt("message-7")).await;
            let receipt = told.receipt().unwrap().clone();
            assert_eq!(*first.get_or_insert(receipt.clone()), receipt);
            lease.release().await.unwrap();
        }
        hold_exactly(&stage.ledger, &[(PLAYER, rank_3(), GOLD)]).await;
    }
}

/// Control: every worker held a valid lease, but without the unique key each of them pays.
#[tokio::test(start_paused = true)]
async fn s06_without_the_unique_key_each_message_pays() {
    for place in Place::all() {
        let stage = Stage::with(place.ledger_without(Protection::UniqueEvent).await).await;
        let told = deliver_all_at_once(&stage).await;
        assert_eq!(receipts(&told).len(), MESSAGES);
        let report = broken(&stage.ledger).await;
        assert!(granted_twice(&report));
        assert_eq!(
            report.granted,
            i128::from(GOLD) * i128::try_from(MESSAGES).unwrap()
        );
    }
}

/// Ladder: the holder handles several copies of one message at once.
pub(crate) async fn ladder_row(trial: Trial) -> Failures {
    let a = trial.start_a().await;
    let replies = trial.pay_concurrently(&a).await;
    trial.failures(&[rank_3()]).await.with_replies(&replies)
}
