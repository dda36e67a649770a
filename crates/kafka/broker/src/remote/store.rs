//! Requests to the store: counted, paced, and reported while they have no answer.

use std::cell::Cell;
use std::ops::Range;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_object_stores::{StoreError, StoreErrorKind, Upload};
use ottla_record::Timestamp;
use ottla_tiered::{LogParts, Objects, TierError, TierSettings};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::problems::Subject;
use super::tasks::Worker;

/// A request without an answer for so long is reported.
const SLOW: Duration = Duration::from_secs(5);

/// The most parts of one upload that are sent at once.
const PARTS_AT_ONCE: usize = 3;

/// Spreads bytes over time.
#[derive(Debug, Default)]
pub(super) struct Pace {
    /// When the bytes so far will have been paid for.
    paid: Cell<Option<Instant>>,
}

impl Pace {
    /// Waits until these bytes may go.
    pub(super) async fn take(&self, bytes: u64, bytes_per_second: i64) {
        if bytes_per_second == i64::MAX {
            return self.paid.set(None);
        }
        let start = self.paid.get().unwrap_or_else(Instant::now).max(Instant::now());
        self.paid.set(Some(start + Duration::from_secs_f64(bytes as f64 / bytes_per_second as f64)));
        tokio::time::sleep_until(start).await;
    }
}

/// The store, for one action on one partition.
#[derive(Clone)]
pub(super) struct Requests {
    pub(super) worker: Rc<Worker>,
    pub(super) subject: Subject,
}

impl Requests {
    pub(super) async fn run<T>(
        &self,
        kind: &'static str,
        request: impl Future<Output = Result<T, StoreError>>,
    ) -> Result<T, TierError> {
        let (remote, began) = (&self.worker.remote, Instant::now());
        let mut request = pin!(request);
        let result = loop {
            if let Ok(result) = tokio::time::timeout(SLOW, &mut request).await {
                break result;
            }
            let (store, seconds) = (&remote.settings.store, began.elapsed().as_secs());
            remote.problems.note(
                &self.subject,
                format!("{store} has not responded to a {kind} request for {seconds} s"),
            );
        };
        *remote.requests.lock().entry((kind, result.is_ok())).or_default() += 1;
        result.map_err(|error| match error.kind {
            StoreErrorKind::NotFound | StoreErrorKind::TooShort => TierError::Missing(error.message),
            _ => TierError::Failed(error.message),
        })
    }

    /// Writes an object, as long as `goes_on` says so.
    pub(super) async fn upload(
        &self,
        key: &str,
        parts: LogParts,
        goes_on: impl Fn() -> bool,
    ) -> Result<LogParts, TierError> {
        let store = &self.worker.remote.store;
        let (parts, first) = self.next_part(parts).await?;
        if parts.is_done() {
            return self.run("put", store.put(key, first)).await.map(|()| parts);
        }
        let mut upload = self.run("put", store.upload(key)).await?;
        match self.send_parts(&mut upload, parts, first, goes_on).await {
            Ok(parts) => self.run("put", upload.finish()).await.map(|()| parts),
            Err(error) => {
                // If this fails too, a lifecycle rule of the bucket removes the parts.
                let _ = self.run("delete", upload.abort()).await;
                Err(error)
            }
        }
    }

    async fn send_parts(
        &self,
        upload: &mut Upload,
        mut parts: LogParts,
        mut part: Bytes,
        goes_on: impl Fn() -> bool,
    ) -> Result<LogParts, TierError> {
        let mut sending = JoinSet::new();
        loop {
            let (requests, sent) = (self.clone(), upload.part(part));
            sending.spawn_local(async move { requests.run("put", sent).await });
            while (parts.is_done() || sending.len() >= PARTS_AT_ONCE)
                && let Some(sent) = sending.join_next().await
            {
                sent.map_err(TierError::failed)??;
            }
            if parts.is_done() {
                return Ok(parts);
            }
            if !goes_on() {
                return Err(TierError::NotLeader);
            }
            (parts, part) = self.next_part(parts).await?;
        }
    }

    /// Reads a part when there is memory for it, and returns it when the rate allows.
    async fn next_part(&self, mut parts: LogParts) -> Result<(LogParts, Bytes), TierError> {
        /// Gives its memory back when the store's client has dropped it.
        struct Part {
            bytes: Bytes,
            _memory: tokio::sync::OwnedSemaphorePermit,
        }
        impl AsRef<[u8]> for Part {
            fn as_ref(&self) -> &[u8] {
                &self.bytes
            }
        }
        let worker = &self.worker;
        let memory = Arc::clone(&worker.parts).acquire_owned().await.map_err(TierError::failed)?;
        let (parts, bytes) = self.blocking(move || parts.next_part().map(|bytes| (parts, bytes))).await?;
        let rate =
            worker.broker.partitions.config().keys.remote_log.remote_log_manager_copy_max_bytes_per_second;
        let rate = worker.remote.settings.upload_bytes_per_second.map_or(rate, |limit| limit.min(rate));
        worker.copy_pace.take(bytes.len() as u64, rate).await;
        Ok((parts, Bytes::from_owner(Part { bytes, _memory: memory })))
    }
}

impl Objects for Requests {
    fn settings(&self) -> &TierSettings {
        &self.worker.remote.settings.tier
    }

    fn now(&self) -> Timestamp {
        self.worker.remote.now()
    }

    async fn blocking<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        blocking(work).await
    }

    async fn get(&self, key: &str) -> Result<Bytes, TierError> {
        self.run("get", self.worker.remote.store.get(key)).await
    }

    async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Vec<Bytes>, TierError> {
        let rate = self
            .worker
            .broker
            .partitions
            .config()
            .keys
            .remote_log
            .remote_log_manager_fetch_max_bytes_per_second;
        self.worker.read_pace.take(range.end - range.start, rate).await;
        self.run("get", self.worker.remote.store.get_range(key, range)).await
    }
}

/// Runs work on a thread that may wait for the disk.
pub(super) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await.map_err(tokio::task::JoinError::try_into_panic) {
        Ok(value) => value,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime is ending.
        Err(Err(_)) => std::future::pending().await,
    }
}
