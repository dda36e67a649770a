//! Signatures: a keyed hash over parts of the request.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::{digest, hmac};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};

use super::refusal::Refusal;
use super::request::{Request, form_fields};
use super::source::{ParseSourceError, Source};
use super::template::{ParseTemplateError, Part, Template};

/// How a sender signs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scheme {
    /// The header with the signature.
    pub signature: Source,
    /// What stands before each signature in it, such as `v1=`.
    pub prefix: String,
    /// The signed text.
    pub signed: Template,
    /// The hash function of the HMAC.
    pub hash: Hash,
    /// Where a request may name another one, such as `HMAC_SHA256`.
    pub hash_in: Option<Source>,
    /// How the signature is written.
    pub encoding: Encoding,
    /// How the secret becomes the key.
    pub key: KeyForm,
    /// When it was signed, in seconds or milliseconds from 1970; none if the sender does not say.
    pub time: Option<Source>,
    /// The longest time since then.
    pub tolerance: Duration,
}

/// A part of the general form cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ParseSchemeError {
    /// Names no header.
    #[error(transparent)]
    Source(#[from] ParseSourceError),
    /// The signed text.
    #[error(transparent)]
    Template(#[from] ParseTemplateError),
    /// None of the known words.
    #[error("{0:?} is unknown; expected {1}")]
    Word(String, &'static str),
}

/// Declares an enum of words.
macro_rules! words {
    ($(#[$doc:meta])* $name:ident, $expected:literal, $($(#[$item_doc:meta])* $item:ident $word:literal,)+) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum $name { $($(#[$item_doc])* $item,)+ }

        impl FromStr for $name {
            type Err = ParseSchemeError;

            fn from_str(text: &str) -> Result<Self, ParseSchemeError> {
                match text {
                    $($word => Ok(Self::$item),)+
                    _ => Err(ParseSchemeError::Word(text.to_owned(), $expected)),
                }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self { $(Self::$item => $word,)+ })
            }
        }
    };
}

words! {
    /// A hash function.
    Hash, "sha1, sha256 or sha512",
    /// SHA-1, which is still safe within an HMAC.
    Sha1 "sha1",
    /// SHA-256.
    Sha256 "sha256",
    /// SHA-512.
    Sha512 "sha512",
}

words! {
    /// How bytes are written.
    Encoding, "hex or base64",
    /// Hexadecimal digits.
    Hex "hex",
    /// Base64.
    Base64 "base64",
}

words! {
    /// How a secret becomes a key.
    KeyForm, "text or base64",
    /// Its bytes are the key.
    Text "text",
    /// It is base64 behind an optional `whsec_`.
    Base64 "base64",
}

impl Hash {
    const fn algorithm(self) -> hmac::Algorithm {
        match self {
            Self::Sha1 => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        }
    }
}

impl Encoding {
    fn encode(self, bytes: &[u8]) -> String {
        match self {
            Self::Hex => hex::encode(bytes),
            Self::Base64 => STANDARD.encode(bytes),
        }
    }

    fn decode(self, text: &str) -> Option<Vec<u8>> {
        match self {
            Self::Hex => hex::decode(text).ok(),
            Self::Base64 => STANDARD_NO_PAD.decode(text.trim_end_matches('=')).ok(),
        }
    }
}

impl KeyForm {
    /// The key; none if the secret is no base64 but should be.
    pub fn key(self, secret: &str) -> Option<Vec<u8>> {
        match self {
            Self::Text => Some(secret.as_bytes().to_vec()),
            Self::Base64 => Encoding::Base64.decode(secret.strip_prefix("whsec_").unwrap_or(secret)),
        }
    }
}

impl Scheme {
    /// Checks the request's signature with secrets of which any may be the right one.
    ///
    /// # Errors
    ///
    /// Why the request is refused.
    pub fn check(&self, request: &Request<'_>, secrets: &[String], now_ms: i64) -> Result<(), Refusal> {
        let given = self.given_signatures(request)?;
        let signed_at = self.time.as_ref().map(|source| signed_at(source, request)).transpose()?;
        let fits = |key: &[u8], url: &str| {
            let made = self.sign(key, &Request { url, ..*request })?;
            Ok(given.iter().any(|given| verify_slices_are_equal(given, made.as_ref()).is_ok()))
        };
        let urls = if self.signed.has_url() { url_forms(request.url) } else { vec![request.url.to_owned()] };
        let mut is_right = false;
        for key in secrets.iter().filter_map(|secret| self.key.key(secret)) {
            for url in &urls {
                is_right |= fits(&key, url)?;
            }
        }
        if !is_right && self.signed.has_url() {
            return Err(Refusal::WrongSignatureOrUrl(request.url.to_owned()));
        }
        if !is_right {
            return Err(Refusal::WrongSignature);
        }
        signed_at.map_or(Ok(()), |signed_at| self.check_age(signed_at, now_ms))
    }

    /// The text of a signature as it stands in the header.
    ///
    /// # Errors
    ///
    /// The request lacks a header that is signed.
    pub fn signature_of(&self, key: &[u8], request: &Request<'_>) -> Result<String, Refusal> {
        let signature = self.encoding.encode(self.sign(key, request)?.as_ref());
        let field = self.signature.field().map_or_else(String::new, |field| format!("{field}="));
        Ok(format!("{field}{}{signature}", self.prefix))
    }

    fn given_signatures(&self, request: &Request<'_>) -> Result<Vec<Vec<u8>>, Refusal> {
        let name = self.signature.name();
        if !request.headers.keys().any(|given| self.signature.is_in(given)) {
            return Err(Refusal::Missing(name.to_string()));
        }
        let texts = self.signature.values(request.headers).flat_map(str::split_whitespace);
        let texts = texts.filter_map(|text| text.strip_prefix(&self.prefix));
        let given: Vec<Vec<u8>> = texts.filter_map(|text| self.encoding.decode(text)).collect();
        if given.is_empty() { Err(Refusal::Malformed(name.to_string())) } else { Ok(given) }
    }

    fn sign(&self, key: &[u8], request: &Request<'_>) -> Result<hmac::Tag, Refusal> {
        let hash = self.hash_of(request)?;
        let mut context = hmac::Context::with_key(&hmac::Key::new(hash.algorithm(), key));
        for part in self.signed.parts() {
            match part {
                Part::Text(text) => context.update(text.as_bytes()),
                Part::Body => context.update(request.body),
                Part::Url => context.update(request.url.as_bytes()),
                Part::Form if request.is_form() => {
                    for text in sorted_fields(request) {
                        context.update(text.as_bytes());
                    }
                }
                Part::Form => check_body_hash(request)?,
                Part::Header(source) => {
                    let value = source.value(request.headers);
                    let value = value.ok_or_else(|| Refusal::Missing(source.name().to_string()))?;
                    context.update(value.as_bytes());
                }
            }
        }
        Ok(context.sign())
    }

    fn hash_of(&self, request: &Request<'_>) -> Result<Hash, Refusal> {
        let Some(source) = &self.hash_in else { return Ok(self.hash) };
        match source.value(request.headers) {
            None => Ok(self.hash),
            Some("HMAC_SHA1") => Ok(Hash::Sha1),
            Some("HMAC_SHA256") => Ok(Hash::Sha256),
            Some(_) => Err(Refusal::Malformed(source.name().to_string())),
        }
    }

    fn check_age(&self, signed_at_ms: i64, now_ms: i64) -> Result<(), Refusal> {
        let age = Duration::from_millis(now_ms.abs_diff(signed_at_ms));
        match () {
            () if age <= self.tolerance => Ok(()),
            () if signed_at_ms < now_ms => Err(Refusal::Old(age)),
            () => Err(Refusal::Early(age)),
        }
    }
}

/// When the request was signed, in milliseconds.
fn signed_at(source: &Source, request: &Request<'_>) -> Result<i64, Refusal> {
    /// Seconds reach this number in the year 5138, milliseconds passed it in 1973.
    const SECONDS_MAX: i64 = 100_000_000_000;
    let name = || source.name().to_string();
    let text = source.value(request.headers).ok_or_else(|| Refusal::Missing(name()))?;
    match text.parse::<i64>() {
        Ok(seconds @ 0..SECONDS_MAX) => Ok(seconds * 1000),
        Ok(milliseconds @ SECONDS_MAX..) => Ok(milliseconds),
        _ => Err(Refusal::Malformed(name())),
    }
}

/// The URL as it is, and without a login both with and without its port: senders differ in which of them they sign.
fn url_forms(url: &str) -> Vec<String> {
    let mut forms = vec![url.to_owned()];
    let Some((protocol, rest)) = url.split_once("://") else { return forms };
    let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let address = authority.rsplit('@').next().unwrap_or(authority);
    let usual_port = if protocol.eq_ignore_ascii_case("https") { "443" } else { "80" };
    // An IPv6 address in brackets has colons of its own.
    let with_port = address.rsplit_once(':').filter(|(_, port)| !port.contains(']'));
    let (host, port) = with_port.unwrap_or((address, usual_port));
    let others = [format!("{protocol}://{host}{path}"), format!("{protocol}://{host}:{port}{path}")];
    forms.extend(others.into_iter().filter(|other| other != url));
    forms
}

/// Names and values of the form, sorted, each pair once.
fn sorted_fields(request: &Request<'_>) -> Vec<String> {
    let mut fields = request.form();
    fields.sort();
    fields.dedup();
    fields.into_iter().map(|(name, value)| name + &value).collect()
}

/// Without a form, only its hash in the URL connects the body with the signature.
fn check_body_hash(request: &Request<'_>) -> Result<(), Refusal> {
    let fields = form_fields(request.query().as_bytes());
    let given = fields.iter().find(|(name, _)| name == "bodySHA256");
    let given = given.and_then(|(_, hash)| Encoding::Hex.decode(hash));
    let hash = digest::digest(&digest::SHA256, request.body);
    match given {
        Some(given) if verify_slices_are_equal(&given, hash.as_ref()).is_ok() => Ok(()),
        None if request.body.is_empty() => Ok(()),
        _ => Err(Refusal::WrongBody),
    }
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderMap;

    use super::super::preset;
    use super::*;

    const SLACK: &str = "token=xyzz0WbapA4vBCDEFasx0q6G&team_id=T1DC2JH3J&team_domain=testteamnow&channel_id=G8PSS9T3V&\
                         channel_name=foobar&user_id=U2CERLKJA&user_name=roadrunner&command=%2Fwebhook-collect&text=&\
                         response_url=https%3A%2F%2Fhooks.slack.com%2Fcommands%2FT1DC2JH3J%2F397700885554%2F96rGlfmibIGlgcZRskXaIFfN&\
                         trigger_id=398738663015.47445629121.803a0bc887a14d10d2c447fce8b6703c";
    const FORM: (&str, &str) = ("content-type", "application/x-www-form-urlencoded; charset=UTF-8");
    const TWILIO: &str = "https://mycompany.com/myapp.php?foo=1&bar=2";

    /// A signed request as its vendor sends it.
    struct Vector {
        preset: &'static str,
        secret: &'static str,
        url: String,
        headers: Vec<(&'static str, &'static str)>,
        body: &'static str,
        seconds: i64,
    }

    fn vectors() -> Vec<Vector> {
        let vector = |preset, secret, headers: &[(&'static str, &'static str)], body, seconds| Vector {
            preset,
            secret,
            url: "http://127.0.0.1/x".to_owned(),
            headers: headers.to_vec(),
            body,
            seconds,
        };
        vec![
            vector(
                "github",
                "It's a Secret to Everybody",
                &[(
                    "x-hub-signature-256",
                    "sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17",
                )],
                "Hello, World!",
                0,
            ),
            vector(
                "standard",
                "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw",
                &[
                    ("webhook-id", "msg_p5jXN8AQM9LWM0D4loKWxJek"),
                    ("webhook-timestamp", "1614265330"),
                    ("webhook-signature", "v1,AAAA v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE= v1a,BBBB"),
                ],
                "{\"test\": 2432232314}",
                1_614_265_330,
            ),
            vector(
                "slack",
                "8f742231b10e8888abcd99yyyzzz85a5",
                &[
                    FORM,
                    ("x-slack-request-timestamp", "1531420618"),
                    (
                        "x-slack-signature",
                        "v0=a2114d57b48eac39b9ad189dd8316235a7b4a8d21a10bd27519666489c69b503",
                    ),
                ],
                SLACK,
                1_531_420_618,
            ),
            Vector {
                url: TWILIO.to_owned(),
                ..vector(
                    "twilio",
                    "12345",
                    &[FORM, ("x-twilio-signature", "RSOYDt4T1cUTdK1PDd93/VVr8B8=")],
                    "To=%2B18005551212&Digits=1234&CallSid=CA1234567890ABCDE&Caller=%2B14158675309&From=%2B14158675309",
                    0,
                )
            },
            Vector {
                url: format!(
                    "{TWILIO}&bodySHA256=0a1ff7634d9ab3b95db5c9a2dfe9416e41502b283a80c7cf19632632f96e6620"
                ),
                ..vector(
                    "twilio",
                    "12345",
                    &[
                        ("content-type", "application/json"),
                        ("x-twilio-signature", "a9nBmqA0ju/hNViExpshrM61xv4="),
                    ],
                    "{\"property\": \"value\", \"boolean\": true}",
                    0,
                )
            },
            vector(
                "stripe",
                "whsec_test",
                &[(
                    "stripe-signature",
                    "t=1700000000,v1=00,v1=c89214b5b5da833daed6f0b8c5bb6bd58cea9022bd80ccc78230f3942d632925,v0=11",
                )],
                "{\"id\":\"evt_1\"}",
                1_700_000_000,
            ),
            vector(
                "zoom",
                "hush",
                &[
                    ("x-zm-request-timestamp", "1700000000"),
                    ("x-zm-signature", "v0=c62ce386359bde5c8a2e68a3735771f202d45715d714e08af5c4624dfb74dd21"),
                ],
                "{}",
                1_700_000_000,
            ),
            vector(
                "shopify",
                "hush",
                &[("x-shopify-hmac-sha256", "VnKUjZsLuN5iZWjn5EntcBVCF9kMN43LglzCE1/GSeY=")],
                "{\"id\":1}",
                0,
            ),
            vector(
                "meta",
                "app-secret",
                &[(
                    "x-hub-signature-256",
                    "sha256=bd4e3282043058e357f2d2552276dbaef3cb8359e51b2f7509f6372e4d2b9c4f",
                )],
                "{\"a\":\"\\u00e4\"}",
                0,
            ),
        ]
    }

    impl Vector {
        fn scheme(&self) -> Scheme {
            preset(self.preset).unwrap().scheme()
        }

        fn check_with(&self, body: &str, secrets: &[&str], seconds: i64) -> Result<(), Refusal> {
            let headers =
                self.headers.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
            let headers: HeaderMap = headers.collect();
            let request = Request { headers: &headers, url: &self.url, body: body.as_bytes() };
            let secrets: Vec<String> = secrets.iter().map(|secret| (*secret).to_owned()).collect();
            self.scheme().check(&request, &secrets, seconds * 1000)
        }
    }

    #[test]
    fn vendors_vectors_are_accepted() {
        for vector in vectors() {
            assert_eq!(
                vector.check_with(vector.body, &[vector.secret], vector.seconds),
                Ok(()),
                "{}",
                vector.preset
            );
            let two = ["MDAwMA==", vector.secret];
            assert_eq!(vector.check_with(vector.body, &two, vector.seconds), Ok(()), "{}", vector.preset);
        }
    }

    #[test]
    fn other_secret_or_body_is_refused() {
        for vector in vectors() {
            let refused = |body: &str, secret: &str| {
                vector.check_with(body, &[secret], vector.seconds).unwrap_err().status()
            };
            assert_eq!(refused(vector.body, "b3RoZXI="), 401, "{}", vector.preset);
            assert_eq!(refused(&format!("{}&a=1", vector.body), vector.secret), 401, "{}", vector.preset);
            assert_eq!(vector.check_with(vector.body, &[], vector.seconds).unwrap_err().status(), 401);
        }
    }

    #[test]
    fn old_signatures_are_refused_with_their_age() {
        for vector in vectors().iter().filter(|vector| vector.scheme().time.is_some()) {
            let at = |seconds| vector.check_with(vector.body, &[vector.secret], vector.seconds + seconds);
            assert_eq!([at(300), at(-300)], [Ok(()), Ok(())]);
            assert_eq!(at(430).unwrap_err().to_string(), "signed 7 minutes ago");
            assert_eq!(at(-301), Err(Refusal::Early(Duration::from_secs(301))));
        }
    }

    #[test]
    fn missing_and_malformed_headers_are_named() {
        for mut vector in vectors() {
            let (name, _) = vector.headers.pop().unwrap();
            let refused = vector.check_with(vector.body, &[vector.secret], vector.seconds);
            assert_eq!(refused, Err(Refusal::Missing(name.to_owned())));
            vector.headers.push((name, "?"));
            let refused = vector.check_with(vector.body, &[vector.secret], vector.seconds);
            assert_eq!(refused, Err(Refusal::Malformed(name.to_owned())));
        }
    }

    #[test]
    fn twilio_may_name_another_hash() {
        let scheme = preset("twilio").unwrap().scheme();
        let settings = "x-twilio-webhooks-signature-settings";
        let hash = |value: &'static str| {
            let headers = HeaderMap::from_iter([(settings.parse().unwrap(), value.parse().unwrap())]);
            scheme.hash_of(&Request { headers: &headers, url: "", body: b"" })
        };
        assert_eq!(hash("key=webhooks_1,algorithm=HMAC_SHA256"), Ok(Hash::Sha256));
        assert_eq!(hash("key=webhooks_1"), Ok(Hash::Sha1));
        assert_eq!(hash("algorithm=HMAC_MD5"), Err(Refusal::Malformed(settings.to_owned())));
    }

    #[test]
    fn port_may_be_signed_or_not() {
        for (url, other) in [
            ("https://a.example/x?y", Some("https://a.example:443/x?y")),
            ("https://a.example:443/x", Some("https://a.example/x")),
            ("http://a.example", Some("http://a.example:80")),
            ("https://[::1]/x", Some("https://[::1]:443/x")),
            ("https://a.example:8443/x", Some("https://a.example/x")),
            ("https://[::1]:8443/x", Some("https://[::1]/x")),
            ("https://me:word@a.example/x", Some("https://a.example/x")),
            ("/x", None),
        ] {
            let forms = url_forms(url);
            assert_eq!((forms[0].as_str(), forms.get(1).map(String::as_str)), (url, other));
        }
    }

    #[test]
    fn key_of_a_standard_webhook_is_base64() {
        assert_eq!(KeyForm::Base64.key("whsec_AQI="), Some(vec![1, 2]));
        assert_eq!(KeyForm::Base64.key("AQI"), Some(vec![1, 2]));
        assert_eq!(KeyForm::Base64.key("no base64"), None);
        assert_eq!(KeyForm::Text.key("whsec_x"), Some(b"whsec_x".to_vec()));
    }
}
