//! Signatures of Standard Webhooks: HMAC-SHA256 over id, time and body.

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};

/// The lengths of a secret in bytes that the standard allows.
const SECRET_BYTES: std::ops::RangeInclusive<usize> = 24..=64;

/// Whether a text is a secret: base64 behind an optional `whsec_`.
pub fn is_secret(text: &str) -> bool {
    key_of(text).is_some()
}

fn key_of(secret: &str) -> Option<hmac::Key> {
    // Libraries also take secrets without their padding.
    let bytes =
        STANDARD_NO_PAD.decode(secret.strip_prefix("whsec_").unwrap_or(secret).trim_end_matches('=')).ok()?;
    SECRET_BYTES.contains(&bytes.len()).then(|| hmac::Key::new(hmac::HMAC_SHA256, &bytes))
}

/// Signs requests.
#[derive(Debug)]
pub struct Signer {
    key: hmac::Key,
    /// The key before, with the time until which it signs as well, in seconds from 1970.
    old: Option<(hmac::Key, u64)>,
}

impl Signer {
    /// Signs with this secret, and with the one before until a time in seconds from 1970. None if one of the texts is no secret.
    pub fn new(secret: &str, old: Option<(&str, u64)>) -> Option<Self> {
        let old = match old {
            Some((secret, until)) => Some((key_of(secret)?, until)),
            None => None,
        };
        Some(Self { key: key_of(secret)?, old })
    }

    /// The header `webhook-signature` of a request at this time, in seconds from 1970.
    pub fn sign(&self, id: &str, seconds: u64, body: &[u8]) -> String {
        let old = self.old.iter().filter(|(_, until)| seconds < *until).map(|(key, _)| key);
        let signatures = std::iter::once(&self.key).chain(old).map(|key| {
            let mut context = hmac::Context::with_key(key);
            context.update(format!("{id}.{seconds}.").as_bytes());
            context.update(body);
            format!("v1,{}", STANDARD.encode(context.sign()))
        });
        signatures.collect::<Vec<_>>().join(" ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

    #[test]
    fn signature_is_that_of_the_reference_library() {
        let sign = |signer: Option<Signer>| {
            let body = b"{\"test\": 2432232314}";
            signer.unwrap().sign("msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, body)
        };
        let expected = "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=";
        assert_eq!(sign(Signer::new(SECRET, None)), expected);
        assert_eq!(
            sign(Signer::new(&SECRET[6..], Some((SECRET, 1_614_265_330)))),
            expected,
            "the old one has ended"
        );
        let both = sign(Signer::new(SECRET, Some((SECRET, 1_614_265_331))));
        assert_eq!(both, format!("{expected} {expected}"));
    }

    #[test]
    fn secrets_have_the_lengths_of_the_standard() {
        for (text, is_right) in [
            (SECRET, true),
            ("whsec_Y3mTPkFhVn0IlPqNu5cRzMlPDGmEGhzCGzYnhbTaHMM=", true),
            ("whsec_Y3mTPkFhVn0IlPqNu5cRzMlPDGmEGhzCGzYnhbTaHMM", true),
            ("whsec_", false),
            ("whsec_c2VjcmV0", false),
            ("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaS?", false),
            ("", false),
        ] {
            assert_eq!(is_secret(text), is_right, "{text}");
        }
    }
}
