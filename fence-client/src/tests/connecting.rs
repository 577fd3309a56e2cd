//! A store that starts late, and connections that are dropped without notice.

use std::pin::pin;

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use tokio::net::TcpListener;
use tokio::time::timeout;

use super::fake_server::{FakeServer, Mode};
use super::*;

const HOUR: Duration = Duration::from_secs(3_600);
/// Less than the time after which a wait asks again by itself.
const SOON: Duration = Duration::from_secs(25);

fn patient() -> ClientBuilder {
    FenceClient::builder().operation_timeout(HOUR).default_ttl(HOUR)
}

#[tokio::test]
async fn connect_retries_until_the_store_is_up() {
    let server = FakeServer::start(None).await;
    server.set(Mode::Down);
    let mut connecting = pin!(patient().connect(&server.address));
    assert!(timeout(ms(200), &mut connecting).await.is_err());
    server.set(Mode::Up);
    assert_eq!(connecting.await.unwrap().get("l").await.unwrap(), None);
}

#[tokio::test]
async fn connect_does_not_retry_a_wrong_password_or_cluster_id() {
    let server = FakeServer::start(Some("secret")).await;
    let pinned = patient().password("secret").cluster_id("0123456789abcdef");
    for builder in [patient().password("guess"), pinned] {
        assert!(
            timeout(SOON, builder.connect(&server.address))
                .await
                .unwrap()
                .is_err()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn connect_does_not_count_the_time_in_which_the_runtime_was_blocked() {
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = silent.local_addr().unwrap().to_string();
    let mut connecting = pin!(FenceClient::connect(&address));
    assert!((&mut connecting).now_or_never().is_none());
    tokio::time::advance(HOUR).await;
    assert!(timeout(ms(4_500), &mut connecting).await.is_err());
    assert!(timeout(ms(500), connecting).await.unwrap().is_err());
}

#[tokio::test]
async fn silently_dropped_connections_are_replaced_within_the_call() {
    let server = FakeServer::start(None).await;
    let client = patient().connect(&server.address).await.unwrap();
    let wait_for = |name| client.lease(name).wait(HOUR).acquire();
    let held = join_all(["a", "b", "c"].map(wait_for)).await;
    server.drop_silently();
    let (waited, tried, forced) = tokio::join!(
        timeout(SOON, wait_for("d")),
        client.lease("e").try_acquire(),
        client.force("a", "test"),
    );
    assert!(waited.unwrap().unwrap().is_valid() && tried.unwrap().is_valid());
    assert_eq!(forced.unwrap(), Some(held[0].as_ref().unwrap().token()));
}
