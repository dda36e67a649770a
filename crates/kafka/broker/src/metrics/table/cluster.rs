//! The cluster as a node knows it from the metadata log: `kafka.controller:type=KafkaController`.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family};

/// One Prometheus may scrape several clusters.
const CLUSTER: &[&str] = &["clusterId"];

family! { "Cluster":
    ACTIVE_CONTROLLERS = Metric::gauge(
        "kafka_controller_kafkacontroller_activecontrollercount",
        Unit::Number,
        "1 on the node with the active controller, 0 on the others",
    )
    .by(CLUSTER)
    .graph(Graph::Node)
    .alert(Alert {
        name: "OttlaNoActiveController",
        expression: "sum by (clusterId) (kafka_controller_kafkacontroller_activecontrollercount)",
        limit: Limit::Below(1.0),
        minutes: 1,
        severity: Severity::Critical,
        summary: "The cluster {{ $labels.clusterId }} has no active controller: topics cannot change, and partitions get no new leaders.",
        remedy: "A majority of the controllers must run and reach each other; ottla metadata-quorum describe --status shows more. If most are gone for good, stop a survivor and run ottla recover --config FILE.",
    });
    ACTIVE_BROKERS = Metric::gauge(
        "kafka_controller_kafkacontroller_activebrokercount", Unit::Number, "Active brokers"
    )
    .by(CLUSTER);
    FENCED_BROKERS = Metric::gauge(
        "kafka_controller_kafkacontroller_fencedbrokercount",
        Unit::Number,
        "Fenced brokers: stopped, starting or unreachable",
    )
    .by(CLUSTER)
    .graph(Graph::Node);
    TOPICS = Metric::gauge("kafka_controller_kafkacontroller_globaltopiccount", Unit::Number, "Topics of the cluster")
        .by(CLUSTER);
    PARTITIONS = Metric::gauge(
        "kafka_controller_kafkacontroller_globalpartitioncount", Unit::Number, "Partitions of the cluster"
    )
    .by(CLUSTER);
    OFFLINE_PARTITIONS = Metric::gauge(
        "kafka_controller_kafkacontroller_offlinepartitionscount",
        Unit::Number,
        "Partitions of the cluster that have no leader",
    )
    .by(CLUSTER)
    .advice("They can be neither written nor read.")
    .graph(Graph::Node)
    .alert(Alert {
        name: "OttlaOfflinePartitions",
        expression: "max by (clusterId) (kafka_controller_kafkacontroller_offlinepartitionscount)",
        limit: Limit::Above(0.0),
        minutes: 1,
        severity: Severity::Critical,
        summary: "{{ $value }} partitions of the cluster {{ $labels.clusterId }} have no leader, and can be neither written nor read.",
        remedy: "Start the brokers that ottla top names. If all run, ottla leader-election --election-type unclean --all-topic-partitions elects the longest logs, and loses the records that these lack.",
    });
    PREFERRED_REPLICA_IMBALANCE = Metric::gauge(
        "kafka_controller_kafkacontroller_preferredreplicaimbalancecount",
        Unit::Number,
        "Partitions of the cluster that are not led by their preferred replica",
    )
    .by(CLUSTER);
}
