//! What `debezium-postgres` stands for.

use serde_json::{Map, Value};

/// See [`Connector::defaults`](crate::java::catalog::Connector::defaults).
pub(crate) const DEFAULTS: &[(&str, &str)] = &[
    ("topic.prefix", "{name}"),
    // PostgreSQL has this decoder built in, and gives a replication slot to one connector alone.
    ("plugin.name", "pgoutput"),
    ("slot.name", "debezium_{slot}"),
    // A publication for all tables makes PostgreSQL refuse the application's UPDATE and DELETE of tables without a key.
    (PUBLICATION, "debezium_{slot}"),
    (MODE, FILTERED),
    (VIA_ROOT, "true"),
    ("skipped.operations", "none"),
    // Debezium ignores it.
    ("ottla.events", "consistent"),
];

const PUBLICATION: &str = "publication.name";
const MODE: &str = "publication.autocreate.mode";
const FILTERED: &str = "filtered";
const VIA_ROOT: &str = "publish.via.partition.root";

/// Whether a default goes with the user's settings. A publication that the user names, or wants in another mode, may be an
/// administrator's, which the connector must not change.
pub(crate) fn suits(key: &str, settings: &Map<String, Value>) -> bool {
    let is_filtered = match settings.get(MODE).and_then(Value::as_str) {
        Some(mode) => mode.trim().eq_ignore_ascii_case(FILTERED),
        None => !settings.contains_key(PUBLICATION),
    };
    is_filtered || ![PUBLICATION, MODE, VIA_ROOT].contains(&key)
}
