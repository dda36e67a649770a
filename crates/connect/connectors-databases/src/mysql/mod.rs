//! Changes of tables in MySQL and MariaDB, as Debezium writes them.
//!
//! [`BinlogSource`] is the shell, with `catalog`, `copy`, `dump` and `log`. All else is pure: [`binlog`] decodes the events of the log,
//! `lookahead` drops those that the server has undone, and [`Stream`] makes records of the rest. The log itself names the columns; the
//! catalogue adds defaults. The `history` of structures is only for Debezium.
//!
//! What cannot become a right event is a warning: `inspection` names such servers and tables, `inventory` the statements that change
//! rows without events, and [`Table`] the values.
//!
//! # Where events differ from Debezium's
//!
//! - Snapshots have all digits of FLOAT columns. Debezium reads the server's text, which has six.
//! - UUID columns of MariaDB keep zeros at their end. Debezium moves them to the front.
//! - JSON columns of MariaDB are text without a name of their own, as the server keeps them. Debezium gives them one if it has seen
//!   the statement that created the table.
//! - Columns in changes of the structure are those of `SHOW CREATE TABLE`, with the lengths that the server adds to integers.
//! - Rows that the server has undone have no events, and those of XA transactions come at `XA COMMIT`.
//! - The YEAR 0000 is 0. Debezium writes 1900.
//! - Old versions of rows, hidden columns and sequences of MariaDB have no events.
//! - A TIMESTAMP in a key has all digits of its column in snapshots, too.

pub mod binlog;
mod cascades;
mod catalog;
mod charset;
mod child_index;
mod chunk;
mod chunk_query;
mod column_type;
mod copy;
mod datum;
mod definition;
mod dump;
mod effect;
mod event;
mod former_names;
mod gtids;
mod history;
mod incremental;
mod inspection;
mod inventory;
pub mod keys;
mod lists;
mod log;
mod lookahead;
mod migrations;
mod position;
mod progress;
mod proof;
mod reread;
mod retention;
mod schemas;
mod settings;
pub mod snapshot;
mod source;
pub mod start;
mod statement;
mod stream;
mod structure;
mod table;
mod tokens;
mod value;
#[cfg(test)]
mod vectors;
mod visibility;

use ottla_connect_core::{BuiltIn, Checks, ConnectorClass, Source, StartTask, TaskContext, TaskError, Work};
use ottla_connect_data::{SourceOffset, SourceRecord, Value};
use ottla_debezium::batch::Steps as _;

pub use crate::databases::mysql::Product;
pub use charset::Collations;
pub use datum::{Datum, Day};
pub use definition::{Cascade, ColumnDefinition, DefaultValue, Definition};
pub use gtids::{GtidSet, InvalidGtids};
pub use keys::{needs_java, without_effect};
pub use lists::Lists;
pub use position::Position;
pub use settings::{BigintMode, LockingMode, Settings, SnapshotMode};
pub use source::BinlogSource;
pub use statement::Names;
pub use stream::{Outcome, Stream, StreamError};
pub use table::{Table, TableError};
pub use value::{Modes, ValueError};

impl Product {
    /// The class of its connector.
    const fn class(self) -> &'static ConnectorClass {
        match self {
            Self::MySql => &keys::MYSQL_CLASS,
            Self::MariaDb => &keys::MARIADB_CLASS,
        }
    }
}

/// The connector for MySQL as the runtime starts it.
pub const MYSQL: BuiltIn = BuiltIn {
    class: keys::MYSQL_CLASS,
    start: StartTask::Source(|context| start_task(Product::MySql, context)),
    checks: Checks { inspect: Some(|context| inspect(Product::MySql, context)), ..CHECKS },
};

/// The connector for MariaDB as the runtime starts it.
pub const MARIADB: BuiltIn = BuiltIn {
    class: keys::MARIADB_CLASS,
    start: StartTask::Source(|context| start_task(Product::MariaDb, context)),
    checks: Checks { inspect: Some(|context| inspect(Product::MariaDb, context)), ..CHECKS },
};

const CHECKS: Checks = Checks {
    without_effect: |values| without_effect(values).into_iter().map(str::to_owned).collect(),
    ..Checks::NONE
};

fn read_settings(product: Product, context: &TaskContext) -> Result<Settings, TaskError> {
    let settings = Settings::read(&context.settings, product)?;
    Ok(Settings { warnings: context.warnings.clone(), ..settings })
}

fn inspect(product: Product, context: TaskContext) -> Work<'static, ()> {
    Box::pin(async move { source::inspect(read_settings(product, &context)?).await })
}

fn start_task(product: Product, context: TaskContext) -> Work<'static, Box<dyn Source>> {
    Box::pin(async move {
        let settings = read_settings(product, &context)?;
        let server = Value::from(settings.events.prefix.clone());
        let stored = context.offsets.iter().find(|(partition, _)| partition.get("server") == Some(&server));
        let stored = stored.map(|(_, offset)| offset);
        let lists = Lists::new(&context, &settings);
        let source =
            BinlogSource::start(settings, lists, &context.run_id, stored, context.topics, context.directory)
                .await?;
        Ok(Box::new(source) as Box<dyn Source>)
    })
}

impl Source for BinlogSource {
    fn next(&mut self, room: usize) -> Work<'_, Vec<SourceRecord>> {
        Box::pin(self.next(room))
    }

    fn committed(&mut self, offset: &SourceOffset) {
        self.cascades.index.committed(offset.get(position::INDEX).and_then(Value::as_str));
    }

    fn table_topics(&self) -> Vec<String> {
        self.table_topics.clone()
    }

    fn pause(&mut self) {
        self.pause();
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
        self.lists.notes.take()
    }

    fn has_ended(&self) -> bool {
        matches!(self.phase, source::Phase::Done(_))
    }

    fn stop(self: Box<Self>) -> Work<'static, ()> {
        Box::pin(async { Ok(()) })
    }
}
