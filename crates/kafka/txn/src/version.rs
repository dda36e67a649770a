//! Versions of the transaction protocol.

/// Version of the transaction protocol (KIP-890): the finalized level of `transaction.version`, or the version that a client
/// uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum TransactionVersion {
    /// The protocol of KIP-98. States are written at version 0.
    #[default]
    V0,
    /// States are written at version 1, whose tagged fields V2 needs.
    V1,
    /// Each end of a transaction increments the producer's epoch, so that late requests cannot reach the next transaction.
    V2,
}

impl TransactionVersion {
    /// The version for a level of the feature `transaction.version`. Levels of later releases count as the highest known one,
    /// negative levels as the lowest.
    pub const fn from_feature_level(level: i16) -> Self {
        match level {
            ..=0 => Self::V0,
            1 => Self::V1,
            2.. => Self::V2,
        }
    }

    /// The level of the feature `transaction.version`.
    pub const fn feature_level(self) -> i16 {
        match self {
            Self::V0 => 0,
            Self::V1 => 1,
            Self::V2 => 2,
        }
    }

    /// Whether each end of a transaction increments the producer's epoch.
    pub const fn raises_epoch(self) -> bool {
        matches!(self, Self::V2)
    }

    /// The version of a client that sends AddPartitionsToTxn at this API version.
    pub(crate) const fn of_add_partitions(api_version: i16) -> Self {
        if api_version > 3 { Self::V2 } else { Self::V0 }
    }

    /// The version of a client that sends EndTxn at this API version.
    pub(crate) const fn of_end_txn(api_version: i16) -> Self {
        if api_version > 4 { Self::V2 } else { Self::V0 }
    }

    /// The version of records.
    pub(crate) const fn value_version(self) -> i16 {
        match self {
            Self::V0 => 0,
            Self::V1 | Self::V2 => 1,
        }
    }
}
