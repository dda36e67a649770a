//! Aggregates, over groups and over windows. Each is one or more of DataFusion's, and a function of their results.

use std::cmp::Ordering;

use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::expr::{AggregateFunction, NullTreatment};
use datafusion::logical_expr::{AggregateUDF, Expr, WindowFunctionDefinition};
use datafusion::sql::sqlparser::ast::{
    self, DuplicateTreatment, Function, FunctionArgumentClause, FunctionArguments,
};

use super::expression::anonymous_record;
use super::query::SortKey;
use super::rules::can_fail;
use super::windows::Window;
use super::{Binder, plans};
use crate::cells::{Cell, JSONB};
use crate::error::{QueryError, Result, code};
use crate::functions::call::{strict, with_nulls};
use crate::functions::comparison::{is_own_key, key, order, sort_key};
use crate::functions::library::{LIBRARY, result_type};
use crate::functions::types::{INTERVAL, item_of, list_of, numeric_of, scale_of};
use crate::functions::{Typed, intervals, json, missing};
use crate::moving::Moving;
use crate::subplan::has_parameter;

/// The aggregates that DataFusion lacks, or has under other names.
const OWN: [&str; 9] = [
    "every",
    "variance",
    "json_agg",
    "jsonb_agg",
    "json_object_agg",
    "jsonb_object_agg",
    "percentile_disc",
    "mode",
    "any_value",
];

/// What a call says besides its arguments.
#[derive(Clone, Default)]
pub(super) struct Options {
    pub(super) is_distinct: bool,
    pub(super) filter: Option<Expr>,
    order: Vec<SortKey>,
    pub(super) null_treatment: Option<NullTreatment>,
    pub(super) window: Option<Window>,
}

impl Binder<'_> {
    /// `None` if the call is of another kind of function.
    pub(super) fn aggregate(&mut self, name: &str, function: &Function) -> Result<Option<Typed>> {
        let is_aggregate = OWN.contains(&name) || LIBRARY.aggregates.contains_key(name);
        let is_of_windows = LIBRARY.windows.contains_key(name);
        if !is_aggregate && !is_of_windows && function.over.is_none() {
            return Ok(None);
        }
        if is_of_windows && !is_aggregate && function.over.is_none() {
            return Err(QueryError::new(
                code::INVALID,
                format!("window function {name} requires an OVER clause"),
            ));
        }
        // The arguments of a window may have aggregates.
        let clause = self.level().plain_clause;
        self.level().plain_clause =
            clause.or_else(|| function.over.is_none().then_some("the arguments of an aggregate"));
        let (arguments, options) = (self.arguments(function)?, self.options(function)?);
        self.level().plain_clause = clause;

        let values = || {
            arguments
                .iter()
                .map(|value| &value.expr)
                .chain(options.order.iter().map(|key| &key.value.expr))
                .chain(&options.filter)
        };
        if function.over.is_none() && values().any(has_parameter) && !values().any(Expr::any_column_refs) {
            return Err(QueryError::unsupported(
                "an aggregate in a subquery that refers only to columns of the outer query",
            ));
        }

        let ordered =
            options.order.iter().map(|key| &key.value).filter(|_| !function.within_group.is_empty());
        let candidates = super::calls::candidates(name, arguments.iter().chain(ordered));
        let value = match function.over {
            Some(_) if is_of_windows => self.window_function(name, arguments, &options)?,
            _ if !function.within_group.is_empty() => self.ordered_set(name, arguments, &options)?,
            _ => self.of_rows(name, arguments, &options)?,
        };
        Ok(Some(value.chosen_from(&candidates)))
    }

    fn options(&mut self, function: &Function) -> Result<Options> {
        let (mut order, mut nulls, mut is_distinct) =
            (&function.within_group, function.null_treatment, false);
        if let FunctionArguments::List(list) = &function.args {
            is_distinct = list.duplicate_treatment == Some(DuplicateTreatment::Distinct);
            for clause in &list.clauses {
                match clause {
                    FunctionArgumentClause::OrderBy(keys) => order = keys,
                    FunctionArgumentClause::IgnoreOrRespectNulls(treatment) => nulls = Some(*treatment),
                    other => return Err(QueryError::unsupported(other)),
                }
            }
        }
        let filter = function
            .filter
            .as_deref()
            .map(|filter| self.context.boolean(self.expr(filter)?, "FILTER"))
            .transpose()?;
        Ok(Options {
            is_distinct,
            filter: filter.map(|filter| super::rules::in_order(filter.expr)),
            order: self.sort_keys(order)?,
            null_treatment: nulls.map(Into::into),
            window: function.over.as_ref().map(|over| self.window(over)).transpose()?,
        })
    }

    pub(super) fn sort_keys(&mut self, order: &[ast::OrderByExpr]) -> Result<Vec<SortKey>> {
        let values = self.exprs(order.iter().map(|key| &key.expr))?;
        values.iter().for_each(|value| self.note_order(value));
        Ok(values.into_iter().zip(order).map(|(value, written)| SortKey::new(value, written)).collect())
    }

    fn of_rows(&mut self, name: &str, arguments: Vec<Typed>, options: &Options) -> Result<Typed> {
        let context = self.context;
        let unordered = &Options { order: Vec::new(), ..options.clone() };
        let is_summed = |value: &Typed| value.data_type.is_numeric() || value.data_type == INTERVAL;
        match (name, &arguments[..]) {
            ("count", []) => self.accumulate(name, vec![Typed::constant(1i64)], unordered),
            ("count", [value]) => self.accumulate(
                name,
                vec![if options.is_distinct { key(value.clone()) } else { value.clone() }],
                unordered,
            ),
            ("sum", [value]) if is_summed(value) => {
                let sum = self.sum(value.clone(), unordered)?;
                if value.data_type == DataType::Float32 {
                    context.cast(sum, &DataType::Float32)
                } else {
                    Ok(sum)
                }
            }
            ("avg", [value]) if is_summed(value) => {
                let (sum, count) =
                    (self.sum(value.clone(), unordered)?, self.of_rows("count", arguments, unordered)?);
                context.apply(
                    "/",
                    vec![if sum.data_type.is_integer() { context.numeric(sum)? } else { sum }, count],
                )
            }
            ("sum" | "avg", [value])
                if value.data_type == DataType::Utf8
                    && let Some(field) = self.field_of(value) =>
            {
                let message = format!(
                    "function {name}(text) does not exist: {field} is text, because it has non-numeric \
                     values or no values; write {name}(try_cast(\"{field}\" AS numeric))"
                );
                Err(QueryError::new(code::NO_FUNCTION, message))
            }
            ("sum" | "avg", _) => Err(missing(name, &arguments)),
            ("min" | "max", [value]) if value.data_type != JSONB => {
                self.extreme(name, value.clone(), unordered)
            }
            ("min" | "max", [value]) => self.extreme(name, context.ordered_text(name, value)?, unordered),
            ("min" | "max", _) => Err(missing(name, &arguments)),
            ("every" | "bool_and" | "bool_or", [value]) => {
                // Unlike DataFusion's own, `min` and `max` work over a window that moves.
                let names = if name == "bool_or" { ["bool_or", "max"] } else { ["bool_and", "min"] };
                self.accumulate(
                    names[usize::from(options.window.is_some())],
                    vec![context.boolean(value.clone(), name)?],
                    &Options { is_distinct: false, ..unordered.clone() },
                )
            }
            ("any_value", [value]) => {
                let options = Options { null_treatment: Some(NullTreatment::IgnoreNulls), ..options.clone() };
                self.accumulate("first_value", vec![value.clone()], &options)
            }
            ("array_agg", [value]) => self.collected(value.clone(), options),
            ("json_agg" | "jsonb_agg", [value]) => {
                context.apply("to_jsonb", vec![self.collected(value.clone(), options)?])
            }
            ("json_object_agg" | "jsonb_object_agg", [_, _]) => {
                let (pairs, context) =
                    (self.collected(anonymous_record(arguments), options)?, context.clone());
                Ok(strict("object", vec![pairs], JSONB, move |a| {
                    json::object(a[0].items().iter().map(|pair| (field(pair, 0), field(pair, 1))), &context)
                }))
            }
            ("string_agg", [value, separator]) => {
                let [value, separator] =
                    [value, separator].map(|text| context.implicit_text(text.clone(), name));
                self.joined_texts(value?, separator?, options)
            }
            _ => {
                let name = if name == "variance" { "var_samp" } else { name };
                let passed = |value: Typed| {
                    if is_statistic(name) && value.data_type.is_numeric() {
                        context.cast(value, &DataType::Float64)
                    } else {
                        Ok(value)
                    }
                };
                self.accumulate(name, arguments.into_iter().map(passed).collect::<Result<_>>()?, options)
            }
        }
    }

    /// One of DataFusion's aggregates.
    fn accumulate(&mut self, name: &str, arguments: Vec<Typed>, options: &Options) -> Result<Typed> {
        let function = LIBRARY.aggregates.get(name).ok_or_else(|| missing(name, &arguments))?;
        let data_type = result_type(name, &arguments, &|arguments| function.call(arguments))?;
        // DataFusion also computes the arguments of the rows that the filter leaves out.
        let guarded = |value: Typed| match &options.filter {
            Some(filter) if can_fail(&value.expr) => plans::when(filter.clone(), value.expr, None),
            _ => value.expr,
        };
        let is_of_doubles = arguments.iter().all(|value| value.data_type.is_floating())
            && (name == "sum" || is_statistic(name));
        // DataFusion's sets tell 0 from -0. Those of views do not, and their stored state depends on their plan.
        let merges_zeros = options.is_distinct && (name == "count" || is_of_doubles) && !self.context.is_view;
        let merged = |value: Typed| {
            if merges_zeros && value.data_type.is_floating() { sort_key(value) } else { value }
        };
        let arguments = arguments.into_iter().map(merged).map(guarded).collect();

        let column = if let Some(window) = &options.window {
            if !options.order.is_empty() {
                return Err(QueryError::unsupported(format!("ORDER BY within {name} over a window")));
            }
            let function = match is_of_doubles && !options.is_distinct && window.is_moving() {
                true => AggregateUDF::new_from_impl(Moving(function.clone())).into(),
                false => function.clone(),
            };
            self.over_window(WindowFunctionDefinition::AggregateUDF(function), arguments, options)?
        } else {
            let (filter, order) =
                (options.filter.clone().map(Box::new), options.order.iter().map(SortKey::expr).collect());
            let call = AggregateFunction::new_udf(
                function.clone(),
                arguments,
                options.is_distinct,
                filter,
                order,
                options.null_treatment,
            );
            self.collect(name, Expr::AggregateFunction(call), "aggregate", |level| &mut level.aggregates)?
        };
        Ok(self.context.plain(Typed::new(column, data_type)))
    }

    fn sum(&mut self, value: Typed, options: &Options) -> Result<Typed> {
        let data_type = match &value.data_type {
            DataType::Int16 | DataType::Int32 => DataType::Int64,
            DataType::Float32 | DataType::Float64 => DataType::Float64,
            DataType::Interval(_) if options.is_distinct => {
                return Err(QueryError::unsupported("a sum of DISTINCT intervals"));
            }
            DataType::Interval(_) => {
                let part = |index: usize| {
                    strict(format!("part_{index}"), vec![value.clone()], DataType::Int64, move |a| {
                        Ok(Cell::Integer(intervals::parts(&a[0])[index]))
                    })
                };
                let sums = (0..3).map(|index| self.sum(part(index), options)).collect::<Result<_>>()?;
                return Ok(strict("of_parts", sums, INTERVAL, |a| {
                    intervals::of([0, 1, 2].map(|index| {
                        if let Cell::Decimal(sum, _) = a[index] {
                            sum.clamp(i64::MIN.into(), i64::MAX.into()) as i64
                        } else {
                            0
                        }
                    }))
                }));
            }
            exact => numeric_of([exact], scale_of(exact)),
        };
        let value = match value.data_type {
            DataType::Decimal128(..) => value,
            _ => Typed::new(datafusion::logical_expr::cast(value.expr, data_type.clone()), data_type.clone()),
        };
        let sum = self.accumulate("sum", vec![value], options)?;
        self.context.cast(sum, &data_type)
    }

    fn extreme(&mut self, name: &str, value: Typed, options: &Options) -> Result<Typed> {
        self.note_order(&value);
        let options = &Options { is_distinct: false, ..options.clone() };
        match &value.data_type {
            // These bytes have the order of the intervals, and all their parts.
            DataType::Interval(_) => {
                let packed = strict("packed", vec![value], DataType::Binary, |a| {
                    let numbers = [intervals::length(&a[0])].into_iter().chain(intervals::parts(&a[0]));
                    Ok(Cell::Bytes(numbers.flat_map(|number| (number ^ i64::MIN).to_be_bytes()).collect()))
                });
                Ok(strict("unpacked", vec![self.accumulate(name, vec![packed], options)?], INTERVAL, |a| {
                    let numbers = a[0].bytes().as_chunks().0;
                    intervals::of([1, 2, 3].map(|index| i64::from_be_bytes(numbers[index]) ^ i64::MIN))
                }))
            }
            nested if nested.is_nested() => {
                let key =
                    SortKey { value: value.clone(), is_ascending: name == "min", has_nulls_first: false };
                let sorted = self.collected(value, &Options { order: vec![key], ..options.clone() })?;
                self.context.apply("[]", vec![sorted, Typed::constant(1)])
            }
            _ => self.accumulate(name, vec![value], options),
        }
    }

    /// The values as a list, in the order of the call or else in that of `FROM`. DataFusion takes one order for all aggregates of a query.
    fn collected(&mut self, value: Typed, options: &Options) -> Result<Typed> {
        let mut keys = options.order.clone();
        if keys.is_empty() && options.is_distinct {
            keys.push(SortKey { value: value.clone(), is_ascending: true, has_nulls_first: false });
        } else if keys.is_empty() && options.window.is_none() {
            keys.clone_from(&self.level().order);
        }
        let is_own_order = keys.iter().all(|key| key.value.expr == value.expr);
        let is_distinct = options.is_distinct;
        if is_distinct && !is_own_order {
            return Err(QueryError::new(
                code::INVALID,
                "in an aggregate with DISTINCT, ORDER BY expressions must appear in argument list",
            ));
        }
        let data_type = list_of(value.data_type.clone());
        let is_hashed = is_distinct && is_own_key(&value.data_type) && options.window.is_none();
        let kept = if is_own_order {
            value
        } else {
            anonymous_record([value].into_iter().chain(keys.iter().map(|key| key.value.clone())).collect())
        };
        let list = self.accumulate(
            "array_agg",
            vec![kept],
            &Options { is_distinct: is_hashed, order: Vec::new(), ..options.clone() },
        )?;
        let directions: Vec<(bool, bool)> =
            keys.iter().map(|key| (key.is_ascending, key.has_nulls_first)).collect();
        Ok(strict(format!("sorted{directions:?}{is_distinct}"), vec![list], data_type, move |a| {
            let compare = |a: &&Cell<'_>, b: &&Cell<'_>| {
                let by_key =
                    directions.iter().enumerate().map(|(index, &(is_ascending, has_nulls_first))| {
                        let (a, b) =
                            if is_own_order { (*a, *b) } else { (field(a, index + 1), field(b, index + 1)) };
                        let is_reversed =
                            if a.is_null() || b.is_null() { has_nulls_first } else { !is_ascending };
                        if is_reversed { order(b, a) } else { order(a, b) }
                    });
                by_key.into_iter().find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
            };
            let mut items: Vec<&Cell<'_>> = a[0].items().iter().collect();
            items.sort_by(compare);
            items.dedup_by(|a, b| is_distinct && order(a, b).is_eq());
            let items: Vec<_> = items
                .into_iter()
                .map(|item| if is_own_order { item } else { field(item, 0) }.clone())
                .collect();
            Ok(if items.is_empty() { Cell::Null } else { Cell::List(items) })
        }))
    }

    fn joined_texts(&mut self, value: Typed, separator: Typed, options: &Options) -> Result<Typed> {
        let is_constant = separator.literal().is_some();
        let arguments = match is_constant {
            true => vec![self.collected(value, options)?, separator],
            false => vec![self.collected(anonymous_record(vec![value, separator]), options)?],
        };
        Ok(with_nulls("joined", arguments, DataType::Utf8, move |a| {
            let pairs = a[0]
                .items()
                .iter()
                .map(|item| if is_constant { (item, &a[1]) } else { (field(item, 0), field(item, 1)) });
            let mut pairs = pairs.filter(|(value, _)| !value.is_null());
            let Some((first, _)) = pairs.next() else { return Ok(Cell::Null) };
            Ok(Cell::Text(
                [first.str()]
                    .into_iter()
                    .chain(pairs.flat_map(|(value, separator)| [separator.str(), value.str()]))
                    .collect::<String>()
                    .into(),
            ))
        }))
    }

    /// A call with `WITHIN GROUP`.
    fn ordered_set(&mut self, name: &str, arguments: Vec<Typed>, options: &Options) -> Result<Typed> {
        let [key] = &options.order[..] else { return Err(missing(name, &arguments)) };
        let (context, mut value) = (self.context, key.value.clone());
        if !["percentile_cont", "percentile_disc", "mode"].contains(&name) {
            let doubles = arguments.into_iter().map(|value| {
                if value.data_type.is_decimal() { context.cast(value, &DataType::Float64) } else { Ok(value) }
            });
            return self.accumulate(
                name,
                [Ok(value)].into_iter().chain(doubles).collect::<Result<_>>()?,
                options,
            );
        }
        let is_continuous = name == "percentile_cont";
        if is_continuous && value.data_type != INTERVAL {
            value = context.apply("+", vec![value, Typed::constant(0.0)])?;
        }
        let (data_type, key) = (
            value.data_type.clone(),
            SortKey { value: value.clone(), has_nulls_first: false, ..key.clone() },
        );
        let sorted = self.collected(value, &Options { order: vec![key], ..options.clone() })?;
        let fraction = match &arguments[..] {
            [] if name == "mode" => {
                return Ok(strict(name, vec![sorted], data_type, |a| {
                    Ok(most_frequent(without_nulls(&a[0])))
                }));
            }
            [fraction] if name != "mode" => fraction.clone(),
            _ => return Err(missing(name, &arguments)),
        };
        let has_several = item_of(&fraction.data_type).is_some();
        let (to, data_type) = if has_several {
            (list_of(DataType::Float64), list_of(data_type))
        } else {
            (DataType::Float64, data_type)
        };
        Ok(strict(name, vec![sorted, context.cast(fraction, &to)?], data_type, move |a| {
            let items = without_nulls(&a[0]);
            match &a[1] {
                _ if items.is_empty() => Ok(Cell::Null),
                Cell::List(fractions) => Ok(Cell::List(
                    fractions.iter().map(|at| percentile(items, at, is_continuous)).collect::<Result<_>>()?,
                )),
                fraction => percentile(items, fraction, is_continuous),
            }
        }))
    }
}

fn is_statistic(name: &str) -> bool {
    ["stddev", "var", "corr", "covar", "regr_"].iter().any(|start| name.starts_with(start))
}

fn field<'a, 'c>(record: &'a Cell<'c>, index: usize) -> &'a Cell<'c> {
    if let Cell::Record(fields) = record { &fields[index].1 } else { record }
}

/// The nulls of the list are at its end.
fn without_nulls<'a, 'c>(sorted: &'a Cell<'c>) -> &'a [Cell<'c>] {
    &sorted.items()[..sorted.items().partition_point(|item| !item.is_null())]
}

fn most_frequent<'a>(sorted: &[Cell<'a>]) -> Cell<'a> {
    let runs = sorted.chunk_by(|a, b| order(a, b).is_eq());
    runs.reduce(|best, run| if run.len() > best.len() { run } else { best })
        .map_or(Cell::Null, |run| run[0].clone())
}

fn percentile<'a>(sorted: &[Cell<'a>], fraction: &Cell<'_>, is_continuous: bool) -> Result<Cell<'a>> {
    if fraction.is_null() {
        return Ok(Cell::Null);
    }
    let fraction = fraction.float();
    if !(0.0..=1.0).contains(&fraction) {
        return Err(QueryError::new(
            code::OUT_OF_RANGE,
            format!("percentile value {fraction} is not between 0 and 1"),
        ));
    }
    if !is_continuous {
        return Ok(sorted[((fraction * sorted.len() as f64).ceil() as usize).max(1) - 1].clone());
    }
    let place = fraction * (sorted.len() - 1) as f64;
    match (&sorted[place as usize], &sorted[place.ceil() as usize]) {
        (before, _) if place.fract() == 0.0 => Ok(before.clone()),
        (before @ Cell::Interval(..), after) => {
            let step = intervals::scaled(&intervals::sum(after, before, -1)?, |part| part * place.fract())?;
            intervals::sum(&step, before, 1)
        }
        (before, after) => {
            Ok(Cell::Double(before.float() + (after.float() - before.float()) * place.fract()))
        }
    }
}
