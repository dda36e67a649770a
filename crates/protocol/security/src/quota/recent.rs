//! Rates and averages over a sliding window, measured as Kafka does for quotas and metrics.

use std::time::Duration;

/// Length and number of the windows that are measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Windows {
    /// Length of one window.
    pub length: Duration,
    /// Number of windows.
    pub count: u32,
}

/// Samples in successive windows, like Kafka's `SampledStat`. A window begins with its first event, not at fixed times.
#[derive(Debug)]
pub struct Recent {
    windows: Windows,
    /// Oldest first; at most `windows.count` plus one, which is partly outside the measured time.
    samples: Vec<Sample>,
}

#[derive(Debug, Clone, Copy)]
struct Sample {
    began: Duration,
    last_event: Duration,
    events: u32,
    sum: f64,
}

impl Recent {
    /// Without events.
    pub fn new(windows: Windows) -> Self {
        Self { windows, samples: Vec::new() }
    }

    /// Records an event with a value. `now` is the time since the node's start.
    pub fn add(&mut self, now: Duration, number: f64) {
        match self.samples.last_mut() {
            Some(sample) if now.saturating_sub(sample.began) < self.windows.length => {
                sample.events += 1;
                sample.sum += number;
                sample.last_event = now;
            }
            _ => {
                if self.samples.len() > self.windows.count as usize {
                    self.samples.remove(0);
                }
                self.samples.push(Sample { began: now, last_event: now, events: 1, sum: number });
            }
        }
    }

    /// Removes the event that was just recorded with the value 1.
    pub fn take_back(&mut self) {
        if let Some(sample) = self.samples.last_mut().filter(|sample| sample.events > 0) {
            sample.events -= 1;
            sample.sum -= 1.0;
        }
    }

    /// Events per second.
    pub fn per_second(&mut self, now: Duration) -> f64 {
        self.forget(now);
        let events: u32 = self.samples.iter().map(|sample| sample.events).sum();
        f64::from(events) / self.measured(now).as_secs_f64()
    }

    /// Sum of the values per second.
    pub fn sum_per_second(&mut self, now: Duration) -> f64 {
        self.forget(now);
        let sum: f64 = self.samples.iter().map(|sample| sample.sum).sum();
        sum / self.measured(now).as_secs_f64()
    }

    /// Average of the values; none without events.
    pub fn average(&mut self, now: Duration) -> Option<f64> {
        self.forget(now);
        let events: u32 = self.samples.iter().map(|sample| sample.events).sum();
        let sum: f64 = self.samples.iter().map(|sample| sample.sum).sum();
        (events > 0).then(|| sum / f64::from(events))
    }

    /// How long to wait until the rate falls to `per_second_max`, at most one window; none if it is not above.
    pub fn wait_for(&mut self, per_second_max: f64, now: Duration) -> Option<Duration> {
        let rate = self.per_second(now);
        if rate <= per_second_max {
            return None;
        }
        let seconds = (rate - per_second_max) / per_second_max * self.measured(now).as_secs_f64();
        // With a maximum of 0 the wait is infinite.
        let wait = Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX);
        Some(wait.min(self.windows.length))
    }

    /// How long to wait until the sum of the values per second falls to `per_second_max`; none if it is not above. Unlike
    /// [`wait_for`](Self::wait_for), the time is not limited.
    pub fn throttle_time(&mut self, per_second_max: f64, now: Duration) -> Option<Duration> {
        let rate = self.sum_per_second(now);
        if rate <= per_second_max {
            return None;
        }
        let milliseconds = (rate - per_second_max) / per_second_max * self.measured(now).as_millis() as f64;
        // With a maximum of 0 the wait is infinite.
        Some(Duration::try_from_secs_f64(milliseconds.round() / 1000.0).unwrap_or(Duration::MAX))
    }

    fn forget(&mut self, now: Duration) {
        let age_max = self.windows.length * self.windows.count;
        self.samples.retain(|sample| now.saturating_sub(sample.last_event) < age_max);
    }

    /// The time that the samples cover, but at least all windows except the current one, so that the first events after a quiet
    /// time do not look like a high rate.
    fn measured(&self, now: Duration) -> Duration {
        let began = self.samples.first().map_or(now, |sample| sample.began);
        let elapsed = now.saturating_sub(began);
        let full = (elapsed.as_millis() / self.windows.length.as_millis().max(1)) as u32;
        let missing = (self.windows.count - 1).saturating_sub(full);
        (elapsed + self.windows.length * missing).max(Duration::from_millis(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOWS: Windows = Windows { length: Duration::from_secs(1), count: 11 };

    fn at(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn first_events_count_over_all_full_windows() {
        let mut rate = Recent::new(WINDOWS);
        (0..50).for_each(|_| rate.add(at(100), 1.0));
        assert_eq!(rate.per_second(at(100)), 5.0);
        assert_eq!(rate.wait_for(5.0, at(100)), None);
        // A tenth of the ten seconds that are measured.
        rate.add(at(100), 1.0);
        assert_eq!(rate.wait_for(5.0, at(100)), Some(at(200)));
    }

    #[test]
    fn values_add_up_to_a_rate() {
        let mut rate = Recent::new(WINDOWS);
        rate.add(at(0), 600.0);
        rate.add(at(5_000), 400.0);
        assert_eq!(rate.sum_per_second(at(10_000)), 100.0);
        assert_eq!(rate.sum_per_second(at(16_000)), 0.0);
    }

    #[test]
    fn wait_is_limited_to_one_window() {
        let mut rate = Recent::new(WINDOWS);
        (0..1000).for_each(|_| rate.add(at(0), 1.0));
        assert_eq!(rate.wait_for(1.0, at(0)), Some(at(1000)));
        assert_eq!(rate.wait_for(0.0, at(0)), Some(at(1000)));
    }

    #[test]
    fn double_usage_waits_for_the_measured_time() {
        let mut rate = Recent::new(WINDOWS);
        rate.add(at(0), 2000.0);
        assert_eq!(rate.throttle_time(200.0, at(0)), None);
        assert_eq!(rate.throttle_time(100.0, at(0)), Some(at(10_000)));
        assert_eq!(rate.throttle_time(0.0, at(0)), Some(Duration::MAX));
    }

    #[test]
    fn old_samples_are_removed() {
        let mut rate = Recent::new(WINDOWS);
        rate.add(at(0), 1.0);
        assert!(rate.per_second(at(10_999)) > 0.0);
        assert_eq!(rate.per_second(at(11_000)), 0.0);
        for second in 0..100 {
            rate.add(at(second * 1000), second as f64);
        }
        assert_eq!(rate.samples.len(), 12);
        assert!((rate.per_second(at(99_500)) - 1.0).abs() < 0.1);
        assert_eq!(rate.average(at(99_500)), Some(94.0));
        assert_eq!(rate.average(at(200_000)), None);
    }
}
