//! Logs and log directories: `kafka.log:type=Log`, `LogManager` and `LogFlushStats`.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family};

const BY_PARTITION: &[&str] = &["partition", "topic"];
const BY_DIRECTORY: &[&str] = &["logDirectory"];

family! { "Logs and disks":
    SEGMENTS = Metric::gauge("kafka_log_log_numlogsegments", Unit::Number, "Number of segments in a partition's log").by(BY_PARTITION);
    START_OFFSET = Metric::gauge("kafka_log_log_logstartoffset", Unit::Number, "Start offset of a partition's log").by(BY_PARTITION);
    END_OFFSET = Metric::gauge(
        "kafka_log_log_logendoffset", Unit::Number, "End offset of a partition's log"
    )
    .by(BY_PARTITION);
    SIZE = Metric::gauge("kafka_log_log_size", Unit::Bytes, "Size of a partition's log in bytes")
        .by(BY_PARTITION)
        .graph(Graph::Largest("topic"));
    FLUSH_TIME = Metric::summary(
        "kafka_log_logflushstats_logflushrateandtimems",
        Unit::Milliseconds,
        "Time in milliseconds to flush a log to disk",
    )
    .by(&["quantile"])
    .advice("It indicates the speed of the disk. Segments are flushed when they are full, or as `flush.messages` and `flush.ms` specify.")
    .graph(Graph::Node);
    DIRECTORY_FULL = Metric::gauge(
        "ottla_log_directory_full", Unit::Number, "1 if the log directory is full and the broker rejects producers"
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
        remedy: "For tiered topics, check the object store and lower local.retention.bytes. Enlarge the volume, or add a broker and run ottla balance. Lower retention.ms only as a last resort, because it deletes records, including those in the object store.",
    });
    DAMAGED_REPLICAS = Metric::gauge("ottla_damaged_replicas", Unit::Number, "Replicas with missing records or corrupt batches")
    .graph(Graph::Node)
    .alert(Alert {
        name: "OttlaReplicasAreDamaged",
        expression: "ottla_damaged_replicas",
        limit: Limit::Above(0.0),
        minutes: 10,
        severity: Severity::Critical,
        summary: "{{ $value }} replicas on {{ $labels.instance }} are damaged and have not been repaired yet.",
        remedy: "Run ottla scrub --status to see what blocks each repair. Start the brokers that hold the other replicas, and check the disk.",
    });
    CORRUPT_SEGMENTS = Metric::counter("ottla_corrupt_segments", Unit::Number, "Segments in which a read or the background integrity check (scrubber) found corrupt batches");
    REPAIRS = Metric::counter("ottla_replica_repairs", Unit::Number, "Completed repairs of damaged replicas")
        .advice("Repeated repairs on one broker indicate a failing disk.");
    REPAIRED_BYTES = Metric::counter("ottla_repair_copied_bytes", Unit::Bytes, "Bytes that repairs have copied from other replicas and the object store");
    QUARANTINE_BYTES = Metric::gauge("ottla_quarantine_bytes", Unit::Bytes, "Size of the damaged and truncated files that the broker keeps in quarantine");
    SCRUBBED_BYTES = Metric::counter("ottla_scrub_verified_bytes", Unit::Bytes, "Bytes that the background integrity check (scrubber) has verified");
    SCRUB_TIME = Metric::gauge("ottla_scrub_last_pass_timestamp_seconds", Unit::Seconds, "Unix time at which the background integrity check (scrubber) last finished a pass over all replicas")
        .advice("The value is 0 until the first pass finishes. If the last pass was weeks ago, raise `ottla.scrub.bytes.per.second`.");
    FILES_USED = Metric::gauge("ottla_open_files_ratio", Unit::Number, "File descriptors that the node needs, as a fraction of its limit on open files")
    .alert(Alert {
        name: "OttlaRunsOutOfFiles",
        expression: "ottla_open_files_ratio",
        limit: Limit::Above(0.8),
        minutes: 5,
        severity: Severity::Warning,
        summary: "{{ $labels.instance }} is close to its limit on open files.",
        remedy: "Raise the limit on open files (LimitNOFILE in the node's systemd unit, or ulimit -n), and restart the node.",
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
        "kafka_log_logmanager_cordonedlogdirectorycount", Unit::Number, "Cordoned log directories, which receive no new partitions"
    );
    DIRECTORY_OFFLINE = Metric::gauge(
        "kafka_log_logmanager_logdirectoryoffline", Unit::Number, "1 if the log directory has failed"
    )
    .by(BY_DIRECTORY);
    DIRECTORY_CORDONED = Metric::gauge(
        "kafka_log_logmanager_logdirectorycordoned", Unit::Number, "1 if the log directory is cordoned"
    )
    .by(BY_DIRECTORY);
}
