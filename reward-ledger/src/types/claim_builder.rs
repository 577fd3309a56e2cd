use super::{Amount, AttemptId, Authority, Claim, InvalidClaim, InvalidField, Item, PlayerId, check_length};
use crate::event_id::RewardEventId;
use crate::limits::RESOURCE_BYTES_MAX;

/// Builds a [`Claim`]; every value is checked by [`ClaimBuilder::build`].
#[derive(Debug, Clone)]
#[must_use = "a builder makes nothing until `build`"]
pub struct ClaimBuilder {
    authority: Authority,
    player: PlayerId,
    event: RewardEventId,
    amount: Result<Amount, InvalidField>,
    item: Result<Item, InvalidField>,
    attempt: Option<Result<AttemptId, InvalidField>>,
}

impl ClaimBuilder {
    pub(super) fn new(
        authority: Authority,
        player: PlayerId,
        event: RewardEventId,
        amount: Result<Amount, InvalidField>,
    ) -> Self {
        Self {
            authority,
            player,
            event,
            amount,
            item: Ok(Item::none()),
            attempt: None,
        }
    }

    /// Sets the item to grant, such as `gold`. Default: empty.
    pub fn item(mut self, item: impl AsRef<str>) -> Self {
        self.item = Item::new(item);
        self
    }

    /// Sets the attempt id, such as the id of the message that triggered the claim.
    ///
    /// By default `build` generates a random id, so resending this value or a clone returns the original result. A
    /// rebuilt claim is a new attempt: for an event that was already granted, it returns `Replayed` while its token is
    /// current, but `Stale` (with the receipt) once a newer token has been seen. Set the id explicitly if a message can
    /// be redelivered to a process that no longer has the original claim.
    pub fn attempt(mut self, attempt: impl AsRef<str>) -> Self {
        self.attempt = Some(AttemptId::new(attempt));
        self
    }

    /// Builds the claim.
    ///
    /// # Errors
    /// [`InvalidClaim`] if a value is invalid or a typed event id names a different player. Nothing was applied.
    pub fn build(self) -> Result<Claim, InvalidClaim> {
        let amount = self.amount?;
        let item = self.item?;
        if let Authority::Fenced(fence) = &self.authority {
            check_length("resource", 1, RESOURCE_BYTES_MAX, fence.resource.as_bytes().len())?;
        }
        if let Some(named) = self.event.parts().map(|parts| parts.player)
            && named != self.player
        {
            return Err(InvalidClaim::OtherPlayer {
                named,
                claimed: self.player,
            });
        }
        let attempt = match self.attempt {
            Some(attempt) => attempt?,
            None => AttemptId::fresh()?,
        };
        Ok(Claim {
            authority: self.authority,
            player: self.player,
            event: self.event,
            item,
            amount,
            attempt,
        })
    }
}
