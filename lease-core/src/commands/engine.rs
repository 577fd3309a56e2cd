//! The engine, which runs commands against any [`Keyspace`].

use crate::format::{Found, Outcome, SetCondition};
use crate::limits::OWNER_BYTES_MAX;
use crate::state::keyspace::{Keyspace, Value};
use crate::types::{LeaseKey, SharedBytes};

/// Script arguments searched for a key's value. Lock libraries pass their token first, or after a database number.
const PROOFS_MAX: usize = 8;

/// The rules that deliberately differ inside scripts.
///
/// A lock script compares the value with `GET` and then writes unconditionally, so the write alone cannot show that its
/// caller holds the key.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Policy<'a> {
    Direct,
    Script { arguments: &'a [SharedBytes] },
}

impl Policy<'_> {
    /// Whether storing the current value again keeps its token. Lock libraries extend their locks this way.
    pub(super) const fn renews(self, condition: &SetCondition) -> bool {
        match self {
            Self::Direct => condition.proves_ownership(),
            Self::Script { .. } => true,
        }
    }

    /// Whether an unconditional deletion is the holder's release: in a script that was passed the stored value, or one of
    /// its members.
    pub(super) fn releases(self, value: Value) -> bool {
        let Self::Script { arguments } = self else {
            return false;
        };
        let mut proofs = arguments.iter().take(PROOFS_MAX);
        if let Value::Collection(collection) = &value {
            return proofs.any(|proof| collection.members.has_holder(proof));
        }
        let value = value.owner();
        // Longer values are no lock tokens, and a script may delete many keys.
        value.as_bytes().len() <= OWNER_BYTES_MAX && proofs.any(|proof| proof.as_slice() == value.as_bytes())
    }
}

/// Executes commands.
#[derive(Debug)]
pub(crate) struct Engine<'a, K> {
    pub(crate) keys: K,
    pub(super) policy: Policy<'a>,
    /// Bytes of stored values that were hashed or copied, for a script's step budget.
    pub(crate) walked_bytes: usize,
}

impl<'a, K: Keyspace> Engine<'a, K> {
    pub(crate) const fn new(keys: K, policy: Policy<'a>) -> Self {
        Self {
            keys,
            policy,
            walked_bytes: 0,
        }
    }

    pub(crate) fn read(&mut self, keys: &[LeaseKey]) -> Result<Outcome, K::Stop> {
        let now = self.keys.now();
        let mut found = Vec::with_capacity(keys.len());
        for key in keys {
            found.push(
                self.keys
                    .get(key)?
                    .map_or(Found::Nothing, |current| current.found(now)),
            );
        }
        Ok(Outcome::Looked(found))
    }
}
