use lease_core::machine::Reach;
use sha2::{Digest as _, Sha256};

use super::password::Password;

/// A kind of command. Each user has some of them. It displays as its name in a users file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display(rename_all = "lowercase")]
pub(crate) enum Group {
    /// Looks at leases and keys, and listens to channels.
    Read,
    /// Takes, renews and ends leases and keys, runs scripts and speaks on channels. Reading goes with it.
    Hold,
    /// Ends a lease against its holder's will. Reading goes with it.
    Force,
    /// Ends everything, and changes the cluster and takes backups over HTTP.
    Admin,
}

impl Group {
    pub(super) const ALL: [Self; 4] = [Self::Read, Self::Hold, Self::Force, Self::Admin];
}

/// The digest of a password, as `sha256sum` shows it.
pub(super) type Sum = [u8; 32];

pub(super) fn sum(password: &[u8]) -> Sum {
    Sha256::digest(password).into()
}

/// What a user is asked for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Secret {
    /// Nothing: whoever connects is this user.
    None,
    /// The one line of the password file.
    File(std::sync::Arc<Password>),
    /// One of the passwords with these digests; without any nobody comes in.
    Sums(Vec<Sum>),
}

/// One user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct User {
    pub(super) name: String,
    pub(super) secret: Secret,
    pub(super) groups: Vec<Group>,
    /// `None`: all names and channels.
    pub(super) reach: Option<Reach>,
}

impl User {
    /// The user of whom nothing was said, who may do everything.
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

    /// Which names and channels it may touch; `None` is all.
    pub(crate) const fn reach(&self) -> Option<&Reach> {
        self.reach.as_ref()
    }

    /// Whether it may do everything.
    pub(crate) fn is_unlimited(&self) -> bool {
        self.reach.is_none() && self.groups.len() == Group::ALL.len()
    }

    /// Whether commands of this group are its to send.
    pub(crate) fn may(&self, group: Group) -> bool {
        let reads = |own: &Group| group == Group::Read && matches!(own, Group::Hold | Group::Force);
        self.groups.iter().any(|own| *own == group || reads(own))
    }

    /// Whether a password is this user's.
    pub(super) fn knows(&self, shown: &[u8]) -> bool {
        match &self.secret {
            Secret::None => true,
            Secret::File(password) => password.is(shown),
            Secret::Sums(sums) => sums.contains(&sum(shown)),
        }
    }
}
