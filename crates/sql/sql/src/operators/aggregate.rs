//! `GROUP BY` over a stream, with or without windows.

use super::distinct::{self, GroupValues};
use super::{Context, Failure, Key, Operator, Row, Windows};
use crate::erasure::{Shapes, Trace};
use crate::functions;
use crate::size::{bytes_inside, bytes_of, check_row};
use crate::state::{StoreId, Stored, key_behind};
use crate::types::{SqlType, Value, trimmed};

/// How many closed sessions the search for open ones skips: an open session may have grown around them.
const CLOSED_SESSIONS_PASSED: usize = 8;

/// A state takes long to measure, and a list of 1,000 smaller arguments is far from the limit.
const MEASURED_FROM_BYTES: usize = 16 << 10;

/// An aggregate function, with the range of its arguments in the columns of the rows.
#[derive(Debug, Clone)]
pub struct Column {
    pub function: &'static functions::Aggregate,
    pub arguments: std::ops::Range<usize>,
    /// Whether each value counts once.
    pub is_distinct: bool,
    pub(crate) result: SqlType,
    /// The call in SQL.
    pub(crate) text: String,
}

impl Column {
    pub fn start(columns: &[Self]) -> Vec<Value> {
        columns.iter().map(|column| (column.function.start)(&column.result)).collect()
    }

    pub fn finish(columns: &[Self], states: &[Value]) -> Vec<Value> {
        let finish = |(column, state): (&Self, &Value)| {
            let value = (column.function.finish)(state);
            if matches!(column.result, SqlType::Numeric) { trimmed(value) } else { value }
        };
        columns.iter().zip(states).map(finish).collect()
    }

    /// Whether a second copy of a row leaves its result the same. With a count, the functions `…_BY_OFFSET` return a list.
    fn is_idempotent(&self) -> bool {
        match self.function.name {
            "LATEST_BY_OFFSET" | "EARLIEST_BY_OFFSET" => {
                self.arguments.len() == 1 || !matches!(self.result, SqlType::Array(_))
            }
            "MIN" | "MAX" | "COLLECT_SET" | "COUNT_DISTINCT" | "TOPKDISTINCT" => true,
            _ => self.is_distinct,
        }
    }

    /// Adds or removes the arguments of a row, by a step of the function.
    pub fn step(&self, step: functions::Step, state: &mut Value, arguments: &[Value]) -> Result<(), Failure> {
        *state =
            step(std::mem::replace(state, Value::Null), arguments).map_err(|fault| self.failure(&fault))?;
        if bytes_of(arguments) >= MEASURED_FROM_BYTES {
            check_row(bytes_inside(state)).map_err(|fault| self.failure(&fault))?;
        }
        Ok(())
    }

    /// Adds the state of later rows.
    pub fn merge(&self, state: &mut Value, later: Value) -> Result<(), Failure> {
        *state = (self.function.merge)(std::mem::replace(state, Value::Null), later)
            .map_err(|fault| self.failure(&fault))?;
        check_row(bytes_inside(state)).map_err(|fault| self.failure(&fault))
    }

    fn failure(&self, fault: &functions::Fault) -> Failure {
        Failure(format!("{}: {fault}", self.text))
    }

    /// Adds a row to the state of each column for which it `counts`.
    pub(crate) fn add(
        columns: &[Self],
        states: &mut [Value],
        row: &[Value],
        mut counts: impl FnMut(usize, &Self) -> bool,
    ) -> Result<(), Failure> {
        for (index, (column, state)) in columns.iter().zip(states).enumerate() {
            if counts(index, column) {
                column.step(column.function.add, state, &row[column.arguments.clone()])?;
            }
        }
        Ok(())
    }
}

/// Keeps a state for each key and window.
#[derive(Debug)]
pub(crate) struct Aggregate {
    pub(crate) store: StoreId,
    /// The store for the values of functions with `DISTINCT`. Sessions have none.
    pub(crate) distinct: Option<StoreId>,
    pub(crate) columns: Vec<Column>,
    pub(crate) windows: Option<Windows>,
    /// Number of key columns.
    pub(crate) key_length: usize,
}

impl Aggregate {
    /// Adds the values of a row to the group with this key.
    fn add(&self, context: &mut Context<'_>, row: &Row, values: &[Value], key: Key) -> Result<(), Failure> {
        let store_key = key.bytes();
        let before = context.state.take(self.store, &store_key);
        let old = before.as_ref().filter(|_| context.keeps_old);
        let old = old.map(|stored| Column::finish(&self.columns, &stored.values));
        let (time, mut states) = match before {
            Some(stored) => (stored.time.max(row.time), stored.values),
            None => (row.time, Column::start(&self.columns)),
        };
        let seen = GroupValues { store: self.distinct, group: &store_key, time };
        Column::add(&self.columns, &mut states, values, |index, column| {
            seen.insert(context, index, column, values)
        })?;
        let new = Some(Column::finish(&self.columns, &states));
        context.state.put(self.store, store_key, Some(Stored { time, values: states }));
        context.out.push(Row { key, old, new, time, ..*row });
        Ok(())
    }

    /// The sessions that the row extends or merges, earliest first. Open sessions are more than the gap apart, so the search, which
    /// goes back from the row, ends soon even if the key has many sessions.
    fn sessions_near(
        &self,
        context: &mut Context<'_>,
        row: &Row,
        windows: &Windows,
        closed_before: i64,
    ) -> Vec<(Vec<u8>, (i64, i64), Stored)> {
        let prefix = Key { values: row.key.values.clone(), window: None }.bytes();
        let mut end = prefix.clone();
        end.extend(row.time.saturating_add(windows.size).to_be_bytes());
        end = key_behind(&end);
        let (mut near, mut closed) = (Vec::new(), 0);
        while let Some((store_key, stored)) = context.state.last(self.store, &prefix..&end) {
            end.clone_from(&store_key);
            let Some(window) = Key::read(&store_key, self.key_length).and_then(|key| key.window) else {
                continue;
            };
            if window.1 < closed_before {
                // This session is closed, but an open one may have grown around it.
                closed += 1;
                if closed == CLOSED_SESSIONS_PASSED {
                    break;
                }
                continue;
            }
            if window.1 < row.time.saturating_sub(windows.size) {
                break;
            }
            near.push((store_key, window, stored));
            if window.0 <= row.time {
                break;
            }
        }
        near.reverse();
        near
    }

    /// Merges the row with the sessions that are no more than the gap away. Each of these leaves a tombstone.
    fn add_to_session(
        &self,
        context: &mut Context<'_>,
        row: &Row,
        values: &[Value],
        windows: &Windows,
    ) -> Result<(), Failure> {
        let closed_before = context.channel_time().saturating_sub(windows.grace).saturating_sub(windows.size);
        let mut session = (row.time, row.time);
        let mut states = Column::start(&self.columns);
        let key = |window| Key { values: row.key.values.clone(), window };
        let joined = self.sessions_near(context, row, windows, closed_before);
        for (_, (start, end), stored) in &joined {
            session = (session.0.min(*start), session.1.max(*end));
            for ((column, state), other) in self.columns.iter().zip(&mut states).zip(&stored.values) {
                column.merge(state, other.clone())?;
            }
        }
        if session.1 < closed_before {
            context.late(row.time);
            return Ok(());
        }
        for (store_key, window, stored) in joined {
            // As in Kafka Streams, a session that only grew by this record leaves a tombstone, too.
            if session != (row.time, row.time) {
                context.state.put(self.store, store_key, None);
                let old = Some(Column::finish(&self.columns, &stored.values));
                context.out.push(Row { key: key(Some(window)), old, new: None, time: window.1, ..*row });
            }
        }
        Column::add(&self.columns, &mut states, values, |_, _| true)?;
        let new = Some(Column::finish(&self.columns, &states));
        let stored = Stored { time: session.1, values: states };
        let key = key(Some(session));
        context.state.put(self.store, key.bytes(), Some(stored));
        context.out.push(Row { key, old: None, new, time: session.1, ..*row });
        Ok(())
    }
}

impl Operator for Aggregate {
    fn on_row(&self, context: &mut Context<'_>, _: usize, mut row: Row) -> Result<(), Failure> {
        let Some(values) = row.new.take() else { return Ok(()) };
        *context.stream_time = row.time.max(*context.stream_time);
        let Some(windows) = &self.windows else {
            let key = Key { values: std::mem::take(&mut row.key.values), window: None };
            return self.add(context, &row, &values, key);
        };
        if windows.advance.is_none() {
            return self.add_to_session(context, &row, &values, windows);
        }
        let mut found = windows.of(row.time).peekable();
        while let Some(window) = found.next() {
            if window.1 > context.channel_time().saturating_sub(windows.grace) {
                let is_last = found.peek().is_none();
                let key = if is_last { std::mem::take(&mut row.key.values) } else { row.key.values.clone() };
                self.add(context, &row, &values, Key { values: key, window: Some(window) })?;
            } else {
                context.late(row.time);
            }
        }
        Ok(())
    }

    fn stored_row(&self, key: &[u8], stored: Stored) -> Option<Row> {
        let key = Key::read(key, self.key_length)?;
        let new = Some(Column::finish(&self.columns, &stored.values));
        Some(Row { key, old: None, new, time: stored.time, partition: 0, offset: 0 })
    }

    fn grace(&self) -> Option<i64> {
        self.windows.map(|windows| windows.grace)
    }

    fn store(&self) -> Option<StoreId> {
        Some(self.store)
    }

    fn trace(&self, [rows, _]: [Trace; 2], stores: &mut Shapes) -> Trace {
        let (states, groups) = rows.aggregated(&self.columns);
        stores.push((self.store, states));
        stores.extend(distinct::shapes(self.distinct, &self.columns, &rows, self.windows.is_some()));
        groups
    }

    fn is_idempotent(&self) -> bool {
        self.windows.is_none() && self.columns.iter().all(Column::is_idempotent)
    }

    fn describe(&self) -> String {
        let columns: Vec<&str> = self.columns.iter().map(|column| column.text.as_str()).collect();
        let windows = match &self.windows {
            None => String::new(),
            Some(Windows { size, advance: None, .. }) => format!(" in sessions with gaps of {size} ms"),
            Some(Windows { size, .. }) => format!(" in windows of {size} ms"),
        };
        format!("AGGREGATE {}{windows}", columns.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::size::TOO_LARGE;

    #[test]
    fn merged_state_has_the_limit_of_a_row() {
        let column = Column {
            function: functions::aggregate("COLLECT_LIST").unwrap(),
            arguments: 0..1,
            is_distinct: false,
            result: SqlType::Array(Box::new(SqlType::Varchar)),
            text: "COLLECT_LIST(S)".to_owned(),
        };
        let mut state = Value::Array(vec![Value::text("x".repeat(1 << 20)); 40]);
        let later = state.clone();
        assert_eq!(column.merge(&mut state, later).unwrap_err().0, format!("COLLECT_LIST(S): {TOO_LARGE}"));
    }
}
