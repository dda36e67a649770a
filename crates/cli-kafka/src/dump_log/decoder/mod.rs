//! Decodes keys and values of records to text.

mod cluster_metadata;
mod consumer_protocol;
mod coordinator;
mod frame;
pub(super) mod kafka_reader;
mod message;
mod plain;
mod remote_log_metadata;

use std::borrow::Cow;

use ottla_record::Record;

pub(super) use cluster_metadata::ClusterMetadata;
pub(super) use coordinator::Coordinator;
pub(super) use plain::{Class, Plain};
pub(super) use remote_log_metadata::RemoteLogMetadata;

/// A record's key and value as text; `None` is not printed.
#[derive(Debug, Default)]
pub(super) struct Decoded<'a> {
    pub(super) key: Option<Cow<'a, str>>,
    pub(super) value: Option<Cow<'a, str>>,
}

/// Decodes records to text.
pub(super) trait Decoder {
    /// Fails only if Kafka's tool would end. Other errors become part of the record's text.
    fn decode<'a>(&self, record: &Record<'a>) -> anyhow::Result<Decoded<'a>>;
}
