//! What each command dispatches to, and the argument parsing and errors that commands share.

use std::fmt::Display;
use std::str::FromStr;

use lease_core::machine::ScriptAccess;
use lease_core::redis::{self, shown};
use lease_core::wire::{ErrorReply, ErrorWord, LeaseVerb, Reply, Request};

use super::scripts::Naming;
use super::table::{QUEUED, Spec};

/// The maximum number of bytes of a name or an argument that an error message quotes, as in Redis.
const SHOWN_BYTES_MAX: usize = 128;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verb {
    Lease(LeaseVerb),
    Key(&'static redis::Spec),
    Local(LocalCommand),
    Dbsize,
    Discard,
    Eval(Naming, ScriptAccess),
    Exec,
    Flushall,
    Flushdb,
    Holders,
    Keys,
    Lock,
    Multi,
    Psubscribe,
    Punsubscribe,
    Quit,
    Reserved,
    Reset,
    Scan,
    Script,
    Subscribe,
    Unsubscribe,
    Watch,
}

/// A command that the connection answers without the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LocalCommand {
    Auth,
    Client,
    Cluster,
    Command,
    Config,
    Echo,
    Function,
    Hello,
    Info,
    Latency,
    Ping,
    Pubsub,
    Role,
    Select,
    Sentinel,
    Slowlog,
    Time,
    Unwatch,
    Wait,
}

/// A command that a transaction can queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum QueuedCommand {
    Key(&'static redis::Spec),
    Local(LocalCommand),
}

impl Spec {
    /// The command that a request names, or the reply for an unknown command or a wrong number of arguments.
    pub(super) fn of(request: &Request) -> Result<Self, Reply> {
        match Self::named(request.command()) {
            Some(spec) if spec.arity.takes(request.len().saturating_sub(1)) => Ok(spec),
            Some(spec) => Err(wrong_arity(spec.name)),
            None => Err(unknown_command(request)),
        }
    }

    /// What a transaction queues for this command, if it can be queued.
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other command has the flag")]
    pub(super) const fn queued(self) -> Option<QueuedCommand> {
        match self.verb {
            Verb::Key(verb) => Some(QueuedCommand::Key(verb)),
            Verb::Local(local) if self.has(QUEUED) => Some(QueuedCommand::Local(local)),
            _ => None,
        }
    }
}

/// The error for a wrong number of arguments.
pub(super) fn wrong_arity(name: &str) -> Reply {
    Reply::Error(redis::wrong_arity(name))
}

/// An `ERR` reply.
pub(super) fn err(message: impl Display) -> Reply {
    Reply::error(ErrorWord::Err, message)
}

/// An `ERR` reply that quotes bytes of the request.
pub(super) fn err_quoting(parts: &[&[u8]]) -> Reply {
    Reply::Error(ErrorReply::quoting(ErrorWord::Err, parts))
}

/// Whether an argument is the keyword `name`, in either case.
pub(super) fn is(word: &[u8], name: &str) -> bool {
    word.eq_ignore_ascii_case(name.as_bytes())
}

pub(super) fn parse<T: FromStr>(word: &[u8]) -> Option<T> {
    std::str::from_utf8(word).ok()?.parse().ok()
}

pub(super) fn lowercase(word: &[u8]) -> String {
    String::from_utf8_lossy(word).to_ascii_lowercase()
}

/// A request's subcommand in lowercase, and the arguments after it.
pub(super) fn subcommand(request: &Request) -> (String, Vec<&[u8]>) {
    let name = lowercase(request.arg(1).unwrap_or_default());
    (name, request.args().skip(2).collect())
}

pub(super) fn wrong_subcommand_arity(request: &Request) -> Reply {
    let (name, _) = subcommand(request);
    wrong_arity(&format!("{}|{name}", lowercase(request.command())))
}

pub(super) fn unknown_subcommand(request: &Request) -> Reply {
    let command = request.command().to_ascii_uppercase();
    let name = shown(request.arg(1).unwrap_or_default(), SHOWN_BYTES_MAX);
    err_quoting(&[b"unknown subcommand '", name, b"'. Try ", &command, b" HELP."])
}

/// The error for an unknown command, whose text several clients match. As in Redis, the quoted arguments and their
/// separators share one limit of [`SHOWN_BYTES_MAX`] bytes.
fn unknown_command(request: &Request) -> Reply {
    let mut arguments = Vec::new();
    for argument in request.args().skip(1) {
        let left @ 1.. = SHOWN_BYTES_MAX.saturating_sub(arguments.len()) else {
            break;
        };
        arguments.extend_from_slice(&[b"'".as_slice(), shown(argument, left), b"' "].concat());
    }
    let name = shown(request.command(), SHOWN_BYTES_MAX);
    let separator: &[u8] = match request.len() {
        1 => b"'",
        _ => b"', with args beginning with: ",
    };
    err_quoting(&[b"unknown command '", name, separator, &arguments])
}
