//! The table of tools. Their descriptions are fixed, and have no name from the cluster.

mod cluster;
mod connectors;
mod groups;
mod history;
mod records;
mod schemas;
mod sql;
mod topics;

use futures_util::future::BoxFuture;
use jiff::Timestamp;
use ottla_io::now_ms;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::Visit;
use super::answer::Answer;
use super::arguments::{Arguments, Kind, Parameter, schema};
use crate::core::roles::Role;
use crate::server::error::ApiError;

pub(super) const TOOLS: &[Tool] = &[
    cluster::HEALTH,
    topics::LIST,
    topics::DESCRIBE,
    records::FIND,
    records::READ,
    groups::LIST,
    groups::EXPLAIN,
    schemas::GET,
    connectors::LIST,
    sql::RUN,
    sql::SEARCH,
    history::READ,
    records::WRITE,
    groups::RESET,
    connectors::RESTART,
];

const TOPIC: Parameter = Parameter::required("topic", Kind::Text, "The name of the topic.");
const MATCH: Parameter =
    Parameter::optional("match", Kind::Text, "Return only names that contain this text (case-insensitive).");
const LIMIT: Parameter =
    Parameter::optional("limit", Kind::Integer(1, 1000), "The maximum number of rows. Default: 100.");
const ROWS_DEFAULT: usize = 100;
const SKIP: Parameter = Parameter::optional(
    "skip",
    Kind::Integer(0, i32::MAX as i64),
    "The number of characters of a long value to skip. Use the field next of the previous response.",
);
const CONFIRMATION: Parameter = Parameter::optional(
    "confirmation",
    Kind::Text,
    "Omit this in the first call, which previews the change and returns a confirmation. Pass that confirmation in a second call with the \
     same arguments.",
);

/// A tool.
pub(super) struct Tool {
    pub(super) name: &'static str,
    about: &'static str,
    pub(super) parameters: &'static [Parameter],
    pub(super) run: Run,
}

type Work<'a, T> = BoxFuture<'a, Result<T, ApiError>>;

/// What a tool does.
#[derive(Clone, Copy)]
pub(super) enum Run {
    Read(for<'a> fn(Call<'a>) -> Work<'a, Answer>),
    /// `plan` says what would change, and `act` gets that plan at the second call. Both return objects.
    Change {
        role: Role,
        plan: for<'a> fn(Call<'a>) -> Work<'a, Value>,
        act: for<'a> fn(Call<'a>, Value) -> Work<'a, Value>,
    },
}

/// A call of a tool.
#[derive(Clone, Copy)]
pub(super) struct Call<'a> {
    pub(super) visit: &'a Visit,
    pub(super) arguments: &'a Arguments,
    /// When searches and queries stop.
    pub(super) deadline: Instant,
}

impl Tool {
    /// Its entry in the list of tools.
    pub(super) fn describe(&self) -> Value {
        let only_reads = matches!(self.run, Run::Read(_));
        json!({
            "name": self.name,
            "description": self.about,
            "inputSchema": schema(self.parameters),
            "annotations": {"readOnlyHint": only_reads, "destructiveHint": !only_reads, "openWorldHint": false},
        })
    }
}

/// The rows of an array; none of anything else.
fn rows(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// These fields of an object, unless they are null.
fn pick(object: &Value, names: &[&str]) -> Value {
    let known = names.iter().filter(|name| !object[**name].is_null());
    Value::Object(known.map(|name| ((*name).to_owned(), object[*name].clone())).collect())
}

/// A number with two digits after the point.
fn rounded(number: f64) -> f64 {
    (number * 100.0).round() / 100.0
}

/// Milliseconds since 1970 as ISO 8601.
fn time_text(time_ms: i64) -> String {
    Timestamp::from_millisecond(time_ms).map_or_else(|_| time_ms.to_string(), |time| time.to_string())
}

/// A place in a topic as the API takes it. A model may write a time as ISO 8601, or as `minutes:15` before now, since it has no clock.
fn place(text: &str) -> String {
    let time_ms = match text.split_once(':') {
        Some(("minutes", count)) => {
            count.parse::<u32>().ok().map(|count| now_ms() - i64::from(count) * 60_000)
        }
        Some(("time", time)) => time.parse::<Timestamp>().ok().map(Timestamp::as_millisecond),
        _ => None,
    };
    time_ms.map_or_else(|| text.to_owned(), |time_ms| format!("time:{}", time_ms.max(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_become_milliseconds() {
        assert_eq!(place("time:2026-12-27T10:00:00+01:00"), "time:1798362000000");
        assert_eq!(time_text(1_798_362_000_000), "2026-12-27T09:00:00Z");
        assert_eq!(place("minutes:4000000000"), "time:0");
        assert_eq!([place("time:17"), place("offset:3")], ["time:17", "offset:3"]);
    }
}
