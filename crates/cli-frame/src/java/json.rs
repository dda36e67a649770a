//! JSON as Jackson prints it: on one line, without blanks.

use ottla_java::json::write_string;
use ottla_java::number::double;
use serde_json::{Number, Value};

/// Appends `value` to `text`.
pub fn write_json(text: &mut String, value: &Value) {
    match value {
        Value::Null => text.push_str("null"),
        Value::Bool(true) => text.push_str("true"),
        Value::Bool(false) => text.push_str("false"),
        Value::Number(number) => write_number(text, number),
        Value::String(string) => write_string(text, string),
        Value::Array(elements) => {
            text.push('[');
            write_separated(text, elements, write_json);
            text.push(']');
        }
        Value::Object(fields) => {
            text.push('{');
            write_separated(text, fields, |text, (name, value)| {
                write_string(text, name);
                text.push(':');
                write_json(text, value);
            });
            text.push('}');
        }
    }
}

fn write_separated<T>(text: &mut String, items: impl IntoIterator<Item = T>, write: impl Fn(&mut String, T)) {
    for (place, item) in items.into_iter().enumerate() {
        if place > 0 {
            text.push(',');
        }
        write(text, item);
    }
}

fn write_number(text: &mut String, number: &Number) {
    match number.as_f64() {
        Some(fraction) if number.is_f64() => text.push_str(&double(fraction)),
        _ => text.push_str(&number.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn prints_like_jackson() {
        let value = json!({
            "text": "\"\\/\u{8}\t\n\u{c}\r\u{1}\u{1f}\u{7f}ä€😀\u{2028}",
            "numbers": [0, -1, i64::MAX, u64::MAX, 1.0, 1e7],
            "nothing": [null, true, false, [], {}],
        });
        let mut text = String::new();
        write_json(&mut text, &value);
        let expected = concat!(
            r#"{"text":"\"\\/\b\t\n\f\r\u0001\u001F"#,
            "\u{7f}ä€😀\u{2028}",
            r#"","numbers":[0,-1,9223372036854775807,18446744073709551615,1.0,1.0E7],"#,
            r#""nothing":[null,true,false,[],{}]}"#,
        );
        assert_eq!(text, expected);
    }
}
