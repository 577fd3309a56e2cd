//! The builders of grants and spends. Their arguments are validated before a lease is taken.

use std::sync::Arc;

use lease_core::Fence;

use super::backend::Call;
use super::trace::{Subject, Trace};
use super::{AnyRewards, parse_ids};
use crate::core::spend;
use crate::reward_error::RewardError;
use crate::types::missing_value::{check_complete, check_complete_parts, check_item_name, check_spend_event};
use crate::types::{Amount, Authority, Bundle, Claim, Extras, InvalidField, Item, OrderedCost, RewardResult};

type Entries = Result<Vec<(Item, Amount)>, InvalidField>;

/// A call of [`Rewards::grant`](super::Rewards::grant). Await it to send it.
#[derive(Debug, Clone)]
#[must_use = "a grant does nothing until it is awaited"]
pub struct Grant<'a> {
    request: Request<'a>,
    allows_random_look: bool,
}

/// A call of [`Rewards::spend`](super::Rewards::spend) or [`Rewards::spend_in_order`](super::Rewards::spend_in_order).
/// Await it to send it.
#[derive(Debug, Clone)]
#[must_use = "a spend does nothing until it is awaited"]
pub struct Spend<'a> {
    request: Request<'a>,
    items: Entries,
}

/// What grants and spends have in common.
#[derive(Debug, Clone)]
pub(super) struct Request<'a> {
    rewards: AnyRewards<'a>,
    fence: Option<Fence>,
    player: String,
    event: String,
    /// The items of a grant, or the cost of a spend.
    entries: Entries,
    extras: Extras,
}

impl Grant<'_> {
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

    /// Uses a lease that you hold, instead of taking the player's. Keep the lease until the call returns.
    ///
    /// ```
    /// # use reward_ledger::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let rewards = Rewards::unfenced(Ledger::in_memory());
    /// # let earlier = Fence::new(LeaseName::new("lock:player-42")?, FenceToken::new(101)?);
    /// # let later = Fence::new(LeaseName::new("lock:player-42")?, FenceToken::new(102)?);
    /// rewards.grant(42, "rank-3", [("gold", 500)]).fence(later).await?;
    /// let late = rewards.grant(42, "rank-2", [("gold", 900)]).fence(earlier).await;
    /// assert!(matches!(late, Err(RewardError::StaleToken { .. })));
    /// # Ok(())
    /// # }
    /// ```
    pub fn fence(mut self, fence: Fence) -> Self {
        self.request.fence = Some(fence);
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

impl Spend<'_> {
    /// Sets what the player gets. The cost and the items have up to 32 different entries in all.
    pub fn items(mut self, items: impl IntoIterator<Item = (impl AsRef<str>, i64)>) -> Self {
        self.items = entries(items);
        self
    }

    /// Uses a lease that you hold, as [`Grant::fence`] does.
    pub fn fence(mut self, fence: Fence) -> Self {
        self.request.fence = Some(fence);
        self
    }

    /// Adds an entry to the metadata, which holds at most 16 entries and 1,024 bytes.
    pub fn metadata(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.request.extras.metadata.insert(key.into(), value.into());
        self
    }

    fn bundle(&self) -> Result<Bundle, RewardError> {
        let (claim, cost) = self.request.validate("cost")?;
        check_spend_event(&self.request.event)?;
        let items = self.items.as_ref().map_err(InvalidField::clone)?;
        Ok(spend::entries(&claim, &cost, items)?)
    }
}

impl<'a> IntoFuture for Grant<'a> {
    type Output = Result<RewardResult, RewardError>;
    type IntoFuture = Call<'a, RewardResult>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.request.run("Grant", self.bundle()).await })
    }
}

impl<'a> IntoFuture for Spend<'a> {
    type Output = Result<RewardResult, RewardError>;
    type IntoFuture = Call<'a, RewardResult>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.request.run("Spend", self.bundle()).await })
    }
}

impl<'a> Request<'a> {
    pub(super) fn new(
        rewards: AnyRewards<'a>,
        player: String,
        event: &str,
        amounts: impl IntoIterator<Item = (impl AsRef<str>, i64)>,
    ) -> Self {
        Self {
            rewards,
            fence: None,
            player,
            event: event.to_owned(),
            entries: entries(amounts),
            extras: Extras::default(),
        }
    }

    pub(super) const fn into_grant(self) -> Grant<'a> {
        Grant {
            request: self,
            allows_random_look: false,
        }
    }

    pub(super) const fn into_spend(self) -> Spend<'a> {
        Spend {
            request: self,
            items: Ok(Vec::new()),
        }
    }

    /// Each entry has the whole amount. They are validated as a plain cost, so that every split of them is valid.
    pub(super) fn into_ordered_spend(mut self) -> Spend<'a> {
        if let Ok(entries @ [(_, amount), ..]) = self.entries.as_deref() {
            let from = entries.iter().map(|(item, _)| item.clone()).collect();
            self.extras.ordered_cost = Some(Arc::new(OrderedCost {
                amount: *amount,
                from,
            }));
        }
        self.into_spend()
    }

    async fn run(
        &self,
        call: &'static str,
        bundle: Result<Bundle, RewardError>,
    ) -> Result<RewardResult, RewardError> {
        let trace = Trace::start(call, Subject::Event(&self.player, &self.event));
        let write = async {
            self.rewards.ledger.admit_write()?;
            self.write(&bundle?).await
        };
        let result = trace.run_with(write, |result| result.outcome).await;
        if result.as_ref().is_err_and(RewardError::is_retryable) {
            // A closed ledger fails at once, and a caller that retries must not keep its process from stopping.
            tokio::task::yield_now().await;
        }
        result
    }

    async fn write(&self, bundle: &Bundle) -> Result<RewardResult, RewardError> {
        let write = |authority| self.rewards.ledger.apply(bundle, authority);
        if let Some(fence) = &self.fence {
            return write(Authority::Fenced(fence.clone())).await;
        }
        #[cfg(feature = "leases")]
        if let Some((leases, first)) = self.rewards.leases.as_ref().zip(bundle.claims().first()) {
            return leases.run(first.player(), write).await;
        }
        write(Authority::Unfenced).await
    }

    /// Returns the entries, and a claim with the fields that they share.
    fn validate(&self, what: &'static str) -> Result<(Claim, Vec<(Item, Amount)>), RewardError> {
        let (player, event) = parse_ids(&self.player, &self.event)?;
        check_complete("the event id", &self.event)?;
        self.extras.check()?;
        if let Some(key) = &self.extras.source_key {
            check_complete("the source key", key)?;
        }
        let entries = self.entries.clone()?;
        let problem = "must have at least one entry";
        let (_, amount) = entries.first().ok_or(InvalidField::Format { what, problem })?;
        let builder = match self.fence.clone() {
            Some(fence) => Claim::builder(fence, player, event, *amount),
            None => Claim::unfenced_builder(player, event, *amount),
        };
        let mut claim = builder.build().map_err(RewardError::invalid)?;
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
