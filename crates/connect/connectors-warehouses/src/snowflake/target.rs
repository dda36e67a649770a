//! Snowflake as a target of the table writer.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::LazyLock;
use std::time::Duration;

use ottla_connect_core::{KeyValues, TaskContext, TaskError, Work};
use ottla_connect_data::{Kind, Schema, SinkRecord, TimestampType, Value, header_text};
use ottla_connectors_databases::databases::postgres::quoted;
use tokio::time::{Instant, sleep};

use super::channel::{self, Channel, Lines, Skips};
use super::client::Client;
use super::keys::{self, NORMALIZES, SANITIZES};
use super::merge::{self, Merge, changes_of};
use super::naming::{resolved, sanitized};
use super::{rows, types};
use crate::tables::names::{TopicTables, listed, literal, plain};
use crate::tables::service::{Purpose, compressed};
use crate::tables::settings::{EVOLVES, NAMES, REPLACES};
use crate::tables::warehouse::Warehouse;
use crate::tables::{
    Abilities, Action, Alteration, Batch, Cell, Change, Column, Field, FlushMode, Mode, Outcome, Owners,
    Partition, Replacing, Row, Stored, Table, TableSettings, Target, Type, json,
};

const CONTENT: &str = "RECORD_CONTENT";
const METADATA: &str = "RECORD_METADATA";

/// What one request may have, compressed.
const REQUEST_BYTES_MAX: usize = 4_000_000;

/// How long a task that stops waits for Snowflake to commit its rows, and how often it asks.
const COMMIT_LIMIT: Duration = Duration::from_secs(30);
const COMMIT_POLL: Duration = Duration::from_millis(200);

/// After so long the task reads again, or it would lose its partitions. The other merges stay due.
const MERGING_LIMIT: Duration = Duration::from_secs(20);

static JSON_TEXT: LazyLock<Schema> =
    LazyLock::new(|| Schema::new(Kind::String).named("io.debezium.data.Json"));

pub(super) struct Snowflake {
    /// See [`REPLACES`].
    replaces: bool,
    pub(super) owners: Owners,
    pub(super) client: Client,
    /// The beginning of the names of channels.
    connector: String,
    shape: Shape,
    /// By the name of the table.
    feeds: BTreeMap<String, Feed>,
    /// For each table that was described, the expressions of its columns with defaults.
    defaults: HashMap<String, HashMap<String, String>>,
    skips: Skips,
    /// Whether a table is altered only if it has `ENABLE_SCHEMA_EVOLUTION`, as the Java class has it.
    asks_tables: bool,
}

/// What the settings make of topics and records.
struct Shape {
    tables: TopicTables,
    table_name: fn(&str) -> String,
    normalizes: bool,
    is_exact: bool,
    has_columns: bool,
    appends_tombstones: bool,
    /// Whether the metadata has topic, offset and partition, the record's time, and ours; none without metadata.
    metadata: Option<[bool; 4]>,
}

/// The channels for a table.
struct Feed {
    /// As it was at the last write.
    table: Table,
    lines: BTreeMap<Partition, Line>,
    /// The columns that some changes leave as they are.
    kept: BTreeSet<String>,
}

/// The channel of a partition.
struct Line {
    channel: Channel,
    /// The columns that the table had when the channel was opened.
    columns: Vec<Column>,
    /// The last offset that the table writer knows to be stored.
    reported: Option<i64>,
    /// A merge is due once this offset is committed.
    awaited: Option<i64>,
}

impl Feed {
    /// The table into which rows stream.
    fn destination(&self) -> String {
        if self.table.key.is_empty() { self.table.name.clone() } else { changes_of(&self.table.name) }
    }

    /// Asks what is committed. With `waits`, until that is all.
    async fn poll(&mut self, client: &mut Client, skips: &Skips, waits: bool) -> Result<(), TaskError> {
        let deadline = Instant::now() + COMMIT_LIMIT;
        loop {
            let open = self
                .lines
                .values_mut()
                .map(|line| &mut line.channel)
                .filter(|channel| !channel.is_committed());
            channel::poll(client, &self.table.name, open.collect(), skips).await?;
            if !waits || self.lines.values().all(|line| line.channel.is_committed()) {
                return Ok(());
            }
            if Instant::now() > deadline {
                return Err(TaskError::retriable(format!(
                    "Snowflake has not committed rows for {} in {} s",
                    self.table.name,
                    COMMIT_LIMIT.as_secs()
                )));
            }
            sleep(COMMIT_POLL).await;
        }
    }

    /// Merges the changes of channels, each committed up to an offset.
    async fn merge(
        &self,
        client: &mut Client,
        defaults: &HashMap<String, String>,
        channels: &[(String, i64)],
    ) -> Result<(), TaskError> {
        let names = [client.table(&self.table.name), client.table(&self.destination())];
        let deletion = merge::deletion(&names[1], channels);
        client
            .run(&Merge { table: &self.table, names, defaults, kept: &self.kept, channels }.statement())
            .await?;
        client.run(&deletion).await.map(drop)
    }

    /// The requests for rows, each with the offset of its last one; or the rows that are too large for any.
    fn requests(
        &self,
        batch: &Batch,
        rows: &[Row],
        requests: &mut Vec<(Lines, i64)>,
        refused: &mut Vec<(i64, String)>,
    ) {
        let (mut lines, channel) = (String::new(), &self.lines[&batch.partition].channel.name);
        for row in rows {
            match self.table.key.is_empty() {
                true => rows::write_row(&mut lines, &self.table, row),
                false => rows::write_change(&mut lines, &self.table, row, channel, batch.stamp),
            }
        }
        let request = Lines { compressed: compressed(lines.as_bytes()), length: lines.len() };
        drop(lines);
        match rows {
            [] => {}
            [.., last] if request.compressed.len() <= REQUEST_BYTES_MAX => {
                requests.push((request, last.offset))
            }
            [only] => refused.push((
                only.offset,
                "the compressed row exceeds Snowflake's maximum size of 4 MB".to_owned(),
            )),
            _ => rows
                .chunks(rows.len().div_ceil(2))
                .for_each(|half| self.requests(batch, half, requests, refused)),
        }
    }

    async fn write(
        &mut self,
        client: &mut Client,
        skips: &Skips,
        batch: &Batch,
    ) -> Result<Outcome, TaskError> {
        let (mut requests, mut refused) = (Vec::new(), Vec::new());
        self.requests(batch, &batch.rows, &mut requests, &mut refused);
        if !refused.is_empty() {
            return Ok(Outcome::Refused(refused));
        }
        let (is_keyed, destination) = (!self.table.key.is_empty(), self.destination());
        if is_keyed {
            self.kept.extend(
                batch
                    .rows
                    .iter()
                    .flat_map(|row| rows::kept(&self.table, row))
                    .map(|column| column.name.clone()),
            );
        }
        // A channel may go on with the columns that its table had at the start.
        let is_outdated = !is_keyed && self.lines[&batch.partition].columns != self.table.columns;
        if batch.truncates || is_outdated {
            self.poll(client, skips, true).await?;
        }
        let line = self.lines.get_mut(&batch.partition).expect("the table writer has asked for the position");
        if batch.truncates {
            // This fails for a task that has lost the partition, and would delete the rows of the next one.
            channel::poll(client, &self.table.name, vec![&mut line.channel], skips).await?;
            for table in BTreeSet::from([&destination, &self.table.name]).into_iter().rev() {
                client.run(&format!("DELETE FROM {}", client.table(table))).await?;
            }
        }
        if is_outdated {
            let channel = Channel::open(client, &destination, &line.channel.name).await?;
            if channel.committed != line.channel.sent {
                return Err(TaskError::retriable(format!(
                    "another writer has used the channel {}",
                    channel.name
                )));
            }
            (line.channel, line.columns) = (channel, self.table.columns.clone());
        }
        let count = requests.len();
        for (place, (request, last)) in requests.into_iter().enumerate() {
            // A row of upserts may have values of earlier records, so only the whole batch counts. A repeated change does no harm.
            let last = if place + 1 == count { Some(batch.last) } else { (!is_keyed).then_some(last) };
            line.channel.send(client, &request, last).await?;
        }
        Ok(if count == 0 { Outcome::Stored } else { Outcome::Pending })
    }
}

impl Warehouse for Snowflake {
    const NEEDS_FIELDS: bool = false;
    const WITHOUT_EFFECT: &[&str] = keys::WITHOUT_EFFECT;

    /// Reads the settings, and logs in.
    async fn open(context: &TaskContext, purpose: Purpose) -> Result<(Self, TableSettings), TaskError> {
        let (mut target, settings) = Self::new(context, purpose)?;
        let schema = format!("{}.{}", quoted(&target.client.database), quoted(&target.client.schema));
        target.client.run(&format!("SHOW TABLES IN SCHEMA {schema} LIMIT 1")).await?;
        target.client.log_in_for_streaming().await?;
        Ok((target, settings))
    }
}

impl Snowflake {
    fn new(context: &TaskContext, purpose: Purpose) -> Result<(Self, TableSettings), TaskError> {
        let values = KeyValues::new(keys::KEYS, &context.settings)?;
        let class = TableSettings {
            interval: Duration::from_secs(60),
            creates: true,
            evolves: true,
            relaxes: true,
            ..TableSettings::default()
        };
        let settings = class.with_keys(&values);
        let tables = TopicTables::read(values.text("snowflake.topic2table.map"), ':', true);
        let parts = [
            "metadata.topic",
            "metadata.offset.and.partition",
            "metadata.createtime",
            "streaming.metadata.connectorPushTime",
        ];
        let shape = Shape {
            tables: tables.map_err(|cause| TaskError::Stop(format!("snowflake.topic2table.map: {cause}")))?,
            table_name: match (values.text(NAMES.name), values.is_true(SANITIZES)) {
                (_, true) => sanitized,
                ("plain", _) => |topic| plain(topic).to_ascii_uppercase(),
                _ => str::to_owned,
            },
            normalizes: values.is_true(NORMALIZES),
            is_exact: settings.is_exact,
            has_columns: values.is_true("snowflake.enable.schematization"),
            appends_tombstones: settings.mode == Mode::Append
                && values.text("behavior.on.null.values").eq_ignore_ascii_case("default"),
            metadata: values
                .is_true("snowflake.metadata.all")
                .then(|| parts.map(|part| values.is_true(&format!("snowflake.{part}")))),
        };
        let target = Self {
            replaces: values.is_true(REPLACES.name),
            owners: Owners::default(),
            client: Client::new(&values, purpose)?,
            connector: sanitized(&context.connector),
            shape,
            feeds: BTreeMap::new(),
            defaults: HashMap::new(),
            skips: Skips { warnings: context.warnings.clone(), are_tolerated: context.leaves_out },
            asks_tables: values.optional(EVOLVES.name).is_none(),
        };
        Ok((target, settings))
    }

    pub(super) fn creation(&self, table: &Table) -> String {
        let key = Some(listed(table.key.iter().map(|name| quoted(name)))).filter(|key| !key.is_empty());
        let parts =
            listed(table.columns.iter().map(definition).chain(key.map(|key| format!("PRIMARY KEY ({key})"))));
        let evolution = if self.asks_tables { " ENABLE_SCHEMA_EVOLUTION = TRUE" } else { "" };
        // With the log, a merge would skip a row that fails, and succeed.
        let logging = if table.key.is_empty() { " ERROR_LOGGING = TRUE" } else { "" };
        format!("CREATE TABLE IF NOT EXISTS {} ({parts}){evolution}{logging}", self.client.table(&table.name))
    }

    /// A column of `SHOW TABLES`; none if the table is missing.
    pub(super) async fn property(&mut self, table: &str, name: &str) -> Result<Option<String>, TaskError> {
        let schema = format!("{}.{}", quoted(&self.client.database), quoted(&self.client.schema));
        let found =
            self.client.run(&format!("SHOW TABLES LIKE {} IN SCHEMA {schema}", literal(table))).await?;
        Ok(found
            .rows
            .iter()
            .find(|row| found.value(row, "name") == table)
            .map(|row| found.value(row, name).to_owned()))
    }

    /// Forgets the channels of a table whose rows are of no more use, and drops its changes.
    pub(super) async fn drop_feed(&mut self, table: &str) -> Result<(), TaskError> {
        self.feeds.remove(table);
        // A user's table may have that name.
        if self
            .describe(&changes_of(table))
            .await?
            .is_none_or(|found| [merge::CHANNEL, merge::KEPT].iter().any(|name| found.place(name).is_none()))
        {
            return Ok(());
        }
        self.client
            .run(&format!("DROP TABLE IF EXISTS {}", self.client.table(&changes_of(table))))
            .await
            .map(drop)
    }

    /// Merges what an earlier task has streamed. It may have added columns, too.
    async fn merge_leftovers(&mut self, table: &Table, channel: &Channel) -> Result<(), TaskError> {
        let Some(committed) = channel.committed else { return Ok(()) };
        let changes = self.client.table(&changes_of(&table.name));
        let found = self.client.run(&merge::leftovers(&changes, &channel.name)).await?.rows;
        if found.is_empty() {
            return Ok(());
        }
        let objects = found
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(|kept| serde_json::from_str::<BTreeMap<String, bool>>(&kept).ok());
        let kept = objects.flat_map(BTreeMap::into_keys).collect();
        let described = self
            .describe(&table.name)
            .await?
            .ok_or_else(|| TaskError::retriable(format!("the table {} no longer exists", table.name)))?;
        let feed =
            Feed { table: Table { key: table.key.clone(), ..described }, lines: BTreeMap::new(), kept };
        feed.merge(&mut self.client, &self.defaults[&table.name], &[(channel.name.clone(), committed)]).await
    }
}

impl Target for Snowflake {
    fn abilities(&self) -> Abilities {
        Abilities {
            name: "Snowflake",
            announces: false,
            keeps_unavailable: true,
            streams: true,
            ignores_case: true,
            has_raw_text: false,
            batch_bytes: 8 << 20,
            joins_batches: false,
        }
    }

    fn route(&mut self, record: &SinkRecord) -> Result<Vec<String>, String> {
        let topic = &*record.record.topic;
        Ok(vec![self.shape.tables.table(topic).map_or_else(|| (self.shape.table_name)(topic), resolved)])
    }

    fn is_shared(&self, table: &str) -> bool {
        self.shape.tables.is_shared(|name| resolved(name) == table)
    }

    fn adapt<'a>(&mut self, _: &str, record: &'a SinkRecord, change: &mut Change<'a>) -> Result<(), String> {
        let shape = &self.shape;
        if change.action == Action::Tombstone && shape.appends_tombstones && shape.metadata.is_some() {
            change.action = Action::Write;
        } else if !matches!(change.action, Action::Write | Action::Update) {
            return Ok(());
        } else if !shape.has_columns || change.row.first().is_some_and(|field| field.name.is_empty()) {
            let (value, mut content) = (&record.record.value, String::new());
            json::write(&mut content, value.schema.as_deref(), &value.value, shape.is_exact)?;
            change.row = vec![Field::added(CONTENT, Some(&JSON_TEXT), content)];
        }
        change.row.extend(shape.metadata.map(|parts| Field::added(METADATA, None, metadata(record, parts))));
        Ok(())
    }

    fn column_name(&self, field: &str) -> String {
        if self.shape.normalizes { resolved(field) } else { field.to_owned() }
    }

    fn stored_type(&self, wanted: Type) -> Type {
        types::stored(wanted, self.shape.is_exact)
    }

    fn can_widen(&self, column: &Column, wider: &Type) -> bool {
        matches!((&column.kind, wider), (Type::Decimal { scale, .. }, Type::Decimal { scale: new, .. }) if scale == new)
    }

    fn check(&self, column: &Column, cell: &Cell) -> Result<(), String> {
        types::check(column, cell)
    }

    fn describe<'a>(&'a mut self, name: &'a str) -> Work<'a, Option<Table>> {
        Box::pin(async move {
            if self.replaces {
                self.read_comment(name).await?;
            }

            let Ok(found) =
                self.client.try_run(&format!("DESCRIBE TABLE {}", self.client.table(name))).await?
            else {
                return Ok(None);
            };
            let (mut table, mut defaults) =
                (Table { name: name.to_owned(), ..Table::default() }, HashMap::new());
            for row in &found.rows {
                let [name, spelling, kind, nullable, default, key] =
                    ["name", "type", "kind", "null?", "default", "primary key"]
                        .map(|part| found.value(row, part));
                if kind != "COLUMN" || default.starts_with("IDENTITY") {
                    continue;
                }
                let (is_nullable, has_default) = (nullable == "Y", !default.is_empty());
                table.columns.push(Column {
                    name: name.to_owned(),
                    kind: types::kind(spelling),
                    is_nullable,
                    has_default,
                    spelling: spelling.to_owned(),
                });
                table.key.extend((key == "Y").then(|| name.to_owned()));
                defaults.extend(has_default.then(|| (name.to_owned(), default.to_owned())));
            }
            self.defaults.insert(name.to_owned(), defaults);
            Ok(Some(table))
        })
    }

    fn create<'a>(&'a mut self, table: &'a Table) -> Work<'a, ()> {
        let statement = self.creation(table);
        Box::pin(async move { self.client.run(&statement).await.map(drop) })
    }

    fn alter<'a>(&'a mut self, table: &'a Table, alterations: &'a [Alteration]) -> Work<'a, ()> {
        Box::pin(async move {
            if self.asks_tables
                && self.property(&table.name, "enable_schema_evolution").await?.as_deref() == Some("N")
            {
                return Ok(());
            }
            for alteration in alterations {
                let name = quoted(&alteration.column().name);
                let change = match alteration {
                    Alteration::Add(column) => format!("ADD COLUMN IF NOT EXISTS {}", definition(column)),
                    Alteration::Widen(column) => {
                        format!("ALTER COLUMN {name} SET DATA TYPE {}", types::spelling(&column.kind))
                    }
                    Alteration::AllowNull(_) => format!("ALTER COLUMN {name} DROP NOT NULL"),
                };
                self.client.run(&format!("ALTER TABLE {} {change}", self.client.table(&table.name))).await?;
            }
            Ok(())
        })
    }

    fn replacing(&mut self) -> Option<&mut dyn Replacing> {
        if self.replaces { Some(self) } else { None }
    }

    fn adopt<'a>(&'a mut self, table: &'a Table) -> Work<'a, ()> {
        Box::pin(async move {
            let name = &table.name;
            if self.asks_tables
                && matches!(
                    self.client.try_run(&format!("DESCRIBE PIPE {}", self.client.table(name))).await,
                    Ok(Ok(_))
                )
            {
                return Err(TaskError::Stop(format!(
                    "the table {name} has a user-defined pipe of the same name, which only Snowflake's Java \
                     connector can write through: set ottla.runtime=java"
                )));
            }
            if !table.key.is_empty() {
                self.client.run(&merge::creation(&self.client.table(&changes_of(&table.name)))).await?;
            }
            self.feeds.insert(
                table.name.clone(),
                Feed { table: table.clone(), lines: BTreeMap::new(), kept: BTreeSet::new() },
            );
            Ok(())
        })
    }

    fn position<'a>(&'a mut self, table: &'a Table, partition: &'a Partition) -> Work<'a, Option<i64>> {
        Box::pin(async move {
            let name = format!("{}_{}_{}", self.connector, partition.0, partition.1).to_uppercase();
            let channel =
                Channel::open(&mut self.client, &self.feeds[&table.name].destination(), &name).await?;
            if !table.key.is_empty() {
                self.merge_leftovers(table, &channel).await?;
            }
            if channel.errors > 0 {
                let text = format!(
                    "Snowflake has skipped {} rows of the channel {name} so far: SELECT * FROM ERROR_TABLE({}) shows them",
                    channel.errors,
                    self.feeds[&table.name].destination()
                );
                self.skips.warnings.condition(format!("skipped:{name}"), text);
            }
            let committed = channel.committed;
            let line = Line { channel, columns: table.columns.clone(), reported: committed, awaited: None };
            self.feeds
                .get_mut(&table.name)
                .expect("the table was adopted")
                .lines
                .insert(partition.clone(), line);
            Ok(committed.map(|last| last + 1))
        })
    }

    fn write<'a>(&'a mut self, table: &'a Table, batches: &'a [&'a Batch]) -> Work<'a, Vec<Outcome>> {
        Box::pin(async move {
            let feed = self.feeds.get_mut(&table.name).expect("the table was adopted");
            feed.table.clone_from(table);
            if let Some(column) =
                table.columns.iter().find(|column| table.key.is_empty() && column.kind == Type::Bytes)
            {
                let text = format!(
                    "binary values for the column {} of {} are sent as hexadecimal digits, which some accounts read as base64: compare a \
                     value with its source",
                    column.name, table.name
                );
                self.skips.warnings.condition(format!("binary:{}", table.name), text);
            }
            let mut outcomes = Vec::new();
            for batch in batches {
                outcomes.push(feed.write(&mut self.client, &self.skips, batch).await?);
            }
            Ok(outcomes)
        })
    }

    fn settle(&mut self, flush_mode: FlushMode) -> Work<'_, Vec<Stored>> {
        Box::pin(async move {
            let (mut stored, deadline) = (Vec::new(), Instant::now() + MERGING_LIMIT);
            for (name, feed) in &mut self.feeds {
                feed.poll(&mut self.client, &self.skips, flush_mode == FlushMode::Last).await?;
                if !feed.table.key.is_empty() {
                    for line in feed
                        .lines
                        .values_mut()
                        .filter(|line| flush_mode != FlushMode::None && line.reported < line.channel.sent)
                    {
                        line.awaited = line.awaited.or(line.channel.sent);
                    }
                    let has_time = flush_mode == FlushMode::Last || Instant::now() < deadline;
                    let is_due = has_time && feed.lines.values().any(|line| line.awaited.is_some());
                    if !is_due || feed.lines.values().any(|line| line.channel.committed < line.awaited) {
                        continue;
                    }
                    let changed = feed.lines.values().filter(|line| line.reported < line.channel.committed);
                    let channels: Vec<_> = changed
                        .filter_map(|line| Some((line.channel.name.clone(), line.channel.committed?)))
                        .collect();
                    feed.merge(&mut self.client, &self.defaults[name], &channels).await?;
                }
                for (partition, line) in
                    feed.lines.iter_mut().filter(|(_, line)| line.reported < line.channel.committed)
                {
                    (line.reported, line.awaited) = (line.channel.committed, None);
                    stored.extend(line.reported.map(|last| Stored {
                        table: name.clone(),
                        partition: partition.clone(),
                        last,
                    }));
                }
            }
            Ok(stored)
        })
    }

    fn revoked(&mut self, partitions: &[Partition]) {
        self.feeds
            .values_mut()
            .for_each(|feed| feed.lines.retain(|partition, _| !partitions.contains(partition)));
    }
}

fn definition(column: &Column) -> String {
    let kind = if column.name == CONTENT { &Type::Json } else { &column.kind };
    format!(
        "{} {}{}",
        quoted(&column.name),
        types::spelling(kind),
        if column.is_nullable { "" } else { " NOT NULL" }
    )
}

/// The column `RECORD_METADATA`.
fn metadata(record: &SinkRecord, [has_topic, has_offset, has_time, has_push_time]: [bool; 4]) -> Value {
    let time =
        if record.timestamp_type == TimestampType::LogAppendTime { "LogAppendTime" } else { "CreateTime" };
    let header =
        |header: &ottla_connect_data::Header| (header.key.clone().into(), header_value(&header.value));
    let headers: Vec<(Value, Value)> = record.record.headers.0.iter().map(header).collect();
    let members: [(bool, &str, Value); 7] = [
        (has_topic, "topic", record.record.topic.clone().into()),
        (has_offset, "offset", record.offset.into()),
        (has_offset, "partition", record.original.1.into()),
        (has_time, time, record.record.timestamp.into()),
        (has_push_time, "SnowflakeConnectorPushTime", ottla_io::now_ms().into()),
        (true, "key", record.record.key.value.clone()),
        (!headers.is_empty(), "headers", ottla_connect_data::with_distinct_keys(headers).into()),
    ];
    let wanted = members.into_iter().filter(|(is_wanted, _, value)| *is_wanted && !value.is_null());
    Value::Map(wanted.map(|(_, name, value)| (name.into(), value)).collect())
}

fn header_value(header: &ottla_connect_data::SchemaAndValue) -> Value {
    if header.value.is_null() {
        Value::Null
    } else {
        header_text(header.schema.as_deref(), &header.value).into()
    }
}
