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
    ConfigKey::new(URL, ConfigType::String, "The URL that takes the records, by POST.").required().valid_if(Validator::Checked(url_error)),
    ConfigKey::new(SECRET, ConfigType::Password, "The secret that signs the requests, as Standard Webhooks has it: whsec_ and base64.").required().valid_if(Validator::Checked(secret_error)),
    ConfigKey::new(OLD_SECRET, ConfigType::Password, "The former secret. Requests are signed with both while the receiver changes it.").valid_if(Validator::Checked(secret_error)),
    ConfigKey::new(OLD_SECRET_UNTIL, ConfigType::Long, "Until when the former secret signs, in milliseconds from 1970.").importance(Importance::Low),
    ConfigKey::new(SENDS_KEY, ConfigType::Boolean, "Whether requests have the record's key in the header ottla-key, percent-encoded.").with_default("false"),
    ConfigKey::new(GIVE_UP, ConfigType::Long, "For how many milliseconds a record is sent again and again before it becomes a dead letter.").with_default("86400000").valid_if(Validator::AtLeast(0)),
    ConfigKey::new(TIMEOUT, ConfigType::Int, "How many milliseconds the server may take to answer.").with_default("15000").valid_if(Validator::AtLeast(1)).importance(Importance::Low),
];

/// Variables such as `${env:URL}` have their values only in the task.
fn url_error(url: &str) -> Option<String> {
    let is_url = url.contains("${") || url.starts_with("http://") || url.starts_with("https://");
    (!is_url).then(|| "https://HOST/PATH would be right".to_owned())
}

fn secret_error(secret: &str) -> Option<String> {
    let is_right = secret.contains("${") || is_secret(secret);
    (!is_right).then(|| "whsec_ and 24 to 64 bytes in base64 would be right".to_owned())
}
