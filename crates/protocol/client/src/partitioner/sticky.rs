//! The partitioner for records without a key: uses a partition until a batch is full, then prefers one with a short queue
//! (KIP-480, KIP-794).

use std::sync::atomic::{AtomicI32, AtomicUsize, Ordering};

use crate::net::random;

/// The state of a partition when one is chosen.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Load {
    pub(crate) partition: i32,
    /// Whether it has a leader that accepts records.
    pub(crate) is_available: bool,
    /// Batches that wait to be sent.
    pub(crate) waiting: u32,
}

/// The current partition of a topic for records without a key.
#[derive(Debug)]
pub(crate) struct Sticky {
    /// -1 until one is chosen.
    partition: AtomicI32,
    produced: AtomicUsize,
    /// How many bytes a partition gets before another one is chosen.
    batch_size: usize,
    /// Whether partitions with longer queues are chosen less often.
    is_adaptive: bool,
}

impl Sticky {
    pub(crate) const fn new(batch_size: usize, is_adaptive: bool) -> Self {
        Self { partition: AtomicI32::new(-1), produced: AtomicUsize::new(0), batch_size, is_adaptive }
    }

    /// The current partition; chooses one if there is none.
    pub(crate) fn current(&self, loads: impl Fn() -> Vec<Load>) -> i32 {
        match self.partition.load(Ordering::Relaxed) {
            -1 => self.switch(-1, &loads()),
            partition => partition,
        }
    }

    /// Counts the bytes that were appended to a partition. After `batch_size` bytes another one is chosen; if the current batch
    /// is not full, only after twice as many, so that no half-full batch is left.
    pub(crate) fn appended(
        &self,
        partition: i32,
        bytes: usize,
        batch_is_full: bool,
        loads: impl Fn() -> Vec<Load>,
    ) {
        if self.partition.load(Ordering::Relaxed) != partition {
            return;
        }
        let produced = self.produced.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if produced >= self.batch_size && (batch_is_full || produced >= 2 * self.batch_size) {
            self.switch(partition, &loads());
        }
    }

    fn switch(&self, from: i32, loads: &[Load]) -> i32 {
        let next = choose(loads, self.is_adaptive, random());
        match self.partition.compare_exchange(from, next, Ordering::Relaxed, Ordering::Relaxed) {
            Ok(_) => {
                self.produced.store(0, Ordering::Relaxed);
                next
            }
            // Another thread was faster.
            Err(other) => other,
        }
    }
}

/// Chooses one of the available partitions, or any if none is. Shorter queues are more likely.
fn choose(loads: &[Load], is_adaptive: bool, random: u64) -> i32 {
    let any_available = loads.iter().any(|load| load.is_available);
    let candidates = || loads.iter().filter(|load| load.is_available || !any_available);
    let longest = candidates().map(|load| load.waiting).max().unwrap_or(0);
    let weight = |load: &Load| if is_adaptive { u64::from(longest + 1 - load.waiting) } else { 1 };
    let total: u64 = candidates().map(weight).sum();
    let mut ticket = random % total.max(1);
    for load in candidates() {
        match ticket.checked_sub(weight(load)) {
            Some(rest) => ticket = rest,
            None => return load.partition,
        }
    }
    0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(partition: i32, is_available: bool, waiting: u32) -> Load {
        Load { partition, is_available, waiting }
    }

    #[test]
    fn short_queues_are_chosen_more_often() {
        let loads = [load(0, true, 0), load(1, true, 3), load(2, true, 1), load(3, false, 0)];
        let chosen: Vec<_> = (0..8).map(|ticket| choose(&loads, true, ticket)).collect();
        assert_eq!(chosen, [0, 0, 0, 0, 1, 2, 2, 2]);
        let evenly: Vec<_> = (0..4).map(|ticket| choose(&loads, false, ticket)).collect();
        assert_eq!(evenly, [0, 1, 2, 0]);
        assert_eq!(choose(&[load(0, false, 0), load(1, false, 0)], true, 1), 1);
        assert_eq!(choose(&[], true, 1), 0);
    }

    #[test]
    fn a_batch_is_filled_before_the_next_partition() {
        let sticky = Sticky::new(100, false);
        let both = || vec![load(0, true, 0), load(1, true, 0)];
        let first = sticky.current(both);
        let other = || vec![load(1 - first, true, 0)];
        sticky.appended(first, 99, true, other);
        assert_eq!(sticky.current(other), first);
        sticky.appended(first, 50, false, other);
        assert_eq!(sticky.current(other), first);
        sticky.appended(1 - first, 500, true, other);
        assert_eq!(sticky.current(other), first);
        sticky.appended(first, 51, false, other);
        assert_eq!(sticky.current(other), 1 - first);
    }
}
