//! The Kafka cluster of a service: clients for the service and for its callers, and the callers' rights.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::consumer::{MemoryAccount, ReaderKind, Sharing};
use ottla_link::Delegation;
use ottla_security::{
    AUDIT_TOPIC, AclOperation, AuditEvent, AuditKind, Caller, Principal, QuotaKind, ResourceType,
};

use crate::memory::NodeMemory;
use crate::{HostNode, KafkaLogin};
use crate::{ReadAccess, SharingRule};

/// The cluster that a service works on. Cheap to clone.
#[derive(Clone)]
pub struct Cluster {
    inner: Arc<Inner>,
    own: Arc<KafkaLogin>,
    /// The service's name in the audit log and in the report of memory.
    service: &'static str,
}

struct Inner {
    memory: NodeMemory,
    /// None for a standalone service, whose callers all have its own rights.
    node: Option<Arc<dyn HostNode>>,
    /// A listener without TLS and SASL.
    open_listener: Option<KafkaLogin>,
}

/// A caller lacks a right. The text names the ACL that would give it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{principal} lacks the {operation} permission on {}{}", resource(*.kind, .name), if *.is_disabled { DISABLED } else { "" })]
pub struct Denied {
    /// The caller.
    pub principal: Principal,
    /// What it wanted to do.
    pub operation: AclOperation,
    /// The type of the resource.
    pub kind: ResourceType,
    /// The name of the resource.
    pub name: String,
    /// Whether the cause is the caller's account, so that no ACL helps.
    pub is_disabled: bool,
}

const DISABLED: &str = ", since its account is disabled, renamed or deleted in the directory; an administrator can transfer \
     its jobs to a team";

fn resource(kind: ResourceType, name: &str) -> String {
    match kind {
        ResourceType::Cluster => "the cluster".to_owned(),
        _ => format!("the {} {name}", kind.name().to_lowercase().replace('_', " ")),
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Cluster").field(&self.own.servers()).finish()
    }
}

impl Cluster {
    /// For a service in a process of its own. It cannot act for other users.
    pub fn standalone(own: KafkaLogin) -> Self {
        Self::new(Arc::new(Inner { memory: NodeMemory::new(None), node: None, open_listener: None }), own, "")
    }

    /// For a service in a node, whose login at the inter-broker listener is `own`. `open_listener` is the node's first listener if
    /// that has neither TLS nor SASL.
    pub fn of_node(
        node: Arc<dyn HostNode>,
        own: KafkaLogin,
        open_listener: Option<KafkaLogin>,
        memory: NodeMemory,
    ) -> Self {
        Self::new(Arc::new(Inner { memory, node: Some(node), open_listener }), own, "")
    }

    fn new(inner: Arc<Inner>, own: KafkaLogin, service: &'static str) -> Self {
        let rule = inner.node.clone().map_or(SharingRule::Fixed(Sharing::Login), SharingRule::Node);
        let own = own.with_reads(ReadAccess { reads: inner.memory.reads().clone(), service, rule });
        Self { inner, own: Arc::new(own), service }
    }

    /// The same cluster for the service with this name.
    #[must_use]
    pub fn of_service(&self, service: &'static str) -> Self {
        Self::new(Arc::clone(&self.inner), self.own().clone(), service)
    }

    /// The memory of the process.
    pub fn memory(&self) -> &NodeMemory {
        &self.inner.memory
    }

    /// The account for what this service holds for its clients.
    pub fn client_memory(&self) -> MemoryAccount {
        self.memory().reads().account(self.service, ReaderKind::Client)
    }

    /// An event of a caller at this service.
    pub fn event(&self, kind: AuditKind, caller: &Caller, operation: &str) -> AuditEvent {
        AuditEvent::of(kind, caller, self.service, operation)
    }

    /// Takes an event to the node's log and audit log.
    pub fn audit(&self, event: AuditEvent) {
        self.node().into_iter().for_each(|node| node.audit(event.clone()));
    }

    /// Whether the cluster has an audit log that the caller may read.
    pub fn reads_audit_trail(&self, caller: &Caller) -> bool {
        self.authorizer().is_some_and(|authorizer| authorizer.is_audit_trail(AUDIT_TOPIC))
            && self.allows(caller, AclOperation::Read, ResourceType::Topic, AUDIT_TOPIC)
    }

    /// The login that alone may write the audit log.
    pub fn audit_writer(&self) -> KafkaLogin {
        let delegation = Delegation { caller: Principal::AUDIT_WRITER.into(), is_optional: false };
        KafkaLogin::new(self.own().servers(), self.own().security().delegated(delegation))
    }

    /// Checks that a user may act as a team.
    ///
    /// # Errors
    ///
    /// Why it may not.
    pub fn check_acting(&self, user: &Principal, team: &Principal) -> Result<(), String> {
        self.authorizer().ok_or("teams require a node with authorizer.class.name")?.check_acting(user, team)
    }

    /// Checks that the caller gains no right by a job of its own, which lacks the groups of its token.
    ///
    /// # Errors
    ///
    /// Why a team must own the job.
    pub fn check_lasting(&self, caller: &Caller) -> Result<(), String> {
        self.authorizer().map_or(Ok(()), |acls| acls.check_lasting(&caller.principal))
    }

    /// The fields that are hidden from the caller.
    pub fn masks(&self, caller: &Caller) -> crate::Masks {
        self.node().map(|node| node.masks(caller)).unwrap_or_default()
    }

    /// Whether the caller is this owner of a job, or may act as it.
    pub fn is_owner(&self, caller: &Caller, owner: &Principal) -> bool {
        let is_same =
            || self.authorizer().is_some_and(|authorizer| authorizer.is_same_user(&caller.principal, owner));
        *owner == caller.principal
            || is_same()
            || owner.is_group() && self.check_acting(&caller.principal, owner).is_ok()
    }

    /// Whether the caller is a member of a team with its own name.
    pub fn has_namesake_team(&self, caller: &Caller) -> bool {
        let team = Principal::group(caller.principal.name());

        // A token may have a private group of its user, which no ACL names.
        self.authorizer().is_some_and(|authorizer| {
            authorizer.groups_of(&caller.principal).any(|group| group == team.as_str())
                && authorizer
                    .rules()
                    .is_some_and(|rules| rules.principals().any(|known| known == team.as_str()))
        })
    }

    /// The ACLs and groups of this moment; none without a node or an authorizer.
    pub fn authorizer(&self) -> Option<Arc<ottla_security::Authorizer>> {
        self.node()?.authorizer()
    }

    /// Notes that a caller reads what a topic has, if the reads of that topic are audited.
    pub fn note_read(&self, caller: &Caller, topic: &str, detail: &str) {
        if self.node().is_some_and(|node| node.audits_reads(topic)) {
            self.audit(
                self.event(AuditKind::Read, caller, AclOperation::Read.name())
                    .on("TOPIC", topic)
                    .with(detail),
            );
        }
    }

    /// The node that the service runs in.
    pub fn node(&self) -> Option<&Arc<dyn HostNode>> {
        self.inner.node.as_ref()
    }

    /// Whether callers can have different rights.
    pub fn has_acls(&self) -> bool {
        self.node().is_some_and(|node| node.has_authorizer())
    }

    /// The service's own login, for its own topics. What it does with it for a caller, it must [check](Self::require) first.
    pub fn own(&self) -> &KafkaLogin {
        &self.own
    }

    /// A login with the rights, grants and quotas of a caller. The brokers decide each request by the ACLs of that moment.
    ///
    /// Grants do not count for requests that a broker passes on to the controller, such as CreateTopics.
    pub fn acting_for(&self, caller: &Caller) -> KafkaLogin {
        let Some(node) = self.node() else { return self.own().clone() };
        let rule = SharingRule::Caller(Arc::clone(node), caller.clone());
        self.login_of(caller).with_reads(ReadAccess {
            reads: self.memory().reads().clone(),
            service: self.service,
            rule,
        })
    }

    fn login_of(&self, caller: &Caller) -> KafkaLogin {
        let own = self.own();
        // This way needs nothing of other brokers, which may be older or Apache Kafka.
        if let Some(open) = self.inner.open_listener.as_ref().filter(|_| caller.is_anonymous())
            && (!self.has_acls() || self.needs_no_grants(caller))
        {
            return open.clone();
        }
        let delegation = Delegation { caller: caller.to_bytes().into(), is_optional: !self.has_acls() };
        KafkaLogin::new(own.servers(), own.security().delegated(delegation))
    }

    /// Whether the caller is on this machine, and has by its ACLs what its grants would give it.
    fn needs_no_grants(&self, caller: &Caller) -> bool {
        let plain = caller.with_grants([]);
        let has = |grant: &ottla_security::ServiceResource| {
            let operation = if grant.resource_type == ResourceType::Group {
                AclOperation::Read
            } else {
                AclOperation::Write
            };
            [operation, AclOperation::Read]
                .iter()
                .all(|operation| self.allows(&plain, *operation, grant.resource_type, &grant.name))
        };
        caller.address.is_loopback() && caller.grants.iter().all(has)
    }

    /// Whether the caller may do this. For lists that leave out what the caller may not see.
    pub fn allows(&self, caller: &Caller, operation: AclOperation, kind: ResourceType, name: &str) -> bool {
        self.node().is_none_or(|node| node.allows(caller, operation, kind, name))
    }

    /// Describes a permission that the caller lacks.
    pub fn denial(&self, caller: &Caller, operation: AclOperation, kind: ResourceType, name: &str) -> Denied {
        let is_disabled = self.node().is_some_and(|node| node.is_disabled(&caller.principal));
        Denied { principal: caller.principal.clone(), operation, kind, name: name.to_owned(), is_disabled }
    }

    /// Checks that the caller may do this.
    ///
    /// # Errors
    ///
    /// It may not. The node logs that, as for Kafka's clients.
    pub fn require(
        &self,
        caller: &Caller,
        operation: AclOperation,
        kind: ResourceType,
        name: &str,
    ) -> Result<(), Denied> {
        if self.allows(caller, operation, kind, name) {
            // The service may read with its own login, or from memory, so that no broker sees the caller.
            if (operation, kind) == (AclOperation::Read, ResourceType::Topic) {
                self.note_read(caller, name, "");
            }
            return Ok(());
        }
        self.audit(self.event(AuditKind::Denial, caller, operation.name()).on(kind.name(), name));
        Err(self.denial(caller, operation, kind, name))
    }

    /// Whether the caller may alter the cluster, and so could give itself any right.
    pub fn is_administrator(&self, caller: &Caller) -> bool {
        self.allows(caller, AclOperation::Alter, ResourceType::Cluster, ResourceType::CLUSTER_NAME)
    }

    /// Checks that the caller is an [administrator](Self::is_administrator).
    ///
    /// # Errors
    ///
    /// It is not.
    pub fn require_administrator(&self, caller: &Caller) -> Result<(), Denied> {
        self.require_administrator_for(caller, "")
    }

    /// The same, with a purpose for the audit log.
    ///
    /// # Errors
    ///
    /// The caller is no administrator.
    pub fn require_administrator_for(&self, caller: &Caller, purpose: &str) -> Result<(), Denied> {
        if self.is_administrator(caller) {
            return Ok(());
        }

        let denied =
            self.denial(caller, AclOperation::Alter, ResourceType::Cluster, ResourceType::CLUSTER_NAME);
        self.audit(
            self.event(AuditKind::Denial, caller, denied.operation.name())
                .on(denied.kind.name(), &denied.name)
                .with(purpose),
        );
        Err(denied)
    }

    /// Charges the caller for bytes that a client of the service itself has moved. Returns how long the caller must pause.
    pub fn charge(&self, caller: &Caller, kind: QuotaKind, bytes: usize) -> Duration {
        self.node().map_or(Duration::ZERO, |node| node.charge(caller, kind, bytes))
    }
}

#[cfg(test)]
mod tests {
    use ottla_security::ServiceResource;

    use super::*;
    use crate::testing::{FakeNode, caller};

    #[test]
    fn denial_names_the_missing_right() {
        let cluster = FakeNode::with_acls(&["ann READ TOPIC orders"]).cluster();
        let require = |operation| cluster.require(&caller("ann"), operation, ResourceType::Topic, "orders");
        assert_eq!(require(AclOperation::Describe), Ok(()));
        assert_eq!(
            require(AclOperation::Write).unwrap_err().to_string(),
            "User:ann lacks the WRITE permission on the topic orders"
        );
        assert!(cluster.is_administrator(&caller("admin")) && !cluster.is_administrator(&caller("ann")));
    }

    #[test]
    fn open_listener_only_for_local_anonymous_callers() {
        let node = Arc::new(FakeNode::with_acls(&["ANONYMOUS ALL TOPIC a"]));
        let cluster = Cluster::of_node(
            node,
            KafkaLogin::plain("internal:1"),
            Some(KafkaLogin::plain("open:1")),
            NodeMemory::new(None),
        );
        let granted = |topic| {
            Caller::local_anonymous().with_grants([ServiceResource::literal(ResourceType::Topic, topic)])
        };
        let callers = [granted("a"), granted("b"), caller("ANONYMOUS"), caller("ann")];
        let servers = callers.map(|caller| cluster.acting_for(&caller).servers().to_owned());
        assert_eq!(servers, ["open:1", "internal:1", "internal:1", "internal:1"]);
    }
}
