//! Settings of a topic's partitions, from the configuration of the topic.

use std::sync::Arc;

use ottla_config::{ServerConfig, TopicConfig, Written};
use ottla_controller::image::{ConfigResource, MetadataImage};
use ottla_controller::state_topics::StateTopic;
use ottla_log::config::{CleanupPolicy, CompressionPolicy, LogConfig, TierConfig, Tiering};
use ottla_record::{Codec, Compression, TimestampType};
use ottla_residency::Region;
use ottla_tiered::METADATA_TOPIC;
use ottla_wire::KafkaString;
use ottla_zones::CROSS_ZONE;

use super::INTERNAL_TOPICS;
use super::durability::{FLUSH_MESSAGES, holds_definitions};
use super::mirrored::MirrorSettings;
use super::quota::ThrottledReplicas;
use crate::contracts::TopicContract;

/// Settings of a topic's partitions.
#[derive(Debug, Clone)]
pub struct TopicSettings {
    /// The configuration of their logs.
    pub log: Arc<LogConfig>,
    /// In-sync replicas that `acks=all` needs.
    pub min_insync_replicas: u32,
    /// Whether the coordinator must verify a transaction before its first batch is appended.
    pub verifies_transactions: bool,
    /// Whether only a sample of compressed batches is decompressed and checked.
    pub trusts_compressed: bool,
    /// Replicas that count towards the replication quotas.
    pub throttled_replicas: ThrottledReplicas,
    /// What its mirror decides, if it follows another cluster.
    pub mirror: Option<MirrorSettings>,
    /// What it demands of the records of producers, if anything.
    pub contract: Option<Arc<TopicContract>>,
    /// Whether it has `ottla.cross.zone=store`.
    pub crosses_by_store: bool,
    /// Its region, if the store is in that.
    pub region_with_store: Option<Region>,
}

impl TopicSettings {
    /// The settings of a topic with this configuration on this node.
    pub fn new(topic: &TopicConfig, node: &ServerConfig) -> Self {
        Self {
            log: Arc::new(log_config(topic, node)),
            min_insync_replicas: topic.min_insync_replicas.unsigned_abs(),
            verifies_transactions: node.keys.transaction.transaction_partition_verification_enable,
            trusts_compressed: node.keys.log.ottla_trust_compressed_enable,
            throttled_replicas: ThrottledReplicas::new(topic, node.node_id),
            mirror: None,
            contract: None,
            crosses_by_store: topic.cross_zone == "store",
            region_with_store: Some(Region::stored(Some(&topic.placement)))
                .filter(|region| region.allows(node.keys.platform.remote_storage_rack.as_deref())),
        }
    }

    /// The settings of a topic in the metadata.
    pub(super) fn of_topic(image: &MetadataImage, topic: &KafkaString, node: &ServerConfig) -> Self {
        let settings = Self::with_overrides(image, topic, node);
        let mirror = image.topics().topic_id(topic).and_then(|id| image.mirrors().of_topic(topic, id));
        let Some((name, link, mirrored)) = mirror else { return settings };
        let refusal = match link.is_restore() {
            true => format!("{topic} is being restored from {}", link.source()),
            false => format!(
                "{topic} follows {} and is read-only; run ottla mirror promote {name} to make it writable",
                link.source()
            ),
        };
        // The log starts where the source's does.
        let log = LogConfig { retention_bytes: None, retention_ms: None, ..LogConfig::clone(&settings.log) };
        let mirror = MirrorSettings {
            phase: mirrored.phase,
            cuts: link.cuts(topic),
            is_restore: link.is_restore(),
            refusal: format!("{refusal:.1000}"),
        };
        Self { log: Arc::new(log), mirror: Some(mirror), ..settings }
    }

    /// The settings of a topic with its overrides in the metadata. An override that was valid in an older release and
    /// is not now must not disable the others: without its `cleanup.policy`, retention would delete a compacted topic.
    fn with_overrides(image: &MetadataImage, topic: &KafkaString, node: &ServerConfig) -> Self {
        let mut overrides = image.configs().texts(&ConfigResource::topic(topic.clone()));
        if let Some(whole @ (StateTopic::Whole | StateTopic::Pruned)) = StateTopic::of(topic) {
            // The defaults of the cluster must not remove its records.
            for &(key, safe) in whole.safe_configs() {
                overrides.entry(key.to_owned()).or_insert_with(|| safe.to_owned());
            }
        }
        // The node reads these topics itself, from its disk. Kafka does not tier them either.
        let is_internal = INTERNAL_TOPICS.contains(&topic.as_str()) || topic.as_str() == METADATA_TOPIC;
        if is_internal {
            overrides.retain(|key, _| !["remote.storage.enable", CROSS_ZONE].contains(&key.as_str()));
        }
        if holds_definitions(topic) {
            overrides.entry(FLUSH_MESSAGES.to_owned()).or_insert_with(|| "1".to_owned());
        }
        if topic.starts_with('_') && node.topic_defaults.cross_zone == "store" {
            overrides.entry(CROSS_ZONE.to_owned()).or_insert_with(|| "direct".to_owned());
        }
        if overrides.is_empty() {
            return Self::new(&node.topic_defaults, node);
        }
        let (config, errors) = node.lenient_topic_config(&Written::from_metadata_log(overrides));
        for error in errors {
            tracing::warn!(%topic, %error, "a topic setting is invalid; the node's default applies");
        }
        if config.remote_storage_enable && !node.keys.remote_log.remote_log_storage_system_enable {
            tracing::error!(%topic, "the topic is tiered, but this broker has no remote storage, so it keeps all segments \
             locally; set ottla.remote.storage");
        }
        Self { contract: TopicContract::new(topic, &config).map(Arc::new), ..Self::new(&config, node) }
    }
}

/// The configuration of a log. Keys are checked when they are set, so that no number here is out of its range.
pub(crate) fn log_config(topic: &TopicConfig, node: &ServerConfig) -> LogConfig {
    let transaction = &node.keys.transaction;
    LogConfig {
        segment_bytes: topic.segment_bytes_max().unsigned_abs(),
        segment_ms: topic.segment_ms,
        segment_jitter_ms: topic.segment_jitter_ms,
        segment_index_bytes: topic.segment_index_bytes.unsigned_abs(),
        index_interval_bytes: topic.index_interval_bytes.unsigned_abs(),
        flush_messages: topic.flush_messages,
        flush_ms: topic.flush_ms,
        retention_bytes: u64::try_from(topic.retention_bytes).ok(),
        retention_ms: (topic.retention_ms >= 0).then_some(topic.retention_ms),
        // A tiered topic may inherit `compact` from a changed default of the brokers. It stays tiered, or its remote part would be lost.
        cleanup_policy: CleanupPolicy {
            delete: topic.deletes(),
            compact: topic.compacts() && !topic.remote_storage_enable,
        },
        min_compaction_lag_ms: topic.min_compaction_lag_ms,
        max_compaction_lag_ms: topic.max_compaction_lag_ms,
        min_cleanable_dirty_ratio: topic.min_cleanable_dirty_ratio,
        delete_retention_ms: topic.delete_retention_ms,
        file_delete_delay_ms: topic.file_delete_delay_ms,
        max_message_bytes: topic.max_message_bytes.unsigned_abs(),
        max_decompressed_message_bytes: topic.max_decompressed_message_bytes.unsigned_abs(),
        compression_type: compression_policy(topic),
        message_timestamp_type: match topic.stamps_at_append() {
            true => TimestampType::LogAppendTime,
            false => TimestampType::CreateTime,
        },
        message_timestamp_before_max_ms: topic.message_timestamp_before_max_ms,
        message_timestamp_after_max_ms: topic.message_timestamp_after_max_ms,
        preallocate: topic.preallocate,
        producer_id_expiration_ms: transaction.producer_id_expiration_ms.into(),
        transaction_max_timeout_ms: transaction.transaction_max_timeout_ms.into(),
        tiering: tiering(topic),
        flushes_transactions: false,
        has_remote_store: node.keys.remote_log.remote_log_storage_system_enable,
    }
}

fn tiering(topic: &TopicConfig) -> Tiering {
    /// A local limit that follows the whole one, and a lag that follows the local limit.
    const AS_WHOLE: i64 = -2;
    const AS_LOCAL: i64 = -1;
    if !topic.remote_storage_enable {
        return Tiering::Off { deletes_remote: topic.remote_log_delete_on_disable };
    }
    let or = |value: i64, default: i64, other: i64| if value == default { other } else { value };
    let local_ms = or(topic.local_retention_ms, AS_WHOLE, topic.retention_ms);
    let local_bytes = or(topic.local_retention_bytes, AS_WHOLE, topic.retention_bytes);
    Tiering::On(TierConfig {
        local_retention_ms: (local_ms >= 0).then_some(local_ms),
        local_retention_bytes: u64::try_from(local_bytes).ok(),
        copies: !topic.remote_log_copy_disable,
        copy_lag_ms: Some(or(topic.remote_copy_lag_ms, AS_LOCAL, local_ms)).filter(|ms| *ms >= 0),
        copy_lag_bytes: u64::try_from(or(topic.remote_copy_lag_bytes, AS_LOCAL, local_bytes)).ok(),
    })
}

fn compression_policy(topic: &TopicConfig) -> CompressionPolicy {
    let with_level =
        |codec, level| Compression::with_level(codec, level).unwrap_or_else(|_| Compression::of(codec));
    CompressionPolicy::Topic(match topic.compression_type.as_str() {
        "gzip" => with_level(Codec::Gzip, topic.compression_gzip_level),
        "lz4" => with_level(Codec::Lz4, topic.compression_lz4_level),
        "zstd" => with_level(Codec::Zstd, topic.compression_zstd_level),
        "snappy" => Compression::of(Codec::Snappy),
        "uncompressed" => Compression::NONE,
        _ => return CompressionPolicy::Producer,
    })
}

#[cfg(test)]
mod tests {
    use ottla_controller::image::Provenance;
    use ottla_wire::metadata::MetadataRecord;
    use ottla_wire::metadata::config::ConfigRecord;

    use super::*;

    #[test]
    fn invalid_override_keeps_others() {
        let record = |(name, value): (&str, &str)| -> MetadataRecord {
            ConfigRecord {
                resource_type: 2,
                resource_name: "t".into(),
                name: name.into(),
                value: Some(value.into()),
                ..ConfigRecord::default()
            }
            .into()
        };
        let records = [("segment.bytes", "524288"), ("cleanup.policy", "compact")].map(record);
        let image = MetadataImage::of_snapshot(Provenance::NONE, &records).unwrap();
        let file = "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
            listeners=PLAINTEXT://:9092,CONTROLLER://:9093\ncontroller.quorum.bootstrap.servers=localhost:9093\n";
        let node = ServerConfig::from_properties("server.properties", file.as_bytes()).unwrap();
        let settings = TopicSettings::of_topic(&image, &"t".into(), &node);
        assert_eq!(settings.log.cleanup_policy, CleanupPolicy { delete: false, compact: true });
        assert_eq!(settings.log.segment_bytes, 1 << 30);
    }
}
