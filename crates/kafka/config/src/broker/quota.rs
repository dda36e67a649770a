//! Windows over which the rates of quotas are measured.

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// Windows over which the rates of quotas are measured.
    pub struct QuotaConfig {
        /// Number of time windows over which the broker measures usage for client quotas.
        quota_window_num: i32 = Key::int("quota.window.num", 11).at_least(1).low(),

        /// Length in seconds of each time window for client quotas.
        quota_window_size_seconds: i32 = Key::int("quota.window.size.seconds", 1).at_least(1).low(),

        /// Number of time windows over which the broker measures usage for replication quotas.
        replication_quota_window_num: i32 = Key::int("replication.quota.window.num", 11).at_least(1).low(),

        /// Length in seconds of each time window for replication quotas.
        replication_quota_window_size_seconds: i32 = Key::int("replication.quota.window.size.seconds", 1)
            .at_least(1)
            .low(),

        /// Number of time windows over which the broker measures the rate of replica moves between log
        /// directories.
        alter_log_dirs_replication_quota_window_num: i32 =
            Key::int("alter.log.dirs.replication.quota.window.num", 11)
            .at_least(1)
            .low()
            .without_effect(),

        /// Length in seconds of each time window over which the broker measures the rate of replica moves
        /// between log directories.
        alter_log_dirs_replication_quota_window_size_seconds: i32 =
            Key::int("alter.log.dirs.replication.quota.window.size.seconds", 1)
            .at_least(1)
            .low()
            .without_effect(),

        /// Number of time windows over which the controller measures usage for the `controller_mutation_rate`
        /// quota.
        controller_quota_window_num: i32 = Key::int("controller.quota.window.num", 11).at_least(1).low(),

        /// Length in seconds of each time window for the `controller_mutation_rate` quota.
        controller_quota_window_size_seconds: i32 = Key::int("controller.quota.window.size.seconds", 1)
            .at_least(1)
            .low(),

        /// The class that chooses the quota for each client.
        client_quota_callback_class: Option<String> =
            Key::optional(Type::Class, "client.quota.callback.class")
            .low()
            .without_effect_since("quotas are always chosen by user and client ID"),
    }
}
