//! Stored states of records in a share partition.

use std::collections::BTreeMap;

use ottla_record::Offset;
use ottla_wire::api::{read_share_group_state, write_share_group_state};
use ottla_wire::share::{share_snapshot, share_update};

use crate::OffsetRange;

/// The stored state of a record, which no member holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeliveryState {
    /// A member may acquire it.
    Available,
    /// A member has accepted it.
    Acknowledged,
    /// It is not delivered any more, and is archived once its dead letter is written (KIP-1191).
    Archiving,
    /// It is not delivered any more: rejected, delivered too often, or missing in the log.
    Archived,
}

impl DeliveryState {
    /// Its number in messages and records.
    pub const fn id(self) -> i8 {
        match self {
            Self::Available => 0,
            Self::Acknowledged => 2,
            Self::Archiving => 3,
            Self::Archived => 4,
        }
    }

    /// Reads a stored number. Unknown numbers count as available: to deliver the record again loses nothing.
    pub(crate) const fn of_stored(id: i8) -> Self {
        match id {
            2 => Self::Acknowledged,
            3 => Self::Archiving,
            4 => Self::Archived,
            _ => Self::Available,
        }
    }
}

/// The stored state of a range of offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateBatch {
    /// The lowest offset.
    pub first_offset: Offset,
    /// The highest offset, inclusive.
    pub last_offset: Offset,
    /// The id of a [`DeliveryState`], or a number from a later release.
    pub delivery_state: i8,
    /// How often the records were delivered.
    pub delivery_count: i16,
}

impl StateBatch {
    pub(crate) fn new(range: OffsetRange, state: DeliveryState, delivery_count: i16) -> Self {
        Self {
            first_offset: range.first,
            last_offset: range.last,
            delivery_state: state.id(),
            delivery_count,
        }
    }
}

macro_rules! convert_wire_batches {
    ($($batch:path)*) => {
        $(
            impl From<&$batch> for StateBatch {
                fn from(batch: &$batch) -> Self {
                    Self {
                        first_offset: Offset(batch.first_offset),
                        last_offset: Offset(batch.last_offset),
                        delivery_state: batch.delivery_state,
                        delivery_count: batch.delivery_count,
                    }
                }
            }

            impl From<&StateBatch> for $batch {
                fn from(batch: &StateBatch) -> Self {
                    Self {
                        first_offset: batch.first_offset.0,
                        last_offset: batch.last_offset.0,
                        delivery_state: batch.delivery_state,
                        delivery_count: batch.delivery_count,
                        ..Self::default()
                    }
                }
            }
        )*
    };
}

convert_wire_batches! {
    share_snapshot::StateBatch
    share_update::StateBatch
    read_share_group_state::StateBatch
    write_share_group_state::StateBatch
}

/// Merges changes into the stored batches, from the start offset on. The result is in order, without overlaps, and adjacent
/// batches in the same state are one.
///
/// If several batches contain an offset, the one with the highest delivery count wins, then the one with the highest state:
/// changes may arrive late or twice, and a settled record must stay settled.
pub(crate) fn merge(stored: &[StateBatch], changes: &[StateBatch], start_offset: Offset) -> Vec<StateBatch> {
    type Rank = (i16, i8);
    let mut edges: Vec<(i64, bool, Rank)> = Vec::with_capacity(2 * (stored.len() + changes.len()));
    for batch in stored.iter().chain(changes) {
        let first = batch.first_offset.max(start_offset);
        if first <= batch.last_offset {
            let rank = (batch.delivery_count, batch.delivery_state);
            edges.push((first.0, true, rank));
            edges.push((batch.last_offset.0.saturating_add(1), false, rank));
        }
    }
    edges.sort_unstable();
    let mut merged: Vec<StateBatch> = Vec::new();
    let mut covering: BTreeMap<Rank, usize> = BTreeMap::new();
    let mut from = i64::MIN;
    for (offset, begins, rank) in edges {
        if offset > from
            && let Some((&(delivery_count, delivery_state), _)) = covering.last_key_value()
        {
            let (first_offset, last_offset) = (Offset(from), Offset(offset - 1));
            push(&mut merged, StateBatch { first_offset, last_offset, delivery_state, delivery_count });
        }
        from = offset;
        let count = covering.entry(rank).or_default();
        if begins {
            *count += 1;
        } else if *count > 1 {
            *count -= 1;
        } else {
            covering.remove(&rank);
        }
    }
    merged
}

/// Appends a batch, or extends the last one if it is adjacent and in the same state.
fn push(batches: &mut Vec<StateBatch>, batch: StateBatch) {
    let rank = |batch: &StateBatch| (batch.delivery_count, batch.delivery_state);
    match batches.last_mut() {
        Some(last) if last.last_offset + 1 == batch.first_offset && rank(last) == rank(&batch) => {
            last.last_offset = batch.last_offset;
        }
        _ => batches.push(batch),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn batch(first: i64, last: i64, delivery_state: i8, delivery_count: i16) -> StateBatch {
        StateBatch { first_offset: Offset(first), last_offset: Offset(last), delivery_state, delivery_count }
    }

    #[test]
    fn a_later_delivery_counts_where_batches_overlap() {
        let stored = [batch(0, 9, 0, 1), batch(10, 19, 2, 1)];
        let merged = merge(&stored, &[batch(5, 12, 2, 2)], Offset(2));
        assert_eq!(merged, [batch(2, 4, 0, 1), batch(5, 12, 2, 2), batch(13, 19, 2, 1)]);
    }

    #[test]
    fn neighbours_that_are_alike_become_one() {
        let changes = [batch(3, 3, 2, 1), batch(2, 2, 2, 1), batch(5, 5, 2, 1)];
        assert_eq!(merge(&[], &changes, Offset::NONE), [batch(2, 3, 2, 1), batch(5, 5, 2, 1)]);
    }

    #[test]
    fn a_batch_that_ends_before_it_begins_is_left_out() {
        let changes = [batch(7, 3, 2, 1), batch(0, i64::MAX, 0, 1)];
        assert_eq!(merge(&[], &changes, Offset(4)), [batch(4, i64::MAX - 1, 0, 1)]);
    }

    fn any_batch() -> impl Strategy<Value = StateBatch> {
        (0_i64..30, 0_i64..8, prop::sample::select(vec![0_i8, 2, 4]), 1_i16..4)
            .prop_map(|(first, more, state, count)| batch(first, first + more, state, count))
    }

    proptest! {
        #[test]
        fn each_offset_has_the_state_of_the_highest_rank(
            stored in prop::collection::vec(any_batch(), 0..6),
            changes in prop::collection::vec(any_batch(), 0..6),
            start in 0_i64..20,
        ) {
            let merged = merge(&stored, &changes, Offset(start));
            let at = |batches: &[StateBatch], offset: i64| {
                let covering = batches
                    .iter()
                    .filter(|batch| (batch.first_offset.0..=batch.last_offset.0).contains(&offset));
                covering.map(|batch| (batch.delivery_count, batch.delivery_state)).max()
            };
            let all: Vec<StateBatch> = stored.iter().chain(&changes).copied().collect();
            for offset in 0..40 {
                let expected = if offset < start { None } else { at(&all, offset) };
                prop_assert_eq!(at(&merged, offset), expected);
            }
            prop_assert!(merged.is_sorted_by(|a, b| a.last_offset < b.first_offset));
        }
    }
}
