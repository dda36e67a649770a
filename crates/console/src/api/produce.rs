//! Produces a record from the page.

use std::time::Duration;

use ottla_client::producer::ProducerRecord;
use ottla_client::schema_registry::frame;
use ottla_record::Header;
use ottla_registry::api::Request;
use ottla_schema::Form;
use serde_json::{Map, Value, json};

use super::reader::partitions;
use super::schemas::latest_schema;
use super::{Answer, Context, number, reply};
use crate::server::error::ApiError;

/// How long the producer may take to close after its record was written.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

type OwnedHeader = (Vec<u8>, Option<Vec<u8>>);

/// `{"key": "k", "value": "v", "headers": [["a", "b"]], "partition": 0, "valueSubject": "orders-value"}`. All fields are
/// optional. With a subject, the text is JSON, and is serialized with the subject's latest schema.
pub(super) async fn send(context: &Context, topic: &str, request: &Request) -> Answer {
    let body = request.object()?;
    let key = part(context, &body, "key", "keySubject").await?;
    let value = part(context, &body, "value", "valueSubject").await?;
    let headers = headers(&body)?;
    let headers: Vec<Header<'_>> =
        headers.iter().map(|(key, value)| Header { key, value: value.as_deref() }).collect();
    let record = ProducerRecord {
        topic,
        partition: number(&body, "partition")?,
        timestamp: None,
        key: key.as_deref(),
        value: value.as_deref(),
        headers: &headers,
    };
    write(context, &record).await
}

/// Produces a record, and waits for the acknowledgement.
pub(super) async fn write(context: &Context, record: &ProducerRecord<'_>) -> Answer {
    context.check_secrets(record.topic)?;
    // Otherwise the producer could auto-create a topic with a misspelt name.
    partitions(&context.access.admin, record.topic, record.partition).await?;
    let producer = context.access.producer()?;
    let written = async { producer.send(record).await?.done().await };
    let written = written.await;
    producer.close(CLOSE_TIMEOUT).await;
    let written = written?;
    Ok(reply(
        &json!({"topic": written.topic.as_str(), "partition": written.partition, "offset": written.offset.0}),
    ))
}

async fn part(
    context: &Context,
    body: &Map<String, Value>,
    name: &str,
    subject: &str,
) -> Result<Option<Vec<u8>>, ApiError> {
    let text = match body.get(name) {
        None | Some(Value::Null) => return Ok(None),
        Some(Value::String(text)) => text,
        Some(_) => return Err(ApiError::bad_request(format!("'{name}' must be a string or null"))),
    };
    let Some(subject) = body.get(subject).and_then(Value::as_str) else {
        return Ok(Some(text.clone().into_bytes()));
    };
    let (id, schema) = latest_schema(context, subject).await?;
    let bytes = schema.encode(text, Form::Plain);
    let bytes = bytes.map_err(|error| {
        ApiError::bad_request(format!("the {name} does not match the schema of {subject}: {error}"))
    })?;
    Ok(Some(frame(id, &bytes)))
}

fn headers(body: &Map<String, Value>) -> Result<Vec<OwnedHeader>, ApiError> {
    let wrong = || ApiError::bad_request("'headers' must be a list such as [[\"name\", \"value\"]]");
    let pair = |pair: &Value| match pair.as_array().map(Vec::as_slice) {
        Some([Value::String(key), Value::String(value)]) => {
            Ok((key.clone().into_bytes(), Some(value.clone().into_bytes())))
        }
        Some([Value::String(key), Value::Null]) => Ok((key.clone().into_bytes(), None)),
        _ => Err(wrong()),
    };
    match body.get("headers") {
        None | Some(Value::Null) => Ok(Vec::new()),
        Some(Value::Array(pairs)) => pairs.iter().map(pair).collect(),
        Some(_) => Err(wrong()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Vec<OwnedHeader>, u16> {
        let body: Map<String, Value> = serde_json::from_str(text).unwrap();
        headers(&body).map_err(|error| error.status)
    }

    #[test]
    fn headers_of_a_body() {
        let twice = vec![(b"a".to_vec(), Some(b"1".to_vec())), (b"a".to_vec(), None)];
        assert_eq!(read(r#"{"headers": [["a", "1"], ["a", null]]}"#), Ok(twice));
        assert_eq!(read("{}"), Ok(Vec::new()));
        for wrong in [r#"{"headers": {"a": "1"}}"#, r#"{"headers": [["a"]]}"#, r#"{"headers": [["a", 1]]}"#] {
            assert_eq!(read(wrong), Err(400), "{wrong}");
        }
    }
}
