//! The header `Retry-After`: a number of seconds, or a date.

use std::time::{Duration, SystemTime};

use ottla_java::date::day_of;

use crate::HttpResponse;

/// A server that asks for more is asked again after a day.
const LONGEST: Duration = Duration::from_secs(86_400);

const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

impl HttpResponse {
    /// For how long the server asks to wait, up to a day; zero if it does not say.
    pub fn wait(&self, now: SystemTime) -> Duration {
        let text = self.retry_after.as_deref().unwrap_or_default().trim();
        if let Ok(seconds) = text.parse() {
            return Duration::from_secs(seconds).min(LONGEST);
        }
        let until = seconds_of(text).map(|seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds));
        until.and_then(|until| until.duration_since(now).ok()).unwrap_or_default().min(LONGEST)
    }
}

/// Seconds since 1970 of a date such as `Sun, 06 Nov 1994 08:49:37 GMT`.
fn seconds_of(date: &str) -> Option<u64> {
    let (_, date) = date.split_once(", ")?;
    let parts: Vec<&str> = date.split([' ', ':']).collect();
    let [day, month, year, hour, minute, second, "GMT"] = parts[..] else { return None };
    let month = MONTHS.iter().position(|known| *known == month)? as i64 + 1;
    let day = u64::try_from(day_of(year.parse::<u16>().ok()?.into(), month, day.parse().ok()?)?).ok()?;
    let number = |text: &str, below: u64| text.parse::<u64>().ok().filter(|number| *number < below);
    Some(((day * 24 + number(hour, 24)?) * 60 + number(minute, 60)?) * 60 + number(second, 61)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seconds_and_dates() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(784_111_770);
        for (text, seconds) in [
            ("120", 120),
            ("18446744073709551615", 86_400),
            (" 3 ", 3),
            ("Sun, 06 Nov 1994 08:49:37 GMT", 7),
            ("Sun, 06 Nov 1994 08:49:00 GMT", 0),
            ("Sun, 99 Nov 1994 08:49:37 GMT", 0),
            ("Sun, 06 Nov 99999999999999999999 08:49:37 GMT", 0),
            ("soon", 0),
            ("-1", 0),
            ("", 0),
        ] {
            let answer =
                HttpResponse { status: 503, retry_after: Some(text.to_owned()), ..HttpResponse::default() };
            assert_eq!(answer.wait(now), Duration::from_secs(seconds), "{text}");
        }
    }
}
