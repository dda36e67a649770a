//! A mirror in the whole cluster, from the status of each broker.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::KafkaString;

use crate::messages::{
    LinkStatus, MirrorResponse, OffsetsStatus, PartitionStatus, SourceTopic, State, TopicStatus, Transaction,
};
use crate::{Filter, Phase, count, listed};

/// For how long the source's partitions must have had no new record before a promotion.
pub const QUIET_MS: i64 = 5000;

/// A mirror in the whole cluster.
#[derive(Debug, Clone)]
pub struct Overview {
    /// Its name.
    pub name: KafkaString,
    /// The bootstrap servers of its source.
    pub source: KafkaString,
    /// Whether it is paused.
    pub is_paused: bool,
    /// The limit for each broker; 0 for none.
    pub bytes_per_second: i64,
    /// The newest generation that a broker knows.
    pub generation: i64,
    /// Its topics, by name.
    pub topics: Vec<TopicOverview>,
    /// What keeps parts from being copied.
    pub problems: BTreeSet<KafkaString>,
    /// What an operator should know about the copy of ACLs.
    pub acl_notes: BTreeSet<String>,
    /// Other topics with producers whose ids the source may have given out, too.
    pub topics_of_early_producers: BTreeSet<KafkaString>,
    /// The copy of committed offsets at each broker; empty if the mirror leaves them out.
    pub offsets: Vec<OffsetsStatus>,
    topics_generation: i64,
}

/// A mirrored topic in the whole cluster.
#[derive(Debug, Clone)]
pub struct TopicOverview {
    /// Its name.
    pub name: KafkaString,
    /// How far it has come.
    pub phase: Phase,
    /// All of its partitions, in order.
    pub partitions: Vec<PartitionStatus>,
}

impl TopicOverview {
    fn without_leaders(topic: &TopicStatus) -> Self {
        let partition =
            |index| PartitionStatus { index, state: State::NoLeader as i8, ..PartitionStatus::default() };
        Self {
            name: topic.name.clone(),
            phase: Phase::from_id(topic.phase).unwrap_or(Phase::Following),
            partitions: (0..topic.partition_count).map(partition).collect(),
        }
    }

    /// The state of the partition that needs the most attention.
    pub fn state(&self) -> State {
        self.partitions.iter().map(PartitionStatus::state).max().unwrap_or(State::NoLeader)
    }

    /// The topic in a request.
    pub fn named(&self) -> SourceTopic {
        let partitions = i32::try_from(self.partitions.len()).unwrap_or(i32::MAX);
        SourceTopic { name: self.name.clone(), partitions, ..SourceTopic::default() }
    }
}

impl Overview {
    /// All mirrors with their notes, from the responses of the brokers.
    pub fn of_responses(mut responses: Vec<MirrorResponse>) -> Vec<Self> {
        let mut all =
            Self::of_all(responses.iter_mut().flat_map(|response| std::mem::take(&mut response.links)));
        for overview in &mut all {
            let notes = responses.iter().flat_map(|response| response.notes_of(&overview.name));
            overview.acl_notes = notes.map(str::to_owned).collect();
        }
        all
    }

    /// All mirrors, from what the brokers have reported.
    pub fn of_all(reports: impl IntoIterator<Item = LinkStatus>) -> Vec<Self> {
        let mut by_name: BTreeMap<KafkaString, Vec<LinkStatus>> = BTreeMap::new();
        for report in reports {
            by_name.entry(report.name.clone()).or_default().push(report);
        }
        by_name.values().filter_map(|reports| Self::of(reports)).collect()
    }

    fn of(reports: &[LinkStatus]) -> Option<Self> {
        let newest = reports.iter().max_by_key(|report| report.generation)?;
        let mut topics: BTreeMap<&KafkaString, TopicOverview> = BTreeMap::new();
        // A broker with older metadata may still copy a partition that is stopped by now.
        let current = || reports.iter().filter(|report| report.generation == newest.generation);
        let mut reported: Vec<&TopicStatus> = current().flat_map(|report| &report.topics).collect();
        reported.sort_by_key(|topic| std::cmp::Reverse(topic.partition_count));
        for topic in reported {
            let merged = topics.entry(&topic.name).or_insert_with(|| TopicOverview::without_leaders(topic));
            for partition in &topic.partitions {
                let known =
                    usize::try_from(partition.index).ok().and_then(|index| merged.partitions.get_mut(index));
                if let Some(known) = known.filter(|known| known.leader_epoch < partition.leader_epoch) {
                    known.clone_from(partition);
                }
            }
        }
        Some(Self {
            name: newest.name.clone(),
            source: newest.source.clone(),
            is_paused: newest.is_paused,
            bytes_per_second: newest.bytes_per_second,
            generation: newest.generation,
            topics: topics.into_values().collect(),
            problems: reports.iter().flat_map(|report| report.problems.clone()).collect(),
            acl_notes: BTreeSet::new(),
            topics_of_early_producers: reports
                .iter()
                .flat_map(|report| report.topics_of_early_producers.clone())
                .collect(),
            offsets: reports.iter().filter_map(|report| report.offsets.clone()).collect(),
            topics_generation: reports.iter().map(|report| report.topics_generation).max()?,
        })
    }

    /// The same with only some of its topics.
    #[must_use]
    pub fn selected(mut self, filter: &Filter) -> Self {
        self.topics.retain(|topic| filter.selects(&topic.name));
        self
    }

    /// All partitions with their topics.
    pub fn partitions(&self) -> impl Iterator<Item = (&TopicOverview, &PartitionStatus)> {
        self.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |partition| (topic, partition)))
    }

    /// The transactions that are open in any partition.
    pub fn open_transactions(&self) -> BTreeSet<Transaction> {
        self.partitions().flat_map(|(_, partition)| partition.transactions.clone()).collect()
    }

    /// The topics in a phase, for a request.
    pub fn topics_in(&self, phase: Phase) -> Vec<SourceTopic> {
        self.topics.iter().filter(|topic| topic.phase == phase).map(TopicOverview::named).collect()
    }

    /// Names the partitions for which something is true, if there are any.
    fn partitions_that(&self, what: &str, is_so: impl Fn(Phase, &PartitionStatus) -> bool) -> Option<String> {
        let found = self.partitions().filter(|(topic, partition)| is_so(topic.phase, partition));
        let names: Vec<String> =
            found.map(|(topic, partition)| format!("{}-{}", topic.name, partition.index)).collect();
        (!names.is_empty()).then(|| format!("{what}: {}", listed(names)))
    }

    /// What only an operator can mend, one line for each kind, with the remedy.
    pub fn decisions(&self) -> Vec<String> {
        let name = &self.name;
        let in_state =
            |state, what: String| self.partitions_that(&what, |_, partition| partition.state() == state);
        let only_here: i64 = self.partitions().map(|(_, partition)| partition.records_only_here()).sum();
        let lines = [
            in_state(
                State::Diverged,
                format!(
                    "the source does not have {} of this cluster; run ottla mirror accept-cut {name} \
                     to save them to files, remove them and resume mirroring",
                    count(only_here, "record")
                ),
            ),
            in_state(
                State::Stale,
                format!(
                    "the mirrored topic lags by more than delete.retention.ms and may have missed \
                     tombstones; run ottla mirror recopy {name} TOPIC to copy it again"
                ),
            ),
            in_state(
                State::MadeAnew,
                format!(
                    "the source has another topic with this name; run ottla mirror recopy {name} \
                     TOPIC to replace the topic on this cluster"
                ),
            ),
            in_state(
                State::SourceGone,
                format!(
                    "the source no longer has the topic; delete it from this cluster, or keep it with \
                     ottla mirror promote {name} --topics TOPIC --now"
                ),
            ),
        ];
        lines.into_iter().flatten().collect()
    }

    /// Why the topics that follow cannot be stopped without a loss yet.
    pub fn before_stop(&self) -> Option<String> {
        let following = |what, is_so: fn(&PartitionStatus) -> bool| {
            self.partitions_that(what, |phase, partition| phase == Phase::Following && is_so(partition))
        };
        let failure = self.partitions().find(|(_, partition)| !partition.error.is_empty());
        let failure = failure
            .map(|(topic, partition)| format!("{}-{}: {}", topic.name, partition.index, partition.error));
        failure
            .or_else(|| {
                following("partitions are not being mirrored yet", |partition| partition.state() > State::Gap)
            })
            .or_else(|| {
                following("the source received new records in the last 5 s", |partition| {
                    partition.quiet_ms < QUIET_MS
                })
            })
            .or_else(|| following("records are still being copied", |partition| partition.lag() > 0))
            .or_else(|| following("transactions are open", |partition| !partition.transactions.is_empty()))
    }

    /// Why topics, configurations, ACLs and orders to erase are not known to have been copied since a generation began.
    pub fn before_topics_of(&self, generation: i64) -> Option<String> {
        (self.topics_generation < generation)
            .then(|| self.with_problems("topics, configurations and ACLs are being copied"))
    }

    /// Why the committed offsets are not known to have been copied since a generation began.
    pub fn before_offsets_of(&self, generation: i64) -> Option<String> {
        let copied = self.offsets.iter().filter(|offsets| offsets.copied_generation >= generation);
        let covered: BTreeSet<i32> = copied.flat_map(|offsets| offsets.partitions.clone()).collect();
        let needed = self.offsets.iter().map(|offsets| offsets.partition_count.max(1)).max()?;
        (!(0..needed).all(|partition| covered.contains(&partition)))
            .then(|| self.with_problems("committed offsets are being copied"))
    }

    fn with_problems(&self, what: &str) -> String {
        self.problems.iter().fold(what.to_owned(), |text, problem| format!("{text}; {problem}"))
    }

    /// Why the topics have not settled in the phase that a generation has brought: only then do their logs survive an election here.
    pub fn before_settled_in(&self, generation: i64) -> Option<String> {
        let is_behind = self.generation < generation
            || self.offsets.iter().any(|offsets| offsets.attempted_generation < generation);
        let is_open =
            |phase, partition: &PartitionStatus| phase == Phase::Ending && !partition.transactions.is_empty();
        is_behind
            .then(|| "brokers do not have the newest metadata".to_owned())
            .or_else(|| {
                self.partitions_that("partitions have no leader here", |_, partition| {
                    partition.state() == State::NoLeader
                })
            })
            .or_else(|| self.partitions_that("transactions are being ended", is_open))
            .or_else(|| {
                self.partitions_that("too few replicas have all records", |_, partition| {
                    !partition.is_replicated
                })
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quiet(index: i32) -> PartitionStatus {
        PartitionStatus {
            index,
            leader_epoch: 65_536,
            end_offset: 9,
            source_end_offset: 9,
            is_replicated: true,
            quiet_ms: QUIET_MS,
            ..PartitionStatus::default()
        }
    }

    fn report(generation: i64, partitions: Vec<PartitionStatus>) -> LinkStatus {
        let topic = TopicStatus { name: "t".into(), phase: 0, partition_count: 2, partitions };
        LinkStatus { name: "old".into(), generation, topics: vec![topic], ..LinkStatus::default() }
    }

    fn overview<const N: usize>(reports: [LinkStatus; N]) -> Overview {
        Overview::of_all(reports).remove(0)
    }

    #[test]
    fn promotion_waits_for_each_partition() {
        let obstacle = |second| overview([report(1, vec![quiet(0)]), report(1, vec![second])]).before_stop();
        assert_eq!(obstacle(quiet(1)), None);
        let transactions = vec![Transaction::default()];
        for (partition, expected) in [
            (
                PartitionStatus { quiet_ms: 4999, ..quiet(1) },
                "the source received new records in the last 5 s: t-1",
            ),
            (PartitionStatus { end_offset: 8, ..quiet(1) }, "records are still being copied: t-1"),
            (PartitionStatus { transactions, ..quiet(1) }, "transactions are open: t-1"),
            (quiet(0), "partitions are not being mirrored yet: t-1"),
        ] {
            assert_eq!(obstacle(partition).as_deref(), Some(expected));
        }
    }

    #[test]
    fn reports_of_former_leaders_do_not_count() {
        let of_older_metadata = overview([report(2, vec![quiet(0)]), report(1, vec![quiet(1)])]);
        assert_eq!(
            of_older_metadata.before_settled_in(2).as_deref(),
            Some("partitions have no leader here: t-1")
        );
        let new_leader = PartitionStatus { leader_epoch: 65_537, is_replicated: false, ..quiet(1) };
        let both = overview([report(2, vec![new_leader]), report(2, vec![quiet(0), quiet(1)])]);
        assert_eq!(both.before_settled_in(2).as_deref(), Some("too few replicas have all records: t-1"));
    }

    #[test]
    fn offsets_are_copied_once_each_coordinator_has() {
        let coordinator = |copied_generation, partitions| {
            let offsets = OffsetsStatus {
                copied_generation,
                partitions,
                partition_count: 3,
                ..OffsetsStatus::default()
            };
            LinkStatus { offsets: Some(offsets), ..report(2, Vec::new()) }
        };
        assert_eq!(
            overview([coordinator(2, vec![0, 2]), coordinator(2, vec![1])]).before_offsets_of(2),
            None
        );
        assert!(
            overview([coordinator(2, vec![0, 2]), coordinator(1, vec![1])]).before_offsets_of(2).is_some()
        );
        assert!(overview([coordinator(2, vec![0, 2])]).before_offsets_of(2).is_some());
        assert_eq!(overview([report(2, Vec::new())]).before_offsets_of(2), None, "a mirror without offsets");
    }
}
