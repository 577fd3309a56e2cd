//! The Redis commands on keys, each written once against a [`Keyspace`]. A key is a lease, and its value the owner.

use super::key_command::{KeyCommand, ManyCondition};
use super::keyspace::{Entry, Expiry, Keyspace, PackedSet, Value};
use super::outcome::{EndReason, Found, Outcome};
use super::record::DeadlineSetBy;
use super::{LeaseKey, Set, SetCondition, SetExpiry, TtlCondition};
use crate::limits::OWNER_BYTES_MAX;
use crate::types::{OwnerId, SharedBytes, Timestamp, Ttl};

/// Script arguments searched for a key's value. Lock libraries pass their token first, or after a database number.
const PROOFS_MAX: usize = 8;

/// The rules that deliberately differ inside scripts.
///
/// A lock script compares the value with `GET` and then writes unconditionally, so the write alone cannot show that its
/// caller holds the key.
#[derive(Debug, Clone, Copy)]
pub(super) enum Policy<'a> {
    Direct,
    Script { arguments: &'a [SharedBytes] },
}

impl Policy<'_> {
    /// Whether storing the current value again keeps its token. Lock libraries extend their locks this way.
    const fn renews(self, condition: &SetCondition) -> bool {
        match self {
            Self::Direct => condition.proves_ownership(),
            Self::Script { .. } => true,
        }
    }

    /// Whether an unconditional deletion is the holder's release: in a script that was passed the stored value, or one of
    /// its members.
    fn releases(self, value: Value) -> bool {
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
pub(super) struct Engine<'a, K> {
    pub(super) keys: K,
    policy: Policy<'a>,
    /// Bytes of stored values that were hashed or copied, for a script's step budget.
    pub(super) walked_bytes: usize,
}

impl<'a, K: Keyspace> Engine<'a, K> {
    pub(super) const fn new(keys: K, policy: Policy<'a>) -> Self {
        Self {
            keys,
            policy,
            walked_bytes: 0,
        }
    }

    pub(super) fn execute(&mut self, command: &KeyCommand) -> Result<Outcome, K::Stop> {
        match command {
            KeyCommand::Set(set) => self.set(set),
            KeyCommand::SetTtl { key, ttl, condition } => self.set_ttl(key, *ttl, *condition),
            KeyCommand::Delete { keys } => self.delete(keys),
            KeyCommand::DeleteIf { key, condition } => self.delete_if(key, condition),
            KeyCommand::Take { key } => self.take(key),
            KeyCommand::SetMany { pairs, condition } => self.set_many(pairs, *condition),
            KeyCommand::ExpireNow { key, condition } => self.expire_now(key, *condition),
            KeyCommand::Look { keys } => self.read(keys).map(Outcome::Looked),
            KeyCommand::Publish { channel, message } => {
                self.keys.publish(channel.clone(), message.clone())?;
                Ok(Outcome::Done)
            }
            KeyCommand::AddMembers { key, members } => self.add_members(key, members),
        }
    }

    pub(super) fn read(&mut self, keys: &[LeaseKey]) -> Result<Vec<Found>, K::Stop> {
        let now = self.keys.now();
        let mut found = Vec::with_capacity(keys.len());
        for key in keys {
            found.push(
                self.keys
                    .get(key)?
                    .map_or(Found::Nothing, |entry| entry.found(now)),
            );
        }
        Ok(found)
    }

    /// A `SET` that stores is a renewal under the same token, or a grant with a new one.
    pub(super) fn set(&mut self, set: &Set) -> Result<Outcome, K::Stop> {
        let entry = self.keys.get(&set.key)?;
        let Some(holds) = self.check(&set.condition, entry.as_ref()) else {
            return Ok(Outcome::WrongType);
        };
        let previous = entry.as_ref().map(|entry| entry.value.owner());
        if !holds {
            return Ok(Outcome::NotStored { current: previous });
        }
        let expiry = self.expiry(set.expiry, entry.as_ref());
        let value = Value::String(set.value.clone());
        let renewed = entry.filter(|entry| entry.value == value && self.policy.renews(&set.condition));
        let token = if let Some(entry) = renewed {
            // A deadline that is kept also keeps who set it.
            if set.expiry != SetExpiry::Keep {
                self.keys.set_expiry(&set.key, expiry)?;
            }
            entry.token
        } else {
            match self.keys.grant(&set.key, value, expiry)? {
                Ok(token) => token,
                Err(refusal) => return Ok(Outcome::Refused(refusal)),
            }
        };
        if set.expiry == SetExpiry::Over {
            self.keys.end(&set.key, EndReason::Expired)?;
        }
        Ok(Outcome::Stored { token, previous })
    }

    fn set_many(
        &mut self,
        pairs: &[(LeaseKey, OwnerId)],
        condition: ManyCondition,
    ) -> Result<Outcome, K::Stop> {
        if condition == ManyCondition::IfNoneHeld {
            for (key, _) in pairs {
                if self.keys.get(key)?.is_some() {
                    return Ok(Outcome::Count(0));
                }
            }
        }
        if let Err(refusal) = self.keys.admit(pairs)? {
            return Ok(Outcome::Refused(refusal));
        }
        for (key, value) in pairs {
            self.set(&Set {
                key: key.clone(),
                value: value.clone(),
                expiry: SetExpiry::Never,
                condition: SetCondition::Always,
            })?;
        }
        Ok(Outcome::Count(pairs.len() as u64))
    }

    /// `SADD` as versions 1 and 2 log it. New members change the value, so the key gets a new token. Its deadline stays.
    fn add_members(&mut self, key: &LeaseKey, members: &[SharedBytes]) -> Result<Outcome, K::Stop> {
        let entry = self.keys.get(key)?;
        let set = match entry.as_ref().map(|entry| &entry.value) {
            Some(Value::String(_) | Value::Shared(_)) => return Ok(Outcome::WrongType),
            Some(Value::PackedSet(set)) => Some(&**set),
            Some(Value::Collection(_)) => return self.add_to_collection(key, members),
            None => None,
        };
        let (value, added) = match PackedSet::with(set, members) {
            Ok((set, added)) => (Value::PackedSet(Box::new(set)), added),
            Err(refusal) => return Ok(Outcome::Refused(refusal)),
        };
        self.walked_bytes = self.walked_bytes.saturating_add(value.bytes());
        let expiry = self.expiry(SetExpiry::Keep, entry.as_ref());
        if added > 0
            && let Err(refusal) = self.keys.grant(key, value, expiry)?
        {
            return Ok(Outcome::Refused(refusal));
        }
        Ok(Outcome::Count(added))
    }

    fn delete(&mut self, keys: &[LeaseKey]) -> Result<Outcome, K::Stop> {
        let mut deleted = 0_u64;
        for key in keys {
            if let Some(entry) = self.keys.get(key)? {
                self.remove(key, entry)?;
                deleted = deleted.saturating_add(1);
            }
        }
        Ok(Outcome::Count(deleted))
    }

    fn delete_if(&mut self, key: &LeaseKey, condition: &SetCondition) -> Result<Outcome, K::Stop> {
        let Some(entry) = self.keys.get(key)? else {
            return Ok(Outcome::Count(0));
        };
        match self.check(condition, Some(&entry)) {
            None => return Ok(Outcome::WrongType),
            Some(false) => return Ok(Outcome::Count(0)),
            Some(true) if condition.proves_ownership() => self.keys.end(key, EndReason::Released)?,
            Some(true) => self.remove(key, entry)?,
        }
        Ok(Outcome::Count(1))
    }

    fn take(&mut self, key: &LeaseKey) -> Result<Outcome, K::Stop> {
        let Some(entry) = self.keys.get(key)? else {
            return Ok(Outcome::Looked(vec![Found::Nothing]));
        };
        if !matches!(entry.value, Value::String(_)) {
            return Ok(Outcome::WrongType);
        }
        self.remove(key, entry.clone())?;
        Ok(Outcome::Looked(vec![entry.found(self.keys.now())]))
    }

    pub(super) fn set_ttl(
        &mut self,
        key: &LeaseKey,
        ttl: Option<Ttl>,
        condition: TtlCondition,
    ) -> Result<Outcome, K::Stop> {
        let Some(Entry { expiry: before, .. }) = self.keys.get(key)? else {
            return Ok(Outcome::NotFound);
        };
        let after = Expiry::after(self.keys.now(), ttl);
        if !condition.holds(before.deadline, after.deadline) {
            return Ok(Outcome::Unchanged);
        }
        let set_by = before.set_by.once_moved(before.deadline, after.deadline);
        self.keys.set_expiry(key, Expiry { set_by, ..after })?;
        Ok(Outcome::TtlSet)
    }

    fn expire_now(&mut self, key: &LeaseKey, condition: TtlCondition) -> Result<Outcome, K::Stop> {
        let Some(entry) = self.keys.get(key)? else {
            return Ok(Outcome::NotFound);
        };
        if !condition.holds(entry.expiry.deadline, self.keys.now()) {
            return Ok(Outcome::Unchanged);
        }
        self.remove(key, entry)?;
        Ok(Outcome::TtlSet)
    }

    fn remove(&mut self, key: &LeaseKey, entry: Entry) -> Result<(), K::Stop> {
        let reason = if self.policy.releases(entry.value) {
            EndReason::Released
        } else {
            EndReason::Overridden
        };
        self.keys.end(key, reason)
    }

    /// Returns whether a condition holds, or `None` if it needs a string and the key has another type.
    fn check(&mut self, condition: &SetCondition, entry: Option<&Entry>) -> Option<bool> {
        match entry.map(|entry| &entry.value) {
            None => Some(condition.holds(None)),
            Some(Value::PackedSet(_) | Value::Collection(_) | Value::Shared(_)) => {
                (!condition.needs_string()).then(|| !condition.is_if_absent())
            }
            Some(Value::String(value)) => {
                if matches!(
                    condition,
                    SetCondition::IfDigestEqual(_) | SetCondition::IfDigestNotEqual(_)
                ) {
                    self.walked_bytes = self.walked_bytes.saturating_add(value.as_bytes().len());
                }
                Some(condition.holds(Some(value)))
            }
        }
    }

    pub(super) fn expiry(&self, asked: SetExpiry, entry: Option<&Entry>) -> Expiry {
        let now = self.keys.now();
        let never = Expiry::after(now, None);
        match (asked, entry) {
            (SetExpiry::In(ttl), _) => Expiry::after(now, Some(ttl)),
            (SetExpiry::Keep, Some(entry)) => Expiry {
                set_by: DeadlineSetBy::Holder,
                ..entry.expiry
            },
            (SetExpiry::Over, _) => Expiry {
                deadline: now,
                ..never
            },
            (SetExpiry::Keep, None) | (SetExpiry::Never, _) => never,
        }
    }
}

impl DeadlineSetBy {
    /// Whose word a deadline is once `PEXPIRE` or `PERSIST` has moved it. Whoever shortens one or takes it away overrides the
    /// holder; the first one of a key that never had any is the holder's.
    fn once_moved(self, before: Timestamp, after: Timestamp) -> Self {
        let had_one = before != Timestamp::NEVER;
        if had_one && (after < before || after == Timestamp::NEVER) {
            Self::Override
        } else {
            self
        }
    }
}

impl TtlCondition {
    /// Whether a deadline is to be moved.
    fn holds(self, before: Timestamp, after: Timestamp) -> bool {
        match self {
            // `PERSIST` of a key without a deadline changes nothing.
            Self::Always => after != Timestamp::NEVER || before != Timestamp::NEVER,
            Self::IfPersistent => before == Timestamp::NEVER,
            Self::IfExpiring => before != Timestamp::NEVER,
            Self::IfLater => after > before,
            Self::IfEarlier => after < before,
            Self::IfExpiringAndEarlier => before != Timestamp::NEVER && after < before,
        }
    }
}
