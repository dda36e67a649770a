//! Checks whether a reader's Avro schema can read data of a writer's, by the rules of Avro 1.12.

use std::collections::{BTreeSet, HashMap, HashSet};

use super::{Avro, Field, Kind, Named};
use crate::difference::{Difference, Pairs, Sides, Walk, within};

/// Why `reader` cannot read data of `writer`.
pub(crate) fn differences(writer: &Avro, reader: &Avro, sides: Sides) -> Vec<Difference> {
    let mut found =
        Comparison { writer, reader, sides, pairs: Pairs::default() }.run(writer.root, reader.root);
    for difference in found.iter_mut().filter(|difference| difference.path.is_empty()) {
        difference.path.push('/');
    }
    found
}

struct Comparison<'a> {
    writer: &'a Avro,
    reader: &'a Avro,
    sides: Sides,
    pairs: Pairs,
}

impl Walk for Comparison<'_> {
    fn pairs(&mut self) -> &mut Pairs {
        &mut self.pairs
    }

    fn differences(&mut self, writer: usize, reader: usize) -> Vec<Difference> {
        let (written, read) = (&self.writer.types[writer].kind, &self.reader.types[reader].kind);
        match (written, read) {
            (Kind::Union(branches), _) => self.writer_union(branches, reader),
            (_, Kind::Union(branches)) => self.reader_union(writer, branches),
            (Kind::Array(old), Kind::Array(new)) => within("/items", &self.compare(*old, *new)),
            (Kind::Map(old), Kind::Map(new)) => within("/values", &self.compare(*old, *new)),
            (
                Kind::Record { named: old, fields: written, .. },
                Kind::Record { named: new, fields: read, .. },
            ) => {
                let mut found = self.names(old, new);
                let written: HashMap<&str, &Field> =
                    written.iter().map(|field| (field.name.as_str(), field)).collect();
                for (index, field) in read.iter().enumerate() {
                    found.extend(self.field(&written, field, index));
                }
                found
            }
            (
                Kind::Enum { named: old, symbols: written, .. },
                Kind::Enum { named: new, symbols: read, default },
            ) => {
                let mut found = self.names(old, new);
                let read: HashSet<&String> = read.iter().collect();
                let missing: Vec<&str> =
                    written.iter().filter(|symbol| !read.contains(symbol)).map(String::as_str).collect();
                if !missing.is_empty() && default.is_none() {
                    found.push(self.missing_symbols(&missing));
                }
                found
            }
            (Kind::Fixed { named: old, size: written }, Kind::Fixed { named: new, size: read }) => {
                let mut found = self.names(old, new);
                if written != read {
                    let Sides { reader, writer } = self.sides;
                    let problem = format!(
                        "the {reader} schema has {read} bytes where the {writer} schema has {written}"
                    );
                    let info = format!("expected: {written}, found: {read}");
                    found.push(Difference::new("FIXED_SIZE_MISMATCH", problem).at("/size").about(info));
                }
                found
            }
            _ if is_readable(written, read) => Vec::new(),
            _ => vec![self.mismatch(written, read)],
        }
    }
}

impl Comparison<'_> {
    /// The reader must be able to read every branch of the writer's union.
    fn writer_union(&mut self, branches: &[usize], reader: usize) -> Vec<Difference> {
        let mut found = Vec::new();
        for (index, branch) in branches.iter().enumerate() {
            let inner = self.compare(*branch, reader);
            let is_union = matches!(self.reader.types[reader].kind, Kind::Union(_));
            if is_union && !inner.is_empty() {
                found.push(self.missing_branch(*branch).at(format!("/{index}")));
            } else {
                found.extend(inner.iter().cloned());
            }
        }
        found
    }

    /// At least one branch of the reader's union must be able to read the writer's type.
    fn reader_union(&mut self, writer: usize, branches: &[usize]) -> Vec<Difference> {
        let written = self.writer.types[writer].kind.named();
        let may_fit = |branch: &&usize| {
            let read = self.reader.types[**branch].kind.named();
            written.zip(read).is_none_or(|(written, read)| is_same_name(written, read))
        };
        let candidates: Vec<usize> = branches.iter().filter(may_fit).copied().collect();
        let fits = candidates.into_iter().any(|branch| self.compare(writer, branch).is_empty());
        if fits { Vec::new() } else { vec![self.missing_branch(writer)] }
    }

    fn missing_branch(&self, writer: usize) -> Difference {
        let kind = &self.writer.types[writer].kind;
        let name = kind.named().map_or_else(|| kind.word().to_owned(), |named| named.name.full());
        let Sides { reader, writer } = self.sides;
        let problem = format!(
            "the {reader} schema is missing a type inside a union that fits '{name}' of the {writer} schema"
        );
        Difference::new("MISSING_UNION_BRANCH", problem)
            .about(format!("reader union lacking writer type: {name}"))
    }

    fn names(&self, written: &Named, read: &Named) -> Vec<Difference> {
        if is_same_name(written, read) {
            return Vec::new();
        }
        let full = written.name.full();
        let problem = format!("the name has changed: '{full}' and '{}'", read.name.full());
        vec![Difference::new("NAME_MISMATCH", problem).at("/name").about(format!("expected: {full}"))]
    }

    fn field(&mut self, written: &HashMap<&str, &Field>, field: &Field, index: usize) -> Vec<Difference> {
        let path = format!("/fields/{index}");
        let names: BTreeSet<&String> = field.aliases.iter().chain([&field.name]).collect();
        let mut matches = names.into_iter().filter_map(|name| written.get(name.as_str()));
        let Sides { reader, writer } = self.sides;
        match (matches.next(), matches.next()) {
            (Some(old), None) => within(&format!("{path}/type"), &self.compare(old.schema, field.schema)),
            (None, _) if field.default.is_some() => Vec::new(),
            (None, _) => {
                let problem = format!(
                    "the field '{}' in the {reader} schema has no default value and is missing in the {writer} schema",
                    field.name
                );
                let missing = Difference::new("READER_FIELD_MISSING_DEFAULT_VALUE", problem);
                vec![missing.at(path).about(&field.name)]
            }
            (Some(_), Some(_)) => {
                let problem = format!(
                    "the field '{}' in the {reader} schema matches several fields of the {writer} schema by its aliases",
                    field.name
                );
                vec![Difference::new("NAME_MISMATCH", problem).at(path).about(&field.name)]
            }
        }
    }

    fn missing_symbols(&self, missing: &[&str]) -> Difference {
        let Sides { reader, writer } = self.sides;
        let symbols = format!("[{}]", missing.join(", "));
        let problem =
            format!("the {reader} schema is missing the enum symbols {symbols} of the {writer} schema");
        Difference::new("MISSING_ENUM_SYMBOLS", problem).at("/symbols").about(symbols)
    }

    fn mismatch(&self, written: &Kind, read: &Kind) -> Difference {
        let Sides { reader, writer } = self.sides;
        let (written, read) = (written.word(), read.word());
        let problem =
            format!("the type is {read} in the {reader} schema and {written} in the {writer} schema");
        let info = format!(
            "reader type: {} not compatible with writer type: {}",
            read.to_uppercase(),
            written.to_uppercase()
        );
        Difference::new("TYPE_MISMATCH", problem).about(info)
    }
}

/// Whether the reader's type has the writer's name, without its namespace, or has it as an alias.
fn is_same_name(written: &Named, read: &Named) -> bool {
    written.name.short == read.name.short || read.aliases.contains(&written.name)
}

fn is_readable(written: &Kind, read: &Kind) -> bool {
    written.word() == read.word()
        || matches!(
            (written, read),
            (Kind::Int, Kind::Long | Kind::Float | Kind::Double)
                | (Kind::Long, Kind::Float | Kind::Double)
                | (Kind::Float, Kind::Double)
                | (Kind::String, Kind::Bytes)
                | (Kind::Bytes, Kind::String)
        )
}
