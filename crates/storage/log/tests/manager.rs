//! The logs of one directory.

mod common;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Weak};

use common::{NOW, TestBatch};
use ottla_io::sim::{Failure, Fault, FaultRule, Operation, SimClock, SimDisk};
use ottla_io::{DirEntry, Disk, DiskFile, DiskLock, DiskSpace, OpenMode};
use ottla_log::clean_shutdown::Shutdown;
use ottla_log::config::LogConfig;
use ottla_log::log::{FetchIsolation, LeaderAppendOptions, Log, ReadOptions, StorageError};
use ottla_log::manager::{
    CloseOptions, CreateLog, LogHandle, LogKind, LogManager, ManagerError, ManagerOptions, ManagerSummary,
    RemoveLog, delete_old_segments, flush_log, lock,
};
use ottla_log::paths::TopicPartition;
use ottla_log::producer_state::AppendOrigin;
use ottla_log::validate::ValidationScratch;
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_wire::Uuid;

const DIR: &str = "/data";

fn disk() -> SimDisk {
    SimDisk::new(3, &SimClock::new(NOW.0))
}

fn open(sim: &SimDisk) -> Result<(LogManager, ManagerSummary), ManagerError> {
    open_on(Arc::new(sim.clone()))
}

fn open_on(disk: Arc<dyn Disk>) -> Result<(LogManager, ManagerSummary), ManagerError> {
    let options = ManagerOptions {
        default_config: Arc::new(common::small_segments()),
        topic_configs: BTreeMap::from([("big".to_owned(), Arc::new(LogConfig::default()))]),
        threads: 2,
        now: NOW,
        progress: &|_| {},
    };
    LogManager::open(disk, Path::new(DIR), &options)
}

fn partition(topic: &str, partition: i32) -> TopicPartition {
    TopicPartition { topic: topic.to_owned(), partition }
}

fn create(manager: &mut LogManager, topic: &str) -> LogHandle {
    let create = CreateLog { kind: LogKind::Current, config: None, topic_id: None, unique: 0, now: NOW };
    manager.create_log(&partition(topic, 0), &create).expect("creates")
}

fn create_copy(manager: &mut LogManager, topic: &str) -> LogHandle {
    let create = CreateLog { kind: LogKind::Future, config: None, topic_id: None, unique: 0, now: NOW };
    manager.create_log(&partition(topic, 0), &create).expect("creates")
}

fn append(handle: &LogHandle, batches: usize) {
    let options = LeaderAppendOptions {
        leader_epoch: LeaderEpoch(0),
        origin: AppendOrigin::Client,
        transaction_version: None,
        now: NOW,
    };
    for _ in 0..batches {
        let mut bytes = TestBatch::default().build();
        lock(handle).append_as_leader(&mut bytes, &options, &mut ValidationScratch::new()).expect("appends");
    }
}

fn close(manager: LogManager) -> Result<(), ManagerError> {
    manager.close(&CloseOptions { broker_epoch: 42, threads: 2, now: NOW })
}

fn read(sim: &SimDisk, name: &str) -> String {
    String::from_utf8(sim.read(&Path::new(DIR).join(name), 1 << 20).expect("readable")).expect("text")
}

fn names(sim: &SimDisk) -> Vec<String> {
    sim.list(Path::new(DIR)).expect("lists").into_iter().map(|entry| entry.name).collect()
}

#[test]
fn clean_shutdown_needs_no_recovery() {
    let sim = disk();
    let (mut manager, summary) = open(&sim).expect("opens");
    assert_eq!((summary.shutdown, summary.logs), (Shutdown::Unclean, 0));
    for topic in ["a", "b", "big"] {
        append(&create(&mut manager, topic), 12);
    }
    close(manager).expect("closes");
    assert_eq!(read(&sim, ".kafka_cleanshutdown"), r#"{"version":0,"brokerEpoch":42}"#);
    assert_eq!(read(&sim, "recovery-point-offset-checkpoint"), "0\n3\na 0 12\nb 0 12\nbig 0 12\n");
    assert_eq!(read(&sim, "log-start-offset-checkpoint"), "0\n0\n");

    let (manager, summary) = open(&sim).expect("opens");
    assert_eq!(summary.shutdown, Shutdown::Clean { broker_epoch: Some(42) });
    assert_eq!((summary.logs, summary.mended.len()), (3, 0));
    assert!(!names(&sim).contains(&".kafka_cleanshutdown".to_owned()));
    let segment_bytes = |topic| {
        lock(manager.log(LogKind::Current, &partition(topic, 0)).expect("there")).config().segment_bytes
    };
    assert_eq!((segment_bytes("a"), segment_bytes("big")), (400, 1 << 30));
}

#[test]
fn crash_is_recovered_from_recovery_points() {
    for seed in 0..30 {
        let sim = disk();
        let (mut manager, _) = open(&sim).expect("opens");
        let handles = ["a", "b"].map(|topic| create(&mut manager, topic));
        append(&handles[0], 12);
        append(&handles[1], 3);
        for handle in manager.due_flushes(NOW) {
            flush_log(&handle, NOW).expect("flushes");
        }
        manager.checkpoint_recovery_points().expect("writes");
        assert_eq!(read(&sim, "recovery-point-offset-checkpoint"), "0\n2\na 0 12\nb 0 0\n");
        let sim = sim.crash(seed);
        let (manager, summary) = open(&sim).expect("opens");
        assert_eq!(summary.shutdown, Shutdown::Unclean);
        let end = |topic| {
            lock(manager.log(LogKind::Current, &partition(topic, 0)).expect("there")).log_end_offset()
        };
        assert_eq!(end("a"), Offset(12), "seed {seed}");
        assert!(end("b") <= Offset(3));
        assert!(
            summary.mended.iter().any(|log| log.dir.ends_with("a-0") && log.summary.recovered_segments == 1)
        );
    }
}

#[test]
fn locked_directory_is_refused() {
    let sim = disk();
    let (manager, _) = open(&sim).expect("opens");
    let refused = open(&sim).expect_err("locked");
    assert!(matches!(refused, ManagerError::Locked(_)), "{refused}");
    drop(manager);
    open(&sim).expect("the lock is free again");
}

#[test]
fn unknown_directories_are_refused_and_known_others_ignored() {
    let sim = disk();
    for dir in [
        "__cluster_metadata-0",
        "remote-log-index-cache",
        "lost+found",
        "t-0.0123-stray",
        "t-1.0123-delete",
        "t-2.0123-future",
    ] {
        sim.create_dir_all(&Path::new(DIR).join(dir)).expect("creates");
    }
    let (mut manager, summary) = open(&sim).expect("opens");
    assert_eq!((summary.logs, summary.deleted_dirs), (1, 1));
    assert_eq!(manager.stray_dirs(), [Path::new(DIR).join("t-0.0123-stray")]);
    assert!(manager.log(LogKind::Future, &partition("t", 2)).is_some());
    let later = Timestamp(NOW.0 + 60_000);
    assert!(manager.due_directory_deletion(Timestamp(later.0 - 1)).is_none());
    manager.due_directory_deletion(later).expect("due").run().expect("removes");
    assert!(!names(&sim).contains(&"t-1.0123-delete".to_owned()));
    drop(manager);
    sim.create_dir_all(&Path::new(DIR).join("backup")).expect("creates");
    assert!(open(&sim).expect_err("no partition").to_string().contains("backup"));
}

#[test]
fn deleted_log_is_renamed_and_removed_later() {
    let sim = disk();
    let (mut manager, _) = open(&sim).expect("opens");
    let handle = create(&mut manager, "a");
    append(&handle, 3);
    let remove = RemoveLog { kind: LogKind::Current, unique: 0xabc, now: NOW };
    assert!(manager.delete_log(&partition("a", 0), &remove).expect("deletes"));
    assert!(!manager.delete_log(&partition("a", 0), &remove).expect("is gone"));
    assert!(names(&sim).contains(&"a-0.00000000000000000000000000000abc-delete".to_owned()));
    assert!(lock(&handle).flush_job().is_err(), "it is out of use");
    append(&create(&mut manager, "a"), 1);
    manager.due_directory_deletion(Timestamp(NOW.0 + 60_000)).expect("due").run().expect("removes");
    assert!(names(&sim).iter().all(|name| !name.ends_with("-delete")));
    close(manager).expect("closes");
    assert_eq!(read(&sim, "recovery-point-offset-checkpoint"), "0\n1\na 0 1\n");
}

#[test]
fn promoted_copy_gets_the_partitions_name() {
    let sim = disk();
    let (mut manager, _) = open(&sim).expect("opens");
    let create = CreateLog { kind: LogKind::Future, config: None, topic_id: None, unique: 7, now: NOW };
    append(&manager.create_log(&partition("a", 0), &create).expect("creates"), 3);
    assert!(names(&sim).contains(&"a-0.00000000000000000000000000000007-future".to_owned()));
    let handle = manager.promote_future_log(&partition("a", 0)).expect("renames");
    append(&handle, 3);
    assert!(names(&sim).contains(&"a-0".to_owned()));
    assert_eq!(lock(&handle).log_end_offset(), Offset(6));
    close(manager).expect("closes");
}

#[test]
fn log_of_another_topic_keeps_directory_online() {
    let sim = disk();
    let (mut manager, _) = open(&sim).expect("opens");
    let mut create = CreateLog {
        kind: LogKind::Current,
        config: None,
        topic_id: Some(Uuid([1; 16])),
        unique: 0,
        now: NOW,
    };
    manager.create_log(&partition("a", 0), &create).expect("creates");
    create.topic_id = Some(Uuid([2; 16]));
    manager.create_log(&partition("a", 0), &create).expect_err("another topic");
    assert!(manager.offline().is_none());
}

#[test]
fn failing_disk_takes_directory_offline() {
    let sim = disk();
    let (mut manager, _) = open(&sim).expect("opens");
    let (a, b) = (create(&mut manager, "a"), create(&mut manager, "b"));
    append(&a, 3);
    append(&b, 3);
    sim.add_fault(FaultRule::once(Operation::Sync, ".log", Fault::Fail(Failure::InputOutput)));
    assert!(flush_log(&a, NOW).is_err());
    assert!(manager.check_logs());
    assert!(lock(&b).flush_job().is_err(), "the other logs of the directory are out of use too");
    assert!(matches!(manager.checkpoint_recovery_points(), Err(ManagerError::Offline(_))));
    close(manager).expect_err("offline");
    assert!(!names(&sim).contains(&".kafka_cleanshutdown".to_owned()));
    let (_, summary) = open(&sim.kill()).expect("opens");
    assert_eq!((summary.shutdown, summary.logs), (Shutdown::Unclean, 2));
}

#[test]
fn unreadable_checkpoint_loses_no_record() {
    let sim = disk();
    let (mut manager, _) = open(&sim).expect("opens");
    append(&create(&mut manager, "a"), 12);
    close(manager).expect("closes");
    let file = sim
        .open(&Path::new(DIR).join("recovery-point-offset-checkpoint"), OpenMode::Truncate)
        .expect("opens");
    file.write_all_at(b"9\n1\na 0 12\n", 0).expect("writes");
    sim.remove_file(&Path::new(DIR).join(".kafka_cleanshutdown")).expect("removes");
    let (manager, summary) = open(&sim).expect("opens");
    assert_eq!(summary.mended[0].summary.recovered_segments, 3);
    assert_eq!(
        lock(manager.log(LogKind::Current, &partition("a", 0)).expect("there")).log_end_offset(),
        Offset(12)
    );
}

#[test]
fn possible_compaction_gap_loses_no_record() {
    let sim = disk();
    let (mut manager, _) = open(&sim).expect("opens");
    append(&create(&mut manager, "a"), 12);
    drop(manager);
    // The topic was compacted once; now its policy is `delete`.
    let dir = Path::new(DIR);
    let checkpoint = sim.open(&dir.join("cleaner-offset-checkpoint"), OpenMode::Truncate).expect("opens");
    checkpoint.write_all_at(b"0\n1\na 0 5\n", 0).expect("writes");
    let segment = sim.open(&dir.join("a-0/00000000000000000005.log"), OpenMode::Write).expect("opens");
    segment.set_len(segment.len().expect("has one") / 5 * 3).expect("cuts");
    let (manager, _) = open(&sim).expect("opens");
    let log = manager.log(LogKind::Current, &partition("a", 0)).expect("there");
    assert_eq!(lock(log).log_end_offset(), Offset(12));
}

#[test]
fn loss_of_flushed_records_lowers_checkpoint() {
    let sim = disk();
    let (mut manager, _) = open(&sim).expect("opens");
    append(&create(&mut manager, "a"), 12);
    close(manager).expect("closes");
    assert_eq!(read(&sim, "recovery-point-offset-checkpoint"), "0\n1\na 0 12\n");
    let dir = Path::new(DIR);
    sim.open(&dir.join("a-0/00000000000000000010.log"), OpenMode::Truncate).expect("cuts");
    sim.remove_file(&dir.join(".kafka_cleanshutdown")).expect("removes");
    let _manager = open(&sim).expect("opens");
    assert_eq!(read(&sim, "recovery-point-offset-checkpoint"), "0\n1\na 0 10\n");
}

#[test]
fn truncation_lowers_checkpoint_at_once() {
    let sim = disk();
    let (mut manager, _) = open(&sim).expect("opens");
    let handle = create(&mut manager, "a");
    append(&handle, 12);
    flush_log(&handle, NOW).expect("flushes");
    manager.checkpoint_recovery_points().expect("writes");
    assert!(manager.truncate_to(LogKind::Current, &partition("a", 0), Offset(4), NOW).expect("truncates"));
    assert_eq!(read(&sim, "recovery-point-offset-checkpoint"), "0\n1\na 0 4\n");
    assert!(
        !manager.truncate_to(LogKind::Current, &partition("none", 0), Offset(4), NOW).expect("no such log")
    );
}

#[test]
fn all_logs_load_and_report_progress() {
    let sim = disk();
    let (mut manager, _) = open(&sim).expect("opens");
    for n in 0..20 {
        append(&create(&mut manager, &format!("topic-{n}")), 2);
    }
    close(manager).expect("closes");
    let calls = AtomicUsize::new(0);
    let options = ManagerOptions {
        default_config: Arc::new(LogConfig::default()),
        topic_configs: BTreeMap::new(),
        threads: 4,
        now: NOW,
        progress: &|progress| {
            assert_eq!(progress.total, 20);
            assert_eq!(calls.fetch_add(1, Ordering::Relaxed) + 1, progress.loaded);
        },
    };
    let (manager, summary) = LogManager::open(Arc::new(sim), Path::new(DIR), &options).expect("opens");
    assert_eq!((summary.logs, calls.into_inner()), (20, 20));
    assert!(manager.logs(LogKind::Current).all(|(_, handle)| lock(handle).log_end_offset() == Offset(2)));
}

/// A disk that checks for each sync of a directory that the log is not locked.
#[derive(Debug)]
struct Watched {
    disk: SimDisk,
    log: Mutex<Weak<Mutex<Log>>>,
    syncs: AtomicUsize,
}

impl Disk for Watched {
    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        if let Some(log) = self.log.lock().expect("not poisoned").upgrade() {
            assert!(log.try_lock().is_ok(), "the log is locked during a sync");
            self.syncs.fetch_add(1, Ordering::Relaxed);
        }
        self.disk.sync_dir(dir)
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        self.disk.open(path, mode)
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.disk.create_dir_all(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        self.disk.list(dir)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.disk.exists(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_file(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_dir_all(path)
    }

    fn try_lock(&self, path: &Path) -> io::Result<Option<Box<dyn DiskLock>>> {
        self.disk.try_lock(path)
    }

    fn space(&self, path: &Path) -> io::Result<DiskSpace> {
        self.disk.space(path)
    }
}

#[test]
fn retention_syncs_without_the_logs_lock() {
    let disk = Arc::new(Watched { disk: disk(), log: Mutex::default(), syncs: AtomicUsize::new(0) });
    let (mut manager, _) = open_on(disk.clone()).expect("opens");
    let handle = create(&mut manager, "a");
    append(&handle, 12);
    {
        let mut log = lock(&handle);
        log.set_config(Arc::new(LogConfig { retention_bytes: Some(400), ..common::small_segments() }));
        let end = log.log_end_offset_metadata();
        log.maybe_increment_high_watermark(end);
    }
    *disk.log.lock().expect("not poisoned") = Arc::downgrade(&handle);
    assert!(delete_old_segments(&handle, NOW).expect("deletes") > 0);
    assert_eq!(disk.syncs.load(Ordering::Relaxed), 1);
}

#[test]
fn deletion_during_flush_is_no_failure() {
    let sim = disk();
    let (mut manager, _) = open(&sim).expect("opens");
    let handle = create(&mut manager, "a");
    append(&handle, 2);
    let job = lock(&handle).flush_job().expect("prepares");
    let remove = RemoveLog { kind: LogKind::Current, unique: 1, now: NOW };
    assert!(manager.delete_log(&partition("a", 0), &remove).expect("deletes"));
    let flushed = lock(&handle).complete_flush(job.run(), NOW);
    assert!(flushed.as_ref().is_err_and(StorageError::is_retired), "{flushed:?}");
}

#[test]
fn promotion_during_flush_is_no_failure() {
    let sim = disk();
    let (mut manager, _) = open(&sim).expect("opens");
    let copy = create_copy(&mut manager, "a");
    append(&copy, 2);
    let (first, second) = {
        let mut copy = lock(&copy);
        (copy.flush_job().expect("prepares"), copy.flush_job().expect("prepares"))
    };
    let first = first.run();
    lock(&copy).complete_flush(first, NOW).expect("flushes");
    let log = manager.promote_future_log(&partition("a", 0)).expect("takes its place");
    let second = second.run();
    lock(&log).complete_flush(second, NOW).expect("flushes");
    append(&log, 1);
    flush_log(&log, NOW).expect("flushes");
}

#[test]
fn deleted_copy_removes_its_clean_offset() {
    let (mut manager, _) = open(&disk()).expect("opens");
    let name = partition("a", 0);
    create_copy(&mut manager, "a");
    manager.set_clean_to(&name, Offset(5)).expect("writes");
    let remove = RemoveLog { kind: LogKind::Future, unique: 1, now: NOW };
    assert!(manager.delete_log(&name, &remove).expect("deletes"));
    create(&mut manager, "a");
    assert_eq!(manager.clean_to(&name), None);
}

#[test]
fn log_is_deleted_from_full_volume() {
    let sim = disk();
    let (mut manager, _) = open(&sim).expect("opens");
    append(&create(&mut manager, "a"), 2);
    sim.set_capacity(Some(0));
    let remove = RemoveLog { kind: LogKind::Current, unique: 1, now: NOW };
    assert!(manager.delete_log(&partition("a", 0), &remove).expect("needs no room"));
    manager.due_directory_deletion(Timestamp(i64::MAX)).expect("is to be removed").run().expect("removes");
    assert_eq!(names(&sim).iter().filter(|name| name.starts_with("a-0")).count(), 0);
}

#[test]
fn long_deletion_delay_of_one_topic_delays_no_other() {
    let (mut manager, _) = open(&disk()).expect("opens");
    for (topic, file_delete_delay_ms) in [("a", i64::MAX), ("b", 0)] {
        let config = Some(Arc::new(LogConfig { file_delete_delay_ms, ..LogConfig::default() }));
        let create = CreateLog { kind: LogKind::Current, config, topic_id: None, unique: 0, now: NOW };
        manager.create_log(&partition(topic, 0), &create).expect("creates");
        let remove = RemoveLog { kind: LogKind::Current, unique: 1, now: NOW };
        assert!(manager.delete_log(&partition(topic, 0), &remove).expect("deletes"));
    }
    let later = Timestamp(NOW.0 + LogConfig::default().file_delete_delay_ms);
    assert!(
        manager.due_directory_deletion(later).is_some() && manager.due_directory_deletion(later).is_some()
    );
}

#[test]
fn checkpoints_drop_entries_of_missing_logs() {
    let sim = disk();
    let (mut manager, _) = open(&sim).expect("opens");
    append(&create(&mut manager, "a"), 1);
    close(manager).expect("closes");
    for name in ["recovery-point-offset-checkpoint", "log-start-offset-checkpoint"] {
        let file = sim.open(&Path::new(DIR).join(name), OpenMode::Truncate).expect("opens");
        file.write_all_at(b"0\n1\ngone 0 4000\n", 0).expect("writes");
    }
    open(&sim).expect("opens");
    assert_eq!(read(&sim, "recovery-point-offset-checkpoint"), "0\n1\na 0 1\n");
    assert_eq!(read(&sim, "log-start-offset-checkpoint"), "0\n0\n");
}

#[test]
fn lack_of_room_or_descriptors_refuses_only_the_new_log() {
    let sim = disk();
    let (mut manager, _) = open(&sim).expect("opens");
    let log = CreateLog { kind: LogKind::Current, config: None, topic_id: None, unique: 0, now: NOW };
    for failure in [Failure::NoSpace, Failure::TooManyOpenFiles] {
        sim.add_fault(FaultRule::once(Operation::Create, ".index", Fault::Fail(failure)));
        assert!(manager.create_log(&partition("a", 0), &log).is_err() && manager.offline().is_none());
        assert!(!names(&sim).contains(&"a-0".to_owned()), "another directory may get the log");
    }
    manager.create_log(&partition("a", 0), &log).expect("creates");
}

/// The log file with this offset, for as long as the log keeps it open.
fn file_at(handle: &LogHandle, offset: i64) -> Weak<dyn DiskFile> {
    let isolation = FetchIsolation::LogEnd;
    let options =
        ReadOptions { start_offset: Offset(offset), bytes_max: 1, min_one_message: true, isolation };
    Arc::downgrade(&lock(handle).read(&options).expect("reads").slice.expect("has the offset").file)
}

#[test]
fn reader_of_many_segments_keeps_few_open() {
    let (mut manager, _) = open(&disk()).expect("opens");
    let handle = create(&mut manager, "a");
    append(&handle, 200);
    flush_log(&handle, NOW).expect("flushes");
    assert!(lock(&handle).segment_count() > 20);
    let mut files: Vec<_> = (0..200).map(|offset| file_at(&handle, offset)).collect();
    files.dedup_by(|one, other| one.ptr_eq(other));
    assert_eq!(files.iter().filter_map(Weak::upgrade).count(), 5, "four old segments and the active one");
}

#[test]
fn deleted_log_closes_its_files() {
    let (mut manager, _) = open(&disk()).expect("opens");
    let handle = create(&mut manager, "a");
    append(&handle, 20);
    let files = [0, 19].map(|offset| file_at(&handle, offset));
    let remove = RemoveLog { kind: LogKind::Current, unique: 1, now: NOW };
    manager.delete_log(&partition("a", 0), &remove).expect("deletes");
    assert!(files.iter().all(|file| file.upgrade().is_none()));
}

#[test]
fn checkpoint_forgets_deleted_log_before_its_name_returns() {
    let sim = disk();
    let (mut manager, _) = open(&sim).expect("opens");
    let handle = create(&mut manager, "a");
    append(&handle, 3);
    flush_log(&handle, NOW).expect("flushes");
    manager.checkpoint_recovery_points().expect("writes");
    sim.reset_counters();
    let remove = RemoveLog { kind: LogKind::Current, unique: 1, now: NOW };
    manager.delete_log(&partition("a", 0), &remove).expect("deletes");
    assert_eq!(sim.counters().written_bytes, 0);
    create(&mut manager, "a");
    assert_eq!(read(&sim, "recovery-point-offset-checkpoint"), "0\n0\n");
}

#[test]
fn truncations_share_one_checkpoint() {
    let sim = disk();
    let (mut manager, _) = open(&sim).expect("opens");
    for topic in ["a", "b"] {
        let handle = create(&mut manager, topic);
        append(&handle, 3);
        flush_log(&handle, NOW).expect("flushes");
    }
    manager.checkpoint_recovery_points().expect("writes");
    for topic in ["a", "b"] {
        manager
            .truncate_before_checkpoint(LogKind::Current, &partition(topic, 0), Offset(1), NOW)
            .expect("truncates");
    }
    assert_eq!(read(&sim, "recovery-point-offset-checkpoint"), "0\n2\na 0 3\nb 0 3\n");
    manager.checkpoint_truncations().expect("writes");
    assert_eq!(read(&sim, "recovery-point-offset-checkpoint"), "0\n2\na 0 1\nb 0 1\n");
    sim.reset_counters();
    manager.checkpoint_truncations().expect("has nothing to write");
    assert_eq!(sim.counters().operations(), 0);
}
