//! `EVAL`, `EVALSHA`, their read-only forms, and `SCRIPT`.

use lease_core::SharedBytes;
use lease_core::machine::{Command, ScriptAccess};
use lease_core::redis::read_integer;
use lease_core::script::ScriptDigest;
use lease_core::wire::{Reply, Request};

use super::connection::Connection;
use super::plan::Plan;
use super::verb::{err, is, subcommand, unknown_subcommand, wrong_subcommand_arity};
use crate::api::service::{Attempt, CallError, NamedScript, ScriptCall, outcomes};
use crate::node::proposer;
use crate::server::access::User;

/// How a call identifies its script.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Naming {
    Text,
    Digest,
}

/// Counts the consecutive dry runs in which a connection's scripts wrote, by the first bits of their digests.
///
/// A dry run saves a log entry if the script writes nothing, but is wasted on one that always does, such as a release.
#[derive(Debug, Default)]
pub(super) struct Streaks([u8; 16]);

impl Streaks {
    /// After a streak of this length, only every `SAMPLED`th call gets a dry run.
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

/// `EVAL script numkeys [key ..] [argument ..]`, and its variants.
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
        && store.read_local(|machine| machine.holds_script(digest))
        && connection
            .script_streaks
            .guess(digest, || store.would_change(&attempt))
    {
        return Plan::Script(Box::new(attempt));
    }
    let store = store.clone();
    Plan::read(async move { Ok(store.attempt(attempt).await?.into()) })
}

/// The `numkeys` of a script call, or 0 if it is invalid.
pub(super) fn declared_keys(request: &Request) -> usize {
    let count = request.arg(2).and_then(|count| read_integer(count).ok());
    count.and_then(|count| usize::try_from(count).ok()).unwrap_or(0)
}

fn read_call(connection: &Connection, request: &Request) -> Result<ScriptCall, Reply> {
    let count = read_integer(request.arg(2).unwrap_or_default())?;
    let count = usize::try_from(count).map_err(|_| err("Number of keys can't be negative"))?;
    let mut keys: Vec<SharedBytes> = request.args().skip(3).map(SharedBytes::from).collect();
    if count > keys.len() {
        return Err(err("Number of keys can't be greater than number of args"));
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
    let (subcommand, arguments) = subcommand(request);
    let is_mode = |word: &&[u8]| is(word, "SYNC") || is(word, "ASYNC");
    match (subcommand.as_str(), arguments.as_slice()) {
        ("load", [text]) => {
            let text = SharedBytes::from(*text);
            Plan::read(async move { Ok(Reply::bulk(store.load_script(&text).await?.to_string())) })
        }
        ("exists", [_, ..]) => {
            let digests: Vec<_> = arguments.into_iter().map(ScriptDigest::parse).collect();
            Plan::read(async move {
                let found = store.scripts_exist(&digests).await?.into_iter();
                Ok(Reply::Array(found.map(i64::from).map(Reply::Integer).collect()))
            })
        }
        ("load" | "exists", _) => Plan::Now(wrong_subcommand_arity(request)),
        ("flush", [] | [_]) if arguments.iter().all(is_mode) => {
            let request = proposer::Request::new(&Command::FlushScripts.into());
            Plan::write(request, |_, outcome| {
                outcomes::flushed(outcome?).map(|()| Reply::OK)
            })
        }
        ("flush", _) => Plan::Now(err("SCRIPT FLUSH only support SYNC|ASYNC option")),
        _ => Plan::Now(unknown_subcommand(request)),
    }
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
