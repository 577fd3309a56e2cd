//! Passes starts and reports to the SQL functions that also decide an application's payments.

use lease_core::{FenceToken, LeaseName};

use super::decode::{column, columns, millis, signed, token_column};
use super::link::Link;
use super::transaction_error::{TransactionError, failed};
use super::{fences, payments};
use crate::core::{PaymentField, PaymentOutcome, PaymentReport, PaymentWitness, ReportOutcome};
use crate::types::{OrderId, PaymentAttempt, PaymentResult, PaymentStart, Recording, UnixMillis};

const ACTION: &str = "write payments";
const LOCK_ORDER: &str = "SELECT FROM reward_lock_order($1)";
const START: &str = "SELECT outcome, differing, (p).attempt_id \
     FROM reward_payment_admit(reward_payment_event_of(jsonb_object($1, $2)))";
const REPORT: &str = "SELECT outcome, array_remove(ARRAY[reward_payment_missing_field(p, e)], NULL), (p).attempt_id \
     FROM reward_payment_event_of(jsonb_object($1, $2)) e, \
         reward_payment_apply((SELECT a FROM payment_attempt a WHERE a.attempt_id = e.attempt_id), e)";
const FIELDS: [PaymentField; 7] = [
    PaymentField::Order,
    PaymentField::Resource,
    PaymentField::Currency,
    PaymentField::Amount,
    PaymentField::Kind,
    PaymentField::Gateway,
    PaymentField::Reference,
];

/// A `reward_payment_event`.
struct Event<'a> {
    order: &'a OrderId,
    resource: &'a LeaseName,
    token: Option<FenceToken>,
    fields: Vec<(&'static str, Option<String>)>,
}

/// The result of an event, and the order's attempts after it.
struct Decision {
    outcome: String,
    /// The fields for which the event was refused.
    fields: Vec<PaymentField>,
    seen: Option<FenceToken>,
    concerned: Option<PaymentAttempt>,
    active: Option<PaymentAttempt>,
    attempts: usize,
}

pub(super) async fn start(
    link: &Link,
    (start, at): &(PaymentStart, UnixMillis),
) -> Result<PaymentOutcome, TransactionError> {
    let presented = start.fence.token;
    let event = Event {
        order: &start.order,
        resource: &start.fence.resource,
        token: Some(presented),
        fields: vec![
            ("intent", text("start")),
            ("attempt_id", start.attempt.as_ref().and_then(text)),
            ("order_id", text(start.order.as_str())),
            ("order_in_kind", start.order_in_kind.clone()),
            ("currency", text(start.currency.as_str())),
            ("amount", text(start.amount.get())),
            ("gateway", text(&start.gateway.name)),
            (
                "key_lifetime_ms",
                text(signed(start.gateway.key_lifetime.as_millis())),
            ),
            ("data", start.data.clone()),
        ],
    };
    let decision = event.send(link, START, *at).await?;
    let Decision { active, attempts, .. } = decision;
    Ok(
        match (decision.outcome.as_str(), decision.concerned, decision.seen) {
            ("started", Some(attempt), _) => PaymentOutcome::Started(attempt),
            ("existing", Some(attempt), _) => PaymentOutcome::Existing(attempt),
            ("expired", Some(attempt), _) => PaymentOutcome::Expired(attempt),
            ("blocked", Some(attempt), _) => PaymentOutcome::Blocked(attempt),
            ("contradicted", Some(attempt), _) => PaymentOutcome::Contradicted(attempt),
            ("stale", _, Some(seen)) => PaymentOutcome::Stale {
                presented,
                seen,
                active,
            },
            ("too_many", ..) => PaymentOutcome::TooMany { attempts },
            ("conflict", ..) => PaymentOutcome::Conflict(decision.fields),
            (other, ..) => return Err(unexpected(other)),
        },
    )
}

pub(super) async fn report(
    link: &Link,
    (report, at): &(PaymentReport, UnixMillis),
) -> Result<ReportOutcome, TransactionError> {
    let Some(stored) = payments::by_id(link, &report.attempt).await? else {
        return Ok(ReportOutcome::NotFound);
    };
    let (token, reason) = match &report.witness {
        PaymentWitness::Worker(token) => (Some(*token), None),
        PaymentWitness::Person(reason) => (None, text(reason.as_str())),
    };
    let reply = &report.reply;
    let result = match report.result {
        PaymentResult::Approved => "approved",
        PaymentResult::Failed => "failed",
        PaymentResult::Refused => "refused",
        PaymentResult::Unknown if reply.is_pending == Some(true) => "pending",
        PaymentResult::Unknown => "unknown",
    };
    let closes = reply.recording == Some(Recording::Closed);
    let event = Event {
        order: &stored.order,
        resource: &stored.fence.resource,
        token,
        fields: vec![
            ("intent", text(if closes { "close" } else { "report" })),
            ("attempt_id", text(&report.attempt)),
            ("reason", reason),
            ("result", text(result)),
            ("note", text(report.note.as_str())),
            ("reference", reply.reference.as_ref().and_then(text)),
            ("charged_amount", reply.charged_amount.and_then(text)),
            ("recorded", text(reply.recording == Some(Recording::Done))),
        ],
    };
    let decision = event.send(link, REPORT, *at).await?;
    if let Some(&field) = decision.fields.first() {
        return Ok(ReportOutcome::Incomplete(field));
    }
    let tokens = token.zip(decision.seen);
    Ok(
        match (
            decision.outcome.as_str(),
            decision.concerned,
            decision.active,
            tokens,
        ) {
            ("recorded", Some(attempt), ..) => ReportOutcome::Recorded(attempt),
            ("mismatched", Some(attempt), ..) => ReportOutcome::Mismatched(attempt),
            ("final", Some(attempt), ..) => ReportOutcome::Final(attempt),
            ("blocked", _, Some(active), _) => ReportOutcome::Blocked(active),
            ("stale", Some(attempt), _, Some((presented, seen))) => ReportOutcome::Stale {
                presented,
                seen,
                attempt,
            },
            (other, ..) => return Err(unexpected(other)),
        },
    )
}

impl Event<'_> {
    /// Locks the fence and then the order, and runs [`START`] or [`REPORT`].
    async fn send(
        mut self,
        link: &Link,
        statement: &str,
        at: UnixMillis,
    ) -> Result<Decision, TransactionError> {
        let key = self.order.canonical();
        let seen = fences::raise(link, self.resource, None).await?;
        link.rows("lock an order", LOCK_ORDER, &[&key]).await?;
        let resource = format!("\\x{}", hex::encode(self.resource.as_bytes()));
        self.fields.extend([
            ("order_key", Some(key)),
            ("resource", Some(resource)),
            ("token", self.token.and_then(|it| text(it.get()))),
            ("seen", text(token_column(seen))),
            ("at_ms", text(millis(at))),
        ]);
        let params = columns!(self.fields, |it| [it.0, it.1.as_deref()]);
        let rows = link.rows(ACTION, statement, &params).await?;
        let row = rows.first().ok_or_else(|| unexpected("none"))?;
        let fields = column::<Option<Vec<&str>>>(row, 1)?.unwrap_or_default();
        if fields.is_empty() && self.token > seen {
            fences::raise(link, self.resource, self.token).await?;
        }
        let id: Option<&str> = column(row, 2)?;
        let attempts = payments::of_order(link, self.order).await?;
        Ok(Decision {
            outcome: column(row, 0)?,
            fields: Vec::from_iter(FIELDS.into_iter().filter(|it| fields.contains(&it.name()))),
            seen,
            concerned: attempts
                .iter()
                .find(|it| Some(it.attempt.as_str()) == id)
                .cloned(),
            active: attempts.iter().find(|it| it.is_active()).cloned(),
            attempts: attempts.len(),
        })
    }
}

fn text(value: impl ToString) -> Option<String> {
    Some(value.to_string())
}

fn unexpected(outcome: &str) -> TransactionError {
    failed(ACTION, format!("unexpected outcome: {outcome}")).into()
}
