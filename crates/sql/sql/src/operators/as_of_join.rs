//! `JOIN … FOR SYSTEM_TIME AS OF`: joins each row of a stream with the version that the table's row had at a time.
//!
//! No time in a record can tell that all earlier versions have arrived: they may be late, in another partition, or still be computed by
//! another query. So each row waits in a store until the task has learned that the table has caught up with it.

use super::versions::{Expired, Versions};
use super::{Context, Failure, Key, Operator, Problem, Row, RowCounts};
use crate::erasure::{KeyPart, Shapes, Trace};
use crate::expressions::Compiled;
use crate::state::{State, StoreId, Stored};
use crate::types::{Value, timestamp_text};

/// The key of the [`Counters`] in the store of waiting rows, which are stored by their numbers.
const COUNTERS: &[u8] = b"counters.";

/// Input 0 is the stream, input 1 the table. A change of the table sends no row.
#[derive(Debug)]
pub(crate) struct AsOfJoin {
    pub(crate) versions: Versions,
    pub(crate) waiting: StoreId,
    pub(crate) time: Compiled,
    /// The time in SQL.
    pub(crate) text: String,
    pub(crate) table: String,
    /// In milliseconds.
    pub(crate) history: i64,
    /// `LEFT JOIN`
    pub(crate) keeps_unmatched: bool,
    pub(crate) key_length: usize,
    pub(crate) table_columns: usize,
}

/// The [`RowCounts`], and how far the table has come.
#[derive(Debug, Default)]
struct Counters {
    arrived: i64,
    released: i64,
    sent: i64,
    /// The time of the table's newest version.
    table_time: i64,
}

impl AsOfJoin {
    fn counters(&self, state: &dyn State) -> Counters {
        let Some(Stored { time, values }) = state.get(self.waiting, COUNTERS) else {
            return Counters::default();
        };
        let number = |index: usize| values.get(index).and_then(Value::as_whole).unwrap_or(0);
        Counters { arrived: number(0), released: number(1), sent: number(2), table_time: time }
    }

    fn set_counters(&self, state: &mut dyn State, counters: &Counters) {
        let values = [counters.arrived, counters.released, counters.sent].map(Value::Bigint).into();
        state.put(self.waiting, COUNTERS.to_vec(), Some(Stored { time: counters.table_time, values }));
    }

    /// The columns of the table for a row of the stream.
    fn version(&self, context: &mut Context<'_>, row: &Row, table_time: i64) -> Option<Vec<Value>> {
        let values = row.new.as_ref().filter(|_| !row.key.has_null())?;
        let Ok(Value::Bigint(time) | Value::Timestamp(time)) = self.time.eval(&row.cells(values)) else {
            context.problem(format!("a row has no match in {}, since {} is null", self.table, self.text));
            return None;
        };
        // Compaction may have removed what is older. It takes both sides to move this, so one time far in the future does not.
        let start = table_time.min(*context.stream_time).saturating_sub(self.history);
        let version = self.versions.at(context.state, &row.key, time, start);
        version.unwrap_or_else(|Expired| {
            let text = timestamp_text(time).unwrap_or_else(|| time.to_string());
            let message = format!(
                "a row as of {text} has no match, since it is older than the HISTORY of {}",
                self.table
            );
            context.problems.push(Problem { message, is_late: true });
            None
        })
    }

    fn waiting_row(&self, Stored { time, mut values }: Stored) -> Option<Row> {
        let (offset, partition) = (values.pop()?.as_whole()?, values.pop()?.as_whole()? as i32);
        let key = Key { values: values.split_off(values.len().checked_sub(self.key_length)?), window: None };
        Some(Row { key, old: None, new: Some(values), time, partition, offset })
    }
}

impl Operator for AsOfJoin {
    fn on_row(&self, context: &mut Context<'_>, input: usize, mut row: Row) -> Result<(), Failure> {
        let mut counters = self.counters(context.state);
        match (input, row.new) {
            (0, None) => {}
            (0, Some(mut values)) => {
                *context.stream_time = row.time.max(*context.stream_time);
                row.key.values.resize(self.key_length, Value::Null);
                values.append(&mut row.key.values);
                values.extend([Value::Integer(row.partition), Value::Bigint(row.offset)]);
                let stored = Stored { time: row.time, values };
                context.state.put(self.waiting, counters.arrived.to_be_bytes().into(), Some(stored));
                counters.arrived += 1;
                self.set_counters(context.state, &counters);
            }
            _ if row.key.has_null() => context.problem("a record of a table has no key"),
            (_, values) => {
                self.versions.add(context.state, &row.key, row.time, values);
                if row.time > counters.table_time {
                    self.set_counters(context.state, &Counters { table_time: row.time, ..counters });
                }
            }
        }
        Ok(())
    }

    /// Windows after it must stay open until the released rows have reached them.
    fn holds_rows(&self) -> bool {
        true
    }

    fn waits_for_tables(&self) -> bool {
        true
    }

    fn row_counts(&self, state: &dyn State) -> RowCounts {
        let Counters { arrived, released, sent, .. } = self.counters(state);
        RowCounts { arrived, released, sent }
    }

    fn release(&self, state: &mut dyn State, rows: i64) {
        let counters = self.counters(state);
        self.set_counters(
            state,
            &Counters { released: rows.clamp(counters.released, counters.arrived), ..counters },
        );
    }

    fn send_released(&self, context: &mut Context<'_>) -> bool {
        let counters = self.counters(context.state);
        if counters.sent == counters.released {
            return false;
        }
        let key = counters.sent.to_be_bytes();
        let row = context.state.get(self.waiting, &key).and_then(|stored| self.waiting_row(stored));
        context.state.put(self.waiting, key.into(), None);
        self.set_counters(context.state, &Counters { sent: counters.sent + 1, ..counters });
        let Some(mut row) = row else { return true };
        let found = self.version(context, &row, counters.table_time);
        let found = found.or_else(|| self.keeps_unmatched.then(|| vec![Value::Null; self.table_columns]));
        if let (Some(mut found), Some(values)) = (found, &mut row.new) {
            values.append(&mut found);
            context.out.push(row);
        }
        true
    }

    fn trace(&self, [left, right]: [Trace; 2], stores: &mut Shapes) -> Trace {
        // The number of a waiting row begins with a zero, and the key of the counters does not.
        let waiting = Trace { key: Vec::new(), ..left.clone() };
        stores.extend([
            (
                self.waiting,
                waiting.shape_with(&[KeyPart::Tag(vec![0])], [&left.values[..], &left.key].concat()),
            ),
            (self.versions.latest, right.shape_with(&[], vec![Value::Null, right.row()])),
            (self.versions.earlier, right.shape_with(&[], vec![right.row()])),
        ]);
        left.joined(&right)
    }

    fn describe(&self) -> String {
        format!("{}JOIN TABLE AS OF {}", if self.keeps_unmatched { "LEFT " } else { "" }, self.text)
    }
}
