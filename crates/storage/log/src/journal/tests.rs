//! Cases that the simulator `journal` does not play.

use std::collections::BTreeMap;

use ottla_io::sim::{SimClock, SimDisk};
use ottla_record::{LeaderEpoch, Offset};

use super::*;
use crate::config::LogConfig;
use crate::log::{FollowerAppendOptions, lock};
use crate::manager::{CreateLog, LogKind, LogManager, ManagerOptions, flush_log};
use crate::testing::{NOW, TestBatch};

fn directory_with_log(disk: &SimDisk, dir: &str, kind: LogKind) -> (LogManager, LogHandle) {
    let options = ManagerOptions {
        default_config: Arc::new(LogConfig { flush_messages: 1, ..LogConfig::default() }),
        topic_configs: BTreeMap::new(),
        threads: 1,
        now: NOW,
        progress: &|_| {},
    };
    let (mut manager, _) = LogManager::open(Arc::new(disk.clone()), Path::new(dir), &options).unwrap();
    manager.journal().note_demand(BUSY_FLUSHES);
    maintain(&manager);
    let create = CreateLog { kind, config: None, topic_id: None, unique: 0, now: NOW };
    let log = manager.create_log(&TopicPartition { topic: "t".to_owned(), partition: 0 }, &create).unwrap();
    (manager, log)
}

fn maintain(manager: &LogManager) {
    let options = MaintainJournal { bytes: Some(1 << 20), unique: 0 };
    manager.journal().maintain(&options, &|log| flush_log(log, NOW)).unwrap();
}

fn append(log: &LogHandle, value_len: usize) {
    let mut log = lock(log);
    let batch = TestBatch { value_len, ..TestBatch::at(log.log_end_offset().0) }.build();
    log.append_as_follower(&batch, &FollowerAppendOptions { leader_epoch: LeaderEpoch(0), now: NOW })
        .unwrap();
}

/// A log with one record in its segment, and one that only the journal has durably.
fn journaled(disk: &SimDisk) -> (LogManager, LogHandle) {
    let (manager, log) = directory_with_log(disk, "/a", LogKind::Current);
    append(&log, 10);
    manager.journal().commit([&log]);
    flush_log(&log, NOW).unwrap();
    append(&log, 10);
    manager.journal().commit([&log]);
    assert_eq!(lock(&log).durable_point(), Offset(2));
    (manager, log)
}

#[test]
fn copy_that_takes_over_is_as_durable_as_the_journal_made_the_log() {
    for has_left_journal in [false, true] {
        let disk = SimDisk::new(0, &SimClock::new(NOW.0));
        let ((_a, log), (_b, copy)) = (journaled(&disk), directory_with_log(&disk, "/b", LogKind::Future));
        append(&copy, 10);
        flush_log(&copy, NOW).unwrap();
        append(&copy, 10);
        if has_left_journal {
            lock(&log).leave_journal().unwrap();
        }
        lock(&copy).take_over_from(&mut lock(&log), NOW).unwrap();
        assert_eq!(lock(&copy).durable_point(), Offset(2), "{has_left_journal}");
    }
}

#[test]
fn large_tail_is_left_to_a_sync_of_its_segment() {
    let (manager, log) = journaled(&SimDisk::new(0, &SimClock::new(NOW.0)));
    append(&log, 300 << 10);
    manager.journal().commit([&log]);
    assert_eq!(lock(&log).durable_point(), Offset(2));
    flush_log(&log, NOW).unwrap();
    append(&log, 10);
    manager.journal().commit([&log, &log]);
    let log = lock(&log);
    assert_eq!((log.recovery_point(), log.durable_point()), (Offset(3), Offset(4)));
}

#[test]
fn file_goes_after_a_minute_without_load() {
    let disk = SimDisk::new(0, &SimClock::new(NOW.0));
    let (manager, log) = journaled(&disk);
    for _ in 0..IDLE_ROUNDS {
        assert!(disk.exists(&Path::new("/a").join(JOURNAL)).unwrap());
        maintain(&manager);
    }
    assert!(!disk.exists(&Path::new("/a").join(JOURNAL)).unwrap());
    assert_eq!(lock(&log).recovery_point(), Offset(2));
}
