//! The commands that a script may call.

use crate::wire::redis::{Arity, KeyVerb};

/// A command that scripts can call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    /// A Redis key command.
    Key(KeyVerb),
    /// `SELECT database`: for the rest of the script.
    Select,
}

/// The tag of `SELECT` in stored scripts.
const SELECT_TAG: u8 = 26;

impl Verb {
    /// All commands.
    pub fn all() -> impl Iterator<Item = Self> {
        (1..=u8::MAX).map_while(Self::numbered)
    }

    /// Looks up a command by case-insensitive name.
    #[must_use]
    pub fn named(name: &[u8]) -> Option<Self> {
        match KeyVerb::parse(name) {
            Some(verb) => verb.spec().tag.map(|_| Self::Key(verb)),
            None => name.eq_ignore_ascii_case(b"select").then_some(Self::Select),
        }
    }

    /// Returns the lowercase name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Key(verb) => verb.name(),
            Self::Select => "select",
        }
    }

    pub(super) fn number(self) -> u8 {
        match self {
            // A program holds only commands that have a tag, and none has this one.
            Self::Key(verb) => verb.spec().tag.unwrap_or(0),
            Self::Select => SELECT_TAG,
        }
    }

    pub(super) fn numbered(number: u8) -> Option<Self> {
        let key = KeyVerb::all().find(|verb| verb.spec().tag == Some(number));
        key.map(Self::Key)
            .or((number == SELECT_TAG).then_some(Self::Select))
    }

    /// Returns whether the command accepts this many arguments, excluding its name.
    #[must_use]
    pub fn takes(self, arguments: usize) -> bool {
        match self {
            Self::Key(verb) => verb.arity().takes(arguments),
            Self::Select => Arity::exactly(1).takes(arguments),
        }
    }

    /// Returns whether the command writes, which read-only scripts may not do.
    #[must_use]
    pub const fn writes(self) -> bool {
        match self {
            Self::Key(verb) => !verb.only_reads(),
            Self::Select => false,
        }
    }
}
