//! The quorum of controllers.

use crate::key::Key;
use crate::section::section;

section! {
    /// The quorum of controllers.
    pub struct QuorumConfig {
        /// The voters of a static controller quorum, as a comma-separated list of `ID@HOST:PORT`. Leave it
        /// empty for a dynamic quorum (KIP-853).
        controller_quorum_voters: Vec<String> = Key::list("controller.quorum.voters", "").voters().high(),

        /// Comma-separated `HOST:PORT` addresses of the controllers that a node contacts to discover the
        /// controller quorum.
        controller_quorum_bootstrap_servers: Vec<String> =
            Key::list("controller.quorum.bootstrap.servers", "")
            .servers()
            .high(),

        /// Time in milliseconds that a candidate for quorum leader waits for votes before it starts a new
        /// election.
        controller_quorum_election_timeout_ms: i32 = Key::int("controller.quorum.election.timeout.ms", 1000)
            .at_least(0)
            .high(),

        /// Time in milliseconds without a successful fetch after which a follower in the controller quorum
        /// starts an election. The quorum leader resigns if a majority of the voters has not fetched within
        /// this time.
        controller_quorum_fetch_timeout_ms: i32 = Key::int("controller.quorum.fetch.timeout.ms", 2000)
            .at_least(0)
            .high(),

        /// Upper limit in milliseconds of the random delay before a controller starts another election. The
        /// delay prevents simultaneous elections.
        controller_quorum_election_backoff_max_ms: i32 =
            Key::int("controller.quorum.election.backoff.max.ms", 1000)
            .at_least(0)
            .high(),

        /// Time in milliseconds that the quorum leader collects metadata records before it writes them to disk.
        controller_quorum_append_linger_ms: i32 = Key::int("controller.quorum.append.linger.ms", 25)
            .at_least(0)
            .without_effect(),

        /// Timeout in milliseconds for requests between the nodes of the controller quorum.
        controller_quorum_request_timeout_ms: i32 = Key::int("controller.quorum.request.timeout.ms", 2000)
            .at_least(0),

        /// Time in milliseconds that a node waits before it retries a failed request to the controller quorum.
        controller_quorum_retry_backoff_ms: i32 = Key::int("controller.quorum.retry.backoff.ms", 20)
            .at_least(0)
            .low(),

        /// Whether a new controller adds itself to the voters of a dynamic quorum (KIP-1186).
        controller_quorum_auto_join_enable: bool = Key::boolean("controller.quorum.auto.join.enable", false)
            .low(),

        /// Maximum number of bytes of a metadata snapshot in one fetch response.
        controller_quorum_fetch_snapshot_max_bytes: i32 =
            Key::int("controller.quorum.fetch.snapshot.max.bytes", 1_048_576)
            .at_least(1)
            .low(),

        /// Maximum number of bytes of the metadata log in one fetch response.
        controller_quorum_fetch_max_bytes: i32 = Key::int("controller.quorum.fetch.max.bytes", 1_048_576)
            .at_least(1)
            .low(),

        /// The IDs of voters that are permanently lost, or that a new cluster must start without; remove the
        /// setting afterwards. A controller that started with an empty metadata log votes without waiting for
        /// these voters, so metadata that only they hold is lost.
        ottla_quorum_absent_voters: Vec<String> = Key::list("ottla.quorum.absent.voters", "").internal(),

        /// Whether a node treats refused connections as a sign that another node's process has ended, so that
        /// failover starts immediately. If `false`, failover waits for a timeout.
        ottla_quick_failover_enable: bool = Key::boolean("ottla.quick.failover.enable", true).internal(),

        /// Time in milliseconds after which a broker that does not respond to other brokers, or whose appends
        /// are stalled, loses its partition leadership to other in-sync replicas. With 0, or with
        /// `ottla.quick.failover.enable=false`, only the broker session timeout applies.
        ottla_slow_node_timeout_ms: i32 = Key::int("ottla.slow.node.timeout.ms", 1500).at_least(0).internal(),
    }
}
