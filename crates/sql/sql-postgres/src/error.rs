//! Why a question has no answer.

use datafusion::arrow::error::ArrowError;
use datafusion::common::SchemaError;
use datafusion::error::DataFusionError;
use datafusion::sql::sqlparser::parser::ParserError;

/// PostgreSQL's codes of errors (SQLSTATE).
pub(crate) mod code {
    pub(crate) const CONNECTION: &str = "08006";
    pub(crate) const PROTOCOL: &str = "08P01";
    pub(crate) const UNSUPPORTED: &str = "0A000";
    pub(crate) const CARDINALITY: &str = "21000";
    pub(crate) const DATA: &str = "22000";
    pub(crate) const DIVISION_BY_ZERO: &str = "22012";
    pub(crate) const INVALID_SETTING: &str = "22023";
    pub(crate) const READ_ONLY: &str = "25006";
    pub(crate) const ABORTED: &str = "25P02";
    pub(crate) const NO_STATEMENT: &str = "26000";
    pub(crate) const LOGIN: &str = "28P01";
    pub(crate) const NO_CURSOR: &str = "34000";
    pub(crate) const INVALID: &str = "42000";
    pub(crate) const DENIED: &str = "42501";
    pub(crate) const SYNTAX: &str = "42601";
    pub(crate) const NO_COLUMN: &str = "42703";
    pub(crate) const NO_SETTING: &str = "42704";
    pub(crate) const NO_FUNCTION: &str = "42883";
    pub(crate) const NO_TABLE: &str = "42P01";
    pub(crate) const MEMORY: &str = "53200";
    pub(crate) const LIMIT: &str = "54000";
    pub(crate) const CANCELLED: &str = "57014";
    pub(crate) const REMOVED: &str = "72000";
    pub(crate) const INTERNAL: &str = "XX000";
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
        if let Some(message) = missing_function(&error.message) {
            return Self::new(code::NO_FUNCTION, message);
        }
        // DataFusion also asks for a report of mistakes in a query, within the texts of other errors.
        if let Some(start) = error.message.find("\nThis issue was likely caused by a bug") {
            error.message.truncate(start);
        }
        error
    }
}

/// PostgreSQL's words for a call with the wrong types, if that is what DataFusion's message says.
fn missing_function(message: &str) -> Option<String> {
    const TYPES: [(&str, &str); 6] = [
        ("Utf8", "text"),
        ("Int64", "bigint"),
        ("Int32", "integer"),
        ("Float64", "double precision"),
        ("Boolean", "boolean"),
        ("Date32", "date"),
    ];
    let (_, rest) = message.split_once("No function matches the given name and argument types '")?;
    let (name, types) = rest.split_once(")'")?.0.split_once('(')?;
    let shown = |own| TYPES.iter().find(|(arrow, _)| *arrow == own).map_or(own, |(_, postgres)| *postgres);
    let types: Vec<&str> = types.split(", ").map(shown).collect();
    let remedy = match types[..] {
        ["text"] => format!("cast the argument, for a number in JSON as in {name}((data->>'n')::numeric)"),
        _ => "check the number of arguments, or cast them as in value::numeric or value::text".to_owned(),
    };
    Some(format!("function {name}({}) does not exist; {remedy}", types.join(", ")))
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
            DataFusionError::ResourcesExhausted(cause) => Self::new(
                code::MEMORY,
                format!(
                    "the query needs more memory or temporary files than it may have; ask for fewer rows or columns, or raise \
                     ottla.query.memory or ottla.query.spill.bytes ({})",
                    cause.lines().next().unwrap_or_default()
                ),
            ),
            DataFusionError::SchemaError(cause, _)
                if matches!(**cause, SchemaError::FieldNotFound { .. }) =>
            {
                Self::new(code::NO_COLUMN, root.message())
            }
            DataFusionError::NotImplemented(text) if text.contains("does not support logical expression") => {
                Self::new(
                    code::UNSUPPORTED,
                    "a subquery or LATERAL is not supported in this form; write it as a join, with DISTINCT ON or with a window function",
                )
            }
            DataFusionError::NotImplemented(text) => {
                Self::new(code::UNSUPPORTED, format!("not supported: {text}"))
            }
            DataFusionError::Plan(_) | DataFusionError::SchemaError(..) | DataFusionError::SQL(..) => {
                Self::new(code::INVALID, root.message())
            }
            DataFusionError::Execution(text) if text.contains("more than one row") => {
                Self::new(code::CARDINALITY, text)
            }
            DataFusionError::Internal(text) => Self::new(code::INTERNAL, text),
            _ => Self::new(code::DATA, root.message()),
        }
    }
}
