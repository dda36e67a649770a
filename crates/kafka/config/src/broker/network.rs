//! Listeners, sockets, network threads and limits on connections.

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// Listeners, sockets, network threads and limits on connections.
    pub struct NetworkConfig {
        /// The addresses on which the node listens, as a comma-separated list of `NAME://HOST:PORT`; an empty
        /// host means all interfaces. Names and ports must be unique, except that an IPv4 and an IPv6 address
        /// may share a port.
        listeners: Vec<String> = Key::list("listeners", "PLAINTEXT://:9092")
            .distinct_non_empty()
            .high()
            .per_broker(),

        /// The addresses that clients, brokers and controllers use to reach this node, if they differ from
        /// `listeners`. Each listener name must also appear in `listeners`, and the host must not be 0.0.0.0.
        advertised_listeners: Option<Vec<String>> = Key::optional(Type::List, "advertised.listeners")
            .distinct_non_empty()
            .high(),

        /// The security protocol of each listener, as a comma-separated list of `NAME:PROTOCOL`. If it is not
        /// set, a controller listener whose name is missing from the default map uses PLAINTEXT.
        listener_security_protocol_map: String =
            Key::string("listener.security.protocol.map", "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT")
            .low()
            .per_broker(),

        /// Size in bytes of the send buffer (SO_SNDBUF) of the node's server sockets. -1 uses the operating
        /// system's default.
        socket_send_buffer_bytes: i32 = Key::int("socket.send.buffer.bytes", 102_400).high(),

        /// Size in bytes of the receive buffer (SO_RCVBUF) of the node's server sockets. -1 uses the operating
        /// system's default.
        socket_receive_buffer_bytes: i32 = Key::int("socket.receive.buffer.bytes", 102_400).high(),

        /// Maximum size of a request in bytes. The node closes a connection that sends a larger request.
        socket_request_max_bytes: i32 = Key::int("socket.request.max.bytes", 104_857_600).at_least(1).high(),

        /// Maximum number of connections that wait to be accepted on a listening socket. The operating system may have
        /// a lower limit.
        socket_listen_backlog_size: i32 = Key::int("socket.listen.backlog.size", 50).at_least(1),

        /// Maximum number of connections from one IP address. 0 is allowed only if
        /// `max.connections.per.ip.overrides` has entries.
        max_connections_per_ip: i32 = Key::int("max.connections.per.ip", i32::MAX).at_least(0).cluster_wide(),

        /// Connection limits for individual hosts or IP addresses, as a comma-separated list of `HOST:COUNT`.
        /// They override `max.connections.per.ip`.
        max_connections_per_ip_overrides: String = Key::string("max.connections.per.ip.overrides", "")
            .cluster_wide(),

        /// Maximum number of connections to the node, in addition to the limits per IP address; it can also be
        /// set per listener. At the limit, new connections wait, except on the inter-broker listener, where the
        /// node instead closes the least recently used connection of another listener.
        max_connections: i32 = Key::int("max.connections", i32::MAX).at_least(0).cluster_wide(),

        /// Maximum number of new connections per second that the node accepts; it can also be set per listener.
        /// Connections above this rate are delayed, except on the inter-broker listener.
        max_connection_creation_rate: i32 = Key::int("max.connection.creation.rate", i32::MAX)
            .at_least(0)
            .cluster_wide(),

        /// Time in milliseconds after which the node closes an idle connection. A negative value keeps idle
        /// connections open.
        connections_max_idle_ms: i64 = Key::long("connections.max.idle.ms", 600_000),

        /// Time in milliseconds that the node waits before it closes a connection whose authentication failed.
        /// It must be less than `connections.max.idle.ms`.
        connection_failed_authentication_delay_ms: i32 =
            Key::int("connection.failed.authentication.delay.ms", 100)
            .at_least(0)
            .low(),

        /// Number of requests that can be queued for processing before the network threads stop reading new
        /// requests.
        queued_max_requests: i32 = Key::int("queued.max.requests", 500).at_least(1).high().without_effect(),

        /// Total size in bytes of queued requests above which the node stops reading new requests. -1 means no
        /// limit.
        queued_max_request_bytes: i64 = Key::long("queued.max.request.bytes", -1),

        /// Number of threads that read requests from the network and send responses. Ottla adds this value to
        /// `num.io.threads` and uses one thread pool for both purposes.
        num_network_threads: i32 = Key::int("num.network.threads", 3).at_least(1).high().cluster_wide(),
    }
}
