//! Configuration of the transaction coordinator.

use ottla_config::BrokerConfig;

/// The configuration keys of the transaction coordinator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionCoordinatorConfig {
    /// Milliseconds after which an unused transactional id is deleted.
    pub transactional_id_expiration_ms: i64,
    /// The longest transaction timeout that a producer may request, in milliseconds.
    pub transaction_max_timeout_ms: i32,
    /// Milliseconds between two scans for transactions that have timed out.
    pub abort_timed_out_interval_ms: i64,
    /// Milliseconds between two scans for expired transactional ids.
    pub remove_expired_interval_ms: i64,
    /// Whether producers may start transactions without a timeout (KIP-939).
    pub two_phase_commit_enable: bool,
}

impl From<&BrokerConfig> for TransactionCoordinatorConfig {
    fn from(keys: &BrokerConfig) -> Self {
        let transaction = &keys.transaction;
        Self {
            transactional_id_expiration_ms: transaction.transactional_id_expiration_ms.into(),
            transaction_max_timeout_ms: transaction.transaction_max_timeout_ms,
            abort_timed_out_interval_ms: transaction
                .transaction_abort_timed_out_transaction_cleanup_interval_ms
                .into(),
            remove_expired_interval_ms: transaction
                .transaction_remove_expired_transaction_cleanup_interval_ms
                .into(),
            two_phase_commit_enable: transaction.transaction_two_phase_commit_enable,
        }
    }
}
