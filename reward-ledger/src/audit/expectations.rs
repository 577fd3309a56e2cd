use std::collections::{BTreeMap, BTreeSet};

use unicode_normalization::UnicodeNormalization as _;

use super::Violation;
use super::examples::Examples;
use crate::event_id::RewardEventId;
use crate::limits::EXPECTATIONS_MAX;
use crate::types::{Amount, Bundle, InvalidField, Item, PlayerId, Receipt, Reversal, check_length};

/// A player id of this length is not part of an event id by chance.
const OWN_ID_BYTES_MIN: usize = 5;

type GrantKey = (PlayerId, RewardEventId, Option<Item>);

/// Expected amounts, by player and event, by event, or by kind of event.
///
/// The most specific expectation takes precedence. Claims without an expectation are not compared.
/// An event id covers all items of its bundle, and an amount without an item must be that of one of them.
/// An audit reports an expectation that matches no claim, and one that is declared with two different amounts.
/// Where an event is expected by player, it warns of reversed claims and of players who are not listed.
#[derive(Debug, Clone, Default)]
pub struct Expectations {
    kinds: BTreeMap<String, Amount>,
    events: BTreeMap<RewardEventId, Amount>,
    /// By canonical player and event, and by item if one is named.
    grants: BTreeMap<GrantKey, Amount>,
    /// All items of an event, by canonical player and event. They are compared by name, and there may be none.
    bundles: BTreeMap<(PlayerId, RewardEventId), BTreeMap<Item, Amount>>,
    /// Descriptions of the declarations that replaced a different amount.
    conflicts: Vec<String>,
}

impl Expectations {
    /// Creates an empty set.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Expects at least one claim whose typed event id has this kind, and this amount in all of them.
    ///
    /// # Errors
    /// [`InvalidField::Length`] if the set would exceed 1,000,000.
    pub fn kind(mut self, kind: impl Into<String>, amount: Amount) -> Result<Self, InvalidField> {
        let kind = kind.into();
        let before = self.kinds.insert(kind.clone(), amount);
        self.checked(("kind", &kind), before, amount)
    }

    /// Expects at least one claim of this event, and this amount in all of them.
    ///
    /// # Errors
    /// [`InvalidField::Length`] if the set would exceed 1,000,000.
    pub fn event(mut self, event: RewardEventId, amount: Amount) -> Result<Self, InvalidField> {
        let before = self.events.insert(event.to_canonical(), amount);
        self.checked(("event", event.as_str()), before, amount)
    }

    /// Expects a claim of this event for this player, with this amount and, if one is given, this item. Call it for
    /// each item of a bundle.
    ///
    /// # Errors
    /// [`InvalidField::Length`] if the set would exceed 1,000,000.
    pub fn grant(
        mut self,
        player: PlayerId,
        event: &RewardEventId,
        item: Option<Item>,
        amount: Amount,
    ) -> Result<Self, InvalidField> {
        let key = (player.canonical(), event.of(player).to_canonical(), item);
        let before = self.grants.insert(key, amount);
        self.checked(("event", event.as_str()), before, amount)
    }

    /// Expects this event to have granted this player exactly these items.
    #[cfg(feature = "service")]
    pub(crate) fn bundle(
        mut self,
        player: PlayerId,
        event: &RewardEventId,
        items: BTreeMap<Item, Amount>,
    ) -> Result<Self, InvalidField> {
        let key = (player.canonical(), event.of(player).to_canonical());
        if self.bundles.get(&key).is_some_and(|other| *other != items) {
            self.conflicts.push(format!(
                "event {event} of player {player} is expected with two sets of items; keep one"
            ));
        }
        self.bundles.insert(key, items);
        self.within_limit()
    }

    /// What is expected of a player's event. An amount without an item is first.
    fn grants_of(&self, player: PlayerId, event: &RewardEventId) -> Vec<(&GrantKey, &Amount)> {
        let start = (player.canonical(), event.to_canonical(), None);
        let following = self.grants.range(&start..);
        following
            .take_while(|(key, _)| (key.0, &key.1) == (start.0, &start.1))
            .collect()
    }

    /// The event id under which a claim is expected: that of its bundle, unless its own, such as `pack#2`, is listed.
    fn event_of(&self, receipt: &Receipt) -> RewardEventId {
        let (player, own) = (receipt.player(), receipt.event());
        let is_own = !receipt.extras().is_later_item()
            || self.events.contains_key(&own.to_canonical())
            || !self.grants_of(player, own).is_empty();
        let bundle = (!is_own).then(|| RewardEventId::stored(Bundle::event_of(own, receipt.extras())));
        bundle
            .and_then(Result::ok)
            .map_or_else(|| own.clone(), |event| event.of(player))
    }

    fn checked(
        mut self,
        (what, name): (&str, &str),
        before: Option<Amount>,
        amount: Amount,
    ) -> Result<Self, InvalidField> {
        if let Some(before) = before.filter(|before| *before != amount) {
            let conflict =
                format!("{what} {name:?} is expected with both {before} and {amount}; keep one amount");
            self.conflicts.push(conflict);
        }
        self.within_limit()
    }

    fn within_limit(self) -> Result<Self, InvalidField> {
        let by_player = self.grants.len() + self.bundles.len();
        let len = self.kinds.len() + self.events.len() + by_player + self.conflicts.len();
        check_length("expectations", 0, EXPECTATIONS_MAX, len)?;
        Ok(self)
    }

    /// Removes the conflicts, for a caller that reports them with their place in its input.
    #[cfg(feature = "service")]
    pub(crate) fn take_conflicts(&mut self) -> Vec<String> {
        std::mem::take(&mut self.conflicts)
    }
}

/// Expectations, and those of them that claims have matched.
#[derive(Debug)]
pub(crate) struct Matching<'a> {
    expectations: &'a Expectations,
    kinds: BTreeSet<&'a str>,
    events: BTreeSet<&'a RewardEventId>,
    grants: BTreeSet<&'a GrantKey>,
    items: BTreeSet<(&'a (PlayerId, RewardEventId), &'a Item)>,
    /// The bundles that are compared with an amount without an item, until all of their items have been seen.
    open_bundles: BTreeMap<(PlayerId, RewardEventId), OpenBundle>,
    /// The [shared form](shared) of each event that is expected by player.
    listed: BTreeSet<String>,
    unlisted: Examples,
    reversed: Examples,
}

#[derive(Debug)]
struct OpenBundle {
    unseen: u8,
    /// `None` once an item has had the amount.
    mismatch: Option<Violation>,
}

/// An event id in the form that it has for every player: canonical, and without the player's own id.
fn shared(player: PlayerId, event: &RewardEventId) -> String {
    let (event, id) = (event.of(player), player.canonical().to_string());
    let text = event.canonical();
    let is_word = |c: char| c.is_alphanumeric();
    // A short number elsewhere, as in `rank-3` of player 3, is a coincidence.
    let own = text.match_indices(&id).filter_map(|(at, _)| {
        let (before, after) = (text.get(..at)?, text.get(at + id.len()..)?);
        let is_own =
            before.ends_with(":player-") || (id.len() >= OWN_ID_BYTES_MIN && !before.ends_with(is_word));
        (is_own && !after.starts_with(is_word)).then(|| format!("{before} {after}"))
    });
    own.min().unwrap_or_else(|| text.to_owned())
}

fn is_same(item: &Item, other: &Item) -> bool {
    item.as_str().nfc().eq(other.as_str().nfc())
}

impl<'a> Matching<'a> {
    pub(crate) fn with(expectations: &'a Expectations) -> Self {
        let grants = expectations
            .grants
            .keys()
            .map(|(player, event, _)| (player, event));
        let grants = grants.chain(expectations.bundles.keys().map(|(player, event)| (player, event)));
        Self {
            expectations,
            kinds: BTreeSet::new(),
            events: BTreeSet::new(),
            grants: BTreeSet::new(),
            items: BTreeSet::new(),
            open_bundles: BTreeMap::new(),
            listed: grants.map(|(player, event)| shared(*player, event)).collect(),
            unlisted: Examples::default(),
            reversed: Examples::default(),
        }
    }

    /// Compares a grant with what is expected of it.
    pub(crate) fn compare(&mut self, receipt: &Receipt, reversal: Option<&Reversal>) -> Vec<Violation> {
        if let Some(violations) = self.compare_with_bundle(receipt, reversal) {
            return violations;
        }
        let event = self.expectations.event_of(receipt);
        let is_named_item = receipt.extras().is_later_item() && event == *receipt.event();
        let size = receipt.bundle().filter(|_| !is_named_item).map(|(_, size)| size);
        let Some((item, expected)) = self.expected_of((receipt, reversal), &event, size) else {
            return Vec::new();
        };
        let (claim_id, granted) = (receipt.claim_id(), receipt.amount());
        let mut wrong_amount = (granted != expected).then(|| Violation::UnexpectedAmount {
            claim_id,
            event: event.clone(),
            granted,
            expected,
        });
        if let Some(size) = size.filter(|_| item.is_none()) {
            wrong_amount = self.see_item((receipt.player(), event), size, wrong_amount);
        }
        let wrong_item = item.filter(|item| !is_same(item, receipt.item()));
        let wrong_item = wrong_item.map(|expected| Violation::UnexpectedItem {
            claim_id,
            granted: receipt.item().clone(),
            expected,
        });
        wrong_item.into_iter().chain(wrong_amount).collect()
    }

    /// Notes one item of a bundle. After the last, returns a mismatch if every item has had one.
    fn see_item(
        &mut self,
        bundle: (PlayerId, RewardEventId),
        size: u8,
        mismatch: Option<Violation>,
    ) -> Option<Violation> {
        let mut open = self.open_bundles.remove(&bundle).unwrap_or_else(|| OpenBundle {
            unseen: size,
            mismatch: mismatch.clone(),
        });
        open.unseen = open.unseen.saturating_sub(1);
        open.mismatch = mismatch.and(open.mismatch);
        if open.unseen == 0 {
            return open.mismatch;
        }
        self.open_bundles.insert(bundle, open);
        None
    }

    /// `None` unless all items of the grant's event are expected.
    fn compare_with_bundle(
        &mut self,
        receipt: &Receipt,
        reversal: Option<&Reversal>,
    ) -> Option<Vec<Violation>> {
        let bundles = &self.expectations.bundles;
        if bundles.is_empty() {
            return None;
        }
        let (claim_id, player, granted) = (receipt.claim_id(), receipt.player(), receipt.amount());
        let event = RewardEventId::stored(Bundle::event_of(receipt.event(), receipt.extras())).ok()?;
        let (key, items) = bundles.get_key_value(&(player.canonical(), event.of(player).to_canonical()))?;
        let Some((item, &expected)) = items.get_key_value(receipt.item()) else {
            let item = receipt.item().clone();
            let extra = Violation::UnexpectedGrant {
                claim_id,
                player,
                item,
                granted,
            };
            return Some(Vec::from_iter(reversal.is_none().then_some(extra)));
        };
        self.items.insert((key, item));
        if reversal.is_some() {
            self.reversed
                .note(format_args!("{item} in {event} of player {player}"));
        }
        let wrong = Violation::UnexpectedAmount {
            claim_id,
            event,
            granted,
            expected,
        };
        Some(Vec::from_iter((granted != expected).then_some(wrong)))
    }

    /// The item and amount that this grant should have, if anything is said of it. `size` is that of its bundle.
    fn expected_of(
        &mut self,
        (receipt, reversal): (&Receipt, Option<&Reversal>),
        event: &RewardEventId,
        size: Option<u8>,
    ) -> Option<(Option<Item>, Amount)> {
        let (player, is_kept, expectations) = (receipt.player(), reversal.is_none(), self.expectations);
        let Expectations { kinds, events, .. } = expectations;
        let declared = expectations.grants_of(player, event);
        let is_own = |key: &GrantKey| key.2.as_ref().is_some_and(|item| is_same(item, receipt.item()));
        // Another item of a bundle may be the one that is named.
        let fallback = declared
            .first()
            .filter(|(key, _)| size.is_none() || key.2.is_none());
        let by_grant = declared.iter().find(|(key, _)| is_own(key)).or(fallback).copied();
        self.grants.extend(by_grant.map(|(key, _)| key));
        let kind = event.parts().and_then(|parts| parts.kind);
        let by_kind = kind.and_then(|kind| kinds.get_key_value(kind));
        let by_event = events.get_key_value(&event.to_canonical());
        // An expectation that was parsed without its player does not know the spellings of a text id.
        let by_event = by_event.or_else(|| events.get_key_value(&event.of(0.into()).to_canonical()));
        self.kinds.extend(by_kind.map(|(kind, _)| kind.as_str()));
        self.events.extend(by_event.map(|(event, _)| event));
        let is_unexpected = declared.is_empty() && by_event.is_none() && by_kind.is_none();
        if by_grant.is_some() && !is_kept {
            self.reversed.note(format_args!("{event} of player {player}"));
        } else if is_unexpected
            && is_kept
            && !receipt.extras().is_later_item()
            && !self.listed.is_empty()
            && self.listed.contains(&shared(player, event))
        {
            self.unlisted.note(format_args!("{event} of player {player}"));
        }
        if !declared.is_empty() {
            return by_grant.map(|(key, amount)| (key.2.clone(), *amount));
        }
        let by_event = by_event.map(|(_, amount)| *amount);
        Some((None, by_event.or(by_kind.map(|(_, amount)| *amount))?))
    }

    /// `undelivered` is the number of dead or discarded outbox rows.
    pub(crate) fn warnings(&self, undelivered: u64) -> impl Iterator<Item = String> {
        let has_matched = self.kinds.len() + self.events.len() + self.grants.len() + self.items.len() > 0;
        let undelivered = (undelivered > 0 && has_matched).then(|| {
            format!(
                "expected amounts were compared with claims, but dead or discarded outbox rows exist: {undelivered}; \
                 check that those players received their rewards"
            )
        });
        let reversed = "expected rewards that were granted and then reversed";
        let unlisted = "claims of an expected event by players who are not listed for it";
        let warnings = [
            self.reversed.warning(reversed),
            self.unlisted.warning(unlisted),
            undelivered,
        ];
        warnings.into_iter().flatten()
    }

    /// What is left to report after the last claim.
    pub(crate) fn rest(&self) -> impl Iterator<Item = Violation> {
        let conflicts = self.expectations.conflicts.iter().cloned();
        let kinds = self.expectations.kinds.iter();
        let kinds = kinds.filter(|(kind, _)| !self.kinds.contains(kind.as_str()));
        let events = self.expectations.events.iter();
        let events = events.filter(|(event, _)| !self.events.contains(event));
        let grants = self.expectations.grants.iter();
        let grants = grants.filter(|(key, _)| !self.grants.contains(key));
        let items = self.expectations.bundles.iter().flat_map(move |(key, items)| {
            let missing = items
                .iter()
                .filter(move |(item, _)| !self.items.contains(&(key, *item)));
            missing.map(move |(_, expected)| Violation::GrantUnmatched {
                player: key.0,
                event: key.1.clone(),
                expected: *expected,
            })
        });
        conflicts
            .map(|problem| Violation::UnusableInput { problem })
            .chain(items)
            .chain(self.open_bundles.values().filter_map(|it| it.mismatch.clone()))
            .chain(
                grants.map(|((player, event, _), expected)| Violation::GrantUnmatched {
                    player: *player,
                    event: event.clone(),
                    expected: *expected,
                }),
            )
            .chain(kinds.map(|(kind, expected)| Violation::KindUnmatched {
                kind: kind.clone(),
                expected: *expected,
            }))
            .chain(events.map(|(event, expected)| Violation::EventUnmatched {
                event: event.clone(),
                expected: *expected,
            }))
    }
}
