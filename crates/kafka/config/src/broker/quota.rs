//! Windows over which the rates of quotas are measured.

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// Windows over which the rates of quotas are measured.
    pub struct QuotaConfig {
        /// Number of windows for client quotas.
        quota_window_num: i32 = Key::int("quota.window.num", 11).at_least(1).low(),

        /// Length in seconds of a window for client quotas.
        quota_window_size_seconds: i32 = Key::int("quota.window.size.seconds", 1).at_least(1).low(),

        /// Number of windows for replication quotas.
        replication_quota_window_num: i32 = Key::int("replication.quota.window.num", 11).at_least(1).low(),

        /// Length in seconds of a window for replication quotas.
        replication_quota_window_size_seconds: i32 = Key::int("replication.quota.window.size.seconds", 1)
            .at_least(1)
            .low(),

        /// Number of windows for quotas of moves between log directories.
        alter_log_dirs_replication_quota_window_num: i32 =
            Key::int("alter.log.dirs.replication.quota.window.num", 11)
            .at_least(1)
            .low()
            .without_effect(),

        /// Length in seconds of a window for moves between log directories.
        alter_log_dirs_replication_quota_window_size_seconds: i32 =
            Key::int("alter.log.dirs.replication.quota.window.size.seconds", 1)
            .at_least(1)
            .low()
            .without_effect(),

        /// Number of windows for quotas of controller mutations.
        controller_quota_window_num: i32 = Key::int("controller.quota.window.num", 11).at_least(1).low(),

        /// Length in seconds of a window for quotas of controller mutations.
        controller_quota_window_size_seconds: i32 = Key::int("controller.quota.window.size.seconds", 1)
            .at_least(1)
            .low(),

        /// Class that chooses the quota of a client. Not set: by user and client id.
        client_quota_callback_class: Option<String> =
            Key::optional(Type::Class, "client.quota.callback.class")
            .low()
            .without_effect_since("quotas go by user and client id alone"),
    }
}
