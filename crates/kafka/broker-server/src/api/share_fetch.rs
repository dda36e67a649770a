//! ShareFetch, versions 1 to 2: a member of a share group acquires records that no other member has, and acknowledges
//! those that it had.
//!
//! A fetch without available records waits for new ones and for those that other members release.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join;
use ottla_broker::Broker;
use ottla_broker::partitions::{Registration, Wanted};
use ottla_broker::request::RequestContext;
use ottla_broker::share::{FetchLimits, FetchWait, Fetched, LedSharePartition};
use ottla_share::{AcquireMode, FetchHeader, PartitionAnswer, SessionKey, TopicIdPartition};
use ottla_wire::api::share_fetch::{
    AcquiredRecords, LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareFetchRequest, ShareFetchResponse,
    ShareFetchableTopicResponse,
};
use ottla_wire::{ErrorCode, KafkaString};
use tokio::time::Instant;

use super::by_topic::ByTopic;
use super::leaders::{LeaderEndpoint, Leaders, TopicRef};
use super::share_acknowledgements::{acknowledge, check, parse_acknowledgements};
use super::share_group_heartbeat;

/// The session epoch of a request that closes its session.
pub(super) const FINAL_EPOCH: i32 = -1;

/// The response for one partition.
type PartitionResponse = (TopicIdPartition, PartitionData);

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: ShareFetchRequest,
) -> ShareFetchResponse {
    if !share_group_heartbeat::are_served(broker) {
        return refused(ErrorCode::UnsupportedVersion);
    }
    let Some(session) = session_of(request.group_id.as_ref(), request.member_id.as_ref()) else {
        return refused(ErrorCode::InvalidRequest);
    };
    let limits = [request.max_bytes, request.min_bytes, request.max_records, request.max_wait_ms];
    if request.is_renew_ack && limits != [0; 4] {
        // A request that renews locks must not fetch.
        return refused(ErrorCode::InvalidRequest);
    }
    let acknowledgements = parse_acknowledgements!(request);
    let connection = context.connection.share.get_or_init(|| broker.shares.connection());
    let header = FetchHeader {
        key: &session,
        epoch: request.share_session_epoch,
        has_acknowledgements: !acknowledgements.is_empty(),
        connection: connection.id,
    };
    let (wanted, forgotten) = partitions_of(&request);
    let begun = broker.shares.sessions.lock().begin_fetch(&header, &wanted, &forgotten);
    let places = match begun {
        Ok(places) => places,
        Err(error) => {
            if error == ErrorCode::ShareSessionLimitReached {
                // The member retries at once, so delay the response.
                tokio::time::sleep(max_wait(&request)).await;
            }
            return refused(error);
        }
    };
    let fetch = Fetch { broker, context, request: &request, session: &session };
    let (acknowledged, mut responses) =
        join(acknowledge(broker, context, &session, acknowledgements), fetch.records(places)).await;
    let ended = broker.shares.sessions.lock().end_fetch(&header, &mut responses, summary);
    if header.epoch == FINAL_EPOCH {
        broker.shares.close_session(&session);
    }
    if let Err(error) = ended {
        return refused(error);
    }
    for (place, error) in acknowledged {
        let response = match responses.iter_mut().find(|(other, _)| *other == place) {
            Some((_, response)) => response,
            None => {
                responses.push(empty(place));
                &mut responses.last_mut().expect("one was added").1
            }
        };
        response.acknowledge_error_code = error.number();
        response.acknowledge_error_message = (error != ErrorCode::None).then(|| error.message().into());
    }
    fetch.respond(responses)
}

/// The session's key: group and member id. `None` if one is missing or the member id is invalid.
pub(super) fn session_of(group: Option<&KafkaString>, member: Option<&KafkaString>) -> Option<SessionKey> {
    let member = member.filter(|member| share_group_heartbeat::is_member_id(member))?;
    Some(SessionKey { group_id: group?.detach(), member_id: member.detach() })
}

fn max_wait(request: &ShareFetchRequest) -> Duration {
    Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0))
}

/// The partitions that a request adds to its session, and those that it removes.
fn partitions_of(request: &ShareFetchRequest) -> (Vec<TopicIdPartition>, Vec<TopicIdPartition>) {
    let wanted = request.topics.iter().flat_map(|topic| {
        let places = topic.partitions.iter().map(|partition| partition.partition_index);
        places.map(|partition| TopicIdPartition { topic_id: topic.topic_id, partition })
    });
    let forgotten = request.forgotten_topics_data.iter().flat_map(|topic| {
        let places = topic.partitions.iter().copied();
        places.map(|partition| TopicIdPartition { topic_id: topic.topic_id, partition })
    });
    (wanted.collect(), forgotten.collect())
}

fn summary((partition, response): &PartitionResponse) -> PartitionAnswer {
    PartitionAnswer {
        partition: *partition,
        has_records: !response.acquired_records.is_empty(),
        has_error: response.error_code != 0,
    }
}

fn empty(place: TopicIdPartition) -> PartitionResponse {
    (place, PartitionData { partition_index: place.partition, ..PartitionData::default() })
}

fn failed(place: TopicIdPartition, error: ErrorCode) -> PartitionResponse {
    let (place, response) = empty(place);
    let error_message = Some(error.message().into());
    (place, PartitionData { error_code: error.number(), error_message, ..response })
}

/// A fetch request in progress.
struct Fetch<'a> {
    broker: &'a Arc<Broker>,
    context: &'a RequestContext,
    request: &'a ShareFetchRequest,
    session: &'a SessionKey,
}

impl Fetch<'_> {
    /// Returns the partitions' responses once one of them has records or an error, or the wait time is over.
    async fn records(&self, places: Vec<TopicIdPartition>) -> Vec<PartitionResponse> {
        let mut responses = Vec::new();
        if self.request.max_records <= 0 || self.request.max_bytes <= 0 {
            return responses;
        }
        let mut partitions = Vec::with_capacity(places.len());
        for place in places {
            let opened = check(self.broker, self.context, place)
                .and_then(|()| self.broker.shares.open(&self.session.group_id, place));
            match opened {
                Ok(partition) => partitions.push((place, partition)),
                // In Kafka, these errors do not end the wait.
                Err(error) => responses.push(failed(place, error)),
            }
        }
        self.announce(&partitions, &responses).await;
        if partitions.is_empty() {
            return responses;
        }
        let deadline = Instant::now() + max_wait(self.request);
        loop {
            let is_last = Instant::now() >= deadline;
            let (found, wait) = self.acquire(&partitions, is_last);
            if is_last
                || found.iter().any(|response| summary(response).has_records || response.1.error_code != 0)
            {
                responses.extend(found);
                return responses;
            }
            let Waiting { log, members } = wait;
            let woken = async {
                tokio::select! {
                    () = log.done() => {}
                    () = members.done() => {}
                }
            };
            // After the deadline, the loop acquires a last time.
            let _ = tokio::time::timeout_at(deadline, woken).await;
        }
    }

    /// Has all brokers name true leaders to this member, in place of [entries](super::entries).
    async fn announce(
        &self,
        led: &[(TopicIdPartition, Arc<LedSharePartition>)],
        failed: &[PartitionResponse],
    ) {
        let Some(zone) = self.context.zone(self.broker) else { return };
        let partitions = &self.broker.partitions;

        let elsewhere = failed
            .iter()
            .filter(|(_, response)| response.error_code == ErrorCode::NotLeaderOrFollower.number());
        let mut topics: Vec<_> = led.iter().map(|(place, _)| (place.topic_id, true)).collect();
        topics.extend(elsewhere.map(|(place, _)| (place.topic_id, false)));
        topics.retain(|(id, _)| {
            partitions.topics().by_id(*id).is_some_and(|topic| topic.state.settings().crosses_by_store)
        });

        Box::pin(partitions.zones.announce_leader_client(self.broker, self.context, zone, &topics)).await;
    }

    /// Acquires available records, in the order of the partitions, up to the limits of the request. Also returns what
    /// to wait for if there are none.
    fn acquire(
        &self,
        partitions: &[(TopicIdPartition, Arc<LedSharePartition>)],
        is_last: bool,
    ) -> (Vec<PartitionResponse>, Waiting) {
        let quota_bytes_max = self
            .context
            .account
            .as_ref()
            .map_or(i32::MAX, |account| self.broker.quotas.fetch_bytes_max(account));
        let node_bytes_max = self.broker.config.keys.general.fetch_max_bytes;
        let bytes_max = self.request.max_bytes.min(node_bytes_max).min(quota_bytes_max).max(1).unsigned_abs();
        let bytes_min = self.request.min_bytes.max(0).unsigned_abs().min(bytes_max);
        let missing = match is_last || bytes_min <= 1 {
            true => 0,
            false => {
                let available = partitions.iter().map(|(_, partition)| partition.bytes_there(bytes_max));
                bytes_min.saturating_sub(available.fold(0, u32::saturating_add))
            }
        };
        let mut wait =
            Waiting { log: Registration::for_bytes(missing.max(1).into()), members: FetchWait::default() };
        let (mut bytes_left, mut records_left) = (bytes_max, i64::from(self.request.max_records));
        if missing > 0 {
            records_left = 0;
        }
        let mut found = Vec::with_capacity(partitions.len());
        for (place, partition) in partitions {
            let limits = FetchLimits {
                member: &self.session.member_id,
                mode: match self.request.share_acquire_mode {
                    1 => AcquireMode::ExactRecords,
                    _ => AcquireMode::WholeBatches,
                },
                batch_size: self.request.batch_size.max(1).into(),
                records_max: records_left,
                bytes_max: bytes_left,
            };
            let fetched = match records_left > 0 && bytes_left > 0 {
                true => partition.fetch(&limits),
                false => Ok(partition.nothing()),
            };
            found.push(match fetched {
                Ok(Fetched::Records { records, acquired }) => {
                    bytes_left = bytes_left.saturating_sub(u32::try_from(records.len()).unwrap_or(u32::MAX));
                    records_left -= acquired.iter().map(|acquired| acquired.range.count()).sum::<i64>();
                    partition.partition().topic().metrics.bytes_out.add(records.len() as u64);
                    super::cost::count_consumed(
                        self.broker,
                        self.context,
                        partition.partition().topic(),
                        records.len(),
                        "",
                    );
                    let acquired = acquired.iter().map(|acquired| AcquiredRecords {
                        first_offset: acquired.range.first.0,
                        last_offset: acquired.range.last.0,
                        delivery_count: acquired.delivery_count,
                        ..AcquiredRecords::default()
                    });
                    let acquired_records = acquired.collect();
                    (*place, PartitionData { records, acquired_records, ..empty(*place).1 })
                }
                Ok(Fetched::Nothing { change, seen }) => {
                    wait.members.add(partition, change);
                    if let Some(seen) = seen {
                        wait.log.add(partition.partition(), Wanted::Bytes { seen });
                    }
                    empty(*place)
                }
                Err(error) => failed(*place, error),
            });
        }
        (found, wait)
    }

    fn respond(&self, responses: Vec<PartitionResponse>) -> ShareFetchResponse {
        let image = self.broker.metadata.image();
        let mut leaders = Leaders::new(&image, self.context.connection.endpoint.listener.as_str());
        let mut topics = ByTopic::new();
        let mut bytes = 0;
        for (place, mut response) in responses {
            let topic_id = place.topic_id;
            if response.error_code == ErrorCode::NotLeaderOrFollower.number() {
                let leader = leaders.of(TopicRef::Id(topic_id), place.partition);
                response.current_leader = LeaderIdAndEpoch {
                    leader_id: leader.id,
                    leader_epoch: leader.epoch,
                    ..Default::default()
                };
            }
            bytes += response.records.len();
            let topic = topics.topic(topic_id, || ShareFetchableTopicResponse {
                topic_id,
                ..ShareFetchableTopicResponse::default()
            });
            topic.partitions.push(response);
        }
        // The member has acquired the records, so it gets them now and is throttled afterwards.
        let account = self.context.account.as_ref();
        let wait = account.map_or(Duration::ZERO, |account| self.broker.quotas.charge_fetch(account, bytes));
        let lock_ms = self.broker.shares.settings(&self.session.group_id).limits.record_lock_duration_ms;
        ShareFetchResponse {
            throttle_time_ms: i32::try_from(wait.as_millis()).unwrap_or(i32::MAX),
            acquisition_lock_timeout_ms: i32::try_from(lock_ms).unwrap_or(i32::MAX),
            responses: topics.into_topics(),
            node_endpoints: leaders.endpoints.into_iter().map(endpoint).collect(),
            ..ShareFetchResponse::default()
        }
    }
}

/// What a fetch without available records waits for.
struct Waiting {
    log: Registration,
    members: FetchWait,
}

fn endpoint(leader: LeaderEndpoint) -> NodeEndpoint {
    NodeEndpoint {
        node_id: leader.id,
        host: leader.host,
        port: leader.port,
        rack: leader.rack,
        ..NodeEndpoint::default()
    }
}

fn refused(error: ErrorCode) -> ShareFetchResponse {
    ShareFetchResponse { error_code: error.number(), ..ShareFetchResponse::default() }
}
