//! The objects in responses and exports. Their doc comments are published in the OpenAPI description.

use std::collections::BTreeMap;

use lease_core::LeaseName;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::ToSchema;
use utoipa::openapi::{ObjectBuilder, Type};

use super::fields::{BadField, Fields, UNKNOWN};
use super::scalars::{
    Amount, Attempt, Count, Id, Item, Millis, Order, Player, Reason, Resource, ResourceHex, SourceKey,
    StoredEvent, Token,
};
use crate::core::{BatchOutcome, ClaimOutcome};
use crate::store;
use crate::types::{self, Authority, DeliveryState, Extras, FoundBy, Grant};

/// The values of `resource` and `resource_hex`. The second is used if the name is not UTF-8.
pub(super) fn resource(name: &LeaseName) -> (Option<Resource>, Option<ResourceHex>) {
    match std::str::from_utf8(name.as_bytes()) {
        Ok(_) => (Some(Resource(name.clone())), None),
        Err(_) => (None, Some(ResourceHex(name.clone()))),
    }
}

pub(crate) fn one_of<const N: usize>(names: [&str; N]) -> ObjectBuilder {
    ObjectBuilder::new()
        .schema_type(Type::String)
        .enum_values(Some(names))
}

/// The record of a grant. Its own fields never change
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct Receipt {
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    unfenced: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    resource: Option<Resource>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    resource_hex: Option<ResourceHex>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    fence_token: Option<Token>,
    reward_event_id: StoredEvent,
    claim_id: Id,
    recorded_at_ms: Millis,
    player_id: Player,
    #[schema(required, nullable = false)]
    item: Option<Item>,
    amount: Amount,
    attempt_id: Attempt,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    source_key: Option<SourceKey>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    source_once: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    metadata: Option<BTreeMap<String, String>>,
    /// The item's position in its bundle, from 1
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    bundle_position: Option<u8>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    bundle_size: Option<u8>,
    /// Not part of the receipt. POST /v1/claims adds it when it replays a grant that has been reversed
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) reversal: Option<Reversal>,
}

impl From<&types::Receipt> for Receipt {
    fn from(receipt: &types::Receipt) -> Self {
        let ((resource, resource_hex), fence_token) = match receipt.authority() {
            Authority::Fenced(fence) => (resource(&fence.resource), Some(Token(fence.token))),
            Authority::Unfenced => ((None, None), None),
        };
        Self {
            unfenced: fence_token.is_none().then_some(true),
            resource,
            resource_hex,
            fence_token,
            reward_event_id: StoredEvent(receipt.event().clone()),
            claim_id: Id(receipt.claim_id()),
            recorded_at_ms: Millis(receipt.recorded_at()),
            player_id: Player(receipt.player()),
            item: Some(Item(receipt.item().clone())),
            amount: Amount(receipt.amount()),
            attempt_id: Attempt(receipt.attempt().clone()),
            source_key: receipt.source_key().map(|key| SourceKey(key.to_owned())),
            source_once: receipt.source_once().then_some(true),
            metadata: Some(receipt.metadata().clone()).filter(|metadata| !metadata.is_empty()),
            bundle_position: receipt.bundle().map(|(position, _)| position),
            bundle_size: receipt.bundle().map(|(_, size)| size),
            reversal: None,
        }
    }
}

impl Receipt {
    /// Reads a receipt that a caller has kept.
    pub(crate) fn read(mut fields: Fields) -> Result<types::Receipt, BadField> {
        if let Some(field) = fields.first_null() {
            return Err(BadField::new(field, "must not be null in a receipt"));
        }
        let authority = match fields.get("unfenced")? {
            Some(true) => Authority::Unfenced,
            Some(false) | None => Authority::Fenced(fields.fence()?),
        };
        let mut of_fence = ["fence_token", "resource", "resource_hex"].into_iter();
        if let Some(excess) = of_fence.find(|field| fields.has(field)) {
            return Err(BadField::new(excess, UNKNOWN));
        }
        let receipt: Self = fields.read()?;
        let extras = Extras {
            source_key: receipt.source_key.map(|key| key.0),
            source_once: receipt.source_once == Some(true),
            metadata: receipt.metadata.unwrap_or_default(),
            bundle: receipt.bundle_position.zip(receipt.bundle_size),
        };
        extras
            .check()
            .map_err(|error| BadField::new("receipt", error.to_string()))?;
        Ok(types::Receipt::seal(Grant {
            extras,
            authority,
            claim_id: receipt.claim_id.0,
            recorded_at: receipt.recorded_at_ms.0,
            player: receipt.player_id.0,
            event: receipt.reward_event_id.0,
            item: receipt.item.unwrap_or_default().0,
            amount: receipt.amount.0,
            attempt: receipt.attempt_id.0,
        }))
    }
}

/// The outcomes of all items of a bundle, or its first refusal.
pub(crate) fn bundle_outcomes(outcome: BatchOutcome) -> Vec<ClaimOutcome> {
    match outcome {
        BatchOutcome::Accepted(outcomes) => outcomes,
        BatchOutcome::Refused(refused) => refused.into_iter().take(1).map(|it| it.outcome).collect(),
    }
}

/// The receipt of a granted claim, or the details of its refusal.
pub(crate) fn refused_outcome(outcome: &ClaimOutcome) -> Value {
    match outcome {
        ClaimOutcome::Applied(granted) | ClaimOutcome::Replayed(granted) => json!(Receipt::from(granted)),
        ClaimOutcome::Stale {
            presented,
            seen,
            applied,
        } => json!({
            "fence_token": Token(*presented),
            "highest_fence_token": Token(*seen),
            "applied": applied.as_ref().map(Receipt::from),
        }),
        ClaimOutcome::Conflict { subject, fields } => json!({
            "subject": subject.name(),
            "fields": fields.iter().map(|field| field.name()).collect::<Vec<_>>(),
        }),
        ClaimOutcome::SpellingConflict { earlier } => json!({
            "subject": "reward_event_id",
            "fields": ["reward_event_id"],
            "earlier_reward_event_id": earlier.as_str(),
        }),
        ClaimOutcome::Voided(void) => json!({ "void": super::Void::from(void) }),
    }
}

#[derive(Serialize, ToSchema)]
pub(crate) struct ClaimRecord {
    receipt: Receipt,
    delivery: Progress,
    #[schema(required)]
    reversal: Option<Reversal>,
}

impl From<&store::ClaimRecord> for ClaimRecord {
    fn from(record: &store::ClaimRecord) -> Self {
        Self {
            receipt: (&record.receipt).into(),
            delivery: (&record.progress).into(),
            reversal: record.reversal.as_ref().map(Into::into),
        }
    }
}

#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct Reversal {
    pub(super) reversal_id: Id,
    pub(super) claim_id: Id,
    pub(super) player_id: Player,
    pub(super) reward_event_id: StoredEvent,
    pub(super) recorded_at_ms: Millis,
    pub(super) reason: Reason,
}

impl From<&types::Reversal> for Reversal {
    fn from(reversal: &types::Reversal) -> Self {
        Self {
            reversal_id: Id(reversal.id),
            claim_id: Id(reversal.claim_id),
            player_id: Player(reversal.player),
            reward_event_id: StoredEvent(reversal.event.clone()),
            recorded_at_ms: Millis(reversal.recorded_at),
            reason: Reason(reversal.reason.clone()),
        }
    }
}

/// An outbox row with the grant or reversal that it delivers
#[derive(Serialize, ToSchema)]
pub(crate) struct Delivery {
    delivery_id: Id,
    idempotency_key: String,
    receipt: Receipt,
    #[schema(required)]
    reversal: Option<Reversal>,
    delivery: Progress,
}

impl From<&types::Delivery> for Delivery {
    fn from(delivery: &types::Delivery) -> Self {
        Self {
            delivery_id: Id(delivery.id),
            idempotency_key: delivery.idempotency_key(),
            receipt: (&delivery.receipt).into(),
            reversal: delivery.reversal.as_ref().map(Into::into),
            delivery: (&delivery.progress).into(),
        }
    }
}

#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct Progress {
    #[schema(schema_with = delivery_states)]
    pub(super) state: String,
    pub(super) epoch: Count,
    #[schema(value_type = u64)]
    pub(super) tries: u32,
    pub(super) first_sent_ms: Option<Millis>,
    #[schema(schema_with = delivery_outcomes)]
    pub(super) outcome: String,
    #[schema(required, nullable = false)]
    pub(super) note: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) due_ms: Option<Millis>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) owner: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) since_ms: Option<Millis>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) until_ms: Option<Millis>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) at_ms: Option<Millis>,
    /// The operator's reason for resending a row that may have been delivered
    pub(super) resend_reason: Option<Reason>,
}

fn delivery_states() -> ObjectBuilder {
    one_of(["pending", "leased", "delivered", "dead", "discarded"])
}

fn delivery_outcomes() -> ObjectBuilder {
    one_of(["done", "not-done", "unknown"])
}

impl From<&types::DeliveryProgress> for Progress {
    fn from(progress: &types::DeliveryProgress) -> Self {
        let (due, lease, at) = match progress.state() {
            DeliveryState::Pending { due } => (Some(*due), None, None),
            DeliveryState::Leased { owner, since, until } => (None, Some((owner, *since, *until)), None),
            DeliveryState::Delivered { at }
            | DeliveryState::Dead { at }
            | DeliveryState::Discarded { at } => (None, None, Some(*at)),
        };
        Self {
            state: progress.state().name().to_owned(),
            epoch: Count(progress.epoch()),
            tries: progress.tries(),
            first_sent_ms: progress.first_sent().map(Millis),
            outcome: progress.outcome().to_owned(),
            note: Some(progress.note().to_string()),
            due_ms: due.map(Millis),
            owner: lease.map(|(owner, ..)| owner.to_string()),
            since_ms: lease.map(|(_, since, _)| Millis(since)),
            until_ms: lease.map(|(.., until)| Millis(until)),
            at_ms: at.map(Millis),
            resend_reason: progress.resend_reason().cloned().map(Reason),
        }
    }
}

#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct Fence {
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) resource: Option<Resource>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) resource_hex: Option<ResourceHex>,
    #[schema(required)]
    pub(super) highest_fence_token: Option<Token>,
    #[schema(required)]
    pub(super) last_reset: Option<FenceReset>,
}

#[derive(Serialize, Deserialize, ToSchema)]
pub(super) struct FenceReset {
    pub(super) from_fence_token: Option<Token>,
    pub(super) at_ms: Millis,
    pub(super) reason: String,
}

impl Fence {
    pub(crate) fn new(name: &LeaseName, state: &types::FenceState) -> Self {
        let (resource, resource_hex) = resource(name);
        Self {
            resource,
            resource_hex,
            highest_fence_token: state.seen.map(Token),
            last_reset: state.last_reset.as_ref().map(|reset| FenceReset {
                from_fence_token: reset.from.map(Token),
                at_ms: Millis(reset.at),
                reason: reset.reason.to_string(),
            }),
        }
    }
}

#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct PaymentAttempt {
    pub(super) order_id: Order,
    pub(super) attempt_id: Attempt,
    #[schema(required, nullable = false)]
    pub(super) currency: Option<Item>,
    pub(super) amount: Amount,
    pub(super) started_at_ms: Millis,
    #[schema(schema_with = payment_statuses)]
    pub(super) status: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) resource: Option<Resource>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) resource_hex: Option<ResourceHex>,
    pub(super) fence_token: Token,
    #[schema(required)]
    pub(super) finding: Option<Finding>,
    pub(super) contradiction: Option<Contradiction>,
}

pub(crate) fn payment_statuses() -> ObjectBuilder {
    one_of(["ready", "unknown", "approved", "failed"])
}

/// A worker's report, with its token, or an operator's judgement, with its reason
#[derive(Serialize, Deserialize, ToSchema)]
pub(super) struct Finding {
    pub(super) at_ms: Millis,
    pub(super) fence_token: Option<Token>,
    pub(super) reason: Option<Reason>,
    #[schema(required, nullable = false)]
    pub(super) note: Option<String>,
}

/// The latest report that disagreed with the final status
#[derive(Serialize, Deserialize, ToSchema)]
pub(super) struct Contradiction {
    #[schema(inline)]
    pub(super) result: FinalResult,
    pub(super) finding: Finding,
    /// Null until a judgement settles it; the order accepts no new attempt until then
    #[schema(required)]
    pub(super) settled: Option<Settlement>,
}

#[derive(Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum FinalResult {
    Approved,
    Failed,
}

#[derive(Serialize, Deserialize, ToSchema)]
pub(super) struct Settlement {
    pub(super) at_ms: Millis,
    pub(super) reason: Reason,
}

impl From<&types::PaymentAttempt> for PaymentAttempt {
    fn from(attempt: &types::PaymentAttempt) -> Self {
        let (resource, resource_hex) = resource(&attempt.fence.resource);
        Self {
            order_id: Order(attempt.order.clone()),
            attempt_id: Attempt(attempt.attempt.clone()),
            currency: Some(Item(attempt.currency.clone())),
            amount: Amount(attempt.amount),
            started_at_ms: Millis(attempt.started_at),
            status: attempt.status.name().to_owned(),
            resource,
            resource_hex,
            fence_token: Token(attempt.fence.token),
            finding: attempt.status.finding().map(Into::into),
            contradiction: attempt.contradiction.as_ref().map(|contradiction| Contradiction {
                result: if matches!(attempt.status, types::PaymentStatus::Approved(_)) {
                    FinalResult::Failed
                } else {
                    FinalResult::Approved
                },
                finding: (&contradiction.report).into(),
                settled: contradiction.settled.clone().map(|(at, reason)| Settlement {
                    at_ms: Millis(at),
                    reason: Reason(reason),
                }),
            }),
        }
    }
}

impl From<&types::Finding> for Finding {
    fn from(finding: &types::Finding) -> Self {
        let (fence_token, reason) = match &finding.by {
            FoundBy::Worker(token) => (Some(Token(*token)), None),
            FoundBy::Person(reason) => (None, Some(Reason(reason.clone()))),
        };
        Self {
            at_ms: Millis(finding.at),
            fence_token,
            reason,
            note: Some(finding.note.to_string()),
        }
    }
}
