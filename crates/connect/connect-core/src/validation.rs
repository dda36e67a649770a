//! Checking settings, with answers as those of Apache's worker.

use ottla_connect_data::topics::Settings;
use serde_json::{Value, json};

use crate::common_keys::{COMMON_KEYS, SINK_KEYS, SOURCE_KEYS};
use crate::config_key::{ConfigKey, ConfigType, DefaultValue};
use crate::transforms::Chain;
use crate::{ConnectorClass, ConnectorKind, Plugins};

/// The settings of a connector, checked.
#[derive(Debug, Clone)]
pub struct Validation {
    class: &'static str,
    /// One for each setting that the connector knows, in the order of their declaration.
    pub settings: Vec<CheckedSetting>,
    /// What the connector would not handle rightly, although it can run.
    pub warnings: Vec<String>,
    /// Why the other system does not suit the connector.
    unsuitable: Option<String>,
}

/// A setting with its value and what is wrong with it.
#[derive(Debug, Clone)]
pub struct CheckedSetting {
    /// Its definition.
    pub key: &'static ConfigKey,
    /// The value that counts, which may be the default.
    pub value: Option<String>,
    /// What is wrong.
    pub errors: Vec<String>,
}

impl Plugins {
    /// Checks the settings of a built-in connector.
    pub fn validate(class: &'static ConnectorClass, settings: &Settings) -> Validation {
        let mut checked: Vec<CheckedSetting> = keys_of(class).map(|key| check(key, settings)).collect();
        if class.kind == ConnectorKind::Sink {
            check_topics(&mut checked, settings);
        }
        check_transforms(&mut checked, settings);
        Validation { class: class.class, settings: checked, warnings: Vec::new(), unsuitable: None }
    }
}

/// The settings of a connector: those that all have, and its own.
pub(crate) fn keys_of(class: &'static ConnectorClass) -> impl Iterator<Item = &'static ConfigKey> {
    let of_kind = match class.kind {
        ConnectorKind::Source => SOURCE_KEYS,
        ConnectorKind::Sink => SINK_KEYS,
    };
    COMMON_KEYS.iter().chain(of_kind).chain(class.keys)
}

/// A sink reads listed topics or those that match an expression, but not its own dead letters.
fn check_topics(checked: &mut [CheckedSetting], settings: &Settings) {
    let value = |key: &str| settings.get(key).map_or("", |value| value.trim());
    let (topics, expression) = (value("topics"), value("topics.regex"));
    let dead_letters = value("errors.deadletterqueue.topic.name");
    let (keys, error) = match (topics.is_empty(), expression.is_empty()) {
        (true, true) => {
            (&["topics", "topics.regex"][..], "Must configure one of topics or topics.regex".to_owned())
        }
        (false, false) => (
            &["topics", "topics.regex"][..],
            "topics and topics.regex are mutually exclusive options, but both are set.".to_owned(),
        ),
        _ if !dead_letters.is_empty() && topics.split(',').any(|topic| topic.trim() == dead_letters) => (
            &["topics"][..],
            format!(
                "The DLQ topic '{dead_letters}' may not be included in the list of topics ('topics=[{topics}]') consumed by the connector"
            ),
        ),
        _ => return,
    };
    for setting in checked.iter_mut().filter(|setting| keys.contains(&setting.key.name)) {
        setting.errors.push(error.clone());
    }
}

/// Settings of transforms and predicates are no settings of the connector, so their errors stand at the list with their names.
fn check_transforms(checked: &mut [CheckedSetting], settings: &Settings) {
    let Err(errors) = Chain::read(settings) else { return };
    if let Some(list) = checked.iter_mut().find(|setting| setting.key.name == "transforms") {
        list.errors.extend(errors.iter().map(ToString::to_string));
    }
}

fn check(key: &'static ConfigKey, settings: &Settings) -> CheckedSetting {
    let value =
        settings.get(key.name).map(|value| value.trim()).or_else(|| key.default_text()).map(str::to_owned);
    CheckedSetting { key, value, errors: key.error_in(settings, key.name).into_iter().collect() }
}

/// The message with which Apache's worker refuses a connector after these errors.
pub fn invalid_settings(errors: &[&str]) -> String {
    format!(
        "Connector configuration is invalid and contains the following {} error(s):\n{}\n\
         You can also find the above list of errors at the endpoint `/connector-plugins/{{connectorType}}/config/validate`",
        errors.len(),
        errors.join("\n")
    )
}

impl Validation {
    /// Notes why the other system does not suit the connector. Tools for Apache's worker look for errors at a setting, and Debezium
    /// has these at the address.
    pub fn refuse(&mut self, cause: String) {
        let place = |name: &&str| self.settings.iter().position(|setting| setting.key.name == *name);
        if let Some(place) = ["database.hostname", "connection.url", "connector.class"].iter().find_map(place)
        {
            self.settings[place].errors.push(cause.clone());
        }
        self.unsuitable = Some(cause);
    }

    /// All errors.
    pub fn errors(&self) -> impl Iterator<Item = &str> {
        self.settings.iter().flat_map(|setting| &setting.errors).map(String::as_str)
    }

    /// The message with which a connector is refused, if there are errors.
    pub fn refusal(&self) -> Option<String> {
        let errors: Vec<&str> = self.errors().collect();
        (!errors.is_empty()).then(|| invalid_settings(&errors))
    }

    /// The answer to `PUT /connector-plugins/CLASS/config/validate`.
    pub fn to_json(&self) -> Value {
        let mut groups: Vec<&str> = Vec::new();
        for (group, _) in self.settings.iter().filter_map(|setting| setting.key.group) {
            if !groups.contains(&group) {
                groups.push(group);
            }
        }
        let config = |setting: &CheckedSetting| json!({"definition": definition(setting.key), "value": setting.to_json()});
        let configs: Vec<Value> = self.settings.iter().map(config).collect();
        let count = self.errors().count();
        let mut answer =
            json!({"name": self.class, "error_count": count, "groups": groups, "configs": configs});
        if !self.warnings.is_empty() {
            answer["warnings"] = json!(self.warnings);
        }
        if let Some(cause) = &self.unsuitable {
            answer["refusal"] = json!(cause);
        }
        answer
    }
}

impl CheckedSetting {
    fn to_json(&self) -> Value {
        json!({
            "name": self.key.name,
            "value": shown(self.key, self.value.as_deref()),
            "recommended_values": self.key.recommended,
            "errors": self.errors,
            "visible": true,
        })
    }
}

/// The definition of a setting in answers.
pub(crate) fn definition(key: &ConfigKey) -> Value {
    json!({
        "name": key.name,
        "type": key.kind.name(),
        "required": key.default == DefaultValue::Required,
        "default_value": shown(key, key.default_text()),
        "importance": key.importance.name(),
        "documentation": key.documentation,
        "group": key.group.map(|(group, _)| group),
        "order_in_group": key.group.map_or(-1, |(_, order)| i16::from(order)),
        "width": key.width.name(),
        "display_name": key.display_name,
        "dependents": [],
    })
}

fn shown<'a>(key: &ConfigKey, value: Option<&'a str>) -> Option<&'a str> {
    value.map(|value| if key.kind == ConfigType::Password { "[hidden]" } else { value })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plugins::tests::{PLUGINS, settings};

    fn validated(settings: &Settings) -> Validation {
        Plugins::validate(PLUGINS.connector("FileStreamSink").unwrap(), settings)
    }

    #[test]
    fn missing_and_wrong_settings() {
        let validation = validated(&settings([
            ("connector.class", "FileStreamSink"),
            ("topics", "a"),
            ("tasks.max", "0"),
        ]));
        let errors: Vec<&str> = validation.errors().collect();
        assert_eq!(
            errors,
            [
                "Missing required configuration \"name\" which has no default value.",
                "Invalid value 0 for configuration tasks.max: Value must be at least 1"
            ]
        );
        assert!(validation.refusal().unwrap().contains("the following 2 error(s):\nMissing"));
    }

    #[test]
    fn sink_needs_topics() {
        let errors = |pairs: [(&str, &str); 3]| {
            let mut all = settings(pairs);
            all.extend(settings([("name", "a"), ("connector.class", "X")]));
            validated(&all).errors().map(str::to_owned).collect::<Vec<_>>()
        };
        let queue = ("errors.deadletterqueue.topic.name", "b");
        assert_eq!(errors([("topics", "a, c"), queue, ("x", "")]), [""; 0]);
        assert_eq!(errors([("x", ""); 3]), ["Must configure one of topics or topics.regex"; 2]);
        assert!(errors([("topics", "a"), ("topics.regex", "b"), queue])[0].contains("mutually exclusive"));
        assert!(errors([("topics", "a,b"), queue, ("x", "")])[0].contains("The DLQ topic 'b' may not"));
    }

    #[test]
    fn answer_has_the_structure_of_apaches_worker() {
        let validation = validated(&settings([
            ("name", "a"),
            ("connector.class", "X"),
            ("topics", "a"),
            ("password", "hunter2"),
        ]));
        let answer = validation.to_json();
        assert_eq!(answer["error_count"], 0);
        assert_eq!(answer["groups"], json!(["Common", "Transforms", "Predicates", "Error Handling"]));
        assert_eq!(
            answer["configs"][3],
            json!({
                "definition": {
                    "name": "tasks.max", "type": "INT", "required": false, "default_value": "1", "importance": "HIGH",
                    "documentation": "Maximum number of tasks that the connector may run.", "group": "Common", "order_in_group": 4,
                    "width": "SHORT", "display_name": "Tasks max", "dependents": []
                },
                "value": {
                    "name": "tasks.max", "value": "1", "recommended_values": [], "errors": [], "visible": true
                }
            })
        );
        assert!(!answer.to_string().contains("hunter2"), "passwords are hidden");
        assert_eq!(validation.refusal(), None);
    }
}
