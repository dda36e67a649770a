//! The settings of the source, and which of them only Debezium can follow.

use ottla_connect_core::{
    Choice, ConfigKey, ConfigType, ConnectorClass, ConnectorKind, Importance, Validator,
};
use ottla_connect_data::topics::Settings;
use ottla_debezium::keys::{self as common, common};

use super::json::JsonMode;
use super::settings::{CaptureMode, PipelineOrder, SnapshotMode};
use crate::connection::java_option;

pub(super) const CONNECTION: &str = "mongodb.connection.string";

pub(super) const CLASS: ConnectorClass = ConnectorClass {
    class: "io.debezium.connector.mongodb.MongoDbConnector",
    kind: ConnectorKind::Source,
    version: ottla_debezium::VERSION,
    keys: KEYS,
    needs_java,
};

#[rustfmt::skip]
pub(super) const KEYS: &[ConfigKey] = &[
    ConfigKey::new(CONNECTION, ConfigType::String, "The address of the replica set or of a sharded cluster's routers, as mongodb://HOST:PORT,HOST:PORT/?OPTION=VALUE or mongodb+srv://NAME. Options in this string override the other settings.").required().valid_if(Validator::NonEmpty),
    ConfigKey::new("mongodb.user", ConfigType::String, "The user name for logging in to MongoDB.").importance(Importance::High),
    ConfigKey::new("mongodb.password", ConfigType::Password, "The password of mongodb.user.").importance(Importance::High),
    ConfigKey::new("mongodb.authsource", ConfigType::String, "The authentication database in which the MongoDB user is defined.").with_default("admin"),
    ConfigKey::new("mongodb.ssl.enabled", ConfigType::Boolean, "Whether connections use TLS. To specify PEM certificate files, add tlsCAFile and tlsCertificateKeyFile to the connection string.").with_default("false"),
    ConfigKey::new("mongodb.connect.timeout.ms", ConfigType::Int, "Timeout in milliseconds for connecting to a MongoDB server.").with_default("10000").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
    ConfigKey::new("mongodb.server.selection.timeout.ms", ConfigType::Int, "Maximum time in milliseconds that the task waits for a suitable MongoDB server before the task restarts.").with_default("30000").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
    ConfigKey::new("mongodb.heartbeat.frequency.ms", ConfigType::Int, "Interval in milliseconds at which the connector checks the state of each MongoDB server.").with_default("10000").valid_if(Validator::AtLeast(1)).importance(Importance::Low),
    ConfigKey::new("database.include.list", ConfigType::List, "Regular expressions that match the databases to capture.").importance(Importance::High),
    ConfigKey::new("database.exclude.list", ConfigType::List, "Regular expressions that match the databases to exclude."),
    ConfigKey::new("collection.include.list", ConfigType::List, "Regular expressions that match the collections to capture, in the form DATABASE.COLLECTION.").importance(Importance::High),
    ConfigKey::new("collection.exclude.list", ConfigType::List, "Regular expressions that match the collections to exclude."),
    ConfigKey::new("filters.match.mode", ConfigType::String, "Whether the include and exclude lists for databases and collections contain regular expressions (regex) or exact names (literal).").with_default("regex").valid_if(Validator::OneOfAnyCase(&["regex", "literal"])).importance(Importance::Low),
    ConfigKey::new("field.exclude.list", ConfigType::List, "The fields to exclude from change events, in the form DATABASE.COLLECTION.FIELD.NESTED. The database and collection parts accept the wildcard *."),
    ConfigKey::new("field.renames", ConfigType::List, "The fields to rename in change events, in the form DATABASE.COLLECTION.FIELD.NESTED:NEW."),
    ConfigKey::new("snapshot.mode", ConfigType::String, "When the connector takes a snapshot of the existing documents in the collections.").with_default("initial").valid_if(Validator::OneOfAnyCase(SnapshotMode::NAMES)),
    ConfigKey::new("snapshot.collection.filter.overrides", ConfigType::List, "The collections whose snapshot includes only the documents that match a filter. Specify each filter in the setting snapshot.collection.filter.overrides.DATABASE.COLLECTION.").importance(Importance::Low),
    ConfigKey::new("capture.mode", ConfigType::String, "What change events contain. Modes with update_full add the complete new document to updates, and modes with with_pre_image add the previous document to updates and deletes.").with_default("change_streams_update_full").valid_if(Validator::OneOfAnyCase(CaptureMode::NAMES)),
    ConfigKey::new("capture.mode.full.update.type", ConfigType::String, "How the connector obtains the complete document for an update: by querying it when the change is read (lookup), or from the image that the server stored with the change (post_image).").with_default("lookup").valid_if(Validator::OneOfAnyCase(&["lookup", "post_image"])),
    ConfigKey::new("capture.scope", ConfigType::String, "Whether the change stream covers the whole deployment, one database or one collection. The user requires read permission for the whole scope.").with_default("deployment").valid_if(Validator::OneOfAnyCase(&["deployment", "database", "collection"])),
    ConfigKey::new("capture.target", ConfigType::String, "The database (DATABASE) or collection (DATABASE.COLLECTION) to watch if capture.scope is database or collection."),
    ConfigKey::new("cursor.pipeline", ConfigType::String, "Aggregation pipeline stages that the server applies to the change stream, as a JSON array.").importance(Importance::Low),
    ConfigKey::new("cursor.pipeline.order", ConfigType::String, "Whether the stages in cursor.pipeline run after the connector's own filter for collections and operations (internal_first), before that filter (user_first), or instead of it (user_only).").with_default("internal_first").valid_if(Validator::OneOfAnyCase(PipelineOrder::NAMES)).importance(Importance::Low),
    ConfigKey::new("cursor.oversize.handling.mode", ConfigType::String, "How to handle very large changes. skip omits changes to documents above cursor.oversize.skip.threshold; with the other values, a change above 16 MB is read in parts.").with_default("fail").valid_if(Validator::OneOfAnyCase(&["fail", "skip", "split"])).importance(Importance::Low),
    ConfigKey::new("cursor.oversize.skip.threshold", ConfigType::Int, "The document size in bytes above which changes are skipped if cursor.oversize.handling.mode is skip.").with_default("0").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
    ConfigKey::new("json.serialization.mode", ConfigType::String, "The Extended JSON mode in which documents are written. legacy uses strict mode for documents and relaxed mode for updated fields.").with_default("legacy").valid_if(Validator::OneOfAnyCase(JsonMode::NAMES)).importance(Importance::Low),
    common("topic.prefix"),
    common("topic.delimiter"),
    common("topic.heartbeat.prefix"),
    common("topic.heartbeat.name"),
    common("heartbeat.interval.ms"),
    common("snapshot.include.collection.list"),
    common("ottla.snapshot.anew"),
    common("ottla.snapshot.anew.per.hour"),
    common("ottla.snapshot.sinks.only"),
    common("tombstones.on.delete"),
    common("skipped.operations"),
    common("extended.headers.enabled"),
    common("schema.name.adjustment.mode"),
];

/// Keys without effect, besides those of all databases.
pub const WITHOUT_EFFECT: &[&str] = &[
    "cursor.max.await.time.ms",
    "field.name.adjustment.mode",
    "heartbeat.action.query",
    "incremental.snapshot.chunk.size",
    "mongodb.poll.interval.ms",
    "mongodb.socket.timeout.ms",
];

/// Keys that need Java, unless they have this value.
pub const JAVA: &[(&str, &str)] = &[
    ("capture.start.op.time", "-1"),
    ("mongodb.allow.offset.invalidation", "false"),
    ("mongodb.authentication.class", "io.debezium.connector.mongodb.connection.DefaultMongoDbAuthProvider"),
    ("mongodb.ssl.invalid.hostname.allowed", "false"),
    ("mongodb.ssl.keystore", ""),
    ("mongodb.ssl.truststore", ""),
    ("provide.transaction.metadata", "false"),
    ("signal.data.collection", ""),
    ("signal.enabled.channels", "source"),
    ("sourceinfo.struct.maker", "io.debezium.connector.mongodb.MongoDbSourceInfoStructMaker"),
    ("topic.naming.strategy", "io.debezium.schema.DefaultTopicNamingStrategy"),
];

fn needs_java(values: &Settings) -> Option<String> {
    let option = values.get(CONNECTION).and_then(|uri| java_option(uri));
    option.map(|option| format!("{CONNECTION}=…?{option}")).or_else(|| common::needs_java(values, JAVA))
}

pub(super) fn without_effect(values: &Settings) -> Vec<String> {
    common::without_effect(values, WITHOUT_EFFECT).into_iter().map(str::to_owned).collect()
}
