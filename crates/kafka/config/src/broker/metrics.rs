//! Metrics of the node and of its clients.

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// Metrics of the node and of its clients.
    pub struct MetricsConfig {
        /// Number of samples that the node keeps to compute a metric.
        metrics_num_samples: i32 = Key::int("metrics.num.samples", 2).at_least(1).low(),

        /// Length in milliseconds of the time window that one metric sample covers.
        metrics_sample_window_ms: i64 = Key::long("metrics.sample.window.ms", 30_000).at_least(1).low(),

        /// The level of detail at which metrics are recorded: INFO, DEBUG or TRACE.
        metrics_recording_level: String = Key::string("metrics.recording.level", "INFO").low()
            .without_effect(),

        /// Comma-separated list of classes that report metrics.
        metric_reporters: Vec<String> =
            Key::list("metric.reporters", "org.apache.kafka.common.metrics.JmxReporter")
            .distinct()
            .low()
            .cluster_wide()
            .without_effect_since("metrics are served at ottla.metrics.listener"),

        /// Comma-separated list of classes that report the broker's own metrics.
        kafka_metrics_reporters: Vec<String> = Key::list("kafka.metrics.reporters", "").distinct().low()
            .without_effect_since("metrics are served at ottla.metrics.listener"),

        /// Interval in seconds at which the reporters in `kafka.metrics.reporters` poll the metrics.
        kafka_metrics_polling_interval_secs: i32 = Key::int("kafka.metrics.polling.interval.secs", 10)
            .at_least(1)
            .low()
            .without_effect(),

        /// Maximum size in bytes, after decompression, of the metrics that a client pushes in one request
        /// (KIP-714).
        telemetry_max_bytes: i32 = Key::int("telemetry.max.bytes", 1_048_576).at_least(1).low(),

        /// The `HOST:PORT` address of the HTTP endpoint that serves Prometheus metrics. If it is not set, this
        /// endpoint is disabled.
        ottla_metrics_listener: Option<String> = Key::optional(Type::String, "ottla.metrics.listener").internal(),

        /// Comma-separated addresses (`HOST:PORT` or `https://HOST:PORT`) of the health probes `/live` and
        /// `/ready`; if it is not set, no probe port is opened. TLS uses the settings
        /// `listener.name.probes.ssl.*`, or otherwise `ssl.*`.
        ottla_probes_listener: Option<String> = Key::optional(Type::String, "ottla.probes.listener").internal(),
    }
}
