//! Searches the logs of the surrounding node with several threads. Each thread takes one unit of the partitions after the other, reads its
//! batches from the disk, and only decodes records that contain the bytes of the search.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};

use ottla_client::admin::IsolationLevel;
use ottla_record::{Batch, Batches, Decompressor, Magic, Record};
use parking_lot::Mutex;
use rustix::process::nice;
use serde_json::Value;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use super::Services;
use super::decoder::{Decoder, RawRecord};
use super::messages::Selection;
use crate::core::content::Content;
use crate::core::filter::RawHeader;
use crate::core::merge::Dated;
use crate::core::needle::Needle;
use crate::core::units::Unit;
use crate::server::HostNode;
use crate::server::error::ApiError;

/// Linux's lowest priority, so that searches do not slow down clients of the node.
const LOWEST_PRIORITY: i32 = 19;

/// The maximum size of a decompressed batch; larger ones are skipped.
const DECOMPRESSED_BYTES_MAX: usize = 256 << 20;

/// The state that the threads of a search share.
pub(super) struct Scan {
    services: Arc<Services>,
    node: Arc<dyn HostNode>,
    selection: Selection,
    needles: Vec<Needle>,
    /// Whether records may have schemas. Then the bytes of a matching record need not contain the text of the search.
    has_schemas: bool,
    /// Offsets at which the search of a partition ended early: it has found enough, or the node does not have the rest.
    ends: Mutex<BTreeMap<i32, i64>>,
    /// The units of all partitions.
    pub(super) units: Vec<Unit>,
    /// The index of the next unit for a thread.
    next: AtomicUsize,
    /// Offsets that were read.
    pub(super) read: AtomicI64,
}

/// The result of a unit.
#[derive(Debug)]
pub(super) struct Done {
    /// The index of the unit.
    pub(super) index: usize,
    /// The matching records, as JSON for the page.
    pub(super) records: Vec<Dated<Value>>,
    /// Where the search ended; before the end of the unit if it has found enough.
    pub(super) end: i64,
    /// Whether it ended because the node cannot read the rest.
    pub(super) is_unread: bool,
    /// The timestamp of the last searched batch.
    pub(super) time: Option<i64>,
}

/// The state of one thread.
struct Tools {
    runtime: Handle,
    buffer: Vec<u8>,
    decompressor: Decompressor,
    decoder: Decoder,
    done: mpsc::Sender<Done>,
}

impl Scan {
    pub(super) async fn new(
        services: &Arc<Services>,
        node: Arc<dyn HostNode>,
        selection: &Selection,
        units: Vec<Unit>,
    ) -> Arc<Self> {
        let has_schemas = match &selection.schemas {
            _ if selection.decodes_all() => true,
            None => false,
            Some(schemas) => {
                let subjects = schemas.registry().request("GET", "/subjects?deleted=true", None).await;
                !subjects.is_ok_and(|subjects| subjects.as_array().is_some_and(Vec::is_empty))
            }
        };
        Arc::new(Self {
            services: Arc::clone(services),
            node,
            selection: selection.clone(),
            needles: selection.filter.needles(),
            has_schemas,
            ends: Mutex::default(),
            units,
            next: AtomicUsize::new(0),
            read: AtomicI64::new(0),
        })
    }

    /// Starts the threads. They end after the last unit, or when the receiver is dropped.
    pub(super) fn start(
        self: &Arc<Self>,
        threads: usize,
        waiting_max: usize,
    ) -> Result<mpsc::Receiver<Done>, ApiError> {
        let (done, receiver) = mpsc::channel(waiting_max);
        for _ in 0..threads.min(self.units.len()) {
            let (scan, done) = (Arc::clone(self), done.clone());
            let tools = Tools {
                runtime: Handle::current(),
                buffer: Vec::new(),
                decompressor: Decompressor::with_limit(DECOMPRESSED_BYTES_MAX),
                decoder: self.selection.decoder(),
                done,
            };
            let thread = std::thread::Builder::new().name("console-search".to_owned());
            let started = thread.spawn(move || scan.run(tools));
            started.map_err(|error: io::Error| {
                ApiError::new(503, format!("cannot start a search thread: {error}"))
            })?;
        }
        Ok(receiver)
    }

    fn run(&self, mut tools: Tools) {
        if let Err(error) = nice(LOWEST_PRIORITY) {
            tracing::debug!(%error, "cannot lower the priority of a search thread; it runs with normal priority");
        }
        loop {
            let index = self.next.fetch_add(1, Ordering::Relaxed);
            let Some(unit) = self.units.get(index).filter(|_| !tools.done.is_closed()) else { break };
            // Searches at the same time take turns. The semaphore is never closed.
            let turn = tools.runtime.block_on(self.services.search_turns.acquire());
            let done = self.search(index, unit, &mut tools);
            drop(turn);
            if tools.done.blocking_send(done).is_err() {
                break;
            }
        }
    }

    fn search(&self, index: usize, unit: &Unit, tools: &mut Tools) -> Done {
        let mut done = Done { index, records: Vec::new(), end: unit.first, is_unread: false, time: None };
        let partition = unit.partition.partition;
        if self.ends.lock().get(&partition).is_some_and(|end| *end < unit.first) {
            return done;
        }
        while done.end < unit.end && !self.is_enough(&done) && !tools.done.is_closed() {
            let mut buffer = std::mem::take(&mut tools.buffer);
            let (first, mut next) = (done.end, done.end);
            let len = self.node.read_log(&unit.partition, first, &mut buffer);
            for batch in Batches::new(&buffer[..len.unwrap_or_default()]).map_while(Result::ok) {
                // Only a fetch tells whether a transaction was aborted.
                if batch.attributes.is_transactional()
                    && self.selection.place.isolation == IsolationLevel::ReadCommitted
                {
                    break;
                }
                self.search_batch(&batch, unit, tools, &mut done);
                next = next.max(batch.next_offset().0);
                done.time = Some(batch.max_timestamp.0).filter(|time| *time >= 0);
            }
            tools.buffer = buffer;
            done.end = next.min(unit.end);
            self.read.fetch_add(done.end - first, Ordering::Relaxed);
            if next == first {
                done.is_unread = true;
                break;
            }
        }
        if self.is_enough(&done) {
            done.end = done.records.last().map_or(done.end, |last| last.offset + 1);
            done.time = None;
        }
        if done.end < unit.end {
            let mut ends = self.ends.lock();
            let end = ends.entry(partition).or_insert(done.end);
            *end = done.end.min(*end);
        }
        done
    }

    /// Whether the unit has enough records for a whole page.
    fn is_enough(&self, done: &Done) -> bool {
        done.records.len() >= self.selection.limit
    }

    fn search_batch(&self, batch: &Batch<'_>, unit: &Unit, tools: &mut Tools, done: &mut Done) {
        if batch.attributes.is_control() || !self.may_hold(batch, &mut tools.decompressor) {
            return;
        }
        // Skips a damaged batch.
        let Ok(records) = batch.records(&mut tools.decompressor) else { return };
        for record in records.map_while(Result::ok) {
            let (offset, time) = (record.offset.0, record.timestamp.0);
            let is_wanted = (unit.first..unit.end).contains(&offset) && self.selection.has_time(time);
            if !is_wanted || self.is_enough(done) || !self.may_be_found(&record) {
                continue;
            }
            let raw = RawRecord {
                partition: unit.partition.partition,
                offset,
                time,
                key: record.key,
                value: record.value,
                headers: record.headers.iter().map(|header| (header.key, header.value)).collect(),
            };
            let record = tools.runtime.block_on(tools.decoder.read(raw));
            if record.matches(&self.selection.filter) {
                done.records.push(Dated { offset, time, record: record.to_json(self.selection.bytes_max) });
            }
        }
    }

    /// Whether the bytes of a batch may contain a matching record.
    fn may_hold(&self, batch: &Batch<'_>, decompressor: &mut Decompressor) -> bool {
        if self.has_schemas || self.needles.is_empty() || batch.magic != Magic::V2 {
            return true;
        }
        let bytes = match batch.attributes.codec() {
            Ok(codec) if batch.attributes.is_compressed() => {
                decompressor.decompress(codec, batch.records_bytes())
            }
            _ => Ok(batch.records_bytes()),
        };
        bytes.is_ok_and(|bytes| self.needles.iter().all(|needle| needle.is_in(bytes)))
    }

    /// Whether a record matches, or may match after it is decoded with its schema.
    fn may_be_found(&self, record: &Record<'_>) -> bool {
        if self.selection.decodes_all() {
            return true;
        }
        // The schema id is in a header, or in the first five bytes, which begin with 0.
        let is_by_schema = |part: Option<&[u8]>| part.is_some_and(|bytes| bytes.first() == Some(&0));
        if self.has_schemas
            && (is_by_schema(record.key) || is_by_schema(record.value) || !record.headers.is_empty())
        {
            return true;
        }
        let headers: Vec<RawHeader<'_>> =
            record.headers.iter().map(|header| (header.key, header.value)).collect();
        let is_there = |needle: &Needle| {
            let mut named = headers.iter().flat_map(|(name, value)| [Some(*name), *value]);
            [record.key, record.value].into_iter().flatten().any(|bytes| needle.is_in(bytes))
                || named.any(|bytes| bytes.is_some_and(|bytes| needle.is_in(bytes)))
        };
        self.needles.iter().all(is_there)
            && self.selection.filter.matches(&Content::of(record.key), &Content::of(record.value), &headers)
    }
}
