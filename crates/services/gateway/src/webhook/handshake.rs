//! What vendors send to check the URL before they send events.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::hmac;
use serde_json::json;

use super::json_path::JsonPath;
use super::refusal::Refusal;
use super::request::{Request, form_fields};

/// The text that the vendor wants to read in the answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Challenge(pub String);

/// Meta's GET with `hub.mode=subscribe`, `hub.verify_token` and `hub.challenge`.
///
/// # Errors
///
/// It is another GET, or its token is not the webhook's.
pub fn answer_subscription(query: &str, verify_token: Option<&str>) -> Result<Challenge, Refusal> {
    let fields = form_fields(query.as_bytes());
    let field = |wanted: &str| fields.iter().find(|(name, _)| name == wanted).map(|(_, value)| value);
    let (Some("subscribe"), Some(token), Some(challenge)) =
        (field("hub.mode").map(String::as_str), field("hub.verify_token"), field("hub.challenge"))
    else {
        return Err(Refusal::Method("GET".to_owned()));
    };
    match verify_token {
        Some(expected) if verify_slices_are_equal(token.as_bytes(), expected.as_bytes()).is_ok() => {
            Ok(Challenge(challenge.clone()))
        }
        _ => Err(Refusal::WrongVerifyToken),
    }
}

/// Slack's signed POST of the type `url_verification`; none if the request is an event.
pub fn answer_slack(request: &Request<'_>) -> Option<Challenge> {
    let text = |name: &str| name.parse::<JsonPath>().ok()?.find(request.body);
    (text("type")? == "url_verification").then(|| text("challenge").map(Challenge))?
}

/// The JSON that answers Zoom's POST of the event `endpoint.url_validation`; none if the request is another event.
///
/// The request must be signed with this secret. Otherwise a stranger could have any text signed, and so forge events.
pub fn answer_zoom(request: &Request<'_>, secret: &str) -> Option<String> {
    let text = |path: &str| path.parse::<JsonPath>().ok()?.find(request.body);
    let token = (text("event")? == "endpoint.url_validation").then(|| text("payload.plainToken"))??;
    let signed = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()), token.as_bytes());
    Some(json!({"plainToken": token, "encryptedToken": hex::encode(signed.as_ref())}).to_string())
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderMap;

    use super::*;

    #[test]
    fn subscription_needs_the_token() {
        let query =
            |token: &str| format!("hub.mode=subscribe&hub.challenge=1158201444&hub.verify_token={token}");
        assert_eq!(answer_subscription(&query("a%20b"), Some("a b")), Ok(Challenge("1158201444".to_owned())));
        assert_eq!(answer_subscription(&query("x"), Some("a b")), Err(Refusal::WrongVerifyToken));
        assert_eq!(answer_subscription(&query(""), None), Err(Refusal::WrongVerifyToken));
        assert_eq!(answer_subscription("", Some("a b")), Err(Refusal::Method("GET".to_owned())));
    }

    #[test]
    fn slack_reads_its_challenge() {
        let headers = HeaderMap::new();
        let answer =
            |body: &str| answer_slack(&Request { headers: &headers, url: "", body: body.as_bytes() });
        let challenge = r#"{"token":"J","challenge":"3eZb","type":"url_verification"}"#;
        assert_eq!(answer(challenge), Some(Challenge("3eZb".to_owned())));
        assert_eq!(answer(r#"{"type":"event_callback","challenge":"x"}"#), None);
        assert_eq!(answer("a=b"), None);
    }

    #[test]
    fn zoom_reads_its_token_signed() {
        let headers = HeaderMap::new();
        let answer = |event: &str| {
            let body = json!({"event": event, "payload": {"plainToken": "qgg8"}}).to_string();
            let answer = answer_zoom(&Request { headers: &headers, url: "", body: body.as_bytes() }, "hush")?;
            answer.parse::<serde_json::Value>().ok()
        };
        let signed = "42b94d1c257d340996d95624959a02f646668825618ebdb15d942aebe26aea71";
        assert_eq!(
            answer("endpoint.url_validation"),
            Some(json!({"plainToken": "qgg8", "encryptedToken": signed}))
        );
        assert_eq!(answer("meeting.started"), None);
    }
}
