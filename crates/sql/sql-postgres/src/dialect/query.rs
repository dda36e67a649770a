//! `WITH`, set operations, `VALUES`, `ORDER BY` and `LIMIT`.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::catalog::cte_worktable::CteWorkTable;
use datafusion::datasource::provider_as_source;
use datafusion::functions_aggregate::expr_fn::{first_value, sum};
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, SortExpr, Union, ident, lit};
use datafusion::sql::sqlparser::ast::{
    self, Cte, LimitClause, OrderByExpr, OrderByKind, Query, SetExpr, SetOperator, SetQuantifier,
};

use super::names::folded;
use super::scope::{Capture, Column, Level, Scope};
use super::{Binder, Need, plans};
use crate::cells::UNSCALED;
use crate::error::{QueryError, Result, code};
use crate::functions::comparison::{is_own_key, key, sort_key};
use crate::functions::types::{common, scale_of};
use crate::functions::{Typed, arrays};
use crate::statement::refusal;
use crate::subplan::{is_fixed, is_random};

/// The result of a query.
#[derive(Debug, Clone)]
pub(super) struct Rows {
    pub(super) plan: LogicalPlan,
    /// Each is a column of the plan.
    pub(super) columns: Vec<Column>,
    /// The order that the rows must get where it counts. The plan has its columns, too.
    pub(super) order: Vec<SortKey>,
}

#[derive(Debug, Clone)]
pub(super) struct SortKey {
    pub(super) value: Typed,
    pub(super) is_ascending: bool,
    pub(super) has_nulls_first: bool,
}

/// A query that `WITH` has named.
pub(super) struct CommonTable {
    pub(super) name: String,
    pub(super) rows: Rows,
    /// The number of subqueries around it.
    pub(super) captures: usize,
    pub(super) is_used: bool,
}

impl SortKey {
    pub(super) fn new(value: Typed, written: &OrderByExpr) -> Self {
        let is_ascending = written.options.asc.unwrap_or(true);
        Self { value, is_ascending, has_nulls_first: written.options.nulls_first.unwrap_or(!is_ascending) }
    }

    pub(super) fn expr(&self) -> SortExpr {
        sort_key(self.value.clone()).expr.sort(self.is_ascending, self.has_nulls_first)
    }
}

impl Rows {
    pub(super) const fn unordered(plan: LogicalPlan, columns: Vec<Column>) -> Self {
        Self { plan, columns, order: Vec::new() }
    }

    pub(super) fn values(&self) -> Vec<Typed> {
        self.columns.iter().map(|column| column.value.clone()).collect()
    }
}

impl Binder<'_> {
    pub(super) fn query(&mut self, query: &Query) -> Result<Rows> {
        if !query.locks.is_empty() {
            return Err(QueryError::new(code::READ_ONLY, "cannot lock rows: queries only read"));
        }
        let outer_tables = self.common_tables.len();
        for (table, is_recursive) in
            query.with.iter().flat_map(|with| with.cte_tables.iter().map(|table| (table, with.recursive)))
        {
            let rows = if is_recursive { self.recursive(table)? } else { self.query(&table.query)? };
            let mut rows = Rows { columns: Scope::of("", rows.columns, Some(&table.alias))?.columns, ..rows };
            if self.known.kept.contains(&folded(&table.alias.name)) && is_fixed(&rows.plan) {
                rows.plan =
                    self.unnested(plans::unit(), rows.plan, Capture { depth: 0, values: Vec::new() }, false)?;
            }
            self.name_table(table, rows);
        }
        let order = match query.order_by.as_ref().map(|order| &order.kind) {
            Some(OrderByKind::Expressions(order)) => &order[..],
            Some(all) => return Err(QueryError::unsupported(format!("ORDER BY {all:?}"))),
            None => &[],
        };
        let mut rows = match &*query.body {
            SetExpr::Select(select) => {
                self.within(Level::default(), |binder| binder.select(select, order))?
            }
            other if order.is_empty() => self.body(other)?,
            other => {
                let rows = self.body(other)?;
                let level =
                    Level { outputs: rows.columns.clone(), ..Level::of_clause(Scope::default(), "ORDER BY") };
                let order = self.within(level, |binder| binder.order(order))?;
                self.projected(rows.plan, rows.columns, order)?
            }
        };
        rows.plan = self.limited(query, &rows)?;
        self.common_tables.truncate(outer_tables);
        Ok(rows)
    }

    /// A plan with only these columns, and those of this order.
    pub(super) fn projected(
        &mut self,
        plan: LogicalPlan,
        mut columns: Vec<Column>,
        mut order: Vec<SortKey>,
    ) -> Result<Rows> {
        let (mut exprs, written) = (Vec::new(), columns.clone());
        for column in &mut columns {
            column.value = self.computed(&column.name, &column.value, &mut exprs);
        }
        for key in &mut order {
            key.value = match written.iter().position(|column| column.value.expr == key.value.expr) {
                Some(index) => columns[index].value.clone(),
                None => self.computed("order", &key.value, &mut exprs),
            };
        }
        let plan = self.join_aggregates(plan, &mut exprs)?;
        Ok(Rows { plan: plans::project(plan, exprs)?, columns, order })
    }

    pub(super) fn sorted(&self, plan: LogicalPlan, order: &[SortKey]) -> Result<LogicalPlan> {
        if order.is_empty() {
            return Ok(plan);
        }
        let expr = order.iter().map(SortKey::expr).collect();
        Ok(LogicalPlan::Sort(datafusion::logical_expr::Sort { expr, input: plan.into(), fetch: None }))
    }

    fn name_table(&mut self, table: &Cte, rows: Rows) {
        let name = folded(&table.alias.name);
        self.common_tables.push(CommonTable { name, rows, captures: self.captures.len(), is_used: false });
    }

    /// The rows of the query that `WITH` has given this name, with columns of their own.
    pub(super) fn common_table(&mut self, name: &str) -> Result<Option<Rows>> {
        let Some(table) = self.common_tables.iter_mut().rfind(|table| table.name == name) else {
            return Ok(None);
        };
        // A query runs once for each use, unless that would give other rows.
        if std::mem::replace(&mut table.is_used, true)
            && !self.known.kept.contains(name)
            && is_random(&table.rows.plan)
        {
            return self.needs(Need::Kept(name.to_owned()));
        }
        if table.captures < self.captures.len() && !is_fixed(&table.rows.plan) {
            return Err(QueryError::unsupported(format!(
                "a subquery of {name}, which is recursive or refers to columns of an outer query,"
            )));
        }
        let Rows { plan, columns, order } = table.rows.clone();
        self.projected(plan, columns, order).map(Some)
    }

    fn recursive(&mut self, table: &Cte) -> Result<Rows> {
        let query = &table.query;
        let SetExpr::SetOperation { left, op: SetOperator::Union, set_quantifier, right } = &*query.body
        else {
            return self.query(query);
        };
        if query.with.is_some() || query.order_by.is_some() || query.limit_clause.is_some() {
            return self.query(query);
        }
        let first = self.body(left)?;
        let named = Scope::of("", first.columns.clone(), Some(&table.alias))?.columns;
        let mut types: Vec<DataType> = named.iter().map(|column| column.value.data_type.clone()).collect();
        loop {
            let name = self.fresh(&folded(&table.alias.name));
            let start = self.converted(first.clone(), &types)?;
            let fields = start
                .plan
                .schema()
                .fields()
                .iter()
                .map(|field| Field::new(field.name(), field.data_type().clone(), true));
            let work = CteWorkTable::new(&name, Arc::new(Schema::new(fields.collect::<Vec<_>>())));
            let plan = LogicalPlanBuilder::scan(
                datafusion::common::TableReference::bare(&*name),
                provider_as_source(Arc::new(work)),
                None,
            )?;
            let columns = named
                .iter()
                .zip(start.values())
                .map(|(column, value)| Column { name: column.name.clone(), value });
            self.name_table(table, Rows::unordered(plan.build()?, columns.collect()));
            let next = self.body(right)?;
            if !self.common_tables.pop().is_some_and(|table| table.is_used) {
                return self.combined(first, SetOperator::Union, *set_quantifier == SetQuantifier::All, next);
            }
            check_widths(&first, &next)?;
            // The scale of a product would grow with each round.
            let widened = |(own, next): (&DataType, Typed)| match common(own, &next.data_type)
                .filter(|_| !next.is_untyped())
            {
                Some(wider) if scale_of(&wider) > scale_of(own) => {
                    DataType::Decimal128(UNSCALED, scale_of(own).max(16))
                }
                Some(_)
                    if matches!(own, DataType::Decimal128(UNSCALED, _)) && !next.data_type.is_floating() =>
                {
                    own.clone()
                }
                wider => wider.unwrap_or_else(|| own.clone()),
            };
            let wider: Vec<DataType> = types.iter().zip(next.values()).map(widened).collect();
            if wider != std::mem::replace(&mut types, wider.clone()) {
                continue;
            }
            let next = self.converted(next, &types)?;
            let plan = LogicalPlanBuilder::from(start.plan).to_recursive_query(
                name,
                next.plan,
                *set_quantifier != SetQuantifier::All,
            )?;
            return Ok(Rows::unordered(plan.build()?, start.columns));
        }
    }

    /// The rows with these types, and no other columns.
    fn converted(&mut self, rows: Rows, types: &[DataType]) -> Result<Rows> {
        let cast = |(Column { name, value }, to)| Ok(Column { name, value: self.context.cast(value, to)? });
        let columns = rows.columns.into_iter().zip(types).map(cast).collect::<Result<_>>()?;
        self.projected(rows.plan, columns, Vec::new())
    }

    fn body(&mut self, body: &SetExpr) -> Result<Rows> {
        match body {
            SetExpr::Select(select) => self.within(Level::default(), |binder| binder.select(select, &[])),
            SetExpr::Query(query) => self.query(query),
            SetExpr::Values(values) => {
                self.within(Level::of_clause(Scope::default(), "VALUES"), |binder| binder.values(values, &[]))
            }
            SetExpr::SetOperation { left, op, set_quantifier, right } => {
                let (left, mut right) = (self.body(left)?, self.body(right)?);
                let mut left = left;
                if let SetQuantifier::ByName | SetQuantifier::AllByName | SetQuantifier::DistinctByName =
                    set_quantifier
                {
                    left =
                        self.with_columns_of(left.clone(), &[left.columns, right.columns.clone()].concat())?;
                    right = self.with_columns_of(right, &left.columns)?;
                }
                self.combined(
                    left,
                    *op,
                    matches!(set_quantifier, SetQuantifier::All | SetQuantifier::AllByName),
                    right,
                )
            }
            other => Err(refusal(other.to_string().split(' ').next().unwrap_or_default())),
        }
    }

    /// For `UNION BY NAME`: a column for each of these names, which is null if the rows lack it.
    fn with_columns_of(&mut self, rows: Rows, wanted: &[Column]) -> Result<Rows> {
        let mut columns: Vec<Column> = Vec::new();
        for Column { name, .. } in wanted {
            let own =
                rows.columns.iter().find(|column| column.name == *name).map(|column| column.value.clone());
            if columns.iter().all(|column| column.name != *name) {
                columns
                    .push(Column { name: name.clone(), value: own.unwrap_or_else(|| Typed::untyped(None)) });
            }
        }
        self.projected(rows.plan, columns, Vec::new())
    }

    /// The first columns get these `types`.
    pub(super) fn values(&mut self, values: &ast::Values, types: &[DataType]) -> Result<Rows> {
        let mut columns = vec![Vec::new(); values.rows.first().map_or(0, |row| row.content.len())];
        for row in &values.rows {
            if row.content.len() != columns.len() || columns.is_empty() {
                return Err(QueryError::new(code::SYNTAX, "VALUES lists must all be the same length"));
            }
            for (column, value) in columns.iter_mut().zip(&row.content) {
                column.push(self.expr(value)?);
            }
        }
        // DataFusion's own node takes only constants.
        let (mut lists, mut named) = (Vec::new(), Vec::new());
        for (index, values) in columns.into_iter().enumerate() {
            let values = match types.get(index) {
                Some(to) => {
                    values.into_iter().map(|value| self.context.cast(value, to)).collect::<Result<_>>()?
                }
                None => self.context.unify(values, "VALUES")?,
            };
            let name = format!("column{}", index + 1);
            let own = self.fresh(&name);
            named.push(Column { name, value: values[0].with_expr(ident(&own)) });
            lists.push((own, arrays::array(values).expr));
        }
        Ok(Rows::unordered(plans::unnest(plans::unit(), lists, false)?, named))
    }

    /// `INTERSECT` and `EXCEPT` count the rows of each side in the groups of a union, where nulls are equal.
    fn combined(&mut self, left: Rows, operator: SetOperator, is_all: bool, right: Rows) -> Result<Rows> {
        check_widths(&left, &right)?;
        let (mut exprs, mut columns) = ([Vec::new(), Vec::new()], Vec::new());
        for (own, other) in left.columns.into_iter().zip(right.columns) {
            let values = self.context.unify(vec![own.value, other.value], &operator.to_string())?;
            let value = self.computed(&own.name, &values[0], &mut exprs[0]);
            exprs[1].push(values[1].expr.clone().alias(value.expr.to_string()));
            columns.push(Column { name: own.name, value });
        }
        let sides = [self.fresh("left"), self.fresh("right")];
        let (mut inputs, mut order) = (Vec::new(), Vec::new());
        // The parts of `UNION ALL` keep their orders, by their number and that of each row.
        let is_ordered = operator == SetOperator::Union && is_all && left.order.len() + right.order.len() > 0;
        for (name, data_type) in sides.iter().zip([DataType::Int64, DataType::UInt64]).filter(|_| is_ordered)
        {
            order.push(SortKey {
                value: Typed::new(ident(name), data_type),
                is_ascending: true,
                has_nulls_first: false,
            });
        }
        let parts = [(left.plan, left.order), (right.plan, right.order)];
        for (index, ((mut plan, own_order), mut exprs)) in parts.into_iter().zip(exprs).enumerate() {
            if is_ordered {
                let number;
                (plan, number) = self.numbered(plan, "row_number", &[], &own_order)?;
                exprs.extend([lit(index as i64).alias(&sides[0]), number.alias(&sides[1])]);
            }
            let tags = sides.iter().enumerate().map(|(side, name)| lit(i64::from(side == index)).alias(name));
            exprs.extend(tags.filter(|_| operator != SetOperator::Union));
            inputs.push(Arc::new(plans::project(plan, exprs)?));
        }
        let rows = Rows { plan: LogicalPlan::Union(Union::try_new(inputs)?), columns, order };
        if operator == SetOperator::Union {
            return if is_all { Ok(rows) } else { self.distinct(rows, Vec::new()) };
        }
        let counts = [self.fresh("count"), self.fresh("count")];
        let mut rows = self.distinct(
            rows,
            sides.iter().zip(&counts).map(|(side, count)| sum(ident(side)).alias(count)).collect(),
        )?;
        let [left, right] = counts.map(ident);
        let copies = match (operator, is_all) {
            (SetOperator::Intersect, _) => plans::when(left.clone().lt(right.clone()), left, Some(right)),
            (_, true) => left - right,
            (_, false) => plans::when(right.eq(lit(0i64)), left, Some(lit(0i64))),
        };
        rows.plan = plans::filter(rows.plan, vec![copies.clone().gt(lit(0i64))])?;
        if is_all {
            let series = self
                .context
                .apply("generate_series", vec![Typed::constant(1i64), Typed::new(copies, DataType::Int64)])?;
            rows.plan = plans::unnest(rows.plan, vec![(self.fresh("copy"), series.expr)], false)?;
        }
        Ok(rows)
    }

    /// Each row once, with these aggregates. The keys of the order must be among the columns.
    pub(super) fn distinct(&mut self, mut rows: Rows, mut aggregates: Vec<Expr>) -> Result<Rows> {
        let (mut keys, mut computed) = (Vec::new(), Vec::new());
        for Column { name, value } in &mut rows.columns {
            if is_own_key(&value.data_type) {
                keys.push(value.expr.clone());
                continue;
            }
            keys.push(self.computed("key", &key(value.clone()), &mut computed).expr);
            let first = self.computed(
                name,
                &value.with_expr(first_value(value.expr.clone(), Vec::new())),
                &mut aggregates,
            );
            rows.order
                .iter_mut()
                .filter(|key| key.value.expr == value.expr)
                .for_each(|key| key.value = first.clone());
            *value = first;
        }
        Ok(Rows { plan: plans::aggregate(plans::extend(rows.plan, computed)?, keys, aggregates)?, ..rows })
    }

    fn limited(&mut self, query: &Query, rows: &Rows) -> Result<LogicalPlan> {
        let (limit, offset) = match &query.limit_clause {
            Some(LimitClause::LimitOffset { limit, offset, limit_by }) if limit_by.is_empty() => {
                (limit.as_ref(), offset.as_ref().map(|offset| &offset.value))
            }
            Some(other) => return Err(QueryError::unsupported(other.to_string().trim())),
            None => (None, None),
        };
        let (skip, mut count) = (self.count(offset)?.unwrap_or(0), self.count(limit)?);
        let mut plan = rows.plan.clone();
        if let Some(fetch) = &query.fetch {
            if fetch.percent {
                return Err(QueryError::unsupported(fetch));
            }
            count = if fetch.quantity.is_some() { self.count(fetch.quantity.as_ref())? } else { Some(1) };
            if let Some(count) = count.take_if(|count| fetch.with_ties && *count > 0) {
                let (ranked, rank) = self.numbered(plan, "rank", &[], &rows.order)?;
                plan = plans::filter(ranked, vec![rank.lt_eq(lit((skip + count) as u64))])?;
            }
        }
        if skip == 0 && count.is_none() {
            return Ok(plan);
        }
        // DataFusion drops a sort below an offset without a limit, if another sort follows.
        if count.is_none() && !rows.order.is_empty() {
            let (numbered, number) = self.numbered(plan, "row_number", &[], &rows.order)?;
            return plans::filter(numbered, vec![number.gt(lit(skip as u64))]);
        }
        let (plan, deferred) = super::models::defer_calls(plan, &rows.order)?;
        let plan = plans::limit(self.sorted(plan, &rows.order)?, skip, count)?;
        if deferred.is_empty() { Ok(plan) } else { plans::project(plan, deferred) }
    }

    /// A number of rows; `None` for null.
    pub(super) fn count(&mut self, written: Option<&ast::Expr>) -> Result<Option<usize>> {
        let Some(written) = written else { return Ok(None) };
        let count = self.constant(written, &DataType::Int64)?.literal_integer();
        // DataFusion adds two of them.
        let count = count.map(|count| usize::try_from(count.min(i64::MAX / 4))).transpose();
        count.map_err(|_| QueryError::new(code::DATA, "a number of rows must not be negative"))
    }
}

fn check_widths(left: &Rows, right: &Rows) -> Result<()> {
    let message = "each query of a UNION, INTERSECT or EXCEPT must have the same number of columns";
    (left.columns.len() == right.columns.len())
        .then_some(())
        .ok_or_else(|| QueryError::new(code::SYNTAX, message))
}
