//! Checks whether a Protobuf schema can read data of another one, by the rules of Confluent's registry.

use std::collections::{HashMap, HashSet};

use super::types::{Declaration, Declared, TypeRef, Types, scope_of};
use super::{Field, FieldType, Label, Message, Protobuf};
use crate::difference::{Difference, Sides};

/// Differences reported at most.
const DIFFERENCES_MAX: usize = 20;

/// Why `reader` cannot read data of `writer`.
pub(crate) fn differences(writer: &Protobuf, reader: &Protobuf, sides: Sides) -> Vec<Difference> {
    let (old, new) = (&writer.file, &reader.file);
    let mut comparison = Comparison {
        writer: (writer, Types::new(writer)),
        reader: (reader, Types::new(reader)),
        sides,
        waiting: Vec::new(),
        seen: HashSet::new(),
        found: Vec::new(),
    };
    if old.package != new.package {
        let name = |package: &Option<String>| package.clone().unwrap_or_default();
        let problem = format!(
            "the package is '{}' in the {} schema and '{}' in the {} schema",
            name(&new.package),
            sides.reader,
            name(&old.package),
            sides.writer
        );
        comparison.found.push(Difference::new("PACKAGE_CHANGED", problem).at("#/"));
    }
    comparison.messages("#", (&scope_of(old), &old.messages), (&scope_of(new), &new.messages));
    while let Some(Pair { path, old, new }) = comparison.waiting.pop() {
        if comparison.found.len() >= DIFFERENCES_MAX {
            break;
        }
        comparison.message(&path, (&old.0, old.1), (&new.0, new.1));
    }
    comparison.found
}

/// The fields of a message by number, each with its oneof.
type Fields<'a> = HashMap<i32, (&'a Field, Option<&'a str>)>;

fn by_number(message: &Message) -> Fields<'_> {
    message.all_fields().map(|field| (field.0.number, field)).collect()
}

struct Comparison<'a> {
    writer: (&'a Protobuf, Types<'a>),
    reader: (&'a Protobuf, Types<'a>),
    sides: Sides,
    waiting: Vec<Pair<'a>>,
    /// Compared messages of references.
    seen: HashSet<(String, String)>,
    found: Vec<Difference>,
}

/// Two messages to compare, each with its scope.
struct Pair<'a> {
    path: String,
    old: (String, &'a Message),
    new: (String, &'a Message),
}

impl<'a> Comparison<'a> {
    fn report(&mut self, kind: &str, path: &str, problem: String) {
        if self.found.len() < DIFFERENCES_MAX {
            self.found.push(Difference::new(kind, problem).at(path));
        }
    }

    fn messages(&mut self, path: &str, old: (&str, &'a [Message]), new: (&str, &'a [Message])) {
        let by_name: HashMap<&str, &'a Message> =
            new.1.iter().map(|message| (message.name.as_str(), message)).collect();
        for message in old.1 {
            let path = format!("{path}/{}", message.name);
            match by_name.get(message.name.as_str()) {
                Some(now) => {
                    self.waiting.push(Pair {
                        path,
                        old: (old.0.to_owned(), message),
                        new: (new.0.to_owned(), now),
                    });
                }
                None => {
                    let Sides { reader, writer } = self.sides;
                    let problem = format!(
                        "the {reader} schema lacks the message '{}' of the {writer} schema",
                        message.name
                    );
                    self.report("MESSAGE_REMOVED", &path, problem);
                }
            }
        }
    }

    fn message(&mut self, path: &str, old: (&str, &'a Message), new: (&str, &'a Message)) {
        let old_scope = format!("{}{}.", old.0, old.1.name);
        let new_scope = format!("{}{}.", new.0, new.1.name);
        self.messages(path, (&old_scope, &old.1.messages), (&new_scope, &new.1.messages));
        let (old, new) = (old.1, new.1);
        let old_fields = by_number(old);
        let new_fields = by_number(new);
        self.removed(path, old, (new, &new_fields));
        self.exclusive(path, &old_fields, new);
        let Sides { reader, writer } = self.sides;
        for (field, oneof) in new.all_fields() {
            let path = match oneof {
                Some(oneof) => format!("{path}/{oneof}/{}", field.number),
                None => format!("{path}/{}", field.number),
            };
            match old_fields.get(&field.number) {
                Some((was, _)) => self.field(&path, (&old_scope, was), (&new_scope, field)),
                None if field.label == Some(Label::Required) => {
                    let problem = format!(
                        "the {reader} schema requires the field '{}', which the {writer} schema lacks",
                        field.name
                    );
                    self.report("REQUIRED_FIELD_ADDED", &path, problem);
                }
                None => {}
            }
        }
    }

    fn removed(&mut self, path: &str, old: &Message, (new, new_fields): (&Message, &Fields<'_>)) {
        let Sides { reader, writer } = self.sides;
        for field in &old.fields {
            if field.label == Some(Label::Required) && !new_fields.contains_key(&field.number) {
                let problem = format!(
                    "the {reader} schema lacks the field '{}', which the {writer} schema requires",
                    field.name
                );
                self.report("REQUIRED_FIELD_REMOVED", &format!("{path}/{}", field.number), problem);
            }
        }
        for oneof in &old.oneofs {
            let (kept, gone): (Vec<&Field>, Vec<&Field>) =
                oneof.fields.iter().partition(|field| new_fields.contains_key(&field.number));
            // A oneof may be removed with all its members.
            let is_gone = kept.is_empty() && !new.oneofs.iter().any(|other| other.name == oneof.name);
            for field in gone.into_iter().filter(|_| !is_gone) {
                let problem = format!(
                    "the {reader} schema lacks the field '{}' of the oneof '{}' in the {writer} schema",
                    field.name, oneof.name
                );
                self.report(
                    "ONEOF_FIELD_REMOVED",
                    &format!("{path}/{}/{}", oneof.name, field.number),
                    problem,
                );
            }
        }
    }

    /// A oneof has at most one member set. If its members were not in one oneof before, data may have several of them, and the reader would
    /// only keep the last one.
    fn exclusive(&mut self, path: &str, old_fields: &Fields<'_>, new: &Message) {
        let Sides { reader, writer } = self.sides;
        for oneof in &new.oneofs {
            let members =
                oneof.fields.iter().filter_map(|field| Some((field, old_fields.get(&field.number)?.1)));
            let members: Vec<(&Field, Option<&str>)> = members.collect();
            let apart = members.iter().filter(|(_, origin)| origin.is_none()).count();
            let origins: HashSet<&str> = members.iter().filter_map(|(_, origin)| *origin).collect();
            if apart + origins.len() < 2 {
                continue;
            }
            let names: Vec<&str> = members.iter().map(|(field, _)| field.name.as_str()).collect();
            let problem = format!(
                "the fields '{}' exclude each other in the {reader} schema (oneof '{}') but not in the {writer} schema",
                names.join("', '"),
                oneof.name
            );
            let kind =
                if apart > 1 { "MULTIPLE_FIELDS_MOVED_TO_ONEOF" } else { "FIELD_MOVED_TO_EXISTING_ONEOF" };
            self.report(kind, &format!("{path}/{}", oneof.name), problem);
        }
    }

    fn field(&mut self, path: &str, old: (&str, &'a Field), new: (&str, &'a Field)) {
        let ((old_scope, was), (new_scope, is)) = (old, new);
        match (&was.ty, &is.ty) {
            (FieldType::Map(old_key, old_value), FieldType::Map(new_key, new_value)) => {
                self.types(&format!("{path}/key"), is, (old_scope, old_key), (new_scope, new_key));
                self.types(&format!("{path}/value"), is, (old_scope, old_value), (new_scope, new_value));
                return;
            }
            (FieldType::Map(..), _) | (_, FieldType::Map(..)) => {
                let kind = |ty: &FieldType| if matches!(ty, FieldType::Map(..)) { "a map" } else { "no map" };
                self.kind_changed(path, is, kind(&was.ty), kind(&is.ty));
                return;
            }
            (
                FieldType::Named(old) | FieldType::Group(old),
                FieldType::Named(new) | FieldType::Group(new),
            ) => {
                self.types(path, is, (old_scope, old), (new_scope, new));
            }
        }
        let is_text = |field: &Field| matches!(&field.ty, FieldType::Named(name) if name == "string" || name == "bytes");
        let old_type = self.writer.1.resolve(type_name(was), old_scope);
        let is_scalar = old_type.is_some_and(|ty| matches!(ty, TypeRef::Scalar(_)) || ty.is_enum());
        if let (Some(old), Some(new)) = (was.label, is.label)
            && old != new
            && is_scalar
            && !is_text(was)
        {
            let Sides { reader, writer } = self.sides;
            let problem = format!(
                "the field '{}' is {} in the {reader} schema and {} in the {writer} schema",
                is.name,
                new.word(),
                old.word()
            );
            self.report("FIELD_NUMERIC_LABEL_CHANGED", path, problem);
        }
    }

    fn types(&mut self, path: &str, field: &Field, old: (&str, &'a str), new: (&str, &'a str)) {
        let (Some(was), Some(is)) =
            (self.writer.1.resolve(old.1, old.0), self.reader.1.resolve(new.1, new.0))
        else {
            return;
        };
        match (kind(&was), kind(&is)) {
            (Kind::Message, Kind::Message) if was.short() != is.short() => {
                let Sides { reader, writer } = self.sides;
                let problem = format!(
                    "the field '{}' has the type '{}' in the {reader} schema and '{}' in the {writer} schema",
                    field.name,
                    is.short(),
                    was.short()
                );
                self.report("FIELD_NAMED_TYPE_CHANGED", path, problem);
            }
            (Kind::Message, Kind::Message) => self.referenced(path, &was, &is),
            (Kind::Scalar(old), Kind::Scalar(new)) if old == new => {}
            (Kind::Scalar(_), Kind::Scalar(_)) => {
                let Sides { reader, writer } = self.sides;
                let problem = format!(
                    "the field '{}' is of type {} in the {reader} schema and {} in the {writer} schema",
                    field.name,
                    is.short(),
                    was.short()
                );
                self.report("FIELD_SCALAR_KIND_CHANGED", path, problem);
            }
            (was, is) => self.kind_changed(path, field, was.word(), is.word()),
        }
    }

    fn kind_changed(&mut self, path: &str, field: &Field, was: &str, is: &str) {
        let Sides { reader, writer } = self.sides;
        let name = &field.name;
        let problem =
            format!("the field '{name}' is {is} in the {reader} schema and {was} in the {writer} schema");
        self.report("FIELD_KIND_CHANGED", path, problem);
    }

    /// Compares messages of references, unless both come from the same subject and version.
    fn referenced(&mut self, path: &str, old: &TypeRef<'a>, new: &TypeRef<'a>) {
        let (TypeRef::Declared(old_name, was), TypeRef::Declared(new_name, is)) = (old, new) else { return };
        let (Declaration::Message(old), Declaration::Message(new)) = (was.ty, is.ty) else { return };
        let place = |schema: &'a Protobuf, declared: &Declared<'_>| {
            declared.file.and_then(|file| schema.imported[file].place.as_ref())
        };
        let (old_place, new_place) = (place(self.writer.0, was), place(self.reader.0, is));
        if old_place == new_place || !self.seen.insert((old_name.clone(), new_name.clone())) {
            return;
        }
        let scope = |name: &str| name[..name.rfind('.').map_or(0, |dot| dot + 1)].to_owned();
        self.waiting.push(Pair {
            path: path.to_owned(),
            old: (scope(old_name), old),
            new: (scope(new_name), new),
        });
    }
}

fn type_name(field: &Field) -> &str {
    match &field.ty {
        FieldType::Named(name) | FieldType::Group(name) | FieldType::Map(_, name) => name,
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Message,
    /// A group of scalars with the same encoding.
    Scalar(u8),
}

impl Kind {
    fn word(self) -> &'static str {
        match self {
            Self::Message => "a message",
            Self::Scalar(_) => "a scalar",
        }
    }
}

fn kind(ty: &TypeRef<'_>) -> Kind {
    let TypeRef::Scalar(name) = ty else {
        return if ty.is_enum() { Kind::Scalar(0) } else { Kind::Message };
    };
    Kind::Scalar(match *name {
        "int32" | "int64" | "uint32" | "uint64" | "bool" => 0,
        "sint32" | "sint64" => 1,
        "string" | "bytes" => 2,
        "fixed32" | "sfixed32" => 3,
        "fixed64" | "sfixed64" => 4,
        "float" => 5,
        _ => 6,
    })
}
