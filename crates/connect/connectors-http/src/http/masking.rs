//! URLs and answers as messages show them. The path and the query of a URL often are its secret.

use ottla_connect_core::TaskError;
use ottla_http::{HttpClient, HttpClientError, HttpOptions};

/// So much of an answer stands in messages.
const SHOWN_CHARS: usize = 500;
/// Shorter parts of a URL are no secrets, but may be words of an answer.
const SECRET_CHARS: usize = 8;

/// A client for the URL that a key names.
pub fn client(key: &str, url: &str, options: HttpOptions) -> Result<HttpClient, TaskError> {
    HttpClient::new(url, options).map_err(|error| {
        TaskError::Stop(match error {
            HttpClientError::Url(_) => format!(
                "{key} is not a valid URL: expected http://HOST:PORT/PATH or https://HOST:PORT/PATH, without a user or a password"
            ),
            HttpClientError::Tls(error) => format!("{key}: {error}"),
        })
    })
}

/// Protocol, host and port of a URL.
pub fn server(url: &str) -> String {
    match parts(url) {
        Some((protocol, host, _)) => format!("{protocol}://{host}"),
        None => "another address".to_owned(),
    }
}

/// The beginning of a body behind a colon. Servers like to repeat the path of the request.
pub fn shown(url: &str, body: &[u8]) -> String {
    // A character has up to four bytes, and a secret must not be cut before it is found.
    let mut text = String::from_utf8_lossy(&body[..body.len().min(SHOWN_CHARS * 4 + url.len())]).into_owned();
    let target = parts(url).map_or("", |(.., target)| target);
    let pieces = std::iter::once(target).chain(target.split(['/', '?', '&', '=']));
    for piece in pieces.filter(|piece| piece.len() >= SECRET_CHARS) {
        text = text.replace(piece, "…");
    }
    let text: String = text.trim().chars().take(SHOWN_CHARS).collect();
    if text.is_empty() { text } else { format!(": {text}") }
}

/// The protocol, the host with its port, and the rest.
fn parts(url: &str) -> Option<(&str, &str, &str)> {
    let (protocol, rest) = url
        .split_once("://")
        .filter(|(protocol, _)| protocol.bytes().all(|byte| byte.is_ascii_alphabetic()))?;
    let (host, target) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    Some((protocol, host.rsplit('@').next()?, target))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_have_no_path_query_or_login() {
        let url = "https://me:word@a.example:443/hooks/T0123456789?token=abcdefgh";
        assert_eq!(server(url), "https://a.example:443");
        assert_eq!(server("/login?next=https://a.example/x"), "another address");
        assert_eq!(shown(url, b"Cannot POST /hooks/T0123456789, abcdefgh"), ": Cannot POST /hooks/…, …");
        let refused = client("http.url", url, HttpOptions::default()).unwrap_err();
        assert!(
            matches!(refused, TaskError::Stop(cause) if cause.starts_with("http.url is not a valid URL") && !cause.contains("a.example"))
        );
    }
}
