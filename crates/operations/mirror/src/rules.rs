//! The rules of a cluster that belong to no topic: the keys of groups, and the regions and limits of prefixes. Mirrors and backups take them along.

use std::collections::BTreeMap;
use std::fmt;

use ottla_residency::PrefixRules;

use crate::messages::Pair;

/// What a rule is about. As text it is `group/KEY/NAME`, `prefix/PREFIX`, `limit/KEY/PREFIX` or `rate/KEY/TEAM`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// A key that is set on a group.
    Group {
        /// The group.
        name: String,
        /// The key.
        key: String,
    },
    /// The region of the topics whose names begin with this text.
    Prefix(String),
    /// A team's quota. Only mirrors have these rules, since a backup has all quotas.
    Rate {
        /// One of [`RATE_KEYS`].
        key: &'static str,
        /// The name of the team.
        team: String,
    },
    /// A team's limit for the topics with a prefix.
    Limit {
        /// One of [`LIMIT_KEYS`].
        key: &'static str,
        /// The prefix.
        prefix: String,
    },
}

/// The quotas that `ottla team` sets.
pub const RATE_KEYS: [&str; 2] = ["producer_byte_rate", "consumer_byte_rate"];

/// The settings of the cluster with limits, such as `payments.:100,shop.:20`.
pub const LIMIT_KEYS: [&str; 2] = ["ottla.limit.partitions", "ottla.limit.bytes"];

impl Rule {
    /// `None` for a rule of a later release.
    fn parse(text: &str) -> Option<Self> {
        match text.split_once('/')? {
            ("group", rest) => rest
                .split_once('/')
                .map(|(key, name)| Self::Group { name: name.to_owned(), key: key.to_owned() }),
            ("prefix", prefix) => Some(Self::Prefix(prefix.to_owned())),
            ("rate", rest) => {
                let (key, team) = rest.split_once('/')?;
                Some(Self::Rate {
                    key: RATE_KEYS.into_iter().find(|known| *known == key)?,
                    team: team.to_owned(),
                })
            }
            ("limit", rest) => {
                let (key, prefix) = rest.split_once('/')?;
                Some(Self::Limit {
                    key: LIMIT_KEYS.into_iter().find(|known| *known == key)?,
                    prefix: prefix.to_owned(),
                })
            }
            _ => None,
        }
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Group { name, key } => write!(f, "group/{key}/{name}"),
            Self::Prefix(prefix) => write!(f, "prefix/{prefix}"),
            Self::Rate { key, team } => write!(f, "rate/{key}/{team}"),
            Self::Limit { key, prefix } => write!(f, "limit/{key}/{prefix}"),
        }
    }
}

/// Rules with their values.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rules(pub BTreeMap<Rule, String>);

impl Rules {
    pub(crate) fn of_texts<'a>(texts: impl Iterator<Item = (&'a str, &'a str)>) -> Self {
        Self(texts.filter_map(|(rule, value)| Some((Rule::parse(rule)?, value.to_owned()))).collect())
    }

    /// Reads [`Self::pairs`].
    pub fn of_pairs(pairs: &[Pair]) -> Self {
        Self::of_texts(pairs.iter().map(|pair| (pair.key.as_str(), pair.value.as_str())))
    }

    /// The rules in a message.
    pub fn pairs(&self) -> Vec<Pair> {
        let pair = |(rule, value): (&Rule, &String)| Pair {
            key: rule.to_string().into(),
            value: value.as_str().into(),
        };
        self.0.iter().map(pair).collect()
    }

    /// One rule for each prefix.
    pub fn of_prefixes(prefixes: &PrefixRules) -> Self {
        let rule = |prefix: &str| Rule::Prefix(prefix.to_owned());
        Self(prefixes.iter().filter_map(|(prefix, region)| Some((rule(prefix), region.value()?))).collect())
    }

    /// The value of `ottla.placement.prefixes` that has its rules for prefixes.
    pub fn prefixes_value(&self) -> String {
        let mut parts = Vec::new();
        for (rule, patterns) in &self.0 {
            if let Rule::Prefix(prefix) = rule {
                parts.extend(patterns.split(',').map(|pattern| format!("{prefix}:{pattern}")));
            }
        }
        parts.join(",")
    }

    /// Adds the limits in a setting of the cluster, if it is one of [`LIMIT_KEYS`].
    pub fn add_limits(&mut self, key: &str, value: &str) {
        for (prefix, limit) in value.split(',').filter_map(|pair| pair.split_once(':')) {
            self.0.extend(
                Rule::parse(&format!("limit/{key}/{}", prefix.trim()))
                    .map(|rule| (rule, limit.trim().to_owned())),
            );
        }
    }

    /// The value of such a setting that has its limits.
    pub fn limits_value(&self, wanted: &str) -> String {
        let pair = |(rule, limit): (&Rule, &String)| match rule {
            Rule::Limit { key, prefix } if *key == wanted => Some(format!("{prefix}:{limit}")),
            _ => None,
        };
        self.0.iter().filter_map(pair).collect::<Vec<_>>().join(",")
    }

    /// The rules that differ in `later`, with their values there.
    pub fn changes<'a>(&'a self, later: &'a Self) -> BTreeMap<&'a Rule, Option<&'a String>> {
        let all = self.0.keys().chain(later.0.keys()).map(|rule| (rule, later.0.get(rule)));
        all.filter(|(rule, value)| self.0.get(*rule) != *value).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_survive_their_texts() {
        let prefixes = "eu.:eu-*,eu.:zurich,us.:us-*";
        let mut rules = Rules::of_prefixes(&PrefixRules::parse(prefixes).unwrap());
        rules.0.insert(Rule::Group { name: "a/b".to_owned(), key: "k".to_owned() }, "v".to_owned());
        assert_eq!(Rules::of_pairs(&rules.pairs()), rules);
        assert_eq!(rules.prefixes_value(), prefixes);
    }

    #[test]
    fn limits_round_trip() {
        let mut rules = Rules::default();
        rules.add_limits(LIMIT_KEYS[0], "shop.:20, pay.:100");
        rules.add_limits("listeners", "a:1");

        let read = Rules::of_pairs(&rules.pairs());

        assert_eq!(
            (read.0.len(), LIMIT_KEYS.map(|key| read.limits_value(key))),
            (2, ["pay.:100,shop.:20".to_owned(), String::new()])
        );
    }
}
