//! Data written by releases 0.2.0 (`564680c`), 0.3.0 (`6750c7f8`), 0.4.0 (`17620861`), 0.5.0 (`71ea69cd`),
//! 0.6.0 (`5ef9e05f`), 0.7.0 (`234d8572`), 0.8.0 (`5a9de869`), 0.9.0 (`b67d7022`) and 0.10.0 opens whole.
//!
//! `tests/data/generate` wrote the same keys under the prefix `snapshot:` before the node's snapshot, and under
//! `log:` after it. It then took the backup and killed the node.

use tests::{Client, Launch};

use crate::released_data::{restore_backup, unpack_directory};

struct Release {
    version: &'static str,
    /// Each prefix, with the token of its first `LEASE.LOCK`.
    prefixes: [(&'static str, u64); 2],
    last_token: u64,
    cluster_id: Option<&'static str>,
    /// What a script formatted. Before state machine version 6, it would have rounded 15 digits.
    formatted: u64,
}

const RELEASES: [Release; 9] = [
    Release {
        version: "0.2.0",
        prefixes: [("snapshot", 128_428_640_301_065), ("log", 128_428_640_301_119)],
        last_token: 128_428_640_301_127,
        cluster_id: None,
        formatted: 7,
    },
    Release {
        version: "0.3.0",
        prefixes: [("snapshot", 128_827_598_929_929), ("log", 128_827_598_929_981)],
        last_token: 128_827_598_929_989,
        cluster_id: Some("e42114a0d7714a0f"),
        formatted: 7,
    },
    Release {
        version: "0.4.0",
        prefixes: [("snapshot", 129_173_277_085_705), ("log", 129_173_277_085_757)],
        last_token: 129_173_277_085_765,
        cluster_id: Some("81a6cde2b3083123"),
        formatted: 7,
    },
    Release {
        version: "0.5.0",
        prefixes: [("snapshot", 129_597_507_575_817), ("log", 129_597_507_575_866)],
        last_token: 129_597_507_575_874,
        cluster_id: Some("b9e6ec997be07be6"),
        formatted: 7,
    },
    Release {
        version: "0.6.0",
        prefixes: [("snapshot", 130_025_937_338_377), ("log", 130_025_937_338_423)],
        last_token: 130_025_937_338_431,
        cluster_id: Some("8f6d0ec049c24f69"),
        formatted: 7,
    },
    Release {
        version: "0.7.0",
        prefixes: [("snapshot", 130_440_305_348_617), ("log", 130_440_305_348_672)],
        last_token: 130_440_305_348_680,
        cluster_id: Some("da15f4a9984a4c56"),
        formatted: 7,
    },
    Release {
        version: "0.8.0",
        prefixes: [("snapshot", 130_703_582_326_793), ("log", 130_703_582_326_837)],
        last_token: 130_703_582_326_845,
        cluster_id: Some("647ea84de800c76d"),
        formatted: 7,
    },
    Release {
        version: "0.9.0",
        prefixes: [("snapshot", 131_015_562_727_433), ("log", 131_015_562_727_481)],
        last_token: 131_015_562_727_489,
        cluster_id: Some("427133afa15ec249"),
        formatted: 123_456_789_012_345,
    },
    Release {
        version: "0.10.0",
        prefixes: [("snapshot", 132_246_225_272_841), ("log", 132_246_225_272_889)],
        last_token: 132_246_225_272_897,
        cluster_id: Some("724b763f06c31e99"),
        formatted: 123_456_789_012_345,
    },
];
const HLEN_SCRIPT: &str = "da38961b580e0e5aa23e73cbb854fa0163d43c2a";

fn assert_scripts_run_and_tokens_rise(client: &mut Client, release: &Release) {
    assert_eq!(client.say("HSET new me 1"), ":1");
    assert_eq!(client.say(&format!("EVALSHA {HLEN_SCRIPT} 1 new")), ":1");
    let token: u64 = client.say("LEASE.TOKEN new me")[1..].parse().unwrap();
    assert!(token > release.last_token, "{token}");
}

#[test]
fn a_data_directory_opens_whole() {
    RELEASES.iter().for_each(assert_opens_whole);
}

fn assert_opens_whole(release: &Release) {
    let directory = tempfile::tempdir().unwrap();
    let node = Launch::in_directory(&unpack_directory(release.version, directory.path())).start();
    let mut client = node.client();
    assert_eq!(client.say("DBSIZE"), ":23");
    if let Some(id) = release.cluster_id {
        assert!(client.say("INFO cluster").contains(id));
    }
    for (prefix, first) in release.prefixes {
        let granted = |offset: u64| format!(r#"["granted", :{}, "#, first + offset);
        for (command, expected) in [
            ("HGETALL $:hash", r#"["alice", "2"]"#),
            ("ZSCORE $:sorted m", r#""1.5""#),
            ("SMEMBERS $:set", r#"["x", "y"]"#),
            ("GET $:counter", r#""7""#),
            // These three need version 5: its number format, `LTRIM` and `string.format`.
            ("GET $:number", r#""0.1""#),
            ("LRANGE $:list 0 -1", r#"["b", "c"]"#),
            ("GET $:formatted", &format!(r#""{prefix}-{}""#, release.formatted)),
            ("LEASE.TOKEN $:a pair", &format!(":{first}")),
            ("LEASE.TOKEN $:b pair", &format!(":{}", first + 1)),
            (
                "LEASE.GET $:shared",
                &format!(r#"["shared (2 holders)", :{}, "#, first + 2),
            ),
            ("LEASE.GET $:permits", r#"["semaphore (2 of 3 permits)", "#),
            ("LEASE.LOCK 1 $:shared y 1000 r3 SHARED", &granted(4)),
            ("SELECT 3", "+OK"),
            ("LEASE.GET $:lease", r#""host-1"]"#),
            ("LEASE.ACQUIRE $:lease worker 1000 REQ r5", &granted(8)),
            ("SELECT 0", "+OK"),
        ] {
            let reply = client.say(&command.replace('$', prefix));
            assert!(reply.contains(expected), "{prefix}, {command}: {reply}");
        }
    }
    assert_scripts_run_and_tokens_rise(&mut client, release);
    node.stop();
}

#[test]
fn a_backup_restores() {
    for release in &RELEASES {
        let directory = tempfile::tempdir().unwrap();
        let data = restore_backup(release.version, 27, directory.path());
        assert_scripts_run_and_tokens_rise(&mut Launch::in_directory(&data).start().client(), release);
    }
}
