//! Checks the keys and channels of a command against a user's permissions.

use super::{Asked, RedisCommand};
use crate::format::{KeyCommand, Reach, Step};
use crate::types::LeaseKey;

/// A name or channel to which access is denied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Beyond<'a> {
    /// A name.
    Name(&'a [u8]),
    /// A channel.
    Channel(&'a [u8]),
}

impl Reach {
    /// Returns the first name or channel in a command to which access is denied.
    #[must_use]
    pub fn denies<'a>(&self, command: &'a RedisCommand) -> Option<Beyond<'a>> {
        self.denies_step(&command.step)
    }

    /// Like [`Reach::denies`], for the result of [`ask`](super::ask).
    #[must_use]
    pub fn beyond<'a>(&self, asked: &'a Asked) -> Option<Beyond<'a>> {
        match asked {
            Asked::Look(look) => self.denies_keys(look.keys.iter()),
            Asked::Change(change) => self.denies_command(&change.command),
        }
    }

    pub(super) fn denies_step<'a>(&self, step: &'a Step) -> Option<Beyond<'a>> {
        match step {
            Step::Key(command) => self.denies_command(command),
            Step::Call(call) => call.names().find(|name| !self.has_name(name)).map(Beyond::Name),
        }
    }

    fn denies_command<'a>(&self, command: &'a KeyCommand) -> Option<Beyond<'a>> {
        let KeyCommand::Publish { channel, .. } = command else {
            return self.denies_keys(command.each_key());
        };
        (!self.has_channel(channel.as_slice())).then_some(Beyond::Channel(channel.as_slice()))
    }

    fn denies_keys<'a>(&self, keys: impl Iterator<Item = &'a LeaseKey>) -> Option<Beyond<'a>> {
        let mut names = keys.map(|key| key.name.as_bytes());
        names.find(|name| !self.has_name(name)).map(Beyond::Name)
    }
}
