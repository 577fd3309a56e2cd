//! What the project's own clients send.

use fence_client::{FenceClient, ShortDurations as _};
use tokio::task::JoinSet;

use crate::{Error, LOADS, PATIENCE};

/// The number of leases that the client's watchdog renews meanwhile.
const RENEWED: usize = 200;

pub(crate) async fn work(client: FenceClient) -> Result<(), Error> {
    let mut renewed = Vec::new();
    for number in 0..RENEWED {
        let request = client.lease(format!("job:{number}"));
        renewed.push(request.ttl(3.secs()).acquire().await?);
    }
    for (callers, rounds) in LOADS {
        let callers = (0..callers).map(|number| caller(client.clone(), number, rounds));
        for result in JoinSet::from_iter(callers).join_all().await {
            result?;
        }
    }
    for lease in renewed {
        // A stall of the host can outlast the short TTL.
        let _released = lease.release().await;
    }
    Ok(())
}

async fn caller(client: FenceClient, number: usize, rounds: usize) -> Result<(), Error> {
    for round in 0..rounds {
        let name = format!("lock:player:{number}:{round}");
        let lease = client.lease(&name).ttl(PATIENCE).acquire().await?;
        let _renewed = client.renew(&lease.fence(), None).await?;
        client.get(&name).await?;
        lease.release().await?;

        // Several callers queue for each of these names.
        let contended = client.lease(format!("lock:guild:{}", number % 8));
        let lease = contended.ttl(PATIENCE).wait(PATIENCE).acquire().await?;
        lease.release().await?;
    }
    Ok(())
}
