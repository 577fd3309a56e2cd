//! A job that every instance starts at the same time.

use fence_client::{AcquireError, Fence, FenceClient, ShortDurations as _};
use tokio::time::sleep;

use crate::Error;

/// Runs `job` unless another instance has started it in the last five minutes. Nobody repeats a run that stops.
pub(crate) async fn run_or_skip(
    client: &FenceClient,
    name: &str,
    job: impl AsyncFnOnce(Fence) -> Result<(), Error>,
) -> Result<(), Error> {
    let lease = match client.lease(name).minimum_hold(300.secs()).acquire().await {
        Ok(lease) => lease,
        Err(AcquireError::Held { .. }) => return Ok(()),
        Err(error) => return Err(error.into()),
    };
    lease.run(job(lease.fence())).await??;
    lease.release().await?;
    Ok(())
}

/// Runs `job` until it has succeeded here, or until the name has stayed with other instances for ten minutes.
pub(crate) async fn run_until_done<F>(
    client: &FenceClient,
    name: &str,
    job: impl Fn(Fence) -> F,
) -> Result<(), Error>
where
    F: Future<Output = Result<(), Error>>,
{
    loop {
        let lease = match client.lease(name).wait(600.secs()).acquire().await {
            Ok(lease) => lease,
            Err(AcquireError::Held { .. }) => return Ok(()),
            Err(error) => return Err(error.into()),
        };
        let ended = lease.run(job(lease.fence())).await;
        if let Ok(Ok(())) = ended {
            // Only a success keeps the name. If this fails, another instance repeats the job.
            if let Ok(fence) = lease.into_fence() {
                let _kept = client.renew(&fence, Some(3_600.secs())).await;
            }
            return Ok(());
        }
        println!("a run of {name} has failed: {ended:?}");
        drop(lease);
        sleep(1.secs()).await;
    }
}
