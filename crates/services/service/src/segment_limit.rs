//! Gives small segments to the compacted internal topics that earlier releases have created.
//!
//! Compaction leaves the active segment alone. With Kafka's default, each partition would grow to 1 GiB whatever it stores.

use ottla_client::Admin;
use ottla_client::admin::{
    AlterConfigsOptions, AlterOperation, ConfigChange, ConfigResource, ConfigResourceType, ConfigSource,
    DescribeConfigsOptions,
};

const SEGMENT_BYTES: &str = "segment.bytes";
const MESSAGE_BYTES: &str = "max.message.bytes";

/// Sets `segment.bytes` for those topics that have no value of their own. After a failure, the next start tries again.
pub async fn limit_segments(admin: Admin, topics: Vec<String>, bytes: u32) {
    let resources: Vec<_> =
        topics.into_iter().map(|topic| ConfigResource::new(ConfigResourceType::Topic, topic)).collect();
    let options = DescribeConfigsOptions {
        keys: Some(vec![SEGMENT_BYTES.into(), MESSAGE_BYTES.into()]),
        ..DescribeConfigsOptions::default()
    };
    let change = ConfigChange {
        name: SEGMENT_BYTES.into(),
        operation: AlterOperation::Set,
        value: Some(bytes.to_string().into()),
    };

    for (topic, entries) in admin.describe_configs(&resources, &options).await {
        let entries = entries.unwrap_or_default();
        let setting = |key: &str| {
            let entry = entries.iter().find(|entry| entry.name.as_str() == key)?;
            Some((entry.value.as_deref()?.parse().ok()?, entry.source))
        };
        let Some((segment, (message_bytes, _))) = setting(SEGMENT_BYTES).zip(setting(MESSAGE_BYTES)) else {
            continue;
        };
        if !may_shrink(segment, message_bytes, bytes) {
            continue;
        }

        let changes = [(topic, vec![change.clone()])].into();
        for (topic, result) in admin.incremental_alter_configs(&changes, AlterConfigsOptions::default()).await
        {
            match result {
                Ok(()) => {
                    tracing::info!(topic = %topic.name, bytes, "set segment.bytes of an internal topic")
                }
                Err(error) => {
                    tracing::warn!(topic = %topic.name, bytes, %error, "cannot set segment.bytes of an internal topic")
                }
            }
        }
    }
}

/// A broker refuses a batch that is larger than a segment.
fn may_shrink((segment_bytes, source): (u32, ConfigSource), message_bytes: u32, bytes: u32) -> bool {
    source != ConfigSource::DynamicTopicConfig && (message_bytes..segment_bytes).contains(&bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_larger_default_shrinks_and_never_below_a_message() {
        assert!(may_shrink((1000, ConfigSource::DefaultConfig), 1, 16));
        assert!(!may_shrink((1000, ConfigSource::DynamicTopicConfig), 1, 16));
        assert!(!may_shrink((8, ConfigSource::StaticBrokerConfig), 1, 16));
        assert!(!may_shrink((1000, ConfigSource::DefaultConfig), 20, 16));
    }
}
