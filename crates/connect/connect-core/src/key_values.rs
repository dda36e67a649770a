//! The values of the settings of a connector, a transform or a predicate, with the defaults of the table that declares them.

use std::cell::RefCell;
use std::str::FromStr;

use ottla_connect_data::topics::Settings;

use crate::{Choice, ConfigKey, DefaultValue, TaskError};

/// A setting that is missing or wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettingError {
    /// The setting, such as `transforms.route.regex`.
    pub key: String,
    /// What is wrong with it.
    pub problem: String,
}

impl std::fmt::Display for SettingError {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{}: {}", self.key, self.problem)
    }
}

impl std::error::Error for SettingError {}

impl From<Vec<SettingError>> for TaskError {
    fn from(errors: Vec<SettingError>) -> Self {
        Self::Stop(errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))
    }
}

/// Settings with the table that declares them. To read a key that the table lacks is a bug, and panics in debug builds.
#[derive(Debug)]
pub struct KeyValues<'a> {
    keys: &'static [ConfigKey],
    settings: &'a Settings,
    /// What stands before the names, such as `transforms.route.`.
    prefix: &'a str,
    /// At most one for each key. Only [`Self::read`] returns them: the other constructors check the settings first.
    errors: RefCell<Vec<SettingError>>,
}

impl<'a> KeyValues<'a> {
    /// Checks the settings of a task again, since variables have values only there.
    ///
    /// # Errors
    ///
    /// All settings that are missing or do not suit their declarations.
    pub fn new(keys: &'static [ConfigKey], settings: &'a Settings) -> Result<Self, TaskError> {
        let error = |key: &ConfigKey| match settings.get(key.name) {
            Some(value) => key.error(value),
            None => (key.default == DefaultValue::Required).then(|| format!("{} is missing", key.name)),
        };
        let errors: Vec<String> = keys.iter().filter_map(error).collect();
        let values = Self { keys, settings, prefix: "", errors: RefCell::default() };
        if errors.is_empty() { Ok(values) } else { Err(TaskError::Stop(errors.join("; "))) }
    }

    /// Checks the settings behind a prefix, with the messages of Apache's worker.
    pub(crate) fn below(
        prefix: &'a str,
        keys: &'static [ConfigKey],
        settings: &'a Settings,
    ) -> Result<Self, Vec<SettingError>> {
        let error = |key: &ConfigKey| {
            let name = format!("{prefix}{}", key.name);
            key.error_in(settings, &name).map(|problem| SettingError { key: name, problem })
        };
        let errors: Vec<_> = keys.iter().filter_map(error).collect();
        if errors.is_empty() {
            Ok(Self { keys, settings, prefix, errors: RefCell::default() })
        } else {
            Err(errors)
        }
    }

    /// Calls `read` with unchecked settings.
    ///
    /// # Errors
    ///
    /// All that `read` has found to be missing or wrong.
    pub fn read<T>(
        keys: &'static [ConfigKey],
        settings: &'a Settings,
        read: impl FnOnce(&Self) -> T,
    ) -> Result<T, Vec<SettingError>> {
        let values = Self { keys, settings, prefix: "", errors: RefCell::default() };
        let (found, errors) = (read(&values), values.errors.take());
        if errors.is_empty() { Ok(found) } else { Err(errors) }
    }

    /// Notes what is wrong with a key, unless it has an error already.
    pub fn wrong(&self, name: &str, problem: String) {
        let (key, mut errors) = (format!("{}{name}", self.prefix), self.errors.borrow_mut());
        if errors.iter().all(|error| error.key != key) {
            errors.push(SettingError { key, problem });
        }
    }

    /// All settings as they were set, for the keys whose names users choose.
    pub const fn all(&self) -> &'a Settings {
        self.settings
    }

    /// The value as it was set, and the default.
    fn find(&self, name: &str) -> (Option<&'a str>, Option<&'a str>) {
        let key = self.keys.iter().find(|key| key.name == name);
        debug_assert!(key.is_some(), "{name} is not declared");
        let set = self.settings.get(&format!("{}{name}", self.prefix));
        (set.map(String::as_str), key.and_then(ConfigKey::default_text))
    }

    /// The value without spaces at its ends, or the default.
    pub fn value(&self, name: &str) -> Option<&'a str> {
        let (set, default) = self.find(name);
        set.map(str::trim).or(default)
    }

    /// The value with spaces at its ends, or the default; empty without both.
    pub fn raw(&self, name: &str) -> &'a str {
        let (set, default) = self.find(name);
        set.or(default).unwrap_or_default()
    }

    /// The same without these spaces.
    pub fn text(&self, name: &str) -> &'a str {
        self.raw(name).trim()
    }

    /// The same, if it is not empty.
    pub fn optional(&self, name: &str) -> Option<&'a str> {
        Some(self.text(name)).filter(|value| !value.is_empty())
    }

    /// The parts of a list that are not empty.
    pub fn list(&self, name: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        self.text(name).split(',').map(str::trim).filter(|part| !part.is_empty())
    }

    /// The value as Debezium takes it: with its spaces, and with the default in place of an empty one.
    pub fn optional_string(&self, name: &str) -> Option<String> {
        let (set, default) = self.find(name);
        set.filter(|value| !value.is_empty()).or(default).map(str::to_owned)
    }

    /// The same; empty without both.
    pub fn string(&self, name: &str) -> String {
        self.optional_string(name).unwrap_or_default()
    }

    /// The same, and an error without both.
    pub fn required(&self, name: &str) -> String {
        self.parse(name, |value| {
            if value.is_empty() { Err("it must be set".to_owned()) } else { Ok(value.to_owned()) }
        })
    }

    /// What `parse` makes of [`Self::string`]. Its error is noted.
    pub fn parse<T: Default>(&self, name: &str, parse: impl FnOnce(&str) -> Result<T, String>) -> T {
        parse(&self.string(name)).unwrap_or_else(|problem| {
            self.wrong(name, problem);
            T::default()
        })
    }

    /// A number; zero if there is none.
    pub fn number<T: FromStr + Default>(&self, name: &str) -> T {
        let wrong = |value: &str| format!("'{value}' is not a non-negative integer");
        self.parse(name, |value| value.trim().parse().map_err(|_| wrong(value)))
    }

    /// Whether the value is `true`, in small or capital letters.
    pub fn is_true(&self, name: &str) -> bool {
        let wrong = |value: &str| format!("'{value}' is not true or false");
        self.parse(name, |value| value.trim().to_ascii_lowercase().parse().map_err(|_| wrong(value)))
    }

    /// The choice that the value names.
    pub fn choice<T: Choice>(&self, name: &str) -> T {
        self.parse(name, T::named)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ConfigType;
    use crate::plugins::tests::settings;

    const KEYS: &[ConfigKey] = &[
        ConfigKey::new("host", ConfigType::String, "").required(),
        ConfigKey::new("port", ConfigType::Int, "").with_default("3306"),
        ConfigKey::new("mark", ConfigType::String, "").with_default("."),
        ConfigKey::new("tls", ConfigType::Boolean, "").with_default("false"),
    ];

    #[test]
    fn defaults_come_from_the_table() {
        let all = settings([("host", " a "), ("mark", ""), ("tls", "TRUE")]);
        let values = KeyValues::new(KEYS, &all).unwrap();
        assert_eq!((values.text("host"), values.raw("host")), ("a", " a "));
        assert_eq!((values.number::<u16>("port"), values.is_true("tls")), (3306, true));
        assert_eq!((values.value("mark"), values.optional("mark")), (Some(""), None));
        assert_eq!(values.string("mark"), ".");
    }

    #[test]
    fn errors_of_each_constructor() {
        let all = settings([("port", "x"), ("a.host", "h"), ("a.port", "y")]);
        let checked = "host is missing; Invalid value x for configuration port: Not a number of type INT";
        assert_eq!(KeyValues::new(KEYS, &all).unwrap_err(), TaskError::Stop(checked.to_owned()));
        let below = "a.port: Invalid value y for configuration a.port: Not a number of type INT";
        assert_eq!(KeyValues::below("a.", KEYS, &all).unwrap_err()[0].to_string(), below);
        let errors = KeyValues::read(KEYS, &all, |values| {
            values.required("host");
            if values.number::<u16>("port") == 0 {
                values.wrong("port", "it must be at least 1".to_owned());
            }
        });
        let read = "host: it must be set; port: 'x' is not a non-negative integer";
        assert_eq!(TaskError::from(errors.unwrap_err()), TaskError::Stop(read.to_owned()));
    }

    #[test]
    #[cfg(debug_assertions)]
    #[should_panic(expected = "user is not declared")]
    fn undeclared_key() {
        KeyValues::new(KEYS, &settings([("host", "a")])).unwrap().text("user");
    }
}
