//! Reads the records of a topic from a chosen start, with a consumer without a group.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::{
    DescribeTopicsOptions, DescribedPartition, IsolationLevel, ListedOffset, OffsetSpec, TopicSelector,
};
use ottla_client::consumer::{Consumer, ConsumerRecords};
use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_record::{Offset, Timestamp};
use ottla_wire::KafkaString;
use tokio::time::Instant;

use crate::core::range::{PagePositions, Start};
use crate::core::tiers::Tiers;
use crate::core::units::Unit;
use crate::server::access::ClusterAccess;
use crate::server::error::ApiError;
use crate::server::view;

/// How long one poll waits for records.
const POLL_TIMEOUT: Duration = Duration::from_millis(500);

/// How long to wait for the last partitions if no records arrive.
const SILENCE_MAX: Duration = Duration::from_secs(10);

/// How much later than its timestamp a record may be written: producers retry for two minutes.
const LATE_MS: i64 = 120_000;

/// Offsets after the end of a period that may still have late records.
const LATE_OFFSETS_MAX: i64 = 10_000;

/// Offsets by partition.
pub(super) type Offsets = BTreeMap<TopicPartition, i64>;

/// Partitions that cannot be read, each with the reason.
pub(super) type Missing = BTreeMap<i32, String>;

/// The ranges of a topic to read.
#[derive(Debug, Default)]
pub(super) struct Ranges {
    pub(super) units: Vec<Unit>,
    /// The timestamp of the first record to read, if it is known. For the newest records, that of the last record.
    pub(super) times: BTreeMap<i32, i64>,
    pub(super) missing: Missing,
    /// Offsets that are left out because a transaction before them is open.
    pub(super) pending: i64,
}

/// The requested part of a topic.
#[derive(Debug, Clone)]
pub(super) struct Place {
    pub(super) start: Start,
    /// The latest timestamp, in milliseconds since 1970.
    pub(super) until: Option<i64>,
    /// Where the previous page ended.
    pub(super) places: PagePositions,
    pub(super) isolation: IsolationLevel,
}

impl Place {
    /// Everything from this start on.
    pub(super) fn starting(start: Start, isolation: IsolationLevel) -> Self {
        Self { start, until: None, places: PagePositions::default(), isolation }
    }
}

/// Reads a single record. It is the first one of the result.
///
/// # Errors
///
/// There is no such record, or it did not arrive in time.
pub(super) async fn record_at(
    access: &ClusterAccess,
    place: &TopicPartition,
    offset: i64,
    isolation: IsolationLevel,
) -> Result<ConsumerRecords, ApiError> {
    let partitions = described(&access.admin, &place.topic, Some(place.partition)).await?;
    let start = Place::starting(Start::Offset(offset), isolation);
    let ranges = ranges(&access.admin, &place.topic, &partitions, &start).await?;
    if let Some(reason) = ranges.missing.values().next() {
        return Err(ApiError::new(503, format!("{place} cannot be read: {reason}")));
    }
    let mut reader = Reader::new(access, isolation)?;
    reader.assign(ranges.units, false).await?;
    while !reader.is_done() {
        let round = reader.next().await?;
        if let Some((_, reason)) = round.silent.first() {
            return Err(ApiError::new(504, format!("{place} cannot be read: {reason}")));
        }
        let first = round.records.iter().next().map(|record| record.offset().0);
        match first {
            Some(found) if found == offset => return Ok(round.records),
            Some(_) => break,
            None => {}
        }
    }
    Err(no_record(place, offset))
}

/// Reads a single record as [`record_at`] does, and says whether it is committed. Otherwise its transaction was aborted, or it or an
/// earlier one is open.
pub(super) async fn any_record_at(
    access: &ClusterAccess,
    place: &TopicPartition,
    offset: i64,
) -> Result<(ConsumerRecords, bool), ApiError> {
    match Box::pin(record_at(access, place, offset, IsolationLevel::ReadCommitted)).await {
        Err(error) if error.status == 404 => {
            Ok((Box::pin(record_at(access, place, offset, IsolationLevel::ReadUncommitted)).await?, false))
        }
        records => Ok((records?, true)),
    }
}

/// Takes the key and the value of a record.
pub(super) type Apply<'a> = dyn FnMut(&[u8], Option<&[u8]>) + Send + 'a;

/// Reads all records of a topic that holds some state. A topic that does not exist has none.
pub(super) async fn replay(
    access: &ClusterAccess,
    topic: &str,
    apply: &mut Apply<'_>,
) -> Result<(), ApiError> {
    let partitions = match described(&access.admin, topic, None).await {
        Err(error) if error.status == 404 => return Ok(()),
        partitions => partitions?,
    };
    let all = Place::starting(Start::Beginning, IsolationLevel::ReadUncommitted);
    let ranges = ranges(&access.admin, topic, &partitions, &all).await?;
    if let Some(reason) = ranges.missing.values().next() {
        return Err(ApiError::new(503, format!("{topic} cannot be read: {reason}")));
    }
    let mut reader = Reader::new(access, all.isolation)?;
    reader.assign(ranges.units, false).await?;
    while !reader.is_done() {
        let round = reader.next().await?;
        if let Some((_, reason)) = round.silent.first() {
            return Err(ApiError::new(504, format!("{topic} cannot be read: {reason}")));
        }
        for record in round.records.iter() {
            apply(record.key().unwrap_or_default(), record.value());
        }
    }
    Ok(())
}

pub(super) fn no_record(place: &TopicPartition, offset: i64) -> ApiError {
    ApiError::not_found(format!(
        "{place} has no message at offset {offset}: it was deleted or compacted, or never existed"
    ))
}

/// Why a partition with a leader is missing.
const SILENT: &str = "the partition leader has returned no records for 10 s";

/// Reads up to fixed end offsets, or follows new records.
pub(super) struct Reader {
    consumer: Consumer,
    admin: Admin,
    /// The end offsets of unfinished partitions; `None` to follow new records.
    ends: Option<Offsets>,
    /// The number of unread offsets, and when it last changed.
    left: (i64, Instant),
}

/// The result of a poll.
pub(super) struct Round {
    /// May be empty, and may include records after the end offsets.
    pub(super) records: ConsumerRecords,
    /// Finished partitions.
    pub(super) done: Vec<TopicPartition>,
    /// Partitions that send nothing, each with the reason.
    pub(super) silent: Vec<(TopicPartition, String)>,
}

/// The partitions of a topic, or only the requested one.
///
/// # Errors
///
/// There is no such topic or partition, or the user may not see it.
pub(super) async fn partitions(
    admin: &Admin,
    topic: &str,
    partition: Option<i32>,
) -> Result<Vec<TopicPartition>, ApiError> {
    let described = described(admin, topic, partition).await?;
    Ok(described.into_iter().map(|known| TopicPartition::new(topic, known.index)).collect())
}

/// Describes the partitions of a topic, or only the requested one.
///
/// # Errors
///
/// There is no such topic or partition, or the user may not see it.
pub(super) async fn described(
    admin: &Admin,
    topic: &str,
    partition: Option<i32>,
) -> Result<Vec<DescribedPartition>, ApiError> {
    let selector = TopicSelector::Name(KafkaString::from(topic));
    let mut found =
        admin.describe_topics(std::slice::from_ref(&selector), DescribeTopicsOptions::default()).await?;
    let mut partitions = found.remove(&selector).ok_or_else(|| no_topic(topic))??.partitions;
    let count = partitions.len();
    partitions.retain(|known| partition.is_none_or(|wanted| wanted == known.index));
    match partition.filter(|_| partitions.is_empty()) {
        Some(wanted) => Err(ApiError::not_found(format!(
            "topic {topic} has {count} partitions, and no partition {wanted}"
        ))),
        None => Ok(partitions),
    }
}

/// What the brokers report about tiered storage, to explain a failure; nothing if they do not answer.
async fn tiers(admin: &Admin) -> Tiers {
    Box::pin(view::look(admin)).await.map(|view| view.tiers).unwrap_or_default()
}

fn no_topic(topic: &str) -> ApiError {
    ApiError::not_found(format!("there is no topic {topic}"))
}

/// An offset of each partition, without partitions that have none.
pub(super) async fn offsets(
    admin: &Admin,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
) -> Result<Offsets, ApiError> {
    let mut offsets = Offsets::new();
    for (partition, found) in listed(admin, partitions, spec).await {
        let offset = found?.offset.0;
        if offset >= 0 {
            offsets.insert(partition, offset);
        }
    }
    Ok(offsets)
}

/// An offset of each partition whose leader answers.
pub(super) async fn known_offsets(admin: &Admin, partitions: &[TopicPartition], spec: OffsetSpec) -> Offsets {
    let listed = listed(admin, partitions, spec).await.into_iter();
    let offset =
        |(partition, found): (_, Result<ListedOffset, ClientError>)| Some((partition, found.ok()?.offset.0));
    listed.filter_map(offset).filter(|(_, offset)| *offset >= 0).collect()
}

async fn listed(
    admin: &Admin,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
) -> BTreeMap<TopicPartition, Result<ListedOffset, ClientError>> {
    let asked = partitions.iter().map(|partition| (partition.clone(), spec)).collect();
    admin.list_offsets(asked, IsolationLevel::ReadUncommitted).await.into_iter().collect()
}

/// The ranges to read, without empty ones unless new records are followed. Includes the partitions that cannot be read.
///
/// # Errors
///
/// No partition can be read, since all requests failed.
pub(super) async fn ranges(
    admin: &Admin,
    topic: &str,
    partitions: &[DescribedPartition],
    place: &Place,
) -> Result<Ranges, ApiError> {
    let mut ranges = Ranges::default();
    let mut led = Vec::with_capacity(partitions.len());
    for known in partitions {
        if known.leader.is_some() {
            led.push(TopicPartition::new(topic, known.index));
        } else {
            let replicas: Vec<String> = known.replicas.iter().map(i32::to_string).collect();
            let reason = format!("no leader; replicas on node {}", replicas.join(", "));
            ranges.missing.insert(known.index, reason);
        }
    }
    let period = Period::ask(admin, &led, place).await;
    let (starts, mut ends) =
        tokio::join!(listed(admin, &led, OffsetSpec::Earliest), listed(admin, &led, OffsetSpec::Latest));
    let is_committed = place.isolation == IsolationLevel::ReadCommitted;
    let latest = led.iter().filter(|_| is_committed).map(|partition| (partition.clone(), OffsetSpec::Latest));
    let mut stable_ends = admin.list_offsets(latest.collect(), IsolationLevel::ReadCommitted).await;
    let mut failure = None;
    for (partition, start) in starts {
        let Some(end) = ends.remove(&partition) else { continue };
        let stable = stable_ends.remove(&partition).unwrap_or_else(|| end.clone());
        let (start, end, stable) = match (start, end, stable) {
            (Ok(start), Ok(end), Ok(stable)) => {
                (start.offset.0, end.offset.0.max(start.offset.0), stable.offset.0)
            }
            (Err(error), ..) | (_, Err(error), _) | (.., Err(error)) => {
                ranges.missing.insert(partition.partition, error.to_string());
                failure = Some(error);
                continue;
            }
        };
        let index = partition.partition;
        let known = place.places.0.get(&index).copied();
        if let Some(reason) = period.unknown_starts.get(&partition).filter(|_| known.is_none()) {
            ranges.missing.insert(index, reason.clone());
            continue;
        }
        let at_time = period.starts.get(&partition).map(|found| found.offset.0);
        let end = period.end(&partition, end);
        let (first, end) = match (place.start, known) {
            (Start::Newest, Some(end_before)) => (start, end.min(end_before)),
            (_, Some(first)) => (first.max(start), end),
            (from, None) => (from.first((start, end), at_time), end),
        };
        ranges.pending += (end - stable.max(first)).max(0);
        let end = end.min(stable);
        if place.start == Start::End || first < end {
            let time =
                period.starts.get(&partition).filter(|found| known.is_none() && found.timestamp.0 >= 0);
            ranges.times.extend(time.map(|found| (index, found.timestamp.0)));
            ranges.units.push(Unit { partition, first, end });
        }
    }
    match failure {
        Some(error) if ranges.missing.len() == partitions.len() => Err(error.into()),
        _ => Ok(ranges),
    }
}

/// Offsets of the requested period. [`ranges`] reports leaders that do not answer.
#[derive(Default)]
struct Period {
    /// The first record of the period, or the newest record.
    starts: BTreeMap<TopicPartition, ListedOffset>,
    /// Partitions in which the start time could not be looked up, with the reason. They must not pass for having no such record.
    unknown_starts: BTreeMap<TopicPartition, String>,
    /// The first record after the period.
    ends: BTreeMap<TopicPartition, ListedOffset>,
    /// The first record that is too new for late records of the period.
    late: BTreeMap<TopicPartition, ListedOffset>,
}

impl Period {
    async fn ask(admin: &Admin, partitions: &[TopicPartition], place: &Place) -> Self {
        let ask = async |spec: Option<OffsetSpec>| {
            let Some(spec) = spec else { return BTreeMap::new() };
            listed(admin, partitions, spec).await
        };
        let found = |listed: BTreeMap<TopicPartition, Result<ListedOffset, ClientError>>| {
            let found = listed.into_iter().filter_map(|(partition, found)| Some((partition, found.ok()?)));
            found.filter(|(_, found)| found.offset.0 >= 0).collect()
        };
        let start = match place.start {
            Start::Time(time) => Some(OffsetSpec::AtTimestamp(Timestamp(time))),
            Start::Newest if place.places.0.is_empty() => Some(OffsetSpec::MaxTimestamp),
            _ => None,
        };
        let after = |ms: i64| {
            place.until.map(|until| OffsetSpec::AtTimestamp(Timestamp(until.saturating_add(1 + ms).max(0))))
        };
        let (starts, ends, late) = tokio::join!(ask(start), ask(after(0)), ask(after(LATE_MS)));
        let mut unknown_starts = BTreeMap::new();
        if matches!(place.start, Start::Time(_)) && starts.values().any(Result::is_err) {
            let tiers = tiers(admin).await;
            for (partition, start) in &starts {
                let Err(error) = start else { continue };
                let delay =
                    tiers.partitions.get(partition).and_then(|known| tiers.delay(partition, known.start));
                let reason = delay.unwrap_or_else(|| format!("the time cannot be looked up: {error}"));
                unknown_starts.insert(partition.clone(), reason);
            }
        }
        Self { starts: found(starts), unknown_starts, ends: found(ends), late: found(late) }
    }

    /// The end offset to read for a partition with this end.
    fn end(&self, partition: &TopicPartition, end: i64) -> i64 {
        let ended = self.ends.get(partition).map_or(end, |found| found.offset.0 + LATE_OFFSETS_MAX);
        let late = self.late.get(partition).map_or(end, |found| found.offset.0);
        end.min(ended).min(late)
    }
}

impl Reader {
    pub(super) fn new(access: &ClusterAccess, isolation: IsolationLevel) -> Result<Self, ApiError> {
        Ok(Self {
            consumer: access.consumer(isolation)?,
            admin: access.admin.clone(),
            ends: None,
            left: (0, Instant::now()),
        })
    }

    /// Reads these ranges next. With `is_live`, follows new records from the start of each range.
    pub(super) async fn assign(&mut self, ranges: Vec<Unit>, is_live: bool) -> Result<(), ApiError> {
        self.consumer.assign(ranges.iter().map(|range| range.partition.clone())).await?;
        // Partitions of the previous assignment may still be paused.
        let paused: Vec<TopicPartition> = self.consumer.paused().into_iter().collect();
        self.consumer.resume(&paused)?;
        for range in &ranges {
            self.consumer.seek(&range.partition, Offset(range.first))?;
        }
        let left = ranges.iter().map(|range| range.end - range.first).sum();
        self.left = (left, Instant::now());
        let ends = ranges.into_iter().map(|range| (range.partition, range.end)).collect();
        self.ends = (!is_live).then_some(ends);
        Ok(())
    }

    /// Whether all ranges are read.
    pub(super) fn is_done(&self) -> bool {
        self.ends.as_ref().is_some_and(Offsets::is_empty)
    }

    /// The number of unread offsets after the last poll.
    pub(super) const fn left(&self) -> i64 {
        self.left.0
    }

    /// The next records.
    pub(super) async fn next(&mut self) -> Result<Round, ApiError> {
        let records = self.consumer.poll(POLL_TIMEOUT).await?;
        let mut round = Round { records, done: Vec::new(), silent: Vec::new() };
        let Some(ends) = &mut self.ends else { return Ok(round) };
        let mut left = 0;
        for (partition, end) in ends.iter() {
            let unread = end - self.consumer.position(partition).await?.0;
            if unread <= 0 {
                round.done.push(partition.clone());
            }
            left += unread.max(0);
        }
        self.leave(&round.done)?;
        if left != self.left.0 || !round.done.is_empty() {
            self.left = (left, Instant::now());
        } else if self.left.1.elapsed() >= SILENCE_MAX {
            let silent: Vec<TopicPartition> = self.ends.iter().flat_map(Offsets::keys).cloned().collect();
            self.leave(&silent)?;
            let tiers = tiers(&self.admin).await;
            for partition in silent {
                let delay =
                    self.consumer.known_position(&partition).and_then(|next| tiers.delay(&partition, next.0));
                round.silent.push((partition, delay.unwrap_or_else(|| SILENT.to_owned())));
            }
        }
        Ok(round)
    }

    /// Stops reading these partitions.
    pub(super) fn leave(&mut self, partitions: &[TopicPartition]) -> Result<(), ApiError> {
        self.consumer.pause(partitions)?;
        if let Some(ends) = &mut self.ends {
            for partition in partitions {
                ends.remove(partition);
            }
        }
        Ok(())
    }
}
