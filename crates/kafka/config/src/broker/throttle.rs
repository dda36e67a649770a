//! Throttles that can only be set dynamically, never in a file.

use crate::key::Key;
use crate::section::section;

section! {
    /// Throttles that can only be set dynamically, never in a file.
    pub struct ThrottleConfig {
        /// Maximum rate, in bytes per second, at which a broker sends records of its throttled leader replicas
        /// to followers.
        leader_replication_throttled_rate: i64 = Key::long("leader.replication.throttled.rate", i64::MAX)
            .at_least(0)
            .cluster_wide(),

        /// Maximum rate, in bytes per second, at which a broker fetches records for its throttled follower
        /// replicas.
        follower_replication_throttled_rate: i64 = Key::long("follower.replication.throttled.rate", i64::MAX)
            .at_least(0)
            .cluster_wide(),

        /// Maximum rate, in bytes per second, at which a broker copies replicas between its log directories.
        replica_alter_log_dirs_io_max_bytes_per_second: i64 =
            Key::long("replica.alter.log.dirs.io.max.bytes.per.second", i64::MAX)
            .at_least(0)
            .cluster_wide(),
    }
}
