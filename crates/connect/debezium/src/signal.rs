//! What users ask of a running connector: a row of the signal table, or a record of the signal topic.

use serde_json::Value;

/// A signal as it arrives.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RawSignal {
    /// Chosen by the user; it appears in logs.
    pub id: String,
    /// The name of the action.
    pub kind: String,
    /// JSON, or nothing.
    pub data: String,
}

/// A signal that was understood.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Signal {
    /// Read tables again.
    Execute(SnapshotOrder),
    /// Stop reading these tables, or all if none is named.
    Stop(Vec<String>),
    Pause,
    Resume,
    /// A sink needs a new copy of the table that has this topic, for this cause.
    Copy(String, String),
    /// Write this to the log.
    Log(String),
}

/// Which tables are to be read again, and how.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SnapshotOrder {
    /// Whether changes wait meanwhile.
    pub(crate) is_blocking: bool,
    /// Regular expressions or names.
    pub(crate) tables: Vec<String>,
    /// Regular expressions or names, each with the rows that are wanted: a condition, or a whole query.
    pub(crate) conditions: Vec<(String, String)>,
}

/// The type of the signal that sinks send.
const COPY: &str = "ottla-copy-anew";

/// The value of the record by which a sink asks for a new copy of the table that has this topic.
pub fn copy_signal(sink: &str, topic: &str, cause: &str) -> String {
    serde_json::json!({"id": sink, "type": COPY, "data": {"topic": topic, "cause": cause}}).to_string()
}

impl RawSignal {
    /// Reads the value of a record, whose `data` may be an object or text.
    pub(crate) fn of_record(value: &[u8]) -> Result<Self, String> {
        let value: Value =
            serde_json::from_slice(value).map_err(|error| format!("it is not JSON: {error}"))?;
        let text = |name: &str| match &value[name] {
            Value::String(text) => text.clone(),
            Value::Null => String::new(),
            other => other.to_string(),
        };
        Ok(Self { id: text("id"), kind: text("type"), data: text("data") })
    }

    /// Understands the signal.
    ///
    /// # Errors
    ///
    /// What is wrong with it.
    pub(crate) fn read(&self) -> Result<Signal, String> {
        let data = match self.data.trim() {
            "" => Value::Null,
            text => serde_json::from_str(text).map_err(|error| format!("its data is not JSON: {error}"))?,
        };
        if !matches!(data, Value::Null | Value::Object(_)) {
            return Err("its data is not a JSON object".to_owned());
        }
        match self.kind.trim() {
            "execute-snapshot" => order(&data).map(Signal::Execute),
            "stop-snapshot" => {
                if is_blocking(&data)? {
                    return Err("a blocking snapshot cannot be stopped".to_owned());
                }
                names(&data).map(Signal::Stop)
            }
            "pause-snapshot" => Ok(Signal::Pause),
            "resume-snapshot" => Ok(Signal::Resume),
            COPY => match (data["topic"].as_str(), data["cause"].as_str()) {
                (Some(topic), Some(cause)) => {
                    Ok(Signal::Copy(topic.to_owned(), cause.chars().take(300).collect()))
                }
                _ => Err("its data requires the string fields 'topic' and 'cause'".to_owned()),
            },
            "log" => {
                let message = data["message"].as_str().ok_or("its data has no string field 'message'")?;
                Ok(Signal::Log(message.replace("{}", &self.id)))
            }
            other => Err(format!(
                "its type '{other}' must be one of execute-snapshot, stop-snapshot, pause-snapshot, resume-snapshot, log"
            )),
        }
    }
}

fn order(data: &Value) -> Result<SnapshotOrder, String> {
    let tables = names(data)?;
    if tables.is_empty() {
        return Err("its data names no tables in 'data-collections'".to_owned());
    }
    let mut conditions = Vec::new();
    for condition in data["additional-conditions"].as_array().into_iter().flatten() {
        match (condition["data-collection"].as_str(), condition["filter"].as_str()) {
            (Some(table), Some(filter)) => {
                let filter = filter.trim().trim_end_matches(';');
                // It becomes part of a statement, and another one must not follow.
                if filter.contains(';') {
                    return Err(
                        "a filter contains a semicolon: it must be one condition or one query".to_owned()
                    );
                }
                conditions.push((table.trim().to_owned(), filter.to_owned()));
            }
            _ => {
                return Err(
                    "an entry of 'additional-conditions' is missing 'data-collection' or 'filter'".to_owned()
                );
            }
        }
    }
    Ok(SnapshotOrder { is_blocking: is_blocking(data)?, tables, conditions })
}

fn is_blocking(data: &Value) -> Result<bool, String> {
    match &data["type"] {
        Value::Null => Ok(false),
        Value::String(kind) if kind.eq_ignore_ascii_case("incremental") => Ok(false),
        Value::String(kind) if kind.eq_ignore_ascii_case("blocking") => Ok(true),
        other => Err(format!("the snapshot's type {other} is neither incremental nor blocking")),
    }
}

fn names(data: &Value) -> Result<Vec<String>, String> {
    let problem = "'data-collections' is not a list of names";
    match &data["data-collections"] {
        Value::Null => Ok(Vec::new()),
        Value::Array(names) => {
            let names = names.iter().map(|name| name.as_str().map(|name| name.trim().to_owned()));
            names.collect::<Option<_>>().ok_or_else(|| problem.to_owned())
        }
        _ => Err(problem.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(kind: &str, data: &str) -> Result<Signal, String> {
        RawSignal { id: "7".to_owned(), kind: kind.to_owned(), data: data.to_owned() }.read()
    }

    #[test]
    fn snapshot_has_tables_and_conditions() {
        let data = r#"{"type": "BLOCKING", "data-collections": ["public.a", " public.b "],
            "additional-conditions": [{"data-collection": "public.a", "filter": "id > 5"}]}"#;
        let expected = SnapshotOrder {
            is_blocking: true,
            tables: vec!["public.a".to_owned(), "public.b".to_owned()],
            conditions: vec![("public.a".to_owned(), "id > 5".to_owned())],
        };
        assert_eq!(read("execute-snapshot", data), Ok(Signal::Execute(expected)));
    }

    #[test]
    fn signals_without_data() {
        assert_eq!(read("stop-snapshot", ""), Ok(Signal::Stop(Vec::new())));
        assert_eq!(read("pause-snapshot", "{}"), Ok(Signal::Pause));
        assert_eq!(read("log", r#"{"message": "signal {}"}"#), Ok(Signal::Log("signal 7".to_owned())));
    }

    #[test]
    fn wrong_signals_say_what_is_wrong() {
        for (kind, data, problem) in [
            ("snapshot", "", "its type 'snapshot' must be one of execute-snapshot"),
            ("execute-snapshot", "{", "its data is not JSON"),
            ("execute-snapshot", "[]", "its data is not a JSON object"),
            ("execute-snapshot", "", "names no tables"),
            ("execute-snapshot", r#"{"data-collections": "a.b"}"#, "not a list of names"),
            (
                "execute-snapshot",
                r#"{"data-collections": ["a.b"], "type": "fast"}"#,
                "neither incremental nor",
            ),
            (
                "execute-snapshot",
                r#"{"data-collections": ["a.b"], "additional-conditions": [{}]}"#,
                "is missing",
            ),
            (
                "execute-snapshot",
                r#"{"data-collections": ["a.b"], "additional-conditions": [{"data-collection": "a.b", "filter": "1=1; DROP TABLE a"}]}"#,
                "semicolon",
            ),
            ("log", "", "no string field 'message'"),
        ] {
            let error = read(kind, data).unwrap_err();
            assert!(error.contains(problem), "{error}");
        }
    }

    #[test]
    fn data_of_a_record_is_an_object_or_text() {
        let data = r#"{"data-collections":["a.b"]}"#;
        let quoted = Value::from(data).to_string();
        for data_of_record in [data, &quoted] {
            let value = format!(r#"{{"id": 1, "type": "stop-snapshot", "data": {data_of_record}}}"#);
            let signal = RawSignal::of_record(value.as_bytes()).unwrap();
            let expected = RawSignal { id: "1".into(), kind: "stop-snapshot".into(), data: data.into() };
            assert_eq!(signal, expected);
        }
        RawSignal::of_record(b"hello").unwrap_err();
    }
}
