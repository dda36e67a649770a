//! The node's role in a KRaft cluster.

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// The node's role in a KRaft cluster.
    pub struct KRaftConfig {
        /// The ID of this node, which must be unique in the cluster.
        node_id: i32 = Key::required(Type::Int, "node.id").at_least(0).high(),

        /// The roles of this node: `broker`, `controller`, or both, separated by a comma.
        process_roles: Vec<String> = Key::required(Type::List, "process.roles")
            .distinct_non_empty_of(&["broker", "controller"])
            .high(),

        /// Comma-separated names of the controller listeners. A controller listens on all of them, and a broker
        /// connects to the first one.
        controller_listener_names: Vec<String> = Key::required(Type::List, "controller.listener.names")
            .distinct_non_empty()
            .high(),

        /// SASL mechanism for connections to controllers.
        sasl_mechanism_controller_protocol: String =
            Key::string("sasl.mechanism.controller.protocol", "GSSAPI")
            .high(),

        /// Time in milliseconds that a starting broker keeps trying to register with the controller.
        initial_broker_registration_timeout_ms: i32 =
            Key::int("initial.broker.registration.timeout.ms", 60_000),

        /// Interval in milliseconds at which a broker sends heartbeats to the controller. It must not exceed
        /// half of `broker.session.timeout.ms`.
        broker_heartbeat_interval_ms: i32 = Key::int("broker.heartbeat.interval.ms", 2000),

        /// Time in milliseconds without a heartbeat after which the controller fences a broker.
        broker_session_timeout_ms: i32 = Key::int("broker.session.timeout.ms", 9000),

        /// Maximum time in milliseconds for starting the node. For tests only.
        server_max_startup_time_ms: i64 = Key::long("server.max.startup.time.ms", i64::MAX)
            .at_least(0)
            .internal()
            .without_effect(),

        /// Milliseconds over which the controller collects statistics of its events.
        controller_performance_sample_period_ms: i64 =
            Key::long("controller.performance.sample.period.ms", 60_000)
            .at_least(100)
            .internal()
            .without_effect(),

        /// Duration in milliseconds above which an event of the controller is always logged.
        controller_performance_always_log_threshold_ms: i64 =
            Key::long("controller.performance.always.log.threshold.ms", 2000)
            .at_least(0)
            .internal()
            .without_effect(),
    }
}
