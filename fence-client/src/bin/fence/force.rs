//! `fence force`.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::Args;
use serde_json::json;

use crate::connecting::{Store, fence, name};
use crate::output::{Failure, REFUSED};

#[derive(Debug, Args)]
pub(crate) struct ForceArgs {
    /// Lease name
    name: OsString,
    /// Reason reported to the holder. Until the holder notices, only the fencing token stops its writes
    #[arg(long, value_name = "TEXT")]
    reason: OsString,
    /// Release the lease only if it has this fencing token
    #[arg(long, value_name = "N")]
    token: Option<u64>,
}

pub(crate) async fn force(store: &Store, args: ForceArgs) -> Result<ExitCode, Failure> {
    let output = store.output();
    let client = store.client()?;
    let reason = args.reason.as_encoded_bytes();
    let (ended, refusal) = match args.token {
        None => (
            client.force(name(&args.name)?, reason).await?,
            "not held".to_owned(),
        ),
        Some(token) => {
            let fence = fence(&args.name, token)?;
            let ended = client.force_release(&fence, reason).await?;
            let refusal = format!("token {token} does not hold the lease {}", fence.resource);
            (ended.then_some(fence.token), refusal)
        }
    };
    let Some(token) = ended else {
        output.say(&refusal, &json!({"released": false}))?;
        return Ok(ExitCode::from(REFUSED));
    };
    let json = json!({"released": true, "token": token.get()});
    output.say(&format!("released the lease with token {token}"), &json)?;
    Ok(ExitCode::SUCCESS)
}
