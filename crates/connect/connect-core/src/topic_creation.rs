//! The topics of sources: `topic.creation.*`.

use std::collections::BTreeMap;

use ottla_connect_data::topics::Settings;

const PREFIX: &str = "topic.creation.";
const GROUPS: &str = "topic.creation.groups";
const DEFAULT: &str = "default";

/// The rules by which a source's topics are created, the most special first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicCreation {
    rules: Vec<Rule>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Rule {
    include: Vec<String>,
    exclude: Vec<String>,
    settings: TopicSettings,
}

/// How a topic is created; without a number, the cluster's default counts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopicSettings {
    /// Its partitions.
    pub partitions: Option<i32>,
    /// The replicas of each.
    pub replication_factor: Option<i16>,
    /// Its configuration.
    pub configs: BTreeMap<String, String>,
}

/// Tells whether a regular expression describes the whole name of a topic.
pub type TopicPattern<'a> = &'a dyn Fn(&str, &str) -> bool;

impl TopicCreation {
    /// The rules of a connector: those of the groups in their order, then `default`.
    ///
    /// # Errors
    ///
    /// A number is wrong.
    pub fn read(settings: &Settings) -> Result<Self, String> {
        let groups = settings.get(GROUPS).map_or("", String::as_str).split(',').map(str::trim);
        let groups = groups.filter(|group| !group.is_empty() && *group != DEFAULT).chain([DEFAULT]);
        Ok(Self { rules: groups.map(|group| Rule::read(group, settings)).collect::<Result<_, _>>()? })
    }

    /// How a topic is created.
    pub fn settings(&self, topic: &str, matches: TopicPattern<'_>) -> TopicSettings {
        let is_in = |patterns: &[String]| patterns.iter().any(|pattern| matches(pattern, topic));
        let rule = self.rules.iter().find(|rule| is_in(&rule.include) && !is_in(&rule.exclude));
        rule.or_else(|| self.rules.last()).map(|rule| rule.settings.clone()).unwrap_or_default()
    }
}

impl Rule {
    fn read(group: &str, settings: &Settings) -> Result<Self, String> {
        let mut rule = Self { include: Vec::new(), exclude: Vec::new(), settings: TopicSettings::default() };
        let prefix = format!("{PREFIX}{group}.");
        let list = |value: &str| {
            let patterns = value.split(',').map(str::trim).filter(|pattern| !pattern.is_empty());
            patterns.map(str::to_owned).collect()
        };
        for (key, value) in settings {
            let wrong =
                || format!("Invalid value {value} for configuration {key}: a number, or -1 for the default");
            match key.strip_prefix(&prefix) {
                None => {}
                Some("include") => rule.include = list(value),
                Some("exclude") => rule.exclude = list(value),
                Some("partitions") => {
                    let number: i32 = value.trim().parse().map_err(|_| wrong())?;
                    rule.settings.partitions = Some(number).filter(|number| *number > 0);
                }
                Some("replication.factor") => {
                    let number: i16 = value.trim().parse().map_err(|_| wrong())?;
                    rule.settings.replication_factor = Some(number).filter(|number| *number > 0);
                }
                Some(config) => {
                    rule.settings.configs.insert(config.to_owned(), value.clone());
                }
            }
        }
        Ok(rule)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plugins::tests::settings;

    #[test]
    fn first_group_with_the_topic_counts() {
        let rules = TopicCreation::read(&settings([
            ("topic.creation.groups", "logs, all"),
            ("topic.creation.logs.include", "log"),
            ("topic.creation.logs.exclude", "old"),
            ("topic.creation.logs.cleanup.policy", "compact"),
            ("topic.creation.all.include", "log,x"),
            ("topic.creation.all.partitions", "7"),
            ("topic.creation.default.partitions", "-1"),
            ("topic.creation.default.replication.factor", "2"),
        ]));
        let rules = rules.unwrap();
        let of = |topic: &str| rules.settings(topic, &|pattern, topic| topic.contains(pattern));
        assert_eq!(of("a.log").configs["cleanup.policy"], "compact");
        assert_eq!(of("old.log").partitions, Some(7));
        assert_eq!((of("b").partitions, of("b").replication_factor), (None, Some(2)));
    }

    #[test]
    fn wrong_number_is_named() {
        let error = TopicCreation::read(&settings([("topic.creation.default.partitions", "x")])).unwrap_err();
        assert!(error.starts_with("Invalid value x for configuration topic.creation.default.partitions"));
    }
}
