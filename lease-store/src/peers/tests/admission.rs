//! Which processes node 2 serves as node 1.

use super::*;

/// Returns the server's address. It runs until the sender is dropped.
async fn serve(identity: PeerIdentity, members: &[(u64, &str)]) -> (String, watch::Sender<()>) {
    let peers = TcpPeers::new(identity.clone(), BTreeMap::new());
    for (node, address) in members {
        peers.introduce(*node, address);
    }
    let server = TcpServer::bind(([127, 0, 0, 1], 0).into(), identity)
        .await
        .unwrap();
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
    let peers = TcpPeers::new(caller, BTreeMap::new());
    peers.introduce(1, own_address);
    peers.introduce(2, server);
    let raft = peers
        .call(2, Lane::Append, Kind::Append, Bytes::new(), LONG)
        .await;
    (raft.is_ok(), request(&peers, "who", LONG).await.is_ok())
}

#[tokio::test]
async fn only_the_process_at_the_members_address_is_served() {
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
    let (recorded, _stranger) = serve(PeerIdentity::in_cluster(1, 0xD2), &[]).await;
    let (elsewhere, _elsewhere) = serve(member(3), &[]).await;
    let (server, _server) = serve(member(2), &[(1, &recorded)]).await;
    assert_eq!(served(member(1), &recorded, &server).await, (false, false));
    assert_eq!(served(member(1), &elsewhere, &server).await, (true, false));
}
