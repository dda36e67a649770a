//! Share consumers with a broker in memory.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_record::{BatchSettings, Offset};
use ottla_wire::ErrorCode;
use ottla_wire::api::share_acknowledge::{
    PartitionData as AcknowledgedPartition, ShareAcknowledgeResponse, ShareAcknowledgeTopicResponse,
};
use ottla_wire::api::share_fetch::{
    AcquiredRecords, PartitionData, ShareFetchRequest, ShareFetchResponse, ShareFetchableTopicResponse,
};
use ottla_wire::api::share_group_heartbeat::{Assignment, ShareGroupHeartbeatResponse, TopicPartitions};
use ottla_wire::api::{ApiKey, RequestBody};
use parking_lot::Mutex;

use super::{AcknowledgeType, ShareConsumer, ShareConsumerConfig};
use crate::consumer::testing::{TOPIC, TOPIC_ID, batch, coordinator_and_metadata};
use crate::testing::{Answer, Asked, Nodes};

/// A partition with five records.
#[derive(Default)]
struct State {
    session_epoch: i32,
    /// The acknowledgement of each record; `None` while it is acquired.
    records: BTreeMap<i64, Option<i8>>,
    /// Errors to return for the next requests.
    errors: Vec<(ApiKey, ErrorCode)>,
    heartbeats: Vec<i32>,
    /// How many heartbeats are answered before the group has its partitions.
    early_heartbeats: usize,
}

const END: i64 = 5;

impl State {
    fn error(&mut self, key: ApiKey) -> i16 {
        let index = self.errors.iter().position(|(of, _)| *of == key);
        index.map_or(0, |index| self.errors.remove(index).1.number())
    }

    fn settle(&mut self, offset: i64, kind: i8) {
        match AcknowledgeType::Release as i8 == kind {
            true => _ = self.records.remove(&offset),
            false => _ = self.records.insert(offset, Some(kind)),
        }
    }

    fn check_epoch(&mut self, epoch: i32) -> i16 {
        if epoch == 0 {
            self.session_epoch = 0;
        }
        match epoch == -1 || epoch == self.session_epoch {
            true => {
                self.session_epoch += 1;
                0
            }
            false => ErrorCode::InvalidShareSessionEpoch.number(),
        }
    }

    fn fetch(&mut self, request: &ShareFetchRequest) -> ShareFetchResponse {
        let error_code = match self.error(ApiKey::ShareFetch) {
            0 => self.check_epoch(request.share_session_epoch),
            error => error,
        };
        if error_code != 0 {
            return ShareFetchResponse { error_code, ..Default::default() };
        }
        for batch in request
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .flat_map(|partition| &partition.acknowledgement_batches)
        {
            let kinds = batch.acknowledge_types.iter().copied().cycle();
            (batch.first_offset..=batch.last_offset)
                .zip(kinds)
                .for_each(|(offset, kind)| self.settle(offset, kind));
        }
        // All records are in one batch, of which the broker returns the available ones.
        let free: Vec<i64> = (0..END).filter(|offset| !self.records.contains_key(offset)).collect();
        self.records.extend(free.iter().map(|offset| (*offset, None)));
        let acquired = free.iter().map(|&offset| AcquiredRecords {
            first_offset: offset,
            last_offset: offset,
            delivery_count: 1,
            ..Default::default()
        });
        let settings = BatchSettings { base_offset: Offset(0), ..Default::default() };
        let partition = PartitionData {
            records: if free.is_empty() { Vec::new() } else { batch(settings, &["0", "1", "2", "3", "4"]) }
                .into(),
            acquired_records: acquired.collect(),
            ..Default::default()
        };
        let topic = ShareFetchableTopicResponse {
            topic_id: TOPIC_ID,
            partitions: vec![partition],
            ..Default::default()
        };
        ShareFetchResponse { responses: vec![topic], ..Default::default() }
    }

    fn answer(&mut self, asked: &Asked) -> Answer {
        match &asked.body {
            RequestBody::ShareGroupHeartbeat(request) => {
                self.heartbeats.push(request.member_epoch);
                let topics =
                    TopicPartitions { topic_id: TOPIC_ID, partitions: vec![0], ..Default::default() };
                let is_early = self.heartbeats.len() <= self.early_heartbeats;
                let topic_partitions = if is_early { Vec::new() } else { vec![topics] };
                let assignment = Assignment { topic_partitions, ..Default::default() };
                let error_code = self.error(ApiKey::ShareGroupHeartbeat);
                let response = ShareGroupHeartbeatResponse {
                    error_code,
                    member_epoch: 1,
                    heartbeat_interval_ms: 1000,
                    assignment: Some(assignment),
                    ..Default::default()
                };
                response.into()
            }
            RequestBody::ShareFetch(request) => self.fetch(request).into(),
            RequestBody::ShareAcknowledge(request) => {
                let error_code = self.check_epoch(request.share_session_epoch);
                let failure = self.error(ApiKey::ShareAcknowledge);
                for batch in request
                    .topics
                    .iter()
                    .flat_map(|topic| &topic.partitions)
                    .flat_map(|partition| &partition.acknowledgement_batches)
                    .filter(|_| failure == 0)
                {
                    let kinds = batch.acknowledge_types.iter().copied().cycle();
                    (batch.first_offset..=batch.last_offset)
                        .zip(kinds)
                        .for_each(|(offset, kind)| self.settle(offset, kind));
                }
                let partition = AcknowledgedPartition { error_code: failure, ..Default::default() };
                let topic = ShareAcknowledgeTopicResponse {
                    topic_id: TOPIC_ID,
                    partitions: vec![partition],
                    ..Default::default()
                };
                ShareAcknowledgeResponse { error_code, responses: vec![topic], ..Default::default() }.into()
            }
            _ => coordinator_and_metadata(asked),
        }
    }
}

fn consumer(entries: &[(&str, &str)]) -> (Arc<Mutex<State>>, ShareConsumer) {
    let state = Arc::new(Mutex::new(State::default()));
    let shared = Arc::clone(&state);
    let nodes = Nodes::new(move |asked| shared.lock().answer(asked));
    let own = [("bootstrap.servers", "memory:9001"), ("group.id", "g"), ("fetch.max.wait.ms", "50")];
    let config = ShareConsumerConfig::new(own.iter().chain(entries).copied()).unwrap();
    let mut consumer = ShareConsumer::with_connector(config, Box::new(nodes));
    consumer.subscribe([TOPIC]).unwrap();
    (state, consumer)
}

async fn offsets(consumer: &mut ShareConsumer) -> Vec<i64> {
    let records = consumer.poll(Duration::from_secs(5)).await.unwrap();
    records.iter().map(|record| record.offset().0).collect()
}

fn settled(state: &Mutex<State>) -> Vec<Option<i8>> {
    state.lock().records.values().copied().collect()
}

#[tokio::test(start_paused = true)]
async fn next_poll_accepts_remaining_records() {
    let (state, mut consumer) = consumer(&[]);
    let records = consumer.poll(Duration::from_secs(5)).await.unwrap();
    assert_eq!(records.count(), 5);
    let second = records.iter().nth(1).unwrap();
    assert_eq!((second.value(), second.delivery_count()), (Some(&b"1"[..]), Some(1)));
    consumer.acknowledge(&second, AcknowledgeType::Release).unwrap();
    assert_eq!(offsets(&mut consumer).await, [1]);
    assert_eq!(settled(&state), [Some(1), None, Some(1), Some(1), Some(1)]);
    assert_eq!(consumer.close().await.unwrap(), []);
    assert_eq!(settled(&state), [Some(1); 5]);
    assert_eq!(state.lock().heartbeats.last(), Some(&-1));
}

#[tokio::test(start_paused = true)]
async fn first_member_asks_again_soon() {
    let (state, mut consumer) = consumer(&[]);
    state.lock().early_heartbeats = 2;
    let start = tokio::time::Instant::now();
    assert_eq!(offsets(&mut consumer).await, [0, 1, 2, 3, 4]);
    // 100 and 200 ms, not two times the interval of a second.
    assert_eq!((start.elapsed().as_millis() / 100, state.lock().heartbeats.len()), (3, 3));
}

#[tokio::test(start_paused = true)]
async fn explicit_mode_requires_all_acknowledgements() {
    let (state, mut consumer) = consumer(&[("share.acknowledgement.mode", "explicit")]);
    let records = consumer.poll(Duration::from_secs(5)).await.unwrap();
    for record in records.iter().take(4) {
        consumer.acknowledge(&record, AcknowledgeType::Reject).unwrap();
    }
    let refused = consumer.poll(Duration::ZERO).await.unwrap_err().to_string();
    assert!(refused.contains("t-0 has an unacknowledged record at offset 4"), "{refused}");
    let partition = crate::TopicPartition::new(TOPIC, 0);
    assert!(consumer.acknowledge_offset(&partition, 7, AcknowledgeType::Accept).is_err());
    consumer.acknowledge_offset(&partition, 4, AcknowledgeType::Accept).unwrap();
    assert_eq!(consumer.commit().await.unwrap(), []);
    assert_eq!(settled(&state), [Some(3), Some(3), Some(3), Some(3), Some(1)]);
}

#[tokio::test(start_paused = true)]
async fn failed_acknowledgements_are_returned() {
    let (state, mut consumer) = consumer(&[]);
    assert_eq!(offsets(&mut consumer).await.len(), 5);
    state.lock().errors.push((ApiKey::ShareAcknowledge, ErrorCode::InvalidRecordState));
    let unsettled = consumer.commit().await.unwrap();
    assert_eq!(
        (unsettled[0].offsets.clone(), unsettled[0].error.code),
        (vec![std::ops::RangeInclusive::new(0, 4)], ErrorCode::InvalidRecordState)
    );
}

#[tokio::test(start_paused = true)]
async fn consumer_recovers_from_lost_session_and_membership() {
    let (state, mut consumer) = consumer(&[]);
    state.lock().errors = vec![
        (ApiKey::ShareFetch, ErrorCode::ShareSessionNotFound),
        (ApiKey::ShareGroupHeartbeat, ErrorCode::CoordinatorLoadInProgress),
        (ApiKey::ShareGroupHeartbeat, ErrorCode::UnknownMemberId),
    ];
    assert_eq!(offsets(&mut consumer).await.len(), 5);
    assert!(state.lock().errors.is_empty());
}

#[tokio::test(start_paused = true)]
async fn refused_member_gets_the_error() {
    let (state, mut consumer) = consumer(&[]);
    state.lock().errors.push((ApiKey::ShareGroupHeartbeat, ErrorCode::GroupAuthorizationFailed));
    let refused = consumer.poll(Duration::from_secs(5)).await.unwrap_err().to_string();
    assert!(refused.contains("GROUP_AUTHORIZATION_FAILED"), "{refused}");
}
