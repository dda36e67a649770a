//! The settings that `ottla connector create` adds for a short name such as `debezium-postgres`. A class name gets the defaults of
//! its Java class, so that existing configurations keep the form of their events.

pub(crate) mod jdbc;
pub(crate) mod mysql;
pub(crate) mod postgres;
pub(crate) mod sinks;
pub(crate) mod tables;

use ottla_connect_core::PIPELINE;
use serde_json::{Map, Value};

/// For the sources of changes. Debezium ignores it.
pub(crate) const COPIES_ANEW: (&str, &str) = ("ottla.snapshot.anew", "auto");

/// Whether the default [`COPIES_ANEW`] is to apply only for sinks. A record without the envelope lacks `"op": "r"`, so consumers would take
/// a repeated row for a new one.
pub(crate) fn repeats_only_for_sinks(settings: &Map<String, Value>) -> bool {
    let unwraps = |(key, class): (&String, &Value)| {
        let class = class.as_str().unwrap_or_default().trim();
        key.starts_with("transforms.") && UNWRAPPING.iter().any(|name| class.ends_with(name))
    };

    settings.iter().any(unwraps) && !settings.contains_key(PIPELINE) && !settings.contains_key(COPIES_ANEW.0)
}

const UNWRAPPING: [&str; 2] = ["ExtractNewRecordState", "ExtractNewDocumentState"];

/// What a source of changes needs for rows of 16 MB. An update has its row twice, and base64 adds a third.
pub(crate) const LARGE_ROWS: [(&str, &str); 5] = [
    ("producer.override.max.request.size", "50331648"),
    ("producer.override.buffer.memory", "67108864"),
    ("topic.creation.default.max.message.bytes", "50331648"),
    ("topic.creation.default.partitions", "-1"),
    ("topic.creation.default.replication.factor", "-1"),
];

/// For events that each bring their schema, and are a thirtieth of their size then. All clients can read this codec.
pub(crate) const COMPRESSION: [(&str, &str); 2] =
    [("producer.override.compression.type", "gzip"), ("producer.override.compression.gzip.level", "1")];
