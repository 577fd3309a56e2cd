//! What each command dispatches to, and the errors for requests that name none.

use lease_core::machine::ScriptAccess;
use lease_core::redis::{self, shown};
use lease_core::wire::{ErrorReply, ErrorWord, LeaseVerb, Reply, Request};

use super::scripts::Naming;
use super::table::{QUEUED, Spec};

/// Bytes of a name or an argument that an error text repeats, as Redis does.
const SHOWN_BYTES_MAX: usize = 128;

/// One command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verb {
    Lease(LeaseVerb),
    Key(&'static redis::Spec),
    Ask(Question),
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

/// What the connection answers by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Question {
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

/// What may be part of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Key(&'static redis::Spec),
    Ask(Question),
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
    pub(super) const fn part(self) -> Option<Part> {
        match self.verb {
            Verb::Key(verb) => Some(Part::Key(verb)),
            Verb::Ask(question) if self.has(QUEUED) => Some(Part::Ask(question)),
            _ => None,
        }
    }
}

/// The error for a command that takes another number of arguments.
pub(super) fn wrong_arity(name: &str) -> Reply {
    Reply::Error(redis::wrong_arity(name))
}

/// The error for a word that stands behind a command and means nothing to it.
pub(super) fn unknown_subcommand(command: &str, subcommand: &[u8]) -> Reply {
    let command = command.to_ascii_uppercase();
    let subcommand = shown(subcommand, SHOWN_BYTES_MAX);
    Reply::Error(ErrorReply::quoting(
        ErrorWord::Err,
        &[
            b"unknown subcommand '",
            subcommand,
            b"'. Try ",
            command.as_bytes(),
            b" HELP.",
        ],
    ))
}

/// Several clients match the text. As in Redis the arguments are cut together: each shows as many bytes as those before it,
/// with what stands between them, have left of [`SHOWN_BYTES_MAX`].
fn unknown_command(request: &Request) -> Reply {
    let mut arguments = Vec::new();
    for argument in request.args().skip(1) {
        let Some(left) = SHOWN_BYTES_MAX
            .checked_sub(arguments.len())
            .filter(|left| *left > 0)
        else {
            break;
        };
        arguments.extend_from_slice(&[b"'".as_slice(), shown(argument, left), b"' "].concat());
    }
    let name = shown(request.command(), SHOWN_BYTES_MAX);
    Reply::Error(ErrorReply::quoting(
        ErrorWord::Err,
        &[
            b"unknown command '",
            name,
            if request.len() > 1 {
                b"', with args beginning with: "
            } else {
                b"'"
            },
            &arguments,
        ],
    ))
}
