//! Puts rows from several partitions into the order of their times, before the aggregation of a table with a `HISTORY`. Each of its
//! versions then has all rows up to its time, whichever partition was read first.

use super::{Context, Failure, Key, Operator, Row};
use crate::erasure::{Shapes, Trace};
use crate::state::{StoreId, Stored};
use crate::types::Value;

/// It drops no late row. But the runners keep partitions within a part of this time, so that few rows wait.
const SPREAD: i64 = 86_400_000;

/// Holds each row back until all partitions have reached its time.
#[derive(Debug)]
pub(crate) struct TimeOrder {
    pub(crate) store: StoreId,
}

impl Operator for TimeOrder {
    fn on_row(&self, context: &mut Context<'_>, _: usize, row: Row) -> Result<(), Failure> {
        *context.stream_time = row.time.max(*context.stream_time);
        let until = context.closed_time();
        while self.send_closed(context, until, row.partition) {}
        if row.time <= until {
            context.out.push(row);
            return Ok(());
        }
        let Some(values) = row.new else { return Ok(()) };
        // A join makes several rows of one record.
        let key = |number: u64| {
            [(row.time ^ i64::MIN).to_be_bytes(), row.offset.to_be_bytes(), number.to_be_bytes()].concat()
        };
        let free =
            (0..).map(key).find(|key| context.state.get(self.store, key).is_none()).unwrap_or_default();
        let values = vec![Value::Struct(row.key.values), Value::Struct(values)];
        context.state.put(self.store, free, Some(Stored { time: row.time, values }));
        Ok(())
    }

    fn holds_rows(&self) -> bool {
        true
    }

    fn send_closed(&self, context: &mut Context<'_>, until: i64, partition: i32) -> bool {
        let first = context.state.first(self.store).filter(|(_, stored)| stored.time <= until);
        let Some((key, Stored { time, values })) = first else { return false };
        context.state.put(self.store, key, None);
        if let Ok([Value::Struct(key), Value::Struct(values)]) = <[Value; 2]>::try_from(values) {
            let key = Key { values: key, window: None };
            context.out.push(Row { key, old: None, new: Some(values), time, partition, offset: 0 });
        }
        true
    }

    fn grace(&self) -> Option<i64> {
        Some(SPREAD)
    }

    fn trace(&self, [rows, _]: [Trace; 2], stores: &mut Shapes) -> Trace {
        let values = vec![Value::Struct(rows.key.clone()), rows.row()];
        stores.push((self.store, Trace { key: Vec::new(), values, ..rows }.shape()));
        rows
    }

    fn describe(&self) -> String {
        "ORDER BY ROWTIME, for the HISTORY".to_owned()
    }
}
