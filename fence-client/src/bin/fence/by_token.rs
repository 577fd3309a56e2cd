//! `fence renew` and `fence release`, which identify a lease by its token.

use std::ffi::OsString;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use fence_client::{EndReason, Fence, ReleaseReply, RenewReply};
use serde_json::json;

use crate::connecting::{Store, fence};
use crate::output::{Failure, Output, REFUSED, remaining};

#[derive(Debug, Args)]
pub(crate) struct RenewArgs {
    /// Lease name
    name: OsString,
    /// Fencing token printed by `fence acquire`
    token: u64,
    /// New time to live, from now [default: the current TTL]
    #[arg(long, value_name = "TIME", value_parser = crate::duration)]
    ttl: Option<Duration>,
}

#[derive(Debug, Args)]
pub(crate) struct ReleaseArgs {
    /// Lease name
    name: OsString,
    /// Fencing token printed by `fence acquire`
    token: u64,
}

pub(crate) async fn renew(store: &Store, args: RenewArgs) -> Result<ExitCode, Failure> {
    let output = store.output();
    let fence = fence(&args.name, args.token)?;
    match store.client()?.renew(&fence, args.ttl).await? {
        RenewReply::Renewed { remaining_ms } => {
            let words = format!("renewed, {}", remaining(remaining_ms));
            output.say(&words, &json!({"renewed": true, "remaining_ms": remaining_ms}))?;
            Ok(ExitCode::SUCCESS)
        }
        RenewReply::Lost { reason } => say_lost(output, "renewed", &fence, &reason),
    }
}

pub(crate) async fn release(store: &Store, args: ReleaseArgs) -> Result<ExitCode, Failure> {
    let output = store.output();
    let fence = fence(&args.name, args.token)?;
    match store.client()?.release(&fence).await? {
        ReleaseReply::Released => {
            output.say("released", &json!({"released": true}))?;
            Ok(ExitCode::SUCCESS)
        }
        ReleaseReply::Lost { reason } => say_lost(output, "released", &fence, &reason),
    }
}

/// Reports that the token no longer holds its lease. `result` is the JSON field that would have been true.
fn say_lost(output: Output, result: &str, fence: &Fence, reason: &EndReason) -> Result<ExitCode, Failure> {
    let (name, token, reason) = (fence.resource.to_string(), fence.token, reason.to_string());
    let words = format!("token {token} does not hold the lease {name}; end reason: {reason}");
    output.say(&words, &json!({result: false, "name": name, "reason": reason}))?;
    Ok(ExitCode::from(REFUSED))
}
