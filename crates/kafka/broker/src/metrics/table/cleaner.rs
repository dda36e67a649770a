//! Log compaction: `kafka.log:type=LogCleaner` and `LogCleanerManager`.

use crate::metrics::metric::{Alert, Family, Limit, Metric, Severity, Unit, family};

const BY_DIRECTORY: &[&str] = &["logDirectory"];

family! { "Compaction":
    MAX_BUFFER_UTILIZATION = Metric::gauge(
        "kafka_log_logcleaner_max_buffer_utilization_percent",
        Unit::Percent,
        "Utilization of the log cleaner's offset map in the last compaction, in percent",
    )
    .advice("At 100, a log requires several compaction passes; raise `log.cleaner.dedupe.buffer.size`.");
    RECOPY = Metric::gauge(
        "kafka_log_logcleaner_cleaner_recopy_percent", Unit::Percent, "Percentage of log data that the most recent compactions kept"
    );
    MAX_CLEAN_TIME = Metric::gauge(
        "kafka_log_logcleaner_max_clean_time_secs", Unit::Seconds, "Duration of the longest of the most recent compactions"
    );
    MAX_COMPACTION_DELAY = Metric::gauge(
        "kafka_log_logcleaner_max_compaction_delay_secs",
        Unit::Seconds,
        "Time by which a compaction exceeded `max.compaction.lag.ms`",
    );
    DEAD_THREADS = Metric::gauge(
        "kafka_log_logcleaner_deadthreadcount", Unit::Number, "Log cleaner threads that have stopped"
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
        "Highest percentage of uncompacted data in any log at the log cleaner's last check",
    );
    SINCE_LAST_RUN = Metric::gauge(
        "kafka_log_logcleanermanager_time_since_last_run_ms", Unit::Milliseconds, "Time since the log cleaner last checked for logs to compact"
    );
    UNCLEANABLE_PARTITIONS = Metric::gauge(
        "kafka_log_logcleanermanager_uncleanable_partitions_count",
        Unit::Number,
        "Logs that cannot be compacted because they are damaged",
    )
    .by(BY_DIRECTORY)
    .advice("The node's log lists the affected partitions. They stay online and keep growing.")
    .alert(Alert {
        name: "OttlaLogCannotBeCompacted",
        expression: "kafka_log_logcleanermanager_uncleanable_partitions_count",
        limit: Limit::Above(0.0),
        minutes: 15,
        severity: Severity::Warning,
        summary: "{{ $value }} logs in {{ $labels.logDirectory }} on {{ $labels.instance }} cannot be compacted and keep growing.",
        remedy: "The node's log lists the damaged partitions. If their other replicas are intact, rebuild the replica on this node from them.",
    });
    UNCLEANABLE_BYTES = Metric::gauge(
        "kafka_log_logcleanermanager_uncleanable_bytes", Unit::Bytes, "Uncompacted bytes in logs that cannot be compacted because they are damaged"
    )
    .by(BY_DIRECTORY);
    CLEANER_BYTES = Metric::counter(
        "kafka_utils_throttler_cleaner_io", Unit::Bytes, "Bytes read and written by the log cleaner"
    );
}
