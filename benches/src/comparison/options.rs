//! The arguments of the comparison.

use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;
use clap::builder::{PossibleValuesParser, RangedU64ValueParser};

use super::systems::System;
use super::work::{TTL_MS, Work};
use crate::Error;

/// How many callers at once, each over a connection of its own.
pub const CONNECTIONS: [usize; 3] = [1, 64, 256];

/// What a turn takes must still stand when it is released, after the turn.
const TURN_MAX: Duration = Duration::from_millis(TTL_MS / 6);

/// Compares lease-store with Redis and etcd.
#[derive(Debug, Clone, Parser)]
#[command(args_override_self = true)]
pub struct Options {
    /// System or workload to run; repeatable (default: all)
    #[arg(long, value_name = "NAME", value_parser = system_or_work())]
    only: Vec<String>,
    /// Concurrent clients; repeatable
    #[arg(long, value_name = "N", default_values_t = CONNECTIONS, value_parser = positive())]
    pub connections: Vec<usize>,
    /// Interleaved rounds
    #[arg(long, value_name = "N", default_value_t = 11, value_parser = positive())]
    pub rounds: usize,
    /// Duration of each measurement
    #[arg(long = "seconds", value_name = "S", default_value = "0.3", value_parser = seconds)]
    pub time: Duration,
    /// Directory for server data; must be on a disk
    #[arg(long)]
    pub dir: Option<PathBuf>,
    /// Directory for comparison.md, comparison.json and comparison.svg
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Use this lease-store binary instead of building one
    #[arg(long, value_name = "FILE")]
    pub server: Option<PathBuf>,
    /// Set by `cargo bench`. `cargo test --benches` omits it, and nothing is measured
    #[arg(long, hide = true)]
    pub bench: bool,
}

impl Options {
    /// The systems to compare.
    #[must_use]
    pub fn systems(&self) -> Vec<System> {
        self.selected(&System::ALL, System::key)
    }

    /// The workloads to run.
    #[must_use]
    pub fn works(&self) -> Vec<Work> {
        self.selected(&Work::ALL, Work::key)
    }

    /// The items that `--only` names, in its order, or all of them if it names none.
    fn selected<T: Copy>(&self, all: &[T], key: fn(T) -> &'static str) -> Vec<T> {
        let find = |name: &String| all.iter().copied().find(|item| name == key(*item));
        let named: Vec<T> = self.only.iter().filter_map(find).collect();
        if named.is_empty() { all.to_vec() } else { named }
    }
}

fn system_or_work() -> PossibleValuesParser {
    let systems = System::ALL.map(System::key).into_iter();
    PossibleValuesParser::new(systems.chain(Work::ALL.map(Work::key)))
}

fn positive() -> RangedU64ValueParser<usize> {
    (1..).into()
}

fn seconds(text: &str) -> Result<Duration, Error> {
    let time = Duration::try_from_secs_f64(text.parse()?)?;
    if time > TURN_MAX {
        return Err(format!("the limit is {TURN_MAX:?}; increase --rounds instead").into());
    }
    Ok(time)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(arguments: &str) -> Result<Options, clap::Error> {
        Options::try_parse_from(["comparison"].into_iter().chain(arguments.split_whitespace()))
    }

    #[test]
    fn a_test_run_measures_nothing() {
        assert!(!parse("").unwrap().bench);
    }

    #[test]
    fn systems_and_works_are_picked_by_name_and_the_rest_is_as_published() {
        let options = parse("--only etcd --only renew --only one-node --seconds 0.5 --bench").unwrap();
        assert_eq!(options.systems(), [System::Etcd, System::OneNode]);
        assert_eq!(options.works(), [Work::Renew]);
        assert_eq!(options.time, Duration::from_millis(500));
        let options = parse("--only etcd --bench").unwrap();
        assert_eq!(options.works(), Work::ALL);
        assert_eq!(options.connections, CONNECTIONS);
        assert_eq!((options.rounds, options.time), (11, Duration::from_millis(300)));
    }

    #[test]
    fn invalid_values_are_refused() {
        for wrong in [
            "--only sqlite",
            "--rounds 0",
            "--connections 0",
            "--seconds=-1",
            "--seconds 30",
        ] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
