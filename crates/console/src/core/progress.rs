//! Tracks the progress of groups: whether committed offsets advance, and how long records wait where they do not.

use std::collections::{BTreeMap, HashMap, HashSet};

use ottla_client::TopicPartition;
use ottla_wire::{KafkaString, Struct};

/// How long records must wait before a partition is late. Consumers commit every few seconds, Connect's workers every minute, which
/// takes them up to five seconds.
const LATE_AFTER_MS: i64 = 70_000;

/// A partition is late if its records wait this many times longer than the records before them.
const USUAL_PAUSES: i64 = 3;

/// The maximum number of tracked partitions; each takes about 130 bytes.
const PARTITIONS_MAX: usize = 50_000;

/// The progress of a group in one partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    /// How many milliseconds records have waited at the committed offset, if the partition is late.
    pub(crate) late_ms: Option<i64>,
    /// Whether the committed offset has changed recently.
    pub(crate) has_moved: bool,
}

/// The last known committed offsets of groups.
#[derive(Debug, Default)]
pub(crate) struct ProgressTracker {
    groups: HashMap<String, BTreeMap<TopicPartition, Position>>,
    partitions: usize,
}

#[derive(Debug, Clone, Copy)]
struct Position {
    offset: i64,
    /// When the committed offset last changed.
    moved_ms: Option<i64>,
    /// Since when records wait at this offset.
    waiting_since_ms: Option<i64>,
    /// How long records waited at the previous offset. It depends on the commit interval of the group.
    usual_pause_ms: i64,
}

/// A tracked position as it travels to another node. A missing time is -1.
#[derive(Debug, Clone, PartialEq, Eq, Struct)]
pub(crate) struct CopiedPosition {
    /// The group.
    pub(crate) group: KafkaString,
    /// The topic.
    pub(crate) topic: KafkaString,
    /// The partition.
    pub(crate) partition: i32,
    /// The committed offset.
    pub(crate) offset: i64,
    /// When it last changed.
    pub(crate) moved_ms: i64,
    /// Since when records wait there.
    pub(crate) waiting_since_ms: i64,
    /// How long records waited at the previous offset.
    pub(crate) usual_pause_ms: i64,
}

impl Position {
    const fn new(offset: i64) -> Self {
        Self { offset, moved_ms: None, waiting_since_ms: None, usual_pause_ms: 0 }
    }

    fn move_to(&mut self, offset: i64, end: i64, now_ms: i64) {
        if offset != self.offset {
            let pause = self.waiting_since_ms.take().map(|since| now_ms - since);
            // If no records waited at the previous offset, the old value counts half.
            self.usual_pause_ms = pause.unwrap_or(self.usual_pause_ms / 2);
            self.moved_ms = Some(now_ms);
            self.offset = offset;
        }
        self.waiting_since_ms = if offset < end { self.waiting_since_ms.or(Some(now_ms)) } else { None };
    }

    fn progress(&self, now_ms: i64) -> Progress {
        let limit = LATE_AFTER_MS.max(USUAL_PAUSES.saturating_mul(self.usual_pause_ms));
        let waiting = self.waiting_since_ms.map(|since| now_ms - since);
        Progress {
            late_ms: waiting.filter(|waiting| *waiting >= limit),
            has_moved: self.moved_ms.is_some_and(|moved| now_ms - moved < limit),
        }
    }
}

impl ProgressTracker {
    /// Records the committed offsets of a group. Partitions beyond the limit are ignored.
    pub(crate) fn record(
        &mut self,
        group: &str,
        committed: &BTreeMap<TopicPartition, i64>,
        ends: &HashMap<TopicPartition, i64>,
        now_ms: i64,
    ) {
        let mut before = self.groups.remove(group).unwrap_or_default();
        self.partitions -= before.len();
        let mut places = BTreeMap::new();
        for (partition, offset) in committed {
            let Some(end) = ends.get(partition) else { continue };
            if self.partitions + places.len() >= PARTITIONS_MAX {
                break;
            }
            let (partition, mut place) = before.remove_entry(partition).unwrap_or_else(|| {
                // Copies the name: otherwise it would keep the whole response in memory.
                let own = TopicPartition::new(partition.topic.detach(), partition.partition);
                (own, Position::new(*offset))
            });
            place.move_to(*offset, *end, now_ms);
            places.insert(partition, place);
        }
        self.partitions += places.len();
        self.groups.insert(group.to_owned(), places);
    }

    /// The positions of the groups that have a lag, for another node.
    pub(crate) fn to_copy(&self) -> Vec<CopiedPosition> {
        let mut copy = Vec::new();
        for (group, positions) in &self.groups {
            if positions.values().all(|position| position.waiting_since_ms.is_none()) {
                continue;
            }
            let group = KafkaString::from(group.as_str());
            copy.extend(positions.iter().map(|(partition, position)| CopiedPosition {
                group: group.clone(),
                topic: partition.topic.clone(),
                partition: partition.partition,
                offset: position.offset,
                moved_ms: position.moved_ms.unwrap_or(-1),
                waiting_since_ms: position.waiting_since_ms.unwrap_or(-1),
                usual_pause_ms: position.usual_pause_ms,
            }));
        }
        copy
    }

    pub(crate) fn from_copy(copy: &[CopiedPosition]) -> Self {
        let known = |time_ms: i64| (time_ms >= 0).then_some(time_ms);
        let mut tracker = Self { groups: HashMap::new(), partitions: copy.len() };
        for copied in copy {
            let position = Position {
                offset: copied.offset,
                moved_ms: known(copied.moved_ms),
                waiting_since_ms: known(copied.waiting_since_ms),
                usual_pause_ms: copied.usual_pause_ms,
            };
            let partition = TopicPartition::new(copied.topic.detach(), copied.partition);
            tracker.groups.entry(copied.group.to_string()).or_default().insert(partition, position);
        }
        tracker
    }

    /// Removes all other groups.
    pub(crate) fn keep(&mut self, groups: &HashSet<&str>) {
        self.groups.retain(|group, _| groups.contains(group.as_str()));
        self.partitions = self.groups.values().map(BTreeMap::len).sum();
    }

    /// The progress of a group that has committed this offset.
    pub(crate) fn of(&self, group: &str, partition: &TopicPartition, offset: i64, now_ms: i64) -> Progress {
        let place = self.groups.get(group).and_then(|places| places.get(partition));
        match place {
            Some(place) if place.offset == offset => place.progress(now_ms),
            // The offset has changed since the last call of `record`.
            Some(_) => Progress { late_ms: None, has_moved: true },
            None => Progress::default(),
        }
    }

    /// Whether one of the group's partitions is late.
    pub(crate) fn is_late(&self, group: &str, now_ms: i64) -> bool {
        let mut places = self.groups.get(group).into_iter().flat_map(BTreeMap::values);
        places.any(|place| place.progress(now_ms).late_ms.is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1000;

    fn partition(index: i32) -> TopicPartition {
        TopicPartition::new("orders", index)
    }

    /// Records the second, committed offset and end offset of a group.
    fn tracker(records: &[(i64, i64, i64)]) -> ProgressTracker {
        let mut tracker = ProgressTracker::default();
        for (second, offset, end) in records {
            let committed = BTreeMap::from([(partition(0), *offset)]);
            tracker.record("g", &committed, &HashMap::from([(partition(0), *end)]), second * SECOND);
        }
        tracker
    }

    fn late(tracker: &ProgressTracker, offset: i64, second: i64) -> Option<i64> {
        tracker.of("g", &partition(0), offset, second * SECOND).late_ms.map(|late| late / SECOND)
    }

    #[test]
    fn partition_is_late_after_a_minute() {
        let tracker = tracker(&[(0, 5, 5), (1000, 5, 9), (1010, 5, 12)]);
        assert_eq!(late(&tracker, 5, 1069), None, "no records waited before");
        assert_eq!(late(&tracker, 5, 1070), Some(70));
        assert!(tracker.is_late("g", 1070 * SECOND) && !tracker.is_late("other", 1070 * SECOND));
    }

    #[test]
    fn groups_that_commit_rarely_are_not_late() {
        let tracker = tracker(&[(0, 5, 9), (150, 9, 14), (200, 9, 20)]);
        assert_eq!(late(&tracker, 9, 150 + 449), None, "records waited for 150 s before");
        assert_eq!(late(&tracker, 9, 150 + 450), Some(450));
    }

    #[test]
    fn recently_changed_offset() {
        let tracker = tracker(&[(0, 5, 9), (10, 7, 9)]);
        let has_moved = |offset, second| tracker.of("g", &partition(0), offset, second * SECOND).has_moved;
        assert!(has_moved(7, 79) && !has_moved(7, 80));
        assert!(has_moved(8, 500), "the offset is newer than the recorded one");
        assert!(!tracker.of("g", &partition(1), 5, 0).has_moved);
    }

    #[test]
    fn memory_is_bounded() {
        let mut tracker = ProgressTracker::default();
        let all = 0..i32::try_from(PARTITIONS_MAX).unwrap() + 10;
        let committed = all.clone().map(|index| (partition(index), 1)).collect();
        let ends = all.map(|index| (partition(index), 1)).collect();
        tracker.record("a", &committed, &ends, 0);
        tracker.record("b", &committed, &ends, 0);
        assert_eq!((tracker.partitions, tracker.groups["b"].len()), (PARTITIONS_MAX, 0));
        tracker.keep(&HashSet::from(["b"]));
        tracker.record("b", &committed, &ends, 0);
        assert_eq!((tracker.partitions, tracker.groups.len()), (PARTITIONS_MAX, 1));
    }
}
