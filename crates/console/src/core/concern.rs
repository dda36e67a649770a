//! Warnings for the overview and for groups.

use serde_json::{Value, json};

/// The maximum number of names in a sentence.
pub(crate) const NAMES_MAX: usize = 5;

/// A problem and its remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Concern {
    /// Whether clients fail because of the problem.
    pub(crate) is_urgent: bool,
    pub(crate) text: String,
    /// Empty if there is none.
    pub(crate) remedy: String,
    /// The affected groups, for links.
    pub(crate) groups: Vec<String>,
    /// The affected connector, for a link.
    pub(crate) connector: Option<String>,
    /// The affected persistent query, for a link.
    pub(crate) query: Option<String>,
    /// When the problem began, if `text` says it.
    pub(crate) since: Option<Moment>,
    /// A whole message, of which `text` has the essence.
    pub(crate) details: Option<String>,
}

/// A time in a sentence. The page replaces it with the time on the reader's clock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Moment {
    ms: i64,
    /// `12:04 UTC`, or `12:04 UTC, 3 days ago`.
    pub(crate) text: String,
}

impl Moment {
    pub(crate) fn new(ms: i64, now_ms: i64) -> Self {
        const DAY_MS: i64 = 86_400_000;
        let minutes = ms.rem_euclid(DAY_MS) / 60_000;
        let ago = match usize::try_from(now_ms.div_euclid(DAY_MS) - ms.div_euclid(DAY_MS)) {
            Ok(days @ 1..) => format!(", {} ago", count(days, "day", "days")),
            _ => String::new(),
        };
        Self { ms, text: format!("{:02}:{:02} UTC{ago}", minutes / 60, minutes % 60) }
    }
}

impl Concern {
    pub(crate) fn urgent(text: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { is_urgent: true, ..Self::mild(text, remedy) }
    }

    pub(crate) fn mild(text: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            is_urgent: false,
            text: text.into(),
            remedy: remedy.into(),
            groups: Vec::new(),
            connector: None,
            query: None,
            since: None,
            details: None,
        }
    }

    pub(crate) fn to_json(&self) -> Value {
        let Self { is_urgent, text, remedy, groups, connector, query, since, details } = self;
        let since = since.as_ref().map(|since| json!({"ms": since.ms, "text": since.text}));
        json!({
            "isUrgent": is_urgent,
            "text": text,
            "remedy": remedy,
            "groups": groups,
            "connector": connector,
            "query": query,
            "since": since,
            "details": details,
        })
    }
}

/// `a, b and 3 more`.
pub(crate) fn names(all: &[impl ToString]) -> String {
    let shown: Vec<String> = all.iter().take(NAMES_MAX).map(ToString::to_string).collect();
    match all.len().saturating_sub(NAMES_MAX) {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

/// `1 partition has`, `2 partitions have`.
pub(crate) fn count(number: usize, one: &str, many: &str) -> String {
    if number == 1 { format!("1 {one}") } else { format!("{number} {many}") }
}

/// `23,000`.
pub(crate) fn grouped(number: i64) -> String {
    let digits = number.unsigned_abs().to_string();
    let mut text = if number < 0 { "-".to_owned() } else { String::new() };
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_with_thousands_separators() {
        let texts = [0, 999, 1000, 23_000, -1_234_567].map(grouped);
        assert_eq!(texts, ["0", "999", "1,000", "23,000", "-1,234,567"]);
    }

    #[test]
    fn long_lists_of_names_are_shortened() {
        assert_eq!(names(&["a", "b"]), "a, b");
        assert_eq!(names(&[1, 2, 3, 4, 5, 6, 7]), "1, 2, 3, 4, 5 and 2 more");
    }
}
