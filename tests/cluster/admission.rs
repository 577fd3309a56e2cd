//! Which process counts as a member, when each node has a DNS cache of its own.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::Signal;
use tests::clock::wait_until;
use tests::cluster::{NODES, Trio, free_address, member_arguments, others};
use tests::{Launch, Node};

const UNCHANGED: &str = "dns 127.0.0.1";

fn cache(trio: &Trio, id: u64) -> PathBuf {
    trio.directory(id).with_extension("dns")
}

fn by_name(trio: &Trio, id: u64) -> String {
    format!("{id}=node-{id}.test:{}", trio.peer_listener(id).port())
}

fn members(trio: &Trio) -> String {
    NODES.map(|id| by_name(trio, id)).join(",")
}

fn spawn(trio: &mut Trio, id: u64) {
    let cache = cache(trio, id);
    if !cache.exists() {
        fs::write(&cache, UNCHANGED).unwrap();
    }
    trio.spawn_as(
        id,
        trio.launch_with_list(id, &members(trio)).faults(&cache, &cache),
    );
}

/// Copies a node's volume, and runs it on 127.0.0.2 with the DNS cache in the file `cache`.
fn launch_copy(trio: &Trio, id: u64, cache: &Path) -> Launch {
    let copy = trio.directory(id).with_extension("copy");
    let copied = Command::new("cp")
        .arg("-a")
        .args([&trio.directory(id), &copy])
        .status();
    assert!(copied.unwrap().success());
    Launch::in_directory(&copy)
        .listen(&free_address().to_string())
        .args(member_arguments(
            id,
            ([127, 0, 0, 2], trio.peer_listener(id).port()).into(),
        ))
        .args(["--cluster", &members(trio)])
        .faults(cache, cache)
}

/// Pauses a node, and starts it at another IP address on a copy of its volume. Only `informed` resolves that address.
fn replace_host(trio: &Trio, id: u64, informed: u64) -> Node {
    trio.pause(id);
    let cache = cache(trio, informed);
    fs::write(&cache, format!("dns node-{id}.test 127.0.0.2\n{UNCHANGED}")).unwrap();
    launch_copy(trio, id, &cache).start()
}

fn expect_reply(node: &Node, command: &str, expected: &str) {
    assert_eq!(node.client().reconnecting().say(command), expected, "{command}");
}

#[test]
fn a_replaced_process_makes_no_quorum_with_a_member_that_has_its_address() {
    let mut trio = Trio::form_by(NODES, spawn);
    let informed = trio.leader();
    let [replaced, stale] = others(informed);
    let successor = replace_host(&trio, replaced, informed);
    // The successor's start is now the last entry in this node's log.
    expect_reply(trio.node(stale), "EXISTS job", ":0");
    trio.kill(stale);
    expect_reply(&successor, "SET job first PX 600000", "+OK");

    // Only the two processes that lack the grant run.
    trio.kill(informed);
    successor.signal(Signal::STOP);
    trio.resume(replaced);
    spawn(&mut trio, stale);
    wait_until("the node has done without a leader for several elections", || {
        let node = trio.node(stale);
        assert!(
            !node.stdout().text().contains("ready "),
            "it serves with the replaced process"
        );
        node.stderr()
            .text()
            .contains("waiting for a leader")
            .then_some(())
    });
    trio.node(stale)
        .stderr()
        .wait_for_text("a later start of the member has replaced");

    successor.signal(Signal::CONT);
    spawn(&mut trio, informed);
    trio.wait_until_ready(stale);
    expect_reply(trio.node(stale), "GET job", "\"first\"");
}

#[test]
fn a_member_that_has_served_with_a_replaced_process_stops() {
    let mut trio = Trio::form_steady_by(spawn);
    let informed = trio.leader();
    let [replaced, stale] = others(informed);
    trio.kill(stale);
    // With the longer log, the old process wins the same election as its successor.
    expect_reply(trio.node(replaced), "SET before 1", "+OK");
    let successor = replace_host(&trio, replaced, informed);
    trio.cluster_command(informed, &["transfer", &replaced.to_string()])
        .expect_clean();
    for _ in 0..10 {
        expect_reply(&successor, "SET job first PX 600000", "+OK");
    }

    trio.kill(informed);
    successor.signal(Signal::STOP);
    trio.resume(replaced);
    spawn(&mut trio, stale);
    trio.wait_until_ready(stale);
    // A commit is recorded on disk with the entries that follow it.
    for _ in 0..3 {
        expect_reply(trio.node(stale), "SET job second PX 600000", "+OK");
    }
    trio.kill(replaced);
    trio.kill(stale);

    successor.signal(Signal::CONT);
    spawn(&mut trio, informed);
    trio.wait_until_ready(informed);
    fs::copy(cache(&trio, informed), cache(&trio, stale)).unwrap();
    spawn(&mut trio, stale);
    let exit = trio.take(stale).wait();
    exit.expect_failure(&["has run twice on copies of its volume"]);
    expect_reply(trio.node(informed), "GET job", "\"first\"");
}

/// Two clones form a quorum under production's names. Some of them reach the third node while it starts.
fn expect_to_rejoin_despite(calling_clones: usize) {
    let mut trio = Trio::form_by(NODES, spawn);
    let records = |address: &str| format!("dns node-1.test {address}\ndns node-2.test {address}\n");
    // Node 3 cannot finish its start until the others resolve its name again.
    NODES.into_iter().for_each(|id| trio.kill(id));
    for id in [1, 2] {
        fs::write(cache(&trio, id), records("127.0.0.1")).unwrap();
        spawn(&mut trio, id);
    }
    [1, 2].into_iter().for_each(|id| trio.wait_until_ready(id));
    let leader = trio.leader();
    expect_reply(trio.node(leader), "SET job production", "+OK");

    let cloned = [leader, 3 - leader];
    let caches = cloned.map(|id| cache(&trio, id).with_extension("staging"));
    let launch = |(id, cache): (u64, &PathBuf)| {
        fs::write(cache, records("127.0.0.2")).unwrap();
        launch_copy(&trio, id, cache).spawn()
    };
    let mut clones: Vec<Node> = cloned.into_iter().zip(&caches).map(launch).collect();
    clones.iter_mut().for_each(Node::wait_until_ready);
    for cache in caches.iter().take(calling_clones) {
        fs::write(cache, records("127.0.0.2") + UNCHANGED).unwrap();
    }
    spawn(&mut trio, 3);
    wait_until("the clones have called", || {
        let refused = trio.node(3).stderr().text().matches("refusing a caller").count();
        (refused >= calling_clones).then_some(())
    });

    for id in [1, 2] {
        fs::write(cache(&trio, id), UNCHANGED).unwrap();
    }
    trio.wait_until_ready(3);
    expect_reply(trio.node(3), "GET job", "\"production\"");
    trio.kill(3 - leader);
    trio.wait_for_write(3);
}

#[test]
fn a_starting_member_rejoins_although_a_clone_of_the_leader_calls_it() {
    expect_to_rejoin_despite(1);
}

#[test]
fn a_starting_member_rejoins_although_clones_of_both_other_members_call_it() {
    expect_to_rejoin_despite(2);
}

/// Node 4 cannot resolve its own name. It is added and made the leader while the returned node is down.
fn add_leader_during_absence(trio: &mut Trio) -> u64 {
    let leader = trio.leader();
    let [absent, _] = others(leader);
    trio.take(absent).stop();
    let known = NODES.map(|id| format!("dns node-{id}.test 127.0.0.1"));
    fs::write(cache(trio, 4), known.join("\n")).unwrap();
    trio.prepare_joining(4);
    spawn(trio, 4);
    trio.cluster_command(leader, &["add", &by_name(trio, 4)])
        .expect_clean();
    trio.wait_until_ready(4);
    trio.cluster_command(leader, &["transfer", "4"]).expect_clean();
    absent
}

#[test]
fn a_returning_member_follows_a_new_leader_that_cannot_call_itself() {
    let mut trio = Trio::form_by(NODES, spawn);
    let absent = add_leader_during_absence(&mut trio);
    spawn(&mut trio, absent);
    trio.wait_until_ready(absent);
    trio.wait_for_write(absent);
}

#[test]
fn it_does_so_although_no_member_that_it_knows_is_running() {
    let mut trio = Trio::form_by(NODES, spawn);
    let absent = add_leader_during_absence(&mut trio);
    let [removed, failed] = others(absent);
    trio.cluster_command(4, &["remove", &removed.to_string()])
        .expect_clean();
    trio.kill(removed);
    trio.kill(failed);
    spawn(&mut trio, absent);
    trio.wait_until_ready(absent);
    trio.wait_for_write(absent);
}
