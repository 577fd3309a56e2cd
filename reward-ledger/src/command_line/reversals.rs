//! `reverse`.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use serde_json::Value;

use super::output::{printable, say_progress, text};
use super::support::Filter;
use super::{BadArguments, Common, Ended, Failure, Intent, each_page};
use crate::clock::{Clock as _, SystemClock};
use crate::error::{StorageFailure, StoreError};
use crate::json;
use crate::ledger::{ClaimFilter, CountedReversals, Selected};
use crate::reward_error::RewardError;
use crate::rewards::Problem;
use crate::types::{ClaimId, Item, Reason, Reversal};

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
                "--from-ms and --to-ms must be Unix times in milliseconds, which have 13 digits, with --from-ms first"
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
            CountedReversals::Done(claims) => listing.say(common, &claims)?,
            CountedReversals::Unexpected(matched) => {
                say_progress(&format!(
                    "{matched} claims match, not {expected}; nothing was changed"
                ));
                return Ok(Ended::Refused);
            }
        }
        return Ok(listing.finish());
    }
    each_page(async |after| {
        let page = ledger.reverse(&filter, reason.as_ref(), after).await?;
        listing.say(common, &page.claims)?;
        Ok(page.next)
    })
    .await?;
    Ok(listing.finish())
}

/// What `reverse` has printed.
#[derive(Default)]
struct Listing {
    is_dry_run: bool,
    /// The number of claims and their sum, by outcome and item.
    totals: BTreeMap<(&'static str, Item), (u64, i128)>,
    /// The items of bundles that the players keep.
    left: BTreeSet<ClaimId>,
}

impl Listing {
    fn say(&mut self, common: &Common, claims: &[Selected]) -> std::io::Result<()> {
        for claim in claims {
            let left = claim
                .left_in_bundle
                .iter()
                .filter(|item| self.left.insert(item.claim_id()));
            let left = Vec::from_iter(left.map(|item| ("left in bundle", item)));
            let mut lines = Vec::new();
            let owed = claim.reversal.as_ref().and_then(Reversal::owed);
            let outcome = owed.map_or(claim.outcome(), |_| OWED);
            for (outcome, receipt) in [(outcome, &claim.receipt)].into_iter().chain(left) {
                lines.push(format!("{outcome}: {receipt}"));
                let (claims, amount) = self.totals.entry((outcome, receipt.item().clone())).or_default();
                *claims += 1;
                let rest = owed.filter(|_| outcome == OWED).map(|owed| owed.amount.get());
                *amount += i128::from(rest.unwrap_or(receipt.signed_amount()));
            }
            if let Some((line, owed)) = lines.first_mut().zip(owed) {
                line.push_str(&format!("; {}", printable(owed.problem.as_str())));
            }
            common.say(&lines.join("\n"), json::Selected::from(claim))?;
        }
        Ok(())
    }

    fn finish(self) -> Ended {
        for ((outcome, item), (claims, amount)) in &self.totals {
            say_progress(&format!("total {outcome}: {amount} {item} in {claims} claims"));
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

/// Why the ledger, here or in a service, refused a partial refund or a spend; `None` for any other failure.
pub(super) fn refusal(error: &Failure) -> Option<String> {
    let error = error.downcast_ref::<RewardError>()?;
    matches!(error.http_status(), 409 | 422).then(|| error.to_string())
}
