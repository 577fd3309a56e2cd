//! Recovery when everything is lost except a backup and the ledger.

use std::time::Duration;

use fence_client::FenceClient;
use lease_core::{Fence, FenceToken, LeaseName};
use reward_ledger::{Claim, ClaimOutcome, Ledger, MemoryStore, RewardEventId};
use tests::clock::wait_until;
use tests::cluster::{NODES, Trio, free_address, member_arguments};
use tests::{Launch, Node, run_command, run_repeating};
use tokio::runtime::Runtime;

use crate::client::{patient_client, runtime};

const RESOURCE: &str = "lock:reward:player-42";
const TTL: Duration = Duration::from_secs(60);

/// The ledger, which survives.
struct Books {
    runtime: Runtime,
    ledger: Ledger,
}

impl Books {
    fn claim(&self, token: FenceToken, rank: u32) -> ClaimOutcome {
        let fence = Fence::new(LeaseName::new(RESOURCE).unwrap(), token);
        let event = RewardEventId::builder("season-2026-week-34", 42, format!("rank-{rank}"));
        let claim = Claim::builder(fence, 42, event.build().unwrap(), 500);
        let claim = claim.item("gold").build().unwrap();
        self.runtime.block_on(self.ledger.claim(claim)).unwrap()
    }

    /// Acquires the lease, writes under it, and releases it.
    fn reward(&self, client: &FenceClient, rank: u32) -> FenceToken {
        let asked = client.lease(RESOURCE).ttl(TTL).acquire();
        let lease = self.runtime.block_on(asked).unwrap();
        let written = self.claim(lease.token(), rank);
        assert!(matches!(written, ClaimOutcome::Applied(_)), "{written:?}");
        self.runtime.block_on(lease.release()).unwrap();
        lease.token()
    }

    fn connect(&self, endpoints: &str) -> FenceClient {
        patient_client(&self.runtime, endpoints)
    }
}

fn admin(node: &Node) -> String {
    format!("http://{}", node.admin())
}

#[test]
fn c32_after_a_restore_into_new_nodes_new_writers_are_let_in_and_old_ones_are_not() {
    let books = Books {
        runtime: runtime(),
        ledger: Ledger::open(MemoryStore::new()),
    };
    let directory = tempfile::tempdir().unwrap();
    let (file, home) = (directory.path().join("backup"), directory.path().join("1"));
    let (file, home) = (file.to_str().unwrap(), home.to_str().unwrap());

    // Take a backup, and keep granting after it.
    let mut trio = Trio::form(NODES);
    let endpoints: Vec<String> = trio.addresses().iter().map(ToString::to_string).collect();
    let client = books.connect(&endpoints.join(","));
    for rank in 1..=20 {
        books.reward(&client, rank);
    }
    let follower = tests::cluster::others(trio.leader())[0];
    let taken = run_repeating(&["backup", file, "--admin", &admin(trio.node(follower))]);
    taken.expect_clean();
    let last = (21..=50).map(|rank| books.reward(&client, rank)).last().unwrap();
    drop(client);
    for id in NODES {
        trio.kill(id);
    }

    run_command(["verify", file]).expect_clean();
    let restored = run_command(["restore", file, "--data-dir", home, "--hold-off", "5s"]);
    restored.expect_clean();
    assert!(restored.stdout.contains("grants nothing for 5s"), "{restored:#?}");
    let peer = free_address().to_string();
    let node = Launch::in_directory(home.as_ref())
        .args(["--peer-listen", &peer])
        .start();
    let refused = node.client().say(&format!("SET {RESOURCE} early NX PX 1000"));
    assert!(refused.starts_with("-HOLDOFF "), "{refused}");
    wait_until("grants are held off no more", || {
        let answer = node.client().say("LEASE.ACQUIRE probe me 1000");
        let granted = answer.starts_with("[\"granted\"");
        assert!(granted || answer.starts_with("-HOLDOFF "), "{answer}");
        granted.then_some(())
    });

    let client = books.connect(&node.resp().to_string());
    let first = books.reward(&client, 51);
    assert!(first > last, "{first} after {last}");
    let late = books.claim(last, 52);
    assert!(matches!(late, ClaimOutcome::Stale { .. }), "{late:?}");

    // The restored node grows into a cluster again.
    let [second, third] = [2, 3].map(|id: u64| {
        let peer = free_address();
        let mut joining = Launch::in_directory(&directory.path().join(id.to_string()))
            .args(member_arguments(id, peer))
            .args(["--join"])
            .spawn();
        let named = format!("{id}={peer}");
        run_repeating(&[
            "cluster",
            "add",
            &named,
            "--wait",
            "25s",
            "--admin",
            &admin(&node),
        ])
        .expect_clean();
        joining.wait_until_ready();
        joining
    });
    node.kill();
    let client = books.connect(&format!("{},{}", second.resp(), third.resp()));
    assert!(books.reward(&client, 53) > first);
}
