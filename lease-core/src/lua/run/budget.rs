//! The limits on steps and memory. Every replica must count both identically.

use thiserror::Error;

use super::value::Value;
use crate::limits::{
    SCRIPT_BYTES_MAX, SCRIPT_BYTES_PER_ITEM, SCRIPT_ITEMS_MAX, SCRIPT_REPLY_BYTES_MAX,
    SCRIPT_REPLY_DEPTH_MAX, SCRIPT_STEPS_ALWAYS, SCRIPT_STEPS_MAX, SCRIPT_STEPS_PER_ENTRY_MAX,
    SCRIPT_STEPS_PER_ITEM,
};

/// A limit that a script exceeded. All of its writes are discarded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ScriptBound {
    /// The script ran too many steps.
    #[error("the script takes more than {SCRIPT_STEPS_MAX} steps")]
    Steps,
    /// The script exceeded the shared step budget left by the preceding scripts. It may succeed on its own.
    #[error(
        "the scripts of this moment take too many steps together, and this one more than {SCRIPT_STEPS_ALWAYS}; try again"
    )]
    StepsTogether,
    /// The script allocated too much memory for strings and tables.
    #[error("the script makes more than {SCRIPT_BYTES_MAX} bytes of texts and tables")]
    Bytes,
    /// Its calls are nested too deeply.
    #[error("the script is nested too deeply (stack overflow)")]
    Depth,
    /// The reply is too large or too deeply nested.
    #[error(
        "the script's reply has more than {SCRIPT_REPLY_BYTES_MAX} bytes or {SCRIPT_REPLY_DEPTH_MAX} levels"
    )]
    Reply,
}

/// Bytes that one step scans or copies.
const STEP_BYTES: usize = 64;
/// The cost of converting a number to a string.
const NUMBER_TO_STRING_STEPS: usize = 10;

/// The step budget shared by consecutive scripts, such as those in one log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StepsLeft(usize);

impl StepsLeft {
    /// Returns the budget at the start of an entry.
    #[must_use]
    pub const fn full() -> Self {
        Self(SCRIPT_STEPS_PER_ENTRY_MAX)
    }

    /// Returns the budget for a dry run: only the steps guaranteed to every script.
    #[must_use]
    pub const fn of_a_look() -> Self {
        Self(SCRIPT_STEPS_ALWAYS)
    }

    pub(crate) const fn minus(self, left: Self) -> usize {
        self.0.saturating_sub(left.0)
    }

    pub(crate) const fn spend(&mut self, steps: usize) {
        self.0 = self.0.saturating_sub(steps);
    }

    /// Spends the steps of scanning this many bytes.
    pub(crate) const fn spend_on(&mut self, bytes: usize) {
        self.spend(bytes.wrapping_div(STEP_BYTES));
    }

    pub(crate) const fn is_spent(self) -> bool {
        self.0 == 0
    }

    /// Returns the steps available to the next script.
    fn for_script(self) -> usize {
        self.0.clamp(SCRIPT_STEPS_ALWAYS, SCRIPT_STEPS_MAX)
    }
}

impl Default for StepsLeft {
    fn default() -> Self {
        Self::full()
    }
}

/// The remaining budget of one script.
#[derive(Debug)]
pub(super) struct Budget {
    steps: usize,
    /// Whether preceding scripts left it fewer steps than it would have alone.
    is_reduced: bool,
    bytes: usize,
    /// The items of data that have raised the budget.
    items: usize,
}

impl Budget {
    pub(super) fn new(left: StepsLeft) -> Self {
        Self {
            steps: left.for_script(),
            is_reduced: left.for_script() < SCRIPT_STEPS_MAX,
            bytes: SCRIPT_BYTES_MAX,
            items: 0,
        }
    }

    /// Raises the budget to that of a script with this many items of data. A reduced budget is not raised.
    pub(super) fn scale_to(&mut self, items: usize) {
        let more = items.min(SCRIPT_ITEMS_MAX).saturating_sub(self.items);
        if !self.is_reduced {
            self.items = self.items.saturating_add(more);
            self.steps = self
                .steps
                .saturating_add(more.saturating_mul(SCRIPT_STEPS_PER_ITEM));
            self.bytes = self
                .bytes
                .saturating_add(more.saturating_mul(SCRIPT_BYTES_PER_ITEM));
        }
    }

    /// Deducts this script's steps from the shared budget as it was when the script began.
    pub(super) fn settle(&self, before: StepsLeft) -> StepsLeft {
        let added = self.items.saturating_mul(SCRIPT_STEPS_PER_ITEM);
        let taken = before
            .for_script()
            .saturating_add(added)
            .saturating_sub(self.steps);
        StepsLeft(before.0.saturating_sub(taken))
    }

    pub(super) fn charge_steps(&mut self, steps: usize) -> Result<(), ScriptBound> {
        let left = self.steps.checked_sub(steps);
        self.steps = left.unwrap_or(0);
        match left {
            Some(_) => Ok(()),
            None if self.is_reduced => Err(ScriptBound::StepsTogether),
            None => Err(ScriptBound::Steps),
        }
    }

    /// Charges the steps of scanning this many bytes.
    pub(super) fn charge_scan(&mut self, bytes: usize) -> Result<(), ScriptBound> {
        self.charge_steps(bytes.wrapping_div(STEP_BYTES))
    }

    /// Charges for converting a value to a string, which costs steps only for a number.
    pub(super) fn charge_coercion(&mut self, value: &Value) -> Result<(), ScriptBound> {
        match value {
            Value::Number(_) => self.charge_steps(NUMBER_TO_STRING_STEPS),
            Value::Nil | Value::Boolean(_) | Value::String(_) | Value::Table(_) => Ok(()),
        }
    }

    /// Charges for allocating and filling this many bytes.
    pub(super) fn charge_allocation(&mut self, bytes: usize) -> Result<(), ScriptBound> {
        self.bytes = self.bytes.checked_sub(bytes).ok_or(ScriptBound::Bytes)?;
        self.charge_scan(bytes)
    }
}
