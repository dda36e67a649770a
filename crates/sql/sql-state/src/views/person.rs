//! The person whom an erasure removes from the state that a view inherits. This stays in memory.

use std::fmt::Debug;

use super::ViewSource;

/// Where the records of a topic name the person.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Identifier<'a> {
    Key,
    /// The whole value of this field.
    Field(&'a str),
    /// Some part of this field.
    Within(&'a str),
    Anywhere,
}

pub trait Person: Debug + Send + Sync {
    /// `None` if the erasure does not concern the source.
    fn identifier(&self, source: &ViewSource) -> Option<Identifier<'_>>;

    /// Whether a whole key or field is the person's.
    fn is(&self, text: &str) -> bool;

    /// Whether a column of integers would show the person's value as it is searched.
    fn fits_integers(&self) -> bool {
        true
    }

    /// Whether a text certainly names the person.
    fn is_named_in(&self, text: &str) -> bool;
}
