//! Where a task goes on in a partition, by what it has stored and by the topic that now has the name.

use ottla_connect_core::OffsetUse;
use ottla_connect_data::topics::SinkPosition;
use ottla_service::{Resume, TopicIdentity, TopicMark};

/// Begins the last word in the metadata of an offset. The words before it are the connector's note.
const MARK: &str = "ottla.topic:";

/// The metadata of an offset.
pub(super) fn marked(note: &str, mark: TopicMark) -> String {
    format!("{note} {MARK}{mark}").trim_start().to_owned()
}

/// The note and the mark in such metadata. Users, Java and earlier releases commit no mark.
pub(super) fn unmarked(metadata: &str) -> (&str, Option<TopicMark>) {
    match metadata.rsplit_once(MARK) {
        Some((note, mark)) => (note.trim_end(), mark.parse().ok()),
        None => (metadata, None),
    }
}

/// What is known when a task gets a partition.
#[derive(Debug, Clone, Copy)]
pub(super) struct Known<'a> {
    pub(super) cluster: &'a str,
    pub(super) topic: &'a TopicIdentity,
    pub(super) partition: i32,
    /// The group's offset, with its metadata.
    pub(super) committed: Option<(i64, &'a str)>,
    pub(super) stored: Option<&'a SinkPosition>,
    /// That of another partition of the topic.
    pub(super) sibling: Option<&'a SinkPosition>,
    pub(super) offset_use: OffsetUse,
    /// Where the copied records end, if the sink last ran in another cluster.
    pub(super) copied_end: Option<i64>,
}

/// Where the task goes on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::runtime) struct Start {
    /// None leaves it to `auto.offset.reset`.
    pub(in crate::runtime) offset: Option<i64>,
    /// The connector's note for that offset.
    pub(in crate::runtime) note: String,
    /// How many partitions the topic has.
    pub(in crate::runtime) partitions: usize,
    /// Whether offset and note must be committed, since the group has others or none.
    pub(super) is_moved: bool,
    /// What to store.
    pub(super) position: SinkPosition,
    /// Where the partition ends once its restore is done.
    pub(super) restored_end: Option<i64>,
    /// Whether the topic has other records than the one that the sink has read.
    pub(super) is_new: bool,
    /// What is added to offsets from now on, if that has changed.
    pub(super) added: Option<i64>,
    /// Whether the topic is a mirror that has all records which the sink is known to have delivered.
    pub(super) is_whole_mirror: bool,
}

impl Known<'_> {
    pub(super) fn start(self) -> Start {
        let earlier = self
            .stored
            .cloned()
            .or_else(|| self.sibling.map(|other| SinkPosition { offset: 0, ..other.clone() }));
        let earlier_mark = earlier.as_ref().and_then(|earlier| earlier.mark.parse().ok());
        let (note, group_mark) = self.committed.map_or(("", None), |(_, metadata)| unmarked(metadata));
        // A mirror that names no origin shows only by positions that another cluster has written.
        let is_imported = self.topic.origin.is_none()
            && earlier.as_ref().is_none_or(|earlier| earlier.cluster != self.cluster);
        let resume = |mark: Option<TopicMark>, offset| match mark
            .map(|mark| self.topic.resume(mark, self.partition, offset))
        {
            Some(Resume::New) if is_imported => Resume::Copy(offset),
            resume => resume.unwrap_or(Resume::Same),
        };
        let first_partitions = i32::try_from(self.topic.partitions).unwrap_or(i32::MAX);
        let mut position =
            earlier.unwrap_or_else(|| SinkPosition { first_partitions, ..SinkPosition::default() });
        let changes = [earlier_mark, group_mark].map(|mark| resume(mark, i64::MAX));
        let restored_end = changes.iter().find_map(|change| match *change {
            Resume::Copy(end) if end < i64::MAX => Some(end),
            _ => None,
        });
        let own = match resume(earlier_mark, position.offset) {
            Resume::Same if self.stored.is_none() && self.partition >= position.first_partitions => Some(0),
            Resume::Same => None,
            Resume::Copy(offset) if !is_imported => Some(offset),
            Resume::Copy(_) | Resume::New => Some(0),
        };
        let offset = match self.committed.map(|(offset, _)| (offset, resume(group_mark, offset))) {
            None => own,
            Some((offset, Resume::Same)) => Some(offset),
            // The group's offset in a backup is older than the sink's own.
            Some((_, Resume::Copy(offset))) if restored_end.is_some() => own.max(Some(offset)),
            Some((_, Resume::Copy(offset))) => Some(offset),
            Some((_, Resume::New)) => own.or(Some(0)),
        };
        // A mirror keeps the id of its source. After a promotion, it may have other records at offsets that the sink has delivered.
        let mirror_end = self.copied_end.filter(|_| changes[0] == Resume::Same);
        let lacks_records = mirror_end.is_some_and(|end| position.offset.max(offset.unwrap_or(0)) > end);
        // An offset without a mark is a user's choice.
        let offset = match mirror_end.filter(|_| group_mark.is_some()) {
            Some(end) => offset.min(Some(end)),
            None => offset,
        };
        // The offset from which the topic may have other records than the target knows.
        let first_unknown = match (changes[0], restored_end) {
            (Resume::Same, _) if self.offset_use == OffsetUse::Files => {
                mirror_end.map(|end| end.min(offset.unwrap_or(end)))
            }
            // Also if nothing seems to be missing: the sink may have come further than the copies of its offsets say.
            (Resume::Same, _) => mirror_end,
            (Resume::New, _) => Some(0),
            (Resume::Copy(_), Some(end)) if self.offset_use == OffsetUse::Files => offset.min(Some(end)),
            (Resume::Copy(_), end) => end.or(offset),
        };
        let added = first_unknown
            .filter(|_| self.offset_use != OffsetUse::None)
            .map(|first| position.shifts.begin(first, position.offset));
        let is_new = changes.contains(&Resume::New);
        if is_new {
            position.first_partitions = 0;
        }
        (position.cluster, position.mark) = (self.cluster.to_owned(), self.topic.mark().to_string());
        position.offset = offset.unwrap_or(0);
        // A note is about the records behind its offset, which the topic may lack now.
        let note = if is_new || restored_end.is_some() || lacks_records { "" } else { note };
        let is_moved = changes != [Resume::Same; 2] || offset != self.committed.map(|(offset, _)| offset);
        Start {
            offset,
            note: note.to_owned(),
            partitions: self.topic.partitions,
            is_moved,
            position,
            restored_end,
            is_new,
            added,
            is_whole_mirror: mirror_end.is_some() && !lacks_records,
        }
    }
}
