//! The settings of webhooks out.

use ottla_connect_core::{ConfigKey, ConfigType, ConnectorClass, ConnectorKind, Importance, Validator};

use super::signature::is_secret;

/// The class of the connector, which is our own.
pub const CLASS_NAME: &str = "io.ottla.connect.webhook.WebhookSinkConnector";
/// Where the records go.
pub const URL: &str = "webhook.url";
/// The secret that signs.
pub const SECRET: &str = "webhook.secret";
/// The secret before, which signs as well until [`OLD_SECRET_UNTIL`].
pub const OLD_SECRET: &str = "webhook.secret.old";
/// A time in milliseconds from 1970.
pub const OLD_SECRET_UNTIL: &str = "webhook.secret.old.until.ms";
/// Whether requests have the key of their record.
pub const SENDS_KEY: &str = "webhook.send.key";
pub(super) const GIVE_UP: &str = "webhook.give.up.ms";
pub(super) const TIMEOUT: &str = "webhook.timeout.ms";

/// The connector as the runtime knows it.
pub(super) const CLASS: ConnectorClass = ConnectorClass {
    class: CLASS_NAME,
    kind: ConnectorKind::Sink,
    version: env!("CARGO_PKG_VERSION"),
    keys: KEYS,
    needs_java: |_| None,
};

#[rustfmt::skip]
pub(super) const KEYS: &[ConfigKey] = &[
    ConfigKey::new(URL, ConfigType::String, "The URL to which the sink sends records in POST requests.").required().valid_if(Validator::Checked(url_error)),
    ConfigKey::new(SECRET, ConfigType::Password, "The secret that signs each request, in the Standard Webhooks format: whsec_ followed by Base64 text.").required().valid_if(Validator::Checked(secret_error)),
    ConfigKey::new(OLD_SECRET, ConfigType::Password, "The previous secret during a secret rotation. Requests are signed with both secrets, so that the receiver has time to switch.").valid_if(Validator::Checked(secret_error)),
    ConfigKey::new(OLD_SECRET_UNTIL, ConfigType::Long, "The time, in milliseconds since the Unix epoch, until which requests are also signed with webhook.secret.old.").importance(Importance::Low),
    ConfigKey::new(SENDS_KEY, ConfigType::Boolean, "Whether requests include the percent-encoded record key in the header ottla-key.").with_default("false"),
    ConfigKey::new(GIVE_UP, ConfigType::Long, "Time in milliseconds during which the sink retries a record before it writes the record to the dead-letter topic.").with_default("86400000").valid_if(Validator::AtLeast(0)),
    ConfigKey::new(TIMEOUT, ConfigType::Int, "Maximum time in milliseconds that the sink waits for a response.").with_default("15000").valid_if(Validator::AtLeast(1)).importance(Importance::Low),
];

/// Variables such as `${env:URL}` have their values only in the task.
fn url_error(url: &str) -> Option<String> {
    let is_url = url.contains("${") || url.starts_with("http://") || url.starts_with("https://");
    (!is_url).then(|| "expected https://HOST/PATH".to_owned())
}

fn secret_error(secret: &str) -> Option<String> {
    let is_right = secret.contains("${") || is_secret(secret);
    (!is_right).then(|| "expected whsec_ followed by 24 to 64 bytes in base64".to_owned())
}
