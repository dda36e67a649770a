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
    (PROTOBUF_NULLS, "true"),
    // Debezium ignores these.
    ("ottla.events", "consistent"),
    (TYPES_HEADER, "true"),
    super::COPIES_ANEW,
];

const PUBLICATION: &str = "publication.name";
const MODE: &str = "publication.autocreate.mode";
const FILTERED: &str = "filtered";
const VIA_ROOT: &str = "publish.via.partition.root";
pub(crate) const PROTOBUF_NULLS: &str = "value.converter.optional.for.nullables";
pub(crate) const TYPES_HEADER: &str = "ottla.types.header";

/// Whether a default goes with the user's settings. A publication that the user names, or wants in another mode, may be an
/// administrator's, which the connector must not change.
pub(crate) fn suits(key: &str, settings: &Map<String, Value>) -> bool {
    let is_filtered = match settings.get(MODE).and_then(Value::as_str) {
        Some(mode) => mode.trim().eq_ignore_ascii_case(FILTERED),
        None => !settings.contains_key(PUBLICATION),
    };
    let setting = |key: &str| settings.get(key).and_then(Value::as_str).unwrap_or_default().trim();
    let is_protobuf = setting("value.converter").contains("Protobuf");
    let lacks_schemas = setting("value.converter").is_empty()
        || setting("value.converter.schemas.enable").eq_ignore_ascii_case("false");
    match key {
        PUBLICATION | MODE | VIA_ROOT => is_filtered,
        PROTOBUF_NULLS => is_protobuf && !settings.contains_key("value.converter.wrapper.for.nullables"),
        // Protobuf's schemas lack the names of Debezium's types.
        TYPES_HEADER => is_protobuf || lacks_schemas,
        _ => true,
    }
}
