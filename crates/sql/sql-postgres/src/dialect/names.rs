//! The names of tables and columns in a question.

use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    DataType, Expr, Ident, JoinConstraint, ObjectName, ObjectNamePart, Select, SelectItem, Statement,
    TableAlias, TableFactor, TableWithJoins, VisitorMut,
};

use super::syntax::{expressions, folded, last_name, text_of};
use crate::error::{QueryError, Result, code};
use crate::topics::View;
use crate::walk::walk;

/// DataFusion wants unique names of columns. What follows this character in a name only serves that.
const UNIQUE_MARK: char = '\u{1}';

/// The tables that a question reads.
#[derive(Default)]
pub(crate) struct References {
    pub(crate) names: Vec<String>,
    pub(crate) calls: Vec<TableCall>,
}

/// A call of `latest` or `history`.
pub(crate) struct TableCall {
    /// The name that stands in its place now.
    pub(crate) name: String,
    pub(crate) topic: String,
    pub(crate) view: View,
    pub(crate) time: Option<Expr>,
}

pub(crate) fn is_table_function(name: &str) -> bool {
    ["generate_series", "range", "unnest", "pg_get_keywords"].contains(&name)
}

/// The name of a column in an answer.
pub(crate) fn shown_name(name: &str) -> &str {
    name.split(UNIQUE_MARK).next().unwrap_or(name)
}

/// Gives each table a name of one part, and returns them. A topic with dots in its name needs no quotes.
pub(crate) fn name_tables(statement: &mut Statement, database: &str) -> Result<References> {
    struct Tables<'a>(References, &'a str);
    impl VisitorMut for Tables<'_> {
        type Break = QueryError;

        fn post_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<QueryError> {
            let TableFactor::Table { name, alias, args, .. } = table else {
                return ControlFlow::Continue(());
            };
            let parts: Vec<String> = name.0.iter().filter_map(ObjectNamePart::as_ident).map(folded).collect();
            let (own_name, short_name) =
                match (&parts[..], args.as_ref().map(|arguments| expressions(&arguments.args))) {
                    ([function], Some(arguments)) if function == "latest" || function == "history" => {
                        let call = table_call(function, &arguments, self.0.calls.len())
                            .map_or_else(ControlFlow::Break, ControlFlow::Continue)?;
                        let names = (
                            call.name.clone(),
                            call.topic.rsplit('.').next().unwrap_or_default().to_lowercase(),
                        );
                        self.0.calls.push(call);
                        *args = None;
                        names
                    }
                    ([.., schema, _], _) if schema == "pg_catalog" || schema == "information_schema" => {
                        return ControlFlow::Continue(());
                    }
                    (_, Some(_)) => return ControlFlow::Continue(()),
                    (parts, None) => {
                        let qualifiers = match parts {
                            [_] => 0,
                            [schema, _] if schema == "public" => 1,
                            [database, schema, _]
                                if database == self.1 && schema == "public" && database == "ottla" =>
                            {
                                2
                            }
                            _ => 0,
                        };
                        let joined = parts[qualifiers..].join(".");
                        self.0.names.push(joined.clone());
                        if parts.len() - qualifiers == 1 {
                            return ControlFlow::Continue(());
                        }
                        (joined, last_name(name))
                    }
                };
            *name = ObjectName::from(vec![quoted(own_name)]);
            alias.get_or_insert_with(|| TableAlias {
                explicit: true,
                name: quoted(short_name),
                columns: Vec::new(),
                at: None,
            });
            ControlFlow::Continue(())
        }
    }
    let mut tables = Tables(References::default(), database);
    walk(statement, &mut tables).break_value().map_or(Ok(tables.0), Err)
}

fn table_call(function: &str, arguments: &[&Expr], index: usize) -> Result<TableCall> {
    let usage = || {
        QueryError::new(
            code::SYNTAX,
            "latest('topic'), latest('topic', time) or history('topic') would be right",
        )
    };
    let (topic, view, time) = match (function, arguments) {
        ("history", [topic]) => (topic, View::History, None),
        ("latest", [topic]) => (topic, View::Latest, None),
        ("latest", [topic, time]) => (topic, View::Latest, Some((*time).clone())),
        _ => return Err(usage()),
    };
    let topic = if let Expr::Identifier(name) = topic {
        folded(name)
    } else {
        text_of(topic).ok_or_else(usage)?.to_owned()
    };
    Ok(TableCall { name: format!("{function}({topic}) {index}"), topic, view, time })
}

/// Lets `userId` without quotes find the field `userId`. PostgreSQL would look for `userid`, but JSON has many such names.
pub(crate) fn match_case(statement: &mut Statement, columns: &[String]) {
    struct Matcher<'a>(HashMap<String, Option<&'a str>>);
    impl Matcher<'_> {
        fn mend(&self, name: &mut Ident) {
            if let Some(Some(column)) =
                self.0.get(&name.value.to_lowercase()).filter(|_| name.quote_style.is_none())
            {
                *name = quoted(*column);
            }
        }
    }
    impl VisitorMut for Matcher<'_> {
        type Break = ();

        fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
            match expr {
                Expr::Identifier(name) => self.mend(name),
                Expr::CompoundIdentifier(names) => {
                    names.last_mut().into_iter().for_each(|name| self.mend(name))
                }
                _ => {}
            }
            ControlFlow::Continue(())
        }

        fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
            for item in &mut select.projection {
                if let SelectItem::ExprWithAlias { alias, .. } = item {
                    self.mend(alias);
                }
            }
            for join in select.from.iter_mut().flat_map(|from| &mut from.joins) {
                if let Some(JoinConstraint::Using(names)) = super::using::constraint(&mut join.join_operator)
                {
                    for part in names.iter_mut().flat_map(|name| &mut name.0) {
                        if let ObjectNamePart::Identifier(name) = part {
                            self.mend(name);
                        }
                    }
                }
            }
            ControlFlow::Continue(())
        }
    }
    let mut spellings = HashMap::new();
    for column in columns {
        let known = spellings.entry(column.to_lowercase()).or_insert(Some(column.as_str()));
        *known = known.filter(|known| known == column);
    }
    spellings.retain(|lower, spelling| spelling.is_some_and(|spelling| spelling != lower));
    let _ = walk(statement, &mut Matcher(spellings));
}

/// Names computed columns as PostgreSQL does, before their expressions are translated.
pub(super) fn name_after_expression(select: &mut Select) {
    let has_wildcard = select
        .projection
        .iter()
        .any(|item| matches!(item, SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..)));
    for (index, item) in select.projection.iter_mut().enumerate() {
        if let SelectItem::UnnamedExpr(expr) = item
            && column_name(expr).is_none_or(|name| folded(name) == "current_schema")
        {
            // A cast has the name of its column, which the wildcard has, too.
            let is_repeated = has_wildcard && matches!(expr, Expr::Cast { .. });
            let alias =
                if is_repeated { unique(&expression_name(expr), index) } else { expression_name(expr) };
            *item = SelectItem::ExprWithAlias { alias, expr: expr.clone() };
        }
    }
}

/// Makes the names of each `SELECT` unique.
pub(crate) fn name_columns(statement: &mut Statement) {
    struct Namer;
    impl VisitorMut for Namer {
        type Break = ();

        fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
            let has_wildcard = select.projection.iter().any(|item| matches!(item, SelectItem::Wildcard(_)));
            // Plain columns keep their names, since other clauses may use them with their tables.
            let mut names = HashSet::new();
            let mut columns: HashMap<String, Vec<Option<String>>> = HashMap::new();
            for (index, item) in select.projection.iter_mut().enumerate() {
                if let SelectItem::UnnamedExpr(expr) = item
                    && let Some(name) = column_name(expr)
                {
                    names.insert(folded(name));
                    let table = if let Expr::CompoundIdentifier(parts) = &*expr {
                        parts.iter().nth_back(1).map(folded)
                    } else {
                        None
                    };
                    let tables = columns.entry(folded(name)).or_default();
                    let is_repeated =
                        tables.iter().any(|other| other.is_none() || table.is_none() || *other == table);
                    tables.push(table);
                    if is_repeated || has_wildcard {
                        *item = SelectItem::ExprWithAlias { alias: unique(name, index), expr: expr.clone() };
                    }
                }
            }
            for (index, item) in select.projection.iter_mut().enumerate() {
                if let SelectItem::ExprWithAlias { alias, .. } = item
                    && !names.insert(folded(alias))
                {
                    *alias = unique(alias, index);
                }
            }
            ControlFlow::Continue(())
        }
    }
    let _ = walk(statement, &mut Namer);
}

/// A question with the same names of columns and no rows, if this one selects from indexes or constraints.
pub(crate) fn without_rows(statement: &Statement) -> Option<Statement> {
    let Statement::Query(query) = statement else { return None };
    let reads_keys = |from: &TableWithJoins| {
        ["pg_index", "pg_constraint"].iter().any(|table| from.to_string().contains(table))
    };
    query.body.as_select()?.from.iter().find(|from| reads_keys(from))?;
    let column = |item: &SelectItem| match item {
        SelectItem::UnnamedExpr(expr) => Some(format!("CAST(NULL AS text) AS {}", column_name(expr)?)),
        SelectItem::ExprWithAlias { alias, .. } => Some(format!("CAST(NULL AS text) AS {alias}")),
        _ => None,
    };
    let columns = query.body.as_select()?.projection.iter().map(column).collect::<Option<Vec<_>>>()?;
    super::syntax::statements(&format!("SELECT {} WHERE false", columns.join(", "))).ok()?.pop()
}

fn unique(name: &Ident, index: usize) -> Ident {
    quoted(format!("{}{UNIQUE_MARK}{index}", folded(name)))
}

fn quoted(name: impl Into<String>) -> Ident {
    Ident::with_quote('"', name)
}

pub(super) fn column_name(expr: &Expr) -> Option<&Ident> {
    match expr {
        Expr::Identifier(name) => Some(name),
        Expr::CompoundIdentifier(names) => names.last(),
        _ => None,
    }
}

fn expression_name(expr: &Expr) -> Ident {
    const UNKNOWN: &str = "?column?";
    quoted(match expr {
        Expr::Identifier(_) | Expr::CompoundIdentifier(_) => {
            return column_name(expr).cloned().unwrap_or_else(|| quoted(UNKNOWN));
        }
        Expr::Nested(inner) => return expression_name(inner),
        Expr::Cast { expr, data_type, .. } => match expression_name(expr) {
            name if name.value == UNKNOWN || has_no_name(expr) => type_name(data_type),
            name => return name,
        },
        Expr::Subquery(query) => match query.body.as_select().and_then(|select| select.projection.first()) {
            Some(SelectItem::UnnamedExpr(expr)) => return expression_name(expr),
            Some(SelectItem::ExprWithAlias { alias, .. }) => return alias.clone(),
            _ => UNKNOWN.to_owned(),
        },
        Expr::Function(function) => last_name(&function.name),
        Expr::TypedString(typed) => type_name(&typed.data_type),
        Expr::Case { .. } => "case".to_owned(),
        Expr::Extract { .. } => "extract".to_owned(),
        Expr::Exists { .. } => "exists".to_owned(),
        Expr::Array(_) => "array".to_owned(),
        Expr::Interval(_) => "interval".to_owned(),
        Expr::Substring { shorthand, .. } => if *shorthand { "substr" } else { "substring" }.to_owned(),
        Expr::Position { .. } => "position".to_owned(),
        Expr::Trim { .. } => "btrim".to_owned(),
        Expr::Floor { .. } => "floor".to_owned(),
        Expr::Ceil { .. } => "ceil".to_owned(),
        Expr::AtTimeZone { .. } => "timezone".to_owned(),
        _ => UNKNOWN.to_owned(),
    })
}

/// The name of a type, or `case`, gives way to the type of an outer cast.
fn has_no_name(expr: &Expr) -> bool {
    match expr {
        Expr::Cast { expr, .. } | Expr::Nested(expr) => has_no_name(expr),
        other => {
            !matches!(
                other,
                Expr::Identifier(_)
                    | Expr::CompoundIdentifier(_)
                    | Expr::Function(_)
                    | Expr::Subquery(_)
                    | Expr::Extract { .. }
            ) && !matches!(
                other,
                Expr::Floor { .. }
                    | Expr::Ceil { .. }
                    | Expr::Substring { .. }
                    | Expr::Trim { .. }
                    | Expr::Position { .. }
                    | Expr::AtTimeZone { .. }
                    | Expr::Array(_)
                    | Expr::Exists { .. }
            )
        }
    }
}

fn type_name(data_type: &DataType) -> String {
    let name = data_type.to_string().to_lowercase();
    let short = match name.split('(').next().unwrap_or_default() {
        "int" | "integer" => "int4",
        "bigint" => "int8",
        "double precision" => "float8",
        "boolean" => "bool",
        "decimal" => "numeric",
        other => other,
    };
    short.to_owned()
}
