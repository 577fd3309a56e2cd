//! What one connection remembers between its requests.

use lease_core::Database;
use lease_core::machine::Watched;
use lease_core::wire::{Access, ErrorWord, Protocol, Reply};

use super::pubsub::Subscriber;
use super::transaction::Transaction;
use super::verb::err;
use crate::server::access::{Accounts, Login, User};
use lease_core::redis::read_integer;

/// Longest name that `CLIENT SETNAME` takes, in bytes.
const CLIENT_NAME_BYTES_MAX: usize = 256;

/// One connection's state.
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
    /// Begun by `MULTI`.
    pub(super) transaction: Option<Transaction>,
    /// By `WATCH`.
    pub(super) watched: Vec<Watched>,
    /// While it listens to anything.
    pub(super) subscriber: Option<Subscriber>,
    pub(super) accounts: Accounts,
    login: Option<Login>,
}

/// Whether a connection's user may do what it could before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    /// It may.
    Same,
    /// It may do something else, or nothing any more.
    Changed,
}

/// A session before a transaction.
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

    /// Back to how a connection starts, as `RESET` does.
    pub(super) fn reset(&mut self) {
        self.protocol = Protocol::default();
        self.database = Database::ZERO;
        self.become_user(self.accounts.anonymous());
        self.name.clear();
        self.transaction = None;
        self.watched.clear();
        self.subscriber = None;
    }

    /// What commands within a transaction may change.
    pub(super) fn mark(&self) -> Mark {
        Mark {
            database: self.database,
            name: self.name.clone(),
        }
    }

    /// Back to how it was: the transaction was not done.
    pub(super) fn restore(&mut self, mark: Mark) {
        self.database = mark.database;
        self.name = mark.name;
    }

    /// How many channels and patterns it listens to.
    pub(super) fn subscriptions(&self) -> usize {
        self.subscriber.as_ref().map_or(0, Subscriber::count)
    }

    /// Shows a password.
    ///
    /// # Errors
    /// The reply that refuses it.
    pub(super) fn authenticate(&mut self, user: Option<&[u8]>, shown: &[u8]) -> Result<(), Reply> {
        if user.is_none() && self.accounts.anonymous().is_some() {
            // Redis has a default user that any password fits; naming it is fine, a bare password is a mistake.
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

    /// Who it is; `None` before it has said so.
    pub(super) fn user(&self) -> Option<&User> {
        self.login.as_ref().map(Login::user)
    }

    /// Takes over what has changed about its user. A transaction that was begun before is not done.
    pub(super) fn renew(&mut self) -> Standing {
        let renewed = self.accounts.renewed(self.login.as_ref());
        if self.user() == renewed.as_ref().map(Login::user) {
            return Standing::Same;
        }
        if let Some(transaction) = &mut self.transaction {
            transaction.spoil();
        }
        self.become_user(renewed);
        Standing::Changed
    }

    /// Takes over what may have changed about its user; whether it listens to what it may not be allowed to any more.
    pub(super) fn must_leave(&mut self) -> bool {
        self.accounts.have_changed() && self.renew() == Standing::Changed && self.subscriber.is_some()
    }

    fn become_user(&mut self, login: Option<Login>) {
        self.access = access(login.as_ref());
        self.login = login;
    }

    /// Goes over to another database.
    ///
    /// # Errors
    /// The reply that refuses it.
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

    /// Takes a name for this connection.
    ///
    /// # Errors
    /// The reply that refuses it.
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
