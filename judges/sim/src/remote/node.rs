//! One node: two log directories, what it has read of the metadata topic, and its cache.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use ottla_io::sim::{SimClock, SimDisk};
use ottla_io::{Disk as _, OpenMode};
use ottla_log::config::{LogConfig, Tiering};
use ottla_log::copy::{CopyStep, copy_rest, copy_some};
use ottla_log::log::{LogHandle, LogSlice, lock};
use ottla_log::manager::{CreateLog, LogKind, LogManager, ManagerOptions, RemoveLog, flush_log};
use ottla_log::paths::TopicPartition;
use ottla_record::Timestamp;
use ottla_tiered::{Cache, CacheOptions, Catalog};

use super::world::{Image, TOPIC, text};

const DIRS: [&str; 2] = ["/a", "/b"];

pub(super) struct Node {
    pub(super) disk: SimDisk,
    pub(super) managers: Vec<LogManager>,
    /// The directory of its log.
    pub(super) home: usize,
    /// The directory that counts if a crash has left a log in both.
    assigned: usize,
    /// The controller's image that it has applied since its start.
    pub(super) image: Option<usize>,
    /// Whether the controller is out of its reach. It still reaches the store and other brokers.
    pub(super) is_cut_off: bool,
    pub(super) catalog: Catalog,
    /// The batches of the metadata topic that it has read.
    pub(super) position: usize,
    /// Whether it has reached the end of that topic once.
    pub(super) is_ready: bool,
    pub(super) cache: Arc<Cache>,
    cache_disk: SimDisk,
    /// Slices of responses that are not sent yet, with the bytes that they must have.
    pub(super) held: Vec<(LogSlice, Vec<u8>)>,
    /// Makes the names of directories unique.
    serial: u128,
}

pub(super) fn name() -> TopicPartition {
    TopicPartition { topic: TOPIC.to_owned(), partition: 0 }
}

pub(super) fn empty_disk(seed: u64, clock: &SimClock) -> SimDisk {
    let disk = SimDisk::new(seed, clock);
    DIRS.iter().for_each(|dir| disk.create_dir_all(Path::new(dir)).expect("an empty disk has room"));
    disk.settle();
    disk
}

pub(super) fn open_cache(disk: &SimDisk, options: &CacheOptions, bytes_max: u64) -> Arc<Cache> {
    Cache::open(Arc::new(disk.clone()), options.clone(), bytes_max)
        .expect("the disk of the cache has no faults")
}

impl Node {
    /// A node that has not started.
    pub(super) fn new(seed: u64, clock: &SimClock, cache: &CacheOptions) -> Self {
        let cache_disk = SimDisk::new(seed, clock);
        Self {
            disk: empty_disk(seed, clock),
            managers: Vec::new(),
            home: 0,
            assigned: 0,
            image: None,
            is_cut_off: false,
            catalog: Catalog::default(),
            position: 0,
            is_ready: false,
            cache: open_cache(&cache_disk, cache, 0),
            cache_disk,
            held: Vec::new(),
            serial: 0,
        }
    }

    /// Opens the logs, as the broker does before it has metadata.
    pub(super) fn start(
        &mut self,
        config: &LogConfig,
        cache: &CacheOptions,
        cache_bytes: u64,
        now: Timestamp,
    ) -> Result<(), String> {
        (self.image, self.catalog, self.position, self.is_ready) = (None, Catalog::default(), 0, false);
        self.held.clear();
        self.managers.clear();
        self.cache = open_cache(&self.cache_disk, cache, cache_bytes);
        let default_config = Arc::new(LogConfig { tiering: Tiering::Unknown, ..config.clone() });
        let options = ManagerOptions {
            default_config,
            topic_configs: BTreeMap::new(),
            threads: 1,
            now,
            progress: &|_| (),
        };
        for dir in DIRS {
            self.managers.push(
                LogManager::open(Arc::new(self.disk.clone()), Path::new(dir), &options).map_err(text)?.0,
            );
        }
        let has_moved = self.managers[self.assigned].log(LogKind::Current, &name()).is_some();
        self.home = if has_moved { self.assigned } else { 1 - self.assigned };
        self.remove(1 - self.home, LogKind::Current, now)?;
        self.remove(self.home, LogKind::Future, now)
    }

    pub(super) fn log(&self) -> Option<LogHandle> {
        self.managers[self.home].log(LogKind::Current, &name()).cloned()
    }

    /// Its log, and the copy in the other directory.
    pub(super) fn logs(&self) -> Vec<LogHandle> {
        self.log().into_iter().chain(self.copy()).collect()
    }

    pub(super) fn copy(&self) -> Option<LogHandle> {
        self.managers[1 - self.home].log(LogKind::Future, &name()).cloned()
    }

    fn remove(&mut self, dir: usize, kind: LogKind, now: Timestamp) -> Result<(), String> {
        self.serial += 1;
        self.managers[dir]
            .delete_log(&name(), &RemoveLog { kind, unique: self.serial, now })
            .map(drop)
            .map_err(text)
    }

    fn create(
        &mut self,
        dir: usize,
        kind: LogKind,
        image: &Image,
        now: Timestamp,
    ) -> Result<LogHandle, String> {
        self.serial += 1;
        let (config, topic_id) = (Some(Arc::clone(&image.config)), Some(image.partition.topic));
        self.managers[dir]
            .create_log(&name(), &CreateLog { kind, config, topic_id, unique: self.serial, now })
            .map_err(text)
    }

    /// The log of the image's topic. That of a former topic is deleted.
    pub(super) fn log_of(&mut self, image: &Image, now: Timestamp) -> Result<LogHandle, String> {
        let is_former = |log: LogHandle| lock(&log).topic_id() != Some(image.partition.topic);
        if self.copy().is_some_and(is_former) {
            self.remove(1 - self.home, LogKind::Future, now)?;
        }
        if self.log().is_some_and(is_former) {
            self.remove(self.home, LogKind::Current, now)?;
        }
        self.create(self.home, LogKind::Current, image, now)
    }

    /// Runs a step of a move to the other directory. Returns whether the log is there now.
    pub(super) fn move_log(&mut self, image: &Image, bytes_max: u32, now: Timestamp) -> Result<bool, String> {
        let (log, target) = (self.log_of(image, now)?, 1 - self.home);
        let copy = self.create(target, LogKind::Future, image, now)?;
        let to = &mut self.managers[target];
        match copy_some(&log, &copy, bytes_max, &mut Vec::new(), now).map_err(text)? {
            CopyStep::Copied(_) => Ok(false),
            CopyStep::Cut(end) => {
                to.truncate_to(LogKind::Future, &name(), end, now).map(|_| false).map_err(text)
            }
            CopyStep::StartAt(start) => to
                .truncate_fully_and_start_at(LogKind::Future, &name(), start, None, now)
                .map(|_| false)
                .map_err(text),
            CopyStep::CaughtUp => {
                flush_log(&copy, now).map_err(text)?;
                if !copy_rest(&mut lock(&log), &mut lock(&copy), bytes_max, &mut Vec::new(), now)
                    .map_err(text)?
                {
                    return Ok(false);
                }
                self.assigned = target;
                lock(&copy).take_over_from(&mut lock(&log), now).map_err(text)?;
                to.promote_future_log(&name()).map_err(text)?;
                self.home = target;
                to.checkpoint_recovery_points().and_then(|()| to.checkpoint_log_starts()).map_err(text)?;
                self.remove(1 - target, LogKind::Current, now).map(|()| true)
            }
        }
    }

    pub(super) fn trim_cache(&self, bytes_max: u64, now: Timestamp) {
        self.cache.trim(bytes_max, now, |segment| {
            self.catalog.segments(segment.partition).get(segment.id).is_some()
        });
    }

    /// The bytes of each file of the cache.
    pub(super) fn cached_files(&self) -> std::io::Result<Vec<Vec<u8>>> {
        let read = |entry: ottla_io::DirEntry| {
            let file = self.cache_disk.open(&self.cache.dir().join(entry.name), OpenMode::Read)?;
            let mut bytes = vec![0; file.len()? as usize];
            file.read_exact_at(&mut bytes, 0).map(|()| bytes)
        };
        self.cache_disk.list(self.cache.dir())?.into_iter().map(read).collect()
    }

    /// Trims the cache as if holes were punched into evicted files.
    pub(super) fn trim_cache_with_holes(&self, bytes_max: u64, now: Timestamp) -> std::io::Result<()> {
        let mut files = Vec::new();
        for entry in self.cache_disk.list(self.cache.dir())? {
            let path = self.cache.dir().join(entry.name);
            files.push((self.cache_disk.open(&path, OpenMode::Write)?, path));
        }
        self.trim_cache(bytes_max, now);
        for (file, path) in files {
            if !self.cache_disk.exists(&path)? {
                file.write_all_at(&vec![0; file.len()? as usize], 0)?;
            }
        }
        Ok(())
    }
}
