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
    /// The oldest 500 of those that need no operator yet
    others: Vec<PaymentState>,
}

#[derive(Serialize, ToSchema)]
struct PaymentState {
    /// approved, failed, pending, unknown, expired, mismatched, unrecorded, closed or contradicted
    state: &'static str,
    needs_operator: bool,
    /// For a contradicted failure, the order's active attempt, which rules out an approval of this one
    blocked_by: Option<json::Attempt>,
    /// Its details have no data
    attempt: json::PaymentAttempt,
}

impl PaymentState {
    async fn all(
        ledger: &Ledger,
        attempts: Vec<PaymentAttempt>,
        now: UnixMillis,
    ) -> Result<Vec<Self>, StoreError> {
        let mut states = Vec::new();
        for mut attempt in attempts {
            attempt.details.data = None;
            let of_order = match attempt.is_contradicted() && !attempt.is_active() {
                true => ledger.payments(&attempt.order).await?,
                false => Vec::new(),
            };
            let active = of_order.into_iter().find(PaymentAttempt::is_active);
            states.push(Self {
                state: attempt.state(now),
                needs_operator: attempt.needs_operator(now),
                blocked_by: active.map(|it| json::Attempt(it.attempt)),
                attempt: (&attempt).into(),
            });
        }
        Ok(states)
    }
}

/// List the payment attempts that need an operator, or those of an order, with their states
///
/// An unrecorded attempt is listed as needing an operator 15 minutes after its approval.
#[utoipa::path(get, path = "/v1/payment-states", operation_id = "listPaymentStates", params(StatesParams), responses(
    (status = 200, description = "The attempts", body = PaymentStates),
))]
pub(super) async fn list(state: State, Params(params): Params) -> Reply {
    let StatesParams { order_id } = params.read()?;
    let now = state.ledger.now();
    let ([attempts, others], unlisted) = match order_id {
        Some(json::Order(order)) => ([state.ledger.payments(&order).await?, Vec::new()], 0),
        None => unfinished(&state.ledger, now).await?,
    };
    ok(PaymentStates {
        attempts: PaymentState::all(&state.ledger, attempts, now).await?,
        unlisted: json::Count(unlisted),
        others: PaymentState::all(&state.ledger, others, now).await?,
    })
}

/// The oldest attempts that need an operator, the oldest that do not, and how many are unfinished besides the first list.
async fn unfinished(ledger: &Ledger, now: UnixMillis) -> Result<([Vec<PaymentAttempt>; 2], u64), StoreError> {
    let (mut needy, mut others, mut count) = (BTreeMap::new(), BTreeMap::new(), 0_u64);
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
            for attempt in page.attempts.into_iter().filter(is_new) {
                count += 1;
                let oldest = match attempt.needs_operator(now) && !is_being_recorded(&attempt, now) {
                    true => &mut needy,
                    false => &mut others,
                };
                oldest.insert((attempt.started_at, attempt.attempt.clone()), attempt);
                if oldest.len() > QUERY_ROWS_MAX {
                    oldest.pop_last();
                }
            }
            after = page.next;
            if after.is_none() {
                break;
            }
        }
    }
    let unlisted = count - needy.len() as u64;
    Ok(([needy, others].map(|it| it.into_values().collect()), unlisted))
}

fn is_being_recorded(attempt: &PaymentAttempt, now: UnixMillis) -> bool {
    let is_recent = |approval: &Finding| approval.at > now.before(RECORDED_WITHIN);
    attempt.is_unrecorded() && !attempt.is_contradicted() && attempt.status.finding().is_some_and(is_recent)
}
