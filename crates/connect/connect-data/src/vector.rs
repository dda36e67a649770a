//! Lists of numbers as stores of vectors take them.

use std::fmt::Write;

use crate::Value;

/// The numbers of a vector, in the 32 bits that the stores keep.
///
/// # Errors
///
/// An element has no place in a vector. The cause counts from 1, as SQL does.
pub fn numbers(values: &[Value]) -> Result<Vec<f32>, String> {
    let number = |(place, value): (usize, &Value)| {
        let wide = match value {
            Value::Float32(number) => Ok(f64::from(*number)),
            Value::Float64(number) => Ok(*number),
            Value::Null => Err("null"),
            // JSON has no numbers for these.
            Value::String(text) if matches!(&**text, "NaN" | "Infinity" | "-Infinity") => Err(&**text),
            other => other.as_i64().map(|number| number as f64).ok_or("no number"),
        };
        let problem = match wide {
            Ok(number) if (number as f32).is_finite() => return Ok(number as f32),
            Ok(number) if number.is_finite() => "too large for 32 bits",
            Ok(number) if number.is_nan() => "NaN",
            Ok(_) => "infinite",
            Err(problem) => problem,
        };
        Err(format!(
            "element {} of the vector is {problem}: send only finite numbers, or null for the whole vector",
            place + 1
        ))
    };
    values.iter().enumerate().map(number).collect()
}

/// A list such as `[0.5,2.0]`, for JSON and for pgvector.
pub fn list_text(numbers: &[f32]) -> String {
    let mut text = String::from("[");
    for (place, number) in numbers.iter().enumerate() {
        _ = write!(text, "{}{number:?}", if place > 0 { "," } else { "" });
    }
    text + "]"
}

/// Whether a value stands for no vector. Protobuf has no other way to say so than the empty list.
pub fn is_absent(value: &Value) -> bool {
    value.is_null() || matches!(value, Value::Array(values) if values.is_empty())
}

/// Refuses a binary key that `StringConverter` has read. It replaces bytes, so that different keys would share a vector.
pub fn check_key(key: &Value) -> Result<(), String> {
    let is_binary = |c: char| c == char::REPLACEMENT_CHARACTER || c == '\0';
    if key.as_str().is_some_and(|text| text.contains(is_binary)) {
        return Err("the record's key is not text: set key.converter to its format, such as \
            org.apache.kafka.connect.converters.IntegerConverter for SQL's INT, or LongConverter for BIGINT"
            .to_owned());
    }
    Ok(())
}

/// A record of the topic `notes`, from JSON without schemas.
#[cfg(any(test, feature = "testing"))]
pub fn test_record(key: &str, value: &str) -> crate::SinkRecord {
    use crate::json::{JsonConverter, JsonOptions};
    use crate::{Record, SinkRecord, TimestampType};

    let mut converter = JsonConverter::new(JsonOptions { schemas_enable: false, ..JsonOptions::default() })
        .expect("valid options");
    let [key, value] = [key, value].map(|text| converter.read(Some(&text.to_owned().into())).expect("JSON"));
    let record = Record { topic: "notes".into(), key, value, ..Record::default() };
    SinkRecord { record, offset: 0, timestamp_type: TimestampType::CreateTime, original: ("notes".into(), 0) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_all_kinds_have_32_bits() {
        let values = [0.1_f64.into(), 2_i64.into(), Value::Float32(-1e-9), 1e-60.into(), 3e38.into()];
        assert_eq!(list_text(&numbers(&values).unwrap()), "[0.1,2.0,-1e-9,0.0,3e38]");
    }

    #[test]
    fn wrong_element_is_named() {
        for (value, problem) in [
            (Value::Null, "null"),
            (f64::NAN.into(), "NaN"),
            ("NaN".into(), "NaN"),
            (Value::Float32(f32::INFINITY), "infinite"),
            (1e39.into(), "too large for 32 bits"),
            ("1".into(), "no number"),
            (Value::Array(vec![1.0.into()]), "no number"),
        ] {
            let cause = numbers(&[1.0.into(), value]).unwrap_err();
            assert!(cause.starts_with(&format!("element 2 of the vector is {problem}:")), "{cause}");
        }
    }

    #[test]
    fn integer_that_was_read_as_text_is_no_key() {
        for number in [7_i32, 200, -1] {
            let text = String::from_utf8_lossy(&number.to_be_bytes()).into_owned();
            assert!(check_key(&text.into()).unwrap_err().contains("IntegerConverter"));
        }
        assert_eq!(check_key(&"ä\t7".into()), Ok(()));
    }
}
