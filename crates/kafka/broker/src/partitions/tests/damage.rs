//! Replicas with missing or corrupt files, and their repair.

use std::ops::ControlFlow;

use ottla_controller::image::NO_LEADER;
use ottla_io::OpenMode;
use ottla_io::sim::Corruption;
use ottla_log::log::FollowerAppendOptions;
use ottla_log::offsets::LogOffsetMetadata;
use ottla_log::paths::{CLEAN_SHUTDOWN, CLOSED_SEGMENTS, COPIED_GAPS, FileKind, FileName, LOADING_SEGMENTS};
use ottla_log::repair::quarantine;
use ottla_record::{BatchSettings, Batches, EndTxnMarker, MarkerSettings, ProducerId, TransactionResult};
use ottla_replica::Step;

use super::*;
use crate::internode::AskError;
use crate::partitions::eligibility::{Candidates, PeerReplica};
use crate::testing::batch_of;

const LOG: &[FileKind] = &[FileKind::Log];
const ALL_FILES: &[FileKind] = &[FileKind::Log, FileKind::OffsetIndex, FileKind::TimeIndex];
const DIR: &str = "/data/a/topic-0";
pub(crate) const OTHER: i32 = 2;

/// A node whose partition has three segments of three batches, which begin at the offsets 0, 3 and 6. They are no longer recent.
fn filled_with(node: i32, config: &str) -> Rig {
    let rig = Rig::with_config(&format!("node.id={node}\n{config}"));
    assign_to(&rig, node);
    for _ in 0..3 {
        rig.partition(0).with_log(|log| log.roll(NOW)).unwrap();
        (0..3).for_each(|_| rig.append(0, 1));
    }

    (0..6).for_each(|_| rig.partitions().run_tick());
    rig.partitions().checkpoint_all_high_watermarks();
    rig
}

/// Creates the partition with this node as its only replica.
pub(crate) fn assign_to(rig: &Rig, node: i32) {
    rig.partitions().stop_background();
    assign(rig, &Assignment { replicas: vec![node], isr: vec![node], leader: node, ..assignment(0) });
}

fn filled(node: i32) -> Rig {
    filled_with(node, "")
}

fn assign(rig: &Rig, assignment: &Assignment) -> Arc<Partition> {
    rig.partitions().set_topic(&name(), TOPIC_ID, &settings(rig), std::slice::from_ref(assignment));
    rig.partition(0)
}

/// Gives the partition a second replica, and this leader as its only one in sync.
pub(crate) fn lead(rig: &Rig, leader: i32) -> Arc<Partition> {
    let peer = PeerReplica { broker: NODE + OTHER - rig.partitions().node_id(), is_leaving: false };
    let candidates =
        Candidates { peers: vec![peer], has_leader: leader != NO_LEADER, ..Candidates::default() };
    let directory = Some(directory_id(0));
    assign(
        rig,
        &Assignment {
            replicas: vec![NODE, OTHER],
            isr: vec![leader],
            leader,
            candidates,
            directory,
            // A controller raises the epoch when it removes the leader, so no log has records of that epoch.
            leader_epoch: LeaderEpoch(if leader == NO_LEADER { 2 } else { 1 }),
            ..assignment(1)
        },
    )
}

fn file(base_offset: i64, kind: FileKind) -> std::path::PathBuf {
    FileName::live(Offset(base_offset), kind).in_dir(Path::new(DIR))
}

/// Starts the node again without a leader, as after `kill -9` unless it was closed.
fn restart(rig: Rig) -> Rig {
    let rig = Rig::on(rig.disk.kill(), rig.clock, "");
    lead(&rig, NO_LEADER);
    rig
}

fn flip_bit(rig: &Rig, offset: i64) {
    let end = (offset as u64 % 3 + 1) * batch(1).len() as u64;
    rig.disk.corrupt(&file(offset / 3 * 3, FileKind::Log), end - 2..end, Corruption::FlipBit).unwrap();
}

/// One attempt with this other replica, if its broker runs. Returns whether damage is left.
pub(crate) fn repair(rig: &Rig, other: Option<&Rig>) -> bool {
    let ask = |_, request| {
        Ok(other
            .ok_or_else(|| AskError::Unreachable(String::new()))?
            .partitions()
            .answer_repair_request(request))
    };
    rig.partitions().repair_replicas(&ask, &mut |_| ControlFlow::Continue(()))
}

fn states(rig: &Rig) -> Vec<String> {
    rig.partitions().scrub_report(|_| true).damaged.iter().map(|replica| replica.state.to_string()).collect()
}

fn lost(rig: &Rig) -> Vec<(i64, i64)> {
    rig.partitions().scrub_report(|_| true).lost.iter().map(|lost| (lost.first, lost.last)).collect()
}

fn quarantined(rig: &Rig) -> usize {
    quarantine::list(&rig.disk, Path::new(DIR)).len()
}

#[test]
fn missing_segment_is_found_and_copied() {
    let intact = filled(OTHER);
    for (base_offset, kinds, is_closed) in [0, 3]
        .into_iter()
        .flat_map(|base| [(base, LOG, true), (base, ALL_FILES, true), (base, ALL_FILES, false)])
    {
        let rig = filled(NODE);
        if is_closed {
            rig.partitions().close();
        }
        kinds.iter().for_each(|kind| rig.disk.remove_file(&file(base_offset, *kind)).unwrap());

        let rig = restart(restart(rig));
        assert_eq!(states(&rig), [format!("lacks offsets {base_offset} to {}", base_offset + 2)]);
        assert!(rig.partition(0).log_end().has_holes);

        assert!(!repair(&rig, Some(&intact)));
        assert_eq!(restart(rig).partition(0).all_batches(), intact.partition(0).all_batches());
    }
}

#[test]
fn missing_tail_is_reported_until_the_replica_is_in_sync() {
    let rig = filled(NODE);
    ALL_FILES.iter().for_each(|kind| rig.disk.remove_file(&file(6, *kind)).unwrap());

    let rig = restart(restart(rig));
    let end = rig.partition(0).log_end();
    assert_eq!((end.offset, end.is_lost, end.is_partial), (6, true, true));

    lead(&rig, NODE);
    assert!(!rig.partition(0).may_lack_records());
}

#[test]
fn shortened_segment_needs_only_its_end() {
    let len = batch(1).len() as u64;
    for (kept, copied) in [(0, 3), (5, 3), (len, 2), (3 * len - 1, 1)] {
        let rig = filled(NODE);
        rig.partitions().close();
        rig.disk.open(&file(3, FileKind::Log), OpenMode::Write).unwrap().set_len(kept).unwrap();

        let rig = restart(rig);
        assert!(!repair(&rig, Some(&filled(OTHER))));
        assert_eq!(rig.partitions().repairs().copied_bytes.value(), copied * len);
    }
}

#[test]
fn deleted_records_are_no_damage() {
    let rig = filled(NODE);
    rig.partition(0).with_log(|log| {
        log.maybe_increment_log_start_offset(Offset(4)).unwrap();
        assert_eq!(log.delete_old_segments(NOW).unwrap(), 1);
    });

    assert!(states(&restart(rig)).is_empty());
}

#[test]
fn new_topic_does_not_inherit_the_high_watermark_of_a_deleted_one() {
    let rig = filled(NODE);
    rig.partitions().remove_topics(&[TOPIC_ID]);
    rig.create_topic(1);

    assert!(!restart(rig).partition(0).may_lack_records());
}

#[test]
fn corrupt_batch_is_not_sent_and_waits_for_the_other_replica() {
    let rig = filled(NODE);
    let partition = lead(&rig, NODE);
    flip_bit(&rig, 4);
    let bytes_from = |offset| {
        partition
            .read_batches(Offset(offset), 1 << 20)
            .map(|bytes| bytes.unwrap().len())
            .map_err(|failure| failure.code())
    };
    assert_eq!(bytes_from(3), Err(ErrorCode::KafkaStorageError));

    assert!(repair(&rig, None));
    assert_eq!(
        states(&rig),
        ["lacks offsets 4 to 4 (broker 2 may have the records, but it cannot be reached)"]
    );
    assert_eq!(
        [3, 4, 5].map(bytes_from),
        [Ok(batch(1).len()), Err(ErrorCode::KafkaStorageError), Ok(batch(1).len())]
    );

    assert!(!repair(&rig, Some(&filled(OTHER))));
    assert_eq!((bytes_from(3), quarantined(&rig), lost(&rig)), (Ok(3 * batch(1).len()), 1, vec![]));
}

#[test]
fn replicas_repair_each_other_and_report_what_both_lack() {
    let [leader, follower] = [(NODE, [6, 7]), (OTHER, [7, 8])].map(|(node, offsets)| {
        let rig = filled(node);
        lead(&rig, NODE);
        offsets.into_iter().for_each(|offset| flip_bit(&rig, offset));
        rig.partitions().scrub_all();
        rig
    });

    assert!((0..3).any(|_| !(repair(&follower, Some(&leader)) | repair(&leader, Some(&follower)))));
    assert_eq!(follower.partition(0).all_batches(), leader.partition(0).all_batches());
    assert_eq!((lost(&follower), lost(&restart(leader))), (vec![], vec![(7, 7)]));
}

#[test]
fn damaged_follower_is_not_electable_until_it_is_repaired() {
    let rig = filled(NODE);
    let partition = lead(&rig, OTHER);
    flip_bit(&rig, 0);
    rig.partitions().scrub_all();

    repair(&rig, None);
    assert_eq!(rig.partitions().relocations().take()[0].directory, Uuid::LOST_DIRECTORY);

    repair(&rig, Some(&filled(OTHER)));
    assert_eq!(partition.directory_to_tell(), directory_id(0));
}

#[test]
fn quarantine_is_limited_in_size_and_age() {
    let rig = filled_with(NODE, &format!("ottla.quarantine.bytes={}", 7 * batch(1).len()));
    [0, 3, 6].into_iter().for_each(|offset| flip_bit(&rig, offset));
    rig.partitions().scrub_all();

    repair(&rig, None);
    assert_eq!(quarantined(&rig), 2);

    rig.clock.advance(Duration::from_secs(8 * 86_400));
    repair(&rig, None);
    assert_eq!(quarantined(&rig), 0);
}

#[test]
fn damage_report_has_old_losses_of_visible_topics() {
    let rig = filled(NODE);
    flip_bit(&rig, 4);
    rig.partitions().scrub_all();
    repair(&rig, None);
    rig.clock.advance(Duration::from_secs(2 * 86_400));

    let report = rig.partitions().damage_report(|_| true);
    assert_eq!((report.lost[0].first, report.quarantines.len(), lost(&rig).len()), (4, 1, 0));
    assert_eq!(rig.partitions().damage_report(|_| false), Default::default());
}

#[test]
fn follower_saves_committed_records_that_its_leader_lacks() {
    let rig = filled_with(NODE, "ottla.quarantine.bytes=1");
    lead(&rig, OTHER).apply_step(LeaderEpoch(1), &Step::Truncate(Offset(6)), &[], NOW, |_| ()).unwrap();
    repair(&rig, None);

    assert_eq!((quarantined(&rig), lost(&rig)), (1, vec![(6, 8)]));
}

#[test]
fn power_loss_and_restored_copy_raise_doubts() {
    let rig = filled(NODE);
    rig.disk.settle();
    let doubts = [rig.disk.kill(), rig.disk.crash(1), rig.disk.copy()].map(|disk| {
        let end = restart(Rig::on(disk, rig.clock.clone(), "")).partition(0).log_end();
        (end.may_lack_unsynced, end.is_lost)
    });

    assert_eq!(doubts, [(false, false), (true, false), (false, true)]);
}

#[test]
fn idle_logs_are_not_visited() {
    let rig = filled(NODE);
    let active = || rig.partition(0).directory().manager().as_ref().unwrap().active_logs().len();
    assert_eq!(active(), 0);

    rig.append(0, 1);
    assert_eq!(active(), 1);
}

/// An only replica in which each of these batches has its own segment: a producer's record, or its marker.
fn with_transactions(batches: &[(i64, Option<TransactionResult>)]) -> Rig {
    with_transactions_on(NODE, batches)
}

fn with_transactions_on(node: i32, batches: &[(i64, Option<TransactionResult>)]) -> Rig {
    let rig = Rig::with_config(&format!("node.id={node}"));
    assign_to(&rig, node);
    append_transactions(&rig, batches, 1, true);
    rig
}

/// Appends a record or a marker for each producer, at every `step`th offset. With `rolls`, each one is a segment.
fn append_transactions(rig: &Rig, batches: &[(i64, Option<TransactionResult>)], step: usize, rolls: bool) {
    let epoch = LeaderEpoch(0);
    for (offset, (producer, result)) in (0..).step_by(step).map(Offset).zip(batches) {
        let producer_id = ProducerId(*producer);
        let mut bytes = match *result {
            Some(result) => EndTxnMarker { result, coordinator_epoch: 0 }.to_batch(&MarkerSettings {
                offset,
                timestamp: NOW,
                partition_leader_epoch: epoch,
                producer_id,
                producer_epoch: 0,
            }),
            None => batch_of(
                1,
                BatchSettings {
                    partition_leader_epoch: epoch,
                    producer_id,
                    producer_epoch: 0,
                    base_sequence: 0,
                    is_transactional: true,
                    ..BatchSettings::default()
                },
            )
            .to_vec(),
        };
        bytes[..8].copy_from_slice(&offset.0.to_be_bytes());

        rig.partition(0).with_log(|log| {
            log.append_as_follower(&bytes, &FollowerAppendOptions { leader_epoch: epoch, now: NOW }).unwrap();
            log.update_high_watermark(LogOffsetMetadata::offset_only(offset + 1));
            if rolls {
                log.roll(NOW).unwrap();
            }
        });
    }
    (0..6).for_each(|_| rig.partitions().run_tick());
}

#[test]
fn lost_marker_is_replaced_for_its_own_producer() {
    let commit = Some(TransactionResult::Commit);
    for [first, second] in [[1, 2], [2, 1]] {
        let rig = with_transactions(&[(1, None), (2, None), (first, commit), (second, commit)]);
        let before = rig.partition(0).all_batches();
        rig.disk.corrupt(&file(2, FileKind::Log), 30..32, Corruption::FlipBit).unwrap();
        rig.partitions().scrub_all();

        assert!(!repair(&rig, None));
        assert_eq!(rig.partition(0).all_batches(), before);
    }
}

#[test]
fn transaction_without_marker_and_index_is_aborted() {
    let rig = with_transactions(&[(1, None), (1, Some(TransactionResult::Abort)), (2, None)]);
    let before = rig.partition(0).all_batches();
    lose_abort_marker(&rig, 1);

    assert!(!repair(&rig, None));
    assert_eq!((rig.partition(0).all_batches(), lost(&rig)), (before, vec![(0, 1)]));
}

fn lose_abort_marker(rig: &Rig, offset: i64) {
    for kind in [FileKind::Log, FileKind::TransactionIndex] {
        // An open file would outlast its removal.
        rig.disk.open(&file(offset, kind), OpenMode::Write).unwrap().set_len(0).unwrap();
    }
    rig.partitions().scrub_all();
}

/// The producer and the first offset of each aborted transaction.
fn aborted(rig: &Rig) -> Vec<(i64, i64)> {
    let aborted = rig.partition(0).with_log(|log| log.aborted_transactions(Offset(0), log.log_end_offset()));
    aborted.unwrap().iter().map(|abort| (abort.producer_id.0, abort.first_offset.0)).collect()
}

#[test]
fn aborted_records_stay_hidden_on_all_replicas_if_the_hole_has_no_room_for_their_marker() {
    let abort = Some(TransactionResult::Abort);
    let commit = Some(TransactionResult::Commit);
    let batches = [(1, None), (2, None), (2, abort), (1, None), (2, None), (1, commit), (2, commit)];
    let [leader, follower] = [NODE, OTHER].map(|node| {
        let rig = with_transactions_on(node, &batches);
        lead(&rig, NODE);
        lose_abort_marker(&rig, 2);
        rig
    });

    assert!((0..3).any(|_| !(repair(&follower, Some(&leader)) | repair(&leader, Some(&follower)))));
    assert_eq!(follower.partition(0).all_batches(), leader.partition(0).all_batches());
    assert_eq!([aborted(&leader), aborted(&follower)], [[(1, 0), (2, 1)]; 2]);
    assert_eq!(lost(&leader), [(0, 6)]);
}

#[test]
fn open_transaction_is_aborted_at_the_end_if_the_hole_has_no_room_for_its_marker() {
    let rig = with_transactions(&[(1, None), (2, None), (2, Some(TransactionResult::Abort)), (3, None)]);
    lose_abort_marker(&rig, 2);

    assert!((0..2).any(|_| !repair(&rig, None)));
    assert_eq!((aborted(&rig), lost(&rig)), (vec![(1, 0), (2, 1)], vec![(0, 4)]));
}

/// Stops the node, changes its files, and starts it as the only replica.
fn reopen(rig: Rig, change: impl FnOnce(&Rig)) -> Rig {
    rig.partitions().close();
    change(&rig);
    start_alone(rig, "")
}

fn start_alone(rig: Rig, config: &str) -> Rig {
    let rig = Rig::on(rig.disk.kill(), rig.clock, config);
    rig.partitions().stop_background();
    assign(&rig, &Assignment { replicas: vec![NODE], isr: vec![NODE], leader: NODE, ..assignment(1) });
    rig
}

#[test]
fn removed_transaction_index_shows_no_aborted_records_after_a_scrub() {
    let batches =
        [(1, None), (1, Some(TransactionResult::Abort)), (1, None), (1, Some(TransactionResult::Commit))];
    for (damages_marker, losses) in [(false, vec![]), (true, vec![(0, 1)])] {
        let rig = reopen(with_transactions(&batches), |rig| {
            rig.disk.remove_file(&file(1, FileKind::TransactionIndex)).unwrap();
            if damages_marker {
                rig.disk.corrupt(&file(1, FileKind::Log), 70..72, Corruption::FlipBit).unwrap();
            }
        });
        rig.partitions().scrub_all();

        assert!(!repair(&rig, None));
        assert_eq!((aborted(&rig), lost(&rig)), (vec![(1, 0)], losses));
    }
}

const POLICIES: [&str; 2] = ["log.cleanup.policy=delete", "log.cleanup.policy=compact"];

const ABORT_AND_COMMIT: [(i64, Option<TransactionResult>); 4] =
    [(1, None), (1, Some(TransactionResult::Abort)), (1, None), (1, Some(TransactionResult::Commit))];

fn aborting_with(config: &str, rolls: bool) -> Rig {
    let rig = Rig::with_config(&format!("node.id={NODE}\n{config}"));
    assign_to(&rig, NODE);
    append_transactions(&rig, &ABORT_AND_COMMIT, 1, rolls);
    rig
}

/// Removes the second batch from the first segment, as an editor would.
fn remove_second_batch(rig: &Rig) {
    let path = file(0, FileKind::Log);
    let mut bytes = rig.disk.read(&path, 1 << 20).unwrap();
    let sizes: Vec<_> = Batches::new(&bytes).map(|batch| batch.unwrap().size_in_bytes()).collect();
    bytes.drain(sizes[0]..sizes[0] + sizes[1]);

    let file = rig.disk.open(&path, OpenMode::Write).unwrap();
    file.set_len(bytes.len() as u64).unwrap();
    file.write_all_at(&bytes, 0).unwrap();
}

#[test]
fn removed_abort_marker_shows_no_aborted_records() {
    let mut failed = Vec::new();
    for config in POLICIES {
        for (stop, is_rolled) in
            ["close", "kill", "none"].into_iter().flat_map(|stop| [(stop, false), (stop, true)])
        {
            let mut rig = aborting_with(config, false);
            if is_rolled {
                rig.partition(0).with_log(|log| log.roll(NOW)).unwrap();
            }
            if stop == "close" {
                rig.partitions().close();
            }

            remove_second_batch(&rig);
            if stop != "none" {
                rig = start_alone(rig, config);
            }
            rig.partitions().scrub_all();

            let is_repaired = !repair(&rig, None);
            let has_marker = Batches::new(&rig.partition(0).all_batches()).count() == 4;
            let is_reported = lost(&rig).iter().any(|(first, last)| (*first..=*last).contains(&1));
            if !(is_repaired && has_marker && is_reported && aborted(&rig) == [(1, 0)]) {
                failed.push((config, stop, is_rolled, aborted(&rig), lost(&rig)));
            }
        }
    }
    assert_eq!(failed, []);
}

#[test]
fn removed_batch_is_copied_from_another_replica() {
    let intact = filled(OTHER);
    let rig = filled(NODE);
    rig.partitions().close();
    remove_second_batch(&rig);

    let rig = restart(rig);
    assert_eq!(states(&rig), ["lacks offsets 1 to 1"]);
    assert!(!repair(&rig, Some(&intact)));
    assert_eq!(rig.partition(0).all_batches(), intact.partition(0).all_batches());
}

#[test]
fn abort_marker_between_many_gaps_is_no_damage() {
    let rig = Rig::with_config(&format!("node.id={NODE}"));
    assign_to(&rig, NODE);
    let mut batches = vec![(1, None); 1200];
    batches.extend(ABORT_AND_COMMIT);
    append_transactions(&rig, &batches, 2, false);

    let rig = restart(rig);
    assert_eq!((states(&rig), aborted(&rig)), (vec![], vec![(1, 0)]));
}

#[test]
fn gaps_in_listed_segments_are_no_damage_without_any_checkpoint() {
    let rig = Rig::with_config(&format!("node.id={NODE}"));
    assign_to(&rig, NODE);
    append_transactions(&rig, &ABORT_AND_COMMIT, 2, true);
    rig.partition(0).with_log(|log| log.flush(NOW)).unwrap();
    (0..6).for_each(|_| rig.partitions().run_tick());

    rig.disk.remove_file(&Path::new(DIR).join(COPIED_GAPS)).unwrap();
    let _ = rig.disk.remove_file(Path::new("/data/a/recovery-point-offset-checkpoint"));
    assert!(states(&restart(rig)).is_empty());
}

#[test]
fn follower_that_is_elected_as_it_catches_up_aborts_no_transaction() {
    let rig = with_transactions(&[(1, None), (2, None)]);
    rig.partitions().close();
    for base_offset in [1, 2] {
        ALL_FILES.iter().for_each(|kind| drop(rig.disk.remove_file(&file(base_offset, *kind))));
    }

    let rig = restart(rig);
    assert!(lead(&rig, OTHER).may_lack_records());
    assign(&rig, &Assignment { replicas: vec![NODE], isr: vec![NODE], leader: NODE, ..assignment(2) });
    assert_eq!((aborted(&rig), lost(&rig)), (vec![], vec![]));
}

#[test]
fn gaps_that_a_follower_has_copied_are_no_damage() {
    let rig = Rig::with_config(&format!("node.id={NODE}"));
    assign_to(&rig, NODE);
    let leader_epoch = LeaderEpoch(0);
    for (offset, rolls) in [(0_i64, false), (5, true), (9, false)] {
        let settings = BatchSettings { partition_leader_epoch: leader_epoch, ..BatchSettings::default() };
        let mut bytes = batch_of(1, settings).to_vec();
        bytes[..8].copy_from_slice(&offset.to_be_bytes());
        rig.partition(0).with_log(|log| {
            log.append_as_follower(&bytes, &FollowerAppendOptions { leader_epoch, now: NOW }).unwrap();
            if rolls {
                log.roll(NOW).unwrap();
            }
        });
    }

    let rig = restart(rig);
    assert_eq!((states(&rig), rig.partition(0).log_end().offset), (vec![], 10));
}

#[test]
fn scrubber_finds_the_removed_transaction_index_of_a_compacted_segment() {
    let rig = aborting_with(POLICIES[1], true);
    rig.partitions().close();
    rig.disk.remove_file(&file(1, FileKind::TransactionIndex)).unwrap();

    let rig = start_alone(rig, POLICIES[1]);
    rig.partitions().scrub_all();
    assert!(!repair(&rig, None));
    assert_eq!((aborted(&rig), lost(&rig)), (vec![(1, 0)], vec![]));
}

#[test]
fn changed_transaction_index_is_rebuilt_before_it_is_used() {
    type Change = fn(&Rig, &Path);
    let changes: [(&str, Change); 3] = [
        ("removed", |rig, path| rig.disk.remove_file(path).unwrap()),
        ("emptied", |rig, path| rig.disk.open(path, OpenMode::Write).unwrap().set_len(0).unwrap()),
        ("another producer", |rig, path| rig.disk.corrupt(path, 9..10, Corruption::FlipBit).unwrap()),
    ];

    let mut failed = Vec::new();
    for (what, change) in changes {
        for (config, stop) in POLICIES
            .into_iter()
            .flat_map(|config| ["close", "kill", "none", "read"].map(|stop| (config, stop)))
        {
            let mut rig = aborting_with(config, true);
            rig.partition(0).with_log(|log| log.flush(NOW)).unwrap();
            (0..6).for_each(|_| rig.partitions().run_tick());
            rig.partitions().close();
            rig = start_alone(rig, config);
            (0..6).for_each(|_| rig.partitions().run_tick());
            match stop {
                "close" => rig.partitions().close(),
                "read" => assert_eq!(aborted(&rig), [(1, 0)]),
                _ => {}
            }

            change(&rig, &file(1, FileKind::TransactionIndex));
            if matches!(stop, "close" | "kill") {
                rig = start_alone(rig, config);
            }
            if aborted(&rig) != [(1, 0)] || !lost(&rig).is_empty() {
                failed.push((what, config, stop));
            }
        }
    }
    assert_eq!(failed, []);
}

#[test]
fn checkpoint_does_not_vouch_for_an_emptied_transaction_index() {
    let rig = reopen(aborting_with("", false), |_| {});
    rig.disk.open(&file(0, FileKind::TransactionIndex), OpenMode::Truncate).unwrap();
    let job = rig.partition(0).with_log(|log| log.checkpoint_job(0)).unwrap();
    let done = job.run();
    rig.partition(0).with_log(|log| log.complete_checkpoint(done)).unwrap();

    assert_eq!(aborted(&start_alone(rig, "")), [(1, 0)]);
}

#[test]
fn removed_transaction_index_is_rebuilt_after_an_interrupted_start() {
    let rig = reopen(aborting_with("", true), |_| {});
    rig.disk.remove_file(&file(1, FileKind::TransactionIndex)).unwrap();
    assert_eq!(aborted(&start_alone(rig, "")), [(1, 0)], "killed before the first sweep");

    let rig = reopen(aborting_with("", true), |rig| {
        rig.disk.remove_file(&file(1, FileKind::TransactionIndex)).unwrap();

        let dir = Path::new("/data/a");
        rig.disk.remove_file(&dir.join(CLEAN_SHUTDOWN)).unwrap();
        rig.disk.rename(&dir.join(CLOSED_SEGMENTS), &dir.join(LOADING_SEGMENTS)).unwrap();
    });

    assert_eq!(aborted(&rig), [(1, 0)], "killed while loading");
}

#[test]
fn transaction_stays_aborted_if_its_index_is_lost_while_the_repair_waits() {
    let rig = aborting_with("", true);
    lead(&rig, NODE);
    rig.disk.corrupt(&file(1, FileKind::Log), 70..72, Corruption::FlipBit).unwrap();
    rig.partitions().scrub_all();
    assert!(repair(&rig, None));

    rig.disk.open(&file(1, FileKind::TransactionIndex), OpenMode::Truncate).unwrap();
    assign(&rig, &Assignment { replicas: vec![NODE], isr: vec![NODE], leader: NODE, ..assignment(2) });

    assert!((0..3).any(|_| !repair(&rig, None)));
    assert_eq!(aborted(&rig), [(1, 0)]);
}

#[test]
fn corrupt_index_entry_makes_no_hole_of_a_gap() {
    let rig = Rig::with_config(&format!("node.id={NODE}"));
    assign_to(&rig, NODE);
    append_transactions(&rig, &ABORT_AND_COMMIT, 2, false);
    let marker = rig.partition(0).with_log(|log| log.aborted_transactions(Offset(0), Offset(9))).unwrap()[0];

    let rig = reopen(rig, |rig| {
        let index = rig.disk.open(&file(0, FileKind::TransactionIndex), OpenMode::Write).unwrap();
        index.write_all_at(&(marker.last_offset.0 + 1).to_be_bytes(), 18).unwrap();
    });
    rig.partitions().scrub_all();

    assert!(!repair(&rig, None));
    assert_eq!((aborted(&rig), lost(&rig)), (vec![(1, marker.first_offset.0)], vec![]));
}

#[test]
fn corrupt_records_abort_no_transaction() {
    let commit = Some(TransactionResult::Commit);
    let rig = reopen(with_transactions(&[(1, None), (2, None), (1, commit), (2, commit)]), |rig| {
        rig.disk.corrupt(&file(1, FileKind::Log), 63..65, Corruption::FlipBit).unwrap();
    });
    rig.partitions().scrub_all();

    assert!(!repair(&rig, None));
    assert_eq!((aborted(&rig), lost(&rig)), (vec![], vec![(1, 1)]));
}

#[test]
fn transaction_is_aborted_if_its_marker_is_lost_with_the_end_of_the_log() {
    let rig = reopen(with_transactions(&[(1, None), (1, Some(TransactionResult::Abort))]), |rig| {
        for base_offset in [1, 2] {
            ALL_FILES.iter().for_each(|kind| drop(rig.disk.remove_file(&file(base_offset, *kind))));
        }
    });

    assert_eq!(aborted(&rig), [(1, 0)]);
    assert_eq!(
        rig.partition(0).with_log(|log| log.damage().losses()[0].offsets.clone()),
        Offset(0)..Offset(1)
    );
}

#[test]
fn segment_with_many_holes_is_rewritten_once_for_them() {
    for has_peer in [true, false] {
        let [rig, intact] = [NODE, OTHER].map(filled);
        let len = batch(1).len() as u64;
        for number in 1..=20 {
            rig.append(0, 1);
            intact.append(0, 1);
            if number % 2 == 0 {
                rig.disk
                    .corrupt(&file(6, FileKind::Log), number * len - 2..number * len, Corruption::FlipBit)
                    .unwrap();
            }
        }
        let partition = if has_peer { lead(&rig, NODE) } else { rig.partition(0) };
        rig.partitions().scrub_all();

        assert!(!repair(&rig, Some(&intact)));
        assert_eq!(partition.with_log(|log| log.rewrites()), 2);
        let bytes = partition.all_batches();
        let records: i32 = Batches::new(&bytes).map(|batch| batch.unwrap().records_count).sum();
        assert_eq!((records, lost(&rig).len()), if has_peer { (29, 0) } else { (19, 10) });
    }
}

#[test]
fn wrong_time_index_expires_nothing_and_is_rebuilt() {
    for timestamp in [1, NOW.0 * 2] {
        let rig = filled(NODE);
        rig.partitions().close();
        let path = file(0, FileKind::TimeIndex);
        let intact = rig.disk.read(&path, 12).unwrap();
        rig.disk.open(&path, OpenMode::Write).unwrap().write_all_at(&timestamp.to_be_bytes(), 0).unwrap();

        let rig = restart(rig);
        assert_eq!(lead(&rig, NODE).with_log(|log| log.delete_old_segments(NOW)).unwrap(), 0);

        rig.partitions().scrub_all();
        assert!(!repair(&rig, None));
        assert_eq!(rig.disk.read(&path, 12).unwrap()[..8], intact[..8]);
    }
}

#[test]
fn malformed_topic_id_is_written_again() {
    let rig = filled(NODE);
    let path = Path::new(DIR).join("partition.metadata");
    let intact = rig.disk.read(&path, 100).unwrap();
    rig.disk.write_atomically(&path, &[0; 43]).unwrap();

    let rig = restart(rig);
    assert_eq!((rig.partition(0).log_end().offset, rig.disk.read(&path, 100).unwrap()), (9, intact));
}

#[test]
fn damage_is_found_just_after_other_segments_have_changed() {
    let retention = |rig: &Rig| {
        rig.partition(0).with_log(|log| {
            log.maybe_increment_log_start_offset(Offset(3)).unwrap();
            assert_eq!(log.delete_old_segments(NOW).unwrap(), 1);
        })
    };
    let repair = |rig: &Rig| {
        flip_bit(rig, 1);
        rig.partitions().scrub_all();
        lead(rig, OTHER);
        assert!(!repair(rig, Some(&filled(OTHER))));
    };
    for change in [retention, repair] {
        let rig = filled(NODE);
        change(&rig);
        ALL_FILES.iter().for_each(|kind| rig.disk.remove_file(&file(3, *kind)).unwrap());
        assert_eq!(states(&restart(rig)), ["lacks offsets 3 to 5"]);
    }
}

#[test]
fn deleted_records_do_not_return_when_a_follower_is_killed() {
    let rig = filled(NODE);
    let step = Step::Append { epoch_max: LeaderEpoch(1), high_watermark: Offset(9), log_start: Offset(1) };
    lead(&rig, OTHER).apply_step(LeaderEpoch(1), &step, &[], NOW, |_| ()).unwrap();
    rig.partitions().run_tick();

    assert_eq!(restart(rig).partition(0).log_start_offset(), Offset(1));
}

/// A follower that has two more batches than [`filled`], and does not know whether they are committed.
fn with_unconfirmed_batches() -> Rig {
    let rig = filled(OTHER);
    (0..2).for_each(|_| rig.append(0, 1));

    lead(&rig, NODE).with_log(|log| log.update_high_watermark(LogOffsetMetadata::offset_only(Offset(9))));
    rig
}

#[test]
fn end_of_an_epoch_is_copied_from_a_replica_with_an_old_high_watermark() {
    for later_batches in [0, 1] {
        let rig = filled(NODE);
        (0..2).for_each(|_| rig.append(0, 1));
        rig.partition(0).with_log(|log| log.roll(NOW)).unwrap();
        assign(&rig, &assignment(1));
        (0..later_batches).for_each(|_| rig.append(0, 1));
        rig.partitions().checkpoint_all_high_watermarks();

        let intact = rig.partition(0).all_batches();
        let segment = rig.disk.open(&file(6, FileKind::Log), OpenMode::Write).unwrap();
        segment.set_len(3 * batch(1).len() as u64).unwrap();

        let rig = restart(restart(rig));
        lead(&rig, NODE);
        assert_eq!(states(&rig), ["lacks offsets 9 to 10"]);

        assert!(!repair(&rig, Some(&with_unconfirmed_batches())));
        assert_eq!(lost(&rig), []);
        assert_eq!(rig.partition(0).all_batches(), intact);
    }
}

#[test]
fn diverging_records_do_not_replace_the_lost_start_of_an_epoch() {
    let rig = filled(NODE);
    assign(&rig, &assignment(1));
    (0..2).for_each(|_| rig.append(0, 1));
    rig.partitions().checkpoint_all_high_watermarks();
    let end = 4 * batch(1).len() as u64;
    rig.disk.corrupt(&file(6, FileKind::Log), end - 2..end, Corruption::FlipBit).unwrap();

    // The node has crashed between the append and the write of this file.
    let epochs = file(6, FileKind::Log).with_file_name("leader-epoch-checkpoint");
    rig.disk.write_atomically(&epochs, b"0\n1\n0 0\n").unwrap();

    // The flush stores the start that recovery has guessed for the epoch.
    let rig = restart(rig);
    rig.partition(0).with_log(|log| log.flush(NOW)).unwrap();
    let rig = restart(rig);
    let leader = lead(&rig, NODE);
    let other = with_unconfirmed_batches();
    let catches_up = || (0..5).any(|_| other.partition(0).fetch_once_from(&leader));
    assert!(!catches_up());

    assert!(!repair(&rig, Some(&other)));
    assert!(catches_up());
    assert_eq!((lost(&rig), leader.all_batches()), (vec![(9, 9)], other.partition(0).all_batches()));
}

#[test]
fn deleted_records_of_a_diverging_epoch_are_removed() {
    let rig = Rig::new();
    rig.partitions().stop_background();
    assign(&rig, &assignment(1));
    (0..3).for_each(|_| rig.append(0, 1));
    rig.partition(0).with_log(|log| log.maybe_increment_log_start_offset(Offset(2))).unwrap();

    let other = filled(OTHER);
    let [follower, leader] = [&rig, &other].map(|rig| {
        assign(
            rig,
            &Assignment { replicas: vec![NODE, OTHER], isr: vec![OTHER], leader: OTHER, ..assignment(2) },
        )
    });
    assert!((0..8).any(|_| follower.fetch_once_from(&leader)));
    assert_eq!(lost(&rig), [(2, 2)]);

    let end = restart(rig).partition(0).log_end();
    assert_eq!((end.epoch, end.offset, end.has_holes), (0, 9, false));
}

#[test]
fn corrupt_epoch_of_the_last_batch_is_corrected() {
    for epoch in [2_i32, 64] {
        let rig = filled(NODE);
        let intact = rig.partition(0).all_batches();
        let epoch_at = 2 * batch(1).len() as u64 + 12;
        let segment = rig.disk.open(&file(6, FileKind::Log), OpenMode::Write).unwrap();
        segment.write_all_at(&epoch.to_be_bytes(), epoch_at).unwrap();

        let rig = restart(rig);
        assert_eq!(rig.partition(0).with_log(|log| log.latest_epoch()), Some(assignment(0).leader_epoch));
        assert!(!repair(&rig, None));
        assert_eq!(rig.partition(0).all_batches(), intact);
    }
}

#[test]
fn flip_does_not_move_the_start_of_a_new_epoch() {
    let rig = filled(NODE);
    assign(&rig, &assignment(1));
    (0..2).for_each(|_| rig.append(0, 1));
    let segment = rig.disk.open(&file(6, FileKind::Log), OpenMode::Write).unwrap();
    segment.write_all_at(&0_i32.to_be_bytes(), 3 * batch(1).len() as u64 + 12).unwrap();

    let epoch = restart(rig).partition(0).with_log(|log| log.leader_epochs().epoch_for_offset(Offset(9)));
    assert_eq!(epoch, Some(LeaderEpoch(1)));
}

/// Without the list of segments, the files may be those of an earlier release.
fn with_flipped_last_epoch(has_inventory: bool) -> Rig {
    let rig = filled(NODE);
    let path = file(6, FileKind::Log);
    let epoch_at = 2 * batch(1).len() as u64 + 12;
    rig.disk.open(&path, OpenMode::Write).unwrap().write_all_at(&1_i32.to_be_bytes(), epoch_at).unwrap();
    if !has_inventory {
        rig.disk.remove_file(&path.with_file_name(ottla_log::paths::SEGMENT_INVENTORY)).unwrap();
    }

    Rig::on(rig.disk.kill(), rig.clock, "")
}

#[test]
fn last_epoch_that_was_not_stored_ahead_is_corrected() {
    let rig = with_flipped_last_epoch(true);
    let leader = lead(&rig, NODE);
    repair(&rig, None);
    assert_eq!((leader.all_batches(), lost(&rig)), (lead(&filled(NODE), NODE).all_batches(), vec![]));
}

#[test]
fn unconfirmed_batch_stays_until_the_leader_has_sent_another() {
    let other = filled(OTHER);
    let leader = lead(&other, OTHER);
    let rig = with_flipped_last_epoch(false);
    let follower = lead(&rig, OTHER);
    let throttled =
        Step::Append { epoch_max: LeaderEpoch(1), high_watermark: Offset(9), log_start: Offset(0) };
    follower.apply_step(LeaderEpoch(1), &throttled, &[], NOW, |_| ()).unwrap();
    let end = follower.log_end();
    assert_eq!((end.epoch, end.offset, end.alternative_epoch), (1, 9, 0));

    for _ in 0..2 {
        follower.fetch_once_from(&leader);
    }
    assert_eq!((follower.all_batches(), lost(&rig)), (leader.all_batches(), vec![]));
}

#[test]
fn unconfirmed_batch_that_the_leader_lacks_is_removed_by_the_first_fetch() {
    let rig = with_flipped_last_epoch(false);
    let follower = lead(&rig, OTHER);
    let caught_up =
        Step::Append { epoch_max: LeaderEpoch(1), high_watermark: Offset(8), log_start: Offset(0) };
    follower.apply_step(LeaderEpoch(1), &caught_up, &[], NOW, |_| ()).unwrap();

    let end = follower.log_end();
    assert_eq!((end.epoch, end.offset), (0, 8));
}

#[test]
fn leader_corrects_the_epoch_of_its_last_batch_without_another_replica() {
    let rig = filled(NODE);
    let replicated =
        Assignment { replicas: vec![NODE, OTHER], isr: vec![NODE], leader: NODE, ..assignment(0) };
    let intact = assign(&rig, &replicated).all_batches();
    rig.partitions().checkpoint_all_high_watermarks();
    let epoch_at = 2 * batch(1).len() as u64 + 12;
    let segment = rig.disk.open(&file(6, FileKind::Log), OpenMode::Write).unwrap();
    segment.write_all_at(&1_i32.to_be_bytes(), epoch_at).unwrap();

    let rig = Rig::on(rig.disk.kill(), rig.clock, "");
    let leader = lead(&rig, NODE);
    repair(&rig, None);
    assert_eq!((leader.all_batches(), lost(&rig)), (intact, vec![]));
}
