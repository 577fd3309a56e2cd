//! `reverse`.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use serde_json::Value;

use super::backend::Backend;
use super::output::{counted, printable, say_progress, say_warning, text};
use super::support::Filter;
use super::{BadArguments, Common, Ended, Failure, Intent, each_page};
use crate::clock::{Clock as _, SystemClock};
use crate::error::{StorageFailure, StoreError};
use crate::json;
use crate::ledger::{ClaimFilter, CountedReversals, Selected, VoidSubject};
use crate::reward_error::RewardError;
use crate::rewards::Problem;
use crate::types::{ClaimId, Item, PartialRefund, PlayerId, Reason, Receipt, Reversal};

pub(super) const OWED: &str = "still owed";
pub(super) const OWED_REMEDY: &str =
    "what is still owed was not taken back; resolve it with `outbox retry` or `outbox discard`";

/// Describes a [`json::Owed`].
pub(super) fn owed_in_words(owed: &Value) -> String {
    let [amount, item, id, problem] =
        ["amount", "item", "delivery_id", "problem"].map(|field| text(owed, field));
    format!(
        "{OWED}: {amount} {item} (dead letter {id}: {})",
        printable(problem)
    )
}

/// Whether the ledger, here or in a service, refused to reverse a spend.
pub(super) fn is_spend_not_voided(error: &Failure) -> bool {
    let failure = error.downcast_ref().and_then(StoreError::public_failure);
    matches!(failure, Some(StorageFailure::SpendNotVoided { .. }))
        || error
            .downcast_ref::<Problem>()
            .is_some_and(|problem| problem.kind == "spend-not-voided")
}

#[derive(Args)]
pub(super) struct ReverseArgs {
    #[command(flatten)]
    filter: Filter,
    /// Why the claims are reversed; stored and delivered with each reversal
    #[arg(long, required_unless_present = "dry_run")]
    reason: Option<String>,
    /// List the claims and their totals, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Change nothing unless exactly N claims match, including those that are already reversed
    #[arg(long, value_name = "N")]
    expect: Option<u64>,
}

pub(super) async fn reverse(args: ReverseArgs, common: &Common) -> Result<Ended, Failure> {
    let intent = if args.dry_run { Intent::Read } else { Intent::Write };
    let filter = args.filter.checked(common, intent).await?;
    if filter.without_open_ends() == ClaimFilter::default() {
        return Err(
            BadArguments("select the claims, as with --player and --event, or --event-prefix").into(),
        );
    }
    if let Err(invalid) = filter.check_for_reversal(SystemClock.now()) {
        let problem = match invalid.what() {
            "reward_event_prefix" => {
                "--event-prefix must end with a separator, because season-3 would also match season-34; \
                 add the separator, as in season-3:, or use --event"
            }
            _ => {
                "the period must lie between 2001 and 2286; --from-ms and --to-ms are Unix times in milliseconds, which have 13 digits"
            }
        };
        return Err(BadArguments(problem).into());
    }
    let reason = args
        .reason
        .map(Reason::new)
        .transpose()?
        .filter(|_| !args.dry_run);
    let ledger = common.open(intent).await?;
    let mut listing = Listing {
        is_dry_run: args.dry_run,
        ..Listing::default()
    };
    if let Some(expected) = args.expect {
        match ledger.reverse_exactly(&filter, reason.as_ref(), expected).await? {
            CountedReversals::Done(claims) => listing.say(common, ledger, &claims).await?,
            CountedReversals::Unexpected(matched) => {
                let matched = counted(&matched.to_string(), "claim matches", "claims match");
                say_progress(&format!("{matched}, not {expected}; nothing was changed"));
                return Ok(Ended::Refused);
            }
        }
        return Ok(listing.finish(ledger).await);
    }
    each_page(async |after| {
        let page = ledger.reverse(&filter, reason.as_ref(), after).await?;
        listing.say(common, ledger, &page.claims).await?;
        Ok(page.next)
    })
    .await?;
    Ok(listing.finish(ledger).await)
}

/// What `reverse` has printed.
#[derive(Default)]
struct Listing {
    is_dry_run: bool,
    /// The number of claims and their sum, by outcome and item.
    totals: BTreeMap<(&'static str, Item), (u64, i128)>,
    /// The items of bundles that the players keep.
    left: BTreeSet<ClaimId>,
    /// The balances that the claims concern, each with what a dry run has yet to take from it.
    balances: BTreeMap<(PlayerId, Item), (Option<i64>, i128)>,
}

impl Listing {
    async fn say(&mut self, common: &Common, ledger: &Backend, claims: &[Selected]) -> Result<(), Failure> {
        for claim in claims {
            let left = claim
                .left_in_bundle
                .iter()
                .filter(|item| self.left.insert(item.claim_id()));
            let left = Vec::from_iter(left);
            let (receipt, owed) = (&claim.receipt, claim.reversal.as_ref().and_then(Reversal::owed));
            let outcome = owed.map_or(claim.outcome(), |_| OWED);
            let mut words = format!("{outcome}: {}", with_rest(receipt, claim.rest()));
            if let Some(owed) = owed {
                words += &format!("; {}", printable(owed.problem.as_str()));
            }
            self.count(outcome, receipt.item(), claim.rest());
            let key = (receipt.player().canonical(), receipt.item().clone());
            let (balance, due) = self.balances.entry(key).or_default();
            *balance = claim.balance;
            *due += if claim.reversal.is_none() { claim.rest() } else { 0 };
            for item in left {
                let rest = rest_of(ledger, item).await?;
                words += &format!("\nleft in bundle: {}", with_rest(item, rest));
                self.count("left in bundle", item.item(), rest);
            }
            common.say(&words, json::Selected::from(claim))?;
        }
        Ok(())
    }

    fn count(&mut self, outcome: &'static str, item: &Item, amount: i128) {
        let (claims, sum) = self.totals.entry((outcome, item.clone())).or_default();
        *claims += 1;
        *sum += amount;
    }

    /// Names the balances that are negative now, or would be after a dry run's reversals.
    async fn say_debts(&self, ledger: &Backend) -> Result<(), Failure> {
        if !ledger.settings().await?.keeps_balances() {
            return Ok(());
        }
        let label = if self.is_dry_run {
            "would be in debt"
        } else {
            "in debt"
        };
        for ((player, item), (balance, due)) in &self.balances {
            let balance = i128::from(balance.ok_or("the ledger could not read the balances")?) - due;
            if balance < 0 {
                say_progress(&format!("{label}: player {player} with {balance} {item}"));
            }
        }
        Ok(())
    }

    async fn finish(self, ledger: &Backend) -> Ended {
        for ((outcome, item), (claims, amount)) in &self.totals {
            let claims = counted(&claims.to_string(), "claim", "claims");
            say_progress(&format!("total {outcome}: {amount} {item} in {claims}"));
        }
        // The reversals are done, so this must not change the exit code.
        if let Err(error) = self.say_debts(ledger).await {
            say_warning(&format!("debts were not checked: {error}"));
        }
        if !self.left.is_empty() {
            say_progress("to take back a whole bundle, select it by its event id alone");
        }
        if self.totals.is_empty() {
            say_progress("no claim matches; to cancel a spend, use void");
            return Ended::Refused;
        }
        if !self.is_dry_run && self.totals.keys().any(|(outcome, _)| *outcome == OWED) {
            say_progress(OWED_REMEDY);
            return Ended::Refused;
        }
        Ended::Done
    }
}

/// What partial refunds have left of a claim.
async fn rest_of(ledger: &Backend, claim: &Receipt) -> Result<i128, Failure> {
    let subject = VoidSubject::Event(claim.player(), claim.event().clone());
    let records = match claim.source_once() {
        true => ledger.covered_by(&subject).await?,
        false => Vec::new(),
    };
    let receipts = records.iter().map(|record| &record.receipt);
    let parts = receipts.filter(|it| PartialRefund::claim_of(it.event()) == Some(claim.claim_id()));
    Ok(parts
        .chain([claim])
        .map(|it| i128::from(it.signed_amount()))
        .sum())
}

fn with_rest(claim: &Receipt, rest: i128) -> String {
    match rest == i128::from(claim.signed_amount()) {
        true => claim.to_string(),
        false => format!("{claim}; only the {rest} that partial refunds had left"),
    }
}

/// Why the ledger, here or in a service, refused a partial refund or a spend; `None` for any other failure.
pub(super) fn refusal(error: &Failure) -> Option<String> {
    let error = error.downcast_ref::<RewardError>()?;
    matches!(error.http_status(), 409 | 422).then(|| error.to_string())
}
