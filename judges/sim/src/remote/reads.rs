//! Consumers of the replicas in sync. They read as the broker does, and compare with the truth.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_log::log::{FetchIsolation, LogHandle, LogRead, LogSlice, ReadError, ReadOptions, lock};
use ottla_log::offsets::LogOffsetMetadata;
use ottla_record::{Batches, LeaderEpoch, Offset, Timestamp};
use ottla_tiered::{Cache, LogView, RemoteRead, RemoteRecords, Segments, Unavailable};

use super::erasure::check_filtered;
use super::truth::{Batch, Content};
use super::world::{World, text};

/// A replica as a consumer meets it.
pub(super) struct Source {
    pub(super) node: usize,
    pub(super) log: LogHandle,
    pub(super) cache: Arc<Cache>,
    pub(super) segments: Arc<Segments>,
}

/// The outer error is a broken rule, the inner one a reason to try again.
pub(super) type Attempt<T> = Result<Result<T, Unavailable>, String>;

pub(super) fn bytes_of(slice: &LogSlice) -> Result<Vec<u8>, String> {
    let mut bytes = vec![0; slice.len as usize];
    slice.file.read_exact_at(&mut bytes, slice.position.into()).map_err(text)?;
    Ok(bytes)
}

pub(super) fn visible_end(log: &LogHandle, isolation: FetchIsolation) -> Offset {
    match isolation {
        FetchIsolation::TransactionCommitted => lock(log).last_stable_offset(),
        FetchIsolation::HighWatermark | FetchIsolation::LogEnd => lock(log).high_watermark(),
    }
}

impl World {
    /// A node with its own cache and catalog, if it is in sync and ready.
    pub(super) fn source(&self, node: usize) -> Option<Source> {
        let own = &self.nodes[node];
        let log = self.current_log(node).filter(|_| self.in_sync[node] && own.is_ready)?;
        Some(Source {
            node,
            log,
            cache: Arc::clone(&own.cache),
            segments: own.catalog.segments(self.partition()),
        })
    }

    /// Reads at an offset below the visible end. Returns the offset to go on at.
    pub(super) fn read(
        &mut self,
        source: &Source,
        offset: Offset,
        isolation: FetchIsolation,
    ) -> Attempt<Offset> {
        let options = ReadOptions {
            start_offset: offset,
            bytes_max: *self.dice.pick(&[1, 250, 5000]),
            min_one_message: true,
            isolation,
        };
        let end = visible_end(&source.log, isolation);
        let local = lock(&source.log).read(&options);
        let is_remote = matches!(local, Err(ReadError::Remote(_)));
        let read = if is_remote {
            let log = LogView::of(&lock(&source.log));
            let read = RemoteRead {
                log: &log,
                segments: &source.segments,
                options,
                visible_end: end,
                now: self.now(),
            };
            let local_aborts = |from, upper_bound| {
                (from >= log.local_start)
                    .then(|| lock(&source.log).aborted_transactions(from, upper_bound).ok())?
            };
            match source.cache.read(&read, local_aborts) {
                Ok(RemoteRecords::Found(read)) => read,
                // A batch is not sent if the visible end lies within it.
                Ok(RemoteRecords::NoneBelow(_)) => LogRead {
                    fetch_offset: LogOffsetMetadata::offset_only(offset),
                    slice: None,
                    first_batch_incomplete: false,
                    aborted_transactions: None,
                },
                Err(unavailable) => return Ok(Err(unavailable)),
            }
        } else {
            local.map_err(text)?
        };
        let node = source.node;
        self.note(|| {
            format!("node {node} is read at {offset}, {isolation:?}: {:?}", read.aborted_transactions)
        });
        let checked = self
            .check_read(&read, offset, end)
            .map_err(|what| format!("a read at offset {offset} of node {node}: {what}"));
        let (next, aborted, filtered) = checked?;
        self.stats.erased_reads += filtered;
        if let Some(slice) = read.slice.filter(|_| is_remote) {
            self.stats.remote_reads += 1;
            self.stats.remote_aborted += aborted;
            let (bytes, held) = (bytes_of(&slice)?, &mut self.nodes[node].held);
            held.drain(..held.len().saturating_sub(3));
            held.push((slice, bytes));
        }
        Ok(Ok(next))
    }

    /// Returns the offset behind the whole batches, how many of them are aborted, and how many lack erased records.
    fn check_read(&self, read: &LogRead, offset: Offset, end: Offset) -> Result<(Offset, u64, u64), String> {
        let mut expected = self.truth.from(offset.0).iter().take_while(|batch| batch.next() <= end.0);
        let Some(slice) = &read.slice else {
            return expected.next().map_or(Ok((end, 0, 0)), |_| Err("it is empty".to_owned()));
        };
        let (bytes, mut batches) = (bytes_of(slice)?, Vec::new());
        let (mut rest, mut filtered, erased) = (&bytes[..], 0, &self.newest().erased);
        while !rest.is_empty() {
            let batch = expected.next().ok_or_else(|| format!("it goes beyond offset {end}"))?;
            if erased.touches_batch(Offset(batch.base), Offset(batch.next() - 1), LeaderEpoch(batch.epoch)) {
                let Some(Ok(found)) = Batches::new(rest).next() else { break };
                filtered += u64::from(check_filtered(found.as_bytes(), batch, erased)?);
                batches.push(&**batch);
                rest = &rest[found.size_in_bytes()..];
                continue;
            }
            let len = batch.bytes.len().min(rest.len());
            if rest[..len] != batch.bytes[..len] {
                return Err(format!("the batch at offset {} has other bytes", batch.base));
            }
            batches.extend((len == batch.bytes.len()).then_some(&**batch));
            rest = &rest[len..];
        }
        let next = batches.last().ok_or("it has no whole batch")?.next();
        Ok((Offset(next), self.check_transactions(read, &batches)?, filtered))
    }

    /// Skips batches as a consumer does, by the list of aborted transactions. Returns how many.
    fn check_transactions(&self, read: &LogRead, batches: &[&Batch]) -> Result<u64, String> {
        let Some(mut listed) = read.aborted_transactions.clone() else { return Ok(0) };
        let (mut aborting, mut skipped) = (BTreeSet::new(), 0);
        for batch in batches {
            aborting.extend(
                listed
                    .extract_if(.., |aborted| aborted.first_offset.0 < batch.next())
                    .map(|aborted| aborted.producer_id.0),
            );
            if batch.content == Content::Marker && batch.aborts {
                aborting.remove(&batch.producer);
            }
            // A replica that has started above a batch knows nothing of its transaction.
            if batch.is_in_transaction() && batch.base >= self.truth.given_up {
                if aborting.contains(&batch.producer) != batch.aborts {
                    let wrong = if batch.aborts { "sees the aborted" } else { "skips the committed" };
                    return Err(format!("a consumer {wrong} batch at offset {}", batch.base));
                }
                skipped += u64::from(batch.aborts);
            }
        }
        Ok(skipped)
    }

    /// Searches the remote part for a time.
    pub(super) fn search(&mut self, source: &Source, timestamp: Timestamp) -> Attempt<()> {
        let log = LogView::of(&lock(&source.log));
        let found = match source.cache.offset_for_timestamp(&log, &source.segments, timestamp, self.now()) {
            Ok(found) => found.map(|found| (found.offset.0, found.timestamp.0)),
            Err(unavailable) => return Ok(Err(unavailable)),
        };
        self.stats.remote_searches += u64::from(found.is_some());
        let expected = self.truth.search(log.log_start.0, timestamp.0, |offset, epoch| {
            // An erased record may be there or not.
            found.is_some_and(|found| found.0 == offset.0) || !self.newest().erased.contains(offset, epoch)
        });
        let is_local = found.is_none() && expected.is_none_or(|(offset, _)| offset >= log.local_start.0);
        if found == expected || is_local || log.log_start.0 < self.truth.compared_from {
            return Ok(Ok(()));
        }
        Err(format!("node {} finds {found:?} for the time {timestamp} instead of {expected:?}", source.node))
    }

    /// A time near that of a random record.
    pub(super) fn draw_time(&mut self) -> Timestamp {
        let time =
            if self.truth.batches.is_empty() { 1 } else { self.dice.pick(&self.truth.batches).timestamps[0] };
        Timestamp(time + self.dice.below(3) as i64 - 1)
    }

    pub(super) fn check_held(&self, node: usize) -> Result<(), String> {
        for (slice, bytes) in &self.nodes[node].held {
            if bytes_of(slice)? != *bytes {
                return Err(format!("a slice of node {node} has changed while it was held"));
            }
        }
        Ok(())
    }
}
