//! The results of all turns, and their medians.

use std::collections::BTreeMap;

use super::systems::System;
use super::work::{Turn, Work};
use crate::samples::median;

/// A combination that is measured for one turn in each round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Cell {
    /// The workload.
    pub(super) work: Work,
    /// The number of concurrent callers.
    pub(super) connections: usize,
    /// The system.
    pub(super) system: System,
}

impl Cell {
    pub(super) const fn new(work: Work, connections: usize, system: System) -> Self {
        Self {
            work,
            connections,
            system,
        }
    }

    /// Whether the system can run the workload, and no other cell measures the same thing.
    pub(super) fn is_measured(self) -> bool {
        use System::{Follower, OneNode, OneNodeTls, RedisMemory, RedisReplicated, RedisSynced, ThreeNodes};
        match (self.work, self.system) {
            (work, OneNodeTls) => work == Work::Set,
            (work, RedisReplicated) if work.is_batched() => false,
            (Work::Acquire, RedisMemory | RedisSynced | RedisReplicated) => false,
            (Work::HandOver, _) => self.connections > 1,
            (Work::HandOverHeld, _) => self.connections == 2,
            (_, OneNode | ThreeNodes | Follower | RedisMemory | RedisSynced | RedisReplicated) => true,
            (work, _) => !work.needs_resp(),
        }
    }
}

/// The turns of all cells, in the order of the rounds.
#[derive(Debug, Default)]
pub(super) struct Results {
    turns: BTreeMap<Cell, Vec<Turn>>,
}

impl Results {
    /// Adds a turn of the current round.
    pub(super) fn add(&mut self, cell: Cell, turn: Turn) {
        self.turns.entry(cell).or_default().push(turn);
    }

    /// Adds the cells of `other` that have not been measured yet.
    pub(super) fn merge(&mut self, other: &Self) {
        for (cell, turns) in &other.turns {
            self.turns.entry(*cell).or_insert_with(|| turns.clone());
        }
    }

    /// The turns of a cell, in the order of the rounds.
    #[must_use]
    pub(super) fn turns(&self, cell: Cell) -> &[Turn] {
        self.turns.get(&cell).map(Vec::as_slice).unwrap_or_default()
    }

    /// All cells that were measured.
    pub(super) fn cells(&self) -> impl Iterator<Item = Cell> + '_ {
        self.turns.keys().copied()
    }

    /// Returns the median of `value` over the rounds, or `None` if there are none.
    #[must_use]
    pub(super) fn median_of(&self, cell: Cell, value: impl Fn(&Turn) -> f64) -> Option<f64> {
        let turns = self.turns(cell);
        (!turns.is_empty()).then(|| median(&turns.iter().map(value).collect::<Vec<_>>()))
    }

    /// Returns the median number of operations per second.
    #[must_use]
    pub(super) fn rate(&self, cell: Cell) -> Option<f64> {
        self.median_of(cell, |turn| turn.rate)
    }

    /// The total of `value` divided by the operations of all rounds. One turn is too short for the CPU clock's 10 ms steps.
    pub(super) fn per_operation(&self, cell: Cell, value: fn(&Turn) -> f64) -> f64 {
        let turns = self.turns(cell).iter();
        turns.clone().map(value).sum::<f64>() / turns.map(|turn| turn.operations as f64).sum::<f64>()
    }
}

/// The median of the per-round throughput ratios.
pub(super) fn ratio(above: &[Turn], below: &[Turn]) -> Option<f64> {
    ratio_of(above, below, |turn| turn.rate)
}

/// The median of the per-round ratios of `value`.
pub(super) fn ratio_of(above: &[Turn], below: &[Turn], value: fn(&Turn) -> f64) -> Option<f64> {
    let pairs = above.iter().zip(below);
    let ratios: Vec<f64> = pairs.map(|(above, below)| value(above) / value(below)).collect();
    (!ratios.is_empty()).then(|| median(&ratios))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn turn(rate: f64) -> Turn {
        Turn {
            rate,
            ..Turn::default()
        }
    }

    #[test]
    fn ratios_are_taken_round_by_round() {
        let cell = |system| Cell {
            work: Work::Set,
            connections: 1,
            system,
        };
        let (ours, theirs) = (cell(System::OneNode), cell(System::RedisSynced));
        let mut results = Results::default();
        // The machine is slow in the second round; the ratio of the medians would be 4.
        for (our_rate, their_rate) in [(200.0, 100.0), (20.0, 10.0), (400.0, 50.0)] {
            results.add(ours, turn(our_rate));
            results.add(theirs, turn(their_rate));
        }
        assert_eq!(ratio(results.turns(ours), results.turns(theirs)), Some(2.0));
        assert_eq!(results.rate(ours), Some(200.0));
        assert_eq!(ratio(results.turns(ours), &[]), None);
    }
}
