//! The transaction coordinator: transactional ids, their producers, and the state of their transactions.
//!
//! Start at [`TransactionCoordinator`], the state machine of one partition of `__transaction_state`. Its methods `handle_*` take
//! an event and the time and return an [`Outcome`]: replies to send, [`Write`]s to append to the log, [`MarkersToWrite`] to the
//! partitions of transactions that end, and how many producer ids it needs. The caller carries these out and reports the results.
//!
//! A state takes effect when its record is committed; until then other requests for the same transactional id get a retriable
//! error. A coordinator that takes over [replays](TransactionCoordinator::replay) the records and continues to end prepared
//! transactions.
//!
//! The crate does no IO and never reads a clock. It does not check access rights or whether topics exist: the caller does.
//!
//! It implements KIP-98, KIP-360, KIP-447, KIP-664 and KIP-890. Of KIP-939 it has transactions without a timeout, as Kafka 4.3
//! does; requests to keep a prepared transaction are refused, as in Kafka.

mod config;
mod coordinator;
mod marker;
mod metadata;
mod outcome;
mod partitions;
mod record;
mod state;
mod version;

pub use config::TransactionCoordinatorConfig;
pub use coordinator::{Initializing, TransactionCoordinator, TransactionFilter, partitions_result};
pub use marker::{MarkerOutcome, MarkerResult, MarkersId, MarkersToWrite};
pub use metadata::{InvalidTransaction, TransactionMetadata};
pub use ottla_coordinator::{Now, Token, WriteId, partition_for};
pub use ottla_record::TransactionResult;
pub use outcome::{Outcome, Reply, Response, Write};
pub use partitions::Partitions;
pub use record::TransactionRecord;
pub use state::TransactionState;
pub use version::TransactionVersion;
