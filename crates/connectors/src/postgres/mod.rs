//! Changes of PostgreSQL's tables, as Debezium writes them.
//!
//! [`Connection`](connection::Connection) is the shell. All else is pure: [`pgoutput`] decodes the log's messages, and [`Stream`] makes
//! records of them.
//!
//! # Where events differ from Debezium's
//!
//! - Columns of the type `name`, and lists of boxes, have their values in changes, too. Debezium writes null there, or drops the row.
//! - Timestamps beyond the range of 64 bits become its end. Debezium's wrap around.
//! - The end of a transaction counts emitted messages as `LOGICAL_DECODING_MESSAGE`. Debezium writes a Java object's address.
//! - With `binary.handling.mode=base64`, an unavailable value is the placeholder itself. Debezium writes null.

pub(crate) mod catalog;
mod chunk;
pub mod connection;
mod event;
mod feed;
mod identity;
mod incremental;
mod keys;
mod lsn;
pub mod pgoutput;
mod position;
pub mod replication;
mod reread;
mod resume;
mod retained_log;
mod schemas;
mod settings;
pub mod snapshot;
mod source;
pub mod start;
mod stream;
mod table;
mod timestamp;
mod types;
pub(crate) mod value;
mod visibility;

use ottla_connect_core::{BuiltIn, Checks, Source, StartTask, TaskContext, TaskError, Work};
use ottla_connect_data::{SourceOffset, SourceRecord, Value};

pub use keys::{needs_java, without_effect};
pub use lsn::{InvalidLsn, Lsn};
pub use position::{MessageType, Position, SnapshotProgress};
pub use retained_log::RETAINED_LOG;
pub use settings::{PublicationMode, Settings, SnapshotMode};
pub use source::PostgresSource;
pub use stream::{Outcome, Stream, StreamError};
pub use table::{ColumnError, ColumnFacts, Table, TableFacts};
pub use types::{Form, Oid, PgType, Types};
pub use value::ValueError;
pub use value::modes::{HstoreMode, IntervalMode, Modes};

/// The connector as the runtime starts it.
pub const BUILT_IN: BuiltIn =
    BuiltIn { class: keys::CLASS, start: StartTask::Source(start_task), checks: Checks::NONE };

fn start_task(context: TaskContext) -> Work<'static, Box<dyn Source>> {
    Box::pin(async move {
        let settings = Settings::read(&context.settings).map_err(|errors| {
            let errors: Vec<_> = errors.iter().map(ToString::to_string).collect();
            TaskError::Stop(errors.join("; "))
        })?;
        let server = Value::from(settings.events.prefix.clone());
        let stored = context.offsets.iter().find(|(partition, _)| partition.get("server") == Some(&server));
        let stored = stored.map(|(_, offset)| offset);
        let source = PostgresSource::start(settings, &context.run_id, stored, context.topics).await?;
        Ok(Box::new(source) as Box<dyn Source>)
    })
}

impl Source for PostgresSource {
    fn next(&mut self, room: usize) -> Work<'_, Vec<SourceRecord>> {
        Box::pin(self.next(room))
    }

    fn committed(&mut self, offset: &SourceOffset) {
        self.committed(offset);
    }

    fn idle_offset(&mut self) -> Option<SourceOffset> {
        self.idle_offset()
    }

    fn idle_partition(&self) -> Option<SourceOffset> {
        Some(SourceOffset::from([("server", self.prefix())]))
    }

    fn stop(self: Box<Self>) -> Work<'static, ()> {
        Box::pin((*self).stop())
    }
}
