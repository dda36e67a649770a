//! Settings of a connector that are accepted, and have no effect.

use ottla_connect_data::json::LongNumbers;
use ottla_connect_data::topics::Settings;

use crate::plugins::names;
use crate::{BuiltIn, ConfigKey};

/// The declared keys without effect that the settings give another value than their default.
pub fn changed_without_effect(keys: &[ConfigKey], settings: &Settings) -> Vec<String> {
    let is_changed = |key: &&ConfigKey| {
        let is_default = |value: &str| {
            key.default_text().is_some_and(|default| value.trim().eq_ignore_ascii_case(default))
        };
        settings.get(key.name).is_some_and(|value| !is_default(value))
    };
    keys.iter().filter(|key| !key.has_effect()).filter(is_changed).map(|key| key.name.to_owned()).collect()
}

/// A sentence for each setting without effect.
pub fn settings_without_effect(built_in: &BuiltIn, connector: &Settings, worker: &Settings) -> Vec<String> {
    let own = (built_in.checks.without_effect)(connector).into_iter();
    let mut found: Vec<String> = own.map(|key| format!("{key} has no effect in this connector")).collect();
    for (key, value) in connector {
        if let Some(cause) = cause(key, connector).filter(|_| worker.get(key) != Some(value)) {
            found.push(format!("{key} has no effect, since {cause}"));
        }
    }
    found
}

/// Why the runtime does not read a setting of a converter, a transform or a predicate.
fn cause(key: &str, connector: &Settings) -> Option<String> {
    for prefix in ["key.converter", "value.converter", "header.converter"] {
        if below(key, prefix).is_some_and(|key| key != LongNumbers::KEY) && !connector.contains_key(prefix) {
            return Some(format!(
                "{prefix} is not set: the worker's converter applies, with its own settings"
            ));
        }
    }
    ["transforms", "predicates"].into_iter().find_map(|list| {
        let rest = below(key, list)?;
        let is_listed = names(connector, list).any(|name| below(rest, name).is_some());
        (!is_listed).then(|| format!("this name is not listed in the setting {list}"))
    })
}

/// What follows a prefix and its dot.
fn below<'a>(key: &'a str, prefix: &str) -> Option<&'a str> {
    key.strip_prefix(prefix)?.strip_prefix('.')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Checks;
    use crate::plugins::tests::{PLUGINS, settings};

    #[test]
    fn settings_of_absent_converters_and_transforms() {
        let checks = Checks { without_effect: |_| vec!["threads".to_owned()], ..Checks::NONE };
        let built_in = BuiltIn { checks, ..PLUGINS.connectors[0] };
        let worker = settings([("key.converter.schemas.enable", "false")]);
        let connector = settings([
            ("key.converter.schemas.enable", "false"),
            ("value.converter.schemas.enable", "true"),
            ("header.converter", "JsonConverter"),
            ("header.converter.schemas.enable", "true"),
            ("transforms", "row"),
            ("transforms.row.type", "a"),
            ("transforms.rows.type", "b"),
        ]);
        assert_eq!(
            settings_without_effect(&built_in, &connector, &worker),
            [
                "threads has no effect in this connector",
                "value.converter.schemas.enable has no effect, since value.converter is not set: the worker's converter applies, \
                 with its own settings",
                "transforms.rows.type has no effect, since this name is not listed in the setting transforms"
            ]
        );
    }
}
