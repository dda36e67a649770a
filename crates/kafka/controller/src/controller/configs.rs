//! Configurations in the controller: values of topics, and changes of all resources.

use std::collections::BTreeMap;

use ottla_config::{
    AlterError, Change, ConfigEntry, ConfigSource, Definition, GroupConfig, Layers, Operation, Resource,
    ServerConfig, Written, apply_alter, validate_alter,
};
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::metadata::clear_elr::ClearElrRecord;
use ottla_wire::metadata::config::ConfigRecord;
use ottla_wire::{ErrorCode, KafkaString};

use super::error::ApiError;
use super::{Controller, Via, topic_name};
use crate::features::{MetadataVersion, SHARE_VERSION, SHARE_VERSION_DEAD_LETTERS};
use crate::image::{ConfigResource, ConfigResourceType, TopicImage};
use crate::outcome::VersionedRecord;
use crate::state_topics::StateTopic;

/// In-sync replicas that a record needs before it is acknowledged.
pub(super) const MIN_ISR: &str = "min.insync.replicas";
const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";
const CORDONED_LOG_DIRS: &str = "cordoned.log.dirs";

/// The record that sets a value, or removes it.
pub(super) fn record(resource: &ConfigResource, name: &str, value: Option<&str>) -> VersionedRecord {
    let record = ConfigRecord {
        resource_type: resource.resource_type.id(),
        resource_name: resource.name.clone(),
        name: name.into(),
        value: value.map(KafkaString::from),
        ..ConfigRecord::default()
    };
    VersionedRecord::new(record, 0)
}

/// The requested changes of a resource.
pub(super) struct Alteration {
    pub(super) resource: ConfigResource,
    pub(super) changes: Vec<Change>,
    pub(super) is_new: bool,
    pub(super) via: Via,
}

/// The configuration that topics inherit, and against which changes are checked.
pub(super) struct Inherited {
    layers: Layers,
    config: ServerConfig,
}

impl Inherited {
    /// Describes a topic with these overrides.
    pub(super) fn describe_topic(&self, overrides: &Written) -> Vec<ConfigEntry> {
        self.layers.describe_topic(&self.config, overrides)
    }

    /// The source of a new topic's value in the CreateTopics response.
    pub(super) fn source_of(&self, entry: &ConfigEntry) -> ConfigSource {
        match entry.documented {
            Some(key) if entry.source != ConfigSource::Topic => self.layers.inherited_source(key),
            _ => entry.source,
        }
    }
}

impl Controller {
    /// A dynamic value for a topic's key: its own, this node's, or that of all brokers.
    fn dynamic_topic_value(&self, topic: &TopicImage, key: &str) -> Option<&KafkaString> {
        let configs = self.image.configs();
        configs
            .value(&ConfigResource::topic(topic.name.clone()), key)
            .or_else(|| configs.value(&ConfigResource::broker(self.options.node_id), key))
            .or_else(|| configs.value(&ConfigResource::ALL_BROKERS, key))
    }

    /// `min.insync.replicas` of a topic, but at most the number of its replicas.
    pub(super) fn min_isr(&self, topic: &TopicImage) -> usize {
        let dynamic = self.dynamic_topic_value(topic, MIN_ISR);
        let default = self.options.config.topic_defaults.min_insync_replicas;
        let min_isr = dynamic.and_then(|text| text.trim().parse().ok()).unwrap_or(default);
        let replicas = topic.partitions.values().next().map_or(0, |partition| partition.replicas.len());
        usize::try_from(min_isr).unwrap_or(0).min(replicas)
    }

    /// Whether a replica that is not in sync may become leader if no other is left.
    pub(super) fn allows_unclean_elections(&self, topic: &TopicImage) -> bool {
        match self.dynamic_topic_value(topic, UNCLEAN_ELECTION) {
            Some(text) => text.trim().eq_ignore_ascii_case("true"),
            None => self.options.config.topic_defaults.unclean_leader_election_enable,
        }
    }

    /// The configuration that topics inherit from this node, including dynamic values.
    pub(super) fn inherited(&self) -> Inherited {
        let layers = self.layers();
        // Dynamic values that contradict the file have no effect; brokers report them.
        let config = layers.resolve_lenient().map(|(config, _)| config);
        Inherited { layers, config: config.unwrap_or_else(|_| self.options.config.clone()) }
    }

    fn layers(&self) -> Layers {
        let configs = self.image.configs();
        let mut layers = self.options.layers.clone();
        let mut ignored = layers.set_cluster(configs.texts(&ConfigResource::ALL_BROKERS));
        ignored.extend(layers.set_broker(configs.texts(&ConfigResource::broker(self.options.node_id))));
        for reason in ignored {
            tracing::debug!(%reason, "a dynamic configuration value is invalid");
        }
        layers
    }

    /// The records of a change, if its result is valid.
    pub(super) fn alter(
        &self,
        alteration: &Alteration,
        inherited: &Inherited,
    ) -> Result<Vec<VersionedRecord>, ApiError> {
        let Alteration { resource, changes, is_new, via } = alteration;
        let existing = self.image.configs().texts(resource);
        let altered = self.altered(resource, &existing, changes, inherited)?;
        for change in changes {
            let new = altered.get(&change.name).map(String::as_str);
            self.check_change(resource, &change.name, new, existing.get(&change.name), *via)?;
        }
        if !is_new {
            self.check_exists(resource)?;
            check_state_stays(resource, &existing, &altered)?;
        }
        let is_broker = resource.resource_type == ConfigResourceType::Broker;
        let records = changes.iter().filter_map(|change| {
            let (old, new) = (existing.get(&change.name), altered.get(&change.name));
            // Setting the path of a file again makes brokers reload the file.
            let is_told = is_broker || old != new;
            is_told.then(|| record(resource, &change.name, new.map(String::as_str)))
        });
        let mut records = records.collect();
        self.apply_residency(alteration, &altered, &mut records)?;
        Ok(records)
    }

    fn altered(
        &self,
        resource: &ConfigResource,
        existing: &BTreeMap<String, String>,
        changes: &[Change],
        inherited: &Inherited,
    ) -> Result<BTreeMap<String, String>, ApiError> {
        let refused = |error: AlterError| ApiError::new(ErrorCode::from(error.code()), error.to_string());
        let checked = self.checked_resource(resource)?;
        // As in Kafka, errors in the keys come before errors in the topic's name.
        let altered = apply_alter(&checked, existing, changes).map_err(refused)?;
        match &checked {
            // Brokers check changes of their own configuration before they forward them.
            Resource::Broker(_) | Resource::ClusterDefault => return Ok(altered),
            Resource::Topic(name) if !name.is_empty() => topic_name::check(name)?,
            _ => {}
        }
        validate_alter(&inherited.layers, &inherited.config, &checked, existing, changes).map_err(refused)
    }

    fn checked_resource(&self, resource: &ConfigResource) -> Result<Resource, ApiError> {
        let invalid = |message: &str| Err(ApiError::new(ErrorCode::InvalidRequest, message));
        match (resource.resource_type, resource.checked()) {
            (ConfigResourceType::BrokerLogger, _) => invalid("Unknown resource type BROKER_LOGGER"),
            (_, None) => invalid("Unable to parse broker name as a base 10 number."),
            (_, Some(Resource::Broker(id))) if id < 0 => invalid("Invalid negative broker ID."),
            (_, Some(checked)) => Ok(checked),
        }
    }

    /// Refuses changes that are not allowed for the whole cluster.
    fn check_change(
        &self,
        resource: &ConfigResource,
        name: &str,
        new: Option<&str>,
        old: Option<&String>,
        via: Via,
    ) -> Result<(), ApiError> {
        let refused = |message: &str| Err(ApiError::new(ErrorCode::InvalidConfig, message));
        // Kafka 4.4 accepts these keys and then archives records without dead letters. Nodes of 4.3 drop them.
        if new.is_some_and(|value| is_for_dead_letters(resource, name, value.trim()))
            && self.image.features().level(SHARE_VERSION) < SHARE_VERSION_DEAD_LETTERS
        {
            return refused(&format!(
                "{name} requires {SHARE_VERSION} {SHARE_VERSION_DEAD_LETTERS}. Raise it with: ottla \
                 features upgrade --feature {SHARE_VERSION}={SHARE_VERSION_DEAD_LETTERS}"
            ));
        }
        if resource.resource_type != ConfigResourceType::Broker {
            return new.map_or(Ok(()), |_| self.check_key_is_understood(resource, name));
        }
        let elr_enabled = self.image.features().is_elr_enabled();
        match name {
            // A broker refuses this itself, in `ottla_config::validate_alter`.
            "listeners" | "listener.security.protocol.map" if via == Via::Controller && new.is_some() => {
                refused(
                    "Listeners cannot be changed while a node is running; set them in its \
                     configuration file and restart it.",
                )
            }
            MIN_ISR if elr_enabled && !resource.name.is_empty() => {
                refused("Broker-level min.insync.replicas cannot be altered while ELR is enabled.")
            }
            MIN_ISR if elr_enabled && new.is_none() => {
                refused("Cluster-level min.insync.replicas cannot be removed while ELR is enabled.")
            }
            CORDONED_LOG_DIRS if !self.metadata_version()?.has_cordoned_directories() => refused(
                "The cordoned.log.dirs configuration value cannot be set because it requires metadata.version >= \
                 4.3-IV0",
            ),
            CORDONED_LOG_DIRS if via == Via::Controller && !is_subset(new, old) => refused(
                "When updating cordoned.log.dirs via controllers,  the new value must be a subset of the current \
                 configuration value.",
            ),
            _ => Ok(()),
        }
    }

    /// Nodes of 4.3 drop the keys of topics and groups that they do not know, so a value would hold on some nodes only.
    fn check_key_is_understood(&self, resource: &ConfigResource, name: &str) -> Result<(), ApiError> {
        let key = match resource.resource_type {
            ConfigResourceType::Topic => Definition::TOPIC.key(name),
            ConfigResourceType::Group => Definition::GROUP.key(name),
            _ => None,
        };
        if key.is_some_and(|key| key.needs_4_4)
            && let version = self.metadata_version()?
            && version < MetadataVersion::V4_4_IV0
        {
            return Err(ApiError { code: ErrorCode::InvalidConfig, ..ApiError::needs_4_4(name, version) });
        }
        Ok(())
    }

    fn check_exists(&self, resource: &ConfigResource) -> Result<(), ApiError> {
        let name = &resource.name;
        match resource.resource_type {
            ConfigResourceType::Topic if self.image.topics().topic_id(name).is_none() => {
                let message = format!("The topic '{name}' does not exist.");
                Err(ApiError::new(ErrorCode::UnknownTopicOrPartition, message))
            }
            ConfigResourceType::Broker if !name.is_empty() => {
                let id = name.parse().unwrap_or(-1);
                let cluster = self.image.cluster();
                let is_known = cluster.brokers.contains_key(&id)
                    || self.options.static_voters.contains(&id)
                    || cluster.controllers.contains_key(&id);
                let message = || format!("No node with id {name} found.");
                is_known
                    .then_some(())
                    .ok_or_else(|| ApiError::new(ErrorCode::BrokerIdNotRegistered, message()))
            }
            _ => Ok(()),
        }
    }

    /// After a change of `min.insync.replicas`, eligible leader replicas may no longer be eligible, so they are
    /// cleared.
    pub(super) fn clear_elr_records(&self, records: &[VersionedRecord]) -> Vec<VersionedRecord> {
        if !self.image.features().is_elr_enabled() {
            return Vec::new();
        }
        let clear = |record: &VersionedRecord| match &record.record {
            MetadataRecord::Config(config) if config.name.as_str() == MIN_ISR => {
                let is_topic = config.resource_type == ConfigResourceType::Topic.id();
                let topic_name = if is_topic { config.resource_name.clone() } else { KafkaString::EMPTY };
                Some(VersionedRecord::new(ClearElrRecord { topic_name, ..ClearElrRecord::default() }, 0))
            }
            _ => None,
        };
        records.iter().filter_map(clear).collect()
    }

    /// Before eligible leader replicas are enabled, `min.insync.replicas` must be the same for all brokers.
    pub(super) fn elr_safety_records(&self) -> Vec<VersionedRecord> {
        let mut records = Vec::new();
        if self.image.configs().value(&ConfigResource::ALL_BROKERS, MIN_ISR).is_none() {
            records.push(self.cluster_min_isr_record());
        }
        let is_single_broker = |resource: &ConfigResource| {
            resource.resource_type == ConfigResourceType::Broker && !resource.name.is_empty()
        };
        for (resource, values) in self.image.configs().resources() {
            if is_single_broker(resource) && values.contains_key(MIN_ISR) {
                records.push(record(resource, MIN_ISR, None));
            }
        }
        records
    }
}

/// Refuses values with which an internal topic would lose records.
fn check_state_stays(
    resource: &ConfigResource,
    old: &BTreeMap<String, String>,
    new: &BTreeMap<String, String>,
) -> Result<(), ApiError> {
    let (ConfigResourceType::Topic, Some(topic)) = (resource.resource_type, StateTopic::of(&resource.name))
    else {
        return Ok(());
    };
    for key in old.keys().chain(new.keys()) {
        if let Some(safe) =
            topic.violated(key, old.get(key).map(String::as_str), new.get(key).map(String::as_str))
        {
            let message = format!(
                "{} is an internal topic, and requires {key}={safe} to keep its state. Exclude it \
                 from this change.",
                resource.name
            );
            return Err(ApiError::new(ErrorCode::PolicyViolation, message));
        }
    }
    Ok(())
}

/// The changes after which a resource has exactly these values.
pub(super) fn replacing(existing: &BTreeMap<String, String>, wanted: Vec<Change>) -> Vec<Change> {
    let names: std::collections::BTreeSet<String> = wanted.iter().map(|change| change.name.clone()).collect();
    let removed = existing.keys().filter(|name| !names.contains(*name)).map(|name| Change {
        name: name.clone(),
        operation: Operation::Delete,
        value: None,
    });
    let removed: Vec<Change> = removed.collect();
    wanted.into_iter().chain(removed).collect()
}

fn is_subset(new: Option<&str>, old: Option<&String>) -> bool {
    let elements = |text: &str| -> Vec<String> {
        text.trim().split(',').map(|element| element.trim().to_owned()).collect()
    };
    let Some(new) = new.filter(|text| !text.trim().is_empty()) else { return true };
    let old = old.map(|text| elements(text)).unwrap_or_default();
    elements(new).iter().all(|element| old.contains(element))
}

/// Whether a value turns on dead letters, or a part of them.
fn is_for_dead_letters(resource: &ConfigResource, name: &str, value: &str) -> bool {
    match (resource.resource_type, name) {
        (ConfigResourceType::Group, GroupConfig::DEAD_LETTER_TOPIC) => !value.is_empty(),
        (ConfigResourceType::Group, "errors.deadletterqueue.copy.record.enable")
        | (ConfigResourceType::Topic, "errors.deadletterqueue.group.enable") => {
            value.eq_ignore_ascii_case("true")
        }
        _ => false,
    }
}
