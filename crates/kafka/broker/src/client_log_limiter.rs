//! Limits the log lines that clients cause, which a client could otherwise fill the log with.

use std::time::Duration;

use hashbrown::HashMap;
use ottla_wire::Uuid;
use parking_lot::Mutex;

const MINUTE: Duration = Duration::from_secs(60);

/// Maximum number of lines per minute, for all clients together.
const LINES_PER_MINUTE: u32 = 20;

/// Interval of log lines about the same damaged partition.
const DAMAGE_INTERVAL: Duration = Duration::from_secs(600);

/// Limits the log lines that clients cause. All times are monotonic.
#[derive(Debug, Default)]
pub struct ClientLogLimiter {
    lines: Mutex<Lines>,
    /// When damage was last logged, by topic and partition.
    damage_logged: Mutex<HashMap<(Uuid, i32), Duration>>,
}

#[derive(Debug, Default)]
struct Lines {
    /// Start of the current minute.
    minute_start: Duration,
    written: u32,
    omitted: u64,
}

impl ClientLogLimiter {
    /// Returns `None` if the line must be omitted, otherwise how many were omitted since the last one.
    pub fn next_line(&self, now: Duration) -> Option<u64> {
        let mut lines = self.lines.lock();
        if now.saturating_sub(lines.minute_start) >= MINUTE {
            (lines.minute_start, lines.written) = (now, 0);
        }
        if lines.written == LINES_PER_MINUTE {
            lines.omitted += 1;
            return None;
        }
        lines.written += 1;
        Some(std::mem::take(&mut lines.omitted))
    }

    /// Number of lines in the current minute.
    #[cfg(any(test, feature = "testing"))]
    pub fn lines(&self) -> u32 {
        self.lines.lock().written
    }

    /// Whether to log damage in a partition. Each fetch of the damaged records finds it again.
    pub fn is_new_damage(&self, topic_id: Uuid, partition: i32, now: Duration) -> bool {
        let mut damage_logged = self.damage_logged.lock();
        let last = damage_logged.get(&(topic_id, partition));
        let is_new = last.is_none_or(|last| now.saturating_sub(*last) >= DAMAGE_INTERVAL);
        if is_new {
            damage_logged.insert((topic_id, partition), now);
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_limited_per_minute() {
        let limiter = ClientLogLimiter::default();
        let second = Duration::from_secs;
        let written = (0..50).filter_map(|_| limiter.next_line(second(5))).collect::<Vec<_>>();
        assert_eq!(written, [0; LINES_PER_MINUTE as usize]);
        assert_eq!(limiter.next_line(second(59)), None);
        assert_eq!([60, 61].map(|at| limiter.next_line(second(at))), [Some(31), Some(0)]);
    }

    #[test]
    fn damage_is_logged_at_intervals() {
        let limiter = ClientLogLimiter::default();
        let is_new = |partition, at| limiter.is_new_damage(Uuid::ZERO, partition, Duration::from_secs(at));
        assert_eq!([is_new(0, 0), is_new(0, 1), is_new(1, 1), is_new(0, 599)], [true, false, true, false]);
        assert_eq!([is_new(0, 600), is_new(0, 601)], [true, false]);
    }
}
