//! Exclusive file locks between this process, other processes and JVMs, and within this process.

use std::collections::BTreeSet;
use std::fs::{self, File, Metadata, OpenOptions};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::io::Errno;
use rustix::process::{Flock, FlockType, fcntl_getlk};

use crate::DiskLock;

/// The files that this process has locked.
///
/// The kernel keeps record locks for each process. So it cannot distinguish two owners in one process, and it releases
/// all locks of a file when *any* of its descriptors is closed. For the same reason this table is global. It stays
/// locked while files are opened and closed, so that no descriptor is closed after another thread took the lock.
static HELD: Mutex<BTreeSet<FileId>> = Mutex::new(BTreeSet::new());

/// Device and inode, which identify a file under all its paths.
type FileId = (u64, u64);

fn file_id(metadata: &Metadata) -> FileId {
    (metadata.dev(), metadata.ino())
}

fn held() -> MutexGuard<'static, BTreeSet<FileId>> {
    HELD.lock().unwrap_or_else(PoisonError::into_inner)
}

#[derive(Debug)]
pub(super) struct RealLock {
    /// Open until the lock is dropped.
    file: Option<File>,
    id: FileId,
}

pub(super) fn try_lock(path: &Path) -> io::Result<Option<RealLock>> {
    let mut held = held();
    // Looked up by path, not by descriptor: closing a second descriptor would release the lock.
    if fs::metadata(path).is_ok_and(|metadata| held.contains(&file_id(&metadata))) {
        return Ok(None);
    }
    let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path)?;
    match fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => {}
        Err(Errno::AGAIN | Errno::ACCESS) => return Ok(None),
        Err(error) => return Err(error.into()),
    }
    let id = file_id(&file.metadata()?);
    held.insert(id);
    Ok(Some(RealLock { file: Some(file), id }))
}

/// Whether anyone holds the lock of a file. Neither takes the lock nor creates the file.
pub(super) fn is_locked(path: &Path) -> io::Result<bool> {
    let held = held();
    match fs::metadata(path) {
        Ok(metadata) if held.contains(&file_id(&metadata)) => Ok(true),
        Ok(_) => Ok(foreign_lock(path)?.is_some()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

/// The lock that another process holds on a file. This process must not hold one, which closing the file would release.
fn foreign_lock(path: &Path) -> io::Result<Option<Flock>> {
    let file = File::open(path)?;
    Ok(fcntl_getlk(&file, &Flock::from(FlockType::WriteLock))?)
}

/// The process that holds the lock of a file; `None` also if it runs in another container, whose process ids are
/// different.
pub(super) fn owner(path: &Path) -> Option<u32> {
    let held = held();
    if held.contains(&file_id(&fs::metadata(path).ok()?)) {
        return Some(std::process::id());
    }
    let lock = foreign_lock(path).ok()??;
    u32::try_from(lock.pid?.as_raw_nonzero().get()).ok()
}

impl DiskLock for RealLock {}

impl Drop for RealLock {
    fn drop(&mut self) {
        let mut held = held();
        self.file = None;
        held.remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What a JVM checks: a POSIX write lock on the whole file, held by this process.
    #[test]
    #[cfg(target_os = "linux")]
    fn lock_is_a_record_lock_of_the_whole_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(".lock");
        let lock = try_lock(&path).unwrap().unwrap();
        let inode = format!(":{}", fs::metadata(&path).unwrap().ino());
        let is_ours = |line: &str| {
            let words: Vec<&str> = line.split_whitespace().collect();
            matches!(words[..], [_, "POSIX", "ADVISORY", "WRITE", pid, file, "0", "EOF"]
                if pid == std::process::id().to_string() && file.ends_with(&inode))
        };
        let locked = || fs::read_to_string("/proc/locks").unwrap().lines().any(is_ours);
        assert!(locked());
        assert!(try_lock(&path).unwrap().is_none());
        assert!(locked(), "a refused attempt leaves the lock where it was");
        drop(lock);
        assert!(!locked());
    }

    #[test]
    fn owner_is_the_locking_process() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(".lock");
        assert_eq!(owner(&path), None);
        assert!(!is_locked(&path).unwrap() && !path.exists());
        let lock = try_lock(&path).unwrap().unwrap();
        assert_eq!(owner(&path), Some(std::process::id()));
        assert!(is_locked(&path).unwrap());
        assert!(try_lock(&path).unwrap().is_none(), "asking has not given it back");
        drop(lock);
        assert_eq!(owner(&path), None);
        assert!(!is_locked(&path).unwrap());
    }

    #[test]
    fn two_paths_to_one_file_share_its_lock() {
        let dir = tempfile::tempdir().unwrap();
        let lock = try_lock(&dir.path().join(".lock")).unwrap().unwrap();
        fs::hard_link(dir.path().join(".lock"), dir.path().join("alias")).unwrap();
        assert!(try_lock(&dir.path().join("alias")).unwrap().is_none());
        drop(lock);
        assert!(try_lock(&dir.path().join("alias")).unwrap().is_some());
    }
}
