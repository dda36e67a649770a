//! Converts values between types.

use datafusion::arrow::compute::can_cast_types;
use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::cast;
use datafusion::scalar::ScalarValue;
use ottla_columns::time_of_day;
use ottla_decimal::Decimal;

use super::call::{cells, constant, strict};
use super::numbers::{float_to_decimal, out_of_range, parts, rescaled};
use super::types::{NUMERIC, TIME, item_of, list_of, numeric_of, rank, scale_of, shown};
use super::{Context, Mark, Typed, arrays, intervals, json, system, text};
use crate::cells::{Cell, JSONB, UNSCALED};
use crate::error::{QueryError, Result, code};
use crate::times::{DAY, parse_literal};

impl Context {
    pub(crate) fn cast(&self, value: Typed, to: &DataType) -> Result<Typed> {
        if let Mark::Untyped(noted) = &value.mark {
            noted.get_or_init(|| to.clone());
        }
        if let (Mark::Catalog(_), DataType::Utf8) = (&value.mark, to) {
            let shown = system::named(self, value);
            return self.cast(Typed::new(shown.expr, shown.data_type), to);
        }
        let value = if matches!(to, DataType::List(_)) { self.as_array(value) } else { value };
        let from = &value.data_type;
        if from == to {
            return Ok(Typed::new(value.expr, value.data_type));
        }
        if let Some(literal) = value.literal() {
            if literal.is_null() {
                return Typed::null(to);
            }
            if value.is_untyped() {
                let cells = cells(&literal.clone().into())?;
                return constant(&self.converted(&cells.get(0), to)?, to);
            }
        }
        // Arrow's cast is faster where it is right, and the optimiser sees through it.
        let is_widened = from.is_integer() && (to.is_floating() || to.is_integer() && rank(to) > rank(from));
        if is_widened && value.literal().is_none() {
            return Ok(Typed::new(cast(value.expr, to.clone()), to.clone()));
        }
        if is_cast_of_postgres(from, to) {
            let (context, data_type) = (self.clone(), to.clone());
            return Ok(strict("cast", vec![value], to.clone(), move |a| {
                context.converted(&a[0], &data_type)
            }));
        }
        let is_number_to_time = from.is_numeric() && to.is_temporal();
        if !is_number_to_time && !to.is_nested() && *to != JSONB && can_cast_types(from, to) {
            return Ok(Typed::new(cast(value.expr, to.clone()), to.clone()));
        }
        let hint = if is_number_to_time { "; use to_timestamp() to convert seconds since 1970" } else { "" };
        Err(QueryError::new(code::TYPES, format!("cannot cast type {} to {}{hint}", shown(from), shown(to))))
    }

    /// `TRY_CAST`: a value that does not fit becomes null.
    pub(crate) fn try_cast(&self, value: Typed, to: &DataType) -> Typed {
        let (context, data_type) = (self.clone(), to.clone());
        strict("try_cast", vec![value], to.clone(), move |a| {
            let converted = context.converted(&a[0], &data_type).ok();
            Ok(converted.filter(|cell| constant(cell, &data_type).is_ok()).unwrap_or(Cell::Null))
        })
    }

    /// A cast to `numeric` without a precision, by which an exact number keeps its digits.
    pub(crate) fn numeric(&self, value: Typed) -> Result<Typed> {
        let from = &value.data_type;
        let written = match value.literal() {
            Some(ScalarValue::Float64(Some(number))) if number.abs() < 1e-10 && *number != 0.0 => {
                decimal(&number.to_string())
            }
            _ => value.literal_text().and_then(decimal),
        };
        let scale = match written {
            Some(Cell::Decimal(_, scale)) => Some(scale as i8),
            _ => (from.is_integer()
                || from.is_decimal()
                || value.literal().is_some_and(|literal| literal.is_null()))
            .then(|| scale_of(from)),
        };
        let to = scale.map_or(NUMERIC, |scale| numeric_of([from], scale));
        self.cast(value, &to)
    }

    /// Converts a condition, as `WHERE` and `AND` do.
    pub(crate) fn boolean(&self, value: Typed, place: &str) -> Result<Typed> {
        if value.data_type != DataType::Boolean && !value.is_untyped() {
            let message =
                format!("argument of {place} must be type boolean, not type {}", shown(&value.data_type));
            return Err(QueryError::new(code::TYPES, message));
        }
        self.cast(value, &DataType::Boolean)
    }

    /// A cast to an array of `numeric`, whose scale is that of its longest item.
    pub(crate) fn numerics(&self, value: Typed) -> Result<Typed> {
        let item = match item_of(&value.data_type) {
            Some(exact) if exact.is_integer() || exact.is_decimal() => numeric_of([exact], scale_of(exact)),
            _ => {
                let items =
                    value.literal_text().into_iter().flat_map(|text| text.split(['{', ',', '"', '}']));
                let longest = items.filter_map(decimal).map(|item| parts(&item).1 as i8).max();
                DataType::Decimal128(UNSCALED, longest.unwrap_or(0).max(scale_of(&NUMERIC)))
            }
        };
        self.cast(value, &list_of(item))
    }

    /// The builder of the array checks the range, and rounds a decimal to its scale.
    pub(crate) fn converted<'a>(&self, cell: &Cell<'a>, to: &DataType) -> Result<Cell<'a>> {
        let zone = self.zone();
        Ok(match (cell, to) {
            (Cell::Null, _) => Cell::Null,
            (Cell::Bool(value), DataType::Utf8) => Cell::Text(value.to_string().into()),
            (_, DataType::Utf8) => return text(cell.text(zone).unwrap_or_default()),
            (Cell::Text(written), _) => return self.parsed(written, to),
            (Cell::Json(_), DataType::LargeUtf8) => cell.clone(),
            (Cell::Json(json), _) => return self.converted(&json::scalar(json, to)?, to),
            (Cell::List(items), DataType::List(item)) => Cell::List(
                items.iter().map(|cell| self.converted(cell, item.data_type())).collect::<Result<_>>()?,
            ),
            (Cell::Record(values), DataType::Struct(fields)) => {
                let field = |((name, value), field): (
                    &(&'a str, Cell<'a>),
                    &datafusion::arrow::datatypes::FieldRef,
                )| { Ok((*name, self.converted(value, field.data_type())?)) };
                Cell::Record(values.iter().zip(fields).map(field).collect::<Result<_>>()?)
            }
            (Cell::Integer(number), DataType::Boolean) => Cell::Bool(*number != 0),
            (Cell::Bool(value), whole) if whole.is_integer() => Cell::Integer((*value).into()),
            (Cell::Decimal(..), whole) if whole.is_integer() => {
                Cell::Integer(rescaled(cell, 38, 0)?.try_into().map_err(|_| out_of_range(to))?)
            }
            (Cell::Real(_) | Cell::Double(_), whole) if whole.is_integer() => {
                let rounded = cell.float().round_ties_even();
                let fits = (i64::MIN as f64..i64::MAX as f64).contains(&rounded);
                Cell::Integer(fits.then_some(rounded as i64).ok_or_else(|| out_of_range(to))?)
            }
            (Cell::Real(_) | Cell::Double(_), DataType::Decimal128(..)) => float_to_decimal(cell)?,
            (Cell::Double(number), DataType::Float32)
                if number.is_finite() && (*number as f32).is_infinite() =>
            {
                return Err(out_of_range(to));
            }
            (Cell::Date(_) | Cell::Timestamp(_) | Cell::Instant(_), _) if to.is_temporal() => {
                let local = match *cell {
                    Cell::Instant(_) if matches!(to, DataType::Timestamp(_, Some(_))) => {
                        return Ok(cell.clone());
                    }
                    Cell::Instant(instant) => zone.local(instant),
                    Cell::Date(days) => i64::from(days).saturating_mul(DAY),
                    _ => cell.int(),
                };
                match to {
                    DataType::Date32 => Cell::Date(local.div_euclid(DAY) as i32),
                    DataType::Timestamp(_, None) => Cell::Timestamp(local),
                    DataType::Timestamp(..) => Cell::Instant(zone.instant(local)),
                    _ => Cell::Time(local.rem_euclid(DAY)),
                }
            }
            (Cell::Time(micros), DataType::Interval(_)) => Cell::Interval(0, 0, *micros),
            (Cell::Interval(.., micros), DataType::Time64(_)) => Cell::Time(micros.rem_euclid(DAY)),
            _ => cell.clone(),
        })
    }

    /// Reads the text of a value.
    fn parsed<'a>(&self, written: &str, to: &DataType) -> Result<Cell<'a>> {
        let trimmed = written.trim_ascii();
        let parsed = match to {
            DataType::Boolean => boolean(trimmed).map(Cell::Bool),
            whole if whole.is_integer() => trimmed.parse().ok().map(Cell::Integer),
            DataType::Float32 => trimmed.parse().ok().map(Cell::Real),
            DataType::Float64 => trimmed.parse().ok().map(Cell::Double),
            DataType::Decimal128(..) => decimal(trimmed),
            DataType::LargeUtf8 => json::is_valid(written).then(|| Cell::Json(trimmed.to_owned().into())),
            DataType::Binary => bytes(written).map(|bytes| Cell::Bytes(bytes.into())),
            DataType::Interval(_) => intervals::parse(trimmed),
            DataType::Time64(_) if let Some(micros) = clock(trimmed) => Some(Cell::Time(micros)),
            DataType::Date32 | DataType::Timestamp(..) | DataType::Time64(_) => {
                self.time(trimmed, to).map(|time| self.converted(&time, to)).transpose()?
            }
            DataType::List(_) => arrays::parse(written).map(|list| self.converted(&list, to)).transpose()?,
            _ => None,
        };
        parsed.ok_or_else(|| {
            let shown_text: String = written.chars().take(60).collect();
            let message = format!("invalid input syntax for type {}: \"{shown_text}\"", shown(to));
            QueryError::new(code::INVALID_TEXT, message)
        })
    }

    /// An offset in the text counts only for a time with a zone.
    fn time(&self, written: &str, to: &DataType) -> Option<Cell<'static>> {
        let today = self.zone().local(self.now).div_euclid(DAY) as i32;
        Some(match parse_literal(written).or_else(|| parse_literal(&with_iso_date(written)?)) {
            Some(time) if matches!(to, DataType::Timestamp(_, Some(_))) => {
                Cell::Instant(self.zone().instant_of(time))
            }
            Some(time) => Cell::Timestamp(time.local),
            None => match &*written.to_ascii_lowercase() {
                "now" => Cell::Instant(self.now),
                "today" => Cell::Date(today),
                "yesterday" => Cell::Date(today - 1),
                "tomorrow" => Cell::Date(today + 1),
                "epoch" => return self.time("1970-01-01T00:00Z", to),
                _ => return None,
            },
        })
    }
}

fn is_cast_of_postgres(from: &DataType, to: &DataType) -> bool {
    let is_time = |data_type: &DataType| rank(data_type).is_some_and(|(kind, _)| kind == 1);
    match (from, to) {
        (DataType::List(from), DataType::List(to)) => {
            from.data_type() == to.data_type() || is_cast_of_postgres(from.data_type(), to.data_type())
        }
        (DataType::Struct(from), DataType::Struct(to)) => from.len() == to.len(),
        (DataType::Utf8, _) | (_, DataType::Utf8) => true,
        (DataType::LargeUtf8 | DataType::Boolean, to) if to.is_numeric() => *from == JSONB || to.is_integer(),
        (DataType::Time64(_), DataType::Interval(_)) | (DataType::Interval(_), DataType::Time64(_)) => true,
        (_, DataType::Boolean) => from.is_integer() || *from == JSONB,
        _ => from.is_numeric() && to.is_numeric() || is_time(from) && (is_time(to) || *to == TIME),
    }
}

fn boolean(written: &str) -> Option<bool> {
    let lower = written.to_ascii_lowercase();
    let is_one_of =
        |words: [&str; 4]| !["", "o"].contains(&&*lower) && words.iter().any(|word| word.starts_with(&lower));
    let is_true = is_one_of(["true", "yes", "on", "1"]);
    (is_true || is_one_of(["false", "no", "off", "0"])).then_some(is_true)
}

/// `None` if it is no number, or has more than 38 digits before the point.
pub(crate) fn decimal(written: &str) -> Option<Cell<'static>> {
    let written = written.trim_ascii();
    let rough = written.parse::<f64>().ok().filter(|number| number.is_finite())?;
    let exact = Decimal::parse(written).filter(|exact| exact.digits.unsigned_abs() < 10u128.pow(38));
    // Places that no numeric has room for are left out.
    let room = 37usize.saturating_sub(format!("{:.0}", rough.abs()).len());
    let cut = || {
        let (whole, fraction) = written.split_once('.').filter(|_| !written.contains(['e', 'E']))?;
        Decimal::parse(&format!("{whole}.{}", &fraction[..fraction.len().min(room)]))
    };
    let Decimal { digits, scale } =
        exact.or_else(cut).or_else(|| Decimal::parse(&format!("{rough:.room$}")))?;
    Some(Cell::Decimal(digits, scale as u8))
}

/// Respells the dates `20260105` and `2026-1-5`.
fn with_iso_date(written: &str) -> Option<String> {
    let (date, rest) = written.split_at(written.find([' ', 'T']).unwrap_or(written.len()));
    let [year, month, day] = match date.split(['-', '/']).collect::<Vec<_>>()[..] {
        [year, month, day] => [year, month, day],
        _ => [date.get(..4)?, date.get(4..6)?, date.get(6..).filter(|day| day.len() == 2)?],
    };
    Some(format!("{year}-{month:0>2}-{day:0>2}{rest}"))
}

fn clock(written: &str) -> Option<i64> {
    let padded = if written.find(':')? == 1 { format!("0{written}") } else { written.to_owned() };
    time_of_day(&padded)
}

/// Reads `\x0a0b`, or a text with `\\` and octal escapes.
pub(crate) fn bytes(written: &str) -> Option<Vec<u8>> {
    if let Some(digits) = written.strip_prefix("\\x") {
        return hex::decode(digits.replace(' ', "")).ok();
    }
    let (mut bytes, mut rest) = (Vec::new(), written);
    while let Some((plain, escape)) = rest.split_once('\\') {
        bytes.extend(plain.bytes());
        let (byte, length) = if escape.starts_with('\\') {
            (b'\\', 1)
        } else {
            (u8::from_str_radix(escape.get(..3)?, 8).ok()?, 3)
        };
        bytes.push(byte);
        rest = &escape[length..];
    }
    bytes.extend(rest.bytes());
    Some(bytes)
}
