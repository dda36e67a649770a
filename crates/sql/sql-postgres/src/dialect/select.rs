//! One `SELECT`: its list, its groups and its order, and the nodes that compute them one after the other.

use datafusion::functions::math::expr_fn::random;
use datafusion::functions_aggregate::expr_fn::{count, first_value};
use datafusion::logical_expr::{Aggregate, Expr, GroupingSet, LogicalPlan, ident, lit};
use datafusion::sql::sqlparser::ast::{
    self, Distinct, GroupByExpr, Ident, OrderByExpr, Select, SelectItem, SelectItemQualifiedWildcardKind,
    Value,
};

use super::names::{bare, column_name, folded, parts};
use super::query::{Rows, SortKey};
use super::scope::{Column, Level, find};
use super::windows::order_windows;
use super::{Binder, plans};
use crate::error::{QueryError, Result, code};
use crate::functions::comparison::{is_own_key, key};
use crate::functions::{Typed, arrays};
use crate::statement::refusal;

/// As in PostgreSQL.
const GROUPING_SETS_MAX: usize = 4096;

/// The values of `GROUP BY`, and the sets of their indexes.
struct Grouping {
    values: Vec<Typed>,
    sets: Vec<Vec<usize>>,
}

impl Binder<'_> {
    pub(super) fn select(&mut self, select: &Select, order: &[OrderByExpr]) -> Result<Rows> {
        check_clauses(select)?;
        let from = self.from(&select.from)?;
        *self.level() = Level {
            order: from.order,
            named_windows: select.named_window.clone(),
            ..Level::of_clause(from.scope, "WHERE")
        };
        let terms = self.condition_terms(select.selection.as_ref(), "WHERE")?;
        let mut plan = self.filtered(from.plan, terms)?;
        plan = self.group_window(plan, &select.group_by)?;
        self.level().plain_clause = None;

        let mut columns = Vec::new();
        for item in &select.projection {
            columns.extend(self.item(item)?);
        }
        self.level().outputs.clone_from(&columns);
        let grouping = self.grouping(&select.group_by)?;
        let mut having = self.condition_terms(select.having.as_ref(), "HAVING")?;
        let mut qualify = self.condition_terms(select.qualify.as_ref(), "QUALIFY")?;
        let mut order = self.order(order)?;
        let mut distinct_on = match &select.distinct {
            Some(Distinct::On(values)) => {
                values.iter().map(|value| self.output_or_expr(value)).collect::<Result<_>>()?
            }
            _ => Vec::new(),
        };
        let Level { aggregates, mut windows, mut sets, order: mut input_order, .. } =
            std::mem::take(self.level());

        let is_distinct = !matches!(select.distinct, None | Some(Distinct::All));
        if grouping.is_some() || !aggregates.is_empty() || select.having.is_some() {
            let grouping =
                grouping.unwrap_or_else(|| Grouping { values: Vec::new(), sets: vec![Vec::new()] });
            plan = expand(
                plan,
                &mut sets,
                &grouping.values.iter().map(|value| &value.expr).collect::<Vec<_>>(),
            )?;
            let values = columns
                .iter_mut()
                .map(|column| &mut column.value)
                .chain(order.iter_mut().map(|key| &mut key.value));
            let later = values
                .chain(&mut distinct_on)
                .map(|value| &mut value.expr)
                .chain(&mut having)
                .chain(&mut qualify);
            let later = later.chain(windows.iter_mut().chain(&mut sets).map(|(_, call)| call));
            plan = self.grouped(plan, grouping, aggregates, later.collect())?;
            plan = self.filtered(plan, having)?;
            input_order.clear();
        }
        order_windows(&mut windows, &input_order);
        if order.is_empty() && !is_distinct && sets.is_empty() {
            order.clone_from(&input_order);
        }
        windows.iter_mut().try_for_each(|(_, call)| self.order_by_arrival(call, &mut plan))?;
        plan = self.windowed(plan, windows)?;
        plan = self.filtered(plan, qualify)?;
        let all: Vec<Expr> = sets.iter().map(|(name, _)| ident(name)).collect();
        plan = expand(plan, &mut sets, &all.iter().collect::<Vec<_>>())?;

        if !distinct_on.is_empty() {
            // The order may begin with the values in any order, and then chooses the row of each group.
            let is_among = |key: &&SortKey| distinct_on.iter().any(|value| value.expr == key.value.expr);
            let leading: Vec<_> = order.iter().take_while(is_among).collect();
            let is_leading = |value: &Typed| leading.iter().any(|key| key.value.expr == value.expr);
            if leading.len() < order.len() && !distinct_on.iter().all(is_leading) {
                return Err(QueryError::new(
                    code::INVALID,
                    "SELECT DISTINCT ON expressions must match initial ORDER BY expressions",
                ));
            }
            let mut choice = [&order[leading.len()..], &input_order].concat();
            if let Some(key) = choice.last()
                && let Some(offset) = self.offset_for(&key.value.expr, &mut plan)?
            {
                let value = Typed::new(offset, datafusion::arrow::datatypes::DataType::Int64);
                choice.push(SortKey { value, ..key.clone() });
            }
            let (numbered, number) = self.numbered(plan, "row_number", &distinct_on, &choice)?;
            plan = plans::filter(numbered, vec![number.eq(lit(1u64))])?;
        } else if is_distinct {
            if !order.iter().all(|key| columns.iter().any(|column| column.value.expr == key.value.expr)) {
                return Err(QueryError::new(
                    code::INVALID,
                    "for SELECT DISTINCT, ORDER BY expressions must appear in select list",
                ));
            }
            let rows = self.projected(plan, columns, order)?;
            return self.distinct(rows, Vec::new());
        }
        self.projected(plan, columns, order)
    }

    fn item(&mut self, item: &SelectItem) -> Result<Vec<Column>> {
        let (name, value) = match item {
            SelectItem::Wildcard(_) => return Ok(self.level().scope.columns.clone()),
            SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) => {
                return self.columns_of(&parts(name));
            }
            SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::Expr(record), _) => {
                return Ok(arrays::fields(&self.expr(record)?)
                    .into_iter()
                    .map(|(name, value)| Column { name, value })
                    .collect());
            }
            SelectItem::ExprWithAlias { alias, .. } if alias.quote_style == Some('\'') => {
                return Err(QueryError::new(
                    code::SYNTAX,
                    format!(
                        "syntax error at {alias}: use || to concatenate strings, and double quotes for an identifier"
                    ),
                ));
            }
            SelectItem::ExprWithAlias { expr, alias } => (self.spelling(alias), self.expr(expr)?),
            SelectItem::UnnamedExpr(expr) => {
                let name = match bare(expr) {
                    ast::Expr::Identifier(name) => self.spelling(name),
                    ast::Expr::CompoundIdentifier(names) if let Some(name) = names.last() => {
                        self.spelling(name)
                    }
                    other => column_name(other).map_or_else(|| "?column?".to_owned(), |(name, _)| name),
                };
                (name, self.expr(expr)?)
            }
            SelectItem::ExprWithAliases { .. } => return Err(QueryError::unsupported(item)),
        };
        Ok(vec![Column { name, value }])
    }

    /// A name without quotes is spelt as the column that has it, such as `userId`.
    fn spelling(&mut self, name: &Ident) -> String {
        let columns = &self.level().scope.columns;
        let lower = folded(name);
        let alike = || {
            columns
                .iter()
                .position(|column| name.quote_style.is_none() && column.name.to_lowercase() == lower)
        };
        find(columns, name)
            .unwrap_or_else(|_| alike())
            .map_or_else(|| lower.clone(), |index| columns[index].name.clone())
    }

    pub(super) fn order(&mut self, order: &[OrderByExpr]) -> Result<Vec<SortKey>> {
        let mut keys: Vec<SortKey> = Vec::new();
        for written in order {
            let value = self.output_or_expr(&written.expr)?;
            self.note_order(&value);
            if keys.iter().all(|key| key.value.expr != value.expr) {
                keys.push(SortKey::new(value, written));
            }
        }
        Ok(keys)
    }

    /// A number or a name alone stands for a column of the select list.
    fn output_or_expr(&mut self, written: &ast::Expr) -> Result<Typed> {
        let outputs = &self.level().outputs;
        let index = match bare(written) {
            ast::Expr::Identifier(name) => find(outputs, name)?,
            ast::Expr::Value(value) if let Value::Number(digits, _) = &value.value => {
                let index = digits
                    .parse::<usize>()
                    .ok()
                    .and_then(|number| number.checked_sub(1))
                    .filter(|index| *index < outputs.len());
                Some(index.ok_or_else(|| {
                    QueryError::new(code::INVALID, format!("position {digits} is not in select list"))
                })?)
            }
            _ => None,
        };
        index.map(|index| Ok(outputs[index].value.clone())).unwrap_or_else(|| self.expr(written))
    }

    fn grouping(&mut self, written: &GroupByExpr) -> Result<Option<Grouping>> {
        let mut grouping = Grouping { values: Vec::new(), sets: vec![Vec::new()] };
        let elements = match written {
            GroupByExpr::Expressions(elements, modifiers) if modifiers.is_empty() => elements,
            GroupByExpr::All(modifiers) if modifiers.is_empty() => {
                let level = self.level();
                let outputs = level.outputs.iter().map(|column| column.value.clone());
                let plain: Vec<_> = outputs
                    .filter(|value| {
                        !uses(&value.expr, &level.aggregates) && !uses(&value.expr, &level.windows)
                    })
                    .collect();
                grouping.sets[0] = plain.into_iter().map(|value| grouping.index(value)).collect();
                return Ok(Some(grouping));
            }
            other => return Err(QueryError::unsupported(other)),
        };
        for element in elements {
            let sets = self.grouping_sets(element, &mut grouping)?;
            if sets.len() * grouping.sets.len() > GROUPING_SETS_MAX {
                return Err(QueryError::new(
                    code::LIMIT,
                    format!("GROUP BY exceeds the maximum of {GROUPING_SETS_MAX} grouping sets"),
                ));
            }
            grouping.sets = grouping
                .sets
                .iter()
                .flat_map(|before| sets.iter().map(move |set| [&before[..], set].concat()))
                .collect();
        }
        let level = self.level();
        if let Some(end) = level.group_window.as_ref().and_then(|window| window.session_end()) {
            let index = grouping.index(end);
            grouping.sets.iter_mut().for_each(|set| set.push(index));
        }
        if grouping
            .values
            .iter()
            .any(|value| uses(&value.expr, &level.aggregates) || uses(&value.expr, &level.windows))
        {
            return Err(QueryError::new(
                code::GROUPING,
                "aggregate and window functions are not allowed in GROUP BY",
            ));
        }
        Ok((!elements.is_empty()).then_some(grouping))
    }

    fn grouping_sets(&mut self, element: &ast::Expr, grouping: &mut Grouping) -> Result<Vec<Vec<usize>>> {
        let mut indexes = |binder: &mut Self, values: &[ast::Expr]| {
            let index = |written: &ast::Expr| {
                // Here the name of a column comes before that of the select list.
                let is_column = matches!(bare(written), ast::Expr::Identifier(name) if find(&binder.level().scope.columns, name) != Ok(None));
                Ok(grouping.index(if is_column {
                    binder.expr(written)?
                } else {
                    binder.output_or_expr(written)?
                }))
            };
            values.iter().map(index).collect::<Result<Vec<usize>>>()
        };
        let (ast::Expr::Rollup(lists) | ast::Expr::Cube(lists) | ast::Expr::GroupingSets(lists)) = element
        else {
            let values = if let ast::Expr::Tuple(values) = element {
                &values[..]
            } else {
                std::slice::from_ref(element)
            };
            return Ok(vec![indexes(self, values)?]);
        };
        let lists = lists.iter().map(|values| indexes(self, values)).collect::<Result<Vec<_>>>()?;
        Ok(match element {
            ast::Expr::Rollup(_) => (0..=lists.len()).rev().map(|length| lists[..length].concat()).collect(),
            ast::Expr::Cube(_) => {
                let chosen = |bits: usize| {
                    lists
                        .iter()
                        .enumerate()
                        .filter(move |(index, _)| bits.checked_shr(*index as u32).unwrap_or(0) & 1 == 1)
                };
                (0..1usize << lists.len().min(13))
                    .rev()
                    .map(|bits| chosen(bits).flat_map(|(_, list)| list.clone()).collect())
                    .collect()
            }
            _ => lists,
        })
    }

    /// Groups the rows, and makes the expressions of `later` use the columns of the groups.
    fn grouped(
        &mut self,
        input: LogicalPlan,
        grouping: Grouping,
        calls: Vec<(String, Expr)>,
        later: Vec<&mut Expr>,
    ) -> Result<LogicalPlan> {
        let (mut computed, mut aggregates) = (Vec::new(), Vec::new());
        let (mut keys, mut shown) = (Vec::new(), Vec::new());
        for value in &grouping.values {
            let mut key = key(value.clone());
            if grouping.sets.len() > 1 {
                if value.literal().is_some() {
                    return Err(QueryError::unsupported(
                        "a constant among the keys of several grouping sets",
                    ));
                }
                // DataFusion assumes that a key which is constant or sorted stays so when sets replace it by null.
                if !self.context.is_view {
                    key.expr = plans::when(random().lt(lit(2.0)), key.expr, None);
                }
            }
            let name = value.expr.try_as_col().and_then(|column| column.name.rsplit_once('#'));
            let key = self.computed(name.map_or("expression", |(name, _)| name), &key, &mut computed).expr;
            shown.push(if is_own_key(&value.data_type) {
                key.clone()
            } else {
                let first = self.computed(
                    "first",
                    &value.with_expr(first_value(value.expr.clone(), Vec::new())),
                    &mut aggregates,
                );
                // A set without this key has null for it.
                plans::when(key.clone().is_not_null(), first.expr, None)
            });
            keys.push(key);
        }
        let index_of = |expr: &Expr| grouping.values.iter().position(|value| value.expr == *expr);
        for (name, mut call) in calls {
            if let Expr::AggregateFunction(call) = &mut call
                && call.func.name() == "grouping"
            {
                let wrong =
                    || QueryError::new(code::GROUPING, "arguments to GROUPING must be grouping expressions");
                call.params.args = call
                    .params
                    .args
                    .iter()
                    .map(|value| Ok(keys[index_of(value).ok_or_else(wrong)?].clone()))
                    .collect::<Result<_>>()?;
            }
            aggregates.push(call.alias(name));
        }

        let is_in_all_sets = |expr: &Expr| {
            index_of(expr).is_some_and(|index| grouping.sets.iter().all(|set| set.contains(&index)))
        };
        let keyed = self.keys.iter().filter(|(key, _)| key.iter().all(is_in_all_sets));
        let determined = Vec::from_iter(keyed.flat_map(|(_, columns)| columns.clone()));
        for expr in later {
            *expr = plans::replace(std::mem::take(expr), &mut |part| match (part, index_of(part)) {
                (Expr::Literal(..), _) => Ok(None),
                (_, Some(index)) => Ok(Some(shown[index].clone())),
                (Expr::Column(column), None) if determined.contains(part) => {
                    let name = format!("{} of group", column.name);
                    let call = first_value(part.clone(), Vec::new()).alias(&name);
                    aggregates.extend((!aggregates.contains(&call)).then_some(call));
                    Ok(Some(ident(name)))
                }
                (Expr::Column(column), None) if input.schema().has_column(column) => {
                    let name = column.name.rsplit_once('#').map_or("", |(name, _)| name);
                    let message = format!(
                        "column \"{name}\" must appear in the GROUP BY clause or be used in an aggregate function"
                    );
                    Err(QueryError::new(code::GROUPING, message))
                }
                _ => Ok(None),
            })?;
        }
        if aggregates.is_empty() && (keys.is_empty() || grouping.sets.len() > 1) {
            aggregates.push(count(lit(1i64)).alias(self.fresh("count")));
        }
        if grouping.sets.len() > 1 {
            let set = |indexes: &Vec<usize>| {
                (0..keys.len())
                    .filter(|index| indexes.contains(index))
                    .map(|index| keys[index].clone())
                    .collect()
            };
            keys =
                vec![Expr::GroupingSet(GroupingSet::GroupingSets(grouping.sets.iter().map(set).collect()))];
        }

        let is_grouping =
            |part: &Expr| matches!(part, Expr::AggregateFunction(call) if call.func.name() == "grouping");
        let has_grouping = aggregates.iter().any(|call| plans::contains(call, &is_grouping));
        let plan = plans::aggregate(plans::extend(input, computed)?, keys, aggregates)?;
        if !has_grouping || grouping.sets.len() == 1 {
            return Ok(plan);
        }

        // DataFusion removes this column when it resolves `grouping()`, so later nodes must not name it.
        let columns = plan
            .schema()
            .columns()
            .into_iter()
            .filter(|column| column.name != Aggregate::INTERNAL_GROUPING_ID);
        plans::project(plan, columns.map(Expr::Column).collect())
    }
}

impl Grouping {
    fn index(&mut self, value: Typed) -> usize {
        self.values.iter().position(|known| known.expr == value.expr).unwrap_or_else(|| {
            self.values.push(value);
            self.values.len() - 1
        })
    }
}

/// Whether an expression has the result of one of these calls.
fn uses(expr: &Expr, calls: &[(String, Expr)]) -> bool {
    expr.column_refs().iter().any(|column| calls.iter().any(|(name, _)| *name == column.name))
}

/// Makes the rows of those functions whose results these expressions have, and takes them out of `sets`.
fn expand(mut plan: LogicalPlan, sets: &mut Vec<(String, Expr)>, exprs: &[&Expr]) -> Result<LogicalPlan> {
    if !exprs.iter().any(|expr| uses(expr, sets)) {
        return Ok(plan);
    }
    // A function within another one goes first.
    while !sets.is_empty() {
        let (later, now) = sets.iter().cloned().partition(|(_, list)| uses(list, sets));
        (plan, *sets) = (plans::unnest(plan, now, false)?, later);
    }
    Ok(plan)
}

/// The parser also knows the clauses of other databases.
fn check_clauses(select: &Select) -> Result<()> {
    if select.into.is_some() {
        return Err(refusal("into"));
    }
    let has_others = select.top.is_some()
        || select.exclude.is_some()
        || select.prewhere.is_some()
        || select.lateral_views.len()
            + select.connect_by.len()
            + select.cluster_by.len()
            + select.distribute_by.len()
            + select.sort_by.len()
            > 0;
    if has_others { Err(QueryError::unsupported(format!("a clause of {select}"))) } else { Ok(()) }
}
