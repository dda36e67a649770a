//! Reads of requests and fetchers below the local start of a log. None of them waits for the store.

use std::sync::Arc;

use ottla_log::log::{ReadOptions, RemoteStart};
use ottla_log::offsets::TimestampAndOffset;
use ottla_record::{Offset, Timestamp};
use ottla_tiered::{LogView, RemoteRead, RemoteRecords, RemoteSegment, Segments, Unavailable};
use ottla_wire::ErrorCode;
use tokio::sync::watch;

use super::problems::Subject;
use super::{Action, RemoteTier};
use crate::partitions::Partition;

/// Ends when a download has ended since a read began.
#[derive(Debug, Clone)]
pub struct Arrival(watch::Receiver<u64>);

impl Arrival {
    pub async fn done(mut self) {
        if self.0.changed().await.is_err() {
            std::future::pending().await
        }
    }
}

/// Why remote records cannot be read now. Clients try again after each of these.
#[derive(Debug, thiserror::Error)]
pub enum RemoteFailure {
    #[error("the records are being fetched from remote storage")]
    Pending(Arrival),
    #[error("this broker has not read the metadata of remote segments yet")]
    NotReady,
    #[error("{0}")]
    Failed(String),
}

impl RemoteFailure {
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Pending(_) | Self::NotReady => ErrorCode::ReplicaNotAvailable,
            Self::Failed(_) => ErrorCode::KafkaStorageError,
        }
    }
}

impl RemoteTier {
    /// The remote segments of a partition; `None` until the metadata topic is read.
    pub fn segments(&self, partition: &Partition) -> Option<Arc<Segments>> {
        self.metadata.segments(partition.remote_id())
    }

    /// Whether a partition of the metadata topic has a record that cannot be read.
    pub(crate) fn is_list_damaged(&self, index: i32) -> bool {
        self.metadata.is_damaged(index)
    }

    /// Reads from the cache. The reader sees the records below `visible_end`.
    pub(crate) fn read(
        &self,
        partition: &Partition,
        log: &LogView,
        options: ReadOptions,
        visible_end: Offset,
    ) -> Result<RemoteRecords, RemoteFailure> {
        let local_aborts = |from, upper_bound| {
            partition.with_log(|log| {
                (from >= log.local_start_offset()).then(|| log.trusted_aborts(from, upper_bound).ok()?)?
            })
        };
        self.ask_cache(partition, |segments| {
            self.cache
                .read(&RemoteRead { log, segments, options, visible_end, now: self.now() }, local_aborts)
        })
    }

    /// The first record with the largest timestamp, unless the disk has a larger one than the store.
    pub(crate) fn offset_of_max_timestamp(
        &self,
        partition: &Partition,
        log: &LogView,
        local: Timestamp,
    ) -> Result<Option<TimestampAndOffset>, RemoteFailure> {
        self.ask_cache(partition, |segments| {
            self.cache.offset_of_max_timestamp(log, segments, local, self.now())
        })
    }

    /// The first record below the local start whose timestamp is at or above `timestamp`.
    pub(crate) fn offset_for_timestamp(
        &self,
        partition: &Partition,
        log: &LogView,
        timestamp: Timestamp,
    ) -> Result<Option<TimestampAndOffset>, RemoteFailure> {
        self.ask_cache(partition, |segments| {
            self.cache.offset_for_timestamp(log, segments, timestamp, self.now())
        })
    }

    /// The state with which a follower starts behind a segment.
    pub(crate) fn start_behind(
        &self,
        partition: &Partition,
        segment: &Arc<RemoteSegment>,
        log_start: Offset,
    ) -> Result<RemoteStart, RemoteFailure> {
        let start = self.ask_cache(partition, |segments| {
            let start = self.cache.start_behind(segment, log_start, self.now())?;
            Ok(super::recovery::with_older_epochs(start, segments))
        });
        self.count(&segment.topic, |counts| {
            counts.follower_starts += u64::from(start.is_ok());
            counts.follower_start_errors += u64::from(matches!(start, Err(RemoteFailure::Failed(_))));
        });
        start
    }

    fn ask_cache<T>(
        &self,
        partition: &Partition,
        ask: impl FnOnce(&Segments) -> Result<T, Unavailable>,
    ) -> Result<T, RemoteFailure> {
        let arrival = Arrival(self.arrivals.subscribe());
        let answer = ask(&*self.segments(partition).ok_or(RemoteFailure::NotReady)?);
        if self.cache.counts().queued > 0 {
            self.has_downloads.notify_one();
        }
        let subject = Subject {
            action: Action::Read,
            topic: partition.topic().name.clone(),
            partition: partition.index(),
        };
        match answer {
            Ok(value) => {
                self.problems.clear(&subject);
                Ok(value)
            }
            Err(Unavailable::Pending) => Err(RemoteFailure::Pending(arrival)),
            Err(error) => {
                self.problems.note(&subject, error.to_string());
                Err(RemoteFailure::Failed(error.to_string()))
            }
        }
    }
}
