//! Transactions, idempotent producers and their state.

use crate::key::Key;
use crate::section::section;

section! {
    /// Transactions, idempotent producers and their state.
    pub struct TransactionConfig {
        /// Time in milliseconds after which an unused transactional ID expires.
        transactional_id_expiration_ms: i32 = Key::int("transactional.id.expiration.ms", 604_800_000)
            .at_least(1)
            .high(),

        /// The longest transaction timeout, in milliseconds, that a producer may request.
        transaction_max_timeout_ms: i32 = Key::int("transaction.max.timeout.ms", 900_000).at_least(1).high(),

        /// Whether producers may take part in two-phase commits (KIP-939). Such transactions never time out.
        transaction_two_phase_commit_enable: bool = Key::boolean("transaction.two.phase.commit.enable", false)
            .low(),

        /// Interval in milliseconds between checks for transactions that have timed out.
        transaction_abort_timed_out_transaction_cleanup_interval_ms: i32 =
            Key::int("transaction.abort.timed.out.transaction.cleanup.interval.ms", 10_000)
            .at_least(1)
            .low(),

        /// Interval in milliseconds between checks for expired transactional IDs.
        transaction_remove_expired_transaction_cleanup_interval_ms: i32 =
            Key::int("transaction.remove.expired.transaction.cleanup.interval.ms", 3_600_000)
            .at_least(1)
            .low(),

        /// Number of partitions of `__transaction_state`. Do not change it after the topic has been created.
        transaction_state_log_num_partitions: i32 = Key::int("transaction.state.log.num.partitions", 50)
            .at_least(1)
            .high(),

        /// The replication factor of `__transaction_state`. The topic is not created until the cluster has at
        /// least this many brokers.
        transaction_state_log_replication_factor: i16 =
            Key::short("transaction.state.log.replication.factor", 3)
            .at_least(1)
            .high(),

        /// Minimum number of in-sync replicas that must store a write to `__transaction_state`.
        transaction_state_log_min_isr: i32 = Key::int("transaction.state.log.min.isr", 2).at_least(1).high(),

        /// Maximum segment size of `__transaction_state` in bytes. Smaller segments are loaded and compacted
        /// faster.
        transaction_state_log_segment_bytes: i32 =
            Key::int("transaction.state.log.segment.bytes", 104_857_600)
            .at_least(1)
            .high(),

        /// Number of bytes that the transaction coordinator reads at a time when it loads a partition of
        /// `__transaction_state`.
        transaction_state_log_load_buffer_size: i32 =
            Key::int("transaction.state.log.load.buffer.size", 5_242_880)
            .at_least(1)
            .high(),

        /// Whether a partition leader verifies with the transaction coordinator that a transaction is open
        /// before it accepts the transaction's first records (KIP-890).
        transaction_partition_verification_enable: bool =
            Key::boolean("transaction.partition.verification.enable", true)
            .low()
            .cluster_wide(),

        /// Time in milliseconds after which a partition forgets an inactive producer ID. A producer ID with an
        /// open transaction does not expire.
        producer_id_expiration_ms: i32 = Key::int("producer.id.expiration.ms", 86_400_000)
            .at_least(1)
            .low()
            .cluster_wide(),

        /// Milliseconds between two checks for expired producer ids.
        producer_id_expiration_check_interval_ms: i32 =
            Key::int("producer.id.expiration.check.interval.ms", 600_000)
            .at_least(1)
            .low()
            .internal(),

        /// Time in milliseconds that the broker waits before it tries again to add a partition to a
        /// transaction.
        add_partitions_to_txn_retry_backoff_ms: i32 = Key::int("add.partitions.to.txn.retry.backoff.ms", 20)
            .at_least(1)
            .high(),

        /// Maximum time in milliseconds that the broker keeps trying to add a partition to a transaction.
        add_partitions_to_txn_retry_backoff_max_ms: i32 =
            Key::int("add.partitions.to.txn.retry.backoff.max.ms", 100)
            .at_least(0)
            .high(),
    }
}
