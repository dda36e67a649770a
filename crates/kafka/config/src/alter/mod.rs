//! Changes requested by IncrementalAlterConfigs.

mod broker;
mod client_metrics;
mod group;
mod listeners;
mod operations;
mod threads;
mod topic;

use std::collections::{BTreeMap, BTreeSet};

use crate::error::ConfigError;
use crate::layers::{self, Layers, Scope};
use crate::resource::Resource;
use crate::server::ServerConfig;

/// How a value is changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Operation {
    /// Replace it.
    Set,
    /// Remove it, so that the default applies.
    Delete,
    /// Append elements to a list.
    Append,
    /// Remove elements from a list.
    Subtract,
}

impl Operation {
    /// The operation with this number in Kafka's protocol.
    pub const fn from_id(id: i8) -> Option<Self> {
        match id {
            0 => Some(Self::Set),
            1 => Some(Self::Delete),
            2 => Some(Self::Append),
            3 => Some(Self::Subtract),
            _ => None,
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Set => "SET",
            Self::Delete => "DELETE",
            Self::Append => "APPEND",
            Self::Subtract => "SUBTRACT",
        }
    }
}

/// A change of one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The key.
    pub name: String,
    /// The operation.
    pub operation: Operation,
    /// The value; `None` to delete it.
    pub value: Option<String>,
}

/// Why a change is refused: an error code of Kafka's protocol, with Kafka's message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AlterError {
    /// `INVALID_REQUEST`.
    #[error("{0}")]
    InvalidRequest(String),
    /// `INVALID_CONFIG`.
    #[error("{0}")]
    InvalidConfig(String),
}

impl AlterError {
    /// The number of the error in Kafka's protocol.
    pub const fn code(&self) -> i16 {
        match self {
            Self::InvalidRequest(_) => 42,
            Self::InvalidConfig(_) => 40,
        }
    }
}

/// The message of the first error.
fn first(errors: Vec<ConfigError>) -> String {
    errors.into_iter().next().map(|error| error.message).unwrap_or_default()
}

/// Checks changes of a resource and returns its new values.
///
/// `existing` are the resource's current values. `layers` and `current` are those of the node that checks: the broker
/// for brokers, the controller for other resources. The caller must check that the resource exists.
///
/// # Errors
/// If the changes contradict each other, or a new value is invalid.
pub fn validate_alter(
    layers: &Layers,
    current: &ServerConfig,
    resource: &Resource,
    existing: &BTreeMap<String, String>,
    changes: &[Change],
) -> Result<BTreeMap<String, String>, AlterError> {
    check_changes(changes)?;
    let scope = match resource {
        Resource::ClusterDefault => Some(Scope::Cluster),
        Resource::Broker(id) if *id == current.node_id => Some(Scope::Broker),
        Resource::Broker(id) => {
            let message = format!("Unexpected broker id, expected {}, but received {id}", current.node_id);
            return Err(AlterError::InvalidRequest(message));
        }
        Resource::Topic(_) | Resource::Group(_) | Resource::ClientMetrics(_) => None,
    };
    if let Some(scope) = scope {
        // A value without effect is not checked, so that it does not block other changes.
        let (existing, _) = layers::applicable(existing.clone(), scope);
        let wanted = operations::apply_on_broker(&existing, changes)?;
        broker::check(layers, current, scope, &wanted)?;
    }
    let altered = operations::apply(resource, existing, changes)?;
    match resource {
        Resource::ClusterDefault | Resource::Broker(_) => {}
        Resource::Topic(name) => topic::check(current, name, existing, &altered)?,
        Resource::Group(name) => group::check(current, name, &altered)?,
        Resource::ClientMetrics(name) => client_metrics::check(name, &altered)?,
    }
    Ok(altered)
}

/// Returns the new values of a resource without checking them. The controller uses this for brokers, which check their
/// values themselves.
///
/// # Errors
/// If the changes contradict each other, or append to a key that is no list.
pub fn apply_alter(
    resource: &Resource,
    existing: &BTreeMap<String, String>,
    changes: &[Change],
) -> Result<BTreeMap<String, String>, AlterError> {
    check_changes(changes)?;
    operations::apply(resource, existing, changes)
}

fn check_changes(changes: &[Change]) -> Result<(), AlterError> {
    let names: BTreeSet<&str> = changes.iter().map(|change| change.name.as_str()).collect();
    if names.len() != changes.len() {
        return Err(AlterError::InvalidRequest("Error due to duplicate config keys".to_owned()));
    }
    let lacks_value = |change: &&Change| change.operation != Operation::Delete && change.value.is_none();
    let nulls: Vec<&str> = changes.iter().filter(lacks_value).map(|change| change.name.as_str()).collect();
    if nulls.is_empty() {
        return Ok(());
    }
    Err(AlterError::InvalidRequest(format!("Null value not supported for : {}", nulls.join(", "))))
}
