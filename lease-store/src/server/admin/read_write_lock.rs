//! Redisson's read-write lock is a hash with a field for each holder, and the field `mode`, which is no holder.

use lease_core::OwnerId;
use lease_core::machine::{LeaseKey, LeaseMachine};

use super::text::abridged;

const MODE: &[u8] = b"mode";
/// The number of holders that a summary names, as for any collection.
const NAMED_MAX: usize = 4;

/// Summarizes the holders of a hash that has the field `mode` and others. Returns `None` for any other key.
pub(super) fn holders(machine: &LeaseMachine, key: &LeaseKey) -> Option<String> {
    if machine.type_name(key) != Some("hash") || !machine.is_held_by(key, MODE) {
        return None;
    }
    let fields = machine.contents(key, NAMED_MAX + 1)?;
    let names = fields.members.iter().map(|(name, _)| name);
    let names = names.filter(|name| name.as_bytes() != MODE).take(NAMED_MAX);
    let named = Vec::from_iter(names.map(abridged)).join(", ");
    match fields.count.saturating_sub(NAMED_MAX + 1) {
        0 => (fields.count > 1).then_some(named),
        more => Some(format!("{named} and {more} more")),
    }
}

/// Whether an event's owner is the field `mode`. The type of a key that has ended is unknown, so it counts as a hash.
pub(super) fn is_mode(machine: &LeaseMachine, key: &LeaseKey, owner: &OwnerId) -> bool {
    owner.as_bytes() == MODE && matches!(machine.type_name(key), None | Some("hash"))
}
