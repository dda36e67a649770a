//! The type of data that a schema describes, independent of the schema's language.

mod avro;
mod json;
mod logical;
mod protobuf;

pub use self::logical::Logical;
use crate::schema::{InvalidSchema, Schema};

/// A type of data. All values may be null.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DataType {
    /// `true` or `false`
    Boolean,
    /// A whole number of 32 bits.
    Int,
    /// A whole number of 64 bits.
    Long,
    /// A floating-point number.
    Double,
    /// Text, and the symbols of enums.
    Text,
    /// Bytes.
    Bytes,
    /// A decimal.
    Decimal {
        /// The maximum number of digits.
        precision: u32,
        /// Digits after the decimal point.
        scale: u32,
    },
    /// Days since 1970.
    Date,
    /// Milliseconds since midnight.
    Time,
    /// Milliseconds since 1970.
    Timestamp,
    /// A list.
    List(Box<Self>),
    /// A map with text keys.
    Map(Box<Self>),
    /// A record with its fields in order.
    Record(Vec<(String, Self)>),
    /// What values mean, and the type in which they are written.
    Logical(Logical, Box<Self>),
}

impl DataType {
    /// As in Avro, a logical type does not count on a type that cannot hold it.
    fn meaning(self, logical: Option<Logical>) -> Self {
        let suits = |logical: &Logical| match logical {
            Logical::Json => self == Self::Text,
            Logical::VariableDecimal => matches!(self, Self::Record(_)),
            _ => matches!(self, Self::Int | Self::Long | Self::Text),
        };
        match logical.filter(suits) {
            Some(logical) => Self::Logical(logical, Box::new(self)),
            None => self,
        }
    }
}

/// Types in one schema. Records that contain others several times can grow exponentially when they are expanded.
const TYPES_MAX: usize = 10_000;

/// A walk through the types of a schema.
#[derive(Debug)]
struct Walk<K> {
    left: usize,
    /// The named types around the current one. Such a type within itself is recursive, and has no `DataType`.
    open: Vec<K>,
}

impl<K: PartialEq> Walk<K> {
    const fn new() -> Self {
        Self { left: TYPES_MAX, open: Vec::new() }
    }

    fn count(&mut self) -> Result<(), InvalidSchema> {
        self.left = self
            .left
            .checked_sub(1)
            .ok_or_else(|| InvalidSchema::new(format!("the schema contains more than {TYPES_MAX} types")))?;
        Ok(())
    }

    /// Visits a named type; returns `None` if it contains itself.
    fn within(
        &mut self,
        key: K,
        look: impl FnOnce(&mut Self) -> Result<Option<DataType>, InvalidSchema>,
    ) -> Result<Option<DataType>, InvalidSchema> {
        if self.open.contains(&key) {
            return Ok(None);
        }
        self.open.push(key);
        let found = look(self);
        self.open.pop();
        found
    }
}

impl Schema {
    /// The type of the data. For Protobuf it is that of the message with this full name, or of the first message. Fields that can only be
    /// null and recursive records are left out.
    ///
    /// # Errors
    ///
    /// The schema itself is recursive or only null, or there is no message with this name.
    pub fn data_type(&self, message: Option<&str>) -> Result<DataType, InvalidSchema> {
        let found = match self {
            Self::Avro(schema) => avro::data_type(schema),
            Self::Json(schema) => json::data_type(schema),
            Self::Protobuf(schema) => protobuf::data_type(schema, message),
        };
        found?.ok_or_else(|| InvalidSchema::new("the schema does not specify the type of its data"))
    }
}
