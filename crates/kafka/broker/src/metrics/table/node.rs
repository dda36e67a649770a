//! The node as a whole: its state and how busy it is.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family};

family! { "Node":
    STATE = Metric::gauge("kafka_server_kafkaserver_brokerstate", Unit::Number, "State of the node; 3 while it runs")
        .advice("In any other state a node serves no metrics.")
        .alert(Alert {
            name: "OttlaNodeIsDown",
            // Prometheus itself exports `up`, also for a node that is down. Other programs are left out by looking for a node's
            // metric in the last week.
            expression: "(up{job=\"ottla\"} or up and on (job, instance) count_over_time(kafka_server_kafkaserver_brokerstate[7d]))",
            limit: Limit::Below(1.0),
            minutes: 1,
            severity: Severity::Critical,
            summary: "Prometheus gets no metrics from {{ $labels.instance }}: the node is down or unreachable.",
            remedy: "See the end of the node's log for the cause, and start it again. If it runs, check the network between it and Prometheus.",
        });
    HANDLER_IDLE = Metric::gauge(
        "kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent",
        Unit::Share,
        "Share of the last minute or two in which the threads that serve clients were idle",
    )
    .graph(Graph::Node)
    .alert(Alert {
        name: "OttlaNodeIsBusy",
        expression: "kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent",
        limit: Limit::Below(0.2),
        minutes: 15,
        severity: Severity::Warning,
        summary: "The threads of {{ $labels.instance }} that serve clients are hardly ever idle.",
        remedy: "Move partitions to other nodes, or give this one more processors.",
    });
    NETWORK_IDLE = Metric::gauge(
        "kafka_network_socketserver_networkprocessoravgidlepercent",
        Unit::Share,
        "The same value, since the same threads read and write the network",
    );
    SILENT_BROKERS = Metric::gauge("ottla_silent_brokers", Unit::Number, "Other brokers that hang or cannot be reached from this one")
    .advice("The node's log names them.");
    STALLED_DISK = Metric::gauge("ottla_disk_stalled", Unit::Number, "1 while appends in a log directory stall, or the metadata log has no room")
    .advice("Other in-sync replicas lead the node's partitions meanwhile.");
}
