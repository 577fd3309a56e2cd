//! `fence history`.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::Args;
use serde_json::json;

use crate::connecting::{Store, name};
use crate::output::{Failure, REFUSED, span};

#[derive(Debug, Args)]
pub(crate) struct HistoryArgs {
    /// Lease name
    name: OsString,
    /// Maximum number of events
    #[arg(long, value_name = "N")]
    count: Option<u64>,
}

/// As the node remembers it that answers: each has seen what it applied since it started, of late.
pub(crate) async fn history(store: &Store, args: HistoryArgs) -> Result<ExitCode, Failure> {
    let output = store.output();
    let events = store.client()?.history(&name(&args.name)?, args.count).await?;
    let newest = events.first().map_or(0, |event| event.at.as_millis());
    for event in &events {
        let reason = event.reason.as_ref().map(ToString::to_string);
        let before = newest.saturating_sub(event.at.as_millis());
        let mut words = format!("{}\ttoken {}\t{}", event.event.word(), event.token, event.owner);
        words.extend(reason.iter().map(|reason| format!("\t{reason}")));
        if before > 0 {
            words.push_str(&format!("\t{} earlier", span(before)));
        }
        output.say(
            &words,
            &json!({
                "event": event.event.word(),
                "token": event.token.get(),
                "owner": event.owner.to_string(),
                "cluster_ms": event.at.as_millis(),
                "reason": reason,
            }),
        )?;
    }
    Ok(if events.is_empty() {
        ExitCode::from(REFUSED)
    } else {
        ExitCode::SUCCESS
    })
}
