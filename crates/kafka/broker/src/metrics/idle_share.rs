//! The share of time in which the threads that serve clients are idle.

use std::time::Duration;

use parking_lot::Mutex;

use crate::io_pool::PoolGauge;

/// The shortest time that the share covers.
const WINDOW: Duration = Duration::from_secs(60);

/// Computes how much of the last minute or two threads were idle. It costs the threads nothing, since it is computed when metrics
/// are read.
#[derive(Debug, Default)]
pub struct IdleShare {
    pools: Mutex<Vec<PoolGauge>>,
    /// The last two samples that are at least a window apart.
    samples: Mutex<[Sample; 2]>,
}

/// The time that all threads together were busy since the node's start.
#[derive(Debug, Clone, Copy, Default)]
struct Sample {
    at: Duration,
    busy: Duration,
}

impl IdleShare {
    pub fn add_pool(&self, pool: PoolGauge) {
        self.pools.lock().push(pool);
    }

    /// The idle share from 0 to 1. `now` is the time since the node's start.
    pub(super) fn value(&self, now: Duration) -> f64 {
        let (counts, times): (Vec<_>, Vec<_>) =
            self.pools.lock().iter().map(PoolGauge::threads_and_busy_time).unzip();
        idle_share(
            &mut self.samples.lock(),
            Sample { at: now, busy: times.iter().sum() },
            counts.iter().sum(),
        )
    }
}

fn idle_share(samples: &mut [Sample; 2], now: Sample, threads: usize) -> f64 {
    if now.at.saturating_sub(samples[1].at) >= WINDOW {
        *samples = [samples[1], now];
    }
    let time = now.at.saturating_sub(samples[0].at).as_secs_f64() * threads as f64;
    let busy = now.busy.saturating_sub(samples[0].busy).as_secs_f64();
    if time > 0.0 { (1.0 - busy / time).clamp(0.0, 1.0) } else { 1.0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn share_covers_recent_windows() {
        let mut samples = [Sample::default(); 2];
        let mut share = |at, busy| {
            let now = Sample { at: Duration::from_secs(at), busy: Duration::from_secs(busy) };
            idle_share(&mut samples, now, 2)
        };
        assert_eq!(share(0, 0), 1.0);
        assert_eq!(share(10, 5), 0.75);
        assert_eq!(share(100, 100), 0.5);
        // Both threads have been idle since.
        assert_eq!(share(150, 100), 1.0 - 100.0 / 300.0);
        assert_eq!(share(200, 100), 1.0);
    }
}
