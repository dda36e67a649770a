//! Requests and the time that they take: `kafka.network:type=RequestMetrics`.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family};

const BY_REQUEST: &[&str] = &["request", "quantile"];

family! { "Requests":
    REQUESTS = Metric::counter("kafka_network_requestmetrics_requests", Unit::Number, "Requests received")
        .by(&["request", "version"])
        .advice("Fetches count twice, as `Fetch` and as `FetchConsumer` or `FetchFollower`. This holds for this whole table.")
        .graph(Graph::Largest("request"));
    ERRORS = Metric::counter(
        "kafka_network_requestmetrics_errors", Unit::Number, "Error codes in responses; NONE counts successes"
    )
    .by(&["request", "error"])
    .advice("A response with several partitions has an error code for each.")
    .graph(Graph::Errors);
    TOTAL_TIME = Metric::summary(
        "kafka_network_requestmetrics_totaltimems",
        Unit::Milliseconds,
        "Milliseconds from a request's last byte to its response's last byte",
    )
    .by(BY_REQUEST)
    .advice(
        "The metrics below show its parts. Fetches wait for records, up to the consumer's `fetch.max.wait.ms`; \
         that is normal.",
    )
    .graph(Graph::Largest("request"))
    .alert(Alert {
        name: "OttlaProduceIsSlow",
        expression: "kafka_network_requestmetrics_totaltimems{request=\"Produce\",quantile=\"0.99\"}",
        limit: Limit::Above(1000.0),
        minutes: 10,
        severity: Severity::Warning,
        summary: "One in a hundred produce requests to {{ $labels.instance }} takes more than a second.",
        remedy: "LocalTimeMs is high if the disk is slow, RemoteTimeMs if a follower is.",
    });
    REQUEST_QUEUE_TIME = Metric::summary(
        "kafka_network_requestmetrics_requestqueuetimems",
        Unit::Milliseconds,
        "Milliseconds that requests waited before the node handled them",
    )
    .by(BY_REQUEST)
    .advice("High if the node's processors are overloaded.");
    LOCAL_TIME = Metric::summary(
        "kafka_network_requestmetrics_localtimems", Unit::Milliseconds, "Milliseconds that this node worked on requests"
    )
    .by(BY_REQUEST)
    .advice("High if the disk is slow.")
    .graph(Graph::Largest("request"));
    REMOTE_TIME = Metric::summary(
        "kafka_network_requestmetrics_remotetimems",
        Unit::Milliseconds,
        "Milliseconds that requests waited for followers, a coordinator or records",
    )
    .by(BY_REQUEST)
    .graph(Graph::Largest("request"));
    THROTTLE_TIME = Metric::summary(
        "kafka_network_requestmetrics_throttletimems",
        Unit::Milliseconds,
        "Milliseconds for which clients were throttled by their quotas",
    )
    .by(BY_REQUEST);
    RESPONSE_QUEUE_TIME = Metric::summary(
        "kafka_network_requestmetrics_responsequeuetimems",
        Unit::Milliseconds,
        "Milliseconds that responses waited before the node began to send them",
    )
    .by(BY_REQUEST);
    RESPONSE_SEND_TIME = Metric::summary(
        "kafka_network_requestmetrics_responsesendtimems",
        Unit::Milliseconds,
        "Milliseconds that responses took to be sent",
    )
    .by(BY_REQUEST)
    .advice("High if the network or a client is slow.");
    REQUEST_BYTES = Metric::summary(
        "kafka_network_requestmetrics_requestbytes", Unit::Bytes, "Sizes of requests in bytes"
    )
    .by(BY_REQUEST);
}
