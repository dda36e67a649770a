//! The order of guessed texts that may be times or numbers.

use ottla_columns::IsoTime;

use super::{Decimal, Value};

/// A rank is this mark, a letter for its kind, and 16 hexadecimal digits.
const MARK: char = '\0';
const RANK_LENGTH: usize = 18;

const SIGN: u64 = 1 << 63;

/// What a text stands for: the microseconds of a time as a `BIGINT`, or a number as a `DECIMAL`.
pub(crate) fn meaning(value: &Value) -> Option<Value> {
    let text = value.as_text().filter(|text| matches!(text.as_bytes(), [b'0'..=b'9' | b'-', ..]))?;
    match IsoTime::guess(text) {
        Some(time) => Some(Value::Bigint(time.micros())),
        None => Decimal::parse(text).map(Value::Decimal),
    }
}

/// Puts a rank before each time and number, also in an array, so that the order of the texts is that of their values. Numbers come
/// first, then times, then other texts.
pub(crate) fn ranked(value: &Value) -> Value {
    if let Value::Array(items) = value {
        return Value::Array(items.iter().map(ranked).collect());
    }
    let Some(text) = value.as_text() else { return value.clone() };
    let (kind, rank) = match (meaning(value), text.parse::<f64>().map(f64::to_bits)) {
        (Some(Value::Bigint(micros)), _) => ('t', micros.cast_unsigned() ^ SIGN),
        (Some(_), Ok(bits)) => ('n', if bits & SIGN == 0 { bits | SIGN } else { !bits }),
        _ if text.starts_with(MARK) => ('x', 0),
        _ => return value.clone(),
    };
    Value::text(format!("{MARK}{kind}{rank:016x}{text}"))
}

/// Undoes [`ranked`].
pub(crate) fn unranked(value: Value) -> Value {
    match value {
        Value::Array(items) => Value::Array(items.into_iter().map(unranked).collect()),
        Value::Text(text) if text.starts_with(MARK) => Value::text(&text[RANK_LENGTH..]),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranks_order_by_value_and_keep_the_text() {
        let texts = [
            "-100",
            "-9",
            "0",
            "9",
            "20.50",
            "1e2",
            "1969-12-31",
            "2026-03-04T00:30+01:00",
            "2026-03-03 23:45",
            "\0",
            "n/a",
        ];
        let ranks = texts.map(|text| ranked(&Value::text(text)));
        assert!(ranks.is_sorted_by_key(Value::as_text));
        assert_eq!(ranks.map(unranked), texts.map(Value::text));
    }
}
