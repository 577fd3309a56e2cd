//! What Redis lock libraries send.

use std::net::SocketAddr;

use test_servers::Client;
use test_servers::resp::words;
use test_servers::show::show;

use crate::LOADS;

const EXTEND: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then \
                      return redis.call('pexpire', KEYS[1], ARGV[2]) else return 0 end";
const RELEASE: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then \
                       return redis.call('del', KEYS[1]) else return 0 end";

const PIPELINES: usize = 200;
const PIPELINE_DEPTH: usize = 64;

pub(crate) fn work(node: SocketAddr) {
    for (callers, rounds) in LOADS {
        std::thread::scope(|scope| {
            for number in 0..callers {
                scope.spawn(move || caller(Client::connect(node).reconnecting(), number, rounds));
            }
        });
    }
    pipelines(Client::connect(node).reconnecting());
}

fn caller(mut client: Client, number: usize, rounds: usize) {
    let [extend, release] = [EXTEND, RELEASE].map(|script| {
        let digest = show(&client.call_args(&["SCRIPT", "LOAD", script]));
        digest.trim_matches('"').to_owned()
    });
    for round in 0..rounds {
        let name = format!("lock:order:{number}:{round}");
        client.expect_effect(&format!("SET {name} holder NX PX 30000"), "OK");
        client.call(&format!("LEASE.TOKEN {name} holder"));
        client.call(&format!("SET {name} rival NX PX 30000"));
        client.expect_effect(&format!("EVALSHA {extend} 1 {name} holder 30000"), ":1");
        client.expect_effect(&format!("EVALSHA {release} 1 {name} holder"), ":1");

        // This one is left to expire.
        client.call(&format!("SET once:{rounds}:{name} holder NX PX 1000"));
    }
}

/// The leases are left to expire.
fn pipelines(mut client: Client) {
    for batch in 0..PIPELINES {
        let names = (0..PIPELINE_DEPTH).map(|number| format!("seen:{batch}:{number}"));
        let writes = Vec::from_iter(names.clone().map(|name| format!("SET {name} holder NX PX 2000")));
        let reads = Vec::from_iter(names.map(|name| format!("GET {name}")));
        for commands in [writes, reads] {
            client.call_pipeline(&Vec::from_iter(commands.iter().map(|command| words(command))));
        }
    }
}
