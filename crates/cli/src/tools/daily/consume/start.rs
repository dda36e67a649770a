//! The options `--from` and `--until` of `consume`.

use std::collections::BTreeMap;

use jiff::{Timestamp, ZonedDateTime};
use ottla_cli_frame::times::{EXAMPLES, has_open_zone, in_both_zones, parse_time};
use ottla_client::TopicPartition;
use ottla_client::consumer::{Consumer, ConsumerError};
use ottla_record::Offset;

/// The least number that is taken for a time in milliseconds: one of 2001.
const MILLISECONDS_MIN: i64 = 1_000_000_000_000;

/// Offsets by partition.
pub(super) type Offsets = BTreeMap<TopicPartition, Offset>;

/// Where to start in each partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Start {
    Beginning,
    /// After the last record.
    End,
    /// At the first record at or after this time, in milliseconds since the epoch.
    Time(i64),
    At(i64),
    /// This many records before the end.
    Last(i64),
}

impl Start {
    pub(super) fn parse(text: &str, now: &ZonedDateTime) -> Result<Self, String> {
        if let Ok(offset) = text.parse::<i64>() {
            return Ok(if text.starts_with('-') {
                Self::Last(offset.saturating_neg())
            } else {
                Self::At(offset)
            });
        }
        match text.to_ascii_lowercase().as_str() {
            "beginning" | "start" | "earliest" => return Ok(Self::Beginning),
            "end" | "latest" | "now" => return Ok(Self::End),
            _ => {}
        }
        let time = parse_time(text, now).filter(|time| time.as_millisecond() >= 0);
        let wrong = || {
            format!(
                "--from \"{text}\" is not a valid time or offset; use a value such as {EXAMPLES}, 1200, -10, beginning \
                 or end"
            )
        };
        Ok(Self::Time(time.ok_or_else(wrong)?.as_millisecond()))
    }

    /// A hint if the text names no time zone, or if the time lies in the future.
    pub(super) fn remark(self, text: &str, now: &ZonedDateTime) -> Option<String> {
        let Self::Time(time_ms) = self else { return None };
        remark("From", time_ms, text, now)
    }

    /// Checks an offset against the topic's `end`. A number beyond that is a time in milliseconds, as Kafka's tools
    /// take it, if it has as many digits as such times have since 2001.
    pub(super) fn within(self, topic: &str, end: Offset) -> Result<Self, String> {
        match self {
            Self::At(number) if number <= end.0 => Ok(self),
            Self::At(number) if number >= MILLISECONDS_MIN && Timestamp::from_millisecond(number).is_ok() => {
                Ok(Self::Time(number))
            }
            Self::At(number) => Err(format!(
                "{topic} has no offset {number}: it ends at {end}. A time is written as {EXAMPLES}, or in milliseconds since 1970."
            )),
            other => Ok(other),
        }
    }

    /// The start offsets, given the first and last offsets of the partitions.
    pub(super) async fn offsets(
        self,
        consumer: &mut Consumer,
        beginnings: &Offsets,
        ends: &Offsets,
    ) -> Result<Offsets, ConsumerError> {
        if let Self::Last(count) = self {
            return Box::pin(super::last::starts(consumer, count, beginnings, ends)).await;
        }
        let Self::Time(time_ms) = self else {
            let begin = |partition, end| self.offset(beginnings.get(partition).copied().unwrap_or(end), end);
            return Ok(ends
                .iter()
                .map(|(partition, end)| (partition.clone(), begin(partition, *end)))
                .collect());
        };
        let times = ends.keys().map(|partition| (partition.clone(), time_ms)).collect();
        let found = consumer.offsets_for_times(times).await?;
        let offset =
            |partition, end| found.get(partition).copied().flatten().map_or(end, |found| found.offset);
        Ok(ends.iter().map(|(partition, end)| (partition.clone(), offset(partition, *end))).collect())
    }

    /// The start offset in a partition with these first and last offsets, unless the start depends on its records.
    fn offset(self, beginning: Offset, end: Offset) -> Offset {
        let offset = match self {
            Self::Beginning => beginning.0,
            Self::End | Self::Time(_) | Self::Last(_) => end.0,
            Self::At(offset) => offset,
        };
        Offset(offset.clamp(beginning.0, end.0.max(beginning.0)))
    }
}

/// The time of `--until` in milliseconds since the epoch.
pub(super) fn parse_until(text: &str, start: Start, now: &ZonedDateTime) -> Result<i64, String> {
    let time = match text.parse::<i64>() {
        Ok(number) => Timestamp::from_millisecond(number).ok().filter(|_| number >= MILLISECONDS_MIN),
        Err(_) => parse_time(text, now),
    };
    let wrong = || {
        format!(
            "--until \"{text}\" is not a valid time; use a value such as {EXAMPLES}, or milliseconds since 1970"
        )
    };
    match (time.ok_or_else(wrong)?.as_millisecond(), start) {
        (until_ms, Start::Time(from_ms)) if until_ms <= from_ms => Err(format!(
            "--until \"{text}\" is not after --from; a date without a time means midnight at the start of that day"
        )),
        (until_ms, _) => Ok(until_ms),
    }
}

/// A hint that starts with a word, if the text of a time names no time zone, or if the time lies in the future.
pub(super) fn remark(word: &str, time_ms: i64, text: &str, now: &ZonedDateTime) -> Option<String> {
    let time = Timestamp::from_millisecond(time_ms).ok()?;
    let says_more = has_open_zone(text) || time > now.timestamp();
    says_more.then(|| format!("{word} {}.", in_both_zones(time, now.time_zone(), now)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Start, String> {
        Start::parse(text, &"2026-11-25T10:43:00+02:00[+02:00]".parse().unwrap())
    }

    #[test]
    fn offsets_words_and_times() {
        assert_eq!(parse("17"), Ok(Start::At(17)));
        assert_eq!(parse("-10"), Ok(Start::Last(10)));
        assert_eq!(parse("Earliest"), Ok(Start::Beginning));
        assert_eq!(parse("end"), Ok(Start::End));
        assert_eq!(parse("2026-11-21"), Ok(Start::Time(1_795_212_000_000)));
        assert_eq!(parse("2h"), Ok(Start::Time(1_795_588_980_000)));
        assert_eq!(
            parse("soon").unwrap_err(),
            "--from \"soon\" is not a valid time or offset; use a value such as 30m, 2h, 7d, 2026-11-21, \"2026-11-21 10:00\" or today, 1200, -10, \
             beginning or end"
        );
    }

    #[test]
    fn until_is_a_time_after_the_start() {
        let now = "2026-11-25T10:43:00+02:00[+02:00]".parse().unwrap();
        let until = |text: &str| parse_until(text, parse("2026-11-21").unwrap(), &now);
        assert_eq!(until("2h"), Ok(1_795_588_980_000));
        assert_eq!(until("1795588980000"), Ok(1_795_588_980_000));
        assert!(until("17").unwrap_err().contains("is not a valid time"));
        assert!(until("2026-11-21").unwrap_err().contains("is not after --from"));
    }

    #[test]
    fn numbers_beyond_the_end_are_milliseconds() {
        let within = |text: &str, end| parse(text).unwrap().within("orders", Offset(end));
        assert_eq!(within("1795588980000", 20), Ok(Start::Time(1_795_588_980_000)));
        assert_eq!(within("1795588980000", 1_795_588_980_001), Ok(Start::At(1_795_588_980_000)));
        assert_eq!(within("20", 20), Ok(Start::At(20)), "the next record");
        // Seconds and microseconds are not taken for milliseconds.
        for wrong in ["21", "1795588980", "1795588980000000"] {
            let error = within(wrong, 20).unwrap_err();
            assert!(error.starts_with(&format!("orders has no offset {wrong}: it ends at 20. ")), "{error}");
        }
        assert_eq!(within("-10", 0), Ok(Start::Last(10)));
    }

    #[test]
    fn missing_time_zone_gets_a_hint() {
        let now = "2026-11-25T10:43:00+02:00[+02:00]".parse().unwrap();
        let remark = |text: &str| Start::parse(text, &now).unwrap().remark(text, &now);
        assert_eq!(
            remark("2026-11-21").as_deref(),
            Some("From 2026-11-21 00:00:00 +02:00, which is 2026-11-20 22:00:00 UTC.")
        );
        assert!(remark("23:00").unwrap().ends_with(", in the future."));
        for clear in ["2h", "2026-11-21Z", "17", "beginning"] {
            assert_eq!(remark(clear), None, "{clear}");
        }
    }

    #[test]
    fn offsets_are_within_the_partition() {
        for (start, expected) in [
            (Start::Beginning, 5),
            (Start::End, 20),
            (Start::At(7), 7),
            (Start::At(0), 5),
            (Start::At(99), 20),
        ] {
            assert_eq!(start.offset(Offset(5), Offset(20)), Offset(expected), "{start:?}");
        }
    }
}
