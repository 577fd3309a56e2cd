//! `outbox list|retry|discard|prune`.

use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::backend::Backend;
use super::output::say_progress;
use super::{Common, Ended, Failure, Intent, each_page, with_ledger};
use crate::json;
use crate::store::{Amended, OutboxQuery};
use crate::types::{ClaimId, Delivery, PlayerId, Reason};

#[derive(Debug, Subcommand)]
pub(super) enum OutboxCommand {
    /// List dead letters, or all rows
    List(ListArgs),
    /// Requeue a dead letter ahead of the player's pending deliveries and reset its tries
    Retry(RetryArgs),
    /// Close a dead letter or a pending row without delivering it; the row and the reason are kept
    Discard(DiscardArgs),
    /// Remove the delivery details of old delivered grants; claims are kept
    Prune(PruneArgs),
}

#[derive(Debug, Args)]
pub(super) struct PruneArgs {
    #[command(flatten)]
    common: Common,
    /// Prune grants that were delivered longer ago than this, such as 30d or 12h
    #[arg(long, value_name = "AGE", value_parser = humantime::parse_duration)]
    older_than: Duration,
}

#[derive(Debug, Args)]
pub(super) struct ListArgs {
    #[command(flatten)]
    common: Common,
    /// List all rows, not only dead letters
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    filter: Filter,
}

#[derive(Debug, Args)]
pub(super) struct RetryArgs {
    #[command(flatten)]
    common: Common,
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

#[derive(Debug, Args)]
struct Filter {
    /// Only rows of this player
    #[arg(long, allow_negative_numbers = true, value_parser = super::player)]
    player: Option<PlayerId>,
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
    fn matches(&self, row: &Delivery) -> bool {
        let (event, note) = (row.receipt.event().as_str(), row.progress.note().as_str());
        self.player.is_none_or(|player| player.is(row.receipt.player()))
            && self
                .event_prefix
                .as_ref()
                .is_none_or(|prefix| event.starts_with(prefix))
            && self
                .kind
                .as_ref()
                .is_none_or(|kind| (kind == "reverse") == row.reversal.is_some())
            && self
                .outcome
                .as_ref()
                .is_none_or(|outcome| outcome == row.progress.outcome())
            && self.note.as_ref().is_none_or(|text| note.contains(text))
    }

    /// Calls `visit` for each matching row, in the order of their ids.
    async fn for_each(
        &self,
        ledger: &Backend,
        query: OutboxQuery,
        mut visit: impl AsyncFnMut(Delivery) -> Result<(), Failure>,
    ) -> Result<Ended, Failure> {
        each_page(async |after| {
            let found = ledger.deliveries(query, after).await?;
            for row in found.deliveries.into_iter().filter(|row| self.matches(row)) {
                visit(row).await?;
            }
            Ok(found.next)
        })
        .await
    }
}

#[derive(Debug, Args)]
pub(super) struct DiscardArgs {
    #[command(flatten)]
    common: Common,
    /// Delivery id, as shown by `outbox list`
    delivery: u64,
    /// Why the delivery is discarded; stored with the row
    #[arg(long)]
    reason: String,
}

pub(super) async fn outbox(command: OutboxCommand) -> Result<Ended, Failure> {
    match command {
        OutboxCommand::List(args) => list(args).await,
        OutboxCommand::Retry(args) => {
            let common = &args.common;
            let reason = args.reason.as_ref().map(Reason::new).transpose()?;
            with_ledger(common, Intent::Write, async |ledger| match args.delivery {
                Some(id) => answer(common, &ledger.retry(ClaimId::new(id), reason).await?),
                None => retry_all(ledger, &args.filter, reason, common).await,
            })
            .await
        }
        OutboxCommand::Prune(PruneArgs { common, older_than }) => {
            with_ledger(&common, Intent::Write, async |ledger| {
                let rows = ledger.prune(older_than).await?;
                common.end(
                    Ended::Done,
                    &format!("{rows} rows pruned"),
                    json!({ "pruned": json::Count(rows) }),
                )
            })
            .await
        }
        OutboxCommand::Discard(args) => {
            let common = &args.common;
            let reason = Reason::new(&args.reason)?;
            with_ledger(common, Intent::Write, async |ledger| {
                let id = ClaimId::new(args.delivery);
                answer(common, &ledger.discard(id, reason).await?)
            })
            .await
        }
    }
}

async fn list(args: ListArgs) -> Result<Ended, Failure> {
    let common = &args.common;
    let query = if args.all {
        OutboxQuery::All
    } else {
        OutboxQuery::Dead
    };
    with_ledger(common, Intent::Read, async |ledger| {
        let say = async |row: Delivery| Ok(common.say(&in_words(&row), json::Delivery::from(&row))?);
        args.filter.for_each(ledger, query, say).await
    })
    .await
}

async fn retry_all(
    ledger: &Backend,
    filter: &Filter,
    reason: Option<Reason>,
    common: &Common,
) -> Result<Ended, Failure> {
    let (mut requeued, mut rejected) = (0_u64, 0_u64);
    let visit = async |row: Delivery| {
        // For a reversal, a reason asserts that the player got the reward. That must not happen as a side effect.
        let reason = reason
            .clone()
            .filter(|_| row.reversal.is_none() || filter.kind.is_some());
        let amended = match ledger.retry(row.id, reason).await? {
            // Requeued since it was listed, as a held reversal is with its grant.
            Amended::Refused(row) => Amended::Done(row),
            other @ (Amended::Done(_)
            | Amended::TakenBack(_)
            | Amended::Unexplained(_)
            | Amended::Held(_)
            | Amended::NotFound) => other,
        };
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
        "{} {} {} after {} tries, {}",
        delivery.id,
        delivery.idempotency_key(),
        progress.state().name(),
        progress.tries(),
        progress.outcome(),
    );
    match progress.note().as_str() {
        "" => words,
        note => format!("{words}: {note}"),
    }
}
