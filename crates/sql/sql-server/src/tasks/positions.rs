//! Finds where a runner goes on in its partitions, and stores that with each commit.
//!
//! The group's offsets serve while their [`Stamp`] names the topics as they are. But they go with a deleted topic, and a mirror or a
//! backup has those of another moment than the state. Then the [journal](super::journal) in the positions topic decides.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_client::admin::OffsetSpec;
use ottla_client::{Admin, Client, OffsetAndMetadata, TopicPartition};
use ottla_service::Resume;
use ottla_sql::operators::Problem;
use ottla_sql::parser::ast::SourceKind;
use ottla_sql::topics::list_offsets;

use super::journal::{Commit, Era, Place, Position, Stable, Stamp, positions};
use super::query_topics::QueryTopics;
use super::recovery::{Recovery, input_limits, offsets_of};
use super::runner::{Job, RunError};
use super::tail::{Outcome, Tail, read_records};

/// How often the stable offsets are renewed. A recovery reads the outputs of two such intervals.
pub(super) const STABLE_INTERVAL: Duration = Duration::from_secs(30);

const NO_COMMON_MOMENT: &str = "the query's topics were copied or replaced, and its state is not consistent with any of its \
    committed offsets, so rows may be missing or counted twice. For exact results, TERMINATE the query, \
    DROP its result, and create it again after SET 'auto.offset.reset'='earliest'";

/// Where a runner goes on.
#[derive(Debug, Default)]
pub(super) struct Starts {
    pub(super) positions: BTreeMap<TopicPartition, Position>,
    pub(super) problems: Vec<Problem>,
    pub(super) recovery: Option<Recovery>,
    /// An input has another id or number of partitions than at the last commit, so the group's assignment may be outdated.
    pub(super) has_other_inputs: bool,
    /// An input of which the query has read records was created anew.
    pub(super) has_new_input: bool,
}

/// The positions of one runner.
#[derive(Debug)]
pub(super) struct Positions {
    job: Arc<Job>,
    topics: Arc<QueryTopics>,
    pub(super) era: Era,
    /// The highest leader epoch of each input.
    epochs: Vec<i32>,
    /// What the positions topic has of the runner's partitions.
    stored: BTreeMap<Place, Position>,
    written: BTreeMap<Place, i64>,
    stable: Stable,
    is_stable_stored: bool,
    next_stable: Instant,
}

impl Positions {
    pub(super) fn new(job: Arc<Job>, topics: Arc<QueryTopics>) -> Self {
        Self {
            era: Era { home: topics.home, began: 0 },
            job,
            topics,
            epochs: Vec::new(),
            stored: BTreeMap::new(),
            written: BTreeMap::new(),
            stable: Stable::default(),
            is_stable_stored: false,
            next_stable: Instant::now(),
        }
    }

    /// `None` if the query must recover, for which the runner needs all partitions.
    pub(super) async fn find(
        &mut self,
        client: &Client,
        partitions: &[TopicPartition],
        has_all: bool,
    ) -> Result<Option<Starts>, RunError> {
        let (job, topics) = (Arc::clone(&self.job), Arc::clone(&self.topics));
        self.stored.clear();
        self.epochs.clear();
        for topic in &job.topics {
            let known = client.metadata().topic(&topic.as_str().into(), client.deadline()).await?;
            self.epochs.push(known.partitions.iter().map(|known| known.leader_epoch.0).max().unwrap_or(0));
        }

        // The consumer's client knows the coordinator that has assigned the partitions. Another client may still ask a former one, which
        // answers with older offsets until it learns that it was replaced.
        let of_consumer = Admin::of(client.clone());
        let mut of_group = BTreeMap::new();
        for (partition, found) in
            of_consumer.list_group_offsets(&job.group.as_str().into(), Some(partitions), true).await?
        {
            let position = |found: OffsetAndMetadata| Position {
                offset: found.offset.0,
                metadata: found.metadata.to_string(),
            };
            of_group.extend(found?.map(|found| (partition, position(found))));
        }
        let is_current = |partition: &TopicPartition| {
            of_group.get(partition).is_some_and(|position| self.is_of_this_topic(partition, position))
        };
        let mut commits =
            if partitions.iter().all(is_current) { Vec::new() } else { self.read_journal().await? };
        let mut starts = Starts::default();
        let mut limits = BTreeMap::new();
        match commits.last().map(|last| last.era) {
            Some(era) if era.home == topics.home => self.era = era,
            Some(_) if !has_all => return Ok(None),
            Some(_) => {
                limits = input_limits(&job, &topics, client, &commits).await?;
                let last = positions(&commits);
                of_group.retain(|partition, position| {
                    is_beside_journal(position, last.get(&self.place(partition)).copied())
                });
                let is_whole = of_group.values().all(|position| position.metadata.is_empty());
                let found =
                    if is_whole { Recovery::find(&job, &topics, &commits, &limits).await? } else { None };
                starts.problems.extend(found.is_none().then(|| Problem::new(NO_COMMON_MOMENT.to_owned())));
                let (recovery, count) = found.unwrap_or_else(|| (Recovery::default(), commits.len()));
                tracing::info!(
                    query = job.query_id,
                    commits = commits.len() - count,
                    "the query is recovering from an earlier commit"
                );
                commits.truncate(count);
                starts.recovery = Some(recovery);
                self.era = Era { home: 0, began: ottla_io::now_ms() };
            }
            None => {
                let stamp = of_group.values().find_map(|position| Stamp::read(&position.metadata));
                let is_foreign = stamp.is_some_and(|stamp| stamp.era.home != topics.home);
                starts.problems.extend(is_foreign.then(|| Problem::new(NO_COMMON_MOMENT.to_owned())));
                self.era = Era { home: topics.home, began: stamp.map_or(0, |stamp| stamp.era.began) };
            }
        }
        let of_journal = positions(&commits);
        let mut new = Vec::new();
        for partition in partitions {
            let place = self.place(partition);
            let topic = topics.of(&partition.topic);
            let Some(position) = choose(of_group.get(partition), of_journal.get(&place).copied(), topic.id)
            else {
                new.push(partition.clone());
                continue;
            };
            let mut position = position.clone();
            if let Some(stamp) = Stamp::read(&position.metadata) {
                topics.check_partitions(&job, &partition.topic, stamp.partitions)?;
                starts.has_other_inputs |= (stamp.topic.id, stamp.partitions) != (topic.id, topic.partitions);
                let limit = match topic.resume(stamp.topic, partition.partition, position.offset) {
                    Resume::Same => position.offset,
                    Resume::Copy(offset) => offset,
                    Resume::New => {
                        starts.has_new_input |= position.offset > 0;
                        let is_table = job
                            .plan
                            .inputs
                            .get(place.0)
                            .is_some_and(|input| input.source.kind == SourceKind::Table);
                        starts
                            .problems
                            .extend((is_table && position.offset > 0).then(|| keeps_old_rows(partition)));
                        position.offset = self.first_offset(partition, OffsetSpec::Earliest).await?;
                        position.offset
                    }
                };
                let limit = limits.get(&place).map_or(limit, |end| limit.min(*end));
                if limit < position.offset && place.0 < job.plan.inputs.len() {
                    starts.problems.push(lost_at_end(partition, limit, position.offset));
                }
                position.offset = limit;
            }
            starts.positions.insert(partition.clone(), position);
        }
        // The statement has committed the ends of the partitions that existed then. So these are later ones, unless all offsets have expired.
        let has_run = new.is_empty() || !commits.is_empty() || self.has_offsets().await?;
        for partition in new {
            let is_latest = !has_run && job.begins_at_latest(&partition.topic);
            let offset = self
                .first_offset(&partition, if is_latest { OffsetSpec::Latest } else { OffsetSpec::Earliest })
                .await?;
            starts.positions.insert(partition, Position { offset, metadata: String::new() });
        }
        Ok(Some(starts))
    }

    async fn first_offset(&self, partition: &TopicPartition, spec: OffsetSpec) -> Result<i64, RunError> {
        let listed = list_offsets(&self.topics.admin, std::slice::from_ref(partition), spec).await?;
        Ok(listed.get(partition).map_or(0, |offset| offset.0))
    }

    async fn has_offsets(&self) -> Result<bool, RunError> {
        let offsets =
            self.topics.admin.list_group_offsets(&self.job.group.as_str().into(), None, false).await?;
        Ok(offsets.values().any(|offset| matches!(offset, Ok(Some(_)))))
    }

    /// The committed transactions, in the order of their first records.
    async fn read_journal(&self) -> Result<Vec<Commit>, RunError> {
        let (admin, partition) =
            (&self.topics.admin, TopicPartition::new(self.job.positions.name.clone(), 0));
        let offsets = offsets_of(admin, vec![partition.clone()]).await?.into_values().next().unwrap_or(0..0);
        let tail = Tail::read(admin, &partition, offsets).await?;
        let committed: Vec<_> =
            tail.batches.iter().filter(|batch| matches!(batch.outcome, Outcome::Committed(_))).collect();
        let (mut commits, mut indexes) = (Vec::new(), BTreeMap::new());
        read_records(admin, &partition, &committed, &mut |of, _, record| {
            let Outcome::Committed(marker) = of.outcome else { return };
            let index = *indexes.entry(marker).or_insert_with(|| {
                commits.push(Commit { producer: of.producer, time: record.timestamp.0, ..Commit::default() });
                commits.len() - 1
            });
            commits[index].add(record.key.unwrap_or_default(), record.value.unwrap_or_default());
        })
        .await?;
        commits.retain(|commit| commit.era.home != 0);
        Ok(commits)
    }

    fn place(&self, partition: &TopicPartition) -> Place {
        (self.job.input_of(&partition.topic).unwrap_or_default(), partition.partition)
    }

    pub(super) fn stamp(&self, partition: &TopicPartition) -> Stamp {
        let topic = self.topics.of(&partition.topic);
        let epoch = self.epochs.get(self.place(partition).0).copied().unwrap_or(0);
        Stamp { era: self.era, partitions: topic.partitions, epoch, topic: topic.mark() }
    }

    /// Whether a position was committed for the topic as it is now, and not for a predecessor or the original of a copy.
    pub(super) fn is_of_this_topic(&self, partition: &TopicPartition, position: &Position) -> bool {
        Stamp::read(&position.metadata).is_some_and(|stamp| {
            stamp.era.home == self.topics.home && stamp.topic.id == self.topics.of(&partition.topic).id
        })
    }

    /// The open transaction has written a record at this offset.
    pub(super) fn add_written(&mut self, place: Place, offset: i64) {
        let end = self.written.entry(place).or_default();
        *end = (offset + 1).max(*end);
    }

    pub(super) fn is_stable_due(&self, now: Instant) -> bool {
        now >= self.next_stable
    }

    /// Lists the stable offsets for the next commit. Returns whether they have changed.
    pub(super) async fn renew_stable(&mut self) -> Result<bool, RunError> {
        self.next_stable = Instant::now() + STABLE_INTERVAL;
        let (outputs, topics) = (&self.job.outputs, &self.topics);
        let partitions: Vec<_> = outputs.iter().flat_map(|topic| topics.partitions_of(topic)).collect();
        let listed = list_offsets(&self.topics.admin, &partitions, OffsetSpec::Latest).await?;
        let end = |partition| listed.get(&partition).map_or(0, |offset| offset.0);
        let stable = Stable {
            origins: outputs.iter().map(|topic| topics.of(topic).mark().origin.to_string()).collect(),
            ends: outputs.iter().map(|topic| topics.partitions_of(topic).map(end).collect()).collect(),
        };
        let has_changed = stable != self.stable;
        (self.stable, self.is_stable_stored) = (stable, false);
        Ok(has_changed)
    }

    /// What a transaction with these offsets writes to the positions topic. Nothing during a recovery.
    pub(super) fn commit(&mut self, offsets: &[(TopicPartition, OffsetAndMetadata)]) -> Option<Commit> {
        if self.era.home == 0 {
            return None;
        }
        let mut commit = Commit { era: self.era, ..Commit::default() };
        for (partition, OffsetAndMetadata { offset, metadata, .. }) in offsets {
            let place = self.place(partition);
            if self
                .stored
                .get(&place)
                .is_none_or(|stored| stored.offset != offset.0 || stored.metadata != metadata.as_str())
            {
                let position = Position { offset: offset.0, metadata: metadata.to_string() };
                self.stored.insert(place, position.clone());
                commit.read.push((place, position));
            }
        }
        self.written.retain(|place, end| *end > self.stable.end(*place));
        commit.written = self.written.iter().map(|(place, end)| (*place, *end)).collect();
        commit.stable = (!std::mem::replace(&mut self.is_stable_stored, true)).then(|| self.stable.clone());
        Some(commit)
    }
}

/// An offset without a stamp is from a statement, a person or an earlier release. It counts unless its topic has been replaced, since
/// a restore commits the offsets of its backup.
fn choose<'a>(
    of_group: Option<&'a Position>,
    of_journal: Option<&'a Position>,
    topic: ottla_wire::Uuid,
) -> Option<&'a Position> {
    let is_replaced = of_journal
        .and_then(|position| Stamp::read(&position.metadata))
        .is_some_and(|stamp| stamp.topic.id != topic);
    of_group
        .filter(|position| Stamp::read(&position.metadata).is_none() && !is_replaced)
        .or(of_journal)
        .or(of_group)
}

/// Whether only the group has this position: from the statement, or from a server of an earlier release, which writes no journal.
fn is_beside_journal(of_group: &Position, of_journal: Option<&Position>) -> bool {
    Stamp::read(&of_group.metadata).is_none()
        && of_journal.is_none_or(|other| !of_group.metadata.is_empty() && of_group.offset > other.offset)
}

fn keeps_old_rows(partition: &TopicPartition) -> Problem {
    Problem::new(format!(
        "the table partition {partition} was recreated, and the query keeps the old rows until new \
         records replace them. To discard them, TERMINATE the query, DROP its result, and create it \
         again"
    ))
}

pub(super) fn lost_at_end(partition: &TopicPartition, end: i64, position: i64) -> Problem {
    Problem::new(format!(
        "{partition} no longer has the offsets {end} to {} that the query has read. Its results keep their rows, and it continues at {end}",
        position - 1
    ))
}

#[cfg(test)]
mod tests {
    use ottla_service::TopicMark;
    use ottla_wire::Uuid;

    use super::*;

    #[test]
    fn reset_by_a_person_counts_only_in_the_same_topic() {
        let at = |offset, topic: Option<u8>| {
            let mark = |id| TopicMark { id: Uuid([id; 16]), origin: Uuid([id; 16]) };
            let stamp =
                topic.map(|id| Stamp { era: Era::default(), partitions: 1, epoch: 0, topic: mark(id) });
            Some(Position { offset, metadata: stamp.map(|stamp| stamp.to_string()).unwrap_or_default() })
        };
        for (of_group, of_journal, expected) in [
            (at(1, None), at(2, Some(1)), Some(1)),
            (at(1, None), at(2, Some(7)), Some(2)),
            (at(1, Some(7)), at(2, Some(7)), Some(2)),
            (None, at(2, Some(7)), Some(2)),
            (at(1, Some(7)), None, Some(1)),
            (None, None, None),
        ] {
            let chosen = choose(of_group.as_ref(), of_journal.as_ref(), Uuid([1; 16]));
            assert_eq!(chosen.map(|position| position.offset), expected, "{of_group:?} {of_journal:?}");
        }
    }

    #[test]
    fn offset_of_an_earlier_release_outlasts_a_recovery() {
        let at = |offset, metadata: &str| Position { offset, metadata: metadata.to_owned() };
        let stamped = at(9, "1:,p=1/0/1/0/AQEBAQEBAQEBAQEBAQEBAQ");
        let cases = [at(9, "1:"), at(4, "1:"), at(9, ""), stamped];
        assert_eq!(
            cases.each_ref().map(|of_group| is_beside_journal(of_group, None)),
            [true, true, true, false]
        );
        assert_eq!(
            cases.map(|of_group| is_beside_journal(&of_group, Some(&at(5, "")))),
            [true, false, false, false]
        );
    }
}
