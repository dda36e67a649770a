//! The state of the mirrors at this broker, for `ottla mirror` and for the metrics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use ottla_controller::image::MetadataImage;
use ottla_io::Clock;
use ottla_mirror::messages::{
    LinkStatus, MirrorResponse, OffsetsStatus, PartitionStatus, State, TopicStatus,
};
use ottla_mirror::{Link, MirroredTopic, Part, Phase, listed};
use ottla_record::Timestamp;
use ottla_replica::TopicIdPartition;
use ottla_wire::KafkaString;
use parking_lot::Mutex;

use super::records::Copies;
use crate::broker::Broker;
use crate::partitions::{INTERNAL_TOPICS, Partition};

/// A part of a mirror that can have a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Work {
    Setup,
    Topics,
    Names,
    Configs,
    Rules,
    Offsets,
    Markers,
    Erasures,
}

/// What the task of a mirror has done.
pub struct LinkState {
    name: String,
    clock: Arc<dyn Clock>,
    /// The wall-clock time at which the monotonic clock began.
    origin_ms: i64,
    /// Locked during appends.
    pub(super) copies: Mutex<Copies>,
    bytes: AtomicU64,
    topics_generation: AtomicI64,
    orders_generation: AtomicI64,
    /// With the time of the last complete copy.
    offsets: Mutex<(OffsetsStatus, Timestamp)>,
    problems: Mutex<BTreeMap<Work, String>>,
    /// What the controller has said about the last copy of ACLs.
    acl_notes: Mutex<Vec<KafkaString>>,
}

impl LinkState {
    pub fn new(name: &str, clock: &Arc<dyn Clock>) -> Self {
        Self {
            name: name.to_owned(),
            clock: Arc::clone(clock),
            origin_ms: clock.now_ms() - clock.monotonic().as_millis() as i64,
            copies: Mutex::default(),
            bytes: AtomicU64::new(0),
            topics_generation: AtomicI64::new(-1),
            orders_generation: AtomicI64::new(-1),
            offsets: Mutex::new((OffsetsStatus::default(), Timestamp(clock.now_ms()))),
            problems: Mutex::default(),
            acl_notes: Mutex::default(),
        }
    }

    /// A time that can be compared with those of files, but does not jump when the clock is set.
    pub(super) fn now(&self) -> Timestamp {
        Timestamp(self.origin_ms + self.clock.monotonic().as_millis() as i64)
    }

    pub(super) fn count_bytes(&self, bytes: u64) {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(super) fn set_topics_generation(&self, generation: i64) {
        self.topics_generation.store(generation, Ordering::Release);
    }

    pub(super) fn set_orders_generation(&self, generation: i64) {
        self.orders_generation.store(generation, Ordering::Release);
    }

    pub(super) fn set_acl_notes(&self, notes: Vec<KafkaString>) {
        *self.acl_notes.lock() = notes;
    }

    /// A copy of offsets begins. Those of earlier generations have ended.
    pub(super) fn attempt_offsets(&self, generation: i64) {
        self.offsets.lock().0.attempted_generation = generation;
    }

    /// A copy of offsets is complete.
    pub(super) fn set_offsets(&self, generation: i64, status: OffsetsStatus) {
        let status =
            OffsetsStatus { attempted_generation: generation, copied_generation: generation, ..status };
        *self.offsets.lock() = (status, self.now());
    }

    /// Sets or clears the problem of a part. The log gets a line when a part begins to fail.
    pub(super) fn report(&self, work: Work, problem: Option<String>) {
        let mut problems = self.problems.lock();
        let Some(problem) = problem else { return drop(problems.remove(&work)) };
        if !problems.contains_key(&work) {
            tracing::warn!(mirror = self.name, "{problem}");
        }
        problems.insert(work, problem);
    }
}

/// The response with the status of all mirrors, and with the notes about their ACLs.
pub(super) fn status_response(broker: &Broker) -> MirrorResponse {
    let mut response = MirrorResponse { links: status(broker), ..MirrorResponse::default() };
    for (name, link) in broker.metadata.image().mirrors().iter() {
        if link.revocations().next().is_some() {
            let changes = listed(link.revocations());
            let remedy = "if they are still in use, undo the change on the source cluster, or on this cluster with \
             ottla acls after the promotion";
            let cause = "the source cluster has revoked write permissions, so this cluster also rejects these \
             producers";
            response.add_note(name, &format!("{cause}; {remedy}: {changes}"));
        }
        if let Some(state) = broker.mirrors.states.lock().get(name) {
            state.acl_notes.lock().iter().for_each(|note| response.add_note(name, note));
        }
    }
    response
}

/// The status of all mirrors. Waits for appends that are running.
pub fn status(broker: &Broker) -> Vec<LinkStatus> {
    let image = Arc::clone(&broker.mirrors.image.borrow());
    let of_link = |(name, link): (&str, &Arc<Link>)| {
        let state = broker.mirrors.states.lock().get(name).cloned();
        link_status(
            broker,
            &image,
            link,
            &state.unwrap_or_else(|| Arc::new(LinkState::new(name, &broker.clock))),
        )
    };
    image.mirrors().iter().map(of_link).collect()
}

fn link_status(broker: &Broker, image: &MetadataImage, link: &Link, state: &LinkState) -> LinkStatus {
    let (copies, here) = (state.copies.lock(), broker.partitions.topics());
    let now = state.now();
    let of_partition = |partition: &Arc<Partition>, mirrored: &MirroredTopic, breach: &KafkaString| {
        let copied = copies.get(&TopicIdPartition { topic: mirrored.id, partition: partition.index() });
        let in_state = |state: State| PartitionStatus { state: state as i8, ..PartitionStatus::default() };
        let status = match copied.filter(|copied| Some(copied.epoch) == partition.leader_epoch()) {
            _ if mirrored.phase != Phase::Following => in_state(State::Stopped),
            _ if link.is_paused() => in_state(State::Paused),
            _ if link.is_restore() => in_state(State::Copying),
            _ if !breach.is_empty() => PartitionStatus { error: breach.clone(), ..in_state(State::Retrying) },
            Some(copied) => copied.copy.status(now),
            None => in_state(State::Starting),
        };
        partition.mirror_status(status).filter(|_| partition.is_leader())
    };
    let topics = link.topics().filter_map(|(_, mirrored)| {
        let topic = image.topics().topic(mirrored.id).filter(|topic| mirrored.holds(topic.id))?;
        let partitions = here.by_id(topic.id).into_iter().flat_map(|topic| topic.partitions());
        let breach = breach(image, &topic.name);
        Some(TopicStatus {
            name: topic.name.clone(),
            phase: mirrored.phase as i8,
            partition_count: i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX),
            partitions: partitions
                .filter_map(|partition| of_partition(partition, &mirrored, &breach))
                .collect(),
        })
    });
    let (offsets, copied_at) = state.offsets.lock().clone();
    LinkStatus {
        name: state.name.as_str().into(),
        source: link.source().into(),
        is_paused: link.is_paused(),
        bytes_per_second: link.bytes_per_second(),
        bytes: state.bytes.load(Ordering::Relaxed).cast_signed(),
        generation: link.generation(),
        topics_generation: state
            .topics_generation
            .load(Ordering::Acquire)
            .min(state.orders_generation.load(Ordering::Acquire)),
        offsets: link
            .settings()
            .copies(Part::Offsets)
            .then(|| OffsetsStatus { age_ms: (now - copied_at).max(0), ..offsets }),
        problems: state.problems.lock().values().map(|problem| format!("{problem:.4000}").into()).collect(),
        topics_of_early_producers: topics_of_early_producers(broker, link),
        topics: topics.collect(),
    }
}

/// Why the region of a topic stops its copy; empty if it does not.
fn breach(image: &MetadataImage, topic: &str) -> KafkaString {
    if !image.has_replica_outside_region(topic) {
        return KafkaString::EMPTY;
    }
    let (region, remedy) =
        (image.region_of(topic), "run ottla balance on this cluster, or delete the topic from this cluster");
    format!("nothing is copied while a replica is outside {:.1000}; {remedy}", region.to_string()).into()
}

/// The other topics to which producers have written that got their ids here before the mirror started. If such a producer writes to a
/// promoted topic, it can meet the state of another producer with its id.
fn topics_of_early_producers(broker: &Broker, link: &Link) -> Vec<KafkaString> {
    let (early, topics) = (0..link.early_producers(), broker.partitions.topics());
    let has_early_producer = |partition: &Arc<Partition>| {
        partition.is_leader()
            && partition.with_log(|log| {
                log.active_producers().any(|producer| early.contains(&producer.producer_id().0))
            })
    };
    let is_own =
        |name: &str| !early.is_empty() && !INTERNAL_TOPICS.contains(&name) && link.topic(name).is_none();
    let found =
        topics.iter().filter(|topic| is_own(&topic.state.name) && topic.partitions().any(has_early_producer));
    found.map(|topic| topic.state.name.clone()).collect()
}
