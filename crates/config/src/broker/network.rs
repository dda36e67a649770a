//! Listeners, sockets, network threads and limits on connections.

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// Listeners, sockets, network threads and limits on connections.
    pub struct NetworkConfig {
        /// Addresses on which the node listens, as `NAME://HOST:PORT` separated by commas. An empty host means all
        /// interfaces. Names and ports must differ, except that an IPv4 and an IPv6 host may share a port.
        listeners: Vec<String> = Key::list("listeners", "PLAINTEXT://:9092")
            .distinct_non_empty()
            .high()
            .per_broker(),

        /// Addresses at which clients, brokers and controllers reach this node, if these are not those of `listeners`.
        /// The names must be among those of `listeners`; the host 0.0.0.0 is refused.
        advertised_listeners: Option<Vec<String>> = Key::optional(Type::List, "advertised.listeners")
            .distinct_non_empty()
            .high(),

        /// Security protocol of each listener name, as `NAME:PROTOCOL` separated by commas. If it is not set,
        /// controller listeners that are not in the default use PLAINTEXT.
        listener_security_protocol_map: String =
            Key::string("listener.security.protocol.map", "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT")
            .low()
            .per_broker(),

        /// Size in bytes of a server socket's send buffer (SO_SNDBUF). -1: the operating system's default.
        socket_send_buffer_bytes: i32 = Key::int("socket.send.buffer.bytes", 102_400).high(),

        /// Size in bytes of a server socket's receive buffer (SO_RCVBUF). -1: the operating system's default.
        socket_receive_buffer_bytes: i32 = Key::int("socket.receive.buffer.bytes", 102_400).high(),

        /// Maximum size of a request in bytes. A larger one closes its connection.
        socket_request_max_bytes: i32 = Key::int("socket.request.max.bytes", 104_857_600).at_least(1).high(),

        /// Maximum number of connections that wait to be accepted on a listening socket. The operating system may have
        /// a lower limit.
        socket_listen_backlog_size: i32 = Key::int("socket.listen.backlog.size", 50).at_least(1),

        /// Maximum number of connections from one address. 0 is allowed only with entries in
        /// `max.connections.per.ip.overrides`.
        max_connections_per_ip: i32 = Key::int("max.connections.per.ip", i32::MAX).at_least(0).cluster_wide(),

        /// Limits for single hosts or addresses that replace `max.connections.per.ip`, as `HOST:COUNT`
        /// separated by commas.
        max_connections_per_ip_overrides: String = Key::string("max.connections.per.ip.overrides", "")
            .cluster_wide(),

        /// Maximum number of connections of the node, besides the limits per address; can also be set for a listener.
        /// At the limit new connections wait, and the inter-broker listener closes the least recently used one of
        /// another listener.
        max_connections: i32 = Key::int("max.connections", i32::MAX).at_least(0).cluster_wide(),

        /// Maximum number of new connections per second of the node; can also be set for a listener. Above it new
        /// connections wait, except on the inter-broker listener.
        max_connection_creation_rate: i32 = Key::int("max.connection.creation.rate", i32::MAX)
            .at_least(0)
            .cluster_wide(),

        /// Milliseconds without traffic after which a connection is closed. Negative: no limit.
        connections_max_idle_ms: i64 = Key::long("connections.max.idle.ms", 600_000),

        /// Milliseconds by which closing a connection is delayed after failed authentication. Must be less than
        /// `connections.max.idle.ms`.
        connection_failed_authentication_delay_ms: i32 =
            Key::int("connection.failed.authentication.delay.ms", 100)
            .at_least(0)
            .low(),

        /// Requests that may wait for a handler before network threads stop reading.
        queued_max_requests: i32 = Key::int("queued.max.requests", 500).at_least(1).high().without_effect(),

        /// Bytes of waiting requests above which no more requests are read. -1: no limit in bytes.
        queued_max_request_bytes: i64 = Key::long("queued.max.request.bytes", -1),

        /// Threads that read requests from and write responses to the network. See `num.io.threads`.
        num_network_threads: i32 = Key::int("num.network.threads", 3).at_least(1).high().cluster_wide(),

        /// Address of the schema registry with Confluent's HTTP API, as `HOST:PORT`. Empty or not set: none. Kafka does
        /// not have this key.
        ottla_registry_listener: Option<String> = Key::optional(Type::String, "ottla.registry.listener").internal(),
        /// Address of the console, a web page for the cluster, as `HOST:PORT`, or with TLS as `https://HOST:PORT`.
        /// Empty or not set: none. Kafka does not have this key.
        ottla_console_listener: Option<String> = Key::optional(Type::String, "ottla.console.listener").internal(),
        /// Whether the console can be used from other machines without signing in.
        ottla_console_allow_everyone: bool = Key::boolean("ottla.console.allow.everyone", false).internal(),
        /// What users may do in the console, beside what the ACLs allow: `look`, `produce`, `operate` and `administer` with
        /// their users, such as `look:*;produce:ann,bob;administer:root`. Each role includes those before it. Not set:
        /// everything.
        ottla_console_roles: Option<String> = Key::optional(Type::String, "ottla.console.roles").internal(),
        /// Fields of messages that only users with the role `administer` see, by topic, such as
        /// `customers:email,card;pay-*:iban`. Not set: none.
        ottla_console_masks: Option<String> = Key::optional(Type::String, "ottla.console.masks").internal(),
        /// Further clusters that the console shows, each with a file of client properties, such as
        /// `west:/etc/ottla/west.properties;east:/etc/ottla/east.properties`. Not set: none.
        ottla_console_clusters: Option<String> = Key::optional(Type::String, "ottla.console.clusters").internal(),
        /// Address of Kafka Connect's REST API, whose connectors run in the node, as `HOST:PORT`. Empty or not set: none.
        /// Kafka does not have this key.
        ottla_connect_listener: Option<String> = Key::optional(Type::String, "ottla.connect.listener").internal(),
        /// Approximate memory in bytes for the records of all connectors in the node. Each task has 4 MiB of it, and the
        /// rest is for those that need more.
        ottla_connect_memory: i64 = Key::long("ottla.connect.memory", 256 << 20).at_least(16 << 20).internal(),
        /// Address of the Kafka Connect worker whose connectors the console shows, as `HOST:PORT`.
        ottla_console_connect: Option<String> = Key::optional(Type::String, "ottla.console.connect").internal(),
        /// Address for webhooks, by which other services send events, as `HOST:PORT`, or with TLS as `https://HOST:PORT`.
        /// Empty or not set: none. Kafka does not have this key.
        ottla_webhook_listener: Option<String> = Key::optional(Type::String, "ottla.webhook.listener").internal(),
        /// Addresses and networks of proxies in front of that listener, such as `127.0.0.1,10.0.0.0/8`. Their headers
        /// `X-Forwarded-For` and `Forwarded` name the sender, whose address counts for ACLs and logs.
        ottla_webhook_proxies: Option<String> = Key::optional(Type::String, "ottla.webhook.proxies").internal(),
        /// Whether webhooks that send records to a URL may call addresses of this machine and of local networks. They always
        /// may if the node itself listens on loopback addresses only.
        ottla_webhook_allow_private: bool = Key::boolean("ottla.webhook.allow.private", false).internal(),
        /// Address of the REST proxy, by which programs without a Kafka client produce and consume, as `HOST:PORT`, or with
        /// TLS as `https://HOST:PORT`. Empty or not set: none. Kafka does not have this key.
        ottla_rest_listener: Option<String> = Key::optional(Type::String, "ottla.rest.listener").internal(),
        /// Web pages that may call the REST proxy or open a WebSocket for MQTT, by their origins such as `https://shop.example`,
        /// separated by commas; `*` for all. Without this key, only pages of the proxy's own address may.
        ottla_rest_allow_origins: Option<String> = Key::optional(Type::String, "ottla.rest.allow.origins").internal(),
        /// Further names by which browsers may call the node's HTTP ports that have no login, such as `kafka.example` or
        /// `*.corp.example`, separated by commas; `*` for all. Addresses, private names and those of `advertised.listeners` need no entry.
        ottla_http_allow_hosts: String = Key::string("ottla.http.allow.hosts", "").internal(),
        /// Address for MQTT, as `HOST:PORT`, or with TLS as `mqtts://HOST:PORT`. Empty or not set: none. Kafka does not have
        /// this key.
        ottla_mqtt_listener: Option<String> = Key::optional(Type::String, "ottla.mqtt.listener").internal(),
        /// Which Kafka topic has which MQTT topics: `FILTER:TOPIC`, separated by `;`. The first filter that matches counts. `%u`
        /// in a filter stands for the client's user, `%c` for its client id.
        ottla_mqtt_topics: String = Key::string("ottla.mqtt.topics", "#:mqtt").internal(),
        /// MQTT clients that may be connected to the node at the same time.
        ottla_mqtt_connections: i32 = Key::int("ottla.mqtt.connections", 10_000).at_least(1).internal(),
        /// Bytes of a Kafka topic that an MQTT client which was away reads at most. It goes on at the end if there are more.
        ottla_mqtt_offline_bytes: i64 = Key::long("ottla.mqtt.offline.bytes", 256 << 20).at_least(1 << 20).internal(),
        /// Address of streaming SQL with ksqlDB's HTTP API, as `HOST:PORT`. Empty or not set: none. Kafka does not have
        /// this key.
        ottla_sql_listener: Option<String> = Key::optional(Type::String, "ottla.sql.listener").internal(),
        /// Directory for the state of SQL queries. Not set: the first of `log.dirs` with `-sql` appended to its name.
        ottla_sql_state_dir: Option<String> = Key::optional(Type::String, "ottla.sql.state.dir").internal(),
        /// Approximate memory in bytes for all SQL queries.
        ottla_sql_memory: i64 = Key::long("ottla.sql.memory", 256 << 20).at_least(16 << 20).internal(),
    }
}
