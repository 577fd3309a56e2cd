//! `fence lock --wait` at a store that is down or full.

use lease_core::wire::Reply;
use tests::clock::{Deadline, SOON, wait_until};
use tests::fence::fence;
use tests::{Client, Launch, Node, http};

use super::SHORT_TTL;

fn wait_for_warning(fence: &Node, cause: &str) {
    let warns =
        |text: &str| (text.contains("retrying until the wait ends") && text.contains(cause)).then_some(());
    let warned = fence.stderr().wait_for(Deadline::after(SOON), warns);
    let log = fence.stderr().text();
    assert!(warned.is_some(), "{log}");
    assert!(!log.contains('\x1b'), "colors in a redirected log: {log:?}");
}

/// Connects until the store refuses a client.
fn fill(node: &Node) -> Vec<Client> {
    let connect = || {
        let mut client = Client::try_connect(node.resp()).ok()?;
        matches!(client.try_call(&["PING"]), Ok(Reply::Simple(_))).then_some(client)
    };
    std::iter::from_fn(connect).collect()
}

#[test]
fn a_standby_says_that_the_store_is_down_and_runs_once_it_is_back() {
    let directory = tempfile::tempdir().unwrap();
    let node = Launch::in_directory(directory.path()).start();
    let (address, mut client) = (node.resp(), node.client());
    client.call("LEASE.ACQUIRE leader first 600000");
    let standby = fence(
        address,
        ["lock", "leader", "--wait", "1h", "--", "echo", "elected"],
    );
    wait_until("it waits", || {
        (http::metric(node.admin(), "lease_waiters")? == 1.0).then_some(())
    });
    node.kill();
    wait_for_warning(&standby, "cannot connect");
    // Without a wait, `fence` gives up after its operation timeout.
    assert_eq!(
        fence(address, ["lock", "other", "--", "true"]).wait().code,
        Some(125)
    );
    let node = Launch::in_directory(directory.path())
        .listen(&address.to_string())
        .start();
    node.client().call("DEL leader");
    let exit = standby.wait();
    assert_eq!(
        (exit.code, exit.stdout.as_str()),
        (Some(0), "elected\n"),
        "{exit:?}"
    );
}

#[test]
fn a_waiter_outlasts_the_connection_limit_and_then_renews_and_releases_on_its_one_connection() {
    let node = Launch::in_memory().args(["--max-connections", "5"]).start();
    let mut others = fill(&node);
    others[0].call("LEASE.ACQUIRE job first 600000");
    let waiter = fence(
        node.resp(),
        [
            "lock", "job", "--ttl", SHORT_TTL, "--wait", "1h", "--", "sleep", "7",
        ],
    );
    wait_for_warning(&waiter, "job");
    others.pop();
    wait_until("it waits", || {
        others[0].say("LEASE.GET job").ends_with(":1, nil]").then_some(())
    });
    others[0].call("DEL job");
    let exit = waiter.wait();
    assert_eq!(exit.code, Some(0), "{exit:?}");
    let last = others[0].say("LEASE.HISTORY job COUNT 1");
    assert!(last.contains("released"), "{last}");
}
