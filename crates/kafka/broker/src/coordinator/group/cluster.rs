//! The view of the cluster for group coordinators: the metadata and the configuration of groups.

use std::fmt;
use std::sync::Arc;

use ottla_config::{GroupConfig, ServerConfig, Written};
use ottla_controller::features::MetadataVersion;
use ottla_controller::image::{ConfigResource, ConfigResourceType, MetadataImage, TopicImage};
use ottla_group::{ClusterView, ConsumerGroupTiming, GroupTopic, StreamsGroupSettings};
use ottla_wire::{KafkaString, Uuid};

use crate::partitions::Partitions;

/// The metadata and the configuration of this node.
pub(super) struct GroupCluster {
    image: Arc<MetadataImage>,
    node: Arc<Partitions>,
}

impl GroupCluster {
    pub(super) fn new(image: Arc<MetadataImage>, node: Arc<Partitions>) -> Self {
        Self { image, node }
    }
}

impl GroupCluster {
    /// The settings of a group: from its own configuration if it has one, otherwise from the node's.
    fn settings<T>(
        &self,
        group: &str,
        default: fn(&ServerConfig) -> T,
        overridden: fn(&ServerConfig, &GroupConfig) -> T,
    ) -> T {
        let config = self.node.config();
        let resource = ConfigResource::new(ConfigResourceType::Group, group);
        if self.image.configs().values(&resource).is_none() {
            return default(&config);
        }
        let overrides = Written::from_metadata_log(self.image.configs().texts(&resource));
        match config.group_config(&overrides) {
            Ok(group) => overridden(&config, &group),
            Err(_) => default(&config),
        }
    }
}

impl fmt::Debug for GroupCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GroupCluster").field("version", &self.version()).finish_non_exhaustive()
    }
}

impl ClusterView for GroupCluster {
    fn version(&self) -> i64 {
        self.image.provenance.offset.0
    }

    fn topic(&self, name: &str) -> Option<GroupTopic> {
        self.image.topics().topic_by_name(name).map(|topic| summary(topic))
    }

    fn topic_by_id(&self, id: Uuid) -> Option<GroupTopic> {
        self.image.topics().topic(id).map(|topic| summary(topic))
    }

    fn racks(&self, topic: Uuid, partition: i32) -> Vec<KafkaString> {
        let replicas = self.image.topics().partition(topic, partition).map(|found| found.replicas.as_slice());
        let brokers = replicas.into_iter().flatten().filter_map(|&id| self.image.cluster().broker(id));
        brokers.filter_map(|broker| broker.rack.clone()).collect()
    }

    fn consumer_group_timing(&self, group: &str) -> ConsumerGroupTiming {
        self.settings(group, default_timing, overridden_timing)
    }

    fn share_group_timing(&self, group: &str) -> ConsumerGroupTiming {
        self.settings(group, default_share_timing, overridden_share_timing)
    }

    fn streams_group_settings(&self, group: &str) -> StreamsGroupSettings {
        self.settings(group, default_streams_settings, overridden_streams_settings)
    }

    fn has_static_streams_members(&self) -> bool {
        self.image.features().metadata_version() >= Some(MetadataVersion::V4_4_IV0)
    }
}

fn summary(topic: &TopicImage) -> GroupTopic {
    let partitions = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
    GroupTopic { id: topic.id, name: topic.name.clone(), partitions }
}

fn default_timing(config: &ServerConfig) -> ConsumerGroupTiming {
    let keys = &config.keys.consumer_group;
    ConsumerGroupTiming {
        session_timeout_ms: keys.group_consumer_session_timeout_ms,
        heartbeat_interval_ms: keys.group_consumer_heartbeat_interval_ms,
        assignment_interval_ms: keys.group_consumer_assignment_interval_ms,
    }
}

fn default_share_timing(config: &ServerConfig) -> ConsumerGroupTiming {
    let keys = &config.keys.share_group;
    ConsumerGroupTiming {
        session_timeout_ms: keys.group_share_session_timeout_ms,
        heartbeat_interval_ms: keys.group_share_heartbeat_interval_ms,
        assignment_interval_ms: keys.group_share_assignment_interval_ms,
    }
}

fn default_streams_settings(config: &ServerConfig) -> StreamsGroupSettings {
    let keys = &config.keys.streams_group;
    StreamsGroupSettings {
        timing: ConsumerGroupTiming {
            session_timeout_ms: keys.group_streams_session_timeout_ms,
            heartbeat_interval_ms: keys.group_streams_heartbeat_interval_ms,
            assignment_interval_ms: keys.group_streams_assignment_interval_ms,
        },
        initial_delay_ms: keys.group_streams_initial_rebalance_delay_ms,
        standby_replicas: keys.group_streams_num_standby_replicas,
        task_offset_interval_ms: keys.group_streams_task_offset_interval_ms,
        acceptable_recovery_lag: keys.group_streams_acceptable_recovery_lag,
    }
}

/// Limits the value of a group, since the node's limits may have changed after it was set.
fn within(value: i32, min: i32, max: i32) -> i32 {
    value.max(min).min(max)
}

fn overridden_timing(config: &ServerConfig, group: &GroupConfig) -> ConsumerGroupTiming {
    let keys = &config.keys.consumer_group;
    ConsumerGroupTiming {
        session_timeout_ms: within(
            group.consumer_session_timeout_ms,
            keys.group_consumer_min_session_timeout_ms,
            keys.group_consumer_max_session_timeout_ms,
        ),
        heartbeat_interval_ms: within(
            group.consumer_heartbeat_interval_ms,
            keys.group_consumer_min_heartbeat_interval_ms,
            keys.group_consumer_max_heartbeat_interval_ms,
        ),
        assignment_interval_ms: within(
            group.consumer_assignment_interval_ms,
            keys.group_consumer_min_assignment_interval_ms,
            keys.group_consumer_max_assignment_interval_ms,
        ),
    }
}

fn overridden_share_timing(config: &ServerConfig, group: &GroupConfig) -> ConsumerGroupTiming {
    let keys = &config.keys.share_group;
    ConsumerGroupTiming {
        session_timeout_ms: within(
            group.share_session_timeout_ms,
            keys.group_share_min_session_timeout_ms,
            keys.group_share_max_session_timeout_ms,
        ),
        heartbeat_interval_ms: within(
            group.share_heartbeat_interval_ms,
            keys.group_share_min_heartbeat_interval_ms,
            keys.group_share_max_heartbeat_interval_ms,
        ),
        assignment_interval_ms: within(
            group.share_assignment_interval_ms,
            keys.group_share_min_assignment_interval_ms,
            keys.group_share_max_assignment_interval_ms,
        ),
    }
}

fn overridden_streams_settings(config: &ServerConfig, group: &GroupConfig) -> StreamsGroupSettings {
    let keys = &config.keys.streams_group;
    StreamsGroupSettings {
        timing: ConsumerGroupTiming {
            session_timeout_ms: within(
                group.streams_session_timeout_ms,
                keys.group_streams_min_session_timeout_ms,
                keys.group_streams_max_session_timeout_ms,
            ),
            heartbeat_interval_ms: within(
                group.streams_heartbeat_interval_ms,
                keys.group_streams_min_heartbeat_interval_ms,
                keys.group_streams_max_heartbeat_interval_ms,
            ),
            assignment_interval_ms: within(
                group.streams_assignment_interval_ms,
                keys.group_streams_min_assignment_interval_ms,
                keys.group_streams_max_assignment_interval_ms,
            ),
        },
        initial_delay_ms: group.streams_initial_rebalance_delay_ms,
        standby_replicas: group.streams_num_standby_replicas.min(keys.group_streams_max_standby_replicas),
        task_offset_interval_ms: group
            .streams_task_offset_interval_ms
            .max(keys.group_streams_min_task_offset_interval_ms),
        acceptable_recovery_lag: group.streams_acceptable_recovery_lag,
    }
}
