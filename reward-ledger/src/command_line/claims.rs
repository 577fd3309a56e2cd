//! `claim` and `get`.

use clap::Args;
use lease_core::{Fence, FenceToken, LeaseName};
use serde_json::{Value, json};

use super::{Common, Ended, Failure, with_ledger_or_new, with_ledger_read_only};
use crate::core::ClaimOutcome;
use crate::event_id::RewardEventId;
use crate::json;
use crate::types::Claim;

#[derive(Debug, Args)]
pub(super) struct ClaimArgs {
    #[command(flatten)]
    common: Common,
    /// Name of the lease that fences the claim
    #[arg(long)]
    resource: String,
    /// Fencing token of the lease
    #[arg(long, env = "FENCE_TOKEN")]
    fence_token: u64,
    /// Player id
    #[arg(long, allow_negative_numbers = true)]
    player: i64,
    /// Reward event id, such as season-2026-week-34:player-42:rank-3
    #[arg(long)]
    event: String,
    /// Item to grant, such as gold
    #[arg(long, default_value = "")]
    item: String,
    /// Amount to grant
    #[arg(long)]
    amount: i64,
    /// Attempt id; use the same one for every retry of this request
    #[arg(long)]
    attempt: String,
    /// Accept an event id that looks random; every retry must use the same id, or it is paid again
    #[arg(long)]
    allow_random_event_id: bool,
}

#[derive(Debug, Args)]
pub(super) struct GetArgs {
    #[command(flatten)]
    common: Common,
    /// Player id
    #[arg(allow_negative_numbers = true)]
    player: i64,
    /// Reward event id, in any spelling
    event: String,
}

pub(super) async fn claim(args: ClaimArgs) -> Result<Ended, Failure> {
    let event = if args.allow_random_event_id {
        RewardEventId::parse_allowing_random_look(&args.event)?
    } else {
        RewardEventId::parse(&args.event)?
    };
    let fence = Fence::new(
        LeaseName::new(&args.resource)?,
        FenceToken::new(args.fence_token)?,
    );
    let claim = Claim::builder(fence, args.player, event, args.amount)
        .item(&args.item)
        .attempt(&args.attempt)
        .build()?;
    let format = args.common.format();
    with_ledger_or_new(&args.common, async |ledger| {
        let outcome = ledger.claim(claim).await?;
        let (kind, words) = in_words(&outcome);
        format.say(
            &words,
            &json!({ "outcome": kind, "answer": json::refused_outcome(&outcome) }),
        )?;
        Ok(if outcome.is_accepted() {
            Ended::Done
        } else {
            Ended::Refused
        })
    })
    .await
}

fn in_words(outcome: &ClaimOutcome) -> (&'static str, String) {
    match outcome {
        ClaimOutcome::Applied(receipt) => ("applied", format!("applied: {receipt}")),
        ClaimOutcome::Replayed(receipt) => ("replayed", format!("replayed: {receipt}")),
        ClaimOutcome::Stale {
            presented,
            seen,
            applied,
        } => {
            let applied = applied.as_ref();
            let applied = applied.map_or_else(
                || "the event has not been granted under this id".to_owned(),
                ToString::to_string,
            );
            (
                "stale-token",
                format!("stale: token {presented} is below {seen}; {applied}"),
            )
        }
        ClaimOutcome::Conflict { fields, .. } => {
            let names: Vec<_> = fields.iter().map(|field| field.name()).collect();
            (
                "conflict",
                format!(
                    "conflict: the event id or attempt id was already used with a different {}",
                    names.join(", ")
                ),
            )
        }
        ClaimOutcome::SpellingConflict { earlier } => (
            "conflict",
            format!("conflict: the event id is another spelling of {earlier}, which was already granted"),
        ),
    }
}

pub(super) async fn get(args: GetArgs) -> Result<Ended, Failure> {
    let event = RewardEventId::parse_allowing_random_look(&args.event)?;
    let format = args.common.format();
    with_ledger_read_only(&args.common, async |ledger| {
        let Some(record) = ledger.record(args.player, &event).await? else {
            format.say("no such claim", &Value::Null)?;
            return Ok(Ended::Refused);
        };
        let mut words = format!("{}; {}", record.receipt, record.progress.state().name());
        if let Some(reversal) = &record.reversal {
            words.push_str(&format!("; reversed: {}", reversal.reason));
        }
        format.say(&words, &json!(json::ClaimRecord::from(&record)))?;
        Ok(Ended::Done)
    })
    .await
}
