//! The operators of queries, one per file. They turn rows into rows, without clocks, disks or Kafka.

mod aggregate;
mod as_of_join;
mod distinct;
mod filter;
mod flat_map;
mod foreign_key_join;
mod join_condition;
mod once;
mod project;
mod rekey;
mod stream_join;
mod stream_table_join;
mod suppress;
mod table_aggregate;
mod table_join;
mod table_source;
mod time_order;
mod versions;
mod window;

use std::fmt;

pub(crate) use self::aggregate::Aggregate;
pub use self::aggregate::Column as AggregateColumn;
pub(crate) use self::as_of_join::AsOfJoin;
pub use self::distinct::identity;
pub(crate) use self::filter::Filter;
pub use self::flat_map::FlatMap;
pub(crate) use self::flat_map::TableCall;
pub(crate) use self::foreign_key_join::{Answers, Subscribe, Subscriptions};
pub(crate) use self::join_condition::JoinCondition;
pub(crate) use self::once::Once;
pub(crate) use self::project::Project;
pub(crate) use self::rekey::Rekey;
pub(crate) use self::stream_join::StreamJoin;
pub(crate) use self::stream_table_join::StreamTableJoin;
pub(crate) use self::suppress::Suppress;
pub(crate) use self::table_aggregate::TableAggregate;
pub(crate) use self::table_join::TableJoin;
pub(crate) use self::table_source::TableSource;
pub(crate) use self::time_order::TimeOrder;
pub(crate) use self::versions::Versions;
pub(crate) use self::window::Windows;

pub use ottla_sql_state::Failure;

use crate::erasure::{Shapes, Trace};
use crate::expressions::Cells;
use crate::state::codec::{Reader, write_values};
use crate::state::{State, StoreId, Stored};
use crate::types::Value;

/// The key of a row.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Key {
    /// The values of the key columns; none if the record had no key.
    pub values: Vec<Value>,
    /// Start and end of the row's window.
    pub window: Option<(i64, i64)>,
}

impl Key {
    /// Whether a part of the key is missing, so that rows cannot be grouped or joined by it.
    pub(crate) fn has_null(&self) -> bool {
        self.values.is_empty() || self.values.iter().any(Value::is_null)
    }

    /// The key in a store. No key is a prefix of one with other values.
    pub fn bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(32);
        self.write(&mut bytes);
        bytes
    }

    /// Appends its [`bytes`](Self::bytes).
    fn write(&self, out: &mut Vec<u8>) {
        write_values(out, &self.values);
        if let Some((start, end)) = self.window {
            out.extend(start.to_be_bytes());
            out.extend(end.to_be_bytes());
        }
    }

    /// Reads what [`bytes`](Self::bytes) wrote; `length` is the number of key columns.
    pub(crate) fn read(bytes: &[u8], length: usize) -> Option<Self> {
        let mut reader = Reader::new(bytes);
        let values = reader.values(length).ok()?;
        let window = match reader.rest().as_chunks::<8>().0 {
            [start, end] => Some((i64::from_be_bytes(*start), i64::from_be_bytes(*end))),
            _ => None,
        };
        Some(Self { values, window })
    }
}

/// A row of a stream, or a change of a table.
#[derive(Debug, Clone, PartialEq)]
pub struct Row {
    pub key: Key,
    /// The old value of the key in a table; `None` in a stream.
    pub old: Option<Vec<Value>>,
    /// `None` for a null record in a stream and for a deletion in a table.
    pub new: Option<Vec<Value>>,
    /// The timestamp in milliseconds.
    pub time: i64,
    /// The partition of the record that caused the row.
    pub partition: i32,
    pub offset: i64,
}

impl Row {
    /// The row with these values, for expressions.
    pub(crate) fn cells<'a>(&'a self, value: &'a [Value]) -> Cells<'a> {
        Cells {
            key: &self.key.values,
            value,
            window: self.key.window,
            time: self.time,
            partition: self.partition,
            offset: self.offset,
            locals: &[],
            held: None,
        }
    }
}

/// An error in one row; the query goes on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    pub message: String,
    /// Whether the row was skipped since its window had closed.
    pub is_late: bool,
}

impl Problem {
    pub const fn new(message: String) -> Self {
        Self { message, is_late: false }
    }
}

/// Limits to the stream time of an operator whose rows come through several channels, of which some may be far ahead.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// The time of the channel that has brought the row. It decides whether the row is late.
    pub of_channel: i64,
    /// The time that all channels have reached. No window closes by a later one.
    pub closed: i64,
}

impl Progress {
    /// For rows that arrive in the order in which they were written: stream time alone decides.
    pub const IN_ORDER: Self = Self { of_channel: i64::MAX, closed: i64::MAX };
}

/// The state and output of an operator.
pub struct Context<'a> {
    pub state: &'a mut dyn State,
    /// Whether a later operator uses the old values of rows.
    pub keeps_old: bool,
    /// The highest time that this operator has seen on this partition.
    pub stream_time: &'a mut i64,
    pub progress: Progress,
    pub out: &'a mut Vec<Row>,
    /// The buffer of `find`.
    pub key: &'a mut Vec<u8>,
    pub problems: &'a mut Vec<Problem>,
}

impl Context<'_> {
    /// The entry of a store with the key of a row.
    pub(crate) fn find(&mut self, store: StoreId, key: &Key) -> Option<Stored> {
        self.key.clear();
        key.write(self.key);
        self.state.get(store, self.key)
    }

    pub(crate) fn problem(&mut self, message: impl Into<String>) {
        self.problems.push(Problem::new(message.into()));
    }

    /// The stream time that decides whether the current row is late.
    pub(crate) fn channel_time(&self) -> i64 {
        self.progress.of_channel.min(*self.stream_time)
    }

    /// The stream time that closes windows.
    pub(crate) fn closed_time(&self) -> i64 {
        self.progress.closed.min(*self.stream_time)
    }

    /// Reports that a row with this time is skipped.
    pub(crate) fn late(&mut self, time: i64) {
        let now = self.channel_time();
        let message =
            format!("a record of time {time} came too late, its window closed before stream time {now}");
        self.problems.push(Problem { message, is_late: true });
    }
}

/// Numbers of rows that have waited for a table, with `sent <= released <= arrived`.
#[derive(Debug, Clone, Copy, Default)]
pub struct RowCounts {
    pub arrived: i64,
    pub released: i64,
    pub sent: i64,
}

/// A step of a query. It keeps its state in the context, not in itself.
pub trait Operator: fmt::Debug + Send + Sync {
    /// Handles a row from one of its inputs.
    fn on_row(&self, context: &mut Context<'_>, input: usize, row: Row) -> Result<(), Failure>;

    /// For table functions, whose rows a task takes one at a time: each has a copy of the whole input row.
    fn as_flat_map(&self) -> Option<&FlatMap> {
        None
    }

    /// Whether it holds rows back until their windows close.
    fn holds_rows(&self) -> bool {
        false
    }

    /// Sends the first row that it holds back, if its window is closed at the stream time `until`. Returns whether it has.
    fn send_closed(&self, context: &mut Context<'_>, until: i64, partition: i32) -> bool {
        let _ = (context, until, partition);
        false
    }

    /// Whether it keeps each row of its stream until it has all changes of its table that were written before.
    fn waits_for_tables(&self) -> bool {
        false
    }

    /// How many rows of its stream it has ever got, released and sent.
    fn row_counts(&self, state: &dyn State) -> RowCounts {
        let _ = state;
        RowCounts::default()
    }

    /// Its table has caught up with the first `rows` rows.
    fn release(&self, state: &mut dyn State, rows: i64) {
        let _ = (state, rows);
    }

    /// Handles the first released row. Returns whether there was one.
    fn send_released(&self, context: &mut Context<'_>) -> bool {
        let _ = context;
        false
    }

    /// Converts an entry of its store into a row, for pull queries.
    fn stored_row(&self, key: &[u8], stored: Stored) -> Option<Row> {
        let _ = (key, stored);
        None
    }

    /// Whether it uses the old values of rows, and does not only pass them on.
    fn uses_old(&self) -> bool {
        true
    }

    /// Whether the operator has no state, so that `CREATE OR REPLACE` may change it.
    fn is_stateless(&self) -> bool {
        false
    }

    /// Whether each row that it sends for a stream comes at once from one row of that stream.
    fn is_row_wise(&self) -> bool {
        self.is_stateless() || self.as_flat_map().is_some()
    }

    /// Whether its result stays the same if it gets the latest rows of a stream again.
    fn is_idempotent(&self) -> bool {
        false
    }

    /// Whether all rows of a key must reach the same task.
    fn follows_keys(&self) -> bool {
        !self.is_stateless()
    }

    /// How late a row may arrive and still count, in milliseconds; `None` if the order of rows does not matter.
    fn grace(&self) -> Option<i64> {
        None
    }

    /// The store that pull queries read.
    fn store(&self) -> Option<StoreId> {
        None
    }

    /// Says where the rows that it sends have a person, and adds the same for its stores. The default is right only for an operator
    /// that has no store and moves no column.
    fn trace(&self, [rows, _]: [Trace; 2], stores: &mut Shapes) -> Trace {
        let _ = stores;
        rows
    }

    /// Its name and what it does, for `EXPLAIN`.
    fn describe(&self) -> String;
}
