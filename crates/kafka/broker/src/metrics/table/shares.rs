//! Dead letters of share groups, for the partitions that the node leads: `kafka.server:type=ShareGroupMetrics`.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family, recent_growth};

const BY_GROUP: &[&str] = &["group"];

family! { "Share groups":
    DEAD_LETTERS = Metric::counter(
        "kafka_server_sharegroupmetrics_deadletterqueuerecordcount", Unit::Number, "Dead letters written"
    )
    .by(BY_GROUP)
    .graph(Graph::Largest("group"))
    .alert(Alert {
        name: "OttlaShareGroupRefusesRecords",
        expression: recent_growth!("kafka_server_sharegroupmetrics_deadletterqueuerecordcount_total"),
        limit: Limit::Above(0.0),
        minutes: 0,
        severity: Severity::Warning,
        summary: "The share group {{ $labels.group }} has new dead letters.",
        remedy: "The console shows them on the page of their topic.",
    });
    DEAD_LETTER_ATTEMPTS = Metric::counter(
        "kafka_server_sharegroupmetrics_deadletterqueuetotalproducerequests",
        Unit::Number,
        "Attempts to write a batch of dead letters",
    )
    .by(BY_GROUP);
    DEAD_LETTER_FAILURES = Metric::counter(
        "kafka_server_sharegroupmetrics_deadletterqueuefailedproducerequests",
        Unit::Number,
        "Failed attempts to write a batch of dead letters",
    )
    .by(BY_GROUP)
    .advice("The node tries again, so a failure loses no letter.");
    DEAD_LETTERS_BLOCKED = Metric::gauge(
        "ottla_share_dead_letters_blocked", Unit::Number, "Records whose dead letters cannot be written"
    )
    .by(BY_GROUP)
    .advice("The group stops `share.partition.max.record.locks` records behind the first of them.")
    .alert(Alert {
        name: "OttlaDeadLettersBlocked",
        expression: "ottla_share_dead_letters_blocked",
        limit: Limit::Above(0.0),
        minutes: 2,
        severity: Severity::Warning,
        summary: "{{ $labels.instance }} cannot write the dead letters of the share group {{ $labels.group }}.",
        remedy: "ottla share-groups --describe and the node's log name the cause.",
    });
}
