//! A disk in memory, for data that is not kept.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, IoSlice};
use std::ops::Bound;
use std::os::fd::BorrowedFd;
use std::path::{Component, Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use rustix::io::Errno;

use crate::image::Image;
use crate::{Clock, DirEntry, Disk, DiskFile, DiskLock, DiskSpace, EntryKind, OpenMode};

/// A disk in memory, which ends with its process and leaves nothing behind.
///
/// Syncs do nothing. A removed file frees its memory when its last handle is closed. Clones share the disk. Relative
/// paths start at the root directory, which always exists. [`SimDisk`](crate::sim::SimDisk) is the one that can crash.
#[derive(Clone)]
pub struct MemoryDisk {
    clock: Arc<dyn Clock>,
    tree: Arc<Mutex<Tree>>,
}

impl MemoryDisk {
    /// An empty disk. Files get their times from `clock`.
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        let root = Entry::Directory { modified_ms: clock.now_ms() };
        let tree = Tree { entries: BTreeMap::from([(PathBuf::new(), root)]) };
        Self { clock, tree: Arc::new(Mutex::new(tree)) }
    }

    fn tree(&self) -> MutexGuard<'_, Tree> {
        self.tree.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for MemoryDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryDisk").finish_non_exhaustive()
    }
}

/// All files and directories by their paths from the root, whose own path is empty. The order of paths puts everything
/// in a directory right after it.
struct Tree {
    entries: BTreeMap<PathBuf, Entry>,
}

enum Entry {
    Directory { modified_ms: i64 },
    File(Arc<Content>),
}

impl Tree {
    fn find(&self, path: &Path) -> io::Result<&Entry> {
        self.entries.get(path).ok_or_else(|| self.why_missing(path).into())
    }

    fn why_missing(&self, path: &Path) -> Errno {
        let is_file = |parent: &Path| matches!(self.entries.get(parent), Some(Entry::File(_)));
        if path.ancestors().skip(1).any(is_file) { Errno::NOTDIR } else { Errno::NOENT }
    }

    fn check_directory(&self, path: &Path) -> io::Result<()> {
        match self.find(path)? {
            Entry::Directory { .. } => Ok(()),
            Entry::File(_) => Err(Errno::NOTDIR.into()),
        }
    }

    /// Checks that the directory exists which has or would have this path.
    fn check_parent(&self, path: &Path) -> io::Result<()> {
        self.check_directory(path.parent().ok_or(Errno::BUSY)?)
    }

    /// The content of a file, which is created if it is missing.
    fn open_or_create(&mut self, path: PathBuf, now_ms: i64) -> io::Result<Arc<Content>> {
        match self.entries.get(&path) {
            Some(Entry::File(content)) => Ok(Arc::clone(content)),
            Some(Entry::Directory { .. }) => Err(Errno::ISDIR.into()),
            None => {
                self.check_parent(&path)?;
                let content = Arc::new(Content::new(now_ms));
                self.entries.insert(path, Entry::File(Arc::clone(&content)));
                Ok(content)
            }
        }
    }

    /// Everything in a directory, at any depth.
    fn within<'a>(&'a self, dir: &'a Path) -> impl Iterator<Item = (&'a PathBuf, &'a Entry)> {
        let after = (Bound::Excluded(dir), Bound::Unbounded);
        self.entries.range::<Path, _>(after).take_while(move |(path, _)| path.starts_with(dir))
    }

    fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let moves_a_file = matches!(self.find(from)?, Entry::File(_));
        self.check_parent(to)?;
        if from == to {
            return Ok(());
        }
        if to.starts_with(from) {
            return Err(Errno::INVAL.into());
        }
        match (moves_a_file, self.entries.get(to)) {
            (true, Some(Entry::Directory { .. })) => return Err(Errno::ISDIR.into()),
            (false, Some(Entry::File(_))) => return Err(Errno::NOTDIR.into()),
            (false, Some(_)) if self.within(to).next().is_some() => return Err(Errno::NOTEMPTY.into()),
            _ => {}
        }
        let inner: Vec<PathBuf> = self.within(from).map(|(path, _)| path.clone()).collect();
        for path in inner {
            if let (Some(entry), Ok(rest)) = (self.entries.remove(&path), path.strip_prefix(from)) {
                self.entries.insert(to.join(rest), entry);
            }
        }
        if let Some(entry) = self.entries.remove(from) {
            self.entries.insert(to.to_owned(), entry);
        }
        Ok(())
    }
}

/// The path from the root.
fn from_root(path: &Path) -> io::Result<PathBuf> {
    let mut names = PathBuf::new();
    for component in path.components() {
        match component {
            Component::RootDir | Component::CurDir => {}
            Component::Normal(name) => names.push(name),
            // There are no links, so that the name before it is the directory to leave.
            Component::ParentDir => drop(names.pop()),
            Component::Prefix(_) => return Err(Errno::INVAL.into()),
        }
    }
    Ok(names)
}

impl Disk for MemoryDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let path = from_root(path)?;
        let mut tree = self.tree();
        if matches!(mode, OpenMode::Read | OpenMode::Write) {
            tree.find(&path)?;
        }
        let content = tree.open_or_create(path, self.clock.now_ms())?;
        let is_writable = mode != OpenMode::Read;
        let file = MemoryFile { content, clock: Arc::clone(&self.clock), is_writable };
        if mode == OpenMode::Truncate {
            file.set_len(0)?;
        }
        Ok(Arc::new(file))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        let path = from_root(path)?;
        let mut tree = self.tree();
        let mut parents: Vec<&Path> = path.ancestors().collect();
        parents.reverse();
        for dir in parents {
            match tree.entries.get(dir) {
                Some(Entry::Directory { .. }) => {}
                Some(Entry::File(_)) if dir == path => return Err(Errno::EXIST.into()),
                Some(Entry::File(_)) => return Err(Errno::NOTDIR.into()),
                None => {
                    let modified_ms = self.clock.now_ms();
                    tree.entries.insert(dir.to_owned(), Entry::Directory { modified_ms });
                }
            }
        }
        Ok(())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        let dir = from_root(dir)?;
        let tree = self.tree();
        tree.check_directory(&dir)?;
        let children = tree.within(&dir).filter(|(path, _)| path.parent() == Some(dir.as_path()));
        let listed = children.filter_map(|(path, entry)| {
            let name = path.file_name()?.to_str()?.to_owned();
            Some(match entry {
                Entry::Directory { modified_ms } => {
                    DirEntry { name, kind: EntryKind::Directory, len: 0, modified_ms: *modified_ms }
                }
                Entry::File(content) => {
                    let (len, modified_ms) = (content.image().len(), content.modified_ms());
                    DirEntry { name, kind: EntryKind::File, len, modified_ms }
                }
            })
        });
        Ok(listed.collect())
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        Ok(self.tree().entries.contains_key(&from_root(path)?))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.tree().rename(&from_root(from)?, &from_root(to)?)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        let path = from_root(path)?;
        let mut tree = self.tree();
        if let Entry::Directory { .. } = tree.find(&path)? {
            return Err(Errno::ISDIR.into());
        }
        tree.entries.remove(&path);
        Ok(())
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        let path = from_root(path)?;
        let mut tree = self.tree();
        tree.check_directory(&path)?;
        tree.check_parent(&path)?;
        tree.entries.retain(|inner, _| !inner.starts_with(&path));
        Ok(())
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.tree().check_directory(&from_root(dir)?)
    }

    fn try_lock(&self, path: &Path) -> io::Result<Option<Box<dyn DiskLock>>> {
        let content = self.tree().open_or_create(from_root(path)?, self.clock.now_ms())?;
        if content.is_locked.swap(true, Ordering::AcqRel) {
            return Ok(None);
        }
        Ok(Some(Box::new(MemoryLock(content))))
    }

    /// The largest size of a file, since the disk has no limit of its own.
    fn space(&self, _path: &Path) -> io::Result<DiskSpace> {
        Ok(DiskSpace { total: i64::MAX as u64, usable: i64::MAX as u64 })
    }
}

/// A file, independent of its names.
struct Content {
    image: RwLock<Image>,
    modified_ms: AtomicI64,
    is_locked: AtomicBool,
}

impl Content {
    fn new(now_ms: i64) -> Self {
        Self {
            image: RwLock::default(),
            modified_ms: AtomicI64::new(now_ms),
            is_locked: AtomicBool::new(false),
        }
    }

    fn image(&self) -> RwLockReadGuard<'_, Image> {
        self.image.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn modified_ms(&self) -> i64 {
        self.modified_ms.load(Ordering::Relaxed)
    }
}

/// Without the bytes.
impl fmt::Debug for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Content").field("len", &self.image().len()).finish_non_exhaustive()
    }
}

/// An open file.
struct MemoryFile {
    content: Arc<Content>,
    clock: Arc<dyn Clock>,
    is_writable: bool,
}

impl MemoryFile {
    /// The content, to be changed now.
    fn image_mut(&self) -> io::Result<RwLockWriteGuard<'_, Image>> {
        self.set_modified_ms(self.clock.now_ms())?;
        Ok(self.content.image.write().unwrap_or_else(PoisonError::into_inner))
    }
}

impl fmt::Debug for MemoryFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryFile").field("content", &self.content).finish_non_exhaustive()
    }
}

impl DiskFile for MemoryFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        Ok(self.content.image().read(buf, offset))
    }

    fn write_vectored_at(&self, bufs: &[IoSlice<'_>], offset: u64) -> io::Result<usize> {
        let len: usize = bufs.iter().map(|buf| buf.len()).sum();
        if offset.checked_add(len as u64).is_none_or(|end| i64::try_from(end).is_err()) {
            return Err(Errno::FBIG.into());
        }
        let mut image = self.image_mut()?;
        let mut at = offset;
        for buf in bufs {
            image.write(buf, at);
            at += buf.len() as u64;
        }
        Ok(len)
    }

    fn modified_ms(&self) -> io::Result<i64> {
        Ok(self.content.modified_ms())
    }

    fn set_modified_ms(&self, modified_ms: i64) -> io::Result<()> {
        if !self.is_writable {
            return Err(Errno::BADF.into());
        }
        self.content.modified_ms.store(modified_ms, Ordering::Relaxed);
        Ok(())
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.content.image().len())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        if i64::try_from(len).is_err() {
            return Err(Errno::INVAL.into());
        }
        self.image_mut()?.set_len(len);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    fn as_fd(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}

#[derive(Debug)]
struct MemoryLock(Arc<Content>);

impl DiskLock for MemoryLock {}

impl Drop for MemoryLock {
    fn drop(&mut self) {
        self.0.is_locked.store(false, Ordering::Release);
    }
}
