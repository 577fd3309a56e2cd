//! How a cluster forms, and which nodes may rejoin it.

use lease_core::wire::Reply;
use tests::Client;
use tests::cluster::{NODES, Trio, free_address, others};
use tests::launch::run_repeating;
use tests::sweep::sample;

#[test]
fn started_in_any_order_the_nodes_form_one_cluster_and_each_serves_every_command() {
    for order in sample(1, [[1, 2, 3], [3, 1, 2]]) {
        let trio = Trio::form(order);
        let mut clients = NODES.map(|id| trio.client(id));
        for (number, client) in clients.iter_mut().enumerate() {
            every_command_is_served(client, &format!("lease-{number}"));
        }
        // A write through one node is visible at once through the others, with the same token.
        let [first, second, third] = &mut clients;
        assert_eq!(first.say("SET job me NX PX 60000"), "+OK");
        let token = second.say("LEASE.TOKEN job me");
        assert!(token.starts_with(':'), "{token}");
        assert_eq!(third.say("LEASE.TOKEN job me"), token);
        assert_eq!(second.say("SET job other NX PX 60000"), "nil");
        third.expect_effect("DEL job", ":1");
        assert_eq!(first.say("GET job"), "nil");
    }
}

#[test]
fn a_node_that_waits_for_the_others_can_be_stopped() {
    let mut trio = Trio::prepare();
    trio.spawn(1);
    trio.node(1).stderr().wait_for_text("waiting for");
    trio.take(1).stop();
}

fn form_by_files() -> Trio {
    let (mut trio, admins) = (Trio::prepare(), NODES.map(|_| free_address()));
    for (id, admin) in NODES.into_iter().zip(admins) {
        trio.spawn_by_file(id, admin);
        trio.node(id).stderr().wait_for_text("holds no store");
    }
    let admin = format!("http://{}", admins[0]);
    run_repeating(&["cluster", "init", "--hold-off", "0s", "--admin", &admin]).expect_clean();
    for id in NODES {
        trio.wait_until_ready(id);
    }
    trio
}

#[test]
fn three_settings_files_or_the_environments_of_three_processes_make_a_cluster() {
    for trio in [form_by_files(), Trio::form_by(NODES, Trio::spawn_by_environment)] {
        assert_eq!(trio.client(1).say("SET job me NX PX 60000"), "+OK");
        assert_eq!(trio.client(3).say("GET job"), "\"me\"");
        for id in NODES {
            let ready = &trio.node(id).ready().line;
            assert!(ready.ends_with(&format!(" node={id}")), "{ready}");
        }
    }
}

fn every_command_is_served(client: &mut Client, name: &str) {
    assert_eq!(client.say("PING"), "+PONG");
    let Reply::Array(granted) = client.call(&format!("LEASE.ACQUIRE {name} me 60000 REQ r")) else {
        panic!("no answer to an acquire");
    };
    let token = match granted.as_slice() {
        [Reply::Bulk(word), Reply::Integer(token), ..] if *word == "granted" => *token,
        other => panic!("{other:?}"),
    };
    assert!(
        client
            .say(&format!("LEASE.RENEW {name} {token} 60000"))
            .contains("renewed")
    );
    let renewed = client.say(&format!("LEASE.MRENEW {name} {token}"));
    assert!(renewed.contains("renewed"), "{renewed}");
    assert_eq!(client.say(&format!("LEASE.TOKEN {name} me")), format!(":{token}"));
    for read in [
        format!("LEASE.GET {name}"),
        format!("LEASE.HISTORY {name}"),
        format!("LEASE.LIST PREFIX {name}"),
        format!("PTTL {name}"),
    ] {
        let seen = client.say(&read);
        assert!(!seen.starts_with('-') && seen != "nil", "{read}: {seen}");
    }
    assert_eq!(client.say(&format!("EXISTS {name}")), ":1");
    client.expect_effect(&format!("LEASE.FORCE {name} test"), "released");
    assert!(
        client
            .say(&format!("LEASE.RELEASE {name} {token}"))
            .contains("lost")
    );
    assert_eq!(client.say(&format!("GET {name}")), "nil");
}

#[test]
fn a_node_with_a_wrong_list_ends_alone_and_the_others_wait_for_it() {
    let mut trio = Trio::prepare();
    trio.spawn(1);
    trio.spawn(2);
    let shorter: Vec<String> = trio.members().split(',').skip(1).map(str::to_owned).collect();
    trio.spawn_with_list(3, &shorter.join(","));
    // Its list names only one of the others, which knows that it has two peers.
    let exit = trio.take(3).wait();
    exit.expect_failure(&["a different --cluster list", "give this node the same list"]);
    assert_eq!(exit.code, Some(1));
    for id in [1, 2] {
        assert_eq!(trio.node(id).stdout().text(), "", "node {id} serves");
    }
    trio.spawn(3);
    for id in NODES {
        trio.wait_until_ready(id);
    }
    assert_eq!(trio.client(3).say("SET job me NX PX 60000"), "+OK");
}

#[test]
fn while_all_lists_differ_nobody_ends_and_each_says_so_until_they_have_the_same() {
    let mut trio = Trio::prepare();
    let members = trio.members();
    let members: Vec<&str> = members.split(',').collect();
    let pair = |one: usize, other: usize| format!("{},{}", members[one], members[other]);
    let lists = [pair(0, 1), pair(1, 2), pair(0, 2)];
    for (id, list) in NODES.into_iter().zip(&lists) {
        trio.spawn_with_list(id, list);
    }
    for id in NODES {
        trio.node(id).stderr().wait_for_text("a different --cluster list");
        assert_eq!(trio.node(id).stdout().text(), "", "node {id} serves");
    }
    for id in NODES {
        trio.kill(id);
        trio.spawn(id);
    }
    for id in NODES {
        trio.wait_until_ready(id);
    }
    assert_eq!(trio.client(2).say("SET job me NX PX 60000"), "+OK");
}

#[test]
fn a_node_that_restarts_rejoins_and_one_that_was_wiped_is_refused_with_the_way_out() {
    let mut trio = Trio::form([2, 3, 1]);
    assert_eq!(trio.client(1).say("SET job me NX PX 600000"), "+OK");
    let token = trio.client(2).say("LEASE.TOKEN job me");

    // A clean stop and a kill, of the leader and of a follower.
    let leader = trio.leader();
    trio.take(leader).stop();
    trio.start(leader);
    assert_eq!(trio.client(leader).say("LEASE.TOKEN job me"), token);
    let [follower, _] = others(trio.leader());
    trio.kill(follower);
    trio.start(follower);
    assert_eq!(trio.client(follower).say("LEASE.TOKEN job me"), token);

    trio.kill(follower);
    std::fs::remove_dir_all(trio.directory(follower)).unwrap();
    let exit = trio.launch(follower).run_to_end();
    exit.expect_failure(&[
        "this node is empty, but node",
        "its data was lost and it must not vote again",
        "with an unused id",
    ]);
    assert_eq!(exit.code, Some(1));
    let [one, other] = others(follower);
    for id in [one, other] {
        assert_eq!(
            trio.client(id).say("LEASE.TOKEN job me"),
            token,
            "the cluster goes on"
        );
    }
}

#[test]
fn a_node_alone_waits_for_the_others_and_says_for_whom() {
    let mut trio = Trio::prepare();
    trio.spawn(2);
    trio.node(2).stderr().wait_for_text("waiting for the other nodes");
    assert!(trio.node(2).stderr().text().contains("missing=[1, 3]"));
    assert_eq!(trio.node(2).stdout().text(), "", "it does not serve");
}
