//! The objects for searches, totals, voids and bulk reversals. Their doc comments are published in the OpenAPI description.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::{
    BadField, Cursor, Event, Item, Millis, Player, Reason, Receipt, Resource, ResourceHex, Reversal,
    SourceKey, StoredEvent, Token, lease_name, one_of, resource,
};
use crate::core::{SourceVoidOutcome, VoidOutcome, VoidRefusal};
use crate::{ledger, types};

/// Selects the claims that match every field
#[derive(Serialize, Deserialize, IntoParams, ToSchema)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ClaimFilter {
    /// Player id
    player_id: Option<Player>,
    /// Event id: in any spelling together with `player_id`, otherwise in its stored one
    reward_event_id: Option<Event>,
    /// Start of the event id, in its stored spelling
    reward_event_prefix: Option<Event>,
    /// Item
    item: Option<Item>,
    /// Source key
    source_key: Option<SourceKey>,
    /// Fenced resource
    resource: Option<Resource>,
    /// Fenced resource whose name is not UTF-8
    resource_hex: Option<ResourceHex>,
    /// Fencing token; requires resource
    fence_token: Option<Token>,
    /// Earliest time, inclusive, in Unix milliseconds
    from_ms: Option<Millis>,
    /// Latest time, inclusive, in Unix milliseconds
    to_ms: Option<Millis>,
}

impl ClaimFilter {
    pub(crate) fn checked(self) -> Result<ledger::ClaimFilter, BadField> {
        Ok(ledger::ClaimFilter {
            resource: match (self.resource, self.resource_hex, &self.fence_token) {
                (None, None, None) => None,
                (None, None, Some(_)) => {
                    return Err(BadField::new("resource", "is required with fence_token"));
                }
                (text, hex, _) => Some(lease_name(text, hex)?),
            },
            player: self.player_id.map(|it| it.0),
            event: self.reward_event_id.map(|it| it.0),
            event_prefix: self.reward_event_prefix.map(|it| it.0.to_string()),
            item: self.item.map(|it| it.0),
            source_key: self.source_key.map(|it| it.0),
            token: self.fence_token.map(|it| it.0),
            from: self.from_ms.map(|it| it.0),
            to: self.to_ms.map(|it| it.0),
        })
    }

    pub(crate) fn of(filter: ledger::ClaimFilter) -> Result<Self, types::InvalidField> {
        let (resource, resource_hex) = filter.resource.as_ref().map_or((None, None), resource);
        let prefix = filter.event_prefix.as_deref().map(crate::RewardEventId::stored);
        Ok(Self {
            player_id: filter.player.map(Player),
            reward_event_id: filter.event.map(Event),
            reward_event_prefix: prefix.transpose()?.map(Event),
            item: filter.item.map(Item),
            source_key: filter.source_key.map(SourceKey),
            resource,
            resource_hex,
            fence_token: filter.token.map(Token),
            from_ms: filter.from.map(Millis),
            to_ms: filter.to.map(Millis),
        })
    }
}

/// An event that was cancelled before it was granted
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct Void {
    player_id: Player,
    reward_event_id: StoredEvent,
    recorded_at_ms: Millis,
    reason: Reason,
}

impl From<&types::Void> for Void {
    fn from(void: &types::Void) -> Self {
        Self {
            player_id: Player(void.player),
            reward_event_id: StoredEvent(void.event.clone()),
            recorded_at_ms: Millis(void.recorded_at),
            reason: Reason(void.reason.clone()),
        }
    }
}

impl From<Void> for types::Void {
    fn from(void: Void) -> Self {
        Self::new(
            void.player_id.0,
            &void.reward_event_id.0,
            void.recorded_at_ms.0,
            void.reason.0,
        )
    }
}

#[derive(Serialize, ToSchema)]
pub(crate) struct VoidResult {
    #[schema(schema_with = void_outcomes)]
    outcome: &'static str,
    /// Null if the event had been granted
    #[schema(required)]
    void: Option<Void>,
    /// One for each item that had been granted
    reversals: Vec<Reversal>,
}

fn void_outcomes() -> utoipa::openapi::ObjectBuilder {
    one_of(["voided", "already-voided", "reversed"])
}

impl TryFrom<VoidOutcome> for VoidResult {
    type Error = VoidRefusal;

    fn try_from(outcome: VoidOutcome) -> Result<Self, VoidRefusal> {
        let (outcome, void, reversals) = match &outcome {
            VoidOutcome::Refused(refusal) => return Err(refusal.clone()),
            VoidOutcome::Voided(void) => ("voided", Some(void.into()), Vec::new()),
            VoidOutcome::Replayed(void) => ("already-voided", Some(void.into()), Vec::new()),
            VoidOutcome::Reversed(reversals) => {
                ("reversed", None, reversals.iter().map(Into::into).collect())
            }
        };
        Ok(Self {
            outcome,
            void,
            reversals,
        })
    }
}

/// A source key that was cancelled
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct SourceVoid {
    source_key: SourceKey,
    recorded_at_ms: Millis,
    reason: Reason,
}

impl From<&types::SourceVoid> for SourceVoid {
    fn from(void: &types::SourceVoid) -> Self {
        Self {
            source_key: SourceKey(void.source_key.clone()),
            recorded_at_ms: Millis(void.recorded_at),
            reason: Reason(void.reason.clone()),
        }
    }
}

impl From<SourceVoid> for types::SourceVoid {
    fn from(void: SourceVoid) -> Self {
        Self {
            source_key: void.source_key.0,
            recorded_at: void.recorded_at_ms.0,
            reason: void.reason.0,
        }
    }
}

#[derive(Serialize, ToSchema)]
pub(crate) struct SourceVoidResult {
    #[schema(schema_with = void_outcomes)]
    outcome: &'static str,
    void: SourceVoid,
    /// One for each claim that had been granted with the key
    reversals: Vec<Reversal>,
}

impl From<SourceVoidOutcome> for SourceVoidResult {
    fn from(result: SourceVoidOutcome) -> Self {
        Self {
            outcome: match (result.reversals.is_empty(), result.was_voided) {
                (false, _) => "reversed",
                (true, true) => "already-voided",
                (true, false) => "voided",
            },
            void: (&result.void).into(),
            reversals: result.reversals.iter().map(Into::into).collect(),
        }
    }
}

/// Sums are decimal strings, and may exceed 64 bits
#[derive(Serialize, ToSchema)]
pub(crate) struct Totals {
    player_id: Player,
    totals: Vec<ItemTotal>,
}

#[derive(Serialize, ToSchema)]
struct ItemTotal {
    item: Item,
    granted: String,
    reversed: String,
    /// Granted and not reversed
    net: String,
}

impl Totals {
    pub(crate) fn new(player: types::PlayerId, totals: &[ledger::ItemTotal]) -> Self {
        let total = |total: &ledger::ItemTotal| ItemTotal {
            item: Item(total.item.clone()),
            granted: total.granted.to_string(),
            reversed: total.reversed.to_string(),
            net: total.net().to_string(),
        };
        Self {
            player_id: Player(player),
            totals: totals.iter().map(total).collect(),
        }
    }
}

#[derive(Serialize, ToSchema)]
pub(crate) struct ReversalPage {
    claims: Vec<Selected>,
    #[schema(required, value_type = Option<String>)]
    next: Option<Cursor>,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct Selected {
    #[schema(schema_with = reversal_outcomes)]
    outcome: &'static str,
    receipt: Receipt,
    #[schema(required)]
    reversal: Option<Reversal>,
    /// The other items of the claim's bundle that the player keeps; omitted if there are none
    #[serde(skip_serializing_if = "Vec::is_empty")]
    left_in_bundle: Vec<Receipt>,
}

fn reversal_outcomes() -> utoipa::openapi::ObjectBuilder {
    one_of(["reversed", "already-reversed", "would-reverse"])
}

impl From<&ledger::Selected> for Selected {
    fn from(claim: &ledger::Selected) -> Self {
        Self {
            outcome: claim.outcome(),
            receipt: (&claim.receipt).into(),
            reversal: claim.reversal.as_ref().map(Into::into),
            left_in_bundle: claim.left_in_bundle.iter().map(Into::into).collect(),
        }
    }
}

impl From<ledger::Reversals> for ReversalPage {
    fn from(page: ledger::Reversals) -> Self {
        Self {
            claims: page.claims.iter().map(Into::into).collect(),
            next: page.next.map(Cursor),
        }
    }
}
