//! `MATCH_RECOGNIZE`: a row for each run of rows that fits a pattern.
//!
//! A [window function](crate::sequences) gives the first row of each match a list of its rows, and the measures are functions of that list.

use std::ops::ControlFlow;

use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::{WindowUDF, lit};
use datafusion::sql::sqlparser::ast::{
    self, AfterMatchSkip, FunctionArg, FunctionArgExpr, Ident, MatchRecognizePattern as Written,
    MatchRecognizeSymbol, RepetitionQuantifier as Quantifier, RowsPerMatch, TableFactor, VisitMut,
    VisitorMut, WindowSpec, WindowType, visit_expressions, visit_expressions_mut,
};

use super::Binder;
use super::calls::argument_list;
use super::expression::anonymous_record;
use super::from::Relation;
use super::grammar::WITHIN;
use super::names::{column_name, folded, last_name};
use super::plans;
use super::scope::{Column, Level, Scope, Table};
use crate::cells::Cell;
use crate::error::{QueryError, Result, code};
use crate::functions::call::strict;
use crate::functions::comparison::order;
use crate::functions::types::{list_of, numeric_of, record_of, scale_of};
use crate::functions::{Typed, missing};
use crate::sequences::{Instruction, Pattern, Sequence, SequenceKind};

/// A quantifier such as `{3}` repeats its instructions.
const INSTRUCTIONS_MAX: usize = 10_000;

const MEASURES: [&str; 8] = ["first", "last", "count", "sum", "avg", "min", "max", "array_agg"];

#[derive(Default)]
struct Program {
    instructions: Vec<Instruction>,
    variables: Vec<String>,
}

/// Replaces the parts of measures that are about the rows of a match by columns.
#[derive(Default)]
struct MeasureParts(Vec<MeasurePart>);

struct MeasurePart {
    function: String,
    /// `None` for `*`.
    value: Option<ast::Expr>,
    /// The names before the columns in the value.
    qualifiers: Vec<String>,
}

fn qualifiers(expr: &ast::Expr) -> Vec<String> {
    let mut names = Vec::new();
    let _ = visit_expressions(expr, |part| {
        if let ast::Expr::CompoundIdentifier(parts) = part {
            names.push(folded(&parts[0]));
        }
        ControlFlow::<()>::Continue(())
    });
    names
}

impl VisitorMut for MeasureParts {
    type Break = QueryError;

    fn pre_visit_expr(&mut self, expr: &mut ast::Expr) -> ControlFlow<QueryError> {
        let of = |function: String, value: &ast::Expr| MeasurePart {
            function,
            qualifiers: qualifiers(value),
            value: Some(value.clone()),
        };
        let part = match &*expr {
            ast::Expr::Identifier(_) | ast::Expr::CompoundIdentifier(_) => of("last".to_owned(), expr),
            ast::Expr::Function(call) if MEASURES.contains(&&*last_name(&call.name)) => {
                let is_plain = call.filter.is_none()
                    && call.over.is_none()
                    && matches!(&call.args, ast::FunctionArguments::List(list) if list.duplicate_treatment.is_none() && list.clauses.is_empty());
                let all =
                    |qualifiers| MeasurePart { function: last_name(&call.name), value: None, qualifiers };
                match argument_list(call) {
                    [FunctionArg::Unnamed(FunctionArgExpr::Expr(value))] if is_plain => {
                        of(last_name(&call.name), value)
                    }
                    [FunctionArg::Unnamed(FunctionArgExpr::Wildcard)] if is_plain => all(Vec::new()),
                    [FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(name))] if is_plain => {
                        all(vec![last_name(name)])
                    }
                    _ => return ControlFlow::Break(QueryError::unsupported(format!("{call} in MEASURES"))),
                }
            }
            _ => return ControlFlow::Continue(()),
        };
        *expr = ast::Expr::Identifier(Ident::with_quote('"', self.0.len().to_string()));
        self.0.push(part);
        ControlFlow::Continue(())
    }
}

impl Program {
    fn add(&mut self, pattern: &Written) -> Result<()> {
        if self.instructions.len() > INSTRUCTIONS_MAX {
            return Err(QueryError::new(
                code::LIMIT,
                format!(
                    "the pattern exceeds the maximum of {INSTRUCTIONS_MAX} elements, including repetitions"
                ),
            ));
        }
        match pattern {
            Written::Symbol(MatchRecognizeSymbol::Named(name)) => {
                let known = self.variables.iter().position(|own| *own == folded(name));
                self.instructions.push(Instruction::Row(known.unwrap_or(self.variables.len())));
                self.variables.extend(known.is_none().then(|| folded(name)));
            }
            Written::Group(inner) => self.add(inner)?,
            Written::Concat(parts) => parts.iter().try_for_each(|part| self.add(part))?,
            Written::Alternation(choices) => {
                let mut jumps = Vec::new();
                for choice in &choices[..choices.len() - 1] {
                    let fork = self.placeholder();
                    self.add(choice)?;
                    jumps.push(self.placeholder());
                    self.instructions[fork] = Instruction::Try(fork + 1, self.instructions.len());
                }
                self.add(&choices[choices.len() - 1])?;
                let end = Instruction::Jump(self.instructions.len());
                jumps.into_iter().for_each(|jump| self.instructions[jump] = end);
            }
            // The parser takes the `?` of a reluctant quantifier for a second one.
            Written::Repetition(inner, Quantifier::AtMostOne)
                if let Written::Repetition(inner, quantifier) = &**inner =>
            {
                self.repeat(inner, quantifier, false)?;
            }
            Written::Repetition(inner, quantifier) => self.repeat(inner, quantifier, true)?,
            other => return Err(QueryError::unsupported(format!("{other} in a pattern"))),
        }
        Ok(())
    }

    fn placeholder(&mut self) -> usize {
        self.instructions.push(Instruction::Jump(0));
        self.instructions.len() - 1
    }

    fn repeat(&mut self, pattern: &Written, quantifier: &Quantifier, is_greedy: bool) -> Result<()> {
        let (least, most) = match *quantifier {
            Quantifier::ZeroOrMore => (0, None),
            Quantifier::OneOrMore => (1, None),
            Quantifier::AtMostOne => (0, Some(1)),
            Quantifier::Exactly(count) => (count, Some(count)),
            Quantifier::AtLeast(least) => (least, None),
            Quantifier::AtMost(most) => (0, Some(most)),
            Quantifier::Range(least, most) => (least, Some(most)),
        };
        if most.is_some_and(|most| most < least.max(1)) {
            return Err(QueryError::new(
                code::DATA,
                format!("the quantifier {quantifier} cannot match any row"),
            ));
        }
        (0..least).try_for_each(|_| self.add(pattern))?;
        let mut forks = Vec::new();
        for _ in 0..most.map_or(1, |most| most - least) {
            forks.push(self.placeholder());
            self.add(pattern)?;
        }
        self.instructions.extend(most.is_none().then(|| Instruction::Jump(forks[0])));
        let end = self.instructions.len();
        for fork in forks {
            self.instructions[fork] =
                if is_greedy { Instruction::Try(fork + 1, end) } else { Instruction::Try(end, fork + 1) };
        }
        Ok(())
    }

    /// The one variable among these names, if there is one.
    fn variable_in(&self, names: &[String], place: &dyn std::fmt::Display) -> Result<Option<usize>> {
        let mut found = (0..self.variables.len()).filter(|index| names.contains(&self.variables[*index]));
        match (found.next(), found.next()) {
            (first, None) => Ok(first),
            _ => Err(QueryError::new(
                code::INVALID,
                format!("{place} may use the columns of only one variable"),
            )),
        }
    }
}

/// Makes `PREV` and `NEXT` calls over the window.
fn with_neighbours(mut condition: ast::Expr, window: &WindowSpec) -> ast::Expr {
    let _ = visit_expressions_mut(&mut condition, |part| {
        if let ast::Expr::Function(call) = part
            && let Some((_, name)) =
                [("prev", "lag"), ("next", "lead")].into_iter().find(|(own, _)| *own == last_name(&call.name))
        {
            (call.name, call.over) = (Ident::new(name).into(), Some(WindowType::WindowSpec(window.clone())));
        }
        ControlFlow::<()>::Continue(())
    });
    condition
}

impl Binder<'_> {
    pub(super) fn matches(&mut self, factor: &TableFactor) -> Result<Relation> {
        let TableFactor::MatchRecognize {
            table,
            partition_by,
            order_by,
            measures,
            rows_per_match,
            after_match_skip,
            pattern,
            symbols,
            alias,
        } = factor
        else {
            return Err(QueryError::unsupported(factor));
        };
        match (rows_per_match, after_match_skip) {
            (Some(all @ RowsPerMatch::AllRows(_)), _) => return Err(QueryError::unsupported(all)),
            (_, Some(skip @ (AfterMatchSkip::ToFirst(_) | AfterMatchSkip::ToLast(_)))) => {
                return Err(QueryError::unsupported(skip));
            }
            _ if order_by.is_empty() => {
                return Err(QueryError::new(code::SYNTAX, "MATCH_RECOGNIZE needs an ORDER BY"));
            }
            _ => {}
        }
        let (mut program, mut parts) = (Program::default(), MeasureParts::default());
        program.add(pattern)?;
        let mut results: Vec<(String, ast::Expr)> = Vec::new();
        results.extend(partition_by.iter().map(|key| {
            (column_name(key).map_or_else(|| "?column?".to_owned(), |(name, _)| name), key.clone())
        }));
        results.extend(measures.iter().map(|measure| (folded(&measure.alias), measure.expr.clone())));
        if let Some(error) = results.iter_mut().find_map(|(_, value)| value.visit(&mut parts).break_value()) {
            return Err(error);
        }
        let Relation { plan, mut scope, .. } = self.factor(table)?;
        let named = |name: &String| Table {
            name: name.clone(),
            columns: scope.columns.clone(),
            presence: None,
            is_value: false,
        };
        scope.tables.splice(..0, program.variables.iter().map(named).collect::<Vec<_>>());
        self.levels.push(Level { scope, ..Level::default() });
        let (keys, mut order) = (self.exprs(partition_by)?, self.sort_keys(order_by)?);
        let window = WindowSpec {
            window_name: None,
            partition_by: partition_by.clone(),
            order_by: order_by.clone(),
            window_frame: None,
        };
        let (mut conditions, mut within) = (vec![lit(true); program.variables.len()], None);
        for symbol in symbols {
            if symbol.symbol.value == WITHIN {
                within = Some(self.length(&symbol.definition)?);
                continue;
            }
            let name = folded(&symbol.symbol);
            let unknown = || {
                QueryError::new(
                    code::INVALID,
                    format!("DEFINE refers to {name}, which is not in the pattern"),
                )
            };
            let variable = program.variables.iter().position(|own| *own == name).ok_or_else(unknown)?;
            if qualifiers(&symbol.definition)
                .iter()
                .any(|other| *other != name && program.variables.contains(other))
            {
                let message = format!(
                    "the condition of {name} cannot refer to another variable; use the current row, PREV(column, n) or NEXT"
                );
                return Err(QueryError::new(code::UNSUPPORTED, message));
            }
            let condition = self.expr(&with_neighbours(symbol.definition.clone(), &window))?;
            conditions[variable] = super::rules::in_order(self.context.boolean(condition, "DEFINE")?.expr);
        }
        let value = |part: &MeasurePart| {
            part.value.as_ref().map_or_else(|| Ok(Typed::constant(true)), |value| self.expr(value))
        };
        let values = parts.0.iter().map(value).collect::<Result<Vec<_>>>()?;
        let level = self.levels.pop().unwrap_or_default();
        if !level.aggregates.is_empty() || !level.sets.is_empty() {
            return Err(QueryError::unsupported("an aggregate or a set of rows in DEFINE"));
        }
        if within.is_some() {
            if !order[0].is_ascending {
                return Err(QueryError::new(
                    code::INVALID,
                    "WITHIN requires an ORDER BY that begins with a timestamp in ascending order",
                ));
            }
            order[0].value = self.time(order[0].value.clone())?;
        }
        let record = anonymous_record(values.iter().cloned().chain([Typed::constant(true)]).collect());
        let list_type = list_of(record_of([("variable", DataType::Int32), ("row", record.data_type)]));
        let overlaps = *after_match_skip == Some(AfterMatchSkip::ToNextRow);
        let kind = SequenceKind::Match(Pattern { program: program.instructions.clone(), within, overlaps });
        let arguments = [order[0].value.expr.clone(), record.expr].into_iter().chain(conditions).collect();
        let call = (WindowUDF::new_from_impl(Sequence::new(kind, list_type.clone())), arguments);
        let plan = self.windowed(plan, level.windows)?;
        let (plan, lists) = self.over_partitions(plan, vec![call], &keys, &order)?;
        let (list, mut columns) = (Typed::new(lists[0].clone(), list_type), Vec::new());
        for (index, (part, value)) in parts.0.iter().zip(&values).enumerate() {
            let variable = program.variable_in(&part.qualifiers, &part.function)?;
            columns.push(Column {
                name: index.to_string(),
                value: self.measure(&part.function, (&list, variable, index), value)?,
            });
        }
        let level = Level::of_clause(Scope { tables: Vec::new(), columns }, "MEASURES");
        let values = self.within(level, |binder| binder.exprs(results.iter().map(|(_, value)| value)))?;
        let columns =
            results.into_iter().zip(values).map(|((name, _), value)| Column { name, value }).collect();
        let rows =
            self.projected(plans::filter(plan, vec![list.expr.is_not_null()])?, columns, Vec::new())?;
        Relation::of(rows, "", alias.as_ref())
    }

    /// A function of one field in the rows of a match that have a variable, or in all its rows.
    fn measure(
        &self,
        function: &str,
        place @ (list, variable, field): (&Typed, Option<usize>, usize),
        value: &Typed,
    ) -> Result<Typed> {
        let data_type = match (function, &value.data_type) {
            ("avg", _) => {
                let (sum, count) = (self.measure("sum", place, value)?, self.measure("count", place, value)?);
                return self.context.apply(
                    "/",
                    vec![if sum.data_type.is_integer() { self.context.numeric(sum)? } else { sum }, count],
                );
            }
            ("count", _) | ("sum", DataType::Int16 | DataType::Int32) => DataType::Int64,
            ("sum", DataType::Float32 | DataType::Float64) => DataType::Float64,
            ("sum", exact) if exact.is_numeric() => numeric_of([exact], scale_of(exact)),
            ("sum", _) => return Err(missing(function, std::slice::from_ref(value))),
            ("array_agg", item) => list_of(item.clone()),
            (_, same) => same.clone(),
        };
        let (name, scale) = (function.to_owned(), scale_of(&data_type).unsigned_abs());
        let (is_decimal, is_double) = (data_type.is_decimal(), data_type.is_floating());
        Ok(strict(format!("{function}_{field}_{variable:?}"), vec![list.clone()], data_type, move |a| {
            let all = a[0].items().iter().filter_map(|row| match row {
                Cell::Record(row) if let [(_, own), (_, Cell::Record(fields))] = &row[..] => {
                    variable.is_none_or(|variable| own.int() == variable as i64).then(|| &fields[field].1)
                }
                _ => None,
            });
            let values = all.clone().filter(|value| !value.is_null());
            let digits = |value: &Cell<'_>| match *value {
                Cell::Decimal(digits, own) => digits.saturating_mul(10_i128.pow((scale - own).into())),
                _ => value.int().into(),
            };
            let result = match &*name {
                "first" => all.clone().next().cloned(),
                "last" => all.clone().next_back().cloned(),
                "array_agg" => {
                    Some(Cell::List(all.cloned().collect())).filter(|list| !list.items().is_empty())
                }
                "count" => Some(Cell::Integer(values.count() as i64)),
                "min" => values.min_by(|a, b| order(a, b)).cloned(),
                "max" => values.max_by(|a, b| order(a, b)).cloned(),
                _ if is_double => values.map(Cell::float).reduce(crate::sum::added).map(Cell::Double),
                _ if is_decimal => {
                    values.map(digits).reduce(i128::saturating_add).map(|sum| Cell::Decimal(sum, scale))
                }
                _ => values.map(Cell::int).reduce(i64::saturating_add).map(Cell::Integer),
            };
            Ok(result.unwrap_or(Cell::Null))
        }))
    }
}
