//! Durations in the format `PnDTnHnMn.nS` of Java's `Duration.parse`.

use std::time::Duration;

/// Parses a duration that is not negative. The largest unit is a day, since the length of a year varies.
pub fn parse(text: &str) -> Option<Duration> {
    let nanoseconds = nanoseconds(text)?;
    Some(Duration::new(
        (nanoseconds / NANOSECONDS).try_into().ok()?,
        (nanoseconds % NANOSECONDS).try_into().ok()?,
    ))
}

/// Length of a duration; `None` if the text is malformed, or the duration is too long for Java.
fn nanoseconds(text: &str) -> Option<i128> {
    let upper = text.to_ascii_uppercase();
    let (negated, rest) = match upper.strip_prefix(['+', '-']) {
        Some(rest) => (upper.starts_with('-'), rest),
        None => (false, upper.as_str()),
    };
    let rest = rest.strip_prefix('P')?;
    let (date, time) = match rest.split_once('T') {
        // At least one part must follow the `T`.
        Some((_, "")) => return None,
        Some((date, time)) => (date, time),
        None => (rest, ""),
    };
    if date.is_empty() && time.is_empty() {
        return None;
    }
    let mut date = date;
    let days = part(&mut date, 'D', 86_400)?;
    let mut time = time;
    let hours = part(&mut time, 'H', 3_600)?;
    let minutes = part(&mut time, 'M', 60)?;
    let seconds = seconds(time)?;
    let sum = days.checked_add(hours)?.checked_add(minutes)?.checked_add(seconds)?;
    let fits = i64::try_from(sum.div_euclid(NANOSECONDS)).is_ok();
    (date.is_empty() && fits).then_some(if negated { -sum } else { sum })
}

const NANOSECONDS: i128 = 1_000_000_000;

/// Removes a number with this unit from the front, if there is one.
fn part(text: &mut &str, unit: char, seconds: i128) -> Option<i128> {
    let Some((number, rest)) = text.split_once(unit) else { return Some(0) };
    *text = rest;
    i128::from(number.parse::<i64>().ok()?).checked_mul(seconds)?.checked_mul(NANOSECONDS)
}

/// Parses seconds with up to nine decimal digits after a point or comma.
fn seconds(text: &str) -> Option<i128> {
    if text.is_empty() {
        return Some(0);
    }
    let number = text.strip_suffix('S')?;
    let (whole, fraction) = number.split_once(['.', ',']).unwrap_or((number, ""));
    if fraction.len() > 9 || !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let whole: i64 = whole.parse().ok()?;
    let fraction: i128 = format!("{fraction:0<9}").parse().ok()?;
    let fraction = if number.starts_with('-') { -fraction } else { fraction };
    i128::from(whole).checked_mul(NANOSECONDS)?.checked_add(fraction)
}
