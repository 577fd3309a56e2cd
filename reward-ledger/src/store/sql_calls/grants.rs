//! Grants, spends and raises of fences, as the argument and the rows of `ledger_grant_many`.

use std::collections::BTreeMap;
use std::time::Duration;

use lease_core::Fence;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};

use super::{Refusal, blocked_error, decode, failure, resource_text};
use crate::error::Certainty;
use crate::store::Decided;
use crate::types::{
    Amounts, Authority, Claim, ClaimId, PlayerId, RewardDelivery, RewardOutcome, RewardResult,
};

pub(crate) const GRANT_MANY: &str = "ledger_grant_many($1::text::jsonb)";

/// One grant, spend or raise of a fence.
#[derive(Debug, Clone)]
pub(crate) struct GrantRequest {
    pub(super) player: Option<PlayerId>,
    is_fenced: bool,
    fields: BTreeMap<&'static str, Value>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum GrantRow {
    Refused(Refusal),
    Done {
        outcome: RewardOutcome,
        claim_id: Option<ClaimId>,
        delivery: Option<RewardDelivery>,
        #[serde(default)]
        balances: Value,
    },
    Other {
        outcome: String,
    },
}

/// The column `balances` of a request with an ordered cost. The function's columns are released, so it has none for the split.
#[derive(Deserialize)]
struct Changes {
    #[serde(default, deserialize_with = "amounts")]
    balances: Amounts,
    #[serde(deserialize_with = "amounts")]
    split: Amounts,
}

impl GrantRequest {
    pub(crate) fn new(claims: &[Claim], authority: &Authority) -> Decided<Self> {
        let first = claims
            .first()
            .ok_or_else(|| failure(Certainty::NotApplied, "the request has no entry"))?;
        let (mut cost, mut items) = (BTreeMap::new(), BTreeMap::new());
        for claim in claims {
            let entries = if claim.is_cost() { &mut cost } else { &mut items };
            entries.insert(claim.item.as_str(), claim.amount.to_string());
        }
        let mut fields = BTreeMap::from([
            ("player", json!(first.player)),
            ("event", json!(first.event)),
            ("items", json!(items)),
            ("source_key", json!(first.extras.source_key)),
            ("source_once", json!(first.extras.source_once)),
            // The request's builder has checked the event id.
            ("allow_random_look", json!(true)),
        ]);
        if let Some(ordered) = &first.extras.ordered_cost {
            fields.insert("cost", ordered.to_json());
        } else if !cost.is_empty() {
            fields.insert("cost", json!(cost));
        }
        if !first.extras.metadata.is_empty() {
            fields.insert("metadata", json!(first.extras.metadata));
        }
        if let Authority::Fenced(fence) = authority {
            fields.insert("resource", json!(resource_text(&fence.resource)?));
            fields.insert("token", json!(fence.token.get()));
        } else {
            fields.insert("unfenced", json!(true));
        }
        Ok(Self {
            player: Some(first.player),
            is_fenced: *authority != Authority::Unfenced,
            fields,
        })
    }

    pub(crate) fn raise(fence: &Fence) -> Decided<Self> {
        Ok(Self {
            player: None,
            is_fenced: true,
            fields: BTreeMap::from([
                ("raise_fence", json!(true)),
                ("resource", json!(resource_text(&fence.resource)?)),
                ("token", json!(fence.token.get())),
            ]),
        })
    }

    /// The argument for several requests.
    pub(super) fn together<'a>(requests: impl Iterator<Item = &'a Self>) -> String {
        json!(Vec::from_iter(requests.map(|request| &request.fields))).to_string()
    }

    /// The argument for this request alone. One that has been blocked for long enough ends its lease's earlier holders.
    pub(crate) fn alone(&self, blocked: Duration) -> String {
        let mut fields = self.fields.clone();
        fields.insert("blocked_ms", json!(blocked.as_millis()));
        json!([fields]).to_string()
    }

    fn changes(&self, column: Value) -> serde_json::Result<Changes> {
        let from = self.fields.get("cost").and_then(|cost| cost.get("from"));
        if from.is_some_and(Value::is_array) {
            return Changes::deserialize(column);
        }
        Ok(Changes {
            balances: amounts(column)?,
            split: Amounts::new(),
        })
    }

    /// Decodes this request's row.
    pub(crate) fn result(&self, row: Option<&String>) -> Decided<RewardResult> {
        match decode(row)? {
            GrantRow::Done {
                outcome,
                claim_id,
                delivery,
                balances,
            } => {
                let Changes { balances, split } = self
                    .changes(balances)
                    .map_err(|error| failure(Certainty::Unknown, error))?;
                Ok(RewardResult {
                    outcome,
                    claim_id,
                    delivery,
                    balances,
                    fenced: self.is_fenced,
                    split,
                })
            }
            GrantRow::Refused(refusal) => Err(refusal.into()),
            GrantRow::Other { outcome } if outcome == "blocked" => Err(blocked_error()),
            GrantRow::Other { outcome } => Err(failure(
                Certainty::Unknown,
                format!("invalid result with the outcome {outcome}"),
            )),
        }
    }
}

/// Reads null, or an object whose values are decimal strings.
fn amounts<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Amounts, D::Error> {
    let texts = Option::<BTreeMap<String, String>>::deserialize(deserializer)?;
    let mut amounts = Amounts::new();
    for (item, text) in texts.unwrap_or_default() {
        amounts.insert(item, text.parse().map_err(D::Error::custom)?);
    }
    Ok(amounts)
}
