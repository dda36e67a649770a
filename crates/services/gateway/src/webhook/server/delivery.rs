//! Writes an event to its topic, and makes repeats wait for the first one's outcome.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_client::producer::{ProduceError, ProducerRecord, RecordMetadata};
use ottla_io::now_ms;
use ottla_record::Header;
use ottla_service::QuotaKind;
use ottla_wire::ErrorCode;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::answer::milliseconds;
use super::endpoint::Endpoint;
use super::webhooks::Webhooks;
use crate::shared::bodies::Taken;
use crate::webhook::{Arrival, Event, EventId, Refusal, Stored};

/// Stores an event unless it is a repeat. Returns once all in-sync replicas have it.
///
/// # Errors
///
/// It is not stored yet. It may still be, and then a repeat finds it.
pub(super) async fn store(
    webhooks: &Arc<Webhooks>,
    endpoint: &Arc<Endpoint>,
    event: Event,
    body: Taken,
    address: IpAddr,
    deadline: Instant,
) -> Result<(), Refusal> {
    let memory = &endpoint.memory;
    let (waiter, outcome) = oneshot::channel();
    let id = event.id.as_ref().map(|id| EventId::new(id.as_bytes()));
    let explain = |refusal: Refusal| match refusal {
        Refusal::NotStored(cause) => {
            Refusal::NotStored(webhooks.clients.absence(&endpoint.settings.topic).unwrap_or(cause))
        }
        other => other,
    };
    let mut lone_waiter = None;
    match id {
        None => lone_waiter = Some(waiter),
        Some(id) => {
            let mut is_recalled = memory.is_recalled.subscribe();
            let recalled = timeout_at(deadline, is_recalled.wait_for(|is_recalled| *is_recalled)).await;
            if !recalled.is_ok_and(|recalled| recalled.is_ok()) {
                return Err(Refusal::NotReady);
            }
            let arrival = memory.repeats.lock().begin(id, now_ms(), waiter);
            if arrival != Arrival::New {
                memory.journal.lock().repeated_count += 1;
                memory.counts.repeated.fetch_add(1, Ordering::Relaxed);
                webhooks.report(endpoint);
            }
            match arrival {
                Arrival::Stored => return Ok(()),
                Arrival::UnderWay => return wait(outcome, deadline).await.map_err(explain),
                Arrival::New => {}
            }
        }
    }
    // The delivery goes on if the sender hangs up.
    let (webhooks, endpoint) = (Arc::clone(webhooks), Arc::clone(endpoint));
    tokio::spawn(async move {
        let result = deliver(&webhooks, &endpoint, &event, &body.bytes, address).await;
        drop(body);
        let waiters = id.map(|id| endpoint.memory.repeats.lock().end(id, result.is_ok(), now_ms()));
        if let Ok(record) = &result {
            let (partition, offset) = (record.partition, record.offset.0);
            endpoint.memory.journal.lock().store(Stored { at_ms: now_ms(), id: event.id, partition, offset });
            endpoint.memory.counts.stored.fetch_add(1, Ordering::Relaxed);
            webhooks.report(&endpoint);
        }
        let result = result.map(drop);
        for waiter in waiters.into_iter().flatten().chain(lone_waiter) {
            // The sender may have hung up.
            let _ = waiter.send(result.clone());
        }
    });
    wait(outcome, deadline).await.map_err(explain)
}

async fn wait(outcome: oneshot::Receiver<Result<(), Refusal>>, deadline: Instant) -> Result<(), Refusal> {
    match timeout_at(deadline, outcome).await {
        Ok(Ok(result)) => result,
        Ok(Err(_)) => Err(Refusal::NotStored("the node is stopping".to_owned())),
        Err(_) => Err(Refusal::NotStored("timed out waiting for Kafka to acknowledge the record".to_owned())),
    }
}

async fn deliver(
    webhooks: &Webhooks,
    endpoint: &Endpoint,
    event: &Event,
    body: &[u8],
    address: IpAddr,
) -> Result<RecordMetadata, Refusal> {
    let headers: Vec<Header<'_>> = event
        .headers
        .iter()
        .map(|(name, value)| Header { key: name.as_bytes(), value: Some(value) })
        .collect();
    let record = ProducerRecord {
        topic: &endpoint.settings.topic,
        key: event.key.as_ref().map(String::as_bytes),
        value: Some(body),
        headers: &headers,
        ..ProducerRecord::default()
    };
    let sent = webhooks.clients.producer.send(&record).await.map_err(|error| refusal(&error))?;
    let stored = sent.done().await.map_err(|error| refusal(&error))?;
    let caller = endpoint.caller(address);
    let pause = webhooks.cluster.charge(&caller, QuotaKind::Produce, body.len());
    if !pause.is_zero() {
        let until_ms = now_ms().saturating_add(milliseconds(pause));
        endpoint.memory.paused_until_ms.store(until_ms, Ordering::Relaxed);
    }
    Ok(stored)
}

fn refusal(error: &ProduceError) -> Refusal {
    match error.code() {
        ErrorCode::MessageTooLarge => Refusal::TooLongForTopic,
        ErrorCode::InvalidRecord if matches!(error, ProduceError::Rejected(_)) => {
            Refusal::Invalid(error.to_string())
        }
        _ => Refusal::NotStored(error.to_string()),
    }
}
