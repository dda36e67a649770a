//! The lag of the consumer, streams and share groups that the node coordinates.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family};

family! { "Groups":
    LAG_RECORDS = Metric::gauge("ottla_group_lag_records", Unit::Number, "Records behind the committed offsets of a group")
    .by(&["group", "topic"])
    .advice("The group's coordinator measures it every ten seconds, from the first scrape on. It is 0 if only markers of transactions are left. Where a sink has no offset yet, the node of its first task counts from the start.")
    .graph(Graph::Largest("group"));
    LAG_SECONDS = Metric::gauge("ottla_group_lag_seconds", Unit::Seconds, "Time for which the oldest unread record of a group has waited")
    .by(&["group", "topic"])
    .advice("It counts from the record's arrival, not from its timestamp, and from 0 again when the group gets another coordinator.")
    .graph(Graph::Largest("group"))
    .alert(Alert {
        name: "OttlaGroupLags",
        // A sink that fills a file is not behind. Its lag also has markers, and is some seconds older than its count.
        expression: "(ottla_group_lag_seconds{group!~\"console-consumer-.*\"} unless on (job, group) \
                     sum by (job, group) (ottla_group_lag_records) <= 3 * sum by (job, group) (ottla_connector_waiting_records))",
        limit: Limit::Above(300.0),
        minutes: 5,
        severity: Severity::Warning,
        summary: "The group {{ $labels.group }} is {{ $value | humanizeDuration }} behind in {{ $labels.topic }}.",
        remedy: "The group's page in the console names the cause. Delete a group that is no longer needed.",
    });
}
