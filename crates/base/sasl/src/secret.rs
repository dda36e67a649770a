//! Strings that are hidden in debug output.

use std::fmt;

/// A password, a token or a key. Debug output hides it.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Secret(String);

impl Secret {
    /// Printed instead of the secret.
    pub const HIDDEN: &'static str = "[hidden]";

    /// The secret itself; do not log it.
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// Compares in constant time, except for the length.
    pub fn matches(&self, other: &str) -> bool {
        equal(self.0.as_bytes(), other.as_bytes())
    }
}

impl<T: Into<String>> From<T> for Secret {
    fn from(text: T) -> Self {
        Self(text.into())
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Self::HIDDEN)
    }
}

impl fmt::Display for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Self::HIDDEN)
    }
}

/// Compares all bytes even after a difference, so that the time does not reveal its position.
pub(crate) fn equal(one: &[u8], other: &[u8]) -> bool {
    let difference = one.iter().zip(other).fold(0, |found, (one, other)| found | (one ^ other));
    one.len() == other.len() && std::hint::black_box(difference) == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_hides_a_secret() {
        assert_eq!(format!("{:?}", Secret::from("open sesame")), "[hidden]");
    }

    #[test]
    fn only_equal_secrets_match() {
        let secret = Secret::from("pencil");
        assert!(secret.matches("pencil"));
        for other in ["", "penci", "pencils", "Pencil"] {
            assert!(!secret.matches(other), "{other}");
        }
    }
}
