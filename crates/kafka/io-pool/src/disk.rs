//! A log directory's disk, which announces to the IO pool the calls that will probably wait.
//!
//! These are syncs, changes of names and lengths, and reads of bytes that are not in memory. Whether another read or write waits
//! cannot be known before. It is announced if the last call for its file was slow, or if a call for any file of the directory
//! hangs. A pool's reads of a segment's last small writes do not reach the disk at all.

use std::io::{self, IoSlice};
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use ottla_io::{Clock, DirEntry, Disk, DiskFile, DiskLock, DiskSpace, OpenMode};

use super::tail::{Tail, Tails};
use super::worker::{announce_wait, is_in_pool};

/// A read or write that takes longer has waited for the disk.
const SLOW_MICROS: u64 = 2_000;

/// Bytes that a call copies in a microsecond, at least.
const BYTES_PER_MICRO: u64 = 500;

/// Parts of files from this size on are probed before they are sent. For smaller ones the probe would cost too much.
const PROBED_BYTES_MIN: usize = 64 << 10;

/// The disk of one log directory.
pub struct WatchedDisk {
    disk: Arc<dyn Disk>,
    pace: Arc<Pace>,
    tails: Arc<Tails>,
}

struct WatchedFile {
    file: Arc<dyn DiskFile>,
    pace: Arc<Pace>,
    /// Whether its last read or write in a pool was slow.
    was_slow: AtomicBool,
    /// Only segments have one.
    tail: Option<Tail>,
}

/// What the files of a directory share.
struct Pace {
    clock: Arc<dyn Clock>,
    /// When one of the running calls becomes slow, in microseconds of monotonic time; 0 if none is watched.
    deadline: AtomicU64,
}

/// Errors name a file by this.
impl std::fmt::Debug for WatchedFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.file.fmt(f)
    }
}

impl std::fmt::Debug for WatchedDisk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.disk.fmt(f)
    }
}

impl WatchedDisk {
    /// Wraps a disk.
    pub fn new(disk: Arc<dyn Disk>, clock: Arc<dyn Clock>) -> Self {
        Self { disk, pace: Arc::new(Pace { clock, deadline: AtomicU64::new(0) }), tails: Tails::new() }
    }

    /// The disk, for a call that will probably wait.
    fn slow(&self) -> &dyn Disk {
        announce_wait();
        &*self.disk
    }
}

impl WatchedFile {
    /// The file, for a call that will probably wait.
    fn slow(&self) -> &dyn DiskFile {
        announce_wait();
        &*self.file
    }

    /// Runs a read or write of this many bytes.
    fn watch<T>(&self, bytes: usize, call: impl FnOnce(&dyn DiskFile) -> T) -> T {
        if !is_in_pool() {
            return call(&*self.file);
        }
        let now = || self.pace.clock.monotonic().as_micros() as u64;
        let began = now();
        let deadline = began + SLOW_MICROS + bytes as u64 / BYTES_PER_MICRO;
        let watched = self.pace.deadline.compare_exchange(0, deadline, Ordering::Relaxed, Ordering::Relaxed);
        if watched.is_err_and(|other| other < began) || self.was_slow.load(Ordering::Relaxed) {
            announce_wait();
        }
        let result = call(&*self.file);
        if watched.is_ok() {
            self.pace.deadline.store(0, Ordering::Relaxed);
        }
        self.was_slow.store(now() > deadline, Ordering::Relaxed);
        result
    }
}

impl Disk for WatchedDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        // A log reopens an index that it is using, so the kernel has the name in memory.
        let is_reopened = mode != OpenMode::Truncate
            && path.extension().is_some_and(|extension| extension == "index" || extension == "timeindex");
        let file = if is_reopened { self.disk.open(path, mode)? } else { self.slow().open(path, mode)? };
        let tail =
            path.extension().is_some_and(|extension| extension == "log").then(|| Tail::new(&self.tails));
        Ok(Arc::new(WatchedFile {
            file,
            pace: Arc::clone(&self.pace),
            was_slow: AtomicBool::new(false),
            tail,
        }))
    }

    fn open_uncached(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.slow().open_uncached(path)
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.slow().create_dir_all(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        self.slow().list(dir)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.slow().exists(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.slow().rename(from, to)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.slow().link(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.slow().remove_file(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.slow().remove_dir_all(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.slow().sync_dir(dir)
    }

    fn try_lock(&self, path: &Path) -> io::Result<Option<Box<dyn DiskLock>>> {
        self.slow().try_lock(path)
    }

    fn is_locked(&self, path: &Path) -> io::Result<bool> {
        self.slow().is_locked(path)
    }

    fn lock_owner(&self, path: &Path) -> Option<u32> {
        self.slow().lock_owner(path)
    }

    fn space(&self, path: &Path) -> io::Result<DiskSpace> {
        self.disk.space(path)
    }
}

impl DiskFile for WatchedFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        // The cleaner and copies to other disks are in no hurry, and should notice a damaged file.
        if is_in_pool() && self.tail.as_ref().is_some_and(|tail| tail.read(buf, offset)) {
            return Ok(buf.len());
        }
        self.watch(buf.len(), |file| {
            if is_in_pool() {
                match file.read_cached_at(buf, offset)? {
                    Some(read) => return Ok(read),
                    None => announce_wait(),
                }
            }
            file.read_at(buf, offset)
        })
    }

    fn write_vectored_at(&self, bufs: &[IoSlice<'_>], offset: u64) -> io::Result<usize> {
        let written =
            self.watch(bufs.iter().map(|buf| buf.len()).sum(), |file| file.write_vectored_at(bufs, offset));
        match (&self.tail, &written) {
            (Some(tail), Ok(len)) => tail.note_write(bufs, *len, offset),
            (Some(tail), Err(_)) => tail.forget(),
            (None, _) => {}
        }
        written
    }

    fn send_to(&self, socket: BorrowedFd<'_>, offset: u64, len: usize) -> io::Result<usize> {
        self.watch(len, |file| {
            // The kernel reads ahead, so the end of the part is the most likely to be missing.
            if len >= PROBED_BYTES_MIN
                && matches!(file.read_cached_at(&mut [0], offset + len as u64 - 1), Ok(None))
            {
                announce_wait();
            }
            file.send_to(socket, offset, len)
        })
    }

    fn modified_ms(&self) -> io::Result<i64> {
        self.file.modified_ms()
    }

    fn set_modified_ms(&self, modified_ms: i64) -> io::Result<()> {
        self.slow().set_modified_ms(modified_ms)
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.tail.iter().for_each(Tail::forget);
        self.slow().set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        self.slow().sync()
    }

    fn as_fd(&self) -> Option<BorrowedFd<'_>> {
        self.file.as_fd()
    }
}
