//! Keys and values whose schemas are in the registry.

use std::collections::HashMap;
use std::sync::Arc;

use ottla_client::consumer::ConsumerRecord;
use ottla_client::schema_registry::{
    RegistryError, SchemaId, SchemaRegistry, SchemaText, frame, unframe_record,
};
use ottla_registry::{FetchError, Schemas};
use ottla_schema::{Form, Schema};
use ottla_service::{Caller, Peer};
use parking_lot::Mutex;

use crate::rest::{Format, Json, RestError, SchemaChoice, Shown, encode, plain_key, show};

/// Callers with a cache of schemas; when they are more, all fetch their schemas again.
const CALLERS_MAX: usize = 1000;

/// A codec for each caller, so that no cache shows a caller a schema that only another one may read.
pub(super) struct Codecs {
    registry: Option<Peer>,
    by_caller: Mutex<HashMap<Caller, Codec>>,
}

/// The registry of the cluster, if there is one, with the rights of one caller.
#[derive(Clone)]
pub(super) struct Codec {
    pub(super) caller: Caller,
    schemas: Option<Schemas>,
}

impl Codecs {
    pub(super) fn new(registry: Option<Peer>) -> Self {
        Self { registry, by_caller: Mutex::default() }
    }

    /// The codec of a caller. Without ACLs all callers share one.
    pub(super) fn of(&self, caller: &Caller) -> Codec {
        let has_acls = self.registry.as_ref().is_some_and(|registry| registry.cluster.has_acls());
        let caller = if has_acls { caller.clone() } else { Caller::local_anonymous() };
        let mut codecs = self.by_caller.lock();
        if codecs.len() >= CALLERS_MAX && !codecs.contains_key(&caller) {
            codecs.clear();
        }
        let new = |caller: &Caller| {
            let client = self.registry.as_ref().and_then(|registry| registry.registry(caller).ok());
            Codec { caller: caller.clone(), schemas: client.map(Schemas::new) }
        };
        codecs.entry(caller).or_insert_with_key(new).clone()
    }
}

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
    fn schemas(&self) -> Result<&Schemas, RestError> {
        let problem = "This node has no schema registry; set ottla.registry.listener to enable it";
        self.schemas.as_ref().ok_or_else(|| RestError::new(RestError::REGISTRY, problem))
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
            Err(Unreadable::Data(_) | Unreadable::Denied(_)) => {
                Json::base64(record.key().unwrap_or_default())
            }
            Err(Unreadable::Registry(error)) => return Err(error),
            Ok(key) => key.into(),
        };
        match self.show_part(record, Part::Value).await {
            Ok(value) => Ok(Shown { key, window: None, value: value.into() }),
            Err(Unreadable::Data(text)) => Err(problem(text)),
            Err(Unreadable::Registry(error) | Unreadable::Denied(error)) => Err(error),
        }
    }

    async fn show_part(&self, record: &ConsumerRecord<'_>, part: Part) -> Result<String, Unreadable> {
        let bytes = if part == Part::Key { record.key() } else { record.value() };
        let Some(bytes) = bytes else { return Ok("null".to_owned()) };
        let header = record.headers().find(|(name, _)| *name == part.header()).and_then(|(_, value)| value);
        let data = |error: &dyn std::fmt::Display| Unreadable::Data(error.to_string());
        let (id, payload) = unframe_record(bytes, header).map_err(|error| data(&error))?;
        let schema = self.schemas().map_err(Unreadable::Registry)?.get(id).await;
        let schema = schema.map_err(|error| match &error {
            FetchError::Registry(refusal) if is_denial(refusal) => Unreadable::Denied(RestError::new(
                RestError::FORBIDDEN,
                format!("Schema {id} cannot be used: {error}"),
            )),
            _ if error.is_answer() => data(&error),
            _ => Unreadable::Registry(RestError::new(RestError::REGISTRY, error.to_string())),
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
    /// The caller may not read its schema. The first bytes of a key without a schema may name one by chance.
    Denied(RestError),
}

/// Whether the caller lacks a right at the registry.
const fn is_denial(error: &RegistryError) -> bool {
    matches!(error, RegistryError::Refused { code: 403 | 40_300..40_400, .. })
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
        _ if is_denial(error) => RestError::FORBIDDEN,
        _ => RestError::REGISTRY,
    };
    RestError::new(code, format!("Error when registering schema for subject {subject}: {error}"))
}

fn unknown_schema(id: i32, error: &FetchError) -> RestError {
    let code = match error {
        FetchError::Registry(error) if is_denial(error) => RestError::FORBIDDEN,
        _ if error.is_answer() => RestError::SCHEMA,
        _ => RestError::REGISTRY,
    };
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
            "Format {format} requires {name}_schema or {name}_schema_id, as record {index} has a {name}"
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

#[cfg(test)]
mod tests {
    use ottla_service::testing::{FakeNode, caller};
    use ottla_service::{Cluster, KafkaLogin};

    use super::*;

    #[test]
    fn callers_share_schemas_only_without_acls() {
        let owners = |cluster| {
            let codecs = Codecs::new(Some(Peer { url: "http://127.0.0.1:1".to_owned(), tls: None, cluster }));
            ["ann", "bob"].map(|user| codecs.of(&caller(user)).caller.principal.name().to_owned())
        };
        assert_eq!(owners(FakeNode::with_acls(&[]).cluster()), ["ann", "bob"]);
        assert_eq!(owners(Cluster::standalone(KafkaLogin::plain("127.0.0.1:1"))), ["ANONYMOUS"; 2]);
    }

    #[test]
    fn missing_right_is_no_fault_of_the_schema() {
        let refused = |code| RegistryError::Refused { code, message: String::new() };
        let codes = |code| {
            [
                not_registered("a-value", &refused(code)).code(),
                unknown_schema(1, &refused(code).into()).code(),
            ]
        };
        assert_eq!([403, 40_301, 42_201].map(codes), [[40_301; 2], [40_301; 2], [42_205; 2]]);
    }
}
