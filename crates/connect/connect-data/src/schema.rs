//! Schemas of values.

use std::sync::Arc;

use bytestring::ByteString;

use crate::Value;

/// The type of a value, and its name, version and default. Schemas are shared by `Arc`, whose `==` compares
/// the pointers first, so make each schema once and not for each record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schema {
    kind: Kind,
    name: Option<ByteString>,
    version: Option<i32>,
    doc: Option<ByteString>,
    parameters: Parameters,
    is_optional: bool,
    default: Option<Value>,
}

/// What a schema describes, with the schemas of the parts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind {
    /// Eight bits with a sign.
    Int8,
    /// 16 bits with a sign.
    Int16,
    /// 32 bits with a sign.
    Int32,
    /// 64 bits with a sign.
    Int64,
    /// A floating-point number of 32 bits.
    Float32,
    /// A floating-point number of 64 bits.
    Float64,
    /// True or false.
    Boolean,
    /// Text.
    String,
    /// Bytes.
    Bytes,
    /// A list whose elements have this schema.
    Array(Arc<Schema>),
    /// Pairs whose keys have the first schema and whose values have the second.
    Map(Arc<Schema>, Arc<Schema>),
    /// Named fields in this order.
    Struct(Vec<Field>),
}

/// A field of a struct.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Field {
    /// Its name.
    pub name: ByteString,
    /// Its schema.
    pub schema: Arc<Schema>,
}

/// In the order in which they were added, which does not count when schemas are compared.
#[derive(Debug, Clone, Default)]
struct Parameters(Vec<(ByteString, ByteString)>);

impl PartialEq for Parameters {
    fn eq(&self, other: &Self) -> bool {
        self.0.len() == other.0.len() && self.0.iter().all(|parameter| other.0.contains(parameter))
    }
}

impl Eq for Parameters {}

impl Field {
    /// A field with this name and schema.
    pub fn new(name: impl Into<ByteString>, schema: impl Into<Arc<Schema>>) -> Self {
        Self { name: name.into(), schema: schema.into() }
    }
}

impl Kind {
    /// The rank of a number's type. Numbers can be converted to those of a higher rank.
    pub const fn numeric_rank(&self) -> Option<u8> {
        match self {
            Self::Int8 => Some(0),
            Self::Int16 => Some(1),
            Self::Int32 => Some(2),
            Self::Int64 => Some(3),
            Self::Float32 => Some(4),
            Self::Float64 => Some(5),
            _ => None,
        }
    }

    /// The name in Java's messages, such as `INT32`.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Int8 => "INT8",
            Self::Int16 => "INT16",
            Self::Int32 => "INT32",
            Self::Int64 => "INT64",
            Self::Float32 => "FLOAT32",
            Self::Float64 => "FLOAT64",
            Self::Boolean => "BOOLEAN",
            Self::String => "STRING",
            Self::Bytes => "BYTES",
            Self::Array(_) => "ARRAY",
            Self::Map(..) => "MAP",
            Self::Struct(_) => "STRUCT",
        }
    }

    /// The name in schemas that are written as JSON, such as `int32`.
    pub const fn json_name(&self) -> &'static str {
        match self {
            Self::Int8 => "int8",
            Self::Int16 => "int16",
            Self::Int32 => "int32",
            Self::Int64 => "int64",
            Self::Float32 => "float",
            Self::Float64 => "double",
            Self::Boolean => "boolean",
            Self::String => "string",
            Self::Bytes => "bytes",
            Self::Array(_) => "array",
            Self::Map(..) => "map",
            Self::Struct(_) => "struct",
        }
    }
}

impl From<Kind> for Schema {
    fn from(kind: Kind) -> Self {
        Self::new(kind)
    }
}

impl Schema {
    /// A schema of required values, without a name.
    pub const fn new(kind: Kind) -> Self {
        let parameters = Parameters(Vec::new());
        Self { kind, name: None, version: None, doc: None, parameters, is_optional: false, default: None }
    }

    /// A list of values with this schema.
    pub fn array_of(element: impl Into<Arc<Self>>) -> Self {
        Self::new(Kind::Array(element.into()))
    }

    /// A map with these schemas of keys and values.
    pub fn map_of(key: impl Into<Arc<Self>>, value: impl Into<Arc<Self>>) -> Self {
        Self::new(Kind::Map(key.into(), value.into()))
    }

    /// A struct with these fields.
    pub fn of_fields(fields: impl IntoIterator<Item = Field>) -> Self {
        Self::new(Kind::Struct(fields.into_iter().collect()))
    }

    /// With this name, such as `org.apache.kafka.connect.data.Date`.
    #[must_use]
    pub fn named(self, name: impl Into<ByteString>) -> Self {
        Self { name: Some(name.into()), ..self }
    }

    /// With this version.
    #[must_use]
    pub fn versioned(self, version: i32) -> Self {
        Self { version: Some(version), ..self }
    }

    /// With this documentation.
    #[must_use]
    pub fn documented(self, doc: impl Into<ByteString>) -> Self {
        Self { doc: Some(doc.into()), ..self }
    }

    /// With one more parameter. A later value replaces an earlier one in its place.
    #[must_use]
    pub fn with_parameter(mut self, key: impl Into<ByteString>, value: impl Into<ByteString>) -> Self {
        let (key, value) = (key.into(), value.into());
        match self.parameters.0.iter_mut().find(|(known, _)| *known == key) {
            Some(parameter) => parameter.1 = value,
            None => self.parameters.0.push((key, value)),
        }
        self
    }

    /// Whose values may be null.
    #[must_use]
    pub fn optional(self) -> Self {
        Self { is_optional: true, ..self }
    }

    /// Whose values must not be null.
    #[must_use]
    pub fn required(self) -> Self {
        Self { is_optional: false, ..self }
    }

    /// With the value that stands for an absent one. [`Value::Null`] is no default.
    #[must_use]
    pub fn with_default(self, default: impl Into<Value>) -> Self {
        Self { default: Some(default.into()).filter(|value| !value.is_null()), ..self }
    }

    /// Ready to be shared.
    pub fn shared(self) -> Arc<Self> {
        Arc::new(self)
    }

    /// What it describes.
    pub const fn kind(&self) -> &Kind {
        &self.kind
    }

    /// Its name.
    pub fn name(&self) -> Option<&str> {
        self.name.as_deref()
    }

    /// Its version.
    pub const fn version(&self) -> Option<i32> {
        self.version
    }

    /// Its documentation.
    pub fn doc(&self) -> Option<&str> {
        self.doc.as_deref()
    }

    /// Its parameters, in the order in which they were added.
    pub fn parameters(&self) -> &[(ByteString, ByteString)] {
        &self.parameters.0
    }

    /// The value of a parameter.
    pub fn parameter(&self, key: &str) -> Option<&str> {
        self.parameters.0.iter().find(|(known, _)| known == key).map(|(_, value)| &**value)
    }

    /// Whether values may be null.
    pub const fn is_optional(&self) -> bool {
        self.is_optional
    }

    /// The value that stands for an absent one; never [`Value::Null`].
    pub const fn default_value(&self) -> Option<&Value> {
        self.default.as_ref()
    }

    /// The fields of a struct; none for all others.
    pub fn fields(&self) -> &[Field] {
        match &self.kind {
            Kind::Struct(fields) => fields,
            _ => &[],
        }
    }

    /// The index and the schema of a struct's field.
    pub fn field(&self, name: &str) -> Option<(usize, &Arc<Self>)> {
        let found = self.fields().iter().enumerate().find(|(_, field)| field.name == name);
        found.map(|(index, field)| (index, &field.schema))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn order_of_parameters_does_not_count() {
        let schema = |parameters: [(&'static str, &'static str); 2]| {
            let start = Schema::new(Kind::Bytes);
            parameters.iter().fold(start, |schema, (key, value)| schema.with_parameter(*key, *value))
        };
        assert_eq!(schema([("a", "1"), ("b", "2")]), schema([("b", "2"), ("a", "1")]));
        assert_ne!(schema([("a", "1"), ("b", "2")]), schema([("a", "1"), ("b", "1")]));
        assert_eq!(schema([("a", "1"), ("a", "2")]).parameter("a"), Some("2"));
    }

    #[test]
    fn schema_of_a_row() {
        let id = Schema::new(Kind::Int32).shared();
        let time = Schema::new(Kind::Int64).named("io.debezium.time.Timestamp").versioned(1).optional();
        let row = Schema::of_fields([Field::new("id", id), Field::new("created", time)]).named("shop.Value");
        assert_eq!(
            (row.name(), row.fields().len(), row.fields()[1].schema.is_optional()),
            (Some("shop.Value"), 2, true)
        );
    }

    #[test]
    fn fields_are_found_by_name() {
        let number = Schema::new(Kind::Int32).shared();
        let text = Schema::new(Kind::String).optional().shared();
        let row = Schema::of_fields([Field::new("id", number), Field::new("name", text.clone())]);
        assert_eq!(row.field("name"), Some((1, &text)));
        assert_eq!(row.field("other"), None);
        assert_eq!(text.field("name"), None);
    }
}
