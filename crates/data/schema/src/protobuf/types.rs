//! Resolves names of types by Protobuf's scoping rules.

use std::collections::HashMap;

use super::{Enum, Extend, Field, FieldType, File, Message, Protobuf};
use crate::schema::InvalidSchema;

/// Types by their full names, without a leading dot.
pub(crate) struct Types<'a> {
    declared: HashMap<String, Declared<'a>>,
    extensions: HashMap<String, Extension<'a>>,
}

/// A field that extends a message, such as an option.
#[derive(Debug, Clone)]
pub(crate) struct Extension<'a> {
    pub(crate) field: &'a Field,
    /// The scope in which the name of its type is resolved.
    pub(crate) scope: String,
}

/// A declared type and the file that declares it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Declared<'a> {
    pub(crate) ty: Declaration<'a>,
    /// The index of the imported file; none for the schema's own types.
    pub(crate) file: Option<usize>,
    /// The length of the package in the full name, with its dot.
    pub(crate) package: usize,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Declaration<'a> {
    Message(&'a Message),
    Enum(&'a Enum),
}

/// The type of a field.
#[derive(Debug, Clone)]
pub(crate) enum TypeRef<'a> {
    Scalar(&'a str),
    /// A type with its full name.
    Declared(String, Declared<'a>),
    /// A type of a file that needs no reference, such as `google/protobuf/timestamp.proto`.
    Known(String),
}

const SCALARS: &[&str] = &[
    "double", "float", "int32", "int64", "uint32", "uint64", "sint32", "sint64", "fixed32", "fixed64",
    "sfixed32", "sfixed64", "bool", "string", "bytes",
];

/// Whether a name means a type such as `int32`.
pub(crate) fn is_scalar(name: &str) -> bool {
    SCALARS.contains(&name)
}

/// Packages whose types are known without a reference.
const KNOWN_PACKAGES: &[&str] = &["google.protobuf.", "google.type.", "confluent."];

/// Enums of these packages.
const KNOWN_ENUMS: &[&str] = &[
    "google.protobuf.NullValue",
    "google.protobuf.Syntax",
    "google.protobuf.Field.Kind",
    "google.protobuf.Field.Cardinality",
    "google.type.DayOfWeek",
    "google.type.Month",
    "google.type.CalendarPeriod",
];

impl<'a> Types<'a> {
    pub(crate) fn new(schema: &'a Protobuf) -> Self {
        let mut types = Self { declared: HashMap::new(), extensions: HashMap::new() };
        for (index, imported) in schema.imported.iter().enumerate() {
            types.add(&imported.file, Some(index));
        }
        types.add(&schema.file, None);
        types
    }

    fn add(&mut self, file: &'a File, number: Option<usize>) {
        let scope = scope_of(file);
        let package = scope.len();
        let declared = |ty| Declared { ty, file: number, package };
        self.add_extensions(&file.extends, &scope);
        let mut waiting: Vec<(String, &'a [Message], &'a [Enum])> =
            vec![(scope, &file.messages, &file.enums)];
        while let Some((scope, messages, enums)) = waiting.pop() {
            for enumeration in enums {
                let name = format!("{scope}{}", enumeration.name);
                self.declared.insert(name, declared(Declaration::Enum(enumeration)));
            }
            for message in messages {
                let name = format!("{scope}{}", message.name);
                let inner = format!("{name}.");
                self.add_extensions(&message.extends, &inner);
                waiting.push((inner, &message.messages, &message.enums));
                self.declared.insert(name, declared(Declaration::Message(message)));
            }
        }
    }

    fn add_extensions(&mut self, extends: &'a [Extend], scope: &str) {
        for field in extends.iter().flat_map(|extend| &extend.fields) {
            let extension = Extension { field, scope: scope.to_owned() };
            self.extensions.insert(format!("{scope}{}", field.name), extension);
        }
    }

    /// Resolves the name of an extension within a scope, and returns its full name, too.
    pub(crate) fn extension(&self, name: &str, scope: &str) -> Option<(String, &Extension<'a>)> {
        candidates(name, scope).find_map(|full| {
            let extension = self.extensions.get(&full)?;
            Some((full, extension))
        })
    }

    /// The type with this full name.
    pub(crate) fn of(&self, full: &str) -> Option<Declared<'a>> {
        self.declared.get(full).copied()
    }

    /// Resolves the name of a declared type within a scope, and returns its full name, too.
    pub(crate) fn declared(&self, name: &str, scope: &str) -> Option<(&str, Declaration<'a>)> {
        let found = candidates(name, scope).find_map(|full| self.declared.get_key_value(&full));
        found.map(|(full, declared)| (full.as_str(), declared.ty))
    }

    /// Resolves the name of a type within a scope, which is empty or ends in a dot.
    pub(crate) fn resolve(&self, name: &'a str, scope: &str) -> Option<TypeRef<'a>> {
        if is_scalar(name) {
            return Some(TypeRef::Scalar(name));
        }
        candidates(name, scope).find_map(|full| match self.declared.get(&full) {
            Some(declared) => Some(TypeRef::Declared(full, *declared)),
            None if KNOWN_PACKAGES.iter().any(|package| full.starts_with(package)) => {
                Some(TypeRef::Known(full))
            }
            None => None,
        })
    }

    /// Checks that all types in the schema's own file are known.
    pub(crate) fn check(schema: &'a Protobuf) -> Result<(), InvalidSchema> {
        let types = Self::new(schema);
        let file = &schema.file;
        let scope = scope_of(file);
        let mut waiting: Vec<(String, &Message)> = Vec::new();
        waiting.extend(file.messages.iter().map(|message| (scope.clone(), message)));
        while let Some((scope, message)) = waiting.pop() {
            let scope = format!("{scope}{}.", message.name);
            for (field, _) in message.all_fields() {
                types.check_field(schema, field, &scope)?;
            }
            waiting.extend(message.messages.iter().map(|inner| (scope.clone(), inner)));
        }
        for field in file.extends.iter().flat_map(|extend| &extend.fields) {
            types.check_field(schema, field, &scope)?;
        }
        for call in file.services.iter().flat_map(|service| &service.calls) {
            for (_, name) in [&call.request, &call.response] {
                if types.resolve(name, &scope).is_none() {
                    return Err(unknown(schema, name, &format!("the rpc '{}'", call.name)));
                }
            }
        }
        Ok(())
    }

    fn check_field(&self, schema: &Protobuf, field: &'a Field, scope: &str) -> Result<(), InvalidSchema> {
        let name = match &field.ty {
            FieldType::Named(name) | FieldType::Map(_, name) | FieldType::Group(name) => name,
        };
        if let FieldType::Map(key, _) = &field.ty
            && (!SCALARS.contains(&key.as_str()) || matches!(key.as_str(), "float" | "double" | "bytes"))
        {
            let problem = format!("the keys of the map '{scope}{}' cannot be of type '{key}'", field.name);
            return Err(InvalidSchema::new(problem));
        }
        let is_known = self.resolve(name, scope).is_some();
        is_known
            .then_some(())
            .ok_or_else(|| unknown(schema, name, &format!("the field '{scope}{}'", field.name)))
    }
}

impl TypeRef<'_> {
    pub(crate) fn is_enum(&self) -> bool {
        match self {
            Self::Scalar(_) => false,
            Self::Declared(_, declared) => matches!(declared.ty, Declaration::Enum(_)),
            Self::Known(name) => KNOWN_ENUMS.contains(&name.as_str()),
        }
    }

    /// The name without its package.
    pub(crate) fn short(&self) -> &str {
        match self {
            Self::Scalar(name) => name,
            Self::Declared(name, declared) => &name[declared.package..],
            Self::Known(name) => name,
        }
    }

    /// The full name with a leading dot, as in descriptors; the plain name of a scalar.
    pub(crate) fn absolute(&self) -> String {
        match self {
            Self::Scalar(name) => (*name).to_owned(),
            Self::Declared(name, _) | Self::Known(name) => format!(".{name}"),
        }
    }
}

/// The full names that a name may mean within a scope, innermost first.
fn candidates<'n>(name: &'n str, scope: &'n str) -> impl Iterator<Item = String> + 'n {
    let absolute = name.strip_prefix('.');
    let outermost = if absolute.is_some() { "" } else { scope };
    let name = absolute.unwrap_or(name);
    let outer = |scope: &&'n str| {
        let inner = scope.strip_suffix('.')?;
        Some(inner.rfind('.').map_or("", |dot| &scope[..=dot]))
    };
    std::iter::successors(Some(outermost), outer).map(move |scope| format!("{scope}{name}"))
}

/// The package with a dot after it, or nothing.
pub(crate) fn scope_of(file: &File) -> String {
    file.package.as_ref().map(|package| format!("{package}.")).unwrap_or_default()
}

fn unknown(schema: &Protobuf, name: &str, user: &str) -> InvalidSchema {
    let is_there = |path: &str| schema.imported.iter().any(|imported| imported.path == path);
    let imports = schema.file.imports.iter().map(|import| import.path.as_str());
    let missing: Vec<&str> = imports.filter(|path| !is_there(path)).collect();
    let hint = match &missing[..] {
        [] => String::new(),
        missing => format!("; no reference of the schema provides the import '{}'", missing.join("', '")),
    };
    InvalidSchema::new(format!("the type '{name}' of {user} is neither declared nor imported{hint}"))
}
