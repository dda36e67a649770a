//! Passwords, rights and quotas for the servers in this process that act for clients without Kafka's protocol.

use std::sync::{Arc, Weak};
use std::time::Duration;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use ottla_link::Security;
use ottla_sasl::{Mechanism, ScramCredential, ScramMechanism, Secret};
use ottla_security::{
    AclOperation, AuditEvent, BearerIdentity, Caller, PasswordError, Principal, QuotaKind, ResourceType,
};

use super::delegation::node_principal;
use super::{Audit, ChangeIntent, ListenerSecurity};
use crate::broker::Broker;
use crate::request::Connection;

/// Answers what a node knows about clients, without network: whether a password is right, whether a client may do something, and
/// whether it is over its quota. Once the node has stopped, nothing is allowed.
#[derive(Clone)]
pub struct LocalAccess {
    broker: Weak<Broker>,
    login: Security,
    /// Those of the listeners for clients.
    listeners: Arc<[Arc<ListenerSecurity>]>,
}

/// Whether a request comes from the gateway of a node, which all its callers share. It has no quota, since the gateway has
/// [charged](LocalAccess::charge) the caller's. As for followers, `CLUSTER_ACTION` is the proof that the client is a node. Without an
/// authorizer it is the nodes' own user, or a listener that knows no users.
pub fn is_gateway(
    broker: &Broker,
    connection: &Connection,
    listener: Option<&ListenerSecurity>,
    client_id: Option<&str>,
) -> bool {
    let is_node = || {
        let (principal, host) = (connection.principal(), connection.client_address.ip());
        let Some(control) = &broker.access else {
            return *principal == node_principal(listener);
        };
        control.of(principal, host).is_none_or(|access| access.has_on_cluster(AclOperation::ClusterAction))
    };
    client_id.is_some_and(|id| id.starts_with(LocalAccess::CLIENT_ID_PREFIX))
        && connection.endpoint.listener == broker.config.listeners.inter_broker_listener
        && !connection.acts_for_user
        && is_node()
}

impl LocalAccess {
    /// How the client ids of a gateway begin. Brokers apply no quotas to such clients with the [login](Self::login) of a node.
    pub const CLIENT_ID_PREFIX: &str = "ottla-gateway-";

    /// The message of a SaslAuthenticate request by which a node asks another for its [key](Self::ticket_key).
    pub const TICKET_KEY_REQUEST: &[u8] = b"\0ottla.ticket-key\0";

    /// The beginning of such a message by which a node asks for the samples of another node's console.
    pub const CONSOLE_SAMPLES_REQUEST: &[u8] = b"\0ottla.console-samples\0";

    /// The clients of a node, as long as it runs.
    pub fn new(
        broker: &Arc<Broker>,
        login: Security,
        listeners: impl IntoIterator<Item = Arc<ListenerSecurity>>,
    ) -> Self {
        Self { broker: Arc::downgrade(broker), login, listeners: listeners.into_iter().collect() }
    }

    /// Checks that a user could log in with this password at one of the node's listeners for clients, by PLAIN or SCRAM, or that the
    /// directory has it. That takes a millisecond or more.
    ///
    /// # Errors
    ///
    /// Why the user is not admitted.
    pub fn check_password(&self, user: &str, password: &str) -> Result<Principal, PasswordError> {
        let wrong = || PasswordError::Wrong("user or password is wrong".to_owned());
        let broker = self.broker.upgrade().ok_or_else(wrong)?;
        let accepts = |listener: &Arc<ListenerSecurity>| {
            let Some(sasl) = &listener.sasl else { return false };
            let credentials = &listener.credentials;
            sasl.mechanisms.iter().any(|(mechanism, _)| match mechanism {
                Mechanism::Plain => {
                    !credentials.asks_directory(user)
                        && credentials.check_password(user, &Secret::from(password)).is_ok()
                        && !self.is_internal_user(&broker, listener, user)
                }
                Mechanism::Scram(mechanism) => credentials
                    .scram_credential(*mechanism, user)
                    .is_some_and(|credential| is_of_password(&credential, *mechanism, password)),
                Mechanism::Oauthbearer | Mechanism::Gssapi => false,
            })
        };

        if self.listeners.iter().any(accepts) {
            return Ok(Principal::user(user));
        }
        broker.identities.check_password(user, &password.into())
    }

    /// The user, with its canonical name, for a name that an identity provider has proved. It may wait for the directory.
    ///
    /// # Errors
    ///
    /// The name belongs to the cluster, or the account is disabled.
    pub fn identify(&self, user: Principal) -> Result<Principal, String> {
        self.broker.upgrade().ok_or("the node has stopped")?.identities.identify(Mechanism::Oauthbearer, user)
    }

    /// Whether the directory has disabled this user.
    pub fn is_disabled(&self, user: &Principal) -> bool {
        self.broker.upgrade().is_some_and(|broker| broker.identities.is_disabled(user))
    }

    /// See [`ChangeIntent::begin`].
    ///
    /// # Errors
    ///
    /// The change must not be made.
    pub async fn begin_change(&self, event: AuditEvent) -> Result<ChangeIntent, String> {
        ChangeIntent::begin(&*self.broker.upgrade().ok_or("the node has stopped")?, event).await
    }

    /// Whether a user who has logged in by a password still exists.
    pub fn has_user(&self, user: &str) -> bool {
        self.listeners.iter().any(|listener| listener.credentials.has_user(user))
    }

    /// The shortest `connections.max.reauth.ms` of the listeners for clients.
    pub fn session_max(&self) -> Option<Duration> {
        let mechanisms =
            self.listeners.iter().flat_map(|listener| &listener.sasl).flat_map(|sasl| &sasl.mechanisms);
        mechanisms
            .filter_map(|(_, ms)| u64::try_from(*ms).ok())
            .filter(|ms| *ms > 0)
            .min()
            .map(Duration::from_millis)
    }

    /// Where the node notes logins, denials and changes, as long as it runs.
    pub fn audit(&self) -> Option<Arc<Audit>> {
        self.broker.upgrade().map(|broker| Arc::clone(&broker.audit))
    }

    /// The ACLs and groups of this moment; none without an authorizer, or once the node has stopped.
    pub fn authorizer(&self) -> Option<Arc<ottla_security::Authorizer>> {
        Some(self.broker.upgrade()?.access.as_ref()?.authorizer())
    }

    /// The names of the topics that fulfil a condition.
    pub fn topic_names(&self, condition: &dyn Fn(&str) -> bool) -> Vec<String> {
        let Some(broker) = self.broker.upgrade() else { return Vec::new() };
        let image = broker.metadata.image();
        image
            .topics()
            .iter()
            .filter(|topic| condition(&topic.name))
            .map(|topic| topic.name.to_string())
            .collect()
    }

    /// A setting that a topic has of its own.
    pub fn topic_setting(&self, topic: &str, key: &str) -> Option<String> {
        let resource = ottla_controller::image::ConfigResource::topic(topic);
        self.broker.upgrade()?.metadata.peek().configs().value(&resource, key).map(ToString::to_string)
    }

    /// The id of a topic, and the leader epoch of each partition.
    pub fn topic_epochs(&self, topic: &str) -> Option<(ottla_wire::Uuid, Vec<i32>)> {
        let topic = Arc::clone(self.broker.upgrade()?.metadata.peek().topics().topic_by_name(topic)?);
        Some((topic.id, topic.partitions.values().map(|partition| partition.leader_epoch.0).collect()))
    }

    /// Whether a quota limits the bytes that a user fetches with this client id.
    pub fn has_fetch_quota(&self, principal: &Principal, client_id: &str) -> bool {
        let Some(broker) = self.broker.upgrade() else { return false };
        let account = broker.quotas.open_account(|| Arc::new(principal.clone()), Some(&client_id.into()));
        account.is_some_and(|account| broker.quotas.fetch_bytes_max(&account) < i32::MAX)
    }

    /// Whether a listener's user of PLAIN is not meant for clients. A node with several listeners may keep the inter-broker one from
    /// them, and with it its users. If no other listener takes passwords, clients use that one too, but not as the nodes' own user.
    fn is_internal_user(&self, broker: &Broker, listener: &ListenerSecurity, user: &str) -> bool {
        let inter_broker = &broker.config.listeners.inter_broker_listener;
        if listener.endpoint.listener != *inter_broker || self.listeners.len() == 1 {
            return false;
        }
        let others = self.listeners.iter().filter(|other| other.endpoint.listener != *inter_broker);
        let mut mechanisms = others.flat_map(|other| &other.sasl).flat_map(|sasl| &sasl.mechanisms);
        mechanisms.any(|(mechanism, _)| matches!(mechanism, Mechanism::Plain | Mechanism::Scram(_)))
            || listener.node_user.as_ref().is_some_and(|own| own.expose() == user)
    }

    /// The user of a bearer token that one of the node's listeners for clients accepts.
    ///
    /// # Errors
    ///
    /// None does. The text is for the log.
    pub fn user_of_token(&self, token: &str) -> Result<BearerIdentity, String> {
        let broker = self.broker.upgrade().ok_or("the node has stopped")?;
        let inter_broker = &broker.config.listeners.inter_broker_listener;
        let with_sasl: Vec<_> = self.listeners.iter().filter(|listener| listener.sasl.is_some()).collect();
        let mut outcome = Err("OAUTHBEARER is not enabled on any listener".to_owned());
        for listener in &with_sasl {
            let is_internal = with_sasl.len() > 1 && listener.endpoint.listener == *inter_broker;
            let mut mechanisms = listener.sasl.iter().flat_map(|sasl| &sasl.mechanisms);
            if is_internal || !mechanisms.any(|(mechanism, _)| *mechanism == Mechanism::Oauthbearer) {
                continue;
            }
            outcome = match listener.credentials.check_bearer_token(broker.now(), &token.into()) {
                Ok(identity) if identity.expires > broker.now() => {
                    return Ok(BearerIdentity { principal: self.identify(identity.principal)?, ..identity });
                }
                Ok(_) => Err("the token has expired".to_owned()),
                Err(refused) => Err(refused.reason),
            };
        }
        outcome
    }

    /// Whether a caller may do this to a resource. The service notes a denial, if it matters.
    pub fn allows(&self, caller: &Caller, operation: AclOperation, kind: ResourceType, name: &str) -> bool {
        let Some(broker) = self.broker.upgrade() else { return false };
        let Some(control) = &broker.access else { return true };
        broker.identities.directory.iter().for_each(|directory| directory.watch(&caller.principal));

        let access = control.of(Arc::new(caller.principal.clone()), caller.address);
        access.is_none_or(|access| {
            access.with_grants(Some(Arc::clone(&caller.grants))).hides_nothing(operation, kind, name)
        })
    }

    /// The random key by which the node's services sign tickets; none once the node has stopped.
    pub fn ticket_key(&self) -> Option<[u8; 16]> {
        self.broker.upgrade().map(|broker| broker.ticket_key)
    }

    /// Charges a client's quota for bytes that it has produced or fetched. Returns how long it must pause.
    pub fn charge(&self, principal: &Principal, kind: QuotaKind, bytes: usize) -> Duration {
        let Some(broker) = self.broker.upgrade() else { return Duration::ZERO };
        // With one client id for all, callers would share a default quota for client ids.
        let client_id = format!("{}{}", Self::CLIENT_ID_PREFIX, principal.name()).into();
        let account = broker.quotas.open_account(|| Arc::new(principal.clone()), Some(&client_id));
        account.map_or(Duration::ZERO, |account| broker.quotas.charge_bytes(kind, &account, bytes))
    }

    /// The login with which this node connects to the brokers of its cluster, itself included. It follows renewed certificates.
    ///
    /// # Errors
    ///
    /// The node has stopped.
    pub fn login(&self) -> Result<Security, String> {
        self.broker.upgrade().ok_or("the node has stopped")?;
        Ok(self.login.clone())
    }
}

fn is_of_password(credential: &ScramCredential, mechanism: ScramMechanism, password: &str) -> bool {
    let salt = credential.salt.clone();
    let made = ScramCredential::from_password(mechanism, password, salt, credential.iterations);
    verify_slices_are_equal(&made.stored_key, &credential.stored_key).is_ok()
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};

    use ottla_config::Endpoint;
    use ottla_security::{
        AccessRule, AccessRules, ClientQuotas, PatternType, Permission, QuotaEntity, QuotaKey, QuotaName,
    };
    use ottla_wire::api::ApiKey;

    use super::*;
    use crate::security::AUTHORIZER_CLASS;
    use crate::testing::Rig;

    const HOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    #[test]
    fn passwords_are_those_of_the_listeners() {
        let module =
            "org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=\"pencil\";";
        let rig = Rig::with_config(&format!(
            "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\n\
             sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256\n\
             sasl.mechanism.inter.broker.protocol=PLAIN\n\
             listener.name.plaintext.plain.sasl.jaas.config={module}\n"
        ));
        let config = &rig.broker.config;
        let security = |endpoint: &Endpoint| {
            Arc::new(
                ListenerSecurity::new(config, endpoint, &rig.broker.metadata, &rig.broker.identities)
                    .unwrap(),
            )
        };
        let access = LocalAccess::new(
            &rig.broker,
            Security::default(),
            config.listeners.listeners.iter().map(security),
        );
        assert_eq!(
            [("alice", "pencil"), ("alice", "pen"), ("bob", "pencil")]
                .map(|(user, word)| access.check_password(user, word).is_ok()),
            [true, false, false]
        );
    }

    #[test]
    fn plain_users_of_the_inter_broker_listener() {
        let module = "org.apache.kafka.common.security.plain.PlainLoginModule required";
        let accepted = |protocol: &str| {
            let rig = Rig::with_config(&format!(
                "listeners=INTERNAL://:1,CLIENTS://:2,CONTROLLER://:9093\n\
                 advertised.listeners=INTERNAL://a:1,CLIENTS://a:2\n\
                 listener.security.protocol.map=INTERNAL:SASL_PLAINTEXT,CLIENTS:{protocol},CONTROLLER:PLAINTEXT\n\
                 inter.broker.listener.name=INTERNAL\n\
                 sasl.enabled.mechanisms=PLAIN\n\
                 sasl.mechanism.inter.broker.protocol=PLAIN\n\
                 listener.name.internal.plain.sasl.jaas.config={module} username=node password=x user_node=x user_tool=x;\n\
                 listener.name.clients.plain.sasl.jaas.config={module} user_ann=x;\n"
            ));
            let config = &rig.broker.config;
            let security = |endpoint: &Endpoint| {
                Arc::new(
                    ListenerSecurity::new(config, endpoint, &rig.broker.metadata, &rig.broker.identities)
                        .unwrap(),
                )
            };
            let access = LocalAccess::new(
                &rig.broker,
                Security::default(),
                config.listeners.broker_listeners().map(security),
            );
            ["node", "tool", "ann"].map(|user| access.check_password(user, "x").is_ok())
        };
        assert_eq!(accepted("SASL_PLAINTEXT"), [false, false, true]);
        assert_eq!(accepted("PLAINTEXT"), [false, true, false]);
    }

    #[test]
    fn only_nodes_count_as_gateways() {
        let is_gateway = |super_user: &str, client_id| {
            let rig = Rig::with_config(&format!(
                "authorizer.class.name={AUTHORIZER_CLASS}\nsuper.users={super_user}\n"
            ));
            rig.broker.access.as_ref().unwrap().set_rules(AccessRules::new([]));
            is_gateway(&rig.broker, &rig.context(ApiKey::Produce, 9).connection, None, client_id)
        };
        assert!(is_gateway("User:ANONYMOUS", Some("ottla-gateway-mqtt")));
        assert!(!is_gateway("User:node", Some("ottla-gateway-mqtt")));
        assert!(!is_gateway("User:ANONYMOUS", Some("mqtt")) && !is_gateway("User:ANONYMOUS", None));
    }

    #[test]
    fn scram_password_is_compared_by_its_key() {
        let mechanism = ScramMechanism::Sha256;
        let credential = ScramCredential::from_password(mechanism, "pencil", b"salt".to_vec(), 4096);
        assert!(is_of_password(&credential, mechanism, "pencil"));
        assert!(!is_of_password(&credential, mechanism, "pen"));
    }

    #[test]
    fn topics_need_rules_only_with_an_authorizer() {
        let allows = |rig: &Rig, user: &str, topic: &str| {
            let access = LocalAccess::new(&rig.broker, Security::default(), []);
            access.allows(
                &Caller::new(Principal::user(user), HOST),
                AclOperation::Write,
                ResourceType::Topic,
                topic,
            )
        };
        assert!(allows(&Rig::new(), "webhook.a", "payments"));
        let rig = Rig::with_config(
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
                                    super.users=User:root\n",
        );
        let rule = AccessRule {
            resource_type: ResourceType::Topic,
            pattern_type: PatternType::Literal,
            resource_name: "payments".into(),
            principal: "User:webhook.a".into(),
            host: "*".into(),
            operation: AclOperation::Write,
            permission: Permission::Allow,
        };
        rig.broker.access.as_ref().unwrap().set_rules(AccessRules::new([rule]));
        assert_eq!(
            [
                ("webhook.a", "payments"),
                ("webhook.a", "orders"),
                ("webhook.b", "payments"),
                ("root", "orders")
            ]
            .map(|(user, topic)| allows(&rig, user, topic)),
            [true, false, false, true]
        );
    }

    #[test]
    fn bytes_are_charged_to_the_user() {
        let rig = Rig::new();
        let access = LocalAccess::new(&rig.broker, Security::default(), []);
        let charge = |user: &str| access.charge(&Principal::user(user), QuotaKind::Produce, 100_000);
        assert_eq!(charge("webhook.a"), Duration::ZERO);
        let mut limits = ClientQuotas::new();
        let entity = QuotaEntity::User(QuotaName::Named("webhook.a".into()));
        limits.set(QuotaKey { entity, kind: QuotaKind::Produce }, 1000.0);
        rig.broker.quotas.set_limits(Arc::new(limits));
        assert!(charge("webhook.a") > Duration::from_secs(10));
        assert_eq!(charge("webhook.b"), Duration::ZERO);
    }

    #[test]
    fn stopped_node_allows_nothing() {
        let rig = Rig::new();
        let access = LocalAccess::new(&rig.broker, Security::default(), []);
        drop(rig);
        assert!(!access.allows(&Caller::local_anonymous(), AclOperation::Write, ResourceType::Topic, "t"));
        assert_eq!(access.login().err().as_deref(), Some("the node has stopped"));
    }
}
