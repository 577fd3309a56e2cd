//! The time that external records cover.

use crate::types::{Period, UnixMillis};

/// Whether external records must have something that happened between two times.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Coverage {
    Inside,
    /// It may have happened on either side of a bound.
    Edge,
    Outside,
}

impl Period {
    pub(super) fn covers(self, start: UnixMillis, end: UnixMillis) -> Coverage {
        // The two times may come from different machines' clocks.
        let (start, end) = (start.min(end), start.max(end));
        if end < self.from || self.to < start {
            Coverage::Outside
        } else if self.from <= start && end <= self.to {
            Coverage::Inside
        } else {
            Coverage::Edge
        }
    }
}
