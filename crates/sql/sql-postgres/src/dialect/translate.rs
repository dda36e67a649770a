//! Rewrites PostgreSQL's expressions into those that have the same meaning in DataFusion.

use std::mem::replace;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Array, BinaryOperator as Op, CharacterLength, DataType, DateTimeField, DuplicateTreatment,
    ExactNumberInfo, Expr, FunctionArgumentClause, FunctionArguments, GroupByExpr, Ident, LimitClause,
    ObjectName, OrderByExpr, OrderByOptions, Query, Select, SelectItem, SetExpr, SetOperator, SetQuantifier,
    Statement, TableFactor, TimezoneInfo, UnaryOperator, Value, VisitorMut,
};

use super::functions::{self as own};
use super::syntax::{
    self, HIDDEN_QUOTE, array_items, binary, call, cast, expressions, folded, is_long, last_name, null,
    number, text, text_of, too_complex,
};
use super::{calculations, format, from, json, series, subqueries, using};
use crate::error::{QueryError, Result, code};
use crate::settings::{SERVER_VERSION, Settings};
use crate::statement::refusal;
use crate::walk::walk;

/// Operators within each other. DataFusion's time for a plan grows faster than that.
const DEPTH_MAX: usize = 1000;

/// Items of a list that each become a level of an expression, or get a copy of one.
const EXPANDED_MAX: usize = 50;

/// Functions that DataFusion has under another name.
const RENAMED: [(&str, &str); 7] = [
    ("ceiling", "ceil"),
    ("every", "bool_and"),
    ("sign", "signum"),
    ("variance", "var_samp"),
    ("jsonb_typeof", json::TYPE),
    ("json_array_length", json::LENGTH),
    ("jsonb_array_length", json::LENGTH),
];

struct Translator<'a> {
    settings: &'a Settings,
    is_about_catalog: bool,
    depth: usize,
    moved: Vec<from::MovedColumn>,
}

pub(crate) fn translate(
    statement: &mut Statement,
    settings: &Settings,
    is_about_catalog: bool,
) -> Result<()> {
    syntax::replace_in_texts(statement, "'", HIDDEN_QUOTE);
    let flow = walk(statement, &mut Translator { settings, is_about_catalog, depth: 0, moved: Vec::new() });
    syntax::replace_in_texts(statement, HIDDEN_QUOTE, "'");
    flow.break_value().map_or(Ok(()), Err)
}

fn flow(result: Result<()>) -> ControlFlow<QueryError> {
    result.map_or_else(ControlFlow::Break, ControlFlow::Continue)
}

impl VisitorMut for Translator<'_> {
    type Break = QueryError;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<QueryError> {
        if matches!(
            *query.body,
            SetExpr::Insert(_) | SetExpr::Update(_) | SetExpr::Delete(_) | SetExpr::Merge(_)
        ) {
            return ControlFlow::Break(refusal(query.body.to_string().split(' ').next().unwrap_or_default()));
        }
        if counts_duplicates(&query.body) {
            let message = "EXCEPT ALL and INTERSECT ALL are not supported; leave out ALL, or number equal rows with row_number()";
            return ControlFlow::Break(QueryError::new(code::UNSUPPORTED, message));
        }
        if let Some(LimitClause::LimitOffset { limit, offset, .. }) = &mut query.limit_clause {
            for count in limit.iter_mut().chain(offset.iter_mut().map(|offset| &mut offset.value)) {
                if let Some(digits) = text_of(count).and_then(|text| text.parse::<u64>().ok()) {
                    *count = number(digits.to_string());
                }
            }
        }
        if let Some(fetch) = query.fetch.take_if(|fetch| !fetch.with_ties && !fetch.percent) {
            let offset = if let Some(LimitClause::LimitOffset { offset, .. }) = query.limit_clause.take() {
                offset
            } else {
                None
            };
            let limit = Some(fetch.quantity.unwrap_or_else(|| number("1")));
            query.limit_clause = Some(LimitClause::LimitOffset { limit, offset, limit_by: Vec::new() });
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<QueryError> {
        if select.into.is_some() {
            return ControlFlow::Break(refusal("into"));
        }
        super::names::name_after_expression(select);
        number_groups(select);
        flow(using::merge_columns(select))?;
        flow(from::move_items(&mut select.from).map(|moved| self.moved.extend(moved)))
    }

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<QueryError> {
        flow(subqueries::mend(select))
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<QueryError> {
        flow(from::translate_table(table))
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<QueryError> {
        subqueries::mark_quantified(expr);
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            let message =
                format!("an expression may have {DEPTH_MAX} operators in a row; IN takes longer lists");
            return ControlFlow::Break(QueryError::new(code::LIMIT, message));
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<QueryError> {
        self.depth -= 1;
        flow(self.expression(replace(expr, null())).map(|translated| *expr = translated))
    }
}

impl Translator<'_> {
    /// The parts of the expression are translated already.
    fn expression(&self, mut expr: Expr) -> Result<Expr> {
        escape_by_backslash(&mut expr);
        Ok(match expr {
            Expr::Function(_) => self.function(expr)?,
            Expr::Cast { .. } => conversion(expr),
            Expr::CompoundIdentifier(parts) => {
                let moved = self
                    .moved
                    .iter()
                    .rfind(|moved| parts.iter().map(folded).eq(moved.written.iter().cloned()));
                moved.map_or(Expr::CompoundIdentifier(parts), |moved| Expr::Identifier(moved.name.clone()))
            }
            Expr::Subquery(query) => Expr::Subquery(subqueries::aggregated(query)?),
            // The parser takes all that follows for the right side of these two. The next two mend what that leaves.
            Expr::IsDistinctFrom(left, right) => {
                leftmost(*right, &[Op::And, Op::Or], |right| Expr::IsDistinctFrom(left, right))
            }
            Expr::IsNotDistinctFrom(left, right) => {
                leftmost(*right, &[Op::And, Op::Or], |right| Expr::IsNotDistinctFrom(left, right))
            }
            Expr::UnaryOp { op: op @ UnaryOperator::Not, expr } => {
                leftmost(*expr, &[Op::And, Op::Or], |expr| Expr::UnaryOp { op, expr })
            }
            Expr::BinaryOp { left, op: op @ Op::And, right } => {
                leftmost(*right, &[Op::Or], |right| Expr::BinaryOp { left, op, right })
            }
            Expr::SimilarTo { negated, expr, pattern, escape_char } => {
                let unsupported = || {
                    QueryError::new(code::UNSUPPORTED, "SIMILAR TO takes a literal pattern, without ESCAPE")
                };
                let pattern = text_of(&pattern).filter(|_| escape_char.is_none()).ok_or_else(unsupported)?;
                negation(negated, binary(*expr, Op::PGRegexMatch, text(format::similar(pattern))))
            }
            Expr::Like { any: true, ref pattern, .. } | Expr::ILike { any: true, ref pattern, .. }
                if !is_long(&expr) =>
            {
                let like = |item| {
                    let mut like = expr.clone();
                    if let Expr::Like { any, pattern, .. } | Expr::ILike { any, pattern, .. } = &mut like {
                        (*any, **pattern) = (false, item);
                    }
                    like
                };
                items(pattern)
                    .filter(|items| items.len() <= EXPANDED_MAX)
                    .and_then(|items| items.into_iter().map(like).reduce(|a, b| binary(a, Op::Or, b)))
                    .unwrap_or(expr)
            }
            Expr::Substring { expr, substring_from: Some(pattern), substring_for: None, .. }
                if text_of(&pattern).is_some_and(|text| text.parse::<i64>().is_err()) =>
            {
                call("array_element", [call("regexp_match", [*expr, *pattern]), number("1")])
            }
            Expr::Interval(mut interval) => {
                if let Some(written) = text_of(&interval.value) {
                    *interval.value = text(format::interval(written));
                }
                Expr::Interval(interval)
            }
            Expr::AnyOp { left, compare_op, right, .. } if subqueries::is_subquery(&right) => {
                subqueries::quantified(*left, &compare_op, *right, true)?
            }
            Expr::AllOp { left, compare_op, right } if subqueries::is_subquery(&right) => {
                subqueries::quantified(*left, &compare_op, *right, false)?
            }
            Expr::Case { case_token, end_token, operand, mut conditions, mut else_result } => {
                match_fractions(
                    conditions
                        .iter_mut()
                        .map(|when| &mut when.result)
                        .chain(else_result.as_deref_mut())
                        .collect(),
                );
                Expr::Case { case_token, end_token, operand, conditions, else_result }
            }
            Expr::TypedString(typed) => {
                conversion(cast(Expr::Value(typed.value), &typed.data_type.to_string())?)
            }
            Expr::Identifier(name) if name.quote_style.is_none() && folded(&name) == "current_schema" => {
                text("public")
            }
            Expr::AtTimeZone { timestamp, time_zone } => call(own::TIMEZONE, [*time_zone, *timestamp]),
            // DataFusion leaves out the fraction.
            Expr::Extract { field: DateTimeField::Second | DateTimeField::Seconds, expr, .. } => binary(
                call("date_part", [text("microsecond"), call(own::JUSTIFIED, [*expr])]),
                Op::Divide,
                number("1000000.0"),
            ),
            Expr::Extract { field, syntax, expr } if field != DateTimeField::Epoch => call(
                own::TO_NUMERIC,
                [Expr::Extract { field, syntax, expr: Box::new(call(own::JUSTIFIED, [*expr])) }],
            ),
            Expr::Value(value) => match value.value {
                Value::Number(digits, _) if digits.contains(['e', 'E']) => {
                    cast(text(digits), "double precision")?
                }
                Value::DollarQuotedString(quoted) => text(quoted.value),
                _ => Expr::Value(value),
            },
            Expr::BinaryOp { left, op, right } => {
                match (op, text_of(&right).and_then(array_items).filter(|path| path.len() <= EXPANDED_MAX)) {
                    (Op::Arrow, _) => call(json::MEMBER, [*left, *right]),
                    (Op::LongArrow, _) => call(json::MEMBER_TEXT, [*left, *right]),
                    (Op::HashArrow, Some(path)) => {
                        path.into_iter().fold(*left, |json, step| call(json::MEMBER, [json, literal(step)]))
                    }
                    (Op::HashLongArrow, Some(mut path)) if !path.is_empty() => {
                        let last = literal(path.pop().flatten());
                        call(
                            json::MEMBER_TEXT,
                            [
                                path.into_iter()
                                    .fold(*left, |json, step| call(json::MEMBER, [json, literal(step)])),
                                last,
                            ],
                        )
                    }
                    (Op::Question, _) => call(json::HAS_KEY, [*left, *right]),
                    (Op::AtArrow, _) if !matches!(*right, Expr::Array(_)) => {
                        call(json::CONTAINS, [*left, *right])
                    }
                    (Op::PGExp, _) => {
                        call("power", [cast(*left, "double precision")?, cast(*right, "double precision")?])
                    }
                    (op, _) => Expr::BinaryOp { left, op, right },
                }
            }
            // The planner of operators sees only comparisons.
            Expr::Between { expr, negated, low, high } if !is_long(&expr) => negation(
                negated,
                binary(binary(*expr.clone(), Op::GtEq, *low), Op::And, binary(*expr, Op::LtEq, *high)),
            ),
            Expr::AnyOp { left, compare_op: Op::Eq, right, .. } if items(&right).is_some() => {
                in_list(*left, &right, false)
            }
            Expr::AllOp { left, compare_op: Op::NotEq, right } if items(&right).is_some() => {
                in_list(*left, &right, true)
            }
            // Grafana asks so whether a schema is in the search path. The parser for catalogs leaves an empty text of the subquery.
            Expr::InSubquery { expr, subquery, .. } if subquery.to_string().contains(&self.search_path()) => {
                binary(*expr, Op::Eq, text("public"))
            }
            Expr::InList { expr, list, .. }
                if list == [text("")] && expr.to_string().contains("table_schema") =>
            {
                binary(*expr, Op::Eq, text("public"))
            }
            other => other,
        })
    }

    /// What has become of Grafana's `string_to_array(current_setting('search_path'), ',')`.
    fn search_path(&self) -> String {
        format!("string_to_array({}, ',')", text(self.settings.get("search_path").unwrap_or_default()))
    }

    fn function(&self, mut expr: Expr) -> Result<Expr> {
        let Expr::Function(function) = &mut expr else { return Ok(expr) };
        let name = last_name(&function.name);
        let known =
            RENAMED.iter().find(|(of_postgres, _)| *of_postgres == name).map_or(&*name, |(_, known)| known);
        if function.name.0.len() > 1 || known != name {
            function.name = ObjectName::from(vec![Ident::new(known)]);
        }
        if let ("coalesce" | "nullif" | "greatest" | "least", FunctionArguments::List(list)) =
            (&*name, &mut function.args)
        {
            match_fractions(syntax::expressions_mut(&mut list.args));
        }
        // PostgreSQL sorts the values to find the distinct ones, and questions rely on it.
        if let ("array_agg" | "string_agg", FunctionArguments::List(list)) = (&*name, &mut function.args)
            && list.duplicate_treatment == Some(DuplicateTreatment::Distinct)
            && list.clauses.is_empty()
        {
            let order = expressions(&list.args).into_iter().take(1).map(|expr| OrderByExpr {
                expr: expr.clone(),
                options: OrderByOptions::default(),
                with_fill: None,
            });
            list.clauses.push(FunctionArgumentClause::OrderBy(order.collect()));
        }
        let arguments = if let FunctionArguments::List(list) = &function.args {
            expressions(&list.args)
        } else {
            Vec::new()
        };
        let copy = |argument: &Expr| argument.clone();
        Ok(match (&*name, &arguments[..]) {
            ("current_user" | "session_user" | "user", []) => text(&self.settings.user),
            ("current_database" | "current_catalog", []) => text(&self.settings.database),
            ("current_schema", []) => text("public"),
            ("version", []) => {
                text(format!("PostgreSQL {SERVER_VERSION} (Ottla {})", env!("CARGO_PKG_VERSION")))
            }
            ("current_setting", [setting, optional @ ..]) if text_of(setting).is_some() => {
                match self.settings.get(text_of(setting).unwrap_or_default()) {
                    Err(_) if !optional.is_empty() => null(),
                    value => text(value?),
                }
            }
            ("pg_function_is_visible" | "pg_type_is_visible" | "pg_collation_is_visible", [_]) => {
                Expr::value(Value::Boolean(true))
            }
            ("to_regtype", [name]) if self.is_about_catalog && !is_long(name) => {
                syntax::expression(&format!(
                    "(SELECT min(oid) FROM pg_catalog.pg_type WHERE ({name}) IN (typname, format_type(oid, -1)))"
                ))?
            }
            ("set_config", [setting, value, _]) if text_of(setting) == Some("jit") => copy(value),
            ("pg_is_in_recovery", []) => Expr::value(Value::Boolean(false)),
            (
                "obj_description"
                | "col_description"
                | "shobj_description"
                | "pg_get_viewdef"
                | "pg_size_pretty"
                | "pg_get_function_result"
                | "pg_get_function_arguments",
                _,
            ) if self.is_about_catalog => cast(null(), "text")?,
            ("localtimestamp", []) => call(own::TO_TIMESTAMP, [call("now", [])]),
            ("clock_timestamp" | "statement_timestamp" | "transaction_timestamp", []) => call("now", []),
            ("date", [value]) => conversion(cast(copy(value), "date")?),
            ("age", [start]) => call("age", [call("current_date", []), copy(start)]),
            (
                "json_extract_path"
                | "jsonb_extract_path"
                | "json_extract_path_text"
                | "jsonb_extract_path_text",
                [json, path @ .., last],
            ) if path.len() <= EXPANDED_MAX => {
                let parent =
                    path.iter().fold(copy(json), |json, step| call(json::MEMBER, [json, copy(step)]));
                call(
                    if name.ends_with("_text") { json::MEMBER_TEXT } else { json::MEMBER },
                    [parent, copy(last)],
                )
            }
            ("percentile_cont" | "percentile_disc" | "mode", fraction)
                if function.over.is_none()
                    && let [order] = &function.within_group[..]
                    && !is_long(&order.expr)
                    && !function.filter.as_deref().is_some_and(is_long) =>
            {
                let (value, condition) = (
                    &order.expr,
                    function.filter.as_ref().map_or_else(|| "true".to_owned(), ToString::to_string),
                );
                let direction = if order.options.asc == Some(false) { "DESC" } else { "ASC" };
                let sorted = format!(
                    "array_sort(array_agg({value}) FILTER (WHERE ({value}) IS NOT NULL AND ({condition})), '{direction}')"
                );
                let at = |fraction: &Expr| match &*name {
                    // DataFusion's own has six digits.
                    "percentile_cont" => format!("{}({sorted}, {fraction})", calculations::INTERPOLATED),
                    _ => format!(
                        "array_element({sorted}, greatest(1, CAST(ceil(({fraction}) * cardinality({sorted})) AS bigint)))"
                    ),
                };
                syntax::expression(&match fraction {
                    [fractions]
                        if let Some(each) = items(fractions).filter(|each| each.len() <= EXPANDED_MAX) =>
                    {
                        format!("ARRAY[{}]", each.iter().map(at).collect::<Vec<_>>().join(", "))
                    }
                    [fraction] => at(fraction),
                    _ => format!("array_element({sorted}, {}({sorted}))", calculations::MODE_POSITION),
                })?
            }
            ("format", [pattern, values @ ..]) if let Some(pattern) = text_of(pattern) => {
                format::concatenation(pattern, values)?
            }
            // psql's `\d+` asks so for the options of a table.
            ("array_to_string", [options, _]) if options.to_string().contains("reloptions") => text(""),
            ("array", [])
                if let FunctionArguments::Subquery(query) = &function.args
                    && query.order_by.is_none() =>
            {
                syntax::expression(&format!("(SELECT array_agg(item) FROM ({query}) AS items(item))"))?
            }
            ("round", [value]) => call("round", [call(own::ROUNDED, [copy(value)])]),
            ("date_part", [field, value]) if text_of(field) != Some("epoch") => {
                cast(call(&name, [copy(field), call(own::JUSTIFIED, [copy(value)])]), "double precision")?
            }
            // The library's own forgets that capitals need quotes.
            ("quote_ident", [name]) if !is_long(name) => syntax::expression(&format!(
                "CASE WHEN ({name}) <> lower({name}) THEN '\"' || replace({name}, '\"', '\"\"') || '\"' ELSE quote_ident({name}) END"
            ))?,
            ("date_trunc", [field, time]) => call(&name, [copy(field), call(own::TRUNCATED, [copy(time)])]),
            ("mod", [left, right]) => binary(copy(left), Op::Modulo, copy(right)),
            ("power" | "pow", [left, right]) => {
                call("power", [cast(copy(left), "double precision")?, cast(copy(right), "double precision")?])
            }
            ("to_date" | "to_timestamp", [value, pattern]) => {
                let unsupported =
                    || QueryError::new(code::UNSUPPORTED, format!("the format of {name} must be a literal"));
                call(
                    &name,
                    [copy(value), text(format::for_parsing(text_of(pattern).ok_or_else(unsupported)?)?)],
                )
            }
            ("repeat", [value, _]) if value.to_string().contains("repeat(") => {
                return Err(too_complex("the text of repeat"));
            }
            ("repeat" | "lpad" | "rpad", [value, count, fill @ ..]) => {
                let arguments = [copy(value), cast(copy(count), "bigint")?];
                call(&name, arguments.into_iter().chain(fill.iter().copied().cloned()))
            }
            ("generate_series", [first, last, step @ ..]) if step.len() <= 1 => {
                let step = step.first().map_or_else(|| number("1"), |step| copy(step));
                call("unnest", [call(series::LIST, [copy(first), copy(last), step])])
            }
            (_, [array]) if json::list_function(&name).is_some() => {
                call("unnest", [call(json::list_function(&name).unwrap_or_default(), [copy(array)])])
            }
            _ => expr,
        })
    }
}

/// DataFusion's `LIKE` takes no other `ESCAPE` than the backslash.
fn escape_by_backslash(like: &mut Expr) {
    /// Stands for an escape character that means itself. Unicode keeps it for such uses.
    const LITERAL: &str = "\u{fdd0}";
    let (Expr::Like { pattern, escape_char, .. } | Expr::ILike { pattern, escape_char, .. }) = like else {
        return;
    };
    let written = escape_char.as_ref().map(ToString::to_string).unwrap_or_default();
    let escape = written.trim_matches('\'');
    if escape.chars().count() != 1 || ["\\", "%", "_"].contains(&escape) {
        return;
    }
    let (doubled, before_backslash) = (escape.repeat(2), format!("{escape}\\"));
    for (from, to) in
        [(&*doubled, LITERAL), (&*before_backslash, "\\"), ("\\", "\\\\"), (escape, "\\"), (LITERAL, escape)]
    {
        **pattern = call("replace", [replace(&mut **pattern, null()), text(from), text(to)]);
    }
    *escape_char = None;
}

/// Makes a literal such as `0.5` a double if another of these alternatives is one. DataFusion would make all of them decimals.
fn match_fractions(mut alternatives: Vec<&mut Expr>) {
    let other = alternatives
        .iter()
        .find(|expr| syntax::value(expr).is_none() && !is_long(expr))
        .map(|expr| (**expr).clone());
    let Some(other) = other.filter(|_| alternatives.len() <= 4 * EXPANDED_MAX) else { return };
    for expr in &mut alternatives {
        if matches!(syntax::value(expr), Some(Value::Number(..))) {
            **expr = call(own::TYPED_LIKE, [replace(&mut **expr, null()), other.clone()]);
        }
    }
}

/// DataFusion takes a number for a position only outside `ROLLUP`, `CUBE` and `GROUPING SETS`.
fn number_groups(select: &mut Select) {
    let GroupByExpr::Expressions(groups, _) = &mut select.group_by else { return };
    for group in groups {
        let (Expr::Rollup(sets) | Expr::Cube(sets) | Expr::GroupingSets(sets)) = group else { continue };
        for expr in sets.iter_mut().flatten() {
            if let Some(Value::Number(digits, _)) = syntax::value(expr)
                && let Some(item) = digits
                    .parse::<usize>()
                    .ok()
                    .and_then(|number| select.projection.get(number.checked_sub(1)?))
                && let SelectItem::UnnamedExpr(column) | SelectItem::ExprWithAlias { expr: column, .. } = item
            {
                *expr = if is_long(column) { expr.clone() } else { column.clone() };
            }
        }
    }
}

/// Applies `wrap` to the first operand of a chain of these operators.
fn leftmost(expr: Expr, operators: &[Op], wrap: impl FnOnce(Box<Expr>) -> Expr) -> Expr {
    match expr {
        Expr::BinaryOp { left, op, right } if operators.contains(&op) => {
            Expr::BinaryOp { left: Box::new(leftmost(*left, operators, wrap)), op, right }
        }
        operand => wrap(Box::new(operand)),
    }
}

/// DataFusion ignores the `ALL` of these.
fn counts_duplicates(body: &SetExpr) -> bool {
    let SetExpr::SetOperation { left, op, set_quantifier, right } = body else { return false };
    *op != SetOperator::Union && *set_quantifier == SetQuantifier::All
        || counts_duplicates(left)
        || counts_duplicates(right)
}

fn literal(item: Option<String>) -> Expr {
    item.map_or_else(null, text)
}

fn negation(is_negated: bool, expr: Expr) -> Expr {
    if is_negated {
        Expr::Nested(Box::new(Expr::UnaryOp { op: UnaryOperator::Not, expr: Box::new(expr) }))
    } else {
        expr
    }
}

/// The items of an array that is written out.
fn items(array: &Expr) -> Option<Vec<Expr>> {
    match array {
        Expr::Array(Array { elem, .. }) => Some(elem.clone()),
        Expr::Nested(inner) => items(inner),
        Expr::Cast { expr, data_type: DataType::Array(_), .. } => items(expr),
        other => Some(array_items(text_of(other)?)?.into_iter().map(literal).collect()),
    }
}

fn in_list(expr: Expr, array: &Expr, negated: bool) -> Expr {
    match items(array).filter(|list| !list.is_empty()) {
        Some(list) => Expr::Nested(Box::new(Expr::InList { expr: Box::new(expr), list, negated })),
        None => Expr::value(Value::Boolean(negated)),
    }
}

/// Arrow's casts cut off fractions, ignore the session's time zone, and print otherwise. A function goes before them.
fn conversion(mut cast: Expr) -> Expr {
    let Expr::Cast { expr, data_type, .. } = &mut cast else { return cast };
    if matches!(syntax::value(expr), Some(Value::Placeholder(_) | Value::Null)) {
        return cast;
    }
    let function = match data_type {
        DataType::Timestamp(_, TimezoneInfo::Tz | TimezoneInfo::WithTimeZone) => own::TO_INSTANT,
        DataType::Timestamp(..) | DataType::Date => own::TO_TIMESTAMP,
        DataType::SmallInt(_)
        | DataType::Int2(_)
        | DataType::Int(_)
        | DataType::Integer(_)
        | DataType::Int4(_) => own::ROUNDED,
        DataType::BigInt(_) | DataType::Int8(_) => own::ROUNDED,
        DataType::Text | DataType::Varchar(None) | DataType::CharacterVarying(None) => own::TO_TEXT,
        DataType::Varchar(Some(CharacterLength::IntegerLength { length, .. })) => {
            return call(
                "left",
                [call(own::TO_TEXT, [replace(&mut **expr, null())]), number(length.to_string())],
            );
        }
        // Without a precision, an exact number keeps its digits.
        DataType::Numeric(ExactNumberInfo::None) | DataType::Decimal(ExactNumberInfo::None) => {
            let digits = text_of(expr).filter(|text| {
                text.bytes().all(|byte| b"-.0123456789".contains(&byte)) && text.parse::<f64>().is_ok()
            });
            return call(own::TO_NUMERIC, [digits.map_or_else(|| (**expr).clone(), number)]);
        }
        DataType::Numeric(ExactNumberInfo::PrecisionAndScale(_, 10..))
        | DataType::Decimal(ExactNumberInfo::PrecisionAndScale(_, 10..)) => return cast,
        DataType::Numeric(_) | DataType::Decimal(_) if syntax::value(expr).is_none() => own::TO_NUMERIC,
        DataType::Bytea => own::TO_BYTES,
        DataType::Interval { .. } => {
            if let Some(written) = text_of(expr) {
                **expr = text(format::interval(written));
            }
            return cast;
        }
        DataType::Array(_) => {
            if let Some(elem) = items(expr) {
                **expr = Expr::Array(Array { elem, named: true });
            }
            return cast;
        }
        _ => return cast,
    };
    if function != own::ROUNDED || text_of(expr).is_none() {
        **expr = call(function, [replace(&mut **expr, null())]);
    }
    cast
}
