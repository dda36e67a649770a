//! The values of a task's settings, with the defaults of the table that declares them.

use std::str::FromStr;

use ottla_connect_core::{ConfigKey, DefaultValue, TaskError};
use ottla_connect_data::topics::Settings;

/// How the documentation of a key begins that is accepted and ignored.
const NO_EFFECT: &str = "No effect here";

/// The keys without effect that the settings give another value than their default.
pub(crate) fn without_effect(keys: &[ConfigKey], settings: &Settings) -> Vec<String> {
    let is_changed = |key: &&ConfigKey| match (settings.get(key.name), key.default) {
        (Some(value), DefaultValue::Value(default)) => !value.trim().eq_ignore_ascii_case(default),
        (value, _) => value.is_some(),
    };
    let ignored = keys.iter().filter(|key| key.documentation.starts_with(NO_EFFECT));
    ignored.filter(is_changed).map(|key| key.name.to_owned()).collect()
}

/// Settings that suit their declarations.
#[derive(Debug, Clone, Copy)]
pub(crate) struct KeyValues<'a> {
    keys: &'static [ConfigKey],
    settings: &'a Settings,
}

impl<'a> KeyValues<'a> {
    /// Checks settings again, since variables have values only in the task.
    pub(crate) fn new(keys: &'static [ConfigKey], settings: &'a Settings) -> Result<Self, TaskError> {
        let error = |key: &ConfigKey| match (settings.get(key.name), key.default) {
            (Some(value), _) => key.error(value),
            (None, DefaultValue::Required) => Some(format!("{} is missing", key.name)),
            (None, _) => None,
        };
        let errors: Vec<String> = keys.iter().filter_map(error).collect();
        if errors.is_empty() { Ok(Self { keys, settings }) } else { Err(TaskError::Stop(errors.join("; "))) }
    }

    /// The value as it was set, with spaces at its ends, or the default.
    pub(crate) fn raw(&self, name: &str) -> &'a str {
        let key = self.keys.iter().find(|key| key.name == name);
        debug_assert!(key.is_some(), "{name} is not declared");
        let default = match key.map(|key| key.default) {
            Some(DefaultValue::Value(value)) => value,
            _ => "",
        };
        self.settings.get(name).map_or(default, String::as_str)
    }

    /// The value or the default; empty without both.
    pub(crate) fn text(&self, name: &str) -> &'a str {
        self.raw(name).trim()
    }

    /// The value or the default, if it is not empty.
    pub(crate) fn optional(&self, name: &str) -> Option<&'a str> {
        Some(self.text(name)).filter(|value| !value.is_empty())
    }

    /// A number.
    pub(crate) fn number<T: FromStr + Default>(&self, name: &str) -> T {
        self.text(name).parse().unwrap_or_default()
    }

    /// Whether the value is `true`.
    pub(crate) fn is_true(&self, name: &str) -> bool {
        self.text(name).eq_ignore_ascii_case("true")
    }

    /// The parts of a list.
    pub(crate) fn list(&self, name: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        self.text(name).split(',').map(str::trim).filter(|part| !part.is_empty())
    }
}
