//! `find`, `totals` and `payments`.

use std::time::Duration;

use clap::Args;
use lease_core::{FenceToken, LeaseName};
use serde_json::Value;

use super::backend::Backend;
use super::claims::{describe_record, say_event, say_voided};
use super::output::{list, printable, text};
use super::period::PeriodArgs;
use super::settings::PlayerArg;
use super::{Common, Ended, Failure, Intent, each_page};
use crate::clock::{Clock as _, SystemClock};
use crate::event_id::RewardEventId;
use crate::json;
use crate::ledger::ClaimFilter;
use crate::store::PaymentQuery;
use crate::types::{Item, OrderId, PaymentAttempt, UnixMillis, check_source_key};

#[derive(Args)]
pub(super) struct Filter {
    /// Only claims of this player
    #[arg(long, allow_negative_numbers = true)]
    player: Option<PlayerArg>,
    /// Only claims of this event, with all items of its bundle: in any spelling together with --player, otherwise in its stored one
    #[arg(long)]
    event: Option<String>,
    /// Only claims whose event id starts with this text. For `reverse`, it must end with a separator
    #[arg(long, value_name = "TEXT", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    event_prefix: Option<String>,
    /// Only claims of this item
    #[arg(long)]
    item: Option<String>,
    /// Only claims with this source key
    #[arg(long, value_name = "KEY")]
    source_key: Option<String>,
    /// Only claims fenced by this resource
    #[arg(long)]
    resource: Option<String>,
    /// Only claims with this fencing token
    #[arg(long, requires = "resource")]
    fence_token: Option<u64>,
    #[command(flatten)]
    period: PeriodArgs,
}

impl Filter {
    pub(super) async fn checked(self, common: &Common, intent: Intent) -> Result<ClaimFilter, Failure> {
        let period = self.period.period()?;
        Ok(ClaimFilter {
            player: match self.player {
                Some(player) => Some(player.to_find(common.player_id_type(intent).await?)?),
                None => None,
            },
            event: self.event.map(RewardEventId::parse_untyped).transpose()?,
            event_prefix: self.event_prefix,
            item: self.item.map(Item::new).transpose()?,
            source_key: self.source_key,
            resource: self.resource.as_deref().map(LeaseName::new).transpose()?,
            token: self.fence_token.map(FenceToken::new).transpose()?,
            from: period.map(|it| it.from),
            to: period.map(|it| it.to),
        })
    }
}

pub(super) async fn find(filter: Filter, common: &Common) -> Result<Ended, Failure> {
    let zone = filter.period.zone.clone();
    let filter = filter.checked(common, Intent::Read).await?;
    let ledger = common.open(Intent::Read).await?;
    let mut is_found = false;
    each_page(async |after| {
        let page = ledger.search(&filter, after).await?;
        is_found |= !page.records.is_empty();
        for record in &page.records {
            // Every other filter matches all items of a bundle.
            match filter.item.is_some() && record.receipt.bundle().is_some() {
                true => say_event(common, ledger, record, &zone).await?,
                false => common.say(&describe_record(record, &zone), json::ClaimRecord::from(record))?,
            }
        }
        Ok(page.next)
    })
    .await?;
    if !is_found {
        say_voids(&filter, ledger, common).await?;
    }
    Ok(Ended::Done)
}

/// Prints the voids that came before any grant of the event or the source key that the filter names.
async fn say_voids(filter: &ClaimFilter, ledger: &Backend, common: &Common) -> Result<(), Failure> {
    if let (Some(player), Some(event)) = (filter.player, &filter.event)
        && let Some(reason) = ledger.void_reason(player, event).await?
    {
        say_voided(common, &format!("{event} of player {player}"), &reason)?;
    }
    if let Some(key) = filter
        .source_key
        .as_ref()
        .filter(|key| check_source_key(key).is_ok())
    {
        let mut purchases = ledger.purchases(key).await?.into_iter();
        let ungranted = purchases.find(|it| it.source_key.0 == *key && it.player_id.is_none());
        if let Some(reason) = ungranted.and_then(|it| it.void_reason) {
            say_voided(common, &format!("source key {key}"), &reason)?;
        }
    }
    Ok(())
}

#[derive(Args)]
pub(super) struct TotalsArgs {
    /// Player id
    #[arg(allow_negative_numbers = true)]
    player: PlayerArg,
}

pub(super) async fn totals(args: TotalsArgs, common: &Common) -> Result<Ended, Failure> {
    let ledger = common.open(Intent::Read).await?;
    let player = args.player.to_find(common.player_id_type(Intent::Read).await?)?;
    let totals = ledger.totals(player).await?;
    let lines = list(&totals, "totals").map(|total| {
        let [net, item, granted, reversed] =
            ["net", "item", "granted", "reversed"].map(|field| text(total, field));
        let further = spent_and_owed(total);
        format!("{net} {item} ({granted} granted, {reversed} reversed{further})")
    });
    let words = lines.reduce(|all, line| format!("{all}\n{line}"));
    common.end(Ended::Done, words.as_deref().unwrap_or("no claims"), totals)
}

/// Continues a list of sums with those that totals and audits have only if they are not zero.
pub(super) fn spent_and_owed(sums: &Value) -> String {
    let part = |field, label| match text(sums, field) {
        "" => String::new(),
        sum => format!(", {sum} {label}"),
    };
    part("spent", "spent") + &part("owed", "still owed")
}

#[derive(Args)]
pub(super) struct PaymentsArgs {
    /// Only attempts with this status; unresolved lists the ready and unknown ones, oldest first, and unrecorded
    /// those that are charged but not recorded
    #[arg(long, value_parser = ["ready", "unknown", "approved", "failed", "unresolved", "unrecorded", "contradicted"])]
    status: Option<String>,
    /// Only attempts that were started at least this long ago, such as 15m
    #[arg(long, value_name = "AGE", value_parser = humantime::parse_duration)]
    older_than: Option<Duration>,
    /// Only attempts of this order, in any spelling
    #[arg(long, value_name = "ID")]
    order: Option<String>,
    /// The order's kind, if it has one
    #[arg(long, requires = "order")]
    kind: Option<String>,
}

pub(super) async fn payments(args: PaymentsArgs, common: &Common) -> Result<Ended, Failure> {
    let query = PaymentQuery::named(args.status.as_deref());
    let order = match (args.order.map(OrderId::new).transpose()?, args.kind) {
        (Some(order), Some(kind)) => Some(order.of_kind(&kind)?),
        (order, _) => order,
    };
    let ledger = common.open(Intent::Read).await?;
    let now = SystemClock.now();
    let is_old = |it: &PaymentAttempt| args.older_than.is_none_or(|age| it.started_at <= now.before(age));
    let mut unresolved = Vec::new();
    each_page(async |after| {
        let page = match &order {
            Some(order) => query.page(ledger.order_payments(order).await?, usize::MAX),
            None => ledger.payments(query, after).await?,
        };
        for attempt in page.attempts.into_iter().filter(is_old) {
            match query == PaymentQuery::Unresolved {
                true => unresolved.push(attempt),
                false => common.say(&describe(&attempt, now), json::PaymentAttempt::from(&attempt))?,
            }
        }
        Ok(page.next)
    })
    .await?;
    unresolved.sort_by_key(|attempt| attempt.started_at);
    for attempt in &unresolved {
        let age = humantime::format_duration(Duration::from_secs(now.seconds_since(attempt.started_at)));
        let words = format!("{}, {age} ago", describe(attempt, now));
        common.say(&words, json::PaymentAttempt::from(attempt))?;
    }
    Ok(Ended::Done)
}

pub(super) fn describe(it: &PaymentAttempt, now: UnixMillis) -> String {
    let state = it.label(now);
    // The ledger does not know whether an amount in usd counts dollars or cents.
    let mut parts = vec![format!(
        "{}: {} in the gateway's unit (such as cents)",
        it.attempt, it.amount
    )];
    if !it.currency.as_str().is_empty() {
        parts.push(format!("currency {}", it.currency));
    }
    parts.push(format!("order {}; {state}", it.order));
    parts.extend(it.details.gateway.iter().map(|name| format!("gateway {name}")));
    parts.extend(it.details.reference.iter().map(|id| format!("reference {id}")));
    parts.extend(
        it.details
            .charged_amount
            .map(|amount| format!("charged {amount}")),
    );
    parts.extend(
        it.details
            .extra_charges
            .iter()
            .map(|id| format!("also charged as {id}")),
    );
    if it.is_unrecorded() && it.details.recording != Some(crate::types::Recording::Due) {
        parts.push("an older call may have fulfilled it".to_owned());
    }
    parts.push(format!("started at {}", it.started_at.iso()));
    printable(&parts.join(", "))
}
