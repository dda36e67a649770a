//! Filters, which select topics by their names.

use std::fmt;

use super::name::{InvalidTopic, check_text, quoted};

const SHARE: &str = "$share/";

/// A valid filter. `+` stands for any one level, and `#` at the end for all further ones. `$share/NAME/FILTER` gives
/// each message to one client of those that subscribe with this name and filter.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Filter {
    text: Box<str>,
    /// Where the filter behind the name of the share begins. 0 if it is not shared.
    start: usize,
}

impl Filter {
    /// Checks a filter and copies it.
    ///
    /// # Errors
    ///
    /// When it is empty or too long, or has a wildcard where none may be.
    pub fn parse(text: &str) -> Result<Self, InvalidTopic> {
        check_text("topic filter", text)?;
        let invalid = |complaint| InvalidTopic(format!("the topic filter {} {complaint}", quoted(text)));
        let mut start = 0;
        if let Some(rest) = text.strip_prefix(SHARE) {
            let (share, filter) =
                rest.split_once('/').ok_or_else(|| invalid("has no filter after the share name"))?;
            if share.is_empty() || share.contains(['+', '#']) {
                return Err(invalid("has a share name that is empty or contains a wildcard"));
            }
            if filter.is_empty() {
                return Err(invalid("has no filter after the share name"));
            }
            start = text.len() - filter.len();
        }
        let mut levels = text[start..].split('/').peekable();
        while let Some(level) = levels.next() {
            if level.len() > 1 && level.contains(['+', '#']) {
                return Err(invalid("has a wildcard that does not occupy an entire level"));
            }
            if level == "#" && levels.peek().is_some() {
                return Err(invalid("has levels after `#`"));
            }
        }
        Ok(Self { text: text.into(), start })
    }

    /// The whole filter, as the client wrote it.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The filter without the name of its share.
    #[must_use]
    pub fn topics(&self) -> &str {
        &self.text[self.start..]
    }

    /// The name of its share, if clients share its messages.
    #[must_use]
    pub fn share(&self) -> Option<&str> {
        (self.start > 0).then(|| &self.text[SHARE.len()..self.start - 1])
    }

    /// Whether a topic is selected. A wildcard at the beginning selects no topics that begin with `$`.
    #[must_use]
    pub fn matches(&self, name: &str) -> bool {
        // A name has no wildcards, so it is a filter that selects itself only.
        self.compare(name, |ours, theirs| ours == "+" || ours == theirs, |ours, _| ours)
    }

    /// Whether a topic can be selected by both filters.
    #[must_use]
    pub fn overlaps(&self, other: &Self) -> bool {
        let fits = |ours: &str, theirs: &str| ours == "+" || theirs == "+" || ours == theirs;
        self.compare(other.topics(), fits, |ours, theirs| ours || theirs)
    }

    /// Whether all topics that the other filter selects are selected by this one.
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        self.compare(other.topics(), |ours, theirs| ours == "+" || ours == theirs, |ours, _| ours)
    }

    /// Compares level by level until either side ends or has `#`, about which `decide` decides.
    fn compare(&self, other: &str, fits: fn(&str, &str) -> bool, decide: fn(bool, bool) -> bool) -> bool {
        let is_wild = |filter: &str| filter.starts_with(['+', '#']);
        let (ours, theirs) = (self.topics(), other);
        if is_wild(ours) && theirs.starts_with('$') || ours.starts_with('$') && is_wild(theirs) {
            return false;
        }
        let (mut ours, mut theirs) = (ours.split('/'), theirs.split('/'));
        loop {
            match (ours.next(), theirs.next()) {
                (None, None) => return true,
                (ours, theirs) if ours == Some("#") || theirs == Some("#") => {
                    return decide(ours == Some("#"), theirs == Some("#"));
                }
                (Some(ours), Some(theirs)) if fits(ours, theirs) => {}
                _ => return false,
            }
        }
    }
}

impl fmt::Debug for Filter {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.text, formatter)
    }
}

impl fmt::Display for Filter {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::Filter;

    fn filter(text: &str) -> Filter {
        Filter::parse(text).expect(text)
    }

    /// The examples of the standard, sections 4.7.1 to 4.7.3.
    #[test]
    fn matching_names() {
        let cases = [
            ("sport/tennis/player1/#", "sport/tennis/player1", true),
            ("sport/tennis/player1/#", "sport/tennis/player1/ranking", true),
            ("sport/tennis/player1/#", "sport/tennis/player1/score/wimbledon", true),
            ("sport/#", "sport", true),
            ("sport/#", "sports", false),
            ("#", "a/b", true),
            ("sport/tennis/+", "sport/tennis/player1", true),
            ("sport/tennis/+", "sport/tennis/player1/ranking", false),
            ("sport/+", "sport", false),
            ("sport/+", "sport/", true),
            ("+/+", "/finance", true),
            ("/+", "/finance", true),
            ("+", "/finance", false),
            ("#", "$SYS/", false),
            ("+/monitor/Clients", "$SYS/monitor/Clients", false),
            ("$SYS/#", "$SYS/", true),
            ("$SYS/monitor/+", "$SYS/monitor/Clients", true),
            ("ACCOUNTS", "Accounts", false),
            ("/finance", "finance", false),
            ("$share/group/a/+", "a/b", true),
            ("$share/group/#", "$SYS/x", false),
        ];
        for (text, name, expected) in cases {
            assert_eq!(filter(text).matches(name), expected, "{text} {name}");
        }
    }

    #[test]
    fn valid_and_invalid_filters() {
        for valid in
            ["#", "+", "/", "+/tennis/#", "sport/+/player1", "a//#", "$share/g/ ", "$share/g//", "$shared/+"]
        {
            assert_eq!(filter(valid).as_str(), valid);
        }
        let invalid = [
            "",
            "sport/tennis#",
            "sport/tennis/#/ranking",
            "sport+",
            "++",
            "a\0",
            "$share/",
            "$share/g",
            "$share/g/",
            "$share//a",
            "$share/+/a",
            "$share/g#/a",
            "$share/g/a#",
        ];
        for text in invalid {
            assert!(Filter::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn shares() {
        let shared = filter("$share/consumers/sport/+");
        assert_eq!((shared.share(), shared.topics()), (Some("consumers"), "sport/+"));
        let alone = filter("sport/+");
        assert_eq!((alone.share(), alone.topics()), (None, "sport/+"));
    }

    #[test]
    fn covering_filters() {
        let cases = [("#", "a/+", true), ("a/#", "a", true), ("a/+", "a/#", false), ("a/b", "a/+", false)];
        for (wide, narrow, expected) in cases {
            assert_eq!(filter(wide).covers(&filter(narrow)), expected, "{wide} {narrow}");
        }
    }

    proptest! {
        /// Both relations are compared with what they mean for each name of up to four levels.
        #[test]
        fn relations_agree_with_matching(ours in "[a+$](/[ab+]){0,2}(/#)?|#", theirs in "[a+$](/[ab+]){0,2}(/#)?|#") {
            let (ours, theirs) = (filter(&ours), filter(&theirs));
            let names = names();
            let both = names.iter().any(|name| ours.matches(name) && theirs.matches(name));
            prop_assert_eq!(ours.overlaps(&theirs), both);
            if ours.covers(&theirs) {
                prop_assert!(names.iter().all(|name| ours.matches(name) || !theirs.matches(name)));
            }
        }
    }

    fn names() -> Vec<String> {
        let mut names: Vec<String> = ["a", "b", "$"].map(str::to_owned).into();
        let mut last = 0;
        for _ in 0..3 {
            let longer: Vec<String> = names[last..]
                .iter()
                .flat_map(|name| ["a", "b"].map(|level| format!("{name}/{level}")))
                .collect();
            last = names.len();
            names.extend(longer);
        }
        names
    }
}
