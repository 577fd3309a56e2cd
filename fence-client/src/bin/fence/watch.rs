//! `fence watch`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use fence_client::{
    ConnectError, FenceClient, FenceToken, HistoryEvent, LeaseEvent, OwnerId, RequestError, Watch,
};
use serde_json::json;
use tokio::time::sleep;

use crate::connecting::Store;
use crate::output::{Failure, Output};

/// Between two rounds of all servers while none of them answers.
const TRY_AGAIN_AFTER: Duration = Duration::from_millis(500);

#[derive(Debug, Args)]
pub(crate) struct WatchArgs {
    /// Lease name, or a prefix followed by * (quote it: 'job:*')
    name: OsString,
    /// Exit after this many events
    #[arg(long, value_name = "N")]
    count: Option<u64>,
}

/// Runs until it is interrupted, or has printed the requested number of events.
pub(crate) async fn watch(store: &Store, args: WatchArgs) -> Result<ExitCode, Failure> {
    let output = store.output();
    let mut owners = Owners::new(store.client()?);
    let mut watch = store.watch(&args.name)?;
    watch.begin().await?;
    let mut left = args.count;
    while left != Some(0) {
        match watch.next().await {
            Ok(event) => {
                let owner = owners.of(&event).await;
                say(output, &event, owner)?;
                left = left.map(|left| left.saturating_sub(1));
            }
            Err(error) => {
                let words = format!("the connection was lost: {error}; events may be missing");
                output.note(&words, &json!({"connected": false, "reason": error.to_string()}));
                begin_again(&mut watch).await?;
                // Those whose end was missed would stay for ever.
                owners = Owners::new(store.client()?);
                let words = "reconnected; events may be missing";
                output.note(words, &json!({"connected": true, "events_may_be_missing": true}));
            }
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Tries until a server answers, or says that it never will.
async fn begin_again(watch: &mut Watch) -> Result<(), ConnectError> {
    loop {
        match watch.begin().await {
            Err(error) if error.is_retryable() => sleep(TRY_AGAIN_AFTER).await,
            ended => return ended,
        }
    }
}

/// Looks up the owner of a granted lease. Events omit it, because a subscriber may lack the right to read it.
#[derive(Debug)]
struct Owners {
    client: Option<FenceClient>,
    known: BTreeMap<FenceToken, OwnerId>,
}

impl Owners {
    const fn new(client: FenceClient) -> Self {
        Self {
            client: Some(client),
            known: BTreeMap::new(),
        }
    }

    /// `None` if the store does not say it, or not any more.
    async fn of(&mut self, event: &LeaseEvent) -> Option<OwnerId> {
        let token = event.fence.token;
        if let Some(owner) = self.known.remove(&token) {
            return Some(owner);
        }
        let client = self.client.as_ref()?;
        // The newest event alone: for a second one a server may look through all that it remembers.
        let asked = client.history(&event.fence.resource, Some(1)).await;
        let events = match asked {
            Ok(events) => events,
            // A key of Redis that is too long for a lease.
            Err(RequestError::Invalid { .. }) => return None,
            // Whatever comes next shall not wait for it, too.
            Err(_) => {
                self.client = None;
                return None;
            }
        };
        let newest = events.into_iter().find(|newest| newest.token == token)?;
        if event.event == HistoryEvent::Granted {
            self.known.insert(token, newest.owner.clone());
        }
        Some(newest.owner)
    }
}

fn say(output: Output, event: &LeaseEvent, owner: Option<OwnerId>) -> io::Result<()> {
    let (name, token) = (&event.fence.resource, event.fence.token);
    let word = event.event.word();
    let owner = owner.map(|owner| owner.to_string());
    let reason = event.reason.as_ref().map(ToString::to_string);
    let shown = owner.as_deref().unwrap_or("-");
    let mut words = format!("{name}\t{word}\ttoken {token}\t{shown}");
    words.extend(reason.iter().map(|reason| format!("\t{reason}")));
    output.say(
        &words,
        &json!({
            "name": name.to_string(),
            "event": word,
            "token": token.get(),
            "owner": owner,
            "reason": reason,
        }),
    )
}
