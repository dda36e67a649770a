//! Settings of transforms that have no effect. Java ignores them, so configurations that have them must go on working.

use ottla_connect_data::topics::Settings;

use super::TRANSFORMS;
use crate::plugins::{is_name_of, names};

/// What the runtime reads of each transform.
const COMMON: [&str; 4] = ["type", "predicate", "negate", "plugin.version"];

/// Keys of older versions of Kafka and Debezium, each with its successor.
const REPLACED: [(&str, &str); 4] = [
    ("blacklist", "exclude"),
    ("whitelist", "include"),
    ("delete.handling.mode", "delete.tombstone.handling.mode"),
    ("drop.tombstones", "delete.tombstone.handling.mode"),
];

/// The keys that no transform reads, each with a sentence for the user.
pub(super) fn unused_settings(settings: &Settings) -> Vec<(String, String)> {
    let unused = |key: &String| {
        let remedy = remedy(settings, key.strip_prefix("transforms.")?)?;
        Some((key.clone(), format!("{key} has no effect: {remedy}")))
    };
    settings.keys().filter_map(unused).collect()
}

/// What to do about a key, which begins with the name of its transform; none if it has an effect.
fn remedy(settings: &Settings, key: &str) -> Option<String> {
    let owners = names(settings, "transforms")
        .filter_map(|name| Some((name, key.strip_prefix(name)?.strip_prefix('.')?)));
    let Some((name, own)) = owners.max_by_key(|(name, _)| name.len()) else {
        // One warning stands for all keys of a transform.
        return key.strip_suffix(".type").map(|name| format!("add {name} to the setting transforms"));
    };
    let class = settings.get(&format!("transforms.{name}.type"))?.trim();
    let transform = TRANSFORMS.iter().find(|known| is_name_of(known.class, class, ""))?;
    let is_known = |key: &str| transform.keys.iter().any(|known| known.name == key);
    if COMMON.contains(&own) || is_known(own) {
        return None;
    }
    Some(match REPLACED.iter().find(|(old, new)| *old == own && is_known(new)) {
        Some((_, new)) => format!("set transforms.{name}.{new} instead"),
        None => format!("{class} has no such setting; correct or remove it"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plugins::tests::settings;

    #[test]
    fn old_misspelt_and_unlisted_keys() {
        let unused = unused_settings(&settings([
            ("transforms", "a, a.b"),
            ("transforms.a.type", "org.apache.kafka.connect.transforms.ReplaceField$Value"),
            ("transforms.a.blacklist", "card"),
            ("transforms.a.renames", "x:y"),
            ("transforms.a.b.type", "RegexRouter"),
            ("transforms.a.b.regex", "x"),
            ("transforms.a.b.replace", "y"),
            ("transforms.mask.type", "MaskField"),
            ("transforms.mask.fields", "card"),
        ]));
        let mut texts: Vec<&str> = unused.iter().map(|(_, text)| &**text).collect();
        texts.sort_unstable();
        let expected = [
            "transforms.a.b.replace has no effect: RegexRouter has no such setting; correct or remove it",
            "transforms.a.blacklist has no effect: set transforms.a.exclude instead",
            "transforms.mask.type has no effect: add mask to the setting transforms",
        ];
        assert_eq!(texts, expected);
    }
}
