//! Keys and values whose schemas are in the registry.

use std::sync::Arc;

use ottla_client::consumer::ConsumerRecord;
use ottla_client::schema_registry::{
    RegistryError, SchemaId, SchemaRegistry, SchemaText, frame, unframe_record,
};
use ottla_registry::{FetchError, Schemas};
use ottla_schema::{Form, Schema};

use crate::rest::{Format, Json, RestError, SchemaChoice, Shown, encode, plain_key, show};

/// The registry of the cluster, if there is one.
#[derive(Clone)]
pub(super) struct Codec(Option<Schemas>);

/// A schema to write with.
pub(super) struct Writer {
    pub(super) id: i32,
    schema: Arc<Schema>,
}

/// A key or a value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Key,
    Value,
}

impl Part {
    const fn name(self) -> &'static str {
        if matches!(self, Self::Key) { "key" } else { "value" }
    }

    /// The header that has the schema instead of the first bytes.
    const fn header(self) -> &'static [u8] {
        if matches!(self, Self::Key) { b"__key_schema_id" } else { b"__value_schema_id" }
    }
}

impl Codec {
    pub(super) fn new(url: Option<&str>) -> Self {
        Self(url.and_then(|url| SchemaRegistry::new(url).ok()).map(Schemas::new))
    }

    fn schemas(&self) -> Result<&Schemas, RestError> {
        let problem = "This node has no schema registry; ottla.registry.listener gives it one";
        self.0.as_ref().ok_or_else(|| RestError::new(RestError::REGISTRY, problem))
    }

    /// The schema for all keys or values of a request. A new one is registered for the topic. One with an id may be of another language
    /// than the request's format, and then decides.
    pub(super) async fn writer(
        &self,
        format: Format,
        choice: &SchemaChoice,
        topic: &str,
        part: Part,
    ) -> Result<Writer, RestError> {
        let schemas = self.schemas()?;
        let id = match choice {
            SchemaChoice::Id(id) => *id,
            SchemaChoice::Text(text) => {
                let subject = format!("{topic}-{}", part.name());
                let schema = SchemaText::new(format.schema_type().unwrap_or_default(), text);
                let registered = schemas.registry().id(&subject, &schema, true, false).await;
                registered.map_err(|error| not_registered(&subject, &error))?
            }
        };
        let schema = schemas.get(SchemaId::Id(id)).await.map_err(|error| unknown_schema(id, &error))?;
        if let SchemaChoice::Id(id) = choice {
            let subject = format!("{topic}-{}", part.name());
            check_subject(schemas.registry(), (*id, schema.schema_type().name()), &subject).await?;
        }
        Ok(Writer { id, schema })
    }

    /// Shows key and value of a record.
    ///
    /// # Errors
    ///
    /// The value is not of this format. A key that is not is shown as text or in base64, since keys often have another format.
    pub(super) async fn show(&self, format: Format, record: &ConsumerRecord<'_>) -> Result<Shown, RestError> {
        let problem = |problem: String| {
            let place = format!("{}-{} at offset {}", record.topic(), record.partition(), record.offset());
            let remedy = "read the topic in another format, or seek past the record";
            let format = format.name();
            RestError::new(
                422,
                format!("value deserialization error for format {format}, {place}: {problem}; {remedy}"),
            )
        };
        if format.schema_type().is_none() {
            let key = show(format, record.key()).map_or_else(|_| plain_key(record.key()), Json::from);
            return Ok(Shown {
                key,
                window: None,
                value: show(format, record.value()).map_err(problem)?.into(),
            });
        }
        let key = match self.show_part(record, Part::Key).await {
            Err(Unreadable::Data(_)) => Json::base64(record.key().unwrap_or_default()),
            Err(Unreadable::Registry(error)) => return Err(error),
            Ok(key) => key.into(),
        };
        match self.show_part(record, Part::Value).await {
            Ok(value) => Ok(Shown { key, window: None, value: value.into() }),
            Err(Unreadable::Data(text)) => Err(problem(text)),
            Err(Unreadable::Registry(error)) => Err(error),
        }
    }

    async fn show_part(&self, record: &ConsumerRecord<'_>, part: Part) -> Result<String, Unreadable> {
        let bytes = if part == Part::Key { record.key() } else { record.value() };
        let Some(bytes) = bytes else { return Ok("null".to_owned()) };
        let header = record.headers().find(|(name, _)| *name == part.header()).and_then(|(_, value)| value);
        let data = |error: &dyn std::fmt::Display| Unreadable::Data(error.to_string());
        let (id, payload) = unframe_record(bytes, header).map_err(|error| data(&error))?;
        let schema = self.schemas().map_err(Unreadable::Registry)?.get(id).await;
        let schema = schema.map_err(|error| match error.is_answer() {
            true => data(&error),
            false => Unreadable::Registry(RestError::new(RestError::REGISTRY, error.to_string())),
        })?;
        schema.decode(&payload, Form::Own).map_err(|error| data(&error))
    }
}

/// Why a key or value cannot be shown.
enum Unreadable {
    /// It is not of this format, and never will be.
    Data(String),
    /// The registry does not answer.
    Registry(RestError),
}

/// Refuses a schema that was registered for something else. Other readers and writers of the topic would not expect it.
async fn check_subject(
    registry: &SchemaRegistry,
    (id, kind): (i32, &str),
    subject: &str,
) -> Result<(), RestError> {
    let check = async {
        let schema = registry.schema(SchemaId::Id(id)).await?;
        registry.id(subject, &schema, false, false).await.map(|_| schema)
    };
    match check.await {
        Ok(_) => Ok(()),
        Err(error @ RegistryError::Refused { .. }) => {
            let problem = format!(
                "Invalid schema. format = {kind}, schema_id = {id}: subject {subject} does not have it: {error}"
            );
            Err(RestError::new(RestError::SCHEMA, problem))
        }
        Err(error) => Err(RestError::new(RestError::REGISTRY, error.to_string())),
    }
}

fn not_registered(subject: &str, error: &RegistryError) -> RestError {
    let code = match error {
        // The registry finds the schema invalid.
        RegistryError::Refused { code: 42_201, .. } => RestError::SCHEMA,
        _ => RestError::REGISTRY,
    };
    RestError::new(code, format!("Error when registering schema for subject {subject}: {error}"))
}

fn unknown_schema(id: i32, error: &FetchError) -> RestError {
    let code = if error.is_answer() { RestError::SCHEMA } else { RestError::REGISTRY };
    RestError::new(code, format!("Schema {id} cannot be used: {error}"))
}

/// The bytes of a key or value; none for null.
pub(super) fn bytes_of(
    format: Format,
    writer: Option<&Writer>,
    text: Option<&str>,
    place: (usize, Part),
) -> Result<Option<Vec<u8>>, RestError> {
    let Some(text) = text else { return Ok(None) };
    if format.schema_type().is_none() {
        return encode(format, text).map(Some);
    }
    let (index, part) = place;
    let Some(Writer { id, schema }) = writer else {
        let code = if part == Part::Key { RestError::KEY_SCHEMA } else { RestError::VALUE_SCHEMA };
        let (name, format) = (part.name(), format.name());
        let problem = format!(
            "Format {format} needs {name}_schema or {name}_schema_id, as record {index} has a {name}"
        );
        return Err(RestError::new(code, problem));
    };
    let encoded = schema.encode(text, Form::Own).map_err(|error| {
        let place = format!("{} of record {index}, schema {id}", part.name());
        let problem = format!("Object does not fit to stored schema ({place}): {error}");
        RestError::new(RestError::SCHEMA, problem)
    })?;
    Ok(Some(frame(*id, &encoded)))
}
