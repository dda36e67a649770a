//! The current time, of both clocks.

use crate::Timestamp;

/// The current time, of both clocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Now {
    /// Monotonic time from an arbitrary start. Session timeouts and other waits use it.
    pub steady: Timestamp,
    /// Wall-clock time. Records carry it and retention uses it. It may jump when the clock is set.
    pub time_of_day: Timestamp,
}

/// For tests and simulations, where no clock is ever set.
impl From<Timestamp> for Now {
    fn from(time: Timestamp) -> Self {
        Self { steady: time, time_of_day: time }
    }
}
