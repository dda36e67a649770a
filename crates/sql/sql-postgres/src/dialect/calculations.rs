//! Functions of PostgreSQL that DataFusion lacks.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, AsArray, Float64Array, Int32Array, Int64Array, IntervalMonthDayNanoArray,
};
use datafusion::arrow::datatypes::{
    DataType, DurationMicrosecondType, Float64Type, IntervalMonthDayNano, TimeUnit,
};

use super::functions::{Call, time_of};
use crate::cells::{Cell, convert};
use crate::error::{QueryError, Result, code};
use crate::times::{self, DAY, Zone};

pub(super) const INTERPOLATED: &str = "interpolated";
pub(super) const MODE_POSITION: &str = "mode_position";

/// Subtracts field by field, and borrows the days of the earlier time's month.
pub(super) fn age(call: &Call<'_>) -> Result<ArrayRef> {
    let between = |end: i64, start: i64| {
        let (sign, later, earlier) = if end < start { (-1, start, end) } else { (1, end, start) };
        let micros = later.rem_euclid(DAY) - earlier.rem_euclid(DAY);
        let (later, earlier) = (times::civil(later)?, times::civil(earlier)?);
        let days = i32::from(later.day() - earlier.day()) - i32::from(micros < 0);
        let months = i32::from(later.year() - earlier.year()) * 12
            + i32::from(later.month() - earlier.month())
            - i32::from(days < 0);
        let days = if days < 0 { days + i32::from(earlier.days_in_month()) } else { days };
        Some(IntervalMonthDayNano::new(
            sign * months,
            sign * days,
            i64::from(sign) * micros.rem_euclid(DAY) * 1000,
        ))
    };
    let (ends, starts) = (call.cells(0)?, call.cells(1)?);
    let ages = ends.iter().zip(starts.iter()).map(|(end, start)| {
        Ok(time_of(&end, call.zone)?
            .zip(time_of(&start, call.zone)?)
            .and_then(|((end, _), (start, _))| between(end, start)))
    });
    Ok(Arc::new(ages.collect::<Result<IntervalMonthDayNanoArray>>()?))
}

pub(super) fn width_bucket(call: &Call<'_>) -> Result<ArrayRef> {
    let arrays = call
        .arguments
        .iter()
        .map(|array| convert(array, &DataType::Float64))
        .collect::<Result<Vec<_>, _>>()?;
    let [values, lows, highs, counts] = [0, 1, 2, 3].map(|index| arrays[index].as_primitive::<Float64Type>());
    let bucket = |row| {
        let (((Some(value), Some(low)), Some(high)), Some(count)) = row else { return Ok(None) };
        if count < 1.0 || low == high {
            return Err(QueryError::new(
                code::DATA,
                "width_bucket needs two different bounds and at least one bucket",
            ));
        }
        Ok(Some(f64::floor((value - low) * count / (high - low)).clamp(-1.0, count) as i32 + 1))
    };
    Ok(Arc::new(values.iter().zip(lows).zip(highs).zip(counts).map(bucket).collect::<Result<Int32Array>>()?))
}

/// Where the first of the most frequent items is in a sorted list, counted from 1.
pub(super) fn mode_position(call: &Call<'_>) -> Result<ArrayRef> {
    let position = |list: Cell<'_>| {
        let Cell::List(items) = list else { return None };
        let (mut best, mut start) = ((0, 0), 0);
        for run in items.chunk_by(|a, b| a == b) {
            best = if run.len() > best.0 { (run.len(), start) } else { best };
            start += run.len() as i64;
        }
        Some(best.1 + 1)
    };
    Ok(Arc::new(call.cells(0)?.iter().map(position).collect::<Int64Array>()))
}

pub(super) fn interpolated_type(types: &[DataType], _: &Zone) -> DataType {
    match &types[0] {
        DataType::List(item) if matches!(item.data_type(), DataType::Duration(_) | DataType::Interval(_)) => {
            DataType::Duration(TimeUnit::Microsecond)
        }
        _ => DataType::Float64,
    }
}

/// The value at a fraction of a sorted list of numbers or intervals.
pub(super) fn interpolated(call: &Call<'_>) -> Result<ArrayRef> {
    let number = |cell: &Cell<'_>| match *cell {
        Cell::Integer(whole) => Some(whole as f64),
        Cell::Real(real) => Some(real.into()),
        Cell::Double(double) => Some(double),
        Cell::Decimal(digits, scale) => Some(digits as f64 / 10f64.powi(scale.into())),
        Cell::Interval(months, days, micros) => {
            Some((f64::from(months) * 30.0 + f64::from(days)) * DAY as f64 + micros as f64)
        }
        _ => None,
    };
    let wrong = || {
        QueryError::new(code::DATA, "percentile_cont takes numbers or intervals, and a fraction from 0 to 1")
    };
    let value = |(list, fraction): (Cell<'_>, Option<f64>)| {
        let (Cell::List(items), Some(fraction)) = (list, fraction) else { return Ok(None) };
        let Some(last) = items.len().checked_sub(1) else { return Ok(None) };
        let position = (0.0..=1.0).contains(&fraction).then_some(fraction * last as f64).ok_or_else(wrong)?;
        let (before, after) = number(&items[position as usize])
            .zip(number(&items[position.ceil() as usize]))
            .ok_or_else(wrong)?;
        Ok(Some(if position.fract() == 0.0 { before } else { before + (after - before) * position.fract() }))
    };
    let (lists, fractions) = (call.cells(0)?, convert(&call.arguments[1], &DataType::Float64)?);
    let values = lists
        .iter()
        .zip(fractions.as_primitive::<Float64Type>())
        .map(value)
        .collect::<Result<Float64Array>>()?;
    Ok(match call.result {
        DataType::Float64 => Arc::new(values),
        _ => Arc::new(values.unary::<_, DurationMicrosecondType>(|micros| micros.round() as i64)),
    })
}
