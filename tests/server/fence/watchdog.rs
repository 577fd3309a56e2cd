//! A lease that nothing renews is reported as lost, whatever happens to the log.

use std::time::Duration;

use fence_client::{FenceClient, Lease};
use tests::clock::SOON;
use tests::fence::fence_under;
use tests::proxy::Proxy;
use tests::{Launch, Node};
use tokio::runtime::{Builder, Runtime};
use tracing_subscriber::util::SubscriberInitExt as _;

use super::{SHORT_TTL, run};

/// A full device, a closed reader, a full pipe and a file size limit.
const BROKEN_STDERR: [&str; 4] = [
    "exec 2>/dev/full",
    "mkfifo out; exec 3<>out 2>out 3<&-",
    "mkfifo out; exec 2<>out; dd if=/dev/zero of=out oflag=nonblock 2>/dev/null",
    "ulimit -f 0; exec 2>out",
];
/// Runs until it is killed or `fence` is gone.
const JOB: &str = "echo running; while kill -0 $PPID; do sleep 0.1; done";

#[test]
fn the_command_is_killed_although_the_loss_cannot_be_logged() {
    let node = Launch::in_memory().start();
    let network = Proxy::before(node.resp());
    let start = |name: &str, server, fault| {
        let directory = tempfile::tempdir().unwrap();
        let scratch = format!("SCRATCH={}", directory.path().display());
        let script = format!("cd \"$SCRATCH\"; exec 9>&2; {fault}; exec \"$0\" \"$@\"");
        let wrapper = [scratch.as_str(), "FENCE_LOG=warn", "sh", "-c", &script];
        let arguments = ["lock", name, "--ttl", SHORT_TTL, "--", "sh", "-c", JOB];
        let fence = fence_under(&wrapper, server, arguments);
        fence.stdout().wait_for_text("running");
        (fence, fault, directory)
    };
    let mut running = Vec::new();
    for (number, fault) in BROKEN_STDERR.into_iter().enumerate() {
        running.push(start(&format!("cut-{number}"), network.address(), fault));
        running.push(start(&format!("forced-{number}"), node.resp(), fault));
        run(&node, &format!("force forced-{number} --reason maintenance")).expect_clean();
    }
    network.cut();
    for (fence, fault, _directory) in running {
        // The job holds the output open, so this waits for its end too.
        assert_eq!(fence.wait().code, Some(124), "{fault}");
    }
}

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

async fn acquire(node: &Node, name: &str, ttl_seconds: u64) -> Lease {
    let client = FenceClient::builder().connect(&node.resp().to_string()).await;
    let request = client.unwrap().lease(name).ttl(Duration::from_secs(ttl_seconds));
    request.acquire().await.unwrap()
}

async fn expect_lost(lease: &Lease, words: &str) {
    let work = tokio::time::timeout(SOON, lease.run(std::future::pending::<()>()));
    let lost = work.await.unwrap().unwrap_err();
    assert!(lost.to_string().contains(words), "{lost}");
    assert!(!lease.is_valid());
}

#[test]
fn a_lease_is_lost_when_the_runtime_of_its_client_shuts_down() {
    let node = Launch::in_memory().start();
    let first = runtime();
    // The watchdog has not yet received the second lease.
    let leases = ["a", "b"].map(|name| first.block_on(acquire(&node, name, 3_600)));
    drop(first);
    for lease in &leases {
        runtime().block_on(expect_lost(lease, "watchdog stopped"));
    }
}

#[test]
fn all_leases_are_lost_when_the_watchdog_panics() {
    let node = Launch::in_memory().start();
    runtime().block_on(async {
        let client = FenceClient::builder().connect(&node.resp().to_string()).await;
        let client = client.unwrap();
        let acquire = |name, seconds| client.lease(name).ttl(Duration::from_secs(seconds)).acquire();
        let other = acquire("other", 3_600).await.unwrap();
        let forced = acquire("forced", 6).await.unwrap();
        let subscriber = tracing_subscriber::fmt()
            .with_writer(|| -> std::io::Sink { panic!("injected") })
            .set_default();
        assert_eq!(node.client().say("DEL forced"), ":1");
        expect_lost(&other, "watchdog stopped").await;
        drop(subscriber);
        assert!(!forced.is_valid());
    });
}

#[test]
fn each_acquire_and_its_end_are_logged_at_debug() {
    let (node, log) = (
        Launch::in_memory().start(),
        tempfile::NamedTempFile::new().unwrap(),
    );
    let subscriber = tracing_subscriber::fmt()
        .with_ansi(false)
        .with_max_level(tracing_subscriber::filter::LevelFilter::DEBUG);
    let _logging = subscriber.with_writer(log.reopen().unwrap()).set_default();
    runtime().block_on(async {
        let client = FenceClient::builder().operation_timeout(SOON);
        let client = client.connect(&node.resp().to_string()).await.unwrap();
        let leadership = client.election("resigned").campaign("").await.unwrap();
        leadership.resign().await.unwrap();
        drop(client.lease("dropped").acquire().await.unwrap());
        client
            .lease("kept")
            .acquire()
            .await
            .unwrap()
            .into_fence()
            .unwrap();
    });
    let log = std::fs::read_to_string(log.path()).unwrap();
    for (name, end) in [
        ("resigned", "lease released"),
        ("dropped", "lease dropped"),
        ("kept", "lease detached"),
    ] {
        let lines = Vec::from_iter(log.lines().filter(|line| line.contains(&format!("lease={name}"))));
        let logs = |message| {
            lines
                .iter()
                .any(|line| line.contains("DEBUG") && line.contains(message))
        };
        assert!(logs("lease acquired") && logs(end), "{log}");
    }
}
