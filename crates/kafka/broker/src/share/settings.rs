//! Settings of share groups: their own, or those of the node.

use ottla_config::{Definition, GroupConfig, ServerConfig, Written};
use ottla_controller::features::{SHARE_VERSION, SHARE_VERSION_DEAD_LETTERS};
use ottla_controller::image::{ConfigResource, ConfigResourceType, MetadataImage};
use ottla_log::log::{FetchIsolation, TimestampQuery};
use ottla_record::Timestamp;
use ottla_share::{RetryDelay, ShareLimits};

/// Settings of a share group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShareSettings {
    pub limits: ShareLimits,
    /// `share.isolation.level`
    pub(crate) isolation: FetchIsolation,
    start: Start,
}

/// Where a group starts in a partition: `share.auto.offset.reset`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Start {
    Earliest,
    Latest,
    /// At the first record that is at most this many milliseconds old.
    MaxAge(i64),
}

impl ShareSettings {
    /// The settings of a group in this metadata image, limited by those of the node.
    pub(crate) fn of(group: &str, image: &MetadataImage, node: &ServerConfig) -> Self {
        let group = group_config(group, image, node);
        let keys = &node.keys.share_group;
        let within = |value: i32, min: i32, max: i32| value.max(min).min(max);
        let record_lock_duration_ms = within(
            group.share_record_lock_duration_ms,
            keys.group_share_min_record_lock_duration_ms,
            keys.group_share_max_record_lock_duration_ms,
        );
        let delivery_count_limit = within(
            group.share_delivery_count_limit,
            keys.group_share_min_delivery_count_limit,
            keys.group_share_max_delivery_count_limit,
        );
        let partition_max_record_locks = within(
            group.share_partition_max_record_locks,
            keys.group_share_min_partition_max_record_locks,
            keys.group_share_max_partition_max_record_locks,
        );
        Self {
            limits: ShareLimits {
                record_lock_duration_ms: record_lock_duration_ms.into(),
                delivery_count_limit: i16::try_from(delivery_count_limit).unwrap_or(i16::MAX),
                partition_max_record_locks: partition_max_record_locks.into(),
                allows_renewal: group.share_renew_acknowledge_enable,
                has_dead_letters: !group.errors_deadletterqueue_topic_name.is_empty()
                    && image.features().level(SHARE_VERSION) >= SHARE_VERSION_DEAD_LETTERS,
                retry_delay: match group.ottla_share_retry_delay_ms {
                    0 => RetryDelay::NONE,
                    first_ms => RetryDelay {
                        first_ms,
                        growth_permille: (group.ottla_share_retry_delay_multiplier * 1000.0).round() as i64,
                        max_ms: group.ottla_share_retry_delay_max_ms,
                    },
                },
            },
            isolation: match group.share_isolation_level.as_str() {
                "read_committed" => FetchIsolation::TransactionCommitted,
                _ => FetchIsolation::HighWatermark,
            },
            start: Start::parse(&group.share_auto_offset_reset),
        }
    }

    /// The query for the offset at which the group starts.
    pub(crate) fn start_query(&self, now: Timestamp) -> TimestampQuery {
        match self.start {
            Start::Earliest => TimestampQuery::Earliest,
            Start::Latest => TimestampQuery::Latest,
            Start::MaxAge(age_ms) => TimestampQuery::At(Timestamp(now.0.saturating_sub(age_ms).max(0))),
        }
    }
}

/// The configuration of a group. An invalid value, which an older release accepted, leaves its key with the node's value.
pub(super) fn group_config(group: &str, image: &MetadataImage, node: &ServerConfig) -> GroupConfig {
    let mut texts = image.configs().texts(&ConfigResource::new(ConfigResourceType::Group, group));
    texts.retain(|name, text| Definition::GROUP.key(name).is_some_and(|key| key.parse(text).is_ok()));
    let config = node.group_config(&Written::from_metadata_log(texts));
    let config = config.or_else(|_| node.group_config(&Written::default()));
    config.expect("the settings of a node are valid for groups")
}

impl Start {
    fn parse(text: &str) -> Self {
        match text
            .strip_prefix("by_duration:")
            .and_then(|period| i64::try_from(ottla_java::duration::parse(period)?.as_millis()).ok())
        {
            Some(age_ms) => Self::MaxAge(age_ms),
            None if text == "earliest" => Self::Earliest,
            None => Self::Latest,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Rig;

    #[test]
    fn node_settings_are_the_default() {
        let rig = Rig::with_config("group.share.delivery.count.limit=3\n");
        let settings = ShareSettings::of("g", &MetadataImage::default(), &rig.broker.config);
        assert_eq!(settings.limits.delivery_count_limit, 3);
        assert_eq!(settings.limits.record_lock_duration_ms, 30_000);
        assert_eq!(settings.start_query(Timestamp(5)), TimestampQuery::Latest);
    }

    #[test]
    fn start_is_parsed() {
        assert_eq!(Start::parse("earliest"), Start::Earliest);
        assert_eq!(Start::parse("by_duration:PT1M"), Start::MaxAge(60_000));
    }
}
