//! The counter that issues every fencing token of the store.

use super::State;
use crate::format::Refusal;
use crate::format::snapshot::TokenCounter;
use crate::limits::ISSUED_TOKEN_MAX;
use crate::types::FenceToken;

impl State {
    /// Issues the token of a grant.
    pub(crate) fn issue_token(&mut self) -> Result<FenceToken, Refusal> {
        if self.issues_tokens() {
            self.check_held_off()?;
        }
        self.tokens.issue()
    }

    /// Checks that `count` tokens can be issued.
    pub(crate) fn check_tokens(&self, count: usize) -> Result<(), Refusal> {
        if !self.issues_tokens() {
            return Err(Refusal::NoTokenFloor);
        }
        self.check_held_off()?;
        if ISSUED_TOKEN_MAX.saturating_sub(self.tokens.last()) < count as u64 {
            return Err(Refusal::TokensExhausted);
        }
        Ok(())
    }

    const fn check_held_off(&self) -> Result<(), Refusal> {
        match self.held_off_until.millis_since(self.now) {
            0 => Ok(()),
            remaining_ms => Err(Refusal::HeldOff { remaining_ms }),
        }
    }

    pub(crate) const fn issues_tokens(&self) -> bool {
        matches!(self.tokens, TokenCounter::Open { .. })
    }
}

impl TokenCounter {
    /// Never lowers the counter. After a floor above the range, every grant is refused.
    pub(crate) fn raise(&mut self, floor: u64) {
        *self = Self::Open {
            last: self.last().max(floor.min(ISSUED_TOKEN_MAX)),
        };
    }

    pub(crate) fn issue(&mut self) -> Result<FenceToken, Refusal> {
        let Self::Open { last } = *self else {
            return Err(Refusal::NoTokenFloor);
        };
        let token = FenceToken::next(FenceToken::new(last).ok()).ok_or(Refusal::TokensExhausted)?;
        *self = Self::Open { last: token.get() };
        Ok(token)
    }

    /// The token that [`TokenCounter::issue`] would return. If it would refuse, the result must not be used.
    pub(crate) fn peek(mut self) -> FenceToken {
        self.issue().unwrap_or(FenceToken::MAX)
    }

    /// The last token issued, or the floor; 0 if neither.
    pub(crate) const fn last(self) -> u64 {
        match self {
            Self::Closed => 0,
            Self::Open { last } => last,
        }
    }
}
