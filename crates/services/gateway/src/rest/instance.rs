//! The settings of a consumer instance.

use std::time::Duration;

use serde_json::Value;

use super::error::RestError;
use super::format::Format;

/// The longest name of an instance, which is part of its URL.
const NAME_MAX: usize = 249;

/// The limits of `consumer.instance.timeout.ms`.
const INSTANCE_TIMEOUT_MIN: Duration = Duration::from_secs(1);
const INSTANCE_TIMEOUT_MAX: Duration = Duration::from_secs(3600);

/// What `POST /consumers/GROUP` asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstanceSettings {
    /// Its name, unless the proxy is to choose one.
    pub name: Option<String>,
    /// The format of records.
    pub format: Format,
    /// Where a group without committed offsets begins: `earliest`, `latest` or `none`.
    pub offset_reset: String,
    /// Whether the next request for records commits those of the last one.
    pub auto_commit: bool,
    /// A request for records waits for so many bytes.
    pub fetch_min_bytes: usize,
    /// The longest time that it waits.
    pub request_timeout: Duration,
    /// The instance is dropped after this time without a request.
    pub instance_timeout: Duration,
}

impl Default for InstanceSettings {
    fn default() -> Self {
        Self {
            name: None,
            format: Format::Binary,
            offset_reset: "latest".to_owned(),
            auto_commit: true,
            fetch_min_bytes: 1,
            request_timeout: Duration::from_secs(1),
            instance_timeout: Duration::from_secs(300),
        }
    }
}

impl InstanceSettings {
    /// Reads the body, which may be empty. Settings of Kafka's clients that the proxy does not have are ignored.
    ///
    /// # Errors
    ///
    /// A setting is wrong.
    pub fn read(body: &Value) -> Result<Self, RestError> {
        let mut settings = Self::default();
        if let Some(name) = text(body, "name") {
            if name.is_empty() || name.len() > NAME_MAX {
                return Err(wrong("name", &name, "1 to 249 characters"));
            }
            settings.name = Some(name);
        }
        if let Some(name) = text(body, "format") {
            let expected = "binary, json, avro, jsonschema or protobuf";
            settings.format = Format::of(&name).ok_or_else(|| wrong("format", &name, expected))?;
        }
        if let Some(reset) = text(body, "auto.offset.reset") {
            let known = ["earliest", "latest", "none"].contains(&reset.to_ascii_lowercase().as_str());
            if !known {
                return Err(wrong("auto.offset.reset", &reset, "earliest, latest or none"));
            }
            settings.offset_reset = reset.to_ascii_lowercase();
        }
        if let Some(enabled) = text(body, "auto.commit.enable") {
            let read = enabled.to_ascii_lowercase().parse();
            settings.auto_commit =
                read.map_err(|_| wrong("auto.commit.enable", &enabled, "true or false"))?;
        }
        if let Some(bytes) = number(body, "fetch.min.bytes")? {
            settings.fetch_min_bytes = usize::try_from(bytes).unwrap_or(1);
        }
        if let Some(time) = number(body, "consumer.request.timeout.ms")? {
            settings.request_timeout = Duration::from_millis(u64::try_from(time).unwrap_or(1000));
        }
        if let Some(time) = number(body, "consumer.instance.timeout.ms")? {
            settings.instance_timeout = match u64::try_from(time) {
                Ok(time) => Duration::from_millis(time).clamp(INSTANCE_TIMEOUT_MIN, INSTANCE_TIMEOUT_MAX),
                Err(_) => settings.instance_timeout,
            };
        }
        Ok(settings)
    }
}

fn wrong(name: &str, value: &str, expected: &str) -> RestError {
    RestError::new(RestError::SETTING, format!("Invalid value {value} for {name}: it must be {expected}"))
}

/// A setting as text, which may also be a number or a boolean.
fn text(body: &Value, name: &str) -> Option<String> {
    match &body[name] {
        Value::Null => None,
        Value::String(text) => Some(text.trim().to_owned()),
        other => Some(other.to_string()),
    }
}

/// A number; -1 stands for the default.
fn number(body: &Value, name: &str) -> Result<Option<i64>, RestError> {
    let Some(value) = text(body, name) else { return Ok(None) };
    let number = value.parse().ok().filter(|number| *number >= -1);
    number.map(Some).ok_or_else(|| wrong(name, &value, "a number, or -1 for the default"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn settings_may_be_strings() {
        let body = json!({
            "format": "avro", "auto.offset.reset": "Earliest", "auto.commit.enable": "false", "fetch.min.bytes": "100",
            "consumer.request.timeout.ms": 11000, "consumer.instance.timeout.ms": 10,
            "topic.metadata.refresh.interval.ms": 100
        });
        let expected = InstanceSettings {
            name: None,
            format: Format::Avro,
            offset_reset: "earliest".to_owned(),
            auto_commit: false,
            fetch_min_bytes: 100,
            request_timeout: Duration::from_secs(11),
            instance_timeout: Duration::from_secs(1),
        };
        assert_eq!(InstanceSettings::read(&body), Ok(expected));
        assert_eq!(InstanceSettings::read(&Value::Null), Ok(InstanceSettings::default()));
        assert_eq!(InstanceSettings::read(&json!({"fetch.min.bytes": -1})), Ok(InstanceSettings::default()));
    }

    #[test]
    fn wrong_settings_are_named() {
        for (body, name) in [
            (json!({"fetch.min.bytes": -10}), "fetch.min.bytes"),
            (json!({"format": "xml"}), "format"),
            (json!({"auto.offset.reset": "first"}), "auto.offset.reset"),
            (json!({"auto.commit.enable": 1}), "auto.commit.enable"),
            (json!({"name": ""}), "name"),
        ] {
            let error = InstanceSettings::read(&body).unwrap_err();
            assert_eq!(error.code(), 42_204);
            assert!(error.to_string().contains(&format!("for {name}")), "{error}");
        }
    }
}
