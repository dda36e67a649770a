//! Why a question has no answer.

use datafusion::arrow::error::ArrowError;
use datafusion::error::DataFusionError;
use datafusion::sql::sqlparser::parser::ParserError;

/// PostgreSQL's codes of errors (SQLSTATE).
pub(crate) mod code {
    macro_rules! codes {
        ($($name:ident = $code:literal,)*) => {
            $(pub(crate) const $name: &str = $code;)*
            pub(crate) const ALL: &[&str] = &[$($name),*];
        };
    }

    codes! {
        CONNECTION = "08006",
        PROTOCOL = "08P01",
        UNSUPPORTED = "0A000",
        CARDINALITY = "21000",
        DATA = "22000",
        OUT_OF_RANGE = "22003",
        DIVISION_BY_ZERO = "22012",
        INVALID_SETTING = "22023",
        INVALID_TEXT = "22P02",
        NOT_NULL = "23502",
        READ_ONLY = "25006",
        ABORTED = "25P02",
        DEPENDENTS = "2BP01",
        NO_STATEMENT = "26000",
        LOGIN = "28P01",
        NO_CURSOR = "34000",
        INVALID = "42000",
        DENIED = "42501",
        SYNTAX = "42601",
        DUPLICATE_COLUMN = "42701",
        AMBIGUOUS = "42702",
        NO_COLUMN = "42703",
        NO_SETTING = "42704",
        GROUPING = "42803",
        TYPES = "42804",
        NO_FUNCTION = "42883",
        NO_TABLE = "42P01",
        DUPLICATE_TABLE = "42P07",
        OTHER_DEFINITION = "42P16",
        MEMORY = "53200",
        LIMIT = "54000",
        CANCELLED = "57014",
        CRASH = "57P02",
        REMOVED = "72000",
        INTERNAL = "XX000",
    }
}

/// Why a question has no answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct QueryError {
    /// PostgreSQL's code of five characters.
    pub code: &'static str,
    /// The cause, and the remedy if there is one.
    pub message: String,
}

pub(crate) type Result<T, E = QueryError> = std::result::Result<T, E>;

impl QueryError {
    pub(crate) fn new(code: &'static str, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }

    pub(crate) fn batch_too_large() -> Self {
        Self::new(
            code::LIMIT,
            "a column exceeds the maximum of 2 GiB per batch of rows; select shorter values",
        )
    }

    /// For what PostgreSQL has, and queries here lack.
    pub(crate) fn unsupported(what: impl std::fmt::Display) -> Self {
        Self::new(code::UNSUPPORTED, format!("{:.200} is not supported", what.to_string()))
    }
}

impl From<QueryError> for DataFusionError {
    fn from(error: QueryError) -> Self {
        Self::External(Box::new(error))
    }
}

impl From<ParserError> for QueryError {
    fn from(error: ParserError) -> Self {
        match error {
            ParserError::TokenizerError(text) | ParserError::ParserError(text) => {
                Self::new(code::SYNTAX, format!("syntax error: {text}"))
            }
            ParserError::RecursionLimitExceeded => {
                Self::new(code::LIMIT, "the statement is nested too deeply")
            }
        }
    }
}

impl From<ArrowError> for QueryError {
    fn from(error: ArrowError) -> Self {
        DataFusionError::from(error).into()
    }
}

impl From<DataFusionError> for QueryError {
    fn from(error: DataFusionError) -> Self {
        let mut error = Self::of_root(error.find_root());
        // DataFusion also asks for a report of mistakes in a query, within the texts of other errors.
        if let Some(start) = error.message.find("\nThis issue was likely caused by a bug") {
            error.message.truncate(start);
        }
        error
    }
}

impl QueryError {
    fn of_root(root: &DataFusionError) -> Self {
        match root {
            DataFusionError::External(cause) => {
                cause.downcast_ref().cloned().unwrap_or_else(|| Self::new(code::DATA, cause.to_string()))
            }
            DataFusionError::ArrowError(cause, _) if matches!(**cause, ArrowError::DivideByZero) => {
                Self::new(code::DIVISION_BY_ZERO, "division by zero")
            }
            DataFusionError::ArrowError(cause, _)
                if matches!(**cause, ArrowError::OffsetOverflowError(_)) =>
            {
                Self::batch_too_large()
            }
            DataFusionError::ResourcesExhausted(cause) => Self::new(
                code::MEMORY,
                format!(
                    "the query exceeds its limit on memory or temporary files; select fewer rows or \
                     columns, or raise ottla.query.memory, ottla.query.process.memory or \
                     ottla.query.spill.bytes ({})",
                    cause.lines().next().unwrap_or_default()
                ),
            ),
            DataFusionError::NotImplemented(text) => {
                Self::new(code::UNSUPPORTED, format!("not supported: {text}"))
            }
            DataFusionError::Plan(_) | DataFusionError::SchemaError(..) | DataFusionError::SQL(..) => {
                Self::new(code::INVALID, root.message())
            }
            DataFusionError::Execution(text) if text.contains("memory allocation failed") => Self::new(
                code::MEMORY,
                format!("the query needs more memory than ottla.query.process.memory ({text})"),
            ),
            DataFusionError::Internal(text) => Self::new(code::INTERNAL, text),
            _ => Self::new(code::DATA, root.message()),
        }
    }
}
