//! Many calls in one client: their order, their bounds, and what they cost other callers.

use futures_util::future::join_all;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::*;
use crate::transport::in_flight::IN_FLIGHT_MAX;
use crate::{AcquireError, Authority, FenceToken, LeaseRequest, RequestId, UnavailablePolicy};

const LONG: Duration = Duration::from_secs(600);

async fn take_turn(request: LeaseRequest) -> FenceToken {
    let lease = request.wait(LONG).acquire().await.unwrap();
    sleep(ms(10)).await;
    lease.release().await.unwrap();
    lease.token()
}

#[tokio::test(start_paused = true)]
async fn a_paused_client_delays_its_successor_by_two_ttls_at_most() {
    let store = MachineStore::start();
    let (a, b) = (Side::new(&store), Side::new(&store));
    let request = a.client.lease("l").ttl(ms(1_000)).wait(LONG);
    let _calls: JoinSet<_> = (0..10).map(|_| request.clone().acquire()).collect();
    sleep(ms(100)).await;
    a.kit.pause();
    let next = b.client.lease("l").wait(ms(2_000)).acquire().await;
    assert!(next.unwrap().is_valid());
}

#[tokio::test(start_paused = true)]
async fn calls_keep_their_order_and_clients_take_turns() {
    let store = MachineStore::start();
    let (a, b) = (Side::new(&store), Side::new(&store));
    let held = a.client.lease("l").acquire().await.unwrap();
    let calls = [&a, &a, &a, &b, &b, &b].map(|side| take_turn(side.client.lease("l")));
    let (tokens, _) = tokio::join!(join_all(calls), held.release());
    let tokens = Vec::from_iter(tokens.iter().map(|token| token.get()));
    assert_eq!(tokens, [2, 4, 6, 3, 5, 7]);
    assert_eq!(b.kit.sent(LeaseVerb::Acquire), 3);
}

#[tokio::test(start_paused = true)]
async fn waits_that_end_in_the_client_share_one_request_for_the_holder() {
    let store = MachineStore::start();
    let a = Side::new(&store);
    let held = a.client.lease("l").acquire().await.unwrap();
    let _first = JoinSet::from_iter([take_turn(a.client.lease("l"))]);
    eventually("queued", || store.waiters() == 1).await;
    let calls = || join_all((0..500).map(|_| a.client.lease("l").wait(ms(1_000)).acquire()));
    for result in timeout(ms(1_010), calls()).await.unwrap() {
        assert!(matches!(result, Err(AcquireError::Held { holder }) if holder.token == held.token()));
    }
    assert_eq!(a.kit.sent(LeaseVerb::Acquire), 3);
    a.kit.cut();
    for result in timeout(ms(5_010), calls()).await.unwrap() {
        assert!(matches!(result, Err(AcquireError::Unavailable { .. })));
    }
}

#[tokio::test(start_paused = true)]
async fn an_open_policy_applies_to_calls_in_the_clients_queue() {
    let store = MachineStore::start();
    let open = UnavailablePolicy::open_limited(10, LONG);
    let a = Side::with(&store, Duration::ZERO, |builder| builder.unavailable(open));
    a.kit.lose_leader();
    let _first = JoinSet::from_iter([take_turn(a.client.lease("l"))]);
    sleep(ms(1)).await;
    let calls = (0..10).map(|_| a.client.lease("l").wait(LONG).acquire_or_unfenced());
    for result in timeout(ms(6_000), join_all(calls)).await.unwrap() {
        assert!(matches!(result, Ok(Authority::Unfenced(_))));
    }
}

#[tokio::test(start_paused = true)]
async fn the_retry_of_a_granted_request_does_not_queue_behind_its_waiters() {
    let store = MachineStore::start();
    let a = Side::new(&store);
    let request = a
        .client
        .lease("l")
        .wait(LONG)
        .request_id(RequestId::new("job-7").unwrap());
    let held = request.clone().acquire().await.unwrap();
    let _waiter = JoinSet::from_iter([take_turn(a.client.lease("l"))]);
    eventually("queued", || store.waiters() == 1).await;
    let again = timeout(ms(10), request.acquire()).await.unwrap();
    assert_eq!(again.unwrap().token(), held.token());
}

#[tokio::test(start_paused = true)]
async fn waits_beyond_the_limit_poll_at_a_bounded_rate() {
    let store = MachineStore::start();
    let a = Side::new(&store);
    let b = Side::with(&store, Duration::ZERO, |builder| builder.waits_max(2));
    let names = || (0..50).map(|number| format!("l{number}"));
    let mut held = join_all(names().map(|name| a.client.lease(name).acquire())).await;
    let mut calls: JoinSet<_> = names().map(|name| take_turn(b.client.lease(name))).collect();
    sleep(ms(2_000)).await;
    assert_eq!(store.waiters(), 2);
    assert!(b.kit.sent(LeaseVerb::Acquire) <= 50 + 200);
    drop(held.pop());
    timeout(ms(600), calls.join_next())
        .await
        .unwrap()
        .unwrap()
        .unwrap();
    drop(held);
    assert_eq!(calls.join_all().await.len(), 49);
}

#[tokio::test(start_paused = true)]
async fn a_burst_is_bounded_and_may_outlast_the_timeout_but_delays_no_release() {
    let store = MachineStore::start();
    let a = Side::with(&store, ms(90), |builder| {
        builder.request_timeout(ms(200)).operation_timeout(ms(200))
    });
    let held = a.client.lease("l").acquire().await.unwrap();
    let calls = (0..3_000).map(|number| a.client.lease(format!("l{number}")).acquire());
    let calls: JoinSet<_> = calls.collect();
    sleep(ms(1)).await;
    assert!(store.seen(LeaseVerb::Acquire) < 2 * IN_FLIGHT_MAX);
    timeout(ms(100), held.release()).await.unwrap().unwrap();
    assert!(calls.join_all().await.iter().all(Result::is_ok));
    assert!(a.clock.elapsed() > ms(400));
}

#[tokio::test(start_paused = true)]
async fn a_burst_at_a_silent_store_fails_within_the_timeout() {
    let a = Side::new(&MachineStore::start());
    let _gates = Vec::from_iter((0..4_000).map(|_| a.kit.hold_next_answer(LeaseVerb::Acquire)));
    let calls = (0..1_000).map(|number| a.client.lease(format!("l{number}")).acquire());
    for result in timeout(ms(5_010), join_all(calls)).await.unwrap() {
        assert!(result.unwrap_err().is_unavailable());
    }
}

#[tokio::test(start_paused = true)]
async fn work_keeps_its_lease_after_the_client_is_settled_and_dropped() {
    let store = MachineStore::start();
    let client = Side::new(&store).client;
    let lease = client.lease("l").ttl(ms(1_000)).acquire().await.unwrap();
    let work = async {
        client.settle(LONG).await;
        drop(client);
        sleep(ms(5_000)).await;
        store.holder_of("l")
    };
    assert_eq!(lease.run(work).await.unwrap(), Some(lease.token()));
}

#[tokio::test(start_paused = true)]
async fn work_cannot_wait_for_the_lease_that_it_runs_under() {
    let (store, other_store) = (MachineStore::start(), MachineStore::start());
    let (client, other) = (Side::new(&store).client, Side::new(&other_store).client);
    let lease = client.lease("l").acquire().await.unwrap();
    let work = async {
        let inner = client.lease("inner").wait(LONG).acquire().await.unwrap();
        let refused = inner.run(client.lease("l").wait(LONG).acquire()).await;
        let refused = refused.unwrap().unwrap_err();
        assert!(matches!(refused, AcquireError::WaitsForItself { .. }) && !refused.is_retryable());
        let held = client.lease("l").try_acquire().await;
        assert!(matches!(held, Err(AcquireError::Held { .. })));
        take_turn(other.lease("l")).await;
        sleep(ms(1_000)).await;
    };
    // A call beside the work only waits for its turn.
    let work_and_release = async {
        lease.run(Box::pin(work)).await.unwrap();
        lease.release().await.unwrap();
    };
    let ((), next) = tokio::join!(work_and_release, take_turn(client.lease("l")));
    assert!(next > lease.token());
}

#[tokio::test(start_paused = true)]
async fn a_late_poll_does_not_end_a_wait_with_the_callers_request_id() {
    let store = MachineStore::start();
    let a = Side::new(&store);
    let b = Side::with(&store, Duration::ZERO, |builder| builder.waits_max(1));
    let held = a.client.lease("l").acquire().await.unwrap();
    let other = a.client.lease("other").acquire().await.unwrap();
    let other_wait = JoinSet::from_iter([take_turn(b.client.lease("other"))]);
    eventually("the wait connection is in use", || store.waiters() == 1).await;

    let gate = b.kit.hold_next_request(LeaseVerb::Acquire);
    let request = b.client.lease("l").request_id(RequestId::new("job-7").unwrap());
    let (lease, ()) = tokio::join!(biased; request.wait(LONG).acquire(), async {
        drop(other);
        other_wait.join_all().await;
        sleep(ms(5_000)).await;
        assert_eq!(store.waiters(), 1);
        gate.open();
        sleep(ms(1_000)).await;
        held.release().await.unwrap();
    });
    assert_eq!(store.holder_of("l"), Some(lease.unwrap().token()));
}
