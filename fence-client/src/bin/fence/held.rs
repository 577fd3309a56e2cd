//! What is said about a name that cannot be acquired.

use std::ffi::OsString;
use std::time::Duration;

use fence_client::{FenceClient, Holder, LeaseName, OwnerId};
use futures_util::future::join_all;
use serde_json::json;

use crate::output::{Output, remaining, span};

/// How long a refused command spends on finding out which of its names was the cause.
const FIND_WITHIN: Duration = Duration::from_secs(1);

/// Reports a refusal on the error output, because scripts read a token from the other one.
pub(crate) async fn say_held(output: Output, client: &FenceClient, names: &[OsString], holder: &Holder) {
    // This is how the store describes the waiter that a free name is kept for.
    let is_reserved = holder.remaining.is_none() && holder.held_for.is_zero() && holder.waiters > 0;
    let names = Vec::from_iter(
        names
            .iter()
            .filter_map(|name| LeaseName::new(name.as_encoded_bytes()).ok()),
    );
    let is_cause = async |name: &LeaseName| match (names.len(), is_reserved) {
        (1, _) => true,
        (_, true) => {
            matches!(client.reserved(name.as_bytes()).await, Ok(Some(found)) if found.owner == holder.owner)
        }
        (_, false) => {
            matches!(client.get(name.as_bytes()).await, Ok(Some(found)) if found.token == holder.token)
        }
    };
    let causes = tokio::time::timeout(FIND_WITHIN, join_all(names.iter().map(is_cause))).await;
    let cause = causes
        .unwrap_or_default()
        .into_iter()
        .position(|is_cause| is_cause);
    let names = Vec::from_iter(names.iter().map(ToString::to_string));
    let name = cause.and_then(|at| names.get(at));
    let subject = name
        .cloned()
        .unwrap_or_else(|| format!("one of {}", names.join(", ")));
    let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let (left, held_for) = (holder.remaining.map(millis), millis(holder.held_for));
    let Holder {
        owner,
        token,
        waiters,
        ..
    } = holder;
    let words = if is_reserved {
        reserved(&subject, owner, *waiters)
    } else {
        let (age, left) = (span(held_for), remaining(left));
        format!("{subject} is held by {owner} with token {token} for {age}, {left}; {waiters} waiting")
    };
    let json = json!({
        "held": true,
        "reserved": is_reserved,
        "name": name,
        "owner": owner.to_string(),
        "token": token.get(),
        "held_for_ms": held_for,
        "remaining_ms": left,
        "waiters": waiters,
    });
    output.note(&words, &json);
}

/// Describes a reserved name, in the dashboard's words.
pub(crate) fn reserved(name: &str, owner: &OwnerId, waiters: u64) -> String {
    format!("{name} is not held, but reserved for {owner}; {waiters} waiting")
}
