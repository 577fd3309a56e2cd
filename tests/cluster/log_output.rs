//! Servers keep serving, and stop cleanly, whatever happens to their standard output and standard error.

use std::io::Write as _;
use std::net::TcpStream;
use std::path::Path;

use rustix::process::Signal;
use tests::clock::wait_until;
use tests::cluster::{NODES, Trio, free_address, others};
use tests::{Client, Launch, http};

const FULL_DEVICE: &str = "exec >/dev/full";
const CLOSED_READER: &str = "mkfifo out; exec 3<>out >out 3<&-";
const FULL_PIPE: &str = "mkfifo out; exec 1<>out; dd if=/dev/zero of=out oflag=nonblock";
const FILE_SIZE_LIMIT: &str = "ulimit -f 0; exec >out";
const FAULTS: [&str; 4] = [FULL_DEVICE, CLOSED_READER, FULL_PIPE, FILE_SIZE_LIMIT];

/// Descriptor 9 keeps the harness's pipe open, which is how it sees the process end.
fn broken(launch: Launch, fault: &str, directory: &Path) -> Launch {
    let setup = format!("cd \"$SCRATCH\"; exec 9>&2; {fault}; exec 2>&1");
    launch.env("SCRATCH", directory).shell(&setup)
}

#[test]
fn a_node_serves_and_counts_dropped_log_lines() {
    for fault in FAULTS {
        let (directory, resp, admin) = (tempfile::tempdir().unwrap(), free_address(), free_address());
        let launch = Launch::in_memory()
            .listen(&resp.to_string())
            .admin(&admin.to_string());
        let node = broken(launch, fault, directory.path())
            .env("LEASE_STORE_LOG", "lease_store=debug")
            .spawn();
        let mut client = wait_until(fault, || Client::try_connect(resp).ok());
        wait_until(fault, || {
            // Command names are logged, so this fills the queue.
            client.call(&"x".repeat(60_000));
            http::metric(admin, "lease_log_lines_dropped_total").filter(|dropped| *dropped > 0.0)
        });
        assert_eq!(client.say("SET a b NX PX 60000"), "+OK", "{fault}");
        node.stop();
    }
}

#[test]
fn the_ledger_serves_and_counts_dropped_log_lines() {
    for fault in FAULTS {
        let (directory, address) = (tempfile::tempdir().unwrap(), free_address());
        let launch = Launch::ledger(&address.to_string()).env("REWARD_LEDGER_LOG", "debug");
        let ledger = broken(launch, fault, directory.path()).spawn();
        wait_until(fault, || {
            TcpStream::connect(address)
                .ok()?
                .write_all(b"\0 is logged\r\n\r\n")
                .ok()?;
            let dropped = http::metric(address, "reward_ledger_log_lines_dropped_total")?;
            // Behind a full pipe, these few lines stay queued.
            (dropped > 0.0 || fault == FULL_PIPE).then_some(())
        });
        assert_eq!(http::get(address, "/v1/outbox").status, 200, "{fault}");
        ledger.signal(Signal::TERM);
        ledger.wait().expect_clean();
    }
}

#[test]
fn a_failed_start_exits_with_status_1_although_it_cannot_be_logged() {
    for fault in [FULL_DEVICE, FULL_PIPE] {
        let store = Launch::in_memory().args(["--password-file", "missing"]);
        let ledger = Launch::ledger("127.0.0.1:0").args(["--token-file", "missing"]);
        for launch in [store, ledger] {
            let directory = tempfile::tempdir().unwrap();
            assert_eq!(
                broken(launch, fault, directory.path()).run_to_end().code,
                Some(1),
                "{fault}"
            );
        }
    }
}

#[test]
fn a_cluster_fails_over_after_its_log_readers_have_gone() {
    let directory = tempfile::tempdir().unwrap();
    let mut trio = Trio::form_by(NODES, |trio, id| {
        let launch = trio.launch(id).env("PIPE", directory.path().join(id.to_string()));
        trio.spawn_as(
            id,
            launch.shell(r#"mkfifo "$PIPE"; exec 3<>"$PIPE" 2>"$PIPE" 3<&-"#),
        );
    });
    let leader = trio.leader();
    trio.kill(leader);
    trio.wait_for_write(others(leader)[0]);
}
