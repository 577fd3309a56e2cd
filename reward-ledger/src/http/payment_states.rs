//! Payment attempts as people see them: with their state, and without the caller's data, which may be a card's token.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::request::{Params, ok};
use super::{Reply, State};
use crate::error::StoreError;
use crate::json;
use crate::ledger::Ledger;
use crate::limits::QUERY_ROWS_MAX;
use crate::store::PaymentQuery;
use crate::types::{Finding, PaymentAttempt, UnixMillis};

/// Every approval is unrecorded for a moment, so it is listed only after this time, as its alert fires.
const RECORDED_WITHIN: Duration = Duration::from_secs(15 * 60);

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct StatesParams {
    /// List this order's attempts instead
    order_id: Option<json::Order>,
}

#[derive(Serialize, ToSchema)]
struct PaymentStates {
    /// Up to 500, oldest first
    attempts: Vec<PaymentState>,
    /// How many further attempts are unfinished, whether or not they need an operator; 0 for an order
    unlisted: json::Count,
}

#[derive(Serialize, ToSchema)]
struct PaymentState {
    /// approved, failed, pending, unknown, expired, mismatched, unrecorded, closed or contradicted
    state: &'static str,
    needs_operator: bool,
    /// Its details have no data
    attempt: json::PaymentAttempt,
}

impl PaymentState {
    fn new(mut attempt: PaymentAttempt, now: UnixMillis) -> Self {
        attempt.details.data = None;
        Self {
            state: attempt.state(now),
            needs_operator: attempt.needs_operator(now),
            attempt: (&attempt).into(),
        }
    }
}

/// List the payment attempts that need an operator, or those of an order, with their states
#[utoipa::path(get, path = "/v1/payment-states", operation_id = "listPaymentStates", params(StatesParams), responses(
    (status = 200, description = "The attempts", body = PaymentStates),
))]
pub(super) async fn list(state: State, Params(params): Params) -> Reply {
    let StatesParams { order_id } = params.read()?;
    let now = state.ledger.now();
    let (attempts, unlisted) = match order_id {
        Some(json::Order(order)) => (state.ledger.payments(&order).await?, 0),
        None => for_operator(&state.ledger, now).await?,
    };
    ok(PaymentStates {
        attempts: Vec::from_iter(attempts.into_iter().map(|it| PaymentState::new(it, now))),
        unlisted: json::Count(unlisted),
    })
}

/// The oldest attempts that need an operator, and the number of other unfinished ones.
async fn for_operator(ledger: &Ledger, now: UnixMillis) -> Result<(Vec<PaymentAttempt>, u64), StoreError> {
    let (mut oldest, mut unfinished) = (BTreeMap::new(), 0_u64);
    for query in [
        PaymentQuery::Contradicted,
        PaymentQuery::Unrecorded,
        PaymentQuery::Unresolved,
    ] {
        let mut after = None;
        loop {
            let page = ledger.find_payments(query, after, QUERY_ROWS_MAX).await?;
            // An unrecorded attempt can also be contradicted.
            let is_new = |it: &PaymentAttempt| query == PaymentQuery::Contradicted || !it.is_contradicted();
            let attempts = Vec::from_iter(page.attempts.into_iter().filter(is_new));
            unfinished += attempts.len() as u64;
            let needy = attempts
                .into_iter()
                .filter(|it| it.needs_operator(now) && !is_being_recorded(it, now));
            oldest.extend(needy.map(|it| ((it.started_at, it.attempt.clone()), it)));
            while oldest.len() > QUERY_ROWS_MAX {
                oldest.pop_last();
            }
            after = page.next;
            if after.is_none() {
                break;
            }
        }
    }
    let unlisted = unfinished - oldest.len() as u64;
    Ok((oldest.into_values().collect(), unlisted))
}

fn is_being_recorded(attempt: &PaymentAttempt, now: UnixMillis) -> bool {
    let is_recent = |approval: &Finding| approval.at > now.before(RECORDED_WITHIN);
    attempt.is_unrecorded() && !attempt.is_contradicted() && attempt.status.finding().is_some_and(is_recent)
}
