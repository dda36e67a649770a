//! Finds the causes of a group's lag.

use std::collections::{BTreeMap, HashMap, HashSet};

use ottla_client::{ClientError, OffsetAndMetadata, TopicPartition};

use super::concern::{Concern, count, names};
use super::progress::Progress;

/// How long a partition may wait for a busy member before there is a warning.
const NEGLECTED_AFTER_MS: i64 = 600_000;

/// The member to which a partition is assigned.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Reader {
    pub(crate) id: String,
    pub(crate) client: String,
    pub(crate) host: String,
}

/// A partition that is assigned to a group, or has a committed offset.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PartitionLag {
    /// `topic-0`.
    pub(crate) name: String,
    /// The committed offset, if there is one.
    pub(crate) committed: Option<i64>,
    /// Where the lag begins without a committed offset.
    pub(crate) start: i64,
    pub(crate) end: i64,
    /// The member to which it is assigned.
    pub(crate) member: Option<Reader>,
    /// Whether the committed offset advances.
    pub(crate) progress: Progress,
}

impl PartitionLag {
    /// The lag; none without a committed offset.
    pub(crate) fn lag(&self) -> Option<i64> {
        Some((self.end - self.committed?).max(0))
    }

    fn has_lag(&self) -> bool {
        self.lag().unwrap_or(self.end - self.start) > 0
    }
}

/// The committed offsets of a group, without partitions that have none or whose request failed.
pub(crate) fn known_offsets(
    offsets: BTreeMap<TopicPartition, Result<Option<OffsetAndMetadata>, ClientError>>,
) -> BTreeMap<TopicPartition, i64> {
    let offsets = offsets.into_iter();
    offsets.filter_map(|(partition, offset)| Some((partition, offset.ok()??.offset.0))).collect()
}

/// The lag of a group in all partitions whose end offset is known.
pub(crate) fn records_behind(
    committed: &BTreeMap<TopicPartition, i64>,
    ends: &HashMap<TopicPartition, i64>,
) -> i64 {
    committed.iter().filter_map(|(partition, offset)| Some((ends.get(partition)? - offset).max(0))).sum()
}

/// The lag of a group, if all end offsets are known.
pub(crate) fn known_lag(
    committed: &BTreeMap<TopicPartition, i64>,
    ends: &HashMap<TopicPartition, i64>,
) -> Option<i64> {
    committed.keys().all(|partition| ends.contains_key(partition)).then(|| records_behind(committed, ends))
}

/// The causes of the lag, the most likely one first; none without a lag.
pub(crate) fn causes(state: &str, members: usize, partitions: &[PartitionLag]) -> Vec<Concern> {
    let behind: Vec<&PartitionLag> = partitions.iter().filter(|partition| partition.has_lag()).collect();
    if behind.is_empty() {
        return Vec::new();
    }
    if members == 0 {
        let text = "The group has no members.";
        return vec![Concern::urgent(
            text,
            "Start its consumers. If they are running, check their logs: they may have failed to join.",
        )];
    }
    if state.contains("Rebalance") {
        let remedy = "The rebalance ends when all members have joined. Repeated rebalances mean that members take longer than \
                      max.poll.interval.ms to process the messages of one poll.";
        return vec![Concern::mild("The group is rebalancing, and may read nothing meanwhile.", remedy)];
    }
    let found = [unread(&behind), stuck(partitions), skewed(&behind, partitions.len())];
    let found: Vec<Concern> = found.into_iter().flatten().collect();
    if found.is_empty() {
        let remedy = "If the lag grows, messages are produced faster than the group reads them: start more members, up to one for each partition.";
        return vec![Concern::mild("The group is consuming, but has not caught up.", remedy)];
    }
    found
}

fn unread(behind: &[&PartitionLag]) -> Option<Concern> {
    let unread: Vec<&str> = behind
        .iter()
        .filter(|partition| partition.member.is_none())
        .map(|partition| partition.name.as_str())
        .collect();
    let is_one = count(unread.len(), "partition with a lag has", "partitions with a lag have");
    let text = format!("{is_one} no member: {}", names(&unread));
    let remedy = "The members have subscribed to other topics, or assign partitions to themselves.";
    (!unread.is_empty()).then(|| Concern::urgent(text, remedy))
}

/// Finds partitions whose start offset has passed the committed offset. A single offset does not count: it is usually a marker.
pub(crate) fn deleted(
    committed: &BTreeMap<TopicPartition, i64>,
    starts: &BTreeMap<TopicPartition, i64>,
) -> Option<Concern> {
    let lost = committed
        .iter()
        .filter(|(partition, offset)| starts.get(partition).is_some_and(|start| start - **offset > 1));
    let lost: Vec<&TopicPartition> = lost.map(|(partition, _)| partition).collect();
    let text = format!("Messages were deleted before the group had read them: {}", names(&lost));
    let remedy =
        "The retention of the topic is too short for this group: raise retention.ms or retention.bytes.";
    (!lost.is_empty()).then(|| Concern::urgent(text, remedy))
}

/// Finds partitions whose committed offset does not advance despite a lag. A member that makes progress in one of its partitions is not stuck.
pub(crate) fn stuck(partitions: &[PartitionLag]) -> Option<Concern> {
    let moving = partitions.iter().filter(|partition| partition.progress.has_moved);
    let busy: HashSet<&str> =
        moving.filter_map(|partition| Some(partition.member.as_ref()?.id.as_str())).collect();
    let late = partitions
        .iter()
        .filter(|partition| partition.has_lag())
        .filter_map(|partition| Some((partition, partition.member.as_ref()?, partition.progress.late_ms?)));
    let (neglected, stuck): (Vec<_>, Vec<_>) =
        late.partition(|(_, member, _)| busy.contains(member.id.as_str()));
    if let Some((first, member, late_ms)) = stuck.first() {
        let others: Vec<&str> = stuck.iter().skip(1).map(|(partition, ..)| partition.name.as_str()).collect();
        let others = if others.is_empty() { String::new() } else { format!("; so are {}", names(&others)) };
        let text = format!(
            "{} has been stuck at offset {} for more than {}, though {} at {} reads it{others}.",
            first.name,
            first.committed.unwrap_or(first.start),
            minutes(*late_ms),
            member.client,
            member.host.trim_start_matches('/')
        );
        let remedy = "Inspect the message at that offset: the consumer may be failing on it and retrying indefinitely.";
        return Some(Concern::urgent(text, remedy));
    }
    let (first, member, late_ms) =
        neglected.into_iter().find(|(_, _, late_ms)| *late_ms >= NEGLECTED_AFTER_MS)?;
    let text = format!(
        "{} has been at offset {} for more than {}, while {} works on other partitions.",
        first.name,
        first.committed.unwrap_or(first.start),
        minutes(late_ms),
        member.client
    );
    let remedy = "The member returns to this partition when it has processed its other partitions, unless it keeps failing on the message \
        at that offset.";
    Some(Concern::mild(text, remedy))
}

fn minutes(milliseconds: i64) -> String {
    count(usize::try_from(milliseconds / 60_000).unwrap_or_default().max(1), "minute", "minutes")
}

/// Nearly all of the lag is in one of several partitions.
fn skewed(behind: &[&PartitionLag], partitions: usize) -> Option<Concern> {
    let lag = |partition: &&PartitionLag| partition.lag().unwrap_or_default();
    let total: i64 = behind.iter().map(lag).sum();
    let largest = behind.iter().copied().max_by_key(lag)?;
    let is_skewed = partitions > 2 && total >= 100 && lag(&largest) * 10 >= total * 8;
    let text = format!("Most of the lag is in one partition, {}.", largest.name);
    let remedy =
        "Either many messages have the same key, or the member that reads it is slower than the others.";
    is_skewed.then(|| Concern::mild(text, remedy))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partition(index: i32, committed: i64, end: i64) -> PartitionLag {
        PartitionLag {
            name: format!("orders-{index}"),
            committed: Some(committed),
            end,
            member: Some(Reader {
                id: "m1".to_owned(),
                client: "app-1".to_owned(),
                host: "/10.0.0.7".to_owned(),
            }),
            ..PartitionLag::default()
        }
    }

    fn texts(state: &str, members: usize, partitions: &[PartitionLag]) -> Vec<String> {
        causes(state, members, partitions).into_iter().map(|concern| concern.text).collect()
    }

    #[test]
    fn no_cause_without_a_lag() {
        assert_eq!(texts("Empty", 0, &[partition(0, 9, 9)]), [""; 0]);
    }

    #[test]
    fn group_without_members() {
        assert_eq!(texts("Empty", 0, &[partition(0, 5, 9)]), ["The group has no members."]);
    }

    #[test]
    fn partition_without_a_member() {
        let unread = PartitionLag { member: None, committed: None, ..partition(1, 0, 9) };
        let found = texts("Stable", 1, &[partition(0, 9, 9), unread]);
        assert_eq!(found, ["1 partition with a lag has no member: orders-1"]);
    }

    fn late(partition: PartitionLag, minutes: i64) -> PartitionLag {
        let progress = Progress { late_ms: Some(minutes * 60_000 + 10_000), has_moved: false };
        PartitionLag { progress, ..partition }
    }

    #[test]
    fn stuck_partition() {
        assert_eq!(
            texts("Stable", 1, &[late(partition(0, 17, 40), 2), partition(1, 9, 9)]),
            [
                "orders-0 has been stuck at offset 17 for more than 2 minutes, though app-1 at 10.0.0.7 reads it."
            ]
        );
    }

    #[test]
    fn member_that_works_on_another_partition_is_not_stuck() {
        let moving = Progress { late_ms: None, has_moved: true };
        let moving = |end| PartitionLag { progress: moving, ..partition(1, 9, end) };
        for end in [9, 5000] {
            let found = texts("Stable", 1, &[late(partition(0, 17, 40), 9), moving(end)]);
            assert!(found.iter().all(|text| !text.contains("orders-0")), "{found:?}");
        }
        let expected =
            "orders-0 has been at offset 17 for more than 10 minutes, while app-1 works on other partitions.";
        assert_eq!(texts("Stable", 1, &[late(partition(0, 17, 40), 10), moving(9)]), [expected]);
        let other = Reader { id: "m2".to_owned(), client: "app-1".to_owned(), ..Reader::default() };
        let others = PartitionLag { member: Some(other), ..moving(9) };
        let found = texts("Stable", 2, &[late(partition(0, 17, 40), 1), others]);
        assert!(
            found[0].starts_with("orders-0 has been stuck at offset 17 for more than 1 minute,"),
            "{found:?}"
        );
    }

    #[test]
    fn deleted_records_and_skew() {
        let at = |offset| BTreeMap::from([(TopicPartition::new("orders", 0), offset)]);
        let lost = deleted(&at(17), &at(30)).unwrap();
        assert_eq!(lost.text, "Messages were deleted before the group had read them: orders-0");
        assert_eq!(deleted(&at(29), &at(30)), None);
        let found = texts("Stable", 3, &[partition(0, 0, 1000), partition(1, 0, 9), partition(2, 9, 9)]);
        assert_eq!(found, ["Most of the lag is in one partition, orders-0."]);
    }

    #[test]
    fn slow_or_rebalancing_group() {
        assert_eq!(
            texts("Stable", 1, &[partition(0, 5, 9)]),
            ["The group is consuming, but has not caught up."]
        );
        assert!(
            texts("PreparingRebalance", 1, &[partition(0, 5, 9)])[0].starts_with("The group is rebalancing")
        );
    }
}
