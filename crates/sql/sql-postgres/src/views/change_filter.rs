//! The `WHERE` of a subscription. A row that no longer meets it becomes a deletion.

use std::collections::HashSet;

use datafusion::arrow::array::{Array, AsArray, BooleanArray, RecordBatch};
use datafusion::arrow::compute::{filter_record_batch, nullif};
use datafusion::execution::memory_pool::MemoryReservation;
use sha2::{Digest, Sha256};

use super::delta::{Formula, batch};
use super::json::{Fields, read_objects};
use super::table::schema;
use crate::error::{QueryError, Result, code};
use crate::topics::with_guard;

/// The memory for a key in the hash table.
const KEY_BYTES: usize = 20;

/// A condition on the rows of a view. It tests records with the columns `_key`, `_time` and `_value`.
#[derive(Clone)]
pub(super) struct RowCondition {
    pub(super) formula: Formula,
    pub(super) fields: Fields,
    pub(super) tested: Tested,
}

/// What a condition tests.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Tested {
    /// Only columns of the key, which a deletion has, too.
    Keys,
    /// Rows that never change.
    AppendedRows,
    ChangingRows,
}

pub(super) struct ChangeFilter {
    condition: RowCondition,
    /// Hashes of the keys whose rows meet the condition, if a row can change that. A record does not have the row that it replaces.
    matching: HashSet<[u8; 16]>,
    memory: MemoryReservation,
    bytes_max: usize,
}

impl RowCondition {
    fn test(&self, records: &RecordBatch) -> Result<Vec<bool>> {
        let objects = records.column(if self.tested == Tested::Keys { 0 } else { 2 }).as_string::<i32>();
        let count = objects.len() - objects.null_count();
        let (columns, _) = read_objects(objects.iter().filter(Option::is_some), &self.fields)?;
        let results = self.formula.values(&batch(&schema(&self.fields), columns, count)?)?;

        let mut results = results.as_boolean().iter();
        Ok(objects.iter().map(|object| object.is_some() && results.next() == Some(Some(true))).collect())
    }

    /// The records that meet it.
    pub(super) fn select(&self, records: &RecordBatch) -> Result<RecordBatch> {
        Ok(filter_record_batch(records, &self.test(records)?.into())?)
    }
}

impl ChangeFilter {
    pub(super) fn new(condition: RowCondition, memory: MemoryReservation, bytes_max: usize) -> Self {
        Self { condition, matching: HashSet::new(), memory, bytes_max }
    }

    /// The records for the subscriber. It must get those of the snapshot first.
    pub(super) fn apply(&mut self, records: &RecordBatch) -> Result<RecordBatch> {
        let selected = if self.condition.tested != Tested::ChangingRows {
            self.condition.select(records)?
        } else {
            self.follow(records)?
        };
        // The original keys hold the subscriber's share of the read budget.
        Ok(with_guard(selected, records.column(0).to_data())?)
    }

    fn follow(&mut self, records: &RecordBatch) -> Result<RecordBatch> {
        let matches = self.condition.test(records)?;
        let mut is_sent = Vec::with_capacity(matches.len());
        for (key, matches) in records.column(0).as_string::<i32>().iter().zip(&matches) {
            let digest = Sha256::digest(key.unwrap_or_default());
            let hash = std::array::from_fn(|index| digest[index]);
            self.matching.extend(matches.then_some(hash));
            is_sent.push(*matches || self.matching.remove(&hash));
        }

        let bytes = self.matching.capacity() * KEY_BYTES;
        if bytes > self.bytes_max {
            let message = "too many rows match the SUBSCRIBE condition; subscribe to a view with that condition, or raise ottla.query.memory";
            return Err(QueryError::new(code::MEMORY, message));
        }
        self.memory.try_resize(bytes)?;

        let mut columns = records.columns().to_vec();
        columns[2] =
            nullif(&columns[2], &matches.iter().map(|matches| Some(!matches)).collect::<BooleanArray>())?;
        Ok(filter_record_batch(&RecordBatch::try_new(records.schema(), columns)?, &is_sent.into())?)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use datafusion::arrow::array::{ArrayRef, StringArray};
    use datafusion::arrow::datatypes::DataType;
    use datafusion::execution::memory_pool::{GreedyMemoryPool, MemoryConsumer};
    use datafusion::logical_expr::{ident, lit};

    use super::*;
    use crate::views::compile::condition;

    /// Filters changes by `column > 5`. Returns the index of each that is sent, and whether it is an upsert.
    fn filtered(column: &str, pool_bytes: usize) -> Result<Vec<(usize, bool)>> {
        let changes =
            [(1, Some(1)), (1, Some(9)), (1, Some(2)), (1, Some(3)), (1, None), (7, Some(8)), (7, None)];
        let keys = changes.map(|(k, _)| Some(format!("{{\"k\":{k}}}")));
        let values = changes.map(|(k, v)| v.map(|v| format!("{{\"k\":{k},\"v\":{v}}}")));
        let times = std::array::from_fn(|index| Some(index.to_string()));
        let records = RecordBatch::try_from_iter(
            [keys, times, values].map(|texts| ("", Arc::new(StringArray::from_iter(texts)) as ArrayRef)),
        )?;

        let fields: Fields = ["k", "v"].map(|name| (name.to_owned(), DataType::Int64)).into();
        let formula = condition(ident(column).gt(lit(5_i64)), &schema(&fields).try_into()?)?;
        let memory = MemoryConsumer::new("").register(&(Arc::new(GreedyMemoryPool::new(pool_bytes)) as _));
        let sent = ChangeFilter::new(
            RowCondition {
                formula,
                fields,
                tested: if column == "k" { Tested::Keys } else { Tested::ChangingRows },
            },
            memory,
            pool_bytes,
        )
        .apply(&records)?;

        let index = |row| sent.column(1).as_string::<i32>().value(row).parse().unwrap();
        Ok((0..sent.num_rows()).map(|row| (index(row), sent.column(2).is_valid(row))).collect())
    }

    #[test]
    fn row_that_leaves_is_deleted_once() {
        assert_eq!(filtered("v", 1000).unwrap(), [(1, true), (2, false), (5, true), (6, false)]);
        assert_eq!(filtered("v", 0).unwrap_err().code, code::MEMORY);
    }

    #[test]
    fn condition_on_the_key_needs_no_memory() {
        assert_eq!(filtered("k", 0).unwrap(), [(5, true), (6, false)]);
    }
}
