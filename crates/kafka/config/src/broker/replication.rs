//! Replication, leadership and waiting requests.

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// Replication, leadership and waiting requests.
    pub struct ReplicationConfig {
        /// Socket timeout in milliseconds for requests to the controller.
        controller_socket_timeout_ms: i32 = Key::int("controller.socket.timeout.ms", 30_000),

        /// The replication factor of topics that are created without an explicit replication factor.
        default_replication_factor: i32 = Key::int("default.replication.factor", 1),

        /// Time in milliseconds within which a follower must catch up to the leader's log end offset. A slower
        /// follower is removed from the in-sync replicas.
        replica_lag_time_max_ms: i64 = Key::long("replica.lag.time.max.ms", 30_000).high(),

        /// Socket timeout in milliseconds for a follower's fetch requests. It must be at least
        /// `replica.fetch.wait.max.ms`.
        replica_socket_timeout_ms: i32 = Key::int("replica.socket.timeout.ms", 30_000).high(),

        /// Size in bytes of the receive buffer of the sockets that followers use for replication.
        replica_socket_receive_buffer_bytes: i32 = Key::int("replica.socket.receive.buffer.bytes", 65_536)
            .high(),

        /// Maximum number of bytes per partition that a follower fetches in one request. If the first batch is
        /// larger, the leader still returns it.
        replica_fetch_max_bytes: i32 = Key::int("replica.fetch.max.bytes", 1_048_576).at_least(0),

        /// Maximum time in milliseconds that a follower's fetch request waits for `replica.fetch.min.bytes`. It
        /// must not exceed `replica.lag.time.max.ms`.
        replica_fetch_wait_max_ms: i32 = Key::int("replica.fetch.wait.max.ms", 500).high(),

        /// Minimum number of bytes that a follower's fetch request waits for, for up to
        /// `replica.fetch.wait.max.ms`.
        replica_fetch_min_bytes: i32 = Key::int("replica.fetch.min.bytes", 1).high(),

        /// Maximum number of bytes that a follower fetches in one request, across all partitions. If the first
        /// batch is larger, the leader still returns it.
        replica_fetch_response_max_bytes: i32 = Key::int("replica.fetch.response.max.bytes", 10_485_760)
            .at_least(0),

        /// Number of fetchers that replicate records from each source broker. Ottla runs at least one fetcher
        /// for every four CPU cores that serve connections.
        num_replica_fetchers: i32 = Key::int("num.replica.fetchers", 1).at_least(1).high().cluster_wide(),

        /// Time in milliseconds that a follower waits before it fetches a partition again after an error.
        replica_fetch_backoff_ms: i32 = Key::int("replica.fetch.backoff.ms", 1000).at_least(0),

        /// Interval in milliseconds at which the broker writes the high watermarks to disk.
        replica_high_watermark_checkpoint_interval_ms: i64 =
            Key::long("replica.high.watermark.checkpoint.interval.ms", 5000)
            .high(),

        /// Number of completed fetch requests after which the broker removes them from its list of delayed
        /// requests (the purgatory).
        fetch_purgatory_purge_interval_requests: i32 =
            Key::int("fetch.purgatory.purge.interval.requests", 1000)
            .without_effect(),

        /// Number of completed produce requests after which the broker removes them from its list of delayed
        /// requests (the purgatory).
        producer_purgatory_purge_interval_requests: i32 =
            Key::int("producer.purgatory.purge.interval.requests", 1000)
            .without_effect(),

        /// Number of completed DeleteRecords requests after which the broker removes them from its list of
        /// delayed requests (the purgatory).
        delete_records_purgatory_purge_interval_requests: i32 =
            Key::int("delete.records.purgatory.purge.interval.requests", 1)
            .without_effect(),

        /// Whether the controller automatically moves partition leadership back to the preferred replicas.
        auto_leader_rebalance_enable: bool = Key::boolean("auto.leader.rebalance.enable", true).high(),

        /// Interval in seconds between checks for partitions whose leadership can move back to the preferred
        /// replica.
        leader_imbalance_check_interval_seconds: i64 =
            Key::long("leader.imbalance.check.interval.seconds", 300)
            .at_least(1)
            .high(),

        /// Whether an out-of-sync replica may become leader when no in-sync replica is available. Such an
        /// election can lose records.
        unclean_leader_election_enable: bool = Key::boolean("unclean.leader.election.enable", false)
            .high()
            .cluster_wide(),

        /// Milliseconds between two checks of the controller for partitions that need an unclean election.
        unclean_leader_election_interval_ms: i64 = Key::long("unclean.leader.election.interval.ms", 300_000)
            .at_least(1)
            .internal(),

        /// The security protocol for connections between brokers. It cannot be set together with
        /// `inter.broker.listener.name`.
        security_inter_broker_protocol: String = Key::string("security.inter.broker.protocol", "PLAINTEXT")
            .one_of(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]),

        /// The name of the listener that brokers use to connect to each other. If it is not set, brokers use
        /// the listener whose name is the value of `security.inter.broker.protocol`.
        inter_broker_listener_name: Option<String> = Key::optional(Type::String, "inter.broker.listener.name"),

        /// The class that selects the replica from which a consumer fetches (KIP-392). If it is not set,
        /// consumers fetch from the leader.
        replica_selector_class: Option<String> = Key::optional(Type::String, "replica.selector.class"),

        /// Whether a new follower starts replicating at the first offset that is not yet in remote storage,
        /// instead of copying the leader's whole local log (KIP-1023).
        follower_fetch_last_tiered_offset_enable: bool =
            Key::boolean("follower.fetch.last.tiered.offset.enable", false)
            .cluster_wide(),
    }
}
