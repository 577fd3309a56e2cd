//! `fence get|reset`.

use clap::{Args, Subcommand};
use lease_core::{FenceToken, LeaseName};
use serde_json::{Value, json};

use super::{Common, Ended, Failure, with_ledger, with_ledger_read_only};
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
    match command {
        FenceCommand::Get(args) => {
            let resource = LeaseName::new(&args.resource)?;
            let format = args.common.format();
            with_ledger_read_only(&args.common, async |ledger| {
                match ledger.fence(&args.resource).await? {
                    Some(state) => {
                        format.say(&in_words(&state), &json!(json::Fence::new(&resource, &state)))?;
                        Ok(Ended::Done)
                    }
                    None => {
                        format.say("no token has been seen for this resource", &Value::Null)?;
                        Ok(Ended::Refused)
                    }
                }
            })
            .await
        }
        FenceCommand::Reset(args) => {
            let resource = LeaseName::new(&args.resource)?;
            let to = args.to.map(FenceToken::new).transpose()?;
            let format = args.common.format();
            with_ledger(&args.common, async |ledger| {
                let state = ledger.reset_fence(&args.resource, to, &args.reason).await?;
                format.say(&in_words(&state), &json!(json::Fence::new(&resource, &state)))?;
                Ok(Ended::Done)
            })
            .await
        }
    }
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
