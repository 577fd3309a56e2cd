//! The table of all commands, and `COMMAND`, which reports it. Rows for commands on keys come from the core's table.

use lease_core::machine::MachineVersion;
use lease_core::machine::ScriptAccess::{ReadOnly, ReadWrite};
use lease_core::redis::{self, Arity, Keys};
use lease_core::wire::{LeaseVerb, Reply, Request};

use super::scripts::Naming::{Digest, Text};
use super::verb::{LocalCommand as L, Verb, subcommand};
use crate::server::access::Group;

/// Allowed before authentication.
pub(super) const NO_AUTH: u8 = 1;
/// Allowed on a subscribed RESP2 connection, where replies and messages look alike.
pub(super) const SUBSCRIBED: u8 = 2;
/// In a transaction, runs at `EXEC`. A command with neither this flag nor the next is refused there.
pub(super) const QUEUED: u8 = 4;
/// In a transaction, runs at once.
pub(super) const UNQUEUED: u8 = 8;

/// One row of the command table.
#[derive(Debug, Clone, Copy)]
pub(super) struct Spec {
    pub(super) name: &'static str,
    pub(super) verb: Verb,
    pub(super) arity: Arity,
    /// `None` allows every authenticated user.
    pub(super) group: Option<Group>,
    flags: u8,
}

const fn row(name: &'static str, verb: Verb, arity: Arity, group: Option<Group>, flags: u8) -> Spec {
    Spec {
        name,
        verb,
        arity,
        group,
        flags,
    }
}

#[rustfmt::skip]
const TABLE: [Spec; 42] = [
    row("auth", Verb::Local(L::Auth), Arity::at_least(1), None, NO_AUTH),
    row("client", Verb::Local(L::Client), Arity::at_least(1), None, QUEUED),
    row("cluster", Verb::Local(L::Cluster), Arity::at_least(1), None, QUEUED),
    row("command", Verb::Local(L::Command), Arity::at_least(0), None, QUEUED),
    row("config", Verb::Local(L::Config), Arity::at_least(1), None, QUEUED),
    row("dbsize", Verb::Dbsize, Arity::exactly(0), Some(Group::Read), 0),
    row("discard", Verb::Discard, Arity::exactly(0), None, UNQUEUED),
    row("echo", Verb::Local(L::Echo), Arity::exactly(1), None, QUEUED),
    row("eval", Verb::Eval(Text, ReadWrite), Arity::at_least(2), Some(Group::Hold), 0),
    row("eval_ro", Verb::Eval(Text, ReadOnly), Arity::at_least(2), Some(Group::Read), 0),
    row("evalsha", Verb::Eval(Digest, ReadWrite), Arity::at_least(2), Some(Group::Hold), 0),
    row("evalsha_ro", Verb::Eval(Digest, ReadOnly), Arity::at_least(2), Some(Group::Read), 0),
    row("exec", Verb::Exec, Arity::exactly(0), None, UNQUEUED),
    row("flushall", Verb::Flushall, Arity::at_least(0), Some(Group::Admin), 0),
    row("flushdb", Verb::Flushdb, Arity::at_least(0), Some(Group::Admin), 0),
    row("function", Verb::Local(L::Function), Arity::at_least(1), None, QUEUED),
    row("hello", Verb::Local(L::Hello), Arity::at_least(0), None, NO_AUTH),
    row("info", Verb::Local(L::Info), Arity::at_least(0), None, QUEUED),
    row("keys", Verb::Keys, Arity::exactly(1), Some(Group::Read), 0),
    row("latency", Verb::Local(L::Latency), Arity::at_least(1), None, QUEUED),
    row("lease.holders", Verb::Holders, Arity::at_least(0), Some(Group::Read), 0),
    row("lease.lock", Verb::Lock, Arity::at_least(0), Some(Group::Hold), 0),
    row("lease.reserved", Verb::Reserved, Arity::exactly(1), Some(Group::Read), 0),
    row("multi", Verb::Multi, Arity::exactly(0), None, UNQUEUED),
    row("ping", Verb::Local(L::Ping), Arity { min: 0, max: 1 }, None, QUEUED | SUBSCRIBED),
    row("psubscribe", Verb::Psubscribe, Arity::at_least(1), Some(Group::Read), SUBSCRIBED),
    row("pubsub", Verb::Local(L::Pubsub), Arity::at_least(1), Some(Group::Read), 0),
    row("punsubscribe", Verb::Punsubscribe, Arity::at_least(0), None, SUBSCRIBED),
    row("quit", Verb::Quit, Arity::at_least(0), None, NO_AUTH | UNQUEUED | SUBSCRIBED),
    row("reset", Verb::Reset, Arity::exactly(0), None, NO_AUTH | UNQUEUED | SUBSCRIBED),
    row("role", Verb::Local(L::Role), Arity::exactly(0), None, QUEUED),
    row("scan", Verb::Scan, Arity::at_least(1), Some(Group::Read), 0),
    row("script", Verb::Script, Arity::at_least(1), Some(Group::Hold), 0),
    row("select", Verb::Local(L::Select), Arity::exactly(1), None, QUEUED),
    row("sentinel", Verb::Local(L::Sentinel), Arity::at_least(1), None, QUEUED),
    row("slowlog", Verb::Local(L::Slowlog), Arity::at_least(1), None, QUEUED),
    row("subscribe", Verb::Subscribe, Arity::at_least(1), Some(Group::Read), SUBSCRIBED),
    row("time", Verb::Local(L::Time), Arity::exactly(0), None, QUEUED),
    row("unsubscribe", Verb::Unsubscribe, Arity::at_least(0), None, SUBSCRIBED),
    row("unwatch", Verb::Local(L::Unwatch), Arity::exactly(0), None, QUEUED),
    row("wait", Verb::Local(L::Wait), Arity::exactly(2), None, QUEUED),
    row("watch", Verb::Watch, Arity::at_least(1), Some(Group::Read), UNQUEUED),
];

fn key_row(verb: &'static redis::Spec) -> Spec {
    let group = if verb.writes() { Group::Hold } else { Group::Read };
    // The row of the active version checks the arguments again.
    let arity = verb.as_of(MachineVersion::LATEST).arity();
    row(verb.name(), Verb::Key(verb), arity, Some(group), QUEUED)
}

/// These commands count their own arguments. `LEASE.TOKEN` is a command on keys, since it takes any key and value.
fn lease_row(verb: LeaseVerb) -> Option<Spec> {
    use LeaseVerb::{Acquire, Cancel, Force, Get, History, Leader, List, Release, Renew, RenewMany, Token};
    let group = match verb {
        Acquire | Renew | RenewMany | Release | Cancel => Some(Group::Hold),
        Get | List | History => Some(Group::Read),
        Force => Some(Group::Force),
        Leader => None,
        Token => return None,
    };
    Some(row(verb.name(), Verb::Lease(verb), Arity::at_least(0), group, 0))
}

impl Spec {
    /// Looks up a command by case-insensitive name.
    pub(super) fn named(name: &[u8]) -> Option<Self> {
        let is_it = |spec: &&Self| name.eq_ignore_ascii_case(spec.name.as_bytes());
        LeaseVerb::parse(name)
            .and_then(lease_row)
            .or_else(|| redis::Spec::named(name).map(key_row))
            .or_else(|| TABLE.iter().find(is_it).copied())
    }

    fn all() -> impl Iterator<Item = Self> {
        let leases = LeaseVerb::ALL.into_iter().filter_map(lease_row);
        let keys = redis::Spec::all().filter(|spec| redis::Spec::named(spec.name().as_bytes()) == Some(spec));
        TABLE.into_iter().chain(keys.map(key_row)).chain(leases)
    }

    pub(super) const fn has(self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "other commands have no keys at fixed positions"
    )]
    fn keys(self) -> Keys {
        match self.verb {
            Verb::Key(verb) => verb.keys(),
            Verb::Watch => Keys::All,
            Verb::Lease(LeaseVerb::RenewMany) => Keys::Pairs,
            Verb::Lease(LeaseVerb::List | LeaseVerb::Leader) => Keys::None,
            Verb::Lease(_) | Verb::Reserved => Keys::First,
            _ => Keys::None,
        }
    }

    /// The ten fields of Redis 7. The last four (ACL categories, tips, key specifications, subcommands) are empty.
    fn describe(self) -> Reply {
        // Redis counts the name, and negates a minimum.
        let least = i64::try_from(self.arity.min).unwrap_or(0).saturating_add(1);
        let arity = if self.arity.min == self.arity.max {
            least
        } else {
            -least
        };
        let [first, last, step] = self.keys().positions();
        let flags = [
            ("readonly", first > 0 && self.group == Some(Group::Read)),
            (
                "write",
                self.verb == Verb::Lock || (first > 0 && self.group != Some(Group::Read)),
            ),
            ("no_auth", self.has(NO_AUTH)),
            ("no_multi", !self.has(QUEUED | UNQUEUED)),
            (
                "movablekeys",
                matches!(self.verb, Verb::Eval(..) | Verb::Lock) || self.keys() == Keys::Counted,
            ),
        ];
        let flags = flags.into_iter().filter(|(_, is_set)| *is_set);
        let flags = flags.map(|(flag, _)| Reply::Simple(lease_core::wire::Line::from_static(flag)));
        let mut fields = vec![
            Reply::bulk(self.name.to_ascii_lowercase()),
            Reply::Integer(arity),
            Reply::Array(flags.collect()),
        ];
        fields.extend([first, last, step].map(Reply::Integer));
        fields.resize(10, Reply::Array(Vec::new()));
        Reply::Array(fields)
    }
}

/// `COMMAND [COUNT | DOCS | LIST | INFO [name ..]]`
pub(super) fn command(request: &Request) -> Reply {
    let (subcommand, names) = subcommand(request);
    let describe = |name| Spec::named(name).map_or(Reply::Nil, Spec::describe);
    let name = |spec: Spec| Reply::bulk(spec.name.to_ascii_lowercase());
    match (subcommand.as_str(), request.len()) {
        (_, 1) | ("info", 2) => Reply::Array(Spec::all().map(Spec::describe).collect()),
        ("info", _) => Reply::Array(names.into_iter().map(describe).collect()),
        ("count", _) => Reply::count(Spec::all().count() as u64),
        ("list", 2) => Reply::Array(Spec::all().map(name).collect()),
        ("docs", _) => Reply::Map(Vec::new()),
        _ => Reply::Array(Vec::new()),
    }
}
