//! The users that all connections share, and each connection's login.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;

use tokio::sync::watch;

use super::user::{Secret, Sum, User, sum};

/// The user of an unauthenticated connection, and of a password that is sent without a name.
pub(super) const DEFAULT: &str = "default";

pub(super) type Users = Arc<BTreeMap<String, Arc<User>>>;

/// The current users.
#[derive(Debug, Clone)]
pub(crate) struct Accounts {
    users: watch::Receiver<Users>,
}

/// The identity of a connection.
#[derive(Debug, Clone)]
pub(crate) struct Login {
    user: Arc<User>,
    /// The digest of the presented password, or `None` if none was required.
    shown: Option<Sum>,
}

impl Accounts {
    pub(super) const fn following(users: watch::Receiver<Users>) -> Self {
        Self { users }
    }

    /// Returns the login of an unauthenticated connection, or `None` if a password is required.
    pub(crate) fn anonymous(&self) -> Option<Login> {
        let users = self.users.borrow();
        let user = users.get(DEFAULT).filter(|user| user.secret == Secret::None)?;
        Some(Login {
            user: Arc::clone(user),
            shown: None,
        })
    }

    /// Authenticates a user. Returns `None` if the password is wrong, or the user does not exist.
    pub(crate) fn login(&self, name: Option<&[u8]>, password: &[u8]) -> Option<Login> {
        let name = std::str::from_utf8(name.unwrap_or(DEFAULT.as_bytes())).ok()?;
        let user = self.users.borrow().get(name).cloned();
        let user = user.filter(|user| user.knows(password))?;
        let shown = (user.secret != Secret::None).then(|| sum(password));
        Some(Login { user, shown })
    }

    /// Authenticates by password alone. That identifies the user only if [`Accounts::sharers`] finds no other.
    pub(crate) fn holder(&self, password: &[u8]) -> Option<Login> {
        let (users, shown) = (self.users.borrow(), sum(password));
        let holder = users.values().find(|user| user.has_digest(&shown))?;
        Some(Login {
            user: Arc::clone(holder),
            shown: Some(shown),
        })
    }

    /// Returns the names of all users who have the password of this login.
    pub(crate) fn sharers(&self, login: &Login) -> Vec<String> {
        let users = self.users.borrow();
        let has_it = |user: &&Arc<User>| login.shown.is_some_and(|shown| user.has_digest(&shown));
        users
            .values()
            .filter(has_it)
            .map(|user| user.name.clone())
            .collect()
    }

    /// Revalidates a login against the current users. Returns `None` if its password is no longer valid.
    pub(crate) fn renewed(&mut self, login: Option<&Login>) -> Option<Login> {
        let users = self.users.borrow_and_update();
        let login = login?;
        let user = users.get(&login.user.name)?;
        let stands = match (&user.secret, login.shown) {
            (Secret::None, _) => true,
            (Secret::Sums(sums), Some(shown)) => sums.contains(&shown),
            (Secret::Sums(_), None) => false,
        };
        stands.then(|| Login {
            user: Arc::clone(user),
            shown: login.shown,
        })
    }

    /// Whether the users have changed since this connection last read them.
    pub(crate) fn have_changed(&self) -> bool {
        self.users.has_changed().unwrap_or(false)
    }

    /// Waits until the users change, which may be never. Cancel safe.
    pub(crate) async fn changed(&mut self) {
        if self.users.changed().await.is_err() || self.users.has_changed().is_err() {
            pending().await
        }
        // Keep the change pending until the caller revalidates its login.
        self.users.mark_changed();
    }
}

impl Login {
    pub(crate) fn user(&self) -> &User {
        &self.user
    }

    pub(crate) const fn has_password(&self) -> bool {
        self.shown.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::access::{Group, UsersReloader, file};

    fn accounts(text: &str) -> (watch::Sender<Users>, Accounts) {
        let (send, users) = watch::channel(users(text));
        (send, Accounts::following(users))
    }

    fn users(text: &str) -> Users {
        let users = file::parse("users".as_ref(), text.as_bytes())
            .unwrap()
            .into_iter();
        Arc::new(users.map(|(name, user)| (name, Arc::new(user))).collect())
    }

    fn line(password: &str, rules: &str) -> String {
        let digest = hex::encode(sum(password.as_bytes()));
        format!("user worker on #{digest} {rules}\n")
    }

    #[test]
    fn a_login_lasts_as_long_as_its_password_and_takes_new_rules_over() {
        let (send, mut accounts) = accounts(&line("one", "~a* +@read"));
        assert!(accounts.anonymous().is_none());
        assert!(accounts.login(None, b"one").is_none(), "there is no default user");
        let login = accounts.login(Some(b"worker"), b"one").unwrap();
        assert!(!accounts.have_changed());
        send.send_replace(users(&line("one", "~b* +@hold")));
        assert!(accounts.have_changed());
        let login = accounts.renewed(Some(&login)).unwrap();
        assert!(login.user().reach().unwrap().has_name(b"b") && login.user().may(Group::Hold));
        assert!(!accounts.have_changed());
        send.send_replace(users(&line("two", "~b* +@hold")));
        assert!(accounts.renewed(Some(&login)).is_none());
        let login = accounts.login(Some(b"worker"), b"two").unwrap();
        send.send_replace(users(""));
        assert!(accounts.renewed(Some(&login)).is_none());
    }

    #[test]
    fn a_password_of_the_users_file_never_authenticates_the_user_of_the_password_file() {
        let by_file = User::unlimited(Secret::Sums(vec![sum(b"all")]));
        let by_file: Users = Arc::new(BTreeMap::from([(DEFAULT.to_owned(), Arc::new(by_file))]));

        let (send, mut accounts) = accounts(&line("one", "~a* +@read").replace("worker", DEFAULT));
        let login = accounts.login(None, b"one").unwrap();
        send.send_replace(by_file);
        assert!(accounts.renewed(Some(&login)).is_none());
        let login = accounts.login(None, b"all").unwrap();
        assert!(accounts.renewed(Some(&login)).is_some());
    }

    #[test]
    fn a_password_for_all_is_the_default_users() {
        let (_, accounts) = UsersReloader::open::<crate::ServerError>(None, None).unwrap();
        assert!(accounts.anonymous().unwrap().user().is_unlimited());
        assert!(
            accounts.holder(b"").is_none(),
            "who asks nobody for a password knows none"
        );
    }
}
