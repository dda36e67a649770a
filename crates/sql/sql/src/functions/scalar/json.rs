//! Functions of JSON text. Numbers keep all their digits.

use ottla_schema::{Comments, Json};
use serde_json::value::RawValue;

use super::super::{Call, Fault, Function};
use crate::formats::json_text;
use crate::types::{Decimal, SqlType, Value, cast};

/// Parses the JSON at the start of a text; the rest is ignored. `None` if there is none.
fn json(value: &Value) -> Option<Json> {
    let text = value.as_text()?;
    let read = |text: &str| Json::parse(text, Comments::Refused).ok();
    let first = || serde_json::Deserializer::from_str(text).into_iter::<&RawValue>().next()?.ok();
    read(text).or_else(|| read(first()?.get()))
}

/// A string without quotes, all other values as JSON.
fn plain(json: &Json) -> Value {
    json.as_str().map_or_else(|| Value::text(json.to_string()), Value::text)
}

/// The steps of a path such as `$.a.b[0]["c.d"]`. A number is a position in an array, and a name in an object.
fn steps(path: &str) -> Result<Vec<String>, Fault> {
    let wrong = || Fault::new(format!("'{path}' is not a path such as $.name, $[0] or $[\"a name\"]"));
    let mut rest = path.strip_prefix('$').ok_or_else(wrong)?;
    let mut steps = Vec::new();
    while !rest.is_empty() {
        let (step, after) = if let Some(quoted) = rest.strip_prefix("[\"") {
            let (name, after) = quoted_name(quoted).ok_or_else(wrong)?;
            (name, after.strip_prefix(']').ok_or_else(wrong)?)
        } else if let Some(subscript) = rest.strip_prefix('[') {
            let (step, after) = subscript.split_once(']').ok_or_else(wrong)?;
            (step.trim_matches('\'').to_owned(), after)
        } else {
            let name = rest.strip_prefix('.').ok_or_else(wrong)?;
            let (name, after) = name.split_at(name.find(['.', '[']).unwrap_or(name.len()));
            (name.to_owned(), after)
        };
        if step.is_empty() && !rest.starts_with("[\"") {
            return Err(wrong());
        }
        steps.push(step);
        rest = after;
    }
    Ok(steps)
}

/// The name up to the closing quote, with `\"` and `\\` unescaped, and the rest of the text.
fn quoted_name(text: &str) -> Option<(String, &str)> {
    let mut name = String::new();
    let mut characters = text.char_indices();
    while let Some((at, character)) = characters.next() {
        match character {
            '"' => return Some((name, &text[at + 1..])),
            '\\' => {
                name.push(characters.next().map(|(_, escaped)| escaped).filter(|c| matches!(c, '"' | '\\'))?)
            }
            other => name.push(other),
        }
    }
    None
}

fn at<'a>(json: &'a Json, steps: &[String]) -> Option<&'a Json> {
    steps.iter().try_fold(json, |json, step| match json {
        Json::Array(items) => items.get(step.parse::<usize>().ok()?),
        _ => json.get(step),
    })
}

/// Whether JSON equals a value. As in ksqlDB, an integer in JSON never equals a `DOUBLE`.
fn is_same(json: &Json, value: &Value) -> bool {
    match (json, value) {
        (Json::Null, Value::Null) => true,
        (Json::Bool(json), Value::Boolean(value)) => json == value,
        (Json::String(json), Value::Text(value)) => **json == **value,
        (Json::Number(digits), Value::Integer(_) | Value::Bigint(_)) => {
            digits.parse().ok() == value.as_whole()
        }
        (Json::Number(digits), Value::Double(value)) => {
            digits.contains(['.', 'e', 'E']) && digits.parse() == Ok(*value)
        }
        (Json::Number(digits), Value::Decimal(value)) => {
            Decimal::parse(digits).is_some_and(|number| number.compare(value).is_eq())
        }
        _ => false,
    }
}

/// Replaces date and time types by `VARCHAR`, so that such values are written as text.
fn with_times_as_text(sql_type: &SqlType) -> SqlType {
    match sql_type {
        SqlType::Date | SqlType::Time | SqlType::Timestamp => SqlType::Varchar,
        SqlType::Array(item) => SqlType::Array(Box::new(with_times_as_text(item))),
        SqlType::Map(key, value) => SqlType::Map(key.clone(), Box::new(with_times_as_text(value))),
        SqlType::Struct(fields) => {
            let field = |(name, field): &(String, SqlType)| (name.clone(), with_times_as_text(field));
            SqlType::Struct(fields.iter().map(field).collect())
        }
        other => other.clone(),
    }
}

pub(super) const ALL: &[Function] = &[
    Function {
        name: "EXTRACTJSONFIELD",
        help: "Returns the value at the given JSON path in a JSON string.",
        signatures: &["(VARCHAR, VARCHAR) VARCHAR"],
        examples: &[
            (r#"EXTRACTJSONFIELD('{"a":{"b":[1,2]}}', '$.a.b[1]')"#, "\"2\""),
            (r#"EXTRACTJSONFIELD('{"a":1}}', '$.a')"#, "\"1\""),
            (r#"EXTRACTJSONFIELD('{"a":1}', '$.c')"#, "null"),
            (r#"EXTRACTJSONFIELD('{"a":null}', '$.a')"#, "\"null\""),
            (r#"EXTRACTJSONFIELD('{"a.b":[{"c":10.10}]}', '$["a.b"][0].c')"#, "\"10.10\""),
        ],
        call: Call::Strict(|values| {
            let steps = steps(values[1].as_text().unwrap_or_default())?;
            let json = json(&values[0]);
            Ok(json.as_ref().and_then(|json| at(json, &steps)).map_or(Value::Null, plain))
        }),
    },
    Function {
        name: "IS_JSON_STRING",
        help: "Returns true if a string is valid JSON.",
        signatures: &["(VARCHAR) BOOLEAN"],
        examples: &[("IS_JSON_STRING('[1]')", "true"), ("IS_JSON_STRING('[1')", "false")],
        call: Call::Lenient(|values| Ok(Value::Boolean(json(&values[0]).is_some()))),
    },
    Function {
        name: "JSON_ARRAY_LENGTH",
        help: "Returns the number of elements in a JSON array, or null if the JSON value is not an array.",
        signatures: &["(VARCHAR) INT"],
        examples: &[("JSON_ARRAY_LENGTH('[1, 2]')", "2"), ("JSON_ARRAY_LENGTH('{}')", "null")],
        call: Call::Strict(|values| {
            let length = json(&values[0]).and_then(|json| Some(json.as_array()?.len()));
            Ok(length.map_or(Value::Null, |length| Value::Integer(length as i32)))
        }),
    },
    Function {
        name: "JSON_KEYS",
        help: "Returns the keys of a JSON object.",
        signatures: &["(VARCHAR) ARRAY<VARCHAR>"],
        examples: &[(r#"JSON_KEYS('{"a":1,"b":2}')"#, r#"["a","b"]"#)],
        call: Call::Strict(|values| {
            let json = json(&values[0]);
            let names = json
                .as_ref()
                .and_then(Json::as_object)
                .map(|object| object.keys().map(Value::text).collect());
            Ok(names.map_or(Value::Null, Value::Array))
        }),
    },
    Function {
        name: "JSON_RECORDS",
        help: "Converts a JSON object to a map. String values are returned without quotes, and all other values as JSON.",
        signatures: &["(VARCHAR) MAP<VARCHAR, VARCHAR>"],
        examples: &[(r#"JSON_RECORDS('{"a":[1],"b":"x"}')"#, r#"{"a":"[1]","b":"x"}"#)],
        call: Call::Strict(|values| {
            let json = json(&values[0]);
            let entry = |(name, value): (&String, &Json)| (Value::text(name), plain(value));
            let entries =
                json.as_ref().and_then(Json::as_object).map(|object| object.iter().map(entry).collect());
            Ok(entries.map_or(Value::Null, Value::Map))
        }),
    },
    Function {
        name: "JSON_ITEMS",
        help: "Returns the elements of a JSON array, each as a JSON string.",
        signatures: &["(VARCHAR) ARRAY<VARCHAR>"],
        examples: &[(r#"JSON_ITEMS('[1,{"a":2}]')"#, r#"["1","{\"a\":2}"]"#)],
        call: Call::Strict(|values| {
            let json = json(&values[0]);
            let item = |item: &Json| Value::text(item.to_string());
            let items = json.as_ref().and_then(Json::as_array).map(|items| items.iter().map(item).collect());
            Ok(items.map_or(Value::Null, Value::Array))
        }),
    },
    Function {
        name: "JSON_ARRAY_CONTAINS",
        help: "Returns true if a JSON array contains the given value.",
        signatures: &["(VARCHAR, T) BOOLEAN"],
        examples: &[
            ("JSON_ARRAY_CONTAINS('[1, 2]', 2)", "true"),
            ("JSON_ARRAY_CONTAINS('[1, 2]', '2')", "false"),
            ("JSON_ARRAY_CONTAINS('[9007199254740993]', 9007199254740992)", "false"),
        ],
        call: Call::Lenient(|values| {
            if values[0].is_null() {
                return Ok(Value::Null);
            }
            let json = json(&values[0]);
            let items = json.as_ref().and_then(Json::as_array).unwrap_or_default();
            Ok(Value::Boolean(items.iter().any(|item| is_same(item, &values[1]))))
        }),
    },
    Function {
        name: "JSON_CONCAT",
        help: "Merges JSON objects into one object, keeping the last value of each key. If the arguments are not all objects, \
               it concatenates them into one array.",
        signatures: &["(VARCHAR, VARCHAR...) VARCHAR"],
        examples: &[
            (r#"JSON_CONCAT('{"a":1}', '{"a":2,"b":3}')"#, r#""{\"a\":2,\"b\":3}""#),
            ("JSON_CONCAT('[1]', '2')", "\"[1,2]\""),
        ],
        call: Call::Strict(|values| {
            let Some(documents) = values.iter().map(json).collect::<Option<Vec<Json>>>() else {
                return Ok(Value::Null);
            };
            let joined = if documents.iter().all(|document| document.as_object().is_some()) {
                // A member keeps its first position and gets its last value.
                let members = documents.into_iter().flat_map(|document| match document {
                    Json::Object(members) => members,
                    _ => Default::default(),
                });
                Json::Object(members.collect())
            } else {
                let items = documents.into_iter().flat_map(|document| match document {
                    Json::Array(items) => items,
                    other => vec![other],
                });
                Json::Array(items.collect())
            };
            Ok(Value::text(joined.to_string()))
        }),
    },
    Function {
        name: "TO_JSON_STRING",
        help: "Converts a value to a JSON string.",
        signatures: &["(T) VARCHAR"],
        examples: &[
            ("TO_JSON_STRING(ARRAY[1, 2])", "\"[1,2]\""),
            ("TO_JSON_STRING(FROM_DAYS(31))", r#""\"1970-02-01\"""#),
        ],
        call: Call::Typed(|values, types| {
            let to = with_times_as_text(&types[0]);
            let value = cast(&values[0], &types[0], &to).map_err(|error| Fault::new(error.to_string()))?;
            Ok(Value::text(json_text(&value, &to)))
        }),
    },
];

#[cfg(test)]
mod tests {
    use super::*;

    fn extracted(document: &str, path: &str) -> Option<String> {
        let function = ALL.iter().find(|function| function.name == "EXTRACTJSONFIELD").unwrap();
        let Call::Strict(call) = function.call else { panic!("it takes no nulls") };
        let value = call(&[Value::text(document), Value::text(path)]).unwrap();
        value.as_text().map(str::to_owned)
    }

    #[test]
    fn paths_have_names_and_positions() {
        for (document, path, expected) in [
            (r#"{"a.b":1}"#, r#"$["a.b"]"#, "1"),
            (r#"{"a[0]":5}"#, r#"$["a[0]"]"#, "5"),
            (r#"{"a\"b":5}"#, r#"$["a\"b"]"#, "5"),
            (r#"[{"s":"x"}]"#, "$.0.s", "x"),
            ("[10,20]", r#"$["1"]"#, "20"),
            (r#"{"0":"x"}"#, "$[0]", "x"),
            (r#"{"a":{"b":[1,[2]]}}"#, "$.a.b[1][0]", "2"),
            (r#"{"a" : [ 1, "x" ]}"#, "$", r#"{"a":[1,"x"]}"#),
            (r#"{"":1}"#, r#"$[""]"#, "1"),
        ] {
            assert_eq!(extracted(document, path).as_deref(), Some(expected), "{document} {path}");
        }
        assert_eq!(extracted("[1]", "$.a"), None);
        assert_eq!(extracted("[1]", "$[1]"), None);
        for wrong in ["", "a", "$a", "$.", "$[0", r#"$["a]"#, "$..a", "$[]"] {
            assert!(steps(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn numbers_keep_their_digits() {
        for digits in ["10.10", "12345678901234567890123", "1e400", "-0.0", "1E5"] {
            let document = format!(r#"{{"id":7,"n":{digits}}}"#);
            assert_eq!(extracted(&document, "$.n").as_deref(), Some(digits));
            assert_eq!(extracted(&document, "$.id").as_deref(), Some("7"));
            assert_eq!(extracted(&document, "$").as_deref(), Some(document.as_str()));
        }
    }
}
