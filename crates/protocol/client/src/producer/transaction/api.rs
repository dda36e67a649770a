//! The producer's calls for transactions.

use std::sync::atomic::Ordering;

use futures_util::future::BoxFuture;

use super::{TransactionError, Transactions};
use crate::consumer::ConsumerGroupMetadata;
use crate::offset_and_metadata::OffsetAndMetadata;
use crate::producer::Producer;
use crate::topic_partition::TopicPartition;

impl Producer {
    fn transactions(&self) -> Result<&Transactions, TransactionError> {
        if self.shared().is_closed.load(Ordering::Relaxed) {
            return Err(TransactionError::Closed);
        }
        self.shared().transactions.as_ref().ok_or(TransactionError::NotTransactional)
    }

    /// Fences all other producers with the same `transactional.id`, aborts their open transaction, and gets a producer id
    /// (KIP-98). Must be called before the first transaction.
    ///
    /// # Errors
    ///
    /// The coordinator refused, or did not respond within `max.block.ms`.
    pub fn init_transactions(&self) -> BoxFuture<'_, Result<(), TransactionError>> {
        Box::pin(async move { self.transactions()?.init(self.shared()).await })
    }

    /// Begins a transaction. All records are part of it until it is committed or aborted.
    ///
    /// # Errors
    ///
    /// The last transaction has not ended, or the producer is not initialized.
    pub fn begin_transaction(&self) -> Result<(), TransactionError> {
        self.transactions()?.begin(self.shared())
    }

    /// Commits offsets of a consumer group as part of the transaction (KIP-447). Each offset is that of the next record to
    /// consume.
    ///
    /// # Errors
    ///
    /// No transaction is open, the consumer is no longer a member of its group, or there was no response within `max.block.ms`.
    pub async fn send_offsets_to_transaction(
        &self,
        offsets: impl IntoIterator<Item = (TopicPartition, OffsetAndMetadata)>,
        group: &ConsumerGroupMetadata,
    ) -> Result<(), TransactionError> {
        let offsets = offsets.into_iter().collect();
        self.transactions()?.send_offsets(self.shared(), offsets, group).await
    }

    /// Sends all waiting records and commits the transaction. After a timeout, call it again to continue to wait.
    ///
    /// # Errors
    ///
    /// A record of the transaction has failed, so it must be [aborted](Self::abort_transaction); the producer [must be
    /// closed](TransactionError::is_fatal); or the commit took longer than `max.block.ms`.
    pub fn commit_transaction(&self) -> BoxFuture<'_, Result<(), TransactionError>> {
        Box::pin(async move { self.transactions()?.end(self.shared(), true).await })
    }

    /// Aborts the transaction. Records that were not sent fail. After a timeout, call it again to continue to wait.
    ///
    /// # Errors
    ///
    /// No transaction is open, the producer [must be closed](TransactionError::is_fatal), or the abort took longer than
    /// `max.block.ms`.
    pub fn abort_transaction(&self) -> BoxFuture<'_, Result<(), TransactionError>> {
        Box::pin(async move { self.transactions()?.end(self.shared(), false).await })
    }
}
