//! Lists and watches on the real store, embedded and as a server.

use futures_util::future::try_join_all;

use super::real_store::Real;
use super::*;
use crate::{ConnectError, EndReason, HistoryEvent, Lease, Watch};

async fn acquire(client: &FenceClient, name: impl AsRef<[u8]>) -> Lease {
    client.lease(name).ttl(ms(600_000)).acquire().await.unwrap()
}

/// Takes `count` names that no list asks for.
async fn crowd(client: &FenceClient, prefix: &str, count: usize) {
    let names = Vec::from_iter((0..count).map(|number| format!("{prefix}:{number}")));
    let requests = names
        .chunks(60)
        .map(|names| client.leases(names).ttl(ms(600_000)));
    for held in try_join_all(requests.map(|request| request.acquire_all()))
        .await
        .unwrap()
    {
        for lease in held.into_leases() {
            lease.into_fence().unwrap();
        }
    }
}

#[tokio::test]
async fn a_page_is_short_only_at_the_end_of_the_list() {
    for real in [Real::embedded().await, Real::server().await] {
        let (client, _) = real.client().await;
        let _first = acquire(&client, "member:1").await;
        crowd(&client, "player", 12_000).await;
        let _rest = [
            acquire(&client, "member:2").await,
            acquire(&client, "member:3").await,
        ];

        let all = client.list("member:", None, Some(1_000)).await.unwrap();
        assert_eq!((all.leases.len(), all.next), (3, None));
        let first = client.list_holders("member:", None, Some(2)).await.unwrap();
        assert_eq!((first.page.leases.len(), first.shares.len()), (2, 2));
        let last = client.list("member:", first.page.next, Some(2)).await.unwrap();
        assert_eq!(
            (last.leases[0].name.to_string(), last.next),
            ("member:3".into(), None)
        );

        assert_eq!(
            client.list("player:", None, None).await.unwrap().leases.len(),
            100
        );
        let large = client.list("player:", None, Some(2_500)).await.unwrap();
        assert_eq!(large.leases.len(), 2_500);
        real.stop().await;
    }
}

async fn next(watch: &mut Watch) -> (String, HistoryEvent, Option<EndReason>) {
    let event = watch.next().await.unwrap();
    (event.fence.resource.to_string(), event.event, event.reason)
}

#[tokio::test]
async fn a_clients_watch_has_the_same_events_on_both_transports() {
    for real in [Real::embedded().await, Real::server().await] {
        let (client, _) = real.client().await;
        let (mut all, mut one) = (client.watch("member:*"), client.watch("member:1"));
        assert_eq!(
            all.next().await.unwrap_err().kind(),
            std::io::ErrorKind::NotConnected
        );
        tokio::try_join!(all.begin(), one.begin()).unwrap();

        let _others = [
            acquire(&client, "player:1").await,
            acquire(&client, "member:10").await,
        ];
        let lease = acquire(&client, "member:1").await;
        lease.release().await.unwrap();

        assert_eq!(
            next(&mut all).await,
            ("member:10".into(), HistoryEvent::Granted, None)
        );
        for watch in [&mut all, &mut one] {
            assert_eq!(watch.next().await.unwrap().fence, lease.fence());
            let ended = ("member:1".into(), HistoryEvent::Ended, Some(EndReason::Released));
            assert_eq!(next(watch).await, ended);
        }

        real.stop().await;
        all.next().await.unwrap_err();
        assert!(matches!(all.begin().await, Err(ConnectError::Unreachable { .. })));
    }
}

#[tokio::test]
async fn an_embedded_watch_reports_a_gap_and_ignores_other_databases() {
    let real = Real::embedded().await;
    let (client, _) = real.client().await;
    let elsewhere = FenceClient::builder().database(crate::Database::new(1).unwrap());
    let elsewhere = elsewhere.embedded(real.store().clone()).unwrap();
    let (mut behind, mut idle) = (client.watch("player:*"), elsewhere.watch("*"));
    tokio::try_join!(behind.begin(), idle.begin()).unwrap();
    crowd(&client, "player", 4_200).await;

    let mut events = 0;
    while behind.next().await.is_ok() {
        events += 1;
    }
    assert_eq!(events, 4_096);

    behind.begin().await.unwrap();
    let _held = [
        acquire(&client, "player:new").await,
        acquire(&elsewhere, "own").await,
    ];
    assert_eq!(next(&mut behind).await.0, "player:new");
    assert_eq!(next(&mut idle).await.0, "own");
}
