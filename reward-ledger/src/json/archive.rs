//! A row of an export, one line each. A receipt is written as its own bytes, so that what comes back is what was there.

use serde_json::{Value, json};

use super::fields::{BadField, Fields, read_hex};
use super::shapes::{fence_state, hex, payment_attempt, progress, receipt, reversal};
use crate::event_id::RewardEventId;
use crate::store::{Archived, ArchivedAnswer, ArchivedAttempt, ArchivedClaim, Shown};
use crate::types::{
    ClaimBody, ClaimField, Contradiction, DeliveryProgress, DeliveryState, Doubt, FenceReset, FenceState,
    Finding, FoundBy, Note, PaymentAttempt, PaymentStatus, PublisherId, Receipt, Reversal, UnixMillis,
};

/// The row as the object of its line.
pub(crate) fn write_archived(row: &Archived) -> Value {
    match row {
        Archived::Claim(claim) => json!({
            "row": "claim",
            "receipt_hex": hex(claim.receipt.as_bytes()),
            "receipt": receipt(&claim.receipt),
            "delivery": progress(&claim.progress),
            "reversal": claim.reversal.as_ref().map(|(reversed, _)| reversal(reversed)),
            "reversal_delivery": claim.reversal.as_ref().map(|(_, told)| progress(told)),
        }),
        Archived::Attempt(attempt) => attempt_line(attempt),
        Archived::Payment(attempt) => json!({ "row": "payment", "payment": payment_attempt(attempt) }),
        Archived::Fence(resource, state) => json!({ "row": "fence", "fence": fence_state(resource, state) }),
    }
}

fn attempt_line(attempt: &ArchivedAttempt) -> Value {
    let body = &attempt.body;
    let answer = match &attempt.answer {
        ArchivedAnswer::Accepted => json!({ "kind": "accepted" }),
        ArchivedAnswer::Stale { seen, receipt } => json!({
            "kind": "stale",
            "highest_fence_token": seen.get().to_string(),
            "applied": *receipt == Shown::Yes,
        }),
        ArchivedAnswer::EventConflict { fields } => json!({
            "kind": "conflict",
            "fields": fields.iter().map(|field| field.name()).collect::<Vec<_>>(),
        }),
    };
    json!({
        "row": "attempt",
        "attempt_id": attempt.attempt.as_str(),
        "fence_token": attempt.token.map(|token| token.get().to_string()),
        "at_ms": attempt.at.get().to_string(),
        "resource_hex": body.resource.as_ref().map(|name| hex(name.as_bytes())),
        "player_id": body.player.to_string(),
        "reward_event_id": body.event.as_str(),
        "item": body.item.as_str(),
        "amount": body.amount.to_string(),
        "answer": answer,
    })
}

/// The row of a line.
pub(crate) fn read_archived(line: Value) -> Result<Archived, BadField> {
    let mut fields = Fields::of(line)?;
    let row = match fields.text("row")?.as_str() {
        "claim" => Archived::Claim(claim(&mut fields)?),
        "attempt" => Archived::Attempt(attempt(&mut fields)?),
        "payment" => {
            let payment = fields.object("payment")?;
            let payment = payment.ok_or_else(|| BadField::new("payment", "this field is missing"))?;
            Archived::Payment(whole(payment, read_payment)?)
        }
        "fence" => {
            let fence = fields.object("fence")?;
            let mut fence = fence.ok_or_else(|| BadField::new("fence", "this field is missing"))?;
            let resource = fence
                .maybe_resource()?
                .ok_or_else(|| BadField::new("resource", "this field is missing"))?;
            Archived::Fence(resource, whole(fence, read_fence_state)?)
        }
        _ => return Err(BadField::new("row", "expected claim, attempt, payment or fence")),
    };
    fields.end()?;
    Ok(row)
}

fn claim(fields: &mut Fields) -> Result<ArchivedClaim, BadField> {
    let bytes = read_hex("receipt_hex", &fields.text("receipt_hex")?)?;
    let receipt =
        Receipt::from_bytes(bytes).map_err(|error| BadField::new("receipt_hex", error.to_string()))?;
    if fields.take("receipt") != Some(super::receipt(&receipt)) {
        return Err(contradicts("receipt_hex", "receipt"));
    }
    let progress = read_progress(fields, "delivery")?;
    let reversal = match fields.object("reversal")? {
        Some(reversed) => Some((
            read_reversal(reversed, &receipt)?,
            read_progress(fields, "reversal_delivery")?,
        )),
        None if fields.take("reversal_delivery").is_some() => {
            return Err(contradicts("reversal_delivery", "reversal"));
        }
        None => None,
    };
    Ok(ArchivedClaim {
        receipt,
        progress,
        reversal,
    })
}

fn contradicts(field: &str, other: &str) -> BadField {
    let problem = format!("does not match {other}: the line was changed; import an unmodified copy");
    BadField::new(field, problem)
}

fn read_reversal(fields: Fields, receipt: &Receipt) -> Result<Reversal, BadField> {
    let written = fields.into_value();
    let mut fields = Fields::of(written.clone())?;
    let read = Reversal {
        id: fields.claim_id("reversal_id")?,
        claim_id: receipt.claim_id(),
        player: receipt.player(),
        event: receipt.event().clone(),
        recorded_at: fields.millis("recorded_at_ms")?,
        reason: fields.reason()?,
    };
    if reversal(&read) != written {
        return Err(contradicts("reversal", "receipt"));
    }
    Ok(read)
}

fn read_progress(fields: &mut Fields, name: &str) -> Result<DeliveryProgress, BadField> {
    let fields = fields.object(name)?;
    let mut fields = fields.ok_or_else(|| BadField::new(name, "this field is missing"))?;
    let state = match fields.text("state")?.as_str() {
        "pending" => DeliveryState::Pending {
            due: fields.millis("due_ms")?,
        },
        "leased" => DeliveryState::Leased {
            owner: PublisherId::new(fields.text("owner")?),
            since: fields.millis("since_ms")?,
            until: fields.millis("until_ms")?,
        },
        "delivered" => DeliveryState::Delivered {
            at: fields.millis("at_ms")?,
        },
        "dead" => DeliveryState::Dead {
            at: fields.millis("at_ms")?,
        },
        "discarded" => DeliveryState::Discarded {
            at: fields.millis("at_ms")?,
        },
        _ => return Err(BadField::new("state", "unknown delivery state").within(name)),
    };
    let tries = fields.take("tries").and_then(|tries| tries.as_u64());
    let tries = tries.and_then(|tries| u32::try_from(tries).ok());
    let doubt = match (fields.text("outcome")?.as_str(), &state) {
        // Older exports say `not-done` of a delivered row, and of one in flight.
        ("done" | "not-done" | "unknown", DeliveryState::Delivered { .. }) => Doubt::NotDone,
        ("not-done", DeliveryState::Leased { .. }) | ("unknown", _) => Doubt::Unknown,
        ("not-done", _) => Doubt::NotDone,
        _ => return Err(contradicts("outcome", "state").within(name)),
    };
    let progress = DeliveryProgress {
        state,
        epoch: fields.unsigned("epoch")?,
        tries: tries
            .ok_or_else(|| BadField::new("tries", "expected an unsigned 32-bit integer").within(name))?,
        first_sent: fields.maybe_unsigned("first_sent_ms")?.map(UnixMillis::new),
        doubt,
        note: Note::new(fields.maybe_text("note")?.unwrap_or_default()),
        resend_reason: fields.maybe_reason("resend_reason")?,
    };
    fields.end().map_err(|bad| bad.within(name))?;
    Ok(progress)
}

fn attempt(fields: &mut Fields) -> Result<ArchivedAttempt, BadField> {
    let body = ClaimBody {
        resource: fields.maybe_resource()?,
        player: fields.player()?,
        event: RewardEventId::stored(&fields.text("reward_event_id")?)
            .map_err(|error| BadField::new("reward_event_id", error.to_string()))?,
        item: fields.item("item")?,
        amount: fields.amount()?,
    };
    let answer = fields.object("answer")?;
    let answer = answer.ok_or_else(|| BadField::new("answer", "this field is missing"))?;
    Ok(ArchivedAttempt {
        attempt: fields.attempt()?,
        token: fields.maybe_token("fence_token")?,
        at: fields.millis("at_ms")?,
        answer: whole(answer, read_answer)?,
        body,
    })
}

/// Reads an object, which must have no other fields.
fn whole<T>(mut fields: Fields, read: fn(&mut Fields) -> Result<T, BadField>) -> Result<T, BadField> {
    let value = read(&mut fields)?;
    fields.end()?;
    Ok(value)
}

fn read_answer(fields: &mut Fields) -> Result<ArchivedAnswer, BadField> {
    match fields.text("kind")?.as_str() {
        "accepted" => Ok(ArchivedAnswer::Accepted),
        "stale" => Ok(ArchivedAnswer::Stale {
            seen: fields.token("highest_fence_token")?,
            receipt: match fields.is_set("applied")? {
                true => Shown::Yes,
                false => Shown::No,
            },
        }),
        "conflict" => {
            let names = fields.list("fields")?;
            let all = [
                ClaimField::Resource,
                ClaimField::Player,
                ClaimField::Event,
                ClaimField::Item,
                ClaimField::Amount,
            ];
            let fields = names
                .iter()
                .map(|name| {
                    let found = all.into_iter().find(|field| name == field.name());
                    found.ok_or_else(|| BadField::new("fields", "unknown claim field"))
                })
                .collect::<Result<_, _>>()?;
            Ok(ArchivedAnswer::EventConflict { fields })
        }
        _ => Err(BadField::new("kind", "expected accepted, stale or conflict")),
    }
}

fn read_payment(fields: &mut Fields) -> Result<PaymentAttempt, BadField> {
    let status = fields.text("status")?;
    let finding = fields.object("finding")?;
    let finding = finding.map(|finding| whole(finding, read_finding)).transpose()?;
    if status == "ready" && finding.is_some() {
        return Err(contradicts("status", "finding"));
    }
    let found = || finding.ok_or_else(|| BadField::new("finding", "this field is missing"));
    Ok(PaymentAttempt {
        order: fields.order()?,
        attempt: fields.attempt()?,
        fence: fields.fence()?,
        currency: fields.item("currency")?,
        amount: fields.amount()?,
        started_at: fields.millis("started_at_ms")?,
        contradiction: fields
            .object("contradiction")?
            .map(|fields| read_contradiction(fields, &status).map_err(|bad| bad.within("contradiction")))
            .transpose()?,
        status: match status.as_str() {
            "ready" => PaymentStatus::Ready,
            "unknown" => PaymentStatus::Unknown(found()?),
            "approved" => PaymentStatus::Approved(found()?),
            "failed" => PaymentStatus::Failed(found()?),
            _ => return Err(BadField::new("status", "unknown payment status")),
        },
    })
}

fn read_contradiction(mut fields: Fields, status: &str) -> Result<Box<Contradiction>, BadField> {
    let result = fields.text("result")?;
    if !matches!(
        (status, result.as_str()),
        ("approved", "failed") | ("failed", "approved")
    ) {
        return Err(contradicts("result", "status"));
    }
    let report = fields.object("finding")?;
    let report = report.ok_or_else(|| BadField::new("finding", "is required"))?;
    let read_settled = |fields: &mut Fields| Ok((fields.millis("at_ms")?, fields.reason()?));
    let settled = fields.object("settled")?;
    fields.end()?;
    Ok(Box::new(Contradiction {
        report: whole(report, read_finding)?,
        settled: settled.map(|settled| whole(settled, read_settled)).transpose()?,
    }))
}

fn read_finding(fields: &mut Fields) -> Result<Finding, BadField> {
    let by = match fields.maybe_token("fence_token")? {
        Some(_) if fields.take("reason").is_some() => return Err(contradicts("reason", "fence_token")),
        Some(token) => FoundBy::Worker(token),
        None => FoundBy::Person(fields.reason()?),
    };
    let note = Note::new(fields.maybe_text("note")?.unwrap_or_default());
    Ok(Finding::new(fields.millis("at_ms")?, by, note))
}

fn read_fence_state(fields: &mut Fields) -> Result<FenceState, BadField> {
    let last_reset = fields.object("last_reset")?;
    let last_reset = last_reset.map(|reset| whole(reset, read_reset)).transpose()?;
    Ok(FenceState::new(
        fields.maybe_token("highest_fence_token")?,
        last_reset,
    ))
}

fn read_reset(fields: &mut Fields) -> Result<FenceReset, BadField> {
    Ok(FenceReset::new(
        fields.maybe_token("from_fence_token")?,
        fields.millis("at_ms")?,
        fields.reason()?.into_text(),
    ))
}
