//! The objects for pages, totals, voids and bulk reversals. Their doc comments are published in the OpenAPI description.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::objects::{all, objects};
use super::{
    Attempt, BadField, ClaimRecord, Count, Cursor, Delivery, Event, Id, Item, Millis, Owed, PaymentAttempt,
    Player, Reason, Receipt, Resource, ResourceHex, Reversal, SourceKey, StoredEvent, Token, lease_name,
    one_of, resource, resource_hex,
};
use crate::core::{SourceVoidOutcome, VoidOutcome, VoidRefusal};
use crate::{ledger, store, types};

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
        let prefix = filter.event_prefix.as_deref().map(crate::RewardEventId::stored);
        Ok(Self {
            player_id: filter.player.map(Player),
            reward_event_id: filter.event.map(Event),
            reward_event_prefix: prefix.transpose()?.map(Event),
            item: filter.item.map(Item),
            source_key: filter.source_key.map(SourceKey),
            resource: filter.resource.as_ref().and_then(resource),
            resource_hex: filter.resource.as_ref().and_then(resource_hex),
            fence_token: filter.token.map(Token),
            from_ms: filter.from.map(Millis),
            to_ms: filter.to.map(Millis),
        })
    }
}

objects! {
    /// An event that was cancelled before it was granted
    #[derive(Deserialize)]
    struct Void from void: &types::Void {
        player_id: Player = Player(void.player),
        reward_event_id: StoredEvent = StoredEvent(void.event.clone()),
        recorded_at_ms: Millis = Millis(void.recorded_at),
        reason: Reason = Reason(void.reason.clone()),
    }

    /// A source key that was cancelled
    #[derive(Deserialize)]
    struct SourceVoid from void: &types::SourceVoid {
        source_key: SourceKey = SourceKey(void.source_key.clone()),
        recorded_at_ms: Millis = Millis(void.recorded_at),
        reason: Reason = Reason(void.reason.clone()),
    }

    struct VoidResult from (outcome, void, reversals): (&'static str, Option<&types::Void>, &[types::Reversal]) {
        #[schema(schema_with = void_outcomes)]
        outcome: &'static str = outcome,
        /// Null if the event had been granted
        #[schema(required)]
        void: Option<Void> = void.map(Into::into),
        /// One for each item that had been granted
        reversals: Vec<Reversal> = all(reversals),
        /// What has not been taken back; omitted if nothing is owed
        owed?: Vec<Owed> = Owed::among(reversals),
    }

    struct SourceVoidResult from result: SourceVoidOutcome {
        #[schema(schema_with = void_outcomes)]
        outcome: &'static str = match (result.reversals.is_empty(), result.was_voided) {
            (false, _) => "reversed",
            (true, true) => "already-voided",
            (true, false) => "voided",
        },
        void: SourceVoid = (&result.void).into(),
        /// One for each claim that had been granted with the key
        reversals: Vec<Reversal> = all(&result.reversals),
        /// What has not been taken back; omitted if nothing is owed
        owed?: Vec<Owed> = Owed::among(&result.reversals),
    }

    /// Sums are decimal strings, and may exceed 64 bits
    struct Totals from (player, totals): (types::PlayerId, Vec<store::ItemTotal>) {
        player_id: Player = Player(player),
        totals: Vec<ItemTotal> = all(&totals),
    }

    struct ItemTotal from total: &store::ItemTotal {
        item: Item = Item(total.item.clone()),
        granted: String = total.granted.to_string(),
        reversed: String = total.reversed.to_string(),
        /// The costs of spends that are not voided; omitted if zero
        spent?: String = unless_zero(total.spent),
        /// The part of reversed that has not been taken back; omitted if zero
        owed?: String = unless_zero(total.owed),
        /// Granted, and neither reversed nor spent
        net: String = total.net().to_string(),
    }

    struct ReversalPage from page: ledger::Reversals {
        claims: Vec<Selected> = all(&page.claims),
        #[schema(required, value_type = Option<String>)]
        next: Option<Cursor> = page.next.map(Cursor),
    }

    struct Selected from claim: &ledger::Selected {
        #[schema(schema_with = reversal_outcomes)]
        outcome: &'static str = claim.outcome(),
        receipt: Receipt = (&claim.receipt).into(),
        #[schema(required)]
        reversal: Option<Reversal> = claim.reversal.as_ref().map(Into::into),
        /// What partial refunds had taken before, so that the reversal takes only the rest; omitted if zero
        refunded?: String = unless_zero(claim.refunded),
        /// The player's balance of the item after this page; omitted unless the ledger keeps the balances
        balance?: String = claim.balance.map(|balance| balance.to_string()),
        /// What has not been taken back; omitted if nothing is owed
        owed?: Vec<Owed> = Owed::among(&claim.reversal),
        /// The other items of the claim's bundle that the player keeps; omitted if there are none
        #[serde(skip_serializing_if = "Vec::is_empty")]
        left_in_bundle: Vec<Receipt> = all(&claim.left_in_bundle),
    }

    struct ClaimPage from page: store::Records {
        claims: Vec<ClaimRecord> = all(&page.records),
        #[schema(required, value_type = Option<String>)]
        next: Option<Cursor> = page.next.map(Cursor),
    }

    struct DeliveryPage from page: store::Deliveries {
        deliveries: Vec<Delivery> = all(&page.deliveries),
        #[schema(required)]
        next: Option<Id> = page.next.map(Id),
    }

    struct PaymentPage from page: store::Payments {
        attempts: Vec<PaymentAttempt> = all(&page.attempts),
        #[schema(required)]
        next: Option<Attempt> = page.next.map(Attempt),
    }

    struct PruneResult from step: store::Pruned {
        pruned: Count = Count(step.rows as u64),
        #[schema(required)]
        next: Option<Id> = step.next.map(Id),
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

pub(super) fn unless_zero(sum: i128) -> Option<String> {
    (sum != 0).then(|| sum.to_string())
}

fn void_outcomes() -> utoipa::openapi::ObjectBuilder {
    one_of(["voided", "already-voided", "reversed"])
}

impl TryFrom<VoidOutcome> for VoidResult {
    type Error = VoidRefusal;

    fn try_from(outcome: VoidOutcome) -> Result<Self, VoidRefusal> {
        Ok(Self::from(match &outcome {
            VoidOutcome::Refused(refusal) => return Err(refusal.clone()),
            VoidOutcome::Voided(void) => ("voided", Some(void), [].as_slice()),
            VoidOutcome::Replayed(void) => ("already-voided", Some(void), [].as_slice()),
            VoidOutcome::Reversed(reversals) => ("reversed", None, reversals.as_slice()),
        }))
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

fn reversal_outcomes() -> utoipa::openapi::ObjectBuilder {
    one_of(["reversed", "already-reversed", "would-reverse"])
}
