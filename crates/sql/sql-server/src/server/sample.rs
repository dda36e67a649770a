//! Guesses the columns of a `CREATE` statement that has none, from the first and last records of its topic.

use std::collections::BTreeMap;
use std::ops::Range;

use ottla_client::TopicPartition;
use ottla_client::admin::OffsetSpec;
use ottla_record::Offset;
use ottla_service::Caller;
use ottla_sql::formats::{Format, Guess, Guessed, Spelling};
use ottla_sql::parser::StatementError;
use ottla_sql::parser::ast::{ColumnRole, CreateSource, IfTaken, SourceKind};
use ottla_sql::plan::{Source, With};
use ottla_sql::topics::{list_offsets, partitions_of};
use ottla_sql::types::SqlType;

use super::commands::Command;
use super::engine::Engine;
use super::error::{ApiError, RequestError};
use super::inference::{self, DEFAULT_FORMATS, column_text, key_role};
use super::start::has_topic;
use crate::properties::has_legacy_types;
use crate::rights::Needs;
use crate::tasks::{RunError, Scan};

/// How many offsets are read at each end of a partition: 1000, or fewer in a topic with many partitions.
const OFFSETS_OF_PARTITION: std::ops::RangeInclusive<usize> = 50..=1000;
const OFFSETS_OF_TOPIC: usize = 20_000;

/// Adds guessed columns to the command, if its statement needs them. Since they are stored, all servers and restarts have the
/// same. Returns them as a text for the user.
pub(super) async fn add_columns(
    engine: &Engine,
    caller: &Caller,
    create: &CreateSource,
    command: &mut Command,
) -> Result<Option<String>, RequestError> {
    let is_taken = create.if_taken != IfTaken::Replace
        && engine.catalogue.lock().sources.contains_key(&create.name.text);
    if is_taken || command.columns.is_some() {
        return Ok(None);
    }
    if create.columns.is_empty() {
        command
            .properties
            .entry(DEFAULT_FORMATS[1].1.to_owned())
            .or_insert_with(|| Format::Json.name().to_owned());
    }
    let with = With::new(&inference::complete(create, command)?.properties)?;
    let is_missing = match with.value_format {
        // With only a key column, JSON has no value columns, as in ksqlDB.
        Some(Format::Json) => create.columns.is_empty() && with.wrap_single_value != Some(false),
        Some(Format::Debezium) => create.columns.iter().all(|column| column.role != ColumnRole::Value),
        _ => false,
    };
    let (Some(topic), Some(format), true) = (&with.topic, with.value_format, is_missing) else {
        return Ok(None);
    };
    // A mistake in the statement is reported before any record is read.
    with.check_value_delimiter(format)?;
    let mut guess = Guess::new(with.source_key_format(), format);
    guess.has_legacy_types = has_legacy_types(&command.properties);
    if has_topic(&engine.clients.admin(caller)?, topic).await? {
        Box::pin(read_sample(engine, caller, topic, &mut |key, value| guess.add(key, value))).await?;
    }
    let refused = |why: &str| {
        let (kind, name) = (create.kind.name(), &create.name);
        let message = format!(
            "the statement has no columns, and {why}; declare them with CREATE {kind} {} (…)",
            name.text
        );
        Err(StatementError::new(name.at, message).into())
    };
    let Guessed { mut key, mut value } = guess.columns(create.kind == SourceKind::Table);
    if key.is_empty() && value.is_empty() {
        return refused(&format!("the topic {topic} has no records in {} to infer them from", format.name()));
    }
    if !create.columns.is_empty() {
        key.clear();
        value.retain(|column| create.columns.iter().all(|declared| declared.name.text != column.name));
    } else if key.is_empty() && create.kind == SourceKind::Table {
        return refused(&format!(
            "the records of {topic} have no keys, which a table requires; create a stream instead"
        ));
    }
    let replaced = engine.catalogue.lock().sources.get(&create.name.text).cloned();
    let mut left_out = Vec::new();
    for column in &mut value {
        let mut known = replaced.iter().flat_map(|source| &source.value.columns);
        // A replacement only adds columns.
        if let Some(known) = known.find(|known| known.name == column.name) {
            left_out.extend(new_fields(&column.name, &known.sql_type, &column.sql_type));
            column.sql_type = known.sql_type.clone();
        }
    }
    let keys = key.iter().map(|column| column_text(&column.name, &column.sql_type, key_role(create.kind)));
    let columns: Vec<String> =
        keys.chain(value.iter().map(|column| column_text(&column.name, &column.sql_type, ""))).collect();
    command.columns = Some(columns.join(", ")).filter(|text| !text.is_empty());
    // A column that stays a text keeps its order, too.
    let known = replaced.and_then(|source| source.value.spelling.as_deref().cloned());
    command.spelling = Some(Spelling::merged([guess.spelling()].into_iter().chain(known)));
    let mut text =
        format!(", with columns guessed from {} records:\n  {}", guess.records, columns.join(",\n  "));
    if guess.has_legacy_types && value.iter().any(|column| column.sql_type.to_string().contains("BIGINT")) {
        text += "\nBIGINT cuts off fractions. If later records may have some, declare the columns, with DOUBLE or DECIMAL.";
    }
    text.extend(guess.doubts().map(|doubts| format!("\n{doubts}")));
    if !left_out.is_empty() {
        text += &format!(
            "\nLeft out, because the type of an existing column cannot change: {}. To get all fields, run DROP {} `{}` and create it again, or create one with another name.",
            left_out.join(", "),
            create.kind.name(),
            create.name.text
        );
    }
    Ok(Some(text))
}

/// Whether a JSON object has a time from 2001 on in seconds, which as milliseconds would be early in 1970.
fn has_seconds(value: &[u8], column: &str) -> bool {
    let fields: serde_json::Map<_, _> = serde_json::from_slice(value).unwrap_or_default();
    fields.iter().any(|(name, value)| {
        name.eq_ignore_ascii_case(column) && value.as_f64().is_some_and(|time| (1e9..1e10).contains(&time))
    })
}

/// The warning for a source whose `TIMESTAMP` seems to have the wrong unit.
pub(super) async fn check_time_unit(engine: &Engine, caller: &Caller, source: &Source) -> Option<String> {
    let column =
        &source.row_time.as_ref().filter(|_| engine.rights(caller).may_read_rows(&source.topic))?.column;
    let mut is_found = false;
    Box::pin(read_sample(engine, caller, &source.topic, &mut |_, value| {
        is_found = is_found || has_seconds(value, column)
    }))
    .await
    .ok()?;
    is_found.then(|| format!("{column} appears to be in seconds, but TIMESTAMP expects milliseconds; use a stream that has {column} * 1000"))
}

/// The paths of the fields that only the guessed type has.
fn new_fields(path: &str, known: &SqlType, guessed: &SqlType) -> Vec<String> {
    match (known, guessed) {
        (SqlType::Array(known), SqlType::Array(guessed)) => new_fields(&format!("{path}[…]"), known, guessed),
        (SqlType::Struct(known), SqlType::Struct(guessed)) => {
            let of_field = |(name, guessed): &(String, SqlType)| {
                let path = format!("{path}->{name}");
                match known.iter().find(|(other, _)| other == name) {
                    Some((_, known)) => new_fields(&path, known, guessed),
                    None => vec![path],
                }
            };
            guessed.iter().flat_map(of_field).collect()
        }
        _ => Vec::new(),
    }
}

async fn read_sample(
    engine: &Engine,
    caller: &Caller,
    topic: &str,
    add: &mut (impl FnMut(Option<&[u8]>, &[u8]) + Send),
) -> Result<(), ApiError> {
    let needs = Needs { reads: vec![topic.to_owned()], ..Needs::default() };
    engine.rights(caller).require_needs(&needs)?;
    let admin = engine.clients.admin(caller)?;
    let partitions = partitions_of(&admin, topic).await.map_err(RunError::from)?;
    let starts = list_offsets(&admin, &partitions, OffsetSpec::Earliest).await.map_err(RunError::from)?;
    let ends = list_offsets(&admin, &partitions, OffsetSpec::Latest).await.map_err(RunError::from)?;
    let count = OFFSETS_OF_TOPIC / 2 / partitions.len().max(1);
    let count = count.clamp(*OFFSETS_OF_PARTITION.start(), *OFFSETS_OF_PARTITION.end()) as i64;
    let mut samples: [BTreeMap<TopicPartition, Range<Offset>>; 2] = Default::default();
    for ((partition, start), end) in starts.into_iter().zip(ends.into_values()) {
        let middle = Offset(start.0 + count).min(end);
        samples[0].insert(partition.clone(), start..middle);
        samples[1].insert(partition, Offset(end.0 - count).max(middle)..end);
    }
    for ranges in &samples {
        let mut scan = Scan::open(&engine.clients.login(caller), ranges).await?;
        while let Some(polled) = scan.poll().await? {
            for record in polled.records() {
                add(record.key(), record.value().unwrap_or_default());
            }
        }
        scan.close().await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_fields_are_named_at_each_depth() {
        let [known, guessed] = [
            r#"{"addr":{"city":"a","doors":[{"n":1}]}}"#,
            r#"{"addr":{"city":1,"doors":[{"n":1,"bell":2}],"zip":"b"}}"#,
        ]
        .map(|record| {
            let mut guess = Guess::new(Format::Kafka, Format::Json);
            guess.add(None, record.as_bytes());
            guess.columns(false).value.remove(0).sql_type
        });
        assert_eq!(new_fields("ADDR", &known, &guessed), ["ADDR->DOORS[…]->BELL", "ADDR->ZIP"]);
        assert_eq!(new_fields("ADDR", &guessed, &known), [""; 0]);
    }

    #[test]
    fn seconds_are_told_from_milliseconds() {
        assert_eq!(
            [r#"{"at":1772438400}"#, r#"{"at":1772438400000}"#, "1772438400"]
                .map(|value| has_seconds(value.as_bytes(), "AT")),
            [true, false, false]
        );
    }
}
