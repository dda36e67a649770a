//! Goes on exactly once in a mirror or a restored backup, whose partitions end at different moments.
//!
//! The query goes back to the last commit that all its topics have whole. It takes back what its changelogs have after that, and reads
//! its inputs again from there. A row that it produces, and that the topic has already, is not written a second time. Until all such
//! rows have come again, one runner has all partitions and writes no positions, so that after a crash the recovery begins anew.
//!
//! The records of a materialized view depend on the order in which changes arrive, so they would not come again. A view passes over the
//! later records of its repartition topic, and writes the later rows of its own topic as they were at the commit.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::{Duration, Instant};

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::consumer::ConsumerRecord;
use ottla_client::{Admin, Client, ClientError, TopicPartition};
use ottla_mirror::EPOCH_LEAD;
use ottla_service::{Resume, first_own_offset};
use ottla_sql::topics::list_offsets_with;

use super::journal::{Commit, Cut, Place, Stable, Stamp, Tails, base, positions};
use super::query_topics::QueryTopics;
use super::runner::{Job, RunError};
use super::runner_tasks::views::EXCHANGE;
use super::tail::{Outcome, Tail, read_records};

/// For so long, changelogs and the positions topic are not compacted. So a query can go back this far.
pub(crate) const KEPT_MS: i64 = 600_000;

/// How long to wait for rows that have not come again, after the inputs are read. They may be in repartition topics, or in open windows.
const PATIENCE: Duration = Duration::from_secs(10);

/// What a changelog has after the commit.
#[derive(Debug, Default)]
pub(super) struct Rollback {
    /// The offset of its first such record.
    pub(super) from: i64,
    pub(super) keys: Vec<Vec<u8>>,
}

#[derive(Debug, Default)]
pub(super) struct Recovery {
    /// By store and partition.
    pub(super) rollbacks: BTreeMap<Place, Rollback>,
    /// The result's topic was created anew.
    pub(super) has_new_result: bool,
    /// For a view: the offsets after the commit in each partition of its repartition topic, until it has read past them.
    pub(super) skipped: BTreeMap<i32, Vec<std::ops::Range<i64>>>,
    /// For a view: the keys that its topic has got after the commit, with their partitions.
    pub(super) later_keys: BTreeSet<(i32, Vec<u8>)>,
    /// How often the topics have each row after the commit.
    later: HashMap<u64, usize>,
    /// How many of them a known runner has written.
    own: usize,
    /// Since when the inputs are read, and no row has come again.
    quiet_since: Option<Instant>,
}

fn fingerprint(output: usize, key: Option<&[u8]>, value: Option<&[u8]>, time: Option<i64>) -> u64 {
    let mut hasher = DefaultHasher::new();
    (output, key, value, time).hash(&mut hasher);
    hasher.finish()
}

impl Recovery {
    /// Returns it with the number of commits that stay. `None` if the topics have no common moment that the query can go back to.
    pub(super) async fn find(
        job: &Job,
        topics: &QueryTopics,
        commits: &[Commit],
        limits: &BTreeMap<Place, i64>,
    ) -> Result<Option<(Self, usize)>, RunError> {
        let mut count = commits.len();
        let (floor, tails) = loop {
            let Some((first, floor)) = base(&commits[..count]) else { return Ok(None) };
            let tails = read_tails(job, topics, &commits[..count], (first, floor), limits).await?;
            match (first..count).find(|index| !commits[*index].has_arrived(floor, &tails)) {
                Some(index) => count = index,
                None => break (floor, tails),
            }
        };
        if commits.get(count).zip(commits.last()).is_some_and(|(next, last)| last.time - next.time > KEPT_MS)
        {
            return Ok(None);
        }
        let mut recovery = Self::default();
        for (output, topic) in
            job.outputs.iter().enumerate().filter(|(output, _)| !is_same(job, topics, floor, *output))
        {
            if *topic != job.sink.topic {
                return Ok(None);
            }
            recovery.has_new_result = output + 1 == job.outputs.len();
        }
        let cut = Cut::new(commits, count);
        let repeats_rows = job.processor().repeats_rows();
        for (&(output, number), tail) in &tails.outputs {
            let partition = TopicPartition::new(job.outputs[output].as_str(), number);
            let later = cut.later((output, number), tail);
            // `ottla forget` writes a row without a transaction, and erases its earlier values.
            let is_rewritten =
                later.iter().any(|batch| batch.outcome == Outcome::Committed(batch.offsets.start));
            if output < job.changelogs.len() && is_rewritten {
                return Ok(None);
            }
            if !repeats_rows && output == EXCHANGE {
                let ranges = later.iter().map(|batch| batch.offsets.clone());
                recovery.skipped.extend((!later.is_empty()).then(|| (number, ranges.collect())));
                continue;
            }
            read_records(&topics.admin, &partition, &later, &mut |of, batch, record| {
                if output < job.changelogs.len() {
                    let new = || Rollback { from: of.offsets.start, keys: Vec::new() };
                    let rollback = recovery.rollbacks.entry((output, number)).or_insert_with(new);
                    rollback.keys.extend(record.key.map(<[u8]>::to_vec));
                } else if !repeats_rows {
                    recovery.later_keys.extend(record.key.map(|key| (number, key.to_vec())));
                } else {
                    let time = batch.log_append_time().is_none().then_some(record.timestamp.0);
                    recovery.add(fingerprint(output, record.key, record.value, time), cut.knows(of.producer));
                }
            })
            .await?;
        }
        Ok(Some((recovery, count)))
    }

    /// Whether a record of a view's repartition topic was written after the commit.
    pub(super) fn skips(&self, record: &ConsumerRecord<'_>) -> bool {
        let offset = record.offset().0;
        let ranges = self.skipped.get(&record.partition()).map_or(&[][..], Vec::as_slice);
        ranges
            .get(ranges.partition_point(|range| range.end <= offset))
            .is_some_and(|range| range.start <= offset)
    }

    fn add(&mut self, fingerprint: u64, is_own: bool) {
        *self.later.entry(fingerprint).or_default() += 1;
        self.own += usize::from(is_own);
    }

    /// Whether the output has this row already. Each of its records counts for one row.
    pub(super) fn take(
        &mut self,
        output: usize,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        time: i64,
    ) -> bool {
        for time in [Some(time), None] {
            let fingerprint = fingerprint(output, key, value, time);
            let Some(count) = self.later.get_mut(&fingerprint) else { continue };
            *count -= 1;
            if *count == 0 {
                self.later.remove(&fingerprint);
            }
            (self.own, self.quiet_since) = (self.own.saturating_sub(1), None);
            return true;
        }
        false
    }

    /// Once it is over, the number of the query's rows that have not come again.
    pub(super) fn end(&mut self, has_read_all: bool, now: Instant) -> Option<usize> {
        if has_read_all {
            self.quiet_since.get_or_insert(now);
        }
        let is_over = self.later.is_empty() || self.quiet_since.is_some_and(|since| now >= since + PATIENCE);
        (is_over && self.skipped.is_empty()).then_some(self.own)
    }
}

/// Whether an output has the records that the journal speaks of.
fn is_same(job: &Job, topics: &QueryTopics, floor: &Stable, output: usize) -> bool {
    floor.origins.get(output) == Some(&topics.of(&job.outputs[output]).mark().origin.to_string())
}

/// Reads what the commits from the `first` on need.
async fn read_tails(
    job: &Job,
    topics: &QueryTopics,
    commits: &[Commit],
    (first, floor): (usize, &Stable),
    limits: &BTreeMap<Place, i64>,
) -> Result<Tails, RunError> {
    let mut tails = Tails::default();
    for (output, topic) in
        job.outputs.iter().enumerate().filter(|(output, _)| is_same(job, topics, floor, *output))
    {
        for (partition, offsets) in offsets_of(&topics.admin, topics.partitions_of(topic).collect()).await? {
            let place = (output, partition.partition);
            let offsets = floor.end(place).max(offsets.start)..offsets.end;
            tails.outputs.insert(place, Tail::read(&topics.admin, &partition, offsets).await?);
        }
    }
    let (before, after) = (positions(&commits[..=first]), positions(commits));
    for (input, topic) in job
        .plan
        .input_topics()
        .into_iter()
        .enumerate()
        .filter(|(_, topic)| !job.processor().repeats_rows() || job.upstream.writes(topic))
    {
        for (partition, offsets) in offsets_of(&topics.admin, topics.partitions_of(topic).collect()).await? {
            let place = (input, partition.partition);
            let Some((limit, last)) = limits.get(&place).zip(after.get(&place)) else { continue };
            let from = before.get(&place).map_or(0, |position| position.offset - 1).max(offsets.start);
            tails
                .inputs
                .insert(place, Tail::read(&topics.admin, &partition, from..last.offset.min(*limit)).await?);
        }
    }
    Ok(tails)
}

/// The start offset and the high watermark of each partition.
pub(super) async fn offsets_of(
    admin: &Admin,
    partitions: Vec<TopicPartition>,
) -> Result<BTreeMap<TopicPartition, std::ops::Range<i64>>, ClientError> {
    let starts =
        list_offsets_with(admin, &partitions, OffsetSpec::Earliest, IsolationLevel::ReadUncommitted).await?;
    let ends =
        list_offsets_with(admin, &partitions, OffsetSpec::Latest, IsolationLevel::ReadUncommitted).await?;
    Ok(starts
        .into_iter()
        .zip(ends.into_values())
        .map(|((partition, start), end)| (partition, start.0..end.0))
        .collect())
}

/// Where the copy of each input partition ends. Producers may have written other records after that. Topics that are new have no limit.
pub(super) async fn input_limits(
    job: &Job,
    topics: &QueryTopics,
    client: &Client,
    commits: &[Commit],
) -> Result<BTreeMap<Place, i64>, RunError> {
    let partitions = job.topics.iter().flat_map(|topic| topics.partitions_of(topic)).collect();
    let offsets = offsets_of(&topics.admin, partitions).await?;
    let mut limits = BTreeMap::new();
    for ((input, number), position) in positions(commits) {
        let Some((topic, stamp)) = job.topics.get(input).zip(Stamp::read(&position.metadata)) else {
            continue;
        };
        let partition = TopicPartition::new(topic.as_str(), number);
        let Some(end) = offsets.get(&partition).map(|offsets| offsets.end) else { continue };
        let end = match topics.of(topic).resume(stamp.topic, number, end) {
            Resume::New => continue,
            Resume::Same => end,
            Resume::Copy(end) => end,
        };
        let own = first_own_offset(client, &partition, stamp.epoch.saturating_add(EPOCH_LEAD / 2)).await?;
        limits.insert((input, number), own.unwrap_or(end).min(end));
    }
    Ok(limits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_record_stands_for_one_row() {
        let mut recovery = Recovery::default();
        for time in [Some(5), Some(5), None] {
            recovery.add(fingerprint(0, None, Some(b"a"), time), true);
        }
        assert!(!recovery.take(1, None, Some(b"a"), 5) && !recovery.take(0, Some(b"a"), None, 5));
        assert_eq!([6, 6, 5].map(|time| recovery.take(0, None, Some(b"a"), time)), [true, false, true]);
        let start = Instant::now();
        assert_eq!([recovery.end(false, start), recovery.end(true, start + PATIENCE)], [None, None]);
        assert_eq!(recovery.end(false, start + 2 * PATIENCE), Some(1));
        assert!(recovery.take(0, None, Some(b"a"), 5));
        assert_eq!(recovery.end(false, start), Some(0));
    }
}
