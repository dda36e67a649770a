//! Waiting that becomes longer on a busy machine.

use std::time::Instant;

/// A limit is over when both its seconds have passed and half as many looks at the cluster have ended. A busy machine slows the
/// looks as it slows the nodes.
#[derive(Debug, Clone, Copy)]
pub struct Wait {
    /// When the wait began.
    pub since: Instant,
    looks: u64,
}

impl Default for Wait {
    fn default() -> Self {
        Self { since: Instant::now(), looks: 0 }
    }
}

impl Wait {
    /// Notes that a look has ended.
    pub fn count_look(&mut self) {
        self.looks += 1;
    }

    /// Whether a limit of so many seconds is over.
    pub fn is_over(&self, seconds: u64) -> bool {
        self.since.elapsed().as_secs() >= seconds && self.looks * 2 >= seconds
    }
}
