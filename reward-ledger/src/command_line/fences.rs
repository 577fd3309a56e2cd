//! `fence get|reset`.

use clap::{Args, Subcommand};
use lease_core::{FenceToken, LeaseName};
use serde_json::Value;

use super::{Common, Ended, Failure, Intent, with_ledger};
use crate::json;
use crate::types::FenceState;

#[derive(Debug, Subcommand)]
pub(super) enum FenceCommand {
    /// Show the highest token seen for a resource
    Get(GetArgs),
    /// Reset the highest token after the token issuer has lost its counter
    Reset(ResetArgs),
}

#[derive(Debug, Args)]
pub(super) struct GetArgs {
    #[command(flatten)]
    common: Common,
    /// The resource
    resource: String,
}

#[derive(Debug, Args)]
pub(super) struct ResetArgs {
    #[command(flatten)]
    common: Common,
    /// The resource
    resource: String,
    /// New highest token; all tokens from it upwards are accepted, even superseded ones [default: none]
    #[arg(long)]
    to: Option<u64>,
    /// Reason for the reset, which is stored with the fence
    #[arg(long)]
    reason: String,
}

pub(super) async fn fence(command: FenceCommand) -> Result<Ended, Failure> {
    let (common, name, intent, to) = match &command {
        FenceCommand::Get(args) => (&args.common, &args.resource, Intent::Read, None),
        FenceCommand::Reset(args) => (&args.common, &args.resource, Intent::Write, args.to),
    };
    let (resource, to) = (LeaseName::new(name)?, to.map(FenceToken::new).transpose()?);
    with_ledger(common, intent, async |ledger| {
        let state = match &command {
            FenceCommand::Get(_) => ledger.fence(name).await?,
            FenceCommand::Reset(args) => Some(ledger.reset_fence(name, to, &args.reason).await?),
        };
        let Some(state) = state else {
            let words = "no token has been seen for this resource";
            return common.end(Ended::Refused, words, Value::Null);
        };
        let fence = json::Fence::from((&resource, &state));
        common.end(Ended::Done, &in_words(&state), fence)
    })
    .await
}

fn in_words(state: &FenceState) -> String {
    let seen = state
        .seen
        .map_or_else(|| "none".to_owned(), |token| token.get().to_string());
    match &state.last_reset {
        Some(reset) => format!("{seen}; reset at {}: {}", reset.at, reset.reason),
        None => seen,
    }
}
