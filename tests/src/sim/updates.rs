//! The check that each update of a counter or collection is applied at most once, and exactly once if acknowledged.
//!
//! Every update of a key adds its own element, so a read shows how often each was applied.

use crate::history::Micros;

/// One call on a counter or collection.
#[derive(Debug, Clone)]
pub(super) struct Access {
    pub(super) key: String,
    pub(super) call: Micros,
    pub(super) returned: Micros,
    pub(super) result: Observed,
}

/// What the client learned.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Observed {
    /// The update that adds this element was acknowledged.
    Added(u64),
    /// It was reported as not applied.
    NotAdded(u64),
    /// It may have been applied.
    Unknown(u64),
    /// A read returned these elements, each as often as it was added.
    Read(Vec<u64>),
}

/// Describes every read that contradicts the updates or an earlier read.
pub(super) fn miscounts(accesses: &[Access]) -> Vec<String> {
    let describe = |read: &Access| {
        let Observed::Read(elements) = &read.result else {
            return None;
        };
        let cause = miscount(read, elements, accesses)?;
        Some(format!(
            "{} has {elements:?} at {}: {cause}",
            read.key, read.returned
        ))
    };
    accesses.iter().filter_map(describe).collect()
}

fn miscount(read: &Access, elements: &[u64], accesses: &[Access]) -> Option<String> {
    let (mut possible, mut required) = (Vec::new(), Vec::new());
    for other in accesses.iter().filter(|other| other.key == read.key) {
        let (began, is_earlier) = (other.call <= read.returned, other.returned < read.call);
        match &other.result {
            Observed::Added(element) => {
                possible.extend(began.then_some(*element));
                required.extend(is_earlier.then_some(*element));
            }
            Observed::Unknown(element) => possible.extend(began.then_some(*element)),
            Observed::Read(seen) if is_earlier => required.extend(seen),
            Observed::Read(_) | Observed::NotAdded(_) => {}
        }
    }
    for element in elements {
        let Some(at) = possible.iter().position(|other| other == element) else {
            return Some(format!("{element} was applied twice, or reported as not applied"));
        };
        possible.swap_remove(at);
    }
    let lost = required.iter().find(|element| !elements.contains(element))?;
    Some(format!("{lost} is missing"))
}

#[cfg(test)]
mod tests {
    use super::Observed::{Added, NotAdded, Read, Unknown};
    use super::*;

    fn is_consistent(in_order: &[Observed]) -> bool {
        let accesses = in_order.iter().zip(0..).map(|(result, at)| Access {
            key: "key".to_owned(),
            call: 10 * at,
            returned: 10 * at + 1,
            result: result.clone(),
        });
        miscounts(&accesses.collect::<Vec<_>>()).is_empty()
    }

    #[test]
    fn doubled_lost_and_premature_updates_are_reported() {
        assert!(is_consistent(&[Added(1), Read(vec![1])]));
        assert!(is_consistent(&[Unknown(1), Read(vec![]), Read(vec![1])]));
        assert!(!is_consistent(&[Added(1), Unknown(2), Read(vec![1, 1])]));
        assert!(!is_consistent(&[Added(1), Read(vec![])]));
        assert!(!is_consistent(&[NotAdded(1), Read(vec![1])]));
        assert!(!is_consistent(&[Read(vec![1]), Added(1)]));
        assert!(!is_consistent(&[Unknown(1), Read(vec![1]), Read(vec![])]));
    }
}
