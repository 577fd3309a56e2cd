//! The table of commands on keys. Dispatch, scripts, transactions, access checks and `COMMAND` all read it.

use self::Parser::{Read, ReadWith, Write};
use super::ask::{
    Call, Change, Look, LookReply, add_members, delete, delete_if_equal, publish, read_range, read_token,
    take,
};
use super::condition::delete_if;
use super::expire::{expire, persist};
use super::set::{set, set_expiring, set_if_absent, set_many};
use super::verb::{Arity, KeyVerb as V};
use crate::wire::ErrorReply;

/// Which arguments of a command are keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Keys {
    /// No argument.
    None,
    /// The first argument.
    First,
    /// Every argument.
    All,
    /// Every other argument, from the first.
    Pairs,
}

impl Keys {
    /// Returns the first position, last position and step, as `COMMAND` reports them.
    #[must_use]
    pub const fn positions(self) -> [i64; 3] {
        match self {
            Self::None => [0, 0, 0],
            Self::First => [1, 1, 1],
            Self::All => [1, -1, 1],
            Self::Pairs => [1, -1, 2],
        }
    }
}

/// How a command's arguments are parsed, which also says whether it writes.
pub(super) enum Parser {
    Write(fn(Call<'_>) -> Result<Change, ErrorReply>),
    /// Reads the keys that its arguments name.
    Read(LookReply),
    ReadWith(fn(Call<'_>) -> Result<Look, ErrorReply>),
}

/// One command.
pub(super) struct Spec {
    pub(super) verb: V,
    pub(super) name: &'static str,
    pub(super) arity: Arity,
    pub(super) keys: Keys,
    pub(super) parser: Parser,
    /// Its tag in stored scripts, which never changes. Commands that need a wall clock have none, as replicas share none.
    pub(super) script_tag: Option<u8>,
}

impl Spec {
    const fn new(verb: V, name: &'static str, arity: Arity, keys: Keys, parser: Parser) -> Self {
        Self {
            verb,
            name,
            arity,
            keys,
            parser,
            script_tag: None,
        }
    }

    const fn in_scripts(mut self, tag: u8) -> Self {
        self.script_tag = Some(tag);
        self
    }
}

/// In the order of the variants of [`V`]. Script tag 26 is `SELECT`.
#[rustfmt::skip]
pub(super) static TABLE: [Spec; V::COUNT] = [
    Spec::new(V::Del, "del", Arity::at_least(1), Keys::All, Write(delete)).in_scripts(3),
    Spec::new(V::Delex, "delex", Arity::at_least(1), Keys::First, Write(delete_if)).in_scripts(20),
    Spec::new(V::Delifeq, "delifeq", Arity::exactly(2), Keys::First, Write(delete_if_equal)).in_scripts(21),
    Spec::new(V::Digest, "digest", Arity::exactly(1), Keys::First, Read(LookReply::Digest)).in_scripts(22),
    Spec::new(V::Exists, "exists", Arity::at_least(1), Keys::All, Read(LookReply::Found)).in_scripts(5),
    Spec::new(V::Expire, "expire", Arity::at_least(2), Keys::First, Write(expire)).in_scripts(8),
    Spec::new(V::Expireat, "expireat", Arity::at_least(2), Keys::First, Write(expire)),
    Spec::new(V::Expiretime, "expiretime", Arity::exactly(1), Keys::First, Read(LookReply::ExpiresAtSeconds)),
    Spec::new(V::Get, "get", Arity::exactly(1), Keys::First, Read(LookReply::Value)).in_scripts(1),
    Spec::new(V::Getdel, "getdel", Arity::exactly(1), Keys::First, Write(take)).in_scripts(19),
    Spec::new(V::Getrange, "getrange", Arity::exactly(3), Keys::First, ReadWith(read_range)).in_scripts(14),
    Spec::new(V::Mget, "mget", Arity::at_least(1), Keys::All, Read(LookReply::Values)).in_scripts(11),
    Spec::new(V::Mset, "mset", Arity::at_least(2), Keys::Pairs, Write(set_many)).in_scripts(12),
    Spec::new(V::Msetnx, "msetnx", Arity::at_least(2), Keys::Pairs, Write(set_many)).in_scripts(13),
    Spec::new(V::Persist, "persist", Arity::exactly(1), Keys::First, Write(persist)).in_scripts(10),
    Spec::new(V::Pexpire, "pexpire", Arity::at_least(2), Keys::First, Write(expire)).in_scripts(9),
    Spec::new(V::Pexpireat, "pexpireat", Arity::at_least(2), Keys::First, Write(expire)),
    Spec::new(V::Pexpiretime, "pexpiretime", Arity::exactly(1), Keys::First, Read(LookReply::ExpiresAtMillis)),
    Spec::new(V::Psetex, "psetex", Arity::exactly(3), Keys::First, Write(set_expiring)).in_scripts(18),
    Spec::new(V::Pttl, "pttl", Arity::exactly(1), Keys::First, Read(LookReply::TtlMillis)).in_scripts(7),
    Spec::new(V::Publish, "publish", Arity::exactly(2), Keys::None, Write(publish)).in_scripts(25),
    Spec::new(V::Sadd, "sadd", Arity::at_least(2), Keys::First, Write(add_members)).in_scripts(27),
    Spec::new(V::Set, "set", Arity::at_least(2), Keys::First, Write(set)).in_scripts(2),
    Spec::new(V::Setex, "setex", Arity::exactly(3), Keys::First, Write(set_expiring)).in_scripts(17),
    Spec::new(V::Setnx, "setnx", Arity::exactly(2), Keys::First, Write(set_if_absent)).in_scripts(16),
    Spec::new(V::Strlen, "strlen", Arity::exactly(1), Keys::First, Read(LookReply::Length)).in_scripts(15),
    Spec::new(V::Ttl, "ttl", Arity::exactly(1), Keys::First, Read(LookReply::TtlSeconds)).in_scripts(6),
    Spec::new(V::Type, "type", Arity::exactly(1), Keys::First, Read(LookReply::Type)).in_scripts(23),
    Spec::new(V::Unlink, "unlink", Arity::at_least(1), Keys::All, Write(delete)).in_scripts(4),
    Spec::new(V::LeaseToken, "lease.token", Arity::exactly(2), Keys::First, ReadWith(read_token)).in_scripts(24),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_finds_its_own_row() {
        for spec in &TABLE {
            assert_eq!(spec.verb.name(), spec.name);
        }
    }
}
