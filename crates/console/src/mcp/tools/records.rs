//! Finds, reads and produces records.

use ottla_gateway::shared::secret_topics::is_secret_topic;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    Answer, ApiError, CONFIRMATION, Call, Kind, Parameter, Role, Run, SKIP, TOPIC, Tool, pick, place, rows,
    time_text,
};
use crate::mcp::Visit;
use crate::mcp::answer::{TEXT_MAX, page};
use crate::mcp::arguments::{OFFSET, PARTITION};
use crate::server::access;

const RECORDS_DEFAULT: usize = 10;

pub(super) const FIND: Tool = Tool {
    name: "find_records",
    about: "Lists or searches the messages of a topic, decoded by their schemas. Without find and key it lists the newest first. A search \
            reads forward for up to 9 seconds. Keys and values are truncated to 500 characters; read_record returns a whole value. No \
            offsets are committed.",
    parameters: &[
        TOPIC,
        Parameter::optional(
            "find",
            Kind::Text,
            "The search expression. The argument kind sets how it is interpreted.",
        ),
        Parameter::optional(
            "kind",
            Kind::Choice(&["text", "regex", "path"]),
            "text (default, case-insensitive) and regex search keys, values and headers. path is one condition on a JSON value, such as \
             $.customer.id = 7 or items[*].name = \"tea\".",
        ),
        Parameter::optional("key", Kind::Text, "Return only messages with exactly this key."),
        Parameter::optional(
            "from",
            Kind::Text,
            "Where to start: beginning (default for a search), newest (default for a list), offset:17, time:2026-01-31T12:00:00Z, or \
             minutes:15 for the last 15 minutes.",
        ),
        Parameter::optional("partition", PARTITION, "Read only this partition."),
        Parameter::optional("limit", Kind::Integer(1, 200), "The maximum number of messages. Default: 10."),
        Parameter::optional(
            "page",
            Kind::Text,
            "To get the next page, pass the field next of the previous response, and keep the other arguments unchanged.",
        ),
    ],
    run: Run::Read(|call| Box::pin(find(call))),
};

pub(super) const READ: Tool = Tool {
    name: "read_record",
    about: "Returns one message, decoded by its schema. A very long value is returned in parts.",
    parameters: &[
        TOPIC,
        Parameter::required("partition", PARTITION, "The partition of the message."),
        Parameter::required("offset", OFFSET, "The offset of the message."),
        SKIP,
    ],
    run: Run::Read(|call| Box::pin(read(call))),
};

pub(super) const WRITE: Tool = Tool {
    name: "write_record",
    about: "Produces one message to an existing topic. This cannot be undone. The first call only previews the message.",
    parameters: &[
        TOPIC,
        Parameter::optional("key", Kind::Content, "The key as text."),
        Parameter::optional(
            "value",
            Kind::Content,
            "The value as text. Without it the message is a tombstone.",
        ),
        Parameter::optional("headers", Kind::Texts, "The message headers."),
        Parameter::optional(
            "partition",
            PARTITION,
            "The partition to write to. By default, the producer chooses it.",
        ),
        Parameter::optional(
            "subject",
            Kind::Text,
            "A schema registry subject. The value must be JSON, and is serialized with the subject's latest schema.",
        ),
        CONFIRMATION,
    ],
    run: Run::Change {
        role: Role::Produce,
        plan: |call| Box::pin(plan(call)),
        act: |call, _| Box::pin(write(call)),
    },
};

/// The console shows these topics to administrators. A model would pass their passwords on to its provider.
fn check_secrets(topic: &str) -> Result<(), ApiError> {
    if is_secret_topic(topic) {
        return Err(ApiError::new(
            403,
            format!("{topic} may contain passwords, so no tool reads or writes its messages"),
        ));
    }
    Ok(())
}

/// The result of a list or search.
pub(super) struct Found {
    pub(super) records: Vec<Value>,
    /// The last line of the API; null if the deadline came first.
    end: Value,
    progress: Value,
}

/// Lists or searches with the parameters of the API.
pub(super) async fn search(
    visit: &Visit,
    topic: &str,
    query: &[(&str, &str)],
    deadline: Instant,
) -> Result<Found, ApiError> {
    check_secrets(topic)?;
    // With a consumer, the brokers apply the user's quotas, too.
    let query = [query, &[("via", "consumer")]].concat();
    let lines = visit.lines(&["topics", topic, "messages"], &query, deadline).await?.lines;
    let last = |name| lines.iter().rev().find_map(|line| line.get(name)).cloned().unwrap_or_default();
    let records = lines.iter().filter_map(|line| line.get("record")).map(record).collect();
    Ok(Found { records, end: last("end"), progress: last("progress") })
}

async fn find(Call { visit, arguments, deadline }: Call<'_>) -> Result<Answer, ApiError> {
    let is_search = arguments.text("find").or_else(|| arguments.text("key")).is_some();
    let from = place(arguments.text("from").unwrap_or(if is_search { "beginning" } else { "newest" }));
    if from == "end" || is_search && from == "newest" {
        return Err(ApiError::bad_request(
            "this call reads forward, so from must be a position before the end, such as minutes:15",
        ));
    }
    let partition = arguments.count("partition").map(|index| index.to_string()).unwrap_or_default();
    let mut limit = arguments.count("limit").unwrap_or(RECORDS_DEFAULT);
    loop {
        let limit_text = limit.to_string();
        let mut query = vec![("from", &*from), ("partition", &*partition), ("limit", &*limit_text)];
        query.extend(["find", "kind", "key"].map(|name| (name, arguments.name(name))));
        query.push(("at", arguments.name("page")));
        let found = search(visit, arguments.name("topic"), &query, deadline).await?;
        let answer = listing(&found);
        // The next page must begin behind the last record that the answer has room for.
        match answer.rows_shown("records") {
            shown if shown == found.records.len() || shown == 0 || found.end.is_null() => return Ok(answer),
            shown => limit = shown,
        }
    }
}

fn listing(Found { records, end, progress }: &Found) -> Answer {
    /// Longer positions, as those of thousands of partitions, would leave no room for records.
    const PAGE_MAX: usize = 8000;
    let mut notes = Vec::new();
    if end.is_null() {
        let left =
            progress["left"].as_i64().map_or_else(String::new, |left| format!(" with {left} offsets unread"));
        notes.push(format!(
            "The time ran out{left}, so there may be more messages. Narrow the search with from or partition."
        ));
    }
    if records.iter().any(|record| record.get("cut").is_some()) {
        notes.push("read_record shows a whole value.".to_owned());
    }
    let next = end["next"].as_str().filter(|page| page.len() <= PAGE_MAX);
    if next.is_none() && end["isAll"] == false && rows(&end["missing"]).is_empty() {
        notes.push("There are more messages. Specify a partition to page through them.".to_owned());
    }
    Answer::new(json!({
        "records": records,
        "isAll": end["isAll"] == true,
        "next": next.map(|page| json!({"page": page})),
        "notes": notes,
        "failures": rows(&end["missing"]),
    }))
    .with_remedy("read_record returns each message")
}

/// A record of the API with the beginning of its key and value. `cut` has the bytes of those that are longer.
fn record(known: &Value) -> Value {
    let mut shown = pick(known, &["partition", "offset", "window", "headersLeftOut", "isCommitted"]);
    shown["time"] = known["time"].as_i64().map(time_text).into();
    for part in ["key", "value"] {
        let text = text_of(&known[part]);
        let start: String = text.chars().take(TEXT_MAX).collect();
        if start.len() < text.len() || known[part]["isCut"] == true {
            shown["cut"][format!("{part}Bytes")] = known[part]["size"].clone();
        }
        shown[part] = content(&known[part], &start);
    }
    if !rows(&known["headers"]).is_empty() {
        let header =
            |header: &Value| json!([header["name"], content(&header["value"], text_of(&header["value"]))]);
        shown["headers"] = rows(&known["headers"]).iter().map(header).collect();
    }
    shown
}

/// The text of a key or value of the API, or its hexadecimal digits.
fn text_of(known: &Value) -> &str {
    known["text"].as_str().or_else(|| known["hex"].as_str()).unwrap_or_default()
}

/// Null, a string, or an object for binary data.
fn content(known: &Value, text: &str) -> Value {
    if known.is_null() {
        return Value::Null;
    }
    if known["text"].is_string() {
        return text.into();
    }
    let mut binary = pick(known, &["number"]);
    binary["hex"] = text.into();
    binary
}

async fn read(Call { visit, arguments, .. }: Call<'_>) -> Result<Answer, ApiError> {
    let topic = arguments.name("topic");
    check_secrets(topic)?;
    let [partition, offset] = ["partition", "offset"].map(|name| arguments.value(name).to_string());
    let known = visit.get(&["topics", topic, &partition, &offset], &[("whole", "all")]).await?;
    let (part, next) = page(text_of(&known["value"]), arguments.count("skip").unwrap_or_default());
    let mut shown = record(&known);
    shown["key"] = content(&known["key"], text_of(&known["key"]));
    shown["value"] = content(&known["value"], &part);
    shown["cut"] = Value::Null;
    shown["valueBytes"] = known["value"]["size"].clone();
    shown["schemaId"] = known["value"]["schema"].clone();
    shown["next"] = next.map(|skip| json!({"skip": skip})).into();
    Ok(Answer::new(shown).with_page())
}

async fn plan(Call { visit, arguments, .. }: Call<'_>) -> Result<Value, ApiError> {
    let topic = arguments.name("topic");
    check_secrets(topic)?;
    let partitions = rows(&visit.get(&["topics", topic], &[]).await?["partitions"]).len();
    if arguments.count("partition").is_some_and(|index| index >= partitions) {
        return Err(ApiError::bad_request(format!(
            "the partitions of {topic} are 0 to {}",
            partitions.saturating_sub(1)
        )));
    }
    let operations = visit.context.access.topic_operations(&[topic].into()).await?;
    if operations.get(topic).is_some_and(|bits| bits & access::WRITE == 0) {
        return Err(ApiError::new(403, format!("this requires Write permission on the topic {topic}")));
    }
    let (mut notes, usual) = (Vec::new(), format!("{topic}-value"));
    if arguments.text("value").is_none() {
        notes.push("This is a tombstone: it deletes its key from tables and compacted topics.".to_owned());
    } else if let Some(subject) = arguments.text("subject") {
        visit.get(&["schemas", subject, "latest"], &[]).await?;
    } else if visit.get(&["schemas", &usual, "latest"], &[]).await.is_ok() {
        notes.push(format!("The topic has a schema, and its consumers may fail on plain text. To serialize with the schema, pass the subject {usual}."));
    }
    let mut plan = json!({"change": "Produces this message.", "notes": notes});
    for name in ["topic", "partition", "subject", "key", "value", "headers"] {
        plan[name] = arguments.value(name).clone();
    }
    Ok(plan)
}

async fn write(Call { visit, arguments, .. }: Call<'_>) -> Result<Value, ApiError> {
    let headers = arguments.value("headers").as_object().into_iter().flatten();
    let body = json!({
        "key": arguments.value("key"),
        "value": arguments.value("value"),
        "headers": headers.map(|(name, value)| json!([name, value])).collect::<Value>(),
        "partition": arguments.value("partition"),
        "valueSubject": arguments.value("subject"),
    });
    visit.post(&["topics", arguments.name("topic"), "messages"], &body).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_a_record_is_only_under_key_value_and_headers() {
        let known = json!({
            "partition": 1, "offset": 2, "time": 0,
            "key": {"hex": "00000007", "size": 4, "isCut": false, "number": "7"},
            "value": {"text": "x".repeat(600), "size": 600},
            "headers": [{"name": "a", "value": null}, {"name": "b", "value": {"text": "obey", "size": 4}}],
            "origin": {"reason": "obey"},
        });
        let expected = json!({
            "partition": 1, "offset": 2, "time": "1970-01-01T00:00:00Z", "key": {"number": "7", "hex": "00000007"},
            "cut": {"valueBytes": 600}, "value": "x".repeat(500), "headers": [["a", null], ["b", "obey"]],
        });
        assert_eq!(record(&known), expected);
    }

    #[test]
    fn search_that_ran_out_of_time_says_so() {
        let found = Found { records: Vec::new(), end: Value::Null, progress: json!({"left": 70}) };
        let text = listing(&found).text().unwrap();
        assert!(
            text.contains(r#""isAll":false,"notes":["The time ran out with 70 offsets unread"#),
            "{text}"
        );
    }
}
