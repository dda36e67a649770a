//! What the settings of transforms and predicates share: checks of their values, lists and regular expressions.

use std::collections::BTreeSet;

use ottla_java::regex::{JavaRegex, Replacement, UnknownGroup};

use crate::{ConfigKey, ConfigType};

/// What is wrong beyond the single settings: the key and the cause.
pub(super) type Problem = (&'static str, String);

/// The entries of a list, each once.
pub(super) fn distinct(list: &str) -> Vec<String> {
    let mut known = BTreeSet::new();
    items(list).filter(|item| known.insert(*item)).map(str::to_owned).collect()
}

/// The parts of a list as Kafka splits it.
pub(super) fn items(list: &str) -> impl Iterator<Item = &str> {
    let list = list.trim();
    list.split(',').map(str::trim).filter(move |_| !list.is_empty())
}

/// `replace.null.with.default`, which most transforms have.
pub(super) const REPLACE_NULL: ConfigKey = ConfigKey::new(
    "replace.null.with.default",
    ConfigType::Boolean,
    "Whether a null field is replaced by the default value from its schema.",
)
.with_default("true");

/// Whether a text is a regular expression.
pub(super) fn regex_error(value: &str) -> Option<String> {
    JavaRegex::new(value).err().map(|error| format!("Invalid regex: {error}"))
}

/// For text that must not be empty.
pub(super) fn empty_error(value: &str) -> Option<String> {
    value.is_empty().then(|| "String must be non-empty".to_owned())
}

/// For lists that must have entries.
pub(super) fn empty_list_error(value: &str) -> Option<String> {
    if items(value).next().is_none() { Some("Empty list".to_owned()) } else { empty_entry_error(value) }
}

/// For lists whose entries must not be empty.
pub(super) fn empty_entry_error(value: &str) -> Option<String> {
    items(value).any(str::is_empty).then(|| "Entries of the list must not be empty".to_owned())
}

/// Text that a regular expression matches as a whole, and what replaces its first match.
#[derive(Debug)]
pub(super) struct Renaming {
    whole: JavaRegex,
    anywhere: JavaRegex,
    replacement: Replacement,
}

impl Renaming {
    pub(super) fn new(pattern: &str, replacement: &str) -> Result<Self, String> {
        let compile = |pattern: &str| JavaRegex::new(pattern).map_err(|error| error.to_string());
        let anywhere = compile(pattern)?;
        let replacement = Replacement::new(replacement, &anywhere, UnknownGroup::Refused);
        let replacement = replacement.map_err(|error| error.to_string())?;
        Ok(Self { whole: whole(pattern)?, anywhere, replacement })
    }

    /// The new text, or none if the expression does not match. One that takes too long does not match.
    pub(super) fn apply(&self, text: &str) -> Option<String> {
        let is_match = self.whole.is_match(text).unwrap_or(false);
        is_match.then(|| self.anywhere.replace_first(text, &self.replacement).ok()).flatten()
    }
}

/// An expression that must match a text from its start to its end.
pub(super) fn whole(pattern: &str) -> Result<JavaRegex, String> {
    JavaRegex::new(&format!("\\A(?:{pattern})\\z")).map_err(|error| error.to_string())
}
