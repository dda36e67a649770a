//! A subscription to metrics of clients (KIP-714).

use crate::key::Key;
use crate::section::section;

section! {
    /// A subscription to metrics of clients (KIP-714).
    pub struct ClientMetricsConfig {
        /// Comma-separated name prefixes of the metrics that clients push. `*` selects all metrics, and an
        /// empty list selects none.
        metrics: Vec<String> = Key::list("metrics", "").distinct(),

        /// Interval in milliseconds at which clients push their metrics, from 100 to 3600000.
        interval_ms: i32 = Key::int("interval.ms", 300_000),

        /// The clients to which the subscription applies, as a comma-separated list of `ATTRIBUTE=PATTERN`
        /// conditions that must all match. An empty list selects all clients.
        matches: Vec<String> = Key::list("match", "").distinct(),
    }
}
