//! Tiered storage (KIP-405).

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// Tiered storage (KIP-405).
    pub struct RemoteLogConfig {
        /// Whether tiered storage is available on this node. Each topic must also enable it with
        /// `remote.storage.enable`.
        remote_log_storage_system_enable: bool = Key::boolean("remote.log.storage.system.enable", false),

        /// The prefix of the settings that are passed to the remote storage manager.
        remote_log_storage_manager_impl_prefix: String =
            Key::string("remote.log.storage.manager.impl.prefix", "rsm.config.")
            .non_empty(),

        /// The prefix of the settings that are passed to the remote log metadata manager.
        remote_log_metadata_manager_impl_prefix: String =
            Key::string("remote.log.metadata.manager.impl.prefix", "rlmm.config.")
            .non_empty(),

        /// The class of the remote storage manager. Ottla has a built-in implementation of Aiven's
        /// `io.aiven.kafka.tieredstorage.RemoteStorageManager`.
        remote_log_storage_manager_class_name: Option<String> =
            Key::optional(Type::String, "remote.log.storage.manager.class.name")
            .non_empty(),

        /// The Java class path of the remote storage manager. It is accepted for compatibility.
        remote_log_storage_manager_class_path: Option<String> =
            Key::optional(Type::String, "remote.log.storage.manager.class.path").without_effect(),

        /// The class of the remote log metadata manager, which keeps track of the segments in remote storage.
        remote_log_metadata_manager_class_name: String =
            Key::string("remote.log.metadata.manager.class.name", "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager")
            .non_empty(),

        /// The Java class path of the remote log metadata manager. It is accepted for compatibility.
        remote_log_metadata_manager_class_path: Option<String> =
            Key::optional(Type::String, "remote.log.metadata.manager.class.path").without_effect(),

        /// The listener of this broker to which the remote log metadata manager connects.
        remote_log_metadata_manager_listener_name: Option<String> =
            Key::optional(Type::String, "remote.log.metadata.manager.listener.name")
            .non_empty().without_effect(),

        /// Maximum size in bytes of the custom metadata of a remote segment. A segment with more custom
        /// metadata is not copied to remote storage.
        remote_log_metadata_custom_metadata_max_bytes: i32 =
            Key::int("remote.log.metadata.custom.metadata.max.bytes", 128)
            .at_least(0)
            .low(),

        /// Disk space in bytes for the cache of index files from remote storage.
        remote_log_index_file_cache_total_size_bytes: i64 =
            Key::long("remote.log.index.file.cache.total.size.bytes", 1_073_741_824)
            .at_least(1)
            .low()
            .cluster_wide().without_effect(),

        /// Milliseconds an unused index file stays in the cache. -1: until space is needed.
        remote_log_index_file_cache_ttl_ms: i64 = Key::long("remote.log.index.file.cache.ttl.ms", 900_000)
            .at_least(-1)
            .low()
            .internal().without_effect(),

        /// Number of threads for the tiered storage tasks of follower replicas. This setting is deprecated in
        /// favor of `remote.log.manager.follower.thread.pool.size`.
        remote_log_manager_thread_pool_size: i32 = Key::int("remote.log.manager.thread.pool.size", 2)
            .at_least(1).without_effect(),

        /// Maximum number of segments that the broker copies to remote storage concurrently.
        remote_log_manager_copier_thread_pool_size: i32 =
            Key::int("remote.log.manager.copier.thread.pool.size", 10)
            .at_least(1)
            .cluster_wide(),

        /// Maximum number of partitions for which the broker deletes expired remote segments concurrently.
        remote_log_manager_expiration_thread_pool_size: i32 =
            Key::int("remote.log.manager.expiration.thread.pool.size", 10)
            .at_least(1)
            .cluster_wide(),

        /// Number of threads for the tiered storage tasks of follower replicas.
        remote_log_manager_follower_thread_pool_size: i32 =
            Key::int("remote.log.manager.follower.thread.pool.size", 2)
            .at_least(1)
            .cluster_wide().without_effect(),

        /// Interval in milliseconds at which the broker runs its tiered storage tasks: copying segments,
        /// deleting expired segments and updating followers.
        remote_log_manager_task_interval_ms: i64 = Key::long("remote.log.manager.task.interval.ms", 30_000)
            .at_least(1)
            .low(),

        /// Milliseconds before the first retry of a failed remote log task.
        remote_log_manager_task_retry_backoff_ms: i64 =
            Key::long("remote.log.manager.task.retry.backoff.ms", 500)
            .at_least(1)
            .low()
            .internal(),

        /// Maximum time in milliseconds before a retry of a failed remote log task.
        remote_log_manager_task_retry_backoff_max_ms: i64 =
            Key::long("remote.log.manager.task.retry.backoff.max.ms", 30_000)
            .at_least(1)
            .low()
            .internal(),

        /// Random share by which the time before a retry varies, from 0 to 0.5.
        remote_log_manager_task_retry_jitter: f64 = Key::double("remote.log.manager.task.retry.jitter", 0.2)
            .within(0.0, 0.5)
            .low()
            .internal().without_effect(),

        /// Maximum number of requests that read from remote storage concurrently.
        remote_log_reader_threads: i32 = Key::int("remote.log.reader.threads", 10).at_least(1).cluster_wide(),

        /// Maximum number of reads from remote storage that can be queued. Further reads are rejected.
        remote_log_reader_max_pending_tasks: i32 = Key::int("remote.log.reader.max.pending.tasks", 100)
            .at_least(1).without_effect(),

        /// Time in milliseconds that a segment of a tiered topic stays on local disk; -2 means the value of
        /// `log.retention.ms`. The topic setting `local.retention.ms` overrides it.
        log_local_retention_ms: i64 = Key::long("log.local.retention.ms", -2).at_least(-2).cluster_wide(),

        /// Number of bytes of each partition of a tiered topic that stay on local disk; -2 means the value of
        /// `log.retention.bytes`. The topic setting `local.retention.bytes` overrides it.
        log_local_retention_bytes: i64 = Key::long("log.local.retention.bytes", -2)
            .at_least(-2)
            .cluster_wide(),

        /// Time in milliseconds before a segment is copied to remote storage; -1 means the local retention
        /// time. The topic setting `remote.copy.lag.ms` overrides it.
        log_remote_copy_lag_ms: i64 = Key::long("log.remote.copy.lag.ms", 0).at_least(-1).cluster_wide(),

        /// Number of newer bytes that a partition must have before a segment is copied to remote storage; -1
        /// means the local retention size. The topic setting `remote.copy.lag.bytes` overrides it.
        log_remote_copy_lag_bytes: i64 = Key::long("log.remote.copy.lag.bytes", -1).at_least(-1).cluster_wide(),

        /// Maximum rate, in bytes per second, at which the broker copies segments to remote storage.
        remote_log_manager_copy_max_bytes_per_second: i64 =
            Key::long("remote.log.manager.copy.max.bytes.per.second", i64::MAX)
            .at_least(1)
            .cluster_wide(),

        /// Number of time windows over which the broker measures the rate of copying to remote storage.
        remote_log_manager_copy_quota_window_num: i32 =
            Key::int("remote.log.manager.copy.quota.window.num", 11)
            .at_least(1).without_effect(),

        /// Length in seconds of each time window over which the broker measures the rate of copying to remote
        /// storage.
        remote_log_manager_copy_quota_window_size_seconds: i32 =
            Key::int("remote.log.manager.copy.quota.window.size.seconds", 1)
            .at_least(1).without_effect(),

        /// Maximum rate, in bytes per second, at which the broker reads from remote storage.
        remote_log_manager_fetch_max_bytes_per_second: i64 =
            Key::long("remote.log.manager.fetch.max.bytes.per.second", i64::MAX)
            .at_least(1)
            .cluster_wide(),

        /// Number of time windows over which the broker measures the rate of reading from remote storage.
        remote_log_manager_fetch_quota_window_num: i32 =
            Key::int("remote.log.manager.fetch.quota.window.num", 11)
            .at_least(1).without_effect(),

        /// Length in seconds of each time window over which the broker measures the rate of reading from remote
        /// storage.
        remote_log_manager_fetch_quota_window_size_seconds: i32 =
            Key::int("remote.log.manager.fetch.quota.window.size.seconds", 1)
            .at_least(1).without_effect(),

        /// Maximum time in milliseconds that a fetch request waits for remote storage.
        remote_fetch_max_wait_ms: i32 = Key::int("remote.fetch.max.wait.ms", 500).at_least(1).cluster_wide(),

        /// Maximum time in milliseconds that a ListOffsets request waits for remote storage.
        remote_list_offsets_request_timeout_ms: i64 =
            Key::long("remote.list.offsets.request.timeout.ms", 30_000)
            .at_least(1)
            .cluster_wide(),
    }
}
