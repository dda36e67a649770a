//! Records as rows of Apache Iceberg's tables, through a REST catalog.
//!
//! A task collects rows in files of Parquet on its disk (`table`, `data_file`), uploads them, and commits them together with their offsets
//! (`commit`, `snapshot`). An upsert deletes the earlier row by its position, which `index` knows.
//!
//! # Where it differs from Apache's connector
//!
//! - There is no coordinator and no control topic: each task commits for itself.
//! - It follows updates and deletes, and Debezium's events.
//! - Objects and lists of records without a schema become text with JSON, and not structs and lists.
//! - A missing table that a route field names is an error, and so is a `partition-by` that does not suit the records.
//! - It expires its own snapshots.

mod avro;
mod bits;
mod catalog;
mod columns;
mod commit;
mod connection;
mod data_file;
mod expiry;
mod fresh;
mod index;
pub mod keys;
mod manifest;
mod metadata;
mod partitioning;
mod reader;
mod remote;
mod runs;
mod scalar;
mod schema;
mod scratch;
mod settings;
mod snapshot;
mod storage;
mod sums;
mod table;
mod target;
#[cfg(test)]
mod tests;
mod upserts;

use std::hash::{BuildHasher as _, RandomState};
use std::time::SystemTime;

use ottla_connect_core::{BuiltIn, Checks, Sink, StartTask, TaskContext, TaskError, Work};

use crate::tables::service::Purpose;
use crate::tables::{self, TableSettings};
use connection::Connection;
use settings::Settings;
use target::Iceberg;

/// The connector as the runtime starts it.
pub const BUILT_IN: BuiltIn = BuiltIn {
    class: keys::CLASS,
    start: StartTask::Sink(start_task),
    checks: Checks {
        without_effect: keys::without_effect,
        inspect: Some(inspect),
        records: |_| Ok(tables::warehouse::needs_fields()),
        ..Checks::NONE
    },
};

fn start_task(context: TaskContext) -> Work<'static, Box<dyn Sink>> {
    Box::pin(async move {
        let (target, settings) = open(&context, Purpose::Writing).await?;
        Ok(tables::start(Box::new(target), settings, &context))
    })
}

fn inspect(context: TaskContext) -> Work<'static, ()> {
    Box::pin(async move { open(&context, Purpose::Inspection).await?.0.inspect().await })
}

async fn open(context: &TaskContext, purpose: Purpose) -> Result<(Iceberg, TableSettings), TaskError> {
    let settings = Settings::read(context)?;
    let connection = Connection::new(&settings, &|name| std::env::var(name).ok())?;
    let writer = settings.writer.clone();
    Ok((Iceberg::open(settings, Box::new(connection), context.warnings.clone(), purpose).await?, writer))
}

fn random() -> u64 {
    RandomState::new().hash_one(SystemTime::now())
}

/// A name that no other file has.
fn unique_name() -> String {
    format!("{:016x}{:016x}", random(), random())
}

fn now_ms() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as i64
}
