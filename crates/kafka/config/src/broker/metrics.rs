//! Metrics of the node and of its clients.

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// Metrics of the node and of its clients.
    pub struct MetricsConfig {
        /// Samples kept to compute a metric.
        metrics_num_samples: i32 = Key::int("metrics.num.samples", 2).at_least(1).low(),

        /// Milliseconds that a sample covers.
        metrics_sample_window_ms: i64 = Key::long("metrics.sample.window.ms", 30_000).at_least(1).low(),

        /// Lowest recording level of metrics: INFO, DEBUG or TRACE.
        metrics_recording_level: String = Key::string("metrics.recording.level", "INFO").low()
            .without_effect(),

        /// Classes that report metrics, separated by commas.
        metric_reporters: Vec<String> =
            Key::list("metric.reporters", "org.apache.kafka.common.metrics.JmxReporter")
            .distinct()
            .low()
            .cluster_wide()
            .without_effect_since("numbers are at ottla.metrics.listener"),

        /// Classes that report the broker's own metrics, separated by commas.
        kafka_metrics_reporters: Vec<String> = Key::list("kafka.metrics.reporters", "").distinct().low()
            .without_effect_since("numbers are at ottla.metrics.listener"),

        /// Seconds between two polls by the reporters of `kafka.metrics.reporters`.
        kafka_metrics_polling_interval_secs: i32 = Key::int("kafka.metrics.polling.interval.secs", 10)
            .at_least(1)
            .low()
            .without_effect(),

        /// Maximum size in bytes of a client's metrics after decompression (KIP-714).
        telemetry_max_bytes: i32 = Key::int("telemetry.max.bytes", 1_048_576).at_least(1).low(),

        /// Address of the HTTP endpoint for Prometheus, as `HOST:PORT`. Not set: none. Kafka does not have this key.
        ottla_metrics_listener: Option<String> = Key::optional(Type::String, "ottla.metrics.listener").internal(),

        /// Addresses of the HTTP probes `/live` and `/ready`, as `HOST:PORT` or `https://HOST:PORT`, separated by commas. TLS uses the
        /// keys `listener.name.probes.ssl.*`, or else `ssl.*`. Not set: none. Kafka does not have this key.
        ottla_probes_listener: Option<String> = Key::optional(Type::String, "ottla.probes.listener").internal(),
    }
}
