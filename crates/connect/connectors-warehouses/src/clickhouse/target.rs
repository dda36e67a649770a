//! ClickHouse as a target of the table writer.

use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, SystemTime};

use ottla_connect_core::{KeyValues, TaskContext, TaskError, Warnings, Work};
use ottla_connect_data::SinkRecord;

use super::binary::FloatParsing;
use super::client::Client;
use super::insert::is_format_setting;
use super::types::{self, Years, quoted, spelling};
use super::{debezium, keyless, keys, swap};
use crate::tables::names::{TopicTables, listed, literal, plain, split_type};
use crate::tables::service::Purpose;
use crate::tables::settings::{EVOLVES, NAMES};
use crate::tables::warehouse::Warehouse;
use crate::tables::{
    Abilities, Alteration, Batch, Cell, Change, Column, FRESH, Hashing, Mode, Outcome, Partition, Replacing,
    Table, TableSettings, Target, Type,
};

/// The columns that the sink fills in its own tables with a key.
const VERSION: &str = "_version";
const DELETED: &str = "_is_deleted";

/// Stands before either of them if records have a field of that name.
const PREFIX: &str = "_ottla";

/// For how many inserts a table without replicas remembers the tokens.
const WINDOW: &str = "non_replicated_deduplication_window";

/// Unless a table turns this off, arrays whose names are equal up to the first dot must have the same length in each row.
const NESTING: &str = "share_nested_offsets";

/// Users may override these.
const INSERT_SETTINGS: [(&str, &str); 5] = [
    ("async_insert", "0"),
    ("date_time_input_format", "best_effort"),
    // A column that was dropped meanwhile must not lose values in silence.
    ("input_format_skip_unknown_fields", "0"),
    ("input_format_json_ignore_unknown_keys_in_named_tuple", "0"),
    // One block is written as a whole, and an error counts rows from its start.
    ("input_format_parallel_parsing", "0"),
];

pub(super) struct ClickHouse {
    pub(super) client: Client,
    tables: TopicTables,
    has_plain_names: bool,
    /// ` ON CLUSTER NAME`, or nothing.
    pub(super) on_cluster: String,
    pub(super) insert_settings: Vec<(String, String)>,
    /// See [`is_format_setting`].
    pub(super) has_format_settings: bool,
    pub(super) floats: FloatParsing,
    unwraps_events: bool,
    /// The Java class only adds columns.
    widens: bool,
    /// Whether a `ReplacingMergeTree` is a table with a key.
    follows_keys: bool,
    years: Years,
    /// Whether the server has the setting [`NESTING`], which came with 26.4.
    pub(super) can_separate_arrays: bool,
    pub(super) engines: HashMap<String, Engine>,
    /// See [`Replacing::feeds_views`]. A table is looked up once for each snapshot.
    pub(super) feeds_views: HashMap<String, bool>,
    /// See [`Replacing::take_stale`].
    pub(super) stale: Vec<Partition>,
    warnings: Warnings,
}

/// What the engine of a table does with rows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Engine {
    /// See [`Replacing::owner`].
    pub(super) owner: Option<String>,
    name: String,
    drops_repeats: bool,
    /// The column by which the last row of a key wins, if the sink fills it.
    pub(super) version: Option<String>,
    /// The column that marks deletions, if the sink can write those.
    pub(super) deleted: Option<String>,
    /// Whether the last row of a key wins by a column that records bring.
    has_own_version: bool,
    /// The columns by which rows are sorted.
    sorting: BTreeSet<String>,
    /// Those, and the columns of the partitions. The server does not alter them.
    fixed: BTreeSet<String>,
    /// The full type of each column, for binary inserts. Empty once the server has refused one.
    pub(super) types: HashMap<String, String>,
}

impl Engine {
    /// Reads `engine_full` of `system.tables`.
    pub(super) fn read(name: &str, definition: &str) -> Self {
        let drops_repeats = name.starts_with("Replicated")
            || name.starts_with("Shared")
            || definition.contains(WINDOW) && !definition.contains(&format!("{WINDOW} = 0"));
        let has_arguments =
            name.ends_with("ReplacingMergeTree") && definition.starts_with(&format!("{name}("));
        let arguments = if has_arguments { split_type(definition).1 } else { Vec::new() };
        // Those of replicas come first.
        let mut columns = arguments
            .iter()
            .filter(|argument| !argument.starts_with('\''))
            .map(|name| name.trim_matches('`').to_owned());
        let version = columns.next();
        let has_own_version = version.as_ref().is_some_and(|name| name.trim_start_matches(PREFIX) != VERSION);
        let version = version.filter(|_| !has_own_version);
        let deleted = columns.next().filter(|_| version.is_some());
        Self { name: name.to_owned(), drops_repeats, version, deleted, has_own_version, ..Self::default() }
    }

    pub(super) fn has_replicas(&self) -> bool {
        self.name.starts_with("Replicated") || self.name.starts_with("Shared")
    }

    pub(super) fn replaces(&self) -> bool {
        self.name.ends_with("ReplacingMergeTree")
    }
}

impl Warehouse for ClickHouse {
    const WITHOUT_EFFECT: &[&str] = keys::WITHOUT_EFFECT;

    /// Reads the settings, and logs in.
    async fn open(context: &TaskContext, purpose: Purpose) -> Result<(Self, TableSettings), TaskError> {
        let (mut target, settings) = Self::new(context, purpose)?;
        target.years = Years::of_answer(&target.client.query(Years::QUESTION).await?);

        // A server that cannot run this query gets its floats as JSON.
        let floats = target.client.query(FloatParsing::QUERY).await.unwrap_or_default();
        target.floats = FloatParsing::of_answer(&floats);

        target.can_separate_arrays = target.client.has_table_setting(NESTING).await?;
        Ok((target, settings))
    }
}

impl ClickHouse {
    fn new(context: &TaskContext, purpose: Purpose) -> Result<(Self, TableSettings), TaskError> {
        let values = KeyValues::new(keys::KEYS, &context.settings)?;
        let wait = Some(values.number("bufferFlushTime")).filter(|wait| *wait > 0).unwrap_or(1000);
        let class = TableSettings {
            interval: Duration::from_millis(wait),
            evolves: values.is_true("auto.evolve"),
            numeric_type: (values.text(keys::NUMERIC.name) == "decimal").then_some(types::NUMERIC_TYPE),
            ..TableSettings::default()
        };
        let mut settings = class.with_keys(&values);
        let unwraps_events = values.is_true("debeziumCDCEnabled") && settings.mode == Mode::Append;
        settings.is_exact |= unwraps_events;
        let pairs = values.list("clickhouseSettings").filter_map(|pair| pair.split_once('='));
        let mut insert_settings: Vec<_> =
            pairs.map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned())).collect();
        let has_format_settings = insert_settings.iter().any(|(name, _)| is_format_setting(name));
        let is_set = |name: &str, value: &str| insert_settings.contains(&(name.to_owned(), value.to_owned()));
        if is_set("wait_for_async_insert", "0")
            || is_set("insert_deduplicate", "0")
            || is_set("async_insert", "1")
        {
            let text = "with these clickhouseSettings a crash can lose or duplicate rows: remove async_insert, wait_for_async_insert and insert_deduplicate";
            context.warnings.condition("clickhouseSettings", text);
        }
        // The server refuses this beside asynchronous inserts.
        let views = (
            "deduplicate_blocks_in_dependent_materialized_views",
            if is_set("async_insert", "1") { "0" } else { "1" },
        );
        for (name, value) in INSERT_SETTINGS.into_iter().chain([views]) {
            if insert_settings.iter().all(|(set, _)| set != name) {
                insert_settings.push((name.to_owned(), value.to_owned()));
            }
        }
        let tables = TopicTables::read(values.text("topic2TableMap"), '=', false);
        let target = Self {
            client: Client::new(&values, purpose)?,
            tables: tables.map_err(|cause| TaskError::Stop(format!("topic2TableMap: {cause}")))?,
            has_plain_names: values.text(NAMES.name) == "plain",
            on_cluster: values
                .optional("clusterName")
                .map(|name| format!(" ON CLUSTER {}", quoted(name)))
                .unwrap_or_default(),
            insert_settings,
            has_format_settings,
            floats: FloatParsing::Approximate,
            unwraps_events,
            widens: values.optional(EVOLVES.name).is_some(),
            follows_keys: settings.mode != Mode::Append,
            years: Years::From1900To2299,
            can_separate_arrays: false,
            engines: HashMap::new(),
            feeds_views: HashMap::new(),
            stale: Vec::new(),
            warnings: context.warnings.clone(),
        };
        Ok((target, settings))
    }

    async fn write_with_removals(&mut self, table: &Table, batch: &Batch) -> Result<Outcome, TaskError> {
        let (rows, removed) = keyless::net(&batch.rows);
        let added = Batch { rows, partition: batch.partition.clone(), handle: String::new(), ..*batch };
        let outcome = self.write_one(table, &added).await?;

        if outcome == Outcome::Stored {
            let removal = self.remove(table, batch, &removed).await;
            if let Err(TaskError::Again { cause, .. } | TaskError::Stop(cause)) = &removal {
                self.warnings.condition(
                    format!("removal:{}", table.name),
                    format!(
                        "rows of {} cannot be deleted, so a new snapshot is required: {cause}",
                        table.name
                    ),
                );
            }
            match removal {
                Ok(true) => self.warnings.end_condition(&format!("removal:{}", table.name)),
                _ => self.stale.push(batch.partition.clone()),
            }
        }
        Ok(outcome)
    }

    async fn write_one(&mut self, table: &Table, batch: &Batch) -> Result<Outcome, TaskError> {
        let engine = &self.engines[&table.name];
        let deletions = batch.rows.iter().filter(|row| row.is_deletion && engine.deleted.is_none());
        let cause = || {
            format!(
                "{} cannot apply a delete: it requires the engine ReplacingMergeTree({VERSION}, {DELETED})",
                table.name
            )
        };
        let refused: Vec<_> = deletions.map(|row| (row.offset, cause())).collect();
        if !refused.is_empty() {
            return Ok(Outcome::Refused(refused));
        }
        let mut token = format!("{}-{}-{}", batch.partition.0, batch.partition.1, batch.stamp);
        if batch.truncates {
            self.client.query(&format!("TRUNCATE TABLE {}{}", quoted(&table.name), self.on_cluster)).await?;
            // The rows of an earlier attempt are gone, though the table may remember their token.
            token += &format!("-{}", SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_micros());
        }
        Ok(match self.insert(table, &[batch], Some(&token)).await? {
            None => Outcome::Stored,
            Some((_, offset, cause)) => Outcome::Refused(vec![(offset, cause)]),
        })
    }
}

impl Target for ClickHouse {
    fn abilities(&self) -> Abilities {
        Abilities {
            name: "ClickHouse",
            announces: true,
            keeps_unavailable: false,
            streams: false,
            ignores_case: false,
            has_raw_text: true,
            batch_bytes: 16 << 20,
            joins_batches: false,
        }
    }

    fn route(&mut self, record: &SinkRecord) -> Result<Vec<String>, String> {
        let topic = &*record.record.topic;
        let default = || if self.has_plain_names { plain(topic) } else { topic.to_owned() };
        Ok(vec![self.tables.table(topic).map_or_else(default, str::to_owned)])
    }

    fn is_shared(&self, table: &str) -> bool {
        self.tables.is_shared(|name| name == table)
    }

    fn adapt<'a>(&mut self, _: &str, record: &'a SinkRecord, change: &mut Change<'a>) -> Result<(), String> {
        if self.unwraps_events { debezium::unwrap(record, change) } else { Ok(()) }
    }

    fn stored_type(&self, wanted: Type) -> Type {
        types::stored(wanted)
    }

    fn can_widen(&self, column: &Column, wider: &Type) -> bool {
        // ClickHouse would convert old values of other types on its own terms.
        self.widens
            && !matches!(wider, Type::Text | Type::Json)
            && column.kind.is_nested() == wider.is_nested()
    }

    fn check(&self, column: &Column, cell: &Cell) -> Result<(), String> {
        types::check(column, cell, self.years)
    }

    fn describe<'a>(&'a mut self, name: &'a str) -> Work<'a, Option<Table>> {
        Box::pin(async move {
            let (database, table) = (literal(&self.client.database), literal(name));
            let found = self.client.query(&format!("SELECT engine, engine_full, comment FROM system.tables WHERE database = {database} AND name = {table}")).await?;
            let Some([engine, definition, comment]) = found.first().map(|row| &row[..]) else {
                return Ok(None);
            };
            let mut engine =
                Engine { owner: swap::owner(comment).map(str::to_owned), ..Engine::read(engine, definition) };
            let query = format!(
                "SELECT name, type, is_in_sorting_key, is_in_partition_key FROM system.columns WHERE database = {database} AND table = {table} \
                 AND default_kind NOT IN ('MATERIALIZED', 'ALIAS') ORDER BY position"
            );
            let mut table = Table { name: name.to_owned(), ..Table::default() };
            for row in self.client.query(&query).await? {
                let [name, kind, is_sorted, is_partitioned] = &row[..] else { continue };
                engine.types.insert(name.clone(), kind.clone());
                engine.sorting.extend((is_sorted == "1").then(|| name.clone()));
                engine.fixed.extend((is_sorted == "1" || is_partitioned == "1").then(|| name.clone()));
                let holds_stamps = matches!(types::column(name, kind).kind, Type::Integer { bits: 64.., .. });
                if self.follows_keys && engine.version.as_ref() == Some(name) && !holds_stamps {
                    return Err(TaskError::Stop(format!(
                        "{VERSION} of {} is {kind}, but the sink requires UInt64 there",
                        table.name
                    )));
                }
                if !self.follows_keys || ![&engine.version, &engine.deleted].contains(&&Some(name.clone())) {
                    table.columns.push(types::column(name, kind));
                    // With a version of the records' own, an earlier record of a batch may win.
                    table.key.extend(
                        (engine.replaces() && !engine.has_own_version && is_sorted == "1")
                            .then(|| name.clone()),
                    );
                }
            }
            self.engines.insert(name.to_owned(), engine);
            Ok(Some(table))
        })
    }

    fn create<'a>(&'a mut self, table: &'a Table) -> Work<'a, ()> {
        let statement = creation(table, &self.on_cluster, self.can_separate_arrays);
        Box::pin(async move { self.client.query(&statement).await.map(drop) })
    }

    fn alter<'a>(&'a mut self, table: &'a Table, alterations: &'a [Alteration]) -> Work<'a, ()> {
        let change = |alteration: &Alteration| {
            let (name, kind) = (quoted(&alteration.column().name), spelling(alteration.column()));
            match alteration {
                Alteration::Add(_) => Some(format!("ADD COLUMN IF NOT EXISTS {name} {kind}")),
                // Keys keep their types, and lists, maps and tuples take no null.
                _ if self.engines[&table.name].fixed.contains(&alteration.column().name) => None,
                Alteration::AllowNull(column) if column.kind.is_nested() || column.kind == Type::Json => None,
                _ => Some(format!("MODIFY COLUMN {name} {kind}")),
            }
        };
        let changes = listed(alterations.iter().filter_map(change));
        Box::pin(async move {
            if !changes.is_empty() {
                self.client
                    .query(&format!("ALTER TABLE {}{} {changes}", quoted(&table.name), self.on_cluster))
                    .await?;
            }
            Ok(())
        })
    }

    fn adopt<'a>(&'a mut self, table: &'a Table) -> Work<'a, ()> {
        let (name, engine) = (&table.name, &self.engines[&table.name]);
        if !engine.drops_repeats && !engine.replaces() && table.key.is_empty() {
            let remedy = match engine.name.ends_with("MergeTree") {
                true => format!("run ALTER TABLE {} MODIFY SETTING {WINDOW} = 100000", quoted(name)),
                false => "write to a table of the MergeTree family".to_owned(),
            };
            self.warnings.condition(
                format!("repeats:{name}"),
                format!("{name} can receive duplicate rows after a crash or a lost response: {remedy}"),
            );
        }
        let adopted = match table.key.is_empty() || engine.replaces() {
            true if !table.key.is_empty()
                && table.key.iter().cloned().collect::<BTreeSet<_>>() != engine.sorting =>
            {
                Err(TaskError::Stop(format!(
                    "{name} is not ordered by the key of the records, which is ({}): recreate the table \
                     with these columns in ORDER BY, or let the sink create it",
                    table.key.join(", ")
                )))
            }
            true => Ok(()),
            false => Err(TaskError::Stop(format!(
                "{name} has the engine {}, which does not replace rows: let the sink create the table, or set ottla.table.mode=append",
                engine.name
            ))),
        };
        Box::pin(async { adopted })
    }

    fn handle<'a>(&'a mut self, table: &'a Table, batch: &'a Batch) -> Work<'a, String> {
        Box::pin(async move {
            Ok(if keyless::has_removals(table, batch) {
                self.removal_handle(table, batch).await
            } else {
                String::new()
            })
        })
    }

    fn write<'a>(&'a mut self, table: &'a Table, batches: &'a [&'a Batch]) -> Work<'a, Vec<Outcome>> {
        Box::pin(async move {
            // Versions make repeats harmless, so all partitions can share one part.
            let shares_part =
                !table.key.is_empty() && self.engines[&table.name].deleted.is_some() && batches.len() > 1;
            if shares_part && self.insert(table, batches, None).await?.is_none() {
                return Ok(vec![Outcome::Stored; batches.len()]);
            }
            let mut outcomes = Vec::new();
            for batch in batches {
                outcomes.push(match keyless::has_removals(table, batch) {
                    true => self.write_with_removals(table, batch).await?,
                    false => self.write_one(table, batch).await?,
                });
            }
            Ok(outcomes)
        })
    }

    fn hashing(&mut self) -> Option<&mut dyn Hashing> {
        Some(self)
    }

    fn replacing(&mut self) -> Option<&mut dyn Replacing> {
        Some(self)
    }
}

pub(super) fn creation(table: &Table, on_cluster: &str, can_separate_arrays: bool) -> String {
    let columns =
        listed(table.columns.iter().map(|column| format!("{} {}", quoted(&column.name), spelling(column))));
    let replicated = if on_cluster.is_empty() { "" } else { "Replicated" };
    // Each partition adds a token a second, and a task may be away for minutes. Keeper holds those of replicas.
    let window = if on_cluster.is_empty() {
        format!("{WINDOW} = 100000")
    } else {
        "replicated_deduplication_window = 20000, replicated_deduplication_window_seconds = 604800".to_owned()
    };
    let [version, deleted] = [VERSION, DELETED]
        .map(|name| format!("{}{name}", if table.place(name).is_some() { PREFIX } else { "" }));
    // A server's default path may have the table's name, and a table keeps its path when it is swapped in.
    let path = if !on_cluster.is_empty() && table.name.ends_with(FRESH) {
        "'/clickhouse/tables/{uuid}/{shard}', '{replica}'"
    } else {
        ""
    };
    let (alone, first) =
        if path.is_empty() { Default::default() } else { (format!("({path})"), format!("{path}, ")) };
    let rest = match table.key.is_empty() {
        true => format!(") ENGINE = {replicated}MergeTree{alone} ORDER BY tuple()"),
        false => format!(
            ", {version} UInt64, {deleted} UInt8) ENGINE = {replicated}ReplacingMergeTree({first}{version}, {deleted}) ORDER BY ({})",
            listed(table.key.iter().map(|name| quoted(name)))
        ),
    };

    let separates = can_separate_arrays && table.columns.iter().any(|column| column.name.contains('.'));
    let settings = [table.key.is_empty().then_some(window), separates.then(|| format!("{NESTING} = 0"))];
    let settings = listed(settings.into_iter().flatten());
    let keyword = if settings.is_empty() { "" } else { " SETTINGS " };
    format!(
        "CREATE TABLE IF NOT EXISTS {}{on_cluster} ({columns}{rest}{keyword}{settings}",
        quoted(&table.name)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn field_called_version_keeps_its_column() {
        let table = Table {
            name: "t".to_owned(),
            columns: vec![Column::new(VERSION, Type::Text)],
            key: vec![VERSION.to_owned()],
        };
        let engine =
            Engine::read("ReplacingMergeTree", creation(&table, "", true).split_once("ENGINE = ").unwrap().1);
        assert_eq!(
            (engine.version.as_deref(), engine.deleted.as_deref()),
            (Some("_ottla_version"), Some(DELETED))
        );
    }

    #[test]
    fn dotted_columns_do_not_form_a_nested_structure() {
        let table = |column: &str, key: &[&str]| Table {
            name: "t".to_owned(),
            columns: vec![Column::new("id", Type::Text), Column::new(column, Type::Text)],
            key: key.iter().map(|name| (*name).to_owned()).collect(),
        };

        assert!(
            creation(&table("a.b", &["id"]), "", true).ends_with("(`id`) SETTINGS share_nested_offsets = 0")
        );
        assert!(
            creation(&table("a.b", &[]), "", true).ends_with("window = 100000, share_nested_offsets = 0")
        );
        assert!(creation(&table("a.b", &["id"]), "", false).ends_with("ORDER BY (`id`)"));
        assert!(creation(&table("ab", &["id"]), "", true).ends_with("ORDER BY (`id`)"));
    }

    #[test]
    fn engine_names_its_columns() {
        let shared = Engine::read(
            "SharedReplacingMergeTree",
            "SharedReplacingMergeTree('/t/{uuid}', '{replica}', _version, gone) ORDER BY id",
        );
        assert_eq!(
            (shared.version.as_deref(), shared.deleted.as_deref(), shared.drops_repeats),
            (Some(VERSION), Some("gone"), true)
        );
        let own = Engine::read("ReplacingMergeTree", "ReplacingMergeTree(updated_at, gone) ORDER BY id");
        assert_eq!((own.version, own.deleted, own.drops_repeats), (None, None, false));
        assert_eq!(
            Engine::read("ReplacingMergeTree", "ReplacingMergeTree ORDER BY (_version, a)").version,
            None
        );
    }
}
