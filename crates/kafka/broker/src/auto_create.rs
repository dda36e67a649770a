//! Creates topics that clients request, and internal topics when they are needed.

use std::sync::Arc;

use ottla_config::{ServerConfig, Written};
use ottla_controller::topic_name_fault;
use ottla_quorum::metadata::cache::MetadataCache;
use ottla_quorum::metadata::config::DynamicConfig;
use ottla_quorum::{AuditOrigin, ControllerHandle};
use ottla_wire::api::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use ottla_wire::{ErrorCode, KafkaString};

use crate::broker::Broker;
use crate::coordinator::{CONSUMER_OFFSETS, SHARE_GROUP_STATE, TRANSACTION_STATE};

/// Creates missing topics.
pub struct TopicCreator {
    pub metadata: Arc<MetadataCache>,
    pub config: Arc<DynamicConfig>,
    pub controller: ControllerHandle,
}

impl TopicCreator {
    pub fn of(broker: &Broker) -> Self {
        Self {
            metadata: Arc::clone(&broker.metadata),
            config: Arc::clone(&broker.dynamic_config),
            controller: broker.controller.clone(),
        }
    }

    /// Creates the missing topics among these, if their names are valid, and waits until they exist. Failures only go
    /// to the log, and the caller does not find those topics afterwards. Returns those that this call has created.
    pub async fn create_missing(&self, names: &[KafkaString]) -> Vec<KafkaString> {
        self.ask_controller(names, CreateTopicsRequest::default()).await
    }

    /// The same for a client, in whose name the caller audits the new topics.
    pub async fn create_for_client(&self, names: &[KafkaString]) -> Vec<KafkaString> {
        let mut request = CreateTopicsRequest::default();
        if self.config.peek().keys.company.audit_enable {
            AuditOrigin::mark_audited(&mut request);
        }
        self.ask_controller(names, request).await
    }

    /// Those of these topics that are missing, and that the controller would create.
    pub async fn creatable(&self, names: &[KafkaString]) -> Vec<KafkaString> {
        self.ask_controller(
            names,
            CreateTopicsRequest { validate_only: true, ..CreateTopicsRequest::default() },
        )
        .await
    }

    async fn ask_controller(&self, names: &[KafkaString], request: CreateTopicsRequest) -> Vec<KafkaString> {
        let missing: Vec<CreatableTopic> = {
            let image = self.metadata.peek();
            let config = self.config.peek();
            let written = self.config.layers().merged();
            let is_missing = |name: &&KafkaString| {
                image.topics().topic_id(name).is_none() && topic_name_fault(name).is_none()
            };
            names.iter().filter(is_missing).map(|name| creatable_topic(name, &config, &written)).collect()
        };
        let mut created = Vec::new();
        if missing.is_empty() {
            return created;
        }
        let validate_only = request.validate_only;
        let request = CreateTopicsRequest { topics: missing, ..request };
        let Ok(response) = self.controller.create_topics(request).await else { return created };
        for topic in response.topics {
            match ErrorCode::from_number(topic.error_code) {
                Some(ErrorCode::None) if validate_only => created.push(topic.name),
                Some(ErrorCode::None) => {
                    tracing::info!(topic = %topic.name, "created a missing topic");
                    created.push(topic.name);
                }
                // Another request has created it.
                Some(ErrorCode::TopicAlreadyExists) => {}
                error => {
                    let reason = topic.error_message.unwrap_or_default();
                    tracing::warn!(topic = %topic.name, ?error, %reason, "cannot create a missing topic");
                }
            }
        }
        created
    }
}

/// A topic with the defaults for new topics. Internal topics have their own keys.
fn creatable_topic(name: &KafkaString, config: &ServerConfig, written: &Written) -> CreatableTopic {
    let keys = &config.keys;
    let (num_partitions, replication_factor, configs) = match name.as_str() {
        CONSUMER_OFFSETS => {
            let keys = &keys.group_coordinator;
            let configs = compacted_topic_configs("producer", keys.offsets_topic_segment_bytes);
            (keys.offsets_topic_num_partitions, keys.offsets_topic_replication_factor, configs)
        }
        TRANSACTION_STATE => {
            let keys = &keys.transaction;
            let mut configs =
                compacted_topic_configs("uncompressed", keys.transaction_state_log_segment_bytes);
            configs.push(topic_config("unclean.leader.election.enable", "false"));
            let min_isr = keys.transaction_state_log_min_isr.to_string();
            configs.push(topic_config("min.insync.replicas", &min_isr));
            (
                keys.transaction_state_log_num_partitions,
                keys.transaction_state_log_replication_factor,
                configs,
            )
        }
        SHARE_GROUP_STATE => {
            let keys = &keys.share_coordinator;
            let segment_bytes = keys.share_coordinator_state_topic_segment_bytes.to_string();
            let min_isr = keys.share_coordinator_state_topic_min_isr.to_string();
            let configs = vec![
                topic_config("cleanup.policy", "delete"),
                topic_config("compression.type", "producer"),
                topic_config("segment.bytes", &segment_bytes),
                topic_config("min.insync.replicas", &min_isr),
                topic_config("retention.ms", "-1"),
            ];
            let replication_factor = keys.share_coordinator_state_topic_replication_factor;
            (keys.share_coordinator_state_topic_num_partitions, replication_factor, configs)
        }
        _ => {
            // -1 stands for the controller's default, which applies unless this broker has the key in its
            // configuration.
            let configured = |key: &str, value: i32| if written.contains(key) { value } else { -1 };
            let replication_factor =
                configured("default.replication.factor", keys.replication.default_replication_factor);
            let num_partitions = configured("num.partitions", keys.log.num_partitions);
            (num_partitions, i16::try_from(replication_factor).unwrap_or(i16::MAX), Vec::new())
        }
    };
    CreatableTopic {
        name: name.detach(),
        num_partitions,
        replication_factor,
        configs,
        ..CreatableTopic::default()
    }
}

/// The common configuration of compacted internal topics.
fn compacted_topic_configs(compression_type: &str, segment_bytes: i32) -> Vec<CreatableTopicConfig> {
    vec![
        topic_config("cleanup.policy", "compact"),
        topic_config("compression.type", compression_type),
        topic_config("segment.bytes", &segment_bytes.to_string()),
    ]
}

/// A key and value of a topic to create.
pub(crate) fn topic_config(name: &str, value: &str) -> CreatableTopicConfig {
    CreatableTopicConfig {
        name: KafkaString::from(name),
        value: Some(KafkaString::from(value)),
        ..CreatableTopicConfig::default()
    }
}
