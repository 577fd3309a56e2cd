//! The rows that a transaction has read so far, and what it would have read beyond them.
//!
//! A run over them that misses nothing has seen what the database holds. One that misses something goes on as if nothing
//! were there, so that it finds much of what is missing at once; its decisions do not count. Index entries are read out of
//! the tables, and are not written.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use crate::error::StorageFailure;
use crate::store::rows::Rows;
use crate::store::schema::{Index, Key, Range, Row};
use crate::types::AttemptId;

/// The part of a range after a key.
pub(super) type Span = (Range, Option<Key>);

/// What a run would have read.
#[derive(Debug, Default)]
pub(super) struct Misses {
    /// See [`unit_of`].
    pub(super) units: BTreeSet<Key>,
    /// With the number of rows that are wanted.
    pub(super) spans: BTreeMap<Span, usize>,
}

impl Misses {
    pub(super) fn are_none(&self) -> bool {
        self.units.is_empty() && self.spans.is_empty()
    }
}

/// Whether a player's open outbox rows matter. They do not to new claims: their place is behind all others, and the server
/// keeps the index of players with due rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OpenRows {
    Matter,
    DoNotMatter,
}

#[derive(Debug)]
struct Scanned {
    keys: Vec<Key>,
    /// How many were asked for; fewer rows are all there are.
    asked: usize,
}

/// See the module.
#[derive(Debug)]
pub(super) struct LoadedRows {
    /// The units that were read, with their rows. Attempts and index entries are here only if they exist.
    rows: BTreeMap<Key, Option<Row>>,
    /// The attempt ids all of whose answers were read.
    attempts: BTreeSet<AttemptId>,
    spans: BTreeMap<Span, Scanned>,
    open_rows: OpenRows,
    misses: RefCell<Misses>,
}

impl LoadedRows {
    pub(super) fn new(open_rows: OpenRows) -> Self {
        Self {
            rows: BTreeMap::new(),
            attempts: BTreeSet::new(),
            spans: BTreeMap::new(),
            open_rows,
            misses: RefCell::default(),
        }
    }

    /// What runs have missed since the last call.
    pub(super) fn take_misses(&mut self) -> Misses {
        self.misses.take()
    }

    /// From here on, the unit has no rows but those that are put.
    pub(super) fn know(&mut self, unit: Key) {
        if let Key::Attempt(attempt, _) = unit {
            self.attempts.insert(attempt);
        } else {
            self.rows.entry(unit).or_default();
        }
    }

    pub(super) fn knows(&self, unit: &Key) -> bool {
        if let Key::Attempt(attempt, _) = unit {
            return self.attempts.contains(attempt);
        }
        self.rows.contains_key(unit)
    }

    /// Returns the row's key.
    pub(super) fn put(&mut self, row: Row) -> Key {
        let key = row.key();
        self.rows.insert(key.clone(), Some(row));
        key
    }

    /// Puts a row whose columns may be inconsistent. It then fails the requests that need it, and no others.
    pub(super) fn put_checked(
        &mut self,
        key: Key,
        row: Result<Row, StorageFailure>,
    ) -> Result<Key, StorageFailure> {
        Ok(self.put(match row {
            Err(StorageFailure::CorruptRow { source, .. }) => {
                Row::Corrupt(key, lease_core::error_chain(&*source))
            }
            row => row?,
        }))
    }

    pub(super) fn loaded(&self, key: &Key) -> Option<&Row> {
        self.rows.get(key)?.as_ref()
    }

    /// The answers to an attempt id that were read.
    pub(super) fn answers<'a>(&'a self, attempt: &'a AttemptId) -> impl Iterator<Item = (&'a Key, &'a Row)> {
        self.rows
            .range(Key::Attempt(attempt.clone(), None)..)
            .take_while(move |(key, _)| matches!(key, Key::Attempt(other, _) if other == attempt))
            .filter_map(|(key, row)| Some((key, row.as_ref()?)))
    }

    pub(super) fn put_span(&mut self, span: Span, keys: Vec<Key>, asked: usize) {
        self.spans.insert(span, Scanned { keys, asked });
    }

    fn listed(&self, key: &Key) -> Row {
        if let Key::Index(entry) = key {
            return Row::Index(entry.clone());
        }
        let row = self.loaded(key).cloned();
        row.unwrap_or_else(|| Row::Corrupt(key.clone(), "it is missing".to_owned()))
    }
}

impl Rows for LoadedRows {
    fn get(&self, key: &Key) -> Result<Option<Row>, StorageFailure> {
        if let Key::Index(Index::Due(_, player)) = key {
            // It comes with its player's open rows.
            self.scan(&Range::Open(*player), None, 1)?;
        }
        let row = self.loaded(key).cloned();
        if row.is_none() {
            self.prefetch(key);
        }
        Ok(row)
    }

    fn prefetch(&self, key: &Key) {
        if let Some(unit) = unit_of(key).filter(|unit| !self.knows(unit)) {
            self.misses.borrow_mut().units.insert(unit);
        }
    }

    fn has_missed(&self) -> bool {
        !self.misses.borrow().are_none()
    }

    fn scan(&self, range: &Range, after: Option<&Key>, rows_max: usize) -> Result<Vec<Row>, StorageFailure> {
        if let Range::AttemptsOf(attempt) = range {
            self.prefetch(&Key::Attempt(attempt.clone(), None));
            let answers = self.answers(attempt).filter(|(key, _)| after < Some(key));
            return Ok(answers.take(rows_max).map(|(_, row)| row.clone()).collect());
        }
        if self.open_rows == OpenRows::DoNotMatter && matches!(range, Range::Open(_)) {
            return Ok(Vec::new());
        }
        let span = (range.clone(), after.cloned());
        let scanned = self.spans.get(&span);
        if !scanned.is_some_and(|scanned| scanned.asked >= rows_max || scanned.keys.len() < scanned.asked) {
            let mut misses = self.misses.borrow_mut();
            let wanted = misses.spans.entry(span).or_default();
            *wanted = (*wanted).max(rows_max);
        }
        let keys = scanned.into_iter().flat_map(|scanned| &scanned.keys);
        Ok(keys.take(rows_max).map(|key| self.listed(key)).collect())
    }
}

/// What is read to know a row. All answers to an attempt id are one unit, and so is an outbox row with its index entries.
fn unit_of(key: &Key) -> Option<Key> {
    match key {
        Key::Attempt(attempt, _) => Some(Key::Attempt(attempt.clone(), None)),
        Key::Index(Index::Open(_, id) | Index::Dead(id)) => Some(Key::Outbox(*id)),
        Key::Head() | Key::Import() | Key::Index(_) | Key::Malformed(_) => None,
        Key::Fence(_)
        | Key::Claim(..)
        | Key::Spelling(..)
        | Key::Void(..)
        | Key::Source(_)
        | Key::Ledger(..)
        | Key::Outbox(_)
        | Key::Reversal(_)
        | Key::Payment(_) => Some(key.clone()),
    }
}
