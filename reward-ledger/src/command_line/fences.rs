//! `fence get|reset`.

use clap::{Args, Subcommand};
use lease_core::{FenceToken, LeaseName};
use serde_json::Value;

use super::output::printable;
use super::{Common, Ended, Failure, Intent, Invocation};
use crate::json;
use crate::types::FenceState;

#[derive(Subcommand)]
pub(super) enum FenceCommand {
    /// Show the highest token seen for a resource
    Get(Invocation<GetArgs>),
    /// Reset the highest token after the token issuer has lost its counter
    Reset(Invocation<ResetArgs>),
}

#[derive(Args)]
pub(super) struct GetArgs {
    /// The resource
    resource: String,
}

#[derive(Args)]
pub(super) struct ResetArgs {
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
        FenceCommand::Get(it) => it.run(get).await,
        FenceCommand::Reset(it) => it.run(reset).await,
    }
}

async fn get(args: GetArgs, common: &Common) -> Result<Ended, Failure> {
    let resource = LeaseName::new(&args.resource)?;
    match common.open(Intent::Read).await?.fence(&args.resource).await? {
        Some(state) => show(common, &resource, &state),
        None => common.end(
            Ended::Refused,
            "no token has been seen for this resource",
            Value::Null,
        ),
    }
}

async fn reset(args: ResetArgs, common: &Common) -> Result<Ended, Failure> {
    let resource = LeaseName::new(&args.resource)?;
    let to = args.to.map(FenceToken::new).transpose()?;
    let ledger = common.open(Intent::Write).await?;
    let state = ledger.reset_fence(&args.resource, to, &args.reason).await?;
    show(common, &resource, &state)
}

fn show(common: &Common, resource: &LeaseName, state: &FenceState) -> Result<Ended, Failure> {
    let mut words = state.seen.map_or("none".into(), |token| token.get().to_string());
    if let Some(reset) = &state.last_reset {
        words.push_str(&format!(
            "; reset at {}: {}",
            reset.at.iso(),
            printable(&reset.reason)
        ));
    }
    common.end(Ended::Done, &words, json::Fence::from((resource, state)))
}
