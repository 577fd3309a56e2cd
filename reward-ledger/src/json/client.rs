//! The client's side of the API: writes claims and reads responses.

use serde::{Deserialize, Deserializer, de};
use serde_json::{Value, json};

use super::archive::{fence, payment, progress, reversal};
use super::fields::REQUIRED;
use super::{
    BadField, Count, Fields, Id, Raw, Receipt, Reversal, StoredEvent, Token, Void, resource, resource_hex,
};
use crate::core::{ClaimOutcome, ConflictSubject};
use crate::ledger::Selected;
use crate::store::ClaimRecord;
use crate::types::{self, Claim, ClaimField, Delivery, FenceState, PaymentAttempt};

/// The request for a claim.
pub(crate) fn claim_request(claim: &Claim) -> Value {
    without_nulls(json!({
        "resource": claim.resource().and_then(resource),
        "resource_hex": claim.resource().and_then(resource_hex),
        "fence_token": claim.token().map(Token),
        "unfenced": claim.token().is_none(),
        "player_id": claim.player().to_string(),
        "reward_event_id": claim.event().as_str(),
        "allow_random_event_id": claim.extras.allows_random_look,
        "item": claim.item().as_str(),
        "amount": claim.amount().to_string(),
        "attempt_id": claim.attempt().as_str(),
        "source_key": claim.extras.source_key,
        "source_once": claim.extras.source_key.as_ref().map(|_| claim.extras.source_once),
        "metadata": claim.extras.metadata,
    }))
}

/// The request for a bundle with these claims.
#[cfg(feature = "server")]
pub(crate) fn bundle_request(claims: &[Claim]) -> Value {
    let item = |claim: &Claim| json!({ "item": claim.item().as_str(), "amount": claim.amount().to_string() });
    let items = json!({ "items": Vec::from_iter(claims.iter().map(item)), "item": null, "amount": null });
    without_nulls(merged(
        claims.first().map(claim_request).unwrap_or_default(),
        items,
    ))
}

/// `object` without its null fields.
pub(crate) fn without_nulls(mut object: Value) -> Value {
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    object
}

/// `object` with the fields of `more`.
pub(crate) fn merged(mut object: Value, more: Value) -> Value {
    if let (Some(fields), Value::Object(more)) = (object.as_object_mut(), more) {
        fields.extend(more);
    }
    object
}

/// An object in a response.
pub(crate) trait Response: Sized {
    fn read(fields: &mut Fields) -> Result<Self, BadField>;
}

impl<'de> Deserialize<'de> for Fields {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::of(Raw::deserialize(deserializer)?.0).map_err(de::Error::custom)
    }
}

impl Fields {
    /// Takes an object that may be missing.
    pub(crate) fn object<T: Response>(&mut self, field: &str) -> Result<Option<T>, BadField> {
        self.take(field)
            .map(|value| T::read(&mut Self::of(value)?))
            .transpose()
    }

    /// Takes an array of objects.
    pub(crate) fn objects<T: Response>(&mut self, field: &str) -> Result<Vec<T>, BadField> {
        let values = self.get::<Vec<Raw>>(field)?.into_iter();
        values.map(|Raw(value)| T::read(&mut Self::of(value)?)).collect()
    }

    fn receipt(&mut self) -> Result<types::Receipt, BadField> {
        self.object("receipt")?
            .ok_or_else(|| BadField::new("receipt", REQUIRED))
    }

    fn reversal(&mut self, receipt: &types::Receipt) -> Result<Option<types::Reversal>, BadField> {
        let owed = self.take("owed").unwrap_or_default();
        let problem = owed
            .pointer("/0/problem")
            .and_then(Value::as_str)
            .map(types::Note::new);
        let rest = owed.pointer("/0/amount").and_then(Value::as_str);
        let rest = rest.and_then(|amount| amount.parse::<i128>().ok());
        let refunded = rest.map_or(0, |rest| i128::from(receipt.amount().get()).saturating_sub(rest));
        self.get::<Option<_>>("reversal")?
            .map(|row| Ok(reversal(row, receipt)?.owing(receipt, refunded, problem)))
            .transpose()
    }
}

impl Response for types::Receipt {
    fn read(fields: &mut Fields) -> Result<Self, BadField> {
        Receipt::read(std::mem::take(fields))
    }
}

/// The results of a bundle that was granted, now or before.
impl Response for Vec<ClaimOutcome> {
    fn read(fields: &mut Fields) -> Result<Self, BadField> {
        let is_new = fields.get::<String>("outcome")? == "applied";
        let mut reversals = fields
            .get::<Option<Vec<Reversal>>>("reversals")?
            .unwrap_or_default();
        let outcome = |receipt: types::Receipt| {
            let own = reversals
                .extract_if(.., |row| row.claim_id.0 == receipt.claim_id())
                .next();
            let own = own.map(|row| reversal(row, &receipt)).transpose()?;
            Ok(match is_new {
                true => ClaimOutcome::Applied(receipt),
                false => ClaimOutcome::Replayed(receipt.reversed_by(own)),
            })
        };
        fields.objects("receipts")?.into_iter().map(outcome).collect()
    }
}

/// A result in a batch; `None` if a dry run would apply the claim.
impl Response for Option<ClaimOutcome> {
    fn read(fields: &mut Fields) -> Result<Self, BadField> {
        let outcome: String = fields.get("outcome")?;
        let mut refusal = Fields::of(fields.take("refusal").unwrap_or(json!({})))?;
        Ok(Some(match outcome.as_str() {
            "would-apply" => return Ok(None),
            "applied" => ClaimOutcome::Applied(fields.receipt()?),
            "replayed" => {
                let receipt = fields.receipt()?;
                let reversal = fields.reversal(&receipt)?;
                ClaimOutcome::Replayed(receipt.reversed_by(reversal))
            }
            "stale-token" => ClaimOutcome::Stale {
                presented: refusal.get::<Token>("fence_token")?.0,
                seen: refusal.get::<Token>("highest_fence_token")?.0,
                applied: refusal.object("applied")?,
            },
            "voided" => ClaimOutcome::Voided(refusal.get::<Void>("void")?.into()),
            "rejected" => ClaimOutcome::Rejected {
                reason: refusal.get("reason")?,
            },
            "conflict" => conflict(&mut refusal)?,
            _ => return Err(BadField::new("outcome", "is unknown to this version")),
        }))
    }
}

fn conflict(refusal: &mut Fields) -> Result<ClaimOutcome, BadField> {
    if let Some(StoredEvent(earlier)) = refusal.get("earlier_reward_event_id")? {
        return Ok(ClaimOutcome::SpellingConflict { earlier });
    }
    let (name, names): (String, Vec<String>) = (refusal.get("subject")?, refusal.get("fields")?);
    let mut subjects = [ConflictSubject::Attempt, ConflictSubject::SourceKey].into_iter();
    let is_named = |field: &ClaimField| names.iter().any(|name| name == field.name());
    Ok(ClaimOutcome::Conflict {
        subject: subjects
            .find(|subject| subject.name() == name)
            .unwrap_or(ConflictSubject::Event),
        fields: ClaimField::ALL.into_iter().filter(is_named).collect(),
    })
}

impl Response for ClaimRecord {
    fn read(fields: &mut Fields) -> Result<Self, BadField> {
        let receipt = fields.receipt()?;
        let reversal = fields.reversal(&receipt)?;
        Ok(Self::new(
            receipt,
            progress(fields.get("delivery")?, "delivery")?,
            reversal,
        ))
    }
}

impl Response for Delivery {
    fn read(fields: &mut Fields) -> Result<Self, BadField> {
        let (Id(id), record) = (fields.get("delivery_id")?, ClaimRecord::read(fields)?);
        Ok(Self::new(id, record.receipt, record.reversal, record.progress))
    }
}

impl Response for Selected {
    fn read(fields: &mut Fields) -> Result<Self, BadField> {
        let receipt = fields.receipt()?;
        Ok(Self {
            was_reversed: fields.get::<String>("outcome")? == "already-reversed",
            reversal: fields.reversal(&receipt)?,
            refunded: fields
                .get::<Option<Count>>("refunded")?
                .map_or(0, |it| it.0.into()),
            balance: fields
                .get::<Option<super::SignedAmount>>("balance")?
                .map(|it| it.0),
            left_in_bundle: match fields.has("left_in_bundle") {
                true => fields.objects("left_in_bundle")?,
                false => Vec::new(),
            },
            receipt,
        })
    }
}

impl Response for FenceState {
    fn read(fields: &mut Fields) -> Result<Self, BadField> {
        fence(fields.part()?).map(|(_, state)| state)
    }
}

impl Response for PaymentAttempt {
    fn read(fields: &mut Fields) -> Result<Self, BadField> {
        payment(fields.part()?)
    }
}
