//! The lag of the consumer, streams and share groups that the node coordinates.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family};

family! { "Groups":
    LAG_RECORDS = Metric::gauge("ottla_group_lag_records", Unit::Number, "Consumer lag in records, based on the group's committed offsets")
    .by(&["group", "topic"])
    .advice("The group's coordinator measures the lag every ten seconds, starting with the first scrape, and reports 0 if only transaction markers remain. If a sink connector has no committed offset yet, the node that runs its first task measures from the start of the partition.")
    .graph(Graph::Largest("group"));
    LAG_SECONDS = Metric::gauge("ottla_group_lag_seconds", Unit::Seconds, "Time lag: how long the group's oldest unread record has been waiting")
    .by(&["group", "topic"])
    .advice("The time is measured from the record's arrival, not from its timestamp. It restarts at 0 when the group moves to another coordinator.")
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
        remedy: "Open the group's page in the console to see the cause of the lag. Delete the group if it is no longer needed.",
    });
}
