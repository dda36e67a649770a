use ottla_record::{BatchBuilder, BatchSettings, Compressor, NewRecord};
use proptest::prelude::*;

use super::*;

const NOW: Timestamp = Timestamp(1_000_000);

/// A log as the leader epoch of each of its records, from offset 0 on.
#[derive(Debug, Clone)]
struct Log(Vec<i32>);

impl CopiedLog for Log {
    fn start(&self) -> Offset {
        Offset(0)
    }

    fn end(&self) -> Offset {
        Offset(self.0.len() as i64)
    }

    fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.0.last().copied().map(LeaderEpoch)
    }

    fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        let end = self.0.partition_point(|own| *own <= epoch.0);
        let found = self.0[..end].last().map_or(epoch, |own| LeaderEpoch(*own));
        (epoch <= self.last_epoch()?).then_some((found, Offset(end as i64)))
    }
}

fn leader(epoch: i32) -> SourceLeader {
    SourceLeader { broker: 1, epoch: LeaderEpoch(epoch) }
}

/// Compares a log with the source's, whose leader has this epoch.
fn compared(has_topic_id: bool, own: &Log, source: &Log, epoch: i32) -> PartitionCopy {
    let mut copy = PartitionCopy::new(has_topic_id, NOW);
    copy.handle_leader(NOW, leader(epoch), own);
    // A leader knows its epoch before it has a record in it.
    let known = Log([&source.0[..], &[epoch]].concat());
    while let Some((_, Question::EpochEnd(asked))) = copy.question() {
        let answer = known.end_of_epoch(asked).map(|(epoch, end)| (epoch, end.min(source.end())));
        copy.handle_epoch_end(answer, own);
    }
    copy
}

fn batch(offsets: &[i64]) -> Vec<u8> {
    let settings = BatchSettings { base_offset: Offset(offsets[0]), ..BatchSettings::default() };
    let mut builder = BatchBuilder::new(settings);
    for &offset in offsets {
        builder.append_at(Offset(offset), &NewRecord { timestamp: NOW, ..NewRecord::default() }).unwrap();
    }
    builder.build(&mut Compressor::new()).unwrap()
}

fn fetched(start: i64, end: i64, records: &[u8]) -> Fetched<'_> {
    Fetched { log_start: Offset(start), high_watermark: Offset(end), records, delete_retention_ms: None }
}

fn at(ms: i64) -> Timestamp {
    Timestamp(NOW.0 + ms)
}

proptest! {
    /// Each epoch has one leader, so two logs that have parted never have the same epoch at the same offset again.
    #[test]
    fn comparison_finds_common_records(
        common in prop::collection::vec(0..4, 0..6),
        continues in (0..3_usize, 0..3_usize),
        later in prop::collection::vec((any::<bool>(), 1..4_usize), 0..8),
    ) {
        let mut common = common;
        common.sort_unstable();
        let last = common.last().copied().unwrap_or(0);
        let [mut own, mut source] = [continues.0, continues.1].map(|more| [common.clone(), vec![last; more]].concat());
        for (epoch, (is_own, records)) in (4..).zip(later) {
            if is_own { &mut own } else { &mut source }.extend(vec![epoch; records]);
        }
        let equal = own.iter().zip(&source).take_while(|(one, other)| one == other).count();
        let epoch = source.last().copied().unwrap_or(0).max(last);
        let (own, source) = (Log(own), Log(source));
        let copy = compared(true, &own, &source, epoch);
        let expected = match equal == own.0.len() {
            true => Step::Fetch(own.end()),
            false => Step::Diverged(Offset(equal as i64)),
        };
        prop_assert_eq!(copy.step, expected);
    }
}

#[test]
fn unclean_election_stops_the_copy() {
    let copy = compared(true, &Log(vec![0, 0, 0, 0]), &Log(vec![0, 0, 1, 1, 1]), 1);
    let status = copy.status(NOW);
    assert_eq!((status.state(), status.diverging_offset, copy.question()), (State::Diverged, 2, None));
}

#[test]
fn topic_without_id_made_anew() {
    let state = |own: &[i32], source: &[i32], epoch| {
        compared(false, &Log(own.to_vec()), &Log(source.to_vec()), epoch).status(NOW).state()
    };
    assert_eq!(state(&[0, 3], &[0, 0, 0], 0), State::MadeAnew, "a lower epoch");
    assert_eq!(state(&[0, 0], &[0], 0), State::MadeAnew, "a lower end in the same epoch");
    assert_eq!(state(&[0, 0], &[0, 1], 1), State::Diverged);
    let own = Log(vec![0, 0]);
    let mut copy = compared(false, &own, &own, 0);
    copy.handle_failure(NOW, State::SourceGone, "");
    [0, 1].into_iter().for_each(|epoch| copy.handle_leader(at(9000), leader(epoch), &own));
    assert_eq!(
        (copy.status(NOW).state(), copy.question()),
        (State::MadeAnew, None),
        "it was gone in between"
    );
}

#[test]
fn source_starts_within_a_batch_above_the_end() {
    let own = Log(vec![0; 3]);
    let mut copy = compared(true, &own, &own, 0);
    copy.handle_out_of_range();
    copy.handle_bounds(NOW, Offset(11), Offset(20), &own);
    assert_eq!(copy.question(), Some((leader(0), Question::Records(Offset(11)))));
    assert_eq!(copy.handle_fetched(NOW, NOW, &fetched(11, 20, &[]), &own), None, "no room in this response");
    assert_eq!(copy.handle_fetched(NOW, NOW, &fetched(11, 20, &batch(&[10, 11])), &own), Some(Offset(10)));
    copy.handle_appended(NOW, &Log(vec![0; 12]));
    assert_eq!((copy.status(NOW).state(), copy.status(NOW).missed_records), (State::Gap, 8));
}

#[test]
fn new_copy_of_emptied_source_misses_nothing() {
    let own = Log(Vec::new());
    let mut copy = compared(true, &own, &own, 0);
    copy.handle_out_of_range();
    copy.handle_bounds(NOW, Offset(50), Offset(50), &own);
    assert_eq!(copy.handle_fetched(NOW, NOW, &fetched(50, 50, &[]), &own), Some(Offset(50)));
    copy.handle_appended(NOW, &Log(vec![0; 50]));
    assert_eq!(copy.status(NOW).state(), State::Copying);
}

#[test]
fn hole_after_delete_retention_is_stale() {
    let own = Log(vec![0; 3]);
    let takes = |late_ms, offsets: &[i64]| {
        let (mut copy, records) = (compared(true, &own, &own, 0), batch(offsets));
        let answer = Fetched { delete_retention_ms: Some(1000), ..fetched(0, 9, &records) };
        let is_taken = copy.handle_fetched(at(late_ms), at(late_ms), &answer, &own).is_some();
        assert_eq!(copy.status(at(late_ms)).state() == State::Stale, !is_taken);
        is_taken
    };
    assert!(takes(1000, &[5, 6]) && takes(5000, &[3, 4]));
    assert!(!takes(1001, &[5, 6]) && !takes(1001, &[3, 5]));
}

#[test]
fn source_is_quiet_only_while_it_answers() {
    let own = Log(vec![0; 3]);
    let mut copy = compared(true, &own, &own, 0);
    copy.handle_fetched(NOW, NOW, &fetched(0, 3, &[]), &own);
    copy.handle_appended(NOW, &own);
    copy.handle_no_news(at(6000));
    let times = |now| (copy.status(at(now)).quiet_ms, copy.status(at(now)).lag_ms);
    assert_eq!([times(6500), times(9000)], [(6000, 0), (0, 3000)]);
}

#[test]
fn failures_wait_longer_each_time() {
    let own = Log(Vec::new());
    let mut copy = PartitionCopy::new(true, NOW);
    copy.handle_failure(NOW, State::Retrying, "refused");
    copy.handle_failure(at(100), State::Retrying, "refused");
    copy.handle_leader(at(299), leader(0), &own);
    assert_eq!((copy.metadata_due(), copy.status(NOW).error.as_str()), (Some(at(300)), "refused"));
    copy.handle_leader(at(300), leader(0), &own);
    assert_eq!(copy.question(), Some((leader(0), Question::Records(Offset(0)))));
}
