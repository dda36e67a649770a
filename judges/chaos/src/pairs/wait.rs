//! Waiting that becomes longer on a busy machine.

use std::time::Instant;

/// A limit is over when both its seconds have passed and half as many looks at the cluster have ended. A busy machine slows the
/// looks as it slows the nodes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Wait {
    pub(super) since: Instant,
    looks: u64,
}

impl Default for Wait {
    fn default() -> Self {
        Self { since: Instant::now(), looks: 0 }
    }
}

impl Wait {
    pub(super) fn count_look(&mut self) {
        self.looks += 1;
    }

    pub(super) fn is_over(&self, seconds: u64) -> bool {
        self.since.elapsed().as_secs() >= seconds && self.looks * 2 >= seconds
    }
}
