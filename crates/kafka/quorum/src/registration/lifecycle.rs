//! The state of this broker's registration, and the requests that report it to the controller.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_config::Endpoint;
use ottla_controller::features::{MetadataVersion, VersionRange};
use ottla_controller::log_ends::{self, LogEndReport, ReplicaLogEnd};
use ottla_record::Offset;
use ottla_wire::api::assign_replicas_to_dirs::{
    AssignReplicasToDirsRequest, RequestDirectoryData, RequestPartitionData, RequestTopicData,
};
use ottla_wire::api::broker_heartbeat::BrokerHeartbeatRequest;
use ottla_wire::api::broker_registration::{self, BrokerRegistrationRequest};
use ottla_wire::api::controller_registration::{self, ControllerRegistrationRequest};
use ottla_wire::{KafkaString, Uuid};

use super::{LogEndChange, MisplacedReplica};

/// The data of a node that its registration reports.
#[derive(Debug, Clone)]
pub(crate) struct BrokerIdentity {
    /// `node.id`.
    pub(crate) node_id: i32,
    /// The cluster of its directories.
    pub(crate) cluster_id: String,
    /// Random id of this start.
    pub(crate) incarnation_id: Uuid,
    /// Advertised listeners of the broker, with hosts and ports; empty on a node that is only a controller.
    pub(crate) broker_endpoints: Vec<Endpoint>,
    /// Advertised listeners of the controller, with hosts and ports; empty on a node that is only a broker.
    pub(crate) controller_endpoints: Vec<Endpoint>,
    /// `broker.rack`.
    pub(crate) rack: Option<String>,
    /// The supported levels of features.
    pub(crate) supported_features: BTreeMap<String, VersionRange>,
    /// Ids of the usable log directories.
    pub(crate) directories: Vec<Uuid>,
    /// Ids of log directories that get no new replicas (KIP-1066).
    pub(crate) cordoned_directories: Vec<Uuid>,
    /// The epoch before a clean shutdown; -1 after an unclean one.
    pub(crate) previous_broker_epoch: i64,
}

/// The state of a registration.
#[derive(Debug)]
pub(super) struct Lifecycle {
    identity: BrokerIdentity,
    pub(super) heartbeat_interval: Duration,
    pub(super) broker_epoch: i64,
    /// `metadata.version` at the last registration.
    pub(super) registered_at: Option<MetadataVersion>,
    offline_directories: Vec<Uuid>,
    /// The report that each heartbeat carries.
    log_ends: BTreeMap<(Uuid, i32), ReplicaLogEnd>,
    stage: Stage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Running,
    /// Controlled shutdown: it waits for new leaders of its partitions.
    ShuttingDown,
    /// It sends no more heartbeats: it may stop, or was unregistered.
    Gone,
}

impl Lifecycle {
    pub(super) fn new(identity: BrokerIdentity, heartbeat_interval: Duration) -> Self {
        Self {
            identity,
            heartbeat_interval,
            broker_epoch: -1,
            registered_at: None,
            offline_directories: Vec::new(),
            log_ends: BTreeMap::new(),
            stage: Stage::Running,
        }
    }

    /// Whether the node is a broker.
    pub(super) fn is_broker(&self) -> bool {
        !self.identity.broker_endpoints.is_empty()
    }

    /// Whether the broker sends heartbeats.
    pub(super) fn is_alive(&self) -> bool {
        self.stage != Stage::Gone && self.broker_epoch >= 0
    }

    pub(super) fn begin_shutdown(&mut self) {
        if self.stage == Stage::Running {
            self.stage = Stage::ShuttingDown;
        }
    }

    pub(super) fn is_shutting_down(&self) -> bool {
        self.stage == Stage::ShuttingDown
    }

    pub(super) fn end(&mut self) {
        self.stage = Stage::Gone;
    }

    pub(super) fn fail_directories(&mut self, directories: Vec<Uuid>) {
        for directory in directories {
            if !self.offline_directories.contains(&directory) {
                self.offline_directories.push(directory);
            }
        }
    }

    pub(super) fn change_log_ends(&mut self, changes: &[LogEndChange]) {
        for (partition, end) in changes {
            self.log_ends.remove(partition);
            self.log_ends.extend(end.map(|end| (*partition, end)));
        }
    }

    /// Sets the cordoned directories. Returns whether they have changed.
    pub(super) fn set_cordoned_directories(&mut self, directories: Vec<Uuid>) -> bool {
        let has_changed = self.identity.cordoned_directories != directories;
        self.identity.cordoned_directories = directories;
        has_changed
    }

    pub(super) fn registration(&self) -> BrokerRegistrationRequest {
        use broker_registration::{Feature, Listener};
        let identity = &self.identity;
        let listener = |endpoint: &Endpoint| Listener {
            name: KafkaString::from(endpoint.listener.as_str()),
            host: host_of(endpoint),
            port: endpoint.port,
            security_protocol: endpoint.security_protocol.id(),
            ..Listener::default()
        };
        let features = identity.supported_features.iter().map(|(name, range)| Feature {
            name: KafkaString::from(name.as_str()),
            min_supported_version: range.min,
            max_supported_version: range.max,
            ..Feature::default()
        });
        let reports =
            Feature { name: log_ends::FEATURE.into(), max_supported_version: 1, ..Feature::default() };
        BrokerRegistrationRequest {
            broker_id: identity.node_id,
            cluster_id: KafkaString::from(identity.cluster_id.as_str()),
            incarnation_id: identity.incarnation_id,
            listeners: identity.broker_endpoints.iter().map(listener).collect(),
            features: features.chain([reports]).collect(),
            rack: identity.rack.as_deref().map(KafkaString::from),
            log_dirs: identity.directories.clone(),
            previous_broker_epoch: identity.previous_broker_epoch,
            ..BrokerRegistrationRequest::default()
        }
    }

    /// The registration of the node's controller. `None` if it has none.
    pub(super) fn controller_registration(&self) -> Option<ControllerRegistrationRequest> {
        use controller_registration::{Feature, Listener};
        let identity = &self.identity;
        if identity.controller_endpoints.is_empty() {
            return None;
        }
        let listener = |endpoint: &Endpoint| Listener {
            name: KafkaString::from(endpoint.listener.as_str()),
            host: host_of(endpoint),
            port: endpoint.port,
            security_protocol: endpoint.security_protocol.id(),
            ..Listener::default()
        };
        let features = identity.supported_features.iter().map(|(name, range)| Feature {
            name: KafkaString::from(name.as_str()),
            min_supported_version: range.min,
            max_supported_version: range.max,
            ..Feature::default()
        });
        Some(ControllerRegistrationRequest {
            controller_id: identity.node_id,
            incarnation_id: identity.incarnation_id,
            listeners: identity.controller_endpoints.iter().map(listener).collect(),
            features: features.collect(),
            ..ControllerRegistrationRequest::default()
        })
    }

    /// A report of the directories of replicas. `None` without replicas or while the broker is not registered.
    pub(super) fn assignment(
        &self,
        mut replicas: Vec<MisplacedReplica>,
    ) -> Option<AssignReplicasToDirsRequest> {
        if replicas.is_empty() || !self.is_alive() {
            return None;
        }
        replicas.sort_unstable();
        let in_one_directory = replicas.chunk_by(|one, other| one.directory == other.directory);
        let directories = in_one_directory.map(|replicas| RequestDirectoryData {
            id: replicas[0].directory,
            topics: replicas.chunk_by(|one, other| one.topic_id == other.topic_id).map(topic_of).collect(),
            ..RequestDirectoryData::default()
        });
        Some(AssignReplicasToDirsRequest {
            broker_id: self.identity.node_id,
            broker_epoch: self.broker_epoch,
            directories: directories.collect(),
            ..AssignReplicasToDirsRequest::default()
        })
    }

    /// A heartbeat with the applied metadata offset. It has only fields that the cluster's `metadata.version` supports,
    /// since controllers of older releases do not know the others.
    pub(super) fn heartbeat(
        &self,
        current_metadata_offset: Offset,
        version: Option<MetadataVersion>,
    ) -> BrokerHeartbeatRequest {
        let has_directories = version.is_some_and(MetadataVersion::has_directories);
        let has_cordoned_directories = version.is_some_and(MetadataVersion::has_cordoned_directories);
        BrokerHeartbeatRequest {
            broker_id: self.identity.node_id,
            broker_epoch: self.broker_epoch,
            current_metadata_offset: current_metadata_offset.0,
            want_fence: false,
            want_shut_down: self.stage == Stage::ShuttingDown,
            offline_log_dirs: if has_directories { self.offline_directories.clone() } else { Vec::new() },
            cordoned_log_dirs: has_cordoned_directories.then(|| self.identity.cordoned_directories.clone()),
            unknown_tagged_fields: LogEndReport { replicas: self.log_ends.values().copied().collect() }
                .to_fields(),
        }
    }
}

/// Converts the replicas of one topic.
fn topic_of(replicas: &[MisplacedReplica]) -> RequestTopicData {
    let partition = |replica: &MisplacedReplica| RequestPartitionData {
        partition_index: replica.partition,
        ..RequestPartitionData::default()
    };
    RequestTopicData {
        topic_id: replicas[0].topic_id,
        partitions: replicas.iter().map(partition).collect(),
        ..RequestTopicData::default()
    }
}

fn host_of(endpoint: &Endpoint) -> KafkaString {
    KafkaString::from(endpoint.host.as_deref().unwrap_or("localhost"))
}

#[cfg(test)]
mod tests {
    use ottla_wire::Message;

    use super::*;

    fn identity() -> BrokerIdentity {
        let uuid = |id| Uuid::from_halves(0, id);
        BrokerIdentity {
            node_id: 1,
            cluster_id: "c".to_owned(),
            incarnation_id: uuid(2),
            broker_endpoints: Vec::new(),
            controller_endpoints: Vec::new(),
            rack: None,
            supported_features: BTreeMap::new(),
            directories: vec![uuid(10), uuid(11)],
            cordoned_directories: vec![uuid(10)],
            previous_broker_epoch: 40,
        }
    }

    #[test]
    fn heartbeat_fits_older_controllers() {
        let mut lifecycle = Lifecycle::new(identity(), Duration::from_secs(2));
        lifecycle.fail_directories(vec![Uuid::from_halves(0, 11)]);
        // The levels of Kafka 3.6, 3.7, 4.2 and 4.3, with the versions of the request in these releases.
        for (level, request_version) in [(14, 0), (17, 1), (29, 1), (30, 2)] {
            let heartbeat = lifecycle.heartbeat(Offset(50), MetadataVersion::from_level(level));
            assert!(heartbeat.encoded_len(request_version).is_ok(), "{level}");
            assert_eq!(heartbeat.offline_log_dirs.len(), usize::from(level >= 17));
            assert_eq!(
                heartbeat.cordoned_log_dirs.map(|directories| directories.len()),
                (level >= 30).then_some(1)
            );
        }
    }
}
