//! `fence renew`.

use std::ffi::OsString;
use std::time::Duration;

use clap::Args;
use fence_client::RenewReply;
use serde_json::json;

use crate::connecting::{Store, fence};
use crate::output::{Ended, Failure, remaining};

#[derive(Debug, Args)]
pub(crate) struct RenewArgs {
    /// Lease name
    name: OsString,
    /// Fencing token printed by `fence acquire`
    token: u64,
    /// New time to live, from now [default: the current TTL]
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    ttl: Option<Duration>,
}

pub(crate) async fn renew(store: &Store, args: RenewArgs) -> Result<Ended, Failure> {
    let output = store.output();
    let fence = fence(&args.name, args.token)?;
    match store.client()?.renew(&fence, args.ttl).await? {
        RenewReply::Renewed { remaining_ms } => {
            let words = format!("renewed, {}", remaining(remaining_ms));
            output.say(&words, &json!({"renewed": true, "remaining_ms": remaining_ms}))?;
            Ok(Ended::Done)
        }
        RenewReply::Lost { reason } => {
            let reason = reason.to_string();
            output.say(
                &format!(
                    "token {} does not hold the lease {}; end reason: {reason}",
                    fence.token, fence.resource
                ),
                &json!({"renewed": false, "name": fence.resource.to_string(), "reason": reason}),
            )?;
            Ok(Ended::Refused)
        }
    }
}
