//! Passwords and groups of an LDAP directory, such as OpenLDAP or Active Directory.
//!
//! Start with [`Directory`]. Its calls wait for the server, so they belong on a thread that may block. It never changes an entry, and
//! decides no rights.

mod accounts;
mod groups;
mod members;
mod names;
mod refusals;
mod session;
mod snapshot;
#[cfg(test)]
mod testing;

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_sasl::Secret;
use ottla_tls::rustls::ClientConfig;
use parking_lot::Mutex;

pub use self::accounts::{Account, Presence};
pub use self::groups::Group;
use self::members::{MemberCache, MemberReader};
pub use self::names::directory_name;
use self::refusals::Refusals;
use self::session::{Entry, Session};
pub use self::snapshot::Snapshot;

/// For so long after a failure, logins fail at once: they would otherwise each hold a thread until their timeout.
const FAILURE_MEMORY: Duration = Duration::from_secs(3);

/// So many names are searched at once, which is below any server's limit of results.
const NAMES_AT_ONCE: usize = 200;

/// Where the directory is, and where it has users and groups.
#[derive(Debug, Clone)]
pub struct DirectorySettings {
    /// `ldap://` or `ldaps://`. The first one that answers counts.
    pub urls: Vec<String>,
    /// Whether a connection to `ldap://` must switch to TLS.
    pub starts_tls: bool,
    /// Trusts the servers.
    pub tls: Option<Arc<ClientConfig>>,
    /// The name and password for searches; none for anonymous ones.
    pub login: Option<(String, Secret)>,
    /// The entries of users.
    pub users: Entries,
    /// The entries of groups; none if the directory's groups do not count.
    pub groups: Option<Entries>,
    /// How long a connection or a request may take.
    pub timeout: Duration,
}

/// A kind of entries.
#[derive(Debug, Clone)]
pub struct Entries {
    /// They are below this name.
    pub base: String,
    /// They match this filter.
    pub filter: String,
    /// The attribute with their names.
    pub name_attribute: String,
}

/// The directory gives no answer. The text names the server and the cause.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct DirectoryError(String);

/// An LDAP directory. Each call has a connection of its own.
#[derive(Debug)]
pub struct Directory {
    settings: DirectorySettings,
    /// The place of the URL that has answered last.
    preferred: Mutex<usize>,
    failure: Mutex<Option<(Instant, DirectoryError)>>,
    members: Mutex<MemberCache>,
    /// One of these is locked during a user's login, so that parallel connections try a wrong password only once.
    refusals: [Mutex<Refusals>; 32],
    hasher: RandomState,
}

impl Directory {
    /// Does not connect yet.
    ///
    /// # Errors
    ///
    /// A URL or a filter is malformed.
    pub fn new(settings: DirectorySettings) -> Result<Self, DirectoryError> {
        if let Some(url) =
            settings.urls.iter().find(|url| !url.starts_with("ldap://") && !url.starts_with("ldaps://"))
        {
            return Err(DirectoryError(format!("{url} must begin with ldap:// or ldaps://")));
        }
        for Entries { filter, .. } in settings.groups.iter().chain([&settings.users]) {
            if filter.contains("{0}") {
                return Err(DirectoryError(format!(
                    "{filter} has a placeholder: remove that condition, because the node adds the name condition itself"
                )));
            }
            if ldap3::parse_filter(format!("(&{filter}(cn=a))")).is_err() {
                return Err(DirectoryError(format!(
                    "{filter} is not a valid LDAP filter, such as (objectClass=person)"
                )));
            }
        }
        Ok(Self {
            settings,
            preferred: Mutex::default(),
            failure: Mutex::default(),
            members: Mutex::default(),
            refusals: Default::default(),
            hasher: RandomState::new(),
        })
    }

    /// The account of a user with this password, or why it cannot log in. The name may also be `DOMAIN\NAME` or `NAME@DOMAIN`.
    ///
    /// # Errors
    ///
    /// The directory gives no answer.
    pub fn log_in(
        &self,
        user: &str,
        password: &Secret,
        now_ms: i64,
    ) -> Result<Result<Account, String>, DirectoryError> {
        // A server takes a bind without a password for an anonymous one, and accepts it.
        if password.expose().is_empty() {
            return Ok(Err("the password is empty".to_owned()));
        }
        // Some protocols have one field for passwords and tokens, and each expired token would be another wrong password.
        if password.expose().starts_with("eyJ") && password.expose().contains(".eyJ") {
            return Ok(Err("the password is a token that the cluster does not accept".to_owned()));
        }

        let name = user.split_once('\\').map_or(user, |(_, name)| name);
        self.ask_for_login(|session| match self.find(session, name, now_ms)? {
            None => Ok(Err("the directory has no such user, or several users with this name".to_owned())),
            Some((_, account)) if account.is_disabled => {
                Ok(Err("the account is disabled or has expired".to_owned()))
            }
            Some((entry, account)) => {
                Ok(self.bind(session, &entry, password, now_ms)?.map_or(Ok(account), Err))
            }
        })
    }

    /// The account for a name that another source of logins has proved.
    ///
    /// # Errors
    ///
    /// The directory gives no answer.
    pub fn account(&self, name: &str, now_ms: i64) -> Result<Option<Account>, DirectoryError> {
        self.ask_for_login(|session| Ok(self.find(session, name, now_ms)?.map(|(_, account)| account)))
    }

    /// Reads these groups and users, and the users of the snapshot before. New accounts may take the `reusable_names` of former ones.
    ///
    /// # Errors
    ///
    /// The directory gives no answer.
    pub fn read(
        &self,
        groups: &[&str],
        users: &BTreeSet<String>,
        before: &Snapshot,
        reusable_names: &[String],
        now_ms: i64,
    ) -> Result<Snapshot, DirectoryError> {
        let settings = &self.settings;
        self.ask(|session| {
            let mut cache = self.members.lock();
            let mut reader = MemberReader::new(session, &settings.users, &mut cache, now_ms);
            snapshot::read(&mut reader, settings.groups.as_ref(), groups, users, before, reusable_names)
        })
    }

    fn find(
        &self,
        session: &mut Session,
        name: &str,
        now_ms: i64,
    ) -> Result<Option<(Entry, Account)>, String> {
        let users = &self.settings.users;
        let entry = accounts::find(session, users, &[name])?.remove(name);
        Ok(entry.and_then(|entry| Account::of(&entry, users, now_ms).map(|account| (entry, account))))
    }

    /// Why the password is refused, if it is.
    fn bind(
        &self,
        session: &mut Session,
        user: &Entry,
        password: &Secret,
        now_ms: i64,
    ) -> Result<Option<String>, String> {
        let mut refusals =
            self.refusals[self.hasher.hash_one(&user.dn) as usize % self.refusals.len()].lock();
        if refusals.contains(user, password, now_ms) {
            return Ok(Some("the directory has refused this password before".to_owned()));
        }

        if !refusals.was_accepted(user, password) && refusals::is_last_attempt(session, user, now_ms)? {
            return Ok(Some("one more wrong password would lock the account; log in to the domain elsewhere first, or wait".to_owned()));
        }

        let refusal = session.bind(&user.dn, password)?;
        match &refusal {
            None => refusals.accept(user, password),
            Some(refusal) if refusal.is_wrong_password => refusals.add(user, password, now_ms),
            Some(_) => {}
        }
        Ok(refusal.map(|refusal| refusal.text))
    }

    fn ask_for_login<T>(&self, ask: impl Fn(&mut Session) -> Result<T, String>) -> Result<T, DirectoryError> {
        if let Some((_, error)) = self.failure.lock().as_ref().filter(|(at, _)| at.elapsed() < FAILURE_MEMORY)
        {
            return Err(error.clone());
        }
        self.ask(ask).inspect_err(|error| *self.failure.lock() = Some((Instant::now(), error.clone())))
    }

    fn ask<T>(&self, ask: impl Fn(&mut Session) -> Result<T, String>) -> Result<T, DirectoryError> {
        let (urls, first) = (&self.settings.urls, *self.preferred.lock());
        let mut causes = Vec::new();
        for (place, url) in urls.iter().enumerate().cycle().skip(first).take(urls.len()) {
            match Session::open(url, &self.settings).and_then(|mut session| ask(&mut session)) {
                Ok(answer) => {
                    *self.preferred.lock() = place;
                    return Ok(answer);
                }
                Err(cause) => causes.push(format!("{url}: {cause}")),
            }
        }
        Err(DirectoryError(format!("the LDAP directory cannot be queried: {}", causes.join("; "))))
    }
}
