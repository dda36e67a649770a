//! Arithmetic, and the functions of numbers.

use datafusion::arrow::array::{ArrayRef, Datum};
use datafusion::arrow::compute::kernels::numeric;
use datafusion::arrow::datatypes::{DataType, i256};
use datafusion::arrow::error::ArrowError;
use datafusion::logical_expr::{ColumnarValue, Operator, binary_expr};
use ottla_decimal::Decimal;

use super::call::{of_arrays, strict};
use super::casts::decimal;
use super::types::{NUMERIC, common, numeric_of, scale_of, shown};
use super::{Context, Definition, Typed, text};
use crate::cells::{Cell, UNSCALED};
use crate::error::{QueryError, Result, code};

/// The digits after the point of a quotient. PostgreSQL gives as many to those from 1 to 10,000.
const QUOTIENT_SCALE: i8 = 16;

/// A product has no more digits after the point than this, or than a factor, so that there is room before the point.
const PRODUCT_SCALE_MAX: i8 = 18;

type Kernel = fn(&dyn Datum, &dyn Datum) -> Result<ArrayRef, ArrowError>;

pub(super) const FUNCTIONS: &[Definition] = &[
    ("-(int) $1", |a, _| whole(a[0].int().checked_neg())),
    ("-(numeric) $1", |a, _| Ok(with_digits(&a[0], |digits| -digits))),
    ("-(float4) $1", |a, _| double(-a[0].float())),
    ("-(float8) $1", |a, _| double(-a[0].float())),
    ("abs(int) $1", |a, _| whole(a[0].int().checked_abs())),
    ("abs(numeric) $1", |a, _| Ok(with_digits(&a[0], i128::abs))),
    ("abs(float4) $1", |a, _| double(a[0].float().abs())),
    ("abs(float8) $1", |a, _| double(a[0].float().abs())),
    ("sign(float8) float8", |a, _| {
        double(f64::from(i8::from(a[0].float() > 0.0) - i8::from(a[0].float() < 0.0)))
    }),
    ("sign(numeric) numeric", |a, _| Ok(Cell::Decimal(parts(&a[0]).0.signum(), 0))),
    ("round(float8) float8", |a, _| double(a[0].float().round_ties_even())),
    ("round(numeric, int?) numeric", |a, _| rounded(&a[0], a.get(1), rounded_quotient)),
    ("round(float8, int) float8", |a, _| double_rounded(a, rounded_quotient)),
    ("trunc(float8) float8", |a, _| double(a[0].float().trunc())),
    ("trunc(numeric, int?) numeric", |a, _| rounded(&a[0], a.get(1), i256::wrapping_div)),
    ("trunc(float8, int) float8", |a, _| double_rounded(a, i256::wrapping_div)),
    ("floor(float8) float8", |a, _| double(a[0].float().floor())),
    ("floor(numeric) numeric", |a, _| Ok(floor(&a[0]))),
    ("ceil|ceiling(float8) float8", |a, _| double(a[0].float().ceil())),
    ("ceil|ceiling(numeric) numeric", |a, _| {
        Ok(with_digits(&floor(&with_digits(&a[0], |digits| -digits)), |digits| -digits))
    }),
    ("div(numeric, numeric) numeric", |a, _| {
        let (dividend, divisor, _) = aligned(&a[0], &a[1]);
        fitted(dividend.checked_div(divisor).ok_or(ArrowError::DivideByZero)?, 0)
    }),
    ("trim_scale(numeric) numeric", |a, _| Ok(a[0].clone())),
    ("^(float8, float8) float8", power),
    ("power|pow(float8, float8) float8", power),
    ("sqrt(float8) float8", |a, _| {
        defined(a[0].float() >= 0.0 || a[0].float().is_nan(), a[0].float().sqrt())
    }),
    ("exp(float8) float8", |a, _| finite(a[0].float().exp(), a)),
    ("ln(float8) float8", |a, _| logarithm(a, a[0].float().ln())),
    ("log|log10(float8) float8", |a, _| logarithm(a, a[0].float().log10())),
    ("log(float8, float8) float8", |a, _| {
        // The quotient of two logarithms misses whole results, such as that of 10 and 1000.
        let (base, number) = (a[0].float(), a[1].float());
        let rough = number.log(base);
        logarithm(a, if base.powf(rough.round()) == number { rough.round() } else { rough })
    }),
    ("gcd(int, int) int", |a, _| whole(gcd(a[0].int(), a[1].int()))),
    ("&(int, int) int", |a, _| Ok(Cell::Integer(a[0].int() & a[1].int()))),
    ("|(int, int) int", |a, _| Ok(Cell::Integer(a[0].int() | a[1].int()))),
    ("#(int, int) int", |a, _| Ok(Cell::Integer(a[0].int() ^ a[1].int()))),
    ("~(int) $1", |a, _| Ok(Cell::Integer(!a[0].int()))),
    ("<<(int4, int) int4", |a, _| {
        Ok(Cell::Integer((a[0].int() as i32).wrapping_shl(a[1].int() as u32).into()))
    }),
    ("<<(int8, int) int8", |a, _| Ok(Cell::Integer(a[0].int().wrapping_shl(a[1].int() as u32)))),
    (">>(int4, int) int4", |a, _| {
        Ok(Cell::Integer((a[0].int() as i32).wrapping_shr(a[1].int() as u32).into()))
    }),
    (">>(int8, int) int8", |a, _| Ok(Cell::Integer(a[0].int().wrapping_shr(a[1].int() as u32)))),
    ("to_hex(int4) text", |a, _| text(format!("{:x}", a[0].int() as i32))),
    ("to_hex(int8) text", |a, _| text(format!("{:x}", a[0].int()))),
    ("width_bucket(numeric, numeric, numeric, int) int4", |a, _| {
        let scale = a[..3].iter().map(|number| parts(number).1).max().unwrap_or(0);
        let [value, low, high] = [0, 1, 2].map(|index| aligned(&a[index], &Cell::Decimal(0, scale)).0);
        let (count, width) = (a[3].int(), high - low);
        if count < 1 || low == high {
            return Err(no_buckets());
        }
        let share =
            (value - low).checked_mul(i256::from_i128(count.into())).ok_or_else(|| out_of_range(&NUMERIC))?;
        let is_below = share.signum() == width.signum().wrapping_neg();
        Ok(Cell::Integer(if is_below {
            0
        } else {
            (share / width).min(i256::from_i128(count.into())).as_i128() as i64 + 1
        }))
    }),
    ("width_bucket(float8, float8, float8, int) int4", |a, _| {
        let [value, low, high, count] = [0, 1, 2, 3].map(|index| a[index].float());
        if count < 1.0 || low == high {
            return Err(no_buckets());
        }
        Ok(Cell::Integer(((value - low) * count / (high - low)).floor().clamp(-1.0, count) as i64 + 1))
    }),
];

/// `+`, `-`, `*`, `/` or `%` of two numbers; `None` for other calls.
pub(super) fn arithmetic(context: &Context, name: &str, arguments: &[Typed]) -> Result<Option<Typed>> {
    let (name, operator, kernel): (_, _, Kernel) = match name {
        "+" => (name, Operator::Plus, numeric::add),
        "-" => (name, Operator::Minus, numeric::sub),
        "*" => (name, Operator::Multiply, numeric::mul),
        "/" => (name, Operator::Divide, numeric::div),
        "%" | "mod" => ("%", Operator::Modulo, numeric::rem),
        _ => return Ok(None),
    };
    let [left, right] = arguments else { return Ok(None) };
    let typed = |value: &Typed, other: &Typed| match &other.data_type {
        _ if !value.is_untyped() => Ok(value.clone()),
        DataType::Decimal128(..) => context.numeric(value.clone()),
        other => context.cast(value.clone(), other),
    };
    let is_number = |value: &Typed| value.data_type.is_numeric();
    // `2 * '1 day'` has no second number.
    let is_other = |value: &Typed| {
        !is_number(value)
            && (!value.is_untyped()
                || value.literal_text().is_some_and(|text| text.trim().parse::<f64>().is_err()))
    };
    if !arguments.iter().any(is_number) || arguments.iter().any(is_other) {
        return Ok(None);
    }
    let (left, right) = (typed(left, right)?, typed(right, left)?);
    let both = |to: &DataType| {
        Ok::<_, QueryError>(vec![context.cast(left.clone(), to)?, context.cast(right.clone(), to)?])
    };
    let data_type = common(&left.data_type, &right.data_type).unwrap_or(DataType::Float64);
    if data_type.is_integer() {
        let result = of_integers(name, both(&data_type)?, kernel);
        // A product such as 1000 * 60 * 60 * 24 * 30 may be a bigint.
        let has_overflown =
            result.literal().is_none() && left.literal().is_some() && right.literal().is_some();
        return Ok(Some(if has_overflown {
            of_integers(name, both(&DataType::Int64)?, kernel)
        } else {
            result
        }));
    }
    if data_type.is_floating() {
        let data_type = if left.data_type == right.data_type { data_type } else { DataType::Float64 };
        let [left, right] = <[Typed; 2]>::try_from(both(&data_type)?).expect("there are two operands");
        return Ok(Some(match operator {
            Operator::Divide | Operator::Modulo => strict(name, vec![left, right], data_type, move |a| {
                let (dividend, divisor) = (a[0].float(), a[1].float());
                if divisor == 0.0 {
                    return Err(ArrowError::DivideByZero.into());
                }
                double(if operator == Operator::Divide { dividend / divisor } else { dividend % divisor })
            }),
            _ => Typed::new(binary_expr(left.expr, operator, right.expr), data_type),
        }));
    }
    let (scales, operands) =
        ([&left, &right].map(|value| scale_of(&value.data_type)), [&left.data_type, &right.data_type]);
    let longer = scales[0].max(scales[1]);
    let result = match operator {
        Operator::Multiply => {
            numeric_of(operands, (scales[0] + scales[1]).min(PRODUCT_SCALE_MAX).max(longer))
        }
        Operator::Divide => DataType::Decimal128(38, longer.max(QUOTIENT_SCALE)),
        _ => numeric_of(operands, longer),
    };
    let scale = scale_of(&result).unsigned_abs();
    Ok(Some(strict(name, vec![left, right], result, move |a| of_decimals(&a[0], operator, &a[1], scale))))
}

fn of_integers(name: &str, operands: Vec<Typed>, kernel: Kernel) -> Typed {
    let data_type = operands[0].data_type.clone();
    let kernel = move |operands: &[ColumnarValue], rows: usize| {
        let (left, right) = (operands[0].to_array(rows)?, operands[1].to_array(rows)?);
        kernel(&left, &right).map_err(|error| match error {
            ArrowError::DivideByZero => error.into(),
            _ => out_of_range(left.data_type()),
        })
    };
    of_arrays(name, operands, data_type, Box::new(kernel))
}

fn of_decimals(left: &Cell<'_>, operator: Operator, right: &Cell<'_>, scale: u8) -> Result<Cell<'static>> {
    let ((a, a_scale), (b, b_scale)) = (parts(left), parts(right));
    let (wide_a, wide_b) = (i256::from_i128(a), i256::from_i128(b));
    match operator {
        Operator::Divide | Operator::Modulo if b == 0 => Err(ArrowError::DivideByZero.into()),
        Operator::Multiply if a_scale + b_scale > scale => {
            fitted(rounded_quotient(wide_a * wide_b, ten_to(a_scale + b_scale - scale)), scale)
        }
        Operator::Multiply => fitted(wide_a * wide_b, a_scale + b_scale),
        Operator::Divide => {
            let dividend = wide_a.checked_mul(ten_to(scale + b_scale - a_scale));
            fitted(rounded_quotient(dividend.ok_or_else(|| out_of_range(&NUMERIC))?, wide_b), scale)
        }
        _ => {
            let (a, b, scale) = aligned(left, right);
            match operator {
                Operator::Plus => fitted(a + b, scale),
                Operator::Minus => fitted(a - b, scale),
                _ => fitted(a % b, scale),
            }
        }
    }
}

/// The type of a result that a signature calls `numeric`.
pub(super) fn result_type(name: &str, arguments: &[Typed]) -> DataType {
    let own_scale = arguments.first().map_or(0, |first| scale_of(&first.data_type));
    match (name, arguments) {
        ("round" | "trunc", [_, places]) => match places.literal_integer() {
            Some(places) => DataType::Decimal128(38, places.clamp(0, own_scale.max(20).into()) as i8),
            None => DataType::Decimal128(UNSCALED, own_scale),
        },
        ("extract", [field, time]) => match field.literal_text().map(super::times::unit) {
            Some("epoch" | "second") if time.data_type != DataType::Date32 => DataType::Decimal128(38, 6),
            Some("millisecond") => DataType::Decimal128(38, 3),
            Some(_) => DataType::Decimal128(38, 0),
            None => DataType::Decimal128(UNSCALED, 6),
        },
        ("trim_scale", _) => DataType::Decimal128(UNSCALED, own_scale),
        ("generate_series", _) => DataType::Decimal128(
            38,
            arguments.iter().map(|value| scale_of(&value.data_type)).max().unwrap_or(0),
        ),
        _ => DataType::Decimal128(38, 0),
    }
}

pub(super) fn out_of_range(data_type: &DataType) -> QueryError {
    let remedy = match data_type {
        DataType::Decimal128(precision, scale) if *precision < UNSCALED => {
            format!("; it must fit numeric({precision},{scale})")
        }
        DataType::Decimal128(..) => {
            "; a numeric has at most 38 digits, so round it or cast it to double precision".to_owned()
        }
        whole if whole.is_integer() => "; cast to a larger type, such as numeric".to_owned(),
        _ => String::new(),
    };
    QueryError::new(code::OUT_OF_RANGE, format!("{} out of range{remedy}", shown(data_type)))
}

/// The digits of an exact number at this scale. Halves are rounded away from zero.
pub(super) fn rescaled(cell: &Cell<'_>, precision: u8, scale: i8) -> Result<i128> {
    let (digits, own_scale) = parts(cell);
    let rescaled =
        Decimal { digits, scale: own_scale.into() }.rescaled(precision.into(), scale.unsigned_abs().into());
    rescaled
        .map(|rescaled| rescaled.digits)
        .ok_or_else(|| out_of_range(&DataType::Decimal128(precision, scale)))
}

/// A double counts with 15 digits, so that 1.005 is rounded up, although its bits are a little less.
pub(super) fn float_to_decimal(cell: &Cell<'_>) -> Result<Cell<'static>> {
    let places = if matches!(cell, Cell::Real(_)) { 5 } else { 14 };
    decimal(&format!("{:.places$e}", cell.float())).ok_or_else(|| out_of_range(&NUMERIC))
}

pub(super) fn decimal_to_float(digits: i128, scale: u8) -> f64 {
    // Both are exact as doubles then, so their quotient is the nearest double.
    if digits.unsigned_abs() < 1 << 53 && scale <= 18 {
        return digits as f64 / 10i64.pow(scale.into()) as f64;
    }
    Decimal { digits, scale: scale.into() }.to_f64()
}

pub(super) const fn parts(cell: &Cell<'_>) -> (i128, u8) {
    if let Cell::Decimal(digits, scale) = *cell { (digits, scale) } else { (cell.int() as i128, 0) }
}

fn aligned(a: &Cell<'_>, b: &Cell<'_>) -> (i256, i256, u8) {
    let ((a, a_scale), (b, b_scale)) = (parts(a), parts(b));
    let scale = a_scale.max(b_scale);
    (i256::from_i128(a) * ten_to(scale - a_scale), i256::from_i128(b) * ten_to(scale - b_scale), scale)
}

fn ten_to(exponent: u8) -> i256 {
    i256::from_i128(10).wrapping_pow(exponent.min(76).into())
}

fn fitted(digits: i256, scale: u8) -> Result<Cell<'static>> {
    Ok(Cell::Decimal(digits.to_i128().ok_or_else(|| out_of_range(&NUMERIC))?, scale))
}

fn rounded_quotient(dividend: i256, divisor: i256) -> i256 {
    let (quotient, rest) = (dividend / divisor, (dividend % divisor).wrapping_abs());
    if rest >= divisor.wrapping_abs() - rest {
        quotient + dividend.signum() * divisor.signum()
    } else {
        quotient
    }
}

fn with_digits(cell: &Cell<'_>, change: fn(i128) -> i128) -> Cell<'static> {
    let (digits, scale) = parts(cell);
    Cell::Decimal(change(digits), scale)
}

fn floor(cell: &Cell<'_>) -> Cell<'static> {
    let (digits, scale) = parts(cell);
    Cell::Decimal(digits.div_euclid(10i128.pow(scale.into())), 0)
}

fn rounded(
    cell: &Cell<'_>,
    places: Option<&Cell<'_>>,
    divide: fn(i256, i256) -> i256,
) -> Result<Cell<'static>> {
    let (digits, scale) = parts(cell);
    let places = places.map_or(0, Cell::int).clamp(-38, scale.into());
    let kept = divide(i256::from_i128(digits), ten_to((i64::from(scale) - places) as u8));
    fitted(kept * ten_to((-places).max(0) as u8), places.max(0) as u8)
}

/// PostgreSQL rounds only a `numeric` to some places, but fractions in JSON are doubles.
fn double_rounded(a: &[Cell<'_>], divide: fn(i256, i256) -> i256) -> Result<Cell<'static>> {
    let Ok(exact) = float_to_decimal(&a[0]) else { return double(a[0].float()) };
    double(rounded(&exact, a.get(1), divide)?.float())
}

fn no_buckets() -> QueryError {
    QueryError::new(code::DATA, "width_bucket requires two different bounds and at least one bucket")
}

fn whole(number: Option<i64>) -> Result<Cell<'static>> {
    number.map(Cell::Integer).ok_or_else(|| out_of_range(&DataType::Int64))
}

const fn double(number: f64) -> Result<Cell<'static>> {
    Ok(Cell::Double(number))
}

fn defined(is_defined: bool, result: f64) -> Result<Cell<'static>> {
    let message = "a root, power or logarithm is not defined for this number";
    is_defined.then_some(Cell::Double(result)).ok_or_else(|| QueryError::new(code::DATA, message))
}

fn logarithm(a: &[Cell<'_>], result: f64) -> Result<Cell<'static>> {
    defined(!a.iter().any(|number| number.float() <= 0.0), result)
}

fn finite(result: f64, a: &[Cell<'_>]) -> Result<Cell<'static>> {
    if result.is_infinite() && a.iter().all(|number| number.float().is_finite()) {
        return Err(out_of_range(&DataType::Float64));
    }
    double(result)
}

fn power<'a>(a: &'a [Cell<'a>], _: &Context) -> Result<Cell<'a>> {
    let (base, exponent) = (a[0].float(), a[1].float());
    let is_undefined = base == 0.0 && exponent < 0.0 || base < 0.0 && exponent.fract().abs() > 0.0;
    finite(defined(!is_undefined, base.powf(exponent))?.float(), a)
}

fn gcd(a: i64, b: i64) -> Option<i64> {
    if b == 0 { a.checked_abs() } else { gcd(b, a.wrapping_rem(b)) }
}
