//! The most events of a webhook in a second.

/// Counts events. It allows as many at once as in a second.
#[derive(Debug, Clone, Default)]
pub struct Rate {
    /// When the next event would be due if they came evenly, in microseconds.
    due_us: i64,
}

impl Rate {
    /// Counts an event; false if it is one too many.
    pub fn allows(&mut self, per_second: u32, now_ms: i64) -> bool {
        let now_us = now_ms.saturating_mul(1000);
        let due_us = self.due_us.max(now_us);
        if due_us - now_us >= 1_000_000 {
            return false;
        }
        self.due_us = due_us + 1_000_000 / i64::from(per_second.max(1));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_allows_as_many_as_configured() {
        let mut rate = Rate::default();
        let mut allowed = |now_ms| (0..500).filter(|_| rate.allows(100, now_ms)).count();
        assert_eq!([allowed(5000), allowed(5000), allowed(5500), allowed(9000)], [100, 0, 50, 100]);
    }
}
