//! At most one log line a second about refused requests, which anybody can send.

/// Decides whether a line may be written.
#[derive(Debug, Default)]
pub(crate) struct LogLimit {
    next_ms: i64,
    left_out: u64,
}

impl LogLimit {
    /// The number of lines that were left out since the last one; none if this one is left out, too.
    pub(crate) fn next_line(&mut self, now_ms: i64) -> Option<u64> {
        if now_ms < self.next_ms {
            self.left_out += 1;
            return None;
        }
        self.next_ms = now_ms + 1000;
        Some(std::mem::take(&mut self.left_out))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_line_a_second() {
        let mut limit = LogLimit::default();
        assert_eq!(
            [5000, 5001, 5999, 6000, 9000].map(|now| limit.next_line(now)),
            [Some(0), None, None, Some(2), Some(0)]
        );
    }
}
