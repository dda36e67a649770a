//! Errors that name a file and a line.

use std::fmt;

use ottla_spelling::most_similar;

/// A line of a file.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// The path within the folder.
    pub file: String,
    /// Counted from 1; 0 stands for the whole file.
    pub line: usize,
}

/// A reason why a folder cannot be applied.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Problem {
    /// `None` if no file causes it.
    pub place: Option<Place>,
    /// The cause and the remedy.
    pub message: String,
}

impl Place {
    /// A line of this file.
    pub fn new(file: &str, line: usize) -> Self {
        Self { file: file.to_owned(), line }
    }

    /// A problem in this line.
    pub fn problem(&self, message: impl Into<String>) -> Problem {
        Problem { place: Some(self.clone()), message: message.into() }
    }
}

impl Problem {
    /// A problem that no file causes.
    pub fn general(message: impl Into<String>) -> Self {
        Self { place: None, message: message.into() }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            0 => f.write_str(&self.file),
            line => write!(f, "{}:{line}", self.file),
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.place {
            Some(place) => write!(f, "{place}: {}", self.message),
            None => f.write_str(&self.message),
        }
    }
}

/// The end of a message about an unknown name: the name that was probably meant, or else all of them if they are few.
pub fn suggestion(given: &str, known: &[&str]) -> String {
    const LISTED_MAX: usize = 30;

    match most_similar(given, known.iter().copied()) {
        Some(similar) => format!("; did you mean {similar}?"),
        None if known.is_empty() || known.len() > LISTED_MAX => String::new(),
        None => format!("; use one of: {}", known.join(", ")),
    }
}
