//! The aggregate functions of views. Those that cannot take a value back by arithmetic keep their values in a tree.

use std::mem::discriminant;
use std::sync::Arc;

use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::datatypes::DataType;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;

use super::inheritance::Widening;
use super::{ROW_BYTES_MAX, too_long};
use crate::cells::Cell;
use crate::cells::convert;
use crate::error::{QueryError, Result, code};
use crate::views::changes::{Change, Changes};
use crate::views::codec::{Columns, NULL, Reader, decode, reorder, write_double, write_integer, write_part};
use crate::views::delta::{Formula, WORK_BYTES_MAX, guarded};
use crate::views::exact_sum::ExactSum;
use crate::views::tree::{Direction, Entries, Space, Store, Tree, stored, weight_of};

/// The bytes of `true`.
const TRUE: &[u8] = &[129, 1];

/// Stands before the text of an error in place of a value. No value begins with it.
const FAILED: u8 = 0;

#[derive(Debug)]
pub(in crate::views) enum Function {
    Count,
    /// Of integers, or of the digits of decimals.
    Sum,
    DoubleSum,
    Variance {
        is_of_sample: bool,
        is_root: bool,
    },
    /// The first value in this direction.
    Extreme(Direction),
    /// DataFusion computes it anew from all values of its group, which have these types. The last type is that of the result.
    Other(Arc<AggregateFunctionExpr>, Vec<DataType>, DataType),
}

#[derive(Debug)]
pub(in crate::views) struct Call {
    pub(in crate::views) function: Function,
    /// These are indexes in the row.
    pub(in crate::views) arguments: Vec<usize>,
    pub(in crate::views) filter: Option<usize>,
    pub(in crate::views) order: Vec<(usize, SortOptions)>,
    pub(in crate::views) is_distinct: bool,
    pub(in crate::views) is_append_only: bool,
}

/// The state of a call in one group. Each function uses some of the fields.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Accumulated {
    count: i64,
    sum: i128,
    /// The values, and their squares.
    doubles: [ExactSum; 2],
    /// Empty if there are no values.
    pub(super) result: Vec<u8>,
}

/// The changes of a group, value by value.
pub(super) struct Arguments<'a> {
    changes: &'a [Change<'a>],
    values: Vec<&'a [u8]>,
    width: usize,
}

impl<'a> Arguments<'a> {
    pub(super) fn new(changes: &'a [Change<'a>], row: &[Formula]) -> Result<Self> {
        let mut values = Vec::with_capacity(changes.len() * row.len());
        for change in changes {
            let mut reader = Reader(change.item);
            for column in row {
                values.push(reader.value(&column.data_type)?);
            }
        }
        Ok(Self { changes, values, width: row.len() })
    }

    fn rows(&self) -> impl Iterator<Item = (&[&'a [u8]], i64)> {
        let row = |index: usize| &self.values[index * self.width..][..self.width];
        self.changes.iter().enumerate().map(move |(index, change)| (row(index), change.weight))
    }
}

impl Call {
    /// Whether it stores its values, and not only a result.
    pub(in crate::views) const fn keeps_values(&self) -> bool {
        match self.function {
            Function::Extreme(_) => !self.is_append_only,
            Function::Other(..) => true,
            _ => self.is_distinct,
        }
    }

    pub(super) fn read(&self, reader: &mut Reader<'_>, state: &mut Accumulated) -> Result<()> {
        match self.function {
            Function::Count => state.count = reader.long()?,
            Function::Sum => (state.count, state.sum) = (reader.long()?, reader.integer()?),
            Function::DoubleSum | Function::Variance { .. } => {
                (state.count, state.doubles) =
                    (reader.long()?, [ExactSum::read(reader)?, ExactSum::read(reader)?]);
            }
            Function::Extreme(_) | Function::Other(..) => state.result = reader.part()?.to_vec(),
        }
        Ok(())
    }

    pub(super) fn write(&self, out: &mut Vec<u8>, state: &Accumulated) {
        match self.function {
            Function::Count => write_integer(out, state.count),
            Function::Sum => {
                [state.count.into(), state.sum].into_iter().for_each(|number| write_integer(out, number))
            }
            Function::DoubleSum | Function::Variance { .. } => {
                write_integer(out, state.count);
                state.doubles.iter().for_each(|sum| sum.write(out));
            }
            Function::Extreme(_) | Function::Other(..) => write_part(out, &state.result),
        }
    }

    pub(super) fn write_result(&self, out: &mut Vec<u8>, state: &Accumulated) -> Result<(), String> {
        let Accumulated { count, doubles: [sum, squares], .. } = state;
        match (&self.function, &state.result[..]) {
            (Function::Count, _) => write_integer(out, *count),
            (_, [FAILED, cause @ ..]) => return Err(String::from_utf8_lossy(cause).into_owned()),
            (_, result @ [_, ..]) => out.extend_from_slice(result),
            (Function::Other(function, types, result), []) => {
                out.extend(recomputed(function, types, result, &[]).map_err(|error| error.message)?);
            }
            _ if *count <= 0 => out.push(NULL),
            (Function::Sum, _) => write_integer(out, state.sum),
            (Function::DoubleSum, _) => write_double(out, sum.value()),
            (&Function::Variance { is_of_sample, is_root }, _) if *count > is_of_sample.into() => {
                let divisor = *count as f64 * (count - i64::from(is_of_sample)) as f64;
                let variance = ExactSum::spread(*count, sum, squares).abs() / divisor;
                write_double(out, if is_root { variance.sqrt() } else { variance });
            }
            _ => out.push(NULL),
        }
        Ok(())
    }

    pub(super) fn update(
        &self,
        state: &mut Accumulated,
        arguments: &Arguments<'_>,
        store: &mut Store<'_>,
        (space, key): (Space, &[u8]),
    ) -> Result<()> {
        let takes_nulls = matches!(self.function, Function::Other(..));
        let mut rows = arguments.rows().filter(|(values, _)| {
            self.filter.is_none_or(|filter| values[filter] == TRUE)
                && (takes_nulls || self.arguments.iter().all(|index| values[*index] != [NULL]))
        });
        if !self.keeps_values() {
            return rows.try_for_each(|(values, weight)| {
                self.add(state, self.arguments.first().map_or(&[], |index| values[*index]), weight)
            });
        }
        let (mut changes, mut bytes) = (Changes::default(), Vec::new());
        for (values, weight) in rows {
            bytes.clear();
            for (index, order) in &self.order {
                let start = bytes.len();
                bytes.extend_from_slice(values[*index]);
                reorder(&mut bytes, start, *order);
            }
            let order_end = bytes.len();
            self.arguments.iter().for_each(|index| bytes.extend_from_slice(values[*index]));
            changes.push(&[], &bytes[..order_end], &[&bytes[order_end..]], weight);
        }
        self.add_values(state, changes, store, &space.tree(key))
    }

    /// Changes the values of a call that keeps them.
    pub(super) fn add_values(
        &self,
        state: &mut Accumulated,
        mut changes: Changes,
        store: &mut Store<'_>,
        tree: &Tree,
    ) -> Result<()> {
        let changes = changes.consolidate();
        match &self.function {
            _ if changes.is_empty() => {}
            Function::Extreme(direction) => {
                tree.add(store, &changes)?;
                state.result = tree.first(store, *direction)?.unwrap_or_default();
            }
            Function::Other(..) => {
                tree.add(store, &changes)?;
                state.result = self.result_of(tree, store)?;
            }
            _ => {
                let items: Vec<&[u8]> = changes.iter().map(|change| change.item).collect();
                tree.update(store, &items, &mut |index, old, new| {
                    let before = weight_of(old)?;
                    // A value that comes again then changes no page.
                    let after =
                        if self.is_append_only { 1 } else { before.wrapping_add(changes[index].weight) };
                    if after != 0 {
                        write_integer(new, after);
                    }
                    self.add(state, changes[index].row(), i64::from(after > 0) - i64::from(before > 0))
                })?;
            }
        }
        Ok(())
    }

    /// Whether it computes the same as a call of narrower values.
    pub(super) fn continues(&self, old: &Self) -> bool {
        let is_same = match (&old.function, &self.function) {
            (Function::Sum, Function::DoubleSum) => true,
            (Function::Extreme(old), Function::Extreme(new)) => old == new,
            (Function::Other(old, ..), Function::Other(new, ..)) => old.fun().name() == new.fun().name(),
            (old, new) => discriminant(old) == discriminant(new),
        };
        is_same && (old.is_distinct, old.filter.is_some()) == (self.is_distinct, self.filter.is_some())
    }

    /// The state of such a call as one of its own. The call must not keep its values.
    pub(super) fn widened(
        &self,
        old: &Self,
        mut state: Accumulated,
        values: &Widening,
    ) -> Result<Accumulated> {
        let scale = |types: &[DataType]| {
            if let [DataType::Decimal128(_, scale)] = types { u32::from(scale.unsigned_abs()) } else { 0 }
        };
        match (&old.function, &self.function) {
            (Function::Sum, Function::Sum) => {
                let sum = state.sum.checked_mul(10_i128.pow(scale(&values.to) - scale(&values.from)));
                state.sum =
                    sum.ok_or_else(|| QueryError::new(code::DATA, "a sum is too large for its new type"))?;
            }
            (Function::Sum, _) => {
                let sum = std::mem::take(&mut state.sum);
                state.doubles[0].add_amount(Cell::Decimal(sum, scale(&values.from) as u8).float(), 1);
            }
            (Function::Extreme(_), _) if !state.result.is_empty() => {
                state.result = values.row(&state.result)?
            }
            _ => {}
        }
        Ok(state)
    }

    fn add(&self, state: &mut Accumulated, value: &[u8], weight: i64) -> Result<()> {
        let [sum, squares] = &mut state.doubles;
        match self.function {
            Function::Sum => {
                state.sum = state.sum.wrapping_add(Reader(value).integer()?.wrapping_mul(weight.into()))
            }
            Function::DoubleSum => sum.add_amount(Reader(value).double()?, weight),
            Function::Variance { .. } => {
                let value = Reader(value).double()?;
                sum.add(value, weight);
                squares.add_product(value, value, weight);
            }
            Function::Extreme(direction) => {
                if state.result.is_empty() || (*value < *state.result) == (direction == Direction::Forward) {
                    value.clone_into(&mut state.result);
                }
                return Ok(());
            }
            Function::Count | Function::Other(..) => {}
        }
        state.count = state.count.wrapping_add(weight);
        Ok(())
    }

    /// The result for the values in a tree, or why there is none.
    fn result_of(&self, tree: &Tree, entries: &dyn Entries) -> Result<Vec<u8>> {
        let Function::Other(function, types, result) = &self.function else { return Ok(Vec::new()) };
        let (mut values, mut bytes) = (Changes::default(), 0_usize);
        tree.scan(entries, None, Direction::Forward, &mut |item, value| {
            let value = stored(item, value)?;
            let copies = value.weight.clamp(0, if self.is_distinct { 1 } else { i64::MAX });
            values.emit(&[value.row()], copies);
            bytes = bytes.saturating_add((item.len() + 32).saturating_mul(copies as usize));
            Ok(bytes <= WORK_BYTES_MAX)
        })?;
        let result = match bytes {
            0 => Ok(Vec::new()),
            1..=WORK_BYTES_MAX => recomputed(function, types, result, &values.iter().collect::<Vec<_>>()),
            _ => {
                let message = format!(
                    "{} accepts at most {} MiB of values in a view",
                    function.fun().name(),
                    WORK_BYTES_MAX >> 20
                );
                Err(QueryError::new(code::LIMIT, message))
            }
        };
        Ok(result.unwrap_or_else(|error| [&[FAILED], error.message.as_bytes()].concat()))
    }
}

fn recomputed(
    function: &AggregateFunctionExpr,
    types: &[DataType],
    result: &DataType,
    values: &[Change<'_>],
) -> Result<Vec<u8>> {
    guarded(|| {
        let mut accumulator = function.create_accumulator()?;
        if !values.is_empty() {
            let rows = values.iter().flat_map(|value| std::iter::repeat_n(value.item, value.weight as usize));
            accumulator.update_batch(&decode(types, rows)?)?;
        }
        let mut bytes = Vec::new();
        Columns::new(&[convert(&accumulator.evaluate()?.to_array()?, result)?])?.write_row(&mut bytes, 0);
        if bytes.len() > ROW_BYTES_MAX { Err(QueryError::new(code::LIMIT, too_long())) } else { Ok(bytes) }
    })
}
