//! The cluster as a node knows it from the metadata log: `kafka.controller:type=KafkaController`.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family};

/// One Prometheus may scrape several clusters.
const CLUSTER: &[&str] = &["clusterId"];

family! { "Cluster":
    ACTIVE_CONTROLLERS = Metric::gauge(
        "kafka_controller_kafkacontroller_activecontrollercount",
        Unit::Number,
        "1 if this node is the active controller, otherwise 0",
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
        remedy: "Make sure that a majority of the controllers are running and can reach each other; ottla metadata-quorum describe --status shows the state of the quorum. If the majority is permanently lost, stop a surviving controller and run ottla recover --config FILE.",
    });
    ACTIVE_BROKERS = Metric::gauge(
        "kafka_controller_kafkacontroller_activebrokercount", Unit::Number, "Active brokers"
    )
    .by(CLUSTER);
    FENCED_BROKERS = Metric::gauge(
        "kafka_controller_kafkacontroller_fencedbrokercount",
        Unit::Number,
        "Fenced brokers, which are stopped, starting or unreachable",
    )
    .by(CLUSTER)
    .graph(Graph::Node);
    TOPICS = Metric::gauge("kafka_controller_kafkacontroller_globaltopiccount", Unit::Number, "Number of topics in the cluster")
        .by(CLUSTER);
    PARTITIONS = Metric::gauge(
        "kafka_controller_kafkacontroller_globalpartitioncount", Unit::Number, "Number of partitions in the cluster"
    )
    .by(CLUSTER);
    OFFLINE_PARTITIONS = Metric::gauge(
        "kafka_controller_kafkacontroller_offlinepartitionscount",
        Unit::Number,
        "Partitions in the cluster that have no leader",
    )
    .by(CLUSTER)
    .advice("Clients can neither write to nor read from these partitions.")
    .graph(Graph::Node)
    .alert(Alert {
        name: "OttlaOfflinePartitions",
        expression: "max by (clusterId) (kafka_controller_kafkacontroller_offlinepartitionscount)",
        limit: Limit::Above(0.0),
        minutes: 1,
        severity: Severity::Critical,
        summary: "{{ $value }} partitions of the cluster {{ $labels.clusterId }} have no leader, and can be neither written nor read.",
        remedy: "Run ottla top to find the stopped brokers, and start them. If all brokers are running, ottla leader-election --election-type unclean --all-topic-partitions elects the replicas with the longest logs; records that these replicas lack are lost.",
    });
    PREFERRED_REPLICA_IMBALANCE = Metric::gauge(
        "kafka_controller_kafkacontroller_preferredreplicaimbalancecount",
        Unit::Number,
        "Partitions in the cluster whose leader is not the preferred replica",
    )
    .by(CLUSTER);
}
