//! `auto.offset.reset`: where to start in a partition without a committed offset.

use std::time::Duration;

use ottla_record::{Offset, Timestamp};

/// Where to start if there is no position or it is out of range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReset {
    /// At the first existing record.
    Earliest,
    /// After the last record.
    Latest,
    /// At the first record that is not older than this (KIP-1106).
    ByDuration(Duration),
    /// Nowhere: return an error.
    None,
}

/// A position that `auto.offset.reset` has chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AutoReset {
    /// The position that was out of range; `None` if the partition had no committed offset.
    pub from: Option<Offset>,
    /// The new position.
    pub to: Offset,
    /// The value of `auto.offset.reset`.
    pub policy: OffsetReset,
}

/// The accepted values, for error messages.
pub(super) const EXPECTED: &str =
    "expected earliest, latest, none or by_duration:<duration> with a duration such as P3DT6H";

/// Special timestamps that partition leaders understand.
const EARLIEST_TIMESTAMP: i64 = -2;
pub(super) const LATEST_TIMESTAMP: i64 = -1;

impl OffsetReset {
    /// Parses a policy, ignoring case.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim().to_ascii_lowercase();
        Some(match text.as_str() {
            "earliest" => Self::Earliest,
            "latest" => Self::Latest,
            "none" => Self::None,
            other => Self::ByDuration(ottla_java::duration::parse(other.strip_prefix("by_duration:")?)?),
        })
    }

    /// The timestamp to look up at the leader; `None` if there is no policy.
    pub(super) fn timestamp(self, now: Timestamp) -> Option<i64> {
        match self {
            Self::Earliest => Some(EARLIEST_TIMESTAMP),
            Self::Latest => Some(LATEST_TIMESTAMP),
            Self::ByDuration(age) => {
                let age = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
                Some(now.0.saturating_sub(age).max(0))
            }
            Self::None => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn policies_by_their_names() {
        assert_eq!(OffsetReset::parse("Earliest"), Some(OffsetReset::Earliest));
        assert_eq!(OffsetReset::parse("latest"), Some(OffsetReset::Latest));
        assert_eq!(OffsetReset::parse("none"), Some(OffsetReset::None));
        let by_duration = |text: &str| match OffsetReset::parse(&format!("by_duration:{text}")) {
            Some(OffsetReset::ByDuration(age)) => Some(age.as_millis()),
            _ => None,
        };
        assert_eq!(by_duration("P3D"), Some(259_200_000));
        assert_eq!(by_duration("PT1H2M3.5S"), Some(3_723_500));
        assert_eq!(by_duration("P1DT1M"), Some(86_460_000));
        for wrong in ["", "P", "PT", "P1", "PT1", "P-1D", "-PT1S", "1D", "PT1M1H", "P99999999999999999999D"] {
            assert_eq!(by_duration(wrong), None, "{wrong}");
        }
        for wrong in ["", "smallest", "by_duration", "by_duration:"] {
            assert_eq!(OffsetReset::parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn timestamps_for_the_leader() {
        let now = Timestamp(10_000);
        assert_eq!(OffsetReset::Earliest.timestamp(now), Some(-2));
        assert_eq!(OffsetReset::Latest.timestamp(now), Some(-1));
        assert_eq!(OffsetReset::ByDuration(Duration::from_secs(4)).timestamp(now), Some(6000));
        assert_eq!(OffsetReset::ByDuration(Duration::MAX).timestamp(now), Some(0));
        assert_eq!(OffsetReset::None.timestamp(now), None);
    }
}
