//! The services beside Kafka that run in a node. Kafka has none of these keys.

use crate::Legacy;
use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// The services beside Kafka that run in a node.
    pub struct PlatformConfig {
        /// Where older segments of topics with `remote.storage.enable` lie: `s3://bucket/prefix`, `gs://…`, `az://…` or a folder. It stands for
        /// `remote.log.storage.system.enable` and the keys of a remote storage manager.
        remote_storage: Option<String> = Key::optional(Type::String, "ottla.remote.storage").non_empty().internal(),
        /// Milliseconds after which the objects of an unfinished copy are deleted.
        remote_abandoned_copy_ms: i64 = Key::long("ottla.remote.abandoned.copy.ms", 3_600_000).at_least(1000).internal(),
        /// Milliseconds for which the objects of a deleted remote segment stay for running reads.
        remote_delete_delay_ms: i64 = Key::long("ottla.remote.delete.delay.ms", 60_000).at_least(0).internal(),
        /// The racks of clients by their addresses, such as `10.0.0.0/20=eu-1a,10.0.16.0/20=eu-1b`, for `ottla cost` and for topics with `ottla.cross.zone=store`.
        client_racks: String = Key::string("ottla.client.racks", "").internal(),
        /// The `ottla.cross.zone` of topics that have none, unless their names begin with `_`.
        cross_zone_default: String = Key::string("ottla.cross.zone.default", "direct").one_of(&["direct", "store"]).cluster_wide().internal(),
        /// Milliseconds for which a broker gathers the batches of such topics for one object.
        cross_zone_interval_ms: i32 = Key::int("ottla.cross.zone.interval.ms", 250).at_least(1).internal(),
        /// Bytes with which it uploads the object sooner.
        cross_zone_buffer_bytes: i32 = Key::int("ottla.cross.zone.buffer.bytes", 4 << 20).at_least(1).internal(),
        /// Bytes below which it sends the batches directly, since the requests to the store would cost more.
        cross_zone_direct_bytes: i32 = Key::int("ottla.cross.zone.direct.bytes", 100_000).at_least(0).internal(),
        /// Milliseconds after which it gives up an upload, and sends the batches directly. A download has half as long.
        cross_zone_store_timeout_ms: i32 = Key::int("ottla.cross.zone.store.timeout.ms", 2000).at_least(1).internal(),
        /// The rack that the store of `ottla.remote.storage` counts as. A topic with `ottla.placement` is tiered only if that allows this
        /// rack. It is set for the whole cluster with `ottla configs`, not in a file.
        remote_storage_rack: Option<String> = Key::optional(Type::String, "ottla.remote.storage.rack").non_empty().cluster_wide().internal(),
        /// The `ottla.placement` of today's and later topics by the beginning of their names, such as `customers.:eu-*,us.:us-*`. It is
        /// set for the whole cluster with `ottla configs`, not in a file.
        placement_prefixes: String = Key::string("ottla.placement.prefixes", "").cluster_wide().internal(),
        /// With `auto`, the cluster moves replicas and leaders in small steps whenever brokers differ in disk, traffic or leaders.
        balance: String = Key::string("ottla.balance", "off").one_of(&["off", "auto"]).cluster_wide().internal(),
        /// Bytes per second that a broker sends or copies for these moves.
        balance_throttle: i64 = Key::long("ottla.balance.throttle", 50 << 20).at_least(1024).cluster_wide().internal(),
        /// Not for users: marks a `leader.replication.throttled.rate` that `ottla drain` or balancing has set, and must remove.
        balance_leader_mark: Option<String> = Key::optional(Type::String, "ottla.balance.leader.mark").per_broker().internal(),
        /// The same for `follower.replication.throttled.rate`.
        balance_follower_mark: Option<String> = Key::optional(Type::String, "ottla.balance.follower.mark").per_broker().internal(),
        /// Address of the schema registry with Confluent's HTTP API, as `HOST:PORT`, or with TLS as `https://HOST:PORT`.
        /// Empty or not set: none.
        registry_listener: Option<String> = Key::optional(Type::String, "ottla.registry.listener").internal(),
        /// Address of the console, a web page for the cluster, as `HOST:PORT`, or with TLS as `https://HOST:PORT`.
        /// Empty or not set: none.
        console_listener: Option<String> = Key::optional(Type::String, "ottla.console.listener").internal(),
        /// Whether the console can be used from other machines without signing in.
        console_allow_everyone: bool = Key::boolean("ottla.console.allow.everyone", false).internal(),
        /// What users may do in the console, beside what the ACLs allow: `look`, `produce`, `operate` and `administer` with
        /// their users, such as `look:*;produce:ann,bob;administer:root`. Each role includes those before it. Not set:
        /// everything.
        console_roles: Option<String> = Key::optional(Type::String, "ottla.console.roles").internal(),
        /// Fields of messages that only users with the role `administer` see, by topic, such as
        /// `customers:email,card;pay-*:iban`. Not set: none.
        console_masks: Option<String> = Key::optional(Type::String, "ottla.console.masks").internal(),
        /// Further clusters that the console shows, each with a file of client properties, such as
        /// `west:/etc/ottla/west.properties;east:/etc/ottla/east.properties`. Not set: none.
        console_clusters: Option<String> = Key::optional(Type::String, "ottla.console.clusters").internal(),
        /// Where browsers load the background of the console's maps, such as `https://tiles.example/{z}/{x}/{y}.png`. All users of
        /// the console see this URL. Not set: maps have no background, and browsers ask no other server.
        console_map_url: Option<String> = Key::optional(Type::String, "ottla.console.map.url").internal(),
        /// The credit that maps show for the server of `ottla.console.map.url`. Not set: the name of its host.
        console_map_attribution: Option<String> = Key::optional(Type::String, "ottla.console.map.attribution").internal(),
        /// Whether assistants may produce messages, reset groups and restart connectors at `/mcp` of the console, as far as
        /// their user may. Each change takes two calls.
        mcp_allow_changes: bool = Key::boolean("ottla.mcp.allow.changes", false).internal(),
        /// Address of Kafka Connect's REST API, whose connectors run in the node, as `HOST:PORT`, or with TLS as
        /// `https://HOST:PORT`. Empty or not set: none.
        connect_listener: Option<String> = Key::optional(Type::String, "ottla.connect.listener").internal(),
        /// Approximate memory in bytes for the records of all connectors in the node. Each task has 4 MiB of it, and the
        /// rest is for those that need more. Not set: at most an eighth of `ottla.memory`.
        connect_memory: i64 = Key::long("ottla.connect.memory", 256 << 20).at_least(16 << 20).internal(),
        /// Address of the Kafka Connect worker whose connectors the console shows, as `HOST:PORT`. Not set: the node's own.
        console_connect: Option<String> = Key::optional(Type::String, "ottla.console.connect").internal(),
        /// Address for webhooks, by which other services send events, as `HOST:PORT`, or with TLS as `https://HOST:PORT`.
        /// Empty or not set: none.
        webhook_listener: Option<String> = Key::optional(Type::String, "ottla.webhook.listener").internal(),
        /// Addresses and networks of proxies in front of `ottla.webhook.listener`, such as `127.0.0.1,10.0.0.0/8`. Their headers
        /// `X-Forwarded-For` and `Forwarded` name the sender, whose address counts for ACLs and logs.
        webhook_proxies: Option<String> = Key::optional(Type::String, "ottla.webhook.proxies").internal(),
        /// Whether webhooks that send records to a URL may call addresses of this machine and of local networks. They always
        /// may if the node itself listens on loopback addresses only.
        webhook_allow_private: bool = Key::boolean("ottla.webhook.allow.private", false).internal(),
        /// Address of the REST proxy, by which programs without a Kafka client produce and consume, as `HOST:PORT`, or with
        /// TLS as `https://HOST:PORT`. Empty or not set: none.
        rest_listener: Option<String> = Key::optional(Type::String, "ottla.rest.listener").internal(),
        /// Web pages that may call the REST proxy or open a WebSocket for MQTT, by their origins such as `https://shop.example`,
        /// separated by commas; `*` for all; `localhost` lets pages of this machine read streams. Without this key, only pages of the proxy's own address may.
        rest_allow_origins: Option<String> = Key::optional(Type::String, "ottla.rest.allow.origins").internal(),
        /// Further names by which browsers may call the node's HTTP ports that have no login, such as `kafka.example` or
        /// `*.corp.example`, separated by commas; `*` for all. Addresses, private names and those of `advertised.listeners` need no entry.
        http_allow_hosts: String = Key::string("ottla.http.allow.hosts", "").internal(),
        /// With `required`, no port of the platform admits callers without a login. With `auto`, a port admits them as
        /// `User:ANONYMOUS` where Kafka's listeners do.
        http_login: String = Key::string("ottla.http.login", "auto").one_of(&["auto", "required"]).internal(),
        /// Meanings of earlier releases to keep where they conflict with today's, separated by commas: `connector-create`, `console-login`,
        /// `console-masks`, `distributed-views`, `java-connectors`, `literal-stars`, `query-types`, `source-defaults`, `sql-server-name`, `stream-types`,
        /// `wildcard-stars`. `ottla server --check` says which concern the node.
        legacy: Vec<String> = Key::list(Legacy::KEY, "").distinct_of(Legacy::NAMES).internal(),
        /// Whether other brokers run services that this one has no listener for. Then this one, too, keeps ACLs for `*` from
        /// opening the services' own topics.
        services_elsewhere: bool = Key::boolean("ottla.services.elsewhere", false).internal(),
        /// Address for MQTT, as `HOST:PORT`, or with TLS as `mqtts://HOST:PORT`. Empty or not set: none.
        mqtt_listener: Option<String> = Key::optional(Type::String, "ottla.mqtt.listener").internal(),
        /// Which Kafka topic has which MQTT topics: `FILTER:TOPIC`, separated by `;`. The first filter that matches counts. `%u`
        /// in a filter stands for the client's user, `%c` for its client id.
        mqtt_topics: String = Key::string("ottla.mqtt.topics", "#:mqtt").internal(),
        /// MQTT clients that may be connected to the node at the same time.
        mqtt_connections: i32 = Key::int("ottla.mqtt.connections", 10_000).at_least(1).internal(),
        /// Bytes of its own messages in a Kafka topic that an MQTT client gets after it was away. It skips the rest.
        mqtt_offline_bytes: i64 = Key::long("ottla.mqtt.offline.bytes", 256 << 20).at_least(1 << 20).internal(),
        /// Address for queries over any topic in PostgreSQL's protocol, as `HOST:PORT`, or with TLS as
        /// `postgresql+tls://HOST:PORT`. Empty or not set: none.
        query_listener: Option<String> = Key::optional(Type::String, "ottla.query.listener").internal(),
        /// Memory in bytes for the groups, sorts and joins of all queries. Beyond it they use temporary files.
        query_memory: i64 = Key::long("ottla.query.memory", 512 << 20).at_least(16 << 20).internal(),
        /// Memory in bytes that the process for queries can never exceed. Not set: twice `ottla.query.memory` and 128 MiB, but
        /// at most a quarter of `ottla.memory` if that is set, or else half of the memory of the machine or container.
        query_process_memory: Option<i64> = Key::optional(Type::Long, "ottla.query.process.memory").at_least(128 << 20).internal(),
        /// Directory for the temporary files, which belongs to this node alone. Not set: the first of `log.dirs` with `-query` appended
        /// to its name.
        query_spill_dir: Option<String> = Key::optional(Type::String, "ottla.query.spill.dir").internal(),
        /// Bytes that these files may have together. They never take more than half of the room that their disk had free.
        query_spill_bytes: i64 = Key::long("ottla.query.spill.bytes", 20 << 30).at_least(0).internal(),
        /// How long one query may take.
        query_timeout_ms: i64 = Key::long("ottla.query.timeout.ms", 300_000).at_least(1).internal(),
        /// Address of streaming SQL with ksqlDB's HTTP API, as `HOST:PORT`, or with TLS as `https://HOST:PORT`.
        /// Empty or not set: none.
        sql_listener: Option<String> = Key::optional(Type::String, "ottla.sql.listener").internal(),
        /// Directory for the state of SQL queries. Not set: the first of `log.dirs` with `-sql` appended to its name.
        sql_state_dir: Option<String> = Key::optional(Type::String, "ottla.sql.state.dir").internal(),
        /// Memory in bytes of the node, from which the budgets of its services follow. Not set: the limit of its container, or the
        /// memory of the machine.
        memory: Option<i64> = Key::optional(Type::Long, "ottla.memory").at_least(128 << 20).internal(),
        /// Approximate memory in bytes for all SQL queries. Not set: at most an eighth of `ottla.memory`.
        sql_memory: i64 = Key::long("ottla.sql.memory", 256 << 20).at_least(16 << 20).internal(),
        /// The most partitions of a new materialized view whose statement names no number. It gets those of its largest source up to this.
        sql_view_partitions: i32 = Key::int("ottla.sql.view.partitions", 16).between(1, 256).internal(),
    }
}
