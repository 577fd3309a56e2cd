//! The one counter behind every fencing token of the store.

use serde::{Deserialize, Serialize};

use super::{LeaseMachine, Refusal};
use crate::limits::ISSUED_TOKEN_MAX;
use crate::types::FenceToken;

/// The counter. It never falls, and issues nothing before a floor has opened it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum TokenCounter {
    /// No floor was ever applied.
    Closed,
    /// Open.
    Open {
        /// The last token issued, or the floor.
        last: u64,
    },
}

impl LeaseMachine {
    /// Takes the token of a grant.
    pub(super) fn issue_token(&mut self) -> Result<FenceToken, Refusal> {
        if self.issues_tokens() {
            self.check_held_off()?;
        }
        self.tokens.issue()
    }

    /// Checks that `count` tokens can be issued.
    pub(super) fn check_tokens(&self, count: usize) -> Result<(), Refusal> {
        if !self.issues_tokens() {
            return Err(Refusal::NoTokenFloor);
        }
        self.check_held_off()?;
        if ISSUED_TOKEN_MAX.saturating_sub(self.tokens.last()) < count as u64 {
            return Err(Refusal::TokensExhausted);
        }
        Ok(())
    }

    /// Whether grants are not held off.
    pub(super) const fn check_held_off(&self) -> Result<(), Refusal> {
        match self.held_off_ms() {
            0 => Ok(()),
            remaining_ms => Err(Refusal::HeldOff { remaining_ms }),
        }
    }

    /// Returns the remaining hold-off as of the last entry, in milliseconds.
    #[must_use]
    pub const fn held_off_ms(&self) -> u64 {
        self.held_off_until.millis_since(self.now)
    }
}

impl TokenCounter {
    /// Never lowers the counter. A floor above the range leaves nothing to issue, which every later grant says.
    pub(super) fn raise(&mut self, floor: u64) {
        *self = Self::Open {
            last: self.last().max(floor.min(ISSUED_TOKEN_MAX)),
        };
    }

    pub(super) fn issue(&mut self) -> Result<FenceToken, Refusal> {
        let Self::Open { last } = *self else {
            return Err(Refusal::NoTokenFloor);
        };
        let token = FenceToken::next(FenceToken::new(last).ok()).ok_or(Refusal::TokensExhausted)?;
        *self = Self::Open { last: token.get() };
        Ok(token)
    }

    /// The token that [`TokenCounter::issue`] would return. If it would refuse, the result must not be used.
    pub(super) fn peek(mut self) -> FenceToken {
        self.issue().unwrap_or(FenceToken::MAX)
    }

    /// The last token issued, or the floor; 0 if neither.
    pub(super) const fn last(self) -> u64 {
        match self {
            Self::Closed => 0,
            Self::Open { last } => last,
        }
    }
}
