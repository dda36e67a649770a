//! A set of racks.

use std::collections::BTreeSet;
use std::fmt;

use crate::PLACEMENT;

/// The racks that may hold a topic, such as `eu-*,zurich`. The default is no rule.
///
/// A pattern is the name of a rack, or the beginning of names followed by `*`. So of two patterns either one covers the other, or
/// they share no rack, and an intersection is a list of patterns again.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Region {
    /// `None` without a rule. No pattern covers another.
    patterns: Option<BTreeSet<String>>,
}

/// A text that is no rule.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidRule {
    /// Of a region.
    #[error(
        "'{0}' is not a rack pattern; expected a rack such as eu-west-1a, or a prefix followed by * such as eu-*"
    )]
    Pattern(String),
    /// Of the rules for prefixes.
    #[error(
        "'{0}' is not a rule; expected a topic name prefix, a colon and a rack pattern, such as customers.:eu-*"
    )]
    Prefix(String),
}

/// Records of a region would go to a topic that may lie outside it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the topic {topic} would get records that must stay in {needed}, but may be stored {found}. Choose another topic{or_run}"
)]
pub struct Breach {
    topic: String,
    needed: Region,
    found: String,
    /// A command that narrows the topic's region. It never widens it, since the topic has other records.
    or_run: String,
}

impl Region {
    /// No rule: also brokers without a rack may hold the topic.
    pub const ANYWHERE: Self = Self { patterns: None };
    pub(crate) const NOWHERE: Self = Self { patterns: Some(BTreeSet::new()) };

    /// Reads patterns between commas. An empty text is no rule.
    ///
    /// # Errors
    /// A pattern is empty, or has a wildcard that is not a `*` at its end.
    pub fn parse(text: &str) -> Result<Self, InvalidRule> {
        if text.trim().is_empty() {
            return Ok(Self::ANYWHERE);
        }
        let patterns: Vec<&str> = text.split(',').map(str::trim).collect();
        let is_invalid = |pattern: &&&str| {
            let name = pattern.strip_suffix('*').unwrap_or(pattern);
            pattern.is_empty() || name.contains(['*', '?', '|', '[', ']', ';'])
        };
        match patterns.iter().find(is_invalid) {
            Some(pattern) => Err(InvalidRule::Pattern((*pattern).to_owned())),
            None => Ok(Self::of(&patterns)),
        }
    }

    /// The region of a stored value. One that cannot be read, as from a later release, allows no rack.
    pub fn stored(value: Option<&str>) -> Self {
        Self::parse(value.unwrap_or_default()).unwrap_or(Self::NOWHERE)
    }

    fn of(patterns: &[&str]) -> Self {
        let is_needed = |one: &&&str| !patterns.iter().any(|other| other != *one && covers(other, one));
        Self {
            patterns: Some(patterns.iter().filter(is_needed).map(|&pattern| pattern.to_owned()).collect()),
        }
    }

    /// Whether there is no rule.
    pub const fn is_anywhere(&self) -> bool {
        self.patterns.is_none()
    }

    /// Whether no rack can be in it, as in the intersection of `eu-*` and `us-*`.
    pub fn is_nowhere(&self) -> bool {
        self.patterns.as_ref().is_some_and(BTreeSet::is_empty)
    }

    /// Whether a broker or a store with this rack may hold the topic. One without a rack is in no region.
    pub fn allows(&self, rack: Option<&str>) -> bool {
        let Some(patterns) = &self.patterns else { return true };
        rack.is_some_and(|rack| !rack.is_empty() && patterns.iter().any(|pattern| covers(pattern, rack)))
    }

    /// Whether `other` has all racks of this one.
    pub fn is_within(&self, other: &Self) -> bool {
        self.intersection(other) == *self
    }

    /// The racks of both: where a topic with records of both may lie.
    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        let (Some(own), Some(others)) = (&self.patterns, &other.patterns) else {
            return if self.is_anywhere() { other.clone() } else { self.clone() };
        };
        let is_in = |all: &BTreeSet<String>, one: &str| all.iter().any(|pattern| covers(pattern, one));
        let shared = own.iter().chain(others).filter(|one| is_in(own, one) && is_in(others, one));
        Self::of(&shared.map(String::as_str).collect::<Vec<_>>())
    }

    /// The value for a topic's key; `None` if the region cannot be written as patterns.
    pub fn value(&self) -> Option<String> {
        let patterns = self.patterns.as_ref().filter(|patterns| !patterns.is_empty())?;
        Some(patterns.iter().map(String::as_str).collect::<Vec<_>>().join(","))
    }

    /// Checks that records of this region may be written to a topic of the region `found`.
    ///
    /// # Errors
    /// The topic may lie outside. The message has the remedy.
    pub fn check_target(&self, topic: &str, found: &Self) -> Result<(), Breach> {
        if found.is_within(self) {
            return Ok(());
        }
        let command = |shared| {
            format!(", or run: ottla configs --alter --topic {topic} --add-config '{PLACEMENT}=[{shared}]'")
        };
        let or_run = self.intersection(found).value().map(command).unwrap_or_default();
        let found = if found.is_anywhere() { "on any broker".to_owned() } else { format!("in {found}") };
        Err(Breach { topic: topic.to_owned(), needed: self.clone(), found, or_run })
    }
}

impl fmt::Display for Region {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let otherwise = if self.is_anywhere() { "any rack" } else { "no rack" };
        f.write_str(self.value().as_deref().unwrap_or(otherwise))
    }
}

/// A broker's rack in a message: `rack us-1`, or `no rack`.
pub fn rack_text(rack: Option<&str>) -> String {
    rack.filter(|rack| !rack.is_empty()).map_or_else(|| "no rack".to_owned(), |rack| format!("rack {rack}"))
}

/// Whether a pattern matches a rack, or all racks of another pattern.
fn covers(pattern: &str, other: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == other, |beginning| other.starts_with(beginning))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn region(text: &str) -> Region {
        Region::parse(text).unwrap()
    }

    #[test]
    fn racks_match_by_name_or_beginning() {
        let racks = [Some("eu-1"), Some("zurich"), Some("zurich-2"), Some("us-eu-1"), Some(""), None];
        let allowed = |text| racks.map(|rack| region(text).allows(rack));
        assert_eq!(allowed("eu-*, zurich"), [true, true, false, false, false, false]);
        assert_eq!(allowed("*"), [true, true, true, true, false, false]);
        assert_eq!(allowed(" "), [true; 6]);
    }

    #[test]
    fn other_wildcards_are_refused() {
        for text in ["*-eu", "eu-**", "eu-?", "eu|us", "[eu-*]", "eu,,us", ","] {
            assert!(Region::parse(text).is_err(), "{text}");
            assert!(Region::stored(Some(text)).is_nowhere(), "{text}");
        }
    }

    #[test]
    fn covered_patterns_are_dropped() {
        assert_eq!(region("us,eu-1,eu-*,eu-de-*,us,eu-").to_string(), "eu-*,us");
    }

    #[test]
    fn intersection_has_the_racks_of_both() {
        let regions = ["", "*", "a", "a*", "ab", "ab*", "b*", "a,b*", "aa*,ab,b", "aa,ba*"].map(region);
        let racks = ["a", "aa", "aax", "ab", "abx", "ax", "b", "ba", "bax", "bx", "x"].map(Some);
        let racks = || racks.into_iter().chain([None]);
        for one in &regions {
            for other in &regions {
                let both = one.intersection(other);
                assert!(racks().all(|rack| both.allows(rack) == (one.allows(rack) && other.allows(rack))));
                assert_eq!(both.is_nowhere(), !racks().any(|rack| both.allows(rack)));
                let is_subset = racks().all(|rack| !one.allows(rack) || other.allows(rack));
                assert_eq!(one.is_within(other), is_subset, "{one} in {other}");
            }
        }
    }

    #[test]
    fn target_must_lie_within_the_region() {
        assert_eq!(region("eu-*").check_target("out", &region("eu-1")), Ok(()));
        assert_eq!(
            region("eu-*").check_target("out", &Region::ANYWHERE).unwrap_err().to_string(),
            "the topic out would get records that must stay in eu-*, but may be stored on any broker. Choose another topic, or run: \
             ottla configs --alter --topic out --add-config 'ottla.placement=[eu-*]'"
        );
    }
}
