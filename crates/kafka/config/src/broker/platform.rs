//! The services beside Kafka that run in a node. Kafka has none of these keys.

use crate::Legacy;
use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// The services beside Kafka that run in a node.
    pub struct PlatformConfig {
        /// The location to which topics with `remote.storage.enable` move older segments: `s3://bucket/prefix`, `gs://…`, `az://…` or a directory. It
        /// is a shortcut for `remote.log.storage.system.enable` and the settings of a remote storage manager.
        remote_storage: Option<String> = Key::optional(Type::String, "ottla.remote.storage").non_empty().internal(),
        /// Time in milliseconds after which the broker deletes the objects left behind by an unfinished copy to remote storage.
        remote_abandoned_copy_ms: i64 = Key::long("ottla.remote.abandoned.copy.ms", 3_600_000).at_least(1000).internal(),
        /// Time in milliseconds that the objects of a deleted remote segment are kept, so that reads in progress can finish.
        remote_delete_delay_ms: i64 = Key::long("ottla.remote.delete.delay.ms", 60_000).at_least(0).internal(),
        /// Maps client IP ranges to racks, such as `10.0.0.0/20=eu-1a,10.0.16.0/20=eu-1b`. `ottla cost` and topics with `ottla.cross.zone=store` use it
        /// to determine a client's zone.
        client_racks: String = Key::string("ottla.client.racks", "").internal(),
        /// The default value of the topic setting `ottla.cross.zone`. It does not apply to topics whose names begin with `_`.
        cross_zone_default: String = Key::string("ottla.cross.zone.default", "direct").one_of(&["direct", "store"]).cluster_wide().internal(),
        /// For topics with `ottla.cross.zone=store`: the time in milliseconds that a broker collects batches before it uploads them as one object.
        cross_zone_interval_ms: i32 = Key::int("ottla.cross.zone.interval.ms", 250).at_least(1).internal(),
        /// For topics with `ottla.cross.zone=store`: the number of buffered bytes at which a broker uploads an object without waiting for
        /// `ottla.cross.zone.interval.ms`.
        cross_zone_buffer_bytes: i32 = Key::int("ottla.cross.zone.buffer.bytes", 4 << 20).at_least(1).internal(),
        /// For topics with `ottla.cross.zone=store`: if a broker collects fewer bytes than this in one interval, it sends the batches directly, because
        /// requests to the object store would cost more.
        cross_zone_direct_bytes: i32 = Key::int("ottla.cross.zone.direct.bytes", 100_000).at_least(0).internal(),
        /// For topics with `ottla.cross.zone=store`: the time in milliseconds after which a broker abandons an upload and sends the batches directly.
        /// Downloads time out after half of this time.
        cross_zone_store_timeout_ms: i32 = Key::int("ottla.cross.zone.store.timeout.ms", 2000).at_least(1).internal(),
        /// The rack to which the object store in `ottla.remote.storage` belongs; a topic with `ottla.placement` is tiered only if its placement allows
        /// this rack. Set it for the whole cluster with `ottla configs`, not in a configuration file.
        remote_storage_rack: Option<String> = Key::optional(Type::String, "ottla.remote.storage.rack").non_empty().cluster_wide().internal(),
        /// Sets `ottla.placement`, the allowed racks, for all existing and future topics with a given name prefix, such as `customers.:eu-*,us.:us-*`.
        /// Set it for the whole cluster with `ottla configs`, not in a configuration file.
        placement_prefixes: String = Key::string("ottla.placement.prefixes", "").cluster_wide().internal(),
        /// Whether the cluster balances itself. With `auto`, it moves replicas and leaders in small steps whenever brokers differ in disk usage,
        /// traffic or number of leaders.
        balance: String = Key::string("ottla.balance", "off").one_of(&["off", "auto"]).cluster_wide().internal(),
        /// Maximum rate, in bytes per second, at which a broker sends or receives replica data for automatic balancing (`ottla.balance=auto`).
        balance_throttle: i64 = Key::long("ottla.balance.throttle", 50 << 20).at_least(1024).cluster_wide().internal(),
        /// For internal use. It records that `ottla drain` or automatic balancing has set `leader.replication.throttled.rate` and must remove the
        /// throttle afterwards.
        balance_leader_mark: Option<String> = Key::optional(Type::String, "ottla.balance.leader.mark").per_broker().internal(),
        /// For internal use. It records that `ottla drain` or automatic balancing has set `follower.replication.throttled.rate` and must remove the
        /// throttle afterwards.
        balance_follower_mark: Option<String> = Key::optional(Type::String, "ottla.balance.follower.mark").per_broker().internal(),
        /// The address of the schema registry, which serves Confluent's HTTP API: `HOST:PORT`, or `https://HOST:PORT` for TLS. If it is empty or not
        /// set, the schema registry is disabled.
        registry_listener: Option<String> = Key::optional(Type::String, "ottla.registry.listener").internal(),
        /// The address of the web console: `HOST:PORT`, or `https://HOST:PORT` for TLS. If it is empty or not set, the console is disabled.
        console_listener: Option<String> = Key::optional(Type::String, "ottla.console.listener").internal(),
        /// Whether the console can be used from other machines without signing in.
        console_allow_everyone: bool = Key::boolean("ottla.console.allow.everyone", false).internal(),
        /// Assigns the console roles `look`, `produce`, `operate` and `administer` to users, such as `look:*;produce:ann,bob;administer:root`; each
        /// role includes the roles before it. ACLs apply as well, and if this setting is absent, only ACLs restrict users.
        console_roles: Option<String> = Key::optional(Type::String, "ottla.console.roles").internal(),
        /// The message fields, per topic, that are masked for all users except those with the console role `administer`, such as
        /// `customers:email,card;pay-*:iban`.
        console_masks: Option<String> = Key::optional(Type::String, "ottla.console.masks").internal(),
        /// Additional clusters to show in the console, each as a name and a client properties file, such as
        /// `west:/etc/ottla/west.properties;east:/etc/ottla/east.properties`.
        console_clusters: Option<String> = Key::optional(Type::String, "ottla.console.clusters").internal(),
        /// The URL template of the background tiles for the console's maps, such as `https://tiles.example/{z}/{x}/{y}.png`; every console user can see
        /// this URL. If it is not set, maps have no background, and browsers contact no other server.
        console_map_url: Option<String> = Key::optional(Type::String, "ottla.console.map.url").internal(),
        /// The attribution text that the console's maps show for the tile server in `ottla.console.map.url`. If it is not set, maps show the server's
        /// host name.
        console_map_attribution: Option<String> = Key::optional(Type::String, "ottla.console.map.attribution").internal(),
        /// Whether AI assistants that use the console's MCP endpoint (`/mcp`) may produce messages, reset group offsets and restart connectors, within
        /// their user's permissions. Each change must be confirmed by a second call.
        mcp_allow_changes: bool = Key::boolean("ottla.mcp.allow.changes", false).internal(),
        /// The address of the Kafka Connect REST API, whose connectors run inside the node: `HOST:PORT`, or `https://HOST:PORT` for TLS. If it is empty
        /// or not set, Kafka Connect is disabled.
        connect_listener: Option<String> = Key::optional(Type::String, "ottla.connect.listener").internal(),
        /// Approximate memory budget in bytes for the records of all connectors on the node; each task gets 4 MiB, and busier tasks share the rest. If
        /// it is not set, the default is limited to one eighth of `ottla.memory`.
        connect_memory: i64 = Key::long("ottla.connect.memory", 256 << 20).at_least(16 << 20).internal(),
        /// The `HOST:PORT` address of the Kafka Connect worker whose connectors the console shows. If it is not set, the console shows the connectors
        /// of this node.
        console_connect: Option<String> = Key::optional(Type::String, "ottla.console.connect").internal(),
        /// The address at which other services send events to incoming webhooks: `HOST:PORT`, or `https://HOST:PORT` for TLS. If it is empty or not
        /// set, this port is disabled.
        webhook_listener: Option<String> = Key::optional(Type::String, "ottla.webhook.listener").internal(),
        /// The addresses and networks of trusted proxies in front of `ottla.webhook.listener`, such as `127.0.0.1,10.0.0.0/8`. For requests from these
        /// proxies, ACLs and logs use the sender's address from the `X-Forwarded-For` or `Forwarded` header.
        webhook_proxies: Option<String> = Key::optional(Type::String, "ottla.webhook.proxies").internal(),
        /// Whether outgoing webhooks may call loopback and private network addresses. Such calls are always allowed if the node listens only on
        /// loopback addresses.
        webhook_allow_private: bool = Key::boolean("ottla.webhook.allow.private", false).internal(),
        /// The address of the REST proxy, which lets applications produce and consume over HTTP: `HOST:PORT`, or `https://HOST:PORT` for TLS. If it is
        /// empty or not set, the REST proxy is disabled.
        rest_listener: Option<String> = Key::optional(Type::String, "ottla.rest.listener").internal(),
        /// Comma-separated origins (CORS) of web pages that may call the REST proxy or use MQTT over WebSocket, such as `https://shop.example`; `*`
        /// allows all origins, and `localhost` lets local pages read streams. If it is not set, only the proxy's own origin is allowed.
        rest_allow_origins: Option<String> = Key::optional(Type::String, "ottla.rest.allow.origins").internal(),
        /// Additional host names under which browsers may reach the node's HTTP ports that require no login, as a comma-separated list such as
        /// `kafka.example,*.corp.example`, or `*` for all. IP addresses, private host names and the hosts in `advertised.listeners` are always allowed.
        http_allow_hosts: String = Key::string("ottla.http.allow.hosts", "").internal(),
        /// Whether the node's built-in services require a login. With `required`, all their ports reject anonymous callers; with `auto`, a port admits
        /// them as `User:ANONYMOUS` if the Kafka listeners do.
        http_login: String = Key::string("ottla.http.login", "auto").one_of(&["auto", "required"]).internal(),
        /// Comma-separated list of behaviors of earlier versions to keep after an upgrade: `connector-create`, `console-login`, `console-masks`,
        /// `distributed-views`, `java-connectors`, `literal-stars`, `query-types`, `source-defaults`, `sql-server-name`, `stream-types`,
        /// `wildcard-stars`. `ottla server --check` reports which of them affect the node.
        legacy: Vec<String> = Key::list(Legacy::KEY, "").distinct_of(Legacy::NAMES).internal(),
        /// Set this to `true` if other brokers run built-in services for which this broker has no listener. This broker then also protects the internal
        /// topics of those services, so that a wildcard ACL (`*`) does not open them to ordinary users.
        services_elsewhere: bool = Key::boolean("ottla.services.elsewhere", false).internal(),
        /// The address for MQTT clients: `HOST:PORT`, or `mqtts://HOST:PORT` for TLS. If it is empty or not set, MQTT is disabled.
        mqtt_listener: Option<String> = Key::optional(Type::String, "ottla.mqtt.listener").internal(),
        /// Maps MQTT topics to Kafka topics, as `FILTER:TOPIC` entries separated by `;`, of which the first match applies. In a filter, `%u` stands for
        /// the client's user name and `%c` for its client ID.
        mqtt_topics: String = Key::string("ottla.mqtt.topics", "#:mqtt").internal(),
        /// Maximum number of MQTT clients that can be connected to the node at the same time.
        mqtt_connections: i32 = Key::int("ottla.mqtt.connections", 10_000).at_least(1).internal(),
        /// Maximum number of bytes of missed messages, per Kafka topic, that an MQTT client receives when it reconnects. The remaining missed messages
        /// are skipped.
        mqtt_offline_bytes: i64 = Key::long("ottla.mqtt.offline.bytes", 256 << 20).at_least(1 << 20).internal(),
        /// The address at which PostgreSQL clients can query topics: `HOST:PORT`, or `postgresql+tls://HOST:PORT` for TLS. If it is empty or not set,
        /// this port is disabled.
        query_listener: Option<String> = Key::optional(Type::String, "ottla.query.listener").internal(),
        /// Memory in bytes that all ad hoc queries share for grouping, sorting and joins. Queries that need more memory spill to temporary files.
        query_memory: i64 = Key::long("ottla.query.memory", 512 << 20).at_least(16 << 20).internal(),
        /// The hard memory limit in bytes of the process that runs ad hoc queries. The default is twice `ottla.query.memory` plus 128 MiB, limited to a
        /// quarter of `ottla.memory` or, if that is not set, to half of the machine's or container's memory.
        query_process_memory: Option<i64> = Key::optional(Type::Long, "ottla.query.process.memory").at_least(128 << 20).internal(),
        /// The directory for the temporary files of ad hoc queries, which must not be shared with another node. The default is the first entry of
        /// `log.dirs` with the suffix `-query`.
        query_spill_dir: Option<String> = Key::optional(Type::String, "ottla.query.spill.dir").internal(),
        /// Maximum total size in bytes of the temporary files of ad hoc queries. The files never use more than half of the disk's free space.
        query_spill_bytes: i64 = Key::long("ottla.query.spill.bytes", 20 << 30).at_least(0).internal(),
        /// Maximum run time of one ad hoc query in milliseconds.
        query_timeout_ms: i64 = Key::long("ottla.query.timeout.ms", 300_000).at_least(1).internal(),
        /// The address of streaming SQL, which serves ksqlDB's HTTP API: `HOST:PORT`, or `https://HOST:PORT` for TLS. If it is empty or not set,
        /// streaming SQL is disabled.
        sql_listener: Option<String> = Key::optional(Type::String, "ottla.sql.listener").internal(),
        /// The directory for the state of streaming SQL queries. The default is the first entry of `log.dirs` with the suffix `-sql`.
        sql_state_dir: Option<String> = Key::optional(Type::String, "ottla.sql.state.dir").internal(),
        /// The memory in bytes available to the node, from which it derives the memory budgets of its services. If it is not set, the node uses its
        /// container's memory limit or the machine's memory.
        memory: Option<i64> = Key::optional(Type::Long, "ottla.memory").at_least(128 << 20).internal(),
        /// Approximate memory budget in bytes for all streaming SQL queries. If it is not set, the default is limited to one eighth of `ottla.memory`.
        sql_memory: i64 = Key::long("ottla.sql.memory", 256 << 20).at_least(16 << 20).internal(),
        /// Maximum number of partitions of a new materialized view whose statement does not specify a number. The view gets as many partitions as its
        /// largest source, up to this limit.
        sql_view_partitions: i32 = Key::int("ottla.sql.view.partitions", 16).between(1, 256).internal(),
    }
}
