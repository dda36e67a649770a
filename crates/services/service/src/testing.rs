//! A node without sockets, for the tests of services.

use std::sync::Arc;
use std::time::Duration;

use ottla_security::{
    AccessRule, AccessRules, AclOperation, Authorizer, Caller, PatternType, Permission, Principal, QuotaKind,
    ResourceType,
};

use crate::{Cluster, HostNode, KafkaLogin};

/// A node where the password of each user is `NAME-secret`, its token is `NAME-token`, and `admin` is a super user.
#[derive(Debug)]
pub struct FakeNode(Authorizer);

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
                principal: format!("User:{user}").into(),
                host: "*".into(),
                operation: *AclOperation::ALL_VALUES
                    .iter()
                    .find(|known| known.name() == denied.unwrap_or(operation))
                    .expect("an operation"),
                permission: if denied.is_some() { Permission::Deny } else { Permission::Allow },
            }
        };
        let authorizer = Authorizer::new("User:admin", false).expect("a principal");
        Self(authorizer.with_rules(Arc::new(AccessRules::new(acls.iter().map(rule)))))
    }

    /// The cluster of this node. No broker listens at its address.
    pub fn cluster(self) -> Cluster {
        Cluster::of_node(Arc::new(self), KafkaLogin::plain("127.0.0.1:1"), None)
    }
}

impl HostNode for FakeNode {
    fn id(&self) -> i32 {
        1
    }

    fn has_authorizer(&self) -> bool {
        true
    }

    fn has_password(&self, user: &str, password: &str) -> bool {
        password.strip_suffix("-secret") == Some(user)
    }

    fn user_of_token(&self, token: &str) -> Result<String, String> {
        token.strip_suffix("-token").map(str::to_owned).ok_or_else(|| "no token".to_owned())
    }

    fn allows(&self, caller: &Caller, operation: AclOperation, kind: ResourceType, name: &str) -> bool {
        self.0.allows(&caller.principal, caller.address, operation, kind, name)
            || caller.grants.iter().any(|grant| grant.covers(kind, name))
    }

    fn allows_silently(
        &self,
        caller: &Caller,
        operation: AclOperation,
        kind: ResourceType,
        name: &str,
    ) -> bool {
        self.allows(caller, operation, kind, name)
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
