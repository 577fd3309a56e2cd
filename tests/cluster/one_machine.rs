//! `scripts/cluster`, which runs three nodes on one host with one command.

use std::net::{SocketAddr, TcpListener};
use std::process::{Command, Stdio};

use tempfile::TempDir;
use tests::clock::repeat_while;
use tests::cluster::{NODES, free_ports};
use tests::{Client, artifact, launch};

/// The number of consecutive ports that the nodes use.
const PORTS: u16 = 9;
/// The maximum number of attempts. One fails if another process takes a port first.
const TRIES: usize = 20;

/// Three nodes that the script runs.
struct OneMachine {
    directory: TempDir,
    first_port: u16,
}

impl OneMachine {
    /// Starts the nodes with the script, and returns its output.
    fn up() -> (Self, String) {
        for _ in 0..TRIES {
            let machine = Self {
                directory: tempfile::tempdir().unwrap(),
                first_port: free_ports(PORTS),
            };
            match machine.ask(&["up"]) {
                Ok(said) => return (machine, said),
                Err(said) => assert!(said.contains("cannot listen"), "{said}"),
            }
        }
        panic!("harness: {TRIES} times a port was taken by somebody else");
    }

    /// Runs the script, and returns its output, or its error message if it fails.
    fn ask(&self, arguments: &[&str]) -> Result<String, String> {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/cluster");
        let mut command = Command::new(script);
        launch::without_settings(&mut command);
        let asked = command
            .args(arguments)
            .env("LEASE_CLUSTER_DIR", self.directory.path())
            .env("LEASE_CLUSTER_PORT", self.first_port.to_string())
            .env("LEASE_CLUSTER_SERVER", artifact::server_binary())
            .stdin(Stdio::null())
            .output();
        let output = asked.unwrap_or_else(|error| panic!("harness: cannot run {script}: {error}"));
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if output.status.success() {
            Ok(text(&output.stdout))
        } else {
            Err(text(&output.stderr))
        }
    }

    #[track_caller]
    fn say(&self, arguments: &[&str]) -> String {
        let said = self.ask(arguments);
        said.unwrap_or_else(|complaint| panic!("{arguments:?}: {complaint}"))
    }

    fn client(&self, node: u16) -> Client {
        Client::connect(SocketAddr::from((
            [127, 0, 0, 1],
            self.first_port + 3 * (node - 1),
        )))
        .reconnecting()
    }
}

impl Drop for OneMachine {
    fn drop(&mut self) {
        for node in NODES {
            // This fails for a node that has already stopped.
            let _ = self.ask(&["kill", &node.to_string()]);
        }
    }
}

#[test]
fn one_command_runs_three_nodes_and_the_next_one_goes_on_with_their_data() {
    let (machine, said) = OneMachine::up();
    assert_eq!(said.matches("ready resp=").count(), NODES.len(), "{said}");
    assert_eq!(machine.client(1).say("SET job me NX PX 600000"), "+OK");
    assert_eq!(machine.client(3).say("GET job"), "\"me\"");

    machine.say(&["kill", "2"]);
    let status = repeat_while(
        |status: &String| status.contains("no answer"),
        || machine.say(&["status"]),
    );
    let runs: Vec<bool> = status
        .lines()
        .map(|line| !line.contains("is not running") && !line.contains("no answer"))
        .collect();
    assert_eq!(runs, [true, false, true], "{status}");
    machine.say(&["start", "2"]);
    assert_eq!(machine.client(2).say("GET job"), "\"me\"");

    let said = machine.say(&["down"]);
    assert_eq!(said.matches("has stopped").count(), NODES.len(), "{said}");
    machine.say(&["up"]);
    assert_eq!(machine.client(3).say("GET job"), "\"me\"");
    machine.say(&["down"]);
}

#[test]
fn a_port_in_use_leaves_no_node_running() {
    let machine = OneMachine {
        directory: tempfile::tempdir().unwrap(),
        first_port: free_ports(PORTS),
    };
    let _in_use = TcpListener::bind(("127.0.0.1", machine.first_port)).unwrap();
    let error = machine.ask(&["up"]).unwrap_err();
    assert!(error.contains("cannot listen"), "{error}");
    let status = machine.say(&["status"]);
    assert_eq!(status.matches("is not running").count(), NODES.len(), "{status}");
}
