//! Data written by commit `e336f5e`, under state machine version 4, opens whole.
//!
//! The data directory is that of a killed node. The same keys were written under the prefix `snapshot:` before its last
//! snapshot, and under `log:` after it. The backup was taken just before the kill.

use tests::{Client, Launch};

use crate::released_data::{restore_backup, unpack_directory};

const LAST_TOKEN: u64 = 127_498_763_587_720;
/// Each prefix, with the first token that its keys drew.
const PREFIXES: [(&str, u64); 2] = [("snapshot", 127_498_763_587_585), ("log", 127_498_763_587_708)];
const HLEN_SCRIPT: &str = "da38961b580e0e5aa23e73cbb854fa0163d43c2a";

fn the_latest_version_works_and_tokens_rise(client: &mut Client) {
    assert_eq!(client.say("HSET new me 1"), ":1");
    assert_eq!(client.say("HGETALL new"), r#"["me", "1"]"#);
    assert_eq!(client.say(&format!("EVALSHA {HLEN_SCRIPT} 1 new")), ":1");
    let token: u64 = client.say("LEASE.TOKEN new me")[1..].parse().unwrap();
    assert!(token > LAST_TOKEN, "{token}");
}

#[test]
fn a_data_directory_of_the_second_release_opens_whole() {
    let directory = tempfile::tempdir().unwrap();
    let node = Launch::in_directory(&unpack_directory("e336f5e", directory.path())).start();
    let mut client = node.client();
    assert_eq!(client.say("DBSIZE"), ":21");
    for (prefix, first) in PREFIXES {
        for (command, reply) in [
            ("HGET $:hash alice", r#""2""#),
            ("LEASE.TOKEN $:hash alice", &format!(":{first}")),
            ("ZSCORE $:sorted m", r#""1.5""#),
            ("SMEMBERS $:set", r#"["x", "y"]"#),
            ("GET $:counter", r#""7""#),
            // A script stored the number 0.1, and tried `LTRIM`, which version 4 does not have.
            ("GET $:number", r#""0.10000000000000001""#),
            ("LRANGE $:list 0 -1", r#"["a", "b", "c"]"#),
            ("LEASE.TOKEN $:b pair", &format!(":{}", first + 6)),
            (
                "LEASE.GET $:shared",
                &format!(r#"["shared (2 holders)", :{}, "#, first + 7),
            ),
            ("LEASE.GET $:permits", r#"["semaphore (2 of 3 permits)", "#),
            (
                "LEASE.LOCK 1 $:shared y 1000 r3 SHARED",
                &format!(r#"["granted", :{}, "#, first + 9),
            ),
        ] {
            let said = client.say(&command.replace('$', prefix));
            assert!(said.starts_with(reply), "{prefix}, {command}: {said}");
        }
    }
    the_latest_version_works_and_tokens_rise(&mut client);
    node.stop();
}

#[test]
fn a_backup_of_the_second_release_restores() {
    let directory = tempfile::tempdir().unwrap();
    let data = restore_backup("e336f5e", 23, directory.path());
    the_latest_version_works_and_tokens_rise(&mut Launch::in_directory(&data).start().client());
}
