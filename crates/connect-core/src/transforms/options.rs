//! The settings of one transform or predicate.

use std::collections::BTreeSet;

use ottla_connect_data::topics::Settings;
use ottla_java::regex::{JavaRegex, Replacement, UnknownGroup};

use super::failure::SettingError;
use crate::config_key::{ConfigKey, ConfigType, DefaultValue};

/// Settings that have been checked against their definitions.
pub(super) struct Options<'a> {
    settings: &'a Settings,
    /// What stands before the names, such as `transforms.route.`.
    prefix: &'a str,
    keys: &'static [ConfigKey],
}

/// What is wrong beyond the single settings: the key and the cause.
pub(super) type Problem = (&'static str, String);

impl<'a> Options<'a> {
    pub(super) fn check(
        settings: &'a Settings,
        prefix: &'a str,
        keys: &'static [ConfigKey],
    ) -> Result<Self, Vec<SettingError>> {
        let options = Self { settings, prefix, keys };
        let errors: Vec<_> = keys.iter().filter_map(|key| options.error(key)).collect();
        if errors.is_empty() { Ok(options) } else { Err(errors) }
    }

    fn error(&self, key: &ConfigKey) -> Option<SettingError> {
        let name = format!("{}{}", self.prefix, key.name);
        let problem = match self.settings.get(&name) {
            // The message names the setting, too.
            Some(value) => key.error(value)?.replacen(
                &format!("for configuration {}:", key.name),
                &format!("for configuration {name}:"),
                1,
            ),
            None if key.default == DefaultValue::Required => {
                format!("Missing required configuration \"{name}\" which has no default value.")
            }
            None => return None,
        };
        Some(SettingError { key: name, problem })
    }

    pub(super) fn refuse(&self, (key, problem): Problem) -> Vec<SettingError> {
        vec![SettingError { key: format!("{}{key}", self.prefix), problem }]
    }

    /// The text of a setting or of its default.
    pub(super) fn text(&self, key: &str) -> Option<&'a str> {
        let default = || match self.keys.iter().find(|known| known.name == key)?.default {
            DefaultValue::Value(value) => Some(value),
            DefaultValue::Required | DefaultValue::None => None,
        };
        self.settings.get(&format!("{}{key}", self.prefix)).map(|text| text.trim()).or_else(default)
    }

    /// The text of a setting that is required or has a default.
    pub(super) fn given(&self, key: &str) -> &'a str {
        self.text(key).unwrap_or_default()
    }

    pub(super) fn flag(&self, key: &str) -> bool {
        self.given(key).eq_ignore_ascii_case("true")
    }

    pub(super) fn list(&self, key: &str) -> Vec<String> {
        items(self.given(key)).map(str::to_owned).collect()
    }

    /// The entries of a list, each once.
    pub(super) fn distinct(&self, key: &str) -> Vec<String> {
        let mut known = BTreeSet::new();
        self.list(key).into_iter().filter(|item| known.insert(item.clone())).collect()
    }
}

/// The parts of a list as Kafka splits it.
pub(super) fn items(list: &str) -> impl Iterator<Item = &str> {
    let list = list.trim();
    list.split(',').map(str::trim).filter(move |_| !list.is_empty())
}

/// `replace.null.with.default`, which most transforms have.
pub(super) const REPLACE_NULL: ConfigKey = ConfigKey::new(
    "replace.null.with.default",
    ConfigType::Boolean,
    "Whether the default of a field stands for a null.",
)
.with_default("true");

/// Whether a text is a regular expression.
pub(super) fn regex_error(value: &str) -> Option<String> {
    JavaRegex::new(value).err().map(|error| format!("Invalid regex: {error}"))
}

/// For text that must not be empty.
pub(super) fn empty_error(value: &str) -> Option<String> {
    value.is_empty().then(|| "String must be non-empty".to_owned())
}

/// For lists that must have entries.
pub(super) fn empty_list_error(value: &str) -> Option<String> {
    if items(value).next().is_none() { Some("Empty list".to_owned()) } else { empty_entry_error(value) }
}

/// For lists whose entries must not be empty.
pub(super) fn empty_entry_error(value: &str) -> Option<String> {
    items(value).any(str::is_empty).then(|| "Entries of the list must not be empty".to_owned())
}

/// Text that a regular expression matches as a whole, and what replaces its first match.
#[derive(Debug)]
pub(super) struct Renaming {
    whole: JavaRegex,
    anywhere: JavaRegex,
    replacement: Replacement,
}

impl Renaming {
    pub(super) fn new(pattern: &str, replacement: &str) -> Result<Self, String> {
        let compile = |pattern: &str| JavaRegex::new(pattern).map_err(|error| error.to_string());
        let anywhere = compile(pattern)?;
        let replacement = Replacement::new(replacement, &anywhere, UnknownGroup::Refused);
        let replacement = replacement.map_err(|error| error.to_string())?;
        Ok(Self { whole: whole(pattern)?, anywhere, replacement })
    }

    /// The new text, or none if the expression does not match. One that takes too long does not match.
    pub(super) fn apply(&self, text: &str) -> Option<String> {
        let is_match = self.whole.is_match(text).unwrap_or(false);
        is_match.then(|| self.anywhere.replace_first(text, &self.replacement).ok()).flatten()
    }
}

/// An expression that must match a text from its start to its end.
pub(super) fn whole(pattern: &str) -> Result<JavaRegex, String> {
    JavaRegex::new(&format!("\\A(?:{pattern})\\z")).map_err(|error| error.to_string())
}
