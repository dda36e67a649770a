//! Names of subjects: `orders-value`, or `:.team:orders-value` in the context `.team`.

use std::fmt::Display;

use crate::error::ApiError;

/// The context of subjects without a context in their name.
pub const DEFAULT_CONTEXT: &str = ".";

/// The maximum length of a name with its context.
const NAME_BYTES_MAX: usize = 1000;

/// A subject, or the whole context if the name is empty.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Subject {
    /// The context with its dot: `.team`.
    pub context: String,
    /// The name within the context.
    pub name: String,
}

impl Subject {
    /// Parses a name. A name without a context gets `context`.
    pub fn parse(text: &str, context: &str) -> Self {
        let own =
            text.strip_prefix(':').filter(|rest| rest.starts_with('.')).and_then(|rest| rest.split_once(':'));
        let (context, name) = own.unwrap_or((context, text));
        Self { context: context.to_owned(), name: name.to_owned() }
    }

    /// Checks whether the name can be registered.
    pub(crate) fn check(&self) -> Result<(), ApiError> {
        let refuse = |problem: String| Err(ApiError::new(42208, problem));
        if self.name.is_empty() {
            return refuse("the subject name must not be empty".to_owned());
        }
        if self.name == "__GLOBAL" || self.name == "__EMPTY" {
            return refuse(format!("the subject '{}' is reserved for the registry itself", self.name));
        }
        if self.name.len() + self.context.len() > NAME_BYTES_MAX {
            return refuse(format!("the subject's name has more than {NAME_BYTES_MAX} bytes"));
        }
        if let Some(character) = self.to_string().chars().find(|character| character.is_control()) {
            return refuse(format!("the subject holds the control character {character:?}"));
        }
        Ok(())
    }

    /// The whole context of the subject.
    pub(crate) fn whole_context(&self) -> Self {
        Self { context: self.context.clone(), name: String::new() }
    }
}

impl Display for Subject {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.context == DEFAULT_CONTEXT {
            f.write_str(&self.name)
        } else {
            write!(f, ":{}:{}", self.context, self.name)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Subject;

    #[test]
    fn names_with_and_without_context() {
        for (text, context, name) in [
            ("orders-value", ".", "orders-value"),
            (":.team:orders", ".team", "orders"),
            (":.team:", ".team", ""),
            (":.:orders", ".", "orders"),
            ("a:b:c", ".", "a:b:c"),
        ] {
            let subject = Subject::parse(text, ".");
            assert_eq!((subject.context.as_str(), subject.name.as_str()), (context, name));
        }
        assert_eq!(Subject::parse("orders", ".team").to_string(), ":.team:orders");
        assert_eq!(Subject::parse(":.:orders", ".team").to_string(), "orders");
    }

    #[test]
    fn invalid_names_are_refused() {
        for name in ["", "__GLOBAL", "a\nb", &"x".repeat(2000)] {
            let refusal = Subject::parse(name, ".").check().map_err(|error| error.code);
            assert_eq!(refusal, Err(42208), "{name:?}");
        }
        assert_eq!(Subject::parse("größe / 値?", ".").check(), Ok(()));
    }
}
