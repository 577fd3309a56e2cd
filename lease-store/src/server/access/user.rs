use lease_core::machine::Reach;
use sha2::{Digest as _, Sha256};

/// A kind of command. Each user has some of them. It displays as its name in a users file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display(rename_all = "lowercase")]
pub(crate) enum Group {
    /// Reads leases and keys, and subscribes to channels.
    Read,
    /// Acquires, renews and releases leases and keys, runs scripts and publishes. Implies `Read`.
    Hold,
    /// Force-releases leases. Implies `Read`.
    Force,
    /// Flushes databases, and changes the cluster and takes backups over HTTP.
    Admin,
}

impl Group {
    pub(super) const ALL: [Self; 4] = [Self::Read, Self::Hold, Self::Force, Self::Admin];
}

/// The SHA-256 digest of a password.
pub(super) type Sum = [u8; 32];

pub(super) fn sum(password: &[u8]) -> Sum {
    Sha256::digest(password).into()
}

/// The credential that a user must present.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Secret {
    /// No password is required.
    None,
    /// Any password with one of these digests. If the list is empty, the user cannot log in.
    Sums(Vec<Sum>),
}

/// One user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct User {
    pub(super) name: String,
    pub(super) secret: Secret,
    pub(super) groups: Vec<Group>,
    /// The permitted names and channels, or `None` for all.
    pub(super) reach: Option<Reach>,
}

impl User {
    /// Returns the default user, with all permissions.
    pub(super) fn unlimited(secret: Secret) -> Self {
        Self {
            name: super::accounts::DEFAULT.to_owned(),
            secret,
            groups: Group::ALL.to_vec(),
            reach: None,
        }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the permitted names and channels, or `None` for all.
    pub(crate) const fn reach(&self) -> Option<&Reach> {
        self.reach.as_ref()
    }

    /// Whether the user has all permissions.
    pub(crate) fn is_unlimited(&self) -> bool {
        self.reach.is_none() && self.groups.len() == Group::ALL.len()
    }

    /// Whether the user may run commands of this group.
    pub(crate) fn may(&self, group: Group) -> bool {
        let reads = |own: &Group| group == Group::Read && matches!(own, Group::Hold | Group::Force);
        self.groups.iter().any(|own| *own == group || reads(own))
    }

    /// Whether the user has a password with this digest.
    pub(super) fn has_digest(&self, digest: &Sum) -> bool {
        matches!(&self.secret, Secret::Sums(sums) if sums.contains(digest))
    }

    /// Whether a password is this user's.
    pub(super) fn knows(&self, shown: &[u8]) -> bool {
        self.secret == Secret::None || self.has_digest(&sum(shown))
    }
}
