//! A log with more segments than the process may have open files.

mod common;

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, Weak};

use common::{DIR, NOW, Rig, TestBatch, offsets_from, open_options};
use ottla_io::sim::SimDisk;
use ottla_io::{DirEntry, Disk, DiskFile, DiskLock, DiskSpace, OpenMode};
use ottla_log::log::{Log, OpenOptions};
use ottla_record::{Offset, TransactionResult};

const FILES_MAX: usize = 30;
const SEGMENTS: i64 = 60;

#[derive(Debug)]
struct LimitedDisk {
    sim: SimDisk,
    open: Mutex<Vec<Weak<dyn DiskFile>>>,
}

impl Disk for LimitedDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.sim.open(path, mode)?;
        let mut open = self.open.lock().expect("not poisoned");
        open.retain(|file| file.strong_count() > 0);
        open.push(Arc::downgrade(&file));
        assert!(open.len() <= FILES_MAX, "too many open files at {}", path.display());
        Ok(file)
    }
    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.sim.create_dir_all(path)
    }
    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        self.sim.list(dir)
    }
    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.sim.exists(path)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.sim.rename(from, to)
    }
    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.sim.remove_file(path)
    }
    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.sim.remove_dir_all(path)
    }
    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.sim.sync_dir(dir)
    }
    fn try_lock(&self, path: &Path) -> io::Result<Option<Box<dyn DiskLock>>> {
        self.sim.try_lock(path)
    }
    fn space(&self, path: &Path) -> io::Result<DiskSpace> {
        self.sim.space(path)
    }
}

/// Opens, reads, flushes, truncates and closes a log with an aborted transaction in each segment.
fn check(clean_shutdown: bool, recovery_point: i64, removed_suffix: Option<&str>) {
    let mut rig = Rig::small_segments();
    for id in 0..SEGMENTS {
        rig.log.roll(NOW).expect("rolls");
        let batch = TestBatch { producer: Some((id, 0, 0)), transactional: true, ..TestBatch::default() };
        rig.append(&batch).expect("appends");
        rig.end_transaction((id, 0), TransactionResult::Abort);
    }
    rig.log.close(NOW).expect("closes");
    for name in rig.names().iter().filter(|name| removed_suffix.is_some_and(|suffix| name.ends_with(suffix)))
    {
        rig.sim.remove_file(&rig.path(name)).expect("removes");
    }
    let disk = Arc::new(LimitedDisk { sim: rig.sim.kill(), open: Mutex::default() });
    let options =
        OpenOptions { clean_shutdown, recovery_point: Offset(recovery_point), ..open_options(&rig.config) };
    let (mut log, _) = Log::open(disk, Path::new(DIR), &options).expect("opens");
    assert_eq!(offsets_from(&mut log, 0).len() as i64, 2 * SEGMENTS);
    log.flush(NOW).expect("flushes");
    log.truncate_to(Offset(2 * SEGMENTS - 10), NOW).expect("truncates");
    log.close(NOW).expect("closes");
}

#[test]
fn recovery_closes_checked_segments() {
    check(false, 0, None);
}

#[test]
fn clean_start_closes_transaction_indexes() {
    check(true, 0, None);
}

#[test]
fn rebuilt_indexes_are_closed() {
    check(true, 0, Some(".index"));
}

#[test]
fn replay_without_snapshots_closes_segments() {
    check(false, 2 * SEGMENTS, Some(".snapshot"));
}
