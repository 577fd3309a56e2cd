//! `resolve`.

use clap::{Args, ValueEnum};
use serde_json::json;

use super::backend::{Backend, remote, request};
use super::output::say_progress;
use super::support::describe;
use super::{BadArguments, Common, Ended, Failure, Intent};
use crate::clock::{Clock as _, SystemClock};
use crate::core::{Judgement, PaymentReport};
use crate::http::reported_attempt;
use crate::json::{self, Response as _};
use crate::types::{AttemptId, OrderId, PaymentAttempt, Reason};

#[derive(Args)]
pub(super) struct ResolveArgs {
    /// The order as `payments` shows it, with its kind if it has one, such as topup:7
    #[arg(long, value_name = "ID")]
    order: String,
    /// The attempt of that order
    #[arg(long, value_name = "ID")]
    attempt: String,
    /// What you have found at the gateway
    #[arg(long = "as", value_name = "RESULT")]
    result: Resolution,
    /// The gateway's id of the charge; an approval needs it, unless the attempt has one
    #[arg(long, value_name = "ID")]
    reference: Option<String>,
    /// How you know; stored with the attempt
    #[arg(long)]
    reason: String,
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum Resolution {
    /// It was charged, and any extra charge is refunded; the checkout then records it, unless it already has
    Approved,
    /// None of its charges stands, so the order may be charged again; this takes back no items
    Failed,
    /// It was approved, but is never to be recorded, as after its refund
    Closed,
}

pub(super) async fn resolve(args: ResolveArgs, common: &Common) -> Result<Ended, Failure> {
    if args.result == Resolution::Closed && args.reference.is_some() {
        return Err(BadArguments("--as closed takes no --reference").into());
    }
    let (order, attempt) = (OrderId::new(&args.order)?, AttemptId::new(&args.attempt)?);
    let reason = Reason::new(&args.reason)?;
    let ledger = common.open(Intent::Write).await?;
    match ledger.resolve(&order, attempt, reason, &args).await? {
        Ok(attempt) => {
            let words = describe(&attempt, SystemClock.now());
            common.end(Ended::Done, &words, json::PaymentAttempt::from(&attempt))
        }
        Err(detail) => {
            let attempts = ledger.order_payments(&order).await?;
            if attempts.iter().any(PaymentAttempt::is_contradicted) {
                say_progress(
                    "to settle a contradiction, run resolve with the true result and a new --reason",
                );
            }
            common.refuse(&detail)
        }
    }
}

impl Backend {
    /// The attempt afterwards, or why the ledger refused.
    async fn resolve(
        &self,
        order: &OrderId,
        attempt: AttemptId,
        reason: Reason,
        args: &ResolveArgs,
    ) -> Result<Result<PaymentAttempt, String>, Failure> {
        let ids = json!({ "order_id": order.as_str(), "attempt_id": attempt.as_str() });
        let judgement =
            |result| json!({ "result": result, "reason": args.reason, "reference": args.reference });
        let (report, action, body) = match args.result {
            Resolution::Approved => (
                PaymentReport::of_person(attempt, Judgement::Approved, reason),
                "judgement",
                judgement("approved"),
            ),
            Resolution::Failed => (
                PaymentReport::of_person(attempt, Judgement::Failed, reason),
                "judgement",
                judgement("failed"),
            ),
            Resolution::Closed => (
                PaymentReport::closing(attempt, reason),
                "close",
                json!({ "reason": args.reason }),
            ),
        };
        let report = report.with_reference(args.reference.as_deref().unwrap_or_default());
        let remote = remote!(self, ledger => reported_attempt(ledger.report_for_order(order, report).await?));
        match request(remote, &format!("payments/-/-/{action}"), &ids, Some(&body)).await? {
            Ok(mut attempt) => Ok(Ok(PaymentAttempt::read(&mut attempt)?)),
            Err(problem)
                if matches!(problem.status, 400 | 409)
                    || problem.is_missing("payment attempt of this order") =>
            {
                Ok(Err(problem.detail))
            }
            Err(problem) => Err(problem.into()),
        }
    }
}
