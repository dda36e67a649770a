//! The settings that all converters with a schema registry share.

use ottla_client::schema_registry::{Part, SubjectStrategy};
use ottla_connect_data::json::LongNumbers;

/// How the id of a schema is found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Registration {
    /// A new schema is registered: `auto.register.schemas`.
    New,
    /// The subject's latest schema is used, whatever the record's: `use.latest.version`.
    Latest,
    /// The schema must have been registered before.
    Known,
}

/// All settings but those of the registry and of the language.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Options {
    pub(super) registration: Registration,
    /// `normalize.schemas`
    pub(super) normalizes: bool,
    /// `ottla.allow.incompatible`: whether a subject without a compatibility of its own gets `NONE` when a schema needs that.
    pub(super) allows_incompatible: bool,
    /// `key.subject.name.strategy` or `value.subject.name.strategy`
    pub(super) strategy: SubjectStrategy,
    /// `schemas.cache.config`: how many schemas are remembered, for each direction.
    pub(super) cache_size: usize,
}

/// Keys with the only value that is followed without Java.
pub(super) type Fixed = [(&'static str, &'static str)];

/// Those of all converters.
const FIXED: &Fixed = &[
    ("generalized.sum.type.support", "false"),
    ("schema.backup.enabled", "false"),
    ("propagate.schema.tags", "false"),
    ("use.schema.id", "-1"),
    ("use.schema.guid", ""),
    ("use.latest.with.metadata", ""),
    ("rule.executors", ""),
    ("rule.actions", ""),
    ("context.name.strategy", "io.confluent.kafka.serializers.context.NullContextNameStrategy"),
    ("key.schema.id.serializer", "io.confluent.kafka.serializers.schema.id.PrefixSchemaIdSerializer"),
    ("value.schema.id.serializer", "io.confluent.kafka.serializers.schema.id.PrefixSchemaIdSerializer"),
];

/// Keys that have no effect but with this value. They do too little to need Java.
const WITHOUT_EFFECT: &Fixed = &[
    ("latest.cache.ttl.sec", "-1"),
    ("allow.optional.map.keys", "false"),
    ("avro.remove.java.properties", "false"),
];

/// The keys that are set and have no effect.
pub(super) fn keys_without_effect<'a>(setting: &dyn Fn(&str) -> Option<&'a str>) -> Vec<&'static str> {
    WITHOUT_EFFECT.iter().filter(|(key, value)| differs(setting(key), value)).map(|(key, _)| *key).collect()
}

fn differs(set: Option<&str>, value: &str) -> bool {
    set.map(str::trim).is_some_and(|set| !set.is_empty() && !set.eq_ignore_ascii_case(value))
}

/// `ottla.long.numbers`, of which a language has `fail` and one other value.
pub(super) fn long_numbers<'a>(
    setting: &dyn Fn(&str) -> Option<&'a str>,
    other: &str,
) -> Result<LongNumbers, String> {
    let value = setting(LongNumbers::KEY).map_or("fail", str::trim);
    let is_known = |mode: &LongNumbers| *mode == LongNumbers::Fail || value.eq_ignore_ascii_case(other);
    let wrong = || format!("{}={value} is invalid; expected fail or {other}", LongNumbers::KEY);
    value.parse().ok().filter(is_known).ok_or_else(wrong)
}

const STRATEGIES: [&str; 2] = ["key.subject.name.strategy", "value.subject.name.strategy"];

/// The first setting that only Confluent's own class can follow. `fixed` are the keys of the language.
pub(super) fn java_key<'a>(fixed: &Fixed, setting: &dyn Fn(&str) -> Option<&'a str>) -> Option<&'static str> {
    let is_other = |(key, value): &&(&'static str, &str)| differs(setting(key), value);
    let is_own_class = |key: &&&'static str| {
        let class = setting(key).map(str::trim).filter(|class| !class.is_empty());
        class.is_some_and(|class| SubjectStrategy::of(class).is_none())
    };
    let found = FIXED.iter().chain(fixed).find(is_other).map(|(key, _)| *key);
    found.or_else(|| STRATEGIES.iter().find(is_own_class).copied())
}

/// Whether a setting is true.
///
/// # Errors
///
/// It is neither true nor false.
pub(super) fn is_true<'a>(
    setting: &dyn Fn(&str) -> Option<&'a str>,
    key: &str,
    default: bool,
) -> Result<bool, String> {
    let value = setting(key).map(str::trim).filter(|value| !value.is_empty());
    match value.map(str::to_ascii_lowercase).as_deref() {
        None => Ok(default),
        Some("true") => Ok(true),
        Some("false") => Ok(false),
        Some(other) => Err(format!("{key}={other} is invalid; expected true or false")),
    }
}

impl Options {
    /// Reads the settings of keys or of values. `fixed` are the keys of the language that have only one value here.
    ///
    /// # Errors
    ///
    /// One is wrong, or only Java can follow it.
    pub(super) fn read<'a>(
        part: Part,
        fixed: &Fixed,
        setting: &dyn Fn(&str) -> Option<&'a str>,
    ) -> Result<Self, String> {
        if let Some(key) = java_key(fixed, setting) {
            let value = setting(key).unwrap_or_default();
            return Err(format!("{key}={value} needs Java: set ottla.runtime=java in the connector"));
        }
        let strategy = setting(STRATEGIES[usize::from(part == Part::Value)]).map(str::trim);
        let cache_size = setting("schemas.cache.config").map_or(Ok(1000), |size| {
            let size = size.trim();
            size.parse().map_err(|_| format!("schemas.cache.config={size} is invalid; expected a number"))
        });
        let is_true = |key: &str, default: bool| is_true(setting, key, default);
        let registration =
            match (is_true("auto.register.schemas", true)?, is_true("use.latest.version", false)?) {
                (true, _) => Registration::New,
                (false, true) => Registration::Latest,
                (false, false) => Registration::Known,
            };
        Ok(Self {
            registration,
            normalizes: is_true("normalize.schemas", false)?,
            allows_incompatible: is_true("ottla.allow.incompatible", false)?,
            strategy: strategy.and_then(SubjectStrategy::of).unwrap_or_default(),
            cache_size: cache_size?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(pairs: &[(&str, &'static str)]) -> Result<Options, String> {
        Options::read(Part::Value, &[("discard.type.doc.default", "false")], &|key| {
            pairs.iter().find(|(known, _)| *known == key).map(|(_, value)| *value)
        })
    }

    #[test]
    fn registering_goes_before_the_latest_version() {
        let registration = |pairs: &[(&str, &'static str)]| read(pairs).unwrap().registration;
        let (off, latest) = (("auto.register.schemas", "false"), ("use.latest.version", "true"));
        assert_eq!(registration(&[]), Registration::New);
        assert_eq!(registration(&[latest]), Registration::New);
        assert_eq!(registration(&[off, latest]), Registration::Latest);
        assert_eq!(registration(&[off]), Registration::Known);
    }

    #[test]
    fn wrong_settings_are_named() {
        for (key, value, error) in [
            ("use.latest.version", "yes", "use.latest.version=yes is invalid; expected true or false"),
            ("schemas.cache.config", "x", "schemas.cache.config=x is invalid; expected a number"),
            (
                "discard.type.doc.default",
                "true",
                "discard.type.doc.default=true needs Java: set ottla.runtime=java in the connector",
            ),
            (
                "value.subject.name.strategy",
                "a.B",
                "value.subject.name.strategy=a.B needs Java: set ottla.runtime=java in the connector",
            ),
        ] {
            assert_eq!(read(&[(key, value)]), Err(error.to_owned()));
        }
    }

    #[test]
    fn defaults_that_are_written_out_need_no_java() {
        let class = "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy";
        let options =
            read(&[("use.schema.id", "-1"), ("rule.executors", " "), ("value.subject.name.strategy", class)]);
        assert_eq!(options.unwrap().strategy, SubjectStrategy::TopicRecordName);
    }
}
