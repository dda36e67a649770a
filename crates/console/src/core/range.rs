//! Where a list or search of a topic begins.

use std::collections::BTreeMap;
use std::fmt;

/// The start of a list or search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Start {
    /// At the first record.
    Beginning,
    /// At the newest records, as many as are requested.
    Newest,
    /// At the end offset, to follow new records.
    End,
    /// At this offset.
    Offset(i64),
    /// At the first record with this timestamp or a later one, in milliseconds since 1970.
    Time(i64),
}

/// The start is malformed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("'{0}' is not a valid start position; use beginning, newest, end, offset:17 or time:1795603412140")]
pub(crate) struct InvalidStart(String);

impl Start {
    /// Parses the parameter `from`.
    ///
    /// # Errors
    ///
    /// The text is malformed.
    pub(crate) fn parse(text: &str) -> Result<Self, InvalidStart> {
        let wrong = || InvalidStart(text.to_owned());
        Ok(match text.split_once(':') {
            None if text == "beginning" => Self::Beginning,
            None if text == "newest" => Self::Newest,
            None if text == "end" => Self::End,
            Some(("offset", number)) => Self::Offset(number.parse().map_err(|_| wrong())?),
            Some(("time", number)) => Self::Time(number.parse().map_err(|_| wrong())?),
            _ => return Err(wrong()),
        })
    }

    /// The first offset to read of a partition with the offsets `start..end`. `at_time` is the first offset for [`Time`](Self::Time), if there
    /// is one.
    pub(crate) fn first(self, (start, end): (i64, i64), at_time: Option<i64>) -> i64 {
        let first = match self {
            Self::Beginning | Self::Newest => start,
            Self::End => end,
            Self::Offset(offset) => offset,
            Self::Time(_) => at_time.unwrap_or(end),
        };
        first.clamp(start, end)
    }
}

/// The offsets at which the next page begins, by partition: `0-17.1-20` in a URL.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PagePositions(pub(crate) BTreeMap<i32, i64>);

/// The positions are malformed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("'{0}' is not a valid page token; use the value of \"next\" in the last line of the previous page")]
pub(crate) struct InvalidPagePositions(String);

impl PagePositions {
    /// Parses the text that [`Display`](fmt::Display) writes.
    ///
    /// # Errors
    ///
    /// The text is malformed.
    pub(crate) fn parse(text: &str) -> Result<Self, InvalidPagePositions> {
        let place = |place: &str| {
            let (partition, offset) = place.split_once('-')?;
            Some((partition.parse().ok()?, offset.parse().ok()?))
        };
        let places = text.split('.').map(place).collect::<Option<BTreeMap<i32, i64>>>();
        places.map(Self).ok_or_else(|| InvalidPagePositions(text.to_owned()))
    }

    /// The positions after another page, which may lack finished partitions.
    pub(crate) fn followed_by(mut self, next: Self) -> Self {
        self.0.extend(next.0);
        self
    }
}

impl fmt::Display for PagePositions {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (partition, offset)) in self.0.iter().enumerate() {
            let sign = if index > 0 { "." } else { "" };
            write!(formatter, "{sign}{partition}-{offset}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn start_parameters() {
        assert_eq!(Start::parse("newest"), Ok(Start::Newest));
        assert_eq!(Start::parse("offset:17"), Ok(Start::Offset(17)));
        assert_eq!(Start::parse("time:-1"), Ok(Start::Time(-1)));
        for wrong in ["", "offset", "offset:", "offset:x", "later:1"] {
            assert_eq!(Start::parse(wrong), Err(InvalidStart(wrong.to_owned())));
        }
    }

    #[test]
    fn start_is_within_the_partition() {
        let first = |from: Start| from.first((10, 1000), Some(500));
        assert_eq!(first(Start::Beginning), 10);
        assert_eq!(first(Start::End), 1000);
        assert_eq!(first(Start::Offset(3)), 10);
        assert_eq!(first(Start::Offset(5000)), 1000);
        assert_eq!(first(Start::Time(0)), 500);
        assert_eq!(Start::Time(0).first((10, 1000), None), 1000);
    }

    #[test]
    fn positions_round_trip() {
        let places = PagePositions(BTreeMap::from([(0, 17), (12, 7_331_451_071_417)]));
        assert_eq!(places.to_string(), "0-17.12-7331451071417");
        assert_eq!(PagePositions::parse(&places.to_string()), Ok(places));
        for wrong in ["", "0", "0-", "0-1.", "a-1", "0-1,1-2"] {
            assert_eq!(PagePositions::parse(wrong), Err(InvalidPagePositions(wrong.to_owned())));
        }
    }
}
