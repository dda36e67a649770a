//! What an answer means for the records of its request.

use std::io;
use std::time::{Duration, SystemTime};

use ottla_connect_core::TaskError;
use ottla_http::HttpResponse;

use super::masking::{server, shown};

/// The outcome of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The server has taken the records.
    Done,
    /// The same request may succeed later.
    Again {
        /// The cause.
        cause: String,
        /// For how long the server asks to wait.
        after: Duration,
    },
    /// The server does not take these records.
    Refused(String),
}

impl Verdict {
    /// Judges an answer, or the lack of one.
    pub(crate) fn of(url: &str, answer: &io::Result<HttpResponse>, now: SystemTime) -> Self {
        let shown = |body| shown(url, body);
        let url = server(url);
        let answer = match answer {
            Ok(answer) => answer,
            Err(error) => {
                return Self::Again { cause: format!("{url}: {error}"), after: Duration::ZERO };
            }
        };
        let HttpResponse { status, body, location, .. } = answer;
        let again = |hint: &str| {
            let cause = format!("{url} answers with status {status}{hint}{}", shown(body));
            Self::Again { cause, after: answer.wait(now) }
        };
        match status {
            200..300 => Self::Done,
            300..=399 => {
                let target = server(location.as_deref().unwrap_or_default());
                again(&format!(", a redirect to {target}, which is not followed: use that URL instead"))
            }
            401 | 407 => again(": check user, password and token"),
            403 => again(": the user lacks permission to write there"),
            404 | 405 | 410 => again(": no endpoint accepts records at this URL"),
            408 | 425 | 429 | 500.. => again(""),
            _ => Self::Refused(format!("{url} refuses the record with status {status}{}", shown(body))),
        }
    }
}

/// Attempts that a sink makes itself, before the runtime starts its task anew.
#[derive(Debug, Clone, Copy)]
pub struct Attempts {
    /// How many are left.
    pub left: u32,
    /// The time before the next one, which doubles.
    pub pause: Duration,
}

impl Attempts {
    /// A task that waits longer than this looks as if it ran, although it does not get on.
    const LONGEST: Duration = Duration::from_secs(5);

    /// For how long to wait before the next attempt, or the error that ends the task for now.
    pub fn next(&mut self, cause: String, after: Duration) -> Result<Duration, TaskError> {
        let pause = self.pause.max(after);
        if self.left == 0 || pause > Self::LONGEST {
            return Err(TaskError::Again { cause, after });
        }
        self.left -= 1;
        self.pause *= 2;
        Ok(pause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statuses() {
        let verdict = |status, retry_after: &str, body: &str| {
            let answer = HttpResponse {
                status,
                body: body.into(),
                retry_after: Some(retry_after.to_owned()),
                location: Some("https://login/?to=x".to_owned()),
            };
            Verdict::of("http://x/secret", &Ok(answer), SystemTime::UNIX_EPOCH)
        };
        let again = |cause: &str, seconds| Verdict::Again {
            cause: format!("http://x answers with status {cause}"),
            after: Duration::from_secs(seconds),
        };
        assert_eq!(verdict(204, "", ""), Verdict::Done);
        assert_eq!(
            verdict(302, "", ""),
            again("302, a redirect to https://login, which is not followed: use that URL instead", 0)
        );
        assert_eq!(verdict(401, "", ""), again("401: check user, password and token", 0));
        assert_eq!(verdict(404, "", ""), again("404: no endpoint accepts records at this URL", 0));
        assert_eq!(verdict(429, "7", " slowly\n"), again("429: slowly", 7));
        assert_eq!(verdict(503, "Thu, 01 Jan 1970 00:01:00 GMT", ""), again("503", 60));
        let refused = "http://x refuses the record with status 422: no id".to_owned();
        assert_eq!(verdict(422, "", "no id"), Verdict::Refused(refused));
        let long = verdict(400, "", &"ä".repeat(5000));
        assert!(matches!(long, Verdict::Refused(cause) if cause.chars().count() < 600));
    }

    #[test]
    fn attempts_end_after_the_last_and_before_a_long_pause() {
        let mut attempts = Attempts { left: 2, pause: Duration::from_secs(1) };
        let mut next = |after| attempts.next("busy".to_owned(), Duration::from_secs(after));
        assert_eq!(next(0), Ok(Duration::from_secs(1)));
        let long = TaskError::Again { cause: "busy".to_owned(), after: Duration::from_secs(60) };
        assert_eq!(next(60), Err(long));
        assert_eq!(next(3), Ok(Duration::from_secs(3)));
        assert!(next(0).is_err());
    }
}
