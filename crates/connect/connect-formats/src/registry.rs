//! The part that all converters with a schema registry share: what asks the registry, and remembers its answers.

use std::borrow::Cow;
use std::sync::Arc;

use ottla_client::schema_registry::{
    Part, RegistryError, SchemaId, SchemaRegistry, SchemaText, SubjectStrategy, unframe_record,
};
use ottla_connect_data::{ByteString, Bytes, DataError, Recent, Schema, SchemaAndValue, Value};
use ottla_registry::{FetchError, Schemas, registry_of};
use ottla_schema::{Schema as ParsedSchema, SchemaType};

use super::ConverterError;
use super::options::{Fixed, Options, Registration, keys_without_effect};
use super::warnings::{ConverterWarnings, TopicWarnings};

/// A converter keeps a buffer of at most this size between records.
const BUFFER_BYTES_MAX: usize = 64 << 10;

/// One of the registry's languages: how Connect's schemas and values are written in it, without IO.
pub(crate) trait Format: Sized {
    /// The language.
    const TYPE: SchemaType;
    /// Settings with the only value that is followed here.
    const FIXED: &'static Fixed;
    /// What is prepared once for a schema, so that its values are written quickly.
    type Writer;
    /// The same for reading.
    type Reader;

    /// The format with these settings.
    fn new<'a>(setting: &dyn Fn(&str) -> Option<&'a str>) -> Result<Self, String>;

    /// Whether null is written as no value at all. Otherwise it is a value like others.
    fn is_tombstone(&self, schema: Option<&Schema>) -> Result<bool, DataError>;

    /// The schema to register for values with Connect's schema.
    fn schema(&self, schema: Option<&Schema>) -> Result<ParsedSchema, DataError>;

    /// The name of a type, for subjects. An empty prefix means the schema's first type.
    fn record_name(&self, schema: &ParsedSchema, prefix: &[u8]) -> Result<String, DataError>;

    /// Prepares writing. `target` is `own`, which [`schema`](Self::schema) returned, or the subject's latest schema.
    fn writer(
        &self,
        target: Arc<ParsedSchema>,
        own: &ParsedSchema,
        schema: Option<&Arc<Schema>>,
        warnings: TopicWarnings,
    ) -> Result<Self::Writer, DataError>;

    /// Appends a value.
    fn write(
        &self,
        writer: &Self::Writer,
        schema: Option<&Arc<Schema>>,
        value: &Value,
        out: &mut Vec<u8>,
    ) -> Result<(), DataError>;

    /// The length of the part in front of the value that says which of the schema's types it has.
    fn prefix_length(_payload: &[u8]) -> Result<usize, DataError> {
        Ok(0)
    }

    /// Prepares reading. `version` is that of the schema in its subject.
    fn reader(
        &self,
        schema: Arc<ParsedSchema>,
        prefix: &[u8],
        version: Option<i32>,
        warnings: TopicWarnings,
    ) -> Result<Self::Reader, DataError>;

    /// Reads a value.
    fn read(&self, reader: &Self::Reader, payload: &Bytes) -> Result<SchemaAndValue, DataError>;
}

/// Converts keys or values.
pub(crate) struct RegistryConverter<F: Format> {
    part: Part,
    format: F,
    options: Options,
    schemas: Schemas,
    written: Recent<Written<F::Writer>>,
    read: Recent<Read<F::Reader>>,
    buffer: Vec<u8>,
    without_effect: Vec<&'static str>,
    warnings: ConverterWarnings,
}

/// How values with a schema are written to a topic.
struct Written<W> {
    topic: ByteString,
    schema: Option<Arc<Schema>>,
    id: i32,
    writer: Arc<W>,
}

/// How values are read that were written with a schema.
struct Read<R> {
    topic: ByteString,
    id: SchemaId,
    prefix: Box<[u8]>,
    reader: R,
}

impl<F: Format> RegistryConverter<F> {
    /// A converter with these settings, whose keys have no prefix such as `value.converter.`.
    ///
    /// # Errors
    ///
    /// A setting is wrong.
    pub(super) fn new<'a>(part: Part, setting: impl Fn(&str) -> Option<&'a str>) -> Result<Self, String> {
        let options = Options::read(part, F::FIXED, &setting)?;
        let format = F::new(&setting)?;
        let registry = registry_of(&setting).map_err(|error| error.to_string())?;
        Ok(Self {
            part,
            format,
            options,
            schemas: Schemas::new(registry),
            written: Recent::new(options.cache_size),
            read: Recent::new(options.cache_size),
            buffer: Vec::new(),
            without_effect: keys_without_effect(&setting),
            warnings: ConverterWarnings::default(),
        })
    }

    pub(super) const fn schemas(&self) -> &Schemas {
        &self.schemas
    }

    pub(super) fn use_registry(&mut self, registry: SchemaRegistry) {
        self.schemas = Schemas::new(registry);
    }

    /// Takes the task's warnings, and names the settings without effect.
    pub(super) fn warn_in(&mut self, warnings: ConverterWarnings) {
        for key in &self.without_effect {
            let key = format!("{}.{key}", warnings.prefix);
            let text = format!("{key} has no effect: remove it, or set ottla.runtime=java");
            warnings.warnings.condition(format!("unused:{key}"), text);
        }
        self.warnings = warnings;
    }

    /// The name of the header that may have the schema's id.
    pub(super) const fn id_header(&self) -> &'static str {
        match self.part {
            Part::Key => "__key_schema_id",
            Part::Value => "__value_schema_id",
        }
    }

    /// The bytes of a value for a topic, or none for a tombstone. A new schema is registered first.
    pub(super) async fn write(
        &mut self,
        topic: &ByteString,
        schema: Option<&Arc<Schema>>,
        value: &Value,
    ) -> Result<Option<Bytes>, ConverterError> {
        if value.is_null() && self.format.is_tombstone(schema.map(|schema| &**schema))? {
            return Ok(None);
        }
        let (id, writer) = match self.known(topic, schema) {
            Some(known) => known,
            None => {
                // In a box, since the future of each record is as large as the largest that it may wait for.
                let (id, writer) = Box::pin(self.registered(topic, schema)).await?;
                let (topic, schema) = (topic.clone(), schema.cloned());
                self.written.add(Written { topic, schema, id, writer: Arc::clone(&writer) });
                (id, writer)
            }
        };
        self.buffer.clear();
        self.buffer.shrink_to(BUFFER_BYTES_MAX);
        self.buffer.push(0);
        self.buffer.extend(id.to_be_bytes());
        self.format.write(&writer, schema, value, &mut self.buffer)?;
        Ok(Some(Bytes::copy_from_slice(&self.buffer)))
    }

    fn known(&mut self, topic: &ByteString, schema: Option<&Arc<Schema>>) -> Option<(i32, Arc<F::Writer>)> {
        let is_same = |known: &Written<_>| match (&known.schema, schema) {
            (Some(known), Some(schema)) => Arc::ptr_eq(known, schema),
            (known, schema) => known.is_none() && schema.is_none(),
        };
        let target = |known: &Written<_>| (known.id, Arc::clone(&known.writer));
        // Nearly always a connector returns the same schema again. Only some transforms make equal ones for each record.
        let found = self.written.find(|known| known.topic == *topic && is_same(known)).map(target);
        found.or_else(|| {
            let is_equal = |known: &Written<_>| known.topic == *topic && known.schema.as_ref() == schema;
            let known = self.written.find_mut(is_equal)?;
            // The changes of a table come with another instance than its snapshot, and keep it.
            known.schema = schema.cloned();
            Some(target(known))
        })
    }

    /// The id with which values of a schema are written, and how.
    async fn registered(
        &self,
        topic: &str,
        schema: Option<&Arc<Schema>>,
    ) -> Result<(i32, Arc<F::Writer>), ConverterError> {
        let own = Arc::new(self.format.schema(schema.map(|schema| &**schema))?);
        let subject = self.subject(topic, &own, &[])?;
        let registry = self.schemas.registry();
        let warnings = self.warnings.of_topic(topic);
        if self.options.registration == Registration::Latest {
            let latest = registry.version(&subject, "latest").await?;
            let target = self.schemas.read(&latest.schema).await?;
            let writer = self.format.writer(Arc::new(target), &own, schema, warnings)?;
            return Ok((latest.id, Arc::new(writer)));
        }
        let text = SchemaText::new(F::TYPE.name(), own.canonical());
        let registers = self.options.registration == Registration::New;
        let register = || registry.id(&subject, &text, registers, self.options.normalizes);
        let id = match register().await {
            Err(RegistryError::Refused { code: 409 | 40_900..41_000, .. })
                if self.options.allows_incompatible =>
            {
                allow_incompatible(registry, &subject).await?;
                register().await?
            }
            id => id?,
        };
        Ok((id, Arc::new(self.format.writer(Arc::clone(&own), &own, schema, warnings)?)))
    }

    fn subject(&self, topic: &str, schema: &ParsedSchema, prefix: &[u8]) -> Result<String, DataError> {
        let strategy = self.options.strategy;
        let record = match strategy {
            SubjectStrategy::TopicName => String::new(),
            _ => self.format.record_name(schema, prefix)?,
        };
        Ok(strategy.subject(topic, self.part, &record))
    }

    /// The value of bytes from a topic. `header` returns the record's header with this name.
    pub(super) async fn read<'a>(
        &mut self,
        topic: &str,
        header: impl Fn(&str) -> Option<&'a [u8]>,
        bytes: Option<&Bytes>,
    ) -> Result<SchemaAndValue, ConverterError> {
        let Some(bytes) = bytes else { return Ok(SchemaAndValue::null()) };
        let unframed = unframe_record(bytes, header(self.id_header()));
        let (id, payload) = unframed.map_err(|error| DataError::new(error.to_string()))?;
        let payload = match payload {
            Cow::Borrowed(part) => bytes.slice_ref(part),
            Cow::Owned(joined) => joined.into(),
        };
        let length = match F::prefix_length(&payload) {
            Ok(length) => length,
            Err(error) => {
                // A schema of another language is the likelier reason.
                Box::pin(self.schema(id)).await?;
                return Err(error.into());
            }
        };
        let (prefix, payload) = (&payload[..length], payload.slice(length..));
        let is_known = |known: &Read<_>| known.id == id && *known.prefix == *prefix && known.topic == topic;
        if let Some(known) = self.read.find(is_known) {
            return Ok(self.format.read(&known.reader, &payload)?);
        }
        let reader = Box::pin(self.reader(topic, id, prefix)).await?;
        let value = self.format.read(&reader, &payload);
        self.read.add(Read { topic: topic.into(), id, prefix: prefix.into(), reader });
        Ok(value?)
    }

    /// The value of bytes that begin with the id of a schema which was read before. None for all others.
    pub(super) fn read_known(&mut self, topic: &str, bytes: &Bytes) -> Option<SchemaAndValue> {
        let [0, id @ ..] = *bytes.first_chunk::<5>()? else { return None };
        let id = SchemaId::Id(i32::from_be_bytes(id));
        let known =
            self.read.find(|known| known.id == id && known.prefix.is_empty() && known.topic == topic)?;
        self.format.read(&known.reader, &bytes.slice(5..)).ok()
    }

    async fn schema(&self, id: SchemaId) -> Result<Arc<ParsedSchema>, ConverterError> {
        let schema = self.schemas.get(id).await?;
        if schema.schema_type() != F::TYPE {
            let (found, expected) = (schema.schema_type().name(), F::TYPE.name());
            let problem = format!("the schema in the registry is {found}, not {expected}");
            return Err(DataError::new(problem).into());
        }
        Ok(schema)
    }

    async fn reader(&self, topic: &str, id: SchemaId, prefix: &[u8]) -> Result<F::Reader, ConverterError> {
        let schema = self.schema(id).await?;
        let registry = self.schemas.registry();
        let subject = self.subject(topic, &schema, prefix)?;
        let version = match registry.version_of(&subject, &*registry.schema(id).await?).await {
            Ok(registered) => Some(registered.version),
            // The records may come from a topic of another name. The version is not worth a dead letter.
            Err(RegistryError::Refused { code: 404 | 40_400..40_500 | 42_200..42_300, .. }) => None,
            Err(error) => return Err(error.into()),
        };
        Ok(self.format.reader(schema, prefix, version, self.warnings.of_topic(topic))?)
    }
}

/// Turns off the check of a subject's compatibility, unless a user has chosen one for it.
async fn allow_incompatible(registry: &SchemaRegistry, subject: &str) -> Result<(), RegistryError> {
    let target = format!("/config/{subject}");
    match registry.request("GET", &target, None).await {
        Err(RegistryError::Refused { code: 404 | 40_400..40_500, .. }) => registry
            .request("PUT", &target, Some(&[("compatibility", "NONE")].into_iter().collect()))
            .await
            .map(drop),
        found => found.map(drop),
    }
}

impl From<FetchError> for ConverterError {
    fn from(error: FetchError) -> Self {
        match error {
            FetchError::Registry(error) => error.into(),
            other => DataError::new(other.to_string()).into(),
        }
    }
}
