//! `fence release`.

use std::ffi::OsString;

use clap::Args;
use fence_client::ReleaseReply;
use serde_json::json;

use crate::connecting::{Store, fence};
use crate::output::{Ended, Failure};

#[derive(Debug, Args)]
pub(crate) struct ReleaseArgs {
    /// Lease name
    name: OsString,
    /// Fencing token printed by `fence acquire`
    token: u64,
}

pub(crate) async fn release(store: &Store, args: ReleaseArgs) -> Result<Ended, Failure> {
    let output = store.output();
    let fence = fence(&args.name, args.token)?;
    match store.client()?.release(&fence).await? {
        ReleaseReply::Released => {
            output.say("released", &json!({"released": true}))?;
            Ok(Ended::Done)
        }
        ReleaseReply::Lost { reason } => {
            let reason = reason.to_string();
            let words = format!(
                "token {} does not hold the lease {}; end reason: {reason}",
                fence.token, fence.resource
            );
            output.say(
                &words,
                &json!({"released": false, "name": fence.resource.to_string(), "reason": reason}),
            )?;
            Ok(Ended::Refused)
        }
    }
}
