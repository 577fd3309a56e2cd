//! Several names, shared leases, semaphores and elections on the real store, embedded and as a server.

use tokio::task::JoinSet;

use super::real_store::Real;
use super::*;
use crate::{AcquireError, Leaders, Lease};

const LONG: Duration = Duration::from_secs(60);

fn is_held<T>(acquired: &Result<T, AcquireError>) -> bool {
    matches!(acquired, Err(AcquireError::Held { .. }))
}

async fn opposite_orders_do_not_deadlock(real: &Real) {
    let trades = async |names: [&str; 2]| {
        let (client, _) = real.client().await;
        let mut fences = Vec::new();
        for _ in 0..20 {
            let leases = client.leases(names).wait(LONG).acquire_all().await.unwrap();
            fences.push(["a", "b"].map(|name| leases.fence(name).unwrap().token));
            assert_eq!(leases.fence("c"), None);
            leases.release().await.unwrap();
        }
        fences
    };
    let (mut fences, others) = tokio::join!(trades(["a", "b"]), trades(["b", "a"]));
    fences.extend(others);
    fences.sort();
    assert!(fences.is_sorted_by(|[a, b], [later_a, later_b]| a.max(b) < later_a.min(later_b)));
}

async fn the_loss_of_one_name_stops_the_work(real: &Real) {
    let (client, kit) = real.client().await;
    kit.lose_next_answer(LeaseVerb::Acquire);
    let leases = client
        .leases(["a", "b"])
        .ttl(STALL_PROOF_TTL)
        .acquire_all()
        .await
        .unwrap();
    assert_eq!(
        (kit.sent(LeaseVerb::Acquire), real.store().stats().leases),
        (2, 2)
    );
    client.force("b", "test").await.unwrap();
    let lost = leases.run(std::future::pending::<()>()).await.unwrap_err();
    assert_eq!(Some(lost.fence), leases.fence("b"));
    assert!(leases.check().is_err() && leases.remaining().is_zero());
    drop(leases);
    client.settle(LONG).await;
    assert_eq!(real.store().stats().leases, 0);
}

async fn a_retry_that_finds_a_name_lost_gives_up_the_rest(real: &Real) {
    let (client, _) = real.client().await;
    let request = client.leases(["a", "b"]).ttl(LONG * 10);
    let request = request.request_id(crate::RequestId::new("trade").unwrap());
    for lease in request.clone().acquire_all().await.unwrap().into_leases() {
        lease.into_fence().unwrap();
    }
    client.force("a", "test").await.unwrap();
    assert!(matches!(
        request.acquire_all().await,
        Err(AcquireError::Ended { .. })
    ));
    eventually("all leases end", || real.store().stats().leases == 0).await;
}

async fn an_abandoned_request_leaves_nothing(real: &Real) {
    let (client, kit) = real.client().await;
    let _gate = kit.hold_next_answer(LeaseVerb::Acquire);
    tokio::select! {
        _ = client.leases(["a", "b"]).ttl(LONG * 10).acquire_all() => {}
        () = eventually("both names are held", || real.store().stats().leases == 2) => {}
    }
    eventually("all leases end", || real.store().stats().leases == 0).await;
}

async fn co_holders_have_one_fence_and_their_own_leases(real: &Real) {
    let (client, kit) = real.client().await;
    let read = || client.lease("season").shared().ttl(STALL_PROOF_TTL).acquire();
    let (first, second) = (read().await.unwrap(), read().await.unwrap());
    assert_eq!(first.fence(), second.fence());
    assert_eq!(second.reenter().unwrap().fence(), first.fence());
    assert!(first.token() < first.holder_token() && first.holder_token() < second.holder_token());
    let mut writer = JoinSet::new();
    writer.spawn(client.lease("season").wait(LONG).acquire());
    eventually("a caller waits", || real.store().stats().waiters == 1).await;
    assert!(is_held(&read().await));

    first.release().await.unwrap();
    eventually("two renewals are sent", || kit.sent(LeaseVerb::RenewMany) >= 2).await;
    assert!(second.is_valid() && writer.try_join_next().is_none());
    let last = second.holder_token();
    drop(second);
    let writer: Lease = writer.join_all().await.remove(0).unwrap();
    assert!(writer.token() > last);
    writer.release().await.unwrap();
}

async fn a_semaphore_counts_permits(real: &Real) {
    let (client, _) = real.client().await;
    let take = |limit, permits| client.lease("gateway").semaphore(limit, permits).acquire();
    let three = take(5, 3).await.unwrap();
    assert!(is_held(&take(5, 3).await));
    let two = take(5, 2).await.unwrap();
    let refused = lease_core::error_chain(&take(6, 1).await.unwrap_err());
    assert!(refused.contains("held as a semaphore with limit 5"), "{refused}");
    assert!(matches!(take(5, 6).await, Err(AcquireError::Invalid { .. })));
    three.release().await.unwrap();
    take(5, 3).await.unwrap().release().await.unwrap();
    two.release().await.unwrap();
}

async fn next_leader(leaders: &mut Leaders) -> Option<String> {
    let leader = tokio::time::timeout(LONG, leaders.next()).await.unwrap().unwrap();
    leader.map(|leader| leader.metadata.unwrap().to_string())
}

async fn candidates_lead_in_turn(real: &Real) {
    let (client, _) = real.client().await;
    let election = client.election("leader*");
    let mut leaders = election.observe().unwrap();
    assert_eq!(next_leader(&mut leaders).await, None);
    let (seen, first) = tokio::join!(next_leader(&mut leaders), election.campaign("one"));
    assert_eq!(seen.as_deref(), Some("one"));
    let (first, mut second) = (first.unwrap(), JoinSet::new());
    second.spawn(async move { election.campaign("two").await });
    eventually("a caller waits", || real.store().stats().waiters == 1).await;

    let term = first.lease().token();
    let (seen, resigned) = tokio::join!(next_leader(&mut leaders), first.resign());
    assert_eq!((seen.as_deref(), resigned.is_ok()), (Some("two"), true));
    let second = second.join_all().await.remove(0).unwrap();
    assert!(second.lease().token() > term);
    drop(second);
    assert_eq!(next_leader(&mut leaders).await, None);
}

async fn suite(real: Real) {
    opposite_orders_do_not_deadlock(&real).await;
    the_loss_of_one_name_stops_the_work(&real).await;
    a_retry_that_finds_a_name_lost_gives_up_the_rest(&real).await;
    an_abandoned_request_leaves_nothing(&real).await;
    co_holders_have_one_fence_and_their_own_leases(&real).await;
    a_semaphore_counts_permits(&real).await;
    candidates_lead_in_turn(&real).await;
    let stats = real.store().stats();
    assert_eq!((stats.leases, stats.waiters), (0, 0));
    real.stop().await;
}

#[tokio::test(start_paused = true)]
async fn locks_work_on_the_embedded_store() {
    Box::pin(suite(Real::embedded().await)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn locks_work_on_a_server() {
    Box::pin(suite(Real::server().await)).await;
}
