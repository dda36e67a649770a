//! The machine's own file system.

mod lock;

use std::fs::{self, File, OpenOptions};
use std::io::{self, IoSlice, IoSliceMut};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use rustix::fs::{OFlags, statvfs};
use rustix::io::{Errno, ReadWriteFlags, preadv2, pwrite, pwritev, retry_on_intr};

use crate::{DirEntry, Disk, DiskFile, DiskLock, DiskSpace, EntryKind, OpenMode};

/// The machine's own file system.
///
/// Files are synced with `fdatasync`, which on Linux includes their length. Locks are POSIX record locks like those of
/// Java's `FileChannel.tryLock`, so that this process and a JVM exclude each other.
#[derive(Debug, Clone, Copy, Default)]
pub struct RealDisk;

impl Disk for RealDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let mut options = OpenOptions::new();
        options.read(true);
        match mode {
            OpenMode::Read => &mut options,
            OpenMode::Write => options.write(true),
            OpenMode::Create => options.write(true).create(true),
            OpenMode::Truncate => options.write(true).create(true).truncate(true),
        };
        Ok(Arc::new(RealFile { file: options.open(path)?, is_direct: false }))
    }

    fn open_uncached(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let opened = OpenOptions::new().read(true).custom_flags(OFlags::DIRECT.bits() as i32).open(path);
        // Some file systems refuse the flag, and others the alignment of the first read.
        match opened.and_then(|file| read_aligned(&file, &mut [0], 0).map(|_| file)) {
            Ok(file) => Ok(Arc::new(RealFile { file, is_direct: true })),
            Err(_) => self.open(path, OpenMode::Read),
        }
    }

    fn boot_id(&self) -> Option<String> {
        Some(fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?.trim().to_owned())
    }

    fn file_id(&self, path: &Path) -> Option<String> {
        // Inode numbers are reused, and some network file systems change them with each mount.
        let created = fs::metadata(path).ok()?.created().ok()?;
        Some(created.duration_since(UNIX_EPOCH).ok()?.as_nanos().to_string())
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        let mut entries = Vec::new();
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            let Ok(name) = entry.file_name().into_string() else { continue };
            // Links count as their targets: an operator may have moved a partition to another disk.
            let followed = fs::metadata(entry.path()).or_else(|_| entry.metadata());
            let metadata = match followed {
                Ok(metadata) => metadata,
                // Another thread has removed the file since the directory was listed.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Err(error) => return Err(error),
            };
            let kind = entry_kind(metadata.file_type());
            let len = if kind == EntryKind::Directory { 0 } else { metadata.len() };
            entries.push(DirEntry { name, kind, len, modified_ms: modified_ms(&metadata)? });
        }
        entries.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        Ok(entries)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        match path.try_exists() {
            Err(error) if error.kind() == io::ErrorKind::NotADirectory => Ok(false),
            answer => answer,
        }
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::hard_link(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        if fs::symlink_metadata(path)?.is_symlink() {
            // The target of a link may be a mount point, and is kept.
            for entry in fs::read_dir(path)? {
                let path = entry?.path();
                if path.is_dir() { fs::remove_dir_all(path)? } else { fs::remove_file(path)? }
            }
            return fs::remove_file(path);
        }
        fs::remove_dir_all(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        File::open(dir)?.sync_all()
    }

    fn space(&self, path: &Path) -> io::Result<DiskSpace> {
        let volume = statvfs(path)?;
        let bytes = |blocks: u64| blocks.saturating_mul(volume.f_frsize);
        Ok(DiskSpace { total: bytes(volume.f_blocks), usable: bytes(volume.f_bavail) })
    }

    fn try_lock(&self, path: &Path) -> io::Result<Option<Box<dyn DiskLock>>> {
        Ok(lock::try_lock(path)?.map(|lock| Box::new(lock) as Box<dyn DiskLock>))
    }

    fn is_locked(&self, path: &Path) -> io::Result<bool> {
        lock::is_locked(path)
    }

    fn lock_owner(&self, path: &Path) -> Option<u32> {
        lock::owner(path)
    }
}

fn entry_kind(kind: fs::FileType) -> EntryKind {
    if kind.is_file() {
        EntryKind::File
    } else if kind.is_dir() {
        EntryKind::Directory
    } else {
        EntryKind::Other
    }
}

fn modified_ms(metadata: &fs::Metadata) -> io::Result<i64> {
    let modified = metadata.modified()?;
    Ok(match modified.duration_since(UNIX_EPOCH) {
        Ok(since) => i64::try_from(since.as_millis()).unwrap_or(i64::MAX),
        Err(before) => -i64::try_from(before.duration().as_millis()).unwrap_or(i64::MAX),
    })
}

/// Reads whole blocks into aligned memory, as `O_DIRECT` requires.
fn read_aligned(file: &File, buf: &mut [u8], offset: u64) -> io::Result<usize> {
    const BLOCK: usize = 4096;
    let skipped = (offset % BLOCK as u64) as usize;
    let len = (skipped + buf.len()).next_multiple_of(BLOCK);
    let mut memory = vec![0_u8; len + BLOCK];
    let start = memory.as_ptr().align_offset(BLOCK);
    let blocks = &mut memory[start..start + len];

    let read = file.read_at(blocks, offset - skipped as u64)?.saturating_sub(skipped).min(buf.len());
    buf[..read].copy_from_slice(&blocks[skipped..skipped + read]);
    Ok(read)
}

#[derive(Debug)]
struct RealFile {
    file: File,
    /// Whether it was opened with `O_DIRECT`.
    is_direct: bool,
}

impl DiskFile for RealFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        loop {
            let read = if self.is_direct {
                read_aligned(&self.file, buf, offset)
            } else {
                self.file.read_at(buf, offset)
            };
            match read {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                answer => return answer,
            }
        }
    }

    fn read_cached_at(&self, buf: &mut [u8], offset: u64) -> io::Result<Option<usize>> {
        // The call takes the highest offset for the file's own position.
        if i64::try_from(offset).is_err() {
            return Err(Errno::INVAL.into());
        }
        match preadv2(&self.file, &mut [IoSliceMut::new(buf)], offset, ReadWriteFlags::NOWAIT) {
            Ok(read @ 1..) => Ok(Some(read)),
            Err(Errno::AGAIN) => Ok(None),
            // Not all file systems know the flag, and Linux 5.9 and 5.10 return 0 before the end of a file.
            Ok(0) | Err(_) => self.read_at(buf, offset).map(Some),
        }
    }

    fn write_vectored_at(&self, bufs: &[IoSlice<'_>], offset: u64) -> io::Result<usize> {
        if i64::try_from(offset).is_err() {
            return Err(Errno::INVAL.into());
        }
        Ok(retry_on_intr(|| match bufs {
            // The kernel need not copy a list of buffers.
            [only] => pwrite(&self.file, only, offset),
            _ => pwritev(&self.file, bufs, offset),
        })?)
    }

    fn modified_ms(&self) -> io::Result<i64> {
        modified_ms(&self.file.metadata()?)
    }

    fn set_modified_ms(&self, modified_ms: i64) -> io::Result<()> {
        let distance = Duration::from_millis(modified_ms.unsigned_abs());
        let modified = match modified_ms {
            0.. => UNIX_EPOCH.checked_add(distance),
            _ => UNIX_EPOCH.checked_sub(distance),
        };
        self.file.set_modified(modified.ok_or(Errno::INVAL)?)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn as_fd(&self) -> Option<BorrowedFd<'_>> {
        Some(self.file.as_fd())
    }
}
