//! The state that a connection keeps between requests.

use lease_core::Database;
use lease_core::machine::Watched;
use lease_core::wire::{Access, ErrorWord, Protocol, Reply};

use super::pubsub::Subscriber;
use super::transaction::Transaction;
use super::verb::err;
use crate::server::access::{Accounts, Login, User};
use lease_core::redis::read_integer;

/// The maximum size of a name for `CLIENT SETNAME`.
const CLIENT_NAME_BYTES_MAX: usize = 256;

#[derive(Debug)]
pub(super) struct Session {
    pub(super) id: u64,
    pub(super) protocol: Protocol,
    pub(super) database: Database,
    pub(super) databases: u8,
    pub(super) access: Access,
    pub(super) name: Vec<u8>,
    /// The name of the last known command, for `CLIENT LIST`.
    pub(super) last_command: Vec<u8>,
    /// The transaction that `MULTI` opened.
    pub(super) transaction: Option<Transaction>,
    /// The keys that `WATCH` recorded.
    pub(super) watched: Vec<Watched>,
    /// Set while the connection has any subscription.
    pub(super) subscriber: Option<Subscriber>,
    pub(super) accounts: Accounts,
    login: Option<Login>,
}

/// Whether a reload of the accounts has changed a connection's user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Permissions {
    Same,
    /// The user has different permissions, or is no longer logged in.
    Changed,
}

/// The parts of a session that a transaction can change, saved before it runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Mark {
    database: Database,
    name: Vec<u8>,
}

impl Session {
    pub(super) fn new(id: u64, databases: u8, accounts: Accounts) -> Self {
        let login = accounts.anonymous();
        Self {
            id,
            protocol: Protocol::default(),
            database: Database::ZERO,
            databases,
            access: access(login.as_ref()),
            name: Vec::new(),
            last_command: Vec::new(),
            transaction: None,
            watched: Vec::new(),
            subscriber: None,
            accounts,
            login,
        }
    }

    /// Restores the state of a new connection, as `RESET` does.
    pub(super) fn reset(&mut self) {
        self.protocol = Protocol::default();
        self.database = Database::ZERO;
        self.become_user(self.accounts.anonymous());
        self.name.clear();
        self.transaction = None;
        self.watched.clear();
        self.subscriber = None;
    }

    pub(super) fn mark(&self) -> Mark {
        Mark {
            database: self.database,
            name: self.name.clone(),
        }
    }

    /// Undoes the changes of a transaction that did not commit.
    pub(super) fn restore(&mut self, mark: Mark) {
        self.database = mark.database;
        self.name = mark.name;
    }

    /// The number of subscribed channels and patterns.
    pub(super) fn subscriptions(&self) -> usize {
        self.subscriber.as_ref().map_or(0, Subscriber::count)
    }

    /// Logs in with a password. On failure, returns the error reply.
    pub(super) fn authenticate(&mut self, user: Option<&[u8]>, shown: &[u8]) -> Result<(), Reply> {
        if user.is_none() && self.accounts.anonymous().is_some() {
            // As in Redis, an open default user accepts any password if it is named, but a bare password is an error.
            return Err(err(
                "AUTH <password> called without any password configured for the default user. Are you sure your \
                 configuration is correct?",
            ));
        }
        let Some(login) = self.accounts.login(user, shown) else {
            let text = "invalid username-password pair or user is disabled.";
            return Err(Reply::error(ErrorWord::WrongPass, text));
        };
        self.become_user(Some(login));
        Ok(())
    }

    /// The authenticated user, if any.
    pub(super) fn user(&self) -> Option<&User> {
        self.login.as_ref().map(Login::user)
    }

    /// Reloads the user from the current accounts. A change aborts the open transaction.
    pub(super) fn renew(&mut self) -> Permissions {
        let renewed = self.accounts.renewed(self.login.as_ref());
        if self.user() == renewed.as_ref().map(Login::user) {
            return Permissions::Same;
        }
        if let Some(transaction) = &mut self.transaction {
            transaction.spoil();
        }
        self.become_user(renewed);
        Permissions::Changed
    }

    /// Reloads the user if the accounts have changed. Returns whether the connection must close, because it has
    /// subscriptions that the user may no longer be allowed.
    pub(super) fn must_leave(&mut self) -> bool {
        self.accounts.have_changed() && self.renew() == Permissions::Changed && self.subscriber.is_some()
    }

    fn become_user(&mut self, login: Option<Login>) {
        self.access = access(login.as_ref());
        self.login = login;
    }

    /// Selects a database. On failure, returns the error reply.
    pub(super) fn select(&mut self, number: &[u8]) -> Result<(), Reply> {
        let number = read_integer(number)?;
        if i32::try_from(number).is_err() {
            let (min, max) = (i32::MIN, i32::MAX);
            let text = format!("value is out of range, value must between {min} and {max}");
            return Err(err(text));
        }
        let out_of_range = || err("DB index is out of range");
        let number = u64::try_from(number).map_err(|_| out_of_range())?;
        if number >= u64::from(self.databases) {
            return Err(out_of_range());
        }
        self.database = Database::new(number).map_err(|_| out_of_range())?;
        Ok(())
    }

    /// Sets the client name. On failure, returns the error reply.
    pub(super) fn set_name(&mut self, name: &[u8]) -> Result<(), Reply> {
        if name.len() > CLIENT_NAME_BYTES_MAX || !name.iter().all(u8::is_ascii_graphic) {
            return Err(err(
                "Client names cannot contain spaces, newlines or special characters.",
            ));
        }
        self.name = name.to_vec();
        Ok(())
    }
}

const fn access(login: Option<&Login>) -> Access {
    match login {
        Some(_) => Access::Authenticated,
        None => Access::Unauthenticated,
    }
}
