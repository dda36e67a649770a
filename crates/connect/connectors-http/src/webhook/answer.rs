//! What an answer means for a record.

use std::io;
use std::time::{Duration, SystemTime};

use ottla_http::HttpResponse;

use super::lanes::Outcome;
use crate::http::masking::{server, shown};

/// Judges an answer, or the lack of one. A redirect is a failure: what is signed for one address must not go to another.
pub(super) fn outcome_of(url: &str, answer: &io::Result<HttpResponse>, now: SystemTime) -> Outcome {
    let shown = |body| shown(url, body);
    let url = server(url);
    let answer = match answer {
        Ok(answer) => answer,
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            return Outcome::Closed(format!(
                "{url}: {error}; set ottla.webhook.allow.private=true on the node to allow private addresses"
            ));
        }
        Err(error) => return Outcome::Again { cause: format!("{url}: {error}"), after: Duration::ZERO },
    };
    let HttpResponse { status, body, location, .. } = answer;
    let cause = |hint: &str| format!("{url} answers with status {status}{hint}{}", shown(body));
    match status {
        200..300 => Outcome::Delivered,
        400 | 413 | 415 | 422 => Outcome::Refused(cause("")),
        401 | 403 => Outcome::Halted(cause(", so it does not accept the signature or the sender")),
        404 => Outcome::Halted(cause(", so no endpoint accepts webhooks at this URL")),
        410 => Outcome::Closed(cause(", so it no longer accepts webhooks")),
        429 | 502 | 504 => Outcome::Busy { cause: cause(""), after: answer.wait(now) },
        300..400 => {
            let target = server(location.as_deref().unwrap_or_default());
            let hint = format!(", a redirect to {target}, which is not followed");
            Outcome::Again { cause: cause(&hint), after: answer.wait(now) }
        }
        _ => Outcome::Again { cause: cause(""), after: answer.wait(now) },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(status: u16, retry_after: &str) -> Outcome {
        let answer = HttpResponse {
            status,
            body: b" why\n".to_vec(),
            retry_after: Some(retry_after.to_owned()),
            location: Some("https://b".to_owned()),
        };
        outcome_of("https://a/secret?x", &Ok(answer), SystemTime::UNIX_EPOCH)
    }

    #[test]
    fn statuses_say_whose_fault_it_is() {
        for status in [200, 201, 204, 299] {
            assert_eq!(outcome(status, ""), Outcome::Delivered);
        }
        for status in [400, 413, 415, 422] {
            assert_eq!(
                outcome(status, ""),
                Outcome::Refused(format!("https://a answers with status {status}: why"))
            );
        }
        for status in [401, 403, 404] {
            assert!(
                matches!(outcome(status, ""), Outcome::Halted(cause) if cause.ends_with(": why")),
                "{status}"
            );
        }
        assert!(matches!(outcome(410, ""), Outcome::Closed(_)));
        for status in [429, 502, 504] {
            assert!(
                matches!(outcome(status, "7"), Outcome::Busy { after, .. } if after.as_secs() == 7),
                "{status}"
            );
        }
        for status in [301, 308, 402, 405, 408, 409, 500, 503, 999] {
            let is_again =
                matches!(outcome(status, "7"), Outcome::Again { after, .. } if after.as_secs() == 7);
            assert!(is_again, "{status}");
        }
        let Outcome::Again { cause, .. } = outcome(302, "") else { panic!("it may succeed later") };
        assert_eq!(
            cause,
            "https://a answers with status 302, a redirect to https://b, which is not followed: why"
        );
    }

    #[test]
    fn errors_of_the_connection() {
        let outcome = |kind, text: &str| {
            outcome_of("https://a", &Err(io::Error::new(kind, text.to_owned())), SystemTime::UNIX_EPOCH)
        };
        let cause = "https://a: no answer".to_owned();
        assert_eq!(
            outcome(io::ErrorKind::TimedOut, "no answer"),
            Outcome::Again { cause, after: Duration::ZERO }
        );
        let forbidden = outcome(io::ErrorKind::PermissionDenied, "a has the address 10.0.0.1");
        assert!(matches!(forbidden, Outcome::Closed(cause) if cause.contains("ottla.webhook.allow.private")));
    }
}
