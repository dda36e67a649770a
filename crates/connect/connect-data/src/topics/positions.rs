//! What a sink keeps about a partition beside the offset of its group, which Kafka deletes with the topic.

use super::{member, number_member, object, text_member};
use crate::Value;

/// Shifts are multiples of this, so that a reader still sees the offset in the last digits.
const SHIFT_STEP: i64 = 1_000_000_000_000;

/// Where a sink stands in a partition, and in which topic of that name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SinkPosition {
    /// The id of the cluster in which the sink has run. A mirror or a backup may have brought the record to another.
    pub cluster: String,
    /// The id of the topic, with that of its origin.
    pub mark: String,
    /// All records before it are done. It may be behind the group's offset.
    pub offset: i64,
    /// How many partitions the topic had when the sink first met its name. The others are read from their start.
    pub first_partitions: i32,
    /// What the connector gets in place of offsets.
    pub shifts: Shifts,
}

/// Keeps the offsets that a target sees growing, although a topic that was created again or restored uses offsets a second time.
///
/// Each entry has an offset, and what is added from there on. Both ascend.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Shifts(Vec<(i64, i64)>);

impl Shifts {
    /// Whether each offset stays as it is.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Puts the offsets from `first` on above all earlier ones, which went up to about `reached`. Returns what is added to them.
    pub fn begin(&mut self, first: i64, reached: i64) -> i64 {
        let added = self.0.last().map_or(0, |(_, added)| *added) + (reached / SHIFT_STEP + 1) * SHIFT_STEP;
        self.0.retain(|(from, _)| *from < first);
        self.0.push((first, added));
        added
    }

    /// The offset for the target.
    pub fn apply(&self, offset: i64) -> i64 {
        offset + self.0.iter().rfind(|(from, _)| *from <= offset).map_or(0, |(_, added)| *added)
    }

    /// The first offset of the topic that is not below this one of the target.
    pub fn undo(&self, shifted: i64) -> i64 {
        let (earlier, later) =
            self.0.split_at(self.0.partition_point(|(from, added)| from + added <= shifted));
        let offset = shifted - earlier.last().map_or(0, |(_, added)| *added);
        later.first().map_or(offset, |(from, _)| offset.min(*from))
    }
}

impl SinkPosition {
    pub(super) fn value(&self) -> Value {
        let shift =
            |(from, added): &(i64, i64)| object([("from", (*from).into()), ("added", (*added).into())]);
        object([
            ("cluster", self.cluster.as_str().into()),
            ("mark", self.mark.as_str().into()),
            ("offset", self.offset.into()),
            ("first_partitions", self.first_partitions.into()),
            ("shifts", Value::Array(self.shifts.0.iter().map(shift).collect())),
        ])
    }

    pub(super) fn read(value: &Value) -> Option<Self> {
        let Value::Array(shifts) = member(value, "shifts")? else { return None };
        let shift = |shift| Some((number_member(shift, "from")?, number_member(shift, "added")?));
        Some(Self {
            cluster: text_member(value, "cluster")?,
            mark: text_member(value, "mark")?,
            offset: number_member(value, "offset")?,
            first_partitions: number_member(value, "first_partitions")?,
            shifts: Shifts(shifts.iter().map(shift).collect::<Option<_>>()?),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topics::StatusRecord;

    #[test]
    fn restored_records_keep_their_offsets_and_later_ones_lie_above_all() {
        let mut shifts = Shifts::default();
        shifts.begin(80, 100);
        assert_eq!([79, 80].map(|offset| shifts.apply(offset)), [79, SHIFT_STEP + 80]);
        assert_eq!([79, 100, SHIFT_STEP + 81].map(|offset| shifts.undo(offset)), [79, 80, 81]);
        shifts.begin(0, 5);
        assert_eq!((shifts.apply(90), shifts.undo(SHIFT_STEP + 90)), (2 * SHIFT_STEP + 90, 0));
    }

    #[test]
    fn position_is_read_back() {
        let position =
            SinkPosition { offset: 7, shifts: Shifts(vec![(3, SHIFT_STEP)]), ..SinkPosition::default() };
        let (connector, partition) = ("a-1".to_owned(), ("t".to_owned(), 2));
        let record = StatusRecord::Position { connector, partition, position: Some(position) };
        assert_eq!(StatusRecord::read(&record.key(), record.value().as_ref()), Ok(record));
    }
}
