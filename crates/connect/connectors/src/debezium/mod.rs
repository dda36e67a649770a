//! What the connectors share that write the events of Debezium: settings, names of topics and schemas, envelopes, transactions and the
//! forms of common values.

pub(crate) mod batch;
pub(crate) mod chunk_size;
pub(crate) mod clock;
pub(crate) mod envelope;
mod event;
pub(crate) mod filter;
pub(crate) mod keys;
mod mask;
pub(crate) mod modes;
pub(crate) mod names;
pub(crate) mod requests;
pub(crate) mod schemas;
pub(crate) mod settings;
mod shared_topics;
pub(crate) mod signal;
pub(crate) mod signal_topic;
mod snapshot;
mod table;
pub(crate) mod time;
mod timestamp;
mod transaction;
pub(crate) mod values;
pub(crate) mod window;

pub use modes::{BinaryMode, DecimalMode, FailureMode, TimeMode};
pub use names::Adjustment;
pub use requests::{Requests, signal_problems};
pub use settings::{EventSettings, SignalSettings, signal_topic};
pub use shared_topics::shared_topics;
pub use timestamp::Timestamp;
pub use transaction::Counted;

pub(crate) use event::{Change, EventWriter, Place, RowChange};
pub(crate) use snapshot::{SnapshotMarks, read_row};
pub(crate) use table::{ColumnSchema, TableSchema};

/// The version of the events' format, which is that of the Debezium that they equal.
pub(crate) const VERSION: &str = "3.7.1.Final";

#[cfg(test)]
pub(crate) fn test_events(more: &[(&str, &str)]) -> EventSettings {
    let all = [("topic.prefix", "shop")].iter().chain(more);
    let values = all.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    let connector =
        crate::CONNECTORS.iter().find(|connector| connector.class.class.starts_with("io.debezium"));
    ottla_connect_core::KeyValues::read(connector.unwrap().class.keys, &values, EventSettings::read).unwrap()
}
