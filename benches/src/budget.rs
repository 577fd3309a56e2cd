//! The budgets, in one table, and whether a run held them.

use std::fmt::Write as _;

/// A figure that has a budget.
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

/// Which side of a number is good.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Bound {
    /// No more than this.
    AtMost(f64),
    /// No less than this.
    AtLeast(f64),
}

/// What a figure must hold to.
#[derive(Debug, Clone, Copy)]
pub struct Budget {
    /// Which figure.
    pub figure: Figure,
    /// What is measured.
    pub what: &'static str,
    /// The bound.
    pub bound: Bound,
    /// Its unit; "times" is a ratio of two rates of one run.
    pub unit: &'static str,
    /// Why this much, and no other number.
    pub source: &'static str,
}

/// Bytes and times are for two cores of the kind that `docs/operate/performance.md` describes, with the server's allocator; ratios
/// hold anywhere.
pub const BUDGETS: [Budget; 29] = [
    Budget {
        figure: Figure::ApplyAcquire,
        what: "state machine: apply one acquire, 1,000,000 live leases, mixed TTLs, median",
        bound: Bound::AtMost(1.5),
        unit: "us",
        source: "apply is serial: at 1.5 us it leaves room for 300,000 commands a second and half of the core",
    },
    Budget {
        figure: Figure::SharedRenewal,
        what: "state machine: renew a shared lease, 10,000 co-holders / 10",
        bound: Bound::AtMost(1.1),
        unit: "times",
        source: "a renewal must not depend on the number of co-holders; a tenth allows for noise",
    },
    Budget {
        figure: Figure::DecodeRequest,
        what: "RESP: decode one SET NX PX in a pipeline of 64, median",
        bound: Bound::AtMost(0.3),
        unit: "us",
        source: "a tenth of the core at 300,000 requests a second",
    },
    Budget {
        figure: Figure::LeaseBytes,
        what: "state machine: memory per live lease, 24-byte name and owner",
        bound: Bound::AtMost(300.0),
        unit: "bytes",
        source: "the default limit of 4,000,000 leases stays near a gigabyte",
    },
    Budget {
        figure: Figure::MemoryAcquire,
        what: "embedded in memory: acquire by one caller, median",
        bound: Bound::AtMost(15.0),
        unit: "us",
        source: "tests that use the embedded store must not feel it",
    },
    Budget {
        figure: Figure::MemoryRelease,
        what: "embedded in memory: release by one caller, median",
        bound: Bound::AtMost(20.0),
        unit: "us",
        source: "as an acquire",
    },
    Budget {
        figure: Figure::DiskRate,
        what: "embedded on disk: 256 callers / bare fdatasync loop",
        bound: Bound::AtLeast(10.0),
        unit: "times",
        source: "group commit: one sync serves a batch of callers",
    },
    Budget {
        figure: Figure::ExpiryInMemory,
        what: "in memory: max acquire latency while 1,000,000 leases expire",
        bound: Bound::AtMost(50.0),
        unit: "ms",
        source: "a tenth of the shortest election timeout, and no caller's timeout",
    },
    Budget {
        figure: Figure::ExpiryOnDisk,
        what: "on disk: max acquire latency while 1,000,000 leases expire",
        bound: Bound::AtMost(50.0),
        unit: "ms",
        source: "as in memory",
    },
    Budget {
        figure: Figure::SnapshotInMemory,
        what: "in memory: max acquire latency during a snapshot of 1,000,000 leases",
        bound: Bound::AtMost(50.0),
        unit: "ms",
        source: "as for mass expiry",
    },
    Budget {
        figure: Figure::SnapshotOnDisk,
        what: "on disk: max acquire latency during a snapshot of 1,000,000 leases",
        bound: Bound::AtMost(50.0),
        unit: "ms",
        source: "as for mass expiry",
    },
    Budget {
        figure: Figure::ClaimRate,
        what: "ledger on sled: 256 callers / bare fdatasync loop",
        bound: Bound::AtLeast(1.0),
        unit: "times",
        source: "group commit must win back what sled writes and syncs beside the one record",
    },
    Budget {
        figure: Figure::ClaimGroup,
        what: "ledger on sled: 256 callers / one caller",
        bound: Bound::AtLeast(3.0),
        unit: "times",
        source: "group commit: one barrier serves a group of claims",
    },
    Budget {
        figure: Figure::ClaimsInPostgres,
        what: "ledger in PostgreSQL: 64 callers / hand-written transaction, 64 connections",
        bound: Bound::AtLeast(2.5),
        unit: "times",
        source: "the ledger must be much faster than the transaction it replaces",
    },
    Budget {
        figure: Figure::DeliveriesOfSled,
        what: "publisher, ledger on sled: deliveries to a local server",
        bound: Bound::AtLeast(2_000.0),
        unit: "per second",
        source: "a season's end pays a million players within ten minutes",
    },
    Budget {
        figure: Figure::DeliveriesOfPostgres,
        what: "publisher, ledger in PostgreSQL: deliveries to a local server",
        bound: Bound::AtLeast(2_000.0),
        unit: "per second",
        source: "as on sled",
    },
    Budget {
        figure: Figure::OneClaimInPostgres,
        what: "ledger in PostgreSQL: one caller / hand-written transaction, one connection",
        bound: Bound::AtLeast(0.8),
        unit: "times",
        source: "a service with little traffic must not pay much for batching",
    },
    Budget {
        figure: Figure::DistantClaimInPostgres,
        what: "ledger in PostgreSQL: one caller / hand-written transaction, 0.5 ms each way",
        bound: Bound::AtLeast(1.5),
        unit: "times",
        source: "a claim takes one round trip instead of six",
    },
    Budget {
        figure: Figure::BatchRate,
        what: "ledger on sled: 1,000,000 claims through batch HTTP",
        bound: Bound::AtLeast(10_000.0),
        unit: "per second",
        source: "a season's payout takes under two minutes",
    },
    Budget {
        figure: Figure::CpuGrowth,
        what: "ledger on sled: CPU per claim at 1,000,000 / at 100,000",
        bound: Bound::AtMost(1.3),
        unit: "times",
        source: "a ledger must not slow down as it grows",
    },
    Budget {
        figure: Figure::ClaimBytes,
        what: "ledger on sled: disk per claim at 1,000,000",
        bound: Bound::AtMost(1_500.0),
        unit: "bytes",
        source: "claims are kept for ever",
    },
    Budget {
        figure: Figure::MemoryOfSled,
        what: "ledger on sled: peak memory at 1,000,000 claims",
        bound: Bound::AtMost(512.0),
        unit: "MiB",
        source: "it fits a small container",
    },
    Budget {
        figure: Figure::MemoryOfPostgres,
        what: "ledger in PostgreSQL: peak memory of audit and export",
        bound: Bound::AtMost(64.0),
        unit: "MiB",
        source: "both read one page at a time",
    },
    Budget {
        figure: Figure::AuditOfSled,
        what: "audit of 1,000,000 claims on sled",
        bound: Bound::AtMost(30.0),
        unit: "s",
        source: "an audit after every incident must not be put off",
    },
    Budget {
        figure: Figure::ExportOfSled,
        what: "export of 1,000,000 claims on sled",
        bound: Bound::AtMost(30.0),
        unit: "s",
        source: "a backup before every change must not be put off",
    },
    Budget {
        figure: Figure::AuditOfPostgres,
        what: "audit of 1,000,000 claims in PostgreSQL",
        bound: Bound::AtMost(30.0),
        unit: "s",
        source: "as on sled",
    },
    Budget {
        figure: Figure::ExportOfPostgres,
        what: "export of 1,000,000 claims in PostgreSQL",
        bound: Bound::AtMost(30.0),
        unit: "s",
        source: "as on sled",
    },
    Budget {
        figure: Figure::AuditRateOfPostgres,
        what: "PostgreSQL: claims audited per second / claims written per second in batches",
        bound: Bound::AtLeast(3.0),
        unit: "times",
        source: "checking a ledger must take much less time than filling it",
    },
    Budget {
        figure: Figure::ExportRateOfPostgres,
        what: "PostgreSQL: claims exported per second / claims written per second in batches",
        bound: Bound::AtLeast(3.0),
        unit: "times",
        source: "as for the audit",
    },
];

impl Bound {
    /// Whether `value` keeps to it.
    #[must_use]
    pub fn holds(self, value: f64) -> bool {
        match self {
            Self::AtMost(most) => value <= most,
            Self::AtLeast(least) => value >= least,
        }
    }
}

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

    /// Whether every figure that was measured keeps to its budget.
    #[must_use]
    pub fn all_hold(&self) -> bool {
        self.rows().all(|(budget, value)| budget.bound.holds(value))
    }

    /// The figures beside their budgets, as a table in Markdown.
    #[must_use]
    pub fn table(&self) -> String {
        let mut table = String::from("| budget | bound | measured | |\n|---|---|---|---|\n");
        for (budget, value) in self.rows() {
            let unit = budget.unit;
            let bound = match budget.bound {
                Bound::AtMost(most) => format!("at most {most} {unit}"),
                Bound::AtLeast(least) => format!("at least {least} {unit}"),
            };
            let verdict = if budget.bound.holds(value) {
                "met"
            } else {
                "**missed**"
            };
            // Writing to a string cannot fail.
            let _ = writeln!(
                table,
                "| {} | {bound} | {value:.2} {unit} | {verdict} |",
                budget.what
            );
        }
        table
    }

    fn rows(&self) -> impl Iterator<Item = (Budget, f64)> {
        BUDGETS.into_iter().flat_map(|budget| {
            let of_it = self
                .found
                .iter()
                .filter(move |(figure, _)| *figure == budget.figure);
            of_it.map(move |(_, value)| (budget, *value))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_figure_on_the_wrong_side_of_its_bound_is_a_miss() {
        let mut findings = Findings::default();
        findings.note(Figure::DiskRate, 12.0);
        findings.note(Figure::ApplyAcquire, 1.4);
        assert!(findings.all_hold());
        findings.note(Figure::ClaimGroup, 2.9);
        assert!(!findings.all_hold());
        assert!(
            findings
                .table()
                .contains("| at least 3 times | 2.90 times | **missed** |")
        );
    }
}
