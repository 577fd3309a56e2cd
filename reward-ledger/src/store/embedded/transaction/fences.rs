//! Raises and resets fences.

use lease_core::{Fence, FenceToken};

use super::Transaction;
use super::rewards::claim_refusal;
use crate::core::{ClaimOutcome, superseded_by};
use crate::error::StorageFailure;
use crate::store::records::FenceRow;
use crate::store::schema::{Row, Tables as _};
use crate::store::{Decided, ResetRequest};
use crate::types::FenceState;

impl Transaction<'_> {
    /// Raises a fence without a claim, or refuses its token as a claim's would be.
    pub(crate) fn enter_fence(&mut self, fence: &Fence) -> Result<Decided<()>, StorageFailure> {
        let (presented, seen) = (fence.token, self.highest(&fence.resource)?);
        if let Some(seen) = superseded_by(presented, seen) {
            return Ok(Err(claim_refusal(&ClaimOutcome::Stale {
                presented,
                seen,
                applied: None,
            })));
        }
        if seen != Some(presented) {
            self.raise_fence(fence)?;
        }
        Ok(Ok(()))
    }

    pub(super) fn raise_fence(&mut self, fence: &Fence) -> Result<(), StorageFailure> {
        let before = self.rows.fence(fence.resource.clone())?;
        let row = FenceRow {
            token: fence.token.get(),
            last_reset: before.and_then(|row| row.last_reset),
        };
        self.rows.put(Row::Fence(fence.resource.clone(), row));
        Ok(())
    }

    /// Sets a fence as an operator says.
    pub(crate) fn reset_fence(&mut self, request: &ResetRequest) -> Result<FenceState, StorageFailure> {
        let before = self.rows.fence(request.resource.clone())?;
        let state = request.apply(before.and_then(|row| FenceToken::new(row.token).ok()));
        self.rows
            .put(Row::Fence(request.resource.clone(), FenceRow::of(&state)));
        Ok(state)
    }
}
