//! Records as files in S3, Google Cloud Storage and Azure Blob Storage.
//!
//! A file is named after its first record. `rotation` decides by the records alone where it ends, and `format` makes the same
//! bytes of the same records. So a task that begins again at the last committed offset replaces files by equal ones.
//!
//! # Where it differs from Confluent's connectors
//!
//! - `timestamp.extractor` is `Record` by default. Their `Wallclock` puts records that are read again into other files.
//! - Records with another schema get a file of their own, and end none. So two schemas that alternate make two files.
//! - `rotate.interval.ms` also counts without a partitioner by time, and late records end no file.
//! - Null in a field with a default stays null.
//! - Slashes in the values of fields are written as `%2F` in names of directories.
//! - Files are uploaded in parts of 5 MiB, and not 25 MiB, so that open ones take less memory.
//! - Keys come from settings or variables. Only `ottla.credentials=machine` asks the cloud for the identity of the machine.

mod compatibility;
mod fields;
pub(crate) mod format;
mod keys;
mod leftovers;
mod partitioner;
mod path_format;
mod rotation;
mod settings;
mod sink;
mod store;
mod upload;

use ottla_connect_core::{
    BuiltIn, Checks, ConfigKey, KeyValues, RecordCheck, Sink, StartTask, TaskContext, TaskError, Work,
};
use ottla_connect_data::topics::Settings;

use keys::Names;
use settings::{FileSettings, Retries};
use sink::ObjectSink;
use store::Store;

const CHECKS: Checks = Checks { without_effect: keys::without_effect, uses_keys: false, ..Checks::NONE };

/// Confluent's connector for S3 as the runtime starts it.
pub const S3: BuiltIn = BuiltIn {
    class: keys::S3,
    start: StartTask::Sink(start_s3),
    checks: Checks { records: |all| record_check(all, keys::S3_KEYS, keys::S3_NAMES), ..CHECKS },
};

/// That for Google Cloud Storage.
pub const GCS: BuiltIn = BuiltIn {
    class: keys::GCS,
    start: StartTask::Sink(start_gcs),
    checks: Checks { records: |all| record_check(all, keys::GCS_KEYS, keys::GCS_NAMES), ..CHECKS },
};

/// That for Azure Blob Storage.
pub const AZURE: BuiltIn = BuiltIn {
    class: keys::AZURE,
    start: StartTask::Sink(start_azure),
    checks: Checks { records: |all| record_check(all, keys::AZURE_KEYS, keys::AZURE_NAMES), ..CHECKS },
};

type Connect = fn(&KeyValues<'_>, Retries) -> Result<Store, TaskError>;

fn start_s3(context: TaskContext) -> Work<'static, Box<dyn Sink>> {
    Box::pin(async move { started(&context, keys::S3_KEYS, keys::S3_NAMES, store::s3).await })
}

fn start_gcs(context: TaskContext) -> Work<'static, Box<dyn Sink>> {
    Box::pin(async move { started(&context, keys::GCS_KEYS, keys::GCS_NAMES, store::gcs).await })
}

fn start_azure(context: TaskContext) -> Work<'static, Box<dyn Sink>> {
    Box::pin(async move { started(&context, keys::AZURE_KEYS, keys::AZURE_NAMES, store::azure).await })
}

async fn started(
    context: &TaskContext,
    keys: &'static [ConfigKey],
    names: Names,
    connect: Connect,
) -> Result<Box<dyn Sink>, TaskError> {
    let values = KeyValues::new(keys, &context.settings)?;
    let settings = FileSettings::read(&values, names, &context.settings)?;
    let store = connect(&values, Retries::read(&values, names))?;
    store.check(&settings.names.root).await?;
    Ok(Box::new(ObjectSink::new(settings, store, context.leaves_out, context.warnings.clone())))
}

/// Writes each record to a file of its own, in memory.
fn record_check(all: &Settings, keys: &'static [ConfigKey], names: Names) -> Result<RecordCheck, TaskError> {
    let settings = FileSettings::read(&KeyValues::new(keys, all)?, names, all)?;
    Ok(Box::new(move |record| {
        let (schema, value) = (record.record.value.schema.as_ref(), &record.record.value.value);
        if value.is_null() {
            return Ok(());
        }
        settings.partitioner.place(record, &settings.names.directory_delimiter, 0)?;
        settings.encoder("", schema, &format::EarlierTypes::default())?.add(schema, value)
    }))
}
