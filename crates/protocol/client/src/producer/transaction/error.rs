//! Errors of transactions.

use std::time::Duration;

use ottla_wire::ErrorCode;

use super::state::TransactionOperation;

/// Why an operation of a transaction has failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum TransactionError {
    /// The producer has no transactional id.
    #[error("the producer has no transactional.id")]
    NotTransactional,
    /// The operation is not allowed in this state.
    #[error("{operation} is not possible, the producer is in state `{state}`")]
    WrongState {
        /// The requested operation.
        operation: TransactionOperation,
        /// The state.
        state: String,
    },
    /// An earlier operation has timed out and must be called again until it completes.
    #[error("{operation} is not possible before {pending}, which timed out, is called again and completes")]
    Pending {
        /// The requested operation.
        operation: TransactionOperation,
        /// The operation in progress.
        pending: TransactionOperation,
    },
    /// `max.block.ms` is over. The operation continues: call it again to wait for it.
    #[error(
        "{operation} was not done within {} ms, it is still in progress; repeat the call to wait for it{}",
        .after.as_millis(), at_last(.last.as_deref())
    )]
    TimedOut {
        /// The requested operation.
        operation: TransactionOperation,
        /// How long the call waited.
        after: Duration,
        /// The last error, if there was one.
        last: Option<String>,
    },
    /// An argument is not valid.
    #[error("{0}")]
    Invalid(String),
    /// The coordinator refused the producer, which may try again.
    #[error("init_transactions failed: {0}")]
    NotInitialized(Cause),
    /// Another producer uses the same transactional id now. This one must be closed.
    #[error("another producer with transactional.id {transactional_id} has fenced this producer")]
    Fenced {
        /// Their transactional id.
        transactional_id: String,
    },
    /// The transaction must be aborted. Then the producer can begin the next one.
    #[error("the transaction has to be aborted: {0}")]
    Abortable(Cause),
    /// The producer must be closed.
    #[error("the producer has to be closed: {0}")]
    Fatal(Cause),
    /// The producer is closed.
    #[error("the producer is closed")]
    Closed,
}

fn at_last(last: Option<&str>) -> String {
    last.map_or_else(String::new, |last| format!(", last error: {last}"))
}

/// The first error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Cause {
    /// The error code that corresponds to it.
    pub code: ErrorCode,
    /// Its description.
    pub text: String,
}

impl Cause {
    pub(super) fn new(code: ErrorCode, text: impl ToString) -> Self {
        Self { code, text: text.to_string() }
    }
}

impl TransactionError {
    /// The error code that corresponds to it, as in Kafka's clients.
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::NotInitialized(cause) | Self::Abortable(cause) | Self::Fatal(cause) => cause.code,
            Self::Fenced { .. } => ErrorCode::ProducerFenced,
            Self::TimedOut { .. } => ErrorCode::RequestTimedOut,
            Self::Invalid(_) => ErrorCode::InvalidRequest,
            Self::NotTransactional | Self::WrongState { .. } | Self::Pending { .. } | Self::Closed => {
                ErrorCode::UnknownServerError
            }
        }
    }

    /// Whether the producer can continue after aborting the transaction.
    pub const fn is_abortable(&self) -> bool {
        matches!(self, Self::Abortable(_))
    }

    /// Whether the producer must be closed.
    pub const fn is_fatal(&self) -> bool {
        matches!(self, Self::Fenced { .. } | Self::Fatal(_) | Self::Closed)
    }
}
