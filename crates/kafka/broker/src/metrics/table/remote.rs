//! Tiered storage.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family};

const BY_TOPIC: &[&str] = &["topic"];

family! { "Tiered storage":
    COPIED_BYTES = Metric::counter("kafka_server_brokertopicmetrics_remotecopybytes", Unit::Bytes, "Bytes of segments copied to the store")
        .by(BY_TOPIC);
    COPIES = Metric::counter("kafka_server_brokertopicmetrics_remotecopyrequests", Unit::Number, "Attempts to copy a segment").by(BY_TOPIC);
    COPY_ERRORS = Metric::counter("kafka_server_brokertopicmetrics_remotecopyerrors", Unit::Number, "Failed attempts to copy a segment")
        .by(BY_TOPIC);
    FETCHED_BYTES = Metric::counter("kafka_server_brokertopicmetrics_remotefetchbytes", Unit::Bytes, "Bytes downloaded into the cache")
        .by(BY_TOPIC);
    FETCHES = Metric::counter("kafka_server_brokertopicmetrics_remotefetchrequests", Unit::Number, "Downloads of batches or indexes")
        .by(BY_TOPIC);
    FETCH_ERRORS = Metric::counter("kafka_server_brokertopicmetrics_remotefetcherrors", Unit::Number, "Failed downloads").by(BY_TOPIC);
    DELETIONS = Metric::counter("kafka_server_brokertopicmetrics_remotedeleterequests", Unit::Number, "Segments deleted from the store")
        .by(BY_TOPIC);
    DELETION_ERRORS = Metric::counter("kafka_server_brokertopicmetrics_remotedeleteerrors", Unit::Number, "Failed rounds of deleting")
        .by(BY_TOPIC);
    FOLLOWER_STARTS = Metric::counter(
        "kafka_server_brokertopicmetrics_buildremotelogauxstaterequests", Unit::Number, "Followers that have started behind a remote segment"
    )
    .by(BY_TOPIC);
    FOLLOWER_START_ERRORS = Metric::counter(
        "kafka_server_brokertopicmetrics_buildremotelogauxstateerrors", Unit::Number, "Failed attempts to start behind a remote segment"
    )
    .by(BY_TOPIC);
    COPY_LAG_BYTES = Metric::gauge(
        "kafka_server_brokertopicmetrics_remotecopylagbytes", Unit::Bytes, "Bytes of rolled segments that are not copied yet"
    )
    .by(BY_TOPIC)
    .advice("They stay on the disk until they are copied. This and the following values count the partitions that the node leads.")
    .graph(Graph::Largest("topic"));
    COPY_LAG_SEGMENTS = Metric::gauge(
        "kafka_server_brokertopicmetrics_remotecopylagsegments", Unit::Number, "Rolled segments that are not copied yet"
    )
    .by(BY_TOPIC)
    .alert(Alert {
        name: "OttlaRemoteCopiesFallBehind",
        expression: "min_over_time(kafka_server_brokertopicmetrics_remotecopylagsegments[15m]) \
                     - max_over_time(kafka_server_brokertopicmetrics_remotecopylagsegments[15m] offset 15m)",
        limit: Limit::Above(0.0),
        minutes: 15,
        severity: Severity::Warning,
        summary: "{{ $labels.topic }} grows on {{ $labels.instance }} faster than it is copied to the store.",
        remedy: "Raise remote.log.manager.copy.max.bytes.per.second, or end an open transaction. The disk fills meanwhile.",
    });
    DELETE_LAG_BYTES = Metric::gauge(
        "kafka_server_brokertopicmetrics_remotedeletelagbytes", Unit::Bytes, "Bytes of segments whose deletion has begun"
    )
    .by(BY_TOPIC);
    DELETE_LAG_SEGMENTS = Metric::gauge(
        "kafka_server_brokertopicmetrics_remotedeletelagsegments", Unit::Number, "Segments whose deletion has begun"
    )
    .by(BY_TOPIC);
    SIZE = Metric::gauge("kafka_server_brokertopicmetrics_remotelogsizebytes", Unit::Bytes, "Bytes of segments in the store")
        .by(BY_TOPIC)
        .graph(Graph::Largest("topic"));
    SEGMENTS = Metric::gauge("kafka_server_brokertopicmetrics_remotelogmetadatacount", Unit::Number, "Remote segments in any state")
        .by(BY_TOPIC);
    READS_WAITING = Metric::gauge(
        "org_apache_kafka_storage_internals_log_remotestoragethreadpool_remotelogreadertaskqueuesize", Unit::Number,
        "Downloads that have not begun"
    );
    CACHE_HITS = Metric::counter("ottla_remote_cache_hits", Unit::Number, "Reads of remote records that the cache has answered");
    CACHE_MISSES = Metric::counter("ottla_remote_cache_misses", Unit::Number, "Reads of remote records that had to wait");
    CACHE_BYTES = Metric::gauge("ottla_remote_cache_bytes", Unit::Bytes, "Size of the cache of remote segments");
    REQUESTS = Metric::counter("ottla_remote_requests", Unit::Number, "Requests to the store").by(&["action", "result"]);
    PROBLEMS = Metric::gauge("ottla_remote_problems", Unit::Number, "Partitions whose copy, read, delete, erase, metadata, list or resume fails")
        .by(&["action"])
        .alert(Alert {
            name: "OttlaRemoteStorageFails",
            expression: "ottla_remote_problems",
            limit: Limit::Above(0.0),
            minutes: 5,
            severity: Severity::Critical,
            summary: "Tiered storage on {{ $labels.instance }} fails: {{ $labels.action }}.",
            remedy: "ottla disk shows the store's own words, or the object that is missing. While copies fail, the disk fills.",
        });
}
