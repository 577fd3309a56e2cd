//! Drives the Rust client with the line protocol of `tests/clients/scenarios.py`.
#![expect(clippy::print_stdout, reason = "the protocol's replies go to standard output")]

use std::collections::HashMap;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use fence_client::{AcquireError, FenceClient, Lease, LossReason, ReleaseError};
use tokio::runtime::Runtime;

fn main() -> Result<(), Box<dyn Error>> {
    let addresses = std::env::args()
        .nth(1)
        .ok_or("usage: scenario-driver ADDRESSES [CLUSTER_ID]")?;
    let runtime = Runtime::new()?;
    let mut builder = FenceClient::builder();
    if let Some(id) = std::env::args().nth(2) {
        builder = builder.cluster_id(id);
    }
    let client = runtime.block_on(builder.connect(&addresses))?;
    let mut leases: HashMap<String, Arc<Lease>> = HashMap::new();
    println!("ready");
    for line in std::io::stdin().lines() {
        let line = line?;
        let reply = match line.split(' ').collect::<Vec<_>>().as_slice() {
            ["acquire", name, ttl_ms, wait_ms] => {
                let request = client
                    .lease(name)
                    .ttl(Duration::from_millis(ttl_ms.parse()?))
                    .wait(Duration::from_millis(wait_ms.parse()?));
                match runtime.block_on(request.acquire()).map(Arc::new) {
                    Ok(lease) => {
                        runtime.spawn(report_loss(Arc::clone(&lease)));
                        let reply = format!("granted {}", lease.token());
                        leases.insert((*name).to_owned(), lease);
                        reply
                    }
                    Err(AcquireError::Held { .. }) => "held".to_owned(),
                    Err(error) => format!("error {error:?}"),
                }
            }
            ["check", name] => match leases.get(*name).ok_or("no such lease")?.is_valid() {
                true => "valid".to_owned(),
                false => "invalid".to_owned(),
            },
            ["release", name] => {
                let lease = leases.remove(*name).ok_or("no such lease")?;
                match runtime.block_on(lease.release()) {
                    Ok(_) => "released".to_owned(),
                    Err(ReleaseError::Lost { .. }) => "gone".to_owned(),
                    Err(error) => format!("error {error:?}"),
                }
            }
            _ => return Err(format!("unknown command: {line}").into()),
        };
        println!("{reply}");
    }
    Ok(())
}

async fn report_loss(lease: Arc<Lease>) {
    let reason = lease.lost().await;
    if reason != LossReason::Released {
        println!("lost {} {reason}", lease.name());
    }
}
