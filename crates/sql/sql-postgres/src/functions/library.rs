//! DataFusion's functions, for the names that have no definition here.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use datafusion::arrow::datatypes::{DataType, Field, TimeUnit};
use datafusion::common::DFSchema;
use datafusion::execution::SessionStateDefaults;
use datafusion::logical_expr::{AggregateUDF, Expr, ExprSchemable, ScalarUDF, WindowUDF, cast, ident};

use super::call::strict;
use super::types::INTERVAL;
use super::{Context, Typed, missing};
use crate::cells::{JSONB, plain_type};
use crate::error::Result;

/// The functions by each of their names.
pub(crate) struct Library {
    scalars: HashMap<String, Arc<ScalarUDF>>,
    pub(crate) aggregates: HashMap<String, Arc<AggregateUDF>>,
    pub(crate) windows: HashMap<String, Arc<WindowUDF>>,
}

pub(crate) static LIBRARY: LazyLock<Library> = LazyLock::new(|| Library {
    scalars: by_name(SessionStateDefaults::default_scalar_functions(), ScalarUDF::name, ScalarUDF::aliases),
    aggregates: by_name(crate::sum::aggregate_functions(), AggregateUDF::name, AggregateUDF::aliases),
    windows: by_name(SessionStateDefaults::default_window_functions(), WindowUDF::name, WindowUDF::aliases),
});

fn by_name<F>(
    functions: Vec<Arc<F>>,
    name: fn(&F) -> &str,
    aliases: fn(&F) -> &[String],
) -> HashMap<String, Arc<F>> {
    let mut named = HashMap::new();
    for function in functions {
        let names = aliases(&function).iter().cloned().chain([name(&function).to_owned()]);
        named.extend(names.map(|name| (name, Arc::clone(&function))));
    }
    named
}

/// The type of the call that `call` makes of these arguments.
pub(crate) fn result_type(
    name: &str,
    arguments: &[Typed],
    call: &dyn Fn(Vec<Expr>) -> Expr,
) -> Result<DataType> {
    let fields = arguments
        .iter()
        .enumerate()
        .map(|(index, value)| Field::new(index.to_string(), value.data_type.clone(), true));
    let schema = DFSchema::from_unqualified_fields(fields.collect(), HashMap::new())?;
    let stand_in = |(index, value): (usize, &Typed)| {
        if value.literal().is_some() { value.expr.clone() } else { ident(index.to_string()) }
    };
    call(arguments.iter().enumerate().map(stand_in).collect())
        .get_type(&schema)
        .map_err(|_| missing(name, arguments))
}

impl Context {
    pub(super) fn of_library(&self, name: &str, arguments: Vec<Typed>) -> Result<Typed> {
        let function = LIBRARY.scalars.get(name).ok_or_else(|| missing(name, &arguments))?;
        let passed = |value: Typed| match value.data_type {
            JSONB => self.implicit_text(value, name),
            DataType::Int32 if value.literal().is_some() => self.cast(value, &DataType::Int64),
            _ if value.is_untyped() && value.literal_text().is_none() => Typed::null(&DataType::Null),
            _ => Ok(value),
        };
        let arguments = arguments.into_iter().map(passed).collect::<Result<Vec<_>>>()?;
        let data_type = result_type(name, &arguments, &|arguments| function.call(arguments))?;
        let call = function.call(arguments.into_iter().map(|value| value.expr).collect());
        Ok(match data_type {
            // Only `arrow_cast` returns this type, and means a text.
            JSONB => Typed::new(cast(call, DataType::Utf8), DataType::Utf8),
            _ => self.plain(Typed::new(call, data_type)),
        })
    }

    /// Converts a value of any of Arrow's types to one of those that stand for PostgreSQL's.
    pub(crate) fn plain(&self, value: Typed) -> Typed {
        let to = match plain_type(&value.data_type) {
            DataType::Duration(TimeUnit::Microsecond) => {
                return strict("as_interval", vec![value], INTERVAL, |a| Ok(a[0].clone()));
            }
            DataType::Timestamp(_, Some(_)) => self.zone().data_type(),
            // Functions for maps need them as they are.
            DataType::Utf8 if value.data_type.is_nested() => return value,
            plain => plain,
        };
        if to == value.data_type { value } else { Typed::new(cast(value.expr, to.clone()), to) }
    }
}
