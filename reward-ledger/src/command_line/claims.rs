//! `claim` and `get`.

use clap::Args;
use lease_core::{Fence, FenceToken, LeaseName};
use serde_json::{Value, json};

use super::backend::Backend;
use super::other_ledgers::OtherLedgerArgs;
use super::output::{printable, say_progress};
use super::reversals::owed_in_words;
use super::settings::PlayerArg;
use super::{Common, Ended, Failure, Intent};
use crate::core::ClaimOutcome;
use crate::event_id::RewardEventId;
use crate::json;
use crate::ledger::VoidSubject;
use crate::store::ClaimRecord;
use crate::types::{Amount, Claim, Item, Zone};

#[derive(Args)]
pub(super) struct ClaimArgs {
    /// Name of the lease that fences the claim
    #[arg(long, env = "LEASE_NAME")]
    resource: String,
    /// Fencing token of the lease
    #[arg(long, env = "FENCE_TOKEN")]
    fence_token: u64,
    /// Player id
    #[arg(long, allow_negative_numbers = true)]
    player: PlayerArg,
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
    /// What paid for the reward, such as a transaction id; it pays for this event only
    #[arg(long, value_name = "KEY")]
    source_key: Option<String>,
    /// With false, the source key may pay for several events of this player
    #[arg(long, value_name = "BOOL", requires = "source_key", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    source_once: Option<bool>,
    /// An entry to keep in the receipt; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = entry)]
    metadata: Vec<(String, String)>,
    /// Another item to grant in the same bundle; can be repeated
    #[arg(long, value_name = "ITEM=AMOUNT", value_parser = bundled)]
    also: Vec<(Item, Amount)>,
    #[command(flatten)]
    other_ledgers: OtherLedgerArgs,
}

fn entry(text: &str) -> Result<(String, String), Failure> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

pub(super) fn bundled(text: &str) -> Result<(Item, Amount), Failure> {
    let (item, amount) = text.rsplit_once('=').ok_or("expected ITEM=AMOUNT")?;
    Ok((Item::new(item)?, Amount::new(amount.parse()?)?))
}

#[derive(Args)]
pub(super) struct GetArgs {
    /// Player id
    #[arg(allow_negative_numbers = true)]
    player: PlayerArg,
    /// Reward event id, in any spelling
    event: String,
}

pub(super) async fn claim(args: ClaimArgs, common: &Common) -> Result<Ended, Failure> {
    let player = args
        .player
        .to_write(common.player_id_type(Intent::Write).await?)?;
    let event = RewardEventId::parse_of(player, &args.event)?;
    let fence = Fence::new(
        LeaseName::new(&args.resource)?,
        FenceToken::new(args.fence_token)?,
    );
    let mut claim = Claim::builder(fence, player, event, args.amount)
        .item(&args.item)
        .attempt(&args.attempt)
        .origin(
            args.source_key,
            args.source_once,
            Some(args.allow_random_event_id),
        )?;
    for (key, value) in args.metadata {
        claim = claim.metadata(key, value);
    }
    let bundle = claim.build_bundle(args.also)?;
    let events = Vec::from_iter(bundle.claims().iter().map(|claim| (&player, claim.event())));
    args.other_ledgers
        .check(common, Intent::Write, &events, None)
        .await?;
    let outcomes = common.open(Intent::Write).await?.claim_bundle(&bundle).await?;
    for outcome in &outcomes {
        let (answer, reversal) = (
            json::refused_outcome(outcome),
            outcome.reversal().map(json::Reversal::from),
        );
        let line = json!({ "outcome": outcome.name(), "answer": answer, "reversal": reversal });
        common.say(&in_words(outcome), json::without_nulls(line))?;
    }
    Ok(match outcomes.iter().all(ClaimOutcome::is_accepted) {
        true => Ended::Done,
        false => Ended::Refused,
    })
}

fn in_words(outcome: &ClaimOutcome) -> String {
    let ClaimOutcome::Stale {
        presented,
        seen,
        applied,
    } = outcome
    else {
        return format!("{}: {outcome}", outcome.name());
    };
    let applied = applied.as_ref().map_or_else(
        || "the event has not been granted under this id".to_owned(),
        |receipt| format!("the event was already granted as {receipt}"),
    );
    format!("stale: token {presented} is below {seen}; {applied}")
}

pub(super) fn describe_record(record: &ClaimRecord, zone: &Zone) -> String {
    let mut words = format!("{}; {}", record.receipt, record.progress.state().name());
    if let Some(key) = record.receipt.source_key() {
        words.push_str(&format!("; source key {key}"));
    }
    for (key, value) in record.receipt.metadata() {
        words.push_str(&format!("; {key}={value}"));
    }
    if let Some(reversal) = &record.reversal {
        words.push_str(&format!("; reversed: {}", reversal.reason));
    }
    if let Some((id, owed)) = record.owed() {
        words.push_str(&format!(
            "; {}",
            owed_in_words(&json!(json::Owed::from((id, &owed))))
        ));
    }
    words.push_str(&format!(
        "; recorded at {}",
        zone.format(record.receipt.recorded_at())
    ));
    if let Some(reversal) = &record.reversal {
        words.push_str(&format!(", reversed at {}", zone.format(reversal.recorded_at)));
    }
    printable(&words)
}

pub(super) async fn get(args: GetArgs, common: &Common) -> Result<Ended, Failure> {
    let player = args.player.to_find(common.player_id_type(Intent::Read).await?)?;
    let event = RewardEventId::parse_of(player, &args.event)?;
    let ledger = common.open(Intent::Read).await?;
    let Some(record) = ledger.record(player, &event).await? else {
        match ledger.void_reason(player, &event).await? {
            Some(reason) => say_voided(common, &format!("{event} of player {player}"), &reason)?,
            None => say_progress(
                "if this is a purchase, `find --source-key KEY` shows whether it was voided before its grant",
            ),
        }
        return common.end(Ended::Refused, "no such claim", Value::Null);
    };
    say_event(common, ledger, &record, &Zone::default()).await?;
    Ok(Ended::Done)
}

/// Explains why `subject` has no claim. With `--json`, this goes to standard error, because scripts read each line as a claim.
pub(super) fn say_voided(common: &Common, subject: &str, reason: &str) -> std::io::Result<()> {
    let words = printable(&format!("voided before any grant: {subject}; reason: {reason}"));
    if common.json {
        say_progress(&words);
        return Ok(());
    }
    common.say(&words, Value::Null)
}

/// Prints a claim with the other items of its bundle, and their partial refunds.
pub(super) async fn say_event(
    common: &Common,
    ledger: &Backend,
    record: &ClaimRecord,
    zone: &Zone,
) -> Result<(), Failure> {
    let receipt = &record.receipt;
    let subject = VoidSubject::Event(receipt.player(), receipt.event().clone());
    let mut related = match receipt.bundle().is_some() || receipt.source_once() {
        true => ledger.covered_by(&subject).await?,
        false => Vec::new(),
    };
    related.retain(|other| other.receipt != *receipt);
    let lines = [record].into_iter().chain(&related);
    let words = Vec::from_iter(lines.map(|it| describe_record(it, zone))).join("\n  with ");
    let mut result = json!(json::ClaimRecord::from(record));
    if !related.is_empty() {
        result = json::merged(
            result,
            json!({ "related": json::all::<_, json::ClaimRecord>(&related) }),
        );
    }
    Ok(common.say(&words, result)?)
}
