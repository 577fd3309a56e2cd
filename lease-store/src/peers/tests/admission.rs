//! Which processes node 2 serves as node 1.

use tokio::io::AsyncReadExt as _;
use tokio::net::TcpListener;

use super::*;
use crate::peers::Sighting;
use crate::peers::handshake::{self, Caller, Room};
use crate::peers::transport::Source;

const ANY_PORT: ([u8; 4], u16) = ([127, 0, 0, 1], 0);

fn peers_of(identity: &PeerIdentity, members: &[(u64, &str)]) -> TcpPeers {
    let peers = TcpPeers::new(identity.clone(), BTreeMap::new());
    for (node, address) in members {
        peers.introduce(*node, address);
    }
    peers
}

/// Returns the server's address. It runs until the sender is dropped.
async fn serve(identity: PeerIdentity, members: &[(u64, &str)]) -> (String, watch::Sender<()>) {
    let peers = peers_of(&identity, members);
    serve_at(ANY_PORT.into(), identity, peers).await
}

async fn serve_at(
    address: SocketAddr,
    identity: PeerIdentity,
    peers: TcpPeers,
) -> (String, watch::Sender<()>) {
    let server = TcpServer::bind(address, identity).await.unwrap();
    let address = server.local_addr().unwrap().to_string();
    let (stop, stopped) = watch::channel(());
    drop(Tokio::spawn_on(
        2,
        server.admitting(peers).run(Arc::new(Echo::default()), stopped),
    ));
    (address, stop)
}

/// Whether the Raft messages and the requests of a caller are served. Its membership has `own_address` for it.
async fn served(caller: PeerIdentity, own_address: &str, server: &str) -> (bool, bool) {
    let peers = peers_of(&caller, &[(1, own_address), (2, server)]);
    let raft = peers
        .call(2, Lane::Append, Kind::Append, Bytes::new(), LONG)
        .await;
    (raft.is_ok(), request(&peers, "who", LONG).await.is_ok())
}

#[tokio::test]
async fn only_the_process_at_the_members_address_is_served() {
    ignore_stalls();
    let original = member(1);
    let (recorded, _original) = serve(original.clone(), &[]).await;
    let (elsewhere, _elsewhere) = serve(member(3), &[]).await;
    let (server, _server) = serve(member(2), &[(1, &recorded)]).await;
    for claimed in [&recorded, &elsewhere] {
        assert_eq!(served(member(1), claimed, &server).await, (false, false));
    }
    assert_eq!(served(original, &recorded, &server).await, (true, true));
}

#[tokio::test]
async fn a_caller_that_is_not_found_may_only_replicate_and_only_if_it_has_moved() {
    ignore_stalls();
    let (recorded, _stranger) = serve(PeerIdentity::in_cluster(1, 0xD2), &[]).await;
    let (elsewhere, _elsewhere) = serve(member(3), &[]).await;
    let (server, _server) = serve(member(2), &[(1, &recorded)]).await;
    assert_eq!(served(member(1), &recorded, &server).await, (false, false));
    assert_eq!(served(member(1), &elsewhere, &server).await, (true, false));
}

/// Node 2 cannot reach the address, because the listener is gone by then.
#[tokio::test]
async fn a_caller_that_has_found_itself_is_served_only_by_a_node_that_never_reached_the_member() {
    ignore_stalls();
    let (recorded, stop) = serve(member(1), &[]).await;
    let (informed, _informed) = serve(member(2), &[(1, &recorded)]).await;
    assert_eq!(served(member(1), &recorded, &informed).await, (false, false));
    stop.send_replace(());
    stop.closed().await;

    let caller = member(1);
    let (_, stop) = serve_at(recorded.parse().unwrap(), caller.clone(), peers_of(&caller, &[])).await;
    assert_eq!(peers_of(&caller, &[(1, &recorded)]).find_original().await, None);
    stop.send_replace(());
    stop.closed().await;

    let third = member(3);
    let (third_address, _third) = serve(third.clone(), &[]).await;
    let (cut_off, _cut_off) = serve(member(2), &[(1, &recorded), (3, &third_address)]).await;
    assert_eq!(served(caller.clone(), &recorded, &cut_off).await, (true, true));
    // A node that reaches another member may lead, and must not register the caller's start.
    request(&peers_of(&third, &[(2, &cut_off)]), "who", LONG)
        .await
        .unwrap();
    assert_eq!(served(caller.clone(), &recorded, &cut_off).await, (true, false));
    assert_eq!(served(caller, &recorded, &informed).await, (false, false));
}

#[tokio::test]
async fn neither_a_copy_nor_a_check_of_one_interrupts_a_members_probe() {
    ignore_stalls();
    let pair = Pair::start().await;
    let address = pair.address.to_string();
    let probe = async |peers: &TcpPeers, words: &'static str| {
        peers
            .call(2, Lane::Formation, Kind::FormationProbe, words.into(), LONG)
            .await
    };
    pair.peers.introduce(2, &address);
    let copies = async {
        probe(&pair.peers, "connected").await.unwrap();
        probe(&peers_of(&member(1), &[(2, &address)]), "copy")
            .await
            .unwrap();
        let copy_of_server = Caller {
            from: 2,
            lane: Lane::Append,
            version: 1,
            is_reverse: false,
            address: None,
            process: member(2).process(),
        };
        assert!(!pair.peers.admits(&copy_of_server).await);
        pair.echo.go_on.notify_one();
    };
    let (answer, ()) = tokio::join!(probe(&pair.peers, "wait"), copies);
    assert_eq!(answer.unwrap(), "wait");
}

#[tokio::test]
async fn a_restarted_peer_can_be_called_as_soon_as_it_has_been_served() {
    ignore_stalls();
    // A refused handshake starts the longest pause.
    let (recorded, stop) = serve(PeerIdentity::in_cluster(1, 0xD2), &[]).await;
    let own = member(2);
    let peers = peers_of(&own, &[(1, &recorded)]);
    let (server, _server) = serve_at(ANY_PORT.into(), own, peers.clone()).await;
    let transfer = || peers.call(1, Lane::Heartbeat, Kind::TransferLeader, Bytes::new(), LONG);
    transfer().await.unwrap_err();
    stop.send_replace(());
    stop.closed().await;

    let restarted = member(1);
    let _restarted = serve_at(
        recorded.parse().unwrap(),
        restarted.clone(),
        peers_of(&restarted, &[]),
    )
    .await;
    assert_eq!(served(restarted, &recorded, &server).await, (true, true));
    transfer().await.unwrap();
}

#[tokio::test]
async fn an_unlisted_caller_may_replicate_only_if_it_has_found_itself_where_that_is_possible() {
    ignore_stalls();
    let (own, newcomer) = (member(2), member(1));
    let (server, _server) = serve(own.clone(), &[]).await;
    let (address, _newcomer) = serve(newcomer.clone(), &[]).await;
    assert_eq!(served(member(1), &address, &server).await, (true, true));

    peers_of(&own, &[(2, &server)]).find_original().await;
    peers_of(&newcomer, &[(1, &address)]).find_original().await;
    assert_eq!(served(member(1), &address, &server).await, (false, true));
    assert_eq!(served(newcomer, &address, &server).await, (true, true));
}

#[tokio::test]
async fn a_process_that_another_member_has_admitted_is_served_and_its_copy_is_not() {
    ignore_stalls();
    let original = member(1);
    let (recorded, stop) = serve(original.clone(), &[]).await;
    let witness = peers_of(&member(3), &[(1, &recorded)]);
    let call = Caller {
        from: 1,
        lane: Lane::Request,
        version: 1,
        is_reverse: false,
        address: None,
        process: original.process(),
    };
    assert!(witness.admits(&call).await);
    // Nothing answers node 2 at the address.
    stop.send_replace(());
    stop.closed().await;
    let own = member(2);
    let peers = peers_of(&own, &[(1, &recorded)]);
    let (server, _server) = serve_at(ANY_PORT.into(), own, peers.clone()).await;
    assert_eq!(served(original.clone(), &recorded, &server).await, (false, false));

    peers.adopt(1, witness.sighting(1));
    assert_eq!(served(member(1), &recorded, &server).await, (false, false));
    assert_eq!(served(original.clone(), &recorded, &server).await, (true, true));

    let outdated = Sighting {
        process: Some(member(1).process().id),
        address: None,
    };
    peers.adopt(1, outdated);
    assert_eq!(served(original, &recorded, &server).await, (true, true));
    assert_eq!(peers.sighting(1).process, witness.sighting(1).process);
}

#[tokio::test]
async fn a_running_process_that_was_replaced_at_its_address_is_not_readmitted() {
    ignore_stalls();
    let (former, current, own) = (member(1), member(1), member(2));
    let (recorded, _current) = serve(current.clone(), &[]).await;
    let peers = peers_of(&own, &[(1, &recorded)]);
    let (server, _server) = serve_at(ANY_PORT.into(), own, peers.clone()).await;
    let sighting = sighting_of(&former);
    peers.adopt(1, sighting);
    assert_eq!(served(former.clone(), &recorded, &server).await, (true, true));
    assert_eq!(served(current, &recorded, &server).await, (true, true));
    peers.adopt(1, sighting);
    assert_eq!(served(former, &recorded, &server).await, (false, false));
}

/// Starts a process of node 2 that opens reverse connections to node 1 at `server`.
async fn reversing(identity: PeerIdentity, server: &str) -> watch::Sender<()> {
    let peers = peers_of(&identity, &[(1, server)]);
    let (_, stop) = serve_at(ANY_PORT.into(), identity, peers.clone()).await;
    let probe = peers.call(1, Lane::Formation, Kind::FormationProbe, Bytes::new(), LONG);
    probe.await.unwrap();
    peers.open_reverse(1);
    stop
}

fn sighting_of(identity: &PeerIdentity) -> Sighting {
    Sighting {
        process: Some(identity.process().id),
        address: None,
    }
}

/// Node 1 finds only a stranger at the address of node 2.
#[tokio::test]
async fn reverse_connections_carry_calls_until_their_process_is_replaced() {
    ignore_stalls();
    let (own, former, current) = (member(1), member(2), member(2));
    let (recorded, _stranger) = serve(PeerIdentity::in_cluster(2, 0xD2), &[]).await;
    let peers = peers_of(&own, &[(2, &recorded)]);
    let (server, _server) = serve_at(ANY_PORT.into(), own, peers.clone()).await;
    request(&peers, "before", LONG).await.unwrap_err();

    peers.adopt(2, sighting_of(&former));
    let _former = reversing(former, &server).await;
    wait_for(&peers, "reversed", LONG).await;
    assert_eq!(request(&peers, "who", LONG).await.unwrap(), "1");
    assert!(peers.sighting(2).is_indirect());

    peers.adopt(2, sighting_of(&current));
    let current = peers_of(&current, &[(1, &server)]);
    let call = current.call(1, Lane::Request, Kind::Request, Bytes::new(), LONG);
    call.await.unwrap();
    request(&peers, "after", LONG).await.unwrap_err();
}

/// The copy claims to have moved, which is enough for its own Raft messages to be served.
#[tokio::test]
async fn the_reverse_connection_of_a_copy_is_closed() {
    ignore_stalls();
    let (recorded, _stranger) = serve(PeerIdentity::in_cluster(1, 0xD2), &[]).await;
    let (server, _server) = serve(member(2), &[(1, &recorded)]).await;
    let copy = peers_of(&member(1), &[(2, &server)]);
    let append = copy.call(2, Lane::Append, Kind::Append, Bytes::new(), LONG);
    append.await.unwrap();
    let (_, mut stream) = copy.dial_reverse(2, Lane::Heartbeat).await.unwrap();
    let read = Tokio::timeout(LONG, stream.read(&mut [0])).await;
    assert_eq!(read.unwrap().unwrap(), 0);
}

/// Node 1 keeps its connections open and silent, as they appear after its host has failed.
#[tokio::test]
async fn reverse_connections_are_replaced_if_the_peer_stays_blocked() {
    ignore_stalls();
    let listener = TcpListener::bind(SocketAddr::from(ANY_PORT)).await.unwrap();
    let own = member(2);
    let peers = peers_of(&own, &[(1, &listener.local_addr().unwrap().to_string())]);
    let _server = serve_at(ANY_PORT.into(), own, peers.clone()).await;
    let accept = async {
        let (mut streams, mut reversed) = (Vec::new(), 0);
        while reversed < 2 * Lane::ALL.len() {
            let (mut stream, _) = listener.accept().await.unwrap();
            let caller = handshake::answer(&mut stream, &member(1), None, Room::There).await;
            reversed += usize::from(caller.is_ok_and(|caller| caller.is_reverse));
            streams.push(stream);
        }
    };
    let report = async {
        loop {
            let round = Duration::from_millis(100);
            let ping = peers.call(1, Lane::Request, Kind::Request, Bytes::new(), round);
            ping.await.unwrap_err();
            peers.open_reverse(1);
        }
    };
    tokio::select! {
        biased;
        accepted = Tokio::timeout(LONG, accept) => assert!(accepted.is_ok()),
        () = report => {}
    }
}

#[tokio::test]
async fn an_unlisted_caller_is_checked_at_the_address_that_it_states() {
    ignore_stalls();
    let (own, newcomer) = (member(2), member(1).with_incarnation(1));
    let (server, _server) = serve(own.clone(), &[]).await;
    let (address, _newcomer) = serve(newcomer.clone(), &[]).await;
    peers_of(&own, &[(2, &server)]).find_original().await;
    let copy = member(1).with_incarnation(2);
    assert_eq!(served(copy, &address, &server).await, (false, true));
    assert_eq!(served(newcomer, &address, &server).await, (true, true));
}

/// Node 2 has a stale address, at which the former process answers.
#[tokio::test]
async fn a_successors_call_rules_out_the_former_process_only_on_a_starting_node() {
    ignore_stalls();
    let (former, successor, recorded, _former) = contested(1).await;
    for is_serving in [false, true] {
        let own = member(2).with_incarnation(1);
        if is_serving {
            own.set_registered();
        }
        let (server, _server) = serve(own, &[(1, &recorded)]).await;
        assert_eq!(
            served(successor.clone(), &recorded, &server).await,
            (false, false)
        );
        assert_eq!(
            served(former.clone(), &recorded, &server).await,
            (is_serving, is_serving)
        );
    }
}

/// Returns a registered process of `node` that serves, and a rival with a later incarnation under the same address.
async fn contested(node: u64) -> (PeerIdentity, PeerIdentity, String, watch::Sender<()>) {
    let [original, rival] = [1, 2].map(|incarnation| member(node).with_incarnation(incarnation));
    let (address, stop) = serve(original.clone(), &[]).await;
    for process in [&original, &rival] {
        process.set_registered();
        process.set_found_at(&address);
    }
    (original, rival, address, stop)
}

#[tokio::test]
async fn only_a_third_members_pong_dismisses_a_rival() {
    ignore_stalls();
    let (original, rival, recorded, _original) = contested(1).await;
    for (source, is_served) in [
        (Source::OwnLog, false),
        (Source::Peer, false),
        (Source::Witness, true),
    ] {
        let own = member(2).with_incarnation(1);
        let peers = peers_of(&own, &[(1, &recorded)]);
        let (server, _server) = serve_at(ANY_PORT.into(), own, peers.clone()).await;
        served(rival.clone(), &recorded, &server).await;
        peers.record_incarnation(1, 1, source);
        assert_eq!(served(rival.clone(), &recorded, &server).await, (false, false));
        let verdict = served(original.clone(), &recorded, &server).await;
        assert_eq!(verdict, (is_served, is_served), "{source:?}");
    }
}

#[tokio::test]
async fn rivals_of_a_majority_are_dismissed() {
    ignore_stalls();
    let (original, first_rival, first, _first) = contested(1).await;
    let (_, second_rival, second, _second) = contested(3).await;
    let (elsewhere, _elsewhere) = serve(member(4), &[]).await;
    let five = [(1, &*first), (3, &*second), (4, &*elsewhere), (5, &*elsewhere)];
    for (peers, are_dismissed) in [(&five[..2], true), (&five[..], false)] {
        let (server, _server) = serve(member(2).with_incarnation(1), peers).await;
        served(first_rival.clone(), &first, &server).await;
        let rival = peers_of(&second_rival, &[(2, &server), (3, &second)]);
        request(&rival, "who", LONG).await.unwrap_err();
        let verdict = served(original.clone(), &first, &server).await;
        assert_eq!(verdict, (are_dismissed, are_dismissed));
    }
}

#[tokio::test]
async fn a_replaced_process_may_only_replicate_and_only_to_a_node_whose_own_log_has_its_successor() {
    ignore_stalls();
    let (former, _, recorded, _former) = contested(1).await;
    let copy = member(1).with_incarnation(1);
    copy.set_registered();
    for (source, may_replicate) in [(Source::OwnLog, true), (Source::Witness, false)] {
        let own = member(2);
        let peers = peers_of(&own, &[(1, &recorded)]);
        let (server, _server) = serve_at(ANY_PORT.into(), own, peers.clone()).await;
        peers.record_incarnation(1, 2, source);
        // This call finds the process at the address, and its answers do not count.
        let ping = peers.call(1, Lane::Request, Kind::Request, Bytes::new(), LONG);
        ping.await.unwrap_err();

        assert_eq!(
            served(former.clone(), &recorded, &server).await,
            (may_replicate, false)
        );
        assert_eq!(served(copy.clone(), &recorded, &server).await, (false, false));
        for kind in [Kind::Append, Kind::Vote, Kind::PreVote, Kind::TransferLeader] {
            let caller = peers_of(&former, &[(2, &server)]);
            let answer = caller.call(2, Lane::Heartbeat, kind, Bytes::new(), LONG).await;
            assert_eq!(answer.is_ok(), may_replicate && kind == Kind::Append, "{kind:?}");
        }
    }
}

#[tokio::test]
async fn a_replaced_process_shows_its_log_beside_the_connection_of_its_successor() {
    ignore_stalls();
    let (former, successor, recorded, _former) = contested(1).await;
    let own = member(2);
    let peers = peers_of(&own, &[(1, &recorded)]);
    let server = TcpServer::bind(ANY_PORT.into(), own).await.unwrap();
    let address = server.local_addr().unwrap().to_string();
    let echo = Arc::new(Echo::default());
    let (_stop, stopped) = watch::channel(());
    let server = server.admitting(peers.clone());
    drop(Tokio::spawn_on(2, server.run(Arc::clone(&echo), stopped)));
    peers.record_incarnation(1, 2, Source::OwnLog);
    peers.adopt(1, sighting_of(&successor));

    let successor = peers_of(&successor, &[(2, &address)]);
    let append = |body| successor.call(2, Lane::Append, Kind::Append, Bytes::from_static(body), LONG);
    append(b"").await.unwrap();
    let (waiting, ()) = tokio::join!(append(b"wait"), async {
        // The calls of a connection are read in order, so the waiting one is now being served.
        append(b"").await.unwrap();
        // This call finds the former process at the address.
        let ping = peers.call(1, Lane::Request, Kind::Request, Bytes::new(), LONG);
        ping.await.unwrap_err();
        assert_eq!(served(former, &recorded, &address).await, (true, false));
        echo.go_on.notify_one();
    });
    waiting.unwrap();
}
