//! `EVAL`, `EVALSHA`, their read-only forms, and `SCRIPT`.

use lease_core::SharedBytes;
use lease_core::machine::ScriptAccess;
use lease_core::redis::read_integer;
use lease_core::script::ScriptDigest;
use lease_core::wire::{ErrorWord, Reply, Request};

use super::answer::Answer;
use super::connection::Connection;
use super::plan::{Call, Plan};
use super::verb::{unknown_subcommand, wrong_arity};
use crate::api::service::{Attempt, CallError, NamedScript, ScriptCall};
use crate::api::store::LeaseStore;
use crate::server::access::User;

/// How a script is named.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Naming {
    /// By its text.
    Text,
    /// By its digest.
    Digest,
}

/// What follows a script in its pipeline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Position {
    /// No change, so the script can go by its digest and be proposed again if the log does not have it.
    Last,
    /// A change, which would overtake a second proposal.
    BeforeChange,
}

/// Counts the consecutive dry runs in which a connection's scripts wrote, by the first bits of their digests.
///
/// A dry run saves a log entry if the script writes nothing, but is wasted on one that always does, such as a release.
#[derive(Debug, Default)]
pub(super) struct Streaks([u8; 16]);

impl Streaks {
    /// After this many, only every `SAMPLED`th call gets a dry run.
    const LONG: u8 = 16;
    const SAMPLED: u8 = 16;

    /// Returns whether the script is expected to write. A wrong guess changes only the cost.
    fn guess(&mut self, digest: ScriptDigest, dry_run_writes: impl FnOnce() -> bool) -> bool {
        let [first, ..] = digest.to_bytes();
        let Some(streak) = self.0.get_mut(usize::from(first >> 4)) else {
            return dry_run_writes();
        };
        let writes = *streak > Self::LONG || dry_run_writes();
        *streak = match *streak {
            _ if !writes => 0,
            last if last == Self::LONG + Self::SAMPLED - 1 => Self::LONG,
            streak => streak + 1,
        };
        writes
    }
}

/// `EVAL script numkeys [key ..] [argument ..]`, and the like.
pub(super) fn eval(
    connection: &mut Connection,
    request: &Request,
    naming: Naming,
    access: ScriptAccess,
) -> Plan {
    let call = match read_call(connection, request) {
        Ok(call) => call,
        Err(refused) => return Plan::Now(refused),
    };
    let name = request.arg(1).unwrap_or_default();
    let named = match naming {
        Naming::Text => NamedScript::Text(SharedBytes::from(name)),
        Naming::Digest => match ScriptDigest::parse(name) {
            Some(digest) => NamedScript::Digest(digest),
            None => return Plan::Now(CallError::NoScript.to_reply()),
        },
    };
    let (store, attempt) = (&connection.store, Attempt::new(named, call, access));
    let digest = attempt.digest();
    if access == ScriptAccess::ReadWrite
        && store.glance(|machine| machine.holds_script(digest))
        && connection
            .script_streaks
            .guess(digest, || store.would_change(&attempt))
    {
        return Plan::Script(Box::new(attempt));
    }
    let store = store.clone();
    Plan::Read(Box::pin(async move { answer(store.attempt(attempt).await) }))
}

/// The proposal of a script that is expected to write.
pub(super) fn call(store: LeaseStore, attempt: Attempt, position: Position) -> Call {
    match position {
        Position::Last => Box::pin(async move { answer(store.propose_script(attempt).await) }),
        Position::BeforeChange => Box::pin(async move { answer(store.propose_script_once(attempt).await) }),
    }
}

fn answer(replied: Result<lease_core::script::ScriptReply, CallError>) -> Answer {
    replied.map_or_else(|error| error.to_reply(), Reply::from).into()
}

fn read_call(connection: &Connection, request: &Request) -> Result<ScriptCall, Reply> {
    let refused = |text| Reply::error(ErrorWord::Err, text);
    let count = read_integer(request.arg(2).unwrap_or_default()).map_err(Reply::Error)?;
    let count = usize::try_from(count).map_err(|_| refused("Number of keys can't be negative"))?;
    let mut keys: Vec<SharedBytes> = request.args().skip(3).map(SharedBytes::from).collect();
    if count > keys.len() {
        return Err(refused("Number of keys can't be greater than number of args"));
    }
    let arguments = keys.split_off(count);
    Ok(ScriptCall {
        database: connection.session.database,
        databases: connection.session.databases,
        value_bytes_max: u32::try_from(connection.max_value).unwrap_or(u32::MAX),
        keys,
        arguments,
        reach: connection.session.user().and_then(User::reach).cloned(),
    })
}

/// `SCRIPT LOAD script`, `SCRIPT EXISTS digest ..`, `SCRIPT FLUSH [ASYNC | SYNC]`
pub(super) fn script(connection: &Connection, request: &Request) -> Plan {
    let store = connection.store.clone();
    let subcommand = request.arg(1).unwrap_or_default();
    let is = |name: &[u8]| subcommand.eq_ignore_ascii_case(name);
    let arguments = request.len().saturating_sub(2);
    if is(b"LOAD") && arguments == 1 {
        let text = SharedBytes::from(request.arg(2).unwrap_or_default());
        return Plan::Read(Box::pin(load(store, text)));
    }
    if is(b"EXISTS") && arguments >= 1 {
        let digests: Vec<_> = request.args().skip(2).map(ScriptDigest::parse).collect();
        return Plan::Read(Box::pin(exist(store, digests)));
    }
    if is(b"FLUSH") && arguments <= 1 {
        let mode = request.arg(2).unwrap_or(b"SYNC");
        if !mode.eq_ignore_ascii_case(b"SYNC") && !mode.eq_ignore_ascii_case(b"ASYNC") {
            let text = "SCRIPT FLUSH only support SYNC|ASYNC option";
            return Plan::Now(Reply::error(ErrorWord::Err, text));
        }
        return Plan::Change(Box::pin(flush(store)));
    }
    let known: [&[u8]; 2] = [b"LOAD", b"EXISTS"];
    if is(b"FLUSH") {
        return Plan::Now(Reply::error(
            ErrorWord::Err,
            "SCRIPT FLUSH only support SYNC|ASYNC option",
        ));
    }
    Plan::Now(if known.iter().any(|known| is(known)) {
        let name = String::from_utf8_lossy(subcommand).to_ascii_lowercase();
        wrong_arity(&format!("script|{name}"))
    } else {
        unknown_subcommand("script", subcommand)
    })
}

async fn load(store: LeaseStore, text: SharedBytes) -> Answer {
    let loaded = store.load_script(&text).await;
    loaded
        .map_or_else(|error| error.to_reply(), |digest| Reply::bulk(digest.to_string()))
        .into()
}

async fn exist(store: LeaseStore, digests: Vec<Option<ScriptDigest>>) -> Answer {
    let found = store.scripts_exist(&digests).await;
    let reply = |found: Vec<bool>| {
        let each = found.into_iter().map(|held| Reply::Integer(i64::from(held)));
        Reply::Array(each.collect())
    };
    found.map_or_else(|error| error.to_reply(), reply).into()
}

async fn flush(store: LeaseStore) -> Answer {
    let flushed = store.flush_scripts().await;
    flushed
        .map_or_else(|error| error.to_reply(), |()| Reply::OK)
        .into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_that_always_writes_gets_few_dry_runs_until_one_does_not_write() {
        let (mut streaks, digest) = (Streaks::default(), ScriptDigest::new([7; 20]));
        let mut count = |calls, writes| {
            let mut dry_runs = 0;
            for _ in 0..calls {
                streaks.guess(digest, || {
                    dry_runs += 1;
                    writes
                });
            }
            dry_runs
        };
        assert_eq!(count(16, true), 16);
        assert_eq!(count(160, true), 10);
        assert_eq!(count(5, false), 5);
        assert_eq!(count(16, true), 16);
    }
}
