//! Adds and removes members with the command line while the cluster serves.

use std::time::Duration;

use fence_client::{FenceClient, Lease};
use lease_core::wire::Reply;
use serde_json::Value;
use tests::clock::wait_until;
use tests::cluster::{NODES, Trio};
use tests::http::Request;
use tests::sweep::sample;
use tests::{Client, Exit, Launch, http, run_command, run_repeating};
use tokio::task::JoinSet;

use crate::client::{patient_client, runtime};
use crate::disks::Disks;

const LEASES: usize = 1_000;
/// Long enough for several renewals, even on a busy host.
const TTL: Duration = Duration::from_secs(15);

/// Returns the JSON output of a successful change.
#[track_caller]
fn done(exit: &Exit) -> Value {
    exit.expect_clean();
    serde_json::from_str(&exit.stdout).unwrap_or_else(|error| panic!("{error}: {exit:#?}"))
}

/// The ids of the members that vote.
fn voters(cluster: &Value) -> Vec<u64> {
    let members = cluster["members"].as_array().unwrap().iter();
    let voters = members.filter(|member| member["role"] == "voter");
    voters.map(|member| member["node"].as_u64().unwrap()).collect()
}

fn token(client: &mut Client, name: &str) -> u64 {
    match client.call(&format!("LEASE.GET {name}")) {
        Reply::Array(fields) => match fields.get(1) {
            Some(Reply::Integer(token)) => u64::try_from(*token).unwrap(),
            other => panic!("{other:?}"),
        },
        other => panic!("{name} is not held: {other:?}"),
    }
}

#[test]
fn c18_all_members_are_replaced_one_by_one_while_a_thousand_leases_are_renewed() {
    let runtime = runtime();
    let mut trio = Trio::form(NODES);
    // Choose their addresses now, so that the client knows all of them.
    let later = [4, 5, 6];
    for id in later {
        trio.spawn_joining(id);
    }
    let endpoints: Vec<String> = trio.addresses().iter().map(ToString::to_string).collect();
    let client = patient_client(&runtime, &endpoints.join(","));
    let leases = runtime.block_on(acquire_all(&client));

    for (old, new) in NODES.into_iter().zip(later) {
        // Any node accepts the request, even a follower or a new member.
        let asked = new - 1;
        let added = trio.cluster_command(asked, &["add", &trio.named(new), "--wait", "25s", "--json"]);
        assert!(voters(&done(&added)).contains(&new), "{added:#?}");
        trio.wait_until_ready(new);
        let removed = trio.cluster_command(new, &["remove", &old.to_string(), "--json"]);
        assert!(!voters(&done(&removed)).contains(&old), "{removed:#?}");
        assert!(removed.stderr.contains("stop its process"), "{removed:#?}");
        trio.kill(old);
        assert!(
            leases.iter().all(Lease::is_valid),
            "a lease was lost with node {old}"
        );
    }

    let status = trio.cluster_command(4, &["status", "--json"]);
    assert_eq!(voters(&done(&status)), later);
    let mut watcher = trio.client(5);
    let mut highest = 0;
    for (number, lease) in sample(50, leases.iter().enumerate()) {
        assert_eq!(token(&mut watcher, &format!("job-{number}")), lease.token().get());
    }
    for lease in &leases {
        assert!(lease.is_valid(), "lost: {:?}", lease.renewal_failure());
        highest = highest.max(lease.token().get());
    }
    let next = runtime
        .block_on(client.lease("after").ttl(TTL).acquire())
        .unwrap();
    assert!(next.token().get() > highest);
    // A removed node's id cannot be reused, whatever its directory contains.
    let again = trio.cluster_command(6, &["add", "2=127.0.0.1:1"]);
    again.expect_failure(&["node id 2 was used before", "--node-id 7"]);
}

async fn acquire_all(client: &FenceClient) -> Vec<Lease> {
    let mut asked = JoinSet::new();
    for number in 0..LEASES {
        let request = client.lease(format!("job-{number}")).ttl(TTL);
        asked.spawn(async move { (number, request.acquire().await.unwrap()) });
    }
    let mut leases = asked.join_all().await;
    leases.sort_by_key(|(number, _)| *number);
    leases.into_iter().map(|(_, lease)| lease).collect()
}

#[test]
fn what_would_stop_the_cluster_is_refused_and_says_what_to_do() {
    let mut trio = Trio::form_steady();
    let leader = trio.leader();
    let [silent, other] = tests::cluster::others(leader);
    let unknown = trio.cluster_command(other, &["remove", "9"]);
    unknown.expect_failure(&["node 9 is not a member", "[1, 2, 3]"]);
    trio.kill(silent);
    wait_until("the leader notices the silence", || {
        let cluster = http::get(trio.node(leader).admin(), "/v1/cluster").body;
        let cluster: Value = serde_json::from_str(&cluster).unwrap();
        let mut members = cluster["members"].as_array().unwrap().iter();
        let silence = members.find(|member| member["node"] == silent)?["heard_ms_ago"].as_u64();
        (silence? > 2_500).then_some(())
    });
    let stuck = trio.cluster_command_once(leader, &["remove", &other.to_string()]);
    stuck.expect_failure(&["would lose the quorum", &format!("[{silent}]")]);
    // The silent node can be removed, along with its waiters and its id.
    let gone = trio.cluster_command(other, &["remove", &silent.to_string(), "--json"]);
    assert_eq!(voters(&done(&gone)).len(), 2);
    let to = trio.cluster_command(leader, &["transfer", &other.to_string(), "--json"]);
    assert_eq!(done(&to)["leader"], other);
    assert_eq!(trio.client(leader).say("SET job me NX PX 60000"), "+OK");
    let nobody = run_command(["cluster", "status", "--admin", "http://127.0.0.1:1"]);
    nobody.expect_failure(&["no node answers at 127.0.0.1:1", "--admin"]);
}

/// A regression test from nemesis seed 2: the first reply was lost, and every retry was refused.
#[test]
fn a_removal_that_is_asked_for_again_finds_itself_done() {
    let trio = Trio::form(NODES);
    let leader = trio.leader();
    let [gone, other] = tests::cluster::others(leader);
    for asked in [leader, leader, other] {
        let removed = trio.cluster_command(asked, &["remove", &gone.to_string(), "--json"]);
        assert!(!voters(&done(&removed)).contains(&gone), "{removed:#?}");
    }
    trio.cluster_command(other, &["transfer", &gone.to_string()])
        .expect_failure(&["is not a member"]);
}

#[test]
fn a_change_that_is_not_committed_is_not_said_to_be_done() {
    let disks = Disks::new();
    let trio = disks.form();
    let leader = trio.leader();
    let followers = tests::cluster::others(leader);
    followers.into_iter().for_each(|id| disks.hang(id));
    let add = Request::new("POST", "/v1/cluster/add").json(r#"{"node": 4, "address": "127.0.0.1:1"}"#);
    let ask = || add.send(trio.node(leader).admin()).unwrap();
    let answer = ask();
    assert!(answer.body.contains("may still commit"), "{answer:?}");
    followers.into_iter().for_each(|id| disks.go_on(id));
    wait_until("it is done", || (ask().status == 200).then_some(()));
}

#[test]
fn a_node_that_was_alone_is_joined_by_others_and_keeps_its_leases() {
    let directory = tempfile::tempdir().unwrap();
    let alone = Launch::in_directory(&directory.path().join("1"));
    let node = alone.clone().start();
    assert_eq!(node.client().say("SET job me NX PX 600000"), "+OK");
    let token = node.client().say("LEASE.TOKEN job me");
    let add = |admin: std::net::SocketAddr, named: &str| {
        let admin = format!("http://{admin}");
        run_repeating(&["cluster", "add", named, "--wait", "25s", "--admin", &admin])
    };
    add(node.admin(), "2=127.0.0.1:7").expect_failure(&["does not listen for peers", "--peer-listen"]);
    node.stop();

    let [first, second] = [(); 2].map(|()| tests::cluster::free_address().to_string());
    let node = alone.clone().args(["--peer-listen", &first]).start();
    let mut joining = Launch::in_directory(&directory.path().join("2"))
        .args(["--node-id", "2", "--join", "--peer-listen", &second])
        .spawn();
    add(node.admin(), &format!("2={second}")).expect_clean();
    joining.wait_until_ready();
    assert_eq!(joining.client().say("LEASE.TOKEN job me"), token);
    assert_eq!(joining.client().say("SET other me NX PX 60000"), "+OK");
    node.stop();
    // It must refuse to start as a single node.
    alone
        .run_to_end()
        .expect_failure(&["belongs to a cluster", "--peer-listen"]);
}
