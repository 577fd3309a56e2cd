//! A password leaves the host without TLS only if plain text was chosen.

use std::io::Write as _;
use std::path::Path;
use std::process::Command;

use tests::artifact::{fault_library, fence_binary, server_binary};
use tests::fence::fence_under;
use tests::launch::server_command;
use tests::{Exit, Launch, Node};

/// An address that is not loopback. It exists only in the node's own network namespace.
const HOST: &str = "192.0.2.1";

/// Returns a wrapper that runs a program in a new network namespace, if one can be created.
fn namespace() -> Option<Vec<String>> {
    let script = format!("ip link set lo up && ip address add {HOST} dev lo && exec \"$@\"");
    let options = ["--map-root-user", "--net", "sh", "-c", &script, "sh"];
    let probe = Command::new("unshare").args(options).arg("true").output();
    let wrapper = ["unshare"].into_iter().chain(options).map(str::to_owned);
    probe.ok()?.status.success().then(|| wrapper.collect())
}

/// Runs a program in the node's namespace.
fn run_beside(node: &Node, program: &Path, line: &str) -> Exit {
    let enter = format!(
        "nsenter --target {} --user --net --preserve-credentials",
        node.process_id()
    );
    let wrapper = Vec::from_iter(enter.split(' ').map(str::to_owned));
    Node::spawn(server_command(&wrapper, program).args(line.split(' '))).wait()
}

#[test]
#[ignore = "needs unshare and ip"]
fn fence_and_the_admin_commands_send_a_password_in_plain_text_only_by_choice() {
    let Some(namespace) = namespace() else {
        let text = b"\n!!! SKIPPED: passwords in plain text (no network namespace can be created)\n";
        return std::io::stderr().write_all(text).unwrap();
    };
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "secret").unwrap();
    let password = file.path().to_str().unwrap();
    let launch = Launch::in_memory().under(namespace);
    let launch = launch.listen("0.0.0.0:7420").admin("0.0.0.0:7421");
    let node = launch.args(["--insecure", "--password-file", password]).start();
    let fence = |line: &str| {
        run_beside(
            &node,
            fence_binary(),
            &format!("--password-file {password} {line}"),
        )
    };
    let admin = |address: &str| {
        let line = format!("cluster status --password-file {password} --admin {address}");
        run_beside(&node, server_binary(), &line)
    };

    // Neither a wait nor a node that is down delays or hides the refusal.
    for command in ["list", "watch job", "lock job --wait 1h -- true"] {
        fence(&format!("--servers {HOST}:7420,{HOST}:1 {command}")).expect_failure(&[
            "plain text",
            "enable TLS",
            "redis://",
        ]);
        // The first server would accept the password, but a failover would not work.
        fence(&format!("--servers localhost:7420,{HOST}:1 {command}"))
            .expect_failure(&["plain text", &format!("{HOST}:1")]);
    }
    admin(&format!("{HOST}:7421")).expect_failure(&["plain text", "https://", "http://"]);

    for servers in [
        "localhost:7420",
        "[::ffff:127.0.0.1]:7420",
        "localhost:7420,0.0.0.0:7420,127.0.0.2:1",
        &format!("redis://{HOST}:7420"),
        &format!("{HOST}:7420 --tls=false"),
    ] {
        fence(&format!("list --servers {servers}")).expect_clean();
    }
    admin(&format!("http://{HOST}:7421")).expect_clean();
    admin("localhost:7421").expect_clean();
    run_beside(&node, fence_binary(), &format!("list --servers {HOST}:7420")).expect_failure(&["NOAUTH"]);
}

#[test]
fn a_name_that_resolves_slowly_does_not_keep_a_password_from_another_server() {
    let directory = tempfile::tempdir().unwrap();
    let [password, order] = ["password", "order"].map(|name| directory.path().join(name));
    std::fs::write(&password, "secret").unwrap();
    std::fs::write(&order, "dns delay 60000\n").unwrap();
    let password = password.to_str().unwrap();
    let node = Launch::in_memory().args(["--password-file", password]).start();
    let preload = format!("LD_PRELOAD={}", fault_library().display());
    let under = format!("FAULTS_UNDER={}", directory.path().display());
    let wrapper = [
        preload.as_str(),
        &under,
        &format!("FAULTS_ORDER={}", order.display()),
    ];
    let servers = format!("{},slow.test:7420", node.resp());
    let arguments = ["--servers", &servers, "--password-file", password, "list"];
    fence_under(&wrapper, node.resp(), arguments)
        .wait()
        .expect_clean();
}
