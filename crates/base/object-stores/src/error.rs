//! What went wrong, in the store's own words.

use std::error::Error as _;
use std::io;

use object_store::Error;

/// So much of an error stands in messages.
const SHOWN_CHARS: usize = 600;

/// A request that has failed, also when it was repeated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct StoreError {
    /// What a caller may decide by.
    pub kind: StoreErrorKind,
    /// The action, the address and what the store says.
    pub message: String,
}

/// The kinds of [`StoreError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoreErrorKind {
    /// The bucket has no such object. A missing bucket is [`Self::Other`].
    NotFound,
    /// The object ends before the range that was asked for.
    TooShort,
    /// The store does not know the credentials, or they lack a right.
    Denied,
    /// The store asks for fewer requests.
    SlowDown,
    /// The store answers with a failure of its own.
    Unavailable,
    /// No whole answer has arrived.
    Unreachable,
    /// The store does not take a request of this form.
    Unsupported,
    /// A retention period or a legal hold protects the object.
    Locked,
    /// Any other cause.
    Other,
}

impl StoreErrorKind {
    /// Whether the same request may succeed later, with no change by an operator.
    pub const fn may_pass(self) -> bool {
        matches!(self, Self::SlowDown | Self::Unavailable | Self::Unreachable)
    }
}

impl StoreError {
    pub(crate) fn other(message: impl Into<String>) -> Self {
        Self { kind: StoreErrorKind::Other, message: message.into() }
    }

    /// For requests that name no existing object: there, "not found" is about something else.
    pub(crate) fn without_not_found(self) -> Self {
        if self.kind == StoreErrorKind::NotFound { Self::other(self.message) } else { self }
    }

    pub(crate) fn during(self, action: &str, address: &str) -> Self {
        Self { kind: self.kind, message: format!("cannot {action} {address}: {}", self.message) }
    }
}

impl From<io::Error> for StoreError {
    fn from(error: io::Error) -> Self {
        let kind = match error.kind() {
            io::ErrorKind::NotFound => StoreErrorKind::NotFound,
            io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => StoreErrorKind::Denied,
            _ => StoreErrorKind::Other,
        };
        Self { kind, message: error.to_string() }
    }
}

impl From<Error> for StoreError {
    fn from(error: Error) -> Self {
        let text = with_causes(&error);
        let status = status(&text).unwrap_or(0);
        let code = element(&text, "Code").unwrap_or_default();
        let kind = match error {
            _ if matches!(code.as_str(), "NoSuchBucket" | "ContainerNotFound") => StoreErrorKind::Other,
            Error::NotFound { .. } => StoreErrorKind::NotFound,
            _ if matches!(status, 400 | 403 | 409) && names_lock(&text) => StoreErrorKind::Locked,
            Error::PermissionDenied { .. } | Error::Unauthenticated { .. } => StoreErrorKind::Denied,
            // The library does not sort the errors of lists and of uploads in parts.
            _ if matches!(status, 401 | 403) || code == "ExpiredToken" => StoreErrorKind::Denied,
            _ if status == 416 => StoreErrorKind::TooShort,
            _ if matches!(status, 429 | 503) || code == "SlowDown" => StoreErrorKind::SlowDown,
            _ if is_form_refused(&error) => StoreErrorKind::Unsupported,
            _ if matches!(status, 408 | 500..) || code == "RequestTimeout" => StoreErrorKind::Unavailable,
            _ if status == 0 && text.contains("HTTP error: ") => StoreErrorKind::Unreachable,
            _ => StoreErrorKind::Other,
        };
        Self { kind, message: shown(&error) }
    }
}

/// The library keeps the type that has the status to itself.
fn status(text: &str) -> Option<u16> {
    text.split_once("status code: ")?.1.get(..3)?.parse().ok()
}

/// Whether the store may take the request with other headers.
pub(crate) fn is_form_refused(error: &Error) -> bool {
    let text = with_causes(error);
    let code = element(&text, "Code").unwrap_or_default();
    matches!(status(&text), Some(400 | 501))
        && !matches!(code.as_str(), "RequestTimeout" | "ExpiredToken" | "BadDigest")
}

/// Stores have no common code for it.
fn names_lock(text: &str) -> bool {
    let said =
        ["Code", "Message"].map(|name| element(text, name).unwrap_or_default()).join(" ").to_lowercase();
    ["immutable", "retentionpolicy", "objectlocked", "by object lock", "worm protected", "underactivehold"]
        .iter()
        .any(|words| said.contains(words))
}

/// The error with its causes, each once, or only what the store itself says.
pub fn shown(error: &Error) -> String {
    let text = with_causes(error);
    answer(&text).unwrap_or_else(|| without_signatures(&text)).chars().take(SHOWN_CHARS).collect()
}

fn with_causes(error: &Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        let cause_text = cause.to_string();
        if !text.contains(&cause_text) {
            text = format!("{text}: {cause_text}");
        }
        source = cause.source();
    }
    text
}

/// A shared access signature of Azure is part of each request's URL.
fn without_signatures(text: &str) -> String {
    let mut pieces = text.split("sig=");
    let mut shown = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        shown.push_str("sig=[hidden]");
        shown.push_str(piece.find(['&', ' ', ')']).map_or("", |end| &piece[end..]));
    }
    shown
}

/// `PUT http://…: NoSuchBucket: The specified bucket does not exist`, if that is the cause.
fn answer(text: &str) -> Option<String> {
    let request = text.split_once("Error performing ")?.1;
    let request = request.rsplit_once("Error performing ").map_or(request, |(_, inner)| inner);
    let request = request.split_once(" in ")?.0.split('?').next()?;
    let (code, message) = (element(text, "Code")?, element(text, "Message").unwrap_or_default());
    Some(format!("{request}: {code}: {}", message.lines().next().unwrap_or_default()))
}

/// The text of the first element with this name in a store's answer.
pub fn element(xml: &str, name: &str) -> Option<String> {
    let start = xml.split_once(&format!("<{name}>"))?.1;
    let text = start.split_once("</")?.0;
    let pairs = [
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&quot;", "\""),
        ("&#34;", "\""),
        ("&apos;", "'"),
        ("&#39;", "'"),
        ("&amp;", "&"),
    ];
    Some(pairs.iter().fold(text.to_owned(), |text, (escaped, character)| text.replace(escaped, character)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(status: &str, code: &str) -> String {
        format!(
            "Error performing PUT http://x/b/a?partNumber=1 in 97.2ms - Server returned non-2xx status code: {status}: \
             <?xml version=\"1.0\"?><Error><Code>{code}</Code><Message>No\nRequestId:1</Message></Error>"
        )
    }

    #[test]
    fn answer_of_the_store_is_the_cause() {
        let text = response("404 Not Found", "NoSuchBucket");
        assert_eq!(answer(&text).as_deref(), Some("PUT http://x/b/a: NoSuchBucket: No"));
        assert_eq!(answer("Error performing PUT http://x in 1ms - connection refused"), None);
    }

    #[test]
    fn missing_bucket_is_not_a_missing_object() {
        let kind = |code| {
            let source = response("404 Not Found", code).into();
            StoreError::from(Error::NotFound { path: "a".to_owned(), source }).kind
        };
        assert_eq!(kind("NoSuchKey"), StoreErrorKind::NotFound);
        assert_eq!(kind("NoSuchBucket"), StoreErrorKind::Other);
        assert_eq!(kind("ContainerNotFound"), StoreErrorKind::Other);
    }

    #[test]
    fn status_decides_where_the_library_does_not() {
        let kind = |status| {
            StoreError::from(Error::Generic { store: "S3", source: response(status, "X").into() }).kind
        };
        assert_eq!(kind("403 Forbidden"), StoreErrorKind::Denied);
        assert_eq!(kind("503 Service Unavailable"), StoreErrorKind::SlowDown);
        assert_eq!(kind("500 Internal Server Error"), StoreErrorKind::Unavailable);
        assert_eq!(kind("501 Not Implemented"), StoreErrorKind::Unsupported);
    }

    #[test]
    fn signature_is_hidden() {
        assert_eq!(
            without_signatures("GET http://x?sv=1&sig=a%2B in 1ms"),
            "GET http://x?sv=1&sig=[hidden] in 1ms"
        );
    }

    #[test]
    fn lock_is_no_missing_right() {
        for (status, code) in
            [("403 Forbidden", "RetentionPolicyNotMet"), ("409 Conflict", "BlobImmutableDueToPolicy")]
        {
            let error = Error::Generic { store: "S3", source: response(status, code).into() };
            assert_eq!(StoreError::from(error).kind, StoreErrorKind::Locked);
        }
    }
}
