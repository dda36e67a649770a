//! Why a request is refused. The log and `ottla webhook show` say it; the sender gets only the status.

use std::time::Duration;

/// Why a request is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// No webhook has this name.
    #[error("there is no webhook {0:?}")]
    Unknown(String),
    /// Senders use POST.
    #[error("the method is {0}, not POST")]
    Method(String),
    /// The request lacks a header.
    #[error("the header {0} is missing")]
    Missing(String),
    /// A header has another form than the webhook expects.
    #[error(
        "the header {0} does not have the format that this webhook expects; check that the webhook's preset \
         or signature settings match the sender"
    )]
    Malformed(String),
    /// The signature is that of another text or secret.
    #[error(
        "the signature does not match: the request was signed with another secret, or modified in transit"
    )]
    WrongSignature,
    /// The signature is that of another text or secret, and the URL is part of the text.
    #[error(
        "the signature does not match: the request was signed with another secret or for a URL other than \
         {0}, or modified in transit"
    )]
    WrongSignatureOrUrl(String),
    /// The body is not the one whose hash is signed.
    #[error("the body does not match the hash in the signed URL")]
    WrongBody,
    /// The signature is right, but may be a recording.
    #[error("signed {} ago", words(*.0))]
    Old(Duration),
    /// The sender's clock or ours is wrong.
    #[error("signed {} in the future; is this machine's clock correct?", words(*.0))]
    Early(Duration),
    /// The password or token is wrong.
    #[error("the password does not match the webhook's secret")]
    WrongPassword,
    /// The token of a subscription is wrong.
    #[error("the verify token in the subscription request does not match the webhook's --verify-token")]
    WrongVerifyToken,
    /// The webhook accepts anything, but the listener can be reached by others.
    #[error(
        "an unsigned webhook works only on a listener at 127.0.0.1, and does not accept requests from web pages"
    )]
    Unsigned,
    /// This node does not have the secret.
    #[error("this node cannot read the webhook's secret: {0}")]
    NoSecret(String),
    /// The body is compressed.
    #[error("the body is compressed ({0}), so its fields cannot be read")]
    Compressed(String),
    /// The body is too long.
    #[error("the body exceeds the maximum of {0} bytes (--max-bytes)")]
    TooLong(usize),
    /// The topic does not take a record as long as this.
    #[error("the record is too large for the topic; raise its max.message.bytes")]
    TooLongForTopic,
    /// The broker refuses the record, as for the topic's contract.
    #[error("the topic refuses the record: {0}")]
    Invalid(String),
    /// The body did not arrive.
    #[error("{0}")]
    NoBody(String),
    /// More events than allowed.
    #[error("more than {0} events a second (--rate)")]
    TooMany(u32),
    /// The user's quota is used up.
    #[error("over the quota of User:webhook.{0}")]
    OverQuota(String),
    /// Too many bodies are under way.
    #[error("the node has reached its memory limit for incoming request bodies; try again later")]
    Busy,
    /// The user may not write to the topic.
    #[error(
        "{name} may not write to {topic}; allow it with ottla acls --add --allow-principal {name} \
         --operation Write --topic {topic}"
    )]
    NotAllowed {
        /// The webhook's principal.
        name: String,
        /// Its topic.
        topic: String,
    },
    /// The node has not read the settings yet.
    #[error("the node has not loaded its webhooks yet")]
    NotReady,
    /// Kafka has not acknowledged the record in time. It may still be stored; then it is known when the sender repeats it.
    #[error("not stored: {0}")]
    NotStored(String),
}

impl Refusal {
    /// The HTTP status.
    pub fn status(&self) -> u16 {
        match self {
            Self::Missing(header) | Self::Malformed(header) if header == "authorization" => 401,
            Self::Missing(_) | Self::Malformed(_) | Self::NoBody(_) => 400,
            Self::WrongSignature
            | Self::WrongSignatureOrUrl(_)
            | Self::WrongBody
            | Self::Old(_)
            | Self::Early(_)
            | Self::WrongPassword
            | Self::WrongVerifyToken
            | Self::Unsigned => 401,
            Self::Unknown(_) => 404,
            Self::Method(_) => 405,
            Self::TooLong(_) | Self::TooLongForTopic => 413,
            Self::Compressed(_) => 415,
            Self::Invalid(_) => 422,
            Self::TooMany(_) | Self::OverQuota(_) => 429,
            Self::NoSecret(_)
            | Self::Busy
            | Self::NotAllowed { .. }
            | Self::NotReady
            | Self::NotStored(_) => 503,
        }
    }
}

/// A length of time in words: `7 minutes`.
fn words(time: Duration) -> String {
    let seconds = time.as_secs();
    let (count, unit) = match seconds {
        0..120 => (seconds, "second"),
        120..7200 => (seconds / 60, "minute"),
        7200..172_800 => (seconds / 3600, "hour"),
        _ => (seconds / 86_400, "day"),
    };
    format!("{count} {unit}{}", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_login_is_unauthorized() {
        let status = |header: &str| Refusal::Missing(header.to_owned()).status();
        assert_eq!(["authorization", "stripe-signature"].map(status), [401, 400]);
    }

    #[test]
    fn age_is_in_words() {
        let old = |seconds| Refusal::Old(Duration::from_secs(seconds)).to_string();
        assert_eq!(
            [1, 119, 430, 7200, 200_000].map(old),
            [
                "signed 1 second ago",
                "signed 119 seconds ago",
                "signed 7 minutes ago",
                "signed 2 hours ago",
                "signed 2 days ago"
            ]
        );
    }
}
