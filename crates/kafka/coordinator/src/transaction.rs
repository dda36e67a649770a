//! How a coordinator's records take part in transactions.

use ottla_record::{EndTxnMarker, ProducerId};

/// How a write takes part in a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteTransaction {
    /// Its records form a transactional batch, which counts once the transaction is committed.
    Within(TransactionalProducer),
    /// It has no records; the marker that ends the transaction is appended.
    Ends(TransactionEnd),
}

/// The producer of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TransactionalProducer {
    /// Its producer id.
    pub id: ProducerId,
    /// Its producer epoch.
    pub epoch: i16,
}

/// The end of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TransactionEnd {
    /// The producer, with the epoch that the marker carries: from transaction version 2 on already incremented.
    pub producer: TransactionalProducer,
    /// Commit or abort, and the epoch of the transaction coordinator.
    pub marker: EndTxnMarker,
    /// Version of the transaction protocol, which decides how strictly the epoch is checked (KIP-1228).
    pub transaction_version: i16,
}
