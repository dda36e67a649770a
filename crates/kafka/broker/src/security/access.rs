//! Authorization of requests, and the log of denied ones.

use std::net::IpAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use ottla_config::{PlatformConfig, ServerConfig};
use ottla_io::Clock;
use ottla_security::{
    AccessRules, AclOperation, Authorizer, MalformedPrincipal, Principal, ResourceType, ServiceResource,
};
use tracing::info;

use crate::client_log_limiter::ClientLogLimiter;

/// The only supported authorizer, by the name of Kafka's class.
pub const AUTHORIZER_CLASS: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// Authorizes requests by the current ACLs.
pub struct AccessControl {
    authorizer: ArcSwap<Authorizer>,
    /// Limits the log lines about denied requests, which a client may repeat without end.
    log_limiter: ClientLogLimiter,
    clock: Arc<dyn Clock>,
}

impl AccessControl {
    /// None if no authorizer is configured, so that all clients may do everything.
    ///
    /// # Errors
    ///
    /// `super.users` has a malformed principal.
    pub fn new(config: &ServerConfig, clock: &Arc<dyn Clock>) -> Result<Option<Self>, MalformedPrincipal> {
        if config.keys.general.authorizer_class_name.is_empty() {
            return Ok(None);
        }
        let allows_all = config.other("allow.everyone.if.no.acl.found");
        let allows_all = allows_all.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
        let authorizer = Authorizer::new(config.other("super.users").unwrap_or_default(), allows_all)?;
        let authorizer = authorizer.with_reserved(service_resources(&config.keys.platform));
        Ok(Some(Self {
            authorizer: ArcSwap::from_pointee(authorizer),
            log_limiter: ClientLogLimiter::default(),
            clock: Arc::clone(clock),
        }))
    }

    /// Whether the ACLs are loaded. Until then, only super users are authorized.
    pub fn has_rules(&self) -> bool {
        self.authorizer.load().rules().is_some()
    }

    /// Replaces the ACLs.
    pub fn set_rules(&self, rules: AccessRules) {
        let authorizer = self.authorizer.load().with_rules(Arc::new(rules));
        self.authorizer.store(Arc::new(authorizer));
    }

    /// The permissions of a client; none for a super user, who may do everything.
    pub(crate) fn of(self: &Arc<Self>, principal: Arc<Principal>, host: IpAddr) -> Option<Access> {
        let authorizer = self.authorizer.load_full();
        let control = Arc::clone(self);
        (!authorizer.is_super_user(&principal)).then_some(Access {
            control,
            authorizer,
            principal,
            host,
            grants: None,
        })
    }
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
}

impl Access {
    /// Adds what a service of a node allows this client beside its ACLs.
    pub(crate) fn with_grants(self, grants: Option<Arc<[ServiceResource]>>) -> Self {
        Self { grants, ..self }
    }

    fn grants(&self) -> impl Iterator<Item = &ServiceResource> {
        self.grants.as_deref().unwrap_or_default().iter()
    }

    /// Whether the client may do this. Logs a denial.
    pub fn allows(&self, operation: AclOperation, resource: ResourceType, name: &str) -> bool {
        let allows = self.hides_nothing(operation, resource, name);
        let control = &self.control;
        if !allows && let Some(left_out) = control.log_limiter.next_line(control.clock.monotonic()) {
            let (principal, host) = (&self.principal, self.host);
            info!(%principal, %host, %operation, %resource, name, left_out, "denied");
        }
        allows
    }

    /// The same without a log line, for lists that silently omit what the client may not see.
    pub fn hides_nothing(&self, operation: AclOperation, resource: ResourceType, name: &str) -> bool {
        self.authorizer.allows(&self.principal, self.host, operation, resource, name)
            || self.grants().any(|grant| grant.covers(resource, name))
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
