//! Log compaction: `kafka.log:type=LogCleaner` and `LogCleanerManager`.

use crate::metrics::metric::{Alert, Family, Limit, Metric, Severity, Unit, family};

const BY_DIRECTORY: &[&str] = &["logDirectory"];

family! { "Compaction":
    MAX_BUFFER_UTILIZATION = Metric::gauge(
        "kafka_log_logcleaner_max_buffer_utilization_percent",
        Unit::Percent,
        "How full the cleaner's key map was in the last compaction",
    )
    .advice("At 100, logs are compacted in several rounds; raise `log.cleaner.dedupe.buffer.size`.");
    RECOPY = Metric::gauge(
        "kafka_log_logcleaner_cleaner_recopy_percent", Unit::Percent, "Share of a log that the last compactions kept"
    );
    MAX_CLEAN_TIME = Metric::gauge(
        "kafka_log_logcleaner_max_clean_time_secs", Unit::Seconds, "Time that the longest of the last compactions took"
    );
    MAX_COMPACTION_DELAY = Metric::gauge(
        "kafka_log_logcleaner_max_compaction_delay_secs",
        Unit::Seconds,
        "Time by which a compaction was later than `max.compaction.lag.ms` allows",
    );
    DEAD_THREADS = Metric::gauge(
        "kafka_log_logcleaner_deadthreadcount", Unit::Number, "Cleaner threads that have stopped"
    )
    .alert(Alert {
        name: "OttlaCleanerHasStopped",
        expression: "kafka_log_logcleaner_deadthreadcount",
        limit: Limit::Above(0.0),
        minutes: 5,
        severity: Severity::Warning,
        summary: "Compacted topics on {{ $labels.instance }} grow because a cleaner thread has stopped.",
        remedy: "See the node's log for the cause, and restart the node.",
    });
    MAX_DIRTY = Metric::gauge(
        "kafka_log_logcleanermanager_max_dirty_percent",
        Unit::Percent,
        "Largest uncompacted share of a log at the cleaner's last check",
    );
    SINCE_LAST_RUN = Metric::gauge(
        "kafka_log_logcleanermanager_time_since_last_run_ms", Unit::Milliseconds, "Time since the cleaner's last check"
    );
    UNCLEANABLE_PARTITIONS = Metric::gauge(
        "kafka_log_logcleanermanager_uncleanable_partitions_count",
        Unit::Number,
        "Logs that cannot be compacted because they are damaged",
    )
    .by(BY_DIRECTORY)
    .advice("The node's log names them. They stay online, and grow.")
    .alert(Alert {
        name: "OttlaLogCannotBeCompacted",
        expression: "kafka_log_logcleanermanager_uncleanable_partitions_count",
        limit: Limit::Above(0.0),
        minutes: 15,
        severity: Severity::Warning,
        summary: "{{ $value }} logs in {{ $labels.logDirectory }} of {{ $labels.instance }} cannot be compacted, and grow.",
        remedy: "The node's log names them. If other replicas are intact, replace this one with a new copy.",
    });
    UNCLEANABLE_BYTES = Metric::gauge(
        "kafka_log_logcleanermanager_uncleanable_bytes", Unit::Bytes, "Uncompacted bytes in these logs"
    )
    .by(BY_DIRECTORY);
    CLEANER_BYTES = Metric::counter(
        "kafka_utils_throttler_cleaner_io", Unit::Bytes, "Bytes read and written by the cleaner"
    );
}
