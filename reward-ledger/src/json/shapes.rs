//! The objects in responses and exports. Their doc comments are published in the OpenAPI description.

use std::collections::BTreeMap;

use lease_core::LeaseName;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::ToSchema;
use utoipa::openapi::{ObjectBuilder, Type};

use super::fields::{BadField, Fields, UNKNOWN};
use super::objects::objects;
use super::scalars::{
    Amount, Attempt, Count, Id, Item, Millis, Order, Player, Reason, Resource, ResourceHex, SignedAmount,
    SourceKey, StoredEvent, Token,
};
use crate::core::{ClaimOutcome, delivery};
use crate::store;
use crate::types::{
    self, Authority, Claim, DeliveryState, Extras, FoundBy, PartialRefund, PaymentStatus, SpendPart,
};

/// The value of `resource`, unless the name is not UTF-8.
pub(super) fn resource(name: &LeaseName) -> Option<Resource> {
    str::from_utf8(name.as_bytes())
        .ok()
        .map(|_| Resource(name.clone()))
}

/// The value of `resource_hex`, if the name is not UTF-8.
pub(super) fn resource_hex(name: &LeaseName) -> Option<ResourceHex> {
    str::from_utf8(name.as_bytes())
        .err()
        .map(|_| ResourceHex(name.clone()))
}

pub(crate) fn one_of<const N: usize>(names: [&str; N]) -> ObjectBuilder {
    ObjectBuilder::new()
        .schema_type(Type::String)
        .enum_values(Some(names))
}

objects! {
    /// The record of a grant. Its own fields never change
    #[derive(Deserialize)]
    struct Receipt from receipt: &types::Receipt {
        unfenced?: bool = receipt.token().is_none().then_some(true),
        resource?: Resource = receipt.claim().resource().and_then(resource),
        resource_hex?: ResourceHex = receipt.claim().resource().and_then(resource_hex),
        fence_token?: Token = receipt.token().map(Token),
        reward_event_id: StoredEvent = StoredEvent(receipt.event().clone()),
        claim_id: Id = Id(receipt.claim_id()),
        recorded_at_ms: Millis = Millis(receipt.recorded_at()),
        player_id: Player = Player(receipt.player()),
        #[schema(required, nullable = false)]
        item: Option<Item> = Some(Item(receipt.item().clone())),
        amount: SignedAmount = SignedAmount(receipt.signed_amount()),
        /// Present on each entry of a spend or a partial refund. What it takes from the player has a negative amount
        spend?: bool = receipt.is_spend().then_some(true),
        attempt_id: Attempt = Attempt(receipt.attempt().clone()),
        source_key?: SourceKey = receipt.source_key().map(|key| SourceKey(key.to_owned())),
        source_once?: bool = receipt.source_once().then_some(true),
        metadata?: BTreeMap<String, String> = Some(receipt.metadata().clone()).filter(|it| !it.is_empty()),
        /// The item's position in its bundle, from 1
        bundle_position?: u8 = receipt.bundle().map(|(position, _)| position),
        bundle_size?: u8 = receipt.bundle().map(|(_, size)| size),
        /// Not part of the receipt. POST /v1/claims adds it when it replays a grant that has been reversed
        reversal?: Reversal = None,
    }

    struct ClaimRecord from record: &store::ClaimRecord {
        receipt: Receipt = (&record.receipt).into(),
        delivery: Progress = (&record.progress).into(),
        #[schema(required)]
        reversal: Option<Reversal> = record.reversal.as_ref().map(Into::into),
        /// What has not been taken back; omitted if nothing is owed
        owed?: Vec<Owed> = Owed::among(&record.reversal),
    }

    #[derive(Deserialize)]
    struct Reversal from reversal: &types::Reversal {
        reversal_id: Id = Id(reversal.id),
        claim_id: Id = Id(reversal.claim_id),
        player_id: Player = Player(reversal.player),
        reward_event_id: StoredEvent = StoredEvent(reversal.event.clone()),
        recorded_at_ms: Millis = Millis(reversal.recorded_at),
        reason: Reason = Reason(reversal.reason.clone()),
    }

    /// A reversal that is a dead letter, for example because the wallet rejected it
    #[derive(Deserialize)]
    struct Owed from (id, owed): (types::ClaimId, &types::Owed) {
        /// The outbox row to retry or discard
        delivery_id: Id = Id(id),
        item: Item = Item(owed.item.clone()),
        amount: Amount = Amount(owed.amount),
        problem: String = owed.problem.to_string(),
    }

    /// An outbox row with the grant or reversal that it delivers
    struct Delivery from row: &types::Delivery {
        delivery_id: Id = Id(row.id),
        idempotency_key: String = row.idempotency_key(),
        receipt: Receipt = (&row.receipt).into(),
        #[schema(required)]
        reversal: Option<Reversal> = row.reversal.as_ref().map(Into::into),
        /// What a reversal that is a dead letter has not taken back
        owed?: Vec<Owed> = Owed::among(&row.reversal),
        delivery: Progress = (&row.progress).into(),
        /// For a dead letter that is listed with retries=true:
        ///
        /// - `allowed`: the row can be retried.
        /// - `with_reversal`: the row is a grant that was reversed since. After a retry, its reversal follows it.
        /// - `needs_reason`: the row reverses a discarded grant. Retry it with a reason if the player got that grant.
        /// - `grant_first`: the row reverses a grant that is a dead letter too. Resolve the grant first.
        /// - `taken_back`: the row is a grant whose reversal is closed or may have been applied. Discard it.
        /// - `needs_wallet`: the row belongs to a partly refunded purchase, which a target cannot apply. Correct the
        ///   balance yourself, and discard it.
        retry?: String = None,
    }

    #[derive(Deserialize)]
    struct Progress from progress: &types::DeliveryProgress {
        #[schema(schema_with = delivery_states)]
        state: String = progress.state.name().to_owned(),
        epoch: Count = Count(progress.epoch),
        #[schema(value_type = u64)]
        tries: u32 = progress.tries,
        first_sent_ms: Option<Millis> = progress.first_sent.map(Millis),
        #[schema(schema_with = delivery_outcomes)]
        outcome: String = progress.outcome().to_owned(),
        #[schema(required, nullable = false)]
        note: Option<String> = Some(progress.note.to_string()),
        due_ms?: Millis = delivery::due(progress).filter(|_| lease(&progress.state).is_none()).map(Millis),
        owner?: String = lease(&progress.state).map(|(owner, ..)| owner.to_owned()),
        since_ms?: Millis = lease(&progress.state).map(|(_, since, _)| since),
        until_ms?: Millis = lease(&progress.state).map(|(.., until)| until),
        at_ms?: Millis = match progress.state {
            DeliveryState::Pending { .. } | DeliveryState::Leased { .. } => None,
            DeliveryState::Delivered { at }
            | DeliveryState::Dead { at }
            | DeliveryState::Discarded { at } => Some(Millis(at)),
        },
        /// The operator's reason for resending a row that may have been delivered
        resend_reason: Option<Reason> = progress.resend_reason.clone().map(Reason),
    }

    #[derive(Deserialize)]
    struct Fence from (name, state): (&LeaseName, &types::FenceState) {
        resource?: Resource = resource(name),
        resource_hex?: ResourceHex = resource_hex(name),
        #[schema(required)]
        highest_fence_token: Option<Token> = state.seen.map(Token),
        #[schema(required)]
        last_reset: Option<FenceReset> = state.last_reset.as_ref().map(Into::into),
    }

    #[derive(Deserialize)]
    struct FenceReset from reset: &types::FenceReset {
        from_fence_token: Option<Token> = reset.from.map(Token),
        at_ms: Millis = Millis(reset.at),
        reason: String = reset.reason.to_string(),
    }

    #[derive(Deserialize)]
    struct PaymentAttempt from attempt: &types::PaymentAttempt {
        order_id: Order = Order(attempt.order.clone()),
        attempt_id: Attempt = Attempt(attempt.attempt.clone()),
        #[schema(required, nullable = false)]
        currency: Option<Item> = Some(Item(attempt.currency.clone())),
        amount: Amount = Amount(attempt.amount),
        started_at_ms: Millis = Millis(attempt.started_at),
        #[schema(schema_with = payment_statuses)]
        status: String = attempt.status.name().to_owned(),
        resource?: Resource = resource(&attempt.fence.resource),
        resource_hex?: ResourceHex = resource_hex(&attempt.fence.resource),
        fence_token: Token = Token(attempt.fence.token),
        #[schema(required)]
        finding: Option<Finding> = attempt.status.finding().map(Into::into),
        contradiction: Option<Contradiction> =
            attempt.contradiction.as_deref().map(|it| (it, &attempt.status).into()),
        details?: PaymentDetails = attempt.details.unless_empty().map(Into::into),
    }

    #[derive(Deserialize)]
    struct PaymentDetails from details: &types::PaymentDetails {
        /// For an order of a named kind, its id without the kind
        order_in_kind?: String = details.order_in_kind.clone(),
        gateway?: String = details.gateway.clone(),
        reference?: String = details.reference.clone(),
        data?: String = details.data.clone(),
        /// While the status is unknown, whether the gateway has yet to decide
        pending: bool = details.pending,
        resend_until_ms?: String = details.resend_until_ms.map(|it| it.to_string()),
        /// The amount of an approval, if it differs
        charged_amount?: String = details.charged_amount.map(|it| it.to_string()),
        /// The application's write for an approval: due, done, closed, unchecked or uncertain
        recording?: String = details.recording.map(|it| it.name().to_owned()),
        closed_reason?: String = details.closed_reason.clone(),
        /// The references of up to 10 further charges
        extra_charges?: Vec<String> = Some(details.extra_charges.clone()).filter(|it| !it.is_empty()),
    }

    /// A worker's report, with its token, or an operator's judgement, with its reason
    #[derive(Deserialize)]
    struct Finding from finding: &types::Finding {
        at_ms: Millis = Millis(finding.at),
        fence_token: Option<Token> = match finding.by {
            FoundBy::Worker(token) => Some(Token(token)),
            FoundBy::Person(_) => None,
        },
        reason: Option<Reason> = match &finding.by {
            FoundBy::Worker(_) => None,
            FoundBy::Person(reason) => Some(Reason(reason.clone())),
        },
        #[schema(required, nullable = false)]
        note: Option<String> = Some(finding.note.to_string()),
    }

    /// The latest report that disagreed with the final status
    #[derive(Deserialize)]
    struct Contradiction from (contradiction, status): (&types::Contradiction, &PaymentStatus) {
        #[schema(inline)]
        result: FinalResult = FinalResult::contradicting(status),
        finding: Finding = (&contradiction.report).into(),
        /// Null until a judgement settles it; the order accepts no new attempt until then
        #[schema(required)]
        settled: Option<Settlement> = contradiction.settled.clone().map(Into::into),
    }

    #[derive(Deserialize)]
    struct Settlement from (at, reason): (types::UnixMillis, types::Reason) {
        at_ms: Millis = Millis(at),
        reason: Reason = Reason(reason),
    }
}

impl Owed {
    /// `None` if nothing is owed.
    pub(crate) fn among<'a>(reversals: impl IntoIterator<Item = &'a types::Reversal>) -> Option<Vec<Self>> {
        let owed = reversals.into_iter().filter_map(|it| Some((it.id, it.owed()?)));
        Some(Vec::from_iter(owed.map(Self::from))).filter(|owed| !owed.is_empty())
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
        let cost = match PartialRefund::claim_of(&receipt.reward_event_id.0) {
            Some(_) => SpendPart::Refund,
            None => SpendPart::Cost,
        };
        let (spend, amount) = match (receipt.spend, receipt.amount.0) {
            (Some(true), amount @ ..0) => (Some(cost), amount.wrapping_neg()),
            (Some(true), amount) => (Some(SpendPart::Item), amount),
            (Some(false) | None, amount) => (None, amount),
        };
        let extras = Extras {
            spend,
            source_key: receipt.source_key.map(|key| key.0),
            source_once: receipt.source_once == Some(true),
            metadata: receipt.metadata.unwrap_or_default(),
            bundle: receipt.bundle_position.zip(receipt.bundle_size),
            ..Extras::default()
        };
        extras
            .check()
            .map_err(|error| BadField::new("receipt", error.to_string()))?;
        let claim = Claim {
            extras,
            authority,
            player: receipt.player_id.0,
            event: receipt.reward_event_id.0,
            item: receipt.item.unwrap_or_default().0,
            amount: types::Amount::new(amount).map_err(|error| BadField::new("amount", error.to_string()))?,
            attempt: receipt.attempt_id.0,
        };
        Ok(types::Receipt::issue(
            &claim,
            receipt.claim_id.0,
            receipt.recorded_at_ms.0,
        ))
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
        ClaimOutcome::Rejected { reason } => json!({ "reason": reason }),
    }
}

/// The owner, start and end of a row's lease.
fn lease(state: &DeliveryState) -> Option<(&str, Millis, Millis)> {
    let DeliveryState::Leased { owner, since, until } = state else {
        return None;
    };
    Some((owner.as_str(), Millis(*since), Millis(*until)))
}

fn delivery_states() -> ObjectBuilder {
    one_of(["pending", "leased", "delivered", "dead", "discarded"])
}

fn delivery_outcomes() -> ObjectBuilder {
    one_of(["done", "not-done", "unknown"])
}

pub(crate) fn payment_filters() -> ObjectBuilder {
    one_of([
        "ready",
        "unknown",
        "approved",
        "failed",
        "unresolved",
        "unrecorded",
        "contradicted",
    ])
}

fn payment_statuses() -> ObjectBuilder {
    one_of(["ready", "unknown", "approved", "failed"])
}

#[derive(PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum FinalResult {
    Approved,
    Failed,
}

impl FinalResult {
    /// The result that a contradiction of `status` reports.
    pub(super) const fn contradicting(status: &PaymentStatus) -> Self {
        match status {
            PaymentStatus::Approved(_) => Self::Failed,
            PaymentStatus::Ready | PaymentStatus::Unknown(_) | PaymentStatus::Failed(_) => Self::Approved,
        }
    }
}
