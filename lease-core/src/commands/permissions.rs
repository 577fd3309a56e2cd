//! Checks the keys and channels of a command against a user's permissions.

use super::RedisCommand;
use crate::format::{Reach, StepRef};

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
        self.denies_step(command.step.borrowed())
    }

    pub(super) fn denies_step<'a>(&self, step: StepRef<'a>) -> Option<Beyond<'a>> {
        match step.channel() {
            Some(channel) => (!self.has_channel(channel)).then_some(Beyond::Channel(channel)),
            None => step.find_name(|name| !self.has_name(name)).map(Beyond::Name),
        }
    }
}
