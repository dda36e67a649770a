//! A request of a sender.

use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;

/// A request, as far as signatures and records depend on it.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    /// Its headers.
    pub headers: &'a HeaderMap,
    /// The URL as the sender called it, with the query.
    pub url: &'a str,
    /// The body as it came.
    pub body: &'a [u8],
}

impl Request<'_> {
    /// The query of the URL; empty if it has none.
    pub fn query(&self) -> &str {
        let (_, query) = self.url.split_once('?').unwrap_or_default();
        query.split('#').next().unwrap_or_default()
    }

    /// Whether the body is a form.
    pub fn is_form(&self) -> bool {
        let kind = self.headers.get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or_default();
        let kind = kind.split(';').next().unwrap_or_default().trim();
        kind.eq_ignore_ascii_case("application/x-www-form-urlencoded")
    }

    /// The fields of the form in the body; none if it is no form.
    pub fn form(&self) -> Vec<(String, String)> {
        if self.is_form() { form_fields(self.body) } else { Vec::new() }
    }

    /// The first field of the form with this name.
    pub fn form_field(&self, name: &str) -> Option<String> {
        self.form().into_iter().find(|(field, _)| field == name).map(|(_, value)| value)
    }
}

/// The fields of a form or of a query, decoded, in their order.
pub(crate) fn form_fields(text: &[u8]) -> Vec<(String, String)> {
    let pairs = text.split(|byte| *byte == b'&').filter(|pair| !pair.is_empty());
    let field = |pair: &[u8]| {
        let equals = pair.iter().position(|byte| *byte == b'=');
        let (name, value) = equals.map_or((pair, &b""[..]), |at| (&pair[..at], &pair[at + 1..]));
        (decoded(name), decoded(value))
    };
    pairs.map(field).collect()
}

/// Replaces `+` and `%XX`. What is no escape stays as it is.
fn decoded(text: &[u8]) -> String {
    let spaced: Vec<u8> = text.iter().map(|byte| if *byte == b'+' { b' ' } else { *byte }).collect();
    percent_encoding::percent_decode(&spaced).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn form_fields_are_decoded() {
        let pairs = form_fields(b"From=%2B1415&Body=a+b%20c%&&Empty&x=1=2&e=%C3%A4");
        let pairs: Vec<_> = pairs.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        assert_eq!(
            pairs,
            [("From", "+1415"), ("Body", "a b c%"), ("Empty", ""), ("x", "1=2"), ("e", "\u{e4}")]
        );
    }
}
