//! Decimals with any number of places.

use super::{Decimal, PRECISION_MAX, SqlType, Value};

/// A decimal without zeros at the end of its places, so that equal numbers are equal keys. Other values stay.
pub(crate) fn trimmed(value: Value) -> Value {
    let Value::Decimal(Decimal { mut digits, mut scale }) = value else { return value };
    while scale > 0 && digits % 10 == 0 {
        (digits, scale) = (digits / 10, scale - 1);
    }
    Value::Decimal(Decimal { digits, scale })
}

/// The number as an `INTEGER` or `BIGINT`; `None` if it has a fraction or is too large.
pub(crate) fn exact_whole(number: Decimal, to: &SqlType) -> Option<Value> {
    let Value::Decimal(Decimal { digits, scale: 0 }) = trimmed(Value::Decimal(number)) else { return None };
    match to {
        SqlType::Integer => digits.try_into().ok().map(Value::Integer),
        _ => digits.try_into().ok().map(Value::Bigint),
    }
}

/// Reads a number, and rounds one with too many places. `None` if it is too large.
pub(crate) fn parse_numeric(text: &str) -> Option<Decimal> {
    Decimal::parse(text).or_else(|| {
        let double = text.parse::<f64>().ok().filter(|double| double.abs() < 1e15)?;
        Decimal::parse(&format!("{double:e}")).or_else(|| Decimal::parse(&format!("{double:.38}")))
    })
}

/// The result of an operation, whose operands lose their last places if it has too many digits. Else one value such as
/// `5.551115123125783e-17` would leave a sum no room to grow.
pub(crate) fn rounded_to_fit(
    mut left: Decimal,
    mut right: Decimal,
    operation: impl Fn(Decimal, Decimal) -> Option<Decimal>,
) -> Option<Decimal> {
    loop {
        if let Some(result) = operation(left, right).filter(|result| result.scale <= PRECISION_MAX) {
            return Some(result);
        }
        let longer = if left.scale > right.scale { &mut left } else { &mut right };
        *longer = longer.rescaled(PRECISION_MAX, longer.scale.checked_sub(1)?)?;
    }
}
