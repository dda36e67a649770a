//! The settings that all connectors have, in the order and with the defaults of Apache Kafka 4.3.

use crate::config_key::{ConfigKey, ConfigType, Importance, Validator, Width};

/// The setting that pins a connector to a runtime.
pub const RUNTIME: &str = "ottla.runtime";

/// The setting that names the pipeline of a connector.
pub const PIPELINE: &str = "ottla.pipeline";

/// For sinks that write columns.
#[rustfmt::skip]
pub const GUESS_COLUMNS: ConfigKey = ConfigKey::new("ottla.guess.columns", ConfigType::Boolean, "Whether JSON without a schema gets columns that also hold later values, such as 19.99 after 20.").with_default("false");

/// How many records a validation tries.
#[rustfmt::skip]
pub const TRY_RECORDS: ConfigKey = ConfigKey::new("ottla.try.records", ConfigType::Short, "About how many of a topic's first records create and validate try; 0 for none.").with_default("100").valid_if(Validator::AtLeast(0)).importance(Importance::Low);

const COMMON: &str = "Common";
const ERRORS: &str = "Error Handling";

/// The settings of all connectors.
pub const COMMON_KEYS: &[ConfigKey] = &[
    ConfigKey::new("name", ConfigType::String, "The name of the connector, which no other one has.").required().valid_if(Validator::NonEmpty).grouped(COMMON, 1).shown("Connector name", Width::Medium),
    ConfigKey::new("connector.class", ConfigType::String, "The class of the connector, such as org.apache.kafka.connect.file.FileStreamSinkConnector, or FileStreamSink for short.").required().grouped(COMMON, 2).shown("Connector class", Width::Long),
    ConfigKey::new("connector.plugin.version", ConfigType::String, "The version of the connector.").grouped(COMMON, 3).shown("Connector version", Width::Medium),
    ConfigKey::new("tasks.max", ConfigType::Int, "How many tasks the connector may have.").with_default("1").valid_if(Validator::AtLeast(1)).importance(Importance::High).grouped(COMMON, 4).shown("Tasks max", Width::Short),
    ConfigKey::new("tasks.max.enforce", ConfigType::Boolean, "Deprecated. With false, a connector may have more tasks than tasks.max.").with_default("true").importance(Importance::Low).grouped(COMMON, 5).shown("Enforce tasks max", Width::Short),
    ConfigKey::new("key.converter", ConfigType::Class, "The format of keys in topics. Without it, the default of the worker counts.").importance(Importance::Low).grouped(COMMON, 6).shown("Key converter class", Width::Short),
    ConfigKey::new("key.converter.plugin.version", ConfigType::String, "The version of the key converter.").importance(Importance::Low).grouped(COMMON, 7).shown("Key converter version", Width::Short),
    ConfigKey::new("value.converter", ConfigType::Class, "The format of values in topics. Without it, the default of the worker counts.").importance(Importance::Low).grouped(COMMON, 8).shown("Value converter class", Width::Short),
    ConfigKey::new("value.converter.plugin.version", ConfigType::String, "The version of the value converter.").importance(Importance::Low).grouped(COMMON, 9).shown("Value converter version", Width::Short),
    ConfigKey::new("header.converter", ConfigType::Class, "The format of headers in topics. Without it, the default of the worker counts.").importance(Importance::Low).grouped(COMMON, 10).shown("Header converter class", Width::Short),
    ConfigKey::new("header.converter.plugin.version", ConfigType::String, "The version of the header converter.").importance(Importance::Low).grouped(COMMON, 11).shown("Header converter version", Width::Short),
    ConfigKey::new("transforms", ConfigType::List, "The names of the transforms through which records pass, in this order.").with_default("").importance(Importance::Low).grouped("Transforms", 12).shown("Transforms", Width::Long),
    ConfigKey::new("predicates", ConfigType::List, "The names of the predicates that transforms use.").with_default("").importance(Importance::Low).grouped("Predicates", 13).shown("Predicates", Width::Long),
    ConfigKey::new("config.action.reload", ConfigType::String, "Whether the connector restarts when the value behind a variable changes.").with_default("restart").valid_if(Validator::OneOf(&["none", "restart"])).importance(Importance::Low).grouped(COMMON, 14).shown("Reload Action", Width::Medium),
    ConfigKey::new("errors.retry.timeout", ConfigType::Long, "For how many milliseconds a failed operation is repeated; -1 repeats it for ever.").with_default("0").grouped(ERRORS, 1).shown("Retry Timeout for Errors", Width::Medium),
    ConfigKey::new("errors.retry.delay.max.ms", ConfigType::Long, "The longest time between two attempts, in milliseconds.").with_default("60000").grouped(ERRORS, 2).shown("Maximum Delay Between Retries for Errors", Width::Medium),
    ConfigKey::new("errors.tolerance", ConfigType::String, "With none, a record that cannot be converted or written stops the task; with all, it is skipped.").with_default("none").valid_if(Validator::OneOf(&["none", "all"])).grouped(ERRORS, 3).shown("Error Tolerance", Width::Short),
    ConfigKey::new("errors.log.enable", ConfigType::Boolean, "Whether skipped records are logged.").with_default("false").grouped(ERRORS, 4).shown("Log Errors", Width::Short),
    ConfigKey::new("errors.log.include.messages", ConfigType::Boolean, "Whether the log has the content of skipped records.").with_default("false").grouped(ERRORS, 5).shown("Log Error Details", Width::Short),
    ConfigKey::new(RUNTIME, ConfigType::String, "With java, the connector runs in Apache's worker, even if it is built in.").valid_if(Validator::OneOf(&["ottla", "java"])).importance(Importance::Low).grouped(COMMON, 15).shown("Runtime", Width::Short),
    ConfigKey::new(PIPELINE, ConfigType::String, "The pipeline that the connector is part of. ottla pipeline and the console show its source and its sinks as one.").importance(Importance::Low).grouped(COMMON, 16).shown("Pipeline", Width::Short),
];

/// The further settings of all sources.
pub const SOURCE_KEYS: &[ConfigKey] = &[
    ConfigKey::new("topic.creation.groups", ConfigType::List, "The names of groups of topics that are created with settings of their own.").with_default("").importance(Importance::Low).grouped("Topic Creation", 1).shown("Topic Creation Groups", Width::Long),
    ConfigKey::new("exactly.once.support", ConfigType::String, "With required, the connector is refused if it cannot write each record exactly once.").with_default("requested").valid_if(Validator::OneOfAnyCase(&["requested", "required"])).grouped("Exactly Once Support", 2).shown("Exactly once support", Width::Short),
    ConfigKey::new("transaction.boundary", ConfigType::String, "When a transaction ends: after each batch (poll), after a time (interval), or when the connector says so.").with_default("poll").valid_if(Validator::OneOfAnyCase(&["poll", "interval", "connector"])).grouped("Exactly Once Support", 3).shown("Transaction Boundary", Width::Short),
    ConfigKey::new("transaction.boundary.interval.ms", ConfigType::Long, "How long a transaction lasts, in milliseconds, if transaction.boundary is interval.").valid_if(Validator::AtLeast(0)).importance(Importance::Low).grouped("Exactly Once Support", 4).shown("Transaction boundary interval", Width::Short),
    ConfigKey::new("offsets.storage.topic", ConfigType::String, "A topic for the offsets of this connector. Without it, the topic of the worker counts.").valid_if(Validator::NonEmpty).importance(Importance::Low).grouped("offsets.topic", 1).shown("Offsets topic", Width::Long),
];

/// The further settings of all sinks.
pub const SINK_KEYS: &[ConfigKey] = &[
    ConfigKey::new("topics", ConfigType::List, "The topics to read.")
        .with_default("")
        .importance(Importance::High)
        .grouped(COMMON, 4)
        .shown("Topics", Width::Long),
    ConfigKey::new(
        "topics.regex",
        ConfigType::String,
        "A regular expression for the names of the topics to read.",
    )
    .with_default("")
    .importance(Importance::High)
    .grouped(COMMON, 4)
    .shown("Topics regex", Width::Long),
    ConfigKey::new(
        "errors.deadletterqueue.topic.name",
        ConfigType::String,
        "The topic for records that cannot be converted or written. Without it, they are only skipped.",
    )
    .with_default("")
    .grouped(ERRORS, 6)
    .shown("Dead Letter Queue Topic Name", Width::Medium),
    ConfigKey::new(
        "errors.deadletterqueue.topic.replication.factor",
        ConfigType::Short,
        "The replication factor with which the topic for dead letters is created.",
    )
    .with_default("3")
    .grouped(ERRORS, 7)
    .shown("Dead Letter Queue Topic Replication Factor", Width::Medium),
    ConfigKey::new(
        "errors.deadletterqueue.context.headers.enable",
        ConfigType::Boolean,
        "Whether headers of dead letters tell the cause and the place.",
    )
    .with_default("false")
    .grouped(ERRORS, 8)
    .shown("Enable Error Context Headers", Width::Medium),
    TRY_RECORDS,
];
