//! Parsing and printing values.

use std::fmt;

use ottla_sasl::Secret;

use crate::java;
use crate::key::Type;

/// A value of a key. Kafka's null is `None`.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// Of [`Type::Boolean`].
    Boolean(bool),
    /// Of [`Type::Short`].
    Short(i16),
    /// Of [`Type::Int`].
    Int(i32),
    /// Of [`Type::Long`].
    Long(i64),
    /// Of [`Type::Double`].
    Double(f64),
    /// Of [`Type::String`].
    String(String),
    /// Of [`Type::List`].
    List(Vec<String>),
    /// Of [`Type::Class`].
    Class(String),
    /// Of [`Type::Password`].
    Password(Secret),
}

/// A text that does not match its type, with what was expected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Misfit {
    NotBoolean,
    NotNumber(Type),
    NoClass,
}

impl Value {
    /// Parses a value from a file or a request. Space around it is ignored.
    pub(crate) fn parse(value_type: Type, text: &str) -> Result<Self, Misfit> {
        let trimmed = java::trim(text);
        let not_a_number = Misfit::NotNumber(value_type);
        let integer = java::parse_integer(trimmed);
        match value_type {
            Type::Boolean if trimmed.eq_ignore_ascii_case("true") => Ok(Self::Boolean(true)),
            Type::Boolean if trimmed.eq_ignore_ascii_case("false") => Ok(Self::Boolean(false)),
            Type::Boolean => Err(Misfit::NotBoolean),
            Type::Short => integer.and_then(|n| n.try_into().ok()).map(Self::Short).ok_or(not_a_number),
            Type::Int => integer.and_then(|n| n.try_into().ok()).map(Self::Int).ok_or(not_a_number),
            Type::Long => integer.map(Self::Long).ok_or(not_a_number),
            Type::Double => java::parse_double(trimmed).map(Self::Double).ok_or(not_a_number),
            Type::String => Ok(Self::String(trimmed.to_owned())),
            Type::List => Ok(Self::List(java::split_list(trimmed))),
            Type::Class if is_class_name(trimmed) => Ok(Self::Class(trimmed.to_owned())),
            Type::Class => Err(Misfit::NoClass),
            Type::Password => Ok(Self::Password(trimmed.into())),
        }
    }

    /// The value as described to clients. Passwords are hidden.
    pub fn text(&self) -> String {
        match self {
            Self::Boolean(value) => value.to_string(),
            Self::Short(value) => value.to_string(),
            Self::Int(value) => value.to_string(),
            Self::Long(value) => value.to_string(),
            Self::Double(value) => java::double_text(*value),
            Self::String(text) | Self::Class(text) => text.clone(),
            Self::List(values) => values.join(","),
            Self::Password(password) => password.to_string(),
        }
    }
}

/// The value in an error message, as printed by Java's `toString`.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::List(values) => write!(f, "[{}]", values.join(", ")),
            Self::Class(name) => write!(f, "class {name}"),
            other => f.write_str(&other.text()),
        }
    }
}

/// Whether a text can be the name of a class. The code that uses it decides which ones are supported.
fn is_class_name(text: &str) -> bool {
    text.split('.').all(|part| {
        let mut characters = part.chars();
        let begins = characters.next().is_some_and(|c| c.is_alphabetic() || matches!(c, '_' | '$'));
        begins && characters.all(|c| c.is_alphanumeric() || matches!(c, '_' | '$'))
    })
}
