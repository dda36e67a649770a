//! OAUTHBEARER: login with the token of an identity provider (RFC 7628, KIP-255).
//!
//! ```text
//! client: n,,^Aauth=Bearer TOKEN^A[key=value^A...]^A
//! server: nothing, or {"status":"invalid_token"}
//! client: ^A, if it was refused
//! ```

use std::collections::BTreeMap;

use crate::{Secret, name};

const SEPARATOR: char = '\u{1}';
const TOKEN_KEY: &str = "auth";

/// Why a first message of OAUTHBEARER is refused or cannot be created.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OauthError {
    /// It is not in the format of the RFC.
    #[error("the first message of OAUTHBEARER is malformed: {0}")]
    Malformed(&'static str),
    /// An extension has invalid characters.
    #[error(
        "the OAUTHBEARER extension {0:?} cannot be sent: its name must consist of letters and must not be 'auth', and its value must be ASCII"
    )]
    Extension(String),
    /// The token has invalid characters.
    #[error("the token contains characters that are not allowed in a bearer token")]
    Token,
}

/// The first message of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OauthMessage {
    /// The user that the client wants to act as. Kafka requires it to be empty or the token's own user.
    pub authorization_id: String,
    /// The token.
    pub token: Secret,
    /// SASL extensions, such as `logicalCluster`.
    pub extensions: BTreeMap<String, String>,
}

impl OauthMessage {
    /// Parses a client's first message.
    ///
    /// # Errors
    /// If it is malformed.
    pub fn parse(message: &[u8]) -> Result<Self, OauthError> {
        let malformed = OauthError::Malformed;
        let text = std::str::from_utf8(message).map_err(|_| malformed("it is not text"))?;
        let (header, rest) =
            text.split_once(SEPARATOR).ok_or_else(|| malformed("its header is incomplete"))?;
        let authorization_id = match header.strip_prefix("n,").and_then(|header| header.strip_suffix(',')) {
            Some("") => String::new(),
            Some(authorization) => {
                let name = authorization.strip_prefix("a=").and_then(name::unescape);
                name.ok_or_else(|| malformed("its authorization identity must be empty or begin with a="))?
            }
            None => return Err(malformed("its header is not n,,")),
        };
        // Each pair ends in a separator, and so does the message.
        let pairs = rest.strip_suffix(SEPARATOR).ok_or_else(|| malformed("its terminator is missing"))?;
        let pairs = pairs.strip_suffix(SEPARATOR).ok_or_else(|| malformed("it contains no token"))?;
        let mut token = None;
        let mut extensions = BTreeMap::new();
        for pair in pairs.split(SEPARATOR) {
            let (key, value) =
                pair.split_once('=').ok_or_else(|| malformed("a part is not of the form key=value"))?;
            if key == TOKEN_KEY {
                token = Some(
                    bearer_token(value)
                        .ok_or_else(|| malformed("auth= must be followed by Bearer and a token"))?,
                );
            } else if is_extension(key, value) {
                extensions.insert(key.to_owned(), value.to_owned());
            } else {
                return Err(malformed(
                    "an extension must be name=value, with a name of letters and an ASCII value",
                ));
            }
        }
        let token = token.ok_or_else(|| malformed("it contains no token"))?.into();
        Ok(Self { authorization_id, token, extensions })
    }
}

/// Why a server refuses a token, sent to the client as JSON.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejection {
    /// A status such as `invalid_token` or `insufficient_scope`.
    pub status: String,
    /// The scope that a token must have.
    pub scope: Option<String>,
    /// URL of the identity provider's configuration.
    pub openid_configuration: Option<String>,
}

impl Rejection {
    /// For a token that is malformed, expired, or belongs to another user.
    pub fn invalid_token() -> Self {
        Self { status: "invalid_token".to_owned(), scope: None, openid_configuration: None }
    }

    /// The JSON for the client.
    pub fn to_json(&self) -> String {
        let mut json = format!("{{\"status\":\"{}\"", escape_json(&self.status));
        if let Some(scope) = &self.scope {
            json += &format!(", \"scope\":\"{}\"", escape_json(scope));
        }
        if let Some(configuration) = &self.openid_configuration {
            json += &format!(", \"openid-configuration\":\"{}\"", escape_json(configuration));
        }
        json + "}"
    }
}

fn escape_json(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '"' | '\\' => escaped.extend(['\\', character]),
            control if control.is_control() => escaped += &format!("\\u{:04x}", u32::from(control)),
            other => escaped.push(other),
        }
    }
    escaped
}

/// The client's first message.
pub(crate) fn message(token: &Secret, extensions: &BTreeMap<String, String>) -> Result<String, OauthError> {
    if !is_token(token.expose()) {
        return Err(OauthError::Token);
    }
    let mut message = format!("n,,{SEPARATOR}{TOKEN_KEY}=Bearer {}{SEPARATOR}", token.expose());
    for (key, value) in extensions {
        if key == TOKEN_KEY || !is_extension(key, value) {
            return Err(OauthError::Extension(key.clone()));
        }
        message += &format!("{key}={value}{SEPARATOR}");
    }
    message.push(SEPARATOR);
    Ok(message)
}

fn bearer_token(value: &str) -> Option<&str> {
    let (scheme, token) = value.split_once(' ')?;
    let token = token.trim_start_matches(' ');
    (scheme.eq_ignore_ascii_case("bearer") && is_token(token)).then_some(token)
}

fn is_token(token: &str) -> bool {
    let text = token.trim_end_matches('=');
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_~+/.".contains(&byte))
}

fn is_extension(key: &str, value: &str) -> bool {
    let is_value_byte = |byte: u8| byte.is_ascii_graphic() || b" \t\r\n".contains(&byte);
    !key.is_empty()
        && key.bytes().all(|byte| byte.is_ascii_alphabetic())
        && !value.is_empty()
        && value.bytes().all(is_value_byte)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn extensions(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn messages_round_trip() {
        let extensions = extensions(&[("logicalCluster", "lkc 1"), ("trace", "a=b")]);
        let message = message(&"ab.cd-_~+/==".into(), &extensions).unwrap();
        assert_eq!(message, "n,,\x01auth=Bearer ab.cd-_~+/==\x01logicalCluster=lkc 1\x01trace=a=b\x01\x01");
        let parsed = OauthMessage::parse(message.as_bytes()).unwrap();
        assert_eq!((parsed.token.expose(), &parsed.extensions), ("ab.cd-_~+/==", &extensions));
    }

    #[test]
    fn invalid_tokens_and_extensions_are_refused() {
        assert_eq!(message(&"a b".into(), &BTreeMap::new()), Err(OauthError::Token));
        for (key, value) in [("auth", "x"), ("a1", "x"), ("", "x"), ("a", ""), ("a", "\u{1}")] {
            let refused = message(&"a".into(), &extensions(&[(key, value)]));
            assert_eq!(refused, Err(OauthError::Extension(key.to_owned())));
        }
    }

    #[test]
    fn scheme_is_case_insensitive() {
        let parsed = OauthMessage::parse(b"n,a=bob,\x01auth=bEARER  x\x01\x01").unwrap();
        assert_eq!((parsed.token.expose(), parsed.authorization_id.as_str()), ("x", "bob"));
    }

    #[test]
    fn malformed_messages_are_refused() {
        let messages = [
            "",
            "\u{1}",
            "n,,",
            "n,,\u{1}",
            "n,,\u{1}\u{1}",
            "n,,\u{1}auth=Bearer x",
            "n,,\u{1}auth=Bearer x\u{1}",
            "y,,\u{1}auth=Bearer x\u{1}\u{1}",
            "n,b,\u{1}auth=Bearer x\u{1}\u{1}",
            "n,,\u{1}auth=Basic x\u{1}\u{1}",
            "n,,\u{1}auth=Bearer\u{1}\u{1}",
            "n,,\u{1}auth=Bearer a b\u{1}\u{1}",
            "n,,\u{1}a=b\u{1}\u{1}",
            "n,,\u{1}auth=Bearer x\u{1}1=b\u{1}\u{1}",
        ];
        for message in messages {
            assert!(OauthMessage::parse(message.as_bytes()).is_err(), "{message:?}");
        }
    }

    #[test]
    fn rejections_are_json() {
        assert_eq!(Rejection::invalid_token().to_json(), r#"{"status":"invalid_token"}"#);
        let rejection = Rejection {
            status: "insufficient_scope".to_owned(),
            scope: Some("a \"b\"".to_owned()),
            openid_configuration: Some("https://idp/\n".to_owned()),
        };
        assert_eq!(
            rejection.to_json(),
            r#"{"status":"insufficient_scope", "scope":"a \"b\"", "openid-configuration":"https://idp/\u000a"}"#
        );
    }
}
