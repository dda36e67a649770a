//! The settings of a task.

use std::fmt::Write as _;
use std::time::Duration;

use md5::{Digest as _, Md5};
use ottla_connect_core::{KeyValues, TaskContext, TaskError};
use ottla_connect_data::topics::Settings;
use ottla_http::{HttpClient, HttpOptions, Proxy};

use super::address::is_public;
use super::keys::{GIVE_UP, KEYS, OLD_SECRET, OLD_SECRET_UNTIL, SECRET, SENDS_KEY, TIMEOUT, URL};
use super::signature::Signer;
use crate::http::masking::client;

/// The longest answer. Only its beginning is ever shown.
const ANSWER_BYTES_MAX: u64 = 1 << 20;

/// Settings with these beginnings change keys, and so the lanes of records.
const KEY_SETTINGS: [&str; 3] = ["key.converter", "predicates", "transforms"];

pub(super) struct WebhookSettings {
    pub(super) client: HttpClient,
    pub(super) sends_key: bool,
    pub(super) signer: Signer,
    pub(super) give_up: Duration,
    /// The longest time for a request.
    pub(super) limit: Duration,
    /// Changes with the lanes of records.
    pub(super) tag: String,
}

impl WebhookSettings {
    pub(super) fn read(context: &TaskContext) -> Result<Self, TaskError> {
        let values = KeyValues::new(KEYS, &context.settings)?;
        let limit = Duration::from_millis(values.number(TIMEOUT));
        let options = HttpOptions {
            connect_limit: limit,
            answer_limit: limit,
            answer_bytes_max: ANSWER_BYTES_MAX,
            allows: if context.allows_private_addresses { HttpOptions::default().allows } else { is_public },
            proxy: Proxy::Environment,
            ..HttpOptions::default()
        };
        let client = client(URL, values.text(URL), options)?;
        let until_ms: u64 = values.number(OLD_SECRET_UNTIL);
        let old = values.optional(OLD_SECRET).map(|secret| (secret, until_ms / 1000));
        let signer = Signer::new(values.text(SECRET), old);
        let no_secret =
            || TaskError::Stop(format!("{SECRET}: the variable does not contain a Standard Webhooks secret"));
        Ok(Self {
            client,
            sends_key: values.is_true(SENDS_KEY),
            signer: signer.ok_or_else(no_secret)?,
            give_up: Duration::from_millis(values.number(GIVE_UP)),
            limit,
            tag: tag_of(&context.settings),
        })
    }
}

fn tag_of(settings: &Settings) -> String {
    let mut text = String::new();
    for (key, value) in settings {
        if KEY_SETTINGS.iter().any(|beginning| key.starts_with(beginning)) {
            let _ = writeln!(text, "{key}={value}");
        }
    }
    Md5::digest(text)[..4].iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tag_changes_with_the_keys_of_records() {
        let tag = |pairs: &[(&str, &str)]| {
            tag_of(&pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect())
        };
        let plain = tag(&[("key.converter", "A"), ("webhook.url", "x")]);
        assert_eq!((plain.len(), &plain), (8, &tag(&[("key.converter", "A"), ("webhook.url", "y")])));
        assert_ne!(plain, tag(&[("key.converter", "B")]));
        assert_ne!(plain, tag(&[("key.converter", "A"), ("transforms", "x")]));
    }
}
