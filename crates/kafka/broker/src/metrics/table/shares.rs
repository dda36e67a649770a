//! Dead letters of share groups, for the partitions that the node leads: `kafka.server:type=ShareGroupMetrics`.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family, recent_growth};

const BY_GROUP: &[&str] = &["group"];

family! { "Share groups":
    DEAD_LETTERS = Metric::counter(
        "kafka_server_sharegroupmetrics_deadletterqueuerecordcount", Unit::Number, "Dead-letter records written"
    )
    .by(BY_GROUP)
    .graph(Graph::Largest("group"))
    .alert(Alert {
        name: "OttlaShareGroupRefusesRecords",
        expression: recent_growth!("kafka_server_sharegroupmetrics_deadletterqueuerecordcount_total"),
        limit: Limit::Above(0.0),
        minutes: 0,
        severity: Severity::Warning,
        summary: "The share group {{ $labels.group }} has written new dead-letter records.",
        remedy: "Inspect the dead-letter records in the console, on the page of their topic.",
    });
    DEAD_LETTER_ATTEMPTS = Metric::counter(
        "kafka_server_sharegroupmetrics_deadletterqueuetotalproducerequests",
        Unit::Number,
        "Attempts to write a batch of dead-letter records",
    )
    .by(BY_GROUP);
    DEAD_LETTER_FAILURES = Metric::counter(
        "kafka_server_sharegroupmetrics_deadletterqueuefailedproducerequests",
        Unit::Number,
        "Failed attempts to write a batch of dead-letter records",
    )
    .by(BY_GROUP)
    .advice("The node retries the write, so no dead-letter record is lost.");
    DEAD_LETTERS_BLOCKED = Metric::gauge(
        "ottla_share_dead_letters_blocked", Unit::Number, "Records that cannot be written to the dead-letter topic"
    )
    .by(BY_GROUP)
    .advice("The share group stops consuming once it is `share.partition.max.record.locks` records past the first blocked record.")
    .alert(Alert {
        name: "OttlaDeadLettersBlocked",
        expression: "ottla_share_dead_letters_blocked",
        limit: Limit::Above(0.0),
        minutes: 2,
        severity: Severity::Warning,
        summary: "{{ $labels.instance }} cannot write the dead-letter records of the share group {{ $labels.group }}.",
        remedy: "Run ottla share-groups --describe, or read the node's log, to see why the dead-letter topic cannot be written.",
    });
}
