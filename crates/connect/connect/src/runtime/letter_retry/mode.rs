//! Whether a sink can take a record that is older than others which it has written.

use std::collections::BTreeSet;

use ottla_connect_data::Value;
use ottla_connect_data::topics::Settings;
use ottla_debezium::envelope::{member, operation};
use ottla_debezium::unavailable::{DEFAULT_TEXT, PLACEHOLDER, Placeholder};

use super::setting;
use crate::letters::TOPIC;

const HEADERS: &str = "errors.deadletterqueue.context.headers.enable";

/// What a late record does in the target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// It is added, and replaces nothing.
    Append,
    /// The same, and each flush ends a file.
    Files,
    /// It replaces the whole row of its key.
    ByKey,
    /// It replaces the columns that it has in the row of its key.
    ByColumns,
}

/// The mode of a built-in sink, or why it cannot retry and what helps.
pub(super) fn mode(name: &str, class: &str, settings: &Settings) -> Result<Mode, String> {
    let is =
        |key, values: &[&str]| values.iter().any(|value| setting(settings, key).eq_ignore_ascii_case(value));
    let letters = setting(settings, TOPIC);
    let rewind = |reason: &str| {
        format!(
            "{reason}. To make the sink rewrite all records of its topics, run ottla connector stop {name}, then reset-offsets, dismiss and resume"
        )
    };
    let by_key = |is_whole_row_of_key: bool| match is_whole_row_of_key && !changes_keys(settings) {
        true => Ok(Mode::ByKey),
        false => Err(rewind(
            "an old record could overwrite newer data, and with these settings the sink cannot detect this from the record's key",
        )),
    };
    let mode = match class.rsplit('.').next().unwrap_or(class).trim_end_matches("SinkConnector") {
        "FileStream" | "Http" | "Webhook" | "CloudPubSub" => Mode::Append,
        "S3" | "Gcs" | "AzureBlobStorage" => Mode::Files,
        "Jdbc" if is("insert.mode", &["", "insert"]) && !is("delete.enabled", &["true"]) => Mode::Append,
        "Jdbc" => {
            let is_whole_key = is("primary.key.fields", &[""]) && is("pk.fields", &[""])
                || setting(settings, "key.converter").ends_with("StringConverter")
                || is("key.converter.form", &["text"]);
            by_key(
                is_whole_key && (is("primary.key.mode", &["record_key"]) || is("pk.mode", &["record_key"])),
            )?;
            Mode::ByColumns
        }
        "Elasticsearch" | "Opensearch" | "OpenSearch" => {
            let merges = is("write.method", &["upsert"]) || is("index.write.method", &["upsert"]);
            match is("key.ignore", &["true"]) && !is("key.ignore.id.strategy", &["record.key"]) {
                true => Mode::Append,
                false => {
                    by_key(!merges && is("topic.key.ignore", &[""]) && is("external.version.header", &[""]))?
                }
            }
        }
        "Redis" => {
            // As in the sink, the type wins over the older command.
            let has_type = settings.contains_key("redis.type");
            let key = if has_type { "redis.type" } else { "redis.command" };
            match is(key, &["", "STREAM", "XADD", "LIST", "LPUSH", "RPUSH"]) {
                true => Mode::Append,
                false => by_key(is(key, &["STRING", "JSON", "JSONSET"]) || !has_type && is(key, &["SET"]))?,
            }
        }
        // Values may name their documents and points.
        "Mongo" | "Qdrant" => by_key(false)?,
        _ => {
            return Err(format!(
                "this sink writes each offset once and in order, so it cannot accept older records. If its table is append-only, create a \
                 second connector with topics={letters} for that table; otherwise create a connector with another name for a new table. \
                 Then run: ottla connector dismiss {name}"
            ));
        }
    };
    match is(HEADERS, &["true"]) {
        true => Ok(mode),
        false => Err(rewind(&format!(
            "dead-letter records identify their original records only with {HEADERS}=true"
        ))),
    }
}

/// Whether a transform may send records of one key to several rows, or those of several keys to one.
fn changes_keys(settings: &Settings) -> bool {
    setting(settings, "transforms").split(',').any(|name| {
        let class = setting(settings, &format!("transforms.{}.type", name.trim()));
        class.ends_with("Key") || class.ends_with("Router") && !class.ends_with("RegexRouter")
    })
}

/// The columns that a record sets in [`Mode::ByColumns`]. `None` if it deletes the row, and so all of them.
pub(super) fn columns_of(value: &Value, settings: &Settings) -> Option<BTreeSet<String>> {
    let row = operation(None, value).and_then(|_| member(value, "after")).unwrap_or(value);
    let names: Vec<&str> = match row {
        Value::Null if setting(settings, "delete.enabled").eq_ignore_ascii_case("true") => return None,
        Value::Struct(row) => row.schema().fields().iter().map(|field| &*field.name).collect(),
        Value::Map(entries) => entries.iter().filter_map(|(name, _)| name.as_str()).collect(),
        _ => Vec::new(),
    };
    let placeholder = settings.get(PLACEHOLDER.name).map_or(DEFAULT_TEXT, String::as_str);
    let unchanged = Placeholder::new(placeholder).fields(row);
    Some(names.into_iter().filter(|name| !unchanged.contains(name)).map(str::to_owned).collect())
}
