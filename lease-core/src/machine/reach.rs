use serde::{Deserialize, Serialize};

use super::KeyCommand;
use crate::redis::{Asked, matches};
use crate::types::SharedBytes;

/// The names and channels that a user may access, as [`matches()`] patterns. Anything unmatched is denied.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reach {
    /// Allowed name patterns.
    pub names: Vec<SharedBytes>,
    /// Allowed channel patterns.
    pub channels: Vec<SharedBytes>,
}

/// A name or channel to which access is denied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Beyond<'a> {
    /// A name.
    Name(&'a [u8]),
    /// A channel.
    Channel(&'a [u8]),
}

impl Reach {
    /// Returns whether a name may be accessed.
    #[must_use]
    pub fn has_name(&self, name: &[u8]) -> bool {
        fits(&self.names, name)
    }

    /// Returns whether subscribing and publishing to a channel are allowed.
    #[must_use]
    pub fn has_channel(&self, channel: &[u8]) -> bool {
        fits(&self.channels, channel)
    }

    /// Returns whether every name matching `pattern` may be accessed, since a listing reveals all names with that
    /// prefix.
    #[must_use]
    pub fn has_names_like(&self, pattern: &[u8]) -> bool {
        covers(&self.names, pattern)
    }

    /// Returns whether every channel matching `pattern` may be subscribed to.
    #[must_use]
    pub fn has_channels_like(&self, pattern: &[u8]) -> bool {
        covers(&self.channels, pattern)
    }

    /// Returns the first name or channel in a key command to which access is denied.
    #[must_use]
    pub fn beyond<'a>(&self, asked: &'a Asked) -> Option<Beyond<'a>> {
        let keys: Vec<_> = match asked {
            Asked::Look(look) => look.keys.iter().collect(),
            Asked::Change(change) => {
                if let KeyCommand::Publish { channel, .. } = &change.command {
                    let channel = channel.as_slice();
                    return (!self.has_channel(channel)).then_some(Beyond::Channel(channel));
                }
                change.command.named()
            }
        };
        let mut names = keys.into_iter().map(|key| key.name.as_bytes());
        names.find(|name| !self.has_name(name)).map(Beyond::Name)
    }
}

fn fits(patterns: &[SharedBytes], text: &[u8]) -> bool {
    patterns.iter().any(|pattern| matches(pattern.as_slice(), text))
}

/// Whether one of the patterns fits all that `wanted` does, as far as this can be told at once: it is the same one, or is a
/// plain beginning with `*` behind it, and `wanted` begins so too.
fn covers(patterns: &[SharedBytes], wanted: &[u8]) -> bool {
    let is_special = |byte: &u8| b"*?[\\".contains(byte);
    let fixed = wanted.split(is_special).next().unwrap_or_default();
    patterns.iter().any(|pattern| {
        let pattern = pattern.as_slice();
        let beginning = pattern.strip_suffix(b"*");
        let beginning = beginning.filter(|beginning| !beginning.iter().any(is_special));
        pattern == wanted || beginning.is_some_and(|beginning| fixed.starts_with(beginning))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reach(names: &[&str]) -> Reach {
        Reach {
            names: names.iter().map(|name| SharedBytes::from(*name)).collect(),
            channels: Vec::new(),
        }
    }

    #[test]
    fn what_fits_no_pattern_is_out_of_reach() {
        let reach = reach(&["lock:reward:*", "exact"]);
        for within in ["lock:reward:", "lock:reward:42", "exact"] {
            assert!(reach.has_name(within.as_bytes()), "{within}");
        }
        for beyond in ["", "lock:reward", "lock:order:1", "exactly"] {
            assert!(!reach.has_name(beyond.as_bytes()), "{beyond}");
        }
        assert!(!reach.has_channel(b"exact"), "channels are patterns of their own");
    }

    #[test]
    fn whoever_lists_names_may_see_all_that_the_pattern_fits() {
        let reach = reach(&["lock:reward:*", "job-?"]);
        for within in ["lock:reward:*", "lock:reward:4*", "lock:reward:[ab]?", "job-?"] {
            assert!(reach.has_names_like(within.as_bytes()), "{within}");
        }
        for beyond in [
            "*",
            "",
            "lock:*",
            "lock:reward*",
            "lock:[r]eward:*",
            "job-*",
            "job-1*",
        ] {
            assert!(!reach.has_names_like(beyond.as_bytes()), "{beyond}");
        }
        assert!(self::reach(&["*"]).has_names_like(b"*"));
    }
}
