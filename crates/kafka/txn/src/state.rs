//! States of a transaction.

use ottla_record::TransactionResult;

/// The state of a transactional id's transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransactionState {
    /// There is a producer, but no transaction.
    Empty,
    /// The transaction has partitions.
    Ongoing,
    /// The decision to commit is final, and the markers are being written.
    PrepareCommit,
    /// The decision to abort is final, and the markers are being written.
    PrepareAbort,
    /// Committed on all partitions.
    CompleteCommit,
    /// Aborted on all partitions.
    CompleteAbort,
}

/// States that Kafka has and that no transactional id here ever takes.
const NEVER_SEEN: [&str; 2] = ["Dead", "PrepareEpochFence"];

impl TransactionState {
    const ALL: [Self; 6] = [
        Self::Empty,
        Self::Ongoing,
        Self::PrepareCommit,
        Self::PrepareAbort,
        Self::CompleteCommit,
        Self::CompleteAbort,
    ];

    /// The number of the state in records.
    pub const fn id(self) -> i8 {
        match self {
            Self::Empty => 0,
            Self::Ongoing => 1,
            Self::PrepareCommit => 2,
            Self::PrepareAbort => 3,
            Self::CompleteCommit => 4,
            Self::CompleteAbort => 5,
        }
    }

    /// The state with this number in a record. Kafka has two more, which it never writes.
    pub fn from_id(id: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|state| state.id() == id)
    }

    /// The name in DescribeTransactions and ListTransactions.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Ongoing => "Ongoing",
            Self::PrepareCommit => "PrepareCommit",
            Self::PrepareAbort => "PrepareAbort",
            Self::CompleteCommit => "CompleteCommit",
            Self::CompleteAbort => "CompleteAbort",
        }
    }

    /// Whether Kafka has a state of this name.
    pub(crate) fn is_name(name: &str) -> bool {
        NEVER_SEEN.contains(&name) || Self::ALL.into_iter().any(|state| state.name() == name)
    }

    /// How a prepared transaction will end.
    pub const fn prepared(self) -> Option<TransactionResult> {
        match self {
            Self::PrepareCommit => Some(TransactionResult::Commit),
            Self::PrepareAbort => Some(TransactionResult::Abort),
            Self::Empty | Self::Ongoing | Self::CompleteCommit | Self::CompleteAbort => None,
        }
    }

    /// How the last transaction ended, if none has begun since.
    pub const fn completed(self) -> Option<TransactionResult> {
        match self {
            Self::CompleteCommit => Some(TransactionResult::Commit),
            Self::CompleteAbort => Some(TransactionResult::Abort),
            Self::Empty | Self::Ongoing | Self::PrepareCommit | Self::PrepareAbort => None,
        }
    }

    /// Whether no transaction is in progress, so that the transactional id may expire.
    pub const fn is_idle(self) -> bool {
        matches!(self, Self::Empty | Self::CompleteCommit | Self::CompleteAbort)
    }

    /// The prepared state for this result.
    pub(crate) const fn preparing(result: TransactionResult) -> Self {
        match result {
            TransactionResult::Commit => Self::PrepareCommit,
            TransactionResult::Abort => Self::PrepareAbort,
        }
    }

    /// The completed state for this result.
    pub(crate) const fn completing(result: TransactionResult) -> Self {
        match result {
            TransactionResult::Commit => Self::CompleteCommit,
            TransactionResult::Abort => Self::CompleteAbort,
        }
    }

    /// Whether the transition from `former` to this state is allowed.
    pub(crate) const fn may_follow(self, former: Self) -> bool {
        match self {
            Self::Empty => former.is_idle(),
            Self::Ongoing => former.is_idle() || matches!(former, Self::Ongoing),
            Self::PrepareCommit => matches!(former, Self::Ongoing),
            // A client that does not know whether its transaction has begun aborts it (KIP-890).
            Self::PrepareAbort => former.is_idle() || matches!(former, Self::Ongoing),
            Self::CompleteCommit => matches!(former, Self::PrepareCommit),
            Self::CompleteAbort => matches!(former, Self::PrepareAbort),
        }
    }
}
