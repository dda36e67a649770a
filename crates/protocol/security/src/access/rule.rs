//! A single ACL.

use std::fmt;

use ottla_wire::metadata::access_control_entry::AccessControlEntryRecord;
use ottla_wire::{KafkaString, Uuid};

use super::{AclOperation, PatternType, ResourceType};

/// Whether an ACL allows or denies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(i8)]
pub enum Permission {
    /// Denies, even if other ACLs allow it.
    Deny = 2,
    /// Allows.
    Allow = 3,
}

impl Permission {
    /// The number in requests and records.
    pub const fn id(self) -> i8 {
        self as i8
    }

    /// The permission with this number.
    pub fn from_id(id: i8) -> Option<Self> {
        [Self::Deny, Self::Allow].into_iter().find(|permission| permission.id() == id)
    }

    /// Kafka's name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Deny => "DENY",
            Self::Allow => "ALLOW",
        }
    }
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// An ACL binding: allows or denies a principal an operation on resources.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AccessRule {
    /// Type of the resources.
    pub resource_type: ResourceType,
    /// How to read `resource_name`.
    pub pattern_type: PatternType,
    /// A name or a prefix; the literal `*` stands for all names.
    pub resource_name: KafkaString,
    /// Such as `User:alice`; `User:*` stands for all users.
    pub principal: KafkaString,
    /// IP address of the client, or an [`AddressRange`](super::AddressRange); `*` stands for all.
    pub host: KafkaString,
    /// The operation.
    pub operation: AclOperation,
    /// Allow or deny.
    pub permission: Permission,
}

impl AccessRule {
    /// Stands for all names, hosts or users.
    pub const WILDCARD: &str = "*";
    /// The principal that stands for all users.
    pub const ALL_USERS: &str = "User:*";

    /// An ACL for a topic whose name begins with this is for a subject of the schema registry. No topic has a colon.
    pub const SUBJECT: &str = "subject:";

    /// Reads a record. None if it has numbers of a later release.
    pub fn from_record(record: &AccessControlEntryRecord) -> Option<Self> {
        Some(Self {
            resource_type: ResourceType::from_id(record.resource_type)?,
            pattern_type: PatternType::from_id(record.pattern_type)?,
            resource_name: record.resource_name.clone(),
            principal: record.principal.clone(),
            host: record.host.clone(),
            operation: AclOperation::from_id(record.operation)?,
            permission: Permission::from_id(record.permission_type)?,
        })
    }

    /// Whether a resource exists that both ACLs are about.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.is_about(other.resource_type, &other.resource_name)
            || other.is_about(self.resource_type, &self.resource_name)
    }

    /// The ACL as the console and access reviews show it.
    pub fn to_json(&self) -> serde_json::Value {
        serde_json::json!({
            "principal": self.principal.as_str(),
            "host": self.host.as_str(),
            "operation": self.operation.name(),
            "permission": self.permission.name(),
            "resource": self.resource_type.name(),
            "name": self.resource_name.as_str(),
            "pattern": self.pattern_type.name(),
        })
    }

    /// Whether its pattern includes this resource.
    pub(super) fn is_about(&self, resource_type: ResourceType, name: &str) -> bool {
        self.resource_type == resource_type
            && match self.pattern_type {
                PatternType::Literal => [Self::WILDCARD, name].contains(&self.resource_name.as_str()),
                PatternType::Prefixed => name.starts_with(self.resource_name.as_str()),
            }
    }

    /// The record that creates the ACL.
    pub fn to_record(&self, id: Uuid) -> AccessControlEntryRecord {
        AccessControlEntryRecord {
            id,
            resource_type: self.resource_type.id(),
            resource_name: self.resource_name.clone(),
            pattern_type: self.pattern_type.id(),
            principal: self.principal.clone(),
            host: self.host.clone(),
            operation: self.operation.id(),
            permission_type: self.permission.id(),
            ..AccessControlEntryRecord::default()
        }
    }
}
