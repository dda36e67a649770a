//! PostgreSQL's types, casts, operators and functions, as expressions of DataFusion.
//!
//! Most are lines of a table: a signature, and what to compute for one row. [`signatures`] chooses among those with one name.
//! A name that no table has goes to [DataFusion's functions](library).

pub(crate) mod arrays;
pub(crate) mod builder;
pub(crate) mod call;
mod casts;
pub(crate) mod comparison;
mod format;
pub(crate) mod intervals;
pub(crate) mod json;
pub(crate) mod library;
pub(crate) mod nested_text;
mod numbers;
mod patterns;
mod signatures;
pub(crate) mod system;
mod texts;
mod times;
pub(crate) mod types;
pub(crate) mod vectors;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::{Expr, lit};
use datafusion::scalar::ScalarValue;
use pgwire::api::Type;

pub(crate) use self::casts::{bytes, decimal};
pub(crate) use self::signatures::{Called, missing};
use crate::cells::Cell;
use crate::error::Result;
use crate::notices::Notices;
use crate::settings::Settings;
use crate::times::Zone;

/// An expression with its type.
#[derive(Debug, Clone)]
pub(crate) struct Typed {
    pub(crate) expr: Expr,
    pub(crate) data_type: DataType,
    pub(crate) mark: Mark,
}

/// What PostgreSQL's type says beyond Arrow's.
#[derive(Debug, Clone)]
pub(crate) enum Mark {
    None,
    /// A literal in quotes, null, or a parameter: a text that takes the type that its place needs. The first such type is noted.
    Untyped(Arc<OnceLock<DataType>>),
    /// A type of the catalogs, such as `oid` and `regclass`.
    Catalog(Type),
    /// `char(n)`, whose value lacks the spaces at its end.
    Padded(usize),
    /// `jsonb` that is an array in a captured table.
    Array(crate::topics::arrays::Items),
    /// `jsonb` whose fields have types.
    Nested(Arc<crate::topics::nested::Members>),
    /// The text of a number or a time, with the warning for a query that orders it.
    Misordered(Arc<str>),
    /// An embedding, with its vector space.
    Vector(Arc<str>),
}

/// What the functions of one question know. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Context {
    pub(crate) settings: Arc<Settings>,
    /// The start of the question, in microseconds since 1970.
    pub(crate) now: i64,
    /// The tables with their oids, once a function has needed them.
    pub(crate) tables: Arc<OnceLock<BTreeMap<String, i32>>>,
    /// Whether the query is that of a materialized view.
    pub(crate) is_view: bool,
    /// Whether that view was created before lists of constants got their present meaning. It must take back the same rows that it has added.
    pub(crate) has_first_view_rules: bool,
    pub(crate) notices: Notices,
}

/// A function with its signature. See [`signatures`].
type Definition = (&'static str, Run);

/// The result for the arguments of one row.
type Run = for<'a> fn(&'a [Cell<'a>], &Context) -> Result<Cell<'a>>;

impl Typed {
    pub(crate) const fn new(expr: Expr, data_type: DataType) -> Self {
        Self { expr, data_type, mark: Mark::None }
    }

    pub(crate) fn constant(value: impl Into<ScalarValue>) -> Self {
        let value = value.into();
        let data_type = value.data_type();
        Self::new(lit(value), data_type)
    }

    pub(crate) fn untyped(text: Option<String>) -> Self {
        Self { mark: Mark::Untyped(Arc::default()), ..Self::constant(ScalarValue::Utf8(text)) }
    }

    pub(crate) fn null(data_type: &DataType) -> Result<Self> {
        Ok(Self::constant(ScalarValue::try_from(data_type)?))
    }

    pub(crate) const fn condition(expr: Expr) -> Self {
        Self::new(expr, DataType::Boolean)
    }

    /// Another expression of the same type.
    pub(crate) fn with_expr(&self, expr: Expr) -> Self {
        Self { expr, data_type: self.data_type.clone(), mark: self.mark.clone() }
    }

    pub(crate) const fn is_untyped(&self) -> bool {
        matches!(self.mark, Mark::Untyped(_))
    }

    pub(crate) fn literal(&self) -> Option<&ScalarValue> {
        self.expr.as_literal()
    }

    pub(crate) fn literal_text(&self) -> Option<&str> {
        self.literal()?.try_as_str()?
    }

    pub(crate) fn literal_integer(&self) -> Option<i64> {
        match *self.literal()? {
            ScalarValue::Int16(number) => number.map(i64::from),
            ScalarValue::Int32(number) => number.map(i64::from),
            ScalarValue::Int64(number) => number,
            _ => None,
        }
    }
}

impl Context {
    pub(crate) fn zone(&self) -> &Zone {
        &self.settings.zone
    }
}

/// A function gets its arguments in the types of its signature, so these do not check the type.
impl Cell<'_> {
    pub(crate) const fn int(&self) -> i64 {
        match *self {
            Self::Integer(number) | Self::Time(number) | Self::Timestamp(number) | Self::Instant(number) => {
                number
            }
            Self::Date(days) => days as i64,
            _ => 0,
        }
    }

    pub(crate) fn float(&self) -> f64 {
        match *self {
            Self::Real(number) => number.into(),
            Self::Double(number) => number,
            Self::Decimal(digits, scale) => numbers::decimal_to_float(digits, scale),
            _ => self.int() as f64,
        }
    }

    pub(crate) fn str(&self) -> &str {
        if let Self::Text(text) | Self::Json(text) = self { text } else { "" }
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        if let Self::Bytes(bytes) = self { bytes } else { self.str().as_bytes() }
    }

    pub(crate) fn items(&self) -> &[Self] {
        if let Self::List(items) = self { items } else { &[] }
    }

    pub(crate) const fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }
}

fn text<'a>(text: impl Into<std::borrow::Cow<'a, str>>) -> Result<Cell<'a>> {
    Ok(Cell::Text(text.into()))
}

fn count<'a>(count: usize) -> Result<Cell<'a>> {
    Ok(Cell::Integer(count as i64))
}
