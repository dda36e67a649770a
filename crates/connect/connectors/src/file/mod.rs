//! Files: their lines become records, and records become lines. The classes are those that come with Apache's worker.

mod lines;
mod sink;
mod source;

use std::io;

use ottla_connect_core::{
    BuiltIn, Checks, ConfigKey, ConfigType, ConnectorClass, ConnectorKind, Importance, StartTask,
    TaskContext, TaskError, Validator,
};

/// Apache Kafka's version whose classes these connectors follow.
const VERSION: &str = "4.3.1";

const SOURCE_KEYS: &[ConfigKey] = &[
    ConfigKey::new("file", ConfigType::String, "The path of the file to read.")
        .required()
        .valid_if(Validator::NonEmpty),
    ConfigKey::new("topic", ConfigType::String, "The topic to which the lines of the file are written.")
        .required()
        .valid_if(Validator::NonEmpty),
    ConfigKey::new("batch.size", ConfigType::Int, "Maximum number of lines to read in one batch.")
        .with_default("2000")
        .valid_if(Validator::AtLeast(1))
        .importance(Importance::Low),
];

const SINK_KEYS: &[ConfigKey] =
    &[ConfigKey::new("file", ConfigType::String, "The path of the file to which records are appended.")
        .required()
        .valid_if(Validator::NonEmpty)];

/// Lines of a file to a topic.
pub const SOURCE: BuiltIn = BuiltIn {
    class: ConnectorClass {
        class: "org.apache.kafka.connect.file.FileStreamSourceConnector",
        kind: ConnectorKind::Source,
        version: VERSION,
        keys: SOURCE_KEYS,
        needs_java: |_| None,
    },
    start: StartTask::Source(source::start),
    checks: Checks::NONE,
};

/// Records of topics to lines of a file.
pub const SINK: BuiltIn = BuiltIn {
    class: ConnectorClass {
        class: "org.apache.kafka.connect.file.FileStreamSinkConnector",
        kind: ConnectorKind::Sink,
        version: VERSION,
        keys: SINK_KEYS,
        needs_java: |_| None,
    },
    start: StartTask::Sink(sink::start),
    checks: Checks { uses_keys: false, ..Checks::NONE },
};

fn setting<'a>(context: &'a TaskContext, key: &str) -> Result<&'a str, TaskError> {
    let value = context.settings.get(key).map(|value| value.trim()).filter(|value| !value.is_empty());
    value.ok_or_else(|| TaskError::Stop(format!("the setting {key} is missing")))
}

/// Disks get free space again, and files their rights.
fn failed(file: &str, error: &io::Error) -> TaskError {
    TaskError::retriable(format!("the file {file} cannot be used: {error}"))
}

/// Runs work on a file that may take long, or for ever with a pipe.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, TaskError> {
    tokio::task::spawn_blocking(work).await.map_err(|error| TaskError::Stop(error.to_string()))
}
