//! Separates a lasting growth of a node's disk use from its cycle of snapshots and purges.
//!
//! Peaks depend on the random timing of snapshots, so only troughs are compared. The log is measured apart from the other
//! files: it is freed in whole files, so even its troughs differ by up to one file, which would hide a leak elsewhere.

use std::collections::BTreeSet;
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// The size at which the server starts a new log file.
pub(super) const LOG_FILE_MIB: f64 = 64.0;

const MIB: f64 = 1_024.0 * 1_024.0;

/// The space allocated in a data directory at one moment.
#[derive(Debug, Default)]
pub(super) struct Reading {
    log: u64,
    other: u64,
    snapshots: Vec<PathBuf>,
}

impl Reading {
    /// Files that disappear meanwhile are skipped.
    pub(super) fn of(directory: &Path) -> Self {
        let mut reading = Self::default();
        reading.add(directory);
        reading
    }

    pub(super) const fn bytes(&self) -> u64 {
        self.log + self.other
    }

    fn add(&mut self, path: &Path) {
        let bytes = path.metadata().map_or(0, |metadata| metadata.blocks() * 512);
        let has_extension = |wanted| path.extension().is_some_and(|extension| extension == wanted);
        if has_extension("wal") {
            self.log += bytes;
        } else {
            self.other += bytes;
        }
        if has_extension("snapshot") {
            self.snapshots.push(path.to_owned());
        }
        for entry in path.read_dir().into_iter().flatten().flatten() {
            self.add(&entry.path());
        }
    }
}

/// The troughs of one period, and the number of snapshots that first appeared in it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Period {
    pub(super) log: u64,
    pub(super) other: u64,
    snapshots: usize,
}

/// One node's disk use during a run.
#[derive(Debug, Default)]
pub(super) struct DiskUse {
    pub(super) periods: Vec<Period>,
    seen: BTreeSet<PathBuf>,
}

impl DiskUse {
    pub(super) fn begin_period(&mut self) {
        self.periods.push(Period {
            log: u64::MAX,
            other: u64::MAX,
            snapshots: 0,
        });
    }

    pub(super) fn note(&mut self, reading: Reading) {
        let seen_before = self.seen.len();
        self.seen.extend(reading.snapshots);
        if let Some(period) = self.periods.last_mut() {
            period.log = period.log.min(reading.log);
            period.other = period.other.min(reading.other);
            period.snapshots += self.seen.len() - seen_before;
        }
    }

    /// The smallest size of the log in these periods, in MiB.
    pub(super) fn log_trough(&self, periods: Range<usize>) -> f64 {
        let trough = self.within(periods).map(|period| period.log).min();
        trough.unwrap_or(0) as f64 / MIB
    }

    /// The number of snapshots that were completed in these periods.
    pub(super) fn snapshots(&self, periods: Range<usize>) -> usize {
        self.within(periods).map(|period| period.snapshots).sum()
    }

    fn within(&self, periods: Range<usize>) -> impl Iterator<Item = &Period> {
        self.periods.get(periods).into_iter().flatten()
    }
}

#[cfg(test)]
pub(super) mod model {
    //! A node's files during ten minutes at 10,000 requests per second.

    use super::*;

    const MIB: u64 = 1_024 * 1_024;
    const FILE: u64 = 64 * MIB;
    const LOG_PER_SECOND: u64 = 3 * MIB / 2;
    const LOG_KEPT: u64 = 30 * MIB;

    #[derive(Clone, Copy, PartialEq)]
    pub(in crate::comparison) enum Fault {
        None,
        StopsSnapshots,
        KeepsTheLog,
        SnapshotsGrow,
    }

    pub(in crate::comparison) fn node(seed: u64, fault: Fault) -> DiskUse {
        let mut random = test_servers::random::Random::new(seed);
        let (mut disk, mut snapshots) = (DiskUse::default(), Vec::new());
        let (mut due, mut purged) = (40, 0);
        for second in 0..600 {
            let written = second * LOG_PER_SECOND;
            let leaked = if fault == Fault::SnapshotsGrow {
                second * MIB / 30
            } else {
                0
            };
            let state = second.min(90) * MIB / 2 + leaked;
            if second == due && (fault != Fault::StopsSnapshots || second < 300) {
                snapshots.insert(0, (PathBuf::from(second.to_string()), state));
                snapshots.truncate(2);
                due += 35 + random.below(16);
                if fault != Fault::KeepsTheLog {
                    purged = (written - LOG_KEPT) / FILE * FILE;
                }
            }
            if second % 60 == 0 {
                disk.begin_period();
            }
            let unfinished = if second + 1 == due { state } else { 0 };
            disk.note(Reading {
                log: written - purged,
                other: unfinished + snapshots.iter().map(|(_, bytes)| bytes).sum::<u64>(),
                snapshots: snapshots.iter().map(|(name, _)| name.clone()).collect(),
            });
        }
        disk
    }
}
