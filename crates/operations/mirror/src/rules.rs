//! The rules of a cluster that belong to no topic: the keys of groups, and the regions of prefixes. Mirrors and backups take them along.

use std::collections::BTreeMap;
use std::fmt;

use ottla_residency::PrefixRules;

use crate::messages::Pair;

/// What a rule is about. As text it is `group/KEY/NAME` or `prefix/PREFIX`.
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
}

impl Rule {
    /// `None` for a rule of a later release.
    fn parse(text: &str) -> Option<Self> {
        match text.split_once('/')? {
            ("group", rest) => rest
                .split_once('/')
                .map(|(key, name)| Self::Group { name: name.to_owned(), key: key.to_owned() }),
            ("prefix", prefix) => Some(Self::Prefix(prefix.to_owned())),
            _ => None,
        }
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Group { name, key } => write!(f, "group/{key}/{name}"),
            Self::Prefix(prefix) => write!(f, "prefix/{prefix}"),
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
}
