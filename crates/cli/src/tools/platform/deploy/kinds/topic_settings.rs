//! The settings of a topic: their units, and which changes of them lose records.

use std::collections::BTreeMap;

use ottla_client::admin::{ConfigEntry, ConfigSource};
use ottla_residency::{PLACEMENT, Region};

pub(super) type Settings = BTreeMap<String, String>;

/// The cluster sets these by itself, and they are true only there.
const OF_CLUSTER: [&str; 4] = [
    "ottla.origin",
    "ottla.partitioned.like",
    "leader.replication.throttled.replicas",
    "follower.replication.throttled.replicas",
];

const DURATIONS: [(&str, u64); 4] = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000)];
const SIZES: [(&str, u64); 4] = [("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)];

/// jiff reads no more days than this.
const DAYS_MAX: u64 = 1_000_000;

/// The settings that the topic itself has.
pub(super) fn overrides(entries: &[ConfigEntry]) -> Settings {
    let own = entries.iter().filter(|entry| {
        entry.source == ConfigSource::DynamicTopicConfig && !OF_CLUSTER.contains(&entry.name.as_str())
    });
    own.map(|entry| (entry.name.to_string(), entry.value.as_deref().unwrap_or_default().to_owned())).collect()
}

/// Whether the broker reads two values as the same. It reports them in its own spelling.
pub(super) fn is_same(one: &str, other: &str) -> bool {
    let items = |text: &str| Vec::from_iter(text.split(',').map(|item| item.trim().to_owned()));
    let number =
        |text: &str| text.trim().parse::<f64>().ok().filter(|_| one.contains('.') || other.contains('.'));
    let is_boolean = ["true", "false"].contains(&other) || ["true", "false"].contains(&one);

    items(one) == items(other)
        || is_boolean && one.eq_ignore_ascii_case(other)
        || number(one).is_some_and(|own| Some(own) == number(other))
}

/// The stored region of a topic, if the wanted one has a rack outside it.
///
/// A rule of the cluster or an administrator may have restricted the topic, and only administrators may read the rules.
pub(super) fn exceeded_region<'a>(stored: &'a Settings, wanted: &Settings) -> Option<&'a str> {
    let text = stored.get(PLACEMENT)?;
    let region = Region::parse(text).ok()?;
    let wanted = Region::parse(wanted.get(PLACEMENT)?).ok()?;

    (!wanted.is_within(&region)).then_some(text)
}

/// A value with the largest unit that divides it, such as `7d`.
pub(super) fn with_unit(key: &str, value: &str) -> String {
    let units: &[(&str, u64)] = match key.rsplit('.').next() {
        Some("ms") => &DURATIONS,
        Some("bytes") => &SIZES,
        _ => &[],
    };

    let number = value.parse::<u64>().ok().filter(|number| *number > 0);
    let fits = |(_, factor): &&(&str, u64)| {
        number.is_some_and(|number| number % factor == 0 && number / factor <= DAYS_MAX)
    };
    match number.zip(units.iter().find(fits)) {
        Some((number, (unit, factor))) => format!("{}{unit}", number / factor),
        None => value.to_owned(),
    }
}

/// The value that applies once the topic has no setting of its own.
fn inherited(entry: &ConfigEntry) -> Option<String> {
    let synonym = entry.synonyms.iter().find(|synonym| synonym.source != ConfigSource::DynamicTopicConfig)?;
    let value = synonym.value.as_deref()?;
    let factor = match synonym.name.rsplit('.').next() {
        Some("hours") => 3_600_000,
        Some("minutes") => 60_000,
        _ => return Some(value.to_owned()),
    };
    value.parse::<i64>().ok().map(|count| (count * factor).max(-1).to_string())
}

/// What the topic may lose if its own settings become `wanted`. `entries` have their synonyms.
pub(super) fn loss(entries: &[ConfigEntry], wanted: &Settings) -> Option<String> {
    let values = |key: &str| {
        let entry = entries.iter().find(|entry| entry.name == key)?;
        let old = entry.value.as_deref().unwrap_or_default().to_owned();
        let new = match wanted.get(key) {
            Some(value) => value.trim().to_owned(),
            None if entry.source == ConfigSource::DynamicTopicConfig => inherited(entry).unwrap_or_default(),
            None => old.clone(),
        };
        Some((old, new))
    };
    let limit = |text: &str| text.parse::<i64>().map_or(0, |limit| u64::try_from(limit).unwrap_or(u64::MAX));

    let (old_policy, policy) = values("cleanup.policy")?;
    let mut losses = Vec::new();
    if policy.contains("compact") && !old_policy.contains("compact") {
        losses.push("compaction keeps only the last record of each key".to_owned());
    }
    for key in ["retention.ms", "retention.bytes"].into_iter().filter(|_| policy.contains("delete")) {
        let Some((old, new)) = values(key) else { continue };
        let old_limit = if old_policy.contains("delete") { limit(&old) } else { u64::MAX };
        if limit(&new) < old_limit {
            let bound = if new.is_empty() {
                format!("the cluster's default for {key}")
            } else {
                format!("{key}={}", with_unit(key, &new))
            };
            losses.push(format!("records beyond {bound} are deleted"));
        }
    }
    if values("remote.storage.enable")
        .is_some_and(|(old, new)| old == "true" && !new.eq_ignore_ascii_case("true"))
    {
        losses.push("the records in remote storage are deleted".to_owned());
    }
    Some(losses.join("; ")).filter(|losses| !losses.is_empty())
}

#[cfg(test)]
mod tests {
    use ottla_cli_frame::config_units::without_unit;
    use ottla_cli_frame::parse_pairs;
    use ottla_client::admin::ConfigSynonym;

    use super::*;

    /// Whether a topic with these settings loses records. The cluster deletes them after 168 hours.
    fn loses(own: &[&str], wanted: &[&str]) -> bool {
        let own = parse_pairs(own.iter().copied());
        let entry = |(name, default, synonym, inherited): (&str, &str, &str, &str)| ConfigEntry {
            name: name.into(),
            value: Some(own.get(name).map_or(default, String::as_str).into()),
            source: if own.contains_key(name) {
                ConfigSource::DynamicTopicConfig
            } else {
                ConfigSource::DefaultConfig
            },
            is_read_only: false,
            is_sensitive: false,
            synonyms: vec![ConfigSynonym {
                name: synonym.into(),
                value: Some(inherited.into()),
                source: ConfigSource::DefaultConfig,
            }],
            config_type: 0,
            documentation: None,
        };
        let defaults = [
            ("cleanup.policy", "delete", "log.cleanup.policy", "delete"),
            ("retention.ms", "604800000", "log.retention.hours", "168"),
            ("retention.bytes", "-1", "log.retention.bytes", "-1"),
        ];
        loss(&defaults.map(entry), &parse_pairs(wanted.iter().copied())).is_some()
    }

    #[test]
    fn shorter_retention_loses_records_also_by_default() {
        assert!(loses(&[], &["retention.ms=1000"]));
        assert!(loses(&[], &["retention.bytes=1000"]));
        assert!(loses(&["retention.ms=-1"], &[]));
        assert!(!loses(&["retention.ms=1000"], &[]));
        assert!(!loses(&[], &["retention.ms=-1"]));
    }

    #[test]
    fn another_cleanup_policy_loses_records() {
        assert!(loses(&[], &["cleanup.policy=compact"]));
        assert!(loses(&["cleanup.policy=compact"], &[]));
        assert!(!loses(&["cleanup.policy=compact"], &["retention.ms=-1"]));
        assert!(!loses(&["cleanup.policy=compact"], &["cleanup.policy=compact", "retention.ms=1"]));
    }

    #[test]
    fn region_is_never_widened() {
        let settings = |region: &str| Settings::from([(PLACEMENT.to_owned(), region.to_owned())]);
        let stored = settings("eu-1,eu-2");

        for wider in ["eu-*", "eu-1,us-1", "us-*", ""] {
            assert_eq!(exceeded_region(&stored, &settings(wider)), Some("eu-1,eu-2"));
        }
        for other in ["eu-2,eu-1", "eu-1"] {
            assert_eq!(exceeded_region(&stored, &settings(other)), None);
        }
    }

    #[test]
    fn units_read_back() {
        for (key, value, written) in [
            ("retention.ms", "604800000", "7d"),
            ("segment.ms", "5400000", "90m"),
            ("retention.ms", "-1", "-1"),
            ("retention.ms", "9223372036854775000", "9223372036854775000"),
            ("segment.bytes", "1073741824", "1GiB"),
            ("flush.messages", "1000", "1000"),
        ] {
            assert_eq!(with_unit(key, value), written);
            assert_eq!(without_unit(key, written).unwrap(), value);
        }
    }

    #[test]
    fn spelling_is_no_difference() {
        assert!(
            is_same("compact, delete", "compact,delete") && is_same("True", "true") && is_same("1", "1.0")
        );
        assert!(!is_same("9223372036854775807", "9223372036854775806") && !is_same("EU", "eu"));
    }
}
