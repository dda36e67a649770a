//! Redshift as a target of the table writer.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use ottla_connect_core::{KeyValues, TaskContext, TaskError, Work};
use ottla_connect_data::SinkRecord;
use ottla_connectors_databases::databases::postgres::{
    Address, Connection, ConnectionError, Row, ServerError, SslMode, TlsFiles, quoted,
};

use super::{keys, sql};
use crate::tables::names::{listed, literal, plain};
use crate::tables::service::Purpose;
use crate::tables::settings::{MODE, NAMES, REPLACES};
use crate::tables::warehouse::Warehouse;
use crate::tables::{
    Abilities, Action, Alteration, Batch, Cell, Change, Column, FRESH, Field, FlushMode, Mode, Outcome,
    Owners, Partition, Replacing, Row as TableRow, Stored, Table, TableSettings, Target, Type, fields,
};

/// Redshift cuts longer names.
pub(super) const NAME_BYTES_MAX: usize = 127;

/// A statement may wait in a queue, and for locks.
const STATEMENT_LIMIT: Duration = Duration::from_secs(600);

/// After so many bad rows of a batch the search pauses, so that the task stays in its group.
const SEARCHED_ROWS_MAX: usize = 20;

const KAFKA_COLUMNS: [&str; 3] = ["__connect_topic", "__connect_partition", "__connect_offset"];

pub(super) struct Redshift {
    /// See [`REPLACES`].
    replaces: bool,
    pub(super) owners: Owners,
    connection: Connection,
    /// How long a statement may take.
    pub(super) limit: Duration,
    /// Whether the next reply would be that of an earlier statement.
    pub(super) is_unanswered: bool,
    purpose: Purpose,
    connector: String,
    /// That of the tables and of `ottla_offsets`.
    pub(super) schema: String,
    shape: Shape,
    /// For each table and partition, the position that this task has seen or stored last.
    positions: HashMap<(String, Partition), Option<i64>>,
    /// For each table that was described, the expressions of its columns with defaults.
    defaults: HashMap<String, HashMap<String, String>>,
}

/// What the settings make of topics and records.
struct Shape {
    table_format: String,
    has_plain_names: bool,
    key_mode: String,
    key_fields: Vec<String>,
    fields: Vec<String>,
    deletes: bool,
}

impl Warehouse for Redshift {
    const WITHOUT_EFFECT: &[&str] = keys::WITHOUT_EFFECT;

    /// Reads the settings, and logs in.
    async fn open(context: &TaskContext, purpose: Purpose) -> Result<(Self, TableSettings), TaskError> {
        let values = KeyValues::new(keys::KEYS, &context.settings)?;
        let (address, schema, shape, settings) = read(&values);
        let connection =
            Connection::open_session(&address, &[("client_encoding", "UTF8"), ("application_name", "Ottla")])
                .await;
        let connection = connection.map_err(|error| failure(purpose, &error))?;
        let mut target = Self {
            limit: STATEMENT_LIMIT,
            is_unanswered: false,
            replaces: values.is_true(REPLACES.name),
            owners: Owners::default(),
            connection,
            purpose,
            connector: context.connector.clone(),
            schema: String::new(),
            shape,
            positions: HashMap::new(),
            defaults: HashMap::new(),
        };
        target.schema = match schema {
            Some(schema) => schema,
            None => target
                .run("SELECT current_schema()")
                .await?
                .first()
                .map_or("public", |row| text(row, 0))
                .to_owned(),
        };
        if purpose == Purpose::Writing && target.describe("ottla_offsets").await?.is_none() {
            let columns = "connector varchar(1024), target varchar(256), topic varchar(256), part integer, next_offset bigint";
            target
                .run(&format!("CREATE TABLE IF NOT EXISTS {} ({columns})", target.table("ottla_offsets")))
                .await?;
        }
        Ok((target, settings))
    }
}

impl Redshift {
    /// An error ends the transaction, since the task may go on with its other tables.
    pub(super) async fn run(&mut self, statement: &str) -> Result<Vec<Row>, TaskError> {
        let rows = self.try_run(statement).await?;
        if rows.as_ref().is_err_and(|error| error.server().is_some()) {
            drop(self.try_run("ROLLBACK").await);
        }
        rows.map_err(|error| failure(self.purpose, &error))
    }

    async fn try_run(&mut self, statement: &str) -> Result<Result<Vec<Row>, ConnectionError>, TaskError> {
        let limit = self.limit;
        if std::mem::replace(&mut self.is_unanswered, true) {
            return Err(TaskError::retriable(
                "Redshift has not responded to an earlier statement".to_owned(),
            ));
        }

        let answer = tokio::time::timeout(limit, self.connection.query(statement)).await;
        self.is_unanswered = !answer
            .as_ref()
            .is_ok_and(|rows| rows.as_ref().err().is_none_or(|error| error.server().is_some()));
        answer.map_err(|_| {
            TaskError::retriable(format!(
                "Redshift has not responded to a statement within {} s: if a lost session holds the lock on ottla_offsets, end it with \
                 pg_terminate_backend",
                limit.as_secs()
            ))
        })
    }

    /// Writes rows within a transaction. If Redshift refuses a value, that is rolled back, and the cause returned.
    async fn insert(&mut self, table: &Table, rows: &[TableRow]) -> Result<Option<String>, TaskError> {
        for statement in sql::statements(&self.table(&table.name), table, &self.defaults[&table.name], rows) {
            let Err(error) = self.try_run(&statement).await? else { continue };
            let Some(server) = error.server().filter(|server| is_about_a_value(server)) else {
                return Err(failure(self.purpose, &error));
            };
            self.run("ROLLBACK").await?;
            return Ok(Some(
                format!("Redshift rejected the row: {} {}", server.message, server.detail).trim().to_owned(),
            ));
        }
        Ok(None)
    }

    /// Commits the batches that are not refused, or returns the place of one with a bad row.
    async fn try_write(
        &mut self,
        table: &Table,
        batches: &[&Batch],
        outcomes: &[Outcome],
    ) -> Result<Option<usize>, TaskError> {
        let offsets = self.table("ottla_offsets");
        // Tasks take turns, so that none fails at its commit.
        self.run(&format!("BEGIN; LOCK {offsets}")).await?;
        for (place, batch) in
            batches.iter().enumerate().filter(|(place, _)| outcomes[*place] == Outcome::Stored)
        {
            let (partition, next) = (&batch.partition, batch.last + 1);
            let stored = self.stored_position(&table.name, partition).await?;
            if self.positions.get(&(table.name.clone(), partition.clone())) != Some(&stored) {
                return Err(TaskError::retriable(format!(
                    "another task has written {}-{} to {}",
                    partition.0, partition.1, table.name
                )));
            }
            if batch.truncates {
                // TRUNCATE would commit the transaction.
                self.run(&format!("DELETE FROM {}", self.table(&table.name))).await?;
            }
            if self.insert(table, &batch.rows).await?.is_some() {
                return Ok(Some(place));
            }
            let texts = listed([&*self.connector, &table.name, &partition.0].map(literal));
            let row = self.position_row(&table.name, partition);
            self.run(&format!(
                "DELETE {row}; INSERT INTO {offsets} VALUES ({texts}, {}, {next})",
                partition.1
            ))
            .await?;
        }
        self.run("COMMIT").await.map(|_| None)
    }

    /// Finds refused rows by halves, in transactions that are rolled back. Redshift does not name them.
    async fn bad_rows(&mut self, table: &Table, rows: &[TableRow]) -> Result<Vec<(i64, String)>, TaskError> {
        let (mut parts, mut refused) = (vec![rows], Vec::new());
        while let Some(part) = parts.pop().filter(|_| refused.len() < SEARCHED_ROWS_MAX) {
            self.run("BEGIN").await?;
            match (self.insert(table, part).await?, part) {
                (None, _) => self.run("ROLLBACK").await.map(drop)?,
                (Some(cause), [only]) => refused.push((only.offset, cause)),
                _ => parts.extend(part.chunks(part.len().div_ceil(2)).rev()),
            }
        }
        Ok(refused)
    }

    pub(super) async fn create_table(
        &mut self,
        table: &Table,
        comment: Option<String>,
    ) -> Result<(), TaskError> {
        let offsets = self.table("ottla_offsets");
        self.run(&format!("BEGIN; LOCK {offsets}")).await?;

        if self.describe(&table.name).await?.is_none() {
            self.define_table(table, comment.as_deref()).await?;
            // These belong to a table that was dropped.
            self.run(&format!("DELETE FROM {offsets} WHERE target = {}", literal(&table.name))).await?;
        }
        self.run("COMMIT").await.map(drop)
    }

    /// Creates a missing table within a transaction.
    pub(super) async fn define_table(
        &mut self,
        table: &Table,
        comment: Option<&str>,
    ) -> Result<(), TaskError> {
        let key = Some(listed(table.key.iter().map(|name| quoted(name)))).filter(|key| !key.is_empty());
        let parts = listed(
            table.columns.iter().map(sql::definition).chain(key.map(|key| format!("PRIMARY KEY ({key})"))),
        );
        self.run(&format!("CREATE TABLE {} ({parts})", self.table(&table.name))).await?;

        if let Some(comment) = comment {
            self.set_comment(&table.name, comment).await?;
            if table.name.ends_with(FRESH) {
                self.revoke_grants(&table.name).await?;
            }
        }
        Ok(())
    }

    pub(super) fn table(&self, name: &str) -> String {
        format!("{}.{}", quoted(&self.schema), quoted(name))
    }

    /// The end of a statement about the row of `ottla_offsets` for a table and a partition.
    fn position_row(&self, table: &str, (topic, index): &Partition) -> String {
        let [connector, table, topic] = [&*self.connector, table, topic].map(literal);
        format!(
            "FROM {} WHERE connector = {connector} AND target = {table} AND topic = {topic} AND part = {index}",
            self.table("ottla_offsets")
        )
    }

    async fn stored_position(
        &mut self,
        table: &str,
        partition: &Partition,
    ) -> Result<Option<i64>, TaskError> {
        let rows =
            self.run(&format!("SELECT MAX(next_offset) {}", self.position_row(table, partition))).await?;
        Ok(rows.first().and_then(|row| text(row, 0).parse().ok()))
    }
}

fn read(values: &KeyValues<'_>) -> (Address, Option<String>, Shape, TableSettings) {
    let host = values.text("aws.redshift.domain");
    let is_local = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    let usual = if is_local { SslMode::Prefer } else { SslMode::VerifyFull };
    let address = Address {
        host: host.to_owned(),
        port: values.number("aws.redshift.port"),
        user: values.text("aws.redshift.user").to_owned(),
        password: values.raw("aws.redshift.password").to_owned(),
        database: values.text("aws.redshift.database").to_owned(),
        ssl_mode: values
            .optional("ottla.redshift.sslmode")
            .map_or(usual, |_| values.choice("ottla.redshift.sslmode")),
        tls_files: TlsFiles {
            root_certificate: values.optional("ottla.redshift.sslrootcert").map(str::to_owned),
            ..TlsFiles::default()
        },
    };
    let format = values.text("table.name.format");
    let (schema, format) = format
        .split_once('.')
        .map_or((None, format), |(schema, table)| (Some(schema.to_ascii_lowercase()), table));
    let upserts =
        values.is_true("delete.enabled") || values.text("insert.mode").eq_ignore_ascii_case("upsert");
    let class = TableSettings {
        mode: if upserts { Mode::Upsert } else { Mode::Append },
        interval: Duration::from_secs(60),
        creates: values.is_true("auto.create"),
        evolves: values.is_true("auto.evolve"),
        refuses_unknown: true,
        ..TableSettings::default()
    };
    let shape = Shape {
        table_format: format.to_owned(),
        has_plain_names: values.text(NAMES.name) == "plain",
        key_mode: values.text("pk.mode").to_ascii_lowercase(),
        key_fields: values.list("pk.fields").map(str::to_owned).collect(),
        fields: values.list("fields.whitelist").map(str::to_owned).collect(),
        deletes: values.is_true("delete.enabled") || values.optional(MODE.name).is_some(),
    };
    // Redshift can neither widen a column within a transaction nor let it take null.
    (address, schema, shape, TableSettings { relaxes: false, ..class.with_keys(values) })
}

impl Target for Redshift {
    fn abilities(&self) -> Abilities {
        Abilities {
            name: "Redshift",
            announces: false,
            keeps_unavailable: true,
            streams: false,
            ignores_case: false,
            has_raw_text: false,
            batch_bytes: 16 << 20,
            joins_batches: false,
        }
    }

    fn route(&mut self, record: &SinkRecord) -> Result<Vec<String>, String> {
        let topic = &*record.record.topic;
        let topic = if self.shape.has_plain_names { &plain(topic) } else { topic };
        Ok(vec![self.column_name(&self.shape.table_format.replace("${topic}", topic))])
    }

    fn is_shared(&self, _: &str) -> bool {
        !self.shape.table_format.contains("${topic}")
    }

    fn adapt<'a>(&mut self, _: &str, record: &'a SinkRecord, change: &mut Change<'a>) -> Result<(), String> {
        let Shape { key_mode, key_fields, fields: wanted, deletes, .. } = &self.shape;
        if change.action == Action::Tombstone && !deletes {
            change.action = Action::Nothing;
        }
        let is_named =
            |field: &Field<'_>| key_fields.is_empty() || key_fields.iter().any(|name| *name == field.name);
        let mut key = match &**key_mode {
            "record_key" => fields(record.record.key.schema.as_deref(), &record.record.key.value)?,
            "record_value" => change.row.clone(),
            "kafka" => {
                let values = [
                    record.record.topic.clone().into(),
                    record.original.1.into(),
                    ottla_connect_data::Value::from(record.offset),
                ];
                let name = |place: usize| {
                    key_fields.get(place).map_or(KAFKA_COLUMNS[place], String::as_str).to_owned()
                };
                values
                    .into_iter()
                    .enumerate()
                    .map(|(place, value)| Field::added(name(place), None, value))
                    .collect()
            }
            _ => Vec::new(),
        };
        if let ([only], [name]) = (&mut key[..], &key_fields[..])
            && only.name.is_empty()
        {
            only.name = name.clone().into();
        }
        key.retain(is_named);
        change.row.retain(|field| wanted.is_empty() || wanted.iter().any(|name| *name == field.name));
        if matches!(change.action, Action::Write | Action::Update) {
            let missing: Vec<_> = key
                .iter()
                .filter(|key| change.row.iter().all(|field| field.name != key.name))
                .cloned()
                .collect();
            change.row.extend(missing);
        }
        if change.is_keyed && key_mode != "none" {
            change.key = key;
        }
        Ok(())
    }

    fn column_name(&self, field: &str) -> String {
        field[..field.floor_char_boundary(NAME_BYTES_MAX)].to_ascii_lowercase()
    }

    fn stored_type(&self, wanted: Type) -> Type {
        match wanted {
            Type::Decimal { precision: 39.., .. } | Type::Decimal { scale: 38.., .. } => Type::Text,
            // No column can be widened later.
            Type::Integer { bits: ..64, .. } => Type::INT64,
            nested if nested.is_nested() => Type::Json,
            other => other,
        }
    }

    fn can_widen(&self, _: &Column, _: &Type) -> bool {
        false
    }

    fn text_bytes_max(&self, column: &Column) -> usize {
        sql::text_bytes_max(column)
    }

    fn check(&self, column: &Column, cell: &Cell) -> Result<(), String> {
        sql::check(column, cell)
    }

    fn describe<'a>(&'a mut self, name: &'a str) -> Work<'a, Option<Table>> {
        Box::pin(async move {
            if self.replaces {
                self.read_comment(name).await?;
            }

            let place =
                format!("table_schema = {} AND table_name = {}", literal(&self.schema), literal(name));
            let query = format!(
                "SELECT column_name, COALESCE(domain_name, data_type), character_maximum_length, numeric_precision, numeric_scale, \
                 is_nullable, column_default FROM information_schema.columns WHERE {place} ORDER BY ordinal_position"
            );
            let rows = self.run(&query).await?;
            let rows = rows.iter().filter(|row| !text(row, 6).starts_with("\"identity\""));
            let defaults = rows
                .clone()
                .filter(|row| !text(row, 6).is_empty())
                .map(|row| (text(row, 0).to_owned(), text(row, 6).to_owned()));
            self.defaults.insert(name.to_owned(), defaults.collect());
            let columns: Vec<_> =
                rows.map(|row| sql::column(std::array::from_fn(|place| text(row, place)))).collect();
            if columns.is_empty() {
                return Ok(None);
            }
            let query = format!(
                "SELECT column_name FROM information_schema.key_column_usage WHERE {place} AND constraint_name IN \
                 (SELECT constraint_name FROM information_schema.table_constraints WHERE {place} AND constraint_type = 'PRIMARY KEY')"
            );
            let key = self.run(&query).await?.iter().map(|row| text(row, 0).to_owned()).collect();
            Ok(Some(Table { name: name.to_owned(), columns, key }))
        })
    }

    fn create<'a>(&'a mut self, table: &'a Table) -> Work<'a, ()> {
        Box::pin(self.create_table(table, None))
    }

    fn alter<'a>(&'a mut self, table: &'a Table, alterations: &'a [Alteration]) -> Work<'a, ()> {
        Box::pin(async move {
            for alteration in alterations {
                // If another task was faster, the next start finds its column.
                if let Alteration::Add(column) = alteration {
                    self.run(&format!(
                        "ALTER TABLE {} ADD COLUMN {}",
                        self.table(&table.name),
                        sql::definition(column)
                    ))
                    .await?;
                }
            }
            Ok(())
        })
    }

    fn replacing(&mut self) -> Option<&mut dyn Replacing> {
        if self.replaces { Some(self) } else { None }
    }

    fn settle(&mut self, _: FlushMode) -> Work<'_, Vec<Stored>> {
        // After an error in a swap the task goes on, but only a new one gets a new connection.
        let error = self
            .is_unanswered
            .then(|| TaskError::retriable("the connection to Redshift was lost".to_owned()));
        Box::pin(async { error.map_or(Ok(Vec::new()), Err) })
    }

    fn adopt<'a>(&'a mut self, _: &'a Table) -> Work<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    fn position<'a>(&'a mut self, table: &'a Table, partition: &'a Partition) -> Work<'a, Option<i64>> {
        Box::pin(async move {
            let position = self.stored_position(&table.name, partition).await?;
            self.positions.insert((table.name.clone(), partition.clone()), position);
            Ok(position)
        })
    }

    fn write<'a>(&'a mut self, table: &'a Table, batches: &'a [&'a Batch]) -> Work<'a, Vec<Outcome>> {
        Box::pin(async move {
            let mut outcomes = vec![Outcome::Stored; batches.len()];
            while let Some(place) = self.try_write(table, batches, &outcomes).await? {
                outcomes[place] = Outcome::Refused(self.bad_rows(table, &batches[place].rows).await?);
            }
            for (batch, _) in
                batches.iter().zip(&outcomes).filter(|(_, outcome)| **outcome == Outcome::Stored)
            {
                self.positions.insert((table.name.clone(), batch.partition.clone()), Some(batch.last + 1));
            }
            Ok(outcomes)
        })
    }
}

/// Redshift has the state XX000 for many of these, with a code of its own in the detail.
fn is_about_a_value(error: &ServerError) -> bool {
    let has_code = |code: &str| error.detail.lines().any(|line| line.split_whitespace().eq(["code:", code]));
    error.code.starts_with("22") || error.code == "23502" || ["8001", "8007"].into_iter().any(has_code)
}

pub(super) fn text(row: &Row, place: usize) -> &str {
    row.get(place).and_then(Option::as_deref).unwrap_or_default()
}

fn failure(purpose: Purpose, error: &ConnectionError) -> TaskError {
    let cause = error.to_string().replacen("PostgreSQL", "Redshift", 1);
    if error.server().is_some_and(|error| error.is_refusal()) {
        purpose.refusal(cause)
    } else {
        TaskError::retriable(cause)
    }
}
