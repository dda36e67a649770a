//! Partitions that this node leads or follows: `kafka.server:type=ReplicaManager`.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family};

family! { "Replicas":
    LEADERS = Metric::gauge(
        "kafka_server_replicamanager_leadercount", Unit::Number, "Partitions that this node leads"
    )
    .graph(Graph::Node);
    PARTITIONS = Metric::gauge(
        "kafka_server_replicamanager_partitioncount", Unit::Number, "Partitions of which this node has a replica"
    );
    OFFLINE_REPLICAS = Metric::gauge(
        "kafka_server_replicamanager_offlinereplicacount",
        Unit::Number,
        "Replicas that this node cannot serve, since their log directory has failed",
    );
    UNDER_REPLICATED = Metric::gauge(
        "kafka_server_replicamanager_underreplicatedpartitions",
        Unit::Number,
        "Under-replicated partitions led by this node: a replica is missing or lags",
    )
    .graph(Graph::Node)
    .alert(Alert {
        name: "OttlaUnderReplicatedPartitions",
        expression: "kafka_server_replicamanager_underreplicatedpartitions",
        limit: Limit::Above(0.0),
        minutes: 5,
        severity: Severity::Warning,
        summary: "{{ $value }} partitions led by {{ $labels.instance }} are under-replicated.",
        remedy: "A node is down, or too slow to replicate. The console's overview names it.",
    });
    UNDER_MIN_ISR = Metric::gauge(
        "kafka_server_replicamanager_underminisrpartitioncount",
        Unit::Number,
        "Partitions led by this node that refuse producers with acks=all",
    )
    .advice("They have fewer in-sync replicas than `min.insync.replicas` demands.")
    .alert(Alert {
        name: "OttlaPartitionsRefuseProducers",
        expression: "kafka_server_replicamanager_underminisrpartitioncount",
        limit: Limit::Above(0.0),
        minutes: 1,
        severity: Severity::Critical,
        summary: "{{ $value }} partitions led by {{ $labels.instance }} refuse producers with acks=all.",
        remedy: "Start the brokers that ottla top names, or free their disks. Replicas on running brokers catch up by themselves.",
    });
    AT_MIN_ISR = Metric::gauge(
        "kafka_server_replicamanager_atminisrpartitioncount",
        Unit::Number,
        "Partitions led by this node that will refuse producers with acks=all if another replica is lost",
    );
    LATE_TRANSACTIONS = Metric::gauge(
        "kafka_server_replicamanager_partitionswithlatetransactionscount",
        Unit::Number,
        "Partitions led by this node with a transaction that is open for longer than any timeout allows",
    )
    .advice("It blocks consumers with `isolation.level=read_committed`. `ottla transactions find-hanging` finds the producer.")
    .alert(Alert {
        name: "OttlaHangingTransaction",
        expression: "kafka_server_replicamanager_partitionswithlatetransactionscount",
        limit: Limit::Above(0.0),
        minutes: 5,
        severity: Severity::Warning,
        summary: "A hanging transaction on {{ $labels.instance }} blocks consumers.",
        remedy: "Find it with ottla transactions find-hanging, and end it with ottla transactions abort.",
    });
    PRODUCER_IDS = Metric::gauge(
        "kafka_server_replicamanager_produceridcount",
        Unit::Number,
        "Idempotent producers that partitions led by this node keep track of",
    )
    .advice("If it keeps growing, clients create a producer for each record.");
    ISR_EXPANDS = Metric::counter(
        "kafka_server_replicamanager_isrexpands", Unit::Number, "Times that a replica caught up and joined the in-sync replicas"
    );
    ISR_SHRINKS = Metric::counter(
        "kafka_server_replicamanager_isrshrinks", Unit::Number, "Times that a replica fell behind and left the in-sync replicas"
    )
    .graph(Graph::Node);
    FAILED_ISR_UPDATES = Metric::counter(
        "kafka_server_replicamanager_failedisrupdates",
        Unit::Number,
        "Changes of in-sync replicas that the controller refused or answered too late",
    );
    REPLICATION_BYTES_IN = Metric::counter(
        "kafka_server_brokertopicmetrics_replicationbytesin", Unit::Bytes, "Bytes copied from other nodes"
    )
    .graph(Graph::Node);
    REPLICATION_BYTES_OUT = Metric::counter(
        "kafka_server_brokertopicmetrics_replicationbytesout", Unit::Bytes, "Bytes sent to followers"
    );
    FETCH_SESSIONS = Metric::gauge(
        "kafka_server_fetchsessioncache_numincrementalfetchsessions",
        Unit::Number,
        "Fetch sessions of consumers and followers",
    );
    FETCH_SESSION_PARTITIONS = Metric::gauge(
        "kafka_server_fetchsessioncache_numincrementalfetchpartitionscached",
        Unit::Number,
        "Partitions in these fetch sessions",
    );
    FETCH_SESSION_EVICTIONS = Metric::counter(
        "kafka_server_fetchsessioncache_incrementalfetchsessionevictions",
        Unit::Number,
        "Fetch sessions evicted to make room for others",
    )
    .advice("If it keeps growing, raise `max.incremental.fetch.session.cache.slots`.");
}
