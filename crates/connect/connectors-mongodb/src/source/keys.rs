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
    ConfigKey::new(CONNECTION, ConfigType::String, "The replica set or the routers of a sharded cluster, as mongodb://HOST:PORT,HOST:PORT/?OPTION=VALUE or mongodb+srv://NAME. What it says counts before the other keys.").required().valid_if(Validator::NonEmpty),
    ConfigKey::new("mongodb.user", ConfigType::String, "The user.").importance(Importance::High),
    ConfigKey::new("mongodb.password", ConfigType::Password, "The password.").importance(Importance::High),
    ConfigKey::new("mongodb.authsource", ConfigType::String, "The database that has the user.").with_default("admin"),
    ConfigKey::new("mongodb.ssl.enabled", ConfigType::Boolean, "Whether connections are encrypted. The connection string may name a tlsCAFile and a tlsCertificateKeyFile, both in PEM.").with_default("false"),
    ConfigKey::new("mongodb.connect.timeout.ms", ConfigType::Int, "How long a server may take to accept a connection.").with_default("10000").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
    ConfigKey::new("mongodb.server.selection.timeout.ms", ConfigType::Int, "How long the task waits for a suitable server before it starts again.").with_default("30000").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
    ConfigKey::new("mongodb.heartbeat.frequency.ms", ConfigType::Int, "How often each server is asked for its state.").with_default("10000").valid_if(Validator::AtLeast(1)).importance(Importance::Low),
    ConfigKey::new("database.include.list", ConfigType::List, "Regular expressions for the databases to capture.").importance(Importance::High),
    ConfigKey::new("database.exclude.list", ConfigType::List, "Regular expressions for the databases to leave out."),
    ConfigKey::new("collection.include.list", ConfigType::List, "Regular expressions for the collections to capture, as DATABASE.COLLECTION.").importance(Importance::High),
    ConfigKey::new("collection.exclude.list", ConfigType::List, "Regular expressions for the collections to leave out."),
    ConfigKey::new("filters.match.mode", ConfigType::String, "Whether these four lists have regular expressions or names.").with_default("regex").valid_if(Validator::OneOfAnyCase(&["regex", "literal"])).importance(Importance::Low),
    ConfigKey::new("field.exclude.list", ConfigType::List, "Fields to leave out, as DATABASE.COLLECTION.FIELD.NESTED. In the first two parts, * stands for anything."),
    ConfigKey::new("field.renames", ConfigType::List, "Fields to rename, as DATABASE.COLLECTION.FIELD.NESTED:NEW."),
    ConfigKey::new("snapshot.mode", ConfigType::String, "When the collections are read as a whole.").with_default("initial").valid_if(Validator::OneOfAnyCase(SnapshotMode::NAMES)),
    ConfigKey::new("snapshot.collection.filter.overrides", ConfigType::List, "Collections of which a snapshot reads a part. The filter of each stands under this key with .DATABASE.COLLECTION behind it.").importance(Importance::Low),
    ConfigKey::new("capture.mode", ConfigType::String, "Whether updates have the whole new document (update_full), and whether updates and deletes have the old one (with_pre_image).").with_default("change_streams_update_full").valid_if(Validator::OneOfAnyCase(CaptureMode::NAMES)),
    ConfigKey::new("capture.mode.full.update.type", ConfigType::String, "Whether the new document is looked up when the change is read, or is the image that the server stored with the change.").with_default("lookup").valid_if(Validator::OneOfAnyCase(&["lookup", "post_image"])),
    ConfigKey::new("capture.scope", ConfigType::String, "What the change stream covers. The user needs the right to read all of it.").with_default("deployment").valid_if(Validator::OneOfAnyCase(&["deployment", "database", "collection"])),
    ConfigKey::new("capture.target", ConfigType::String, "The DATABASE or the DATABASE.COLLECTION of that scope."),
    ConfigKey::new("cursor.pipeline", ConfigType::String, "Stages that the server applies to changes, as a list in JSON.").importance(Importance::Low),
    ConfigKey::new("cursor.pipeline.order", ConfigType::String, "Whether these stages come behind the filter for collections and operations, before it, or in its place.").with_default("internal_first").valid_if(Validator::OneOfAnyCase(PipelineOrder::NAMES)).importance(Importance::Low),
    ConfigKey::new("cursor.oversize.handling.mode", ConfigType::String, "With skip, changes of large documents have no events. Otherwise a change above 16 MB is read in parts.").with_default("fail").valid_if(Validator::OneOfAnyCase(&["fail", "skip", "split"])).importance(Importance::Low),
    ConfigKey::new("cursor.oversize.skip.threshold", ConfigType::Int, "The bytes of the largest document that is not skipped.").with_default("0").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
    ConfigKey::new("json.serialization.mode", ConfigType::String, "The form of Extended JSON that documents have. With legacy they are strict, and updated fields relaxed.").with_default("legacy").valid_if(Validator::OneOfAnyCase(JsonMode::NAMES)).importance(Importance::Low),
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
