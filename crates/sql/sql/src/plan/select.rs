//! Plans `SELECT`: from clauses to operators.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::grouping::{Grouped, Grouping, has_aggregate, is_grouped};
use super::joins::join;
use super::projection::{Item, Projection, qualified, with_resolved_groups};
use super::table_functions::{explode, has_table_function};
use super::{Catalogue, Input, KeyWindow, Plan, Port, Rules, Settings, Source};
use crate::expressions::{Compiled, Scope, Slot, compile, condition, model_request, slot_of, spelling_of};
use crate::formats::{Column, Format, Layout, Spelling};
use crate::operators::{
    Aggregate, Filter, Once, Project, Rekey, Suppress, TableAggregate, TableSource, TimeOrder, Windows,
};
use crate::parser::ast::{Emit, Query, SelectItem, SourceKind, Window, WindowKind};
use crate::parser::expression::{Expr, ExprKind};
use crate::parser::{Result, StatementError};
use crate::predictions::{PREDICT, bind};
use crate::state::StoreSpec;
use crate::types::SqlType;

/// The name and the value of the key of a result that aggregates all rows. Each row of a table needs a key.
const TOTAL_KEY: (&str, &str) = ("ROWKEY", "all");

/// A planned query.
#[derive(Debug)]
pub struct Planned {
    pub plan: Plan,
    /// Whether the result is a stream or a table.
    pub kind: SourceKind,
    /// The key of a persistent query's result.
    pub(crate) key: Layout,
    /// The value columns of a persistent query's result, or all columns of another query.
    pub value: Vec<Column>,
    /// Tells which texts in its columns compare by their values.
    pub(crate) spelling: Spelling,
    /// For each of `value`, the index of the key column that it is: a tombstone still has its value.
    pub key_columns: Vec<Option<usize>>,
    pub window: Option<KeyWindow>,
    /// The source in `FROM`.
    pub from: Arc<Source>,
    pub reads: Vec<String>,
    pub limit: Option<u64>,
}

/// Where the result of a query goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose<'a> {
    /// To the stream or table `name`. `key_format` is the one in the statement, if any. In a view, `GROUP BY 1` means the first item and not a constant,
    /// and sums are widened.
    Topic {
        name: &'a str,
        key_format: Option<Format>,
        is_view: bool,
        has_history: bool,
        settings: &'a Settings,
    },
    /// To the client.
    Client,
}

impl<'a> Purpose<'a> {
    const fn settings(self) -> &'a Settings {
        match self {
            Self::Topic { settings, .. } => settings,
            Self::Client => Settings::DEFAULT,
        }
    }
}

/// Plans a query whose rows are sent to a client.
pub fn plan_transient(catalogue: &Catalogue, query: &Query) -> Result<Planned> {
    plan(catalogue, query, Purpose::Client)
}

/// Plans the query of a `SOURCE TABLE`, which only fills a store for pull queries.
pub fn plan_source_table(table: &Arc<Source>) -> Planned {
    Planned {
        plan: source(Plan::default(), table, &table.name, true).plan,
        kind: table.kind,
        key: table.key.clone(),
        value: table.value_columns(),
        spelling: Spelling::default(),
        key_columns: Vec::new(),
        window: table.window,
        from: Arc::clone(table),
        reads: Vec::new(),
        limit: None,
    }
}

/// The rows at some step of the plan.
pub(super) struct Rows {
    pub(super) plan: Plan,
    pub(super) scope: Scope,
    pub(super) kind: SourceKind,
    pub(super) window: Option<KeyWindow>,
    /// The key columns as expressions.
    pub(super) keys: Vec<Expr>,
    /// Other expressions that are equal to the first key column, because of a join.
    pub(super) same_keys: Vec<Expr>,
    /// The format of the key by whose bytes the rows are partitioned.
    pub(super) key_format: Format,
    /// The default key format of a topic for the result.
    pub(super) topic_format: Format,
    /// Number of sources so far.
    pub(super) inputs: usize,
}

impl Rows {
    /// Whether an expression is the whole key.
    pub(super) fn is_key(&self, expression: &Expr) -> bool {
        self.keys.len() == 1 && (self.keys[0] == *expression || self.same_keys.contains(expression))
    }

    /// The index of the key column that an expression is.
    fn key_index(&self, expression: &Expr) -> Option<usize> {
        self.keys.iter().position(|key| key == expression)
    }

    /// All expressions that are equal to the key.
    pub(super) fn all_keys(&self) -> Vec<Expr> {
        self.keys.iter().chain(&self.same_keys).cloned().collect()
    }
}

/// Plans a `SELECT`, clause by clause.
pub(super) fn plan(catalogue: &Catalogue, query: &Query, purpose: Purpose<'_>) -> Result<Planned> {
    check_clauses(query)?;
    super::check_vector_spaces(catalogue, query)?;
    let (query, predictors) = &bind(&catalogue.predictors, query);
    let total = (is_grouped(query) && query.group_by.is_empty()).then(|| with_one_group(query, purpose));
    let query = total.as_ref().unwrap_or(query);
    let from = Arc::clone(catalogue.source(&query.from.name)?);
    let (mut rows, reads) = read_sources(catalogue, query, &from, purpose.settings())?;
    rows.plan.predictors.clone_from(predictors);
    let predicts = |expression: &Expr| expression.calls(|name| name == PREDICT);
    let mut conditions = query.filter.iter().chain(query.joins.iter().map(|join| &join.on));
    rows.plan.repeats_predictions = query.having.iter().any(predicts)
        || from.kind == SourceKind::Table && (is_grouped(query) || conditions.any(predicts));
    let gets_key =
        !query.group_by.is_empty() || query.partition_by.as_ref().is_some_and(|keys| !keys.is_empty());
    if gets_key && rows.topic_format == Format::None {
        rows.topic_format = purpose.settings().key_format.unwrap_or(Format::None);
    }
    let passes_whole_rows = passes_whole_rows(&rows.plan);
    if let Some(filter) = &query.filter {
        if (rows.kind == SourceKind::Table || is_grouped(query)) && filter.calls(|name| name == "NOW") {
            let message = "rows would not be removed from this result as NOW() advances: use a WINDOW, or a SELECT without EMIT";
            return Err(StatementError::new(filter.at(), message));
        }
        add_filter(&mut rows, filter)?;
        if purpose.settings().rules >= Rules::Second {
            refuse_wrong_truth_values(filter, &rows.scope)?;
        }
    }
    let new_keys: Vec<Expr> =
        query.partition_by.iter().flatten().map(|key| qualified(key, &rows.scope)).collect();
    let mut items = select_items(&rows, query, &new_keys, purpose)?;
    let is_view = matches!(purpose, Purpose::Topic { is_view: true, .. });
    let resolved = is_view.then(|| with_resolved_groups(query, &items, &rows.scope)).transpose()?;
    let query = resolved.as_ref().unwrap_or(query);
    if !passes_whole_rows {
        skip_unused_columns(&mut rows.plan.inputs[0].source, query, &items);
    }
    let key_format = match purpose {
        Purpose::Topic { key_format, .. } => key_format,
        Purpose::Client => Some(Format::Json),
    };
    if !query.group_by.is_empty() {
        if let Some(item) = items.iter().find(|item| has_table_function(&item.expression)) {
            let message =
                "table functions cannot be used with GROUP BY: use them in a stream, and group that stream";
            return Err(StatementError::new(item.expression.at(), message));
        }
        items = group(&mut rows, query, items, key_format, purpose)?;
    } else {
        refuse_without_group(query)?;
        items = explode(&mut rows, items)?;
        if query.partition_by.is_some() {
            repartition(&mut rows, query, &new_keys)?;
        }
    }
    Ok(Planned { reads, ..finish(rows, query, items, purpose, key_format, from)? })
}

/// Refuses clauses that a query cannot have if it goes on, or not together.
fn check_clauses(query: &Query) -> Result<()> {
    let error = |at, message: &str| Err(StatementError::new(at, message));
    if let Some(time) = &query.as_of {
        return Err(StatementError::new(time.at(), super::pull::AS_OF_NEEDS_TABLE));
    }
    if let Some(key) = query.order_by.first() {
        let message = "ORDER BY cannot be used in a continuous query: use a SELECT without EMIT, which can also read the result of this query";
        return error(key.expression.at(), message);
    }
    if query.is_distinct {
        let message = "DISTINCT cannot be used in a continuous query: use a SELECT without EMIT, or GROUP BY with EMIT ONCE to emit each value when it first occurs";
        return error(query.at, message);
    }
    match query.emit {
        Emit::Final if query.window.is_none() => {
            error(query.at, "EMIT FINAL needs a WINDOW: only windows have a final result")
        }
        Emit::Once if !is_grouped(query) => {
            error(query.at, "EMIT ONCE needs GROUP BY or an aggregate function")
        }
        _ => Ok(()),
    }
}

/// A query without `GROUP BY` as one in which all rows have the same key.
fn with_one_group(query: &Query, purpose: Purpose<'_>) -> Query {
    let (name, value) = TOTAL_KEY;
    // With the cast, it differs from the same text in the SELECT list.
    let text = Box::new(Expr::new(ExprKind::Text(value.to_owned()), query.at));
    let expression = Expr::new(ExprKind::Cast(text, SqlType::Varchar), query.at);
    let mut query = Query { group_by: vec![expression.clone()], ..query.clone() };
    if purpose != Purpose::Client {
        query.select.push(SelectItem::One { expression, alias: Some(name.to_owned()) });
    }
    query
}

/// Whether whole rows of the first source are stored or written to a topic, so that all their columns are needed.
fn passes_whole_rows(plan: &Plan) -> bool {
    let is_stream = |input: &Input| input.source.kind == SourceKind::Stream;
    let is_joined_with_tables = is_stream(&plan.inputs[0]) && !plan.inputs[1..].iter().any(is_stream);
    !is_joined_with_tables || !plan.repartitions.is_empty()
}

/// Marks the value columns of a source whose names do not occur in the query.
pub(super) fn skip_unused_columns(source: &mut Arc<Source>, query: &Query, items: &[Item]) {
    let mut names: BTreeSet<&str> = BTreeSet::new();
    let selected = items.iter().map(|item| &item.expression);
    let clauses = query.filter.iter().chain(&query.group_by).chain(query.partition_by.iter().flatten());
    let joined = query.joins.iter().flat_map(|join| std::iter::once(&join.on).chain(&join.as_of));
    let sorted = query.order_by.iter().map(|key| &key.expression);
    for expression in selected.chain(clauses).chain(&query.having).chain(joined).chain(sorted) {
        expression.walk(&mut |part| {
            if let ExprKind::Column { name, .. } = &part.kind {
                names.insert(name);
            }
        });
    }
    let source = Arc::make_mut(source);
    names.extend(source.row_time.iter().map(|row_time| row_time.column.as_str()));
    source.value.unused =
        source.value.columns.iter().map(|column| !names.contains(column.name.as_str())).collect();
}

/// The rows of `FROM` and all joins, with the names of the sources.
fn read_sources(
    catalogue: &Catalogue,
    query: &Query,
    from: &Arc<Source>,
    settings: &Settings,
) -> Result<(Rows, Vec<String>)> {
    let mut rows = source(Plan::default(), from, query.from.alias(), query.joins.is_empty());
    let mut reads = vec![from.name.clone()];
    for (index, part) in query.joins.iter().enumerate() {
        // Only the last join must keep old rows for the next operators: each join stores what it needs itself.
        let is_last = index + 1 == query.joins.len();
        let keeps_old = is_last && (query.filter.is_some() || !query.group_by.is_empty());
        let (joined, right) = join(catalogue, rows, part, keeps_old, settings)?;
        rows = joined;
        reads.push(right.name.clone());
    }
    Ok((rows, reads))
}

/// `WHERE`
fn add_filter(rows: &mut Rows, filter: &Expr) -> Result<()> {
    let condition = where_condition(filter, &rows.scope)?;
    let is_table = rows.kind == SourceKind::Table;
    rows.plan.then(Filter { condition, is_table, text: filter.to_string() });
    Ok(())
}

pub(super) fn where_condition(filter: &Expr, scope: &Scope) -> Result<Compiled> {
    if has_aggregate(filter) {
        return Err(StatementError::new(
            filter.at(),
            "aggregate functions are not allowed in WHERE; use HAVING",
        ));
    }
    condition(filter, scope)
        .map_err(|error| StatementError { message: format!("in WHERE, {}", error.message), ..error })
}

/// Refuses a text in a list of truth values that is none. Its cast would be false.
fn refuse_wrong_truth_values(filter: &Expr, scope: &Scope) -> Result<()> {
    let is_wrong = |item: &&Expr| {
        let ExprKind::Text(text) = &item.kind else { return false };
        let text = text.trim().to_ascii_lowercase();
        text.is_empty() || !["true", "false", "yes", "no"].iter().any(|word| word.starts_with(&text))
    };
    let mut error = None;
    filter.walk(&mut |part| {
        if let ExprKind::In { of, list, .. } = &part.kind
            && compile(of, scope).is_ok_and(|of| of.sql_type == Some(SqlType::Boolean))
            && let Some(item) = list.iter().find(is_wrong)
        {
            error = Some(StatementError::new(item.at(), format!("{item} is not a BOOLEAN like {of}")));
        }
    });
    error.map_or(Ok(()), Err)
}

/// The items of the `SELECT` list. `new_keys` are the expressions of `PARTITION BY`.
fn select_items(rows: &Rows, query: &Query, new_keys: &[Expr], purpose: Purpose<'_>) -> Result<Vec<Item>> {
    // A star includes all columns anyway.
    let is_column = |key: &&Expr| matches!(slot_of(key, &rows.scope), Some(Slot::Key(_) | Slot::Value(_)));
    let computed: Vec<Expr> = new_keys.iter().filter(|key| !is_column(key)).cloned().collect();
    let projection = Projection {
        scope: &rows.scope,
        is_join: !query.joins.is_empty(),
        // Joined rows have the windows of both sides, and the key has only one.
        with_windows: purpose == Purpose::Client || !query.joins.is_empty(),
        new_keys: query.partition_by.as_ref().map(|_| computed.as_slice()),
    };
    projection.items(&query.select)
}

/// Reads a source. With `keeps_old`, changes of a table also have the old row.
pub(super) fn source(mut plan: Plan, from: &Arc<Source>, alias: &str, keeps_old: bool) -> Rows {
    plan.inputs.push(Input { source: Arc::clone(from), to: Port { node: plan.nodes.len(), input: 0 } });
    let scope = from.scope(alias);
    if from.kind == SourceKind::Table && keeps_old {
        let store = plan.store(StoreSpec { name: "KsqlTopic-Reduce".to_owned(), retention: None });
        let node = plan.then(TableSource { store, key_length: from.key.columns.len() });
        plan.materialized = Some((node, from.key.clone()));
    }
    let keys = from.key.columns.iter().map(|column| qualified(&Expr::column(column.name.clone(), 0), &scope));
    let keys = keys.collect();
    let (same_keys, inputs) = (Vec::new(), 1);
    Rows {
        plan,
        kind: from.kind,
        window: from.window,
        keys,
        same_keys,
        key_format: from.key.format,
        topic_format: from.key.format.written(),
        scope,
        inputs,
    }
}

/// Refuses what needs `GROUP BY` in a query without it.
pub(super) fn refuse_without_group(query: &Query) -> Result<()> {
    let error = |at, message: &str| Err(StatementError::new(at, message));
    if let Some(having) = &query.having {
        return error(having.at(), "HAVING needs GROUP BY");
    }
    if let Some(window) = &query.window {
        return error(window.at, "WINDOW needs GROUP BY");
    }
    Ok(())
}

/// The format of a new key: JSON if it has several columns or a type that KAFKA cannot hold.
fn format_of_key(asked: Option<Format>, before: Format, columns: &[Column]) -> Format {
    let needs_json = columns.len() > 1 || columns.iter().any(|column| column.sql_type.needs_json_key());
    match asked.unwrap_or(before) {
        Format::Kafka | Format::None if needs_json && asked.is_none() => Format::Json,
        Format::None if !columns.is_empty() && asked.is_none() => Format::Kafka,
        other => other,
    }
}

/// `GROUP BY`: moves rows to the partition of their group, and aggregates them there. Returns the items over the result.
fn group(
    rows: &mut Rows,
    query: &Query,
    items: Vec<Item>,
    key_format: Option<Format>,
    purpose: Purpose<'_>,
) -> Result<Vec<Item>> {
    let settings = purpose.settings();
    let over_table = rows.kind == SourceKind::Table;
    if let (Some(window), true) = (&query.window, over_table) {
        return Err(StatementError::new(
            window.at,
            "WINDOW can only be used on streams, but the source is a table",
        ));
    }
    if let (true, Some(_)) = (over_table, rows.window) {
        let message = "GROUP BY over a windowed table is not supported";
        return Err(StatementError::new(query.group_by[0].at(), message));
    }
    let scope = std::mem::take(&mut rows.scope);
    let grouped = if over_table { Grouped::Table } else { Grouped::Stream };
    let mut grouping = Grouping::new(&scope, &query.group_by, query.window.is_some(), grouped)?;
    grouping.settings = settings;
    grouping.widens_sums = matches!(purpose, Purpose::Topic { is_view: true, .. });
    let items = grouping.items_after(items)?;
    let having = query.having.as_ref().map(|having| grouping.after(having)).transpose()?;
    if grouping.aggregates.is_empty() && query.emit != Emit::Once {
        let message = "GROUP BY needs an aggregate function such as COUNT(*) in the SELECT list";
        return Err(StatementError::new(query.at, message));
    }
    if let Some(Window { at, kind: WindowKind::Session { .. }, .. }) = query.window
        && grouping.aggregates.iter().any(|column| column.is_distinct)
    {
        let message = "DISTINCT cannot be used in session windows; use COUNT_DISTINCT(…) or COLLECT_SET(…)";
        return Err(StatementError::new(at, message));
    }
    let layout = move_to_groups(rows, query, &scope, &mut grouping, key_format)?;
    if matches!(purpose, Purpose::Topic { has_history: true, .. })
        && !over_table
        && !rows.plan.repartitions.is_empty()
    {
        let store = rows.plan.store(StoreSpec { name: "Aggregate-Order".to_owned(), retention: None });
        rows.plan.then(TimeOrder { store });
    }
    let retention = aggregate(rows, query, grouping, layout);
    let having = having.map(|having| condition(&having, &rows.scope)).transpose()?;
    let text = query.having.as_ref().map(ToString::to_string).unwrap_or_default();
    if query.emit == Emit::Once {
        let store = rows.plan.store(StoreSpec { name: "Aggregate-Once".to_owned(), retention });
        let has_sessions = rows.window == Some(KeyWindow::Session);
        rows.plan.then(Once { store, has_sessions, condition: having, text });
        (rows.kind, rows.plan.materialized) = (SourceKind::Stream, None);
    } else if let Some(condition) = having {
        rows.plan.then(Filter { condition, is_table: true, text });
    }
    Ok(items)
}

/// Gives rows the key of their group, and repartitions them by it unless they are already. Returns the layout of the key.
fn move_to_groups(
    rows: &mut Rows,
    query: &Query,
    scope: &Scope,
    grouping: &mut Grouping<'_>,
    key_format: Option<Format>,
) -> Result<Layout> {
    let key = grouping.keys.iter().map(|key| compile(key, scope)).collect::<Result<Vec<_>>>()?;
    let named = |(index, key): (usize, &Compiled)| Column::new(format!("KEY_{index}"), key.type_or_text());
    let key_columns: Vec<Column> = key.iter().enumerate().map(named).collect();
    let format = format_of_key(key_format, rows.topic_format, &key_columns);
    let written = |(key, column): (&Expr, &Column)| Column::new(key.to_string(), column.sql_type.clone());
    let written: Vec<Column> = query.group_by.iter().zip(&key_columns).map(written).collect();
    super::with::check(format, &written, "key", query.group_by[0].at())?;
    let internal = format.internal();
    let layout = Layout::key(internal, key_columns);
    let stays =
        grouping.keys == rows.keys && rows.window.is_none() && [rows.key_format, internal] == [format; 2];
    let text = query.group_by.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    let columns = std::mem::take(&mut grouping.arguments);
    rows.plan.then(Rekey { key, columns, joined_columns: 0, skips_nulls: true, keeps_window: false, text });
    if !stays {
        rows.plan.repartition("Aggregate-GroupBy".to_owned(), layout.clone());
    }
    (rows.key_format, rows.topic_format) = (format, format);
    Ok(layout)
}

/// Adds the aggregation: from here on, the rows are a table with a row for each group. Returns the retention of its store.
fn aggregate(rows: &mut Rows, query: &Query, grouping: Grouping<'_>, layout: Layout) -> Option<i64> {
    let window = query.window.map(|window| match query.emit {
        // By default, a final result does not wait for late records.
        Emit::Final => Window { grace: window.grace.or(Some(Duration::ZERO)), ..window },
        _ => window,
    });
    let windows = window.as_ref().map(Windows::new);
    let retention = windows.map(|windows| windows.retention.saturating_add(windows.size));
    let store = rows.plan.store(StoreSpec { name: "Aggregate-Aggregate-Materialize".to_owned(), retention });
    rows.scope = grouping.scope_after();
    rows.keys = grouping.keys_after();
    rows.same_keys = Vec::new();
    let (columns, key_length) = (grouping.aggregates, rows.keys.len());
    let has_distinct = columns.iter().any(|column| column.is_distinct);
    let distinct =
        has_distinct.then(|| rows.plan.store(StoreSpec { name: "Aggregate-Distinct".to_owned(), retention }));
    let node = if rows.kind == SourceKind::Table {
        rows.plan.then(TableAggregate { store, distinct, columns, key_length })
    } else {
        rows.plan.then(Aggregate { store, distinct, columns, windows, key_length })
    };
    rows.plan.materialized = Some((node, layout));
    if let (Emit::Final, Some(windows)) = (query.emit, windows) {
        let store = rows.plan.store(StoreSpec { name: "Aggregate-Suppress".to_owned(), retention: None });
        rows.plan.then(Suppress { store, grace: windows.open_after_end(), key_length });
        rows.plan.materialized = None;
    }
    rows.kind = SourceKind::Table;
    rows.window = windows.map(|windows| match windows.advance {
        Some(_) => KeyWindow::Time { size: windows.size },
        None => KeyWindow::Session,
    });
    retention
}

/// `PARTITION BY`: sets another key. The topic of the result is partitioned by it.
fn repartition(rows: &mut Rows, query: &Query, keys: &[Expr]) -> Result<()> {
    if rows.kind == SourceKind::Table {
        return Err(StatementError::new(
            query.at,
            "PARTITION BY can only be used on streams, but the source is a table",
        ));
    }
    rows.keys = keys.to_vec();
    rows.same_keys = Vec::new();
    rows.topic_format = if keys.is_empty() { Format::None } else { rows.topic_format };
    Ok(())
}

/// Computes the selected columns, and separates keys from values.
fn finish(
    mut rows: Rows,
    query: &Query,
    items: Vec<Item>,
    purpose: Purpose<'_>,
    key_format: Option<Format>,
    from: Arc<Source>,
) -> Result<Planned> {
    prefer_selected_key(&mut rows, &items);
    let (key_names, values) = split_items(&rows, &items, purpose)?;
    let key_columns = key_columns(&rows, query, &key_names, purpose)?;
    let format = match purpose {
        Purpose::Client => Format::Json,
        Purpose::Topic { .. } => format_of_key(key_format, rows.topic_format, &key_columns),
    };
    super::with::check(format, &key_columns, "key", query.at)?;
    let tombstone_keys = values.iter().map(|item| rows.key_index(&item.expression)).collect();
    let spellings = items.iter().map(|item| (item.name.clone(), spelling_of(&item.expression, &rows.scope)));
    let spelling = Spelling::of_fields(spellings);
    let compiled = compile_values(&mut rows, &values)?;
    let columns: Vec<Column> =
        compiled.iter().map(|(name, column)| Column::new(name, column.type_or_text())).collect();
    // The keys of alerts have no window, so that any consumer can read them.
    if query.partition_by.is_some() || query.emit == Emit::Once {
        let key = rows.keys.iter().map(|key| new_key(key, &rows.scope)).collect::<Result<_>>()?;
        let written = if query.emit == Emit::Once { &query.group_by } else { &rows.keys };
        let text = written.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let columns = compiled.into_iter().map(|(_, column)| column).collect();
        rows.plan.then(Rekey {
            key,
            columns,
            joined_columns: 0,
            skips_nulls: false,
            keeps_window: false,
            text,
        });
        rows.window = None;
    } else {
        rows.plan.then(Project { columns: compiled });
    }
    Ok(Planned {
        plan: rows.plan,
        kind: rows.kind,
        key: Layout::key(format, key_columns),
        value: columns,
        spelling,
        key_columns: tombstone_keys,
        window: rows.window,
        reads: Vec::new(),
        from,
        limit: query.limit,
    })
}

/// Compiles a column of a new key. A null record has only its old key, so a column that needs more is null for it.
fn new_key(key: &Expr, scope: &Scope) -> Result<Compiled> {
    let compiled = compile(key, scope)?;
    let mut needs_row = false;
    key.walk(&mut |part| {
        needs_row |= matches!(
            slot_of(part, scope),
            Some(Slot::Value(_) | Slot::RowTime | Slot::RowPartition | Slot::RowOffset)
        );
    });
    let has_values = scope.columns.iter().any(|column| matches!(column.slot, Slot::Value(_)));
    Ok(if needs_row && has_values { compiled.null_without_values() } else { compiled })
}

/// The key of joined rows is a column of each side. Takes the one that is selected.
fn prefer_selected_key(rows: &mut Rows, items: &[Item]) {
    let is_selected = |key: &Expr| items.iter().any(|item| item.expression == *key);
    if let Some(same) =
        rows.same_keys.iter().find(|same| matches!(same.kind, ExprKind::Column { .. }) && is_selected(same))
        && !is_selected(&rows.keys[0])
    {
        rows.keys = vec![same.clone()];
    }
}

/// The selected name of each key column, and the items that are values: for a client these are all items.
fn split_items<'a>(
    rows: &Rows,
    items: &'a [Item],
    purpose: Purpose<'_>,
) -> Result<(Vec<Option<&'a str>>, Vec<&'a Item>)> {
    let (mut key_names, mut values) = (vec![None; rows.keys.len()], Vec::new());
    for item in items {
        match (rows.key_index(&item.expression), purpose) {
            (Some(index), Purpose::Topic { .. }) => {
                if let Some(name) = key_names[index].replace(item.name.as_str()) {
                    let message = format!(
                        "the key column is selected twice, as {name} and {}; AS_VALUE(…) copies it into the value",
                        item.name
                    );
                    return Err(StatementError::new(item.expression.at(), message));
                }
            }
            _ => values.push(item),
        }
    }
    Ok((key_names, values))
}

/// The key columns of the result, with the selected names. In a topic, all of them must be selected.
fn key_columns(
    rows: &Rows,
    query: &Query,
    names: &[Option<&str>],
    purpose: Purpose<'_>,
) -> Result<Vec<Column>> {
    let mut columns = Vec::new();
    for (index, expression) in rows.keys.iter().enumerate() {
        let sql_type = compile(expression, &rows.scope)?.type_or_text();
        columns.push(match (names[index], purpose) {
            (Some(name), _) => Column::new(name, sql_type),
            (None, Purpose::Client) => Column::new(format!("KEY_{index}"), sql_type),
            (None, Purpose::Topic { name, .. }) => return Err(missing_key(name, query, expression, index)),
        });
    }
    Ok(columns)
}

/// Compiles the value columns with their names, and notes those that a model fills.
fn compile_values(rows: &mut Rows, values: &[&Item]) -> Result<Vec<(String, Compiled)>> {
    let mut compiled = Vec::new();
    for (column, item) in values.iter().enumerate() {
        let request = if rows.kind == SourceKind::Stream {
            model_request(&item.expression, &rows.scope, column)?
        } else {
            None
        };
        let expression = match request {
            Some((request, call)) => {
                rows.plan.models.push(call);
                request
            }
            None => compile(&item.expression, &rows.scope)?,
        };
        compiled.push((item.name.clone(), expression));
    }
    Ok(compiled)
}

fn missing_key(result: &str, query: &Query, key: &Expr, index: usize) -> StatementError {
    let written =
        query.group_by.get(index).or_else(|| query.partition_by.as_ref()?.get(index)).unwrap_or(key);
    let at = match query.select.first() {
        Some(SelectItem::All { at, .. }) => *at,
        Some(SelectItem::One { expression, .. } | SelectItem::Fields(expression)) => expression.at(),
        None => query.at,
    };
    let name = written.to_string();
    let what = if query.joins.is_empty() { "" } else { ", which is the JOIN key," };
    // In a join, the name of the source is needed if both sides have the column.
    let is_short = query.joins.is_empty() && matches!(written.kind, ExprKind::Column { .. });
    let name = name.rsplit('.').next().filter(|_| is_short).unwrap_or(&name);
    StatementError::new(at, format!("the key of {result}{what} is missing in the SELECT list: add {name}"))
}
