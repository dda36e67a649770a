//! Replicas that have lost segment files.

use ottla_controller::image::NO_LEADER;
use ottla_io::OpenMode;
use ottla_log::paths::{CLEAN_SHUTDOWN, FileKind, FileName, RECOVERY_POINT_CHECKPOINT};
use ottla_replica::Step;

use super::*;

const LOG: &[FileKind] = &[FileKind::Log];
const ALL_FILES: &[FileKind] = &[FileKind::Log, FileKind::OffsetIndex, FileKind::TimeIndex];

const LEADER: i32 = 2;
const THIRD: i32 = 3;

/// A node whose partition has three segments, which begin at the offsets 0, 3 and 6.
fn filled(node: i32) -> Rig {
    let rig = Rig::with_config(&format!("node.id={node}\n"));
    assign(&rig, &Assignment { replicas: vec![node], isr: vec![node], leader: node, ..assignment(0) });
    for _ in 0..3 {
        rig.partition(0).with_log(|log| log.roll(NOW)).unwrap();
        rig.append(0, 3);
    }
    rig
}

fn assign(rig: &Rig, assignment: &Assignment) -> Arc<Partition> {
    let settings = TopicSettings::new(&rig.broker.config.topic_defaults, &rig.broker.config);
    let name = KafkaString::from_static(TOPIC);
    rig.partitions().set_topic(&name, TOPIC_ID, &settings, std::slice::from_ref(assignment));
    rig.partition(0)
}

fn led_by(leader: i32, isr: &[i32]) -> Assignment {
    Assignment { replicas: vec![NODE, LEADER, THIRD], isr: isr.to_vec(), leader, ..assignment(1) }
}

/// Stops the node, changes the partition's directory, and starts the node without a leader.
fn restart(rig: Rig, change: impl FnOnce(&dyn Disk, &Path)) -> Rig {
    let dir = rig.partition(0).with_log(|log| log.dir().to_owned());
    rig.partitions().close();
    change(&rig.disk, &dir);
    rig.disk.sync_dir(&dir).unwrap();

    let rig = rig.restarted();
    assign(&rig, &led_by(NO_LEADER, &[]));
    rig
}

fn without(base_offset: i64, kinds: &[FileKind]) -> Rig {
    restart(filled(NODE), |disk, dir| {
        for kind in kinds {
            disk.remove_file(&FileName::live(Offset(base_offset), *kind).in_dir(dir)).unwrap();
        }
    })
}

/// The offset from which the replica reports a loss.
fn lost_from(rig: &Rig) -> Option<i64> {
    let end = rig.partition(0).log_end();
    end.is_lost.then_some(end.offset)
}

fn catch_up(follower: &Rig, leader: &Rig, isr: &[i32]) {
    let [follower, leader] = [follower, leader].map(|rig| assign(rig, &led_by(LEADER, isr)));

    assert!((0..10).any(|_| follower.fetch_once_from(&leader)));
    assert_eq!(follower.all_batches(), leader.all_batches());
}

fn saved_copies(rig: &Rig) -> usize {
    let listing = rig.disk.list(Path::new("/data/a")).unwrap();
    listing.iter().filter(|entry| entry.name.ends_with("-stray")).count()
}

#[test]
fn missing_segment_is_reported_until_the_replica_is_in_sync() {
    for base_offset in [0, 3, 6] {
        for kinds in [LOG, ALL_FILES] {
            let rig = without(base_offset, kinds);
            assert_eq!(lost_from(&rig), Some(base_offset), "{kinds:?}");

            let rig = restart(rig, |_, _| {});
            assert_eq!(lost_from(&rig), Some(base_offset), "after a second restart");

            catch_up(&rig, &filled(LEADER), &[LEADER, THIRD]);
            assert_eq!(saved_copies(&rig), usize::from(base_offset < 6), "records behind a gap are saved");

            assign(&rig, &led_by(LEADER, &[LEADER, THIRD, NODE]));
            assert_eq!(lost_from(&restart(rig, |_, _| {})), None);
        }
    }
}

#[test]
fn missing_log_file_is_found_after_a_crash() {
    // Without a recovery point, the gap is among the records that a crash can lose.
    for lost in [&[CLEAN_SHUTDOWN][..], &[CLEAN_SHUTDOWN, RECOVERY_POINT_CHECKPOINT]] {
        let rig = restart(filled(NODE), |disk, dir| {
            disk.remove_file(&FileName::live(Offset(3), FileKind::Log).in_dir(dir)).unwrap();
            lost.iter().for_each(|name| disk.remove_file(&dir.with_file_name(name)).unwrap());
            disk.sync_dir(dir.parent().unwrap()).unwrap();
        });

        assert_eq!(lost_from(&rig), Some(3), "{lost:?}");
    }
}

#[test]
fn shortened_segment_is_copied_again() {
    for len in [0, 5, batch(3).len() as u64 - 1] {
        let rig = restart(filled(NODE), |disk, dir| {
            let file =
                disk.open(&FileName::live(Offset(3), FileKind::Log).in_dir(dir), OpenMode::Write).unwrap();
            file.set_len(len).and_then(|()| file.sync()).unwrap();
        });
        assert_eq!(lost_from(&rig), Some(3));

        catch_up(&rig, &filled(LEADER), &[LEADER]);
        assert_eq!(saved_copies(&rig), 1);
    }
}

#[test]
fn deleted_records_are_no_loss() {
    let rig = filled(NODE);
    rig.partition(0).with_log(|log| {
        log.maybe_increment_log_start_offset(Offset(4)).unwrap();
        assert_eq!(log.delete_old_segments(NOW).unwrap(), 1);
    });

    assert_eq!(lost_from(&restart(rig, |_, _| {})), None);
}

#[test]
fn missing_head_needs_no_repair_if_the_leader_has_the_same_start() {
    for (leader_start, copies) in [(3, 0), (6, 1)] {
        let leader = filled(LEADER);
        leader
            .partition(0)
            .with_log(|log| log.maybe_increment_log_start_offset(Offset(leader_start)))
            .unwrap();
        let rig = without(0, LOG);
        catch_up(&rig, &leader, &[LEADER]);

        assert_eq!(saved_copies(&rig), copies);
    }
}

#[test]
fn copy_in_another_log_directory_inherits_the_loss() {
    let damaged = without(3, LOG);
    let copy = filled(NODE);
    damaged
        .partition(0)
        .with_log(|former| copy.partition(0).with_log(|log| log.take_over_from(former, NOW)))
        .unwrap();

    assert_eq!(lost_from(&copy), Some(3));
}

#[test]
fn follower_saves_committed_records_that_its_leader_lacks() {
    let rig = filled(NODE);
    let follower = assign(&rig, &led_by(LEADER, &[LEADER, THIRD]));
    follower.apply_step(LeaderEpoch(1), &Step::Truncate(Offset(6)), &[], NOW).unwrap();

    assert_eq!(saved_copies(&rig), 1);
}
