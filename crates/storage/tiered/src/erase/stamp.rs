//! The id of a copy says which erased records it lacks: its low half is a hash of them and of its random high half.
//!
//! Kafka's records about segments have no field for that, and the custom metadata belong to Aiven's plugin. A copy with any other id,
//! such as one by Apache Kafka, counts as having the records.

use ottla_forget::{Offsets, Run};
use ottla_wire::Uuid;

use crate::segment::RemoteSegment;

/// The erased offsets between the first and the last offset of a segment.
fn runs_within<'a>(segment: &'a RemoteSegment, erased: &'a Offsets) -> impl Iterator<Item = Run> {
    let (start, end, mut rest) = (segment.start_offset, segment.end_offset, erased.runs());
    let epochs = std::iter::from_fn(move || {
        let epoch = rest.first()?.leader_epoch;
        rest.split_off(..rest.partition_point(|run| run.leader_epoch == epoch))
    });
    epochs
        .flat_map(move |runs| {
            runs[runs.partition_point(|run| run.last < start)..]
                .iter()
                .take_while(move |run| run.first <= end)
        })
        .map(move |run| Run { first: run.first.max(start), last: run.last.min(end), ..*run })
}

/// Whether a segment has any of these offsets.
pub(crate) fn touches(segment: &RemoteSegment, erased: &Offsets) -> bool {
    runs_within(segment, erased).next().is_some()
}

/// The id for a copy of a segment that lacks these records.
pub(crate) fn stamped(random: Uuid, segment: &RemoteSegment, erased: &Offsets) -> Uuid {
    // SplitMix64. Ids are stored, so it must never change.
    let mix = |hash: u64, number: i64| {
        let hash = (hash ^ number.cast_unsigned()).wrapping_add(0x9e37_79b9_7f4a_7c15);
        let hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        hash ^ (hash >> 31)
    };
    let high = (u128::from_be_bytes(random.0) >> 64) as u64;
    let numbers =
        runs_within(segment, erased).flat_map(|run| [run.leader_epoch.0.into(), run.first.0, run.last.0]);
    Uuid::from_halves(high, numbers.fold(high, mix))
}

/// Whether the objects of a segment may have any of these records.
pub(crate) fn may_hold(segment: &RemoteSegment, erased: &Offsets) -> bool {
    touches(segment, erased) && segment.id != stamped(segment.id, segment, erased)
}

#[cfg(test)]
mod tests {
    use ottla_record::{LeaderEpoch, Offset};

    use super::*;
    use crate::segment::tests::segment;

    fn erased(runs: &[(i32, i64, i64)]) -> Offsets {
        let run = |&(epoch, first, last)| Run {
            leader_epoch: LeaderEpoch(epoch),
            first: Offset(first),
            last: Offset(last),
        };
        runs.iter().map(run).collect()
    }

    #[test]
    fn only_a_new_record_within_the_segment_outdates_its_copy() {
        let (old, first) = (segment(1, &[(0, 10), (1, 15)], 19), erased(&[(0, 10, 11)]));
        let new = RemoteSegment { id: stamped(Uuid::from_halves(7, 7), &old, &first), ..old.clone() };
        assert!(may_hold(&old, &first) && !may_hold(&new, &first));
        assert!(!may_hold(&old, &erased(&[(0, 0, 9), (1, 20, 20)])));
        assert!(!may_hold(&new, &erased(&[(0, 5, 11), (1, 20, 20)])));
        assert!(
            may_hold(&new, &erased(&[(0, 10, 12)])) && may_hold(&new, &erased(&[(0, 10, 11), (1, 19, 30)]))
        );
    }

    #[test]
    fn stored_ids_keep_their_meaning() {
        let id = stamped(Uuid::from_halves(7, 7), &segment(1, &[(3, 10)], 19), &erased(&[(3, 12, 14)]));
        assert_eq!(id, Uuid::from_halves(7, 0xc321_0703_8359_a90d));
    }
}
