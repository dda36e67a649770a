//! Calls of functions, and those functions that are forms of the grammar.

use datafusion::arrow::datatypes::DataType;
use datafusion::functions::core::expr_fn::coalesce;
use datafusion::logical_expr::{Expr, Operator, ident};
use datafusion::sql::sqlparser::ast::{self, Function, FunctionArg, FunctionArgExpr, FunctionArguments};
use pgwire::api::Type;

use super::expression::anonymous_record;
use super::names::{folded, last_name, parts};
use super::{Binder, plans};
use crate::cells::{Cell, postgres_type};
use crate::error::{QueryError, Result, code};
use crate::functions::call::with_nulls;
use crate::functions::comparison::order;
use crate::functions::types::item_of;
use crate::functions::{Called, Mark, Typed, missing};
use crate::subplan::{Shape, has_random};

/// The parameters of `make_interval`, the one function that is usually called with their names.
const INTERVAL_PARAMETERS: [&str; 7] = ["years", "months", "weeks", "days", "hours", "mins", "secs"];

pub(super) fn argument_list(function: &Function) -> &[FunctionArg] {
    if let FunctionArguments::List(list) = &function.args { &list.args } else { &[] }
}

/// The arguments of a function that returns one of them, or a concatenation.
pub(super) fn candidates<'a>(function: &str, arguments: impl IntoIterator<Item = &'a Typed>) -> Vec<Typed> {
    let chooses = matches!(
        function,
        "||" | "coalesce"
            | "nvl"
            | "ifnull"
            | "nullif"
            | "greatest"
            | "least"
            | "any_value"
            | "first_value"
            | "last_value"
            | "nth_value"
            | "lag"
            | "lead"
            | "mode"
            | "percentile_disc"
    );
    arguments
        .into_iter()
        .filter(|value| chooses && matches!(value.mark, Mark::Array(_) | Mark::Vector(_)))
        .cloned()
        .collect()
}

pub(super) fn plain_arguments(function: &Function) -> Result<Vec<&ast::Expr>> {
    let plain = |argument| match argument {
        &FunctionArg::Unnamed(FunctionArgExpr::Expr(ref value)) => Ok(value),
        other => Err(QueryError::unsupported(format!("the argument {other} of {}", function.name))),
    };
    argument_list(function).iter().map(plain).collect()
}

impl Binder<'_> {
    pub(super) fn function(&mut self, function: &Function) -> Result<Typed> {
        let name = last_name(&function.name);
        // The parser takes `t.user` for a function.
        if function.args == FunctionArguments::None && function.name.0.len() > 1 {
            return self.column(&parts(&function.name));
        }
        if let Some(value) = self.aggregate(&name, function)? {
            return Ok(value);
        }
        match &function.args {
            FunctionArguments::Subquery(query) if name == "array" => {
                return self.subquery(query, Shape::List);
            }
            FunctionArguments::Subquery(query) => {
                return Err(QueryError::new(
                    code::SYNTAX,
                    format!("a subquery used as an argument requires its own parentheses: {query:.60}"),
                ));
            }
            // PostgreSQL reserves the word, but many records have such a field.
            FunctionArguments::None
                if name == "user" && self.unqualified(&ast::Ident::new("user"))?.is_some() =>
            {
                return Err(QueryError::new(
                    code::AMBIGUOUS,
                    "user is ambiguous; write \"user\" for the column, or current_user",
                ));
            }
            FunctionArguments::List(list)
                if list.duplicate_treatment.is_some()
                    || !list.clauses.is_empty()
                    || function.filter.is_some() =>
            {
                return Err(QueryError::new(code::INVALID, format!("{name} is not an aggregate function")));
            }
            _ => {}
        }
        if super::models::usage_of(&name).is_some() {
            return self.model_call(&name, &plain_arguments(function)?);
        }
        if let Some(bound) = self.group_window_bound(&name, function)? {
            return Ok(bound);
        }

        let arguments = self.arguments(function)?;
        let candidates = candidates(&name, &arguments);
        match self.call(&name, arguments)? {
            Called::Value(value) => Ok(value.chosen_from(&candidates)),
            Called::Rows(list) => {
                let item = item_of(&list.data_type).cloned().unwrap_or(DataType::Utf8);
                Ok(Typed::new(
                    self.collect(&name, list.expr, "set-returning", |level| &mut level.sets)?,
                    item,
                ))
            }
        }
    }

    pub(super) fn arguments(&mut self, function: &Function) -> Result<Vec<Typed>> {
        let mut values = Vec::new();
        for argument in argument_list(function) {
            match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => values.push(self.expr(value)?),
                FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(table)) => {
                    values.push(self.row_of(&parts(table))?)
                }
                FunctionArg::Unnamed(FunctionArgExpr::Wildcard) if last_name(&function.name) == "count" => {}
                FunctionArg::Named { name, arg: FunctionArgExpr::Expr(value), .. }
                    if last_name(&function.name) == "make_interval"
                        && let Some(index) =
                            INTERVAL_PARAMETERS.iter().position(|known| *known == folded(name)) =>
                {
                    values.resize(INTERVAL_PARAMETERS.len(), Typed::constant(0));
                    values[index] = self.expr(value)?;
                }
                other => {
                    return Err(QueryError::unsupported(format!(
                        "the argument {other} of {}",
                        function.name
                    )));
                }
            }
        }
        Ok(values)
    }

    /// Notes a call that a node of its own computes, and returns its column.
    pub(super) fn collect(
        &mut self,
        name: &str,
        call: Expr,
        kind: &str,
        calls: fn(&mut super::scope::Level) -> &mut Vec<(String, Expr)>,
    ) -> Result<Expr> {
        if let Some(clause) = self.level().plain_clause {
            return Err(QueryError::new(
                code::GROUPING,
                format!("{kind} functions are not allowed in {clause}"),
            ));
        }
        let own = self.fresh(name);
        let calls = calls(self.level());
        if let Some((known, _)) = calls.iter().find(|(_, known)| *known == call) {
            return Ok(ident(known));
        }
        calls.push((own.clone(), call));
        Ok(ident(own))
    }

    pub(super) fn call(&mut self, name: &str, arguments: Vec<Typed>) -> Result<Called> {
        let context = self.context;
        Ok(Called::Value(match (name, &arguments[..]) {
            _ if context.is_view
                && let Some(now) = crate::views::now::call(context, name, &arguments) =>
            {
                now?
            }
            ("coalesce" | "nvl" | "ifnull", [_, ..]) => self.coalesce(arguments)?,
            ("nullif", [value, _]) if has_random(&value.expr) => {
                let values = context.comparable(arguments, Operator::Eq)?;
                let data_type = values[0].data_type.clone();
                with_nulls(name, values, data_type, |a| {
                    Ok(if order(&a[0], &a[1]).is_eq() { Cell::Null } else { a[0].clone() })
                })
            }
            ("unnest", [array]) if item_of(&array.data_type).and_then(item_of).is_some() => {
                return self.call(name, vec![context.apply("flatten", arguments)?]);
            }
            ("sha224" | "sha256" | "sha384" | "sha512", [value]) if value.is_untyped() => {
                context.apply(name, vec![context.cast(value.clone(), &DataType::Binary)?])?
            }
            // Beside integers, the signature with doubles would be nearer.
            ("width_bucket", [value, low, high, count])
                if value.data_type.is_decimal()
                    && [low, high].iter().all(|bound| !bound.data_type.is_floating()) =>
            {
                context.apply(
                    name,
                    vec![
                        value.clone(),
                        context.numeric(low.clone())?,
                        context.numeric(high.clone())?,
                        count.clone(),
                    ],
                )?
            }
            ("factorial", [_]) => context.numeric(context.apply(name, arguments)?)?,
            ("nullif", [value, other]) => {
                let is_equal = context.compare(value.clone(), Operator::Eq, other.clone())?.expr;
                // The first value gets a wider type of the second one, but an integer stays as it is beside another.
                let is_kept = !value.is_untyped()
                    && (value.data_type.is_integer() == other.data_type.is_integer()
                        || !value.data_type.is_numeric());
                let value = if is_kept {
                    Typed::new(value.expr.clone(), value.data_type.clone())
                } else {
                    context.comparable(arguments, Operator::Eq)?.swap_remove(0)
                };
                value.with_expr(plans::when(
                    is_equal,
                    Typed::null(&value.data_type)?.expr,
                    Some(value.expr.clone()),
                ))
            }
            ("greatest" | "least", _) => {
                arguments.iter().for_each(|value| self.note_order(value));
                context.extreme(name, arguments)?
            }
            ("row", _) => anonymous_record(arguments),

            ("proctime", []) => self.column(&[ast::Ident::new("_time")])?,
            ("pg_typeof", [value]) => self.by_name(
                Typed::constant(postgres_type(&value.data_type).oid() as i32),
                Type::REGTYPE,
                true,
            )?,
            ("to_regclass", [value]) => self.by_name(value.clone(), Type::REGCLASS, false)?,
            ("to_regtype", [value]) => self.by_name(value.clone(), Type::REGTYPE, false)?,
            ("to_regnamespace", [value]) => self.by_name(value.clone(), Type::REGNAMESPACE, false)?,
            ("date" | "text" | "int4" | "int8" | "float8", [value]) => context
                .cast(value.clone(), &context.type_named(name).ok_or_else(|| missing(name, &arguments))?)?,
            _ => return context.call(name, arguments),
        }))
    }

    pub(super) fn coalesce(&self, values: Vec<Typed>) -> Result<Typed> {
        let values = self.context.unify(values, "COALESCE")?;
        let data_type = values[0].data_type.clone();
        // A model gets only the rows that need it.
        if values.iter().any(|value| crate::models::has_call(&value.expr)) {
            let first = |rest, value: Expr| plans::when(value.clone().is_not_null(), value, Some(rest));
            return Ok(Typed::new(
                values.into_iter().rev().map(|value| value.expr).reduce(first).unwrap_or_default(),
                data_type,
            ));
        }
        // DataFusion's function computes a value once to test it, and once to return it.
        if values.iter().any(|value| has_random(&value.expr)) {
            return Ok(with_nulls("coalesce", values, data_type, |a| {
                Ok(a.iter().find(|value| !value.is_null()).cloned().unwrap_or(Cell::Null))
            }));
        }
        Ok(Typed::new(coalesce(values.into_iter().map(|value| value.expr).collect()), data_type))
    }
}
