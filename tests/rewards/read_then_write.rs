//! S1, with a careful successor: the paused holder resumes between its successor's read and its successor's write.

use std::process::Command;

use fence_client::Fence;
use reward_ledger::{ClaimOutcome, RewardError, Rewards};
use tests::artifact::ledger_binary;

use crate::books::{applied, hold_exactly, stale};
use crate::desk::{Desk, Home, Opening, Place};
use crate::stage::{GOLD, PLAYER, Stage, claim, fence, gold, quest_9, rank_3};

async fn raise(ledger: &Desk, fence: Fence) -> Result<(), RewardError> {
    let raise = async move |ledger| Rewards::unfenced(ledger).raise_fence(fence).await;
    ledger.ask(raise).await
}

/// The player may get only one of two rewards. B pays its own if it has not found A's. Returns the outcome of A's claim.
async fn a_resumes_after_the_read(stage: &Stage, before_read: impl AsyncFn(Fence)) -> ClaimOutcome {
    let (a, b) = (stage.worker("a"), stage.worker("b"));
    let paused = a.acquire().await;
    before_read(paused.fence()).await;
    a.kit.pause();

    let lease = b.acquire().await;
    before_read(lease.fence()).await;
    assert_eq!(stage.ledger.get(PLAYER, &quest_9()).await, None);

    a.kit.resume();
    let late = claim(&stage.ledger, gold(paused.fence(), quest_9())).await;
    applied(b.claim(lease.fence()).await);
    late
}

#[tokio::test(start_paused = true)]
async fn s01_a_holder_that_resumes_after_its_successors_read_is_refused() {
    for place in Place::all() {
        let stage = Stage::on(place).await;
        let before_read = async |fence| raise(&stage.ledger, fence).await.unwrap();
        let late = a_resumes_after_the_read(&stage, before_read).await;
        assert_eq!(stale(late), (101, 102, None));
        hold_exactly(&stage.ledger, &[(PLAYER, rank_3(), GOLD)]).await;
    }
}

/// Control: the ledger first sees B's token with B's write.
#[tokio::test(start_paused = true)]
async fn s01_a_read_before_the_fence_is_raised_pays_twice() {
    for place in Place::all() {
        let stage = Stage::on(place).await;
        applied(a_resumes_after_the_read(&stage, async |_| {}).await);
        hold_exactly(
            &stage.ledger,
            &[(PLAYER, quest_9(), GOLD), (PLAYER, rank_3(), GOLD)],
        )
        .await;
    }
}

fn reward_ledger(words: &[&str], home: &Home) {
    let mut command = Command::new(ledger_binary());
    let output = command
        .args(words)
        .args(["--store", &home.store_argument()])
        .output();
    assert!(output.as_ref().unwrap().status.success(), "{output:?}");
}

#[tokio::test]
async fn a_fence_without_a_claim_passes_an_audit_an_export_and_an_import() {
    let dir = tempfile::tempdir().unwrap();
    for (number, from) in Place::durable().enumerate() {
        let file = dir.path().join(number.to_string());
        let file = file.to_str().unwrap();
        let source = from.ledger().await;
        raise(&source, fence(102)).await.unwrap();
        source.clone().close().await;
        reward_ledger(&["audit"], source.home());
        reward_ledger(&["export", "--to", file], source.home());

        for to in Place::durable() {
            let home = Home::new(to).await;
            reward_ledger(&["import", "--from", file], &home);
            let copy = home.open(Opening::usual()).await;
            assert_eq!(
                stale(claim(&copy, gold(fence(101), rank_3())).await),
                (101, 102, None)
            );
            hold_exactly(&copy, &[]).await;
        }
    }
}
