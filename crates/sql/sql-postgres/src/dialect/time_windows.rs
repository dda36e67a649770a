//! `tumble`, `hop` and `session`: a table with the further columns `window_start` and `window_end`.

use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::{Expr, LogicalPlan, WindowUDF, ident};
use datafusion::sql::sqlparser::ast::{self, TableAlias};

use super::Binder;
use super::calls::plain_arguments;
use super::from::Relation;
use super::names::{bare, folded, last_name};
use super::plans;
use super::query::{Rows, SortKey};
use super::scope::{Column, Level};
use crate::cells::{Cell, Cells};
use crate::error::{QueryError, Result, code};
use crate::functions::call::strict;
use crate::functions::types::{INTERVAL, list_of};
use crate::functions::{Typed, intervals};
use crate::sequences::{Sequence, SequenceKind};
use crate::times::LOCAL;

/// The hopping windows that one row may be in.
const HOPS_MAX: i64 = 2000;

const USAGE: &str =
    "write tumble(table, time, size), hop(table, time, slide, size) or session(table, time, gap, key, …)";

const KINDS: [&str; 3] = ["tumble", "hop", "session"];

/// Arguments count by their positions, so names in another order would swap two intervals.
pub(super) fn check_names(function: &str, arguments: &[ast::FunctionArg]) -> Result<()> {
    let names: &[&str] = match function {
        "tumble" => &["size", "offset"],
        "hop" => &["slide", "size", "offset"],
        _ => return Ok(()),
    };

    for (index, argument) in arguments.iter().enumerate() {
        if let ast::FunctionArg::Named { name, .. } = argument
            && names
                .iter()
                .position(|known| name.value.eq_ignore_ascii_case(known))
                .is_some_and(|place| place + 2 != index)
        {
            let message =
                format!("write the arguments in this order: {function}(source, time, {})", names.join(", "));
            return Err(QueryError::new(code::INVALID, message));
        }
    }
    Ok(())
}

/// A window in `GROUP BY`, as Flink's SQL has it.
pub(super) struct GroupWindow {
    kind: &'static str,
    arguments: Vec<Expr>,
    bounds: [Typed; 2],
}

impl GroupWindow {
    /// The end of a session is a further key of its group.
    pub(super) fn session_end(&self) -> Option<Typed> {
        (self.kind == "session").then(|| self.bounds[1].clone())
    }
}

fn usage() -> QueryError {
    QueryError::new(code::SYNTAX, USAGE)
}

/// The arguments of a call of this function. Flink's SQL wraps some arguments in calls.
pub(super) fn unwrapped<'e>(written: &'e ast::Expr, name: &str) -> Option<Vec<&'e ast::Expr>> {
    match written {
        ast::Expr::Function(function) if last_name(&function.name) == name => plain_arguments(function).ok(),
        _ => None,
    }
}

impl Binder<'_> {
    pub(super) fn time_windows(
        &mut self,
        function: &str,
        arguments: &[ast::Expr],
        alias: Option<&TableAlias>,
    ) -> Result<Relation> {
        let (table, mut rest) = arguments.split_first().ok_or_else(usage)?;
        let mut keys = rest.first().and_then(|first| unwrapped(first, "partition")).unwrap_or_default();
        rest = &rest[usize::from(!keys.is_empty())..];
        let [time, first, rest @ ..] = rest else { return Err(usage()) };
        let Relation { plan, scope, .. } = self.argument_table(table)?;
        let (name, mut columns) = (scope.tables[0].name.clone(), scope.columns.clone());
        let time = unwrapped(time, "descriptor").and_then(|columns| columns.first().copied()).unwrap_or(time);
        keys.extend(rest.iter().filter(|_| function == "session"));
        let values = self.within(Level::of_clause(scope, "windows of time"), |binder| {
            binder.exprs([time].into_iter().chain(keys))
        })?;
        let (plan, [start, end]) = self.window_bounds(plan, function, values, first, rest)?;

        columns.retain(|column| !["window_start", "window_end"].contains(&&*column.name));
        columns.extend(
            [("window_start", start), ("window_end", end)]
                .map(|(name, value)| Column { name: name.to_owned(), value }),
        );
        let rows: Rows = self.projected(plan, columns, Vec::new())?;
        Relation::of(rows, &name, alias)
    }

    /// The rows with the start and the end of their windows. `keys` has the time, and then the keys of a session.
    fn window_bounds(
        &mut self,
        plan: LogicalPlan,
        function: &str,
        mut keys: Vec<Typed>,
        first: &ast::Expr,
        rest: &[ast::Expr],
    ) -> Result<(LogicalPlan, [Typed; 2])> {
        let (time, first) = (self.time(keys.remove(0))?, self.length(first)?);
        let lengths = rest
            .iter()
            .filter(|_| function != "session")
            .map(|length| self.micros(length))
            .collect::<Result<Vec<_>>>()?;
        Ok(match (function, &lengths[..]) {
            ("session", _) => {
                let order = [SortKey { value: time.clone(), is_ascending: true, has_nulls_first: false }];
                let kinds = [SequenceKind::SessionStart(first), SequenceKind::SessionEnd(first)];
                let call = |kind| {
                    (
                        WindowUDF::new_from_impl(Sequence::new(kind, time.data_type.clone())),
                        vec![time.expr.clone()],
                    )
                };
                let (plan, bounds) = self.over_partitions(plan, kinds.map(call).into(), &keys, &order)?;
                (plan, [0, 1].map(|index| time.with_expr(bounds[index].clone())))
            }
            _ if !keys.is_empty() => return Err(usage()),
            ("tumble", [] | [_]) => {
                let start = window_start(&time, first, lengths.first().copied().unwrap_or(0));
                (plan, [start.clone(), later(start, first)])
            }
            ("hop", &[size, ref offset @ ..]) if offset.len() < 2 && size > 0 => {
                let (starts, name) = (
                    hop_starts(&time, first, size, offset.first().copied().unwrap_or(0))?,
                    self.fresh("window_start"),
                );
                let start = time.with_expr(ident(&name));
                (plans::unnest(plan, vec![(name, starts.expr)], false)?, [start.clone(), later(start, size)])
            }
            _ => return Err(usage()),
        })
    }

    /// Adds the window of `GROUP BY tumble(time, size)`, `hop(…)` or `session(…)` to the rows and to the level.
    pub(super) fn group_window(
        &mut self,
        plan: LogicalPlan,
        grouping: &ast::GroupByExpr,
    ) -> Result<LogicalPlan> {
        let ast::GroupByExpr::Expressions(keys, _) = grouping else { return Ok(plan) };
        let window_of = |key| KINDS.into_iter().find_map(|kind| Some((kind, unwrapped(key, kind)?)));
        let Some((kind, written)) = keys.iter().find_map(window_of) else { return Ok(plan) };
        let written = Vec::from_iter(written.into_iter().cloned());
        let [time, first, rest @ ..] = &written[..] else { return Err(usage()) };

        let others = keys.iter().filter(|key| kind == "session" && window_of(key).is_none());
        let values = self.exprs([time].into_iter().chain(others))?;
        if kind == "session" && (!rest.is_empty() || values.iter().any(|value| value.literal().is_some())) {
            return Err(QueryError::new(
                code::SYNTAX,
                "write GROUP BY key, …, session(time, gap), and specify the keys by name",
            ));
        }

        let (plan, bounds) = self.window_bounds(plan, kind, values, first, rest)?;
        let arguments = self.exprs(&written)?.into_iter().map(|value| value.expr).collect();
        self.level().group_window = Some(GroupWindow { kind, arguments, bounds });
        Ok(plan)
    }

    /// The value of `tumble_start`, `session_end` and the like; `None` for other functions.
    pub(super) fn group_window_bound(
        &mut self,
        name: &str,
        function: &ast::Function,
    ) -> Result<Option<Typed>> {
        let (kind, part) = name.split_once('_').unwrap_or((name, "start"));
        if !KINDS.contains(&kind) || !["start", "end", "rowtime"].contains(&part) {
            return Ok(None);
        }

        let arguments = Vec::from_iter(self.arguments(function)?.into_iter().map(|value| value.expr));
        let window = self
            .level()
            .group_window
            .as_ref()
            .filter(|window| window.kind == kind && window.arguments == arguments);
        let missing = || {
            QueryError::new(
                code::NO_FUNCTION,
                format!("{name} requires one GROUP BY {kind}(…) with the same arguments"),
            )
        };
        let [start, end] = window.ok_or_else(missing)?.bounds.clone();
        Ok(Some(match part {
            "start" => start,
            "end" => end,
            _ => later(end, -1000),
        }))
    }

    /// A name, `latest(…)`, or a subquery.
    fn argument_table(&mut self, written: &ast::Expr) -> Result<Relation> {
        let names: Vec<String> = match bare(written) {
            ast::Expr::Subquery(query) => return Relation::of(self.query(query)?, "", None),
            ast::Expr::Function(function) => {
                let arguments: Vec<_> = plain_arguments(function)?.into_iter().cloned().collect();
                return self.table_function(&last_name(&function.name), &arguments, false, None);
            }
            ast::Expr::Identifier(name) => vec![folded(name)],
            ast::Expr::CompoundIdentifier(names) => names.iter().map(folded).collect(),
            _ => return Err(usage()),
        };
        Relation::of(self.table(&names)?, &names[names.len() - 1], None)
    }

    pub(super) fn time(&self, value: Typed) -> Result<Typed> {
        match value.data_type {
            DataType::Timestamp(..) => Ok(value),
            DataType::Date32 => self.context.cast(value, &LOCAL),
            _ => Err(QueryError::new(
                code::TYPES,
                "the time column of a window or a pattern must be a timestamp; use _time, a cast as in t::timestamptz, or to_timestamp(ms / 1000.0)",
            )),
        }
    }

    /// A constant interval in microseconds. A day has 24 hours.
    fn micros(&mut self, written: &ast::Expr) -> Result<i64> {
        let value = self.constant(written, &INTERVAL)?;
        let cells =
            value.literal().map(|value| Ok::<_, QueryError>(Cells::new(&value.to_array()?)?)).transpose()?;
        match cells.as_ref().map(|cells| cells.get(0)) {
            Some(interval @ Cell::Interval(0, ..)) => Ok(intervals::length(&interval)),
            _ => Err(QueryError::new(
                code::DATA,
                format!(
                    "{written} must be a fixed-length interval; for months, group by date_trunc('month', …)"
                ),
            )),
        }
    }

    pub(super) fn length(&mut self, written: &ast::Expr) -> Result<i64> {
        let length = self.micros(written)?;
        (length > 0)
            .then_some(length)
            .ok_or_else(|| QueryError::new(code::DATA, format!("{written} must be positive")))
    }
}

/// Windows are counted from 1970 on.
const fn floor(time: i64, step: i64, offset: i64) -> i64 {
    time.saturating_sub(time.saturating_sub(offset).rem_euclid(step))
}

fn window_start(time: &Typed, size: i64, offset: i64) -> Typed {
    let arguments = vec![time.clone(), Typed::constant(size), Typed::constant(offset)];
    strict("window_start", arguments, time.data_type.clone(), |a| {
        Ok(Cell::Integer(floor(a[0].int(), a[1].int(), a[2].int())))
    })
}

fn later(time: Typed, micros: i64) -> Typed {
    let data_type = time.data_type.clone();
    strict("window_end", vec![time, Typed::constant(micros)], data_type, |a| {
        Ok(Cell::Integer(a[0].int().saturating_add(a[1].int())))
    })
}

fn hop_starts(time: &Typed, slide: i64, size: i64, offset: i64) -> Result<Typed> {
    if size / slide > HOPS_MAX {
        return Err(QueryError::new(
            code::LIMIT,
            format!("the size of a hopping window must not exceed {HOPS_MAX} times its slide"),
        ));
    }
    let arguments = [time.clone()].into_iter().chain([slide, size, offset].map(Typed::constant)).collect();
    Ok(strict("window_starts", arguments, list_of(time.data_type.clone()), |a| {
        let [time, slide, size, offset] = [0, 1, 2, 3].map(|index| a[index].int());
        let starts =
            std::iter::successors(Some(floor(time, slide, offset)), |start| start.checked_sub(slide));
        Ok(Cell::List(starts.take_while(|start| time - start < size).map(Cell::Integer).collect()))
    }))
}
