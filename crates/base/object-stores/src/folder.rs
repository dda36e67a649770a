//! Objects as files. All calls block.
//!
//! A file is written under a temporary name and then renamed, so that a crash leaves all of it or nothing. The library's own store for
//! folders does not sync.

use std::fs::{self, DirBuilder, File};
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, ErrorKind, Read as _, Seek as _};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use bytes::Bytes;

/// The end of temporary names.
const UNFINISHED: &str = ".ottla-unfinished";

/// A file that is being written. It goes unless it is finished.
#[derive(Debug)]
pub(crate) struct NewFile {
    file: File,
    temporary: PathBuf,
    path: PathBuf,
    /// Directories up to this one may be new.
    top: PathBuf,
}

impl NewFile {
    /// `mode` is that of new directories, before the umask. The file gets it without the right to execute.
    pub(crate) fn create(root: &Path, key: &str, mode: u32) -> io::Result<Self> {
        let path = root.join(key);
        let top = root.ancestors().find(|directory| directory.exists()).unwrap_or(root).to_owned();
        let temporary = root.join(format!("{key}.{:016x}{UNFINISHED}", RandomState::new().hash_one(key)));
        let mut attempts = 0;
        loop {
            let directory =
                DirBuilder::new().recursive(true).mode(mode).create(path.parent().unwrap_or(root));
            let created = directory.and_then(|()| {
                File::options().write(true).create_new(true).mode(mode & 0o666).open(&temporary)
            });
            match created {
                Ok(file) => return Ok(Self { file, temporary, path, top }),
                // A delete has removed the directory while it was still empty.
                Err(error)
                    if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::AlreadyExists)
                        && attempts < 10 =>
                {
                    attempts += 1
                }
                Err(error) => return Err(error),
            }
        }
    }

    pub(crate) fn write(&self, position: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, position)
    }

    pub(crate) fn finish(&self) -> io::Result<()> {
        self.file.sync_all()?;
        fs::rename(&self.temporary, &self.path)?;
        self.sync_directories()
    }

    /// Returns false if the name is taken.
    pub(crate) fn finish_if_absent(&self) -> io::Result<bool> {
        self.file.sync_all()?;
        match fs::hard_link(&self.temporary, &self.path) {
            Ok(()) => fs::remove_file(&self.temporary)?,
            Err(_) if self.path.exists() => return Ok(false),
            // FAT and some network file systems have no links. There, two writers in the same instant may both succeed.
            Err(_) => fs::rename(&self.temporary, &self.path)?,
        }
        self.sync_directories().map(|()| true)
    }

    /// All of them, since another writer may have made one and not synced it yet.
    fn sync_directories(&self) -> io::Result<()> {
        let mut directories =
            self.path.ancestors().skip(1).take_while(|directory| directory.starts_with(&self.top));
        directories.try_for_each(|directory| File::open(directory)?.sync_all())
    }

    pub(crate) fn abort(&self, root: &Path) -> io::Result<()> {
        remove(&self.temporary)?;
        remove_empty_directories(root, &self.path)
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        // What remains goes when its key is deleted.
        _ = fs::remove_file(&self.temporary);
    }
}

/// As much of the range as the file has.
pub(crate) fn read_range(path: &Path, range: &Range<u64>) -> io::Result<Bytes> {
    let mut file = File::open(path)?;
    let length = range.end.min(file.metadata()?.len()).saturating_sub(range.start);
    let mut bytes = Vec::with_capacity(usize::try_from(length).map_err(io::Error::other)?);
    file.seek(io::SeekFrom::Start(range.start))?;
    file.take(length).read_to_end(&mut bytes)?;
    Ok(bytes.into())
}

pub(crate) fn delete(root: &Path, key: &str) -> io::Result<()> {
    let path = root.join(key);
    if !remove(&path)? {
        // Its writer may have died.
        let start = format!("{}.", key.rsplit('/').next().unwrap_or(key));
        for entry in entries(path.parent().unwrap_or(root))? {
            let name = entry.file_name();
            let random = name.to_str().and_then(|name| name.strip_prefix(&start)?.strip_suffix(UNFINISHED));
            if random.is_some_and(|random| !random.contains('.')) {
                remove(&entry.path())?;
            }
        }
    }
    remove_empty_directories(root, &path)
}

/// Returns whether the file was there.
fn remove(path: &Path) -> io::Result<bool> {
    Ok(unless_missing(fs::remove_file(path))?.is_some())
}

/// Also syncs the first directory that stays, so that what was deleted does not come back.
fn remove_empty_directories(root: &Path, file: &Path) -> io::Result<()> {
    for directory in file.ancestors().skip(1).take_while(|directory| directory.starts_with(root)) {
        if (directory == root || unless_missing(fs::remove_dir(directory)).is_err())
            && let Some(directory) = unless_missing(File::open(directory))?
        {
            return directory.sync_all();
        }
    }
    Ok(())
}

pub(crate) fn list(root: &Path, prefix: &str) -> io::Result<Vec<(String, u64)>> {
    let mut found = files(root, prefix)?;
    found.retain(|(name, _)| !name.ends_with(UNFINISHED));
    Ok(found)
}

/// The keys that have files under temporary names.
pub(crate) fn list_unfinished(root: &Path, prefix: &str) -> io::Result<Vec<String>> {
    let key = |(name, _): (String, u64)| Some(name.strip_suffix(UNFINISHED)?.rsplit_once('.')?.0.to_owned());
    Ok(files(root, prefix)?.into_iter().filter_map(key).collect())
}

fn files(root: &Path, prefix: &str) -> io::Result<Vec<(String, u64)>> {
    let mut found = Vec::new();
    let mut directories = vec![prefix[..prefix.rfind('/').map_or(0, |slash| slash + 1)].to_owned()];
    while let Some(directory) = directories.pop() {
        for entry in entries(&root.join(&directory))? {
            let key = format!("{directory}{}", entry.file_name().to_string_lossy());
            if !key.starts_with(prefix) {
                continue;
            }
            match unless_missing(fs::metadata(entry.path()))? {
                // At the top of a volume, only root may read this one.
                Some(metadata) if metadata.is_dir() && key == "lost+found" => {}
                Some(metadata) if metadata.is_dir() => directories.push(format!("{key}/")),
                Some(metadata) => found.push((key, metadata.len())),
                None => {}
            }
        }
    }
    Ok(found)
}

fn entries(directory: &Path) -> io::Result<Vec<fs::DirEntry>> {
    Ok(unless_missing(fs::read_dir(directory).and_then(Iterator::collect))?.unwrap_or_default())
}

fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
