//! The quorum of controllers.

use crate::key::Key;
use crate::section::section;

section! {
    /// The quorum of controllers.
    pub struct QuorumConfig {
        /// Voters of a static quorum, as `ID@HOST:PORT` separated by commas. Empty if the quorum is dynamic
        /// (KIP-853).
        controller_quorum_voters: Vec<String> = Key::list("controller.quorum.voters", "").voters().high(),

        /// Controllers from which to learn the quorum, as `HOST:PORT` separated by commas.
        controller_quorum_bootstrap_servers: Vec<String> =
            Key::list("controller.quorum.bootstrap.servers", "")
            .servers()
            .high(),

        /// Milliseconds a candidate waits for votes before it starts a new election.
        controller_quorum_election_timeout_ms: i32 = Key::int("controller.quorum.election.timeout.ms", 1000)
            .at_least(0)
            .high(),

        /// Milliseconds without a successful fetch after which a follower becomes a candidate, and without
        /// fetches of a majority after which a leader resigns.
        controller_quorum_fetch_timeout_ms: i32 = Key::int("controller.quorum.fetch.timeout.ms", 2000)
            .at_least(0)
            .high(),

        /// Maximum random time in milliseconds that a candidate waits before the next election, so that elections do
        /// not collide.
        controller_quorum_election_backoff_max_ms: i32 =
            Key::int("controller.quorum.election.backoff.max.ms", 1000)
            .at_least(0)
            .high(),

        /// Milliseconds for which the leader collects records before it writes them to disk.
        controller_quorum_append_linger_ms: i32 = Key::int("controller.quorum.append.linger.ms", 25)
            .at_least(0)
            .without_effect(),

        /// Timeout in milliseconds of requests between the quorum's nodes.
        controller_quorum_request_timeout_ms: i32 = Key::int("controller.quorum.request.timeout.ms", 2000)
            .at_least(0),

        /// Milliseconds before a failed request is sent again.
        controller_quorum_retry_backoff_ms: i32 = Key::int("controller.quorum.retry.backoff.ms", 20)
            .at_least(0)
            .low(),

        /// Whether a new controller adds itself to the voters of a dynamic quorum (KIP-1186).
        controller_quorum_auto_join_enable: bool = Key::boolean("controller.quorum.auto.join.enable", false)
            .low(),

        /// Maximum bytes of a snapshot in one response.
        controller_quorum_fetch_snapshot_max_bytes: i32 =
            Key::int("controller.quorum.fetch.snapshot.max.bytes", 1_048_576)
            .at_least(1)
            .low(),

        /// Maximum bytes of the metadata log in one response.
        controller_quorum_fetch_max_bytes: i32 = Key::int("controller.quorum.fetch.max.bytes", 1_048_576)
            .at_least(1)
            .low(),

        /// Ids of voters that are gone for good, or that a new cluster must begin without. A controller that began with an empty
        /// metadata log does not wait for them before it votes, so metadata that only they have are lost. Remove the key afterwards.
        ottla_quorum_absent_voters: Vec<String> = Key::list("ottla.quorum.absent.voters", "").internal(),

        /// Whether a node detects at once that another node's process has ended, because connections to it are refused.
        /// Otherwise it waits for a timeout.
        ottla_quick_failover_enable: bool = Key::boolean("ottla.quick.failover.enable", true).internal(),

        /// After how long a broker counts as slow that does not answer other brokers, or whose appends stall. Other in-sync replicas
        /// then lead its partitions. 0, or `ottla.quick.failover.enable=false`, leaves such a broker to its session's timeout.
        ottla_slow_node_timeout_ms: i32 = Key::int("ottla.slow.node.timeout.ms", 1500).at_least(0).internal(),
    }
}
