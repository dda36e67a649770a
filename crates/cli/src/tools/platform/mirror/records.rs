//! Reads the batches of a partition as they are.

use anyhow::Context;
use bytes::Bytes;
use ottla_client::{Admin, ApiError, CallOptions, Target};
use ottla_record::{Batches, Decompressor, Offset};
use ottla_registry::core::Key;
use ottla_wire::api::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use ottla_wire::{ErrorCode, KafkaString, Versions};

const FETCH_BYTES: i32 = 8 << 20;

/// The batches from an offset on, of which the last may be incomplete.
pub(super) async fn fetch(
    admin: &Admin,
    topic: &KafkaString,
    partition: i32,
    offset: Offset,
) -> anyhow::Result<Bytes> {
    let client = admin.client();
    client.metadata().want(topic);
    let cluster = client.metadata().refresh(client.deadline()).await?;
    let leader =
        cluster.leader(topic, partition).context("it has no leader, or this user may not describe it")?;
    let asked = FetchPartition {
        partition,
        fetch_offset: offset.0,
        partition_max_bytes: FETCH_BYTES,
        ..FetchPartition::default()
    };
    let topics = vec![FetchTopic { topic: topic.clone(), partitions: vec![asked], ..FetchTopic::default() }];
    let request = FetchRequest { topics, max_bytes: FETCH_BYTES, ..FetchRequest::default() };
    // Later versions name topics by id.
    let options = CallOptions { versions: Versions::new(4, 12), ..CallOptions::default() };
    let response: FetchResponse =
        client.call(&Target::Broker(leader.id), options, |_| request.clone(), |_| ErrorCode::None).await?;
    let data = response
        .responses
        .into_iter()
        .flat_map(|topic| topic.partitions)
        .next()
        .context("the leader's response is empty")?;
    ApiError::check(data.error_code, None)?;
    Ok(data.records.unwrap_or_default())
}

/// Whether a registry's topic has only the records that a leader writes after its election.
pub(crate) async fn has_no_schemas(admin: &Admin, topic: &KafkaString) -> anyhow::Result<bool> {
    let (mut next, mut decompressor) = (Offset(0), Decompressor::with_limit(FETCH_BYTES as usize));
    loop {
        let (records, before) = (fetch(admin, topic, 0, next).await?, next);
        for batch in Batches::new(&records).flatten() {
            for record in batch.records(&mut decompressor)? {
                if !matches!(Key::read(record?.key.unwrap_or_default()), Ok(Key::Noop)) {
                    return Ok(false);
                }
            }
            next = batch.next_offset();
        }
        if next == before {
            return Ok(true);
        }
    }
}
