//! S10: A releases late, after B has acquired the lease.

use std::time::Duration;

use fence_client::{AcquireError, ReleaseError};
use lease_core::Database;
use lease_core::machine::{KeyCommand, Outcome};
use lease_core::wire::{LossReason as EndReason, ReleaseReply};

use crate::books::{applied, hold_exactly};
use crate::desk::Place;
use crate::ladder::{Failures, Rung, Trial};
use crate::stage::{GOLD, LOCK, PLAYER, Stage, TTL, key, name, rank_3};

#[tokio::test(start_paused = true)]
async fn s10_a_late_release_leaves_the_next_lease_untouched() {
    for place in Place::all() {
        let stage = Stage::on(place).await;
        let (a, b, c) = (stage.worker("a"), stage.worker("b"), stage.worker("c"));
        let lease = a.acquire().await;
        a.kit.pause();
        let next = b.acquire().await;
        let held = stage.holder().await;

        a.kit.resume();
        assert!(matches!(lease.release().await, Err(ReleaseError::Lost { .. })));
        // The same without the client, to see the store's own reply to the old token.
        let refused = stage
            .store
            .release(Database::ZERO, name(LOCK), lease.token())
            .await
            .unwrap();
        assert_eq!(
            refused,
            ReleaseReply::Lost {
                reason: EndReason::Expired
            }
        );
        drop(lease);
        a.client.settle(Duration::from_secs(5)).await;

        assert_eq!(stage.holder().await, held);
        assert!(next.is_valid());
        let refused = c.client.lease(LOCK).ttl(TTL).try_acquire().await;
        assert!(matches!(refused, Err(AcquireError::Held { holder }) if holder.token == next.token()));
        applied(b.claim(next.fence()).await);
        hold_exactly(&stage.ledger, &[(PLAYER, rank_3(), GOLD)]).await;
    }
}

/// Control: a release that deletes the lock without checking its owner.
#[tokio::test(start_paused = true)]
async fn s10_with_a_bare_delete_as_release_two_hold_the_lock() {
    let stage = Stage::start().await;
    let (a, b, c) = (stage.worker("a"), stage.worker("b"), stage.worker("c"));
    let _lease = a.acquire().await;
    a.kit.pause();
    let next = b.acquire().await;
    let delete = KeyCommand::Delete {
        keys: vec![key(LOCK)],
    };
    assert_eq!(stage.store.change(delete).await.unwrap(), Outcome::Count(1));
    let third = c.client.lease(LOCK).ttl(TTL).try_acquire().await.unwrap();
    assert!(next.is_valid() && third.is_valid(), "two workers hold the lease");
}

/// Ladder: A releases between B's check and B's write, and C then tries to acquire the lock.
pub(crate) async fn ladder_row(trial: Trial) -> Failures {
    let mut a = trial.start_a().await;
    a.pause();
    let b = trial.worker("b").acquire().await;
    assert!(!trial.records.is_paid(&rank_3()).await);

    a.resume();
    a.release().await;
    if let Some(c) = trial.worker("c").try_acquire().await {
        assert_eq!(trial.rung, Rung::PlainLock, "A released B's lock");
        trial.pay_if_unpaid(&c).await;
        c.release().await;
    }
    trial.pay(&b).await;
    b.release().await;
    trial.take_over("c").await;
    trial.failures(&[rank_3()]).await
}
