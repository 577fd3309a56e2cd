//! The operations of the commands, on a ledger that this process has opened or on a service.

use std::time::Duration;

use lease_core::{FenceToken, LeaseName};
use serde_json::{Value, json};

use super::{Failure, each_page};
use crate::core::ClaimOutcome;
use crate::error::StoreError;
use crate::event_id::RewardEventId;
use crate::json::{self, Fields, Response, merged};
use crate::ledger::{ClaimFilter, CountedReversals, Ledger, Reversals, VoidSubject};
use crate::limits::QUERY_ROWS_MAX;
use crate::rewards::{Problem, RemoteLedger, RewardBackend, Rewards};
use crate::store::{
    Amended, ClaimRecord, Cursor, Deliveries, OutboxQuery, PaymentQuery, Payments, Pruned, Records,
};
use crate::types::{
    AttemptId, Bundle, ClaimId, Delivery, FenceState, OrderId, PartialRefund, PaymentAttempt, PlayerId,
    PlayerIdType, Reason, Settings,
};

pub(super) enum Backend {
    Local(Ledger),
    Remote(RemoteLedger),
}

/// Passes a call on to a local ledger, or evaluates to the service.
macro_rules! remote {
    ($backend:expr, $ledger:ident => $local:expr) => {
        match $backend {
            Backend::Local($ledger) => return Ok($local),
            Backend::Remote(remote) => remote,
        }
    };
}

pub(super) use remote;

/// The object or the problem that the service replies with.
type Reply = Result<Result<Fields, Problem>, Failure>;

/// Sends the string fields of `query` as parameters, also for the segments `-` of `route`.
pub(super) async fn request(
    remote: &RemoteLedger,
    route: &str,
    query: &Value,
    body: Option<&Value>,
) -> Reply {
    let fields = query.as_object().into_iter().flatten();
    let query =
        Vec::from_iter(fields.filter_map(|(name, value)| Some((name.as_str(), value.as_str()?.to_owned()))));
    Ok(remote.call(remote.url(route, &query), body).await?)
}

pub(super) async fn get(remote: &RemoteLedger, route: &str, query: &Value) -> Reply {
    request(remote, route, query, None).await
}

pub(super) async fn post(remote: &RemoteLedger, route: &str, body: &Value) -> Reply {
    request(remote, route, &Value::Null, Some(body)).await
}

pub(super) async fn claim_page(
    remote: &RemoteLedger,
    route: &str,
    query: &Value,
) -> Result<Records, Failure> {
    let mut page = get(remote, route, query).await??;
    Ok(Records {
        records: page.objects("claims")?,
        next: page.get::<Option<json::Cursor>>("next")?.map(|it| it.0),
    })
}

fn claim_ids(player: PlayerId, event: &RewardEventId) -> Value {
    json!({ "player_id": json::Player(player), "reward_event_id": event.as_str() })
}

fn reversal_request(filter: &ClaimFilter, reason: Option<&Reason>) -> Result<Value, Failure> {
    Ok(json!({
        "filter": json::without_nulls(json!(json::ClaimFilter::of(filter.clone())?)),
        "reason": reason.map(Reason::as_str),
        "dry_run": reason.is_none(),
    }))
}

/// Reads one object; `None` if the service has no such `what`.
fn found<T: Response>(reply: Result<Fields, Problem>, what: &str) -> Result<Option<T>, Failure> {
    match reply {
        Err(problem) if problem.is_missing(what) => Ok(None),
        found => Ok(Some(T::read(&mut found?)?)),
    }
}

async fn refund_part(ledger: &impl RewardBackend, refund: &PartialRefund) -> Result<Value, Failure> {
    let rewards = Rewards::unfenced(ledger.clone());
    let result = rewards.refund_part(
        &refund.source_key,
        refund.refunded,
        refund.price,
        refund.reason.as_str(),
    );
    Ok(json!(json::PartialRefundResult::from(result.await?)))
}

impl Backend {
    pub(super) async fn settings(&self) -> Result<Settings, Failure> {
        let remote = remote!(self, ledger => ledger.settings().await?);
        let values = get(remote, "settings", &Value::Null).await??;
        Ok(serde_json::from_value(values.into_value())?)
    }

    pub(super) async fn player_id_type(&self) -> Result<PlayerIdType, Failure> {
        Ok(self.settings().await?.player_id_type())
    }

    /// The outcomes of all items, or the first refusal.
    pub(super) async fn claim_bundle(&self, bundle: &Bundle) -> Result<Vec<ClaimOutcome>, Failure> {
        let remote = remote!(self, ledger => ledger.claim_bundle(bundle).await?.into_bundle_outcomes());
        match post(remote, "bundles", &json::bundle_request(bundle.claims())).await? {
            Ok(mut granted) => Ok(Response::read(&mut granted)?),
            Err(problem) => {
                let mut result = Fields::of(json!({ "outcome": problem.kind, "refusal": problem.body }))?;
                Ok(Vec::from_iter(
                    Option::<ClaimOutcome>::read(&mut result).map_err(|_| problem)?,
                ))
            }
        }
    }

    /// An event id matches all items of its bundle.
    pub(super) async fn search(
        &self,
        filter: &ClaimFilter,
        after: Option<Cursor>,
    ) -> Result<Records, Failure> {
        let remote =
            remote!(self, ledger => ledger.search_bundles(filter, |_| true, after, QUERY_ROWS_MAX).await?);
        let paging = json!({
            "after": after.map(json::Cursor),
            "limit": json::Limit(QUERY_ROWS_MAX),
            "bundles": filter.event.as_ref().map(|_| "whole"),
        });
        let query = merged(json!(json::ClaimFilter::of(filter.clone())?), paging);
        claim_page(remote, "claims", &query).await
    }

    pub(super) async fn record(
        &self,
        player: PlayerId,
        event: &RewardEventId,
    ) -> Result<Option<ClaimRecord>, Failure> {
        let remote = remote!(self, ledger => ledger.record(player, event).await?);
        found(
            get(remote, "claims/-/-", &claim_ids(player, event)).await?,
            "claim",
        )
    }

    pub(super) async fn reverse(
        &self,
        filter: &ClaimFilter,
        reason: Option<&Reason>,
        after: Option<Cursor>,
    ) -> Result<Reversals, Failure> {
        let remote = remote!(self, ledger => ledger.reverse_matching(filter, reason, after).await?);
        let body = merged(
            reversal_request(filter, reason)?,
            json!({ "after": after.map(json::Cursor) }),
        );
        let mut page = post(remote, "reversals", &body).await??;
        Ok(Reversals {
            claims: page.objects("claims")?,
            next: page.get::<Option<json::Cursor>>("next")?.map(|it| it.0),
        })
    }

    pub(super) async fn reverse_exactly(
        &self,
        filter: &ClaimFilter,
        reason: Option<&Reason>,
        expected: u64,
    ) -> Result<CountedReversals, Failure> {
        let remote = remote!(self, ledger => ledger.reverse_exactly(filter, reason, expected).await?);
        let body = merged(
            reversal_request(filter, reason)?,
            json!({ "expect": json::Count(expected) }),
        );
        Ok(match post(remote, "reversals", &body).await? {
            Err(problem) if problem.kind == "unexpected-count" => {
                CountedReversals::Unexpected(Fields::of(problem.body)?.get::<json::Count>("matched")?.0)
            }
            page => CountedReversals::Done(page?.objects("claims")?),
        })
    }

    /// The claims that a void covers, with their partial refunds.
    pub(super) async fn covered_by(&self, subject: &VoidSubject) -> Result<Vec<ClaimRecord>, Failure> {
        let mut records = Vec::new();
        each_page(async |after| {
            let page = self.covered_page(subject, after).await?;
            records.extend(page.records);
            Ok(page.next)
        })
        .await?;
        Ok(records)
    }

    async fn covered_page(&self, subject: &VoidSubject, after: Option<Cursor>) -> Result<Records, Failure> {
        let remote = remote!(self, ledger => ledger.covered_by(subject, after).await?);
        let ids = match subject {
            VoidSubject::Event(player, event) => claim_ids(*player, event),
            VoidSubject::SourceKey(key) => json!({ "source_key": key }),
        };
        let query = merged(ids, json!({ "after": after.map(json::Cursor) }));
        claim_page(remote, "voids/claims", &query).await
    }

    /// The purchases under a source key and its numbered keys, in order.
    pub(super) async fn purchases(&self, key: &str) -> Result<Vec<json::Purchase>, Failure> {
        let chains = self.purchase_chains(&[key.to_owned()]).await?;
        Ok(chains.into_iter().flat_map(|it| it.purchases).collect())
    }

    /// The same for at most [`BATCH_CLAIMS_MAX`](crate::limits::BATCH_CLAIMS_MAX) keys.
    pub(super) async fn purchase_chains(&self, keys: &[String]) -> Result<Vec<json::PurchaseChain>, Failure> {
        let remote =
            remote!(self, ledger => json::PurchaseChains::from(ledger.purchase_chains(keys).await?).chains);
        let chains = post(remote, "purchases", &json!({ "source_keys": keys })).await??;
        Ok(serde_json::from_value::<json::PurchaseChains>(chains.into_value())?.chains)
    }

    /// Why an event that has no claim was voided, if it was.
    pub(super) async fn void_reason(
        &self,
        player: PlayerId,
        event: &RewardEventId,
    ) -> Result<Option<String>, Failure> {
        let remote = remote!(self, ledger => ledger.void_reason(player, event).await?);
        let missing = get(remote, "claims/-/-", &claim_ids(player, event)).await?.err();
        Ok(missing.and_then(|problem| Some(problem.body.get("void_reason")?.as_str()?.to_owned())))
    }

    /// A [`json::VoidResult`], or why the void was refused.
    pub(super) async fn void(
        &self,
        player: PlayerId,
        event: &RewardEventId,
        reason: Reason,
    ) -> Result<Result<Value, String>, Failure> {
        let remote = remote!(self, ledger => match ledger.void(player, event, reason).await {
            Err(StoreError::Field(invalid)) => Err(invalid.to_string()),
            outcome => json::VoidResult::try_from(outcome?).map(|it| json!(it)).map_err(|it| it.to_string()),
        });
        let (ids, body) = (claim_ids(player, event), json!({ "reason": reason.as_str() }));
        Ok(
            match request(remote, "claims/-/-/void", &ids, Some(&body)).await? {
                Err(problem) if matches!(problem.kind.as_str(), "conflict" | "bad-field") => {
                    Err(problem.detail)
                }
                result => Ok(result?.into_value()),
            },
        )
    }

    /// A [`json::SourceVoidResult`].
    pub(super) async fn void_source(&self, source_key: &str, reason: Reason) -> Result<Value, Failure> {
        let remote = remote!(self, ledger => json!(json::SourceVoidResult::from(ledger.void_source(source_key, reason).await?)));
        let body = json!({ "source_key": source_key, "reason": reason.as_str() });
        Ok(post(remote, "voids", &body).await??.into_value())
    }

    /// A [`json::PartialRefundResult`].
    pub(super) async fn refund_part(&self, refund: &PartialRefund) -> Result<Value, Failure> {
        match self {
            Self::Local(ledger) => refund_part(ledger, refund).await,
            Self::Remote(remote) => refund_part(remote, refund).await,
        }
    }

    /// A [`json::Totals`].
    pub(super) async fn totals(&self, player: PlayerId) -> Result<Value, Failure> {
        let remote =
            remote!(self, ledger => json!(json::Totals::from((player, ledger.totals(player).await?))));
        let query = json!({ "player_id": json::Player(player) });
        Ok(get(remote, "players/-/totals", &query).await??.into_value())
    }

    pub(super) async fn payments(
        &self,
        query: PaymentQuery,
        after: Option<AttemptId>,
    ) -> Result<Payments, Failure> {
        let remote = remote!(self, ledger => ledger.find_payments(query, after, QUERY_ROWS_MAX).await?);
        let query = json!({ "status": query.status(), "after": after.map(json::Attempt), "limit": json::Limit(QUERY_ROWS_MAX) });
        let mut page = get(remote, "payments", &query).await??;
        Ok(Payments {
            attempts: page.objects("attempts")?,
            next: page.get::<Option<json::Attempt>>("next")?.map(|it| it.0),
        })
    }

    pub(super) async fn order_payments(&self, order: &OrderId) -> Result<Vec<PaymentAttempt>, Failure> {
        let remote = remote!(self, ledger => ledger.payments(order).await?);
        let query = json!({ "order_id": order.as_str() });
        Ok(get(remote, "payments/-", &query).await??.objects("attempts")?)
    }

    pub(super) async fn fence(&self, resource: &str) -> Result<Option<FenceState>, Failure> {
        let remote = remote!(self, ledger => ledger.fence(&LeaseName::new(resource)?).await?);
        found(
            get(remote, "fences/-", &json!({ "resource": resource })).await?,
            "resource",
        )
    }

    pub(super) async fn reset_fence(
        &self,
        resource: &str,
        to: Option<FenceToken>,
        reason: &str,
    ) -> Result<FenceState, Failure> {
        let remote =
            remote!(self, ledger => ledger.reset_fence(&LeaseName::new(resource)?, to, reason).await?);
        let body = json!({ "fence_token": to.map(json::Token), "reason": reason });
        let query = json!({ "resource": resource });
        let mut fence = request(remote, "fences/-/reset", &query, Some(&body)).await??;
        Ok(FenceState::read(&mut fence)?)
    }

    pub(super) async fn deliveries(
        &self,
        query: OutboxQuery,
        after: Option<ClaimId>,
    ) -> Result<Deliveries, Failure> {
        let remote = remote!(self, ledger => ledger.deliveries(query, after, QUERY_ROWS_MAX).await?);
        let selected = match query {
            OutboxQuery::All => json!({ "state": "all" }),
            OutboxQuery::Dead => json!({ "state": "dead" }),
            OutboxQuery::OpenOf(player) => json!({ "player_id": json::Player(player) }),
        };
        let query = merged(
            selected,
            json!({ "after": after.map(json::Id), "limit": json::Limit(QUERY_ROWS_MAX) }),
        );
        let mut page = get(remote, "outbox", &query).await??;
        Ok(Deliveries {
            deliveries: page.objects("deliveries")?,
            next: page.get::<Option<json::Id>>("next")?.map(|it| it.0),
        })
    }

    pub(super) async fn retry(&self, id: ClaimId, reason: Option<Reason>) -> Result<Amended, Failure> {
        let remote = remote!(self, ledger => match reason {
            None => ledger.retry_delivery(id).await?,
            Some(reason) => ledger.resend_delivery(id, reason).await?,
        });
        amend(remote, id, "retry", reason).await
    }

    /// Prunes the whole outbox, and returns the number of rows.
    pub(super) async fn prune(&self, age: Duration) -> Result<u64, Failure> {
        let (mut rows, mut after) = (0, None);
        loop {
            let step = self.prune_step(age, after).await?;
            rows += step.rows as u64;
            after = step.next;
            if after.is_none() {
                return Ok(rows);
            }
        }
    }

    async fn prune_step(&self, age: Duration, after: Option<ClaimId>) -> Result<Pruned, Failure> {
        let remote = remote!(self, ledger => ledger.prune_outbox(age, after).await?);
        let body = json!({ "older_than_ms": age.as_millis().to_string(), "after": after.map(json::Id) });
        let mut step = post(remote, "outbox/prune", &body).await??;
        Ok(Pruned {
            rows: step.get::<json::Count>("pruned")?.0.try_into()?,
            next: step.get::<Option<json::Id>>("next")?.map(|it| it.0),
        })
    }

    pub(super) async fn discard(&self, id: ClaimId, reason: Reason) -> Result<Amended, Failure> {
        let remote = remote!(self, ledger => ledger.discard_delivery(id, reason).await?);
        amend(remote, id, "discard", Some(reason)).await
    }
}

async fn amend(
    remote: &RemoteLedger,
    id: ClaimId,
    action: &str,
    reason: Option<Reason>,
) -> Result<Amended, Failure> {
    let body = json!({ "reason": reason.map(json::Reason) });
    let problem = match post(remote, &format!("outbox/{id}/{action}"), &body).await? {
        Ok(mut row) => return Ok(Amended::Done(Delivery::read(&mut row)?)),
        Err(problem) => problem,
    };
    let rejected = match problem.kind.as_str() {
        "delivery-state" => Amended::Refused,
        "delivery-taken-back" => Amended::TakenBack,
        "delivery-discarded" => Amended::Unexplained,
        "delivery-held" => Amended::Held,
        _ if problem.is_missing("delivery") => return Ok(Amended::NotFound),
        _ => return Err(problem.into()),
    };
    Ok(rejected(Delivery::read(&mut Fields::of(problem.body)?)?))
}
