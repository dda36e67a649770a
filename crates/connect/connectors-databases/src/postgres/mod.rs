//! Changes of PostgreSQL's tables, as Debezium writes them.
//!
//! [`Connection`](crate::databases::postgres::Connection) is the shell. All else is pure: [`pgoutput`] decodes the log's messages, and [`Stream`] makes
//! records of them. A survey of the catalogue is checked at `validate`, at each start and every few seconds: `conditions` names what
//! cannot be handled rightly in the tables as they are, and `memory` what DDL has done to their rows.
//!
//! # Where events differ from Debezium's
//!
//! - Columns of the type `name`, and lists of boxes, have their values in changes, too. Debezium writes null there, or drops the row.
//! - Timestamps beyond the range of 64 bits become its end. Debezium's wrap around.
//! - The end of a transaction counts emitted messages as `LOGICAL_DECODING_MESSAGE`. Debezium writes a Java object's address.
//! - With `binary.handling.mode=base64`, an unavailable value is the placeholder itself. Debezium writes null.
//! - A large value without a placeholder is selected from the table, and arrays within arrays give their elements. Debezium writes null.
//! - If the replica identity is an index without the primary key, it is the key. Debezium's deletes have the key 0.
//! - Snapshots obey the publication's filters, and leave the rows of inheriting tables to their topics.
//! - With `ottla.events=consistent`, snapshots have no generated columns and each row of a partition once, and a row with a new key has
//!   its large values.
//! - With `ottla.generated.columns`, both have the stored generated columns that `generated` can compute.

pub(crate) mod catalog;
mod checks;
mod chunk;
mod chunk_query;
mod conditions;
mod event;
mod feed;
mod generated;
mod identity;
mod identity_trigger;
mod incremental;
pub mod keys;
mod lsn;
mod memory;
mod migrations;
mod partition_bound;
pub mod pgoutput;
mod polling;
mod position;
mod prepare;
mod proof;
mod publication;
mod read_pace;
pub mod replication;
mod reread;
mod reselect;
mod resume;
mod retained_log;
mod scan;
mod schemas;
mod settings;
pub mod snapshot;
mod source;
mod stamps;
pub mod start;
mod stream;
mod survey;
mod table;
mod types;
pub(crate) mod value;
mod visibility;
mod watch;

use ottla_connect_core::{BuiltIn, Source, StartTask, TaskContext, Work};
use ottla_connect_data::{SourceOffset, SourceRecord};
use ottla_debezium::batch::Steps as _;

pub use keys::{needs_java, without_effect};
pub use lsn::{InvalidLsn, Lsn};
pub use position::{Anchor, MessageType, Position, SnapshotProgress};
pub use reselect::Selected;
pub use retained_log::RETAINED_LOG;
pub use settings::{EventForm, PublicationMode, Settings, SnapshotMode};
pub use source::PostgresSource;
pub use stream::{Outcome, Stream, StreamError};
pub use table::{ColumnError, ColumnFacts, KeyFlaw, Table, TableFacts};
pub use types::{Form, Oid, PgType, Types};
pub use value::ValueError;
pub use value::modes::{HstoreMode, IntervalMode, Modes};

/// The connector as the runtime starts it.
pub const BUILT_IN: BuiltIn =
    BuiltIn { class: keys::CLASS, start: StartTask::Source(start_task), checks: checks::CHECKS };

fn start_task(context: TaskContext) -> Work<'static, Box<dyn Source>> {
    Box::pin(async move { Ok(Box::new(PostgresSource::start(context).await?) as Box<dyn Source>) })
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

    fn splits_transaction(&self) -> bool {
        self.is_in_transaction()
    }

    fn idle_partition(&self) -> Option<SourceOffset> {
        Some(SourceOffset::from([("server", self.prefix())]))
    }

    fn notes(&mut self) -> Option<(SourceOffset, SourceOffset)> {
        self.notes()
    }

    fn table_topics(&self) -> Vec<String> {
        self.table_topics.clone()
    }

    fn has_ended(&self) -> bool {
        matches!(self.phase, source::Phase::Done)
    }

    fn pause(&mut self) {
        self.pause();
    }

    fn stop(self: Box<Self>) -> Work<'static, ()> {
        Box::pin((*self).stop())
    }
}
