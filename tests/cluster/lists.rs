//! Lists on three nodes, each of which accepts only its own cursors.

use std::collections::BTreeSet;

use fence_client::testing::TestKit;
use fence_client::{FenceClient, RequestError};
use lease_core::wire::{LeaseVerb, Reply};
use tests::clock::SOON;
use tests::cluster::{Trio, others};

use crate::client::runtime;

const FOREIGN: &str = "the cursor is not from this node";

fn endpoints(trio: &Trio, ids: impl IntoIterator<Item = u64>) -> String {
    Vec::from_iter(ids.into_iter().map(|id| trio.resp(id).to_string())).join(",")
}

fn set(trio: &Trio, names: impl Iterator<Item = String>) {
    let mut client = trio.client(trio.leader());
    for names in Vec::from_iter(names).chunks(500) {
        assert_eq!(client.say(&format!("MSET {} v", names.join(" v "))), "+OK");
    }
}

#[test]
fn a_node_refuses_the_cursor_of_another_node() {
    let trio = Trio::form_steady();
    set(&trio, (0..3).map(|number| format!("member:{number}")));
    let [first, second] = others(trio.leader());
    let Reply::Array(page) = trio.client(first).call("LEASE.LIST COUNT 1") else {
        panic!("a page");
    };
    let Some(Reply::Bulk(cursor)) = page.first() else {
        panic!("a cursor");
    };
    let next = format!("LEASE.LIST CURSOR {}", cursor.escape_ascii());
    assert!(trio.client(first).say(&next).contains("member:2"));
    assert!(trio.client(second).say(&next).contains(FOREIGN));
}

/// A new client starts at the first address, and soon moves to the leader.
#[test]
fn a_listing_stays_on_its_node_and_fails_after_its_restart() {
    let (mut trio, runtime) = (Trio::form_steady(), runtime());
    set(&trio, (0..200).map(|number| format!("member:{number}")));
    let [follower, _] = others(trio.leader());
    let servers = endpoints(&trio, [follower].into_iter().chain(others(follower)));
    let builder = || {
        FenceClient::builder()
            .operation_timeout(SOON)
            .request_timeout(SOON)
    };
    for _ in 0..5 {
        runtime.block_on(async {
            let client = builder().connect_lazily(&servers).unwrap();
            let (mut cursor, mut names) = (None, BTreeSet::new());
            for _ in 0..200 {
                let page = client.list("member:", cursor, Some(1)).await.unwrap();
                names.extend(page.leases.into_iter().map(|lease| lease.name));
                cursor = page.next;
                client.list("another:", None, None).await.unwrap();
            }
            assert_eq!(names.len(), 200);
        });
    }

    let alone = runtime.block_on(builder().connect(&endpoints(&trio, [follower])));
    let cursor = runtime.block_on(alone.as_ref().unwrap().list("", None, Some(1)));
    trio.kill(follower);
    trio.start(follower);
    let refused = runtime.block_on(alone.unwrap().list("", cursor.unwrap().next, None));
    assert!(
        matches!(&refused, Err(RequestError::Refused { reply }) if reply.to_string().contains(FOREIGN)),
        "{refused:?}"
    );
}

#[test]
fn a_first_page_starts_again_if_its_node_dies() {
    let (mut trio, runtime, kit) = (Trio::form([1, 2, 3]), runtime(), TestKit::new());
    let players = (0..12_000).map(|number| format!("player:{number}"));
    let names = ["member:1".to_owned()].into_iter().chain(players);
    set(&trio, names.chain(["member:2".to_owned()]));
    let first = trio.leader();
    let servers = endpoints(&trio, [first].into_iter().chain(others(first)));
    let builder = FenceClient::builder()
        .operation_timeout(SOON)
        .request_timeout(SOON);
    let client = runtime
        .block_on(builder.test_kit(&kit).connect(&servers))
        .unwrap();

    let first_reply = kit.hold_next_answer(LeaseVerb::List);
    let listed = runtime.spawn(async move { client.list("member:", None, None).await });
    runtime.block_on(first_reply.reached());
    trio.kill(first);
    kit.lose_next_answer(LeaseVerb::List);
    first_reply.open();

    let page = runtime.block_on(listed).unwrap().unwrap();
    let names = Vec::from_iter(page.leases.iter().map(|lease| lease.name.to_string()));
    assert_eq!(
        (names, page.next),
        (vec!["member:1".into(), "member:2".into()], None)
    );
}
