//! Writes the records of a request, and says for each where it is.

use axum::http::StatusCode;
use futures_util::future::join_all;
use ottla_client::producer::{Delivery, ProduceError, ProducerRecord, RecordMetadata};
use ottla_service::{AclOperation, Caller, QuotaKind};
use ottla_wire::ErrorCode;
use serde_json::{Value, json};

use super::codec::{Part, Writer, bytes_of};
use super::proxy::Proxy;
use crate::rest::{Format, RestError, SchemaChoice, read_produced};

/// Where a request writes, and the format of its records.
pub(super) struct Target<'a> {
    pub(super) topic: &'a str,
    /// The partition in the path.
    pub(super) partition: Option<i32>,
    pub(super) format: Format,
}

/// A record as bytes.
struct Encoded {
    partition: Option<i32>,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
}

/// Returns once all in-sync replicas have the records. If one was not stored, the status is no success.
pub(super) async fn produce(
    proxy: &Proxy,
    caller: &Caller,
    target: &Target<'_>,
    body: &[u8],
) -> Result<(StatusCode, Value), RestError> {
    let Target { topic, partition, format } = *target;
    proxy.check(caller, AclOperation::Write, topic)?;
    let count = proxy.partition_count(topic).await?;
    let is_missing = |partition: i32| usize::try_from(partition).is_ok_and(|partition| partition >= count);
    if let Some(partition) = partition.filter(|partition| is_missing(*partition)) {
        return Err(RestError::no_partition(topic, partition));
    }
    let request = read_produced(body)?;
    let writer = async |choice: Option<&SchemaChoice>, part| match choice {
        Some(choice) if format.schema_type().is_some() => {
            proxy.codecs.of(caller).writer(format, choice, topic, part).await.map(Some)
        }
        _ => Ok(None),
    };
    let key_writer = writer(request.key_schema.as_ref(), Part::Key).await?;
    let value_writer = writer(request.value_schema.as_ref(), Part::Value).await?;
    // All are encoded before the first is sent: a request with a mistake writes nothing.
    let mut records = Vec::with_capacity(request.records.len());
    for (index, record) in request.records.iter().enumerate() {
        let partition = partition.or(record.partition);
        if let Some(missing) = partition.filter(|partition| is_missing(*partition)) {
            return Err(RestError::no_partition(topic, missing));
        }
        records.push(Encoded {
            partition,
            key: bytes_of(format, key_writer.as_ref(), record.key, (index, Part::Key))?,
            value: bytes_of(format, value_writer.as_ref(), record.value, (index, Part::Value))?,
        });
    }
    let results = send(proxy, topic, &records).await;
    proxy.charge(caller, QuotaKind::Produce, body.len()).await;
    let id = |writer: Option<Writer>| writer.map(|writer| writer.id);
    let offsets: Vec<Value> = results.iter().map(to_json).collect();
    let value =
        json!({"offsets": offsets, "key_schema_id": id(key_writer), "value_schema_id": id(value_writer)});
    Ok((status(&results), value))
}

async fn send(proxy: &Proxy, topic: &str, records: &[Encoded]) -> Vec<Result<RecordMetadata, ProduceError>> {
    let mut sent: Vec<Result<Delivery, ProduceError>> = Vec::with_capacity(records.len());
    for record in records {
        let record = ProducerRecord {
            topic,
            partition: record.partition,
            key: record.key.as_deref(),
            value: record.value.as_deref(),
            ..ProducerRecord::default()
        };
        sent.push(proxy.clients.producer.send(&record).await);
    }
    join_all(sent.into_iter().map(|delivery| async { delivery?.done().await })).await
}

/// One record that was not stored makes the request a failure, for callers that look only at the status. Callers and balancers repeat a
/// request after 503, so that status is only for one that has stored nothing.
fn status(results: &[Result<RecordMetadata, ProduceError>]) -> StatusCode {
    let errors: Vec<&ProduceError> = results.iter().filter_map(|result| result.as_ref().err()).collect();
    if errors.is_empty() {
        StatusCode::OK
    } else if errors.len() < results.len() || errors.iter().any(|error| !error.code().is_retriable()) {
        StatusCode::UNPROCESSABLE_ENTITY
    } else if errors.iter().any(|error| may_be_stored(error)) {
        StatusCode::GATEWAY_TIMEOUT
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    }
}

/// Whether a leader may have appended the record, although it has not acknowledged it.
fn may_be_stored(error: &ProduceError) -> bool {
    match error {
        ProduceError::Expired { .. } | ProduceError::Lost(_) => true,
        ProduceError::Rejected(error) => {
            matches!(error.code, ErrorCode::RequestTimedOut | ErrorCode::NotEnoughReplicasAfterAppend)
        }
        _ => false,
    }
}

/// Confluent's codes for records: 1 for errors that stay, 2 for those that may pass.
fn to_json(result: &Result<RecordMetadata, ProduceError>) -> Value {
    match result {
        Ok(record) => {
            json!({"partition": record.partition, "offset": record.offset.0, "error_code": null, "error": null})
        }
        Err(error) => {
            let code = if error.code().is_retriable() { 2 } else { 1 };
            let doubt = if may_be_stored(error) { "; the record may still have been stored" } else { "" };
            json!({"partition": null, "offset": null, "error_code": code, "error": format!("{error}{doubt}")})
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_record::{Offset, Timestamp};

    use super::*;

    fn results(errors: &[Option<ErrorCode>]) -> Vec<Result<RecordMetadata, ProduceError>> {
        let result = |error: &Option<ErrorCode>| match error {
            Some(code) => Err(ProduceError::Rejected((*code).into())),
            None => {
                let (topic, offset) = ("a".into(), Offset(5));
                Ok(RecordMetadata { topic, partition: 1, offset, timestamp: Timestamp(0) })
            }
        };
        errors.iter().map(result).collect()
    }

    #[test]
    fn status_is_no_success_if_a_record_is_missing() {
        let (too_large, passing) = (Some(ErrorCode::MessageTooLarge), Some(ErrorCode::NotEnoughReplicas));
        let status = |errors: &[Option<ErrorCode>]| status(&results(errors)).as_u16();
        assert_eq!(status(&[None, None]), 200);
        assert_eq!(status(&[None, passing]), 422, "a repeat would double the first record");
        assert_eq!(status(&[passing, passing]), 503);
        assert_eq!(status(&[passing, Some(ErrorCode::NotEnoughReplicasAfterAppend)]), 504);
        assert_eq!(status(&[passing, too_large]), 422);
    }

    #[test]
    fn each_record_has_its_result() {
        let results: Vec<Value> =
            results(&[None, Some(ErrorCode::NotEnoughReplicas)]).iter().map(to_json).collect();
        assert_eq!(results[0], json!({"partition": 1, "offset": 5, "error_code": null, "error": null}));
        assert_eq!(results[1]["error_code"], 2);
    }
}
