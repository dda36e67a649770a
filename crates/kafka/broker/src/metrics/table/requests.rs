//! Requests and the time that they take: `kafka.network:type=RequestMetrics`.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family};

const BY_REQUEST: &[&str] = &["request", "quantile"];

family! { "Requests":
    REQUESTS = Metric::counter("kafka_network_requestmetrics_requests", Unit::Number, "Requests received")
        .by(&["request", "version"])
        .advice("In every metric of this table, a fetch request appears twice: as `Fetch`, and as `FetchConsumer` or `FetchFollower`.")
        .graph(Graph::Largest("request"));
    ERRORS = Metric::counter(
        "kafka_network_requestmetrics_errors", Unit::Number, "Error codes in responses, where NONE means success"
    )
    .by(&["request", "error"])
    .advice("A response that covers several partitions contributes one error code per partition.")
    .graph(Graph::Errors);
    TOTAL_TIME = Metric::summary(
        "kafka_network_requestmetrics_totaltimems",
        Unit::Milliseconds,
        "Total request time in milliseconds, from receiving the request to sending the response",
    )
    .by(BY_REQUEST)
    .advice(
        "The queue, local, remote, throttle and send time metrics show its parts. High values are normal for fetch requests, which wait for records for up to the consumer's `fetch.max.wait.ms`.",
    )
    .graph(Graph::Largest("request"))
    .alert(Alert {
        name: "OttlaProduceIsSlow",
        expression: "kafka_network_requestmetrics_totaltimems{request=\"Produce\",quantile=\"0.99\"}",
        limit: Limit::Above(1000.0),
        minutes: 10,
        severity: Severity::Warning,
        summary: "The 99th percentile of produce latency on {{ $labels.instance }} is above one second.",
        remedy: "Compare the parts of the produce latency: a high localtimems metric indicates a slow disk, and a high remotetimems metric indicates a slow follower.",
    });
    REQUEST_QUEUE_TIME = Metric::summary(
        "kafka_network_requestmetrics_requestqueuetimems",
        Unit::Milliseconds,
        "Time in milliseconds that requests waited before the node processed them",
    )
    .by(BY_REQUEST)
    .advice("High values indicate that the node's CPUs are overloaded.");
    LOCAL_TIME = Metric::summary(
        "kafka_network_requestmetrics_localtimems", Unit::Milliseconds, "Time in milliseconds that this node spent processing requests"
    )
    .by(BY_REQUEST)
    .advice("High values indicate a slow disk.")
    .graph(Graph::Largest("request"));
    REMOTE_TIME = Metric::summary(
        "kafka_network_requestmetrics_remotetimems",
        Unit::Milliseconds,
        "Time in milliseconds that requests waited for followers, a coordinator or new records",
    )
    .by(BY_REQUEST)
    .graph(Graph::Largest("request"));
    THROTTLE_TIME = Metric::summary(
        "kafka_network_requestmetrics_throttletimems",
        Unit::Milliseconds,
        "Time in milliseconds that clients were throttled by their quotas",
    )
    .by(BY_REQUEST);
    RESPONSE_QUEUE_TIME = Metric::summary(
        "kafka_network_requestmetrics_responsequeuetimems",
        Unit::Milliseconds,
        "Time in milliseconds that responses waited before the node began to send them",
    )
    .by(BY_REQUEST);
    RESPONSE_SEND_TIME = Metric::summary(
        "kafka_network_requestmetrics_responsesendtimems",
        Unit::Milliseconds,
        "Time in milliseconds spent sending responses",
    )
    .by(BY_REQUEST)
    .advice("High values indicate a slow network or a slow client.");
    REQUEST_BYTES = Metric::summary(
        "kafka_network_requestmetrics_requestbytes", Unit::Bytes, "Sizes of requests in bytes"
    )
    .by(BY_REQUEST);
}
