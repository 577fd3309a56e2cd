//! The driver's background calls, each of which runs work under its leases.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, Waker};

use fence_client::{AcquireError, Lease, LeaseRequest, MultiLease, ReleaseError, SeveralNames};
use tokio::sync::Notify;
use tokio::task::JoinSet;

pub(crate) type Request = LeaseRequest<SeveralNames>;
/// A failure is described in the words of the protocol.
type Outcome = Result<(), String>;

#[derive(Default)]
pub(crate) struct Calls {
    finishes: HashMap<String, Arc<Notify>>,
    tasks: JoinSet<()>,
}

impl Calls {
    pub(crate) fn start(&mut self, id: &str, request: Request) {
        let (id, finish) = (id.to_owned(), self.finish_signal(id));
        self.tasks.spawn(started(async move {
            let outcome = async {
                let leases = acquire(request).await?;
                let token = leases
                    .leases()
                    .first()
                    .map(Lease::token)
                    .ok_or("error no lease")?;
                println!("entered {id} {token}");
                work(leases, finish.notified()).await
            };
            report(&id, outcome.await);
        }));
    }

    pub(crate) fn finish_signal(&mut self, id: &str) -> Arc<Notify> {
        Arc::clone(self.finishes.entry(id.to_owned()).or_default())
    }

    pub(crate) fn burst(&mut self, id: &str, requests: Arc<[Request]>, callers: usize) {
        let (id, next) = (id.to_owned(), Arc::default());
        let callers = (0..callers).map(|_| started(call_each(Arc::clone(&requests), Arc::clone(&next))));
        let callers: JoinSet<_> = callers.collect();
        self.tasks
            .spawn(async move { report(&id, callers.join_all().await.into_iter().collect()) });
    }
}

/// Polls a call once, so that it has its place in the client before the driver replies.
fn started<F: Future>(call: F) -> impl Future<Output = F::Output> {
    let mut call = Box::pin(call);
    let first_poll = call.as_mut().poll(&mut Context::from_waker(Waker::noop()));
    async move {
        match first_poll {
            Poll::Ready(output) => output,
            Poll::Pending => call.await,
        }
    }
}

async fn call_each(requests: Arc<[Request]>, next: Arc<AtomicUsize>) -> Outcome {
    while let Some(request) = requests.get(next.fetch_add(1, Ordering::Relaxed)) {
        work(acquire(request.clone()).await?, async {}).await?;
    }
    Ok(())
}

async fn acquire(request: Request) -> Result<MultiLease, String> {
    match request.acquire_all().await {
        Ok(leases) => Ok(leases),
        Err(AcquireError::Held { .. }) => Err("held".to_owned()),
        Err(error) => Err(format!("error {error:?}")),
    }
}

async fn work(leases: MultiLease, work: impl Future<Output = ()>) -> Outcome {
    leases.run(work).await.map_err(|_| "lost")?;
    match leases.release().await {
        Ok(()) => Ok(()),
        Err(ReleaseError::Lost { .. }) => Err("lost".to_owned()),
        Err(error) => Err(format!("error {error:?}")),
    }
}

fn report(id: &str, outcome: Outcome) {
    println!("ended {id} {}", outcome.err().as_deref().unwrap_or("ok"));
}
