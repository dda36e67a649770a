//! Partitions that this node leads or follows: `kafka.server:type=ReplicaManager`.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family};

family! { "Replicas":
    LEADERS = Metric::gauge(
        "kafka_server_replicamanager_leadercount", Unit::Number, "Partitions that this node leads"
    )
    .graph(Graph::Node);
    PARTITIONS = Metric::gauge(
        "kafka_server_replicamanager_partitioncount", Unit::Number, "Partitions that have a replica on this node"
    );
    OFFLINE_REPLICAS = Metric::gauge(
        "kafka_server_replicamanager_offlinereplicacount",
        Unit::Number,
        "Replicas on this node that are offline because their log directory has failed",
    );
    UNDER_REPLICATED = Metric::gauge(
        "kafka_server_replicamanager_underreplicatedpartitions",
        Unit::Number,
        "Under-replicated partitions that this node leads",
    )
    .graph(Graph::Node)
    .alert(Alert {
        name: "OttlaUnderReplicatedPartitions",
        expression: "kafka_server_replicamanager_underreplicatedpartitions",
        limit: Limit::Above(0.0),
        minutes: 5,
        severity: Severity::Warning,
        summary: "{{ $value }} partitions led by {{ $labels.instance }} are under-replicated.",
        remedy: "A broker is down or replicates too slowly. The overview page of the console shows which broker it is.",
    });
    UNDER_MIN_ISR = Metric::gauge(
        "kafka_server_replicamanager_underminisrpartitioncount",
        Unit::Number,
        "Partitions led by this node that reject producers with acks=all",
    )
    .advice("These partitions have fewer in-sync replicas than `min.insync.replicas` requires.")
    .alert(Alert {
        name: "OttlaPartitionsRefuseProducers",
        expression: "kafka_server_replicamanager_underminisrpartitioncount",
        limit: Limit::Above(0.0),
        minutes: 1,
        severity: Severity::Critical,
        summary: "{{ $value }} partitions led by {{ $labels.instance }} have too few in-sync replicas and reject producers with acks=all.",
        remedy: "Run ottla top to find the affected brokers, then start them or free space on their disks. Replicas on running brokers catch up automatically.",
    });
    AT_MIN_ISR = Metric::gauge(
        "kafka_server_replicamanager_atminisrpartitioncount",
        Unit::Number,
        "Partitions led by this node that will reject producers with acks=all if one more in-sync replica is lost",
    );
    LATE_TRANSACTIONS = Metric::gauge(
        "kafka_server_replicamanager_partitionswithlatetransactionscount",
        Unit::Number,
        "Partitions led by this node with a transaction that has been open for longer than the maximum timeout",
    )
    .advice("Such a hanging transaction blocks consumers with `isolation.level=read_committed`. Run `ottla transactions find-hanging` to find its producer.")
    .alert(Alert {
        name: "OttlaHangingTransaction",
        expression: "kafka_server_replicamanager_partitionswithlatetransactionscount",
        limit: Limit::Above(0.0),
        minutes: 5,
        severity: Severity::Warning,
        summary: "A hanging transaction on {{ $labels.instance }} blocks consumers.",
        remedy: "Find the transaction with ottla transactions find-hanging, and abort it with ottla transactions abort.",
    });
    PRODUCER_IDS = Metric::gauge(
        "kafka_server_replicamanager_produceridcount",
        Unit::Number,
        "Producer IDs tracked by the partitions that this node leads",
    )
    .advice("Steady growth suggests that clients create a new producer for each record.");
    ISR_EXPANDS = Metric::counter(
        "kafka_server_replicamanager_isrexpands", Unit::Number, "Number of times that a replica caught up and joined the in-sync replicas"
    );
    ISR_SHRINKS = Metric::counter(
        "kafka_server_replicamanager_isrshrinks", Unit::Number, "Number of times that a replica fell behind and left the in-sync replicas"
    )
    .graph(Graph::Node);
    FAILED_ISR_UPDATES = Metric::counter(
        "kafka_server_replicamanager_failedisrupdates",
        Unit::Number,
        "Updates of the in-sync replicas that the controller rejected or did not confirm in time",
    );
    REPLICATION_BYTES_IN = Metric::counter(
        "kafka_server_brokertopicmetrics_replicationbytesin", Unit::Bytes, "Bytes replicated from other brokers"
    )
    .graph(Graph::Node);
    REPLICATION_BYTES_OUT = Metric::counter(
        "kafka_server_brokertopicmetrics_replicationbytesout", Unit::Bytes, "Bytes sent to followers"
    );
    FETCH_SESSIONS = Metric::gauge(
        "kafka_server_fetchsessioncache_numincrementalfetchsessions",
        Unit::Number,
        "Incremental fetch sessions of consumers and followers on this node",
    );
    FETCH_SESSION_PARTITIONS = Metric::gauge(
        "kafka_server_fetchsessioncache_numincrementalfetchpartitionscached",
        Unit::Number,
        "Partitions cached in incremental fetch sessions",
    );
    FETCH_SESSION_EVICTIONS = Metric::counter(
        "kafka_server_fetchsessioncache_incrementalfetchsessionevictions",
        Unit::Number,
        "Fetch sessions evicted to make room for new sessions",
    )
    .advice("If the value keeps growing, raise `max.incremental.fetch.session.cache.slots`.");
}
