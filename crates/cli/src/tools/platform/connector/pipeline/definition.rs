//! The two connectors that the options of a pipeline stand for.

use ottla_cli_frame::{Arguments, Stop};
use ottla_connect_core::PIPELINE;

use super::super::address::{self, End};
use super::{FORMAT, FROM, TABLES, TO};

/// A table can be replaced only if its events have an order.
const SOURCE: [&str; 2] = ["topic.creation.default.partitions=1", "producer.override.compression.type=zstd"];

/// For PostgreSQL, MySQL and MariaDB.
const CHUNKS: [&str; 3] =
    ["ottla.snapshot.initial=chunks", "ottla.snapshot.connections=2", "incremental.snapshot.chunk.size=8192"];

/// Behind `key.converter` and `value.converter`. Avro must not change a name or a null, nor refuse a migration.
const AVRO: [&str; 4] = [
    "=io.confluent.connect.avro.AvroConverter",
    ".ignore.default.for.nullables=true",
    ".ottla.keep.names=true",
    ".ottla.allow.incompatible=true",
];

const AVRO_SOURCE: [&str; 3] = [
    "producer.override.compression.zstd.level=1",
    "producer.override.batch.size=262144",
    "producer.override.linger.ms=20",
];

/// Only the tombstones of documents need the extended headers. Consumers of JSON may rely on a snapshot after each migration.
const AVRO_TABLES: [&str; 2] = ["extended.headers.enabled=false", "ottla.migrations=in_place"];

const POSTGRES: [&str; 3] =
    ["ottla.generated.columns=true", "ottla.identity.trigger=true", "ottla.snapshot.poll.max.bytes=16777216"];

const AVRO_SINK: [&str; 1] = ["consumer.override.max.poll.records=4000"];

pub(crate) struct Definition {
    /// The source and the sink.
    pub(crate) parts: [NewPart; 2],
}

pub(crate) struct NewPart {
    pub(crate) option: &'static str,
    /// As for `ottla connector create`.
    pub(crate) words: Vec<String>,
    pub(crate) is_json: bool,
}

impl NewPart {
    pub(crate) fn words(&self) -> Vec<&str> {
        self.words.iter().map(String::as_str).collect()
    }
}

/// The settings for the source, and those for the sink.
pub(crate) fn split_settings<'a>(settings: &[&'a str]) -> Result<[Vec<&'a str>; 2], Stop> {
    let [mut source, mut sink] = [Vec::new(), Vec::new()];
    for setting in settings {
        match setting.split_once('.') {
            Some(("source", setting)) => source.push(setting),
            Some(("sink", setting)) => sink.push(setting),
            _ => {
                return Err(Stop::Usage(
                    "each setting must begin with source. or sink., as in source.slot.name=copy.".to_owned(),
                ));
            }
        }
    }
    Ok([source, sink])
}

impl Definition {
    pub(crate) fn read(arguments: &Arguments, name: &str, settings: &[&str]) -> Result<Self, Stop> {
        let usage = |text: &str| Stop::Usage(text.to_owned());
        if name.is_empty() || !name.bytes().all(|sign| sign.is_ascii_alphanumeric() || b"_-".contains(&sign))
        {
            return Err(usage(
                "a pipeline name may contain only letters, digits, _ and -, because it is the prefix of the pipeline's \
                 topics.",
            ));
        }
        let (Some(from), Some(to)) = (arguments.value(&FROM)?, arguments.value(&TO)?) else {
            return Err(usage("a pipeline needs --from and --to."));
        };
        let is_json = match arguments.value(&FORMAT)? {
            None | Some("json") => true,
            Some("avro") => false,
            Some(_) => return Err(usage("--format must be json or avro.")),
        };

        let tables = arguments.value(&TABLES)?.unwrap_or_default();
        let [of_source, of_sink] = split_settings(settings)?;
        let is_limited =
            !tables.is_empty() || of_source.iter().any(|setting| setting.contains("clude.list="));
        if !is_limited && address::is_same_database(from, to) {
            return Err(usage(
                "--from and --to are the same database, so the target tables would be replicated too: choose another \
                 target, or select the tables with --tables.",
            ));
        }

        let mut source =
            address::source(from, tables).map_err(|cause| usage(&format!("--from: {cause}.")))?;
        let mut sink = address::sink(to).map_err(|cause| usage(&format!("--to: {cause}.")))?;
        add_defaults(&mut source, &mut sink, is_json);
        // The source's other topics have fewer parts.
        sink.settings.push(format!(r"topics.regex={name}\.[^.]+\..+"));

        let part = |option, own: String, end: End, chosen: Vec<&str>| {
            let start = [own, end.kind.to_owned(), format!("{PIPELINE}={name}")];
            NewPart {
                option,
                words: start
                    .into_iter()
                    .chain(end.settings)
                    .chain(chosen.into_iter().map(str::to_owned))
                    .collect(),
                is_json,
            }
        };
        Ok(Self {
            parts: [
                part("--from", name.to_owned(), source, of_source),
                part("--to", format!("{name}-sink"), sink, of_sink),
            ],
        })
    }

    /// Whether the first snapshot replaces the tables that an earlier pipeline has left.
    pub(crate) fn starts_in_chunks(&self) -> bool {
        self.parts[0]
            .words
            .iter()
            .rfind(|word| word.starts_with("ottla.snapshot.initial="))
            .is_some_and(|word| word == CHUNKS[0])
    }
}

/// Whether the target has a place for each value of the source.
fn is_same_kind(source: &End, sink: &End) -> bool {
    let drivers: &[&str] = match source.kind {
        "debezium-postgres" => &["postgresql:"],
        "debezium-mysql" | "debezium-mariadb" => &["mysql:", "mariadb:"],
        _ => &[],
    };
    let url = sink.settings.iter().find_map(|setting| setting.strip_prefix("connection.url=jdbc:"));
    url.is_some_and(|url| drivers.iter().any(|driver| url.starts_with(driver)))
}

fn add_defaults(source: &mut End, sink: &mut End, is_json: bool) {
    let has_tables = source.kind != "debezium-mongodb";
    source.settings.extend(SOURCE.map(str::to_owned));
    if has_tables {
        source.settings.extend(CHUNKS.map(str::to_owned));
    }
    if source.kind == "debezium-postgres" {
        source.settings.extend(POSTGRES.map(str::to_owned));
    }
    if is_same_kind(source, sink) {
        source.settings.push("ottla.original.header=true".to_owned());
    }
    if sink.kind == "clickhouse" {
        sink.settings.push("ottla.table.numeric=decimal".to_owned());
    }
    if is_json {
        return;
    }

    for part in ["key", "value"] {
        source.settings.extend(AVRO.map(|setting| format!("{part}.converter{setting}")));
        sink.settings.extend(AVRO[..2].iter().map(|setting| format!("{part}.converter{setting}")));
    }
    source.settings.extend(AVRO_SOURCE.map(str::to_owned));
    if has_tables {
        source.settings.extend(AVRO_TABLES.map(str::to_owned));
    }
    if source.kind == "debezium-postgres" && is_same_kind(source, sink) {
        // As microseconds, an interval would lose its months and days.
        source.settings.push("interval.handling.mode=string".to_owned());
    }
    sink.settings.extend(AVRO_SINK.map(str::to_owned));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_setting_names_its_connector() {
        assert_eq!(split_settings(&["sink.a.b=1", "source.c=2"]).ok(), Some([vec!["c=2"], vec!["a.b=1"]]));
        assert!(split_settings(&["tasks.max=2"]).is_err());
    }

    #[test]
    fn only_a_database_of_the_same_kind_gets_original_values() {
        let is_same =
            |from, to| is_same_kind(&address::source(from, "").unwrap(), &address::sink(to).unwrap());

        assert!(is_same("postgres://a/shop", "postgres://b/copy"));
        assert!(is_same("mysql://a/shop", "mariadb://b/copy"));
        assert!(!is_same("mysql://a/shop", "postgres://b/copy"));
        assert!(!is_same("postgres://a/shop", "clickhouse://b/copy"));
    }

    #[test]
    fn intervals_are_text_only_in_avro_for_postgres() {
        let has_text = |to, is_json| {
            let mut source = address::source("postgres://a/shop", "").unwrap();
            add_defaults(&mut source, &mut address::sink(to).unwrap(), is_json);
            source.settings.iter().any(|setting| setting == "interval.handling.mode=string")
        };

        assert!(has_text("postgres://b/copy", false));
        assert!(!has_text("postgres://b/copy", true));
        assert!(!has_text("clickhouse://b/copy", false));
    }
}
