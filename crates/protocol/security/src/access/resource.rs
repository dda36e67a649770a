//! Resources that ACLs protect.

use std::fmt;

use ottla_wire::ErrorCode;

use super::operation::{AclOperation, Operations};

/// A type of resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(i8)]
pub enum ResourceType {
    /// A topic, by its name.
    Topic = 2,
    /// A group of any type, by its id.
    Group = 3,
    /// The cluster, whose name is `kafka-cluster`.
    Cluster = 4,
    /// A producer's transactional id.
    TransactionalId = 5,
    /// A delegation token, by its id.
    DelegationToken = 6,
    /// A user, as `User:name`, whose delegation tokens others may create or describe.
    User = 7,
}

impl ResourceType {
    /// Name of the only resource of type [`Cluster`](Self::Cluster).
    pub const CLUSTER_NAME: &str = "kafka-cluster";
    /// All types, by number.
    pub const ALL: [Self; 6] =
        [Self::Topic, Self::Group, Self::Cluster, Self::TransactionalId, Self::DelegationToken, Self::User];

    /// The number in requests and records.
    pub const fn id(self) -> i8 {
        self as i8
    }

    /// The type with this number.
    pub fn from_id(id: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|resource_type| resource_type.id() == id)
    }

    /// Kafka's name, such as `TRANSACTIONAL_ID`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Topic => "TOPIC",
            Self::Group => "GROUP",
            Self::Cluster => "CLUSTER",
            Self::TransactionalId => "TRANSACTIONAL_ID",
            Self::DelegationToken => "DELEGATION_TOKEN",
            Self::User => "USER",
        }
    }

    /// The operations that ACLs can allow for it.
    pub const fn operations(self) -> Operations {
        use AclOperation::{
            Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe, DescribeConfigs,
            DescribeTokens, IdempotentWrite, Read, TwoPhaseCommit, Write,
        };
        match self {
            Self::Topic => {
                Operations::of(&[Read, Write, Create, Describe, Delete, Alter, DescribeConfigs, AlterConfigs])
            }
            Self::Group => Operations::of(&[Read, Describe, Delete, DescribeConfigs, AlterConfigs]),
            Self::Cluster => Operations::of(&[
                Create,
                ClusterAction,
                DescribeConfigs,
                AlterConfigs,
                IdempotentWrite,
                Alter,
                Describe,
            ]),
            Self::TransactionalId => Operations::of(&[Describe, Write, TwoPhaseCommit]),
            Self::DelegationToken => Operations::of(&[Describe]),
            Self::User => Operations::of(&[CreateTokens, DescribeTokens]),
        }
    }

    /// The error that a client gets when it is not authorized.
    pub const fn refusal(self) -> ErrorCode {
        match self {
            Self::Topic => ErrorCode::TopicAuthorizationFailed,
            Self::Group => ErrorCode::GroupAuthorizationFailed,
            Self::Cluster => ErrorCode::ClusterAuthorizationFailed,
            Self::TransactionalId => ErrorCode::TransactionalIdAuthorizationFailed,
            Self::DelegationToken | Self::User => ErrorCode::DelegationTokenAuthorizationFailed,
        }
    }
}

impl fmt::Display for ResourceType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// How an ACL names its resources.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(i8)]
pub enum PatternType {
    /// One name; `*` stands for all.
    Literal = 3,
    /// All names with this prefix.
    Prefixed = 4,
}

impl PatternType {
    /// The number in requests and records.
    pub const fn id(self) -> i8 {
        self as i8
    }

    /// The type with this number.
    pub fn from_id(id: i8) -> Option<Self> {
        [Self::Literal, Self::Prefixed].into_iter().find(|pattern_type| pattern_type.id() == id)
    }

    /// Kafka's name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Literal => "LITERAL",
            Self::Prefixed => "PREFIXED",
        }
    }
}

impl fmt::Display for PatternType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn authorized_operations_have_kafkas_bits() {
        let bits = |resource_type: ResourceType| resource_type.operations().bits();
        assert_eq!(bits(ResourceType::Topic), 3576);
        assert_eq!(bits(ResourceType::Group), 3400);
        assert_eq!(bits(ResourceType::Cluster), 8096);
    }
}
