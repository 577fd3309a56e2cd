//! Measures a single node's resident memory as leases are added and deleted.

use std::time::Duration;

use lease_core::machine::Limits;
use tokio::time::sleep;

use super::report::{Verdict, mebibytes};
use super::resp::Connection;
use super::rows::{Figure, Row};
use super::servers::{Build, Running, Starter};
use super::slow::Speed;
use super::systems::System;
use crate::limit::Limit;
use crate::programs::find;
use crate::stopwatch::Stopwatch;
use crate::{Error, host};

const MILLION: u64 = 1_000_000;
/// The pause before each reading of a loaded server. Loading triggers a snapshot, and the server returns that
/// snapshot's memory up to 3 s after it has been written.
const SETTLE: Duration = Duration::from_secs(10);
/// How long a server that stays below the limit may take to return memory, once it retains no end reasons.
const PATIENCE: Duration = Duration::from_secs(120);

/// A server and its resident bytes at each stage.
struct Subject {
    running: Running,
    system: System,
    build: Build,
    empty: u64,
    one_million: u64,
    two_million: u64,
    deleted: u64,
}

impl Subject {
    fn resident(&mut self) -> Result<u64, Error> {
        self.running.check()?;
        Ok(host::resident_bytes_of(&self.running.process_ids()))
    }

    /// Takes the readings. The second million and the deletion are needed only for the row `returning`.
    async fn measure(&mut self, returning: Option<&Row>) -> Result<(), Error> {
        let mut connection = Connection::open(self.running.leader()?).await?;
        self.empty = self.resident()?;
        connection.fill(0..MILLION).await?;
        sleep(SETTLE).await;
        self.one_million = self.resident()?;
        let Some(returning) = returning else {
            return Ok(());
        };
        connection.fill(MILLION..2 * MILLION).await?;
        sleep(SETTLE).await;
        self.two_million = self.resident()?;
        connection.delete(0..2 * MILLION).await?;
        // Until then, lease-store must remember why each lease ended.
        sleep(Duration::from_millis(Limits::default().request_memory_ms)).await;
        let waiting = Stopwatch::start();
        self.deleted = self.resident()?;
        loop {
            let before = self.figure(returning);
            sleep(SETTLE).await;
            self.deleted = self.resident()?;
            if is_final(before, self.figure(returning), waiting.elapsed(), returning.limit) {
                return Ok(());
            }
        }
    }

    fn figure(&self, row: &Row) -> f64 {
        let growth = |bytes: u64| bytes as f64 - self.empty as f64;
        match row.figure {
            Figure::LeaseMemory => growth(self.one_million) / MILLION as f64,
            _ => 100.0 * (1.0 - growth(self.deleted) / growth(self.two_million)),
        }
    }
}

/// Whether the percentage `returned` is the result: it has stopped rising, and it passes or the server has had its time.
fn is_final(before: f64, returned: f64, waited: Duration, limit: Limit) -> bool {
    returned < before + 1.0 && (limit.allows(returned) || waited >= PATIENCE)
}

/// Measures the memory rows among `rows`, beside Redis if it is installed.
pub(super) async fn run(starter: &Starter, rows: &[&Row]) -> Result<Vec<Verdict>, Error> {
    let wanted = |figure| rows.iter().copied().find(|row| row.figure == figure);
    let returning = wanted(Figure::ReturnedMemory);
    let ours = starter
        .builds(System::OneNode)
        .iter()
        .map(|build| (System::OneNode, *build));
    let redis = find("redis-server").map(|_| (System::RedisSynced, Build::Current));
    // The servers run concurrently, so that they share the long wait.
    let subjects = ours.chain(redis).map(async |(system, build)| {
        let running = starter.start(system, build, Speed::Native).await?;
        let mut subject = Subject {
            running,
            system,
            build,
            empty: 0,
            one_million: 0,
            two_million: 0,
            deleted: 0,
        };
        subject.measure(returning).await?;
        Ok::<_, Error>(subject)
    });
    let subjects = futures_util::future::try_join_all(subjects).await?;
    let subject = |system, build| {
        subjects
            .iter()
            .find(|it| (it.system, it.build) == (system, build))
    };
    let ours = subject(System::OneNode, Build::Current).ok_or("lease-store was not measured")?;
    let judge = |row: &Row| {
        let shown = |subject: &Subject| row.unit.show(subject.figure(row));
        let mut details = match row.figure {
            Figure::LeaseMemory => format!("{} in total", mebibytes(ours.one_million)),
            _ => format!(
                "From {} to {}",
                mebibytes(ours.two_million),
                mebibytes(ours.deleted)
            ),
        };
        if let Some(redis) = subject(System::RedisSynced, Build::Current) {
            details += &format!("; Redis: {}", shown(redis));
        }
        row.verdict(
            ours.figure(row),
            details,
            subject(System::OneNode, Build::Baseline).map(shown),
        )
    };
    Ok([wanted(Figure::LeaseMemory), returning]
        .into_iter()
        .flatten()
        .map(judge)
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The result for a server whose successive readings are `percentages`, and then stay at the last.
    fn result(percentages: &[f64]) -> f64 {
        let reading = |at: u32| percentages[(at as usize).min(percentages.len() - 1)];
        let ends = |at: &u32| is_final(reading(at - 1), reading(*at), SETTLE * *at, Limit::AtLeast(80.0));
        reading((1..100).find(ends).unwrap())
    }

    #[test]
    fn a_slow_host_has_the_result_of_a_fast_one() {
        assert_eq!(result(&[61.0, 90.0]), 90.0);
        assert_eq!(result(&[40.0, 40.0, 40.0, 55.0, 70.0, 82.0, 86.0, 90.0]), 90.0);
    }

    #[test]
    fn the_wait_ends_for_a_server_that_keeps_its_memory() {
        assert_eq!(result(&[61.0]), 61.0);
    }
}
