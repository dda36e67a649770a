//! Fetch sessions: which partitions are sent, and which sessions are evicted.

use std::time::Duration;

use bytes::Bytes;
use ottla_log::log::FetchIsolation;
use ottla_record::Offset;
use ottla_wire::{ErrorCode, KafkaString};

use super::*;
use crate::partitions::{FollowerFetch, Read, Reader};
use crate::testing::{Rig, TOPIC_ID};

fn wanted(index: i32) -> WantedPartition {
    WantedPartition {
        key: key(index),
        fetch_offset: Offset(0),
        bytes_max: 100,
        current_leader_epoch: None,
        last_fetched_epoch: None,
        log_start_offset: Offset(-1),
        slot: 0,
    }
}

fn key(index: i32) -> PartitionKey {
    PartitionKey { topic: TopicKey::Name(KafkaString::from_static("topic")), index }
}

fn every(interval: Duration) -> ReadAllInterval {
    ReadAllInterval { min: interval, max: interval }
}

fn header(session_id: i32, session_epoch: i32, seconds: u64) -> FetchHeader {
    FetchHeader {
        session_id,
        session_epoch,
        uses_topic_ids: false,
        follower: None,
        read_all_interval: every(Duration::ZERO),
        now: Duration::from_secs(seconds),
    }
}

const UNCHANGED: PartitionSummary = PartitionSummary {
    has_records: false,
    has_error: false,
    redirects: false,
    high_watermark: 5,
    log_start_offset: 0,
    is_at_end: true,
};

/// Creates a session with this many partitions and returns its id.
fn begin(sessions: &FetchSessions, partitions: i32, header: FetchHeader) -> i32 {
    let (context, wanted) =
        sessions.begin(header, (0..partitions).map(wanted).collect(), Vec::new()).unwrap();
    let mut answers: Vec<_> = wanted.into_iter().map(|wanted| (wanted, UNCHANGED)).collect();
    end(sessions, &context, &mut answers).unwrap()
}

/// Continues a session; returns the partitions that must be sent.
fn continue_session(
    sessions: &FetchSessions,
    header: FetchHeader,
    answer: impl Fn(i32) -> PartitionSummary,
) -> Result<Vec<i32>, ErrorCode> {
    let (context, wanted) = sessions.begin(header, Vec::new(), Vec::new())?;
    let mut answers: Vec<_> =
        wanted.into_iter().map(|wanted| (wanted.clone(), answer(wanted.key.index))).collect();
    end(sessions, &context, &mut answers).map_err(|(error, _)| error)?;
    Ok(answers.iter().map(|(wanted, _)| wanted.key.index).collect())
}

/// Ends a request, and keeps the partitions that must be sent.
fn end(
    sessions: &FetchSessions,
    context: &FetchContext,
    answers: &mut Vec<(WantedPartition, PartitionSummary)>,
) -> Result<i32, (ErrorCode, i32)> {
    let wanted: Vec<_> = answers.iter().map(|(wanted, _)| wanted.clone()).collect();
    sessions.end(context, wanted.iter(), answers, |(_, summary)| *summary)
}

#[test]
fn empty_session_closes_with_next_request() {
    let sessions = FetchSessions::new(8);
    let id = begin(&sessions, 0, header(0, 0, 0));
    assert_ne!(id, 0);
    assert_eq!(continue_session(&sessions, header(id, 1, 0), |_| UNCHANGED), Ok(vec![]));
    assert_eq!(
        continue_session(&sessions, header(id, 2, 0), |_| UNCHANGED),
        Err(ErrorCode::FetchSessionIdNotFound)
    );
}

#[test]
fn only_changed_partitions_are_sent() {
    let sessions = FetchSessions::new(8);
    let id = begin(&sessions, 5, header(0, 0, 0));
    let answer = |index| match index {
        0 => PartitionSummary { has_records: true, ..UNCHANGED },
        1 => PartitionSummary { high_watermark: 6, ..UNCHANGED },
        2 => PartitionSummary { log_start_offset: 1, ..UNCHANGED },
        3 => PartitionSummary { has_error: true, high_watermark: -1, log_start_offset: -1, ..UNCHANGED },
        _ => UNCHANGED,
    };
    assert_eq!(continue_session(&sessions, header(id, 1, 0), answer), Ok(vec![0, 1, 2, 3]));
    // 0 had records, so it is last now. 3 had an error, so it is sent again. The offsets of 1 and 2 have changed back.
    assert_eq!(continue_session(&sessions, header(id, 2, 0), |_| UNCHANGED), Ok(vec![1, 2, 3]));
    assert_eq!(
        continue_session(&sessions, header(id, 3, 0), |_| PartitionSummary {
            has_records: true,
            ..UNCHANGED
        }),
        Ok(vec![1, 2, 3, 4, 0])
    );
}

#[test]
fn duplicate_partition_is_read_once() {
    let sessions = FetchSessions::new(8);
    let twice = vec![wanted(1), wanted(2), WantedPartition { bytes_max: 7, ..wanted(1) }];
    for epoch in [0, -1] {
        let (_, wanted) = sessions.begin(header(0, epoch, 0), twice.clone(), Vec::new()).unwrap();
        assert_eq!(wanted.iter().map(|w| (w.key.index, w.bytes_max)).collect::<Vec<_>>(), [(1, 7), (2, 100)]);
    }
}

#[test]
fn session_does_not_keep_request_in_memory() {
    let sessions = FetchSessions::new(1);
    let frame = Bytes::from(b"topic".to_vec());
    let fetch = |header| {
        let topic = TopicKey::Name(KafkaString::from_bytes_lossy(frame.clone()));
        let named = WantedPartition { key: PartitionKey { topic, index: 0 }, ..wanted(0) };
        let (context, wanted) = sessions.begin(header, vec![named], Vec::new()).unwrap();
        let mut answers: Vec<_> = wanted.into_iter().map(|wanted| (wanted, UNCHANGED)).collect();
        end(&sessions, &context, &mut answers).unwrap()
    };
    let id = fetch(header(0, 0, 0));
    fetch(header(id, 1, 1));
    assert!(frame.is_unique());
}

#[test]
fn epochs_wrap_to_one() {
    assert_eq!(session::next_epoch(i32::MAX), 1);
    assert_eq!(session::next_epoch(0), 1);
    assert_eq!(session::next_epoch(-1), -1);
}

#[test]
fn second_request_with_same_epoch_fails() {
    let sessions = FetchSessions::new(8);
    let id = begin(&sessions, 1, header(0, 0, 0));
    let (first, _) = sessions.begin(header(id, 1, 0), Vec::new(), Vec::new()).unwrap();
    assert_eq!(
        sessions.begin(header(id, 1, 0), Vec::new(), Vec::new()).unwrap_err(),
        ErrorCode::InvalidFetchSessionEpoch
    );
    // The client continues before it has the first response.
    sessions.begin(header(id, 2, 0), Vec::new(), Vec::new()).unwrap();
    let mut answers = vec![(wanted(0), UNCHANGED)];
    let late = end(&sessions, &first, &mut answers);
    assert_eq!(late, Err((ErrorCode::InvalidFetchSessionEpoch, id)));
}

#[test]
fn full_cache_evicts_idle_and_lower_priority_sessions() {
    // The only slot is in the first shard, which gets every eighth session.
    let sessions = FetchSessions::new(1);
    let next_turn = |partitions, header| {
        let ids: Vec<_> = (0..8).map(|_| begin(&sessions, partitions, header)).collect();
        ids.into_iter().find(|id| *id != 0)
    };
    let first = next_turn(2, header(0, 0, 0)).expect("a free slot");
    assert_eq!(sessions.count(), 1);
    assert_eq!(next_turn(9, header(0, 0, 1)), None, "too young to be evicted");
    continue_session(&sessions, header(first, 1, 100), |_| UNCHANGED).unwrap();
    assert_eq!(next_turn(2, header(0, 0, 121)), None, "not larger than the existing one");
    let second = next_turn(3, header(0, 0, 121)).expect("larger");
    assert_eq!(
        continue_session(&sessions, header(first, 2, 121), |_| UNCHANGED),
        Err(ErrorCode::FetchSessionIdNotFound)
    );
    let third = next_turn(1, header(0, 0, 242)).expect("the existing one was idle too long");
    assert_eq!(
        continue_session(&sessions, header(second, 1, 242), |_| UNCHANGED),
        Err(ErrorCode::FetchSessionIdNotFound)
    );
    let follower = FetchHeader { follower: Some(2), ..header(0, 0, 363) };
    continue_session(&sessions, header(third, 1, 300), |_| UNCHANGED).unwrap();
    assert!(next_turn(1, follower).is_some(), "followers come first");
    assert_eq!((sessions.count(), sessions.partitions(), sessions.evicted()), (1, 1, 3));
}

#[test]
fn no_slots_disable_sessions() {
    let sessions = FetchSessions::new(0);
    assert_eq!(begin(&sessions, 1, header(0, 0, 0)), 0);
}

#[test]
fn idle_session_expires() {
    let sessions = FetchSessions::new(8);
    let [_idle, used, waiting] = [0; 3].map(|_| begin(&sessions, 1, header(0, 0, 0)));
    continue_session(&sessions, header(used, 1, 100), |_| UNCHANGED).unwrap();
    let _request = sessions.begin(header(waiting, 1, 0), Vec::new(), Vec::new()).unwrap();
    sessions.expire(Duration::from_secs(121));
    assert_eq!(sessions.count(), 2);
    continue_session(&sessions, header(used, 2, 121), |_| UNCHANGED).unwrap();
}

#[test]
fn connection_of_follower_has_one_session() {
    let (sessions, connection) = (FetchSessions::new(8), 0.into());
    for _ in 0..3 {
        sessions.replace_of_follower(&connection, Some(begin(&sessions, 1, header(0, 0, 0))));
        assert_eq!(sessions.count(), 1);
    }
    sessions.replace_of_follower(&connection, None);
    assert_eq!(sessions.count(), 0);
}

#[test]
fn follower_reads_only_changed_partitions() {
    reads_only_changed_partitions(true);
}

#[test]
fn consumer_reads_only_changed_partitions() {
    reads_only_changed_partitions(false);
}

fn reads_only_changed_partitions(is_from_follower: bool) {
    let rig = Rig::new();
    rig.create_topic(4);
    let key = |index| PartitionKey { topic: TopicKey::Id(TOPIC_ID), index };
    let wanted = |index| WantedPartition { key: key(index), ..wanted(index) };
    let sessions = FetchSessions::new(8);
    let at = |session_id, session_epoch, seconds| FetchHeader {
        uses_topic_ids: true,
        follower: is_from_follower.then_some(2),
        read_all_interval: every(Duration::from_secs(1)),
        ..header(session_id, session_epoch, seconds)
    };
    let (context, all) = sessions.begin(at(0, 0, 0), (0..4).map(wanted).collect(), Vec::new()).unwrap();
    let mut answers: Vec<_> = all.into_iter().map(|wanted| (wanted, UNCHANGED)).collect();
    let id = end(&sessions, &context, &mut answers).unwrap();

    let mut epoch = 0;
    let mut read = |named: &[i32], seconds, is_at_end| {
        epoch += 1;
        let named = named.iter().copied().map(wanted).collect();
        let (context, read) = sessions.begin(at(id, epoch, seconds), named, Vec::new()).unwrap();
        let partitions: Vec<_> = read.iter().map(|wanted| rig.partition(wanted.key.index)).collect();
        context.watch(read.iter().map(|wanted| wanted.slot).zip(&partitions));
        let indexes: Vec<i32> = read.iter().map(|wanted| wanted.key.index).collect();
        assert_eq!(context.has_others(), indexes.len() < 4);
        let summary = PartitionSummary { is_at_end, ..UNCHANGED };
        let mut answers = read.into_iter().map(|wanted| (wanted, summary)).collect();
        end(&sessions, &context, &mut answers).unwrap();
        indexes
    };
    assert_eq!(read(&[], 0, true), [0, 1, 2, 3], "earlier changes are unknown");
    assert_eq!(read(&[], 0, true), [0; 0]);
    rig.append(2, 1);
    assert_eq!(read(&[1], 0, false), [1, 2]);
    assert_eq!(read(&[], 0, true), [1, 2], "they were not read to the end");
    assert_eq!(read(&[], 0, true), [0; 0]);
    assert_eq!(read(&[], 1, true), [0, 1, 2, 3], "now and then all are read");
    // The six requests have read 12 of their 24 partitions, which the API counts.
    let skipped = rig.partition(0).topic().metrics.total_fetch_requests.value();
    assert_eq!(skipped, if is_from_follower { 0 } else { 12 });

    rig.append(3, 1);
    let dropped = sessions.begin(at(id, epoch + 1, 1), Vec::new(), Vec::new()).unwrap().1;
    let next = sessions.begin(at(id, epoch + 2, 1), Vec::new(), Vec::new()).unwrap().1;
    assert_eq!((dropped.len(), next.len()), (1, 4), "a request without a response loses no change");
}

#[test]
fn idle_follower_stays_caught_up_without_reads() {
    let rig = Rig::new();
    rig.create_replicated_topic();
    rig.append(0, 5);
    let partition = rig.partition(0);
    let at_end = WantedPartition {
        key: PartitionKey { topic: TopicKey::Id(TOPIC_ID), index: 0 },
        fetch_offset: Offset(5),
        current_leader_epoch: partition.leader_epoch(),
        ..wanted(0)
    };

    let mut session = session::Session::new(1, true, true, Duration::ZERO);
    let slot = session.add_or_update(at_end);
    let mut count_reads = || {
        let count = session.wanted(Duration::ZERO, every(Duration::ZERO), Some(2)).len();
        session.watch(slot, &partition);
        session.update(slot, &UNCHANGED);
        session.end_reading();
        count
    };
    assert_eq!([count_reads(), count_reads()], [1, 1], "the leader has not seen the follower at its end");

    let follower =
        FollowerFetch { broker: 2, broker_epoch: -1, log_start_offset: Offset(0), is_first_look: true };
    let read = Read {
        reader: Reader::Follower(follower),
        offset: Offset(5),
        bytes_max: 100,
        min_one_message: true,
        isolation: FetchIsolation::LogEnd,
        current_leader_epoch: None,
        last_fetched_epoch: None,
    };
    partition.read(&read).unwrap();
    assert_eq!(count_reads(), 1, "the high watermark has moved");

    let caught_up = || partition.with_leader(|leader| leader.followers()[0].caught_up).unwrap().unwrap();
    let before = caught_up();
    rig.clock.advance(Duration::from_secs(60));
    assert_eq!(count_reads(), 0);
    assert_eq!(caught_up() - before, 60_000);

    partition.with_log(|log| log.maybe_increment_log_start_offset(Offset(1))).unwrap();
    assert_eq!(count_reads(), 1, "retention tells no session");
}

#[test]
fn consumer_at_the_high_watermark_is_not_read_before_a_change() {
    let rig = Rig::new();
    rig.create_topic(1);
    let mut session = session::Session::new(1, false, false, Duration::ZERO);
    let mut is_read = |offset, epoch| {
        let current_leader_epoch = Some(ottla_record::LeaderEpoch(epoch));
        let slot = session.add_or_update(WantedPartition {
            fetch_offset: Offset(offset),
            current_leader_epoch,
            ..wanted(0)
        });
        let is_read = !session.wanted(Duration::ZERO, every(Duration::from_secs(1)), None).is_empty();
        if is_read {
            session.watch(slot, &rig.partition(0));
            session.update(slot, &PartitionSummary { has_records: true, is_at_end: false, ..UNCHANGED });
        }
        session.end_reading();
        is_read
    };

    assert!(is_read(0, 0) && !is_read(5, 0));
    assert!(is_read(4, 0) && is_read(6, 0), "other offsets have records or are out of range");
    assert!(is_read(5, 1), "another epoch must be checked");
    rig.append(0, 1);
    assert!(is_read(5, 1) && !is_read(5, 1));
}

#[test]
fn slot_of_a_forgotten_partition_is_reused() {
    let mut session = session::Session::new(1, false, false, Duration::ZERO);
    let slots = [0, 1].map(|index| session.add_or_update(wanted(index)));
    session.forget(&key(0));
    assert_eq!(session.add_or_update(wanted(2)), slots[0]);

    let read = session.wanted(Duration::ZERO, every(Duration::ZERO), None);
    assert_eq!(read.iter().map(|wanted| wanted.key.index).collect::<Vec<_>>(), [1, 2]);
}
