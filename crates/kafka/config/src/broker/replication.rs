//! Replication, leadership and waiting requests.

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// Replication, leadership and waiting requests.
    pub struct ReplicationConfig {
        /// Socket timeout in milliseconds of requests to the controller.
        controller_socket_timeout_ms: i32 = Key::int("controller.socket.timeout.ms", 30_000),

        /// Replicas of a topic that is created without a number of replicas.
        default_replication_factor: i32 = Key::int("default.replication.factor", 1),

        /// Milliseconds after which a follower that does not reach the leader's log end offset leaves the in-sync
        /// replicas.
        replica_lag_time_max_ms: i64 = Key::long("replica.lag.time.max.ms", 30_000).high(),

        /// Socket timeout in milliseconds of a replication fetch. At least `replica.fetch.wait.max.ms`.
        replica_socket_timeout_ms: i32 = Key::int("replica.socket.timeout.ms", 30_000).high(),

        /// Size in bytes of the receive buffer of sockets for replication.
        replica_socket_receive_buffer_bytes: i32 = Key::int("replica.socket.receive.buffer.bytes", 65_536)
            .high(),

        /// Maximum bytes in a replication fetch for one partition. A larger first batch is still fetched.
        replica_fetch_max_bytes: i32 = Key::int("replica.fetch.max.bytes", 1_048_576).at_least(0),

        /// Maximum time in milliseconds that a replication fetch waits for `replica.fetch.min.bytes`. At most
        /// `replica.lag.time.max.ms`.
        replica_fetch_wait_max_ms: i32 = Key::int("replica.fetch.wait.max.ms", 500).high(),

        /// Minimum bytes in a replication fetch.
        replica_fetch_min_bytes: i32 = Key::int("replica.fetch.min.bytes", 1).high(),

        /// Maximum bytes in the whole response to a replication fetch. A larger first batch is still fetched.
        replica_fetch_response_max_bytes: i32 = Key::int("replica.fetch.response.max.bytes", 10_485_760)
            .at_least(0),

        /// Fetchers that copy from each source broker. A node has at least one for every four cores that serve connections.
        num_replica_fetchers: i32 = Key::int("num.replica.fetchers", 1).at_least(1).high().cluster_wide(),

        /// Milliseconds for which a partition is not fetched after an error.
        replica_fetch_backoff_ms: i32 = Key::int("replica.fetch.backoff.ms", 1000).at_least(0),

        /// Milliseconds between two writes of the high watermarks to disk.
        replica_high_watermark_checkpoint_interval_ms: i64 =
            Key::long("replica.high.watermark.checkpoint.interval.ms", 5000)
            .high(),

        /// Number of completed requests after which waiting fetches are purged.
        fetch_purgatory_purge_interval_requests: i32 =
            Key::int("fetch.purgatory.purge.interval.requests", 1000)
            .without_effect(),

        /// Number of completed requests after which waiting produce requests are purged.
        producer_purgatory_purge_interval_requests: i32 =
            Key::int("producer.purgatory.purge.interval.requests", 1000)
            .without_effect(),

        /// Number of completed requests after which waiting deletions of records are purged.
        delete_records_purgatory_purge_interval_requests: i32 =
            Key::int("delete.records.purgatory.purge.interval.requests", 1)
            .without_effect(),

        /// Whether the controller moves leaderships back to preferred replicas.
        auto_leader_rebalance_enable: bool = Key::boolean("auto.leader.rebalance.enable", true).high(),

        /// Seconds between two checks for leaderships that can be moved back.
        leader_imbalance_check_interval_seconds: i64 =
            Key::long("leader.imbalance.check.interval.seconds", 300)
            .at_least(1)
            .high(),

        /// Whether a replica that is not in sync may become leader if no other is left, which loses records.
        unclean_leader_election_enable: bool = Key::boolean("unclean.leader.election.enable", false)
            .high()
            .cluster_wide(),

        /// Milliseconds between two checks of the controller for partitions that need an unclean election.
        unclean_leader_election_interval_ms: i64 = Key::long("unclean.leader.election.interval.ms", 300_000)
            .at_least(1)
            .internal(),

        /// Security protocol between brokers. Cannot be combined with `inter.broker.listener.name`.
        security_inter_broker_protocol: String = Key::string("security.inter.broker.protocol", "PLAINTEXT")
            .one_of(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]),

        /// Listener for connections between brokers. Not set: the one named like `security.inter.broker.protocol`.
        inter_broker_listener_name: Option<String> = Key::optional(Type::String, "inter.broker.listener.name"),

        /// Class that selects the replica from which a consumer fetches (KIP-392). Not set: the leader.
        replica_selector_class: Option<String> = Key::optional(Type::String, "replica.selector.class"),

        /// Whether a new follower starts at the first offset that is not in remote storage yet, instead of
        /// rebuilding the whole local log (KIP-1023).
        follower_fetch_last_tiered_offset_enable: bool =
            Key::boolean("follower.fetch.last.tiered.offset.enable", false)
            .cluster_wide(),
    }
}
