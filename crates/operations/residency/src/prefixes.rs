//! Regions for topics by the beginning of their names.

use std::collections::BTreeMap;

use crate::region::{InvalidRule, Region};

/// Rules such as `customers.:eu-*,customers.:zurich,us.:us-*`. The patterns of one prefix make its region. A topic with several
/// matching prefixes must obey all of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PrefixRules {
    regions: BTreeMap<String, Region>,
}

impl PrefixRules {
    /// Reads `PREFIX:PATTERN` between commas.
    ///
    /// # Errors
    /// A prefix cannot begin the name of a topic, or a pattern is invalid.
    pub fn parse(text: &str) -> Result<Self, InvalidRule> {
        let is_of_names = |character: char| character.is_ascii_alphanumeric() || "._-".contains(character);
        let mut patterns = BTreeMap::<&str, Vec<&str>>::new();
        for rule in text.split(',').map(str::trim).filter(|rule| !rule.is_empty()) {
            let (prefix, pattern) = rule.split_once(':').unwrap_or_default();
            if prefix.is_empty() || pattern.is_empty() || !prefix.chars().all(is_of_names) {
                return Err(InvalidRule::Prefix(rule.to_owned()));
            }
            patterns.entry(prefix).or_default().push(pattern);
        }
        let mut regions = BTreeMap::new();
        for (prefix, patterns) in patterns {
            regions.insert(prefix.to_owned(), Region::parse(&patterns.join(","))?);
        }
        Ok(Self { regions })
    }

    /// Each prefix with its region.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Region)> {
        self.regions.iter().map(|(prefix, region)| (prefix.as_str(), region))
    }

    /// Where these rules let a topic lie.
    pub fn region_of(&self, topic: &str) -> Region {
        let matching = self.iter().filter(|(prefix, _)| topic.starts_with(prefix));
        matching.fold(Region::ANYWHERE, |all, (_, region)| all.intersection(region))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_obeys_all_matching_prefixes() {
        let rules =
            PrefixRules::parse("eu.:eu-*, eu.:zurich, eu.de.:eu-de-*, eu.de.:us-1, eu.x:us-1").unwrap();
        let regions =
            ["eu.orders", "eu.de.orders", "eu.x", "orders"].map(|name| rules.region_of(name).to_string());
        assert_eq!(regions, ["eu-*,zurich", "eu-de-*", "no rack", "any rack"]);
    }

    #[test]
    fn rule_that_could_never_match_is_refused() {
        for text in ["eu-*", "eu.*:eu-*", ":eu-*", "eu.:", "eu.=eu-*", "eu.:eu-1,eu-2", "eu.:*-eu"] {
            assert!(PrefixRules::parse(text).is_err(), "{text}");
        }
    }
}
