//! Authorization of requests.

use std::net::IpAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use ottla_config::{Endpoint, PlatformConfig, ServerConfig};
use ottla_security::{
    AUDIT_TOPIC, AccessRules, AclOperation, AuditEvent, AuditKind, Authorizer, Caller, CompanyNames,
    MalformedPrincipal, People, Principal, ResourceType, ServiceResource,
};

use super::Audit;

/// The only supported authorizer, by the name of Kafka's class.
pub const AUTHORIZER_CLASS: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// Authorizes requests by the current ACLs.
pub struct AccessControl {
    authorizer: ArcSwap<Authorizer>,
    audit: Arc<Audit>,
}

impl AccessControl {
    /// None if no authorizer is configured, so that all clients may do everything.
    ///
    /// # Errors
    ///
    /// `super.users` has a malformed principal.
    pub fn new(config: &ServerConfig, audit: &Arc<Audit>) -> Result<Option<Self>, MalformedPrincipal> {
        if config.keys.general.authorizer_class_name.is_empty() {
            return Ok(None);
        }
        let allows_all = config.other("allow.everyone.if.no.acl.found");
        let allows_all = allows_all.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
        let authorizer = Authorizer::new(config.other("super.users").unwrap_or_default(), allows_all)?;
        let (keys, mut reserved) = (&config.keys.company, service_resources(&config.keys.platform));
        reserved
            .extend(keys.audit_enable.then(|| ServiceResource::literal(ResourceType::Topic, AUDIT_TOPIC)));
        let mut authorizer = authorizer.with_reserved(reserved);
        if keys.audit_enable {
            authorizer = authorizer.with_audit_trail();
        }
        Ok(Some(Self { authorizer: ArcSwap::from_pointee(authorizer), audit: Arc::clone(audit) }))
    }

    /// Replaces the ACLs. Until the first call, only super users are authorized.
    pub fn set_rules(&self, rules: AccessRules) {
        let rules = Arc::new(rules);
        self.authorizer.rcu(|authorizer| authorizer.with_rules(Arc::clone(&rules)));
    }

    /// Replaces the users and groups of the directory.
    pub(super) fn set_people(&self, people: Arc<People>) {
        self.authorizer.rcu(|authorizer| authorizer.with_people(Arc::clone(&people)));
    }

    pub(super) fn set_company_names(&self, names: CompanyNames) {
        self.authorizer.rcu(|authorizer| authorizer.with_company_names(names.clone()));
    }

    /// The ACLs and groups of this moment.
    pub fn authorizer(&self) -> Arc<Authorizer> {
        self.authorizer.load_full()
    }

    /// The permissions of a client; none if it may do everything.
    pub(crate) fn of(self: &Arc<Self>, principal: Arc<Principal>, host: IpAddr) -> Option<Access> {
        let authorizer = self.authorizer.load_full();
        let control = Arc::clone(self);
        (!authorizer.allows_all(&principal)).then_some(Access {
            control,
            authorizer,
            principal,
            host,
            grants: None,
            endpoint: None,
            member: None,
            is_of_console: false,
        })
    }
}

/// Whether `super.users` names a principal.
pub fn is_super_user(config: &ServerConfig, principal: &Principal) -> bool {
    config.other("super.users").unwrap_or_default().split(';').any(|user| user.trim() == principal.as_str())
}

/// Where the cluster's services keep their state.
fn service_resources(keys: &PlatformConfig) -> Vec<ServiceResource> {
    use ResourceType::{Group, Topic, TransactionalId};
    let runs = |listener: &Option<String>| {
        keys.services_elsewhere || listener.as_ref().is_some_and(|address| !address.is_empty())
    };
    let mut resources = Vec::new();
    if runs(&keys.registry_listener) {
        resources.extend([
            ServiceResource::literal(Topic, "_schemas"),
            ServiceResource::literal(Group, "schema-registry"),
        ]);
    }
    if runs(&keys.sql_listener) {
        resources.extend(
            [Topic, Group, TransactionalId]
                .map(|of| ServiceResource::prefixed(of, "_confluent-ksql-default_")),
        );
        resources.extend([
            ServiceResource::literal(TransactionalId, "default_"),
            ServiceResource::literal(Topic, "_ottla_model_calls"),
            ServiceResource::literal(Topic, "default_ksql_processing_log"),
        ]);
    }
    if runs(&keys.connect_listener) {
        let topics = [
            "connect-configs",
            "connect-offsets",
            "connect-status",
            "connect-configs-java",
            "connect-status-java",
        ];
        resources.extend(topics.map(|topic| ServiceResource::literal(Topic, topic)));
        resources.extend([Group, TransactionalId].map(|of| ServiceResource::prefixed(of, "ottla-connect")));
        resources.push(ServiceResource::prefixed(TransactionalId, "connect-cluster-ottla-connect"));
    }
    let others = [
        (&keys.mqtt_listener, "_ottla_mqtt_"),
        (&keys.webhook_listener, "_ottla_webhooks"),
        (&keys.console_listener, "_ottla_console_changes"),
        (&keys.console_listener, "_ottla_console_boards"),
        (&keys.console_listener, "_ottla_mcp_calls"),
    ];
    resources.extend(
        others
            .iter()
            .filter(|(listener, _)| runs(listener))
            .map(|(_, prefix)| ServiceResource::prefixed(Topic, *prefix)),
    );
    resources
}

/// The permissions of one client.
#[derive(Clone)]
pub struct Access {
    control: Arc<AccessControl>,
    authorizer: Arc<Authorizer>,
    principal: Arc<Principal>,
    host: IpAddr,
    grants: Option<Arc<[ServiceResource]>>,
    /// The listener, for the audit log.
    endpoint: Option<Arc<Endpoint>>,
    /// The user who acts as this team.
    member: Option<Arc<str>>,
    /// See [`Self::for_console`].
    is_of_console: bool,
}

impl Access {
    /// Adds what a service of a node allows this client beside its ACLs.
    pub(crate) fn with_grants(self, grants: Option<Arc<[ServiceResource]>>) -> Self {
        Self { grants, ..self }
    }

    /// Names the listener at which the client is, and the member who acts as a team.
    pub(crate) fn at(self, endpoint: &Arc<Endpoint>, member: Option<Arc<str>>) -> Self {
        Self { endpoint: Some(Arc::clone(endpoint)), member, ..self }
    }

    /// Pages of the console add figures of the cluster if their user may see them. The user has not asked, so a refusal is no denial.
    pub(crate) fn for_console(self, is_of_console: bool) -> Self {
        Self { is_of_console, ..self }
    }

    /// Whether the client would escape a denial without the groups of its login.
    pub fn needs_its_groups(&self) -> bool {
        self.authorizer.check_lasting(&self.principal).is_err()
    }

    /// Whether this topic is the audit log, on which rights for the whole cluster have no effect.
    pub fn is_audit_trail(&self, topic: &str) -> bool {
        self.authorizer.is_audit_trail(topic)
    }

    fn grants(&self) -> impl Iterator<Item = &ServiceResource> {
        self.grants.as_deref().unwrap_or_default().iter()
    }

    /// Whether the client may do this. Logs a denial.
    pub fn allows(&self, operation: AclOperation, resource: ResourceType, name: &str) -> bool {
        let allows = self.hides_nothing(operation, resource, name);
        let is_optional = || {
            self.is_of_console
                && resource == ResourceType::Cluster
                && matches!(operation, AclOperation::Describe | AclOperation::DescribeConfigs)
        };
        if !allows && !is_optional() {
            let port = self.endpoint.as_ref().map_or("", |endpoint| endpoint.listener.as_str());
            let caller = Caller {
                member: self.member.clone(),
                ..Caller::new(Principal::clone(&self.principal), self.host)
            };
            let event = AuditEvent::of(AuditKind::Denial, &caller, port, operation.name());
            self.control.audit.note(event.on(resource.name(), name));
        }
        allows
    }

    /// The same without a log line, for lists that silently omit what the client may not see.
    pub fn hides_nothing(&self, operation: AclOperation, resource: ResourceType, name: &str) -> bool {
        self.authorizer.allows(&self.principal, self.host, operation, resource, name)
            || self.grants().any(|grant| grant.covers(resource, name)) && !self.is_audit_trail(name)
    }

    pub fn topic(&self, operation: AclOperation, name: &str) -> bool {
        self.allows(operation, ResourceType::Topic, name)
    }

    pub fn group(&self, operation: AclOperation, id: &str) -> bool {
        self.allows(operation, ResourceType::Group, id)
    }

    pub fn transaction(&self, operation: AclOperation, id: &str) -> bool {
        self.allows(operation, ResourceType::TransactionalId, id)
    }

    pub fn cluster(&self, operation: AclOperation) -> bool {
        self.allows(operation, ResourceType::Cluster, ResourceType::CLUSTER_NAME)
    }

    /// The same without noting a denial, where another right will do as well.
    pub fn has_on_cluster(&self, operation: AclOperation) -> bool {
        self.hides_nothing(operation, ResourceType::Cluster, ResourceType::CLUSTER_NAME)
    }

    /// Whether the client may do this to at least one topic.
    pub fn any_topic(&self, operation: AclOperation) -> bool {
        self.authorizer.allows_any(&self.principal, self.host, operation, ResourceType::Topic)
            || self.grants().any(|grant| grant.resource_type == ResourceType::Topic)
    }

    /// The authorized operations on a resource, as Kafka's bit field.
    pub fn operations(&self, resource: ResourceType, name: &str) -> i32 {
        self.authorizer.authorized_operations(&self.principal, self.host, resource, name).bits()
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use ottla_security::{AccessRule, PatternType, Permission};

    use super::*;
    use crate::testing::Rig;

    /// Whether ann may write, and describe, the registry's topic with these ACLs.
    fn may_use_schemas(listener: &str, resources: &[(ResourceType, &str)]) -> [bool; 2] {
        let rig = Rig::with_config(&format!(
            "authorizer.class.name={AUTHORIZER_CLASS}\nottla.registry.listener={listener}\n"
        ));
        let control = rig.broker.access.as_ref().unwrap();
        control.set_rules(AccessRules::new(resources.iter().map(|(resource_type, name)| AccessRule {
            resource_type: *resource_type,
            pattern_type: PatternType::Literal,
            resource_name: (*name).into(),
            principal: "User:ann".into(),
            host: "*".into(),
            operation: AclOperation::All,
            permission: Permission::Allow,
        })));
        let access = control.of(Arc::new(Principal::user("ann")), Ipv4Addr::LOCALHOST.into()).unwrap();
        [AclOperation::Write, AclOperation::Describe].map(|operation| access.topic(operation, "_schemas"))
    }

    #[test]
    fn topic_of_a_service_needs_an_acl_with_its_name() {
        let (all, cluster) =
            ((ResourceType::Topic, "*"), (ResourceType::Cluster, ResourceType::CLUSTER_NAME));
        assert_eq!(may_use_schemas("", &[all]), [true, true]);
        assert_eq!(may_use_schemas(":8081", &[all]), [false, true]);
        assert_eq!(may_use_schemas(":8081", &[all, cluster]), [true, true]);
        assert_eq!(may_use_schemas(":8081", &[cluster]), [false, false]);
        assert_eq!(may_use_schemas(":8081", &[(ResourceType::Topic, "_schemas")]), [true, true]);
    }
}
