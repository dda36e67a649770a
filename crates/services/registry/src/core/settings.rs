//! Configurations and modes of subjects, of contexts and of the whole registry.

use serde_json::{Map, Value, json};

use super::metadata::{Metadata, RuleSet};
use super::record::{Key, Record};
use super::state::State;
use super::subject::Subject;
use crate::error::ApiError;
use ottla_schema::Policy;

/// The compatibility level: which earlier versions a new version is checked against, and in which direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Level {
    /// No check.
    None,
    /// The new schema reads data of the latest version.
    #[default]
    Backward,
    /// The new schema reads data of all versions.
    BackwardTransitive,
    /// The latest version reads data of the new schema.
    Forward,
    /// All versions read data of the new schema.
    ForwardTransitive,
    /// Both directions, with the latest version.
    Full,
    /// Both directions, with all versions.
    FullTransitive,
}

/// The mode, which limits what clients may change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Mode {
    /// Clients may change everything, but not choose ids.
    #[default]
    ReadWrite,
    /// Clients may not change subjects.
    ReadOnly,
    /// As read-only, even for subjects with another mode.
    ReadOnlyOverride,
    /// Clients import schemas with their ids from another registry.
    Import,
    /// As import, for the whole registry.
    Forward,
}

const LEVELS: [(Level, &str); 7] = [
    (Level::None, "NONE"),
    (Level::Backward, "BACKWARD"),
    (Level::BackwardTransitive, "BACKWARD_TRANSITIVE"),
    (Level::Forward, "FORWARD"),
    (Level::ForwardTransitive, "FORWARD_TRANSITIVE"),
    (Level::Full, "FULL"),
    (Level::FullTransitive, "FULL_TRANSITIVE"),
];
const MODES: [(Mode, &str); 5] = [
    (Mode::ReadWrite, "READWRITE"),
    (Mode::ReadOnly, "READONLY"),
    (Mode::ReadOnlyOverride, "READONLY_OVERRIDE"),
    (Mode::Import, "IMPORT"),
    (Mode::Forward, "FORWARD"),
];

impl Level {
    /// The level with this name, in upper or lower case.
    pub fn of(word: &str) -> Option<Self> {
        LEVELS.iter().find(|(_, name)| name.eq_ignore_ascii_case(word)).map(|(level, _)| *level)
    }

    /// Its name.
    pub fn name(self) -> &'static str {
        LEVELS.iter().find(|(level, _)| *level == self).map_or("", |(_, name)| name)
    }

    pub(super) fn is_transitive(self) -> bool {
        matches!(self, Self::BackwardTransitive | Self::ForwardTransitive | Self::FullTransitive)
    }
}

impl Mode {
    /// The mode with this name, in upper or lower case.
    pub fn of(word: &str) -> Option<Self> {
        MODES.iter().find(|(_, name)| name.eq_ignore_ascii_case(word)).map(|(mode, _)| *mode)
    }

    /// Its name.
    pub fn name(self) -> &'static str {
        MODES.iter().find(|(mode, _)| *mode == self).map_or("", |(_, name)| name)
    }
}

/// The attributes of a configuration in Confluent's order, with the names that they have in records and replies.
const ATTRIBUTES: [&str; 13] = [
    "alias",
    "aliasForDeks",
    "normalize",
    "validateFields",
    "validateNewSchemas",
    "validateRules",
    "compatibilityLevel",
    "compatibilityPolicy",
    "compatibilityGroup",
    "defaultMetadata",
    "overrideMetadata",
    "defaultRuleSet",
    "overrideRuleSet",
];

impl State {
    /// The scopes whose settings apply to a subject: the subject itself, its context, the whole registry, and
    /// the context `.__GLOBAL`.
    fn scopes(subject: &Subject) -> impl Iterator<Item = Option<Subject>> {
        let everywhere = Subject { context: ".__GLOBAL".to_owned(), name: String::new() };
        [Some(subject.clone()), Some(subject.whole_context()), None, Some(everywhere)].into_iter()
    }

    /// An attribute from the nearest scope that sets it.
    pub(super) fn attribute(&self, subject: &Subject, name: &str) -> Option<&Value> {
        let mut configs = Self::scopes(subject).filter_map(|scope| self.configs.get(&scope));
        configs.find_map(|config| config.get(name).filter(|value| !value.is_null()))
    }

    pub(super) fn flag(&self, subject: &Subject, name: &str) -> bool {
        self.attribute(subject, name).and_then(Value::as_bool).unwrap_or(false)
    }

    /// The compatibility level of a subject, from the nearest scope with a configuration. If that has no level, the default applies.
    pub fn level(&self, subject: &Subject) -> Level {
        let config = Self::scopes(subject).find_map(|scope| self.configs.get(&scope));
        let level = config.and_then(|config| config.get("compatibilityLevel")).and_then(Value::as_str);
        level.and_then(Level::of).unwrap_or(self.server_level)
    }

    pub(super) fn policy(&self, subject: &Subject) -> Policy {
        let policy = self.attribute(subject, "compatibilityPolicy").and_then(Value::as_str);
        if policy == Some("LENIENT") { Policy::Lenient } else { Policy::Strict }
    }

    /// The mode of a subject.
    pub fn mode(&self, subject: &Subject) -> Mode {
        let global = self.modes.get(&None).copied();
        if let Some(mode @ (Mode::ReadOnlyOverride | Mode::Forward)) = global {
            return mode;
        }
        Self::scopes(subject).find_map(|scope| self.modes.get(&scope).copied()).unwrap_or_default()
    }

    /// Refuses changes of a read-only subject.
    pub(super) fn check_writable(&self, subject: &Subject) -> Result<Mode, ApiError> {
        match self.mode(subject) {
            mode @ (Mode::ReadOnly | Mode::ReadOnlyOverride) => Err(ApiError::not_permitted(format!(
                "subject '{subject}' is in mode {} and cannot be changed",
                mode.name()
            ))),
            mode => Ok(mode),
        }
    }

    /// Refuses to configure a read-only scope; `None` is the whole registry.
    fn check_configurable(&self, subject: Option<&Subject>) -> Result<(), ApiError> {
        match subject {
            Some(subject) => self.check_writable(subject).map(drop),
            None => match self.modes.get(&None) {
                Some(mode @ (Mode::ReadOnly | Mode::ReadOnlyOverride)) => Err(ApiError::not_permitted(
                    format!("the registry is in mode {} and cannot be configured", mode.name()),
                )),
                _ => Ok(()),
            },
        }
    }

    /// `GET /config`
    ///
    /// # Errors
    ///
    /// The subject has no configuration, and `default_to_global` is not set.
    pub fn config(&self, subject: Option<&Subject>, default_to_global: bool) -> Result<Value, ApiError> {
        let own = self.configs.get(&subject.cloned());
        let Some(subject) = subject else {
            let mut config = own.cloned().unwrap_or_default();
            config.entry("compatibilityLevel").or_insert_with(|| json!(self.server_level.name()));
            return Ok(ordered(&config));
        };
        if default_to_global {
            let mut config = Map::new();
            for name in ATTRIBUTES {
                self.attribute(subject, name).map(|value| config.insert(name.to_owned(), value.clone()));
            }
            config.insert("compatibilityLevel".to_owned(), json!(self.level(subject).name()));
            return Ok(ordered(&config));
        }
        own.map(ordered).ok_or_else(|| {
            let hint = "use defaultToGlobal=true to get the effective value";
            ApiError::new(
                40408,
                format!("subject '{subject}' has no compatibility configuration of its own; {hint}"),
            )
        })
    }

    /// `PUT /config`: changes only the attributes in the request; `null` removes one.
    ///
    /// # Errors
    ///
    /// A value is invalid, or the scope is read-only.
    pub fn put_config(
        &self,
        subject: Option<&Subject>,
        request: &Map<String, Value>,
    ) -> Result<Vec<Record>, ApiError> {
        self.check_configurable(subject)?;
        let mut config = self.configs.get(&subject.cloned()).cloned().unwrap_or_default();
        for (key, value) in request {
            // The name is `compatibility` in requests, and `compatibilityLevel` in replies and records.
            let key = if key == "compatibility" { "compatibilityLevel" } else { key };
            if !ATTRIBUTES.contains(&key) {
                continue;
            }
            if value.is_null() {
                config.shift_remove(key);
            } else {
                config.insert(key.to_owned(), checked(key, value)?);
            }
        }
        let mut value = Map::new();
        subject.map(|subject| value.insert("subject".to_owned(), json!(subject.to_string())));
        if let Value::Object(config) = ordered(&config) {
            value.extend(config);
        }
        Ok(vec![Record { key: Key::Config(subject.cloned()), value: Some(Value::Object(value)) }])
    }

    /// `DELETE /config`: returns the deleted configuration.
    ///
    /// # Errors
    ///
    /// The subject has no configuration or is read-only.
    pub fn delete_config(&self, subject: Option<&Subject>) -> Result<(Vec<Record>, Value), ApiError> {
        self.check_configurable(subject)?;
        let config = self.config(subject, false);
        let config = config.map_err(|error| ApiError::new(40401, error.message))?;
        Ok((vec![Record::tombstone(Key::Config(subject.cloned()))], config))
    }

    /// `GET /mode`
    ///
    /// # Errors
    ///
    /// The subject has no mode, and `default_to_global` is not set.
    pub fn own_mode(&self, subject: Option<&Subject>, default_to_global: bool) -> Result<Mode, ApiError> {
        match (self.modes.get(&subject.cloned()), subject) {
            (Some(mode), _) => Ok(*mode),
            (None, None) => Ok(Mode::default()),
            (None, Some(subject)) if default_to_global => Ok(self.mode(subject)),
            (None, Some(subject)) => {
                let hint = "use defaultToGlobal=true to get the effective value";
                Err(ApiError::new(40409, format!("subject '{subject}' has no mode of its own; {hint}")))
            }
        }
    }

    /// `PUT /mode`
    ///
    /// # Errors
    ///
    /// The mode is unknown, or it is IMPORT and the scope has schemas.
    pub fn put_mode(
        &self,
        subject: Option<&Subject>,
        word: &str,
        is_forced: bool,
    ) -> Result<Vec<Record>, ApiError> {
        let names: Vec<&str> = MODES.iter().map(|(_, name)| *name).collect();
        let unknown =
            || ApiError::new(42204, format!("the mode '{word}' is not one of {}", names.join(", ")));
        let mode = Mode::of(word).ok_or_else(unknown)?;
        if subject.is_some() && matches!(mode, Mode::Forward | Mode::ReadOnlyOverride) {
            return Err(ApiError::new(
                42204,
                format!("the mode {word} applies only to the whole registry, not to a subject"),
            ));
        }
        let mut records = Vec::new();
        if mode == Mode::Import && self.modes.get(&subject.cloned()) != Some(&mode) {
            let is_within = |candidate: &Subject| match subject {
                None => true,
                Some(subject) if subject.name.is_empty() => subject.context == candidate.context,
                Some(subject) => subject == candidate,
            };
            for subject in self.subjects.keys().filter(|candidate| is_within(candidate)) {
                if self.live(subject).next().is_some() && !is_forced {
                    let hint = "delete them first, or repeat with force=true";
                    return Err(ApiError::not_permitted(format!(
                        "'{subject}' has schemas, so it cannot be set to mode IMPORT; {hint}"
                    )));
                }
                if self.live(subject).next().is_none() {
                    let gone =
                        |version| Record::tombstone(Key::Schema { subject: (**subject).clone(), version });
                    records.extend(self.all(subject).map(|(version, _)| gone(version)));
                    let value = json!({"subject": subject.to_string()});
                    records.push(Record { key: Key::ClearSubject((**subject).clone()), value: Some(value) });
                }
            }
        }
        let mut value = Map::new();
        subject.map(|subject| value.insert("subject".to_owned(), json!(subject.to_string())));
        value.insert("mode".to_owned(), json!(mode.name()));
        records.push(Record { key: Key::Mode(subject.cloned()), value: Some(Value::Object(value)) });
        Ok(records)
    }

    /// `DELETE /mode`: returns the deleted mode. With `is_recursive`, the subjects of a context lose their modes, too.
    ///
    /// # Errors
    ///
    /// The subject has no mode.
    pub fn delete_mode(
        &self,
        subject: Option<&Subject>,
        is_recursive: bool,
    ) -> Result<(Vec<Record>, Mode), ApiError> {
        let mode = self.own_mode(subject, false).map_err(|error| ApiError::new(40401, error.message))?;
        let mut records = vec![Record::tombstone(Key::Mode(subject.cloned()))];
        if is_recursive {
            let below = |other: &&Option<Subject>| match (subject, other) {
                (None, Some(_)) => true,
                (Some(subject), Some(other)) => {
                    subject.name.is_empty() && subject.context == other.context && !other.name.is_empty()
                }
                _ => false,
            };
            records.extend(
                self.modes.keys().filter(below).map(|other| Record::tombstone(Key::Mode(other.clone()))),
            );
        }
        Ok((records, mode))
    }
}

fn ordered(config: &Map<String, Value>) -> Value {
    let known = ATTRIBUTES.iter().filter_map(|name| Some(((*name).to_owned(), config.get(*name)?.clone())));
    Value::Object(known.collect())
}

fn checked(key: &str, value: &Value) -> Result<Value, ApiError> {
    let word = value.as_str().unwrap_or_default();
    match key {
        "compatibilityLevel" => {
            let names: Vec<&str> = LEVELS.iter().map(|(_, name)| *name).collect();
            let unknown = || {
                ApiError::new(42203, format!("the compatibility {value} is not one of {}", names.join(", ")))
            };
            Ok(json!(Level::of(word).ok_or_else(unknown)?.name()))
        }
        "compatibilityPolicy" => match word.to_uppercase().as_str() {
            policy @ ("STRICT" | "LENIENT") => Ok(json!(policy)),
            _ => Err(ApiError::new(
                42203,
                format!("the compatibilityPolicy {value} is neither STRICT nor LENIENT"),
            )),
        },
        "alias" | "compatibilityGroup" if value.is_string() => Ok(value.clone()),
        "alias" | "compatibilityGroup" => Err(ApiError::bad_request(format!("'{key}' must be a string"))),
        "defaultMetadata" | "overrideMetadata" => {
            Ok(Metadata::read(Some(value))?.map_or(Value::Null, |metadata| metadata.to_json()))
        }
        "defaultRuleSet" | "overrideRuleSet" => {
            Ok(RuleSet::read(Some(value))?.map_or(Value::Null, |rules| rules.to_json()))
        }
        _ if value.is_boolean() => Ok(value.clone()),
        _ => Err(ApiError::bad_request(format!("'{key}' must be true or false"))),
    }
}
