//! The example under a pause, a partition and a deploy. [`Resource::write`] panics if an update is lost.

use std::collections::BTreeSet;
use std::future::pending;

use fence_client::testing::{TestKit, TestStore};
use fence_client::{FenceClient, ShortDurations as _};
use tokio::time::{advance, sleep};

use crate::resource::Resource;
use crate::scheduled::{run_or_skip, run_until_done};
use crate::shards::SHARDS;
use crate::{PLAYERS, instance, mail};

const MAIL: &str = "job:mail:season-34";

async fn holds(client: &FenceClient, name: &str) -> bool {
    let lease = client.get(name).await.unwrap();
    lease.is_some_and(|lease| lease.owner == *client.owner())
}

async fn shards_of(client: &FenceClient) -> usize {
    let leases = client.list("shard:", None, None).await.unwrap().leases;
    leases
        .iter()
        .filter(|lease| lease.owner == *client.owner())
        .count()
}

/// The leader and the shards are all counting.
async fn expect_progress(resource: &Resource) {
    let before = resource.values();
    sleep(1.secs()).await;
    let after = resource.values().into_iter();
    let advanced = BTreeSet::from_iter(after.filter(|(name, value)| *value > before[name]));
    assert_eq!(advanced.len(), 1 + SHARDS, "{advanced:?}");
}

/// A leads, and has mailed some of the players when `fault` strikes. B takes over, and A returns after `repair`.
async fn survive(fault: fn(&TestKit), repair: fn(&TestKit)) {
    let (store, resource) = (TestStore::start().await, Resource::default());
    let ((a, kit), b) = (store.client_with_kit(), store.client());
    let second = async {
        sleep(100.millis()).await;
        instance(&b, &resource, pending::<()>()).await
    };
    let story = async {
        sleep(800.millis()).await;
        assert!(holds(&a, "leader").await && holds(&a, MAIL).await);
        assert_eq!((shards_of(&a).await, shards_of(&b).await), (2, 2));
        assert!((1..PLAYERS).contains(&resource.values()[MAIL]));

        fault(&kit);
        sleep(25.secs()).await;
        assert!(holds(&b, "leader").await);
        assert_eq!(shards_of(&b).await, SHARDS);
        assert_eq!(resource.values()[MAIL], PLAYERS);
        expect_progress(&resource).await;

        repair(&kit);
        sleep(15.secs()).await;
        assert!(holds(&b, "leader").await);
        assert_eq!((shards_of(&a).await, shards_of(&b).await), (2, 2));
        expect_progress(&resource).await;
    };
    tokio::select! {
        ended = Box::pin(instance(&a, &resource, pending::<()>())) => panic!("A has ended: {ended:?}"),
        ended = Box::pin(second) => panic!("B has ended: {ended:?}"),
        () = Box::pin(story) => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_paused_instance_is_replaced_and_rejoins() {
    survive(TestKit::pause, TestKit::resume).await;
}

#[tokio::test(start_paused = true)]
async fn a_partitioned_instance_is_replaced_and_rejoins() {
    survive(TestKit::cut, TestKit::heal).await;
}

#[tokio::test(start_paused = true)]
async fn a_deploy_hands_everything_over_at_once() {
    let (store, resource) = (TestStore::start().await, Resource::default());
    let (a, b) = (store.client(), store.client());
    let deploy = async {
        instance(&a, &resource, sleep(800.millis())).await.unwrap();
        assert!((1..PLAYERS).contains(&resource.values()[MAIL]));
        sleep(100.millis()).await;
        assert!(holds(&b, "leader").await && holds(&b, MAIL).await);
        assert_eq!(shards_of(&b).await, SHARDS);
        sleep(2.secs()).await;
        assert_eq!(resource.values()[MAIL], PLAYERS);
        expect_progress(&resource).await;
    };
    let second = async {
        sleep(100.millis()).await;
        instance(&b, &resource, pending::<()>()).await
    };
    tokio::select! {
        ended = Box::pin(second) => panic!("B has ended: {ended:?}"),
        () = Box::pin(deploy) => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_paused_leader_is_refused_once_its_successor_has_read() {
    let (store, resource) = (TestStore::start().await, Resource::default());
    let (a, kit) = store.client_with_kit();
    let paused = a.lease("leader").acquire().await.unwrap();
    let ticks = resource.read(&paused.fence()).unwrap();

    kit.pause();
    advance(11.secs()).await;
    let successor = store.client().lease("leader").acquire().await.unwrap();
    resource.read(&successor.fence()).unwrap();

    assert!(paused.is_valid());
    assert!(resource.write(&paused.fence(), ticks + 1).is_err());
}

#[tokio::test(start_paused = true)]
async fn a_skipping_instance_does_not_repeat_a_stopped_run() {
    let (store, resource) = (TestStore::start().await, Resource::default());
    let (a, b) = (store.client(), store.client());
    let run = |client| run_or_skip(client, MAIL, async |fence| mail(&resource, fence).await);
    tokio::time::timeout(810.millis(), run(&a)).await.unwrap_err();
    a.settle(5.secs()).await;

    run(&b).await.unwrap();
    assert_eq!(resource.values()[MAIL], 40);
}

#[tokio::test(start_paused = true)]
async fn a_failed_run_is_repeated_and_only_a_success_keeps_the_name() {
    let (client, runs) = (TestStore::start().await.client(), std::cell::Cell::new(0));
    let job = |_| async {
        runs.set(runs.get() + 1);
        (runs.get() == 3)
            .then_some(())
            .ok_or("the mail server is down".into())
    };
    run_until_done(&client, MAIL, job).await.unwrap();
    assert_eq!(runs.get(), 3);

    let mut late = Box::pin(run_until_done(&client, MAIL, job));
    tokio::time::timeout(1.secs(), &mut late).await.unwrap_err();
    advance(599.secs()).await;
    late.await.unwrap();
    assert_eq!(runs.get(), 3);
}

#[tokio::test(start_paused = true)]
async fn the_page_shows_this_code() {
    let example = concat!(
        include_str!("main.rs"),
        include_str!("leader.rs"),
        include_str!("resource.rs"),
        include_str!("scheduled.rs"),
        include_str!("shards.rs"),
        include_str!("tests.rs"),
    );
    let page = include_str!("../../docs/leases/other-jobs.md");
    for block in page.split("```rust\n").skip(1) {
        let (code, _) = block.split_once("```").unwrap();
        assert!(example.contains(code), "{code}");
    }
}
