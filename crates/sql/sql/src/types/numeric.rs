//! Decimals with any number of places.

use super::{Decimal, SqlType, Value};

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
