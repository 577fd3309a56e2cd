//! The protection ladder: runs twelve scenarios under ten protections, and compares the results with the manual's table.
//!
//! Each scenario's module provides its row. The rows run in real time, because Redis's clock cannot be paused.

mod lock;
mod records;
mod trial;

use std::fmt;
use std::net::SocketAddr;

use lease_store::{Server, ServerConfig, StoreConfig};
use reward_ledger::testing::server::installed_or_skip;
use tests::redis_server::Redis;

use self::records::Reply;
pub(crate) use self::trial::{SHORT_TTL, Trial};
use crate::stage::in_background;

const MANUAL: &str = include_str!("../../../docs/reference/protection-ladder.md");

/// A protection, in the order of the table's columns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rung {
    PlainLock,
    CompareAndDelete,
    LongerTtl,
    Watchdog,
    Redlock,
    NaiveSql,
    CheckedToken,
    UniqueKey,
    Receipts,
    Outbox,
}

impl Rung {
    const ALL: [Self; 10] = [
        Self::PlainLock,
        Self::CompareAndDelete,
        Self::LongerTtl,
        Self::Watchdog,
        Self::Redlock,
        Self::NaiveSql,
        Self::CheckedToken,
        Self::UniqueKey,
        Self::Receipts,
        Self::Outbox,
    ];

    fn uses_redis(self) -> bool {
        self <= Self::Redlock
    }
}

/// One cell of the table.
pub(crate) struct Failures {
    duplicates: usize,
    lost: usize,
    without_receipt: usize,
}

impl Failures {
    /// For an effect that was due once, and happened `count` times.
    pub(crate) fn of_effect(count: usize) -> Self {
        Self {
            duplicates: count.saturating_sub(1),
            lost: usize::from(count == 0),
            without_receipt: 0,
        }
    }

    /// Also counts those replies to a valid holder that have no receipt.
    pub(crate) fn with_replies(mut self, replies: &[Reply]) -> Self {
        self.without_receipt = replies.iter().filter(|reply| **reply != Reply::Receipt).count();
        self
    }
}

impl fmt::Display for Failures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts: Vec<_> = [
            ("", self.duplicates),
            ("-", self.lost),
            ("?", self.without_receipt),
        ]
        .into_iter()
        .filter(|(_, count)| *count > 0)
        .map(|(sign, count)| format!("{sign}{count}"))
        .collect();
        if parts.is_empty() {
            return f.write_str("0");
        }
        f.write_str(&parts.join(" "))
    }
}

struct Ladder {
    /// The rungs whose servers are installed.
    rungs: Vec<Rung>,
    masters: Vec<Redis>,
    lease_store: Server,
    mismatches: Vec<String>,
}

#[expect(clippy::print_stdout, reason = "the test prints the table")]
impl Ladder {
    async fn start() -> Self {
        let masters: Vec<_> = (0..3).map_while(|_| Redis::start()).collect();
        let mut rungs = Rung::ALL.to_vec();
        if masters.is_empty() {
            rungs.retain(|rung| !rung.uses_redis());
        }
        if !installed_or_skip() {
            rungs.retain(|rung| *rung != Rung::NaiveSql);
        }
        let any_port = "127.0.0.1:0".parse().unwrap();
        let config = ServerConfig::new(StoreConfig::in_memory(), any_port, any_port);
        Self {
            rungs,
            masters,
            lease_store: Server::start(config).await.unwrap(),
            mismatches: Vec::new(),
        }
    }

    fn print_header(&self) {
        let numbers = self.rungs.iter().map(|rung| (*rung as usize + 1).to_string());
        println!("\n| Scenario | Fault | {} |", Vec::from_iter(numbers).join(" | "));
        println!("|---|---|{}", "---:|".repeat(self.rungs.len()));
    }

    /// Runs a scenario on all rungs at once, and prints its row.
    async fn row<F>(&mut self, name: &str, scenario: fn(Trial) -> F)
    where
        F: Future<Output = Failures> + Send + 'static,
    {
        // Creating the databases first keeps that work from delaying a race.
        let mut trials = Vec::new();
        for &rung in &self.rungs {
            trials.push(Trial::new(name, rung, self.lock_servers(rung)).await);
        }
        let runs = Vec::from_iter(trials.into_iter().map(scenario).map(in_background));

        let (fault, documented) = documented_row(name);
        let mut cells = Vec::new();
        for (&rung, run) in self.rungs.iter().zip(runs) {
            let failures = run
                .await
                .unwrap_or_else(|error| panic!("{name}, {rung:?}: {error}"));
            let cell = failures.to_string();
            if documented.get(rung as usize) != Some(&cell.as_str()) {
                self.mismatches.push(format!("{name}, {rung:?}: {cell}"));
            }
            cells.push(cell);
        }
        println!("| {name} | {fault} | {} |", cells.join(" | "));
    }

    fn lock_servers(&self, rung: Rung) -> Vec<SocketAddr> {
        if !rung.uses_redis() {
            return vec![self.lease_store.ready().resp];
        }
        let count = if rung == Rung::Redlock { 3 } else { 1 };
        self.masters
            .iter()
            .take(count)
            .map(|redis| redis.address)
            .collect()
    }
}

/// Returns the manual's description of a scenario, and its cells.
fn documented_row(name: &str) -> (&'static str, Vec<&'static str>) {
    let prefix = format!("| {name} |");
    let row = MANUAL.lines().find_map(|line| line.strip_prefix(&prefix));
    let row = row.unwrap_or_else(|| panic!("the manual has no row for {name}"));
    let mut columns = row.split_terminator('|').map(str::trim);
    (columns.next().unwrap(), columns.collect())
}

/// Tests that depend on a short TTL.
mod timed {
    use super::Ladder;
    use crate::{
        late_release, lost_answer, many_messages, network_cut, outside, past_the_lock, pause, payment,
        renewal, worker_dies,
    };

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn each_protection_survives_the_faults_that_the_manual_lists() {
        let mut ladder = Ladder::start().await;
        ladder.print_header();
        ladder.row("paused-holder", pause::ladder_row).await;
        ladder.row("failed-renewal", renewal::failed_renewal_row).await;
        ladder.row("late-renewal", renewal::late_renewal_row).await;
        ladder.row("partition", network_cut::ladder_row).await;
        ladder.row("worker-crash", worker_dies::ladder_row).await;
        ladder.row("duplicate-message", many_messages::ladder_row).await;
        ladder.row("lost-commit-reply", lost_answer::ladder_row).await;
        ladder.row("lost-delivery-reply", outside::lost_reply_row).await;
        ladder.row("crash-after-commit", outside::crash_row).await;
        ladder.row("late-release", late_release::ladder_row).await;
        ladder.row("lock-bypass", past_the_lock::ladder_row).await;
        ladder.row("paused-payment", payment::ladder_row).await;
        ladder.lease_store.shutdown().await.unwrap();
        assert!(
            ladder.mismatches.is_empty(),
            "these results differ from the manual: {:#?}",
            ladder.mismatches
        );
    }
}
