//! The one generator that has every system do the work.

use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::task::JoinSet;

use super::work::{Caller, Held, REST, Turn, Work};
use crate::Error;
use crate::samples::{Samples, micros};
use crate::stopwatch::Stopwatch;

/// Has these callers do this work, each again as soon as it is answered, for about `time`. No other turn may have the same
/// round and number of callers: its names would be taken.
///
/// Off the clock, each caller takes and renews a lease of its own before the turn, so that its connection is in use, and
/// releases all it took after it. Left to expire, that would take cores and disk from a later turn of another system.
///
/// # Errors
/// An answer is not the one that the work needs.
pub async fn drive<C: Caller>(
    callers: Vec<C>,
    work: Work,
    turn: (usize, usize),
    time: Duration,
) -> Result<Turn, Error> {
    let contended = format!("bench:{}:{}:{}", work.key(), turn.0, turn.1);
    let callers = callers.into_iter().enumerate();
    let workers =
        all(callers.map(|(number, caller)| Worker::prepare(caller, number, contended.clone(), time))).await?;
    let released: Released = Arc::default();
    let watch = Stopwatch::start();
    let mut workers = all(workers
        .into_iter()
        .map(|worker| worker.run(work, watch, Arc::clone(&released))))
    .await?;
    let seconds = watch.elapsed().as_secs_f64();
    let mut seen = Samples::default();
    for worker in &mut workers {
        seen.append(std::mem::take(&mut worker.seen));
    }
    all(workers.into_iter().map(Worker::release_all)).await?;
    #[expect(clippy::cast_precision_loss, reason = "a count of some seconds")]
    let rate = seen.len() as f64 / seconds;
    Ok(Turn {
        rate,
        median_us: micros(seen.median()),
        p99_us: micros(seen.exceeded_by_one_in(100)),
        operations: seen.len(),
    })
}

/// Runs each on a task of its own, until all are done or one fails.
fn all<T: Send + 'static>(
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

/// When the contended name was let go, and by whom.
type Released = Arc<Mutex<Option<(Stopwatch, usize)>>>;

struct Worker<C> {
    caller: C,
    /// Held for the whole turn.
    own: Held,
    contended: String,
    number: usize,
    names: u64,
    watch: Stopwatch,
    time: Duration,
    seen: Samples,
    /// What it still holds when its time is over.
    taken: Vec<Held>,
}

impl<C: Caller> Worker<C> {
    async fn prepare(mut caller: C, number: usize, contended: String, time: Duration) -> Result<Self, Error> {
        let own = caller.acquire(format!("{contended}:{number}")).await?;
        caller.renew(&own).await?;
        Ok(Self {
            caller,
            own,
            contended,
            number,
            names: 0,
            watch: Stopwatch::start(),
            time,
            seen: Samples::default(),
            taken: Vec::new(),
        })
    }

    async fn run(mut self, work: Work, watch: Stopwatch, released: Released) -> Result<Self, Error> {
        self.watch = watch;
        match work {
            Work::Set => self.set().await,
            Work::Acquire => self.acquire().await,
            Work::AcquireRelease => self.acquire_release().await,
            Work::Renew => self.renew().await,
            Work::HandOver => self.hand_over(released).await,
            Work::Mixed => self.mixed().await,
        }?;
        Ok(self)
    }

    fn goes_on(&self) -> bool {
        self.watch.elapsed() < self.time
    }

    /// A name that nobody has had.
    fn name(&mut self) -> String {
        self.names += 1;
        format!("{}:{}", self.own.name, self.names)
    }

    async fn release_all(mut self) -> Result<(), Error> {
        self.caller.release(self.own).await?;
        for held in self.taken {
            self.caller.release(held).await?;
        }
        Ok(())
    }

    async fn set(&mut self) -> Result<(), Error> {
        while self.goes_on() {
            let name = self.name();
            let asked = Stopwatch::start();
            let held = self.caller.set(name).await?;
            self.seen.push(asked.elapsed());
            self.taken.push(held);
        }
        Ok(())
    }

    async fn acquire(&mut self) -> Result<(), Error> {
        while self.goes_on() {
            let name = self.name();
            let asked = Stopwatch::start();
            let held = self.caller.acquire(name).await?;
            self.seen.push(asked.elapsed());
            self.taken.push(held);
        }
        Ok(())
    }

    async fn acquire_release(&mut self) -> Result<(), Error> {
        while self.goes_on() {
            let name = self.name();
            let asked = Stopwatch::start();
            let held = self.caller.acquire(name).await?;
            self.caller.release(held).await?;
            self.seen.push(asked.elapsed());
        }
        Ok(())
    }

    async fn renew(&mut self) -> Result<(), Error> {
        while self.goes_on() {
            let asked = Stopwatch::start();
            self.caller.renew(&self.own).await?;
            self.seen.push(asked.elapsed());
        }
        Ok(())
    }

    async fn mixed(&mut self) -> Result<(), Error> {
        'work: loop {
            for step in 0..10_u8 {
                if !self.goes_on() {
                    break 'work;
                }
                match step {
                    0 | 5 => {
                        let name = self.name();
                        let asked = Stopwatch::start();
                        let other = self.caller.acquire(name).await?;
                        self.seen.push(asked.elapsed());
                        let asked = Stopwatch::start();
                        self.caller.release(other).await?;
                        self.seen.push(asked.elapsed());
                    }
                    // The release that step 0 or 5 has done.
                    1 | 6 => {}
                    2 => {
                        let asked = Stopwatch::start();
                        self.caller.look(&self.own).await?;
                        self.seen.push(asked.elapsed());
                    }
                    _ => {
                        let asked = Stopwatch::start();
                        self.caller.renew(&self.own).await?;
                        self.seen.push(asked.elapsed());
                    }
                }
            }
        }
        Ok(())
    }

    async fn hand_over(&mut self, released: Released) -> Result<(), Error> {
        while self.goes_on() {
            let held = self
                .caller
                .acquire_in_turn(self.contended.clone(), &self.own)
                .await?;
            // A grant to whoever has just let it go hands nothing over.
            if let Some((since, by)) = take(&released)
                && by != self.number
            {
                self.seen.push(since.elapsed());
            }
            put(&released, self.number);
            self.caller.release_in_turn(held).await?;
            tokio::time::sleep(REST).await;
        }
        Ok(())
    }
}

fn take(released: &Released) -> Option<(Stopwatch, usize)> {
    released.lock().unwrap_or_else(PoisonError::into_inner).take()
}

fn put(released: &Released, by: usize) {
    *released.lock().unwrap_or_else(PoisonError::into_inner) = Some((Stopwatch::start(), by));
}
