//! Second and delayed copies of a forwarded command.

use super::*;

#[tokio::test(start_paused = true)]
async fn the_refusal_of_a_second_copy_does_not_say_that_the_first_was_not_applied() {
    let others = Others::losing([Lost::TheLeader]);
    let follower = Follower::of(Arc::clone(&others)).await;
    let ask = || follower.propose(acquire("a", 1_000));
    let removed = async {
        Tokio::sleep(Duration::from_millis(700)).await;
        let close = Command::NodeStarted {
            node: OWN,
            incarnation: u64::MAX,
            knows: MachineVersion::LATEST,
        };
        lock(&others.machine).apply(Timestamp::ZERO, &[close]).unwrap();
        follower.role.send_replace(Role::Following { leader: Some(3) });
    };
    let (outcome, ()) = futures_util::join!(ask(), removed);
    assert!(others.holder("L").is_some());
    assert!(matches!(outcome, Err(StoreError::Unknown)), "{outcome:?}");
    assert!(
        matches!(ask().await, Ok(Outcome::Refused(_))),
        "a first copy is told so"
    );
}

#[tokio::test(start_paused = true)]
async fn a_delayed_copy_of_an_acquire_that_found_the_name_held_is_not_granted() {
    for wait_ms in [0, 200] {
        let others = Others::losing([]);
        let follower = Follower::of(Arc::clone(&others)).await;
        assert!(is_stored(&follower.set_if_absent("L", "a").await));
        let outcome = follower.propose(acquire("b", wait_ms)).await;
        assert!(matches!(outcome, Ok(Outcome::Held(_) | Outcome::Queued)));
        for command in [Command::Tick, Command::Delete { key: key("L") }] {
            let applied = lock(&others.machine).apply(Timestamp::from_millis(300), &[command]);
            applied.unwrap();
        }
        others.apply_again(1, 400);
        assert_eq!(others.holder("L"), None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_delayed_copy_of_a_renewal_does_not_shorten_a_later_one() {
    let others = Others::losing([]);
    let follower = Follower::of(Arc::clone(&others)).await;
    let Ok(Outcome::Granted { token, .. }) = follower.propose(acquire("a", 0)).await else {
        panic!("not granted");
    };
    for ttl_ms in [1_000, 90_000] {
        let (key, ttl) = (key("L"), Ttl::from_millis(ttl_ms).ok());
        let renewed = follower
            .propose(Command::Renew(Renewal { key, token, ttl }))
            .await;
        renewed.unwrap();
    }
    others.apply_again(1, 400);
    let lease = lock(&others.machine).get(&key("L")).unwrap();
    assert_eq!(lease.deadline, Timestamp::from_millis(90_000));
}
