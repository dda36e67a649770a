//! Logs and log directories: `kafka.log:type=Log`, `LogManager` and `LogFlushStats`.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family};

const BY_PARTITION: &[&str] = &["partition", "topic"];
const BY_DIRECTORY: &[&str] = &["logDirectory"];

family! { "Logs and disks":
    SEGMENTS = Metric::gauge("kafka_log_log_numlogsegments", Unit::Number, "Segments of a log").by(BY_PARTITION);
    START_OFFSET = Metric::gauge("kafka_log_log_logstartoffset", Unit::Number, "Start offset of a log").by(BY_PARTITION);
    END_OFFSET = Metric::gauge(
        "kafka_log_log_logendoffset", Unit::Number, "End offset of a log"
    )
    .by(BY_PARTITION);
    SIZE = Metric::gauge("kafka_log_log_size", Unit::Bytes, "Size of a log in bytes")
        .by(BY_PARTITION)
        .graph(Graph::Largest("topic"));
    FLUSH_TIME = Metric::summary(
        "kafka_log_logflushstats_logflushrateandtimems",
        Unit::Milliseconds,
        "Milliseconds that a log took to be flushed to disk",
    )
    .by(&["quantile"])
    .advice("Shows the speed of the disk. Segments are flushed when they are full, or as `flush.messages` and `flush.ms` say.")
    .graph(Graph::Node);
    DIRECTORY_FULL = Metric::gauge(
        "ottla_log_directory_full", Unit::Number, "Whether the log directory is full, so that producers are refused"
    )
    .by(BY_DIRECTORY)
    .graph(Graph::Largest("logDirectory"))
    .alert(Alert {
        name: "OttlaDiskIsFull",
        expression: "ottla_log_directory_full",
        limit: Limit::Above(0.0),
        minutes: 0,
        severity: Severity::Critical,
        summary: "{{ $labels.instance }} refuses producers because {{ $labels.logDirectory }} is full.",
        remedy: "For tiered topics, check the store and lower local.retention.bytes. Enlarge the volume, or add a broker and run ottla balance. Only then lower retention.ms: that deletes records, also in the store.",
    });
    OFFLINE_DIRECTORIES = Metric::gauge(
        "kafka_log_logmanager_offlinelogdirectorycount", Unit::Number, "Log directories that have failed"
    )
    .graph(Graph::Node)
    .alert(Alert {
        name: "OttlaDiskHasFailed",
        expression: "kafka_log_logmanager_offlinelogdirectorycount",
        limit: Limit::Above(0.0),
        minutes: 0,
        severity: Severity::Critical,
        summary: "{{ $value }} log directories of {{ $labels.instance }} have failed.",
        remedy: "See the node's log for the cause. Repair or replace the disk, then restart the node.",
    });
    CORDONED_DIRECTORIES = Metric::gauge(
        "kafka_log_logmanager_cordonedlogdirectorycount", Unit::Number, "Cordoned log directories, which get no new partitions"
    );
    DIRECTORY_OFFLINE = Metric::gauge(
        "kafka_log_logmanager_logdirectoryoffline", Unit::Number, "Whether a log directory has failed"
    )
    .by(BY_DIRECTORY);
    DIRECTORY_CORDONED = Metric::gauge(
        "kafka_log_logmanager_logdirectorycordoned", Unit::Number, "Whether a log directory is cordoned"
    )
    .by(BY_DIRECTORY);
}
