//! The traits of a disk and its files.

use std::fmt::Debug;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::sync::Arc;

use rustix::io::Errno;

/// The part of a file system that a log needs.
///
/// A crash keeps the bytes of a file up to its last [`DiskFile::sync`], and the names in a directory up to its last
/// [`Disk::sync_dir`]. Later changes may survive in any combination, even partly. Errors have the operating system's
/// kind ([`io::ErrorKind::StorageFull`], [`io::ErrorKind::ReadOnlyFilesystem`], …); callers add the path. Calls
/// interrupted by a signal are repeated and never fail for that.
pub trait Disk: Debug + Send + Sync + 'static {
    /// Opens a file.
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>>;
    /// Opens a file for reads that come from the device and leave the page cache as it is, if the file system supports that.
    fn open_uncached(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.open(path, OpenMode::Read)
    }

    /// A text that changes when the machine restarts, and so loses unsynced writes; `None` if it is unknown.
    fn boot_id(&self) -> Option<String> {
        None
    }

    /// A text that distinguishes a file from its copies; `None` if it is unknown.
    fn file_id(&self, _path: &Path) -> Option<String> {
        None
    }

    /// Creates a directory and its missing parents; an existing one is no error. Durable after the parents are synced.
    fn create_dir_all(&self, path: &Path) -> io::Result<()>;
    /// Lists a directory, sorted by name.
    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>>;
    /// Whether a file or directory exists at this path. A path through a file does not exist.
    fn exists(&self, path: &Path) -> io::Result<bool>;
    /// Renames a file or directory, replacing a file at `to` atomically.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Gives a file a second name. Not every file system can do that.
    fn link(&self, _from: &Path, _to: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Removes a file.
    fn remove_file(&self, path: &Path) -> io::Result<()>;
    /// Removes a directory and its content.
    fn remove_dir_all(&self, path: &Path) -> io::Result<()>;
    /// Makes the names in a directory durable: created, renamed and removed entries.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// Takes the exclusive lock of the file at `path`, creating the file. Returns `None` if another process, or another
    /// part of this one, holds it. A locked file must not be opened by [`Disk::open`]: on a POSIX system, closing any
    /// of its descriptors releases the lock.
    fn try_lock(&self, path: &Path) -> io::Result<Option<Box<dyn DiskLock>>>;
    /// Whether another process, or another part of this one, holds the lock of the file at `path`. A simulated disk takes
    /// the lock for a moment to find out.
    fn is_locked(&self, path: &Path) -> io::Result<bool> {
        Ok(self.exists(path)? && self.try_lock(path)?.is_none())
    }
    /// The process that holds the lock of the file at `path`; `None` if there is none, or if it is unknown.
    fn lock_owner(&self, path: &Path) -> Option<u32> {
        let _ = path;
        None
    }
    /// Size and free space of the volume that contains `path`.
    fn space(&self, path: &Path) -> io::Result<DiskSpace>;

    /// Reads a whole file of at most `len_max` bytes; longer ones are [`io::ErrorKind::FileTooLarge`].
    fn read(&self, path: &Path, len_max: u64) -> io::Result<Vec<u8>> {
        let file = self.open(path, OpenMode::Read)?;
        let len = file.len()?;
        if len > len_max {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        let mut bytes = vec![0; usize::try_from(len).map_err(|_| io::ErrorKind::FileTooLarge)?];
        file.read_exact_at(&mut bytes, 0)?;
        Ok(bytes)
    }

    /// Replaces the file at `path` atomically: writes `path` with `.tmp` appended, syncs it, renames it, and syncs the
    /// directory. After a crash the file has either the old or the new content.
    fn write_atomically(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        self.replace(path, bytes)?;
        match path.parent() {
            Some(parent) if parent.as_os_str().is_empty() => self.sync_dir(Path::new(".")),
            Some(parent) => self.sync_dir(parent),
            None => Ok(()),
        }
    }

    /// Like [`write_atomically`](Self::write_atomically), but the caller must sync the directory. Until then, the file may
    /// have its old content after a crash.
    fn replace(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let mut tmp = path.as_os_str().to_owned();
        tmp.push(".tmp");
        let tmp = Path::new(&tmp);
        let file = self.open(tmp, OpenMode::Truncate)?;
        file.write_all_at(bytes, 0)?;
        file.sync()?;
        self.rename(tmp, path)
    }
}

/// An open file with positioned reads and writes; it has no cursor, so one handle serves many readers.
pub trait DiskFile: Debug + Send + Sync + 'static {
    /// Reads up to `buf.len()` bytes; 0 at or past the end.
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize>;
    /// Writes some of `bufs` as one operation and returns the number of bytes. The file grows if necessary.
    fn write_vectored_at(&self, bufs: &[IoSlice<'_>], offset: u64) -> io::Result<usize>;
    /// Last modification, milliseconds since the Unix epoch.
    fn modified_ms(&self) -> io::Result<i64>;
    /// Sets the last modification, in milliseconds since the Unix epoch. This is not made durable.
    fn set_modified_ms(&self, modified_ms: i64) -> io::Result<()>;
    /// Length in bytes.
    fn len(&self) -> io::Result<u64>;
    /// Truncates the file, or extends it with zeros.
    fn set_len(&self, len: u64) -> io::Result<()>;
    /// Makes the file's bytes and length durable. After a failure it is unknown which bytes since the last success are
    /// on the disk, even if a later call succeeds.
    fn sync(&self) -> io::Result<()>;
    /// The descriptor for `sendfile`; `None` on a simulated disk.
    fn as_fd(&self) -> Option<BorrowedFd<'_>>;

    /// Reads like [`Self::read_at`], but only what is in memory. `None` if the read would wait for the disk. A disk that cannot
    /// tell waits.
    fn read_cached_at(&self, buf: &mut [u8], offset: u64) -> io::Result<Option<usize>> {
        self.read_at(buf, offset).map(Some)
    }

    /// Lets the kernel copy up to `len` bytes to a socket, and returns their number. Needs a [descriptor](Self::as_fd).
    fn send_to(&self, socket: BorrowedFd<'_>, mut offset: u64, len: usize) -> io::Result<usize> {
        let file = self.as_fd().ok_or(io::ErrorKind::Unsupported)?;
        Ok(rustix::fs::sendfile(socket, file, Some(&mut offset), len)?)
    }

    /// Lets the kernel begin to write a range to the disk. The range stays in the page cache, and is not durable before a sync.
    fn start_writeback(&self, range: Range<u32>) -> io::Result<()> {
        self.as_fd().map_or(Ok(()), |file| crate::writeback::start(file, range))
    }

    /// Whether the file is empty.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }

    /// Fills `buf` or fails with [`io::ErrorKind::UnexpectedEof`].
    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        let mut done = 0;
        while done < buf.len() {
            match self.read_at(&mut buf[done..], offset + done as u64)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                n => done += n,
            }
        }
        Ok(())
    }

    /// Writes all of `bytes`, in as many operations as the disk takes.
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut done = 0;
        while done < bytes.len() {
            match self.write_vectored_at(&[IoSlice::new(&bytes[done..])], offset + done as u64)? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                n => done += n,
            }
        }
        Ok(())
    }
}

/// Whether the error is that this process, or the whole machine, has too many open files.
pub fn is_out_of_files(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE))
}

/// Size and free space of a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskSpace {
    /// Its size in bytes.
    pub total: u64,
    /// Bytes that this process can still write.
    pub usable: u64,
}

/// A held lock; dropping it releases the lock.
pub trait DiskLock: Debug + Send + Sync + 'static {}

/// How to open a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpenMode {
    /// Read an existing file.
    Read,
    /// Read and write an existing file.
    Write,
    /// Read and write; created if missing.
    Create,
    /// Read and write; created if missing, truncated if not.
    Truncate,
}

/// One name in a directory.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirEntry {
    /// Name without its directory. Listings leave out names that are not UTF-8, since Kafka creates none.
    pub name: String,
    /// What it is.
    pub kind: EntryKind,
    /// Length in bytes; 0 for directories.
    pub len: u64,
    /// Last modification, milliseconds since the Unix epoch.
    pub modified_ms: i64,
}

/// The kind of a directory entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum EntryKind {
    /// A regular file.
    File,
    /// A directory.
    Directory,
    /// A link, device or the like.
    Other,
}
