//! The settings that all of Debezium's connectors have.

use std::collections::BTreeMap;
use std::time::Duration;

use bytestring::ByteString;
use ottla_connect_core::{KeyValues, Warnings};

use super::anew::AnewSettings;
use super::filter::{Patterns, TableKeys};
use super::keys::CHANNELS;
use super::mask::Mask;
use super::modes::FailureMode;
use super::names::Adjustment;

/// What events look like, whatever the database.
#[derive(Debug, Clone)]
pub struct EventSettings {
    /// `topic.prefix`
    pub prefix: ByteString,
    /// `topic.delimiter`
    pub delimiter: ByteString,
    /// What happens to a value that no event can hold: `event.converting.failure.handling.mode`.
    pub conversion_failures: FailureMode,
    /// The same for columns that cannot be null: `event.processing.failure.handling.mode`.
    pub event_failures: FailureMode,
    /// `tombstones.on.delete`
    pub writes_tombstones: bool,
    /// `skipped.operations`, by the letters that events have; truncates by default.
    pub skipped: String,
    /// `skip.messages.without.change`
    pub skips_unchanged: bool,
    /// `provide.transaction.metadata`
    pub has_transactions: bool,
    /// `topic.transaction`
    pub transaction_topic: ByteString,
    /// `extended.headers.enabled`
    pub has_headers: bool,
    /// `heartbeat.interval.ms`; none if it is 0.
    pub heartbeat: Option<Duration>,
    /// `topic.heartbeat.name`, or the prefix of `topic.heartbeat.prefix` with that of the topics.
    pub heartbeat_topic: ByteString,
    /// `heartbeat.action.query`
    pub heartbeat_query: Option<String>,
    /// `schema.name.adjustment.mode`
    pub schema_names: Adjustment,
    /// `field.name.adjustment.mode`
    pub field_names: Adjustment,
    /// `column.include.list` or `column.exclude.list`
    pub columns: Patterns,
    /// `message.key.columns`
    pub keys: TableKeys,
    /// `column.mask.with.N.chars` and `column.truncate.to.N.chars`
    pub masks: Vec<(Patterns, Mask)>,
    /// `ottla.snapshot.anew`
    pub anew: AnewSettings,
    /// `ottla.original.header`, unless a transform may change the fields that the header describes.
    pub has_originals: bool,
    /// Whether rows are [packed](ottla_connect_data::Packer), which saves time only if the Avro converter can copy them.
    pub packs_rows: bool,
}

impl EventSettings {
    pub fn read(keys: &KeyValues<'_>) -> Self {
        let has_transforms = keys.all().get("transforms").is_some_and(|names| !names.trim().is_empty());
        let keeps_nulls = keys.all().get("value.converter.ignore.default.for.nullables");
        let keeps_nulls = keeps_nulls.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
        let is_avro =
            keys.all().get("value.converter").is_some_and(|class| class.trim().ends_with("AvroConverter"));

        Self {
            prefix: keys.required("topic.prefix").into(),
            delimiter: keys.string("topic.delimiter").into(),
            conversion_failures: keys.choice("event.converting.failure.handling.mode"),
            event_failures: keys.choice("event.processing.failure.handling.mode"),
            writes_tombstones: keys.is_true("tombstones.on.delete"),
            skipped: keys.parse("skipped.operations", skipped),
            skips_unchanged: keys.is_true("skip.messages.without.change"),
            has_transactions: keys.is_true("provide.transaction.metadata"),
            transaction_topic: keys.string("topic.transaction").into(),
            has_headers: keys.is_true("extended.headers.enabled"),
            heartbeat: Some(Duration::from_millis(keys.number("heartbeat.interval.ms")))
                .filter(|time| !time.is_zero()),
            heartbeat_topic: heartbeat_topic(keys),
            heartbeat_query: keys.optional_string("heartbeat.action.query"),
            schema_names: keys.choice("schema.name.adjustment.mode"),
            field_names: keys.choice("field.name.adjustment.mode"),
            columns: patterns(keys, "column"),
            keys: keys.parse("message.key.columns", TableKeys::read),
            masks: masks(keys),
            anew: AnewSettings::read(keys.all()),
            has_originals: keys.is_true(super::original::KEY.name) && !has_transforms,
            packs_rows: is_avro && keeps_nulls && !has_transforms,
        }
    }

    /// The topic of a table with its full name, such as `public.orders`.
    pub fn topic_of(&self, table: &str) -> ByteString {
        let (schema, name) = table.split_once('.').unwrap_or(("", table));
        self.topic(schema, name)
    }

    /// Whether the topic of a table has the rows of no other one among `captured`.
    pub fn has_own_topic<'a>(&self, table: &str, mut captured: impl Iterator<Item = &'a str>) -> bool {
        let topic = self.topic_of(table);
        captured.all(|other| other == table || self.topic_of(other) != topic)
    }

    /// The keys and texts of the warnings for names in a pipeline's list of tables that match none of `captured`.
    pub fn unknown_tables(&self, list: &Patterns, captured: &[String]) -> Vec<(String, String)> {
        let names =
            if self.anew.is_pipeline && !captured.is_empty() { list.unmatched(captured) } else { Vec::new() };
        let warning = |name: &str| {
            let text = format!(
                "{name} is in the list of tables, but does not exist or is not visible to the database user: check its spelling, or remove \
                 it with ottla pipeline update --tables"
            );
            (unknown_table_key(name), text)
        };
        names.into_iter().map(warning).collect()
    }

    /// Reports a column that events lack, unless a setting excludes it.
    pub fn report_missing_column(&self, column: &str, warnings: &Warnings) {
        if self.columns.wants(column) {
            let text = format!(
                "{column} is not copied, since events do not include it: add it to column.exclude.list if that is intended"
            );
            warnings.incident(format!("missing:{column}"), text);
        }
    }

    /// Reports a value that only the header `__ottla.original` has. A verification compares that, too.
    pub fn report_original(&self, column: &str, warnings: &Warnings) {
        if !self.anew.is_verification {
            let text = format!(
                "{column} has values that events cannot hold, such as NaN, a zero date or an array with several dimensions. The jdbc sink \
                 restores them in a database of the same kind. Other consumers get null, a default, a date with day 1, a flat list or a \
                 time in UTC"
            );
            warnings.incident(format!("original:{column}"), text);
        }
    }

    /// What becomes of a value that no event can hold: the error, or null or the column's default in its place.
    pub fn after_failure<E: std::fmt::Display>(&self, error: E, is_nullable: bool) -> Result<(), E> {
        let mode = match self.conversion_failures {
            FailureMode::Fail => FailureMode::Fail,
            mode if is_nullable => mode,
            _ => self.event_failures,
        };
        match mode {
            FailureMode::Fail => return Err(error),
            FailureMode::Warn => tracing::warn!(%error, "a value is replaced with null"),
            FailureMode::Skip => {}
        }
        Ok(())
    }
}

/// The key of the warning that this table does not exist. Capitals do not count in lists.
pub fn unknown_table_key(table: &str) -> String {
    format!("unknown-table:{}", table.to_lowercase())
}

/// How users ask for something while a connector runs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SignalSettings {
    /// `signal.data.collection`, unless `signal.enabled.channels` leaves out `source`.
    pub table: Option<String>,
    /// `signal.kafka.topic`, unless `signal.enabled.channels` leaves out `kafka`.
    pub topic: Option<String>,
    /// `incremental.snapshot.chunk.size`
    pub chunk_rows: usize,
}

/// The topic from which a connector with these settings takes signals; none if its channel `kafka` is off.
pub fn signal_topic<'a>(setting: impl Fn(&str) -> Option<&'a str>) -> Option<String> {
    let value = |key: &str| setting(key).map(str::trim).filter(|value| !value.is_empty());
    let topic = || match value("signal.kafka.topic") {
        Some(topic) => topic.to_owned(),
        None => format!("{}-signal", value("topic.prefix").unwrap_or_default()),
    };
    has_channel(value("signal.enabled.channels").unwrap_or(CHANNELS), "kafka").then(topic)
}

fn has_channel(channels: &str, channel: &str) -> bool {
    channels.split(',').any(|known| known.trim() == channel)
}

impl SignalSettings {
    pub fn read(keys: &KeyValues<'_>) -> Self {
        const CHUNK_SIZE: &str = "incremental.snapshot.chunk.size";
        let chunk_rows = keys.number(CHUNK_SIZE);
        if chunk_rows == 0 {
            keys.wrong(CHUNK_SIZE, "it must be at least 1".to_owned());
        }
        let has_table = has_channel(&keys.string("signal.enabled.channels"), "source");
        Self {
            table: keys.optional_string("signal.data.collection").filter(|_| has_table),
            topic: signal_topic(|key| keys.all().get(key).map(String::as_str)),
            chunk_rows,
        }
    }
}

/// `WHAT.include.list` or `WHAT.exclude.list`.
pub fn patterns(keys: &KeyValues<'_>, what: &str) -> Patterns {
    include_or_exclude(keys, &format!("{what}.include.list"), &format!("{what}.exclude.list"))
}

/// The one of two lists that is set.
pub fn include_or_exclude(keys: &KeyValues<'_>, include: &str, exclude: &str) -> Patterns {
    let includes = keys.optional_string(include).is_some();
    if includes && keys.optional_string(exclude).is_some() {
        keys.wrong(exclude, format!("only one of it and {include} may be set"));
    }
    keys.parse(if includes { include } else { exclude }, |list| Patterns::read(list, includes))
}

/// `snapshot.include.collection.list`
pub fn snapshots(keys: &KeyValues<'_>) -> Patterns {
    keys.parse("snapshot.include.collection.list", |list| Patterns::read(list, true))
}

/// `snapshot.select.statement.overrides`: tables with their own queries.
pub fn snapshot_queries(keys: &KeyValues<'_>) -> BTreeMap<String, String> {
    const KEY: &str = "snapshot.select.statement.overrides";
    let query = |table: &str| {
        let key = format!("{KEY}.{table}");
        let query = keys.all().get(&key).cloned().unwrap_or_default();
        if query.is_empty() {
            keys.wrong(&key, "it must be set".to_owned());
        }
        (table.to_owned(), query)
    };
    keys.list(KEY).map(query).collect()
}

fn masks(keys: &KeyValues<'_>) -> Vec<(Patterns, Mask)> {
    let read = |(key, list): (&String, &String)| {
        let mask = Mask::of_key(key)?;
        let columns = Patterns::read(list, true).map_err(|problem| keys.wrong(key, problem));
        Some((columns.ok()?, mask))
    };
    keys.all().iter().filter_map(read).collect()
}

fn heartbeat_topic(keys: &KeyValues<'_>) -> ByteString {
    let parts = ["topic.heartbeat.prefix", "topic.delimiter", "topic.prefix"];
    keys.optional_string("topic.heartbeat.name")
        .unwrap_or_else(|| parts.map(|key| keys.string(key)).concat())
        .into()
}

fn skipped(value: &str) -> Result<String, String> {
    match &value.split(',').map(str::trim).collect::<Vec<_>>()[..] {
        ["none"] => Ok(String::new()),
        letters if letters.iter().all(|letter| matches!(*letter, "c" | "u" | "d" | "t")) => {
            Ok(letters.concat())
        }
        _ => Err(format!("'{value}' must be 'none' or a list of c, u, d and t")),
    }
}
