//! The request of each call.

use std::collections::BTreeMap;

use lease_core::Fence;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};

use super::RemoteLedger;
use crate::rewards::backend::{Backend, Call};
use crate::rewards::exchange::Exchange;
use crate::store::documents::{self, CallName, Fields};
use crate::types::{Authority, Bundle, Claim, RewardResult};

impl Backend for RemoteLedger {
    fn apply<'a>(&'a self, bundle: &'a Bundle, authority: Authority) -> Call<'a, RewardResult> {
        Box::pin(async move {
            let route = if bundle.claims().iter().any(Claim::is_cost) {
                "spends"
            } else {
                "grants"
            };
            let reply: documents::Reward = self
                .post(self.url(route, &[]), request(bundle, &authority))
                .await?;
            Ok(reply.into_result(&authority))
        })
    }

    fn raise(&self, fence: Fence) -> Call<'_, ()> {
        Box::pin(async move {
            let body = Value::from_iter(fence_fields(&fence));
            let IgnoredAny = self.post(self.url("fences", &[]), body).await?;
            Ok(())
        })
    }
}

impl Exchange for RemoteLedger {
    fn exchange<T: DeserializeOwned + Send + 'static>(&self, name: CallName, fields: Fields) -> Call<'_, T> {
        let has_source_key = fields.iter().any(|(field, _)| *field == "source_key");
        let route = match name {
            CallName::Void if has_source_key => "refunds",
            CallName::Void => "rewards/-/-/void",
            CallName::RefundPart => "partial-refunds",
            CallName::RetryOwed => "refunds/retry",
            CallName::Get if has_source_key => "rewards",
            CallName::Get => "rewards/-/-",
            CallName::Balance => "players/-/balances/-",
            CallName::Balances => "players/-/balances",
            CallName::History => "players/-/history",
        };
        Box::pin(async move {
            if name.writes() {
                let is_in_route = |field: &str| route.contains("/-") && field != "reason";
                let (ids, body): (Fields, Fields) =
                    fields.into_iter().partition(|(field, _)| is_in_route(field));
                return self.post(self.url(route, &ids), Value::from_iter(body)).await;
            }
            match self.get(self.url(route, &fields)).await? {
                Err(problem) if problem.is_missing("event") => {
                    serde_json::from_value(Value::Null).map_err(|_| problem.into())
                }
                reply => Ok(reply?),
            }
        })
    }
}

/// The body of a grant or a spend.
fn request(bundle: &Bundle, authority: &Authority) -> Value {
    let (mut cost, mut items) = (BTreeMap::new(), BTreeMap::new());
    for claim in bundle.claims() {
        let entries = if claim.is_cost() { &mut cost } else { &mut items };
        entries.insert(claim.item.as_str(), claim.amount.to_string());
    }
    let mut fields = BTreeMap::from([("items", json!(items))]);
    if cost.is_empty() {
        // The request's builder has checked the event id.
        fields.insert("allow_random_event_id", json!(true));
    } else {
        fields.insert("cost", json!(cost));
    }
    if let Some(first) = bundle.claims().first() {
        fields.insert("player_id", json!(first.player.to_string()));
        fields.insert("reward_event_id", json!(first.event.as_str()));
        fields.insert("metadata", json!(first.extras.metadata));
        if let Some(ordered) = &first.extras.ordered_cost {
            fields.insert("cost", ordered.to_json());
        }
        if let Some(key) = &first.extras.source_key {
            fields.insert("source_key", json!(key));
            fields.insert("source_once", json!(first.extras.source_once));
        }
    }
    if let Authority::Fenced(fence) = authority {
        fields.extend(fence_fields(fence));
    } else {
        fields.insert("unfenced", json!(true));
    }
    json!(fields)
}

fn fence_fields(fence: &Fence) -> [(&'static str, Value); 2] {
    [
        ("resource_hex", json!(hex::encode(fence.resource.as_bytes()))),
        ("fence_token", json!(fence.token.to_string())),
    ]
}
