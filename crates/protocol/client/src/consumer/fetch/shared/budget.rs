//! Divides the memory of the read layer, and counts what services hold of it.
//!
//! The share of a poll shrinks as the budget fills, but never below a small minimum, so a stalled client blocks no other reader. Only a record
//! above that minimum has to wait. While memory for these is short, services must move the output of slow clients out of it.

use std::collections::BTreeMap;
use std::fmt;
use std::future::{pending, poll_fn};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use super::ReaderKind;

const BYTES_MIN: usize = 4 << 20;
const CACHE_BYTES_MAX: usize = 512 << 20;

/// One poll gets this fraction of the free memory, within the limits below.
const SHARES: usize = 16;
const CLIENT_SHARE_MIN: usize = 32 << 10;
const CLIENT_SHARE_MAX: usize = 256 << 10;
const JOB_SHARE_MIN: usize = 256 << 10;
const JOB_SHARE_MAX: usize = 4 << 20;
const LOOKUP_SHARE: usize = 128 << 10;

/// A queue for memory that has not moved for this time waits for stalled clients.
const STANDSTILL_MAX: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct Budget {
    pub(super) cache_bytes: usize,
    /// Responses that are in flight, or that their reader has not seen yet.
    pub(super) responses: ByteSemaphore,
    /// The limit of `of_clients`, and also of `of_jobs`. It is low, since services make larger copies of what they poll.
    polled_bytes_max: usize,
    of_clients: AtomicUsize,
    of_jobs: AtomicUsize,
    large_records: ByteSemaphore,
    waiting: AtomicUsize,
    /// When the queue of these readers began, or last moved.
    moved_at: Mutex<Instant>,
    readers: AtomicUsize,
    services: Mutex<BTreeMap<&'static str, Arc<Counters>>>,
}

#[derive(Debug, Default)]
struct Counters {
    bytes: AtomicUsize,
    readers: AtomicUsize,
}

/// What a service holds outside the cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ServiceUsage {
    /// Its name.
    pub service: &'static str,
    /// The bytes of polled records and of unsent responses.
    pub bytes: usize,
    /// Its consumers.
    pub readers: usize,
}

/// Grants bytes in the order of the requests. A request for more than there is gets all of it.
#[derive(Debug, Clone)]
pub(super) struct ByteSemaphore {
    pub(super) bytes: usize,
    kibibytes: Arc<Semaphore>,
}

/// The memory of one service. Cheap to clone.
#[derive(Debug, Clone)]
pub struct MemoryAccount {
    budget: Arc<Budget>,
    counters: Arc<Counters>,
    kind: ReaderKind,
}

/// Memory that counts for a service until this is dropped.
#[derive(Debug)]
pub struct MemoryCharge {
    account: MemoryAccount,
    bytes: usize,
    permit: Option<OwnedSemaphorePermit>,
}

/// One reader's place in the queue for the memory of large records.
pub struct MemoryGate {
    account: MemoryAccount,
    /// The lock only makes the gate `Sync`.
    request: Option<Mutex<BoxFuture<'static, OwnedSemaphorePermit>>>,
    granted: Option<OwnedSemaphorePermit>,
}

impl Budget {
    pub(super) fn new(bytes: usize) -> Self {
        let eighth = bytes.max(BYTES_MIN) / 8;
        let cache_bytes = (3 * eighth).min(CACHE_BYTES_MAX);
        Self {
            cache_bytes,
            responses: ByteSemaphore::new(cache_bytes / 3),
            polled_bytes_max: eighth,
            of_clients: AtomicUsize::new(0),
            of_jobs: AtomicUsize::new(0),
            large_records: ByteSemaphore::new(eighth),
            waiting: AtomicUsize::new(0),
            moved_at: Mutex::new(Instant::now()),
            readers: AtomicUsize::new(0),
            services: Mutex::default(),
        }
    }

    pub(super) fn account(self: &Arc<Self>, service: &'static str, kind: ReaderKind) -> MemoryAccount {
        let counters = Arc::clone(self.services.lock().entry(service).or_default());
        MemoryAccount { budget: Arc::clone(self), counters, kind }
    }

    /// What each reader may read ahead, so that all of it fits into the cache.
    pub(super) fn read_ahead_bytes(&self) -> usize {
        self.cache_bytes / 2 / self.readers.load(Relaxed).max(1)
    }

    pub(super) fn waiting(&self) -> usize {
        self.waiting.load(Relaxed)
    }

    pub(super) fn is_short(&self) -> bool {
        (self.large_records.kibibytes.available_permits() << 10) < self.large_records.bytes / 2
    }

    pub(super) fn is_exhausted(&self) -> bool {
        let moved_at = self.moved_at.lock();
        self.waiting() > 0 && moved_at.elapsed() >= STANDSTILL_MAX
    }

    fn add_waiting(&self) {
        let mut moved_at = self.moved_at.lock();
        if self.waiting.fetch_add(1, Relaxed) == 0 {
            *moved_at = Instant::now();
        }
    }

    pub(super) fn usage(&self) -> Vec<ServiceUsage> {
        let services = self.services.lock();
        let usage = services.iter().map(|(service, counters)| ServiceUsage {
            service,
            bytes: counters.bytes.load(Relaxed),
            readers: counters.readers.load(Relaxed),
        });
        usage.collect()
    }
}

impl ByteSemaphore {
    fn new(bytes: usize) -> Self {
        Self { bytes, kibibytes: Arc::new(Semaphore::new(bytes >> 10)) }
    }

    fn permits(&self, bytes: usize) -> u32 {
        u32::try_from(bytes.min(self.bytes) >> 10).unwrap_or(u32::MAX)
    }

    fn try_acquire(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.kibibytes).try_acquire_many_owned(self.permits(bytes)).ok()
    }

    pub(super) fn acquire(&self, bytes: usize) -> impl Future<Output = OwnedSemaphorePermit> + use<> {
        let acquired = Arc::clone(&self.kibibytes).acquire_many_owned(self.permits(bytes));
        acquired.map(|permit| permit.expect("the semaphore is never closed"))
    }
}

impl MemoryAccount {
    /// The bytes that readers of this kind can still take before the budget is full.
    pub fn free_bytes(&self) -> usize {
        self.budget.polled_bytes_max.saturating_sub(self.total().load(Relaxed))
    }

    /// The bytes that one reader may take now without waiting.
    pub fn share(&self) -> usize {
        let share = self.free_bytes() / SHARES;
        match self.kind {
            ReaderKind::Client => share.clamp(CLIENT_SHARE_MIN, CLIENT_SHARE_MAX),
            ReaderKind::Job => share.clamp(JOB_SHARE_MIN, JOB_SHARE_MAX),
            ReaderKind::Lookup => LOOKUP_SHARE,
        }
    }

    /// Counts memory that is in use already.
    pub fn charge(&self, bytes: usize) -> MemoryCharge {
        let mut charge = MemoryCharge { account: self.clone(), bytes: 0, permit: None };
        charge.resize(bytes);
        charge
    }

    /// A gate for one reader.
    pub fn gate(&self) -> MemoryGate {
        MemoryGate { account: self.clone(), request: None, granted: None }
    }

    /// The number of the service's consumers.
    pub fn readers(&self) -> usize {
        self.counters.readers.load(Relaxed)
    }

    pub(super) fn add_reader(&self) {
        self.counters.readers.fetch_add(1, Relaxed);
        self.budget.readers.fetch_add(1, Relaxed);
    }

    pub(super) fn remove_reader(&self) {
        self.counters.readers.fetch_sub(1, Relaxed);
        self.budget.readers.fetch_sub(1, Relaxed);
    }

    fn total(&self) -> &AtomicUsize {
        match self.kind {
            ReaderKind::Client => &self.budget.of_clients,
            ReaderKind::Job | ReaderKind::Lookup => &self.budget.of_jobs,
        }
    }
}

impl MemoryCharge {
    /// Counts this many bytes from now on.
    pub fn resize(&mut self, bytes: usize) {
        // Adding the wrapped difference also subtracts.
        let difference = bytes.wrapping_sub(std::mem::replace(&mut self.bytes, bytes));
        self.account.counters.bytes.fetch_add(difference, Relaxed);
        self.account.total().fetch_add(difference, Relaxed);
    }

    /// Whether it holds memory for a large record, for which other readers may wait.
    pub const fn is_large(&self) -> bool {
        self.permit.is_some()
    }
}

impl Drop for MemoryCharge {
    fn drop(&mut self) {
        self.resize(0);
    }
}

impl MemoryGate {
    /// Takes the memory for a record. If there is none, the caller should drop the record, wait until the gate has
    /// [opened](Self::opened), and try again.
    pub fn admit(&mut self, bytes: usize) -> Option<MemoryCharge> {
        if self.account.kind != ReaderKind::Client || bytes <= self.account.share() {
            self.cancel();
            return Some(self.account.charge(bytes));
        }
        if self.is_waiting() {
            return None;
        }

        let large_records = &self.account.budget.large_records;
        let Some(permit) = self.granted.take().or_else(|| large_records.try_acquire(bytes)) else {
            self.account.budget.add_waiting();
            self.request = Some(Mutex::new(Box::pin(large_records.acquire(bytes))));
            return None;
        };
        let mut charge = self.account.charge(bytes);
        charge.permit = Some(permit);
        Some(charge)
    }

    /// Whether the last record was refused, and its memory is not granted yet.
    pub fn is_waiting(&mut self) -> bool {
        self.request.is_some() && self.opened().now_or_never().is_none()
    }

    /// Whether the last record was refused, also if its memory has been granted since.
    pub const fn has_refused(&self) -> bool {
        self.request.is_some() || self.granted.is_some()
    }

    /// Ends when the refused record has its memory, and never if none was refused. Dropping the call keeps the place in the queue.
    pub async fn opened(&mut self) {
        let Some(request) = &mut self.request else { return pending().await };
        let permit = poll_fn(|context| request.get_mut().poll_unpin(context)).await;
        self.cancel();
        self.granted = Some(permit);
        *self.account.budget.moved_at.lock() = Instant::now();
    }

    /// Leaves the queue, and returns memory that was granted but not used.
    pub fn cancel(&mut self) {
        self.granted = None;
        if self.request.take().is_some() {
            self.account.budget.waiting.fetch_sub(1, Relaxed);
        }
    }
}

impl Drop for MemoryGate {
    fn drop(&mut self) {
        self.cancel();
    }
}

impl fmt::Debug for MemoryGate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryGate").field("granted", &self.granted).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stalled_clients_shrink_the_share_of_clients_but_not_of_jobs() {
        let budget = Arc::new(Budget::new(128 << 20));
        let rest = budget.account("rest", ReaderKind::Client);
        let stalled: Vec<_> = (0..1000).map(|_| rest.charge(rest.share())).collect();
        assert!(budget.usage()[0].bytes < (16 << 20) + 1000 * CLIENT_SHARE_MIN);
        assert_eq!(rest.share(), CLIENT_SHARE_MIN);
        assert_eq!(budget.account("sql", ReaderKind::Job).share(), 1 << 20);

        drop(stalled);
        assert_eq!((budget.usage()[0].bytes, rest.share()), (0, CLIENT_SHARE_MAX));
    }

    #[tokio::test(start_paused = true)]
    async fn memory_is_exhausted_only_while_its_queue_stands_still() {
        let budget = Arc::new(Budget::new(8 << 20));
        let rest = budget.account("rest", ReaderKind::Client);
        assert!(!budget.is_short());

        let held = rest.gate().admit(600 << 10);
        let mut gates = [rest.gate(), rest.gate()];
        assert!(gates.iter_mut().all(|gate| gate.admit(600 << 10).is_none() && gate.is_waiting()));
        assert!(budget.is_short() && !budget.is_exhausted());

        tokio::time::advance(STANDSTILL_MAX).await;
        assert!(budget.is_exhausted());
        drop(held);
        gates[0].opened().await;
        assert!(!budget.is_exhausted());
    }

    #[test]
    fn large_records_wait_in_order_while_small_ones_pass() {
        let budget = Arc::new(Budget::new(8 << 20));
        let rest = budget.account("rest", ReaderKind::Client);
        let held = rest.gate().admit(50 << 20).unwrap();
        let [mut first, mut second] = [rest.gate(), rest.gate()];
        for gate in [&mut first, &mut second] {
            assert!(gate.admit(1 << 20).is_none() && gate.is_waiting());
        }
        assert!(rest.gate().admit(CLIENT_SHARE_MIN).is_some());
        assert_eq!(budget.waiting(), 2);

        drop(held);
        assert!(second.admit(1 << 20).is_none());
        assert!(first.admit(1 << 20).unwrap().is_large());
        drop(second);
        assert_eq!(budget.waiting(), 0);
    }
}
