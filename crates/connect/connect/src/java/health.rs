//! Decides whether a worker hangs.

use std::time::Duration;

/// How long health checks may fail before the worker counts as hung. Connect itself waits ten seconds for its own parts.
const HUNG_AFTER: Duration = Duration::from_secs(60);

/// The result of a health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HealthCheck {
    /// The worker reports that it is healthy.
    Healthy,
    /// The worker does not answer, or reports that it is unhealthy.
    Unhealthy,
}

/// The health checks of a worker since it started.
#[derive(Debug, Default)]
pub struct Health {
    unhealthy_since: Option<Duration>,
}

impl Health {
    /// Handles a check at time `now`; returns whether the worker hangs. While its node is down, the worker does not count as hung: a
    /// restart would not help, and it recovers by itself.
    pub fn handle_check(&mut self, now: Duration, check: HealthCheck, is_node_up: bool) -> bool {
        if check == HealthCheck::Healthy || !is_node_up {
            self.unhealthy_since = None;
            return false;
        }
        let since = *self.unhealthy_since.get_or_insert(now);
        now.saturating_sub(since) >= HUNG_AFTER
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn worker_that_stays_unhealthy_hangs() {
        let mut health = Health::default();
        assert!(!health.handle_check(seconds(0), HealthCheck::Unhealthy, true));
        assert!(!health.handle_check(seconds(59), HealthCheck::Unhealthy, true));
        assert!(health.handle_check(seconds(60), HealthCheck::Unhealthy, true));
    }

    #[test]
    fn healthy_check_or_lost_node_resets_the_time() {
        let mut health = Health::default();
        for (check, is_node_up) in [(HealthCheck::Healthy, true), (HealthCheck::Unhealthy, false)] {
            health.handle_check(seconds(0), HealthCheck::Unhealthy, true);
            assert!(!health.handle_check(seconds(70), check, is_node_up));
            assert!(!health.handle_check(seconds(80), HealthCheck::Unhealthy, true));
            health.unhealthy_since = None;
        }
    }
}
