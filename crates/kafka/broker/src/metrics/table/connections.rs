//! Connections and the memory for requests: `kafka.server:type=socket-server-metrics` and `kafka.network:type=SocketServer`.

use crate::metrics::metric::{Family, Graph, Metric, Unit, family};

const BY_LISTENER: &[&str] = &["listener"];

family! { "Connections":
    OPEN = Metric::gauge(
        "kafka_server_socket_server_metrics_connection_count", Unit::Number, "Open connections"
    )
    .by(BY_LISTENER)
    .graph(Graph::Largest("listener"));
    OPENED = Metric::counter(
        "kafka_server_socket_server_metrics_connection_creation", Unit::Number, "Accepted connections"
    )
    .by(BY_LISTENER)
    .advice("Rapid growth suggests that clients open a new connection for each request.")
    .graph(Graph::Largest("listener"));
    CLOSED = Metric::counter(
        "kafka_server_socket_server_metrics_connection_close", Unit::Number, "Closed connections"
    )
    .by(BY_LISTENER);
    ACCEPT_RATE = Metric::gauge(
        "kafka_server_socket_server_metrics_connection_accept_rate",
        Unit::Number,
        "New connections per second; the series without a label is the total of all listeners",
    )
    .by(BY_LISTENER);
    ACCEPT_THROTTLE_TIME = Metric::gauge(
        "kafka_server_socket_server_metrics_connection_accept_throttle_time",
        Unit::Milliseconds,
        "Time in milliseconds that new connections were delayed by `max.connection.creation.rate`",
    )
    .by(BY_LISTENER);
    ACCEPTOR_BLOCKED = Metric::gauge(
        "kafka_network_acceptor_acceptorblocked_percent",
        Unit::Share,
        "Fraction of time since the node started during which a connection limit kept the listener from accepting connections",
    )
    .by(BY_LISTENER);
    MEMORY_USED = Metric::gauge(
        "kafka_network_socketserver_memorypoolused",
        Unit::Bytes,
        "Memory used by queued requests, if `queued.max.request.bytes` is set",
    );
    MEMORY_AVAILABLE = Metric::gauge(
        "kafka_network_socketserver_memorypoolavailable", Unit::Bytes, "Memory still available for queued requests"
    );
}
