//! The closed-loop load generator: each client sends its next request when the previous one is answered.

use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::task::JoinSet;

use super::work::{Caller, HOLD, Held, REST, Turn, Work};
use crate::samples::{Samples, micros};
use crate::stopwatch::Stopwatch;
use crate::{Error, host};

/// One client's part in a turn.
pub(super) trait Load: Send + Sized + 'static {
    /// Performs one operation or batch and records its latency.
    fn step(&mut self, seen: &mut Samples) -> impl Future<Output = Result<(), Error>> + Send;
    /// Releases what the turn acquired. Left to expire, it would take CPU time from another system's turn.
    fn clean_up(self) -> impl Future<Output = Result<(), Error>> + Send;
}

/// Runs `loads` for about `time`. `servers` are the ids of the processes whose CPU time is counted.
pub(super) async fn drive<L: Load>(
    loads: Vec<L>,
    work: Work,
    time: Duration,
    servers: &[u32],
) -> Result<Turn, Error> {
    let cpu = || Ok::<_, Error>((host::cpu_time(servers)?, host::cpu_time(&[std::process::id()])?));
    let before = cpu()?;
    let watch = Stopwatch::start();
    let mut ended = all(loads.into_iter().map(|mut load| async move {
        let mut seen = Samples::default();
        while watch.elapsed() < time {
            load.step(&mut seen).await?;
        }
        Ok((load, seen))
    }))
    .await?;
    let seconds = watch.elapsed().as_secs_f64();
    let after = cpu()?;
    let mut seen = Samples::default();
    for (_, samples) in &mut ended {
        seen.append(std::mem::take(samples));
    }
    all(ended.into_iter().map(|(load, _)| load.clean_up())).await?;
    let operations = seen.len() * usize::from(work.depth());
    Ok(Turn {
        rate: operations as f64 / seconds,
        median_us: micros(seen.median()),
        p99_us: micros(seen.exceeded_by_one_in(100)),
        operations,
        server_cpu_us: micros(after.0.saturating_sub(before.0)),
        client_cpu_us: micros(after.1.saturating_sub(before.1)),
    })
}

/// Runs each future as a task, until all are done or one fails.
pub(super) fn all<T: Send + 'static>(
    each: impl Iterator<Item: Future<Output = Result<T, Error>> + Send + 'static>,
) -> impl Future<Output = Result<Vec<T>, Error>> + Send {
    let mut running: JoinSet<_> = each.collect();
    async move {
        let mut done = Vec::new();
        while let Some(ended) = running.join_next().await {
            done.push(ended??);
        }
        Ok(done)
    }
}

/// When the contended name was released, and by which client.
type Released = Arc<Mutex<Option<(Stopwatch, usize)>>>;

/// A client that has one request in flight.
pub(super) struct Worker<C> {
    caller: C,
    work: Work,
    /// Held for the whole turn.
    own: Held,
    contended: String,
    released: Released,
    number: usize,
    steps: u64,
    taken: Vec<Held>,
}

impl<C: Caller> Worker<C> {
    /// Has each caller acquire and renew a lease, so that its connection is warm.
    pub(super) async fn prepare(callers: Vec<C>, work: Work, round: usize) -> Result<Vec<Self>, Error> {
        let contended = format!("bench:{}:{round}:{}", work.key(), callers.len());
        let released = Released::default();
        all(callers.into_iter().enumerate().map(|(number, mut caller)| {
            let (contended, released) = (contended.clone(), Arc::clone(&released));
            async move {
                let own = caller.acquire(format!("{contended}:{number}")).await?;
                caller.renew(&own).await?;
                Ok(Self {
                    caller,
                    work,
                    own,
                    contended,
                    released,
                    number,
                    steps: 0,
                    taken: Vec::new(),
                })
            }
        }))
        .await
    }

    async fn acquire(&mut self) -> Result<Held, Error> {
        let name = format!("{}:{}", self.own.name, self.steps);
        self.caller.acquire(name).await
    }

    async fn hand_over(&mut self, seen: &mut Samples) -> Result<(), Error> {
        let name = self.contended.clone();
        let held = self.caller.acquire_in_turn(name, &self.own).await?;
        let last = *self.released.lock().unwrap_or_else(PoisonError::into_inner);
        // A grant to the client that just released the name is not a handover.
        if let Some((since, by)) = last
            && by != self.number
        {
            seen.push(since.elapsed());
        }
        if self.work == Work::HandOverHeld {
            tokio::time::sleep(HOLD).await;
        }
        let now = (Stopwatch::start(), self.number);
        *self.released.lock().unwrap_or_else(PoisonError::into_inner) = Some(now);
        self.caller.release_in_turn(held).await?;
        tokio::time::sleep(REST).await;
        Ok(())
    }
}

impl<C: Caller> Load for Worker<C> {
    async fn step(&mut self, seen: &mut Samples) -> Result<(), Error> {
        self.steps += 1;
        let asked = Stopwatch::start();
        match (self.work, self.steps % 10) {
            (Work::HandOver | Work::HandOverHeld, _) => return self.hand_over(seen).await,
            (Work::Set | Work::Acquire, _) | (Work::Mixed, 1 | 6) => {
                let held = self.acquire().await?;
                self.taken.push(held);
            }
            (Work::SetRelease | Work::AcquireRelease, _) => {
                let held = self.acquire().await?;
                self.caller.release(held).await?;
            }
            (Work::Mixed, 2 | 7) => {
                let held = self.taken.pop().ok_or("no lease to release")?;
                self.caller.release(held).await?;
            }
            (Work::Mixed, 3) => self.caller.look(&self.own).await?,
            (Work::Renew | Work::Mixed, _) => self.caller.renew(&self.own).await?,
            (other, _) => return Err(format!("{} needs a RESP pipeline", other.key()).into()),
        }
        seen.push(asked.elapsed());
        Ok(())
    }

    async fn clean_up(mut self) -> Result<(), Error> {
        self.taken.push(self.own);
        self.caller.release_all(self.taken).await
    }
}
