//! `void`. It reads the claims before and after the void, to refuse a mistyped id and to print what has changed.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use lease_core::error_chain;
use serde_json::{Value, json};

use super::backend::Backend;
use super::other_ledgers::OtherLedgerArgs;
use super::output::{list, printable, say_progress, text};
use super::reversals::{OWED, OWED_REMEDY, owed_in_words, refusal};
use super::settings::PlayerArg;
use super::{Common, Ended, Failure, Intent};
use crate::event_id::RewardEventId;
use crate::json::merged;
use crate::ledger::VoidSubject;
use crate::store::ClaimRecord;
use crate::types::{ClaimId, PartialRefund, PlayerId, Reason, Settings};

const NOT_GRANTED: &str = "this id has paid nothing, so nothing was changed; check its spelling, or pass --before-grant \
     to cancel a grant that has yet to arrive, which prints already-voided if that was done before";

#[derive(Args)]
pub(super) struct VoidArgs {
    /// Player id
    #[arg(allow_negative_numbers = true, required_unless_present = "source_key")]
    player: Option<PlayerArg>,
    /// Reward event id, in any spelling
    #[arg(required_unless_present = "source_key")]
    event: Option<String>,
    /// Cancel everything that this source key has paid or would pay for, instead of one player's event
    #[arg(long, value_name = "KEY", conflicts_with_all = ["player", "event"])]
    source_key: Option<String>,
    /// Take back only a share of the purchase: how much of --price the seller has refunded so far, in all
    #[arg(long, value_name = "N", requires_all = ["source_key", "price"], conflicts_with_all = ["player", "event"])]
    #[arg(allow_negative_numbers = true)]
    refunded: Option<i64>,
    /// The whole price of the purchase, in the same unit as --refunded
    #[arg(long, value_name = "N", requires = "refunded", conflicts_with_all = ["player", "event"])]
    price: Option<i64>,
    /// Accept an id that has paid nothing, so that it never will
    #[arg(long)]
    before_grant: bool,
    /// Why the event is cancelled; stored with the void or the reversal
    #[arg(long)]
    reason: String,
    #[command(flatten)]
    other_ledgers: OtherLedgerArgs,
}

pub(super) async fn void(args: VoidArgs, common: &Common) -> Result<Ended, Failure> {
    let reason = Reason::new(&args.reason)?;
    let refund = args.source_key.as_ref().zip(args.refunded.zip(args.price));
    let refund =
        refund.map(|(key, (refunded, price))| PartialRefund::new(key, refunded, price, reason.clone()));
    let refund = refund.transpose()?;
    let ids = match args.player.zip(args.event) {
        Some((player, event)) => {
            let player = player.to_write(common.player_id_type(Intent::Write).await?)?;
            Some((player, RewardEventId::parse_of(player, &event)?))
        }
        None => None,
    };
    let events = Vec::from_iter(ids.iter().map(|(player, event)| (player, event)));
    args.other_ledgers
        .check(common, Intent::Write, &events, args.source_key.as_deref())
        .await?;
    let subject = match ids {
        Some((player, event)) => VoidSubject::Event(player, event),
        None => VoidSubject::SourceKey(args.source_key.unwrap_or_default()),
    };

    let ledger = common.open(Intent::Write).await?;
    if let VoidSubject::SourceKey(key) = &subject
        && let Some(later) = granted_again(ledger, key).await?
    {
        return common.refuse(&format!(
            "{key} is already voided, but the purchase was granted again as {later}, so nothing was changed; if the \
             seller has refunded it again, repeat the command with that source key; otherwise nothing is left to do"
        ));
    }
    let settings = ledger.settings().await?;
    let before = ledger.covered_by(&subject).await?;
    // The ledger itself refuses a share of a purchase that it does not have.
    let is_whole = refund
        .as_ref()
        .is_none_or(|refund| refund.refunded == refund.price);
    if before.is_empty() && is_whole && !args.before_grant {
        return common.refuse(NOT_GRANTED);
    }
    let result = match send(ledger, &subject, refund.as_ref(), reason.clone()).await? {
        Ok(result) => result,
        Err(detail) => return common.refuse(&detail),
    };
    let after = ledger.covered_by(&subject).await.map_err(|error| {
        format!(
            "the void is stored, but its effect could not be read: {}",
            error_chain(&*error)
        )
    })?;

    let effect = Effect::between(&before, &after, &reason);
    let mut lines = match &refund {
        Some(refund) => partial_refund_in_words(refund, &result),
        None => void_in_words(&subject, &result, &effect),
    };
    lines.extend(effect.in_words(&settings));
    let is_owed = match refund {
        Some(_) => text(&result, "delivery") == "dead_letter",
        None => result.get("owed").is_some(),
    };
    if is_owed {
        say_progress(OWED_REMEDY);
    }
    let ended = if is_owed { Ended::Refused } else { Ended::Done };
    let taken = Value::from_iter(effect.taken.iter().map(|(item, sum)| (item, sum.to_string())));
    common.end(
        ended,
        &lines.join("\n"),
        merged(result, json!({ "taken_back": taken })),
    )
}

/// If `key` is voided, the last of its later numbered keys that is not.
async fn granted_again(ledger: &Backend, key: &str) -> Result<Option<String>, Failure> {
    let purchases = ledger.purchases(key).await?.into_iter();
    let from_key = purchases.skip_while(|it| !(it.source_key.0 == key && it.voided));
    Ok(from_key.filter(|it| !it.voided).last().map(|it| it.source_key.0))
}

/// The ledger's result, or why it refused.
async fn send(
    ledger: &Backend,
    subject: &VoidSubject,
    refund: Option<&PartialRefund>,
    reason: Reason,
) -> Result<Result<Value, String>, Failure> {
    match (refund, subject) {
        (Some(refund), _) => match ledger.refund_part(refund).await {
            Ok(result) => Ok(Ok(result)),
            Err(error) => refusal(&error).map(Err).ok_or(error),
        },
        (None, VoidSubject::SourceKey(key)) => ledger.void_source(key, reason).await.map(Ok),
        (None, VoidSubject::Event(player, event)) => ledger.void(*player, event, reason).await,
    }
}

/// What one call has changed.
struct Effect {
    /// `None` if nothing was granted.
    player: Option<PlayerId>,
    /// The claims that it has reversed.
    reversed: BTreeSet<ClaimId>,
    /// By item, without what is owed. The cost of a spend is negative.
    taken: BTreeMap<String, i128>,
}

impl Effect {
    /// Only entries with the call's `reason` count, because a webhook may have refunded the purchase meanwhile.
    fn between(before: &[ClaimRecord], after: &[ClaimRecord], reason: &Reason) -> Self {
        let was_reversed = BTreeMap::from_iter(
            before
                .iter()
                .map(|it| (it.receipt.claim_id(), it.reversal.is_some())),
        );
        let (mut reversed, mut taken) = (BTreeSet::new(), BTreeMap::<String, i128>::new());
        for record in after {
            let (receipt, id) = (&record.receipt, record.receipt.claim_id());
            let sum = taken.entry(receipt.item().to_string()).or_default();
            let is_own_part =
                PartialRefund::event_and_reason(receipt).is_some_and(|(_, given)| given == reason.as_str());
            if is_own_part && !was_reversed.contains_key(&id) && !record.progress.is_dead() {
                *sum += i128::from(receipt.amount().get());
            }
            // A void also returns the earlier partial refunds, so that the sum is the rest of the purchase.
            if let Some(reversal) = &record.reversal
                && reversal.reason == *reason
                && was_reversed.get(&id) != Some(&true)
            {
                let owed = reversal.owed().map_or(0, |owed| owed.amount.get());
                *sum += i128::from(receipt.signed_amount()) - i128::from(owed);
                reversed.insert(id);
            }
        }
        taken.retain(|_, sum| *sum != 0);
        Self {
            player: after.first().map(|it| it.receipt.player()),
            reversed,
            taken,
        }
    }

    fn in_words(&self, settings: &Settings) -> Vec<String> {
        let Some(player) = self.player else {
            return vec!["this call took back nothing, because nothing had been granted".to_owned()];
        };
        if self.taken.is_empty() {
            return vec![format!(
                "this call took back nothing; `find --player {player}` lists the player's grants"
            )];
        }
        let caveat = caveat(settings);
        Vec::from_iter(self.taken.iter().map(|(item, sum)| {
            let amount = format!("{} {}", sum.abs(), printable(item));
            match sum.is_positive() {
                true => format!("took back: {} from player {player}{caveat}", amount.trim_end()),
                false => format!("gave back: {} to player {player}", amount.trim_end()),
            }
        }))
    }
}

/// Why the player's balance may not have fallen by what the ledger has taken back.
fn caveat(settings: &Settings) -> &'static str {
    let values = settings.values();
    match values.get("wallet") {
        _ if settings.keeps_balances() => "",
        None => ", once the outbox delivers it",
        wallet if wallet == values.get("wallet_stops_at_zero") => {
            ", or less, because the wallet stops at zero"
        }
        Some(_) => "",
    }
}

fn void_in_words(subject: &VoidSubject, result: &Value, effect: &Effect) -> Vec<String> {
    let outcome = match text(result, "outcome") {
        "reversed" if effect.reversed.is_empty() => "already-reversed",
        outcome => outcome,
    };
    let mut lines = Vec::new();
    match subject {
        VoidSubject::Event(player, event) => lines.push(format!("{outcome}: {event} of player {player}")),
        VoidSubject::SourceKey(key) => {
            lines.push(format!("{outcome}: source key {key}"));
            for reversal in list(result, "reversals") {
                let [id, event, player] =
                    ["claim_id", "reward_event_id", "player_id"].map(|field| text(reversal, field));
                let is_new = id
                    .parse()
                    .is_ok_and(|id| effect.reversed.contains(&ClaimId::new(id)));
                let outcome = if is_new { "reversed" } else { "already-reversed" };
                lines.push(format!("{outcome}: {event} of player {player}"));
            }
        }
    }
    lines.extend(list(result, "owed").map(owed_in_words));
    lines
}

fn partial_refund_in_words(refund: &PartialRefund, result: &Value) -> Vec<String> {
    let PartialRefund {
        source_key,
        refunded,
        price,
        ..
    } = refund;
    let outcome = text(result, "outcome");
    let mut lines = vec![format!(
        "{outcome}: {refunded} of {price} for source key {source_key}"
    )];
    for (field, label) in [("balances", "balance"), ("owed", OWED)] {
        for (item, amount) in result.get(field).and_then(Value::as_object).into_iter().flatten() {
            lines.push(format!("{label}: {} {item}", amount.as_str().unwrap_or_default()));
        }
    }
    lines
}
