use std::collections::BTreeSet;

use super::{Amount, AttemptId, Claim, Extras, InvalidField, Item, SpendPart};
use crate::event_id::RewardEventId;
use crate::limits::BUNDLE_ITEMS_MAX;

/// Several items that are granted together or not at all, under one event id and one attempt id. See
/// [`ClaimBuilder::build_bundle`](crate::ClaimBuilder::build_bundle).
///
/// Each item is a claim of its own, in the order of item names. The first has the bundle's ids; the others have `#2`,
/// `#3` and so on appended to both.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bundle(Vec<Claim>);

impl Bundle {
    pub(super) fn new(claim: &Claim, mut items: Vec<(Item, Amount)>) -> Result<Self, InvalidField> {
        items.push((claim.item.clone(), claim.amount));
        let items = items.into_iter().map(|(item, amount)| (None, item, amount));
        Self::of_entries("bundle", claim, items.collect())
    }

    /// Makes a claim for each entry, with the other fields of `claim`. Costs come first.
    pub(crate) fn of_entries(
        what: &'static str,
        claim: &Claim,
        mut items: Vec<(Option<SpendPart>, Item, Amount)>,
    ) -> Result<Self, InvalidField> {
        items.sort();
        let (max, count) = (BUNDLE_ITEMS_MAX.into(), items.len());
        let size = u8::try_from(count).ok().filter(|size| *size <= BUNDLE_ITEMS_MAX);
        let size = size.ok_or(InvalidField::Count { what, max, count })?;
        if BTreeSet::from_iter(items.iter().map(|(_, item, _)| item)).len() < count {
            let problem = "lists an item twice; add up its amounts";
            return Err(InvalidField::Format { what, problem });
        }
        let claims = (1..).zip(items).map(|(position, (part, item, amount))| {
            let mut member = Claim {
                item,
                amount,
                ..claim.clone()
            };
            member.event = Self::event_at(claim.event.as_str(), position)?.of(claim.player);
            member.attempt = AttemptId::new(numbered(claim.attempt.as_str(), position))?;
            member.extras.bundle = (size > 1).then_some((position, size));
            member.extras.spend = part;
            Ok(member)
        });
        claims.collect::<Result<_, _>>().map(Self)
    }

    /// Returns the claims.
    #[must_use]
    pub fn claims(&self) -> &[Claim] {
        &self.0
    }

    /// The event id of the item at `position` in the bundle of `event`.
    pub(crate) fn event_at(event: &str, position: u8) -> Result<RewardEventId, InvalidField> {
        RewardEventId::stored(&numbered(event, position))
    }

    /// The event id of the bundle that a claim belongs to, or the claim's own.
    pub(crate) fn event_of<'a>(event: &'a RewardEventId, extras: &Extras) -> &'a str {
        let parts = event.as_str().rsplit_once('#').filter(|_| extras.is_later_item());
        parts.map_or(event.as_str(), |(bundle, _)| bundle)
    }
}

fn numbered(id: &str, position: u8) -> String {
    match position {
        1 => id.to_owned(),
        _ => format!("{id}#{position}"),
    }
}
