//! The requests of a share consumer to brokers, and their responses.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use ottla_wire::ErrorCode;
use ottla_wire::api::share_acknowledge::{
    AcknowledgementBatch, ShareAcknowledgeRequest, ShareAcknowledgeResponse,
};
use ottla_wire::api::share_fetch::{PartitionData, ShareFetchRequest, ShareFetchResponse};
use tokio::time::{Duration, Instant};

use super::acknowledgements::Acknowledgements;
use super::handle::{ShareConsumer, Unsettled};
use super::session::{SentAcknowledgements, ShareSession, TopicIdPartition};
use crate::client::{CallOptions, Client, Target};
use crate::consumer::{ConsumerError, PartitionRecords, read_all};
use crate::error::{ApiError, ClientError};

/// The state of one broker. There is one request at a time.
#[derive(Debug, Default)]
pub(super) struct BrokerState {
    pub(super) session: ShareSession,
    pub(super) records: BTreeMap<TopicIdPartition, Acknowledgements>,
    pub(super) is_busy: bool,
    /// Until when no request is sent after an error.
    pub(super) rests_until: Option<Instant>,
}

/// Fetched records of one partition.
pub(super) struct FetchedRecords {
    pub(super) broker: i32,
    pub(super) place: TopicIdPartition,
    pub(super) records: PartitionRecords,
    pub(super) acquired: Vec<RangeInclusive<i64>>,
    /// The first offset of a corrupt batch.
    pub(super) unreadable_from: Option<i64>,
}

/// The response of a broker.
pub(super) struct Answer {
    pub(super) broker: i32,
    /// The acknowledgements in the request.
    pub(super) sent: SentAcknowledgements,
    pub(super) result: Result<Response, ClientError>,
}

pub(super) enum Response {
    Fetched(ShareFetchResponse),
    Acknowledged(ShareAcknowledgeResponse),
}

impl ShareConsumer {
    /// Sends waiting acknowledgements to each broker and, with `wants_records`, fetches records. Returns when to try again if no
    /// response comes before.
    pub(super) fn send(&mut self, wants_records: bool) -> Option<Instant> {
        let cluster = self.client.metadata().cluster();
        let now = Instant::now();
        let mut retry_at = None;
        let mut wanted: BTreeMap<i32, BTreeSet<TopicIdPartition>> = BTreeMap::new();
        for place in self.membership.news().assignment {
            let topic = cluster.topic_by_id(place.0);
            match topic.and_then(|topic| topic.partition(place.1)).and_then(|partition| partition.leader) {
                Some(leader) => _ = wanted.entry(leader).or_default().insert(place),
                None => {
                    self.client.metadata().request_update();
                    retry_at = Some(now + self.client.config().retry_backoff);
                }
            }
        }
        for broker in wanted.keys() {
            self.brokers.entry(*broker).or_default();
        }
        for (&broker, state) in &mut self.brokers {
            if state.is_busy {
                continue;
            }
            if let Some(rests_until) = state.rests_until.filter(|until| *until > now) {
                retry_at = Some(retry_at.map_or(rests_until, |at: Instant| at.min(rests_until)));
                continue;
            }
            let partitions = wanted.remove(&broker).unwrap_or_default();
            let fetches =
                wants_records && (!partitions.is_empty() || state.session.has_others_than(&partitions));
            let renews = state.records.values().any(Acknowledgements::renews);
            if !fetches && !state.is_decided() {
                continue;
            }
            let sent = state.take_decided();
            state.is_busy = true;
            let (client, member) = (self.client.clone(), &self.membership.member_id);
            if fetches && !renews {
                let request = state.session.fetch(&self.config, member, &partitions, sent.clone());
                let limit = self.config.max_wait + self.client.config().request_timeout;
                self.tasks.spawn(async move {
                    let result = ask_to_fetch(&client, broker, request, limit).await.map(Response::Fetched);
                    Answer { broker, sent, result }
                });
            } else {
                let request = state.session.acknowledge(&self.config.group_id, member, sent.clone(), renews);
                self.tasks.spawn(async move {
                    let result =
                        ask_to_acknowledge(&client, broker, request).await.map(Response::Acknowledged);
                    Answer { broker, sent, result }
                });
            }
        }
        retry_at
    }

    /// Handles the response of a broker.
    pub(super) fn take(&mut self, answer: Answer) {
        let Answer { broker, sent, result } = answer;
        let rests_until = Some(Instant::now() + self.client.config().retry_backoff);
        let state = self.brokers.entry(broker).or_default();
        state.is_busy = false;
        state.rests_until = None;
        let error = match &result {
            Ok(Response::Fetched(response)) => {
                ApiError::check(response.error_code, response.error_message.as_ref())
                    .map_err(ClientError::from)
            }
            Ok(Response::Acknowledged(response)) => {
                ApiError::check(response.error_code, response.error_message.as_ref())
                    .map_err(ClientError::from)
            }
            Err(error) => Err(error.clone()),
        };
        if let Err(error) = error {
            state.session.reset();
            state.rests_until = rests_until;
            self.client.heed(&Target::Broker(broker), error.code());
            tracing::debug!(broker, %error, "a broker does not respond to a share consumer");
            let api_error = ApiError { code: error.code(), message: Some(error.to_string()) };
            sent.into_iter()
                .for_each(|(place, batches)| self.note_unsettled(place, &batches, api_error.clone()));
            if !error.is_retriable() {
                self.failure = Some(error.into());
            }
            return;
        }
        state.session.advance();
        match result {
            Ok(Response::Fetched(response)) => {
                for topic in response.responses {
                    for data in topic.partitions {
                        self.take_partition(broker, (topic.topic_id, data.partition_index), data, &sent);
                    }
                }
            }
            Ok(Response::Acknowledged(response)) => {
                for topic in response.responses {
                    for data in topic.partitions {
                        let place = (topic.topic_id, data.partition_index);
                        let outcome = ApiError::check(data.error_code, data.error_message.as_ref());
                        self.take_outcome(place, outcome, &sent);
                    }
                }
            }
            Err(_) => {}
        }
    }

    fn take_outcome(
        &mut self,
        place: TopicIdPartition,
        outcome: Result<(), ApiError>,
        sent: &SentAcknowledgements,
    ) {
        if let (Err(error), Some(batches)) = (outcome, sent.get(&place)) {
            self.note_unsettled(place, batches, error);
        }
    }

    fn note_unsettled(&mut self, place: TopicIdPartition, batches: &[AcknowledgementBatch], error: ApiError) {
        let partition = self.name(place);
        let offsets = batches.iter().map(|batch| batch.first_offset..=batch.last_offset).collect();
        tracing::warn!(%partition, ?offsets, %error, "records were not acknowledged, and may be delivered to other consumers");
        self.unsettled.push(Unsettled { partition, offsets, error });
    }

    fn take_partition(
        &mut self,
        broker: i32,
        place: TopicIdPartition,
        data: PartitionData,
        sent: &SentAcknowledgements,
    ) {
        let settled = ApiError::check(data.acknowledge_error_code, data.acknowledge_error_message.as_ref());
        self.take_outcome(place, settled, sent);
        if let Err(error) = ApiError::check(data.error_code, data.error_message.as_ref()) {
            tracing::debug!(partition = %self.name(place), %error, "nothing is fetched");
            self.client.metadata().request_update();
            if let Some(state) = self.brokers.get_mut(&broker) {
                state.rests_until = Some(Instant::now() + self.client.config().retry_backoff);
            }
            let may_pass = error.code.is_retriable() || error.code == ErrorCode::UnknownTopicId;
            if !may_pass {
                self.failure = Some(ClientError::from(error).into());
            }
            return;
        }
        if data.acquired_records.is_empty() {
            return;
        }
        let partition = self.name(place);
        let (mut records, failure) =
            read_all(partition, data.records, self.config.check_crcs, &mut self.decompressor);
        records.keep_acquired(&data.acquired_records);
        let unreadable_from = match &failure {
            Some(ConsumerError::Corrupt { offset, .. }) => Some(offset.0),
            _ => None,
        };
        self.failure = self.failure.take().or(failure);
        let acquired =
            data.acquired_records.iter().map(|range| range.first_offset..=range.last_offset).collect();
        self.ready.push_back(FetchedRecords { broker, place, records, acquired, unreadable_from });
    }
}

impl BrokerState {
    pub(super) fn is_decided(&self) -> bool {
        self.records.values().any(Acknowledgements::is_decided)
    }

    fn take_decided(&mut self) -> SentAcknowledgements {
        let sent = self.records.iter_mut().map(|(place, records)| (*place, records.take()));
        let sent = sent.filter(|(_, batches)| !batches.is_empty()).collect();
        self.records.retain(|_, records| !records.is_empty());
        sent
    }
}

async fn ask_to_fetch(
    client: &Client,
    broker: i32,
    request: ShareFetchRequest,
    limit: Duration,
) -> Result<ShareFetchResponse, ClientError> {
    let options = CallOptions { request_timeout: Some(limit), ..CallOptions::default() };
    client.call_once(&Target::Broker(broker), options, |_| request.clone()).await
}

pub(super) async fn ask_to_acknowledge(
    client: &Client,
    broker: i32,
    request: ShareAcknowledgeRequest,
) -> Result<ShareAcknowledgeResponse, ClientError> {
    client.call_once(&Target::Broker(broker), CallOptions::default(), |_| request.clone()).await
}
