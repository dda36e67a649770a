//! Limits the memory of received requests (`queued.max.request.bytes`).

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// Limits the memory of all requests together, each from its first byte until its handling starts.
///
/// A request takes memory as its bytes arrive, not for its announced length, so that a client that announces much and sends
/// little takes nothing from others. When no memory is left, one request at a time may exceed the limit: otherwise all partly
/// received requests would wait for each other. So the limit is exceeded by one request at most, as in Kafka.
#[derive(Debug, Default)]
pub struct RequestMemory {
    /// None for no limit.
    bytes_max: Option<usize>,
    used: Mutex<Usage>,
    freed: Notify,
}

#[derive(Debug, Default)]
struct Usage {
    bytes: usize,
    /// Whether a request has used memory beyond the limit.
    is_exceeded: bool,
}

/// The memory of one request, released when dropped.
#[derive(Debug)]
pub struct Lease {
    memory: Arc<RequestMemory>,
    bytes: usize,
    exceeds: bool,
}

impl RequestMemory {
    /// Allows `bytes_max` bytes; 0 or less for no limit.
    pub fn new(bytes_max: i64) -> Arc<Self> {
        let bytes_max = usize::try_from(bytes_max).ok().filter(|bytes| *bytes > 0);
        Arc::new(Self { bytes_max, ..Self::default() })
    }

    /// Whether there is a limit.
    pub fn is_limited(&self) -> bool {
        self.bytes_max.is_some()
    }

    /// An empty lease; none if there is no limit.
    pub fn lease(self: &Arc<Self>) -> Option<Lease> {
        self.bytes_max.map(|_| Lease { memory: Arc::clone(self), bytes: 0, exceeds: false })
    }

    /// The bytes in use and the available ones; none if there is no limit.
    pub fn numbers(&self) -> Option<(usize, usize)> {
        let used = self.used.lock().bytes;
        self.bytes_max.map(|max| (used, max.saturating_sub(used)))
    }

    /// Waits until a request that was refused memory may try again.
    pub async fn has_room(&self) {
        let freed = self.freed.notified();
        tokio::pin!(freed);
        freed.as_mut().enable();
        if !self.may_grant(&self.used.lock()) {
            freed.await;
        }
    }

    fn may_grant(&self, used: &Usage) -> bool {
        self.bytes_max.is_none_or(|max| used.bytes < max) || !used.is_exceeded
    }
}

impl Lease {
    /// Grows the lease to `bytes`. Returns false if no memory is left.
    pub fn grow_to(&mut self, bytes: usize) -> bool {
        let mut used = self.memory.used.lock();
        if !self.exceeds {
            if !self.memory.may_grant(&used) {
                return false;
            }
            self.exceeds = self.memory.bytes_max.is_some_and(|max| used.bytes >= max);
            used.is_exceeded |= self.exceeds;
        }
        let more = bytes.saturating_sub(self.bytes);
        used.bytes += more;
        self.bytes += more;
        true
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let mut used = self.memory.used.lock();
        used.bytes -= self.bytes;
        used.is_exceeded &= !self.exceeds;
        drop(used);
        self.memory.freed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn one_request_at_a_time_exceeds_the_limit() {
        let memory = RequestMemory::new(100);
        let [mut first, mut second, mut third] = std::array::from_fn(|_| memory.lease().unwrap());
        assert!(first.grow_to(60) && second.grow_to(60));
        assert_eq!(memory.numbers(), Some((120, 0)));
        assert!(third.grow_to(10), "otherwise all would wait for each other");
        assert!(!first.grow_to(70) && third.grow_to(50));
        assert!(memory.has_room().now_or_never().is_none());
        drop(third);
        assert!(memory.has_room().now_or_never().is_some());
        assert!(first.grow_to(70) && !second.grow_to(70));
        drop((first, second));
        assert_eq!(memory.numbers(), Some((0, 100)));
    }

    #[test]
    fn no_lease_without_limit() {
        for none in [-1, 0] {
            assert!(RequestMemory::new(none).lease().is_none());
        }
    }

    #[test]
    fn waiting_request_is_woken() {
        let memory = RequestMemory::new(1);
        let [mut first, mut second] = std::array::from_fn(|_| memory.lease().unwrap());
        assert!(first.grow_to(1) && second.grow_to(1));
        let waiting = memory.has_room();
        tokio::pin!(waiting);
        assert!(waiting.as_mut().now_or_never().is_none());
        drop(second);
        assert!(waiting.now_or_never().is_some());
    }
}
