//! The figures of the `ratios` benchmark, and their regression limits.

use std::fmt::Write as _;
use std::process::{Command, Stdio};

use crate::Error;
use crate::limit::{ABSOLUTE, Limit, RATIO, SIZE, ceiling, floor};
use crate::options::Options;

/// A figure that has a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Figure {
    /// `LeaseMachine::apply` of one acquire.
    ApplyAcquire,
    /// A renewal among 10,000 co-holders beside one among 10.
    SharedRenewal,
    /// Decoding one request.
    DecodeRequest,
    /// Memory of one live lease.
    LeaseBytes,
    /// One caller's acquire, in memory.
    MemoryAcquire,
    /// One caller's release, in memory.
    MemoryRelease,
    /// 256 callers on disk beside the bare disk.
    DiskRate,
    /// The longest acquire while leases end, in memory.
    ExpiryInMemory,
    /// The longest acquire while leases end, on disk.
    ExpiryOnDisk,
    /// The longest acquire during a snapshot, in memory.
    SnapshotInMemory,
    /// The longest acquire during a snapshot, on disk.
    SnapshotOnDisk,
    /// 256 claims beside the bare disk.
    ClaimRate,
    /// 256 claims beside one.
    ClaimGroup,
    /// 64 claims in PostgreSQL beside the hand-written transaction.
    ClaimsInPostgres,
    /// A publisher of a ledger on sled.
    DeliveriesOfSled,
    /// A publisher of a ledger in PostgreSQL.
    DeliveriesOfPostgres,
    /// One caller in PostgreSQL beside the hand-written transaction.
    OneClaimInPostgres,
    /// The same, with a delay of 0.5 ms each way.
    DistantClaimInPostgres,
    /// Claims per second through batch HTTP on sled.
    BatchRate,
    /// CPU time per claim at a million beside that at 100,000.
    CpuGrowth,
    /// Disk space per claim on sled.
    ClaimBytes,
    /// Disk space per claim in PostgreSQL.
    ClaimBytesInPostgres,
    /// Peak memory of a service on sled.
    MemoryOfSled,
    /// Peak memory of a service that audits and exports PostgreSQL.
    MemoryOfPostgres,
    /// An audit of a ledger on sled.
    AuditOfSled,
    /// An export of a ledger on sled.
    ExportOfSled,
    /// An audit of a ledger in PostgreSQL.
    AuditOfPostgres,
    /// An export of a ledger in PostgreSQL.
    ExportOfPostgres,
    /// The rate of that audit beside the rate of batch claims.
    AuditRateOfPostgres,
    /// The same for the export.
    ExportRateOfPostgres,
}

/// One line of the report.
#[derive(Debug, Clone, Copy)]
struct Row {
    figure: Figure,
    what: &'static str,
    rule: Rule,
    unit: &'static str,
}

/// Where a figure's limit comes from.
#[derive(Debug, Clone, Copy)]
enum Rule {
    /// A size, which is the same on every processor.
    Fixed(Limit),
    /// The baseline's figure, divided by this tolerance.
    Floor(f64),
    /// The baseline's figure, multiplied by this tolerance.
    Ceiling(f64),
}

const ROWS: [Row; 30] = [
    Row {
        figure: Figure::ApplyAcquire,
        what: "state machine: apply one acquire, 1,000,000 live leases, mixed TTLs, median",
        rule: Rule::Ceiling(ABSOLUTE),
        unit: "us",
    },
    Row {
        figure: Figure::SharedRenewal,
        what: "state machine: renew a shared lease, 10,000 co-holders / 10",
        rule: Rule::Ceiling(RATIO),
        unit: "times",
    },
    Row {
        figure: Figure::DecodeRequest,
        what: "RESP: decode one SET NX PX in a pipeline of 64, median",
        rule: Rule::Ceiling(ABSOLUTE),
        unit: "us",
    },
    Row {
        figure: Figure::LeaseBytes,
        what: "state machine: memory per live lease, 24-byte name and owner",
        rule: Rule::Fixed(ceiling(148.0, SIZE)),
        unit: "bytes",
    },
    Row {
        figure: Figure::MemoryAcquire,
        what: "embedded in memory: acquire by one caller, median",
        rule: Rule::Ceiling(ABSOLUTE),
        unit: "us",
    },
    Row {
        figure: Figure::MemoryRelease,
        what: "embedded in memory: release by one caller, median",
        rule: Rule::Ceiling(ABSOLUTE),
        unit: "us",
    },
    Row {
        figure: Figure::DiskRate,
        what: "embedded on disk: 256 callers / bare fdatasync loop",
        rule: Rule::Floor(RATIO),
        unit: "times",
    },
    Row {
        figure: Figure::ExpiryInMemory,
        what: "in memory: max acquire latency while 1,000,000 leases expire",
        rule: Rule::Ceiling(ABSOLUTE),
        unit: "ms",
    },
    Row {
        figure: Figure::ExpiryOnDisk,
        what: "on disk: max acquire latency while 1,000,000 leases expire",
        rule: Rule::Ceiling(ABSOLUTE),
        unit: "ms",
    },
    Row {
        figure: Figure::SnapshotInMemory,
        what: "in memory: max acquire latency during a snapshot of 1,000,000 leases",
        rule: Rule::Ceiling(ABSOLUTE),
        unit: "ms",
    },
    Row {
        figure: Figure::SnapshotOnDisk,
        what: "on disk: max acquire latency during a snapshot of 1,000,000 leases",
        rule: Rule::Ceiling(ABSOLUTE),
        unit: "ms",
    },
    Row {
        figure: Figure::ClaimRate,
        what: "ledger on sled: 256 callers / bare fdatasync loop",
        rule: Rule::Floor(RATIO),
        unit: "times",
    },
    Row {
        figure: Figure::ClaimGroup,
        what: "ledger on sled: 256 callers / one caller",
        rule: Rule::Floor(RATIO),
        unit: "times",
    },
    Row {
        figure: Figure::ClaimsInPostgres,
        what: "ledger in PostgreSQL: 64 callers / hand-written transaction, 64 connections",
        rule: Rule::Floor(RATIO),
        unit: "times",
    },
    Row {
        figure: Figure::DeliveriesOfSled,
        what: "publisher, ledger on sled: deliveries to a local server",
        rule: Rule::Floor(ABSOLUTE),
        unit: "per second",
    },
    Row {
        figure: Figure::DeliveriesOfPostgres,
        what: "publisher, ledger in PostgreSQL: deliveries to a local server",
        rule: Rule::Floor(ABSOLUTE),
        unit: "per second",
    },
    Row {
        figure: Figure::OneClaimInPostgres,
        what: "ledger in PostgreSQL: one caller / hand-written transaction, one connection",
        rule: Rule::Floor(RATIO),
        unit: "times",
    },
    Row {
        figure: Figure::DistantClaimInPostgres,
        what: "ledger in PostgreSQL: one caller / hand-written transaction, 0.5 ms each way",
        rule: Rule::Floor(RATIO),
        unit: "times",
    },
    Row {
        figure: Figure::BatchRate,
        what: "ledger on sled: 1,000,000 claims through batch HTTP",
        rule: Rule::Floor(ABSOLUTE),
        unit: "per second",
    },
    Row {
        figure: Figure::CpuGrowth,
        what: "ledger on sled: CPU per claim at 1,000,000 / at 100,000",
        rule: Rule::Ceiling(RATIO),
        unit: "times",
    },
    Row {
        figure: Figure::ClaimBytes,
        what: "ledger on sled: disk per claim at 1,000,000",
        rule: Rule::Fixed(ceiling(388.0, SIZE)),
        unit: "bytes",
    },
    Row {
        figure: Figure::ClaimBytesInPostgres,
        what: "ledger in PostgreSQL: disk per claim at 1,000,000",
        rule: Rule::Fixed(ceiling(2_387.0, SIZE)),
        unit: "bytes",
    },
    Row {
        figure: Figure::MemoryOfSled,
        what: "ledger on sled: peak memory at 1,000,000 claims",
        rule: Rule::Fixed(ceiling(498.0, SIZE)),
        unit: "MiB",
    },
    Row {
        figure: Figure::MemoryOfPostgres,
        what: "ledger in PostgreSQL: peak memory of audit and export",
        rule: Rule::Fixed(ceiling(61.0, SIZE)),
        unit: "MiB",
    },
    Row {
        figure: Figure::AuditOfSled,
        what: "audit of 1,000,000 claims on sled",
        rule: Rule::Ceiling(ABSOLUTE),
        unit: "s",
    },
    Row {
        figure: Figure::ExportOfSled,
        what: "export of 1,000,000 claims on sled",
        rule: Rule::Ceiling(ABSOLUTE),
        unit: "s",
    },
    Row {
        figure: Figure::AuditOfPostgres,
        what: "audit of 1,000,000 claims in PostgreSQL",
        rule: Rule::Ceiling(ABSOLUTE),
        unit: "s",
    },
    Row {
        figure: Figure::ExportOfPostgres,
        what: "export of 1,000,000 claims in PostgreSQL",
        rule: Rule::Ceiling(ABSOLUTE),
        unit: "s",
    },
    Row {
        figure: Figure::AuditRateOfPostgres,
        what: "PostgreSQL: claims audited per second / claims written per second in batches",
        rule: Rule::Floor(RATIO),
        unit: "times",
    },
    Row {
        figure: Figure::ExportRateOfPostgres,
        what: "PostgreSQL: claims exported per second / claims written per second in batches",
        rule: Rule::Floor(RATIO),
        unit: "times",
    },
];

/// What a run found.
#[derive(Debug, Default)]
pub struct Findings {
    found: Vec<(Figure, f64)>,
    /// What the baseline printed, which includes its [`Findings::table`].
    baseline: String,
}

impl Findings {
    /// Runs the baseline, if the options name one.
    ///
    /// # Errors
    /// It does not start, or reports no figure.
    pub fn new(options: &Options) -> Result<Self, Error> {
        let mut findings = Self::default();
        if let Some(program) = &options.baseline {
            // Its exit status tells only whether it met its own limits.
            let output = Command::new(program)
                .args(options.for_baseline())
                .stderr(Stdio::inherit())
                .output();
            let output = output.map_err(|error| format!("cannot start {}: {error}", program.display()))?;
            findings.baseline = String::from_utf8(output.stdout)?;
            if ROWS.iter().all(|row| findings.reference(row).is_none()) {
                return Err(format!("the baseline {} reported no figure", program.display()).into());
            }
        }
        Ok(findings)
    }

    /// Takes note of a figure.
    pub fn note(&mut self, figure: Figure, value: f64) {
        self.found.push((figure, value));
    }

    /// Whether every figure that was measured is within its limit.
    #[must_use]
    pub fn all_hold(&self) -> bool {
        self.rows().all(|(row, value)| self.limit(&row).allows(value))
    }

    /// The figures beside their limits, as a table in Markdown.
    #[must_use]
    pub fn table(&self) -> String {
        let mut table = String::from("| figure | limit | measured | |\n|---|---|---|---|\n");
        for (row, value) in self.rows() {
            let unit = row.unit;
            let limit = self.limit(&row);
            let verdict = match limit {
                Limit::Unchecked => "reported",
                _ if limit.allows(value) => "passed",
                Limit::AtLeast(_) | Limit::AtMost(_) => "**failed**",
            };
            let limit = limit.show(|limit| format!("{limit:.2} {unit}"));
            // Writing to a string cannot fail.
            let _ = writeln!(
                table,
                "| {} | {limit} | {value:.2} {unit} | {verdict} |",
                row.what
            );
        }
        table
    }

    fn limit(&self, row: &Row) -> Limit {
        match (row.rule, self.reference(row)) {
            (Rule::Fixed(limit), _) => limit,
            (Rule::Floor(tolerance), Some(reference)) => floor(reference, tolerance),
            (Rule::Ceiling(tolerance), Some(reference)) => ceiling(reference, tolerance),
            (_, None) => Limit::Unchecked,
        }
    }

    fn reference(&self, row: &Row) -> Option<f64> {
        let (_, cells) = self.baseline.rsplit_once(&format!("| {} |", row.what))?;
        cells.split('|').nth(1)?.split_whitespace().next()?.parse().ok()
    }

    fn rows(&self) -> impl Iterator<Item = (Row, f64)> {
        ROWS.into_iter().flat_map(|row| {
            let of_it = self.found.iter().filter(move |(figure, _)| *figure == row.figure);
            of_it.map(move |(_, value)| (row, *value))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_speed_fails_only_if_the_baseline_is_clearly_better() {
        let mut baseline = Findings::default();
        baseline.note(Figure::DiskRate, 3.0);
        baseline.note(Figure::ApplyAcquire, 90.0);
        baseline.note(Figure::ClaimGroup, 7.83);
        assert!(baseline.all_hold());

        let mut findings = Findings {
            baseline: baseline.table(),
            ..Findings::default()
        };
        findings.note(Figure::DiskRate, 2.8);
        findings.note(Figure::ApplyAcquire, 100.0);
        assert!(findings.all_hold());
        assert!(findings.table().contains("| ≤ 360.00 us | 100.00 us | passed |"));
        findings.note(Figure::ClaimGroup, 2.9);
        assert!(!findings.all_hold());
        assert!(
            findings
                .table()
                .contains("| ≥ 6.26 times | 2.90 times | **failed** |")
        );
    }
}
