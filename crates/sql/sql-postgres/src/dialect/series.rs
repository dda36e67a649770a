//! `generate_series` as a list. DataFusion's table function takes only constants, and its list has no limit.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, Int64Array, ListArray, make_array};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::datatypes::{DataType, Field, IntervalUnit};

use super::functions::{Call, time_of};
use crate::cells::{Cell, Cells, convert};
use crate::error::{QueryError, Result, code};
use crate::times::{self, DAY, LOCAL, Zone};

pub(super) const LIST: &str = "series_list";

/// The items for one batch of rows.
const ITEMS_MAX: usize = 2_000_000;

pub(super) fn list_type(types: &[DataType], zone: &Zone) -> DataType {
    DataType::List(Arc::new(Field::new_list_field(item_type(&types[0], &types[1], zone), true)))
}

fn item_type(first: &DataType, last: &DataType, zone: &Zone) -> DataType {
    let is_local = |bound: &DataType| matches!(bound, DataType::Timestamp(_, None));
    let is_zoned = |bound: &DataType| matches!(bound, DataType::Timestamp(_, Some(_)));
    match (first.is_numeric() || last.is_numeric(), is_local(first) || is_local(last)) {
        (true, _) => DataType::Int64,
        (false, true) if !is_zoned(first) && !is_zoned(last) => LOCAL,
        (false, _) => zone.data_type(),
    }
}

pub(super) fn list(call: &Call<'_>) -> Result<ArrayRef> {
    let data_type = item_type(call.arguments[0].data_type(), call.arguments[1].data_type(), call.zone);
    let (firsts, lasts) = (call.cells(0)?, call.cells(1)?);
    let is_of_times = data_type != DataType::Int64;
    let steps = match call.arguments[2].data_type() {
        DataType::Utf8 if is_of_times => {
            Cells::new(&convert(&call.arguments[2], &DataType::Interval(IntervalUnit::MonthDayNano))?)?
        }
        _ => call.cells(2)?,
    };
    let utc = Zone::default();
    let zone = if data_type == LOCAL { &utc } else { call.zone };
    let wrong = || {
        QueryError::new(
            code::UNSUPPORTED,
            "generate_series takes whole numbers, or times and an interval, and a step that is not zero",
        )
    };
    let bound = |cell: Cell<'_>| match cell {
        Cell::Null => Ok(None),
        _ if is_of_times => Ok(time_of(&cell, zone)?.map(|(_, instant)| instant)),
        Cell::Integer(number) => Ok(Some(number)),
        Cell::Decimal(number, 0) => Ok(number.try_into().ok()),
        _ => Err(wrong()),
    };
    let (mut items, mut lengths) = (Vec::new(), Vec::new());
    for ((first, last), step) in firsts.iter().zip(lasts.iter()).zip(steps.iter()) {
        let start = items.len();
        if let (Some(first), Some(last), false) = (bound(first)?, bound(last)?, step == Cell::Null) {
            let after = |item: i64| match step {
                Cell::Integer(step) if !is_of_times => item.checked_add(step),
                Cell::Interval(0, 0, micros) if is_of_times => item.checked_add(micros),
                Cell::Interval(months, days, micros) if is_of_times => {
                    let local = times::months_later(zone.local(item), months)?
                        .checked_add(i64::from(days).checked_mul(DAY)?)?;
                    zone.instant(local).checked_add(micros)
                }
                _ => None,
            };
            let direction = after(first)
                .map(|second| second.cmp(&first))
                .filter(|order| order.is_ne())
                .ok_or_else(wrong)?;
            let series = std::iter::successors(Some(first), |item| after(*item))
                .take_while(|item| item.cmp(&last) != direction);
            items.extend(series.take(ITEMS_MAX + 1 - start));
        }
        if items.len() > ITEMS_MAX {
            return Err(QueryError::new(
                code::LIMIT,
                format!(
                    "a series may have {ITEMS_MAX} items, unless it is in FROM between two plain numbers"
                ),
            ));
        }
        lengths.push(items.len() - start);
    }
    let items =
        make_array(Int64Array::from(items).into_data().into_builder().data_type(data_type.clone()).build()?);
    Ok(Arc::new(ListArray::try_new(
        Arc::new(Field::new_list_field(data_type, true)),
        OffsetBuffer::from_lengths(lengths),
        items,
        None,
    )?))
}
