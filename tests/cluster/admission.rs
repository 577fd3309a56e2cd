//! Which process counts as a member, when each node has a DNS cache of its own.

use std::fs;
use std::path::PathBuf;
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

/// Pauses a node, and starts it at another IP address on a copy of its volume. Only `informed` resolves that address.
fn replace_host(trio: &Trio, id: u64, informed: u64) -> Node {
    trio.pause(id);
    let copy = trio.directory(id).with_extension("copy");
    let copied = Command::new("cp")
        .arg("-a")
        .args([&trio.directory(id), &copy])
        .status();
    assert!(copied.unwrap().success());
    let cache = cache(trio, informed);
    fs::write(&cache, format!("dns node-{id}.test 127.0.0.2\n{UNCHANGED}")).unwrap();
    Launch::in_directory(&copy)
        .listen(&free_address().to_string())
        .args(member_arguments(
            id,
            ([127, 0, 0, 2], trio.peer_listener(id).port()).into(),
        ))
        .args(["--cluster", &members(trio)])
        .faults(&cache, &cache)
        .start()
}

fn expect_reply(node: &Node, command: &str, expected: &str) {
    let reply = wait_until("the node answers", || {
        let reply = tests::show::show(&node.client().try_call(&tests::resp::words(command)).ok()?);
        (!reply.starts_with('-')).then_some(reply)
    });
    assert_eq!(reply, expected);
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
    wait_until("the new member leads", || {
        (trio.cluster_command(leader, &["transfer", "4"]).code == Some(0)).then_some(())
    });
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
