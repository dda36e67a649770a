//! The senders whose webhooks need no settings besides the secret. Each is a row of the general form.

use std::time::Duration;

use super::field::Field;
use super::settings::Settings;
use super::signature::{Encoding, Hash, KeyForm, Scheme};

/// How a vendor signs and sends.
#[derive(Debug, PartialEq, Eq)]
pub struct Preset {
    /// Its name on the command line.
    pub name: &'static str,
    /// The vendor's name in messages.
    pub vendor: &'static str,
    /// Where the vendor shows the secret.
    pub secret: &'static str,
    /// Whether the user chooses the secret, and not the vendor.
    pub is_secret_chosen: bool,
    signature: &'static str,
    prefix: &'static str,
    signed: &'static str,
    hash: Hash,
    hash_in: Option<&'static str>,
    encoding: Encoding,
    key: KeyForm,
    time: Option<&'static str>,
    id: &'static str,
    record_key: &'static str,
    /// How long the vendor waits for an answer, less the way there and back.
    pub patience: Duration,
    /// The default of [`Settings::max_bytes`], which the vendor's longest event fits in.
    pub max_bytes: usize,
    /// The default of [`Settings::rate`].
    pub rate: u32,
    /// What a user must know if the vendor does not repeat each event that is refused.
    pub loss_warning: Option<&'static str>,
    /// What the vendor sends to check the URL.
    pub handshake: Handshake,
    /// Whether the answer must be TwiML, the commands to a telephone call.
    pub wants_twiml: bool,
}

/// What a vendor sends to check the URL. It does not become a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Handshake {
    /// Nothing.
    None,
    /// A GET with a token that the user has chosen.
    Subscription,
    /// A signed POST of the type `url_verification`.
    UrlVerification,
    /// A signed POST of the event `endpoint.url_validation`, with a token to sign.
    UrlValidation,
}

/// The longest time that others may take: GitHub waits for 10 seconds and never repeats by itself.
pub(super) const PATIENCE: Duration = Duration::from_secs(9);

/// How old a signature may be, if it has a time.
pub(super) const TOLERANCE: Duration = Duration::from_secs(300);

/// The rate for vendors that may not repeat an event after 429. Only signed events count, so strangers cannot use it.
const RATE_WITHOUT_REPEATS: u32 = 10_000;

/// What most presets have in common.
const COMMON: Preset = Preset {
    name: "",
    vendor: "",
    secret: "",
    is_secret_chosen: false,
    signature: "",
    prefix: "",
    signed: "{body}",
    hash: Hash::Sha256,
    hash_in: None,
    encoding: Encoding::Hex,
    key: KeyForm::Text,
    time: None,
    id: "none",
    record_key: "none",
    patience: PATIENCE,
    max_bytes: Settings::MAX_BYTES,
    rate: Settings::RATE,
    loss_warning: None,
    handshake: Handshake::None,
    wants_twiml: false,
};

/// All presets.
pub const PRESETS: &[Preset] = &[
    Preset {
        name: "stripe",
        vendor: "Stripe",
        secret: "the signing secret of the endpoint, whsec_…",
        signature: "header:stripe-signature[v1]",
        signed: "{header:stripe-signature[t]}.{body}",
        time: Some("header:stripe-signature[t]"),
        id: "id",
        record_key: "data.object.id",
        ..COMMON
    },
    Preset {
        name: "github",
        vendor: "GitHub",
        secret: "the secret that you enter with the URL",
        is_secret_chosen: true,
        signature: "header:x-hub-signature-256[sha256]",
        id: "header:x-github-delivery",
        record_key: "repository.full_name",
        max_bytes: Settings::MAX_BYTES_MAX,
        rate: RATE_WITHOUT_REPEATS,
        loss_warning: Some(
            "GitHub does not retry failed deliveries. After an outage, redeliver them under Recent Deliveries.",
        ),
        ..COMMON
    },
    Preset {
        name: "shopify",
        vendor: "Shopify",
        secret: "the app's client secret, or the one below the list of webhooks",
        signature: "header:x-shopify-hmac-sha256",
        encoding: Encoding::Base64,
        id: "header:x-shopify-webhook-id",
        record_key: "id",
        patience: Duration::from_secs(4),
        ..COMMON
    },
    Preset {
        name: "slack",
        vendor: "Slack",
        secret: "the app's signing secret",
        signature: "header:x-slack-signature[v0]",
        signed: "v0:{header:x-slack-request-timestamp}:{body}",
        time: Some("header:x-slack-request-timestamp"),
        id: "event_id",
        record_key: "team_id",
        patience: Duration::from_millis(2500),
        handshake: Handshake::UrlVerification,
        ..COMMON
    },
    Preset {
        name: "standard",
        vendor: "the sender",
        secret: "the endpoint's signing secret, whsec_…",
        signature: "header:webhook-signature|svix-signature",
        prefix: "v1,",
        signed: "{header:webhook-id|svix-id}.{header:webhook-timestamp|svix-timestamp}.{body}",
        encoding: Encoding::Base64,
        key: KeyForm::Base64,
        time: Some("header:webhook-timestamp|svix-timestamp"),
        id: "header:webhook-id|svix-id",
        ..COMMON
    },
    Preset {
        name: "meta",
        vendor: "Meta",
        secret: "the app's secret",
        signature: "header:x-hub-signature-256[sha256]",
        id: "body",
        record_key: "entry[0].id",
        max_bytes: 3 << 20,
        handshake: Handshake::Subscription,
        ..COMMON
    },
    Preset {
        name: "twilio",
        vendor: "Twilio",
        secret: "the account's auth token",
        signature: "header:x-twilio-signature",
        signed: "{url}{form}",
        hash: Hash::Sha1,
        hash_in: Some("header:x-twilio-webhooks-signature-settings[algorithm]"),
        encoding: Encoding::Base64,
        id: "header:i-twilio-idempotency-token",
        record_key: "form:From",
        rate: RATE_WITHOUT_REPEATS,
        loss_warning: Some(
            "Twilio retries a failed delivery only if the webhook URL in Twilio ends with #rc=3&rp=all.",
        ),
        wants_twiml: true,
        ..COMMON
    },
    Preset {
        name: "zoom",
        vendor: "Zoom",
        secret: "the app's secret token",
        signature: "header:x-zm-signature[v0]",
        signed: "v0:{header:x-zm-request-timestamp}:{body}",
        time: Some("header:x-zm-request-timestamp"),
        id: "body",
        record_key: "payload.object.id",
        patience: Duration::from_millis(2500),
        rate: RATE_WITHOUT_REPEATS,
        handshake: Handshake::UrlValidation,
        ..COMMON
    },
];

/// The preset of this name.
pub fn preset(name: &str) -> Option<&'static Preset> {
    PRESETS.iter().find(|preset| preset.name == name)
}

impl Preset {
    /// How it signs.
    ///
    /// # Panics
    ///
    /// Never: a test reads all rows.
    pub fn scheme(&self) -> Scheme {
        let read = || {
            Ok::<_, super::ParseSchemeError>(Scheme {
                signature: self.signature.parse()?,
                prefix: self.prefix.to_owned(),
                signed: self.signed.parse()?,
                hash: self.hash,
                hash_in: self.hash_in.map(str::parse).transpose()?,
                encoding: self.encoding,
                key: self.key,
                time: self.time.map(str::parse).transpose()?,
                tolerance: TOLERANCE,
            })
        };
        read().expect("the table of presets is right")
    }

    /// Where an event's id is.
    pub fn id(&self) -> Field {
        self.id.parse().unwrap_or(Field::None)
    }

    /// Where the record's key is.
    pub fn record_key(&self) -> Field {
        self.record_key.parse().unwrap_or(Field::None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_rows_can_be_read() {
        for preset in PRESETS {
            preset.scheme();
            for field in [preset.id, preset.record_key] {
                assert_eq!(field.parse::<Field>().map(|read| read.to_string()).as_deref(), Ok(field));
            }
        }
    }
}
