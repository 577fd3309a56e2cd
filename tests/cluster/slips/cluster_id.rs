//! The cluster id, by which clients tell clusters apart.

use lease_core::wire::Reply;
use serde_json::Value;
use tests::cluster::{NODES, Trio};
use tests::{Launch, Node, http};

use super::{grow, restore, start_joining};

fn info(node: &Node, field: &str) -> String {
    let Reply::Bulk(text) = node.client().reconnecting().call("INFO cluster") else {
        panic!("INFO did not return text");
    };
    let text = String::from_utf8_lossy(&text);
    let value = text
        .lines()
        .find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    value.unwrap_or_else(|| panic!("no {field} in {text}")).to_owned()
}

/// Returns the id, after checking that `INFO`, the admin API and the metrics agree on it.
fn cluster_id(node: &Node) -> String {
    let id = info(node, "lease_cluster_id");
    assert_eq!(format!("{:016x}", u64::from_str_radix(&id, 16).unwrap()), id);
    let status: Value = serde_json::from_str(&http::get(node.admin(), "/v1/cluster").body).unwrap();
    assert_eq!(status.get("cluster_id").unwrap(), &id);
    let series = format!("lease_cluster_info{{cluster_id=\"{id}\"}}");
    assert_eq!(http::metric(node.admin(), &series), Some(1.0));
    id
}

/// Checks every node, before and after a restart of all three.
fn expect_stable(trio: &mut Trio, id: &str, restored: &str) {
    let check = |trio: &Trio| {
        for node in NODES.map(|node| trio.node(node)) {
            assert_eq!(cluster_id(node), id);
            assert_eq!(info(node, "lease_cluster_restored"), restored);
        }
    };
    check(trio);
    NODES.into_iter().for_each(|node| trio.kill(node));
    NODES.into_iter().for_each(|node| trio.spawn(node));
    NODES.into_iter().for_each(|node| trio.wait_until_ready(node));
    check(trio);
}

#[test]
fn all_members_share_one_id_until_a_restore_replaces_it() {
    let mut original = Trio::form(NODES);
    let original_id = cluster_id(original.node(1));
    expect_stable(&mut original, &original_id, "0");
    NODES.into_iter().for_each(|node| original.kill(node));

    let mut restored = Trio::prepare();
    restore(&original.directory(1), &restored.directory(1), "0s");
    start_joining(&mut restored, &[1]);
    let restored_id = cluster_id(restored.node(1));
    assert_ne!(restored_id, original_id);
    grow(&mut restored);
    expect_stable(&mut restored, &restored_id, "1");
}

#[test]
fn a_single_node_keeps_its_id_when_it_grows() {
    let mut trio = Trio::prepare();
    let id = cluster_id(&Launch::in_directory(&trio.directory(1)).start());
    start_joining(&mut trio, &[1]);
    grow(&mut trio);
    expect_stable(&mut trio, &id, "0");
}

#[test]
fn each_in_memory_store_has_its_own_id() {
    let first = cluster_id(&Launch::in_memory().start());
    assert_ne!(cluster_id(&Launch::in_memory().start()), first);
}
