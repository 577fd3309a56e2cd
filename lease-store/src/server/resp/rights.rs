//! Checks a command against the permissions of the connection's user, before it is queued, proposed or answered. The
//! state machine checks the commands that a script runs.

use lease_core::machine::{Beyond, Reach};
use lease_core::wire::{ErrorWord, LeaseCommand, LeaseVerb, LockCommand, Reply, Request};

use super::connection::Connection;
use super::scripts::declared_keys;
use super::sentinel::{Mode, is_reserved, matches_only_reserved, refuse_publish};
use super::table::Spec;
use super::verb::{LocalCommand, Verb, is};
use crate::server::access::Group;

/// The maximum number of bytes of a name that an error message quotes.
const SHOWN_BYTES_MAX: usize = 128;

/// The last reply to a waiting or subscribed connection whose user's permissions have changed.
pub(super) fn dismissed() -> Reply {
    let text = "this user's permissions have changed: connect again";
    Reply::error(ErrorWord::NoAuth, text)
}

impl Connection {
    /// Returns an error reply if the command is not allowed here or exceeds a rate limit. A refusal aborts the open
    /// transaction.
    pub(super) fn refused(&mut self, spec: Spec, request: &Request) -> Option<Reply> {
        let denied = self
            .refuse_in_sentinel_mode(spec.verb)
            .or_else(|| refuse_publish(spec.verb, request))
            .or_else(|| self.denied(spec, request));
        let refused = denied.or_else(|| self.refused_by_rate(spec.verb, request))?;
        if let Some(transaction) = &mut self.session.transaction {
            transaction.spoil();
        }
        Some(refused)
    }

    /// Returns an error reply if the user may not run the command. A malformed command passes, and fails when it is
    /// parsed.
    fn denied(&self, spec: Spec, request: &Request) -> Option<Reply> {
        let user = self.session.user()?;
        if user.is_unlimited() || self.hears_only_sentinel_events(spec.verb, request) {
            return None;
        }
        if group(spec, request).is_some_and(|group| !user.may(group)) {
            let command = shown(request.command()).to_ascii_lowercase();
            let text = format!(
                "User {} has no permissions to run the '{command}' command",
                user.name()
            );
            return Some(Reply::error(ErrorWord::NoPerm, text));
        }
        let (kind, name) = self.beyond(user.reach()?, spec.verb, request)?;
        let text = format!(
            "User {} has no permissions to access the '{}' {kind}",
            user.name(),
            shown(&name)
        );
        Some(Reply::error(ErrorWord::NoPerm, text))
    }

    /// Whether this is a subscription that every user may make.
    fn hears_only_sentinel_events(&self, verb: Verb, request: &Request) -> bool {
        let is_open = |is_event: fn(&[u8]) -> bool| {
            self.facts.mode == Mode::Sentinel || request.args().skip(1).all(is_event)
        };
        (verb == Verb::Subscribe && is_open(is_reserved))
            || (verb == Verb::Psubscribe && is_open(matches_only_reserved))
    }

    /// Returns the first key, pattern or channel of a command that is outside `reach`, as its kind and its name.
    fn beyond(&self, reach: &Reach, verb: Verb, request: &Request) -> Option<(&'static str, Vec<u8>)> {
        let arguments = || request.args().skip(1);
        let owned = |kind: &'static str| move |name: &[u8]| (kind, name.to_vec());
        let (key, keys_like) = (owned("key"), owned("pattern"));
        match verb {
            Verb::Key(spec) => Some(match reach.denies(&self.parse(spec, request).ok()?)? {
                Beyond::Name(name) => key(name),
                Beyond::Channel(channel) => owned("channel")(channel),
            }),
            Verb::Lease(LeaseVerb::List) | Verb::Holders => {
                let LeaseCommand::List(list) = LeaseCommand::parse(LeaseVerb::List, request).ok()? else {
                    return None;
                };
                // A prefix is not a pattern: a `*` in it is a literal character.
                let all = [list.prefix.as_slice(), b"*"].concat();
                (!reach.has_names_like(&all)).then(|| keys_like(&all))
            }
            Verb::Lease(verb) => {
                let command = LeaseCommand::parse(verb, request).ok()?;
                let mut names = command.names().into_iter().map(|name| name.as_bytes());
                names.find(|name| !reach.has_name(name)).map(key)
            }
            Verb::Lock => {
                let command = LockCommand::parse(request).ok()?;
                let mut names = command.names.iter().map(|name| name.as_bytes());
                names.find(|name| !reach.has_name(name)).map(key)
            }
            Verb::Watch | Verb::Reserved => arguments().find(|name| !reach.has_name(name)).map(key),
            Verb::Eval(..) => {
                let mut declared = request.args().skip(3).take(declared_keys(request));
                declared.find(|name| !reach.has_name(name)).map(key)
            }
            Verb::Subscribe => arguments()
                .find(|name| !reach.has_channel(name) && !is_reserved(name))
                .map(owned("channel")),
            Verb::Psubscribe => arguments()
                .find(|pattern| !reach.has_channels_like(pattern) && !matches_only_reserved(pattern))
                .map(owned("channel")),
            Verb::Local(LocalCommand::Pubsub) => {
                (!reach.has_channels_like(b"*")).then(|| owned("channel")(b"*"))
            }
            Verb::Keys => arguments()
                .find(|pattern| !reach.has_names_like(pattern))
                .map(keys_like),
            Verb::Scan => {
                let options: Vec<&[u8]> = arguments().skip(1).collect();
                let is_match = |option: &&[&[u8]]| option.first().is_some_and(|name| is(name, "MATCH"));
                let pattern = options.chunks(2).rfind(is_match).and_then(<[_]>::last);
                let pattern = pattern.copied().unwrap_or(b"*");
                (!reach.has_names_like(pattern)).then(|| keys_like(pattern))
            }
            Verb::Dbsize | Verb::Flushall | Verb::Flushdb => {
                (!reach.has_names_like(b"*")).then(|| keys_like(b"*"))
            }
            Verb::Local(_)
            | Verb::Discard
            | Verb::Exec
            | Verb::Multi
            | Verb::Punsubscribe
            | Verb::Quit
            | Verb::Reset
            | Verb::Script
            | Verb::Unsubscribe => None,
        }
    }
}

/// The group of a command, or of its subcommand where that needs more rights.
fn group(spec: Spec, request: &Request) -> Option<Group> {
    let flushes = || request.arg(1).is_some_and(|word| is(word, "FLUSH"));
    let is_admin = (spec.verb == Verb::Script && flushes())
        || (spec.verb == Verb::Local(LocalCommand::Client) && super::client_admin::handles(request));
    if is_admin { Some(Group::Admin) } else { spec.group }
}

fn shown(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes.get(..SHOWN_BYTES_MAX).unwrap_or(bytes)).into_owned()
}
