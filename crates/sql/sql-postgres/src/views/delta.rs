//! Rows with weights as arrays of Arrow, on which DataFusion evaluates expressions.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch, RecordBatchOptions, new_null_array};
use datafusion::arrow::compute::{concat, filter_record_batch};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::physical_expr::PhysicalExpr;
use ottla_client::consumer::ConsumerRecord;
use xxhash_rust::xxh3::xxh3_64;

use super::changes::{Change, Changes};
use super::codec::decode;
use crate::cells::convert;
use crate::error::{QueryError, Result, code};
use crate::functions::builder::with_bytes_max;

/// What a step may hold of the columns of one node, or of the rows that a window function must see.
pub(super) const WORK_BYTES_MAX: usize = 128 << 20;

/// An expression with the type of its values.
#[derive(Debug, Clone)]
pub(super) struct Formula {
    pub(super) expr: Arc<dyn PhysicalExpr>,
    pub(super) data_type: DataType,
}

/// A row with the weight 0 counts for nothing, and may have any values.
#[derive(Debug, Clone)]
pub(super) struct Delta {
    pub(super) rows: RecordBatch,
    pub(super) weights: Vec<i64>,
    /// The record of each row. It is empty behind the first operator, unless that calls a model.
    pub(super) records: Vec<RecordId>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct RecordId {
    pub(super) offset: i64,
    /// A hash of its key, which is too short to reveal that.
    pub(super) key_hash: Option<u8>,
}

impl RecordId {
    pub(super) fn of(record: &ConsumerRecord<'_>) -> Self {
        Self { offset: record.offset().0, key_hash: record.key().map(|key| xxh3_64(key) as u8) }
    }

    /// An operator that keeps the records of its rows passes these bytes as their order.
    pub(super) fn to_bytes(self) -> Vec<u8> {
        self.offset.to_be_bytes().into_iter().chain(self.key_hash).collect()
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (offset, hash) = bytes.split_first_chunk()?;
        Some(Self { offset: i64::from_be_bytes(*offset), key_hash: hash.first().copied() })
    }
}

/// The rows of a step for which the query fails. They are left out when they come and when they go, so the others stay right.
#[derive(Debug, Default)]
pub(super) struct Failures {
    pub(super) weight: i64,
    pub(super) first: Option<String>,
    /// The record of that first row, if it is known.
    pub(super) record: Option<RecordId>,
}

impl Failures {
    pub(super) fn add(&mut self, weight: i64, cause: &dyn std::fmt::Display) {
        self.weight = self.weight.wrapping_add(weight);
        if weight > 0 {
            self.first.get_or_insert_with(|| cause.to_string());
        }
    }
}

/// Columns are known by their places.
pub(super) fn schema_of<'a>(types: impl IntoIterator<Item = &'a DataType>) -> SchemaRef {
    let fields = types.into_iter().map(|data_type| Field::new("", data_type.clone(), true));
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

pub(super) fn types_of(schema: &Schema) -> Vec<DataType> {
    schema.fields().iter().map(|field| field.data_type().clone()).collect()
}

pub(super) fn batch(schema: &SchemaRef, columns: Vec<ArrayRef>, count: usize) -> Result<RecordBatch> {
    let options = RecordBatchOptions::new().with_row_count(Some(count));
    Ok(RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)?)
}

pub(super) fn decoded<'a>(
    schema: &SchemaRef,
    rows: impl ExactSizeIterator<Item = &'a [u8]>,
) -> Result<RecordBatch> {
    let count = rows.len();
    batch(schema, decode(&types_of(schema), rows)?, count)
}

/// Turns a panic of DataFusion or Arrow into an error. Views run in the node's own process, so functions may also return less.
pub(super) fn guarded<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    with_bytes_max(2 * WORK_BYTES_MAX, || catch_unwind(AssertUnwindSafe(work))).unwrap_or_else(|panic| {
        let text =
            panic.downcast_ref::<String>().map(String::as_str).or_else(|| panic.downcast_ref().copied());
        Err(QueryError::new(
            code::INTERNAL,
            format!("internal error in the view: {}", text.unwrap_or_default()),
        ))
    })
}

fn check_size(bytes: usize) -> Result<()> {
    let message =
        || format!("expressions produce more than {} MiB from a small batch of rows", WORK_BYTES_MAX >> 20);
    (bytes <= WORK_BYTES_MAX).then_some(()).ok_or_else(|| QueryError::new(code::LIMIT, message()))
}

impl Formula {
    pub(super) fn values(&self, rows: &RecordBatch) -> Result<ArrayRef> {
        let values = guarded(|| Ok(self.expr.evaluate(rows)?.into_array(rows.num_rows())?))?;
        Ok(if *values.data_type() == self.data_type { values } else { convert(&values, &self.data_type)? })
    }
}

impl Delta {
    pub(super) const fn new(rows: RecordBatch, weights: Vec<i64>) -> Self {
        Self { rows, weights, records: Vec::new() }
    }

    pub(super) fn of(changes: &Changes, schema: &SchemaRef, failures: &mut Failures) -> Result<Self> {
        let mut all: Vec<Change<'_>> = changes.iter().collect();
        let rows = match decoded(schema, all.iter().map(Change::row)) {
            // A sum may have outgrown its type.
            Err(error) if error.code != code::INTERNAL => {
                let check = |change: &Change<'_>| decoded(schema, [change.row()].into_iter());
                all.retain(|change| {
                    check(change).inspect_err(|error| failures.add(change.weight, error)).is_ok()
                });
                decoded(schema, all.iter().map(Change::row))?
            }
            rows => rows?,
        };
        let records = all.iter().map_while(|change| RecordId::from_bytes(change.order())).collect();
        Ok(Self { rows, weights: all.iter().map(|change| change.weight).collect(), records })
    }

    /// The values of formulas. A row for which one of them fails gets the weight 0.
    pub(super) fn evaluate(
        &mut self,
        formulas: &[Formula],
        failures: &mut Failures,
    ) -> Result<Vec<ArrayRef>> {
        let (mut columns, mut bytes) = (Vec::new(), 0);
        for formula in formulas {
            let values = self.evaluate_one(formula, failures)?;
            if !self.rows.columns().iter().any(|own| Arc::ptr_eq(own, &values)) {
                bytes += values.to_data().get_slice_memory_size()?;
            }
            check_size(bytes)?;
            columns.push(values);
        }
        Ok(columns)
    }

    fn evaluate_one(&mut self, formula: &Formula, failures: &mut Failures) -> Result<ArrayRef> {
        if let Ok(values) = formula.values(&self.rows) {
            return Ok(values);
        }
        // An error does not name its row, so the rows are halved until it is alone.
        let (mut ranges, mut parts, mut bytes) = (vec![(0, self.weights.len())], Vec::new(), 0);
        while let Some((start, count)) = ranges.pop() {
            match formula.values(&self.rows.slice(start, count)) {
                Ok(values) => {
                    bytes += values.to_data().get_slice_memory_size()?;
                    parts.push(values);
                }
                Err(_) if count > 1 => {
                    ranges.extend([(start + count / 2, count - count / 2), (start, count / 2)])
                }
                Err(error) => {
                    if failures.first.is_none() && self.weights.get(start).is_some_and(|weight| *weight > 0) {
                        failures.record = self.records.get(start).copied();
                    }
                    self.weights[start..start + count]
                        .iter_mut()
                        .for_each(|weight| failures.add(std::mem::take(weight), &error));
                    parts.push(new_null_array(&formula.data_type, count));
                }
            }
            check_size(bytes)?;
        }
        Ok(concat(&parts.iter().map(AsRef::as_ref).collect::<Vec<_>>())?)
    }

    /// Gives the weight 0 to the rows for which a condition does not hold.
    pub(super) fn test(&mut self, condition: &Formula, failures: &mut Failures) -> Result<()> {
        let holds = self.evaluate_one(condition, failures)?;
        for (weight, holds) in self.weights.iter_mut().zip(holds.as_boolean()) {
            *weight *= i64::from(holds == Some(true));
        }
        Ok(())
    }

    /// Without the rows that count for nothing.
    pub(super) fn compacted(mut self) -> Result<Self> {
        if self.weights.contains(&0) {
            let counts = self.weights.iter().map(|weight| Some(*weight != 0)).collect();
            self.rows = filter_record_batch(&self.rows, &counts)?;
            let mut weights = self.weights.iter();
            self.records.retain(|_| weights.next() != Some(&0));
            self.weights.retain(|weight| *weight != 0);
        }
        Ok(self)
    }
}
