//! Connectors that run in the node: `kafka.connect` and `debezium`.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family, recent_growth};

const OF_TASK: &[&str] = &["connector", "task"];

family! { "Connectors":
    STATUS = Metric::gauge(
        "kafka_connect_connector_status",
        Unit::Number,
        "Always 1, with the task's state in the status label",
    )
    .by(&["connector", "task", "status"])
    .advice("A failed task stays stopped until you restart it or change its settings. Run `ottla connector status` to see the cause.")
    .alert(Alert {
        name: "OttlaConnectorHasFailed",
        expression: "kafka_connect_connector_status{status=\"failed\"}",
        limit: Limit::Above(0.0),
        minutes: 5,
        severity: Severity::Warning,
        summary: "Task {{ $labels.task }} of the connector {{ $labels.connector }} on {{ $labels.instance }} has failed.",
        remedy: "Run ottla connector status to see the cause. Fix it, and then run ottla connector restart.",
    })
    .alert(Alert {
        name: "OttlaConnectorKeepsRestarting",
        expression: "kafka_connect_connector_status{status=\"restarting\"}",
        limit: Limit::Above(0.0),
        minutes: 5,
        severity: Severity::Warning,
        summary: "Task {{ $labels.task }} of the connector {{ $labels.connector }} on {{ $labels.instance }} keeps restarting.",
        remedy: "Run ottla connector status to see the cause. The task continues automatically once the cause is fixed.",
    });
    RUNNING_RATIO = Metric::gauge(
        "kafka_connect_connector_task_metrics_running_ratio",
        Unit::Share,
        "Fraction of time that the task has been running",
    )
    .by(OF_TASK);
    PAUSE_RATIO = Metric::gauge(
        "kafka_connect_connector_task_metrics_pause_ratio",
        Unit::Share,
        "Fraction of time that the task has been paused",
    )
    .by(OF_TASK);
    BATCH_SIZE_AVG = Metric::gauge(
        "kafka_connect_connector_task_metrics_batch_size_avg",
        Unit::Number,
        "Average number of records per batch during the last minute",
    )
    .by(OF_TASK);
    BATCH_SIZE_MAX = Metric::gauge(
        "kafka_connect_connector_task_metrics_batch_size_max",
        Unit::Number,
        "Largest number of records in a batch during the last minute",
    )
    .by(OF_TASK);
    COMMIT_AVG = Metric::gauge(
        "kafka_connect_connector_task_metrics_offset_commit_avg_time_ms",
        Unit::Milliseconds,
        "Average time to commit offsets during the last minute",
    )
    .by(OF_TASK);
    COMMIT_MAX = Metric::gauge(
        "kafka_connect_connector_task_metrics_offset_commit_max_time_ms",
        Unit::Milliseconds,
        "Longest time to commit offsets during the last minute",
    )
    .by(OF_TASK);
    POLLED = Metric::counter(
        "kafka_connect_source_task_metrics_source_record_poll",
        Unit::Number,
        "Records that the source task has read from the external system",
    )
    .by(OF_TASK)
    .graph(Graph::Largest("connector"));
    WRITTEN = Metric::counter(
        "kafka_connect_source_task_metrics_source_record_write",
        Unit::Number,
        "Records that the source task has written to topics",
    )
    .by(OF_TASK);
    SOURCE_ACTIVE = Metric::gauge(
        "kafka_connect_source_task_metrics_source_record_active_count",
        Unit::Number,
        "Records in flight, whose offsets are not yet committed",
    )
    .by(OF_TASK);
    POLL_AVG = Metric::gauge(
        "kafka_connect_source_task_metrics_poll_batch_avg_time_ms",
        Unit::Milliseconds,
        "Average time for the source to return a batch of records during the last minute",
    )
    .by(OF_TASK)
    .advice("The time includes waiting for the first record.");
    POLL_MAX = Metric::gauge(
        "kafka_connect_source_task_metrics_poll_batch_max_time_ms",
        Unit::Milliseconds,
        "Longest time for the source to return a batch of records during the last minute",
    )
    .by(OF_TASK);
    TRANSACTION_AVG = Metric::gauge(
        "kafka_connect_source_task_metrics_transaction_size_avg",
        Unit::Number,
        "Average number of records per transaction during the last minute",
    )
    .by(OF_TASK);
    TRANSACTION_MAX = Metric::gauge(
        "kafka_connect_source_task_metrics_transaction_size_max",
        Unit::Number,
        "Largest number of records in a transaction during the last minute",
    )
    .by(OF_TASK);
    READ = Metric::counter(
        "kafka_connect_sink_task_metrics_sink_record_read",
        Unit::Number,
        "Records that the sink task has read from topics",
    )
    .by(OF_TASK)
    .graph(Graph::Largest("connector"));
    SENT = Metric::counter(
        "kafka_connect_sink_task_metrics_sink_record_send",
        Unit::Number,
        "Records that the sink connector has accepted for writing",
    )
    .by(OF_TASK);
    SINK_ACTIVE = Metric::gauge(
        "kafka_connect_sink_task_metrics_sink_record_active_count",
        Unit::Number,
        "Records in flight, whose offsets are not yet committed",
    )
    .by(OF_TASK);
    PUT_AVG = Metric::gauge(
        "kafka_connect_sink_task_metrics_put_batch_avg_time_ms",
        Unit::Milliseconds,
        "Average time for the sink to accept a batch of records during the last minute",
    )
    .by(OF_TASK);
    PUT_MAX = Metric::gauge(
        "kafka_connect_sink_task_metrics_put_batch_max_time_ms",
        Unit::Milliseconds,
        "Longest time for the sink to accept a batch of records during the last minute",
    )
    .by(OF_TASK);
    PARTITIONS = Metric::gauge(
        "kafka_connect_sink_task_metrics_partition_count",
        Unit::Number,
        "Partitions that the sink task reads",
    )
    .by(OF_TASK);
    ERRORS = Metric::gauge(
        "kafka_connect_task_error_metrics_total_record_errors",
        Unit::Number,
        "Records that could not be processed, whether they were skipped or stopped the task",
    )
    .by(OF_TASK);
    FAILURES = Metric::gauge(
        "kafka_connect_task_error_metrics_total_record_failures",
        Unit::Number,
        "Records that caused the task to fail",
    )
    .by(OF_TASK);
    SKIPPED = Metric::gauge(
        "kafka_connect_task_error_metrics_total_records_skipped",
        Unit::Number,
        "Records skipped because of errors (`errors.tolerance=all`)",
    )
    .by(OF_TASK)
    .advice("Records written to the dead-letter topic are included.")
    .graph(Graph::Largest("connector"))
    .alert(Alert {
        name: "OttlaConnectorRefusesRecords",
        expression: recent_growth!("kafka_connect_task_error_metrics_total_records_skipped"),
        limit: Limit::Above(0.0),
        minutes: 0,
        severity: Severity::Warning,
        summary: "The connector {{ $labels.connector }} has skipped records or written them to its dead-letter topic.",
        remedy: "Run ottla connector status to see why records were rejected and how to redeliver the dead-letter records.",
    });
    RETRIES = Metric::gauge(
        "kafka_connect_task_error_metrics_total_retries",
        Unit::Number,
        "Number of times that the task restarted after an error",
    )
    .by(OF_TASK);
    DEAD_LETTERS = Metric::gauge(
        "kafka_connect_task_error_metrics_deadletterqueue_produce_requests",
        Unit::Number,
        "Records sent to the dead-letter topic",
    )
    .by(OF_TASK);
    LAST_ERROR = Metric::gauge(
        "kafka_connect_task_error_metrics_last_error_timestamp",
        Unit::Milliseconds,
        "Time of the last error, in milliseconds since the Unix epoch, or 0 if there was none",
    )
    .by(OF_TASK);
    BEHIND_SOURCE = Metric::gauge(
        "debezium_metrics_MilliSecondsBehindSource",
        Unit::Milliseconds,
        "Age of the most recent database change at the time the connector read it",
    )
    .by(&["plugin", "name", "context"])
    .advice("The label `name` is the connector's `topic.prefix`. The value is -1 until the first change is read.")
    .graph(Graph::Largest("name"));
    WAITING = Metric::gauge(
        "ottla_connector_waiting_records",
        Unit::Number,
        "Records that a sink has buffered until its current file or batch is complete",
    )
    .by(&["connector", "task", "group"])
    .advice("These records appear as lag of the sink's consumer group but do not indicate a problem. The value is 0 while the task is failing, paused or falling behind.")
    .graph(Graph::Largest("connector"));
    SNAPSHOT_TABLES = Metric::gauge(
        "ottla_connector_snapshot_remaining_tables",
        Unit::Number,
        "Tables whose snapshot is running or pending",
    )
    .by(OF_TASK);
    SNAPSHOT_ROWS = Metric::gauge(
        "ottla_connector_snapshot_remaining_rows",
        Unit::Number,
        "Rows that running and pending snapshots have yet to read",
    )
    .by(OF_TASK)
    .advice("The value is estimated from the database's statistics. If it does not decrease, run `ottla connector status` to see the cause.")
    .graph(Graph::Largest("connector"));
    RETAINED_LOG = Metric::gauge(
        "ottla_connector_retained_log_bytes",
        Unit::Bytes,
        "Bytes of write-ahead log that the source database retains for a connector",
    )
    .by(&["connector"])
    .advice("PostgreSQL retains the log until the connector has read it, even while the connector is stopped. One node of the cluster measures the size once a minute.")
    .graph(Graph::Largest("connector"))
    .alert(Alert {
        name: "OttlaConnectorHoldsLog",
        expression: "ottla_connector_retained_log_bytes",
        limit: Limit::Above(10e9),
        minutes: 15,
        severity: Severity::Warning,
        summary: "The source database retains {{ $value }} bytes of write-ahead log for the connector {{ $labels.connector }}.",
        remedy: "Resume or restart the connector before the database's disk fills up. If the connector is no longer needed, drop its replication slot.",
    });
}
