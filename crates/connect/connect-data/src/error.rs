//! The error of values that do not suit a schema or a format.

use ottla_decimal::DecimalError;

use crate::Value;

/// Why a value cannot be converted: Connect's `DataException`, with its message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct DataError(pub(crate) String);

impl DataError {
    /// The class by which Java names the error, in dead letters and in traces.
    pub const JAVA_CLASS: &str = "org.apache.kafka.connect.errors.DataException";

    /// An error with this message.
    pub fn new(message: impl Into<String>) -> Self {
        Self(message.into())
    }
}

impl From<DecimalError> for DataError {
    fn from(error: DecimalError) -> Self {
        Self(error.to_string())
    }
}

/// The class that Java's messages name for a value.
pub const fn java_class(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Boolean(_) => "class java.lang.Boolean",
        Value::Int8(_) => "class java.lang.Byte",
        Value::Int16(_) => "class java.lang.Short",
        Value::Int32(_) => "class java.lang.Integer",
        Value::Int64(_) => "class java.lang.Long",
        Value::Float32(_) => "class java.lang.Float",
        Value::Float64(_) => "class java.lang.Double",
        Value::String(_) => "class java.lang.String",
        Value::Bytes(_) => "class [B",
        Value::Array(_) => "class java.util.ArrayList",
        Value::Map(_) => "class java.util.HashMap",
        Value::Struct(_) => "class org.apache.kafka.connect.data.Struct",
    }
}
