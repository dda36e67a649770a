//! Exponential backoff between retries.

use std::time::Duration;

/// Each wait is twice the previous one, up to a maximum.
#[derive(Debug)]
pub(super) struct Backoff {
    next: Duration,
    max: Duration,
}

impl Backoff {
    pub(super) const fn new(first: Duration, max: Duration) -> Self {
        Self { next: first, max }
    }

    pub(super) fn next(&mut self) -> Duration {
        let wait = self.next.min(self.max);
        self.next = wait * 2;
        wait
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_double_up_to_the_maximum() {
        let mut backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(35));
        assert_eq!([(); 4].map(|()| backoff.next().as_millis()), [10, 20, 35, 35]);
    }
}
