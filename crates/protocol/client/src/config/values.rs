//! The configured values of a client, checked against its tables of keys, with defaults for the others.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_link::Security;

use super::error::ConfigError;
use super::key::{Form, Key, milliseconds};
use super::providers::ConfigProviders;
use super::security;

/// Checked values for the keys of some tables.
#[derive(Debug, Clone)]
pub(crate) struct Values {
    tables: Vec<&'static [Key]>,
    written: BTreeMap<&'static str, String>,
    security: Security,
}

impl Values {
    /// Checks configured values, after resolving their variables and trimming them as Kafka does. Unknown keys are logged, as by
    /// Kafka's clients. If several tables have a key, the last one applies; if a key is set twice, so does the last value.
    pub(crate) fn read<K: AsRef<str>, V: AsRef<str>>(
        tables: &[&'static [Key]],
        entries: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Self, ConfigError> {
        let mut values =
            Self { tables: tables.to_vec(), written: BTreeMap::new(), security: Security::default() };
        let entries: Vec<(K, V)> = entries.into_iter().collect();
        let entries = entries.iter().map(|(name, value)| (name.as_ref(), value.as_ref()));
        let providers = ConfigProviders::new(entries.clone())?;
        for (name, value) in entries.clone() {
            let Some(key) = values.find(name) else {
                tracing::info!(key = name, "configuration was supplied but is not a known setting");
                continue;
            };
            if key.form == Form::Ignored {
                continue;
            }
            let value = providers
                .resolve(value)
                .map_err(|unknown| ConfigError::new(key.name, value, unknown.to_string()))?;
            // As Java's `trim` does: control characters and spaces, but no other white space.
            let value = value.trim_matches(|letter| letter <= ' ');
            key.check(value).map_err(|expected| ConfigError::new(key.name, value, expected))?;
            values.written.insert(key.name, value.to_owned());
        }
        let protocol = values.text("security.protocol").unwrap_or_default();
        values.security = security::read(protocol, &|name| {
            let Some((_, value)) = entries.clone().rfind(|(written, _)| *written == name) else {
                return Ok(None);
            };
            // The configured value may contain a secret besides the variable, so the error hides it.
            let value = providers
                .resolve(value)
                .map_err(|unknown| ConfigError::new(name, "[hidden]", unknown.to_string()))?;
            Ok(Some(value.trim().to_owned()))
        })?;
        Ok(values)
    }

    /// Encryption and authentication.
    pub(crate) fn security(&self) -> &Security {
        &self.security
    }

    fn find(&self, name: &str) -> Option<&'static Key> {
        self.tables.iter().rev().find_map(|table| table.iter().find(|key| key.name == name))
    }

    /// Whether a table has the key.
    pub(crate) fn is_known(&self, name: &str) -> bool {
        self.find(name).is_some()
    }

    /// Whether the key is set.
    pub(crate) fn is_written(&self, name: &str) -> bool {
        self.written.contains_key(name)
    }

    /// The value as text; `None` is null.
    ///
    /// # Panics
    /// If no table has the key.
    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        let Some(key) = self.find(name) else { panic!("{name} is in no table") };
        self.written.get(name).map(String::as_str).or(key.default)
    }

    /// The value of a numeric key. Null counts as 0; other texts cannot occur after the check.
    pub(crate) fn number(&self, name: &str) -> i64 {
        self.text(name).and_then(|text| text.trim().parse().ok()).unwrap_or(0)
    }

    /// The value as a size or count; negative values count as 0.
    pub(crate) fn size(&self, name: &str) -> usize {
        usize::try_from(self.number(name)).unwrap_or(0)
    }

    /// The value of a key in milliseconds.
    pub(crate) fn duration(&self, name: &str) -> Duration {
        milliseconds(self.number(name))
    }

    /// The value of a boolean key.
    pub(crate) fn boolean(&self, name: &str) -> bool {
        self.text(name).is_some_and(|text| text.trim().eq_ignore_ascii_case("true"))
    }

    /// The elements of a list, trimmed and without empty ones.
    pub(crate) fn list(&self, name: &str) -> Vec<&str> {
        let texts = self.text(name).unwrap_or_default().split(',').map(str::trim);
        texts.filter(|text| !text.is_empty()).collect()
    }

    /// The error for a value that is well-formed but not allowed.
    pub(crate) fn wrong(&self, name: &'static str, expected: impl Into<String>) -> ConfigError {
        ConfigError::new(name, self.text(name).unwrap_or("null"), expected)
    }
}
