//! Incompatibilities between two schemas, and the walk over pairs of types that finds them.

use std::collections::{HashMap, HashSet};
use std::rc::Rc;

/// Differences that are reported for one pair of types.
const DIFFERENCES_MAX: usize = 20;

/// Pairs that keep all their differences. Later pairs keep only the first one.
const PAIRS_EXPLAINED_MAX: usize = 1000;

/// How deeply pairs may be nested while they are compared.
const DEPTH_MAX: usize = 600;

/// Pairs compared at most. Schemas that need more are refused.
const PAIRS_MAX: usize = 100_000;

/// Bytes of a path or a description, since names may be as long as a schema.
const TEXT_BYTES_MAX: usize = 500;

/// A reason why the reader's schema cannot read data of the writer's.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// Confluent's name for it.
    pub kind: String,
    /// The path in the reader's schema.
    pub path: String,
    /// The beginning of a sentence that ends with the path.
    pub description: String,
    /// A detail for the message, such as the name of a field.
    pub info: Option<String>,
}

/// The names of the two schemas in messages.
#[derive(Debug, Clone, Copy)]
pub struct Sides {
    /// The schema that reads the data.
    pub reader: &'static str,
    /// The schema that wrote the data.
    pub writer: &'static str,
}

impl Sides {
    /// The new schema reads data of the old one.
    pub const BACKWARD: Self = Self { reader: "new", writer: "old" };
    /// The old schema reads data of the new one.
    pub const FORWARD: Self = Self { reader: "old", writer: "new" };
}

impl Difference {
    pub(crate) fn new(kind: impl Into<String>, description: impl Into<String>) -> Self {
        let description = shorten(description.into());
        Self { kind: kind.into(), path: String::new(), description, info: None }
    }

    pub(crate) fn at(mut self, path: impl Into<String>) -> Self {
        self.path = shorten(path.into());
        self
    }

    pub(crate) fn about(mut self, info: impl Into<String>) -> Self {
        self.info = Some(shorten(info.into()));
        self
    }
}

impl std::fmt::Display for Difference {
    /// Writes the message in Confluent's format, which clients print unchanged.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { kind, path, description, info } = self;
        write!(f, "{{errorType:'{kind}', description:'{description} (path '{path}')'")?;
        if let Some(info) = info {
            write!(f, ", additionalInfo:'{info}'")?;
        }
        f.write_str("}")
    }
}

/// Differences found for one pair, with paths that begin at the pair.
pub(crate) type Found = Rc<[Difference]>;

/// The numbers of a writer's type and of a reader's type, and whether the schemas have changed places.
type Pair = (usize, usize, bool);

/// The results for pairs of types.
///
/// Types may refer to themselves, so a pair may occur within itself. There it counts as compatible. If it turns out to be incompatible,
/// the walk starts over with this result, until a walk finds no new one.
#[derive(Debug, Default)]
pub(crate) struct Pairs {
    known: HashMap<Pair, Found>,
    open: HashSet<Pair>,
    assumed: HashSet<Pair>,
    refuted: HashMap<Pair, Found>,
    is_stale: bool,
    compared: usize,
    is_exhausted: bool,
}

impl Pairs {
    /// The result for a pair, if it is known.
    fn enter(&mut self, pair: Pair) -> Option<Found> {
        if let Some(found) = self.known.get(&pair) {
            return Some(Rc::clone(found));
        }
        if self.open.contains(&pair) {
            if let Some(found) = self.refuted.get(&pair) {
                return Some(Rc::clone(found));
            }
            self.assumed.insert(pair);
            return Some(Rc::default());
        }
        self.compared += 1;
        self.is_exhausted |= self.open.len() >= DEPTH_MAX || self.compared > PAIRS_MAX;
        if self.is_exhausted {
            return Some(Rc::new([too_complex()]));
        }
        self.open.insert(pair);
        None
    }

    fn leave(&mut self, pair: Pair, mut found: Vec<Difference>) -> Found {
        found.truncate(if self.known.len() < PAIRS_EXPLAINED_MAX { DIFFERENCES_MAX } else { 1 });
        let found: Found = found.into();
        self.open.remove(&pair);
        if self.assumed.remove(&pair) && !found.is_empty() {
            self.refuted.insert(pair, Rc::clone(&found));
            self.is_stale = true;
        }
        self.known.insert(pair, Rc::clone(&found));
        found
    }

    /// Whether the walk must start over, because it took a pair for compatible that is not.
    fn restart(&mut self) -> bool {
        let again = self.is_stale && !self.is_exhausted;
        if again {
            self.is_stale = false;
            self.known.clear();
        }
        again
    }
}

/// A comparison of two graphs of types.
pub(crate) trait Walk {
    fn pairs(&mut self) -> &mut Pairs;

    /// Whether the two schemas have changed places, so that the numbers mean types of the other schema.
    fn is_swapped(&self) -> bool {
        false
    }

    /// Compares two types, and calls [`compare`](Self::compare) for the types within them.
    fn differences(&mut self, writer: usize, reader: usize) -> Vec<Difference>;

    /// Why the reader's type cannot read the writer's; empty if it can.
    fn compare(&mut self, writer: usize, reader: usize) -> Found {
        let pair = (writer, reader, self.is_swapped());
        if let Some(found) = self.pairs().enter(pair) {
            return found;
        }
        let found = self.differences(writer, reader);
        self.pairs().leave(pair, found)
    }

    /// Compares two graphs from their roots.
    fn run(&mut self, writer: usize, reader: usize) -> Vec<Difference> {
        loop {
            let found = self.compare(writer, reader);
            if self.pairs().restart() {
                continue;
            }
            // Differences that were found before may only come from the limit.
            let is_unsure = self.pairs().is_exhausted && !found.is_empty();
            return if is_unsure { vec![too_complex()] } else { found.to_vec() };
        }
    }
}

fn too_complex() -> Difference {
    Difference::new("TOO_COMPLEX", "the schemas are too large or too deeply nested to be compared")
}

/// The differences of a part, with the path that leads to it.
pub(crate) fn within(path: &str, found: &Found) -> Vec<Difference> {
    let prefixed = |difference: &Difference| Difference {
        path: shorten(format!("{path}{}", difference.path)),
        ..difference.clone()
    };
    found.iter().map(prefixed).collect()
}

fn shorten(mut text: String) -> String {
    if text.len() > TEXT_BYTES_MAX {
        text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
        text.push('…');
    }
    text
}
