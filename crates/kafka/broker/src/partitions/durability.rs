//! Which records are synced before they are acknowledged, beside those of topics with `flush.messages`.
//!
//! A transaction's output, offsets and state are in different partitions. If a power loss takes only some of them, the application
//! repeats or skips work. A partition cannot know which others a transaction will reach, so all transactions are synced as soon as one
//! topic is.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_controller::image::{ConfigResource, ConfigResourceType, MetadataDelta, MetadataImage};
use ottla_wire::KafkaString;
use parking_lot::Mutex;

use super::Partitions;
use super::settings::TopicSettings;

pub(super) const FLUSH_MESSAGES: &str = "flush.messages";

/// The topics of users that have `flush.messages=1`.
#[derive(Debug, Default)]
pub(super) struct SyncedTopics(Mutex<BTreeSet<KafkaString>>);

/// Whether a service keeps its definitions in this topic by default. They are written rarely, and other records depend on them.
pub(super) fn holds_definitions(topic: &str) -> bool {
    ["_schemas", "connect-configs", "connect-configs-java", "_ottla_webhooks", "_ottla_console_boards"]
        .contains(&topic)
        || topic.starts_with("_confluent-ksql-") && topic.ends_with("_command_topic")
}

fn flush_messages(image: &MetadataImage, topic: &KafkaString) -> Option<i64> {
    image.configs().texts(&ConfigResource::topic(topic.clone())).get(FLUSH_MESSAGES)?.trim().parse().ok()
}

impl SyncedTopics {
    /// Applies a change of the metadata. Returns whether the first topic was added or the last one removed.
    pub(super) fn follow(&self, delta: &MetadataDelta) -> bool {
        let mut topics = self.0.lock();
        let was_empty = topics.is_empty();
        for topic in delta.deleted_topics() {
            topics.remove(&topic.name);
        }

        let configured =
            delta.changed_configs().filter(|resource| resource.resource_type == ConfigResourceType::Topic);
        for name in
            configured.map(|resource| &resource.name).chain(delta.created_topics().map(|topic| &topic.name))
        {
            if !ottla_forget::is_internal(name) && flush_messages(&delta.image, name) == Some(1) {
                topics.insert(name.detach());
            } else {
                topics.remove(name);
            }
        }
        was_empty != topics.is_empty()
    }
}

impl Partitions {
    /// Makes a topic's part of each transaction durable, if any topic is.
    pub(super) fn sync_transactions(
        &self,
        image: &MetadataImage,
        topic: &KafkaString,
        settings: &mut TopicSettings,
    ) {
        if self.synced_topics.0.lock().is_empty() || !self.config().keys.log.ottla_flush_transactions_enable {
            return;
        }

        let log = Arc::make_mut(&mut settings.log);
        log.flushes_transactions = true;
        if topic.as_str() == "__transaction_state" {
            log.flush_messages = flush_messages(image, topic).unwrap_or(1);
        }
    }
}
