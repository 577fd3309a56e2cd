//! The arguments of the benches that are programs of their own.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::builder::{BoolValueParser, TypedValueParser as _};
use clap::{ArgAction, Parser};

const SECTIONS: [&str; 9] = [
    "memory",
    "machine",
    "store",
    "ledger",
    "postgres",
    "publisher",
    "scale",
    "scale-postgres",
    "stalls",
];

/// Runs a benchmark and prints its figures as Markdown.
#[derive(Debug, Clone, Parser)]
#[command(args_override_self = true)]
pub struct Options {
    /// Run fewer and shorter rounds
    #[arg(long = "quick", action = ArgAction::SetTrue)]
    #[arg(value_parser = BoolValueParser::new().map(|quick| if quick { Effort::Quick } else { Effort::Full }))]
    pub effort: Effort,
    /// Section of `ratios` to run; repeatable (default: all)
    #[arg(long, value_name = "SECTION", value_parser = SECTIONS)]
    only: Vec<String>,
    /// Directory for data files
    #[arg(long)]
    pub dir: Option<PathBuf>,
    /// Use this reward-ledger binary instead of building one
    #[arg(long, value_name = "FILE")]
    pub ledger: Option<PathBuf>,
    /// First run this `ratios` program of another release, and fail on a regression from it
    #[arg(long, value_name = "FILE")]
    pub(crate) baseline: Option<PathBuf>,
    /// Set by `cargo bench`. `cargo test --benches` omits it, and nothing is measured
    #[arg(long, hide = true)]
    pub bench: bool,
}

/// How long a run may take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effort {
    /// Some minutes: the figures that are published.
    Full,
    /// Below a minute: fewer and shorter rounds, the same sizes.
    Quick,
}

impl Options {
    /// Whether `section` is to run.
    #[must_use]
    pub fn wants(&self, section: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|only| only == section)
    }

    /// The arguments with which the baseline measures the same things.
    pub(crate) fn for_baseline(&self) -> Vec<OsString> {
        let mut arguments = vec![OsString::from("--bench")];
        if self.effort == Effort::Quick {
            arguments.push("--quick".into());
        }
        for section in &self.only {
            arguments.extend(["--only".into(), section.into()]);
        }
        if let Some(dir) = &self.dir {
            arguments.extend(["--dir".into(), dir.into()]);
        }
        arguments
    }
}

impl Effort {
    /// One of two values.
    #[must_use]
    pub fn pick<T>(self, full: T, quick: T) -> T {
        match self {
            Self::Full => full,
            Self::Quick => quick,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(arguments: &str) -> Result<Options, clap::Error> {
        Options::try_parse_from(["ratios"].into_iter().chain(arguments.split_whitespace()))
    }

    #[test]
    fn a_test_run_measures_nothing() {
        assert!(!parse("").unwrap().bench);
    }

    #[test]
    fn sections_are_picked_by_name() {
        let options = parse("--quick --only ledger --only scale --bench").unwrap();
        assert!(options.wants("ledger") && options.wants("scale") && !options.wants("store"));
        assert_eq!(options.effort, Effort::Quick);
        assert_eq!(
            options.for_baseline(),
            ["--bench", "--quick", "--only", "ledger", "--only", "scale"]
        );
        let options = parse("--bench").unwrap();
        assert!(options.bench && options.wants("store"));
        assert_eq!(options.effort, Effort::Full);
        assert!(parse("--only legder --bench").is_err());
    }
}
