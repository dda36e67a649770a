//! Lets an IO thread handle several requests per wake-up.
//!
//! Waking a thread costs about as much as all the work on a produce request. Clients that send requests without waiting for
//! responses lose nothing if the thread sleeps a moment longer and then finds several of them.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread;
use std::time::Duration;

/// The length of a nap. Timers make it some 50 µs longer.
const NAP: Duration = Duration::from_micros(150);

/// The thread naps at one of this many wake-ups to find out whether clients pipeline their requests.
const PROBE_INTERVAL: u32 = 256;

/// When a request joins another one in a wake-up, that saves about as much as this many naps cost.
const NAPS_PER_JOINED_REQUEST: u32 = 5;

/// The most naps after the last joined request. Clients that wait for each response get them up to 4 ms later in all.
const NAPS_LEFT_MAX: u32 = 20;

/// Decides when the thread that asks for the events of a pool naps before it waits for them.
#[derive(Debug, Default)]
pub struct Naps {
    /// Number of wake-ups.
    wake: AtomicU32,
    /// Whether a connection has sent several requests since the last wake-up.
    is_pipelined: AtomicBool,
    /// How many naps follow even if no request joins another. Requests of a busy client do so only now and then.
    naps_left: AtomicU32,
}

impl Naps {
    /// Called before the thread waits for events. Naps if clients pipeline their requests.
    pub(super) fn before_wait(&self) {
        if self.is_due() {
            thread::sleep(NAP);
        }
    }

    fn is_due(&self) -> bool {
        let wake = self.wake.load(Ordering::Relaxed).wrapping_add(1);
        self.wake.store(wake, Ordering::Relaxed);
        let naps_left = self.naps_left.load(Ordering::Relaxed);
        let naps_left = match self.is_pipelined.swap(false, Ordering::Relaxed) {
            true => (naps_left + NAPS_PER_JOINED_REQUEST).min(NAPS_LEFT_MAX),
            false => naps_left.saturating_sub(1),
        };
        self.naps_left.store(naps_left, Ordering::Relaxed);
        naps_left > 0 || wake.is_multiple_of(PROBE_INTERVAL)
    }

    /// Notes a request. `last_wake` belongs to its connection: the wake-up in which its last request came.
    pub fn note_request(&self, last_wake: &mut u32) {
        let wake = self.wake.load(Ordering::Relaxed);
        if std::mem::replace(last_wake, wake) == wake {
            self.is_pipelined.store(true, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn naps_while_a_connection_pipelines() {
        let naps = Naps::default();
        let (mut one, mut other) = (0, 0);
        assert!(!naps.is_due());
        naps.note_request(&mut one);
        naps.note_request(&mut other);
        assert!(!naps.is_due(), "each client waits for its response");
        naps.note_request(&mut one);
        naps.note_request(&mut one);
        for _ in 0..NAPS_PER_JOINED_REQUEST {
            assert!(naps.is_due());
            naps.note_request(&mut one);
        }
        assert!(!naps.is_due(), "the client now waits for its response");
    }

    #[test]
    fn naps_pay_if_every_sixth_wake_up_joins_requests() {
        let naps = Naps::default();
        let mut client = 0;
        let mut count_naps = |interval: u32| {
            let handle = |wake: u32| {
                naps.note_request(&mut client);
                if wake.is_multiple_of(interval) {
                    naps.note_request(&mut client);
                }
                naps.is_due()
            };
            (0..200).map(handle).filter(|is_due| *is_due).count()
        };
        assert_eq!(count_naps(5), 200);
        assert!(count_naps(20) < 80);
    }

    #[test]
    fn naps_now_and_then_to_probe() {
        let naps = Naps::default();
        assert_eq!((0..1024).filter(|_| naps.is_due()).count(), 4);
    }
}
