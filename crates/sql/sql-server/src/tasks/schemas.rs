//! Looks up and registers the schemas of records in the schema registry.

use std::sync::Arc;

use bytes::Bytes;
use ottla_client::consumer::ConsumerRecord;
use ottla_client::schema_registry::{
    Part, RegistryError, SchemaId, SchemaRegistry, SchemaText, SubjectStrategy, frame, unframe_record,
};
use ottla_forget_client::ReadRecord;
use ottla_registry::{FetchError, Schemas};
use ottla_schema::{DataType, Schema};
use ottla_sql::formats::{Column, Format, FormatError, Layout, RecordSchema, WriterSchema, schema};
use ottla_sql::operators::Row;
use ottla_sql::plan::Source;
use parking_lot::RwLock;

use super::task::QueuedRecord;

/// Confluent's error code for a subject that does not exist.
const SUBJECT_NOT_FOUND: i64 = 40401;

/// The error codes for a schema that is incompatible with those of its subject.
const INCOMPATIBLE: [i64; 2] = [409, 40901];

/// The namespace of ksqlDB's Avro schemas.
const NAMESPACE: &str = "io.confluent.ksql.avro_schemas";

const RESOLVED_MAX: usize = 1000;

/// A client of the schema registry, if the server has one. Clones share the cached schemas.
#[derive(Debug, Clone, Default)]
pub(crate) struct SchemaStore {
    schemas: Option<Schemas>,
    resolved: Arc<RwLock<Vec<ResolvedSchema>>>,
}

/// How a source reads the values of one Avro schema.
#[derive(Debug)]
struct ResolvedSchema {
    written: Arc<Schema>,
    topic: String,
    /// A source with other columns may be newer than the schema that was the latest for this one.
    columns: Vec<Column>,
    resolved: Arc<Schema>,
}

/// Why a schema is not available.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SchemaError {
    #[error("the format {0} needs a schema registry: set ksql.schema.registry.url")]
    NoRegistry(&'static str),
    #[error("the schema of {subject}: {error}")]
    Fetch { subject: String, error: FetchError },
    #[error(transparent)]
    Format(#[from] FormatError),
}

impl SchemaError {
    /// Whether a retry may succeed.
    pub(crate) const fn is_temporary(&self) -> bool {
        matches!(self, Self::Fetch { error, .. } if is_temporary(error))
    }

    /// Whether the caller lacks a right in the registry.
    pub(crate) const fn is_denial(&self) -> bool {
        matches!(self, Self::Fetch { error: FetchError::Registry(error), .. } if is_denial(error))
    }
}

/// Whether the registry refuses a request since its caller lacks a right.
pub(crate) const fn is_denial(error: &RegistryError) -> bool {
    matches!(error, RegistryError::Refused { code: 403 | 40300..40400, .. })
}

/// Whether the error says nothing about the schema: the registry has a problem, or refuses the login or the caller.
const fn is_temporary(error: &FetchError) -> bool {
    let FetchError::Registry(error) = error else { return false };
    error.is_temporary()
        || is_denial(error)
        || matches!(error, RegistryError::Refused { code: 401 | 40100..40200, .. })
}

fn subject(topic: &str, part: Part) -> String {
    SubjectStrategy::TopicName.subject(topic, part, "")
}

impl SchemaStore {
    pub(crate) fn new(registry: SchemaRegistry) -> Self {
        Self { schemas: Some(Schemas::new(registry)), resolved: Arc::default() }
    }

    pub(crate) fn registry(&self) -> Option<&SchemaRegistry> {
        self.schemas.as_ref().map(Schemas::registry)
    }

    fn schemas(&self, format: Format) -> Result<&Schemas, SchemaError> {
        self.schemas.as_ref().ok_or_else(|| SchemaError::NoRegistry(format.name()))
    }

    /// A record with the schemas of its key and value. Returns only temporary errors. If the registry does not have a
    /// schema, this error is part of the record.
    pub(crate) async fn read(
        &self,
        source: &Source,
        record: &ConsumerRecord<'_>,
    ) -> Result<QueuedRecord, SchemaError> {
        self.with_schemas(source, QueuedRecord::new(record, Some(source))).await
    }

    /// The row of a record that an erasure has read. The outer error is temporary.
    pub(crate) async fn decode(
        &self,
        source: &Source,
        record: &ReadRecord,
    ) -> Result<Result<Row, FormatError>, SchemaError> {
        let key = record.key.clone().filter(|_| !source.key.columns.is_empty()).map(Bytes::from);
        let (value, headers) = (record.value.clone().map(Bytes::from), record.headers.clone());
        let queued = QueuedRecord { key, value, headers, ..QueuedRecord::default() };
        Ok(self.with_schemas(source, queued).await?.decode(source))
    }

    async fn with_schemas(
        &self,
        source: &Source,
        mut queued: QueuedRecord,
    ) -> Result<QueuedRecord, SchemaError> {
        if !source.has_schemas() {
            return Ok(queued);
        }
        let header = |name: &[u8]| {
            let named = queued.headers.iter().rev().find(|(key, _)| key == name);
            named.and_then(|(_, value)| value.as_deref())
        };
        let (key, key_schema) =
            self.read_part(&source.key, queued.key.take(), header(b"__key_schema_id")).await?;
        let (value, mut value_schema) =
            self.read_part(&source.value, queued.value.take(), header(b"__value_schema_id")).await?;
        if let (Format::Avro, Some(Ok(schema))) = (source.value.format, &mut value_schema) {
            *schema = match self.known_resolved(source, schema) {
                Some(resolved) => resolved,
                None => Box::pin(self.resolve(source, schema)).await?,
            };
        }
        (queued.key, queued.value, queued.schemas) = (key, value, [key_schema, value_schema]);
        Ok(queued)
    }

    fn known_resolved(&self, source: &Source, written: &Arc<Schema>) -> Option<Arc<Schema>> {
        let is_it = |known: &&ResolvedSchema| {
            Arc::ptr_eq(&known.written, written)
                && known.topic == source.topic
                && known.columns == source.value.columns
        };
        self.resolved.read().iter().find(is_it).map(|known| Arc::clone(&known.resolved))
    }

    /// The schema of a value with the aliases and defaults of the schema that the source names, or else of the topic's latest.
    async fn resolve(&self, source: &Source, written: &Arc<Schema>) -> Result<Arc<Schema>, SchemaError> {
        let (topic, layout) = (&source.topic, &source.value);
        let reader = match layout.options.id {
            Some(id) => {
                let found = self.schemas(layout.format)?.get(SchemaId::Id(id)).await;
                found.map(Some).map_err(|error| SchemaError::Fetch { subject: format!("id {id}"), error })
            }
            None => self
                .latest(topic, Part::Value, layout.format)
                .await
                .map(|found| found.map(|latest| latest.schema)),
        };
        let reader = match reader {
            Err(error) if error.is_temporary() && !error.is_denial() => return Err(error),
            // A query that may read only the schemas of its records must go on.
            reader => reader.unwrap_or_default(),
        };
        let resolved = reader.and_then(|reader| written.read_as(&reader, |name| layout.reads_name(name)));
        let resolved = resolved.map_or_else(|| Arc::clone(written), Arc::new);
        let mut known = self.resolved.write();
        if known.len() >= RESOLVED_MAX {
            known.clear();
        }
        known.push(ResolvedSchema {
            written: Arc::clone(written),
            topic: topic.clone(),
            columns: layout.columns.clone(),
            resolved: Arc::clone(&resolved),
        });
        Ok(resolved)
    }

    /// A key or value with its schema. If a header has the id of the schema, the id is moved to the start of the bytes.
    async fn read_part(
        &self,
        layout: &Layout,
        bytes: Option<Bytes>,
        header: Option<&[u8]>,
    ) -> Result<(Option<Bytes>, Option<WriterSchema>), SchemaError> {
        let Some(bytes) = bytes else { return Ok((None, None)) };
        if layout.format == Format::ProtobufNosr {
            return Ok((Some(bytes), layout.writer.as_ref().map(|writer| Ok(Arc::clone(&writer.schema)))));
        }
        if !layout.format.is_registered() || layout.columns.is_empty() {
            return Ok((Some(bytes), None));
        }
        let Ok((id, payload)) = unframe_record(&bytes, header) else { return Ok((Some(bytes), None)) };
        // The id 0 is a placeholder, which is not read again.
        let framed = matches!(id, SchemaId::Guid(_)).then(|| Bytes::from(frame(0, &payload)));
        let framed = Some(framed.unwrap_or_else(|| bytes.clone()));
        // JSON is read without its schema.
        if layout.format == Format::JsonSr {
            return Ok((framed, None));
        }
        match self.schemas(layout.format)?.get(id).await {
            Ok(schema) => Ok((framed, Some(Ok(schema)))),
            Err(error) if !is_temporary(&error) => {
                Ok((framed, Some(Err(FormatError(format!("the schema {id}: {error}"))))))
            }
            Err(error) => Err(SchemaError::Fetch { subject: format!("id {id}"), error }),
        }
    }

    /// Returns the source with schemas to write records. Missing schemas are registered.
    pub(crate) async fn with_registered_schemas(&self, source: &Source) -> Result<Source, SchemaError> {
        let mut source = source.clone();
        let key_name = format!("{NAMESPACE}.{}Key", pascal_case(&source.name));
        let value_name = format!("{NAMESPACE}.KsqlDataSourceSchema");
        let sides = [(Part::Key, &mut source.key, key_name), (Part::Value, &mut source.value, value_name)];
        for (part, layout, name) in sides {
            if layout.format.is_registered() && !layout.columns.is_empty() {
                let writer = self.writer(&source.topic, part, layout, &name).await?;
                layout.writer = Some(Arc::new(writer));
            }
        }
        Ok(source)
    }

    /// The schema to write keys or values: the one that the statement names, or else one for the columns. If the registry refuses
    /// that as incompatible, the latest schema of the topic is used if it has the same fields.
    async fn writer(
        &self,
        topic: &str,
        part: Part,
        layout: &Layout,
        name: &str,
    ) -> Result<RecordSchema, SchemaError> {
        let subject = &subject(topic, part);
        let failed = |error: FetchError| SchemaError::Fetch { subject: subject.to_owned(), error };
        if let Some(id) = layout.options.id {
            let schema = self.schemas(layout.format)?.get(SchemaId::Id(id)).await.map_err(failed)?;
            check_columns(&schema, layout, part, id)?;
            return Ok(RecordSchema { id: Some(id), schema });
        }
        let writer = RecordSchema::of_columns(layout, name)?;
        let text = SchemaText::new(writer.schema.schema_type().name(), schema::text_of(layout, name)?);
        let schemas = self.schemas(layout.format)?;
        let error = match schemas.registry().id(subject, &text, true, false).await {
            Ok(id) => return Ok(RecordSchema { id: Some(id), ..writer }),
            Err(error) => error,
        };
        let is_incompatible =
            matches!(error, RegistryError::Refused { code, .. } if INCOMPATIBLE.contains(&code));
        let latest = if is_incompatible { self.latest(topic, part, layout.format).await? } else { None };
        latest.filter(|latest| latest.fits(layout)).ok_or_else(|| failed(error.into()))
    }

    /// Registers the schemas of a source, unless its topic already has schemas. Returns a warning for each that it names by its id
    /// and that lacks a column.
    pub(crate) async fn register_missing_schemas(&self, source: &Source) -> Result<Vec<String>, SchemaError> {
        let (mut missing, mut warnings) = (source.clone(), Vec::new());
        for (part, layout) in [(Part::Key, &mut missing.key), (Part::Value, &mut missing.value)] {
            if let Some(id) = layout.options.id.filter(|_| !layout.columns.is_empty()) {
                let failed = |error| SchemaError::Fetch { subject: subject(&source.topic, part), error };
                let schema = self.schemas(layout.format)?.get(SchemaId::Id(id)).await.map_err(failed)?;
                let lack = check_columns(&schema, layout, part, id).err();
                warnings.extend(lack.map(|lack| {
                    format!("{lack}; the column is null in its records, and no row can be written")
                }));
            }
            let exists = !layout.format.is_registered()
                || layout.options.id.is_some()
                || self.latest(&source.topic, part, layout.format).await?.is_some();
            if exists {
                layout.columns.clear();
            }
        }
        self.with_registered_schemas(&missing).await.map(|_| warnings)
    }

    /// The latest schema of a topic's keys or values; `None` if there is none.
    async fn latest(
        &self,
        topic: &str,
        part: Part,
        format: Format,
    ) -> Result<Option<RecordSchema>, SchemaError> {
        let subject = subject(topic, part);
        let schemas = self.schemas(format)?;
        let found = match schemas.registry().version(&subject, "latest").await {
            Ok(found) => {
                let schema = schemas.read(&found.schema).await;
                schema.map(|schema| RecordSchema { id: Some(found.id), schema: Arc::new(schema) })
            }
            Err(RegistryError::Refused { code: SUBJECT_NOT_FOUND, .. }) => return Ok(None),
            Err(error) => Err(error.into()),
        };
        found.map(Some).map_err(|error| SchemaError::Fetch { subject, error })
    }

    /// The type of a topic's keys or values, from the schema that the layout names or else from the latest one.
    pub(crate) async fn data_type(
        &self,
        topic: &str,
        part: Part,
        layout: &Layout,
    ) -> Result<DataType, SchemaError> {
        let subject = subject(topic, part);
        let failed = |error: FetchError| SchemaError::Fetch { subject: subject.clone(), error };
        let name = layout.options.name.as_deref();
        let found = match layout.options.id {
            Some(id) => {
                let schema = self.schemas(layout.format)?.get(SchemaId::Id(id)).await.map_err(failed)?;
                schema.data_type(name)
            }
            None => match self.latest(topic, part, layout.format).await? {
                Some(latest) => latest.schema.data_type(name),
                None => {
                    let message = format!(
                        "the schema registry has no subject {subject}: declare the columns, or register their schema"
                    );
                    return Err(FormatError(message).into());
                }
            },
        };
        found.map_err(|error| failed(error.into()))
    }
}

/// Checks that a schema named by the statement has all columns.
fn check_columns(schema: &Schema, layout: &Layout, part: Part, id: i32) -> Result<(), FormatError> {
    let data_type = schema.data_type(layout.options.name.as_deref());
    let Ok(DataType::Record(fields)) = data_type else { return Ok(()) };
    let has_field = |name: &str| fields.iter().any(|(field, _)| field.eq_ignore_ascii_case(name));
    match layout.columns.iter().find(|column| layout.is_wrapped && !has_field(&column.name)) {
        Some(column) => {
            let names: Vec<&str> = fields.iter().map(|(name, _)| name.as_str()).collect();
            let property = if part == Part::Key { "KEY_SCHEMA_ID" } else { "VALUE_SCHEMA_ID" };
            let message = format!(
                "{property}: the schema {id} has no column {}; it has {}",
                column.name,
                names.join(", ")
            );
            Err(FormatError(message))
        }
        None => Ok(()),
    }
}

/// Converts `PAGE_VIEWS` to `PageViews`.
fn pascal_case(name: &str) -> String {
    let word = |word: &str| {
        let (first, rest) = word.split_at(word.chars().next().map_or(0, char::len_utf8));
        format!("{}{}", first.to_uppercase(), rest.to_lowercase())
    };
    name.split(|character: char| !character.is_alphanumeric()).map(word).collect()
}

#[cfg(test)]
mod tests {
    use ottla_registry::server::{Listener, Server, ServerConfig, Storage};
    use ottla_sql::testing::catalogue;
    use ottla_sql::types::{SqlType, Value};

    use super::*;

    /// A registry in memory, and a client for it.
    fn start() -> (Server, SchemaStore) {
        let listener = Listener::bind("127.0.0.1:0").expect("a port is free");
        let server = listener.serve(ServerConfig::new("127.0.0.1:0".to_owned(), Storage::Memory));
        let server = server.expect("the registry starts");
        let store = store_at(server.address());
        (server, store)
    }

    fn store_at(address: std::net::SocketAddr) -> SchemaStore {
        SchemaStore::new(SchemaRegistry::new(&format!("http://{address}")).expect("a good address"))
    }

    fn source(columns: &str, options: &str) -> Source {
        let text = format!("CREATE STREAM s ({columns}) WITH (KAFKA_TOPIC='t', FORMAT='AVRO'{options});");
        Source::clone(&catalogue(&[&text]).sources["S"])
    }

    #[test]
    fn only_a_missing_schema_skips_a_record() {
        let waits = |code| is_temporary(&RegistryError::Refused { code, message: String::new() }.into());
        assert_eq!([401, 403, 40301, 503, 50001].map(waits), [true; 5]);
        assert_eq!([404, 40403, 42201].map(waits), [false; 3]);
    }

    #[tokio::test]
    async fn read_with_older_schema() {
        let (_server, store) = start();
        let old = store.with_registered_schemas(&source("k INT KEY, a INT", "")).await.unwrap();
        let bytes = old.value.encode(&[Value::Integer(7)]).unwrap();
        let new = store.with_registered_schemas(&source("k INT KEY, b DATE, a BIGINT", "")).await.unwrap();
        assert_ne!(new.value.writer, old.value.writer);
        let (bytes, schema) = store.read_part(&new.value, bytes.map(Bytes::from), None).await.unwrap();
        let read = new.value.decode(bytes.as_deref(), schema.as_ref());
        assert_eq!(read, Ok(Some(vec![Value::Null, Value::Bigint(7)])));
    }

    #[tokio::test]
    async fn latest_schema_gives_names_and_defaults() {
        let (_server, store) = start();
        let newer = r#"{"name":"amount","type":"int","aliases":["amt"]},{"name":"unit","type":"string","default":"EUR"}"#;
        let mut ids = Vec::new();
        for fields in [r#"{"name":"amt","type":"int"}"#, newer] {
            let text =
                SchemaText::new("AVRO", format!(r#"{{"type":"record","name":"R","fields":[{fields}]}}"#));
            ids.push(store.registry().unwrap().id("t-value", &text, true, false).await.unwrap());
        }
        for columns in ["amount INT, unit VARCHAR", "amt INT, unit VARCHAR"] {
            let source = source(columns, "");
            let queued = QueuedRecord { value: Some(frame(ids[0], &[20]).into()), ..QueuedRecord::default() };
            let row = store.with_schemas(&source, queued).await.unwrap().decode(&source).unwrap();
            assert_eq!(row.new, Some(vec![Value::Integer(10), Value::text("EUR")]), "{columns}");
        }
    }

    #[tokio::test]
    async fn schema_guid_in_header() {
        let (_server, store) = start();
        for format in ["AVRO", "PROTOBUF", "JSON_SR"] {
            let text =
                format!("CREATE STREAM s (a INT) WITH (KAFKA_TOPIC='{format}', VALUE_FORMAT='{format}');");
            let source = store.with_registered_schemas(&catalogue(&[&text]).sources["S"]).await.unwrap();
            let framed = source.value.encode(&[Value::Integer(7)]).unwrap().unwrap();
            let schemas = store.schemas(source.value.format).unwrap();
            let answer = schemas.registry().version(&format!("{format}-value"), "latest").await.unwrap();
            let path = format!("/schemas/ids/{}", answer.id);
            let guid = schemas.registry().request("GET", &path, None).await.unwrap()["guid"].clone();
            let guid = u128::from_str_radix(&guid.as_str().unwrap().replace('-', ""), 16).unwrap();
            // The index of a Protobuf message moves into the header with the GUID.
            let (index, payload) = framed[5..].split_at(usize::from(format == "PROTOBUF"));
            let header = [&[1], &guid.to_be_bytes()[..], index].concat();
            let payload = Some(Bytes::copy_from_slice(payload));
            let (bytes, schema) = store.read_part(&source.value, payload, Some(&header)).await.unwrap();
            let read = source.value.decode(bytes.as_deref(), schema.as_ref());
            assert_eq!(read, Ok(Some(vec![Value::Integer(7)])), "{format}");
        }
    }

    #[tokio::test]
    async fn existing_schema_is_kept() {
        let (_server, store) = start();
        store.register_missing_schemas(&source("k INT KEY, a INT", "")).await.unwrap();
        store.register_missing_schemas(&source("k INT KEY, other INT", "")).await.unwrap();
        let layout = Layout::key(Format::Avro, Vec::new());
        let found = store.data_type("t", Part::Value, &layout).await.unwrap();
        assert_eq!(SqlType::from(&found), SqlType::Struct(vec![("A".to_owned(), SqlType::Integer)]));
        let missing = store.data_type("u", Part::Key, &layout).await.map_err(|error| error.to_string());
        assert_eq!(
            missing.unwrap_err(),
            "the schema registry has no subject u-key: declare the columns, or register their schema"
        );
    }

    #[tokio::test]
    async fn schema_id_needs_all_columns() {
        let (_server, store) = start();
        let id = store.with_registered_schemas(&source("a INT, b INT", "")).await.unwrap();
        let id = id.value.writer.and_then(|writer| writer.id).unwrap();
        let option = format!(", VALUE_SCHEMA_ID={id}");
        assert!(store.with_registered_schemas(&source("b INT", &option)).await.is_ok());
        let error = store.with_registered_schemas(&source("c INT", &option)).await.unwrap_err();
        assert_eq!(
            error.to_string(),
            format!("VALUE_SCHEMA_ID: the schema {id} has no column C; it has A, B")
        );
        assert_eq!(store.register_missing_schemas(&source("c INT", &option)).await.unwrap().len(), 1);
        assert!(!error.is_temporary());
    }

    #[tokio::test]
    async fn unreachable_or_missing_registry() {
        let (server, store) = start();
        let written = store.with_registered_schemas(&source("a INT, b INT", "")).await.unwrap();
        let bytes = written.value.encode(&[Value::Integer(1), Value::Null]).unwrap();
        let address = server.address();
        drop(server);
        let other = store_at(address);
        let bytes = bytes.map(Bytes::from);
        let error = other.read_part(&written.value, bytes.clone(), None).await.unwrap_err();
        assert!(error.is_temporary());
        let none = SchemaStore::default().read_part(&written.value, bytes, None).await.unwrap_err();
        assert_eq!(none.to_string(), "the format AVRO needs a schema registry: set ksql.schema.registry.url");
    }

    #[tokio::test]
    async fn value_without_columns_is_no_tombstone() {
        let keys = source("k INT KEY", "");
        let (bytes, _) =
            SchemaStore::default().read_part(&keys.value, Some(Bytes::from("?")), None).await.unwrap();
        assert_eq!(keys.value.decode(bytes.as_deref(), None), Ok(Some(Vec::new())));
    }

    #[tokio::test]
    async fn schema_of_a_producer_is_used_if_the_own_is_incompatible() {
        let (_server, store) = start();
        let text = r#"{"type":"record","name":"Reading","fields":[{"name":"unit","type":"string"},{"name":"n","type":"int"}]}"#;
        let id = store
            .registry()
            .unwrap()
            .id("t-value", &SchemaText::new("AVRO", text.to_owned()), true, false)
            .await
            .unwrap();
        let written = store.with_registered_schemas(&source("n INT, unit VARCHAR", "")).await.unwrap();
        let bytes = written.value.encode(&[Value::Integer(1), Value::text("m")]).unwrap();
        assert_eq!(bytes, Some(frame(id, &[2, b'm', 2])));
        for columns in ["n BIGINT, unit VARCHAR", "n INT", "n INT, unit VARCHAR, more INT"] {
            let error = store.with_registered_schemas(&source(columns, "")).await.unwrap_err();
            assert!(error.to_string().contains("incompatible"), "{columns}: {error}");
        }
    }
}
