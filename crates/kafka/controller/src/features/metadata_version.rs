//! `metadata.version`: the records and record versions that the metadata log may have.

use std::fmt;

/// Name of the feature.
pub const METADATA_VERSION: &str = "metadata.version";

/// Whether a cluster can be downgraded below a level.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Compatibility {
    /// Yes, since records did not change.
    SameRecords,
    /// No, since new records or fields could be lost.
    NewRecords,
}

use Compatibility::{NewRecords, SameRecords};

struct Level {
    release: &'static str,
    name: &'static str,
    compatibility: Compatibility,
}

const fn level(release: &'static str, name: &'static str, compatibility: Compatibility) -> Level {
    Level { release, name, compatibility }
}

/// The lowest supported level.
const FIRST: i16 = 7;

/// All levels, beginning with [`FIRST`].
const LEVELS: &[Level] = &[
    level("3.3", "3.3-IV3", NewRecords),
    level("3.4", "3.4-IV0", NewRecords),
    level("3.5", "3.5-IV0", SameRecords),
    level("3.5", "3.5-IV1", SameRecords),
    level("3.5", "3.5-IV2", NewRecords),
    level("3.6", "3.6-IV0", SameRecords),
    level("3.6", "3.6-IV1", NewRecords),
    level("3.6", "3.6-IV2", NewRecords),
    level("3.7", "3.7-IV0", NewRecords),
    level("3.7", "3.7-IV1", SameRecords),
    level("3.7", "3.7-IV2", NewRecords),
    level("3.7", "3.7-IV3", SameRecords),
    level("3.7", "3.7-IV4", SameRecords),
    level("3.8", "3.8-IV0", SameRecords),
    level("3.9", "3.9-IV0", SameRecords),
    level("4.0", "4.0-IV0", SameRecords),
    level("4.0", "4.0-IV1", NewRecords),
    level("4.0", "4.0-IV2", SameRecords),
    level("4.0", "4.0-IV3", SameRecords),
    level("4.1", "4.1-IV0", SameRecords),
    level("4.1", "4.1-IV1", SameRecords),
    level("4.2", "4.2-IV0", SameRecords),
    level("4.2", "4.2-IV1", SameRecords),
    level("4.3", "4.3-IV0", NewRecords),
    level("4.4", "4.4-IV0", SameRecords),
    level("4.4", "4.4-IV1", NewRecords),
    level("4.4", "4.4-IV2", NewRecords),
    level("4.5", "4.5-IV0", SameRecords),
];

/// A supported level of `metadata.version`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MetadataVersion(i16);

impl MetadataVersion {
    /// The lowest level that 4.x can read.
    pub const MINIMUM: Self = Self(FIRST);
    /// The level of a new cluster. It is that of 4.3, so that Apache Kafka 4.3 and earlier releases of Ottla can open the
    /// cluster's directories, and be its nodes, until the user raises it.
    pub const DEFAULT: Self = Self(30);
    /// The highest level that 4.4 has released.
    pub const LATEST_PRODUCTION: Self = Self(33);
    /// The highest level that 4.4 knows. Those above [`LATEST_PRODUCTION`](Self::LATEST_PRODUCTION) may still change.
    pub const LATEST_TESTING: Self = Self(FIRST + LEVELS.len() as i16 - 1);

    pub(crate) const V3_9_IV0: Self = Self(21);
    pub(crate) const V4_0_IV0: Self = Self(22);
    pub(crate) const V4_0_IV1: Self = Self(23);
    pub(crate) const V4_0_IV2: Self = Self(24);
    pub(crate) const V4_1_IV0: Self = Self(26);
    pub(crate) const V4_2_IV0: Self = Self(28);
    pub(crate) const V4_2_IV1: Self = Self(29);
    /// The first level of 4.4.
    pub const V4_4_IV0: Self = Self(31);

    /// All levels, lowest first.
    pub fn all() -> impl DoubleEndedIterator<Item = Self> {
        (FIRST..=Self::LATEST_TESTING.0).map(Self)
    }

    /// The version with this level; `None` if it is too old or from a later release.
    pub fn from_level(level: i16) -> Option<Self> {
        (FIRST..=Self::LATEST_TESTING.0).contains(&level).then_some(Self(level))
    }

    /// The version with a name such as `4.0-IV1`, or the last one of a release such as `4.0` or `4.0.2`.
    pub fn from_name(name: &str) -> Option<Self> {
        let mut parts = name.split('.');
        let short = match (parts.next(), parts.next(), parts.next()) {
            (Some(major), Some(minor), Some(_)) => &name[..major.len() + 1 + minor.len()],
            _ => name,
        };
        let of_release = |version: &Self| version.is_production() && version.release() == short;
        Self::all().find(|version| version.name() == short).or_else(|| Self::all().rev().find(of_release))
    }

    /// The number in records and requests.
    pub const fn level(self) -> i16 {
        self.0
    }

    /// The name, such as `4.3-IV0`.
    pub fn name(self) -> &'static str {
        self.entry().name
    }

    /// The release that introduced the level, such as `4.3`.
    pub fn release(self) -> &'static str {
        self.entry().release
    }

    /// Whether a cluster can be downgraded below this level.
    pub fn compatibility(self) -> Compatibility {
        self.entry().compatibility
    }

    /// Whether the level is ready for production.
    pub fn is_production(self) -> bool {
        self <= Self::LATEST_PRODUCTION
    }

    fn entry(self) -> &'static Level {
        &LEVELS[(self.0 - FIRST) as usize]
    }

    /// Whether a cluster of this level can be downgraded to `lower` without losing metadata.
    pub fn can_go_back_to(self, lower: Self) -> bool {
        (lower.0 + 1..=self.0).all(|level| Self(level).compatibility() == SameRecords)
    }

    /// Whether the log can have SCRAM credentials.
    pub fn has_scram(self) -> bool {
        self.0 >= 11
    }

    /// Whether a leader's epoch increases when its ISR shrinks; followers of older releases need this.
    pub fn bumps_leader_epoch_on_shrink(self) -> bool {
        self.0 < 12
    }

    /// Whether the log can have transactions (KIP-868).
    pub fn has_transactions(self) -> bool {
        self.0 >= 13
    }

    /// Whether the log can have delegation tokens.
    pub fn has_delegation_tokens(self) -> bool {
        self.0 >= 14
    }

    /// Whether controllers register (KIP-919).
    pub fn has_controller_registrations(self) -> bool {
        self.0 >= 15
    }

    /// Whether replicas are assigned to log directories (KIP-858).
    pub fn has_directories(self) -> bool {
        self.0 >= 17
    }

    /// Whether the log can have eligible leader replicas (KIP-966).
    pub fn has_eligible_leader_replicas(self) -> bool {
        self.0 >= 23
    }

    /// Whether log directories can be cordoned (KIP-1066).
    pub fn has_cordoned_directories(self) -> bool {
        self.0 >= 30
    }

    /// Whether the host of an ACL can be an address range (KIP-1276).
    pub fn has_acl_address_ranges(self) -> bool {
        self.0 >= 32
    }

    /// Whether controllers can be unregistered (KIP-1312).
    pub fn has_controller_unregistration(self) -> bool {
        self.0 >= 33
    }

    /// Version of `RegisterBrokerRecord`.
    pub fn register_broker_record_version(self) -> i16 {
        match self.0 {
            30.. => 4,
            17.. => 3,
            8.. => 2,
            _ => 1,
        }
    }

    /// Version of `PartitionRecord` and of `PartitionChangeRecord`.
    pub fn partition_record_version(self) -> i16 {
        match self.0 {
            23.. => 2,
            17.. => 1,
            _ => 0,
        }
    }
}

impl fmt::Display for MetadataVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Debug for MetadataVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_levels_match() {
        let of = |name| MetadataVersion::from_name(name).map(MetadataVersion::level);
        assert_eq!(of("3.3"), Some(7));
        assert_eq!(of("3.9"), Some(21));
        assert_eq!(of("4.0"), Some(25));
        assert_eq!(of("4.0.1"), Some(25));
        assert_eq!(of("4.0-IV1"), Some(23));
        assert_eq!(of("4.1"), Some(27));
        assert_eq!(of("4.2"), Some(29));
        assert_eq!(of("4.3"), Some(30));
        assert_eq!(of("4.4"), Some(33));
        assert_eq!(of("4.5"), None);
        assert_eq!(of("4.5-IV0"), Some(34));
        assert_eq!(of("4.4-IV0"), Some(31));
        assert_eq!(of("3.2"), None);
        assert_eq!(MetadataVersion::DEFAULT.name(), "4.3-IV0");
        assert_eq!(MetadataVersion::LATEST_PRODUCTION.name(), "4.4-IV2");
        assert_eq!(MetadataVersion::from_level(6), None);
        assert_eq!(MetadataVersion::from_level(35), None);
    }

    #[test]
    fn downgrade_requires_the_same_records() {
        let at = |level| MetadataVersion::from_level(level).unwrap();
        assert!(at(29).can_go_back_to(at(23)));
        assert!(!at(29).can_go_back_to(at(22)));
        assert!(!at(30).can_go_back_to(at(29)));
        assert!(at(31).can_go_back_to(at(30)));
        assert!(!at(32).can_go_back_to(at(31)));
        assert!(!at(33).can_go_back_to(at(32)));
    }
}
