//! The figures of the `ratios` benchmark, and their regression limits.

use std::fmt::Write as _;

use crate::limit::{ABSOLUTE, Limit, RATIO, SIZE, ceiling, floor};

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
    limit: Limit,
    unit: &'static str,
}

const ROWS: [Row; 30] = [
    Row {
        figure: Figure::ApplyAcquire,
        what: "state machine: apply one acquire, 1,000,000 live leases, mixed TTLs, median",
        limit: ceiling(0.47, ABSOLUTE),
        unit: "us",
    },
    Row {
        figure: Figure::SharedRenewal,
        what: "state machine: renew a shared lease, 10,000 co-holders / 10",
        limit: ceiling(0.97, RATIO),
        unit: "times",
    },
    Row {
        figure: Figure::DecodeRequest,
        what: "RESP: decode one SET NX PX in a pipeline of 64, median",
        limit: ceiling(0.07, ABSOLUTE),
        unit: "us",
    },
    Row {
        figure: Figure::LeaseBytes,
        what: "state machine: memory per live lease, 24-byte name and owner",
        limit: ceiling(148.0, SIZE),
        unit: "bytes",
    },
    Row {
        figure: Figure::MemoryAcquire,
        what: "embedded in memory: acquire by one caller, median",
        limit: ceiling(11.8, ABSOLUTE),
        unit: "us",
    },
    Row {
        figure: Figure::MemoryRelease,
        what: "embedded in memory: release by one caller, median",
        limit: ceiling(11.9, ABSOLUTE),
        unit: "us",
    },
    Row {
        figure: Figure::DiskRate,
        what: "embedded on disk: 256 callers / bare fdatasync loop",
        limit: floor(30.3, RATIO),
        unit: "times",
    },
    Row {
        figure: Figure::ExpiryInMemory,
        what: "in memory: max acquire latency while 1,000,000 leases expire",
        limit: ceiling(4.1, ABSOLUTE),
        unit: "ms",
    },
    Row {
        figure: Figure::ExpiryOnDisk,
        what: "on disk: max acquire latency while 1,000,000 leases expire",
        limit: ceiling(14.0, ABSOLUTE),
        unit: "ms",
    },
    Row {
        figure: Figure::SnapshotInMemory,
        what: "in memory: max acquire latency during a snapshot of 1,000,000 leases",
        limit: ceiling(4.6, ABSOLUTE),
        unit: "ms",
    },
    Row {
        figure: Figure::SnapshotOnDisk,
        what: "on disk: max acquire latency during a snapshot of 1,000,000 leases",
        limit: ceiling(6.2, ABSOLUTE),
        unit: "ms",
    },
    Row {
        figure: Figure::ClaimRate,
        what: "ledger on sled: 256 callers / bare fdatasync loop",
        limit: floor(1.77, RATIO),
        unit: "times",
    },
    Row {
        figure: Figure::ClaimGroup,
        what: "ledger on sled: 256 callers / one caller",
        limit: floor(7.83, RATIO),
        unit: "times",
    },
    Row {
        figure: Figure::ClaimsInPostgres,
        what: "ledger in PostgreSQL: 64 callers / hand-written transaction, 64 connections",
        limit: floor(2.06, RATIO),
        unit: "times",
    },
    Row {
        figure: Figure::DeliveriesOfSled,
        what: "publisher, ledger on sled: deliveries to a local server",
        limit: floor(9_564.0, ABSOLUTE),
        unit: "per second",
    },
    Row {
        figure: Figure::DeliveriesOfPostgres,
        what: "publisher, ledger in PostgreSQL: deliveries to a local server",
        limit: floor(6_862.0, ABSOLUTE),
        unit: "per second",
    },
    Row {
        figure: Figure::OneClaimInPostgres,
        what: "ledger in PostgreSQL: one caller / hand-written transaction, one connection",
        limit: floor(0.48, RATIO),
        unit: "times",
    },
    Row {
        figure: Figure::DistantClaimInPostgres,
        what: "ledger in PostgreSQL: one caller / hand-written transaction, 0.5 ms each way",
        limit: floor(2.58, RATIO),
        unit: "times",
    },
    Row {
        figure: Figure::BatchRate,
        what: "ledger on sled: 1,000,000 claims through batch HTTP",
        limit: floor(22_159.0, ABSOLUTE),
        unit: "per second",
    },
    Row {
        figure: Figure::CpuGrowth,
        what: "ledger on sled: CPU per claim at 1,000,000 / at 100,000",
        limit: ceiling(1.38, RATIO),
        unit: "times",
    },
    Row {
        figure: Figure::ClaimBytes,
        what: "ledger on sled: disk per claim at 1,000,000",
        limit: ceiling(388.0, SIZE),
        unit: "bytes",
    },
    Row {
        figure: Figure::ClaimBytesInPostgres,
        what: "ledger in PostgreSQL: disk per claim at 1,000,000",
        limit: ceiling(2_387.0, SIZE),
        unit: "bytes",
    },
    Row {
        figure: Figure::MemoryOfSled,
        what: "ledger on sled: peak memory at 1,000,000 claims",
        limit: ceiling(498.0, SIZE),
        unit: "MiB",
    },
    Row {
        figure: Figure::MemoryOfPostgres,
        what: "ledger in PostgreSQL: peak memory of audit and export",
        limit: ceiling(61.0, SIZE),
        unit: "MiB",
    },
    Row {
        figure: Figure::AuditOfSled,
        what: "audit of 1,000,000 claims on sled",
        limit: ceiling(17.3, ABSOLUTE),
        unit: "s",
    },
    Row {
        figure: Figure::ExportOfSled,
        what: "export of 1,000,000 claims on sled",
        limit: ceiling(17.6, ABSOLUTE),
        unit: "s",
    },
    Row {
        figure: Figure::AuditOfPostgres,
        what: "audit of 1,000,000 claims in PostgreSQL",
        limit: ceiling(33.7, ABSOLUTE),
        unit: "s",
    },
    Row {
        figure: Figure::ExportOfPostgres,
        what: "export of 1,000,000 claims in PostgreSQL",
        limit: ceiling(22.4, ABSOLUTE),
        unit: "s",
    },
    Row {
        figure: Figure::AuditRateOfPostgres,
        what: "PostgreSQL: claims audited per second / claims written per second in batches",
        limit: floor(6.39, RATIO),
        unit: "times",
    },
    Row {
        figure: Figure::ExportRateOfPostgres,
        what: "PostgreSQL: claims exported per second / claims written per second in batches",
        limit: floor(11.02, RATIO),
        unit: "times",
    },
];

/// What a run found.
#[derive(Debug, Default)]
pub struct Findings {
    found: Vec<(Figure, f64)>,
}

impl Findings {
    /// Takes note of a figure.
    pub fn note(&mut self, figure: Figure, value: f64) {
        self.found.push((figure, value));
    }

    /// Whether every figure that was measured is within its limit.
    #[must_use]
    pub fn all_hold(&self) -> bool {
        self.rows().all(|(row, value)| row.limit.allows(value))
    }

    /// The figures beside their limits, as a table in Markdown.
    #[must_use]
    pub fn table(&self) -> String {
        let mut table = String::from("| figure | limit | measured | |\n|---|---|---|---|\n");
        for (row, value) in self.rows() {
            let unit = row.unit;
            let limit = row.limit.show(|limit| format!("{limit:.2} {unit}"));
            let verdict = if row.limit.allows(value) {
                "passed"
            } else {
                "**failed**"
            };
            // Writing to a string cannot fail.
            let _ = writeln!(
                table,
                "| {} | {limit} | {value:.2} {unit} | {verdict} |",
                row.what
            );
        }
        table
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
    fn one_figure_beyond_its_limit_fails_the_run() {
        let mut findings = Findings::default();
        findings.note(Figure::DiskRate, 28.0);
        findings.note(Figure::ApplyAcquire, 1.4);
        assert!(findings.all_hold());
        findings.note(Figure::ClaimGroup, 2.9);
        assert!(!findings.all_hold());
        assert!(
            findings
                .table()
                .contains("| ≥ 6.26 times | 2.90 times | **failed** |")
        );
    }
}
