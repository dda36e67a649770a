//! The record that an event becomes. Its value is the body as it came.

use axum::http::HeaderName;
use axum::http::header::{AUTHORIZATION, COOKIE, PROXY_AUTHORIZATION};

use super::proof::Proof;
use super::request::Request;
use super::settings::Settings;

/// The record's header with the name of the webhook.
pub const NAME_HEADER: &str = "ottla.webhook";

/// The record's header with the event's id. Two records with the same one are the same event.
pub const ID_HEADER: &str = "ottla.webhook.id";

/// The most headers of a request that a record keeps.
const HEADERS_MAX: usize = 64;

/// The most bytes of names and values of these headers.
const HEADER_BYTES_MAX: usize = 16 << 10;

/// What a record has besides its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// The event's id, if the sender gives one.
    pub id: Option<String>,
    /// The record's key.
    pub key: Option<String>,
    /// The record's headers: those of the request in lower case, without secrets, and our own.
    pub headers: Vec<(String, Vec<u8>)>,
}

impl Event {
    /// Takes a checked request.
    pub fn new(settings: &Settings, request: &Request<'_>) -> Self {
        let id = settings.id.of(request);
        let mut headers = kept_headers(settings, request);
        headers.push((NAME_HEADER.to_owned(), settings.name.clone().into_bytes()));
        if let Some(id) = &id {
            headers.push((ID_HEADER.to_owned(), id.clone().into_bytes()));
        }
        Self { id, key: settings.key.of(request), headers }
    }
}

fn kept_headers(settings: &Settings, request: &Request<'_>) -> Vec<(String, Vec<u8>)> {
    let is_signature = |name: &HeaderName| match &settings.proof {
        Proof::Signature(scheme) => scheme.signature.is_in(name),
        _ => false,
    };
    let is_secret =
        |name: &HeaderName| [AUTHORIZATION, PROXY_AUTHORIZATION, COOKIE].contains(name) || is_signature(name);
    let mut bytes_left = HEADER_BYTES_MAX;
    let mut kept = Vec::new();
    for (name, value) in request.headers {
        let length = name.as_str().len() + value.len();
        // Only we write headers with our name.
        if is_secret(name) || name.as_str().starts_with("ottla.") || length > bytes_left {
            continue;
        }
        bytes_left -= length;
        kept.push((name.to_string(), value.as_bytes().to_vec()));
        if kept.len() == HEADERS_MAX {
            break;
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderMap;

    use super::*;

    fn event(preset: &str, headers: &HeaderMap, body: &str) -> Event {
        let settings = Settings::of_preset("mine", "topic", super::super::preset(preset).unwrap());
        Event::new(&settings, &Request { headers, url: "http://a/", body: body.as_bytes() })
    }

    fn headers(pairs: &[(&str, &str)]) -> HeaderMap {
        pairs.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
    }

    #[test]
    fn record_has_headers_without_secrets() {
        let headers = headers(&[
            ("X-GitHub-Event", "push"),
            ("X-GitHub-Delivery", "72d3"),
            ("X-Hub-Signature-256", "sha256=00"),
            ("Authorization", "Bearer x"),
            ("Cookie", "a=b"),
            ("ottla.webhook.id", "forged"),
        ]);
        let event = event("github", &headers, r#"{"repository":{"full_name":"a/b"}}"#);
        assert_eq!((event.id.as_deref(), event.key.as_deref()), (Some("72d3"), Some("a/b")));
        let kept = event.headers.iter().map(|(name, value)| (name.as_str(), str::from_utf8(value).unwrap()));
        assert_eq!(
            kept.collect::<Vec<_>>(),
            [
                ("x-github-event", "push"),
                ("x-github-delivery", "72d3"),
                ("ottla.webhook", "mine"),
                ("ottla.webhook.id", "72d3")
            ]
        );
    }

    #[test]
    fn key_and_id_of_each_preset() {
        let form = headers(&[("content-type", "application/x-www-form-urlencoded")]);
        let stripe = r#"{"id":"evt_1","data":{"object":{"id":"ch_1"}}}"#;
        let hash = "44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a";
        for (preset, headers, body, id, key) in [
            ("stripe", &HeaderMap::new(), stripe, Some("evt_1"), Some("ch_1")),
            ("meta", &HeaderMap::new(), "{}", Some(hash), None),
            ("slack", &HeaderMap::new(), r#"{"event_id":"Ev1","team_id":"T1"}"#, Some("Ev1"), Some("T1")),
            ("slack", &form, "team_id=T1", None, Some("T1")),
            (
                "github",
                &form,
                "payload=%7B%22repository%22%3A%7B%22full_name%22%3A%22a%2Fb%22%7D%7D",
                None,
                Some("a/b"),
            ),
            ("twilio", &form, "From=%2B1415&To=1", None, Some("+1415")),
            ("shopify", &HeaderMap::new(), r#"{"id":820982911946154508}"#, None, Some("820982911946154508")),
            ("standard", &headers_of_svix(), "{}", Some("msg_1"), None),
        ] {
            let event = event(preset, headers, body);
            assert_eq!((event.id.as_deref(), event.key.as_deref()), (id, key), "{preset}");
        }
    }

    fn headers_of_svix() -> HeaderMap {
        headers(&[("svix-id", "msg_1")])
    }

    #[test]
    fn headers_are_limited() {
        let many: HeaderMap =
            (0..100).map(|n| (format!("x-{n}").parse().unwrap(), "1".parse().unwrap())).collect();
        assert_eq!(event("github", &many, "").headers.len(), HEADERS_MAX + 1);
        let long = "v".repeat(HEADER_BYTES_MAX);
        assert_eq!(event("github", &headers(&[("x", &long), ("y", "1")]), "").headers.len(), 2);
    }
}
