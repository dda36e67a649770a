//! A node without sockets, for the tests of services.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use ottla_security::{
    AccessRule, AccessRules, AclOperation, AuditEvent, Authorizer, BearerIdentity, Caller, PasswordError,
    PatternType, Permission, Principal, QuotaKind, ResourceType,
};

use crate::{Cluster, FinishChange, HostNode, KafkaLogin};

/// A node where the password of each user is `NAME-secret`, its token is `NAME-token`, and `admin` is a super user. The user
/// `leaver` is deleted after its login.
#[derive(Debug)]
pub struct FakeNode {
    authorizer: Authorizer,
    /// Topics with a key and its value.
    pub settings: Vec<(&'static str, &'static str, &'static str)>,
    /// The topics that it lists.
    pub topics: Vec<&'static str>,
    /// Hidden from all users.
    pub masks: crate::Masks,
    /// What it has audited. That includes the reads of the topic `audited`.
    pub events: Arc<parking_lot::Mutex<Vec<AuditEvent>>>,
}

/// The user with this name, on another machine.
pub fn caller(user: &str) -> Caller {
    Caller::new(Principal::user(user), [10, 0, 0, 7].into())
}

impl FakeNode {
    /// Each ACL allows something, and is written as `ann READ TOPIC orders`. A name that ends in `*` is a prefix. With `!`
    /// before the operation, it denies.
    ///
    /// # Panics
    ///
    /// If an ACL has another form.
    pub fn with_acls(acls: &[&str]) -> Self {
        let rule = |acl: &&str| {
            let [user, operation, kind, name] = acl.split(' ').collect::<Vec<_>>()[..] else {
                panic!("{acl} is no ACL")
            };
            let denied = operation.strip_prefix('!');
            let prefix = name.strip_suffix('*').filter(|prefix| !prefix.is_empty());
            AccessRule {
                resource_type: ResourceType::ALL
                    .into_iter()
                    .find(|known| known.name() == kind)
                    .expect("a type of resource"),
                pattern_type: if prefix.is_some() { PatternType::Prefixed } else { PatternType::Literal },
                resource_name: prefix.unwrap_or(name).into(),
                principal: if user.contains(':') { user.into() } else { format!("User:{user}").into() },
                host: "*".into(),
                operation: *AclOperation::ALL_VALUES
                    .iter()
                    .find(|known| known.name() == denied.unwrap_or(operation))
                    .expect("an operation"),
                permission: if denied.is_some() { Permission::Deny } else { Permission::Allow },
            }
        };
        let authorizer = Authorizer::new("User:admin", false).expect("a principal");
        Self {
            authorizer: authorizer.with_rules(Arc::new(AccessRules::new(acls.iter().map(rule)))),
            settings: Vec::new(),
            topics: Vec::new(),
            masks: crate::Masks::default(),
            events: Arc::default(),
        }
    }

    /// The cluster of this node. No broker listens at its address.
    pub fn cluster(self) -> Cluster {
        Cluster::of_node(
            Arc::new(self),
            KafkaLogin::plain("127.0.0.1:1"),
            None,
            crate::memory::NodeMemory::new(None),
        )
    }
}

impl HostNode for FakeNode {
    fn id(&self) -> i32 {
        1
    }

    fn has_authorizer(&self) -> bool {
        true
    }

    fn check_password(&self, user: &str, password: &str) -> Result<Principal, PasswordError> {
        let user = user.to_lowercase();
        (password == format!("{user}-secret"))
            .then(|| Principal::user(&user))
            .ok_or_else(|| PasswordError::Wrong(String::new()))
    }

    fn identify(&self, user: Principal) -> Result<Principal, String> {
        Ok(user)
    }

    fn is_disabled(&self, _: &Principal) -> bool {
        false
    }

    fn has_user(&self, user: &str) -> bool {
        user != "leaver"
    }

    fn session_max(&self) -> Option<Duration> {
        None
    }

    fn user_of_token(&self, token: &str) -> Result<BearerIdentity, String> {
        let principal = Principal::user(token.strip_suffix("-token").ok_or("no token")?);
        Ok(BearerIdentity { principal, expires: ottla_record::Timestamp(i64::MAX) })
    }

    fn allows(&self, caller: &Caller, operation: AclOperation, kind: ResourceType, name: &str) -> bool {
        self.authorizer.allows(&caller.principal, caller.address, operation, kind, name)
            || caller.grants.iter().any(|grant| grant.covers(kind, name))
    }

    fn authorizer(&self) -> Option<Arc<Authorizer>> {
        Some(Arc::new(self.authorizer.clone()))
    }

    fn audit(&self, event: AuditEvent) {
        self.events.lock().push(event);
    }

    fn begin_change(&self, _: AuditEvent) -> BoxFuture<'_, Result<FinishChange, String>> {
        let events = Arc::clone(&self.events);
        let finish: FinishChange = Box::new(move |event| Box::pin(async move { events.lock().push(event) }));
        Box::pin(async { Ok(finish) })
    }

    fn audits_reads(&self, topic: &str) -> bool {
        topic == "audited"
    }

    fn topic_epochs(&self, _: &str) -> Option<(ottla_wire::Uuid, Vec<i32>)> {
        None
    }

    fn topic_names(&self, condition: &dyn Fn(&str) -> bool) -> Vec<String> {
        self.topics.iter().filter(|name| condition(name)).map(|&name| name.to_owned()).collect()
    }

    fn topic_setting(&self, topic: &str, key: &str) -> Option<String> {
        self.settings
            .iter()
            .find(|(own, name, _)| (*own, *name) == (topic, key))
            .map(|(.., value)| (*value).to_owned())
    }

    fn masks(&self, _: &Caller) -> crate::Masks {
        self.masks.clone()
    }

    fn has_fetch_quota(&self, caller: &Caller, _: &str) -> bool {
        caller.principal.name() == "throttled"
    }

    fn charge(&self, _: &Caller, _: QuotaKind, _: usize) -> Duration {
        Duration::ZERO
    }

    fn shared_client_prefix(&self) -> &'static str {
        ""
    }

    fn ticket_key(&self) -> [u8; 16] {
        [7; 16]
    }

    fn ticket_key_request(&self) -> &'static [u8] {
        &[]
    }
}
