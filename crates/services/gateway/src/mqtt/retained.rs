//! Retained messages: the last one of each MQTT topic that clients have asked to keep.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use bytestring::ByteString;
use ottla_mqtt::MessageRecord;
use ottla_mqtt::topic::Filter;

/// The header with the Kafka topic of a message, since callers' rights count there.
pub const TOPIC_HEADER: &str = "ottla.topic";

/// The most topics with a retained message.
const TOPICS_MAX: usize = 100_000;

/// The most bytes of all retained messages, which every node has in memory.
const BYTES_MAX: usize = 256 << 20;

/// A retained message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Retained {
    /// Its place in the topic of retained messages.
    pub offset: i64,
    /// The Kafka topic that the message was written to.
    pub kafka_topic: String,
    /// The message, without the name of the Kafka topic.
    pub record: MessageRecord,
}

impl Retained {
    fn size(&self) -> usize {
        let headers = self.record.headers.iter().map(|(name, value)| name.len() + value.len());
        self.record.key.len() + self.record.value.len() + headers.sum::<usize>()
    }
}

/// The retained messages of a cluster, by MQTT topic.
#[derive(Debug, Default)]
pub struct RetainedMessages {
    messages: BTreeMap<ByteString, Retained>,
    names: HashMap<i64, ByteString>,
    bytes: usize,
}

impl RetainedMessages {
    /// Takes the next record of the topic. An empty payload ends the retention.
    pub fn replay(&mut self, offset: i64, mut record: MessageRecord) {
        let name = record.key.clone();
        if let Some(former) = self.messages.remove(&name) {
            self.names.remove(&former.offset);
            self.bytes -= former.size();
        }
        if record.value.is_empty() {
            return;
        }
        let mut kafka_topic = String::new();
        record.headers.retain(|(name, value)| {
            let is_topic = **name == *TOPIC_HEADER;
            if is_topic {
                kafka_topic = String::from_utf8_lossy(value).into_owned();
            }
            !is_topic
        });
        let retained = Retained { offset, kafka_topic, record };
        self.bytes += retained.size();
        self.names.insert(offset, name.clone());
        self.messages.insert(name, retained);
    }

    /// The Kafka topics of the messages.
    pub fn kafka_topics(&self) -> BTreeSet<&str> {
        self.messages.values().map(|retained| retained.kafka_topic.as_str()).collect()
    }

    /// Whether an MQTT topic has a message.
    pub fn contains(&self, topic: &str) -> bool {
        self.messages.contains_key(topic)
    }

    /// Whether a message of this length may be retained.
    pub fn has_room(&self, topic: &str, length: usize) -> bool {
        (self.contains(topic) || self.messages.len() < TOPICS_MAX) && self.bytes + length <= BYTES_MAX
    }

    /// The messages whose topics a filter selects, in the order of their topics.
    pub fn matching(&self, filter: &Filter) -> impl Iterator<Item = &Retained> {
        let text = filter.topics();
        // `a/#` also selects `a`.
        let prefix = text.find(['+', '#']).map_or(text, |end| text[..end].trim_end_matches('/')).to_owned();
        let start = ByteString::from(prefix.as_str());
        let candidates = self.messages.range(start..).take_while(move |(name, _)| name.starts_with(&prefix));
        candidates.filter(|(name, _)| filter.matches(name)).map(|(_, retained)| retained)
    }

    /// The message at an offset, if it is still retained.
    pub fn at(&self, offset: i64) -> Option<&Retained> {
        self.messages.get(self.names.get(&offset)?)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn messages(topics: &[(&'static str, &'static str)]) -> RetainedMessages {
        let mut messages = RetainedMessages::default();
        for (offset, (topic, payload)) in (0..).zip(topics) {
            let headers =
                vec![(TOPIC_HEADER.into(), Bytes::from_static(b"mqtt")), ("unit".into(), Bytes::new())];
            let record = MessageRecord { key: (*topic).into(), value: payload.as_bytes().into(), headers };
            messages.replay(offset, record);
        }
        messages
    }

    #[test]
    fn filters_select_messages() {
        let messages =
            messages(&[("a", "1"), ("a/b", "2"), ("a/b/c", "3"), ("a!", "4"), ("$x/b", "5"), ("/b", "6")]);
        let selected = |filter: &str| {
            let filter = Filter::parse(filter).unwrap();
            messages.matching(&filter).map(|found| found.record.key.to_string()).collect::<Vec<_>>().join(" ")
        };
        for (filter, expected) in [
            ("a/b", "a/b"),
            ("a/#", "a a/b a/b/c"),
            ("a/+", "a/b"),
            ("+/b", "/b a/b"),
            ("#", "/b a a! a/b a/b/c"),
            ("$x/#", "$x/b"),
            ("b", ""),
        ] {
            assert_eq!(selected(filter), expected, "{filter}");
        }
    }

    #[test]
    fn newer_message_replaces_the_former() {
        let mut messages = messages(&[("a", "old"), ("a", "new")]);
        assert_eq!(messages.at(0), None);
        let retained = messages.at(1).unwrap();
        assert_eq!((retained.kafka_topic.as_str(), retained.record.headers.len()), ("mqtt", 1));
        assert_eq!(messages.bytes, "a".len() + "new".len() + "unit".len());
        messages.replay(2, MessageRecord { key: "a".into(), value: Bytes::new(), headers: Vec::new() });
        assert_eq!((messages.messages.len(), messages.names.len(), messages.bytes), (0, 0, 0));
    }

    #[test]
    fn room_ends_with_the_limit() {
        let messages = messages(&[("a", "1")]);
        assert!(messages.has_room("b", BYTES_MAX - messages.bytes));
        assert!(!messages.has_room("a", BYTES_MAX));
    }
}
