//! `history`.

use clap::Args;
use serde_json::json;

use super::backend::{Backend, post, remote};
use super::grid::{GridArgs, Heading};
use super::output::say_progress;
use super::period::PeriodArgs;
use super::settings::PlayerArg;
use super::{Common, Ended, Failure, Intent, each_page};
use crate::json::{self, Statement, StatementEntry, StatementRequest};
use crate::limits::QUERY_ROWS_MAX;
use crate::types::Item;

const HEADINGS: [Heading; 9] = [
    Heading::Text("time"),
    Heading::Text("kind"),
    Heading::Text("event"),
    Heading::Text("item"),
    Heading::Number("amount"),
    Heading::Number("balance"),
    Heading::Text("source_key"),
    Heading::Text("reason"),
    Heading::Text("note"),
];

#[derive(Args)]
pub(super) struct HistoryArgs {
    /// Player id
    #[arg(allow_negative_numbers = true)]
    player: PlayerArg,
    /// Only entries that change this item; each is shown with all of its items
    #[arg(long)]
    item: Option<String>,
    /// Only the newest N entries
    #[arg(long, value_name = "N")]
    limit: Option<std::num::NonZeroUsize>,
    #[command(flatten)]
    grid: GridArgs,
    #[command(flatten)]
    period: PeriodArgs,
}

pub(super) async fn history(args: HistoryArgs, common: &Common) -> Result<Ended, Failure> {
    let (period, item) = (args.period.period()?, args.item.map(Item::new).transpose()?);
    let player = args.player.to_find(common.player_id_type(Intent::Read).await?)?;
    let ledger = common.open(Intent::Read).await?;
    let mut grid = args.grid.start(common, &HEADINGS);
    let (limit, mut shown) = (args.limit.map_or(usize::MAX, usize::from), 0);
    each_page(async |after| {
        let request = StatementRequest {
            player_id: json::Player(player),
            item: item.clone().map(json::Item),
            from_ms: period.map(|it| json::Millis(it.from)),
            to_ms: period.map(|it| json::Millis(it.to)),
            after,
            limit: Some(json::Limit(QUERY_ROWS_MAX.min(limit - shown))),
        };
        let page = ledger.statement(request).await?;
        for entry in &page.entries {
            let time = args.period.zone.format(entry.recorded_at_ms.0);
            let result = json::merged(json!(entry), json!({ "recorded_at": time }));
            grid.add(result, rows(entry, &time))?;
        }
        shown += page.entries.len();
        Ok(page.next.filter(|_| shown < limit))
    })
    .await?;
    grid.finish()?;
    if shown == 0 {
        say_progress(&format!("no entry of player {player} matches"));
    }
    Ok(Ended::Done)
}

/// One for each item.
fn rows(entry: &StatementEntry, time: &str) -> Vec<Vec<String>> {
    let kind = json!(entry.kind);
    Vec::from_iter(entry.items.iter().map(|(item, amount)| {
        let balance = entry.balances.as_ref().and_then(|balances| balances.get(item));
        let note = match (entry.discarded.contains(item), entry.in_doubt.contains(item)) {
            (true, true) => Some("discarded, may be applied"),
            (true, false) => Some("discarded"),
            (false, true) => Some("may be applied"),
            (false, false) => entry.unapplied.contains(item).then_some("not applied"),
        };
        let cells = [
            Some(time),
            kind.as_str(),
            Some(entry.reward_event_id.as_str()),
            Some(item.as_str()),
            Some(amount.as_str()),
            balance.map(String::as_str),
            entry.source_key.as_deref(),
            entry.reason.as_deref(),
            note,
        ];
        Vec::from(cells.map(|cell| cell.unwrap_or_default().to_owned()))
    }))
}

impl Backend {
    async fn statement(&self, request: StatementRequest) -> Result<Statement, Failure> {
        let remote = remote!(self, ledger => request.read(ledger).await?);
        let page = post(remote, "statements", &json!(request)).await??;
        Ok(serde_json::from_value(page.into_value())?)
    }
}
