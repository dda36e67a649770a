//! The types of a database.

use std::collections::HashMap;
use std::fmt;

use bytestring::ByteString;

/// The number of a type or table in the catalogue.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Oid(pub u32);

impl fmt::Display for Oid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A type as the catalogue describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PgType {
    /// Its name, without its schema.
    pub name: ByteString,
    /// What it is made of.
    pub form: Form,
}

/// What a type is made of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Form {
    /// Built in, or from an extension.
    Base,
    /// Another type with conditions.
    Domain {
        /// The other type.
        base: Oid,
        /// What that type has in parentheses; -1 if there is nothing.
        modifier: i32,
    },
    /// A list of this type.
    Array(Oid),
    /// One of these texts.
    Enum(Vec<ByteString>),
    /// Rows, ranges of users and all else that has no place in an event.
    Other,
}

/// The types of a database by their numbers.
#[derive(Debug, Clone, Default)]
pub struct Types(HashMap<Oid, PgType>);

impl Types {
    /// The type with this number.
    pub fn get(&self, id: Oid) -> Option<&PgType> {
        self.0.get(&id)
    }

    /// Whether the type is another one with conditions.
    pub(super) fn is_domain(&self, id: Oid) -> bool {
        matches!(self.get(id), Some(PgType { form: Form::Domain { .. }, .. }))
    }

    /// The type behind all domains, and what it has in parentheses.
    pub(super) fn root(&self, mut id: Oid, mut modifier: i32) -> (Oid, i32) {
        // A domain cannot contain itself, but what a server sends must not hang us.
        for _ in 0..self.0.len() {
            let Some(PgType { form: Form::Domain { base, modifier: own }, .. }) = self.get(id) else { break };
            id = *base;
            if modifier == -1 {
                modifier = *own;
            }
        }
        (id, modifier)
    }
}

impl FromIterator<(Oid, PgType)> for Types {
    fn from_iter<T: IntoIterator<Item = (Oid, PgType)>>(types: T) -> Self {
        Self(types.into_iter().collect())
    }
}
