use std::collections::BTreeMap;

use super::RecordDetails;
use super::examples::Examples;
use super::period::Coverage;
use crate::types::{Period, UnixMillis};

/// The records of downstream services and payment gateways, for an audit to compare with the ledger. They are kept in
/// memory.
///
/// With only effects, payments are not compared, and with only charges, deliveries are not; the report then has a
/// warning. An empty set means that no effect happened.
#[derive(Debug, Clone, Default)]
pub struct OutsideRecords {
    effects: Book,
    charges: Book,
    pub(crate) period: Option<Period>,
}

/// How often things were done, by their keys.
#[derive(Debug, Clone, Default)]
pub(super) struct Book(BTreeMap<Box<str>, Entry>);

/// What was done under one key.
#[derive(Debug, Clone)]
struct Entry {
    times: u32,
    /// Which key it is, from 0.
    number: usize,
    /// Of the first time. A second is a violation whatever it says.
    details: RecordDetails,
}

impl OutsideRecords {
    /// Creates an empty set.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Records one execution of the delivery with this [idempotency key](crate::Delivery::idempotency_key).
    pub fn effect(&mut self, idempotency_key: &str) {
        self.effect_with(idempotency_key, RecordDetails::new());
    }

    /// Like [`OutsideRecords::effect`], with values to compare.
    pub fn effect_with(&mut self, idempotency_key: &str, details: RecordDetails) {
        self.effects.note(idempotency_key, details);
    }

    /// Records one charge of the payment attempt with this id.
    pub fn charge(&mut self, attempt_id: &str) {
        self.charge_with(attempt_id, RecordDetails::new());
    }

    /// Like [`OutsideRecords::charge`], with values to compare.
    pub fn charge_with(&mut self, attempt_id: &str, details: RecordDetails) {
        self.charges.note(attempt_id, details);
    }

    /// Declares that the records cover only this period, including both bounds. A delivery or payment from another
    /// time may then be missing from them. Every record is still compared with the whole ledger.
    pub fn limit_to(&mut self, from: UnixMillis, to: UnixMillis) {
        self.period = Some(Period { from, to });
    }

    pub(super) fn effects(&self) -> Option<&Book> {
        let is_shown = !self.effects.0.is_empty() || self.charges.0.is_empty();
        is_shown.then_some(&self.effects)
    }

    pub(super) fn charges(&self) -> Option<&Book> {
        let is_shown = !self.charges.0.is_empty();
        is_shown.then_some(&self.charges)
    }
}

impl Book {
    fn note(&mut self, key: &str, details: RecordDetails) {
        let first = Entry {
            times: 0,
            number: self.0.len(),
            details,
        };
        let entry = self.0.entry(key.into()).or_insert(first);
        entry.times = entry.times.saturating_add(1);
    }
}

/// Compares rows, one at a time, with a set of external records.
#[derive(Debug, Default)]
pub(super) struct Comparison<'a> {
    book: Option<&'a Book>,
    /// Keys that a row accounts for, by their numbers.
    accounted: Vec<bool>,
    period: Option<Period>,
    /// Whether the period has any row that was done.
    has_covered: bool,
    /// Rows that the records lack, and that were in flight at a bound of the period.
    at_edge: Examples,
}

impl<'a> Comparison<'a> {
    pub(super) fn with(book: Option<&'a Book>, period: Option<Period>) -> Self {
        let accounted = vec![false; book.map_or(0, |book| book.0.len())];
        Self {
            book,
            accounted,
            period,
            ..Self::default()
        }
    }

    /// Whether `times` records are right for something that was done once, between `start` and `end`.
    pub(super) fn is_once(&mut self, key: &str, times: u32, (start, end): (UnixMillis, UnixMillis)) -> bool {
        let coverage = self
            .period
            .map_or(Coverage::Inside, |period| period.covers(start, end));
        self.has_covered |= coverage != Coverage::Outside;
        if times == 0 && coverage == Coverage::Edge {
            self.at_edge.note(key);
        }
        times == 1 || (times == 0 && coverage != Coverage::Inside)
    }

    /// What the period left undecided about `rows`, such as `approved payments`.
    pub(super) fn warning(&self, rows: &str) -> Option<String> {
        if self.is_shown() && self.period.is_some() && !self.has_covered {
            return Some(format!(
                "the ledger has no {rows} in the period; check its bounds"
            ));
        }
        self.at_edge.warning(&format!(
            "{rows} that were in flight at a bound of the period, and must be in the records before or after it"
        ))
    }

    /// How often the external records show this key as applied, or `None` if no records were given.
    pub(super) fn times(&mut self, key: &str) -> Option<u32> {
        let Some(entry) = self.book?.0.get(key) else {
            return Some(0);
        };
        if let Some(accounted) = self.accounted.get_mut(entry.number) {
            *accounted = true;
        }
        Some(entry.times)
    }

    /// The details of this key's external record, if it has one.
    pub(super) fn details(&self, key: &str) -> Option<&'a RecordDetails> {
        Some(&self.book?.0.get(key)?.details)
    }

    pub(super) const fn is_shown(&self) -> bool {
        self.book.is_some()
    }

    /// The external records that match no row, each with how often it was applied.
    pub(super) fn rest(self) -> impl Iterator<Item = (&'a str, u32)> {
        let entries = self.book.into_iter().flat_map(|book| &book.0);
        let rest = entries.filter(move |(_, entry)| self.accounted.get(entry.number) != Some(&true));
        rest.map(|(key, entry)| (&**key, entry.times))
    }
}
