//! Functions that give PostgreSQL's results where DataFusion has none, or others.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, AsArray, BinaryArray, Int64Array, IntervalMonthDayNanoArray, StringArray,
    TimestampMicrosecondArray,
};
use datafusion::arrow::compute::kernels::numeric;
use datafusion::arrow::datatypes::{
    DataType, Decimal128Type, Field, Float64Type, IntervalMonthDayNano, IntervalUnit,
};
use datafusion::arrow::error::ArrowError;
use datafusion::error::DataFusionError;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use datafusion::logical_expr::{Expr, cast};
use datafusion::scalar::ScalarValue;

use super::{calculations, format, json, series};
use crate::cells::{Cell, Cells, convert};
use crate::error::{QueryError, Result, code};
use crate::times::{DAY, LOCAL, Zone, parse_literal};

pub(super) const ADD: &str = "checked_add";
pub(super) const SUBTRACT: &str = "checked_subtract";
pub(super) const MULTIPLY: &str = "checked_multiply";
pub(super) const DIVISOR: &str = "checked_divisor";
pub(super) const SUMMAND: &str = "as_summand";
pub(super) const AVERAGED: &str = "as_averaged";
pub(super) const ROUNDED: &str = "as_rounded";
pub(super) const TYPED_LIKE: &str = "typed_like";
pub(super) const JUSTIFIED: &str = "as_justified";
pub(super) const ONLY_VALUE: &str = "only_value";
pub(super) const TO_NUMERIC: &str = "as_numeric";
pub(super) const TRUNCATED: &str = "as_truncated";
pub(super) const TO_TEXT: &str = "as_text";
pub(super) const TO_BYTES: &str = "as_bytea";
pub(super) const TO_TIMESTAMP: &str = "as_timestamp";
pub(super) const TO_INSTANT: &str = "as_timestamptz";
pub(super) const TIMEZONE: &str = "timezone";
pub(super) const SPAN_LENGTH: &str = "interval_length";
pub(super) const SPAN_TIMES: &str = "interval_multiply";
pub(super) const SPAN_OVER: &str = "interval_divide";

/// The digits after the point of a `numeric` without a precision.
const NUMERIC_SCALE: i8 = 10;

const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);

/// A call for many rows.
pub(super) struct Call<'a> {
    pub(super) arguments: &'a [ArrayRef],
    pub(super) result: &'a DataType,
    pub(super) zone: &'a Zone,
}

#[derive(Debug)]
struct Definition {
    name: &'static str,
    arity: usize,
    result: fn(&[DataType], &Zone) -> DataType,
    run: fn(&Call<'_>) -> Result<ArrayRef>,
}

const fn define(
    name: &'static str,
    arity: usize,
    result: fn(&[DataType], &Zone) -> DataType,
    run: fn(&Call<'_>) -> Result<ArrayRef>,
) -> Definition {
    Definition { name, arity, result, run }
}

static DEFINITIONS: [Definition; 35] = [
    define(ADD, 2, wider_integer, |call| call.checked(numeric::add)),
    define(SUBTRACT, 2, wider_integer, |call| call.checked(numeric::sub)),
    define(MULTIPLY, 2, wider_integer, |call| call.checked(numeric::mul)),
    define(DIVISOR, 1, |_, _| DataType::Float64, divisor),
    define(SUMMAND, 1, summand_type, |call| call.converted(0)),
    define(AVERAGED, 1, averaged_type, |call| call.converted(0)),
    define(ROUNDED, 1, rounded_type, rounded),
    define(TO_TEXT, 1, |_, _| DataType::Utf8, to_text),
    define(TO_BYTES, 1, |_, _| DataType::Binary, to_bytes),
    define(TO_TIMESTAMP, 1, |_, _| LOCAL, to_time),
    define(TO_INSTANT, 1, |_, zone| zone.data_type(), to_time),
    define(
        TIMEZONE,
        2,
        |types, zone| if matches!(types[1], DataType::Timestamp(_, None)) { zone.data_type() } else { LOCAL },
        timezone,
    ),
    define(SPAN_LENGTH, 1, |_, _| DataType::Int64, span_length),
    define(SPAN_TIMES, 2, |_, _| INTERVAL, |call| scaled_span(call, |part, factor| part * factor)),
    define(SPAN_OVER, 2, |_, _| INTERVAL, |call| scaled_span(call, |part, divisor| part / divisor)),
    define(
        TYPED_LIKE,
        2,
        |types, _| if types[1].is_floating() { DataType::Float64 } else { types[0].clone() },
        |call| call.converted(0),
    ),
    define(series::LIST, 3, series::list_type, series::list),
    define(calculations::INTERPOLATED, 2, calculations::interpolated_type, calculations::interpolated),
    define(
        JUSTIFIED,
        1,
        |types, _| if matches!(types[0], DataType::Duration(_)) { INTERVAL } else { types[0].clone() },
        justified,
    ),
    define(ONLY_VALUE, 2, |types, _| types[0].clone(), only_value),
    define(TO_NUMERIC, 1, numeric_type, to_numeric),
    define(
        TRUNCATED,
        1,
        |types, zone| {
            if matches!(types[0], DataType::Timestamp(..) | DataType::Time64(_)) {
                types[0].clone()
            } else {
                zone.data_type()
            }
        },
        to_time,
    ),
    define("age", 2, |_, _| INTERVAL, calculations::age),
    define("width_bucket", 4, |_, _| DataType::Int32, calculations::width_bucket),
    define(calculations::MODE_POSITION, 1, |_, _| DataType::Int64, calculations::mode_position),
    define(json::TYPE, 1, |_, _| DataType::Utf8, json::type_name),
    define(json::KEYS, 1, |_, _| texts_type(), json::keys),
    define(json::HAS_KEY, 2, |_, _| DataType::Boolean, json::has_key),
    define(json::CONTAINS, 2, |_, _| DataType::Boolean, json::contains),
    define("to_char", 2, |_, _| DataType::Utf8, format::to_char),
    define(json::MEMBER, 2, |_, _| DataType::Utf8, json::member),
    define(json::MEMBER_TEXT, 2, |_, _| DataType::Utf8, json::member_text),
    define(json::LENGTH, 1, |_, _| DataType::Int32, json::length),
    define(json::ITEMS, 1, |_, _| texts_type(), json::items),
    define(json::ITEM_TEXTS, 1, |_, _| texts_type(), json::item_texts),
];

#[derive(Debug)]
struct Function {
    definition: &'static Definition,
    signature: Signature,
    zone: Zone,
}

/// All functions, for a session in this time zone.
pub(crate) fn functions(zone: &Zone) -> impl Iterator<Item = Arc<ScalarUDF>> {
    DEFINITIONS.iter().map(|definition| Arc::new(function(definition.name, zone)))
}

pub(super) fn function(name: &str, zone: &Zone) -> ScalarUDF {
    let definition =
        DEFINITIONS.iter().find(|definition| definition.name == name).expect("the name is one of this file");
    let signature = Signature::any(definition.arity, Volatility::Immutable);
    ScalarUDF::new_from_impl(Function { definition, signature, zone: zone.clone() })
}

impl PartialEq for Function {
    fn eq(&self, other: &Self) -> bool {
        self.definition.name == other.definition.name && self.zone == other.zone
    }
}

impl Eq for Function {}

impl Hash for Function {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.definition.name.hash(state);
    }
}

impl ScalarUDFImpl for Function {
    fn name(&self) -> &str {
        self.definition.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType, DataFusionError> {
        Ok((self.definition.result)(types, &self.zone))
    }

    /// `typed_like` must not evaluate its second argument, which a `CASE` may guard.
    fn simplify(
        &self,
        mut arguments: Vec<Expr>,
        context: &SimplifyContext,
    ) -> Result<ExprSimplifyResult, DataFusionError> {
        if self.definition.name != TYPED_LIKE {
            return Ok(ExprSimplifyResult::Original(arguments));
        }
        let types = arguments
            .iter()
            .map(|argument| context.get_data_type(argument))
            .collect::<Result<Vec<_>, _>>()?;
        Ok(ExprSimplifyResult::Simplified(cast(arguments.swap_remove(0), self.return_type(&types)?)))
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue, DataFusionError> {
        let arguments = ColumnarValue::values_to_arrays(&call.args)?;
        let result = (self.definition.run)(&Call {
            arguments: &arguments,
            result: call.return_field.data_type(),
            zone: &self.zone,
        })?;
        if call.args.iter().all(|argument| matches!(argument, ColumnarValue::Scalar(_))) {
            return Ok(ColumnarValue::Scalar(ScalarValue::try_from_array(&result, 0)?));
        }
        Ok(ColumnarValue::Array(result))
    }
}

impl Call<'_> {
    pub(super) fn cells(&self, index: usize) -> Result<Cells> {
        Ok(Cells::new(&self.arguments[index])?)
    }

    /// An argument in the type of the result.
    fn converted(&self, index: usize) -> Result<ArrayRef> {
        Ok(convert(&self.arguments[index], self.result)?)
    }

    fn checked(
        &self,
        operator: fn(
            &dyn datafusion::arrow::array::Datum,
            &dyn datafusion::arrow::array::Datum,
        ) -> Result<ArrayRef, ArrowError>,
    ) -> Result<ArrayRef> {
        let result = operator(&self.converted(0)?, &self.converted(1)?);
        result.map_err(|error| {
            QueryError::new(code::DATA, format!("integer out of range; cast one side to numeric ({error})"))
        })
    }

    fn times(&self, micros: impl Iterator<Item = Result<Option<i64>>>) -> Result<ArrayRef> {
        Ok(Arc::new(
            micros.collect::<Result<TimestampMicrosecondArray>>()?.with_data_type(self.result.clone()),
        ))
    }
}

fn texts_type() -> DataType {
    DataType::List(Arc::new(Field::new_list_field(DataType::Utf8, true)))
}

fn wider_integer(types: &[DataType], _: &Zone) -> DataType {
    let is_short =
        |data_type: &DataType| matches!(data_type, DataType::Int8 | DataType::Int16 | DataType::Int32);
    if types.iter().all(is_short) { DataType::Int32 } else { DataType::Int64 }
}

fn summand_type(types: &[DataType], _: &Zone) -> DataType {
    match &types[0] {
        DataType::Int64 => DataType::Decimal128(20, 0),
        other => other.clone(),
    }
}

fn averaged_type(types: &[DataType], _: &Zone) -> DataType {
    match &types[0] {
        DataType::Decimal128(_, scale) if *scale < 10 => DataType::Decimal128(34, 10),
        whole if whole.is_integer() => DataType::Decimal128(34, 10),
        other => other.clone(),
    }
}

fn rounded_type(types: &[DataType], _: &Zone) -> DataType {
    match &types[0] {
        DataType::Decimal128(..) => DataType::Decimal128(38, 0),
        float if float.is_floating() => DataType::Float64,
        other => other.clone(),
    }
}

fn rounded(call: &Call<'_>) -> Result<ArrayRef> {
    let values = call.converted(0)?;
    Ok(match values.as_primitive_opt::<Float64Type>() {
        Some(doubles) => Arc::new(doubles.unary::<_, Float64Type>(f64::round_ties_even)),
        None => values,
    })
}

fn numeric_type(types: &[DataType], _: &Zone) -> DataType {
    match &types[0] {
        exact @ DataType::Decimal128(..) => exact.clone(),
        whole if whole.is_integer() => DataType::Decimal128(20, 0),
        _ => DataType::Decimal128(38, NUMERIC_SCALE),
    }
}

/// A double counts with 15 digits, so that 1.005 is rounded up, although its bits are a little less.
fn to_numeric(call: &Call<'_>) -> Result<ArrayRef> {
    let Some(doubles) = call.arguments[0].as_primitive_opt::<Float64Type>() else { return call.converted(0) };
    let digits = |double: f64| {
        let text = format!("{double:.14e}").replace('.', "");
        let (digits, exponent) = text.split_once('e')?;
        let (digits, shift) =
            (digits.parse::<i128>().ok()?, exponent.parse::<i32>().ok()? - 14 + i32::from(NUMERIC_SCALE));
        let unit = 10i128.checked_pow(shift.unsigned_abs());
        if shift >= 0 {
            digits.checked_mul(unit?)
        } else {
            Some(unit.map_or(0, |unit| (digits + digits.signum() * unit / 2) / unit))
        }
    };
    let unfit = |double| ArrowError::CastError(format!("{double} does not fit the type numeric"));
    let decimals =
        doubles.try_unary::<_, Decimal128Type, _>(|double| digits(double).ok_or_else(|| unfit(double)))?;
    Ok(Arc::new(decimals.with_data_type(call.result.clone())))
}

/// The difference of two times has days, and fewer than 24 hours.
fn justified(call: &Call<'_>) -> Result<ArrayRef> {
    if call.arguments[0].data_type() == call.result {
        return call.converted(0);
    }
    let interval = |cell| {
        if let Cell::Interval(months, days, micros) = cell {
            Some(IntervalMonthDayNano::new(months, days, micros * 1000))
        } else {
            None
        }
    };
    Ok(Arc::new(call.cells(0)?.iter().map(interval).collect::<IntervalMonthDayNanoArray>()))
}

/// Returns the values, unless one of the counts is above 1.
fn only_value(call: &Call<'_>) -> Result<ArrayRef> {
    if call.cells(1)?.iter().any(|count| matches!(count, Cell::Integer(2..))) {
        return Err(QueryError::new(
            code::CARDINALITY,
            "more than one row returned by a subquery used as an expression",
        ));
    }
    call.converted(0)
}

fn divisor(call: &Call<'_>) -> Result<ArrayRef> {
    let values = call.converted(0)?;
    if values.as_primitive::<Float64Type>().iter().any(|value| value == Some(0.0)) {
        return Err(ArrowError::DivideByZero.into());
    }
    Ok(values)
}

fn to_text(call: &Call<'_>) -> Result<ArrayRef> {
    if matches!(call.arguments[0].data_type(), DataType::Utf8 | DataType::Utf8View | DataType::Boolean) {
        return call.converted(0);
    }
    Ok(Arc::new(call.cells(0)?.iter().map(|cell| cell.text(call.zone)).collect::<StringArray>()))
}

fn to_bytes(call: &Call<'_>) -> Result<ArrayRef> {
    let bytes = |cell: Cell<'_>| match cell {
        Cell::Null => Ok(None),
        Cell::Bytes(bytes) => Ok(Some(bytes.to_vec())),
        Cell::Text(text) => match text.strip_prefix("\\x") {
            Some(digits) => hex::decode(digits).map(Some).map_err(|_| wrong(&cell, "bytea")),
            None => Ok(Some(text.into())),
        },
        other => Err(wrong(&other, "bytea")),
    };
    Ok(Arc::new(call.cells(0)?.iter().map(bytes).collect::<Result<BinaryArray>>()?))
}

/// What the clocks of `zone` show, and the instant; `None` for null.
pub(super) fn time_of(cell: &Cell<'_>, zone: &Zone) -> Result<Option<(i64, i64)>> {
    let of_local = |local| (local, zone.instant(local));
    Ok(Some(match *cell {
        Cell::Null => return Ok(None),
        Cell::Instant(instant) => (zone.local(instant), instant),
        Cell::Timestamp(local) => of_local(local),
        Cell::Date(days) => of_local(i64::from(days).saturating_mul(DAY)),
        Cell::Text(text) => parse_literal(text)
            .map(|time| (time.local, zone.instant_of(time)))
            .ok_or_else(|| wrong(cell, "timestamp"))?,
        _ => return Err(wrong(cell, "timestamp")),
    }))
}

fn to_time(call: &Call<'_>) -> Result<ArrayRef> {
    if call.arguments[0].data_type() == call.result {
        return call.converted(0);
    }
    let time = |(local, instant)| if *call.result == LOCAL { local } else { instant };
    call.times(call.cells(0)?.iter().map(|cell| Ok(time_of(&cell, call.zone)?.map(time))))
}

/// `time AT TIME ZONE zone`
fn timezone(call: &Call<'_>) -> Result<ArrayRef> {
    let (names, times) = (call.cells(0)?, call.cells(1)?);
    let mut last = ("UTC", Zone::default());
    call.times(names.iter().zip(times.iter()).map(|(name, time)| {
        let Cell::Text(name) = name else { return Ok(None) };
        if name != last.0 {
            let unknown =
                || QueryError::new(code::INVALID_SETTING, format!("time zone \"{name}\" not recognized"));
            last = (name, Zone::named(name).filter(|_| name.parse::<i8>().is_err()).ok_or_else(unknown)?);
        }
        match time {
            Cell::Timestamp(local) => Ok(Some(last.1.instant(local))),
            other => Ok(time_of(&other, call.zone)?.map(|(_, instant)| last.1.local(instant))),
        }
    }))
}

fn spans(call: &Call<'_>) -> Result<Cells> {
    let is_duration = matches!(call.arguments[0].data_type(), DataType::Duration(_));
    if is_duration { call.cells(0) } else { Ok(Cells::new(&convert(&call.arguments[0], &INTERVAL)?)?) }
}

/// Microseconds, with months of 30 days.
fn span_length(call: &Call<'_>) -> Result<ArrayRef> {
    let length = |cell| {
        let Cell::Interval(months, days, micros) = cell else { return None };
        Some((i64::from(months) * 30 + i64::from(days)).saturating_mul(DAY).saturating_add(micros))
    };
    Ok(Arc::new(spans(call)?.iter().map(length).collect::<Int64Array>()))
}

/// Fractions of months become days, and those of days become time.
fn scaled_span(call: &Call<'_>, scale: fn(f64, f64) -> f64) -> Result<ArrayRef> {
    let (spans, factors) = (spans(call)?, convert(&call.arguments[1], &DataType::Float64)?);
    let scaled = |(span, factor): (Cell<'_>, Option<f64>)| {
        let (Cell::Interval(months, days, micros), Some(factor)) = (span, factor) else { return Ok(None) };
        let months = scale(months.into(), factor);
        let days = scale(days.into(), factor) + months.fract() * 30.0;
        let nanos = (scale(micros as f64, factor) + days.fract() * DAY as f64).round() * 1000.0;
        let fits = months.abs().max(days.abs()) < f64::from(i32::MAX) && nanos.abs() < i64::MAX as f64;
        let span = fits.then(|| IntervalMonthDayNano::new(months as i32, days as i32, nanos as i64));
        span.map(Some).ok_or_else(|| QueryError::new(code::DATA, "interval out of range"))
    };
    let spans = spans.iter().zip(factors.as_primitive::<Float64Type>()).map(scaled);
    Ok(Arc::new(spans.collect::<Result<IntervalMonthDayNanoArray>>()?))
}

fn wrong(cell: &Cell<'_>, type_name: &str) -> QueryError {
    let text: String = cell.text(&Zone::default()).unwrap_or_default().chars().take(60).collect();
    let hint =
        if matches!(cell, Cell::Integer(_)) { "; to_timestamp() takes seconds since 1970" } else { "" };
    QueryError::new(code::DATA, format!("invalid input for type {type_name}: \"{text}\"{hint}"))
}
