//! BigQuery as a target of the table writer.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use ottla_connect_core::{KeyValues, TaskContext, TaskError, Warnings, Work};
use ottla_connect_data::{Kind, Schema, SinkRecord, Struct, logical};
use ottla_connectors_http::cloud::google::{CREDENTIALS, GoogleKeys, GoogleLogin};
use ottla_connectors_http::cloud::grpc::{Channel, ChannelOptions};
use ottla_http::Proxy;
use ottla_http::percent::encode_form;
use serde_json::{Value, json};

use super::keys::{self, ENDPOINT, STORAGE_ENDPOINT};
use super::rest::Rest;
use super::storage::{Appended, Rows, Storage};
use super::{rows, schema};
use crate::tables::names::{TopicTables, plain};
use crate::tables::service::{self, Purpose};
use crate::tables::settings::{MODE, REPLACES};
use crate::tables::warehouse::Warehouse;
use crate::tables::{
    Abilities, Action, Alteration, Batch, Cell, Change, Column, Field, Mode, Outcome, Owners, Partition,
    Replacing, Table, TableSettings, Target, Type,
};

/// A batch is one request, which may have 20 MB.
const BATCH_BYTES: usize = 4 << 20;
const ROW_BYTES_MAX: usize = 10_000_000;

const KEY_COLUMNS_MAX: usize = 16;

static KAFKA_DATA: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    let parts = [
        ("topic", Kind::String.into()),
        ("partition", Kind::Int32.into()),
        ("offset", Kind::Int64.into()),
        ("insertTime", logical::timestamp()),
    ];
    Schema::of_fields(parts.map(|(name, schema): (_, Schema)| ottla_connect_data::Field::new(name, schema)))
        .shared()
});

/// The name of a table is `TABLE`, or `DATASET:TABLE`.
pub(super) struct BigQuery {
    /// See [`REPLACES`].
    replaces: bool,
    pub(super) owners: Owners,
    pub(super) rest: Rest,
    storage: Storage,
    pub(super) project: String,
    dataset: String,
    shape: Shape,
    /// The primary key of each table that was described.
    declared_keys: HashMap<String, Vec<String>>,
    /// For each table and partition, the stream that this task has created, and how many rows it has.
    streams: HashMap<(String, Partition), (String, i64)>,
    warnings: Warnings,
    leaves_out: bool,
}

/// What the settings make of topics and records.
struct Shape {
    tables: TopicTables,
    has_plain_tables: bool,
    has_plain_columns: bool,
    /// The type of decimals, if types are those of the Java class.
    class_decimals: Option<Type>,
    deletes: bool,
    key_column: Option<String>,
    data_column: Option<String>,
    partitioning: Option<Value>,
    clustering: Vec<String>,
}

impl Warehouse for BigQuery {
    const WITHOUT_EFFECT: &[&str] = keys::WITHOUT_EFFECT;

    /// Reads the settings, and logs in.
    async fn open(context: &TaskContext, purpose: Purpose) -> Result<(Self, TableSettings), TaskError> {
        let (target, settings) = Self::new(context, purpose)?;
        if purpose == Purpose::Inspection {
            // Rights on the tables alone are enough to write.
            target
                .rest
                .call(
                    "GET",
                    &format!("projects/{}/datasets/{}", target.project, encode_form(&target.dataset)),
                    None,
                    &[403],
                )
                .await?;
        }
        if purpose == Purpose::Inspection && target.replaces {
            target.dry_run("SELECT 1").await?;
        }
        target.rest.login.token().await?;
        Ok((target, settings))
    }
}

impl BigQuery {
    fn new(context: &TaskContext, purpose: Purpose) -> Result<(Self, TableSettings), TaskError> {
        let values = KeyValues::new(keys::KEYS, &context.settings)?;
        let upserts = values.is_true("upsertEnabled") || values.is_true("deleteEnabled");
        let class = TableSettings {
            mode: if upserts { Mode::Upsert } else { Mode::Append },
            creates: values.is_true("autoCreateTables"),
            evolves: values.is_true("allowNewBigQueryFields"),
            relaxes: values.is_true("allowBigQueryRequiredFieldRelaxation"),
            refuses_unknown: !values.is_true("ignoreUnknownFields"),
            ..TableSettings::default()
        };
        let settings = class.with_keys(&values);
        let (login, options) = (login(&values)?, service::options(&values, Proxy::Environment)?);
        let endpoint = values.text(STORAGE_ENDPOINT);
        let (protocol, host) = endpoint.split_once("://").unwrap_or(("https", endpoint));
        let channel = Channel::new(
            host,
            ChannelOptions {
                is_encrypted: protocol != "http",
                tls: options.tls.clone(),
                ..ChannelOptions::default()
            },
        );
        let channel = channel.map_err(|cause| TaskError::Stop(format!("{STORAGE_ENDPOINT}: {cause}")))?;
        let target = Self {
            replaces: values.is_true(REPLACES.name),
            owners: Owners::default(),
            rest: Rest {
                http: service::connect(ENDPOINT, values.text(ENDPOINT), options)?,
                login: login.clone(),
                purpose,
            },
            storage: Storage::new(channel, login),
            project: values.text("project").to_owned(),
            dataset: values.text("defaultDataset").to_owned(),
            shape: Shape::read(&values, settings.is_exact)?,
            declared_keys: HashMap::new(),
            streams: HashMap::new(),
            warnings: context.warnings.clone(),
            leaves_out: context.leaves_out,
        };
        // The Java class knows Debezium's times, too.
        Ok((target, TableSettings { is_exact: true, ..settings }))
    }

    fn dataset_and_table<'a>(&'a self, name: &'a str) -> (&'a str, &'a str) {
        name.split_once(':').unwrap_or((&self.dataset, name))
    }

    /// The name of a table in both APIs.
    fn resource(&self, name: &str) -> String {
        let (dataset, table) = self.dataset_and_table(name);
        format!("projects/{}/datasets/{dataset}/tables/{table}", self.project)
    }

    pub(super) fn path(&self, name: &str) -> String {
        self.resource(name)
            .split('/')
            .map(|part| encode_form(part).replace('+', "%20"))
            .collect::<Vec<_>>()
            .join("/")
    }

    pub(super) async fn create_table(
        &self,
        table: &Table,
        description: Option<String>,
    ) -> Result<(), TaskError> {
        if table.key.len() > KEY_COLUMNS_MAX {
            return Err(TaskError::Stop(format!(
                "the key for {} exceeds BigQuery's maximum of {KEY_COLUMNS_MAX} columns",
                table.name
            )));
        }
        let (dataset, name) = self.dataset_and_table(&table.name);
        let mut resource = json!({
            "tableReference": {"projectId": self.project, "datasetId": dataset, "tableId": name},
            "schema": {"fields": table.columns.iter().map(schema::field).collect::<Value>()},
        });
        // A changed row has no one time of arrival, nor has one that a swap has written.
        let has_arrivals = table.key.is_empty() && description.is_none();
        if let Some(description) = description {
            resource["description"] = description.into();
        }
        if !table.key.is_empty() {
            resource["tableConstraints"] = json!({"primaryKey": {"columns": table.key}});
        }
        if let Some(partitioning) =
            self.shape.partitioning.as_ref().filter(|by| has_arrivals || by.get("field").is_some())
        {
            resource["timePartitioning"] = partitioning.clone();
        }
        let sorts = |column: &&Column| {
            table.is_key(column) && !matches!(column.kind, Type::Bytes | Type::Time | Type::Float64)
        };
        let key = table.columns.iter().filter(sorts).take(4).map(|column| column.name.clone()).collect();
        let clustering = if self.shape.clustering.is_empty() { &key } else { &self.shape.clustering };
        if !clustering.is_empty() {
            resource["clustering"] = json!({"fields": clustering});
        }
        let path = format!("projects/{}/datasets/{}/tables", self.project, encode_form(dataset));
        self.rest.call("POST", &path, Some(&resource), &[409]).await.map(drop)
    }

    /// The name of a table in SQL.
    pub(super) fn quoted(&self, name: &str) -> String {
        let (dataset, table) = self.dataset_and_table(name);
        format!("`{}.{dataset}.{table}`", self.project)
    }

    /// Streams and connections belong to the table that had this name when they began.
    pub(super) fn forget_streams(&mut self, name: &str) {
        self.streams.retain(|(table, _), _| table != name);
        self.storage.disconnect(&self.resource(name));
    }

    async fn truncate(&self, name: &str) -> Result<(), TaskError> {
        let query = json!({"query": format!("TRUNCATE TABLE {}", self.quoted(name)), "useLegacySql": false, "timeoutMs": 200_000});
        let path = format!("projects/{}/queries", self.project);
        let answer = match self.rest.attempt("POST", &path, Some(&query), &[400, 403]).await? {
            Ok(answer) => answer,
            Err(cause) => {
                let role = format!("grant {} the role BigQuery Job User, or ", self.rest.login.account());
                let text = format!(
                    "the source table was emptied by TRUNCATE, but {name} keeps the old rows: {cause}; {}drop the table and re-snapshot the \
                     source table",
                    if cause.contains("403") { &role } else { "" }
                );
                self.warnings.incident(format!("truncate:{name}"), &text);
                return if self.leaves_out { Ok(()) } else { Err(TaskError::Stop(text)) };
            }
        };
        match (answer["jobComplete"] == true, answer["errors"][0]["message"].as_str()) {
            (true, None) => Ok(()),
            (_, cause) => Err(TaskError::retriable(format!(
                "BigQuery failed to empty {name}: {}",
                cause.unwrap_or("the operation timed out")
            ))),
        }
    }

    async fn write_one(&mut self, table: &Table, batch: &Batch) -> Result<Outcome, TaskError> {
        let encode =
            || batch.rows.iter().map(|row| rows::encode(table, row, batch.stamp)).collect::<Vec<_>>();
        let encoded = encode();
        let too_large = batch.rows.iter().zip(&encoded).filter(|(_, row)| row.len() > ROW_BYTES_MAX);
        let refused: Vec<_> = too_large
            .map(|(row, _)| (row.offset, "the row exceeds BigQuery's maximum size of 10 MB".to_owned()))
            .collect();
        if !refused.is_empty() {
            return Ok(Outcome::Refused(refused));
        }
        if batch.truncates {
            self.truncate(&table.name).await?;
        }
        if encoded.is_empty() {
            return Ok(Outcome::Stored);
        }
        let (stream, offset) = batch
            .handle
            .rsplit_once(':')
            .map_or(("_default", None), |(stream, offset)| (stream, offset.parse().ok()));
        let (streams, descriptor) =
            (format!("{}/streams", self.resource(&table.name)), rows::descriptor(table));
        let bears_repeat = offset.is_some() || !table.key.is_empty();
        let rows = Rows {
            stream: &format!("{streams}/{stream}"),
            offset,
            descriptor: &descriptor,
            rows: encoded,
            bears_repeat,
        };
        let mut appended = self.storage.append(rows).await?;
        let own = (table.name.clone(), batch.partition.clone());
        if let Appended::StreamGone(cause) = &appended {
            self.streams.remove(&own);
            if batch.is_repeat {
                let (name, (topic, index)) = &own;
                let text = format!(
                    "{name} may contain the records {} to {} of {topic}-{index} twice: their write stream no longer exists ({cause})",
                    batch.first, batch.last
                );
                self.warnings.incident(format!("stream:{name}:{topic}:{index}"), text);
            }
            let rows = Rows {
                stream: &format!("{streams}/_default"),
                offset: None,
                descriptor: &descriptor,
                rows: encode(),
                bears_repeat: false,
            };
            appended = self.storage.append(rows).await?;
        }
        if let Appended::Refused(rows) = appended {
            let refusal = |(place, cause): (usize, String)| {
                Some((batch.rows.get(place)?.offset, format!("BigQuery rejected the row: {cause}")))
            };
            return Ok(Outcome::Refused(rows.into_iter().filter_map(refusal).collect()));
        }
        // How many rows an earlier task has given its stream is not known, so that stream is not used again.
        if let Some((_, count)) = self.streams.get_mut(&own).filter(|(known, _)| known == stream) {
            *count += batch.rows.len() as i64;
        }
        Ok(Outcome::Stored)
    }
}

fn login(values: &KeyValues<'_>) -> Result<GoogleLogin, TaskError> {
    let (key, source) = (values.optional("keyfile"), values.text("keySource"));
    if key.is_none() && values.text(ENDPOINT).starts_with("http://") {
        return Ok(GoogleLogin::NONE);
    }
    let from = |wanted: &str| ("keyfile", key.filter(|_| source.eq_ignore_ascii_case(wanted)));
    GoogleLogin::read(GoogleKeys {
        json: from("JSON"),
        file: from("FILE"),
        credentials: values.text(CREDENTIALS.name),
    })
}

impl Shape {
    fn read(values: &KeyValues<'_>, is_exact: bool) -> Result<Self, TaskError> {
        let tables = TopicTables::read(values.text("topic2TableMap"), ':', false);
        let mut partitioning = json!({"type": values.text("timePartitioningType").to_ascii_uppercase()});
        for (key, member) in
            [("timestampPartitionFieldName", "field"), ("partitionExpirationMs", "expirationMs")]
        {
            values.optional(key).into_iter().for_each(|value| partitioning[member] = value.into());
        }
        let decimals = match values.text("decimalHandlingMode") {
            "NUMERIC" => schema::NUMERIC,
            "BIGNUMERIC" => schema::BIG_NUMERIC,
            _ => Type::Float64,
        };
        Ok(Self {
            tables: tables.map_err(|cause| TaskError::Stop(format!("topic2TableMap: {cause}")))?,
            // Beside a map, the Java class leaves other topics as they are.
            has_plain_tables: values.is_true("sanitizeTopics")
                && (is_exact || values.optional("topic2TableMap").is_none()),
            has_plain_columns: values.is_true("sanitizeFieldNames"),
            class_decimals: (!is_exact).then_some(decimals),
            deletes: values.is_true("deleteEnabled") || values.optional(MODE.name).is_some(),
            key_column: values.optional("kafkaKeyFieldName").map(str::to_owned),
            data_column: values.optional("kafkaDataFieldName").map(str::to_owned),
            partitioning: Some(partitioning).filter(|partitioning| partitioning["type"] != "NONE"),
            clustering: values.list("clusteringPartitionFieldNames").map(str::to_owned).collect(),
        })
    }
}

impl Target for BigQuery {
    fn abilities(&self) -> Abilities {
        Abilities {
            name: "BigQuery",
            announces: true,
            keeps_unavailable: false,
            streams: false,
            ignores_case: true,
            has_raw_text: false,
            batch_bytes: BATCH_BYTES,
            joins_batches: false,
        }
    }

    fn route(&mut self, record: &SinkRecord) -> Result<Vec<String>, String> {
        let topic = &*record.record.topic;
        let name = match self.shape.tables.table(topic) {
            Some(table) => table.to_owned(),
            None if self.shape.has_plain_tables => topic.split(':').map(plain).collect::<Vec<_>>().join(":"),
            None => topic.to_owned(),
        };
        match name.contains(['.', '/', '`']) {
            true => Err(format!(
                "BigQuery does not allow the table name {name}: set sanitizeTopics=true, or topic2TableMap"
            )),
            false => Ok(vec![name]),
        }
    }

    fn is_shared(&self, table: &str) -> bool {
        self.shape.tables.is_shared(|name| name == table)
    }

    fn adapt<'a>(&mut self, _: &str, record: &'a SinkRecord, change: &mut Change<'a>) -> Result<(), String> {
        if change.action == Action::Tombstone && !self.shape.deletes {
            change.action = Action::Nothing;
        }
        if matches!(change.action, Action::Write | Action::Update) {
            change
                .row
                .extend(self.shape.key_column.clone().map(|name| Field::whole(name, &record.record.key)));
            if let Some(name) = self.shape.data_column.clone() {
                let values = vec![
                    record.record.topic.clone().into(),
                    record.original.1.into(),
                    record.offset.into(),
                    ottla_io::now_ms().into(),
                ];
                change.row.push(Field::added(name, None, Struct::new(Arc::clone(&KAFKA_DATA), values)));
            }
        }
        Ok(())
    }

    fn column_name(&self, field: &str) -> String {
        if self.shape.has_plain_columns { plain(field) } else { field.to_owned() }
    }

    fn stored_type(&self, wanted: Type) -> Type {
        match (wanted, &self.shape.class_decimals) {
            (Type::Decimal { .. }, Some(kind)) => kind.clone(),
            (Type::Timestamp { .. }, Some(_)) => Type::ZONED,
            (Type::Json, Some(_)) => Type::Text,
            (wanted, _) => schema::stored(wanted),
        }
    }

    fn can_widen(&self, column: &Column, wider: &Type) -> bool {
        schema::can_patch(&column.kind, wider)
    }

    fn check(&self, _: &Column, _: &Cell) -> Result<(), String> {
        // BigQuery changes no value in silence, and names all bad rows of a batch at once.
        Ok(())
    }

    fn describe<'a>(&'a mut self, name: &'a str) -> Work<'a, Option<Table>> {
        Box::pin(async move {
            let Some(found) = self.load(name).await? else {
                return Ok(None);
            };
            let key: Vec<String> =
                serde_json::from_value(found["tableConstraints"]["primaryKey"]["columns"].clone())
                    .unwrap_or_default();
            self.declared_keys.insert(name.to_owned(), key.clone());
            Ok(Some(Table {
                name: name.to_owned(),
                columns: schema::columns(&found["schema"]["fields"]),
                key,
            }))
        })
    }

    fn create<'a>(&'a mut self, table: &'a Table) -> Work<'a, ()> {
        Box::pin(self.create_table(table, None))
    }

    fn alter<'a>(&'a mut self, table: &'a Table, alterations: &'a [Alteration]) -> Work<'a, ()> {
        Box::pin(async move {
            let path = self.path(&table.name);
            let mut found = self.rest.call("GET", &path, None, &[]).await?.unwrap_or_default();
            let before =
                Some(found["schema"]["fields"].take()).filter(Value::is_array).unwrap_or_else(|| json!([]));
            let mut fields = before.clone();
            alterations.iter().for_each(|alteration| schema::alter(&mut fields, alteration));
            if fields != before {
                self.rest
                    .call(
                        "PATCH",
                        &path,
                        Some(&json!({"etag": found["etag"], "schema": {"fields": fields}})),
                        &[],
                    )
                    .await?;
            }
            Ok(())
        })
    }

    fn replacing(&mut self) -> Option<&mut dyn Replacing> {
        if self.replaces { Some(self) } else { None }
    }

    fn adopt<'a>(&'a mut self, table: &'a Table) -> Work<'a, ()> {
        let adopted = match table.key.is_empty() || !self.declared_keys[&table.name].is_empty() {
            true => Ok(()),
            false => Err(TaskError::Stop(format!(
                "{0} has no primary key, which upserts require: run ALTER TABLE {0} ADD PRIMARY KEY ({1}) NOT ENFORCED, or set \
                 ottla.runtime=java to use the Java connector's MERGE statements",
                table.name,
                table.key.join(", ")
            ))),
        };
        Box::pin(async { adopted })
    }

    fn handle<'a>(&'a mut self, table: &'a Table, batch: &'a Batch) -> Work<'a, String> {
        Box::pin(async move {
            // A repeat that empties the table again must also write its rows again.
            if !table.key.is_empty() || batch.truncates {
                return Ok(String::new());
            }
            let own = (table.name.clone(), batch.partition.clone());
            if !self.streams.contains_key(&own) {
                let stream = self.storage.create_stream(&self.resource(&table.name)).await?;
                self.streams.insert(own.clone(), (stream, 0));
            }
            let (stream, count) = &self.streams[&own];
            Ok(format!("{stream}:{count}"))
        })
    }

    fn write<'a>(&'a mut self, table: &'a Table, batches: &'a [&'a Batch]) -> Work<'a, Vec<Outcome>> {
        Box::pin(async move {
            let mut outcomes = Vec::new();
            for batch in batches {
                outcomes.push(self.write_one(table, batch).await?);
            }
            Ok(outcomes)
        })
    }

    fn revoked(&mut self, partitions: &[Partition]) {
        self.streams.retain(|(_, partition), _| !partitions.contains(partition));
    }
}
