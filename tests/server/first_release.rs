//! Data written by release 0.1.0 (commit `fd26923`) opens whole.
//!
//! The data directory is that of a killed node, with two snapshots and later entries in its log. The backup was taken
//! just before the kill.

use tests::{Client, Launch};

use crate::released_data::{restore_backup, unpack_directory};

const LAST_TOKEN: u64 = 126_968_461_107_355;
/// `GET`, cached in the snapshot.
const GET_SCRIPT: &str = "4e6d8fc8bb01276962cce5371fa795a7763657ae";
/// `DEL`, cached by the log.
const DEL_SCRIPT: &str = "98b2b88b1aa43ae891c8e2859ad7d9cd48c1c784";

fn scripts_run_and_tokens_rise(client: &mut Client) {
    assert_eq!(client.say("SET new me NX"), "+OK");
    let token: u64 = client
        .say("LEASE.TOKEN new me")
        .trim_start_matches(':')
        .parse()
        .unwrap();
    assert!(token > LAST_TOKEN, "{token}");
    assert_eq!(client.say(&format!("EVALSHA {GET_SCRIPT} 1 new")), "\"me\"");
    assert_eq!(client.say(&format!("EVALSHA {DEL_SCRIPT} 1 new")), ":1");
}

#[test]
fn a_data_directory_of_the_first_release_opens_whole() {
    let directory = tempfile::tempdir().unwrap();
    let node = Launch::in_directory(&unpack_directory("0.1.0", directory.path())).start();
    let mut client = node.client();
    for number in 2..=150 {
        assert_eq!(
            client.say(&format!("GET key-{number}")),
            format!("\"value-{number}\"")
        );
    }
    for (command, reply) in [
        ("DBSIZE", ":153"),
        ("LEASE.TOKEN in-snapshot alice", ":126968461107201"),
        ("SADD members a b c", ":1"),
        ("MGET scripted key-1", "[\"carol\", nil]"),
        ("SELECT 3", "+OK"),
        ("LEASE.TOKEN in-log bob", ":126968461107354"),
        ("SELECT 0", "+OK"),
    ] {
        assert_eq!(client.say(command), reply, "{command}");
    }
    let retried = client.say("LEASE.ACQUIRE lease-1 worker-1 1000 REQ r1");
    assert!(
        retried.starts_with("[\"granted\", :126968461107203, "),
        "{retried}"
    );
    assert!(client.say("LEASE.GET lease-1").ends_with("\"host-1\"]"));
    scripts_run_and_tokens_rise(&mut client);
    node.stop();
}

#[test]
fn a_backup_of_the_first_release_restores() {
    let directory = tempfile::tempdir().unwrap();
    let data = restore_backup("0.1.0", 154, directory.path());
    scripts_run_and_tokens_rise(&mut Launch::in_directory(&data).start().client());
}
