//! The tables, functions and joins of `FROM`.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::catalog::{TableFunctionImpl, TableProvider};
use datafusion::common::TableReference;
use datafusion::datasource::provider_as_source;
use datafusion::functions_table::generate_series::{GenerateSeriesFunc, RangeFunc};
use datafusion::logical_expr::{Expr, JoinType, LogicalPlan, LogicalPlanBuilder, Operator, ident, lit};
use datafusion::scalar::ScalarValue;
use datafusion::sql::sqlparser::ast::{
    self, FunctionArg, FunctionArgExpr, Ident, JoinConstraint, JoinOperator, TableAlias, TableFactor,
    TableWithJoins,
};

use super::names::{folded, last_name, parts};
use super::query::{Rows, SortKey};
use super::scope::{Column, Level, Scope, find};
use super::{Binder, Need, TableFacts, TableName, plans};
use crate::catalog;
use crate::cells::{Cell, JSONB};
use crate::error::{QueryError, Result, code};
use crate::functions::types::{item_of, list_of};
use crate::functions::{Called, Mark, Typed, arrays};
use crate::topics::View;

/// The columns that each topic has. `NATURAL JOIN` passes over them.
pub(crate) const RECORD_COLUMNS: [&str; 6] = ["_key", "_time", "_value", "_partition", "_offset", "_headers"];

/// Rows with the names that they have in a query.
#[derive(Clone)]
pub(super) struct Relation {
    pub(super) plan: LogicalPlan,
    pub(super) scope: Scope,
    pub(super) order: Vec<SortKey>,
}

impl Relation {
    pub(super) fn of(rows: Rows, name: &str, alias: Option<&TableAlias>) -> Result<Self> {
        Ok(Self { plan: rows.plan, scope: Scope::of(name, rows.columns, alias)?, order: rows.order })
    }
}

impl Binder<'_> {
    pub(super) fn from(&mut self, from: &[TableWithJoins]) -> Result<Relation> {
        let mut all: Option<Relation> = None;
        for item in from {
            let is_chained = |join: &ast::Join| matches!(kind_of(&join.join_operator), Ok((JoinType::Inner | JoinType::Left, on)) if *on != JoinConstraint::Natural);
            let has_lateral =
                is_lateral(&item.relation) || item.joins.iter().any(|join| is_lateral(&join.relation));
            all = Some(match all {
                None => self.joins(None, item)?,
                // Its lateral items see the tables before the comma, too.
                Some(left) if has_lateral && item.joins.iter().all(is_chained) => {
                    self.joins(Some(left), item)?
                }
                Some(left) => {
                    let right = self.joins(None, item)?;
                    self.joined(left, right, JoinType::Inner, &JoinConstraint::None)?
                }
            });
        }
        Ok(all.unwrap_or_else(|| Relation {
            plan: plans::unit(),
            scope: Scope::default(),
            order: Vec::new(),
        }))
    }

    fn joins(&mut self, left: Option<Relation>, item: &TableWithJoins) -> Result<Relation> {
        let mut all = match left {
            Some(left) => self.join(left, &item.relation, JoinType::Inner, &JoinConstraint::None)?,
            None => self.factor(&item.relation)?,
        };
        for join in &item.joins {
            let (kind, constraint) = kind_of(&join.join_operator)?;
            all = if let Some((name, time, alias)) = versioned(&join.relation) {
                let (right, versions) = self.versions(&all, &name, time, alias)?;
                self.as_of_join(all, right, kind, constraint, Some(versions))?
            } else if join.global {
                let right = self.factor(&join.relation)?;
                self.as_of_join(all, right, kind, constraint, None)?
            } else {
                self.join(all, &join.relation, kind, constraint)?
            };
        }
        Ok(all)
    }

    fn join(
        &mut self,
        left: Relation,
        factor: &TableFactor,
        kind: JoinType,
        constraint: &JoinConstraint,
    ) -> Result<Relation> {
        if !is_lateral(factor) || !matches!(kind, JoinType::Inner | JoinType::Left) {
            let right = self.factor(factor)?;
            return self.joined(left, right, kind, constraint);
        }
        let level = Level::of_clause(left.scope.clone(), "FROM");
        let (mut right, capture) =
            self.within(level, |binder| binder.capturing(|binder| binder.factor(factor)))?;
        if capture.values.is_empty() {
            return self.joined(left, right, kind, constraint);
        }
        let is_function = !matches!(factor, TableFactor::Derived { .. });
        if kind == JoinType::Left && !is_function {
            self.mark_presence(&mut right)?;
        }
        let (scope, terms) = self.constraint(&left.scope, &right.scope, kind, constraint)?;
        Ok(Relation {
            plan: self.lateral(left.plan, right.plan, capture, kind, terms, is_function)?,
            scope,
            order: Vec::new(),
        })
    }

    fn joined(
        &mut self,
        mut left: Relation,
        mut right: Relation,
        kind: JoinType,
        constraint: &JoinConstraint,
    ) -> Result<Relation> {
        if matches!(kind, JoinType::Right | JoinType::Full) {
            self.mark_presence(&mut left)?;
        }
        if matches!(kind, JoinType::Left | JoinType::Full) {
            self.mark_presence(&mut right)?;
        }
        let (scope, terms) = self.constraint(&left.scope, &right.scope, kind, constraint)?;
        let scope = match kind {
            JoinType::LeftSemi | JoinType::LeftAnti => left.scope,
            JoinType::RightSemi | JoinType::RightAnti => right.scope,
            _ => scope,
        };
        Ok(Relation { plan: plans::join(left.plan, right.plan, kind, terms)?, scope, order: Vec::new() })
    }

    /// Lets `count(t.*)` tell a row of nulls from none.
    pub(super) fn mark_presence(&mut self, side: &mut Relation) -> Result<Expr> {
        let name = self.fresh("present");
        side.plan = plans::extend(side.plan.clone(), vec![lit(true).alias(&name)])?;
        side.scope.tables.iter_mut().for_each(|table| _ = table.presence.get_or_insert_with(|| ident(&name)));
        Ok(ident(name))
    }

    /// The names after a join, and the terms of its condition.
    pub(super) fn constraint(
        &mut self,
        left: &Scope,
        right: &Scope,
        kind: JoinType,
        constraint: &JoinConstraint,
    ) -> Result<(Scope, Vec<Expr>)> {
        let mut scope = left.and(right)?;
        let names: Vec<Ident> = match constraint {
            JoinConstraint::None => return Ok((scope, Vec::new())),
            JoinConstraint::On(condition) => {
                let level = Level::of_clause(scope.clone(), "JOIN conditions");
                return Ok((
                    scope,
                    self.within(level, |binder| binder.condition_terms(Some(condition), "JOIN/ON"))?,
                ));
            }
            JoinConstraint::Using(names) => names.iter().flat_map(parts).collect(),
            JoinConstraint::Natural => {
                let is_shared = |name: &&String| {
                    !RECORD_COLUMNS.contains(&name.as_str())
                        && right.columns.iter().any(|other| other.name == **name)
                };
                left.columns
                    .iter()
                    .map(|column| &column.name)
                    .filter(is_shared)
                    .map(|name| Ident::with_quote('"', name))
                    .collect()
            }
        };
        let (mut sides, mut merged, mut terms) =
            ([left.columns.clone(), right.columns.clone()], Vec::new(), Vec::new());
        for name in &names {
            let take = |columns: &mut Vec<Column>| {
                let missing = || {
                    QueryError::new(
                        code::NO_COLUMN,
                        format!("column {name} specified in USING clause does not exist in both tables"),
                    )
                };
                Ok::<_, QueryError>(columns.remove(find(columns, name)?.ok_or_else(missing)?))
            };
            let (own, other) = (take(&mut sides[0])?, take(&mut sides[1])?);
            terms.push(self.context.compare(own.value.clone(), Operator::Eq, other.value.clone())?.expr);
            let mut values = self.context.unify(vec![own.value, other.value], "JOIN/USING")?;
            let value = match kind {
                JoinType::Full => self.coalesce(values)?,
                _ => values.swap_remove(usize::from(kind == JoinType::Right)),
            };
            merged.push(Column { name: own.name, value });
        }
        scope.columns = [merged, sides.concat()].concat();
        Ok((scope, terms))
    }

    pub(super) fn factor(&mut self, factor: &TableFactor) -> Result<Relation> {
        match factor {
            TableFactor::Table { sample: Some(_), .. } | TableFactor::Derived { sample: Some(_), .. } => {
                Err(QueryError::new(
                    code::UNSUPPORTED,
                    "TABLESAMPLE is not supported; use WHERE random() < 0.01 to sample rows",
                ))
            }
            _ if versioned(factor).is_some() => Err(QueryError::new(
                code::SYNTAX,
                "FOR SYSTEM_TIME AS OF is allowed only on the right side of a JOIN; use latest(name, time) to read the rows at a point in time",
            )),
            TableFactor::Table { name, alias, args: None, .. } => {
                let rows = self.table(&parts(name).iter().map(folded).collect::<Vec<_>>())?;
                Relation::of(rows, &last_name(name), alias.as_ref())
            }
            TableFactor::Table {
                name,
                alias,
                args: Some(ast::TableFunctionArgs { args, .. }),
                with_ordinality,
                ..
            }
            | TableFactor::Function { name, alias, args, with_ordinality, .. } => {
                let plain = |argument: &'_ FunctionArg| match argument {
                    FunctionArg::Unnamed(FunctionArgExpr::Expr(value))
                    | FunctionArg::Named { arg: FunctionArgExpr::Expr(value), .. } => Ok(value.clone()),
                    other => Err(QueryError::unsupported(other)),
                };
                super::time_windows::check_names(&last_name(name), args)?;
                let arguments = args.iter().map(plain).collect::<Result<Vec<_>>>()?;
                self.table_function(&last_name(name), &arguments, *with_ordinality, alias.as_ref())
            }
            TableFactor::UNNEST { alias, array_exprs, with_ordinality, with_offset: false, .. } => {
                self.table_function("unnest", array_exprs, *with_ordinality, alias.as_ref())
            }
            // Flink's SQL has `TABLE(…)` around the functions for windows.
            TableFactor::TableFunction { expr: ast::Expr::Function(call), alias } => {
                let arguments: Vec<_> = super::calls::plain_arguments(call)?.into_iter().cloned().collect();
                self.table_function(&last_name(&call.name), &arguments, false, alias.as_ref())
            }
            TableFactor::MatchRecognize { .. } => self.matches(factor),
            TableFactor::Derived { subquery, alias, .. } => {
                Relation::of(self.query(subquery)?, "", alias.as_ref())
            }
            TableFactor::NestedJoin { table_with_joins, alias } => {
                let joined = self.joins(None, table_with_joins)?;
                let renamed = alias
                    .as_ref()
                    .map(|alias| Scope::of("", joined.scope.columns.clone(), Some(alias)))
                    .transpose()?;
                Ok(Relation { scope: renamed.unwrap_or(joined.scope), ..joined })
            }
            other => Err(QueryError::unsupported(other)),
        }
    }

    /// A topic with dots in its name needs no quotes.
    pub(super) fn table(&mut self, parts: &[String]) -> Result<Rows> {
        let database = &self.context.settings.database;
        let name = match parts {
            [name] if let Some(rows) = self.common_table(name)? => return Ok(rows),
            [name] if catalog::has_table(name) => TableName::Catalog("pg_catalog".to_owned(), name.clone()),
            [.., schema, name] if schema == "pg_catalog" || schema == "information_schema" => {
                TableName::Catalog(schema.clone(), name.clone())
            }
            [schema, name] if schema == "public" => TableName::Topic(name.clone(), View::Named),
            // Debezium's topics are called database.public.table, too, so the planner tries both.
            [own, schema, name] if own == database && schema == "public" => {
                TableName::OfDatabase(name.clone())
            }
            _ => TableName::Topic(parts.join("."), View::Named),
        };
        self.scan(name)
    }

    pub(super) fn scan(&mut self, table: TableName) -> Result<Rows> {
        let (TableName::Topic(name, _)
        | TableName::Catalog(_, name)
        | TableName::OfDatabase(name)
        | TableName::Source(name, _)) = &table;
        self.note_input(name);
        match (&table, self.relation(name)) {
            (TableName::Topic(_, view), Some(relation)) => return self.expand(relation, *view),
            (TableName::OfDatabase(_), Some(relation)) => return self.expand(relation, View::Named),
            _ => {}
        }

        let Some((_, provider, TableFacts { keys, nested })) =
            self.known.tables.iter().find(|(known, ..)| *known == table)
        else {
            return self.needs(Need::Table(table));
        };
        let mut rows = self.rows_of(name, Arc::clone(provider))?;
        for Column { name, value } in rows.columns.iter_mut().filter(|column| column.value.data_type == JSONB)
        {
            if let Some(mark) = nested.get(name).and_then(Mark::of_members) {
                value.mark = mark;
            }
        }
        self.note_keys(&rows.columns, keys);
        Ok(rows)
    }

    pub(super) fn note_keys(&mut self, columns: &[Column], keys: &[Vec<String>]) {
        let expr =
            |name: &String| Some(columns.iter().find(|column| column.name == *name)?.value.expr.clone());
        for key in keys.iter().filter(|key| !key.is_empty()).filter_map(|key| key.iter().map(expr).collect())
        {
            self.keys.push((key, columns.iter().map(|column| column.value.expr.clone()).collect()));
        }
    }

    fn rows_of(&mut self, name: &str, table: Arc<dyn TableProvider>) -> Result<Rows> {
        let plan =
            LogicalPlanBuilder::scan(TableReference::bare(name), provider_as_source(table), None)?.build()?;
        let (mut exprs, mut columns) = (Vec::new(), Vec::new());
        for (column, field) in plan.schema().columns().into_iter().zip(plan.schema().fields()) {
            let value = self.context.plain(Typed::new(Expr::Column(column), field.data_type().clone()));
            let value =
                self.computed(field.name(), &Typed { mark: catalog::mark(field), ..value }, &mut exprs);
            self.fields.insert(value.expr.to_string(), field.name().clone());
            columns.push(Column { name: field.name().clone(), value });
        }
        Ok(Rows::unordered(plans::project(plan, exprs)?, columns))
    }

    pub(super) fn table_function(
        &mut self,
        name: &str,
        written: &[ast::Expr],
        has_ordinality: bool,
        alias: Option<&TableAlias>,
    ) -> Result<Relation> {
        if let (super::grammar::ROWS, [ast::Expr::Subquery(query)]) = (name, written) {
            return Relation::of(self.query(query)?, "", alias);
        }
        if let "tumble" | "hop" | "session" = name {
            return self.time_windows(name, written, alias);
        }
        if let ("late", [_]) = (name, written) {
            let (source, _) = self.topic_view("history", written)?;
            return Relation::of(self.late_rows(&source)?, &source, alias);
        }
        if name == "latest" || name == "history" {
            let (topic, view) = self.topic_view(name, written)?;
            let short = topic.rsplit('.').next().unwrap_or_default().to_lowercase();
            return Relation::of(self.scan(TableName::Topic(topic, view))?, &short, alias);
        }
        let level = Level::of_clause(Scope::default(), "functions in FROM");
        let arguments = self.within(level, |binder| binder.exprs(written))?;
        if let Some(kind @ ("record" | "recordset")) =
            name.strip_prefix("jsonb_to_").or_else(|| name.strip_prefix("json_to_"))
        {
            let alias = alias.filter(|_| !has_ordinality);
            let rows = self.items(
                if kind == "record" { "to_jsonb" } else { "jsonb_array_elements" },
                self.as_json(arguments)?,
                false,
            )?;
            return self.members(rows, name, alias);
        }
        let mut rows = match self.long_series(name, &arguments, written).filter(|_| !has_ordinality) {
            Some(rows) => rows?,
            None => self.items(name, arguments, has_ordinality)?,
        };
        // The one column of a function has the name of the table, unless the function names it.
        let is_value = rows.columns.len() == 1 + usize::from(has_ordinality);
        if is_value && name != "range" {
            let own = alias.map_or_else(|| name.to_owned(), |alias| folded(&alias.name));
            rows.columns[0].name = if name.contains("_array_elements") { "value".to_owned() } else { own };
        }
        let mut relation = Relation::of(rows, name, alias)?;
        relation.scope.tables[0].is_value = is_value;
        Ok(relation)
    }

    fn as_json(&self, values: Vec<Typed>) -> Result<Vec<Typed>> {
        values.into_iter().map(|value| self.context.cast(value, &JSONB)).collect()
    }

    /// A column for each member of some JSON objects that the alias names with a type.
    fn members(&mut self, objects: Rows, function: &str, alias: Option<&TableAlias>) -> Result<Relation> {
        let usage = || QueryError::new(code::SYNTAX, format!("write {function}(value) AS t(name type, …)"));
        let mut columns = Vec::new();
        for member in &alias.filter(|alias| !alias.columns.is_empty()).ok_or_else(usage)?.columns {
            let (name, written) = (folded(&member.name), member.data_type.as_ref().ok_or_else(usage)?);
            let operands = vec![objects.columns[0].value.clone(), Typed::constant(name.clone())];
            let (text, json) =
                (self.context.apply("->>", operands.clone())?, self.context.apply("->", operands)?);
            let mut value = self.cast(text.clone(), written, false)?;
            if value.data_type == JSONB {
                value = json.with_expr(plans::when(text.expr.is_not_null(), json.expr.clone(), None));
            }
            columns.push(Column { name, value });
        }
        Relation::of(Rows::unordered(objects.plan, columns), function, alias)
    }

    fn topic_view(&mut self, function: &str, arguments: &[ast::Expr]) -> Result<(String, View)> {
        let usage = || {
            QueryError::new(
                code::SYNTAX,
                "write latest('topic'), latest('topic', time) or history('topic'), with the topic's name as a literal",
            )
        };
        let view = match (function, arguments) {
            ("history", [_]) => View::History,
            ("latest", [_]) => View::Latest,
            ("latest", [_, time]) => match self.constant(time, &self.context.zone().data_type())?.literal() {
                Some(ScalarValue::TimestampMicrosecond(Some(instant), _)) => View::LatestAt(*instant),
                _ if self.is_described => View::Latest,
                _ => {
                    return Err(QueryError::new(
                        code::DATA,
                        "the time argument of latest() must not be null",
                    ));
                }
            },
            _ => return Err(usage()),
        };
        let topic = match &arguments[0] {
            ast::Expr::Identifier(name) => folded(name),
            ast::Expr::CompoundIdentifier(names) => Vec::from_iter(names.iter().map(folded)).join("."),
            other => self.constant(other, &DataType::Utf8)?.literal_text().ok_or_else(usage)?.to_owned(),
        };
        Ok((topic, view))
    }

    /// DataFusion's series between constants, which need no memory. `range` is its series without the last value.
    fn long_series(
        &mut self,
        name: &str,
        arguments: &[Typed],
        written: &[ast::Expr],
    ) -> Option<Result<Rows>> {
        let is_series = name == "generate_series"
            && arguments.len() > 1
            && arguments.iter().all(|value| value.literal_integer().is_some());
        (is_series && !self.context.is_view || name == "range").then(|| {
            let mut bounds = Vec::new();
            for (value, written) in arguments.iter().zip(written) {
                let is_whole = value.data_type.is_integer() || value.is_untyped();
                bounds.push(
                    match self
                        .constant(written, if is_whole { &DataType::Int64 } else { &value.data_type })?
                        .literal()
                    {
                        Some(time @ ScalarValue::TimestampMicrosecond(_, zone)) => {
                            lit(time.cast_to(&DataType::Timestamp(
                                datafusion::arrow::datatypes::TimeUnit::Nanosecond,
                                zone.clone(),
                            ))?)
                        }
                        bound => lit(bound.cloned().unwrap_or(ScalarValue::Null)),
                    },
                );
            }
            let session = datafusion::execution::SessionStateBuilder::new().build();
            let call = datafusion::catalog::TableFunctionArgs::new(&bounds, &session);
            let table = if is_series {
                GenerateSeriesFunc {}.call_with_args(call)
            } else {
                RangeFunc {}.call_with_args(call)
            };
            let Rows { plan, mut columns, .. } = self.rows_of(name, table?)?;
            if is_series && arguments.iter().all(|value| value.data_type != DataType::Int64) {
                columns[0].value = Typed::new(
                    datafusion::logical_expr::cast(columns[0].value.expr.clone(), DataType::Int32),
                    DataType::Int32,
                );
            }
            self.projected(plan, columns, Vec::new())
        })
    }

    /// A row for each item that a function returns. `unnest` takes several arrays.
    fn items(&mut self, name: &str, arguments: Vec<Typed>, has_ordinality: bool) -> Result<Rows> {
        let calls = if name == "unnest" {
            arguments.into_iter().map(|array| vec![array]).collect()
        } else {
            vec![arguments]
        };
        let mut lists = Vec::new();
        for arguments in calls {
            lists.push(match self.call(name, arguments)? {
                Called::Rows(list) => list,
                Called::Value(value) => arrays::array(vec![value]),
            });
        }
        let mut computed = Vec::new();
        let mut lists: Vec<Typed> =
            lists.iter().map(|list| self.computed("list", list, &mut computed)).collect();
        let count = lists.len();
        if has_ordinality {
            lists.push(crate::functions::call::with_nulls(
                "ordinality",
                lists.clone(),
                list_of(DataType::Int64),
                |a| {
                    let length = a.iter().map(|list| list.items().len()).max().unwrap_or(0);
                    Ok(Cell::List((1..=length as i64).map(Cell::Integer).collect()))
                },
            ));
        }
        let (mut unnested, mut columns) = (Vec::new(), Vec::new());
        for (index, list) in lists.into_iter().enumerate() {
            let own = self.fresh(name);
            let item = Typed::new(ident(&own), item_of(&list.data_type).cloned().unwrap_or(DataType::Utf8));
            let name = if index < count { name } else { "ordinality" };
            let fields = Some(arrays::fields(&item))
                .filter(|fields| !fields.is_empty())
                .unwrap_or_else(|| vec![(name.to_owned(), item)]);
            columns.extend(fields.into_iter().map(|(name, value)| Column { name, value }));
            unnested.push((own, list.expr));
        }
        self.projected(
            plans::unnest(plans::project(plans::unit(), computed)?, unnested, false)?,
            columns,
            Vec::new(),
        )
    }
}

/// The name, the time and the alias of a table with `FOR SYSTEM_TIME AS OF`.
fn versioned(factor: &TableFactor) -> Option<(String, &ast::Expr, Option<&TableAlias>)> {
    let TableFactor::Table { name, alias, args: Some(arguments), .. } = factor else { return None };
    let [FunctionArg::Unnamed(FunctionArgExpr::Expr(call))] = &arguments.args[..] else { return None };
    let time = super::time_windows::unwrapped(call, super::grammar::AS_OF)?.pop()?;
    let parts = Vec::from_iter(parts(name).iter().map(folded));
    Some((
        if parts.iter().rev().nth(1).is_some_and(|schema| schema == "public") {
            last_name(name)
        } else {
            parts.join(".")
        },
        time,
        alias.as_ref(),
    ))
}

fn is_lateral(factor: &TableFactor) -> bool {
    use TableFactor::{Derived, Function, Table, UNNEST};
    matches!(
        factor,
        Derived { lateral: true, .. } | Function { .. } | UNNEST { .. } | Table { args: Some(_), .. }
    )
}

fn kind_of(operator: &JoinOperator) -> Result<(JoinType, &JoinConstraint)> {
    use JoinOperator as Written;
    Ok(match operator {
        Written::Join(on) | Written::Inner(on) | Written::CrossJoin(on) => (JoinType::Inner, on),
        Written::Left(on) | Written::LeftOuter(on) => (JoinType::Left, on),
        Written::Right(on) | Written::RightOuter(on) => (JoinType::Right, on),
        Written::FullOuter(on) => (JoinType::Full, on),
        Written::LeftSemi(on) => (JoinType::LeftSemi, on),
        Written::LeftAnti(on) => (JoinType::LeftAnti, on),
        Written::RightSemi(on) => (JoinType::RightSemi, on),
        Written::RightAnti(on) => (JoinType::RightAnti, on),
        _ => return Err(QueryError::unsupported("this kind of join")),
    })
}
