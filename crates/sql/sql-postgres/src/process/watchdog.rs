//! Finds a thread that still computes for a cancelled question. Only the end of the process stops it.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use tokio::runtime::RuntimeMetrics;

pub(super) const INTERVAL: Duration = Duration::from_secs(1);

/// How long a thread may take to notice that its question is cancelled.
const PATIENCE: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Watchdog {
    /// When each running question began.
    questions: Vec<Weak<Instant>>,
    cancelled: Option<Instant>,
    /// The counters of each thread, which change between two steps of tasks, and since when it has had them.
    threads: Vec<((u64, Duration), Instant)>,
}

impl Watchdog {
    /// The question runs until the result is dropped.
    pub(super) fn begin_question(&mut self) -> Arc<Instant> {
        let start = Arc::new(Instant::now());
        self.questions.push(Arc::downgrade(&start));
        start
    }

    pub(super) fn note_cancellation(&mut self) {
        self.cancelled = Some(Instant::now());
    }

    /// Whether a thread is in a step that is older than all running questions, and thus belongs to none of them.
    pub(super) fn finds_stuck_thread(&mut self, metrics: &RuntimeMetrics) -> bool {
        let now = Instant::now();
        self.threads.resize(metrics.num_workers(), (Default::default(), now));
        self.questions.retain(|start| start.strong_count() > 0);
        let oldest = self.questions.iter().find_map(Weak::upgrade).map_or(now, |start| *start);
        let mut is_found = false;
        for (index, (known, since)) in self.threads.iter_mut().enumerate() {
            let counters =
                (metrics.worker_park_unpark_count(index), metrics.worker_total_busy_duration(index));
            let is_parked = counters.0 % 2 == 1;
            if std::mem::replace(known, counters) != counters || is_parked {
                *since = now;
            }
            is_found |= *since < oldest
                && self.cancelled.is_some_and(|cancelled| *since < cancelled + 2 * INTERVAL)
                && now - *since > PATIENCE;
        }
        is_found
    }
}
