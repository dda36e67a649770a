//! `ASSERT`: checks that a topic, schema, stream or table exists or does not exist.

use std::time::Duration;

use ottla_client::Admin;
use ottla_client::schema_registry::RegistryError;
use ottla_sql::parser::StatementError;
use ottla_sql::parser::ast::{Assert, Asserted, CreateSource, Properties, PropertyValue, Statement};
use ottla_sql::plan::create_source;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::engine::Engine;
use super::error::{ApiError, FORBIDDEN, RequestError};
use super::start::topic_size;
use crate::rights::Rights;
use crate::tasks::{SchemaStore, is_denial};

/// The time between two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Checks until the assertion holds or its timeout has passed.
pub(super) async fn assert(
    engine: &Engine,
    rights: &Rights,
    assert: &Assert,
    text: &str,
) -> Result<Value, RequestError> {
    let end = Instant::now() + assert.timeout;
    let (caller, statement) = (rights.caller(), Statement::Assert(assert.clone()));
    loop {
        // A stream that the caller may not see can appear while the assertion waits.
        rights.check(&engine.catalogue.lock(), &statement).map_err(ApiError::from)?;
        // `None` if it exists and is as described.
        let difference = match &assert.what {
            Asserted::Topic { name, properties } => {
                topic(&engine.clients.admin(caller)?, name, properties).await?
            }
            Asserted::Schema { subject, id } => {
                schema(&engine.clients.schemas(caller)?, subject.as_deref(), *id).await?
            }
            Asserted::Source(source) => self::source(engine, source, text)?,
        };
        let (what, mut fields) = description(&assert.what);
        let problem = match (difference, assert.exists) {
            (None, true) | (Some(_), false) => {
                fields["statementText"] = text.into();
                fields["exists"] = assert.exists.into();
                fields["warnings"] = json!([]);
                return Ok(fields);
            }
            (Some(difference), true) => difference,
            (None, false) => format!("{what} exists"),
        };
        if Instant::now() + CHECK_INTERVAL > end {
            return Err(ApiError::new(41700, problem).into());
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// The name of the asserted object for messages, and its fields in the response.
fn description(asserted: &Asserted) -> (String, Value) {
    match asserted {
        Asserted::Topic { name, .. } => {
            (format!("the topic {name}"), json!({ "@type": "assert_topic", "topicName": name }))
        }
        Asserted::Schema { subject, id } => {
            ("the schema".to_owned(), json!({ "@type": "assert_schema", "subject": subject, "id": id }))
        }
        Asserted::Source(source) => {
            let (kind, name) = (source.kind.name(), &source.name.text);
            (format!("{kind} {name}"), json!({ "@type": "assert_source", "type": kind, "name": name }))
        }
    }
}

async fn topic(admin: &Admin, name: &str, properties: &Properties) -> Result<Option<String>, RequestError> {
    let (partitions, replicas) = match topic_size(admin, name).await {
        Ok(size) => size,
        Err(error) if error.code == 40001 => return Ok(Some(format!("the topic {name} does not exist"))),
        Err(error) => return Err(error.into()),
    };
    for (property, expected) in properties {
        let actual = match property.text.as_str() {
            "PARTITIONS" => i64::from(partitions),
            "REPLICAS" => i64::from(replicas),
            other => {
                let message = format!("ASSERT TOPIC supports only PARTITIONS and REPLICAS, not {other}");
                return Err(StatementError::new(property.at, message).into());
            }
        };
        let is_as_expected = match expected {
            PropertyValue::Number(number) => *number == actual,
            PropertyValue::Text(text) => text.parse() == Ok(actual),
            PropertyValue::Boolean(_) => false,
        };
        if !is_as_expected {
            return Ok(Some(format!("the topic {name} has {} {actual}", property.text)));
        }
    }
    Ok(None)
}

async fn schema(
    schemas: &SchemaStore,
    subject: Option<&str>,
    id: Option<i32>,
) -> Result<Option<String>, RequestError> {
    let Some(registry) = schemas.registry() else {
        let message =
            "ASSERT SCHEMA requires a schema registry; set ksql.schema.registry.url=http://HOST:PORT";
        return Err(ApiError::new(42801, message).into());
    };
    let found = async {
        let latest = match subject {
            Some(subject) => Some(registry.version(subject, "latest").await?),
            None => None,
        };
        let Some(id) = id.filter(|id| latest.is_none_or(|latest| latest.id != *id)) else { return Ok(None) };
        let used_by = registry.request("GET", &format!("/schemas/ids/{id}/versions"), None).await?;
        let has_subject = |version: &Value| subject.is_none_or(|subject| version["subject"] == subject);
        let is_used = used_by.as_array().is_some_and(|versions| versions.iter().any(has_subject));
        Ok((!is_used).then(|| format!("the subject {} has no schema {id}", subject.unwrap_or_default())))
    };
    match found.await {
        Ok(missing) => Ok(missing),
        Err(RegistryError::Refused { code: 404 | 40400..40500, message }) => {
            Ok(Some(format!("the schema does not exist: {message}")))
        }
        Err(error) if is_denial(&error) => Err(ApiError::new(FORBIDDEN, error.to_string()).into()),
        Err(error) => Err(ApiError::failed(error.to_string()).into()),
    }
}

/// Compares a stream or table with the one that `CREATE` with the same columns and properties would declare.
fn source(engine: &Engine, expected: &CreateSource, text: &str) -> Result<Option<String>, RequestError> {
    let catalogue = engine.catalogue.lock();
    let (kind, name) = (expected.kind.name(), &expected.name.text);
    let Some(actual) = catalogue.sources.get(name).filter(|source| source.kind == expected.kind) else {
        return Ok(Some(format!("{kind} {name} does not exist")));
    };
    if expected.columns.is_empty() && expected.properties.is_empty() {
        return Ok(None);
    }
    let (expected, _) = create_source(&catalogue, expected, text)?;
    let differs = match () {
        () if expected.columns_text() != actual.columns_text() => {
            format!("the columns {}", actual.columns_text())
        }
        () if expected.topic != actual.topic => format!("KAFKA_TOPIC {}", actual.topic),
        () if expected.key.format != actual.key.format => format!("KEY_FORMAT {}", actual.key.format.name()),
        () if expected.value.format != actual.value.format => {
            format!("VALUE_FORMAT {}", actual.value.format.name())
        }
        () if expected.window != actual.window => "other windows".to_owned(),
        () => return Ok(None),
    };
    Ok(Some(format!("{kind} {name} has {differs}")))
}
