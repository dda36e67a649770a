//! Pull queries: `SELECT` without `EMIT`, which reads one stream or table and ends.

use std::sync::Arc;

use super::grouping::{Grouped, Grouping, is_grouped};
use super::keys::{has_one_key, keys_of};
use super::projection::{Item, Projection, item_at, qualified, with_resolved_groups, without_aliases};
use super::search::Search;
use super::select::{refuse_without_group, skip_unused_columns, where_condition};
use super::table_functions::has_table_function;
use super::time_range::constant_time;
use super::{Catalogue, Source, TimeRange};
use crate::expressions::{Cells, Compiled, Scope, Slot, compile, condition, is_by_value, slot_of};
use crate::formats::Column;
use crate::functions::Fault;
use crate::operators::{AggregateColumn, Row, Windows};
use crate::parser::ast::{Direction, Query, SourceKind};
use crate::parser::expression::{Expr, ExprKind};
use crate::parser::{Result, StatementError};
use crate::predictions::{Predictor, bind};
use crate::types::{SqlType, Value};

/// The aggregate functions whose result is the same for all orders of the rows.
const UNORDERED: [&str; 7] = ["COUNT", "COUNT_DISTINCT", "SUM", "SUM_LIST", "AVG", "MIN", "MAX"];

pub(super) const AS_OF_NEEDS_TABLE: &str = "FOR SYSTEM_TIME AS OF can only be used on a table, in a SELECT without EMIT or after JOIN; use WHERE ROWTIME <= … to read a stream up to a time";

/// A pull query over the rows of a stream or table.
#[derive(Debug)]
pub struct Pull {
    pub source: Arc<Source>,
    /// The source for reading its topic, without the columns that the query does not use.
    pub scanned: Arc<Source>,
    /// The keys that the rows may have, if the condition lists them.
    pub keys: Option<Vec<Vec<Value>>>,
    /// Whether it has them by `IN` or `OR`. Servers of earlier releases then read, and report, all their partitions.
    pub has_key_list: bool,
    pub search: Option<Search>,
    pub predictors: Vec<Arc<Predictor>>,
    pub times: TimeRange,
    /// The time of `FOR SYSTEM_TIME AS OF`.
    system_time: Option<i64>,
    filter: Option<Compiled>,
    /// What is computed for each row: the keys and arguments of `groups`, or else the same as their [`columns`](Groups::columns).
    inputs: Vec<Compiled>,
    pub groups: Option<Groups>,
    /// The columns by which rows are sorted, by their index.
    pub order: Arc<[(usize, Direction)]>,
    pub is_distinct: bool,
    /// Whether it must see all rows before it has the first of its result.
    pub is_summary: bool,
    /// The columns, each with whether it is a key column.
    pub header: Vec<(Column, bool)>,
    pub limit: Option<u64>,
    /// The steps as text for `EXPLAIN`, first one first.
    steps: Vec<String>,
}

/// The aggregation of a pull query.
#[derive(Debug)]
pub struct Groups {
    /// Number of key columns; 0 without `GROUP BY`.
    pub key_length: usize,
    pub aggregates: Vec<AggregateColumn>,
    /// Tumbling or hopping windows.
    pub windows: Option<Windows>,
    having: Option<Compiled>,
    /// The columns of the result, then those that are only sorted by.
    columns: Vec<Compiled>,
}

/// The columns of a row; none if the condition is not true. Only a value that is too large is an error.
type Selected = std::result::Result<Option<Vec<Value>>, Fault>;

fn evaluate(filter: Option<&Compiled>, columns: &[Compiled], cells: &Cells<'_>) -> Selected {
    if let Some(filter) = filter
        && filter.eval(cells).or_else(Fault::into_null)? != Value::Boolean(true)
    {
        return Ok(None);
    }
    let mut values = Vec::with_capacity(columns.len());
    for value in Compiled::eval_row(columns, *cells) {
        values.push(value.or_else(Fault::into_null)?);
    }
    Ok(Some(values))
}

impl Pull {
    /// The inputs of a row, if the condition is true.
    pub fn select(&self, row: &Row) -> Selected {
        let Some(values) = &row.new else { return Ok(None) };
        let cells = row.cells(values);
        let values = evaluate(self.filter.as_ref(), &self.inputs, &cells)?;
        Ok(values.filter(|values| self.search.as_ref().is_none_or(|search| search.admits(values, &cells))))
    }

    /// The time as of which a table is read, if not now. Its current rows would lack all that have changed since.
    pub fn as_of(&self) -> Option<i64> {
        self.system_time.or(self.times.last).filter(|_| has_versions(&self.source))
    }

    /// Says what an upper bound for `ROWTIME` has meant for a table, since it can mean two things.
    pub fn bound_warning(&self) -> Option<String> {
        self.times.last.filter(|_| self.source.kind == SourceKind::Table && self.system_time.is_none())?;
        let table = &self.source.name;
        Some(match has_versions(&self.source) {
            true => {
                format!("these are the rows of {table} as of the bound for ROWTIME, not its current rows")
            }
            false => format!(
                "the bound for ROWTIME only filters the current rows, so rows that have changed since then are missing. {}",
                without_versions(&self.source)
            ),
        })
    }

    /// Whether the result depends on the order of the rows.
    pub fn needs_order(&self) -> bool {
        let mut aggregates = self.groups.iter().flat_map(|groups| &groups.aggregates);
        aggregates.any(|column| !UNORDERED.contains(&column.function.name))
    }

    /// The steps as text for `EXPLAIN`, last one first.
    pub fn describe(&self) -> String {
        let time =
            |word, time: Option<i64>| Some(format!(" {word} {}", crate::types::timestamp_text(time?)?));
        let seek_time = self.times.seek_time(&self.source).filter(|_| self.source.kind == SourceKind::Stream);
        let part = time("AS OF", self.as_of()).or_else(|| time("SINCE", seek_time)).unwrap_or_default();
        let read = format!("READ {} FROM {}{part}", self.source.name, self.source.topic);
        let line = |(index, step): (usize, &String)| format!("{}> {step}", "  ".repeat(index));
        self.steps.iter().rev().chain([&read]).enumerate().map(line).collect::<Vec<_>>().join("\n")
    }
}

impl Groups {
    /// The columns of a group, if `HAVING` is true.
    pub fn select(&self, cells: &Cells<'_>) -> Selected {
        evaluate(self.having.as_ref(), &self.columns, cells)
    }
}

/// Whether a pull query must see all rows before it has the first of its result.
pub fn is_summary(query: &Query) -> bool {
    query.is_distinct || !query.order_by.is_empty() || is_grouped(query)
}

/// Plans a pull query.
pub fn plan_pull(catalogue: &Catalogue, query: &Query) -> Result<Pull> {
    let source = catalogue.source(&query.from.name)?;
    check_clauses(query, source)?;
    let (query, predictors) = &bind(&catalogue.predictors, query);
    let alias = query.from.alias();
    let scope = source.scope(alias);
    let projection = Projection { scope: &scope, is_join: false, with_windows: true, new_keys: None };
    let mut items = projection.items(&query.select)?;
    if let Some(item) = items.iter().find(|item| has_table_function(&item.expression)) {
        let message = "this query cannot have table functions: use them in CREATE STREAM … AS SELECT, and query that stream";
        return Err(StatementError::new(item.expression.at(), message));
    }
    let query = &with_resolved_groups(query, &items, &scope)?;
    let selected = items.len();
    let mut order = add_sort_keys(query, &scope, &mut items)?;
    let mut scanned = Arc::clone(source);
    skip_unused_columns(&mut scanned, query, &items);
    let search = Search::of(query, &scope, &items, &order)?;
    let (inputs, groups, mut header) = if is_grouped(query) {
        let (inputs, groups, header) = plan_groups(query, source, &scope, items, &mut order)?;
        (inputs, Some(groups), header)
    } else {
        refuse_without_group(query)?;
        let (columns, header) = compile_items(items, &scope, &mut order)?;
        (columns, None, header)
    };
    for ((index, _), key) in order.iter().zip(&query.order_by) {
        if matches!(header[*index].0.sql_type, SqlType::Map(..)) {
            return Err(StatementError::new(key.expression.at(), "maps cannot be ordered"));
        }
    }
    header.truncate(selected);
    Ok(Pull {
        source: Arc::clone(source),
        scanned,
        filter: query.filter.as_ref().map(|filter| where_condition(filter, &scope)).transpose()?,
        keys: query.filter.as_ref().and_then(|filter| keys_of(&qualified(filter, &scope), &scope, source)),
        has_key_list: query
            .filter
            .as_ref()
            .is_some_and(|filter| !has_one_key(&qualified(filter, &scope), &scope, source)),
        search,
        predictors: predictors.clone(),
        times: TimeRange::of(query)?,
        system_time: query.as_of.as_deref().map(|time| system_time(time, source)).transpose()?,
        steps: steps(query, groups.as_ref(), &header),
        inputs,
        groups,
        order: order.into(),
        is_distinct: query.is_distinct,
        is_summary: is_summary(query),
        header,
        limit: query.limit,
    })
}

/// Whether the topic tells which rows a table had at a time. That of a query's result does so only with a `HISTORY`: a late record changes
/// an aggregate without changing its `ROWTIME`.
fn has_versions(source: &Source) -> bool {
    source.kind == SourceKind::Table
        && source.window.is_none()
        && (!source.is_result || source.history.is_some())
}

/// Why a source cannot be read as of a time, and what to do.
fn without_versions(source: &Source) -> String {
    let name = &source.name;
    match source.kind {
        SourceKind::Stream => AS_OF_NEEDS_TABLE.to_owned(),
        SourceKind::Table if source.window.is_some() => {
            format!(
                "{name} keeps no earlier versions of its windows: WHERE WINDOWEND <= … selects the windows up to a time"
            )
        }
        SourceKind::Table => format!(
            "{name} keeps no earlier versions: create it WITH (HISTORY='30 DAYS'), or run its SELECT over its source with WHERE ROWTIME <= …"
        ),
    }
}

fn system_time(time: &Expr, source: &Source) -> Result<i64> {
    if !has_versions(source) {
        return Err(StatementError::new(time.at(), without_versions(source)));
    }
    let message = "AS OF requires a constant time, such as '2026-12-22' or NOW() - INTERVAL '7 days'";
    constant_time(time)?.ok_or_else(|| StatementError::new(time.at(), message))
}

fn check_clauses(query: &Query, source: &Source) -> Result<()> {
    let refused = |at, message: &str| Err(StatementError::new(at, message));
    if let Some(join) = query.joins.first() {
        return refused(
            join.at,
            "a query without EMIT CHANGES can read only one stream or table: query the result of CREATE … AS SELECT … JOIN",
        );
    }
    if query.partition_by.is_some() {
        return refused(query.at, "PARTITION BY needs EMIT CHANGES");
    }
    match query.window {
        Some(window) if source.kind == SourceKind::Table => {
            refused(window.at, "WINDOW can only be used on streams, but the source is a table")
        }
        Some(window) if Windows::new(&window).advance.is_none() => refused(
            window.at,
            "session windows require EMIT CHANGES: query the result of CREATE TABLE … AS SELECT",
        ),
        _ => Ok(()),
    }
}

/// The index of the item for each key of `ORDER BY`. Keys that are not selected are added to the items.
fn add_sort_keys(query: &Query, scope: &Scope, items: &mut Vec<Item>) -> Result<Vec<(usize, Direction)>> {
    let selected = items.len();
    let mut order = Vec::new();
    for key in &query.order_by {
        // Here the name of an item hides a column of the source.
        let is_named = |item: &&Item| matches!(&key.expression.kind, ExprKind::Column { source: None, name } if *name == item.name);
        let expression =
            match item_at(&key.expression, &items[..selected])?.or_else(|| items.iter().find(is_named)) {
                Some(item) => item.expression.clone(),
                None => qualified(&without_aliases(&key.expression, &items[..selected], scope), scope),
            };
        let index = items.iter().position(|item| item.expression == expression).unwrap_or(items.len());
        if index == items.len() {
            if query.is_distinct {
                let message = format!(
                    "with DISTINCT, ORDER BY expression {} must appear in the SELECT list",
                    key.expression
                );
                return Err(StatementError::new(key.expression.at(), message));
            }
            items.push(Item { name: String::new(), expression });
        }
        order.push((index, key.direction));
    }
    Ok(order)
}

type Header = Vec<(Column, bool)>;

/// A guessed time or number in `order` gets another column to be sorted by, since the result keeps its text.
fn compile_items(
    items: Vec<Item>,
    scope: &Scope,
    order: &mut [(usize, Direction)],
) -> Result<(Vec<Compiled>, Header)> {
    let (mut columns, mut header) = (Vec::new(), Vec::new());
    let mut ranks = Vec::new();
    for (index, _) in order.iter_mut().filter(|(index, _)| is_by_value(&items[*index].expression, scope)) {
        ranks.push(compile(&items[*index].expression, scope)?.ranked());
        *index = items.len() + ranks.len() - 1;
    }
    for item in items {
        let compiled = compile(&item.expression, scope)?;
        let is_key = matches!(
            slot_of(&item.expression, scope),
            Some(Slot::Key(_) | Slot::WindowStart | Slot::WindowEnd)
        );
        header.push((Column::new(item.name, compiled.type_or_text()), is_key));
        columns.push(compiled);
    }
    header.extend(ranks.iter().map(|rank| (Column::new(String::new(), rank.type_or_text()), false)));
    columns.extend(ranks);
    Ok((columns, header))
}

/// The inputs of the aggregation, the aggregation, and its columns.
fn plan_groups(
    query: &Query,
    source: &Source,
    scope: &Scope,
    items: Vec<Item>,
    order: &mut [(usize, Direction)],
) -> Result<(Vec<Compiled>, Groups, Header)> {
    let mut grouping = Grouping::new(scope, &query.group_by, query.window.is_some(), Grouped::Pulled)?;
    let items = grouping.items_after(items)?;
    let having = query.having.as_ref().map(|having| grouping.after(having)).transpose()?;
    let by_offset = grouping.aggregates.iter().find(|column| column.function.name.ends_with("_BY_OFFSET"));
    if let (Some(column), SourceKind::Table) = (by_offset, source.kind) {
        let message = format!(
            "{} can only be used on streams: a table has only the latest row of each key, in no order",
            column.function.name
        );
        return Err(StatementError::new(query.at, message));
    }
    let after = grouping.scope_after();
    let (columns, header) = compile_items(items, &after, order)?;
    let mut inputs = grouping.keys.iter().map(|key| compile(key, scope)).collect::<Result<Vec<_>>>()?;
    inputs.extend(grouping.arguments);
    let groups = Groups {
        key_length: grouping.keys.len(),
        aggregates: grouping.aggregates,
        windows: query.window.as_ref().map(Windows::new),
        having: having.map(|having| condition(&having, &after)).transpose()?,
        columns,
    };
    Ok((inputs, groups, header))
}

fn steps(query: &Query, groups: Option<&Groups>, header: &Header) -> Vec<String> {
    let step =
        |name: &str, parts: Vec<String>| (!parts.is_empty()).then(|| format!("{name} {}", parts.join(", ")));
    let texts = |expressions: &[Expr]| expressions.iter().map(ToString::to_string).collect();
    let aggregates = groups.iter().flat_map(|groups| &groups.aggregates);
    let project = if query.is_distinct { "PROJECT DISTINCT" } else { "PROJECT" };
    let steps = [
        step("FILTER", texts(query.filter.as_slice())),
        step("GROUP BY", texts(&query.group_by)),
        step("AGGREGATE", aggregates.map(|column| column.text.clone()).collect()),
        step("FILTER", texts(query.having.as_slice())),
        step(project, header.iter().map(|(column, _)| column.name.clone()).collect()),
        step("SORT BY", query.order_by.iter().map(|key| key.expression.to_string()).collect()),
        query.limit.map(|limit| format!("LIMIT {limit}")),
    ];
    steps.into_iter().flatten().collect()
}
