//! The builders of grants and spends. Their arguments are validated before a lease is taken.

use std::pin::Pin;

use super::Rewards;
use crate::core::spend;
use crate::event_id::RewardEventId;
use crate::reward_error::RewardError;
use crate::types::missing_value::{check_complete, check_complete_parts, check_item_name, check_spend_event};
use crate::types::{Amount, Bundle, Claim, Extras, InvalidField, Item, PlayerId, RewardResult};

type Entries = Result<Vec<(Item, Amount)>, InvalidField>;
type RewardFuture = Pin<Box<dyn Future<Output = Result<RewardResult, RewardError>> + Send>>;

/// A call of [`Rewards::grant`]. Await it to send it.
#[derive(Debug, Clone)]
#[must_use = "a grant does nothing until it is awaited"]
pub struct Grant {
    request: Request,
    allows_random_look: bool,
}

/// A call of [`Rewards::spend`]. Await it to send it.
#[derive(Debug, Clone)]
#[must_use = "a spend does nothing until it is awaited"]
pub struct Spend {
    request: Request,
    items: Entries,
}

/// What grants and spends have in common.
#[derive(Debug, Clone)]
pub(super) struct Request {
    rewards: Rewards,
    player: String,
    event: String,
    /// The items of a grant, or the cost of a spend.
    entries: Entries,
    extras: Extras,
}

impl Grant {
    /// Sets the id that the purchase's refund will carry. The key pays for this event only, whose id may then look random.
    pub fn source_key(mut self, key: impl Into<String>) -> Self {
        self.request.extras.source_key = Some(key.into());
        self.request.extras.source_once = true;
        self
    }

    /// Sets a source key that may pay for several events of one player, if all of them use this method.
    pub fn shared_source_key(mut self, key: impl Into<String>) -> Self {
        self.request.extras.source_key = Some(key.into());
        self.request.extras.source_once = false;
        self
    }

    /// Adds an entry to the metadata, which holds at most 16 entries and 1,024 bytes.
    pub fn metadata(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.request.extras.metadata.insert(key.into(), value.into());
        self
    }

    /// Accepts an event id that looks random. Every retry must still use the same id.
    pub const fn allow_random_look(mut self) -> Self {
        self.allows_random_look = true;
        self
    }

    fn bundle(&self) -> Result<Bundle, RewardError> {
        let (claim, items) = self.request.validate("items")?;
        if !self.allows_random_look && !claim.extras.source_once {
            check_complete_parts(&self.request.event, &self.request.player)?;
            claim
                .event
                .not_random_for(claim.player)
                .map_err(RewardError::invalid)?;
        }
        let items = items.into_iter().map(|(item, amount)| (None, item, amount));
        Ok(Bundle::of_entries("grant", &claim, items.collect())?)
    }
}

impl Spend {
    /// Sets what the player gets. The cost and the items have up to 32 different entries in all.
    pub fn items(mut self, items: impl IntoIterator<Item = (impl AsRef<str>, i64)>) -> Self {
        self.items = entries(items);
        self
    }

    /// Adds an entry to the metadata, which holds at most 16 entries and 1,024 bytes.
    pub fn metadata(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.request.extras.metadata.insert(key.into(), value.into());
        self
    }
}

impl IntoFuture for Grant {
    type Output = Result<RewardResult, RewardError>;
    type IntoFuture = RewardFuture;

    fn into_future(self) -> RewardFuture {
        Box::pin(async move { self.request.rewards.apply(&self.bundle()?).await })
    }
}

impl IntoFuture for Spend {
    type Output = Result<RewardResult, RewardError>;
    type IntoFuture = RewardFuture;

    fn into_future(self) -> RewardFuture {
        Box::pin(async move {
            let (claim, cost) = self.request.validate("cost")?;
            check_spend_event(&self.request.event)?;
            let bundle = spend::entries(&claim, &cost, &self.items?)?;
            self.request.rewards.apply(&bundle).await
        })
    }
}

impl Request {
    pub(super) fn new(
        rewards: &Rewards,
        player: String,
        event: &str,
        amounts: impl IntoIterator<Item = (impl AsRef<str>, i64)>,
    ) -> Self {
        Self {
            rewards: rewards.clone(),
            player,
            event: event.to_owned(),
            entries: entries(amounts),
            extras: Extras::default(),
        }
    }

    pub(super) const fn into_grant(self) -> Grant {
        Grant {
            request: self,
            allows_random_look: false,
        }
    }

    pub(super) const fn into_spend(self) -> Spend {
        Spend {
            request: self,
            items: Ok(Vec::new()),
        }
    }

    /// Returns the entries, and a claim with the fields that they share.
    fn validate(&self, what: &'static str) -> Result<(Claim, Vec<(Item, Amount)>), RewardError> {
        let player = PlayerId::parse_untyped(&self.player)?;
        let event = RewardEventId::parse_of(player, &self.event).map_err(RewardError::invalid)?;
        check_complete("the event id", &self.event)?;
        self.extras.check()?;
        if let Some(key) = &self.extras.source_key {
            check_complete("the source key", key)?;
        }
        let entries = self.entries.clone()?;
        let problem = "must have at least one entry";
        let (_, amount) = entries.first().ok_or(InvalidField::Format { what, problem })?;
        let mut claim = Claim::unfenced_builder(player, event, *amount)
            .build()
            .map_err(RewardError::invalid)?;
        claim.extras = self.extras.clone();
        Ok((claim, entries))
    }
}

fn entries(amounts: impl IntoIterator<Item = (impl AsRef<str>, i64)>) -> Entries {
    let entries = amounts.into_iter().map(|(item, amount)| {
        check_item_name(item.as_ref())?;
        Ok((Item::new(item)?, Amount::new(amount)?))
    });
    entries.collect()
}
