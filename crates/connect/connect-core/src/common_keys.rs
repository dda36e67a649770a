//! The settings that all connectors have, in the order and with the defaults of Apache Kafka 4.3.

use crate::config_key::{ConfigKey, ConfigType, Importance, Validator, Width};

/// The setting that pins a connector to a runtime.
pub const RUNTIME: &str = "ottla.runtime";

/// The setting that names the pipeline of a connector.
pub const PIPELINE: &str = "ottla.pipeline";

/// For sinks that write columns.
#[rustfmt::skip]
pub const GUESS_COLUMNS: ConfigKey = ConfigKey::new("ottla.guess.columns", ConfigType::Boolean, "Whether the sink infers column types for JSON without a schema that also fit later values. For example, a field that is 20 in the first record can still store 19.99 later.").with_default("false");

/// How many records a validation tries.
#[rustfmt::skip]
pub const TRY_RECORDS: ConfigKey = ConfigKey::new("ottla.try.records", ConfigType::Short, "Approximate number of records from the start of a topic that are test-converted when the connector is created or validated. 0 disables this check.").with_default("100").valid_if(Validator::AtLeast(0)).importance(Importance::Low);

const COMMON: &str = "Common";
const ERRORS: &str = "Error Handling";

/// The settings of all connectors.
pub const COMMON_KEYS: &[ConfigKey] = &[
    ConfigKey::new("name", ConfigType::String, "The unique name of the connector.").required().valid_if(Validator::NonEmpty).grouped(COMMON, 1).shown("Connector name", Width::Medium),
    ConfigKey::new("connector.class", ConfigType::String, "The connector class, such as org.apache.kafka.connect.file.FileStreamSinkConnector, or its short form, such as FileStreamSink.").required().grouped(COMMON, 2).shown("Connector class", Width::Long),
    ConfigKey::new("connector.plugin.version", ConfigType::String, "The version of the connector plugin to use.").grouped(COMMON, 3).shown("Connector version", Width::Medium),
    ConfigKey::new("tasks.max", ConfigType::Int, "Maximum number of tasks that the connector may run.").with_default("1").valid_if(Validator::AtLeast(1)).importance(Importance::High).grouped(COMMON, 4).shown("Tasks max", Width::Short),
    ConfigKey::new("tasks.max.enforce", ConfigType::Boolean, "Whether tasks.max is enforced; if false, a connector may run more tasks. This setting is deprecated.").with_default("true").importance(Importance::Low).grouped(COMMON, 5).shown("Enforce tasks max", Width::Short),
    ConfigKey::new("key.converter", ConfigType::Class, "The converter that determines the format of record keys in topics. If it is not set, the worker's default applies.").importance(Importance::Low).grouped(COMMON, 6).shown("Key converter class", Width::Short),
    ConfigKey::new("key.converter.plugin.version", ConfigType::String, "The version of the key converter plugin to use.").importance(Importance::Low).grouped(COMMON, 7).shown("Key converter version", Width::Short),
    ConfigKey::new("value.converter", ConfigType::Class, "The converter that determines the format of record values in topics. If it is not set, the worker's default applies.").importance(Importance::Low).grouped(COMMON, 8).shown("Value converter class", Width::Short),
    ConfigKey::new("value.converter.plugin.version", ConfigType::String, "The version of the value converter plugin to use.").importance(Importance::Low).grouped(COMMON, 9).shown("Value converter version", Width::Short),
    ConfigKey::new("header.converter", ConfigType::Class, "The converter that determines the format of record headers in topics. If it is not set, the worker's default applies.").importance(Importance::Low).grouped(COMMON, 10).shown("Header converter class", Width::Short),
    ConfigKey::new("header.converter.plugin.version", ConfigType::String, "The version of the header converter plugin to use.").importance(Importance::Low).grouped(COMMON, 11).shown("Header converter version", Width::Short),
    ConfigKey::new("transforms", ConfigType::List, "The names of the transforms to apply to each record, in order.").with_default("").importance(Importance::Low).grouped("Transforms", 12).shown("Transforms", Width::Long),
    ConfigKey::new("predicates", ConfigType::List, "The names of the predicates that transforms can use as conditions.").with_default("").importance(Importance::Low).grouped("Predicates", 13).shown("Predicates", Width::Long),
    ConfigKey::new("config.action.reload", ConfigType::String, "Whether the connector restarts when a configuration provider reports a new value for a variable in its settings.").with_default("restart").valid_if(Validator::OneOf(&["none", "restart"])).importance(Importance::Low).grouped(COMMON, 14).shown("Reload Action", Width::Medium),
    ConfigKey::new("errors.retry.timeout", ConfigType::Long, "Total time in milliseconds during which a failed operation is retried. -1 retries without limit.").with_default("0").grouped(ERRORS, 1).shown("Retry Timeout for Errors", Width::Medium),
    ConfigKey::new("errors.retry.delay.max.ms", ConfigType::Long, "Maximum delay in milliseconds between retries of a failed operation.").with_default("60000").grouped(ERRORS, 2).shown("Maximum Delay Between Retries for Errors", Width::Medium),
    ConfigKey::new("errors.tolerance", ConfigType::String, "How to handle a record that cannot be converted or written: none stops the task, and all skips the record.").with_default("none").valid_if(Validator::OneOf(&["none", "all"])).grouped(ERRORS, 3).shown("Error Tolerance", Width::Short),
    ConfigKey::new("errors.log.enable", ConfigType::Boolean, "Whether the connector logs the records that it skips because of errors.").with_default("false").grouped(ERRORS, 4).shown("Log Errors", Width::Short),
    ConfigKey::new("errors.log.include.messages", ConfigType::Boolean, "Whether the log entries for skipped records include the content of the records.").with_default("false").grouped(ERRORS, 5).shown("Log Error Details", Width::Short),
    ConfigKey::new(RUNTIME, ConfigType::String, "Where the connector runs. With java, it runs in Apache Kafka's Java worker even if Ottla has a built-in implementation.").valid_if(Validator::OneOf(&["ottla", "java"])).importance(Importance::Low).grouped(COMMON, 15).shown("Runtime", Width::Short),
    ConfigKey::new(PIPELINE, ConfigType::String, "The name of the pipeline to which the connector belongs. The ottla pipeline command and the console show the source and the sinks of a pipeline together.").importance(Importance::Low).grouped(COMMON, 16).shown("Pipeline", Width::Short),
];

/// The further settings of all sources.
pub const SOURCE_KEYS: &[ConfigKey] = &[
    ConfigKey::new("topic.creation.groups", ConfigType::List, "The names of topic groups. Each group has its own settings for the topics that the connector creates.").with_default("").importance(Importance::Low).grouped("Topic Creation", 1).shown("Topic Creation Groups", Width::Long),
    ConfigKey::new("exactly.once.support", ConfigType::String, "Whether exactly-once delivery is mandatory. With required, the connector is rejected if it cannot write each record exactly once.").with_default("requested").valid_if(Validator::OneOfAnyCase(&["requested", "required"])).grouped("Exactly Once Support", 2).shown("Exactly once support", Width::Short),
    ConfigKey::new("transaction.boundary", ConfigType::String, "When the connector commits a transaction: after each batch (poll), at a fixed interval (interval), or at boundaries that the connector defines (connector).").with_default("poll").valid_if(Validator::OneOfAnyCase(&["poll", "interval", "connector"])).grouped("Exactly Once Support", 3).shown("Transaction Boundary", Width::Short),
    ConfigKey::new("transaction.boundary.interval.ms", ConfigType::Long, "Interval in milliseconds between transaction commits if transaction.boundary is interval.").valid_if(Validator::AtLeast(0)).importance(Importance::Low).grouped("Exactly Once Support", 4).shown("Transaction boundary interval", Width::Short),
    ConfigKey::new("offsets.storage.topic", ConfigType::String, "A separate topic that stores the source offsets of this connector. If it is not set, the worker's offsets topic is used.").valid_if(Validator::NonEmpty).importance(Importance::Low).grouped("offsets.topic", 1).shown("Offsets topic", Width::Long),
];

/// The further settings of all sinks.
pub const SINK_KEYS: &[ConfigKey] = &[
    ConfigKey::new("topics", ConfigType::List, "The topics that the sink reads.")
        .with_default("")
        .importance(Importance::High)
        .grouped(COMMON, 4)
        .shown("Topics", Width::Long),
    ConfigKey::new(
        "topics.regex",
        ConfigType::String,
        "A regular expression that selects the topics that the sink reads.",
    )
    .with_default("")
    .importance(Importance::High)
    .grouped(COMMON, 4)
    .shown("Topics regex", Width::Long),
    ConfigKey::new(
        "errors.deadletterqueue.topic.name",
        ConfigType::String,
        "The dead-letter topic for records that cannot be converted or written. If it is not set, skipped records are not saved.",
    )
    .with_default("")
    .grouped(ERRORS, 6)
    .shown("Dead Letter Queue Topic Name", Width::Medium),
    ConfigKey::new(
        "errors.deadletterqueue.topic.replication.factor",
        ConfigType::Short,
        "The replication factor with which the dead-letter topic is created.",
    )
    .with_default("3")
    .grouped(ERRORS, 7)
    .shown("Dead Letter Queue Topic Replication Factor", Width::Medium),
    ConfigKey::new(
        "errors.deadletterqueue.context.headers.enable",
        ConfigType::Boolean,
        "Whether dead-letter records have headers that describe the error and identify the original record.",
    )
    .with_default("false")
    .grouped(ERRORS, 8)
    .shown("Enable Error Context Headers", Width::Medium),
    TRY_RECORDS,
];
