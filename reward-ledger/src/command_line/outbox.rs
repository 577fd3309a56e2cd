//! `outbox list|retry|discard|prune|mark-restored`.

use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::backend::Backend;
use super::output::{counted, printable, say_progress};
use super::settings::PlayerArg;
use super::{BadArguments, Common, Ended, Failure, Intent, Invocation, each_page};
use crate::json;
use crate::store::{Amended, OutboxQuery};
use crate::types::{ClaimId, Delivery, Reason};

#[derive(Subcommand)]
pub(super) enum OutboxCommand {
    /// List dead letters, or all rows
    List(Invocation<ListArgs>),
    /// Requeue a dead letter ahead of the player's pending deliveries and reset its tries
    Retry(Invocation<RetryArgs>),
    /// Close a dead letter or a pending row without delivering it; the row and the reason are kept
    Discard(Invocation<DiscardArgs>),
    /// Remove the delivery details of old delivered grants; claims are kept
    Prune(Invocation<PruneArgs>),
    /// Mark all undelivered rows as possibly applied, after PostgreSQL was restored from a backup or a disk snapshot
    MarkRestored(Invocation<MarkRestoredArgs>),
}

#[derive(Args)]
pub(super) struct MarkRestoredArgs;

#[derive(Args)]
pub(super) struct PruneArgs {
    /// Prune grants that were delivered longer ago than this, such as 30d or 12h
    #[arg(long, value_name = "AGE", value_parser = humantime::parse_duration)]
    older_than: Duration,
}

#[derive(Args)]
pub(super) struct ListArgs {
    /// List all rows, not only dead letters
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    filter: Filter,
}

#[derive(Args)]
pub(super) struct RetryArgs {
    /// Delivery id, as shown by `outbox list`
    #[arg(required_unless_present = "all", conflicts_with_all = ["all", "Filter"])]
    delivery: Option<u64>,
    /// Requeue every dead letter that matches the filters
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    filter: Filter,
    /// Send it even though it is marked as delivered, may have been applied or was discarded, and record why. With --all,
    /// this covers reversals only together with --kind reverse
    #[arg(long)]
    reason: Option<String>,
}

#[derive(Args)]
struct Filter {
    /// Only rows of this player
    #[arg(long, allow_negative_numbers = true)]
    player: Option<PlayerArg>,
    /// Only rows whose event id starts with this text
    #[arg(long, value_name = "TEXT")]
    event_prefix: Option<String>,
    /// Only grants or only reversals
    #[arg(long, value_parser = ["grant", "reverse"])]
    kind: Option<String>,
    /// Only rows with this outcome
    #[arg(long, value_parser = ["done", "not-done", "unknown"])]
    outcome: Option<String>,
    /// Only rows whose note contains this text, such as "status 422"
    #[arg(long, value_name = "TEXT")]
    note: Option<String>,
}

impl Filter {
    /// Whether a row matches the fields other than the player.
    fn matches(&self, row: &Delivery) -> bool {
        let (event, note) = (row.receipt.event().as_str(), row.progress.note().as_str());
        event.starts_with(self.event_prefix.as_deref().unwrap_or_default())
            && self.kind.as_ref().is_none_or(|kind| kind == row.kind())
            && self
                .outcome
                .as_ref()
                .is_none_or(|it| it == row.progress.outcome())
            && note.contains(self.note.as_deref().unwrap_or_default())
    }

    /// Calls `visit` for each matching row, in the order of their ids.
    async fn for_each(
        &self,
        ledger: &Backend,
        query: OutboxQuery,
        mut visit: impl AsyncFnMut(Delivery) -> Result<(), Failure>,
    ) -> Result<Ended, Failure> {
        let id_type = ledger.player_id_type().await?;
        let player = self.player.map(|it| it.to_find(id_type)).transpose()?;
        let is_of_player =
            |row: &Delivery| player.is_none_or(|it| it.is(id_type.rekey(row.receipt.player())));
        each_page(async |after| {
            let found = ledger.deliveries(query, after).await?;
            for row in found
                .deliveries
                .into_iter()
                .filter(|row| is_of_player(row) && self.matches(row))
            {
                visit(row).await?;
            }
            Ok(found.next)
        })
        .await
    }
}

#[derive(Args)]
pub(super) struct DiscardArgs {
    /// Delivery id, as shown by `outbox list`
    delivery: u64,
    /// Why the delivery is discarded; stored with the row
    #[arg(long)]
    reason: String,
}

pub(super) async fn outbox(command: OutboxCommand) -> Result<Ended, Failure> {
    match command {
        OutboxCommand::List(it) => it.run(list).await,
        OutboxCommand::Retry(it) => it.run(retry).await,
        OutboxCommand::Discard(it) => it.run(discard).await,
        OutboxCommand::Prune(it) => it.run(prune).await,
        OutboxCommand::MarkRestored(it) => it.run(mark_restored).await,
    }
}

async fn list(args: ListArgs, common: &Common) -> Result<Ended, Failure> {
    let query = match args.all {
        true => OutboxQuery::All,
        false => OutboxQuery::Dead,
    };
    let ledger = common.open(Intent::Read).await?;
    let say = async |row: Delivery| Ok(common.say(&in_words(&row), json::Delivery::from(&row))?);
    args.filter.for_each(ledger, query, say).await
}

async fn discard(args: DiscardArgs, common: &Common) -> Result<Ended, Failure> {
    let (id, reason) = (ClaimId::new(args.delivery), Reason::new(&args.reason)?);
    let ledger = common.open(Intent::Write).await?;
    answer(common, &ledger.discard(id, reason).await?)
}

async fn prune(args: PruneArgs, common: &Common) -> Result<Ended, Failure> {
    let rows = common.open(Intent::Write).await?.prune(args.older_than).await?;
    let words = format!("{} pruned", counted(&rows.to_string(), "row", "rows"));
    common.end(Ended::Done, &words, json!({ "pruned": json::Count(rows) }))
}

async fn mark_restored(_: MarkRestoredArgs, common: &Common) -> Result<Ended, Failure> {
    let rows = match common.open(Intent::Write).await? {
        Backend::Local(ledger) => ledger.store().mark_restored().await?,
        Backend::Remote(_) => None,
    };
    let rows = rows.ok_or(BadArguments(
        "mark-restored requires a postgres:// store; restore a sled ledger with import",
    ))?;
    let marked = counted(&rows.to_string(), "undelivered row is", "undelivered rows are");
    let words = format!("{marked} in doubt");
    common.end(
        Ended::Done,
        &words,
        json!({ "in_doubt": json::Count(rows as u64) }),
    )
}

async fn retry(args: RetryArgs, common: &Common) -> Result<Ended, Failure> {
    let (filter, reason) = (args.filter, args.reason.map(Reason::new).transpose()?);
    let ledger = common.open(Intent::Write).await?;
    if let Some(id) = args.delivery {
        return answer(common, &ledger.retry(ClaimId::new(id), reason).await?);
    }
    let (mut requeued, mut rejected) = (0_u64, 0_u64);
    let visit = async |row: Delivery| {
        // For a reversal, a reason asserts that the player got the reward. That must not happen as a side effect.
        let reason = reason
            .clone()
            .filter(|_| row.reversal.is_none() || filter.kind.is_some());
        let mut amended = ledger.retry(row.id, reason).await?;
        // Requeued since it was listed, as a held reversal is with its grant.
        if let Amended::Refused(row) = amended {
            amended = Amended::Done(row);
        }
        match answer(common, &amended)? == Ended::Done {
            true => requeued += 1,
            false => rejected += 1,
        }
        Ok(())
    };
    filter.for_each(ledger, OutboxQuery::Dead, visit).await?;
    say_progress(&format!("{requeued} requeued, {rejected} rejected"));
    Ok(if rejected == 0 {
        Ended::Done
    } else {
        Ended::Refused
    })
}

fn answer(common: &Common, amended: &Amended) -> Result<Ended, Failure> {
    let (ended, words, row) = match (amended, amended.rejection()) {
        // The wallet function has rejected it again.
        (Amended::Done(row), _) if matches!(row.progress.state(), crate::DeliveryState::Dead { .. }) => {
            (Ended::Refused, in_words(row), row)
        }
        (Amended::Done(row), _) => (Ended::Done, in_words(row), row),
        (_, Some((_, why, row))) => {
            let why = why.replace("give a reason", "give --reason");
            (Ended::Refused, format!("{why}: {}", in_words(row)), row)
        }
        (_, None) => return common.end(Ended::Refused, "no such row; see `outbox list`", Value::Null),
    };
    common.end(ended, &words, json::Delivery::from(row))
}

fn in_words(delivery: &Delivery) -> String {
    let progress = &delivery.progress;
    let words = format!(
        "{} {} {} after {}, {}",
        delivery.id,
        delivery.idempotency_key(),
        progress.state().name(),
        counted(&progress.tries().to_string(), "try", "tries"),
        progress.outcome(),
    );
    match progress.note().as_str() {
        "" => words,
        note => format!("{words}: {}", printable(note)),
    }
}
