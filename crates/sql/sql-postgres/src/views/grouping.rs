//! Plans the aggregates of a view.

use std::sync::Arc;

use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::expr::{AggregateFunction, NullTreatment};
use datafusion::logical_expr::{self as logical, Expr, ExprSchemable, GroupingSet, lit};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::aggregate::AggregateExprBuilder;
use datafusion::physical_expr::expressions::Column;
use indexmap::IndexSet;

use super::circuit::Growth;
use super::codec::Columns;
use super::compile::{Compiler, Rows, formula, formulas, shown};
use super::delta::{Formula, batch, schema_of, types_of};
use super::operators::Arrangement;
use super::operators::aggregate::{Aggregate, Call, Function};
use super::refusal;
use super::tree::Direction;
use crate::error::{QueryError, Result};

impl Compiler<'_> {
    pub(super) fn aggregate(&mut self, aggregate: &logical::Aggregate) -> Result<Rows> {
        let input = self.plan(&aggregate.input)?;
        let mut written = aggregate.aggr_expr.clone();
        let (input, ref schema) = self.with_clock_columns(input, &mut written, aggregate.input.schema())?;
        let types = types_of(aggregate.schema.as_arrow());
        let (key_types, results) = types.split_at(types.len() - aggregate.aggr_expr.len());
        let (mut values, mut calls, mut outline) = (IndexSet::new(), Vec::new(), "aggregate".to_owned());
        for (call, result) in written.iter().zip(results) {
            let Expr::AggregateFunction(written) = call.clone().unalias_nested().data else {
                return Err(QueryError::unsupported(format!("{call} in a materialized view")));
            };
            let call = planned_call(&written, result, schema, &mut values, input.is_append_only)?;
            let order: Vec<_> = call
                .order
                .iter()
                .map(|(index, order)| (index, order.descending, order.nulls_first))
                .collect();
            outline += &format!(
                " {}{:?}",
                written.func.name(),
                (&call.arguments, call.filter, order, call.is_distinct)
            );
            calls.push(call);
        }
        let row = formulas(&values, schema)?;
        let (mut sets, mut totals) = (Vec::new(), Vec::new());
        let (set_keys, are_totals): (Vec<_>, Vec<_>) =
            set_keys(&aggregate.group_expr, key_types)?.into_iter().unzip();
        for (key, is_total) in set_keys.iter().zip(are_totals) {
            let typed =
                |(key, data_type): (Formula, &DataType)| Formula { data_type: data_type.clone(), ..key };
            let key: Vec<Formula> = formulas(key, schema)?.into_iter().zip(key_types).map(typed).collect();
            if is_total {
                let (unit, mut bytes) = (batch(&schema_of([]), Vec::new(), 1)?, Vec::new());
                Columns::new(&key.iter().map(|key| key.values(&unit)).collect::<Result<Vec<_>>>()?)?
                    .write_key(&mut bytes, 0);
                totals.push(bytes);
            }
            sets.push(Arrangement { key, row: row.clone(), ..Arrangement::default() });
        }
        let growth = input.growth.min(if key_types.is_empty() { Growth::Fixed } else { Growth::Keys });
        let step = format!(
            "{}{}",
            if key_types.is_empty() { "aggregates" } else { "groups" },
            shown(&aggregate.group_expr)
        );
        match calls.iter().any(Call::keeps_values) {
            true => self.note_state(step, "the distinct values of each group", input.growth),
            false => self.note_state(step, "a row for each group", growth),
        }
        let (is_append_only, first) = (input.is_append_only, sets[0].clone());
        let keys = vec![(0..key_types.len()).collect()];
        let rows = Rows { types, keys, growth, is_append_only: is_append_only && calls.is_empty(), ..input };
        let rows =
            self.run(Aggregate { sets, totals, calls, is_append_only }, &[(&input, &first)], &outline, rows)?;
        self.with_timing(rows, self.group_timing(&input, &set_keys, &first.key, schema))
    }
}

/// The key of each grouping set, and whether its group exists without rows. DataFusion's last key tells several sets apart.
fn set_keys(group: &[Expr], types: &[DataType]) -> Result<Vec<(Vec<Expr>, bool)>> {
    let [Expr::GroupingSet(all @ GroupingSet::GroupingSets(sets))] = group else {
        return Ok(vec![(group.to_vec(), group.is_empty())]);
    };
    let (keys, mut masks, mut planned) = (all.distinct_expr(), Vec::new(), Vec::new());
    for set in sets {
        let mask = keys.iter().fold(0_u64, |mask, key| mask << 1 | u64::from(!set.contains(key)));
        let repeats = masks.iter().filter(|own| **own == mask).count() as u64;
        masks.push(mask);
        let value = |(key, data_type): (&&Expr, &DataType)| {
            Ok(if set.contains(key) { (*key).clone() } else { lit(ScalarValue::try_from(data_type)?) })
        };
        let mut key = keys.iter().zip(types).map(value).collect::<Result<Vec<_>>>()?;
        key.push(lit(mask | repeats.checked_shl(keys.len() as u32).unwrap_or(0)));
        planned.push((key, set.is_empty()));
    }
    Ok(planned)
}

/// `values` collects the expressions that all calls need of a row.
fn planned_call(
    AggregateFunction { func, params }: &AggregateFunction,
    result: &DataType,
    schema: &DFSchema,
    values: &mut IndexSet<Expr>,
    is_append_only: bool,
) -> Result<Call> {
    let types = params.args.iter().map(|value| value.get_type(schema)).collect::<Result<Vec<_>, _>>()?;
    let is_double = types[..] == [DataType::Float64];
    let variance = |is_of_sample, is_root| Function::Variance { is_of_sample, is_root };
    let function = match func.name() {
        "count" => Function::Count,
        "sum" if is_double => Function::DoubleSum,
        "sum" if result.is_integer() || result.is_decimal() => Function::Sum,
        "var" if is_double => variance(true, false),
        "var_pop" if is_double => variance(false, false),
        "stddev" if is_double => variance(true, true),
        "stddev_pop" if is_double => variance(false, true),
        "min" | "bool_and" if types[0] == *result => Function::Extreme(Direction::Forward),
        "max" | "bool_or" if types[0] == *result => Function::Extreme(Direction::Backward),
        // Any value will do, and the least one is the same in each task.
        "first_value" if params.order_by.is_empty() => Function::Extreme(Direction::Forward),
        name if func.supports_within_group_clause() && params.order_by.iter().any(|key| !key.asc) => {
            return Err(refusal(
                format_args!("{name} with DESC"),
                "use the complementary fraction in ascending order",
            ));
        }
        name => {
            let argument = |(index, value): (usize, &Expr)| match value {
                Expr::Literal(..) => Ok(formula(value, schema)?.expr),
                _ => Ok(Arc::new(Column::new("", index)) as Arc<dyn PhysicalExpr>),
            };
            let arguments = params.args.iter().enumerate().map(argument).collect::<Result<_>>()?;
            let function = AggregateExprBuilder::new(Arc::clone(func), arguments)
                .schema(schema_of(&types))
                .alias(name)
                .with_ignore_nulls(params.null_treatment == Some(NullTreatment::IgnoreNulls))
                .build()?;
            function.create_accumulator()?;
            Function::Other(function.into(), types.clone(), result.clone())
        }
    };
    let is_distinct = params.distinct && !matches!(function, Function::Extreme(_));
    let mut arguments = Vec::new();
    for (value, data_type) in params.args.iter().zip(&types) {
        let value = match value {
            Expr::Literal(constant, _) if !constant.is_null() && func.name() == "count" && !is_distinct => {
                continue;
            }
            // −0 becomes 0.
            _ if is_distinct && data_type.is_floating() => {
                value.clone() + lit(ScalarValue::new_zero(data_type)?)
            }
            _ => value.clone(),
        };
        arguments.push(values.insert_full(value).0);
    }
    let filter = params
        .filter
        .as_ref()
        .map(|filter| values.insert_full(logical::cast((**filter).clone(), DataType::Boolean)).0);
    let order = params.order_by.iter().filter(|_| matches!(function, Function::Other(..)));
    let order = order
        .map(|key| (values.insert_full(key.expr.clone()).0, SortOptions::new(!key.asc, key.nulls_first)))
        .collect();
    Ok(Call { function, arguments, filter, order, is_distinct, is_append_only })
}
