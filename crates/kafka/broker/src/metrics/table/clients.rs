//! Metrics that clients push: `kafka.server:type=client-metrics`.

use crate::metrics::metric::{Family, Metric, Unit, family};

family! { "Clients":
    INSTANCES = Metric::gauge(
        "kafka_server_client_metrics_instance_count",
        Unit::Number,
        "Clients that recently asked this node which client metrics to push",
    )
    .advice("The metrics that clients push are exported with the prefix `ottla_client_`.");
}
