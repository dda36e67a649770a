//! Plans `JOIN`: by a key that both sides get, or by a foreign key.

use std::sync::Arc;
use std::time::Duration;

use super::projection::qualified;
use super::select::{Rows, source};
use super::{Catalogue, Plan, Rules, Settings, Source};
use crate::expressions::{Compiled, Scope, ScopeColumn, Slot, compile, condition};
use crate::formats::{Column, Format, Layout};
use crate::functions::common_type;
use crate::operators::{
    Answers, AsOfJoin, JoinCondition, Rekey, StreamJoin, StreamTableJoin, Subscribe, Subscriptions,
    TableJoin, TableSource, Versions,
};
use crate::parser::ast::{Join, JoinKind, SourceKind};
use crate::parser::expression::{Expr, ExprKind, Operator};
use crate::parser::{Result, StatementError};
use crate::state::StoreSpec;
use crate::types::SqlType;

/// The default grace period of a join of two streams, in milliseconds.
const GRACE: i64 = 86_400_000;

/// The name of a key that is a column of neither side.
const ROWKEY: &str = "ROWKEY";

/// The end of the name of the repartition topic for a table that is joined as of a time.
pub(super) const VERSIONS: &str = "-versions";

/// One side of a join.
struct Side {
    /// Its columns, all of which are now in the value.
    columns: Vec<ScopeColumn>,
    /// All expressions that are equal to its key, or each expression of a key with several.
    keys: Vec<Expr>,
    key_types: Vec<SqlType>,
    /// Its last node.
    tail: usize,
}

/// How the keys of both sides get the same partition.
struct JoinKey {
    /// The expressions of the left and of the right side.
    sides: [Vec<Expr>; 2],
    /// The layout of a table's key of several columns, if a query has written it. Then the table is not repartitioned.
    written: Option<Layout>,
    /// If the version of a row is part of the key. Then both sides are repartitioned, since their producers may hash keys differently.
    as_of: Option<AsOf>,
}

/// `FOR SYSTEM_TIME AS OF`
struct AsOf {
    /// Over the columns of the left [`Side`].
    time: Compiled,
    text: String,
    history: i64,
    has_time_column: bool,
}

/// The time as of which a join reads its table, if it has one.
fn as_of(join: &Join, left: &Rows, table: &Source) -> Result<Option<AsOf>> {
    let Some(written) = &join.as_of else { return Ok(None) };
    let error = |message: String| Err(StatementError::new(written.at(), message));
    if left.kind != SourceKind::Stream || table.kind != SourceKind::Table {
        return error("FOR SYSTEM_TIME AS OF needs a stream before JOIN, and a table after it".to_owned());
    }
    let Some(history) = table.history else {
        return error(format!(
            "{} keeps no earlier versions of its rows: create it WITH (HISTORY='30 DAYS')",
            table.name
        ));
    };
    let time =
        Compiled::time(written, &Scope { columns: side_by_side(left.scope.columns.clone(), Vec::new()) });
    let time = time.map_err(|error| StatementError {
        message: format!("AS OF requires a timestamp from the stream: {}", error.message),
        ..error
    })?;
    match time.type_or_text() {
        SqlType::Bigint | SqlType::Timestamp => Ok(Some(AsOf {
            time,
            text: written.to_string(),
            history,
            has_time_column: table.row_time.is_some(),
        })),
        other => error(format!(
            "AS OF requires a TIMESTAMP, or milliseconds as a BIGINT, but {written} is a {other}"
        )),
    }
}

/// Joins the rows so far with another source. With `keeps_old`, changes of a table also have the old row.
pub(super) fn join(
    catalogue: &Catalogue,
    mut left: Rows,
    join: &Join,
    keeps_old: bool,
    settings: &Settings,
) -> Result<(Rows, Arc<Source>)> {
    let from = Arc::clone(catalogue.source(&join.right.name)?);
    let error = |message: &str| Err(StatementError::new(join.at, message));
    let alias = join.right.alias();
    if left.scope.columns.iter().any(|column| column.source.as_deref() == Some(alias)) {
        return error(&format!("both sides have the name {alias}: give one an alias, as in FROM a AS x"));
    }
    let left_tail = left.plan.tail.take();
    let mut right = source(std::mem::take(&mut left.plan), &from, alias, false);
    let mut pairs = key_pairs(&join.on, &left, &right)?;
    let (left_on, right_on) = pairs[0].clone();
    let as_of = as_of(join, &left, &from)?;
    let is_foreign = check_keys(join, &left, &right, &pairs)?;
    check_windows(join, &left, &right, &left_on, &right_on)?;
    let mut key_type = SqlType::Varchar;
    let mut is_cast = false;
    let is_lookup = (left.kind, right.kind) == (SourceKind::Stream, SourceKind::Table);
    for (left_on, right_on) in &mut pairs {
        key_type = compile(left_on, &left.scope)?.type_or_text();
        let right_type = compile(right_on, &right.scope)?.type_or_text();
        if key_type == right_type {
            continue;
        }
        if common_type(&key_type, &right_type).is_none()
            || ![&key_type, &right_type].contains(&&SqlType::Numeric)
        {
            let message = format!(
                "the join compares {left_on} with {right_on}: {left_on} is {key_type}, {right_on} is {right_type}"
            );
            return Err(StatementError::new(join.on.at(), message));
        }
        // Guessed numbers meet declared ones. A table keeps its type, since a stream could overtake its rows in a repartition.
        if is_foreign || is_lookup || right_type == SqlType::Numeric {
            *left_on = equal_value(left_on, &right_type);
            key_type = right_type;
        } else {
            *right_on = equal_value(right_on, &key_type);
            is_cast = true;
        }
    }
    let condition = join_condition(join, &left, &right)?;
    let right_tail = right.plan.tail.take();
    let plan = std::mem::take(&mut right.plan);
    if is_foreign {
        let sides = ForeignKeyJoin {
            left,
            left_tail,
            foreign_key: pairs.swap_remove(0).0,
            right,
            right_tail,
            key_type,
            condition,
        };
        return Ok((sides.plan(plan, join.kind == JoinKind::Left, keeps_old)?, from));
    }
    // Other producers may write the same key with other bytes.
    let is_written = catalogue.maker(&from.name).is_some() && from.key.format == from.key.format.internal();
    let written = (pairs.len() > 1 && is_written && !is_cast && as_of.is_none()).then(|| from.key.clone());
    let key = JoinKey { sides: pairs.into_iter().unzip::<_, _, Vec<_>, Vec<_>>().into(), written, as_of };
    let mut rows =
        join_by_key(plan, join, (left, left_tail), (right, right_tail), &key, condition, settings)?;
    let is_narrowed = key_type != SqlType::Numeric && matches!(&key.sides[0][..], [on] if *on != left_on);
    if is_narrowed && matches!(left_on.kind, ExprKind::Column { .. }) {
        restore_key(&mut rows, left_on)?;
    }
    Ok((rows, from))
}

/// Makes the stream's own number the key again: the table's type may not hold it.
fn restore_key(rows: &mut Rows, number: Expr) -> Result<()> {
    let mut plan = std::mem::take(&mut rows.plan);
    rows.keys = Side::rekeyed(&mut plan, rows, &[number], 0)?.keys;
    (rows.plan, rows.same_keys, rows.key_format) = (plan, Vec::new(), Format::None);
    if rows.topic_format == Format::Kafka {
        rows.topic_format = Format::Json;
    }
    Ok(())
}

/// The same number in another type, or null if that has none.
fn equal_value(number: &Expr, to: &SqlType) -> Expr {
    let expression = |kind| Expr::new(kind, number.at());
    let cast = expression(ExprKind::Cast(Box::new(number.clone()), to.clone()));
    if *to == SqlType::Numeric {
        return cast;
    }
    let is_equal =
        expression(ExprKind::Binary(Operator::Equal, Box::new(number.clone()), Box::new(cast.clone())));
    expression(ExprKind::Case { when: vec![(is_equal, cast)], otherwise: None })
}

/// The expressions of the left and of the right side by which rows are joined. Of several conditions, these are the comparisons
/// with the primary key of a table, or else the comparison that moves the fewest rows.
fn key_pairs(on: &Expr, left: &Rows, right: &Rows) -> Result<Vec<(Expr, Expr)>> {
    let conditions = on.conjuncts();
    if conditions.len() == 1 {
        return Ok(vec![sides_of(on, &left.scope, &right.scope)?]);
    }
    condition(on, &joined_scope(left, right))?;
    let is_constant = |side: &Expr| compile(side, &Scope::default()).is_ok();
    let mut pairs: Vec<(Expr, Expr)> =
        conditions.iter().filter_map(|part| sides_of(part, &left.scope, &right.scope).ok()).collect();
    let sql_type = |side: &Expr, rows: &Rows| compile(side, &rows.scope).ok().and_then(|side| side.sql_type);
    pairs.sort_by_key(|(one, other)| {
        let has_other_type = sql_type(one, left) != sql_type(other, right);
        (is_constant(one) || is_constant(other), has_other_type, !right.is_key(other), !left.is_key(one))
    });
    if right.kind == SourceKind::Table {
        let of_key = |key: &Expr| pairs.iter().find(|(_, other)| other == key).cloned();
        if let Some(found) = right.keys.iter().map(of_key).collect() {
            return Ok(found);
        }
    }
    let first = pairs.into_iter().next().filter(|(one, other)| !is_constant(one) && !is_constant(other));
    let message = "one of the conditions in ON must compare an expression of each side with =";
    Ok(vec![first.ok_or_else(|| StatementError::new(on.at(), message))?])
}

fn joined_scope(left: &Rows, right: &Rows) -> Scope {
    Scope { columns: side_by_side(left.scope.columns.clone(), right.scope.columns.clone()) }
}

/// The check of joined rows, if `ON` has several conditions.
fn join_condition(join: &Join, left: &Rows, right: &Rows) -> Result<Option<JoinCondition>> {
    if join.on.conjuncts().len() == 1 {
        return Ok(None);
    }
    let (is_table, middle) = (left.kind == SourceKind::Table, left.scope.columns.len());
    let optional_columns = match join.kind {
        JoinKind::Inner => None,
        JoinKind::Left => Some(middle..middle + right.scope.columns.len()),
        JoinKind::Right => Some(0..middle),
        // Only a key of several columns, whose rows always match.
        JoinKind::Outer if is_table && join.on.conjuncts().len() == right.keys.len() => return Ok(None),
        JoinKind::Outer if is_table => {
            let message = "a FULL OUTER JOIN of tables can only compare their keys: two rows without a match would have the same key";
            return Err(StatementError::new(join.on.at(), message));
        }
        JoinKind::Outer => None,
    };
    let condition = condition(&join.on, &joined_scope(left, right))?;
    Ok(Some(JoinCondition { condition, optional_columns, is_table, text: join.on.to_string() }))
}

/// Gives both sides the same key and partition, and joins them.
fn join_by_key(
    mut plan: Plan,
    join: &Join,
    (left, left_tail): (Rows, Option<usize>),
    (right, right_tail): (Rows, Option<usize>),
    key: &JoinKey,
    mut condition: Option<JoinCondition>,
    settings: &Settings,
) -> Result<Rows> {
    let [left_on, right_on] = &key.sides;
    let is_single = left_on.len() == 1;
    let format =
        if is_single { common_format(&left, &right, &left_on[0], &right_on[0]) } else { Format::Json };
    let needs_json = compile(&left_on[0], &left.scope)?.type_or_text().needs_json_key();
    let format = if format == Format::Kafka && needs_json { Format::Json } else { format };
    let kinds = (left.kind, right.kind);
    let number = left.inputs;
    let [left_topic, mut right_topic] = repartition_names(kinds, number);
    if key.as_of.is_some() {
        right_topic.push_str(VERSIONS);
    }
    let layout = |types: &[SqlType]| {
        let name = |index| if is_single { "KEY".to_owned() } else { format!("KEY_{index}") };
        let columns =
            types.iter().enumerate().map(|(index, sql_type)| Column::new(name(index), sql_type.clone()));
        key.written.clone().unwrap_or_else(|| Layout::key(format.internal(), columns.collect()))
    };
    let stays = |rows: &Rows, on: &[Expr]| {
        is_single
            && key.as_of.is_none()
            && rows.is_key(&on[0])
            && [rows.key_format, format.internal()] == [format; 2]
    };

    continue_side(&mut plan, left_tail, 0);
    let mut left_side = Side::rekeyed(&mut plan, &left, left_on, right.scope.columns.len())?;
    if !stays(&left, left_on) {
        left_side.tail = plan.repartition(left_topic, layout(&left_side.key_types));
    }
    continue_side(&mut plan, right_tail, number);
    let mut right_side = Side::rekeyed(&mut plan, &right, right_on, 0)?;
    if !stays(&right, right_on) && key.written.is_none() {
        right_side.tail = plan.repartition(right_topic, layout(&right_side.key_types));
    }

    let columns = [left_side.columns.len(), right_side.columns.len()];
    let of_streams = condition.take_if(|_| right.kind == SourceKind::Stream);
    let node = match &key.as_of {
        Some(as_of) => add_join_as_of(&mut plan, join, as_of, number, (left_on.len(), columns[1])),
        None => add_join(&mut plan, join, kinds, number, columns, of_streams)?,
    };
    plan.link(left_side.tail, node, 0);
    plan.link(right_side.tail, node, 1);
    if let Some(condition) = condition {
        plan.then(condition);
    }
    let topic_format =
        [left.topic_format, right.topic_format].into_iter().find(|format| *format != Format::None);
    // The bytes of several columns have their names, so a later GROUP BY cannot count on the partitions.
    let rows = joined(
        plan,
        left_side,
        right_side,
        join.kind,
        &left,
        if is_single { format } else { Format::None },
        settings.rules,
    );
    Ok(Rows { topic_format: topic_format.or(settings.key_format).unwrap_or(format), ..rows })
}

/// Names of the repartition topics of both sides. Those of the first join are ksqlDB's.
fn repartition_names(kinds: (SourceKind, SourceKind), number: usize) -> [String; 2] {
    let prefix = if number == 1 { "Join".to_owned() } else { format!("Join-{number}") };
    let right = format!("{prefix}-right");
    match kinds {
        (SourceKind::Stream, SourceKind::Table) => [prefix, right],
        _ => [format!("{prefix}-left"), right],
    }
}

/// Continues the plan behind the last node of a side, or behind its input if it has no node yet.
fn continue_side(plan: &mut Plan, tail: Option<usize>, input: usize) {
    plan.tail = tail;
    if tail.is_none() {
        plan.begin(input);
    }
}

impl Side {
    /// Gives the rows at the end of the plan the key `on`.
    fn rekeyed(plan: &mut Plan, rows: &Rows, on: &[Expr], joined_columns: usize) -> Result<Self> {
        let key = on.iter().map(|part| compile(part, &rows.scope)).collect::<Result<Vec<_>>>()?;
        let key_types = key.iter().map(Compiled::type_or_text).collect();
        let tail = plan.then(Rekey {
            key,
            columns: rows.scope.columns.iter().map(Compiled::slot).collect(),
            joined_columns,
            skips_nulls: false,
            keeps_window: rows.window.is_some(),
            text: on.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
        });
        let keys = if matches!(on, [on] if rows.is_key(on)) { rows.all_keys() } else { on.to_vec() };
        Ok(Self { columns: rows.scope.columns.clone(), keys, key_types, tail })
    }
}

/// Adds the operator that joins sources of these kinds, and returns its node.
fn add_join(
    plan: &mut Plan,
    join: &Join,
    kinds: (SourceKind, SourceKind),
    number: usize,
    columns: [usize; 2],
    condition: Option<JoinCondition>,
) -> Result<usize> {
    let mut store =
        |name: &str, retention| plan.store(StoreSpec { name: format!("Join-{number}-{name}"), retention });
    Ok(match kinds {
        (SourceKind::Stream, SourceKind::Table) => {
            let (store, keeps_unmatched) = (store("table", None), join.kind == JoinKind::Left);
            plan.then_join(StreamTableJoin { store, keeps_unmatched, table_columns: columns[1] })
        }
        (SourceKind::Table, _) => {
            let stores = [store("left", None), store("right", None)];
            plan.then_join(TableJoin { kind: join.kind, stores, columns })
        }
        _ => {
            let Some(within) = join.within else {
                return Err(StatementError::new(
                    join.at,
                    "a join of two streams needs WITHIN, such as WITHIN 1 HOUR",
                ));
            };
            let milliseconds = |duration: Duration| i64::try_from(duration.as_millis()).unwrap_or(i64::MAX);
            let (before, after) = (milliseconds(within.before), milliseconds(within.after));
            let grace = within.grace.map(milliseconds);
            let retention = before.saturating_add(after).saturating_add(grace.unwrap_or(GRACE));
            let stores = [store("this", Some(retention)), store("other", Some(retention))];
            let unmatched = store("outer-shared", None);
            plan.then_join(StreamJoin {
                kind: join.kind,
                stores,
                unmatched,
                columns,
                before,
                after,
                grace,
                retention,
                key_length: 1,
                condition,
            })
        }
    })
}

fn add_join_as_of(
    plan: &mut Plan,
    join: &Join,
    as_of: &AsOf,
    number: usize,
    (key_length, table_columns): (usize, usize),
) -> usize {
    let mut store =
        |name: &str, retention| plan.store(StoreSpec { name: format!("Join-{number}-{name}"), retention });
    let versions = Versions {
        latest: store("latest", None),
        earlier: store("earlier", Some(as_of.history)),
        has_time_column: as_of.has_time_column,
    };
    let waiting = store("waiting", None);
    plan.then_join(AsOfJoin {
        versions,
        waiting,
        time: as_of.time.clone(),
        text: as_of.text.clone(),
        table: join.right.name.text.clone(),
        history: as_of.history,
        keeps_unmatched: join.kind == JoinKind::Left,
        key_length,
        table_columns,
    })
}

/// The joined rows, with the columns of both sides.
fn joined(
    plan: Plan,
    left: Side,
    right: Side,
    kind: JoinKind,
    before: &Rows,
    key_format: Format,
    rules: Rules,
) -> Rows {
    let is_column = |expression: &Expr| matches!(expression.kind, ExprKind::Column { .. });
    let mut columns = side_by_side(left.columns, right.columns);
    let (mut keys, mut same_keys) = (Vec::new(), Vec::new());
    if kind != JoinKind::Outer && left.key_types.len() > 1 {
        keys = if left.keys.iter().all(is_column) { left.keys } else { right.keys };
    } else if kind != JoinKind::Outer {
        let (of_columns, computed): (Vec<_>, Vec<_>) =
            left.keys.into_iter().chain(right.keys).partition(is_column);
        let mut all = of_columns.into_iter();
        keys.extend(all.next());
        same_keys.extend(all);
        if rules >= Rules::Second && kind == JoinKind::Inner && !keys.is_empty() {
            same_keys.extend(computed);
        }
    }
    if rules >= Rules::Second {
        // The ROWKEY of an earlier join belongs to no source. It stays only if it is still the key.
        let is_key =
            |name: &str| keys.iter().chain(&same_keys).any(|key| *key == Expr::column(name.to_owned(), 0));
        columns.retain(|column| column.source.is_some() || is_key(&column.name));
    }
    if keys.is_empty() {
        for (index, sql_type) in left.key_types.into_iter().enumerate() {
            let name = free_name(&columns);
            columns.push(ScopeColumn {
                source: None,
                name: name.clone(),
                sql_type,
                spelling: crate::formats::Spelling::default(),
                slot: Slot::Key(index),
            });
            keys.push(Expr::column(name, 0));
        }
    }
    Rows {
        plan,
        scope: Scope { columns },
        kind: before.kind,
        window: before.window,
        keys,
        same_keys,
        key_format,
        topic_format: key_format,
        inputs: before.inputs + 1,
    }
}

/// The columns of the left side, then those of the right, as value columns of joined rows.
fn side_by_side(left: Vec<ScopeColumn>, right: Vec<ScopeColumn>) -> Vec<ScopeColumn> {
    let all = left.into_iter().chain(right).enumerate();
    all.map(|(index, column)| ScopeColumn { slot: Slot::Value(index), ..column }).collect()
}

/// `ROWKEY`, or `ROWKEY_1` and so on if columns have that name already.
fn free_name(columns: &[ScopeColumn]) -> String {
    let is_taken = |name: &String| columns.iter().any(|column| column.name == *name);
    let numbered = (1..).map(|number| format!("{ROWKEY}_{number}"));
    std::iter::once(ROWKEY.to_owned()).chain(numbered).find(|name| !is_taken(name)).unwrap_or_default()
}

/// The two expressions that `ON` compares: first that of the left side.
fn sides_of(on: &Expr, left: &Scope, right: &Scope) -> Result<(Expr, Expr)> {
    let error = |message: &str| Err(StatementError::new(on.at(), message));
    let ExprKind::Binary(Operator::Equal, one, other) = &on.kind else {
        return error("ON must compare one expression of each side with =");
    };
    let mut both = left.clone();
    both.columns.extend(right.columns.iter().cloned());
    let (one, other) = (qualified(one, &both), qualified(other, &both));
    // An error about an unknown column is more useful than those below.
    // Of two errors, that of a column with a source comes first: a wrong source is the surer mistake.
    let mut sides = [&one, &other];
    sides.sort_by_key(|side| !matches!(side.kind, ExprKind::Column { source: Some(_), .. }));
    sides.into_iter().try_for_each(|side| compile(side, &both).map(drop))?;
    let is_of = |expression: &Expr, scope: &Scope| compile(expression, scope).is_ok();
    match () {
        () if is_of(&one, left) && is_of(&other, right) => Ok((one, other)),
        () if is_of(&other, left) && is_of(&one, right) => Ok((other, one)),
        () => {
            let joined = right.columns.iter().find_map(|column| column.source.as_deref()).unwrap_or_default();
            error(&format!(
                "one side of = in ON must use only {joined}, and the other only the sources before it"
            ))
        }
    }
}

/// Refuses keys that cannot be joined. Returns whether the left side has a foreign key.
fn check_keys(join: &Join, left: &Rows, right: &Rows, pairs: &[(Expr, Expr)]) -> Result<bool> {
    let (left_on, right_on) = &pairs[0];
    let error = |message: String| Err(StatementError::new(join.on.at(), message));
    match (left.kind, right.kind) {
        (SourceKind::Table, SourceKind::Stream) => {
            return error(format!(
                "a table cannot be joined to a stream in this order: put the stream of {right_on} first"
            ));
        }
        (SourceKind::Stream, SourceKind::Table) if !matches!(join.kind, JoinKind::Inner | JoinKind::Left) => {
            return error("a stream-table join must be an INNER or LEFT JOIN".to_owned());
        }
        (SourceKind::Stream, SourceKind::Stream) => return Ok(false),
        _ => {}
    }
    if join.within.is_some() {
        return error("WITHIN can only be used in joins of two streams".to_owned());
    }
    if pairs.len() > 1 {
        let is_whole_key = left.keys.len() == pairs.len()
            && left.keys.iter().all(|key| pairs.iter().any(|(one, _)| one == key));
        if left.kind == SourceKind::Table && !is_whole_key {
            return error("a foreign key must be a single column: a join on several columns requires them to be the primary key of both tables".to_owned());
        }
        return Ok(false);
    }
    if !right.is_key(right_on) {
        return error(format!(
            "{left_on} must be compared with the primary key of the other table, which {right_on} is not"
        ));
    }
    if left.kind == SourceKind::Stream || left.is_key(left_on) {
        return Ok(false);
    }
    if left.inputs > 1 {
        return error(format!(
            "a foreign-key join must be the first join in the query, and {left_on} is a foreign key"
        ));
    }
    if !matches!(join.kind, JoinKind::Inner | JoinKind::Left) {
        return error(format!(
            "a RIGHT or FULL OUTER JOIN needs a primary key on both sides, and {left_on} is not one"
        ));
    }
    Ok(true)
}

/// Windows are part of the key: rows are joined only if theirs are equal, and windowed sources cannot get another key.
fn check_windows(join: &Join, left: &Rows, right: &Rows, left_on: &Expr, right_on: &Expr) -> Result<()> {
    let error = |message: String| Err(StatementError::new(join.on.at(), message));
    match (left.window, right.window) {
        (None, None) => Ok(()),
        (Some(_), None) | (None, Some(_)) => {
            let [with, without] =
                if left.window.is_some() { [left_on, right_on] } else { [right_on, left_on] };
            error(format!(
                "{with} belongs to a windowed key and {without} does not: such sources cannot be joined"
            ))
        }
        (left, right) if left != right => error(format!(
            "{left_on} and {right_on} have different windows: a JOIN needs the same type and size"
        )),
        _ if !left.is_key(left_on) || !right.is_key(right_on) => {
            error("windowed sources can only be joined on their keys".to_owned())
        }
        _ => Ok(()),
    }
}

/// The key format for both sides: that of a side that needs no repartitioning, if there is one.
fn common_format(left: &Rows, right: &Rows, left_on: &Expr, right_on: &Expr) -> Format {
    let stays = |rows: &Rows, on: &Expr| rows.is_key(on) && rows.key_format != Format::None;
    match () {
        () if right.kind == SourceKind::Table && stays(right, right_on) => right.key_format,
        () if stays(left, left_on) => left.key_format,
        () if stays(right, right_on) => right.key_format,
        () if left.key_format != Format::None => left.key_format,
        () => Format::Kafka,
    }
}

/// A join of two tables, where an expression of the left one is the key of the right one.
struct ForeignKeyJoin {
    left: Rows,
    left_tail: Option<usize>,
    foreign_key: Expr,
    right: Rows,
    right_tail: Option<usize>,
    key_type: SqlType,
    condition: Option<JoinCondition>,
}

impl ForeignKeyJoin {
    /// Plans the three steps that `operators/foreign_key_join.rs` describes. The joined rows keep the key of the left side.
    fn plan(self, mut plan: Plan, keeps_unmatched: bool, keeps_old: bool) -> Result<Rows> {
        let Self { left, left_tail, foreign_key, right, right_tail, key_type, condition } = self;
        let mut store =
            |name: &str| plan.store(StoreSpec { name: format!("Join-1-{name}"), retention: None });
        let (rows, subscriptions, table) = (store("left"), store("subscriptions"), store("right"));
        let slots = |rows: &Rows| rows.scope.columns.iter().map(Compiled::slot).collect();

        continue_side(&mut plan, left_tail, 0);
        let own_key = internal_key(&left)?;
        if left.key_format != own_key.format {
            plan.repartition("Join-left".to_owned(), own_key.clone());
        }
        plan.then(Subscribe {
            store: rows,
            foreign_key: compile(&foreign_key, &left.scope)?,
            columns: slots(&left),
            keeps_unmatched,
            text: foreign_key.to_string(),
        });
        let foreign_key_layout = Layout::key(right.key_format.internal(), vec![Column::new("KEY", key_type)]);
        let requests = plan.repartition("Join-subscriptions".to_owned(), foreign_key_layout);

        continue_side(&mut plan, right_tail, left.inputs);
        if right.key_format != right.key_format.internal() {
            plan.repartition("Join-right".to_owned(), internal_key(&right)?);
        }
        let key = right.keys.iter().map(|key| compile(key, &right.scope)).collect::<Result<_>>()?;
        let text = right.keys.iter().map(ToString::to_string).collect();
        let right_rows = plan.then(Rekey {
            key,
            columns: slots(&right),
            joined_columns: 0,
            skips_nulls: false,
            keeps_window: false,
            text,
        });

        let node = plan.then_join(Subscriptions { store: subscriptions, table });
        plan.link(requests, node, 0);
        plan.link(right_rows, node, 1);
        plan.repartition("Join-answers".to_owned(), own_key);
        plan.then(Answers { store: rows, right_columns: right.scope.columns.len(), keeps_unmatched });
        if let Some(condition) = condition {
            plan.then(condition);
        }
        if keeps_old {
            let store = plan.store(StoreSpec { name: "Join-1-result".to_owned(), retention: None });
            plan.then(TableSource { store, key_length: left.keys.len() });
        }
        let mut scope = Scope { columns: side_by_side(left.scope.columns, right.scope.columns) };
        // A tombstone has only a key, so the columns of the key are read from there.
        for (index, key) in left.keys.iter().enumerate() {
            let ExprKind::Column { source, name } = &key.kind else { continue };
            let is_key = |column: &&mut ScopeColumn| column.source == *source && column.name == *name;
            scope.columns.iter_mut().filter(is_key).for_each(|column| column.slot = Slot::Key(index));
        }
        Ok(Rows { plan, scope, inputs: left.inputs + 1, same_keys: Vec::new(), ..left })
    }
}

/// The layout of the key in repartition topics.
fn internal_key(rows: &Rows) -> Result<Layout> {
    let mut columns = Vec::new();
    for (index, key) in rows.keys.iter().enumerate() {
        columns.push(Column::new(format!("KEY_{index}"), compile(key, &rows.scope)?.type_or_text()));
    }
    Ok(Layout::key(rows.key_format.internal(), columns))
}
