//! Turns the questions of the partitions' copies into requests, and passes the answers to the copies and their logs.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use ottla_controller::image::MetadataImage;
use ottla_mirror::messages::State;
use ottla_mirror::{Fetched, PartitionCopy, Phase, Question, SourceLeader};
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_replica::{FetchPosition, FetchSession, FetchTarget, TopicIdPartition};
use ottla_wire::api::fetch::{FetchRequest, FetchResponse, PartitionData};
use ottla_wire::api::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
};
use ottla_wire::api::metadata::{MetadataResponse, MetadataResponseTopic};
use ottla_wire::api::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use ottla_wire::{ErrorCode, KafkaString, Uuid, Versions};

use crate::broker::Broker;
use crate::mirror::status::LinkState;
use crate::partitions::{MirroredLog, Partition};

/// No more than the smallest `segment.bytes`, since one append goes to one segment.
const PARTITION_BYTES_MAX: i32 = 1 << 20;
const RESPONSE_BYTES_MAX: i32 = 10 << 20;
const FETCH_WAIT_MS: i32 = 500;

/// A partition waits while this many bytes are not on its followers, which would otherwise fall out of sync during a long copy.
const UNREPLICATED_BYTES_MAX: u64 = 16 << 20;
/// How soon such a partition is looked at again.
const REPLICATION_WAIT_MS: i32 = 10;

/// How often the metadata are read without a failure. A partition that waits for an operator notices changes in no other way.
const METADATA_INTERVAL_MS: i64 = 5000;
/// How often log start offsets follow those of the source.
const LOG_START_INTERVAL_MS: i64 = 500;

/// The versions of Fetch that name topics.
const FETCH_BY_NAME: Versions = Versions::new(4, 12);
const CONSUMER: i32 = -1;

/// A request to the source, with the broker that gets it.
pub enum Ask {
    Metadata(Vec<KafkaString>),
    EpochEnds(i32, OffsetForLeaderEpochRequest),
    /// For the start offsets and the end offsets.
    Bounds(i32, [ListOffsetsRequest; 2]),
    Records(i32, Box<FetchRequest>, Versions),
}

/// The response to an [`Ask`].
pub enum Answer {
    Metadata(Result<MetadataResponse, String>),
    EpochEnds(i32, Result<OffsetForLeaderEpochResponse, String>),
    Bounds(i32, Result<[ListOffsetsResponse; 2], String>),
    Records(i32, Result<FetchResponse, String>),
}

/// The partitions that this broker copies, by their ids here.
pub(in crate::mirror) type Copies = BTreeMap<TopicIdPartition, Copied>;

/// A partition that this broker copies.
pub(in crate::mirror) struct Copied {
    partition: Arc<Partition>,
    /// The epoch in which this broker leads.
    pub(in crate::mirror) epoch: LeaderEpoch,
    source_id: Uuid,
    pub(in crate::mirror) copy: PartitionCopy,
    /// The question of the request in flight. Its answer counts only if the copy still has that question.
    asked: Option<(SourceLeader, Question)>,
    /// End offset and bytes of each append above the high watermark.
    unreplicated: VecDeque<(Offset, u64)>,
}

impl Copied {
    fn new(partition: &Arc<Partition>, epoch: LeaderEpoch, source_id: Uuid, now: Timestamp) -> Self {
        let complete_at = partition.with_log(|log| log.last_written()).unwrap_or(now).min(now);
        let copy = PartitionCopy::new(!source_id.is_zero(), complete_at);
        Self {
            partition: Arc::clone(partition),
            epoch,
            source_id,
            copy,
            asked: None,
            unreplicated: VecDeque::new(),
        }
    }

    fn with_log<T>(&mut self, work: impl FnOnce(&mut PartitionCopy, &MirroredLog<'_>) -> T) -> T {
        self.partition.with_log(|log| work(&mut self.copy, &MirroredLog(log)))
    }

    fn waits_for_followers(&mut self) -> bool {
        let high_watermark = self.partition.high_watermark();
        while self.unreplicated.pop_front_if(|(end, _)| *end <= high_watermark).is_some() {}
        self.unreplicated.iter().map(|(_, bytes)| bytes).sum::<u64>() > UNREPLICATED_BYTES_MAX
    }

    fn fail(&mut self, now: Timestamp, code: i16) {
        let error = ErrorCode::from(code);
        let remedy = match error {
            ErrorCode::TopicAuthorizationFailed => "; the mirror's user needs READ and DESCRIBE on the topic",
            _ => "",
        };
        self.copy.handle_failure(
            now,
            State::Retrying,
            format_args!("the source cluster returned {}{remedy}", error.name()),
        );
    }

    fn handle_metadata(&mut self, now: Timestamp, topic: &MetadataResponseTopic) {
        let found = topic
            .partitions
            .binary_search_by_key(&self.partition.index(), |partition| partition.partition_index);
        let partition = found.ok().map(|position| &topic.partitions[position]);
        let is_other =
            !self.source_id.is_zero() && !topic.topic_id.is_zero() && topic.topic_id != self.source_id;
        match (ErrorCode::from(topic.error_code), partition) {
            (ErrorCode::UnknownTopicOrPartition, _) => self.copy.handle_failure(now, State::SourceGone, ""),
            (ErrorCode::None, _) if is_other => self.copy.handle_failure(now, State::MadeAnew, ""),
            (ErrorCode::None, None) => self.copy.handle_failure(now, State::SourceGone, ""),
            (ErrorCode::None, Some(partition)) if partition.leader_id >= 0 => {
                let leader =
                    SourceLeader { broker: partition.leader_id, epoch: LeaderEpoch(partition.leader_epoch) };
                self.with_log(|copy, log| copy.handle_leader(now, leader, log));
            }
            (ErrorCode::None, Some(_)) => self.fail(now, ErrorCode::LeaderNotAvailable.number()),
            _ => self.fail(now, topic.error_code),
        }
    }

    /// Returns the number of appended bytes.
    fn handle_fetched(&mut self, asked_at: Timestamp, now: Timestamp, data: &PartitionData) -> u64 {
        match ErrorCode::from(data.error_code) {
            ErrorCode::None => return self.append(asked_at, now, data),
            ErrorCode::OffsetOutOfRange => self.copy.handle_out_of_range(),
            _ => self.fail(now, data.error_code),
        }
        0
    }

    fn append(&mut self, asked_at: Timestamp, now: Timestamp, data: &PartitionData) -> u64 {
        let config = Arc::clone(&self.partition.topic().settings().log);
        let fetched = Fetched {
            log_start: Offset(data.log_start_offset),
            high_watermark: Offset(data.high_watermark),
            records: data.records.as_deref().unwrap_or_default(),
            delete_retention_ms: config.cleanup_policy.compact.then_some(config.delete_retention_ms),
        };
        let Some(start) = self.with_log(|copy, log| copy.handle_fetched(asked_at, now, &fetched, log)) else {
            return 0;
        };
        let bytes = match self.partition.append_mirrored(self.epoch, start, fetched.records, now) {
            Ok(bytes) => u64::from(bytes),
            Err(error) => {
                self.copy.handle_failure(now, State::Retrying, error);
                return 0;
            }
        };
        let end = self.with_log(|copy, log| {
            copy.handle_appended(asked_at, log);
            log.0.log_end_offset()
        });
        if bytes > 0 {
            self.unreplicated.push_back((end, bytes));
        }
        bytes
    }
}

/// The requests to one broker of the source.
#[derive(Default)]
struct Line {
    session: FetchSession,
    /// When the request in flight was sent, and its partitions.
    in_flight: Option<(Timestamp, Vec<TopicIdPartition>)>,
    /// Whether the session may have topics that are no longer copied, and so cannot be named.
    is_outdated: bool,
}

/// Copies the partitions of one mirror that this broker leads.
pub struct Copier<'a> {
    broker: &'a Broker,
    name: &'a str,
    state: &'a LinkState,
    generation: i64,
    bytes_per_second: i64,
    /// Name and source's id of the topics, by their ids here.
    topics: BTreeMap<Uuid, (KafkaString, Uuid)>,
    ids_by_name: BTreeMap<KafkaString, Uuid>,
    ids_by_source_id: BTreeMap<Uuid, Uuid>,
    lines: BTreeMap<i32, Line>,
    /// When metadata are read again; `None` while a request for them is in flight.
    metadata_due: Option<Timestamp>,
    log_starts_due: Timestamp,
    /// When the throttle allows the next fetch.
    fetch_due: Timestamp,
}

impl<'a> Copier<'a> {
    pub fn new(broker: &'a Broker, name: &'a str, state: &'a LinkState) -> Self {
        Self {
            broker,
            name,
            state,
            generation: 0,
            bytes_per_second: 0,
            topics: BTreeMap::new(),
            ids_by_name: BTreeMap::new(),
            ids_by_source_id: BTreeMap::new(),
            lines: BTreeMap::new(),
            metadata_due: Some(Timestamp(0)),
            log_starts_due: Timestamp(0),
            fetch_due: Timestamp(0),
        }
    }

    /// Starts and ends copies. One continues only within a leader epoch: in between, its log may have been cut.
    pub fn handle_image(&mut self, image: &MetadataImage) {
        let (now, here) = (self.state.now(), self.broker.partitions.topics());
        let link = image.mirrors().link(self.name).cloned().unwrap_or_default();
        let is_command = std::mem::replace(&mut self.generation, link.generation()) != link.generation();
        if std::mem::replace(&mut self.bytes_per_second, link.bytes_per_second()) != link.bytes_per_second() {
            self.fetch_due = now;
        }
        let mut copies = self.state.copies.lock();
        let (mut former, mut topics) = (std::mem::take(&mut *copies), BTreeMap::new());
        let following =
            link.topics().filter(|(_, topic)| topic.phase == Phase::Following && !link.is_paused());
        for (_, mirrored) in following.filter(|(name, _)| !image.has_replica_outside_region(name)) {
            for partition in here.by_id(mirrored.id).into_iter().flat_map(|topic| topic.partitions()) {
                let Some(epoch) = partition.leader_epoch() else { continue };
                let id = TopicIdPartition { topic: mirrored.id, partition: partition.index() };
                let kept = former
                    .remove(&id)
                    .filter(|copied| (copied.epoch, copied.source_id) == (epoch, mirrored.source_id));
                let mut copied =
                    kept.unwrap_or_else(|| Copied::new(partition, epoch, mirrored.source_id, now));
                if is_command {
                    copied.copy.retry_at_once();
                }
                copies.insert(id, copied);
                topics.insert(mirrored.id, (partition.topic().name.clone(), mirrored.source_id));
            }
        }
        if topics != self.topics {
            self.ids_by_name = topics.iter().map(|(id, (name, _))| (name.clone(), *id)).collect();
            self.ids_by_source_id = topics.iter().map(|(id, (_, source_id))| (*source_id, *id)).collect();
            self.topics = topics;
            self.lines.values_mut().for_each(|line| line.is_outdated = true);
        }
    }

    /// The requests to send now, and how long to wait at most before the next call.
    pub fn poll_asks(&mut self) -> (Vec<Ask>, Duration) {
        let (now, mut copies) = (self.state.now(), self.state.copies.lock());
        if copies.is_empty() {
            return (Vec::new(), Duration::MAX);
        }
        if self.log_starts_due <= now {
            self.log_starts_due = Timestamp(now.0 + LOG_START_INTERVAL_MS);
            copies.values().for_each(|copied| {
                copied.partition.follow_source_start(copied.epoch, copied.copy.source_start())
            });
        }
        let mut asks = Vec::new();
        let needed = copies.values().filter_map(|copied| copied.copy.metadata_due());
        let metadata_due = self.metadata_due.map(|due| needed.fold(due, Timestamp::min));
        if metadata_due.is_some_and(|due| due <= now) {
            self.metadata_due = None;
            asks.push(Ask::Metadata(self.ids_by_name.keys().cloned().collect()));
        }
        let mut by_broker: BTreeMap<i32, Vec<(TopicIdPartition, &mut Copied)>> = BTreeMap::new();
        for (id, copied) in copies.iter_mut() {
            let Some((leader, _)) = copied.copy.question() else { continue };
            if self.lines.get(&leader.broker).is_none_or(|line| line.in_flight.is_none()) {
                by_broker.entry(leader.broker).or_default().push((*id, copied));
            }
        }
        let mut due = metadata_due
            .filter(|due| *due > now)
            .map_or(self.log_starts_due, |due| due.min(self.log_starts_due));
        for (broker, ready) in by_broker {
            match self.next_ask(now, broker, ready) {
                Some(ask) => asks.push(ask),
                None => due = due.min(self.fetch_due.max(Timestamp(now.0 + i64::from(REPLICATION_WAIT_MS)))),
            }
        }
        (asks, Duration::from_millis((due - now).unsigned_abs()))
    }

    /// The next request to a broker. Comparisons come first: they are quick, and their partitions then join the fetch.
    fn next_ask(
        &mut self,
        now: Timestamp,
        broker: i32,
        mut ready: Vec<(TopicIdPartition, &mut Copied)>,
    ) -> Option<Ask> {
        let rank = |copied: &Copied| match copied.copy.question() {
            Some((_, Question::EpochEnd(_))) => 0,
            Some((_, Question::Bounds)) => 1,
            _ => 2,
        };
        let (first, all) = (ready.iter().map(|(_, copied)| rank(copied)).min()?, ready.len());
        let is_fetch = first == 2;
        ready.retain_mut(|(_, copied)| rank(copied) == first && !(is_fetch && copied.waits_for_followers()));
        if ready.is_empty() || (is_fetch && now < self.fetch_due) {
            return None;
        }
        let mut questions = Vec::with_capacity(ready.len());
        for (id, copied) in &mut ready {
            copied.asked = copied.copy.question();
            questions.extend(copied.asked.map(|(leader, question)| (*id, leader.epoch, question)));
        }
        let line = self.lines.entry(broker).or_default();
        line.in_flight = Some((now, ready.iter().map(|(id, _)| *id).collect()));
        if !is_fetch {
            let ask = if first == 0 {
                self.epoch_ends(broker, &questions)
            } else {
                self.bounds(broker, &questions)
            };
            return Some(ask);
        }
        // Within a session the source says nothing about a partition without news, but a copy that begins needs its end.
        let has_newcomer = ready.iter().any(|(_, copied)| !copied.copy.is_in_contact());
        if std::mem::take(&mut line.is_outdated) || has_newcomer {
            line.session.handle_failure();
        }
        let max_wait_ms = if has_newcomer || ready.len() < all { REPLICATION_WAIT_MS } else { FETCH_WAIT_MS };
        Some(self.fetch(broker, &questions, max_wait_ms))
    }

    /// The parts of a request for each topic, from questions in the order of their partitions.
    fn by_topic<P>(
        &self,
        questions: &[(TopicIdPartition, LeaderEpoch, Question)],
        partition: impl Fn(i32, LeaderEpoch, Question) -> P,
    ) -> impl Iterator<Item = (KafkaString, Vec<P>)> {
        questions.chunk_by(|one, other| one.0.topic == other.0.topic).filter_map(move |of_topic| {
            let (name, _) = self.topics.get(&of_topic.first()?.0.topic)?;
            Some((
                name.clone(),
                of_topic
                    .iter()
                    .map(|&(id, epoch, question)| partition(id.partition, epoch, question))
                    .collect(),
            ))
        })
    }

    fn epoch_ends(&self, broker: i32, questions: &[(TopicIdPartition, LeaderEpoch, Question)]) -> Ask {
        let topics = self.by_topic(questions, |partition, current, question| OffsetForLeaderPartition {
            partition,
            current_leader_epoch: current.0,
            leader_epoch: if let Question::EpochEnd(epoch) = question { epoch.0 } else { -1 },
            ..OffsetForLeaderPartition::default()
        });
        let topics = topics.map(|(topic, partitions)| OffsetForLeaderTopic {
            topic,
            partitions,
            ..Default::default()
        });
        Ask::EpochEnds(
            broker,
            OffsetForLeaderEpochRequest {
                replica_id: CONSUMER,
                topics: topics.collect(),
                ..Default::default()
            },
        )
    }

    fn bounds(&self, broker: i32, questions: &[(TopicIdPartition, LeaderEpoch, Question)]) -> Ask {
        const EARLIEST: i64 = -2;
        const LATEST: i64 = -1;
        let request = |timestamp| {
            let topics = self.by_topic(questions, |partition_index, current, _| ListOffsetsPartition {
                partition_index,
                current_leader_epoch: current.0,
                timestamp,
                ..ListOffsetsPartition::default()
            });
            let topics =
                topics.map(|(name, partitions)| ListOffsetsTopic { name, partitions, ..Default::default() });
            ListOffsetsRequest {
                replica_id: CONSUMER,
                topics: topics.collect(),
                timeout_ms: 10_000,
                ..Default::default()
            }
        };
        Ask::Bounds(broker, [EARLIEST, LATEST].map(request))
    }

    fn fetch(
        &mut self,
        broker: i32,
        questions: &[(TopicIdPartition, LeaderEpoch, Question)],
        max_wait_ms: i32,
    ) -> Ask {
        let targets = questions.iter().filter_map(|&(id, leader_epoch, question)| {
            let Question::Records(offset) = question else { return None };
            let position = FetchPosition { leader_epoch, offset, last_fetched_epoch: None };
            Some((id, FetchTarget { position, log_start: Offset::NONE }))
        });
        let mut request =
            self.lines.entry(broker).or_default().session.request(targets.collect(), PARTITION_BYTES_MAX);
        let named = request.topics.iter_mut().map(|topic| (&mut topic.topic, &mut topic.topic_id));
        let forgotten =
            request.forgotten_topics_data.iter_mut().map(|topic| (&mut topic.topic, &mut topic.topic_id));
        for (name, id) in named.chain(forgotten) {
            (*name, *id) = self.topics.get(id).cloned().unwrap_or_default();
        }
        let max_bytes = match self.bytes_per_second {
            0 => RESPONSE_BYTES_MAX,
            // Small responses keep the pauses of a throttled mirror short.
            limit => i32::try_from(limit / 4)
                .map_or(RESPONSE_BYTES_MAX, |bytes| bytes.clamp(1, RESPONSE_BYTES_MAX)),
        };
        let versions =
            if self.ids_by_source_id.contains_key(&Uuid::ZERO) { FETCH_BY_NAME } else { Versions::ALL };
        Ask::Records(
            broker,
            Box::new(FetchRequest { max_wait_ms, min_bytes: 1, max_bytes, ..request }),
            versions,
        )
    }

    /// Passes a response to the copies, and appends its records. Blocks for as long as the disk takes.
    pub fn handle_answer(&mut self, answer: Answer) {
        let (now, mut copies) = (self.state.now(), self.state.copies.lock());
        let broker = match &answer {
            Answer::Metadata(metadata) => return self.handle_metadata(now, &mut copies, metadata),
            Answer::EpochEnds(broker, _) | Answer::Bounds(broker, _) | Answer::Records(broker, _) => *broker,
        };
        let line = self.lines.entry(broker).or_default();
        let Some((asked_at, asked)) = line.in_flight.take() else { return };
        let mut answered = Answered { copies: &mut copies, ids: &self.ids_by_name, broker };
        let outcome = match answer {
            Answer::Metadata(_) => return,
            Answer::EpochEnds(_, response) => {
                response.map(|response| answered.handle_epoch_ends(now, &response))
            }
            Answer::Bounds(_, responses) => {
                responses.map(|responses| answered.handle_bounds(now, &responses))
            }
            Answer::Records(_, Err(error)) => {
                line.session.handle_failure();
                Err(error)
            }
            Answer::Records(_, Ok(response)) => match line.session.handle_response(&response) {
                Ok(()) => {
                    let bytes = answered.handle_records(asked_at, now, &response, &self.ids_by_source_id);
                    self.state.count_bytes(bytes);
                    if let Some(pause_ms) = (bytes * 1000).cast_signed().checked_div(self.bytes_per_second) {
                        self.fetch_due = Timestamp(self.fetch_due.max(asked_at).0 + pause_ms);
                    }
                    // A response that a quota has emptied says nothing about the partitions.
                    for id in asked.iter().filter(|_| response.throttle_time_ms == 0) {
                        if let Some(copied) = answered.take(*id) {
                            copied.copy.handle_no_news(asked_at);
                        }
                    }
                    return;
                }
                // The next request begins a new session.
                Err(ErrorCode::FetchSessionIdNotFound | ErrorCode::InvalidFetchSessionEpoch) => return,
                Err(error) => Err(format!("the source cluster returned {}", error.name())),
            },
        };
        let error = outcome
            .err()
            .unwrap_or_else(|| "the source cluster's response does not include the partition".to_owned());
        for id in asked {
            if let Some(copied) = answered.take(id) {
                copied.copy.handle_failure(now, State::Retrying, &error);
            }
        }
    }

    fn handle_metadata(
        &mut self,
        now: Timestamp,
        copies: &mut Copies,
        metadata: &Result<MetadataResponse, String>,
    ) {
        self.metadata_due = Some(Timestamp(now.0 + METADATA_INTERVAL_MS));
        match metadata {
            Ok(metadata) => {
                let topics: BTreeMap<&str, _> = metadata
                    .topics
                    .iter()
                    .filter_map(|topic| Some((topic.name.as_deref()?, topic)))
                    .collect();
                for copied in copies.values_mut() {
                    if let Some(topic) = topics.get(copied.partition.topic().name.as_str()) {
                        copied.handle_metadata(now, topic);
                    }
                }
            }
            Err(error) => {
                let waiting = copies.values_mut().filter(|copied| copied.copy.metadata_due().is_some());
                waiting.for_each(|copied| copied.copy.handle_failure(now, State::Retrying, error));
            }
        }
    }
}

/// Finds the copies that a broker's response is for.
struct Answered<'a> {
    copies: &'a mut Copies,
    /// The ids of the topics here, by name.
    ids: &'a BTreeMap<KafkaString, Uuid>,
    broker: i32,
}

impl Answered<'_> {
    /// The copy of a partition, once, if it still waits for this response.
    fn take(&mut self, id: TopicIdPartition) -> Option<&mut Copied> {
        let copied = self.copies.get_mut(&id)?;
        let asked = copied.asked.take_if(|(leader, _)| leader.broker == self.broker)?;
        (copied.copy.question() == Some(asked)).then_some(copied)
    }

    fn take_named(&mut self, topic: &str, partition: i32) -> Option<&mut Copied> {
        self.take(TopicIdPartition { topic: *self.ids.get(topic)?, partition })
    }

    fn handle_epoch_ends(&mut self, now: Timestamp, response: &OffsetForLeaderEpochResponse) {
        for (topic, end) in
            response.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |end| (topic, end)))
        {
            let Some(copied) = self.take_named(&topic.topic, end.partition) else { continue };
            let answer = (end.leader_epoch >= 0 && end.end_offset >= 0)
                .then_some((LeaderEpoch(end.leader_epoch), Offset(end.end_offset)));
            match end.error_code {
                0 => copied.with_log(|copy, log| copy.handle_epoch_end(answer, log)),
                code => copied.fail(now, code),
            }
        }
    }

    fn handle_bounds(&mut self, now: Timestamp, responses: &[ListOffsetsResponse; 2]) {
        let [starts, ends] = responses.each_ref().map(|response| {
            let listed = response
                .topics
                .iter()
                .flat_map(|topic| topic.partitions.iter().map(move |listed| (topic, listed)));
            listed
                .map(|(topic, listed)| ((topic.name.as_str(), listed.partition_index), listed))
                .collect::<BTreeMap<_, _>>()
        });
        for (&(topic, partition), start) in &starts {
            let Some(end) = ends.get(&(topic, partition)) else { continue };
            let Some(copied) = self.take_named(topic, partition) else { continue };
            match (start.error_code, end.error_code) {
                (0, 0) if start.offset.min(end.offset) < 0 => {
                    copied.fail(now, ErrorCode::OffsetNotAvailable.number())
                }
                (0, 0) => copied.with_log(|copy, log| {
                    copy.handle_bounds(now, Offset(start.offset), Offset(end.offset), log)
                }),
                (0, code) | (code, _) => copied.fail(now, code),
            }
        }
    }

    /// Returns the number of appended bytes.
    fn handle_records(
        &mut self,
        asked_at: Timestamp,
        now: Timestamp,
        response: &FetchResponse,
        by_source_id: &BTreeMap<Uuid, Uuid>,
    ) -> u64 {
        let mut bytes = 0;
        for topic in &response.responses {
            let id = if topic.topic_id.is_zero() {
                self.ids.get(&topic.topic)
            } else {
                by_source_id.get(&topic.topic_id)
            };
            let Some(&id) = id else { continue };
            for data in &topic.partitions {
                if let Some(copied) =
                    self.take(TopicIdPartition { topic: id, partition: data.partition_index })
                {
                    bytes += copied.handle_fetched(asked_at, now, data);
                }
            }
        }
        bytes
    }
}
