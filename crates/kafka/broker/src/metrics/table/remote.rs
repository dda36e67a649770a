//! Tiered storage.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family};

const BY_TOPIC: &[&str] = &["topic"];

family! { "Tiered storage":
    COPIED_BYTES = Metric::counter("kafka_server_brokertopicmetrics_remotecopybytes", Unit::Bytes, "Bytes of segments copied to remote storage")
        .by(BY_TOPIC);
    COPIES = Metric::counter("kafka_server_brokertopicmetrics_remotecopyrequests", Unit::Number, "Attempts to copy a segment to remote storage").by(BY_TOPIC);
    COPY_ERRORS = Metric::counter("kafka_server_brokertopicmetrics_remotecopyerrors", Unit::Number, "Failed attempts to copy a segment to remote storage")
        .by(BY_TOPIC);
    FETCHED_BYTES = Metric::counter("kafka_server_brokertopicmetrics_remotefetchbytes", Unit::Bytes, "Bytes downloaded from remote storage into the local cache")
        .by(BY_TOPIC);
    FETCHES = Metric::counter("kafka_server_brokertopicmetrics_remotefetchrequests", Unit::Number, "Downloads of batches or indexes from remote storage")
        .by(BY_TOPIC);
    FETCH_ERRORS = Metric::counter("kafka_server_brokertopicmetrics_remotefetcherrors", Unit::Number, "Failed downloads from remote storage").by(BY_TOPIC);
    DELETIONS = Metric::counter("kafka_server_brokertopicmetrics_remotedeleterequests", Unit::Number, "Segments deleted from remote storage")
        .by(BY_TOPIC);
    DELETION_ERRORS = Metric::counter("kafka_server_brokertopicmetrics_remotedeleteerrors", Unit::Number, "Failed attempts to delete segments from remote storage")
        .by(BY_TOPIC);
    FOLLOWER_STARTS = Metric::counter(
        "kafka_server_brokertopicmetrics_buildremotelogauxstaterequests", Unit::Number, "Number of times that a follower rebuilt its state from remote storage in order to start replicating after a remote segment"
    )
    .by(BY_TOPIC);
    FOLLOWER_START_ERRORS = Metric::counter(
        "kafka_server_brokertopicmetrics_buildremotelogauxstateerrors", Unit::Number, "Failed attempts by a follower to rebuild its state from remote storage"
    )
    .by(BY_TOPIC);
    COPY_LAG_BYTES = Metric::gauge(
        "kafka_server_brokertopicmetrics_remotecopylagbytes", Unit::Bytes, "Bytes of closed segments not yet copied to remote storage"
    )
    .by(BY_TOPIC)
    .advice("The segments stay on local disk until they are copied. The lag, size and segment count metrics in this table cover the partitions that this node leads.")
    .graph(Graph::Largest("topic"));
    COPY_LAG_SEGMENTS = Metric::gauge(
        "kafka_server_brokertopicmetrics_remotecopylagsegments", Unit::Number, "Closed segments not yet copied to remote storage"
    )
    .by(BY_TOPIC)
    .alert(Alert {
        name: "OttlaRemoteCopiesFallBehind",
        expression: "min_over_time(kafka_server_brokertopicmetrics_remotecopylagsegments[15m]) \
                     - max_over_time(kafka_server_brokertopicmetrics_remotecopylagsegments[15m] offset 15m)",
        limit: Limit::Above(0.0),
        minutes: 15,
        severity: Severity::Warning,
        summary: "{{ $labels.topic }} grows on {{ $labels.instance }} faster than it is copied to remote storage.",
        remedy: "Raise remote.log.manager.copy.max.bytes.per.second, or end any open transaction that blocks copying. The local disk keeps filling until copying catches up.",
    });
    DELETE_LAG_BYTES = Metric::gauge(
        "kafka_server_brokertopicmetrics_remotedeletelagbytes", Unit::Bytes, "Bytes of remote segments whose deletion has started but not finished"
    )
    .by(BY_TOPIC);
    DELETE_LAG_SEGMENTS = Metric::gauge(
        "kafka_server_brokertopicmetrics_remotedeletelagsegments", Unit::Number, "Remote segments whose deletion has started but not finished"
    )
    .by(BY_TOPIC);
    SIZE = Metric::gauge("kafka_server_brokertopicmetrics_remotelogsizebytes", Unit::Bytes, "Bytes of segments in remote storage")
        .by(BY_TOPIC)
        .graph(Graph::Largest("topic"));
    SEGMENTS = Metric::gauge("kafka_server_brokertopicmetrics_remotelogmetadatacount", Unit::Number, "Number of remote segments, in any state")
        .by(BY_TOPIC);
    READS_WAITING = Metric::gauge(
        "org_apache_kafka_storage_internals_log_remotestoragethreadpool_remotelogreadertaskqueuesize", Unit::Number,
        "Queued downloads from remote storage"
    );
    CACHE_HITS = Metric::counter("ottla_remote_cache_hits", Unit::Number, "Reads of remote records that were served from the local cache");
    CACHE_MISSES = Metric::counter("ottla_remote_cache_misses", Unit::Number, "Reads of remote records that had to wait for a download");
    CACHE_BYTES = Metric::gauge("ottla_remote_cache_bytes", Unit::Bytes, "Size of the local cache of remote segments");
    REQUESTS = Metric::counter("ottla_remote_requests", Unit::Number, "Requests to the object store, by action and result").by(&["action", "result"]);
    PROBLEMS = Metric::gauge("ottla_remote_problems", Unit::Number, "Partitions for which a tiered storage action is failing: copy, read, delete, erase, metadata, list or resume")
        .by(&["action"])
        .alert(Alert {
            name: "OttlaRemoteStorageFails",
            expression: "ottla_remote_problems",
            limit: Limit::Above(0.0),
            minutes: 5,
            severity: Severity::Critical,
            summary: "The tiered storage operation {{ $labels.action }} is failing on {{ $labels.instance }}.",
            remedy: "Run ottla disk to see the object store's error message or the missing object. The local disk keeps filling while copies fail.",
        });
}
