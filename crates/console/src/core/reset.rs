//! Computes the new offsets of a reset.

/// The target of a reset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Target {
    /// The start offset.
    Earliest,
    /// The end offset.
    Latest,
    /// This offset.
    Offset(i64),
    /// The committed offset plus this number, which may be negative.
    Shift(i64),
    /// The first record with this timestamp or a later one, in milliseconds since 1970.
    Time(i64),
}

/// The target is malformed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "'{0}' is not a valid reset target; use earliest, latest, offset:17, shift:-10 or time:1795603412140"
)]
pub(crate) struct InvalidTarget(String);

/// Offsets of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Bounds {
    pub(crate) committed: Option<i64>,
    pub(crate) start: i64,
    pub(crate) end: i64,
    /// The first offset for [`Target::Time`], if there is one.
    pub(crate) at_time: Option<i64>,
}

impl Target {
    /// Parses the parameter `to`.
    ///
    /// # Errors
    ///
    /// The text is malformed.
    pub(crate) fn parse(text: &str) -> Result<Self, InvalidTarget> {
        let wrong = || InvalidTarget(text.to_owned());
        let (word, number) = text.split_once(':').unwrap_or((text, ""));
        let number = || number.parse::<i64>().map_err(|_| wrong());
        Ok(match word {
            "earliest" => Self::Earliest,
            "latest" => Self::Latest,
            "offset" => Self::Offset(number()?),
            "shift" => Self::Shift(number()?),
            // Negative timestamps have special meanings in Kafka's protocol, such as the latest offset.
            "time" => Self::Time(number().ok().filter(|time| *time >= 0).ok_or_else(wrong)?),
            _ => return Err(wrong()),
        })
    }

    /// The new offset, limited to the offsets of the partition; none for a shift without a committed offset.
    pub(crate) fn offset(self, bounds: Bounds) -> Option<i64> {
        let Bounds { committed, start, end, at_time } = bounds;
        let offset = match self {
            Self::Earliest => start,
            Self::Latest => end,
            Self::Offset(offset) => offset,
            Self::Shift(shift) => committed?.saturating_add(shift),
            Self::Time(_) => at_time.unwrap_or(end),
        };
        // Start and end come from different responses, so the end may be outdated.
        Some(offset.clamp(start, end.max(start)))
    }

    /// Whether an offset that was shown to the user still matches the target. If the target is the end offset, it may have grown since. The
    /// shown offset still counts then, so that no newer records are skipped.
    pub(crate) fn still_leads_to(self, shown: i64, bounds: Bounds) -> bool {
        let Some(offset) = self.offset(bounds) else { return false };
        offset == shown || (offset == bounds.end && (bounds.start..offset).contains(&shown))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_offset_is_within_the_partition() {
        let bounds = Bounds { committed: Some(40), start: 10, end: 100, at_time: Some(60) };
        let offset = |text: &str| Target::parse(text).unwrap().offset(bounds);
        assert_eq!(offset("earliest"), Some(10));
        assert_eq!(offset("latest"), Some(100));
        assert_eq!(offset("offset:5"), Some(10));
        assert_eq!(offset("shift:-7"), Some(33));
        assert_eq!(offset("shift:9223372036854775807"), Some(100));
        assert_eq!(offset("time:0"), Some(60));
    }

    #[test]
    fn shift_needs_a_committed_offset() {
        let bounds = Bounds { end: 9, ..Bounds::default() };
        assert_eq!(Target::Shift(1).offset(bounds), None);
        assert_eq!(Target::Time(0).offset(bounds), Some(9));
        assert_eq!(Target::parse("shift"), Err(InvalidTarget("shift".to_owned())));
    }

    #[test]
    fn malformed_targets_are_refused() {
        for text in ["", "time", "time:", "time:-1", "offset:", "shift:", "shift:1e3", "newest"] {
            assert_eq!(Target::parse(text), Err(InvalidTarget(text.to_owned())));
        }
    }

    #[test]
    fn shown_offset_is_valid_until_the_target_changes() {
        let bounds = Bounds { committed: Some(40), start: 10, end: 100, at_time: None };
        let holds = |text: &str, shown| Target::parse(text).unwrap().still_leads_to(shown, bounds);
        assert!(holds("offset:50", 50) && holds("shift:2", 42) && holds("earliest", 10));
        assert!(!holds("offset:50", 0), "the offsets of another choice");
        assert!(!holds("earliest", 9), "records were deleted since");
        assert!(holds("latest", 97) && holds("time:5", 97), "three records came since");
        assert!(!holds("latest", 101) && !holds("latest", 9));
    }
}
