//! The node's LDAP directory: its passwords, and the last known state of its groups and accounts.

mod bindings;
mod follower;
mod people;
mod stored;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::time::Duration;

use arc_swap::ArcSwap;
use ottla_config::ServerConfig;
use ottla_directory::{Account, Directory, DirectoryError, DirectorySettings, Entries, Group, Snapshot};
use ottla_io::Clock;
use ottla_sasl::Secret;
use ottla_security::{PasswordError, People, Principal};
use ottla_tls::TlsSettings;
use parking_lot::Mutex;
use tracing::warn;

pub use self::bindings::{copy_bindings, describe_bindings};
use super::listener::{SecurityError, SecurityProblem};
use super::local_users::LocalUsers;

/// So many names of tokens and jobs are looked up at each refresh, whether the directory has them or not.
const NAMES_MAX: usize = 20_000;

/// The directory of a node.
pub(crate) struct NodeDirectory {
    directory: Directory,
    config: Arc<ServerConfig>,
    clock: Arc<dyn Clock>,
    local: LocalUsers,
    state: ArcSwap<DirectoryState>,
    seen: Mutex<SeenUsers>,
    wake: SyncSender<()>,
    woken: Mutex<Option<Receiver<()>>>,
}

/// The result of the last refresh.
#[derive(Clone, Default)]
pub(crate) struct DirectoryState {
    pub(crate) snapshot: Arc<Snapshot>,
    /// When a node read the snapshot from the directory.
    pub(crate) read_ms: Option<i64>,
    /// Why this node could not read a new one.
    pub(crate) failure: Option<String>,
    people: Arc<People>,
}

/// The users that this node has met since its start.
#[derive(Default)]
struct SeenUsers {
    /// The accounts that have logged in, by their canonical names and those of their tokens.
    accounts: BTreeMap<String, Account>,
    /// The names of tokens and the owners of jobs.
    names: BTreeSet<String>,
}

/// The groups that the console's roles name.
pub(super) fn role_groups(config: &ServerConfig) -> impl Iterator<Item = &str> {
    let roles = config.keys.platform.console_roles.as_deref().unwrap_or_default();

    // The first member of a role follows its name and a colon.
    let members =
        roles.split(';').filter_map(|role| role.split_once(':')).flat_map(|(_, members)| members.split(','));
    let typed = members.filter_map(|member| member.split_once(':'));
    typed.filter(|(kind, _)| kind.trim().eq_ignore_ascii_case(Principal::GROUP)).map(|(_, name)| name.trim())
}

impl NodeDirectory {
    /// None if the configuration names none. It does not connect yet.
    ///
    /// # Errors
    ///
    /// A key is wrong, or the authorities cannot be read.
    pub(super) fn new(
        config: &Arc<ServerConfig>,
        local: &LocalUsers,
        clock: &Arc<dyn Clock>,
    ) -> Result<Option<Arc<Self>>, SecurityError> {
        let keys = &config.keys.company;
        let Some(user_base) = keys.ldap_user_base.as_ref().filter(|_| !keys.ldap_urls.is_empty()) else {
            return Ok(None);
        };
        let wrong = |problem: String| {
            SecurityError::new("LDAP", SecurityProblem::Other(format!("ottla.ldap: {problem}")))
        };
        let is_plain = |url: &String| url.starts_with("ldap://") && !keys.ldap_starttls;
        if keys.ldap_urls.iter().any(is_plain) {
            warn!(
                "passwords are sent to the LDAP directory without TLS, because ottla.ldap.starttls is \
             false"
            );
        }
        let tls = TlsSettings {
            truststore_type: "PEM".to_owned(),
            truststore_location: keys.ldap_ca_file.clone().filter(|file| !file.is_empty()),
            ..TlsSettings::default()
        };
        let tls = (!keys.ldap_urls.iter().all(is_plain)).then(|| tls.client()).transpose();
        let entries = |base: &String, filter: &String, name: &String| Entries {
            base: base.clone(),
            filter: filter.clone(),
            name_attribute: name.clone(),
        };
        let settings = DirectorySettings {
            urls: keys.ldap_urls.clone(),
            starts_tls: keys.ldap_starttls,
            tls: tls
                .map_err(|error| wrong(error.to_string().replace("ssl.truststore.location", "ca.file")))?,
            login: keys.ldap_bind_dn.clone().zip(keys.ldap_bind_password.clone()),
            users: entries(user_base, &keys.ldap_user_filter, &keys.ldap_user_attribute),
            groups: keys
                .ldap_group_base
                .as_ref()
                .map(|base| entries(base, &keys.ldap_group_filter, &keys.ldap_group_attribute)),
            timeout: Duration::from_millis(keys.ldap_timeout_ms.unsigned_abs()),
        };
        let (wake, woken) = mpsc::sync_channel(1);
        Ok(Some(Arc::new(Self {
            directory: Directory::new(settings).map_err(|error| wrong(error.to_string()))?,
            config: Arc::clone(config),
            clock: Arc::clone(clock),
            local: local.clone(),
            state: ArcSwap::default(),
            seen: Mutex::default(),
            wake,
            woken: Mutex::new(Some(woken)),
        })))
    }

    /// The name by which another cluster knows that it uses the same directory.
    fn name(&self) -> String {
        ottla_directory::directory_name(
            self.config.keys.company.ldap_user_base.as_deref().unwrap_or_default(),
        )
    }

    pub(crate) fn state(&self) -> Arc<DirectoryState> {
        self.state.load_full()
    }

    /// Asks the directory, and waits for it. Returns the user's canonical name.
    pub(super) fn check_password(&self, user: &str, password: &Secret) -> Result<String, PasswordError> {
        let answer = self.directory.log_in(user, password, self.clock.now_ms());
        let account = answer
            .map_err(|error| PasswordError::NoDirectory(error.to_string()))?
            .map_err(PasswordError::Wrong)?;

        if self.is_disabled(&Principal::user(&account.name)) {
            self.wake();
        }
        if self
            .state
            .load()
            .snapshot
            .accounts
            .get(&account.name)
            .is_some_and(|former| former.is_succeeded_by(&account))
        {
            let cause = format!(
                "{} was previously the name of another account: see ottla.identity.reused.names",
                account.name
            );
            return Err(PasswordError::Wrong(cause));
        }

        self.keep(&account.name, &account);
        Ok(account.name)
    }

    /// The account with this name. Only the first call for a name may wait for the directory; refreshes keep it up to date.
    pub(super) fn account(&self, name: &str) -> Result<Option<Account>, String> {
        let state = self.state();
        let known = state
            .snapshot
            .accounts
            .get(name)
            .cloned()
            .or_else(|| self.seen.lock().accounts.get(name).cloned());
        if known.is_some() {
            return Ok(known);
        }

        let found = match &state.failure {
            _ if state.snapshot.strangers.contains(name) || self.seen.lock().names.contains(name) => Ok(None),
            Some(failure) => Err(failure.clone()),
            None => self.directory.account(name, self.clock.now_ms()).map_err(|error| error.to_string()),
        };
        if let Ok(Some(account)) = &found {
            self.keep(name, account);
            return found;
        }

        let person = state.people.get(Principal::user(&name.to_lowercase()).as_str());
        // The known groups have all their members by their plain names, but nothing tells whose principal name this is.
        if let Err(failure) = found
            && person.is_none()
            && Snapshot::has_domain(name)
        {
            return Err(format!(
                "the LDAP account of {name} is not cached yet and cannot be looked up: {failure}"
            ));
        }

        self.add_name(name);
        Ok(person.and_then(|person| {
            Some(Account {
                name: person.names[0].strip_prefix("User:")?.to_owned(),
                is_disabled: person.is_disabled,
                ..Account::default()
            })
        }))
    }

    fn keep(&self, spelling: &str, account: &Account) {
        let names = [spelling, &account.name].into_iter().filter(|name| !self.local.reserves(name));
        self.seen.lock().accounts.extend(names.map(|name| (name.to_owned(), account.clone())));
    }

    fn add_name(&self, name: &str) -> bool {
        let names = &mut self.seen.lock().names;
        names.len() < NAMES_MAX && !names.contains(name) && names.insert(name.to_owned())
    }

    /// Follows the account of a user for whom a service acts, and who may never log in again.
    pub(super) fn watch(&self, user: &Principal) {
        if !user.is_group()
            && !self.state.load().snapshot.accounts.contains_key(user.name())
            && !self.has_user(user.name())
            && self.add_name(user.name())
        {
            self.wake();
        }
    }

    /// Whether this user has logged in here, and its account still works.
    pub(super) fn has_user(&self, user: &str) -> bool {
        let has_logged_in = self.seen.lock().accounts.contains_key(user);
        has_logged_in && !self.is_disabled(&Principal::user(user))
    }

    pub(super) fn is_disabled(&self, user: &Principal) -> bool {
        self.state.load().people.get(user.as_str()).is_some_and(|person| person.is_disabled)
    }

    /// Asks the directory for a group, and waits for it. None if its groups are not used.
    pub(super) fn group(&self, name: &str) -> Result<Option<Group>, DirectoryError> {
        let known = self.state().snapshot.groups.get(name).map(|group| (name.to_owned(), group.clone()));
        let before = Snapshot { groups: known.into_iter().collect(), ..Snapshot::default() };
        Ok(self
            .directory
            .read(&[name], &BTreeSet::new(), &before, &[], self.clock.now_ms())?
            .groups
            .remove(name))
    }

    /// Starts the next refresh now.
    pub(super) fn wake(&self) {
        let _ = self.wake.try_send(());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Rig;

    #[test]
    fn roles_name_groups_in_any_letter_case() {
        let rig = Rig::with_config(
            "ottla.console.roles=look:*;develop:ann, Group:analysts;administer:group:platform,User:root\n",
        );

        assert_eq!(Vec::from_iter(role_groups(&rig.broker.config)), ["analysts", "platform"]);
    }
}
