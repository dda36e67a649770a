//! Shared by AlterConfigs and IncrementalAlterConfigs: this broker checks changes to its own configuration, and the
//! controller checks all others.

use std::collections::{BTreeMap, BTreeSet};

use ottla_broker::Broker;
use ottla_config::{AlterError, Change, Operation, Resource, validate_alter};
use ottla_controller::image::{ConfigResource, ConfigResourceType};
use ottla_wire::{ErrorCode, KafkaString};

use super::broker_loggers;

/// The result for a resource: why it is not altered, or `ErrorCode::None`.
pub(super) type Verdict = (ErrorCode, Option<KafkaString>);

/// A resource in a request: its type and name.
pub(super) type ResourceKey = (i8, KafkaString);

pub(super) fn invalid(message: impl Into<String>) -> Verdict {
    (ErrorCode::InvalidRequest, Some(KafkaString::from(message.into())))
}

/// A requested change of one key, whose operation may be invalid.
pub(super) struct RequestedChange<'a> {
    pub(super) name: &'a KafkaString,
    pub(super) value: Option<&'a KafkaString>,
    /// The id of the operation if it is unknown.
    pub(super) change: Result<Change, i8>,
    pub(super) needs_value: bool,
}

/// The kind of request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Request {
    /// AlterConfigs, which replaces all values and does not support loggers.
    ReplaceAll,
    /// IncrementalAlterConfigs.
    Incremental {
        /// Whether the request only checks the changes.
        validate_only: bool,
    },
}

/// The results that this broker can decide; `None` for resources that the controller must decide. A resource that the
/// request names twice is refused.
pub(super) fn preprocess_all<'a>(
    broker: &Broker,
    resources: &[(i8, &'a KafkaString, Vec<RequestedChange<'a>>)],
    request: Request,
) -> Vec<(ResourceKey, Option<Verdict>)> {
    let mut seen = BTreeSet::new();
    let keys = resources.iter().map(|(resource_type, name, _)| (*resource_type, *name));
    let repeated: BTreeSet<_> = keys.filter(|key| !seen.insert(*key)).collect();
    let preprocess = |(resource_type, name, changes): &(i8, &KafkaString, Vec<RequestedChange<'_>>)| {
        let verdict = match repeated.contains(&(*resource_type, *name)) {
            true => Some(invalid("Each resource must appear at most once.")),
            false => preprocess(broker, *resource_type, name, changes, request),
        };
        ((*resource_type, (*name).clone()), verdict)
    };
    resources.iter().map(preprocess).collect()
}

fn preprocess(
    broker: &Broker,
    resource_type: i8,
    name: &KafkaString,
    changes: &[RequestedChange<'_>],
    request: Request,
) -> Option<Verdict> {
    let mut names: Vec<&KafkaString> = changes.iter().map(|change| change.name).collect();
    names.sort_unstable();
    if names.windows(2).any(|pair| pair[0] == pair[1]) {
        return Some(invalid("Error due to duplicate config keys"));
    }
    let nulls = changes.iter().filter(|change| change.needs_value && change.value.is_none());
    let nulls: Vec<&str> = nulls.map(|change| change.name.as_str()).collect();
    if !nulls.is_empty() {
        return Some(invalid(format!("Null value not supported for : {}", nulls.join(", "))));
    }
    match ConfigResourceType::from_id(resource_type) {
        Some(ConfigResourceType::Topic | ConfigResourceType::ClientMetrics | ConfigResourceType::Group) => {
            None
        }
        Some(ConfigResourceType::Broker) => {
            check_broker(broker, name, changes, request == Request::ReplaceAll).err()
        }
        Some(ConfigResourceType::BrokerLogger) => match request {
            Request::Incremental { validate_only } => {
                Some(broker_loggers::alter(broker, name, changes, validate_only))
            }
            Request::ReplaceAll => Some(unknown_type(resource_type)),
        },
        None => Some(unknown_type(resource_type)),
    }
}

fn unknown_type(resource_type: i8) -> Verdict {
    invalid(format!("Unknown resource type {resource_type}"))
}

fn check_broker(
    broker: &Broker,
    name: &KafkaString,
    changes: &[RequestedChange<'_>],
    replaces_all: bool,
) -> Result<(), Verdict> {
    let resource =
        if name.is_empty() { Resource::ClusterDefault } else { Resource::Broker(own_id(broker, name)?) };
    let changes: Result<Vec<Change>, i8> = changes.iter().map(|change| change.change.clone()).collect();
    let changes = changes.map_err(|operation| invalid(format!("Unknown operations type {operation}")))?;
    let existing = if replaces_all {
        BTreeMap::new()
    } else {
        let resource = ConfigResource::new(ConfigResourceType::Broker, name.clone());
        broker.metadata.peek().configs().texts(&resource)
    };
    let (layers, config) = (broker.dynamic_config.layers(), broker.dynamic_config.current());
    validate_alter(&layers, &config, &resource, &existing, &changes).map_err(|error| verdict(&error))?;
    refuse_listeners(&changes)
}

/// Listeners are opened only when the node starts. Accepting a change would suggest that one was closed or opened.
fn refuse_listeners(changes: &[Change]) -> Result<(), Verdict> {
    let is_listener = |change: &&Change| {
        let is_set = change.operation != Operation::Delete;
        is_set && ["listeners", "listener.security.protocol.map"].contains(&change.name.as_str())
    };
    match changes.iter().find(is_listener) {
        None => Ok(()),
        Some(change) => Err(invalid(format!(
            "{} cannot be changed while the node runs; set it in the node's configuration file and restart the node",
            change.name
        ))),
    }
}

fn verdict(error: &AlterError) -> Verdict {
    let code = ErrorCode::from_number(error.code()).unwrap_or(ErrorCode::InvalidRequest);
    (code, Some(KafkaString::from(error.to_string())))
}

/// The resource's broker id, which must be this broker's.
fn own_id(broker: &Broker, name: &KafkaString) -> Result<i32, Verdict> {
    let node_id = broker.config.node_id;
    let id: i32 =
        name.parse().map_err(|_| invalid(format!("Node id must be an integer, but it is: {name}")))?;
    if id == node_id {
        Ok(id)
    } else {
        Err(invalid(format!("Unexpected broker id, expected {node_id}, but received {name}")))
    }
}

/// The results of all resources, in the order of the request. `None` stands for a resource that the controller decided;
/// its result is in `decided`.
pub(super) fn reassemble(
    preprocessed: Vec<(ResourceKey, Option<Verdict>)>,
    mut decided: BTreeMap<ResourceKey, Verdict>,
) -> impl Iterator<Item = (ResourceKey, Verdict)> {
    preprocessed.into_iter().map(move |(key, verdict)| {
        let verdict = verdict.or_else(|| decided.remove(&key));
        (key, verdict.unwrap_or((ErrorCode::UnknownServerError, None)))
    })
}
