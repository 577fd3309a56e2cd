//! `find`, `totals` and `payments`.

use clap::Args;
use lease_core::{FenceToken, LeaseName};

use super::claims::say_record;
use super::output::{list, text};
use super::{Common, Ended, Failure, Intent, each_page};
use crate::event_id::RewardEventId;
use crate::json;
use crate::ledger::ClaimFilter;
use crate::payout::Payer as _;
use crate::store::PaymentQuery;
use crate::types::{Item, PlayerId, UnixMillis};

#[derive(Args)]
pub(super) struct Filter {
    /// Only claims of this player
    #[arg(long, allow_negative_numbers = true, value_parser = super::player)]
    player: Option<PlayerId>,
    /// Only claims of this event: in any spelling together with --player, otherwise in its stored one
    #[arg(long)]
    event: Option<String>,
    /// Only claims whose event id starts with this text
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
    /// Only claims recorded at or after this Unix time in milliseconds
    #[arg(long, value_name = "MS")]
    from_ms: Option<u64>,
    /// Only claims recorded at or before this Unix time in milliseconds
    #[arg(long, value_name = "MS")]
    to_ms: Option<u64>,
}

impl Filter {
    pub(super) fn checked(self) -> Result<ClaimFilter, Failure> {
        Ok(ClaimFilter {
            player: self.player,
            event: self
                .event
                .map(RewardEventId::parse_allowing_random_look)
                .transpose()?,
            event_prefix: self.event_prefix,
            item: self.item.map(Item::new).transpose()?,
            source_key: self.source_key,
            resource: self.resource.as_deref().map(LeaseName::new).transpose()?,
            token: self.fence_token.map(FenceToken::new).transpose()?,
            from: self.from_ms.map(UnixMillis::new),
            to: self.to_ms.map(UnixMillis::new),
        })
    }
}

pub(super) async fn find(filter: Filter, common: &Common) -> Result<Ended, Failure> {
    let filter = filter.checked()?;
    let ledger = common.open(Intent::Read).await?;
    each_page(async |after| {
        let page = ledger.search(&filter, after).await?;
        for record in &page.records {
            say_record(common, record)?;
        }
        Ok(page.next)
    })
    .await
}

#[derive(Args)]
pub(super) struct TotalsArgs {
    /// Player id
    #[arg(allow_negative_numbers = true, value_parser = super::player)]
    player: PlayerId,
}

pub(super) async fn totals(args: TotalsArgs, common: &Common) -> Result<Ended, Failure> {
    let ledger = common.open(Intent::Read).await?;
    let totals = ledger.totals(args.player).await?;
    let lines = list(&totals, "totals").map(|total| {
        let [net, item, granted, reversed] =
            ["net", "item", "granted", "reversed"].map(|field| text(total, field));
        format!("{net} {item} ({granted} granted, {reversed} reversed)")
    });
    let words = lines.reduce(|all, line| format!("{all}\n{line}"));
    common.end(Ended::Done, words.as_deref().unwrap_or("no claims"), totals)
}

#[derive(Args)]
pub(super) struct PaymentsArgs {
    /// Only attempts with this status
    #[arg(long, value_parser = ["ready", "unknown", "approved", "failed"])]
    status: Option<String>,
}

pub(super) async fn payments(args: PaymentsArgs, common: &Common) -> Result<Ended, Failure> {
    let query = PaymentQuery::named(args.status.as_deref());
    let ledger = common.open(Intent::Read).await?;
    each_page(async |after| {
        let page = ledger.payments(query, after).await?;
        for it in &page.attempts {
            let words = format!(
                "{}: {} {} for order {}; {}",
                it.attempt,
                it.amount,
                it.currency,
                it.order,
                it.status.name()
            );
            common.say(&words, json::PaymentAttempt::from(it))?;
        }
        Ok(page.next)
    })
    .await
}
