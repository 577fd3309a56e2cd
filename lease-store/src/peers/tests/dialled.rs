//! What node 1 concludes from the connections that it opens to node 2.

use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::peers::callers::{Callers, Remote};
use crate::peers::transport::Source;

#[tokio::test]
async fn an_open_connection_ends_when_its_process_is_replaced() {
    ignore_stalls();
    let pair = Pair::of(member(1), member(2).with_incarnation(1)).await;
    let replace = async {
        pair.ask("connected").await.unwrap();
        pair.peers.record_incarnation(2, 1, Source::OwnLog);
        pair.ask("registered").await.unwrap();
        pair.peers.record_incarnation(2, 2, Source::OwnLog);
        pair.echo.go_on.notify_one();
    };
    let (in_flight, ()) = tokio::join!(pair.ask("wait"), replace);
    assert!(
        matches!(in_flight, Err(PeerError::Broken { .. })),
        "{in_flight:?}"
    );
    let later = pair.ask("later").await.unwrap_err();
    assert!(later.to_string().contains("a replaced process"), "{later}");
}

#[tokio::test]
async fn only_a_process_that_has_served_under_an_earlier_incarnation_is_refused() {
    ignore_stalls();
    for (incarnation, is_registered, counts) in [
        (1, true, false),
        (1, false, true),
        (2, true, true),
        (3, true, true),
    ] {
        let called = member(2).with_incarnation(incarnation);
        if is_registered {
            called.set_registered();
        }
        let pair = Pair::of(member(1), called).await;
        pair.peers.record_incarnation(2, 2, Source::OwnLog);
        let vote = pair
            .peers
            .call(2, Lane::Heartbeat, Kind::Vote, Bytes::new(), LONG);
        assert_eq!(vote.await.is_ok(), counts, "{incarnation}, {is_registered}");
    }
}

/// The relay accepts only the connection of the pings.
#[tokio::test]
async fn a_lane_that_cannot_connect_is_noticed_before_it_is_needed() {
    ignore_stalls();
    let mut pair = Pair::start().await;
    let relay = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = relay.local_addr().unwrap().to_string();
    pair.peers = TcpPeers::new(member(1), BTreeMap::from([(2, address)]));
    let relay = async {
        let (mut near, _) = relay.accept().await.unwrap();
        drop(relay);
        let mut far = TcpStream::connect(pair.address).await.unwrap();
        tokio::io::copy_bidirectional(&mut near, &mut far).await
    };
    let pings = async {
        pair.ask("ping").await.unwrap();
        while pair.peers.keep_connected(2) {
            pair.ask("ping").await.unwrap();
        }
    };
    tokio::select! {
        biased;
        noticed = Tokio::timeout(LONG, pings) => assert!(noticed.is_ok()),
        ended = relay => panic!("{ended:?}"),
    }
}

/// An old host that keeps restarting the node raises its incarnation without ever registering it.
#[test]
fn a_start_that_no_log_has_does_not_lock_the_member_out() {
    let (current, stray) = (member(2).with_incarnation(2), member(2).with_incarnation(9));
    current.set_registered();
    let [current, stray] = [current, stray].map(|identity| Remote::of(identity.process()));
    let mut callers = Callers::default();
    callers.record_incarnation(2, Source::OwnLog);
    for process in [current, stray, current] {
        callers.confirm(process);
    }
    assert!(callers.may_answer(current, Lane::Heartbeat));
    assert!(!callers.may_answer(stray, Lane::Heartbeat));
}
