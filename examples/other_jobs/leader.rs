//! One leader among instances.

use std::convert::Infallible;

use fence_client::{Fence, FenceClient, ShortDurations as _};
use tokio::time::sleep;

use crate::Error;

/// Runs `work` in each term that this instance wins. It returns only an error that no retry can cure.
pub(crate) async fn lead<F>(
    client: &FenceClient,
    name: &str,
    work: impl Fn(Fence) -> F,
) -> Result<Infallible, Error>
where
    F: Future<Output = Result<(), Error>>,
{
    let election = client.election(name);
    loop {
        let leadership = election.campaign(client.owner().as_bytes()).await?;
        let lease = leadership.lease();
        let ended = lease.run(work(lease.fence())).await;
        println!("a term of {name} has ended: {ended:?}");
        drop(leadership);
        sleep(1.secs()).await;
    }
}
