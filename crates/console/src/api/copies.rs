//! Copies all messages of a topic to another one, such as those of a dead letter queue.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::IsolationLevel;
use ottla_client::producer::{Delivery, ProducerRecord};
use ottla_registry::api::Request;
use ottla_service::{Regions, ResidencyError};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::messages::PROGRESS;
use super::reader::{Place, Reader, described, partitions, ranges};
use super::{Answer, Context, check_secrets};
use crate::core::dead_letter::{origin, original_headers};
use crate::core::range::Start;
use crate::server::error::ApiError;
use crate::server::lines::respond;

/// How long the producer may take to close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// `{"to": "orders"}`. Without a topic, dead letters go where they came from, and other messages are left out. Copies what is committed now,
/// and writes lines with the progress; the last line has the numbers. It ends when the browser closes the connection.
pub(super) async fn start(context: &Context, topic: &str, request: &Request) -> Answer {
    context.check_copy(topic)?;
    let body = request.object()?;
    let to = body.get("to").and_then(Value::as_str).filter(|to| !to.is_empty()).map(str::to_owned);
    if to.as_deref() == Some(topic) {
        return Err(ApiError::bad_request(
            "the target is the same as the source topic; choose another topic",
        ));
    }
    let regions = regions(context);
    if let Some(to) = &to {
        context.check_secrets(to)?;
        // Otherwise the producer could auto-create a topic with a misspelt name.
        partitions(&context.access.admin, to, None).await?;
        check_region(&regions, topic, to).await?;
    }
    let place = context.reader()?;
    let described = described(&context.access.admin, topic, None).await?;
    let (access, topic, sees_all) = (Arc::clone(&context.access), topic.to_owned(), context.sees_all);
    Ok(respond(move |lines| {
        Box::pin(async move {
            let _place = place;
            let start = Place::starting(Start::Beginning, IsolationLevel::ReadCommitted);
            let ranges = ranges(&access.admin, &topic, &described, &start).await?;
            if let Some((partition, reason)) = ranges.missing.first_key_value() {
                return Err(
                    ApiError::new(503, format!("partition {partition} cannot be read: {reason}")).into()
                );
            }
            let total: i64 = ranges.units.iter().map(|unit| unit.end - unit.first).sum();
            let ends: BTreeMap<i32, i64> =
                ranges.units.iter().map(|unit| (unit.partition.partition, unit.end)).collect();
            let mut reader = Reader::new(&access, start.isolation)?;
            reader.assign(ranges.units, false).await?;
            let producer = access.producer()?;
            let (mut sent, mut left_out, mut known) = (0, 0, BTreeSet::new());
            let mut said: Option<Instant> = None;
            while !reader.is_done() {
                let round = reader.next().await?;
                if let Some((silent, reason)) = round.silent.first() {
                    return Err(ApiError::new(
                        504,
                        format!("{silent} cannot be read: {reason}; {sent} messages were copied"),
                    )
                    .into());
                }
                let mut deliveries: Vec<Delivery> = Vec::new();
                for record in round.records.iter() {
                    if ends.get(&record.partition()).is_none_or(|end| record.offset().0 >= *end) {
                        continue;
                    }
                    let headers: Vec<(&[u8], Option<&[u8]>)> = record.headers().collect();
                    let found = || origin(headers.iter().copied()).map(|origin| origin.topic);
                    let Some(target) = to.clone().or_else(found).filter(|target| *target != topic) else {
                        left_out += 1;
                        continue;
                    };
                    if !known.contains(&target) {
                        check_secrets(&target, sees_all)?;
                        partitions(&access.admin, &target, None).await?;
                        check_region(&regions, &topic, &target).await?;
                        known.insert(target.clone());
                    }
                    let headers = original_headers(headers.into_iter());
                    let copy = ProducerRecord {
                        topic: &target,
                        partition: None,
                        timestamp: None,
                        key: record.key(),
                        value: record.value(),
                        headers: &headers,
                    };
                    deliveries.push(producer.send(&copy).await.map_err(ApiError::from)?);
                }
                for delivery in deliveries {
                    delivery.done().await.map_err(ApiError::from)?;
                    sent += 1;
                }
                if said.is_none_or(|said| said.elapsed() >= PROGRESS) {
                    said = Some(Instant::now());
                    lines.put(&json!({"progress": {"left": reader.left(), "total": total}})).await?;
                    lines.flush().await?;
                }
            }
            producer.close(CLOSE_TIMEOUT).await;
            lines
                .put(&json!({"end": {"sent": sent, "leftOut": left_out, "pending": ranges.pending}}))
                .await?;
            Ok(())
        })
    }))
}

/// In a node they are read with its rights, since the user may lack the right to read configurations.
pub(super) fn regions(context: &Context) -> Regions {
    Regions::new(context.services.node_access.as_ref().unwrap_or(&context.access).admin.clone())
}

/// Refuses to copy messages out of their region.
pub(super) async fn check_region(regions: &Regions, from: &str, to: &str) -> Result<(), ApiError> {
    regions.check_copy(&[from], to).await.map_err(|error| match error {
        ResidencyError::Client(error) => error.into(),
        error => ApiError::new(409, error.to_string()),
    })
}
