//! Turns the name that a login has proved into the user of ACLs.
//!
//! There are two sources of users: the cluster, and the company with its directory, Kerberos and identity provider. A login of the
//! company gets the name that the directory has for it, and never one of the cluster.

use std::io;
use std::sync::Arc;

use ottla_config::ServerConfig;
use ottla_io::Clock;
use ottla_quorum::metadata::cache::MetadataCache;
use ottla_sasl::{Mechanism, Secret};
use ottla_security::{AccessRules, CompanyNames, PasswordError, People, Principal};

use super::AccessControl;
use super::directory::NodeDirectory;
use super::local_users::LocalUsers;
use super::{SecurityError, is_super_user};
use crate::Broker;

/// The sources of a node's users.
pub struct Identities {
    config: Arc<ServerConfig>,
    pub(super) local: LocalUsers,
    pub(crate) directory: Option<Arc<NodeDirectory>>,
}

impl Identities {
    /// It does not connect to the directory yet.
    ///
    /// # Errors
    ///
    /// A setting of the directory is wrong.
    pub fn new(
        config: &Arc<ServerConfig>,
        metadata: &Arc<MetadataCache>,
        clock: &Arc<dyn Clock>,
    ) -> Result<Arc<Self>, SecurityError> {
        let local = LocalUsers::new(config, metadata);
        let directory = NodeDirectory::new(config, &local, clock)?;
        Ok(Arc::new(Self { config: Arc::clone(config), local, directory }))
    }

    /// Reads the directory's groups, or else the last known ones, and then follows them as long as the node lives.
    ///
    /// # Errors
    ///
    /// The thread cannot start.
    pub fn follow_directory(&self, broker: &Broker) -> io::Result<()> {
        self.directory.as_ref().map_or(Ok(()), |directory| directory.follow(broker))
    }

    /// Sets the first ACLs. Until the groups of the directory are known, their denials apply to all users.
    pub fn load_rules(&self, access: &AccessControl, rules: AccessRules) {
        if self.directory.as_ref().is_some_and(|directory| directory.state().read_ms.is_none())
            && self.config.keys.company.ldap_group_base.is_some()
        {
            let unread =
                rules.groups().into_iter().map(|name| Principal::group(name).as_str().into()).collect();
            access.set_people(Arc::new(People::new(Vec::new(), unread)));
        }
        if self.config.keys.company.separates_logins() {
            let local = self.local.clone();
            access.set_company_names(CompanyNames::new(move |name| !local.reserves(name)));
        }
        access.set_rules(rules);
    }

    /// Reads the directory soon, since the users and groups of the cluster have changed.
    pub fn refresh(&self) {
        self.directory.iter().for_each(|directory| directory.wake());
    }

    /// Whether this node logs in as this user with a password.
    pub fn is_node(&self, user: &Principal) -> bool {
        !user.is_group() && self.local.is_node(user.name())
    }

    /// Whether the directory checks the passwords for this name.
    pub(super) fn asks_directory(&self, name: &str) -> bool {
        self.directory.is_some() && self.config.keys.company.ldap_passwords && !self.local.reserves(name)
    }

    /// Asks the directory, and waits for it.
    pub(super) fn check_password(&self, name: &str, password: &Secret) -> Result<Principal, PasswordError> {
        let Some(directory) = self.directory.as_ref().filter(|_| self.asks_directory(name)) else {
            return Err(PasswordError::Wrong(
                "Authentication failed: Invalid username or password".to_owned(),
            ));
        };

        match directory.check_password(name, password)? {
            canonical if self.local.reserves(&canonical) => Err(PasswordError::Wrong(taken(&canonical))),
            canonical => Ok(Principal::user(&canonical)),
        }
    }

    /// The user for a name that Kerberos or an identity provider has proved. It may wait for the directory.
    pub(super) fn identify(&self, mechanism: Mechanism, user: Principal) -> Result<Principal, String> {
        if !self.config.keys.company.separates_logins() {
            return Ok(user);
        }

        // Nodes and administrators are super users by Kerberos, whose rules map the principals to their names.
        let is_super = is_super_user(&self.config, &user);
        let is_mapped = is_super && mechanism == Mechanism::Gssapi && !self.local.defines(user.name());
        if self.local.reserves(user.name()) && !is_mapped {
            return Err(taken(user.name()));
        }

        // Nothing says that the directory's account with a reserved name is the same user, and its end must not stop the nodes.
        let Some(directory) = self.directory.as_ref().filter(|_| !self.local.reserves(user.name())) else {
            return Ok(user);
        };
        match directory.account(user.name())? {
            Some(account) if account.is_disabled => {
                Err(format!("the account {} is disabled, expired or deleted in the directory", account.name))
            }
            Some(_) if is_super => Ok(user),
            Some(account) if !self.local.reserves(&account.name) => Ok(user.renamed(&account.name)),
            Some(account) => Err(taken(&account.name)),
            None => Ok(user),
        }
    }

    pub(super) fn is_disabled(&self, user: &Principal) -> bool {
        self.directory.as_ref().is_some_and(|directory| directory.is_disabled(user))
    }
}

fn taken(name: &str) -> String {
    format!(
        "{name} is a user or super user of the cluster; if this login is the same user, add it to ottla.identity.shared.users"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Rig;

    /// Which of an application, a super user and a stranger are admitted.
    fn admitted(settings: &str, mechanism: Mechanism) -> [bool; 3] {
        let rig = Rig::with_config(&format!(
            "super.users=User:root\nottla.identity.local.users=billing\n{settings}\n"
        ));
        ["billing", "root", "ann"]
            .map(|name| rig.broker.identities.identify(mechanism, Principal::user(name)).is_ok())
    }

    #[test]
    fn names_of_the_cluster_need_a_mapping() {
        let company = "ottla.groups.claim=groups\nottla.identity.shared.users=";

        assert_eq!(admitted(company, Mechanism::Oauthbearer), [false, false, true]);
        assert_eq!(admitted(company, Mechanism::Gssapi), [false, true, true]);
        assert_eq!(admitted(&format!("{company}*"), Mechanism::Oauthbearer), [true, false, true]);
        assert_eq!(admitted(&format!("{company}root"), Mechanism::Oauthbearer), [false, true, true]);
    }

    #[test]
    fn configuration_of_apache_kafka_keeps_its_meaning() {
        assert_eq!(admitted("", Mechanism::Oauthbearer), [true; 3]);
    }
}
