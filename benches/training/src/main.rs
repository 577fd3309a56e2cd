//! Runs typical work on the `lease-store` program that `LEASE_TEST_SERVER` names, for a profile-guided build.
//!
//! The compiler optimizes code that this work never runs for size. The amount of work is fixed, so that the profile
//! depends little on the host's speed. A node writes its profile when it exits, so none is killed.

mod native;
mod redis;

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use fence_client::FenceClient;
use fence_client::connection::Roots;
use test_servers::cluster::{NODES, Trio, others};
use test_servers::{Launch, run_command};

type Error = Box<dyn std::error::Error + Send + Sync>;

/// The numbers of concurrent callers, each with the rounds that one caller runs.
const LOADS: [(usize, usize); 2] = [(1, 500), (32, 60)];

/// Outlasts a stall of a busy build host.
const PATIENCE: Duration = Duration::from_secs(60);

/// Makes a node take several snapshots.
const SNAPSHOTS: [&str; 2] = ["--snapshot-after", "2000000"];

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let directory = tempfile::tempdir()?;
    one_node(directory.path()).await?;
    one_node_with_tls(directory.path()).await?;
    three_nodes().await
}

async fn one_node(directory: &Path) -> Result<(), Error> {
    let node = Launch::in_directory(&directory.join("data"))
        .args(SNAPSHOTS)
        .start();
    work(node.resp()).await?;
    node.stop();
    Ok(())
}

/// The node starts from the snapshot and the log of [`one_node`].
async fn one_node_with_tls(directory: &Path) -> Result<(), Error> {
    let certificates = directory.join("certs");
    run_command([Path::new("certs"), Path::new("--dir"), &certificates]).expect_clean();
    let node = Launch::in_directory(&directory.join("data"))
        .args(["--tls-cert".into(), certificates.join("node-1.pem")])
        .args(["--tls-key".into(), certificates.join("node-1.key")])
        .start();
    let client = FenceClient::builder()
        .operation_timeout(PATIENCE)
        .tls(Roots::File(certificates.join("ca.pem")));
    native::work(client.connect(&node.resp().to_string()).await?).await?;
    node.stop();
    Ok(())
}

async fn three_nodes() -> Result<(), Error> {
    let mut trio = Trio::form_steady_by(|trio, id| trio.spawn_as(id, trio.launch(id).args(SNAPSHOTS)));
    let leader = trio.leader();
    let [follower, _] = others(leader);
    work(trio.resp(leader)).await?;
    work(trio.resp(follower)).await?;
    for id in NODES {
        trio.take(id).stop();
    }
    Ok(())
}

async fn work(node: SocketAddr) -> Result<(), Error> {
    redis::work(node);
    let client = FenceClient::builder().operation_timeout(PATIENCE);
    native::work(client.connect(&node.to_string()).await?).await
}
