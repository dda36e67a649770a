//! Operations that ACLs allow or deny.

use std::fmt;

/// Declares all operations with their numbers in requests and records and Kafka's names.
macro_rules! operations {
    ($($(#[$doc:meta])* $code:literal $variant:ident $name:literal;)+) => {
        /// An operation that an ACL allows or denies.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i8)]
        pub enum AclOperation {
            $($(#[$doc])* $variant = $code,)+
        }

        impl AclOperation {
            /// All operations, by number.
            pub const ALL_VALUES: &[Self] = &[$(Self::$variant),+];

            /// Kafka's name, such as `DESCRIBE_CONFIGS`.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                }
            }
        }
    };
}

operations! {
    /// All operations.
    2 All "ALL";
    /// Reading records or committing offsets.
    3 Read "READ";
    /// Writing records.
    4 Write "WRITE";
    /// Creating the resource.
    5 Create "CREATE";
    /// Deleting the resource.
    6 Delete "DELETE";
    /// Changing the resource.
    7 Alter "ALTER";
    /// Seeing that the resource exists.
    8 Describe "DESCRIBE";
    /// Requests that only nodes send to each other.
    9 ClusterAction "CLUSTER_ACTION";
    /// Reading the resource's configuration.
    10 DescribeConfigs "DESCRIBE_CONFIGS";
    /// Changing the resource's configuration.
    11 AlterConfigs "ALTER_CONFIGS";
    /// Idempotent producing. The permission to write to any topic includes it.
    12 IdempotentWrite "IDEMPOTENT_WRITE";
    /// Creating delegation tokens for a user.
    13 CreateTokens "CREATE_TOKENS";
    /// Describing a user's delegation tokens.
    14 DescribeTokens "DESCRIBE_TOKENS";
    /// Leaving prepared transactions open for an external transaction manager.
    15 TwoPhaseCommit "TWO_PHASE_COMMIT";
}

impl AclOperation {
    /// The number in requests and records.
    pub const fn id(self) -> i8 {
        self as i8
    }

    /// The operation with this number.
    pub fn from_id(id: i8) -> Option<Self> {
        Self::ALL_VALUES.iter().copied().find(|operation| operation.id() == id)
    }
}

impl fmt::Display for AclOperation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// A set of operations, with the bits of the field `authorized_operations`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Operations(u32);

impl Operations {
    /// No operation.
    pub const NONE: Self = Self(0);
    /// All operations, including those of later releases.
    pub const EVERY: Self = Self(!0);

    /// The set of these operations.
    pub const fn of(operations: &[AclOperation]) -> Self {
        let mut bits = 0;
        let mut index = 0;
        while index < operations.len() {
            bits |= 1 << operations[index] as u32;
            index += 1;
        }
        Self(bits)
    }

    /// The operations that an ACL denies when it denies `operation`.
    pub(crate) const fn denied_by(operation: AclOperation) -> Self {
        match operation {
            AclOperation::All => Self::EVERY,
            other => Self::of(&[other]),
        }
    }

    /// The operations that an ACL allows when it allows `operation`: those that read or change a resource include describing it.
    pub(crate) const fn allowed_by(operation: AclOperation) -> Self {
        use AclOperation as O;
        match operation {
            O::Read | O::Write | O::Delete | O::Alter => Self::of(&[operation, O::Describe]),
            O::AlterConfigs => Self::of(&[O::AlterConfigs, O::DescribeConfigs]),
            other => Self::denied_by(other),
        }
    }

    /// Whether the set has an operation.
    pub const fn contains(self, operation: AclOperation) -> bool {
        self.0 & Self::of(&[operation]).0 != 0
    }

    /// The value of the field `authorized_operations`.
    pub const fn bits(self) -> i32 {
        self.0.cast_signed()
    }

    /// The operations of a resource, without [`AclOperation::All`].
    pub fn iter(self) -> impl Iterator<Item = AclOperation> {
        AclOperation::ALL_VALUES
            .iter()
            .copied()
            .filter(move |operation| *operation != AclOperation::All && self.contains(*operation))
    }

    pub(crate) const fn with(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub(crate) const fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    pub(crate) const fn and(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operation_ids_round_trip() {
        for &operation in AclOperation::ALL_VALUES {
            assert_eq!(AclOperation::from_id(operation.id()), Some(operation));
        }
        // 0 is UNKNOWN and 1 is ANY; no ACL has either.
        assert_eq!([0, 1, 16].map(AclOperation::from_id), [None; 3]);
    }
}
