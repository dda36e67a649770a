//! Holds the snapshot at one table, so that work and blows hit it however fast or slow the machine is.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use ottla_rival::ports;

use crate::forwarder::Forwarder;

/// A value in the first row of that table, and nowhere else.
pub(super) const SIGN: &str = "the snapshot waits here";

/// A port that leads to the database. A response with the [`SIGN`] waits until the gate is open.
pub(super) struct Gate {
    pub(super) port: u16,
    state: Arc<State>,
    _forwarder: Forwarder,
}

#[derive(Default)]
struct State {
    is_reached: AtomicBool,
    is_open: AtomicBool,
}

impl Gate {
    /// The response also waits for `delay`, each time that it comes.
    pub(super) fn new(database_port: u16, delay: Duration) -> anyhow::Result<Self> {
        let [port] = ports::free()?;
        let state = Arc::<State>::default();
        let shared = Arc::clone(&state);
        let watcher = move |piece: &[u8]| {
            if !String::from_utf8_lossy(piece).contains(SIGN) {
                return;
            }
            let start = Instant::now();
            shared.is_reached.store(true, Ordering::Relaxed);
            while !shared.is_open.load(Ordering::Relaxed) || start.elapsed() < delay {
                thread::sleep(Duration::from_millis(50));
            }
        };
        Ok(Self { port, state, _forwarder: Forwarder::open_watched(port, database_port, Box::new(watcher))? })
    }

    pub(super) fn is_reached(&self) -> bool {
        self.state.is_reached.load(Ordering::Relaxed)
    }

    pub(super) fn open(&self) {
        self.state.is_open.store(true, Ordering::Relaxed);
    }
}

impl Drop for Gate {
    fn drop(&mut self) {
        self.open();
    }
}
