//! Values of configurations with a unit, as people type them: `retention.ms=7d` and `segment.bytes=512MiB` become the
//! numbers that Kafka takes.

use jiff::{Span, SpanRelativeTo};

use crate::Stop;

const BYTES: [(&str, u32); 4] = [("KiB", 10), ("MiB", 20), ("GiB", 30), ("TiB", 40)];

/// Units that mean 1000 to some people and 1024 to others.
const AMBIGUOUS: [&str; 8] = ["KB", "MB", "GB", "TB", "K", "M", "G", "T"];

/// The value of a key as Kafka takes it: a duration in milliseconds, a size in bytes. Other values stay as they are;
/// the cluster checks them.
pub fn without_unit(key: &str, value: &str) -> Result<String, String> {
    let number = if key.ends_with(".ms") {
        milliseconds(value).map(|number| number.to_string())
    } else if key.ends_with(".bytes") {
        bytes(value).map_err(|units| {
            format!("{key}={value}: this unit is ambiguous; use {units} or a number of bytes")
        })?
    } else {
        None
    };
    Ok(number.unwrap_or_else(|| value.to_owned()))
}

/// A throttle on the command line.
pub fn bytes_per_second(text: &str) -> Result<i64, Stop> {
    let number = without_unit("throttle.bytes", text).ok().and_then(|number| number.trim().parse().ok());
    let wrong = || {
        Stop::Usage(format!(
            "{text} is not a valid number of bytes per second; use a value such as 50MiB, 500KiB, 1000000 or 0."
        ))
    };
    number.filter(|number| *number >= 0).ok_or_else(wrong)
}

/// Days have 24 hours here; months and years have no fixed length.
fn milliseconds(text: &str) -> Option<i64> {
    let span: Span = text.trim().parse().ok()?;
    let length = span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
    let is_whole = length.subsec_nanos() % 1_000_000 == 0 && !length.is_negative();
    i64::try_from(length.as_millis()).ok().filter(|_| is_whole)
}

/// The number of bytes, if the text has a unit. The error for an ambiguous unit suggests a clear one.
fn bytes(text: &str) -> Result<Option<String>, String> {
    let text = text.trim();
    let digits = text.len() - text.trim_start_matches(|letter: char| letter.is_ascii_digit()).len();
    let (Ok(number), unit) = (text[..digits].parse::<i64>(), text[digits..].trim()) else { return Ok(None) };
    if let Some((_, shift)) = BYTES.iter().find(|(name, _)| name.eq_ignore_ascii_case(unit)) {
        return Ok(number.checked_mul(1 << shift).map(|number| number.to_string()));
    }
    match AMBIGUOUS.iter().any(|name| name.eq_ignore_ascii_case(unit)) {
        true => Err(format!("{number}{}iB", unit[..1].to_ascii_uppercase())),
        false => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_become_numbers() {
        for (key, value, expected) in [
            ("retention.ms", "7d", "604800000"),
            ("retention.ms", "1d 12h", "129600000"),
            ("retention.ms", "2 weeks", "1209600000"),
            ("segment.ms", "90s", "90000"),
            ("segment.bytes", "512MiB", "536870912"),
            ("retention.bytes", "1 gib", "1073741824"),
            // Plain numbers, and values that only the cluster can check.
            ("retention.ms", "-1", "-1"),
            ("retention.ms", "60000", "60000"),
            ("retention.ms", "-7d", "-7d"),
            ("retention.ms", "7d ago", "7d ago"),
            ("retention.ms", "1 month", "1 month"),
            ("retention.ms", "soon", "soon"),
            ("retention.ms", "100us", "100us"),
            ("retention.bytes", "9999999999TiB", "9999999999TiB"),
            ("retention.bytes", "-1", "-1"),
            ("cleanup.policy", "7d", "7d"),
        ] {
            assert_eq!(without_unit(key, value).as_deref(), Ok(expected), "{key}={value}");
        }
    }

    #[test]
    fn ambiguous_units_are_refused() {
        let error = without_unit("retention.bytes", "1GB").unwrap_err();
        assert_eq!(error, "retention.bytes=1GB: this unit is ambiguous; use 1GiB or a number of bytes");
        assert!(without_unit("segment.bytes", "10k").unwrap_err().contains("use 10KiB or"));
    }
}
