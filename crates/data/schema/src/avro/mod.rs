//! Avro schemas: parses, checks and compares them, and writes them as Avro's Java library does.

mod compare;
mod defaults;
mod parse;
mod resolve;
mod write;

use indexmap::IndexMap;

use self::resolve::Resolution;
use crate::data::Logical;
use crate::json::Json;

pub(crate) use compare::differences;
pub(crate) use parse::parse;
pub(crate) use write::{Form, write};

/// A schema with all its types, including those of its references.
#[derive(Debug, Clone)]
pub struct Avro {
    /// The types; they refer to each other by their index.
    pub types: Vec<Type>,
    /// The index of the schema itself.
    pub root: usize,
    /// Types with lower numbers come from references.
    pub(crate) referenced: usize,
    /// The logical type of each type, so that no value needs a search in attributes.
    pub(crate) logicals: Vec<Option<Logical>>,
    resolution: Option<Box<Resolution>>,
}

/// A type. Other types refer to it by its index in [`Avro::types`].
#[derive(Debug, Clone)]
pub struct Type {
    /// What it describes.
    pub kind: Kind,
    /// Other attributes, such as logical types, in their original order.
    pub own: IndexMap<String, Json>,
}

/// What a type describes.
#[derive(Debug, Clone)]
pub enum Kind {
    /// `null`
    Null,
    /// `boolean`
    Boolean,
    /// `int`: 32 bits.
    Int,
    /// `long`: 64 bits.
    Long,
    /// `float`: 32 bits.
    Float,
    /// `double`: 64 bits.
    Double,
    /// `bytes`
    Bytes,
    /// `string`
    String,
    /// `array`, with the type of its items.
    Array(usize),
    /// `map` from texts, with the type of its values.
    Map(usize),
    /// One of several types.
    Union(Vec<usize>),
    /// `record` or `error`
    Record {
        /// Its name.
        named: Named,
        /// Its fields in the order in which they are written.
        fields: Vec<Field>,
        /// Whether it is an `error`.
        is_error: bool,
    },
    /// `enum`
    Enum {
        /// Its name.
        named: Named,
        /// Its symbols, which are written as their index.
        symbols: Vec<String>,
        /// The symbol that stands for unknown ones.
        default: Option<String>,
    },
    /// `fixed`
    Fixed {
        /// Its name.
        named: Named,
        /// The number of bytes.
        size: usize,
    },
}

/// The common attributes of records, enums and fixed types.
#[derive(Debug, Clone)]
pub struct Named {
    /// The name.
    pub name: Name,
    /// The documentation.
    pub doc: Option<String>,
    /// Other names.
    pub aliases: Vec<Name>,
}

/// The name of a type.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Name {
    /// Without the namespace.
    pub short: String,
    /// The namespace.
    pub namespace: Option<String>,
}

/// A field of a record.
#[derive(Debug, Clone)]
pub struct Field {
    /// Its name.
    pub name: String,
    /// The index of its type.
    pub schema: usize,
    /// Its documentation.
    pub doc: Option<String>,
    /// The value that stands for a missing one.
    pub default: Option<Json>,
    /// None for `ascending`, the default.
    pub order: Option<&'static str>,
    /// Other names.
    pub aliases: Vec<String>,
    /// Other attributes.
    pub own: IndexMap<String, Json>,
}

impl Avro {
    fn new(types: Vec<Type>, root: usize, referenced: usize) -> Self {
        let logical = |ty: &Type| {
            let text = |key: &str| ty.own.get(key)?.as_str();
            text("logicalType")
                .or_else(|| Logical::short_name(text("connect.name")?))
                .and_then(Logical::named)
        };
        Self { logicals: types.iter().map(logical).collect(), types, root, referenced, resolution: None }
    }

    /// Whether it has times whose steps are shorter than a millisecond.
    pub fn has_fine_times(&self) -> bool {
        self.logicals.iter().flatten().any(|logical| logical.steps_per_millisecond() > Some(1))
    }
}

impl Kind {
    /// The primitive type with this name.
    pub(crate) fn primitive(name: &str) -> Option<Self> {
        Some(match name {
            "null" => Self::Null,
            "boolean" => Self::Boolean,
            "int" => Self::Int,
            "long" => Self::Long,
            "float" => Self::Float,
            "double" => Self::Double,
            "bytes" => Self::Bytes,
            "string" => Self::String,
            _ => return None,
        })
    }

    /// The value of the attribute `type`, such as `record`.
    pub fn word(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Int => "int",
            Self::Long => "long",
            Self::Float => "float",
            Self::Double => "double",
            Self::Bytes => "bytes",
            Self::String => "string",
            Self::Array(_) => "array",
            Self::Map(_) => "map",
            Self::Union(_) => "union",
            Self::Record { is_error: false, .. } => "record",
            Self::Record { is_error: true, .. } => "error",
            Self::Enum { .. } => "enum",
            Self::Fixed { .. } => "fixed",
        }
    }

    /// The name of a record, an enum or a fixed type.
    pub fn named(&self) -> Option<&Named> {
        match self {
            Self::Record { named, .. } | Self::Enum { named, .. } | Self::Fixed { named, .. } => Some(named),
            _ => None,
        }
    }
}

impl Name {
    /// Parses a name within a namespace. A name with a dot has its own namespace.
    pub(crate) fn new(written: &str, enclosing: Option<&str>) -> Self {
        let (namespace, short) = match written.rsplit_once('.') {
            Some((namespace, short)) => (Some(namespace), short),
            None => (enclosing, written),
        };
        let namespace = namespace.filter(|namespace| !namespace.is_empty());
        Self { short: short.to_owned(), namespace: namespace.map(str::to_owned) }
    }

    /// The name with its namespace.
    pub fn full(&self) -> String {
        match &self.namespace {
            Some(namespace) => format!("{namespace}.{}", self.short),
            None => self.short.clone(),
        }
    }

    /// The text of the name within a namespace.
    pub(crate) fn within(&self, enclosing: Option<&str>) -> String {
        let is_short = self.namespace.as_deref() == enclosing && !is_type_word(&self.short);
        if is_short { self.short.clone() } else { self.full() }
    }
}

/// Whether a name without a namespace would mean one of Avro's own types.
pub(crate) fn is_type_word(name: &str) -> bool {
    Kind::primitive(name).is_some() || matches!(name, "array" | "map" | "union" | "record" | "enum" | "fixed")
}
