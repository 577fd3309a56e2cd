//! Drives the Rust client with the line protocol of `tests/clients/scenarios.py`.
#![expect(clippy::print_stdout, reason = "the protocol's replies go to standard output")]

mod calls;

use std::collections::HashMap;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use fence_client::{AcquireError, FenceClient, Lease, LossReason, ReleaseError};
use tokio::runtime::Runtime;

use crate::calls::{Calls, Request};

/// The client's default, which must not exceed the operation timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

async fn connect() -> Result<FenceClient, Box<dyn Error>> {
    let addresses = std::env::args()
        .nth(1)
        .ok_or("usage: scenario-driver ADDRESSES [CLUSTER_ID]")?;
    let mut builder = FenceClient::builder();
    if let Some(id) = std::env::args().nth(2) {
        builder = builder.cluster_id(id);
    }
    if let Ok(timeout_ms) = std::env::var("DRIVER_TIMEOUT_MS") {
        let timeout = Duration::from_millis(timeout_ms.parse()?);
        builder = builder
            .operation_timeout(timeout)
            .request_timeout(timeout.min(REQUEST_TIMEOUT));
    }
    if std::env::var_os("DRIVER_LAZY").is_some() {
        return Ok(builder.connect_lazily(&addresses)?);
    }
    Ok(builder.connect(&addresses).await?)
}

fn request(
    client: &FenceClient,
    names: &str,
    mode: &str,
    ttl_ms: &str,
    wait_ms: &str,
) -> Result<Request, Box<dyn Error>> {
    let request = client
        .leases(names.split(','))
        .ttl(Duration::from_millis(ttl_ms.parse()?))
        .wait(Duration::from_millis(wait_ms.parse()?));
    Ok(match mode {
        "exclusive" => request,
        "shared" => request.shared(),
        limit => request.semaphore(limit.parse()?, 1),
    })
}

fn main() -> Result<(), Box<dyn Error>> {
    let runtime = Runtime::new()?;
    let _context = runtime.enter();
    let client = runtime.block_on(connect())?;
    let mut calls = Calls::default();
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
            ["start", id, names, mode, ttl_ms, wait_ms] => {
                calls.start(id, request(&client, names, mode, ttl_ms, wait_ms)?);
                "started".to_owned()
            }
            ["finish", id] => {
                calls.finish_signal(id).notify_one();
                "ok".to_owned()
            }
            ["burst", id, name, count, callers, ttl_ms, wait_ms] => {
                let names = (0..count.parse::<usize>()?).map(|number| name.replace('#', &number.to_string()));
                let requests = names.map(|name| request(&client, &name, "exclusive", ttl_ms, wait_ms));
                calls.burst(id, requests.collect::<Result<_, _>>()?, callers.parse()?);
                "started".to_owned()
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
