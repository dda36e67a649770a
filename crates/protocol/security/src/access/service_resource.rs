//! Topics, groups and transactional ids that belong to a service of the node, such as its schema registry.

use super::{PatternType, ResourceType};

/// One resource of a service, or all whose names have a prefix.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ServiceResource {
    /// Its type.
    pub resource_type: ResourceType,
    /// Whether the name is a prefix.
    pub pattern_type: PatternType,
    /// The name. `*` has no special meaning.
    pub name: String,
}

impl ServiceResource {
    /// The resource with this name.
    pub fn literal(resource_type: ResourceType, name: impl Into<String>) -> Self {
        Self { resource_type, pattern_type: PatternType::Literal, name: name.into() }
    }

    /// All resources whose names begin with the prefix.
    pub fn prefixed(resource_type: ResourceType, prefix: impl Into<String>) -> Self {
        Self { resource_type, pattern_type: PatternType::Prefixed, name: prefix.into() }
    }

    /// Whether a resource is this one, or one of these.
    pub fn covers(&self, resource_type: ResourceType, name: &str) -> bool {
        self.resource_type == resource_type
            && match self.pattern_type {
                PatternType::Literal => name == self.name,
                PatternType::Prefixed => name.starts_with(&self.name),
            }
    }
}
