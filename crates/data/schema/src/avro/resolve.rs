//! Applies the aliases and defaults of a reader's schema to that of a writer.

use std::collections::HashSet;

use super::{Avro, Kind, Named};

/// The fields that a reader has and the writer lacks.
#[derive(Debug, Clone)]
pub(crate) struct Resolution {
    reader: Avro,
    /// By the index of the writer's record.
    added: Vec<Vec<AddedField>>,
}

/// A field whose value is the reader's default.
#[derive(Debug, Clone)]
pub(crate) struct AddedField {
    pub(crate) name: String,
    /// The index of its type in the reader's schema.
    pub(crate) schema: usize,
    pub(crate) bytes: Vec<u8>,
}

impl Avro {
    /// See [`Schema::read_as`](crate::Schema::read_as).
    pub(crate) fn read_as(&self, reader: &Self, keeps_name: impl Fn(&str) -> bool) -> Option<Self> {
        let (mut resolved, mut added) = (self.clone(), vec![Vec::new(); self.types.len()]);
        let (mut open, mut done, mut has_renamed) = (vec![(self.root, reader.root)], HashSet::new(), false);
        while let Some((own, other)) = open.pop() {
            match (&self.types[own].kind, &reader.types[other].kind) {
                (Kind::Union(branches), _) => open.extend(branches.iter().map(|branch| (*branch, other))),
                (_, Kind::Union(branches)) => open.extend(branches.iter().map(|branch| (own, *branch))),
                (Kind::Array(own), Kind::Array(other)) | (Kind::Map(own), Kind::Map(other)) => {
                    open.push((*own, *other))
                }
                (Kind::Record { named, fields, .. }, Kind::Record { named: reading, fields: wanted, .. })
                    if reads(reading, named) && done.insert(own) =>
                {
                    let is_alias = |name: &String, aliases: &[String]| {
                        aliases.contains(name) && wanted.iter().all(|field| field.name != *name)
                    };
                    for field in wanted {
                        let same = fields.iter().position(|own| own.name == field.name);
                        let alias = || fields.iter().position(|own| is_alias(&own.name, &field.aliases));
                        let Some(index) = same.or_else(alias) else {
                            let (name, mut bytes) = (field.name.clone(), Vec::new());
                            if reader.write_default(field, &mut bytes).is_ok() {
                                added[own].push(AddedField { name, schema: field.schema, bytes });
                            }
                            continue;
                        };
                        open.push((fields[index].schema, field.schema));
                        if same.is_none()
                            && !keeps_name(&fields[index].name)
                            && let Kind::Record { fields, .. } = &mut resolved.types[own].kind
                        {
                            fields[index].name.clone_from(&field.name);
                            has_renamed = true;
                        }
                    }
                }
                _ => {}
            }
        }
        (has_renamed || added.iter().any(|fields| !fields.is_empty())).then(|| Self {
            resolution: Some(Box::new(Resolution { reader: reader.clone(), added })),
            ..resolved
        })
    }

    /// The fields that follow those of a record, each with the schema that has its type.
    pub(crate) fn added_fields(&self, id: usize) -> impl Iterator<Item = (&Self, &AddedField)> {
        self.resolution.iter().flat_map(move |all| all.added[id].iter().map(|added| (&all.reader, added)))
    }
}

/// A topic may have records of several types, whose fields have nothing to do with each other.
fn reads(reader: &Named, writer: &Named) -> bool {
    reader.name.short == writer.name.short || reader.aliases.contains(&writer.name)
}
