//! The channels that Sentinel clients trust. Several clients connect to any address that a message on them names, so
//! messages from clients are never delivered there. Every user may therefore subscribe to them.

use lease_core::redis::KeyVerb;
use lease_core::wire::{ErrorWord, Reply, Request};

use crate::server::resp::verb::Verb;

pub(super) const SWITCH_MASTER: &str = "+switch-master";
pub(super) const DOWN: &str = "+sdown";
pub(super) const UP: &str = "-sdown";

/// The server sends only the first three. Clients subscribe to the others in the same command.
const RESERVED: [&str; 11] = [
    SWITCH_MASTER,
    DOWN,
    UP,
    "+odown",
    "-odown",
    "+reboot",
    "+replica-reconf-done",
    "+sentinel",
    "+slave",
    "+slave-reconf-done",
    // node-redis omits the sign.
    "switch-master",
];

pub(in crate::server::resp) fn is_reserved(channel: &[u8]) -> bool {
    RESERVED.iter().any(|name| name.as_bytes() == channel)
}

/// Recognizes the reserved names themselves, and the two patterns that node-redis uses.
pub(in crate::server::resp) fn matches_only_reserved(pattern: &[u8]) -> bool {
    is_reserved(pattern) || pattern == b"[-+]sdown" || pattern == b"[-+]odown"
}

/// Returns the error for a `PUBLISH` on a reserved channel. What scripts publish there is dropped on delivery.
pub(in crate::server::resp) fn refuse_publish(verb: Verb, request: &Request) -> Option<Reply> {
    let is_publish = matches!(verb, Verb::Key(spec) if spec.verb() == Some(KeyVerb::Publish));
    let channel = request.arg(1).filter(|_| is_publish)?;
    is_reserved(channel).then(|| {
        let channel = channel.escape_ascii();
        let text = format!("the '{channel}' channel is reserved for Sentinel events; use another channel");
        Reply::error(ErrorWord::NoPerm, text)
    })
}
