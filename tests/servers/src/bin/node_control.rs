//! Starts, stops and partitions lease-store nodes for a test in another language. `tests/clients/cluster.py` wraps it.
//!
//! Each line of standard input is a [`Request`] in JSON, and gets one line of JSON in reply. When the input ends, the
//! nodes are killed and their data is removed.

use std::error::Error;
use std::io::{self, Write as _};

use clap::{Parser, ValueEnum};
use serde::Deserialize;
use serde_json::{Value, json};
use test_servers::Launch;
use test_servers::cluster::{Trio, free_address};

#[derive(Parser)]
#[command(name = "node-control")]
struct Options {
    topology: Topology,
}

#[derive(Clone, Copy, ValueEnum)]
enum Topology {
    /// Each node is alone, and its arguments choose its storage
    Single,
    /// The nodes 1 to 3 form a cluster
    Cluster,
    /// The same, with relays between them
    Relayed,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Request {
    /// Replies with a port that stays free while its node is down.
    FreePort,
    /// Replies with the node's process id, without waiting until it serves.
    Spawn {
        id: u64,
        listen: String,
        admin: String,
        arguments: Vec<String>,
    },
    WaitUntilReady(u64),
    /// Sends SIGTERM, and expects a clean exit.
    Stop(u64),
    Kill(u64),
    /// Holds the node's peer traffic until `Heal`.
    Isolate(u64),
    Heal,
}

fn serve(trio: &mut Trio, topology: Topology, request: Request) -> Value {
    match request {
        Request::FreePort => return json!(free_address().port()),
        Request::Spawn {
            id,
            listen,
            admin,
            arguments,
        } => {
            let launch = match topology {
                Topology::Single => Launch::from_environment(),
                Topology::Cluster | Topology::Relayed => trio.launch(id),
            };
            trio.spawn_as(id, launch.listen(&listen).admin(&admin).args(arguments));
            return json!(trio.node(id).process_id());
        }
        Request::WaitUntilReady(id) => trio.wait_until_ready(id),
        Request::Stop(id) => trio.take(id).stop(),
        Request::Kill(id) => trio.kill(id),
        Request::Isolate(id) => trio.wires().isolate(id),
        Request::Heal => trio.wires().heal(),
    }
    Value::Null
}

fn main() -> Result<(), Box<dyn Error>> {
    let Options { topology } = Options::parse();
    let mut trio = match topology {
        Topology::Single | Topology::Cluster => Trio::prepare(),
        Topology::Relayed => Trio::prepare_on_wires(),
    };
    for line in io::stdin().lines() {
        let reply = serve(&mut trio, topology, serde_json::from_str(&line?)?);
        writeln!(io::stdout(), "{reply}")?;
    }
    Ok(())
}
