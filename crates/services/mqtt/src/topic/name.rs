//! Which texts are names of topics.

/// How many levels a name or filter may have. Each level of a filter needs memory of its own, and a text of 64 KiB
/// could have 65,536.
const LEVELS_MAX: usize = 128;

/// A text that is no topic name or filter.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidTopic(pub(super) String);

/// Checks the name of a topic: what a message is published to.
///
/// # Errors
///
/// When it is empty or too long, has wildcards or the null character, or too many levels.
pub fn check_name(name: &str) -> Result<(), InvalidTopic> {
    check_text("topic name", name)?;
    match name.find(['+', '#']) {
        Some(_) => Err(InvalidTopic(format!(
            "the topic name {} has a wildcard, which only filters may have",
            quoted(name)
        ))),
        None => Ok(()),
    }
}

/// What holds for names and filters.
pub(super) fn check_text(what: &str, text: &str) -> Result<(), InvalidTopic> {
    let complaint = if text.is_empty() {
        "is empty".to_owned()
    } else if text.len() > u16::MAX.into() {
        format!("has {} bytes, at most {} are allowed", text.len(), u16::MAX)
    } else if text.contains('\0') {
        "contains the null character".to_owned()
    } else if text.split('/').nth(LEVELS_MAX).is_some() {
        format!("has more than {LEVELS_MAX} levels")
    } else {
        return Ok(());
    };
    Err(InvalidTopic(format!("the {what} {complaint}")))
}

/// The text for a message, which must not be as long as a name may be.
pub(super) fn quoted(text: &str) -> String {
    match text.char_indices().nth(80) {
        Some((end, _)) => format!("{:?}…", &text[..end]),
        None => format!("{text:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::{LEVELS_MAX, check_name};

    #[test]
    fn names() {
        let deepest = vec!["a"; LEVELS_MAX].join("/");
        let longest = "a".repeat(65_535);
        for valid in ["a", "/", "/a", "a/", "a//b", "Müller/°C", "a b", "$SYS/x", &deepest, &longest] {
            assert_eq!(check_name(valid), Ok(()), "{valid:.20}");
        }
        let too_deep = format!("{deepest}/a");
        let too_long = format!("{longest}a");
        for invalid in ["", "a/+", "a+", "#", "a/#/b", "a\0", &too_deep, &too_long] {
            assert!(check_name(invalid).is_err(), "{invalid:.20}");
        }
    }
}
