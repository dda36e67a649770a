//! The built-in classes, and the choice of the runtime.

use ottla_connect_data::full_class;
use ottla_connect_data::topics::Settings;

use crate::config_key::ConfigKey;
use crate::{BuiltIn, RUNTIME};

/// What a connector does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConnectorKind {
    /// It writes to topics.
    Source,
    /// It reads topics.
    Sink,
}

/// A built-in connector.
#[derive(Debug, Clone, Copy)]
pub struct ConnectorClass {
    /// The Java class whose settings, records and offsets it has.
    pub class: &'static str,
    /// What it does.
    pub kind: ConnectorKind,
    /// The version of the Java class that it follows.
    pub version: &'static str,
    /// Its own settings.
    pub keys: &'static [ConfigKey],
    /// The setting that only the Java class can follow, if there is one.
    pub needs_java: fn(&Settings) -> Option<String>,
}

/// A converter besides those of `ottla-connect-data`.
#[derive(Debug, Clone, Copy)]
pub struct ConverterClass {
    /// The Java class that it follows.
    pub class: &'static str,
    /// The first key that only the Java class can follow, if there is one. The argument returns the converter's settings.
    pub java_key: JavaKey,
}

/// See [`ConverterClass::java_key`].
pub type JavaKey = for<'a> fn(&dyn Fn(&str) -> Option<&'a str>) -> Option<&'static str>;

/// All that is built in.
#[derive(Debug, Clone, Copy)]
pub struct Plugins {
    /// The connectors.
    pub connectors: &'static [BuiltIn],
    /// Converters besides those of `ottla-connect-data`.
    pub converters: &'static [ConverterClass],
    /// Classes of transforms.
    pub transforms: &'static [&'static str],
    /// Classes of predicates.
    pub predicates: &'static [&'static str],
}

/// Where a connector runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Runtime {
    /// In this process.
    Ottla,
    /// In Apache's worker.
    Java {
        /// The setting that is the reason, as `KEY=VALUE`.
        reason: String,
    },
}

impl ConnectorKind {
    /// The name in answers.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Source => "source",
            Self::Sink => "sink",
        }
    }
}

/// Whether a name is that of a class: with its package, without it, or also without the ending.
pub(crate) fn is_name_of(class: &str, name: &str, ending: &str) -> bool {
    let simple = class.rsplit('.').next().unwrap_or(class);
    class == name || simple == name || simple.strip_suffix(ending) == Some(name)
}

/// The names in a setting such as `transforms`.
pub(crate) fn names<'a>(settings: &'a Settings, key: &str) -> impl Iterator<Item = &'a str> {
    let list = settings.get(key).map_or("", String::as_str);
    list.split(',').map(str::trim).filter(|name| !name.is_empty())
}

impl Plugins {
    /// The class of a connector by its full name, or its short one such as `FileStreamSink`.
    pub fn connector(&self, name: &str) -> Option<&'static ConnectorClass> {
        self.built_in(name).map(|connector| &connector.class)
    }

    /// The same with the way to start its tasks.
    pub fn built_in(&self, name: &str) -> Option<&'static BuiltIn> {
        self.connectors.iter().find(|connector| is_name_of(connector.class.class, name.trim(), "Connector"))
    }

    /// The runtime of a connector with these settings: Java, if a class is not built in or a setting needs
    /// it.
    pub fn runtime(&self, settings: &Settings) -> Runtime {
        match self.java_reason(settings) {
            Some(reason) => Runtime::Java { reason },
            None => Runtime::Ottla,
        }
    }

    fn java_reason(&self, settings: &Settings) -> Option<String> {
        let reason = |key: &str| Some(format!("{key}={}", settings.get(key).map_or("", String::as_str)));
        let setting = |key: &str| settings.get(key).map(|value| value.trim());
        if setting(RUNTIME) == Some("java") {
            return reason(RUNTIME);
        }
        let class = setting("connector.class").and_then(|name| self.connector(name));
        let Some(class) = class else { return reason("connector.class") };
        for key in ["key.converter", "value.converter", "header.converter"] {
            let Some(name) = setting(key) else { continue };
            let own = |own: &str| settings.get(&format!("{key}.{own}")).map(String::as_str);
            match self.converters.iter().find(|converter| converter.class == name) {
                Some(converter) => {
                    if let Some(own) = (converter.java_key)(&own) {
                        return reason(&format!("{key}.{own}"));
                    }
                }
                None if full_class(name).is_none() => return reason(key),
                None => {}
            }
        }
        for (list, classes) in [("transforms", self.transforms), ("predicates", self.predicates)] {
            for name in names(settings, list) {
                let key = format!("{list}.{name}.type");
                if setting(&key).is_none_or(|class| !classes.iter().any(|known| is_name_of(known, class, "")))
                {
                    return reason(&key);
                }
            }
        }
        (class.needs_java)(settings)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::config_key::ConfigType;
    use crate::{Checks, StartTask, TaskError};

    const SINK: ConnectorClass = ConnectorClass {
        class: "org.apache.kafka.connect.file.FileStreamSinkConnector",
        kind: ConnectorKind::Sink,
        version: "4.3.1",
        keys: &[
            ConfigKey::new("file", ConfigType::String, "The file."),
            ConfigKey::new("password", ConfigType::Password, "A secret.").with_default("x"),
        ],
        needs_java: |settings| settings.get("odd").map(|value| format!("odd={value}")),
    };

    const SOURCE: ConnectorClass = ConnectorClass {
        class: "org.apache.kafka.connect.file.FileStreamSourceConnector",
        kind: ConnectorKind::Source,
        ..SINK
    };

    pub(crate) const PLUGINS: Plugins = Plugins {
        connectors: &[
            BuiltIn {
                class: SINK,
                start: StartTask::Sink(|_| Box::pin(async { Err(TaskError::Stop(String::new())) })),
                checks: Checks::NONE,
            },
            BuiltIn {
                class: SOURCE,
                start: StartTask::Source(|_| Box::pin(async { Err(TaskError::Stop(String::new())) })),
                checks: Checks::NONE,
            },
        ],
        converters: &[ConverterClass {
            class: "io.confluent.connect.avro.AvroConverter",
            java_key: |setting| setting("odd").map(|_| "odd"),
        }],
        transforms: &["org.apache.kafka.connect.transforms.InsertField$Value"],
        predicates: &[],
    };

    pub(crate) fn settings<const N: usize>(pairs: [(&str, &str); N]) -> Settings {
        pairs.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn runtime_follows_the_first_setting_that_needs_java() {
        let reason = |pairs: [(&str, &str); 3]| {
            let mut settings = settings(pairs);
            settings.insert("connector.class".to_owned(), "FileStreamSink".to_owned());
            match PLUGINS.runtime(&settings) {
                Runtime::Ottla => String::new(),
                Runtime::Java { reason } => reason,
            }
        };
        let none = ("a", "b");
        assert_eq!(reason([none, ("value.converter", "JsonConverter"), ("file", "x")]), "");
        assert_eq!(reason([none, ("value.converter", "io.confluent.connect.avro.AvroConverter"), none]), "");
        let avro = ("value.converter", "io.confluent.connect.avro.AvroConverter");
        assert_eq!(reason([none, avro, ("value.converter.odd", "1")]), "value.converter.odd=1");
        assert_eq!(reason([none, none, ("value.converter", "x.Y")]), "value.converter=x.Y");
        assert_eq!(reason([none, none, ("ottla.runtime", "java")]), "ottla.runtime=java");
        assert_eq!(reason([none, none, ("odd", "1")]), "odd=1");
        let insert = "org.apache.kafka.connect.transforms.InsertField$Value";
        assert_eq!(reason([none, ("transforms", "a"), ("transforms.a.type", insert)]), "");
        assert_eq!(
            reason([none, ("transforms", "a, b"), ("transforms.a.type", insert)]),
            "transforms.b.type="
        );
        let unknown = settings([("connector.class", "com.mongodb.Source")]);
        let reason = "connector.class=com.mongodb.Source".to_owned();
        assert_eq!(PLUGINS.runtime(&unknown), Runtime::Java { reason });
    }
}
