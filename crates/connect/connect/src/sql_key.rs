//! Reads the keys of SQL's streams and tables, whose bytes do not show what they are.

use std::time::Duration;

use ottla_connect_data::Value as Data;
use ottla_service::ServiceClient;
use serde_json::{Value, json};

/// How a stream or table writes its keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyLayout {
    number: Option<NumberType>,
    window: Option<WindowType>,
}

/// A number in the format `KAFKA`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NumberType {
    Integer,
    Bigint,
    Double,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WindowType {
    /// The key ends with the start of its window.
    Time,
    /// The key ends with the end of its window, and then the start.
    Session,
}

/// The window of a key, in milliseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Window {
    /// Its start.
    pub start: i64,
    /// Only sessions have their end in the key.
    pub end: Option<i64>,
}

impl KeyLayout {
    /// The layout in the `sourceDescription` of `DESCRIBE`; none if the keys have neither windows nor binary numbers.
    pub fn of(description: &Value) -> Option<Self> {
        let mut fields = description["fields"].as_array()?.iter();
        let key = fields.find(|field| field["type"] == "KEY").filter(|_| description["keyFormat"] == "KAFKA");
        let number = match key.and_then(|key| key["schema"]["type"].as_str()) {
            Some("INTEGER") => Some(NumberType::Integer),
            Some("BIGINT") => Some(NumberType::Bigint),
            Some("DOUBLE") => Some(NumberType::Double),
            _ => None,
        };
        let window = description["windowType"].as_str();
        let window =
            window.map(|name| if name == "SESSION" { WindowType::Session } else { WindowType::Time });
        (number.is_some() || window.is_some()).then_some(Self { number, window })
    }

    /// The bytes of a key before its window, and the window. A key that is too short for one stays whole.
    pub fn split(self, key: &[u8]) -> (&[u8], Option<Window>) {
        let split = || {
            let (rest, start) = key.split_last_chunk()?;
            let start = i64::from_be_bytes(*start);
            if self.window? == WindowType::Time {
                return Some((rest, Some(Window { start, end: None })));
            }
            let (rest, end) = rest.split_last_chunk()?;
            Some((rest, Some(Window { start, end: Some(i64::from_be_bytes(*end)) })))
        };
        split().unwrap_or((key, None))
    }

    /// The number in a key without its window, if keys are numbers and this one has the right length.
    pub(crate) fn value(self, key: &[u8]) -> Option<Data> {
        Some(match self.number? {
            NumberType::Integer => Data::Int64(i32::from_be_bytes(key.try_into().ok()?).into()),
            NumberType::Bigint => i64::from_be_bytes(key.try_into().ok()?).into(),
            NumberType::Double => f64::from_be_bytes(key.try_into().ok()?).into(),
        })
    }

    /// That number as text.
    pub fn number(self, key: &[u8]) -> Option<String> {
        match self.value(key)? {
            Data::Float64(number) => Some(format!("{number:?}")),
            other => other.as_i64().map(|number| number.to_string()),
        }
    }
}

/// The `sourceDescription` of the table or stream of a topic, if possible of the one that a query writes; null if it has none.
///
/// # Errors
///
/// The SQL server refuses a request, or does not answer it within `limit`.
pub async fn describe(server: &ServiceClient, topic: &str, limit: Duration) -> Result<Value, String> {
    let lists = run(server, "SHOW TABLES; SHOW STREAMS;", limit).await?;
    let statements: String = [&lists[0]["tables"], &lists[1]["streams"]]
        .into_iter()
        .filter_map(Value::as_array)
        .flatten()
        .filter(|source| source["topic"] == topic)
        .filter_map(|source| Some(format!("DESCRIBE `{}`;", source["name"].as_str()?.replace('`', "``"))))
        .collect();
    if statements.is_empty() {
        return Ok(Value::Null);
    }
    let answers = run(server, &statements, limit).await?;
    let descriptions = answers.as_array().into_iter().flatten().map(|answer| &answer["sourceDescription"]);
    Ok(descriptions.min_by_key(|description| !is_result(description)).cloned().unwrap_or_default())
}

/// Whether a query writes it, or did until it was terminated. The server hides a query, and its statement, from users who may not see what it reads.
pub(crate) fn is_result(description: &Value) -> bool {
    let has_query = |statement: &str| {
        let words = || {
            statement
                .split(|letter: char| letter.is_whitespace() || letter == '(')
                .filter(|word| !word.is_empty())
        };
        words()
            .zip(words().skip(1))
            .any(|(one, next)| one.eq_ignore_ascii_case("AS") && next.eq_ignore_ascii_case("SELECT"))
    };
    description["writeQueries"][0].is_object()
        || description["statement"]
            .as_str()
            .is_some_and(|statement| statement.is_empty() || has_query(statement))
}

async fn run(server: &ServiceClient, statements: &str, limit: Duration) -> Result<Value, String> {
    let body = json!({"ksql": statements}).to_string();
    let response =
        server.send("POST", "/ksql", &[("Content-Type", "application/json")], body.as_bytes(), limit).await;
    let response = response.map_err(|error| error.to_string())?;
    match serde_json::from_slice(&response.body).unwrap_or_default() {
        answers @ Value::Array(_) => Ok(answers),
        other => Err(other["message"]
            .as_str()
            .map_or_else(|| format!("status {}", response.status), str::to_owned)),
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    fn layout(format: &str, key: &str, window: Option<&str>) -> Option<KeyLayout> {
        let fields = json!([{"schema": {"type": key}, "type": "KEY"}, {"schema": {"type": "BIGINT"}}]);
        KeyLayout::of(&json!({"keyFormat": format, "fields": fields, "windowType": window}))
    }

    #[test]
    fn numbers_by_their_type() {
        let number = |key, bytes: &[u8]| layout("KAFKA", key, None)?.number(bytes);
        assert_eq!(number("INTEGER", b"ABCD").unwrap(), "1094861636");
        assert_eq!(number("BIGINT", &(-7_i64).to_be_bytes()).unwrap(), "-7");
        assert_eq!(number("DOUBLE", &1.5_f64.to_be_bytes()).unwrap(), "1.5");
        assert_eq!(number("BIGINT", b"ABCD"), None);
        assert_eq!([layout("KAFKA", "STRING", None), layout("JSON", "INTEGER", None)], [None, None]);
    }

    #[test]
    fn result_outlasts_its_query() {
        let is = |statement| is_result(&json!({"writeQueries": [], "statement": statement}));
        assert!(is("CREATE TABLE T WITH (KAFKA_TOPIC='T') AS SELECT\n P, COUNT(*) FROM V GROUP BY P;"));
        assert!(is("create stream s as\nselect * from v;"));
        assert!(!is("CREATE TABLE T (P STRING PRIMARY KEY) WITH (KAFKA_TOPIC='T');"));
    }

    #[test]
    fn windows_at_the_end_of_keys() {
        let key = [&b"a"[..], &9_i64.to_be_bytes(), &5_i64.to_be_bytes()].concat();
        let of = |window| layout("KAFKA", "STRING", Some(window)).unwrap();
        assert_eq!(of("SESSION").split(&key), (&key[..1], Some(Window { start: 5, end: Some(9) })));
        assert_eq!(of("TUMBLING").split(&key), (&key[..9], Some(Window { start: 5, end: None })));
        assert_eq!(of("SESSION").split(&key[..9]), (&key[..9], None));
    }
}
