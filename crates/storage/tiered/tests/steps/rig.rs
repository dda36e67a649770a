//! A leader whose store and metadata topic answer at once.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use ottla_forget::{Offsets, Run};
use ottla_io::Disk as _;
use ottla_io::sim::{SimClock, SimDisk};
use ottla_log::config::{LogConfig, TierConfig, Tiering};
use ottla_log::log::{FetchIsolation, FollowerAppendOptions, Log, OpenOptions, ReadOptions};
use ottla_record::{BatchBuilder, BatchSettings, Compressor, LeaderEpoch, NewRecord, Offset, Timestamp};
use ottla_tiered::{
    Cache, CacheOptions, Catalog, Copier, ErasureView, Layout, LogParts, LogView, Objects, PartitionId,
    RemoteRead, RemoteRecords, Segments, Tier, TierError, TierSettings, Unavailable,
};
use ottla_wire::remote::RemoteLogRecord;
use ottla_wire::{KafkaString, Uuid};

const PARTITION: PartitionId = PartitionId { topic: Uuid::from_halves(1, 1), index: 0 };
pub(crate) const BATCH_BYTES: usize = 10_000;
pub(crate) const SEGMENT_FILE: &str = "/data/orders-0/00000000000000000000.log";

pub(crate) struct Rig {
    pub(crate) disk: SimDisk,
    pub(crate) log: RefCell<Log>,
    pub(crate) catalog: RefCell<Catalog>,
    pub(crate) objects: RefCell<BTreeMap<String, Bytes>>,
    /// The downloads that have run.
    pub(crate) downloads: Cell<usize>,
    pub(crate) now: Cell<Timestamp>,
    /// The offset of an order that comes during the next upload.
    pub(crate) late_order: Cell<Option<i64>>,
    cache: Arc<Cache>,
    erased: RefCell<Arc<Offsets>>,
    settings: TierSettings,
    topic: KafkaString,
    ids: Cell<u64>,
}

/// The batch at an offset.
pub(crate) fn batch(offset: i64) -> Vec<u8> {
    let settings = BatchSettings {
        base_offset: Offset(offset),
        partition_leader_epoch: LeaderEpoch(0),
        ..BatchSettings::default()
    };
    let mut builder = BatchBuilder::new(settings);
    builder
        .append(&NewRecord {
            timestamp: Timestamp(offset),
            key: None,
            value: Some(&[b'v'; 9928]),
            headers: &[],
        })
        .expect("fits");
    builder.build(&mut Compressor::new()).expect("builds")
}

pub(crate) fn run<T>(step: impl Future<Output = T>) -> T {
    step.now_or_never().expect("nothing waits")
}

impl Rig {
    /// A log with one rolled segment of six batches. The cache has pieces of one and a half batches.
    pub(crate) fn new(layout: Layout) -> Self {
        let (disk, now) = (SimDisk::new(1, &SimClock::new(1000)), Timestamp(1000));
        let tier = TierConfig {
            local_retention_ms: None,
            local_retention_bytes: Some(0),
            copies: true,
            copy_lag_ms: Some(0),
            copy_lag_bytes: None,
        };
        let options = OpenOptions {
            config: Arc::new(LogConfig {
                tiering: Tiering::On(tier),
                retention_ms: None,
                index_interval_bytes: 15_000,
                ..LogConfig::default()
            }),
            clean_shutdown: true,
            recovery_point: Offset(0),
            log_start_offset: Offset(0),
            was_compacted: false,
            topic_id: None,
            now,
        };
        let (mut log, _) =
            Log::open(Arc::new(disk.clone()), Path::new("/data/orders-0"), &options).expect("opens");
        for offset in 0..6 {
            log.append_as_follower(
                &batch(offset),
                &FollowerAppendOptions { leader_epoch: LeaderEpoch(0), now },
            )
            .expect("appends");
        }
        assert_eq!(log.size(), 6 * BATCH_BYTES as u64);
        log.roll(now).and_then(|()| log.flush(now)).expect("rolls");
        log.update_high_watermark(log.log_end_offset_metadata());
        let options = CacheOptions {
            dir: "/cache".into(),
            piece_bytes: 15_000,
            ahead_bytes_max: 0,
            retention_ms: None,
        };
        Self {
            cache: Cache::open(Arc::new(disk.clone()), options, 1 << 20).expect("opens"),
            disk,
            erased: RefCell::default(),
            log: RefCell::new(log),
            catalog: RefCell::default(),
            objects: RefCell::default(),
            downloads: Cell::new(0),
            now: Cell::new(now),
            late_order: Cell::new(None),
            settings: TierSettings { broker: 1, layout, abandoned_copy_ms: 1000, delete_delay_ms: 0 },
            topic: "orders".into(),
            ids: Cell::new(0),
        }
    }

    /// The same, with that segment only in the store.
    pub(crate) fn copied(layout: Layout) -> Self {
        let (rig, mut copier) = (Self::new(layout), Copier::default());
        assert_eq!([(); 2].map(|()| run(copier.copy_next(&rig))), [Ok(Some(60_000)), Ok(None)]);
        assert_eq!(rig.log.borrow_mut().delete_old_segments(rig.now()).expect("deletes"), 1);
        rig
    }

    /// The key and the bytes of the object with this suffix.
    pub(crate) fn object(&self, suffix: &str) -> (String, Bytes) {
        self.objects.borrow().clone().into_iter().find(|(key, _)| key.ends_with(suffix)).expect("exists")
    }

    pub(crate) fn pass(&self, ms: i64) {
        self.now.set(Timestamp(self.now().0 + ms));
    }

    /// Erases the records at these offsets.
    pub(crate) fn order(&self, offsets: &[i64]) {
        self.order_in_epoch(offsets, 0);
    }

    pub(crate) fn order_in_epoch(&self, offsets: &[i64], epoch: i32) {
        let order =
            offsets.iter().map(|offset| Run::of_record(Offset(*offset), LeaderEpoch(epoch))).collect();
        self.erased.replace(Arc::new(self.erased().union(&order)));
    }

    /// How far all orders have come.
    pub(crate) fn progress(&self) -> String {
        let (segments, erased, tiering) =
            (self.segments(), self.erased(), self.log.borrow().config().tiering);
        let view = ErasureView {
            partition: PARTITION,
            segments: &segments,
            erased: &erased,
            tiering,
            cache: &self.cache,
        };
        match view.progress(&erased) {
            progress if progress.is_done => "done".to_owned(),
            progress if progress.has_failed => format!("failed: {}", progress.cause),
            progress => progress.cause.to_string(),
        }
    }

    pub(crate) fn trim(&self) {
        self.cache.trim(1 << 20, self.now(), |segment| self.segments().get(segment.id).is_some());
    }

    pub(crate) fn cached_files(&self) -> usize {
        self.disk.list(self.cache.dir()).expect("lists").len()
    }

    /// One read, and the downloads that it has queued.
    pub(crate) fn attempt(&self, offset: i64) -> Result<Vec<u8>, Unavailable> {
        let (log, segments) = (LogView::of(&self.log.borrow()), self.segments());
        let options = ReadOptions {
            start_offset: Offset(offset),
            bytes_max: 100_000,
            min_one_message: true,
            isolation: FetchIsolation::HighWatermark,
        };
        let read = self.cache.read(
            &RemoteRead {
                log: &log,
                segments: &segments,
                options,
                visible_end: log.high_watermark,
                now: self.now(),
            },
            |_, _| None,
        );
        while let Some(download) = self.cache.next_download(true, self.now()) {
            self.downloads.set(self.downloads.get() + 1);
            drop(run(self.cache.download(self, &download)));
        }
        let RemoteRecords::Found(found) = read? else { panic!("offset {offset} is skipped") };
        let slice = found.slice.expect("has a batch");
        let mut bytes = vec![0; slice.len as usize];
        slice.file.read_exact_at(&mut bytes, slice.position.into()).expect("is readable");
        Ok(bytes)
    }

    /// Reads as a consumer does, up to the end or the first failure. Returns the offset that it has reached, and that failure.
    pub(crate) fn consume(&self, mut offset: i64) -> (i64, Option<String>) {
        for _ in 0..100 {
            match self.attempt(offset) {
                Ok(bytes) => {
                    let expected: Vec<u8> = (offset..6).flat_map(batch).collect();
                    assert_eq!(bytes, expected[..bytes.len()]);
                    offset += (bytes.len() / BATCH_BYTES) as i64;
                }
                Err(Unavailable::Pending) => {}
                Err(error) => return (offset, Some(error.to_string())),
            }
            if offset == 6 {
                return (offset, None);
            }
        }
        panic!("the consumer waits for ever at offset {offset}")
    }
}

impl Objects for Rig {
    fn settings(&self) -> &TierSettings {
        &self.settings
    }

    fn now(&self) -> Timestamp {
        self.now.get()
    }

    async fn blocking<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        work()
    }

    async fn get(&self, key: &str) -> Result<Bytes, TierError> {
        self.objects
            .borrow()
            .get(key)
            .cloned()
            .ok_or_else(|| TierError::Missing(format!("{key} does not exist")))
    }

    async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Vec<Bytes>, TierError> {
        let bytes = self.get(key).await?;
        let part = bytes.get(range.start as usize..range.end as usize);
        Ok(vec![bytes.slice_ref(part.ok_or_else(|| TierError::Missing(format!("{key} is too short")))?)])
    }
}

impl Tier for Rig {
    fn partition(&self) -> (PartitionId, &KafkaString) {
        (PARTITION, &self.topic)
    }

    fn new_id(&self) -> Uuid {
        self.ids.set(self.ids.get() + 1);
        Uuid::from_halves(7, self.ids.get())
    }

    fn segments(&self) -> Arc<Segments> {
        self.catalog.borrow().segments(PARTITION)
    }

    fn erased(&self) -> Arc<Offsets> {
        Arc::clone(&self.erased.borrow())
    }

    fn cache(&self) -> Arc<Cache> {
        Arc::clone(&self.cache)
    }

    async fn with_leader_log<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Log) -> T + Send + 'static,
    ) -> Result<T, TierError> {
        Ok(work(&mut self.log.borrow_mut()))
    }

    fn topic_exists(&self) -> bool {
        true
    }

    async fn confirm_metadata(&self) -> Result<(), TierError> {
        Ok(())
    }

    async fn read_to_end(&self) -> Result<(), TierError> {
        Ok(())
    }

    async fn write(&self, records: Vec<RemoteLogRecord>) -> Result<(), TierError> {
        records.iter().for_each(|record| self.catalog.borrow_mut().apply(record));
        Ok(())
    }

    async fn upload(&self, key: &str, mut parts: LogParts) -> Result<LogParts, TierError> {
        if let Some(offset) = self.late_order.take() {
            self.order(&[offset]);
        }
        let mut bytes = Vec::new();
        while !parts.is_done() {
            bytes.extend(parts.next_part()?);
        }
        self.put(key, bytes.into()).await.map(|()| parts)
    }

    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), TierError> {
        self.objects.borrow_mut().insert(key.to_owned(), bytes);
        Ok(())
    }

    async fn delete(&self, key: &str) -> Result<(), TierError> {
        self.objects.borrow_mut().remove(key);
        Ok(())
    }
}
