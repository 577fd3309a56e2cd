//! `spend`.

use std::collections::BTreeMap;

use clap::Args;
use lease_core::{Fence, FenceToken, LeaseName};
use serde_json::{Value, json};

use super::backend::Backend;
use super::claims::bundled;
use super::other_ledgers::OtherLedgerArgs;
use super::output::text;
use super::remote::service_failure;
use super::reversals::refusal;
use super::settings::PlayerArg;
use super::{BadArguments, Common, Ended, Failure, Intent};
use crate::error::{ClaimError, StorageFailure};
use crate::event_id::RewardEventId;
use crate::json;
use crate::rewards::{RewardBackend, Rewards};
use crate::types::{Amount, Item, PlayerId, Reason};

/// The key of the reason in the spend's metadata.
const REASON: &str = "reason";
const NEEDS_LEASE: &str = "the service accepts no spend without a lease; run the command under `fence lock`, or pass \
     --resource and --fence-token";

#[derive(Args)]
pub(super) struct SpendArgs {
    /// Player id
    #[arg(allow_negative_numbers = true)]
    player: PlayerArg,
    /// Event id, such as support:ticket-1234; the player pays once for each
    event: String,
    /// Item to take, such as gold
    #[arg(long)]
    item: String,
    /// Amount to take
    #[arg(long, allow_negative_numbers = true)]
    amount: i64,
    /// Another item to take in the same spend; can be repeated
    #[arg(long, value_name = "ITEM=AMOUNT", value_parser = bundled)]
    also: Vec<(Item, Amount)>,
    /// Why the amount is taken; stored in the spend's metadata
    #[arg(long)]
    reason: String,
    /// Name of the lease that fences the spend; a service needs one unless it allows unfenced requests
    #[arg(long, env = "LEASE_NAME", requires = "fence_token")]
    resource: Option<String>,
    /// Fencing token of the lease
    #[arg(long, env = "FENCE_TOKEN", requires = "resource")]
    fence_token: Option<u64>,
    #[command(flatten)]
    other_ledgers: OtherLedgerArgs,
}

/// The validated arguments.
struct Request {
    player: PlayerId,
    event: String,
    cost: BTreeMap<String, i64>,
    reason: Reason,
    fence: Option<Fence>,
}

pub(super) async fn spend(args: SpendArgs, common: &Common) -> Result<Ended, Failure> {
    let reason = Reason::new(&args.reason)?;
    let first = (Item::new(&args.item)?, Amount::new(args.amount)?);
    let mut cost = BTreeMap::new();
    for (item, amount) in [first].into_iter().chain(args.also) {
        if cost.insert(item.as_str().to_owned(), amount.get()).is_some() {
            return Err(BadArguments("name each item only once").into());
        }
    }
    let fence = match args.resource.zip(args.fence_token) {
        Some((resource, token)) => Some(Fence::new(LeaseName::new(&resource)?, FenceToken::new(token)?)),
        None => None,
    };
    let player = args
        .player
        .to_write(common.player_id_type(Intent::Write).await?)?;
    let event = RewardEventId::parse_of(player, &args.event)?;
    args.other_ledgers
        .check(common, Intent::Write, &[(&player, &event)], None)
        .await?;
    let request = Request {
        player,
        event: args.event,
        cost,
        reason,
        fence,
    };
    let result = match common.open(Intent::Write).await? {
        Backend::Local(ledger) => request.apply(ledger).await,
        Backend::Remote(remote) => request.apply(remote).await,
    };
    match result {
        Ok(result) => common.end(Ended::Done, &request.in_words(&result), result),
        Err(error) if needs_lease(&error) => Err(BadArguments(NEEDS_LEASE).into()),
        Err(error) => common.refuse(&refusal(&error).ok_or(error)?),
    }
}

fn needs_lease(error: &Failure) -> bool {
    let refusal = ClaimError::UnfencedNotAllowed.to_string();
    matches!(service_failure(error), Some(StorageFailure::ServiceRefused { problem }) if *problem == refusal)
}

impl Request {
    /// Returns a [`json::RewardResult`].
    async fn apply(&self, ledger: &impl RewardBackend) -> Result<Value, Failure> {
        let rewards = Rewards::unfenced(ledger.clone());
        let call = rewards.spend(self.player, &self.event, self.cost.clone());
        let mut call = call.metadata(REASON, self.reason.as_str());
        if let Some(fence) = &self.fence {
            call = call.fence(fence.clone());
        }
        Ok(json!(json::RewardResult::from(call.await?)))
    }

    fn in_words(&self, result: &Value) -> String {
        let Self { player, event, .. } = self;
        let cost = Vec::from_iter(self.cost.iter().map(|(item, amount)| format!("{amount} {item}")));
        let (outcome, cost) = (text(result, "outcome"), cost.join(" and "));
        let mut words = format!("{outcome}: {cost} spent by player {player} for {event}");
        for (item, amount) in result
            .get("balances")
            .and_then(Value::as_object)
            .into_iter()
            .flatten()
        {
            words.push_str(&format!(
                "\nbalance: {} {item}",
                amount.as_str().unwrap_or_default()
            ));
        }
        words
    }
}
