//! The names that belong to the cluster, and that no other source of logins may take.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_config::ServerConfig;
use ottla_quorum::metadata::cache::MetadataCache;
use ottla_sasl::{Mechanism, ScramMechanism};
use ottla_security::Principal;

use super::is_super_user;
use super::listener::login_module;

/// The users of webhooks get their ACLs from the nodes.
const WEBHOOK_PREFIX: &str = "webhook.";

#[derive(Clone)]
pub(super) struct LocalUsers {
    config: Arc<ServerConfig>,
    metadata: Arc<MetadataCache>,
    /// The users of PLAIN at all listeners, `ottla.identity.local.users`, and the anonymous user.
    configured: BTreeSet<String>,
    /// The users as which this node logs in with a password.
    of_node: BTreeSet<String>,
}

impl LocalUsers {
    pub(super) fn new(config: &Arc<ServerConfig>, metadata: &Arc<MetadataCache>) -> Self {
        let mut configured: BTreeSet<_> = config.keys.company.identity_local_users.iter().cloned().collect();
        configured.insert(Principal::anonymous().name().to_owned());

        let mut of_node = BTreeSet::new();
        for endpoint in &config.listeners.listeners {
            for mechanism in ScramMechanism::ALL.map(Mechanism::Scram).into_iter().chain([Mechanism::Plain]) {
                // The listener reports a module that cannot be read.
                let Ok(Some(module)) = login_module(config, endpoint, mechanism) else { continue };
                configured.extend(module.users().map(|(name, _)| name.to_owned()));
                of_node.extend(module.option("username").map(|name| name.expose().to_owned()));
            }
        }
        Self { config: Arc::clone(config), metadata: Arc::clone(metadata), configured, of_node }
    }

    /// Whether the cluster defines a user with this name.
    pub(super) fn defines(&self, name: &str) -> bool {
        let image = self.metadata.peek();
        self.configured.contains(name)
            || self.is_node(name)
            || name.starts_with(WEBHOOK_PREFIX)
            || ScramMechanism::ALL
                .into_iter()
                .any(|mechanism| image.scram().credential(mechanism, name).is_some())
    }

    pub(super) fn is_node(&self, name: &str) -> bool {
        self.of_node.contains(name)
    }

    fn is_shared(&self, name: &str) -> bool {
        self.config.keys.company.identity_shared_users.iter().any(|shared| shared == name || shared == "*")
    }

    /// Whether only the cluster's own logins may have this name.
    pub(super) fn reserves(&self, name: &str) -> bool {
        let user = Principal::user(name);
        let is_privileged = is_super_user(&self.config, &user)
            || self.is_node(name)
            || name.starts_with(WEBHOOK_PREFIX)
            || user == Principal::anonymous();
        let is_named = || self.config.keys.company.identity_shared_users.iter().any(|shared| shared == name);

        if is_privileged { !is_named() } else { self.defines(name) && !self.is_shared(name) }
    }

    /// The users with a password, and the configured ones.
    pub(super) fn names(&self) -> BTreeSet<String> {
        let image = self.metadata.peek();
        image
            .scram()
            .credentials
            .keys()
            .map(|(_, name)| name.to_string())
            .chain(self.configured.iter().cloned())
            .collect()
    }
}
