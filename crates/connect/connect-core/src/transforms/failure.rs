//! Errors of transforms.

use ottla_connect_data::DataError;

/// A record that a transform or a predicate cannot take.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransformError {
    /// The Java class of the transform or predicate.
    pub class: &'static str,
    /// The Java class of the error.
    pub exception: &'static str,
    /// The cause.
    pub cause: String,
}

impl std::fmt::Display for TransformError {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{}: {}", self.class, self.cause)
    }
}

impl std::error::Error for TransformError {}

/// Why a record cannot be changed, without the class that says so.
#[derive(Debug)]
pub(super) struct Failure {
    pub(super) exception: &'static str,
    pub(super) cause: String,
}

pub(super) type Outcome<T> = Result<T, Failure>;

impl Failure {
    /// `DataException`: a value has another type than the transform needs.
    pub(super) fn data(cause: impl Into<String>) -> Self {
        Self { exception: DataError::JAVA_CLASS, cause: cause.into() }
    }

    /// `SchemaBuilderException`: the new schema would not be valid.
    pub(super) fn schema(cause: impl Into<String>) -> Self {
        Self { exception: "org.apache.kafka.connect.errors.SchemaBuilderException", cause: cause.into() }
    }

    /// `ConnectException`
    pub(super) fn connect(cause: impl Into<String>) -> Self {
        Self { exception: "org.apache.kafka.connect.errors.ConnectException", cause: cause.into() }
    }

    /// `IllegalArgumentException`
    pub(super) fn argument(cause: impl Into<String>) -> Self {
        Self { exception: "java.lang.IllegalArgumentException", cause: cause.into() }
    }

    /// `DebeziumException`
    pub(super) fn debezium(cause: impl Into<String>) -> Self {
        Self { exception: "io.debezium.DebeziumException", cause: cause.into() }
    }
}

impl From<DataError> for Failure {
    fn from(error: DataError) -> Self {
        Self::data(error.to_string())
    }
}
