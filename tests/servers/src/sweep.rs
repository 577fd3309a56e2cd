//! Chooses the cases that a sweep runs. A sweep is a test that repeats one check for many cases.

use std::panic::Location;

use crate::random::Random;

/// Holds `all`, or the seed of the samples.
pub const SAMPLE_VARIABLE: &str = "LEASE_TEST_SAMPLE";

/// Which cases of a sweep run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Selection {
    All,
    Sample { seed: u64 },
}

impl Selection {
    fn from_environment() -> Self {
        match std::env::var(SAMPLE_VARIABLE).as_deref() {
            Ok("all") => Self::All,
            Ok(text) => match text.parse() {
                Ok(seed) => Self::Sample { seed },
                Err(_) => panic!("harness: {SAMPLE_VARIABLE} is {text:?}, but must be `all` or a number"),
            },
            Err(_) => Self::Sample { seed: 0 },
        }
    }

    fn of<T>(self, count: usize, cases: impl IntoIterator<Item = T>) -> Vec<T> {
        let mut numbered: Vec<(usize, T)> = cases.into_iter().enumerate().collect();
        if let Self::Sample { seed } = self {
            Random::new(seed).shuffle(&mut numbered);
            numbered.truncate(count);
            numbered.sort_by_key(|(number, _)| *number);
        }
        numbered.into_iter().map(|(_, case)| case).collect()
    }
}

/// Returns a seeded sample of `count` cases in their order, or all of them with `LEASE_TEST_SAMPLE=all`.
#[must_use]
#[track_caller]
pub fn sample<T>(count: usize, cases: impl IntoIterator<Item = T>) -> Vec<T> {
    let selection = match Selection::from_environment() {
        Selection::All => Selection::All,
        // Otherwise, all sweeps of one length would run the cases at the same positions.
        Selection::Sample { seed } => Selection::Sample {
            seed: seed.wrapping_add(Location::caller().line().into()),
        },
    };
    selection.of(count, cases)
}

/// Whether sweeps run all of their cases. A check of a whole sweep's coverage applies only then.
#[must_use]
pub fn is_whole() -> bool {
    Selection::from_environment() == Selection::All
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::Selection;

    #[test]
    fn a_sample_is_ordered_and_repeatable_and_the_seeds_reach_every_case() {
        let mut reached = BTreeSet::new();
        for seed in 0..100 {
            let sample = Selection::Sample { seed }.of(3, 0..20);
            assert_eq!(sample, Selection::Sample { seed }.of(3, 0..20));
            assert_eq!(sample.len(), 3);
            assert!(sample.is_sorted_by(|first, second| first < second));
            reached.extend(sample);
        }
        assert_eq!(reached.len(), 20);
    }

    #[test]
    fn a_whole_sweep_and_a_sample_larger_than_its_sweep_have_every_case() {
        assert_eq!(Selection::All.of(1, 0..3), [0, 1, 2]);
        assert_eq!(Selection::Sample { seed: 7 }.of(5, 0..3), [0, 1, 2]);
    }
}
