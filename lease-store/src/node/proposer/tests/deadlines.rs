//! The deadlines of forwarded commands.

use super::*;
use crate::node::forward::LeaderTime;
use crate::node::stalls::Stalls;

#[tokio::test(start_paused = true)]
async fn the_leader_refuses_a_command_after_its_deadline_or_for_another_term() {
    let node = Follower::of(Others::losing([])).await;
    node.lead().await;
    Tokio::sleep(Duration::from_secs(5)).await;
    let stalls = Stalls::new(Duration::from_millis(750), Tokio::now());
    node.proposer.stalls.send_replace(Some(stalls));
    let role = *node.role.borrow();
    let now = LeaderTime::of(role.leading().unwrap(), Tokio::now());
    let forwarded = |term, time| Forwarded {
        command: EncodedCommand::tick(),
        age: Duration::ZERO,
        deadline: Some(LeaderTime { term, time }),
    };
    let soon = now.time.after_millis(1);
    let commands = vec![
        forwarded(now.term, now.time),
        forwarded(now.term + 1, soon),
        forwarded(now.term, soon),
    ];
    let outcomes = node.proposer.propose_for_peer::<Tokio>(commands, role).await;
    assert!(
        matches!(
            outcomes.as_slice(),
            [
                Err(StoreError::Unavailable { .. }),
                Err(StoreError::Unavailable { .. }),
                Ok(_)
            ]
        ),
        "{outcomes:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_refused_command_is_not_retried_after_a_later_one_was_applied() {
    let others = Others::losing([Lost::TheFirstCommand]);
    let follower = Follower::of(Arc::clone(&others)).await;
    let delete = follower.propose(Command::Delete { key: key("L") });
    let (deleted, set) = futures_util::join!(delete, follower.set_if_absent("L", "a"));
    assert!(
        matches!(deleted, Err(StoreError::Unavailable { .. })),
        "{deleted:?}"
    );
    assert!(is_stored(&set) && others.holder("L").is_some());
}
