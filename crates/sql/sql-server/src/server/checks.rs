//! Checks new statements that have a plan, but that ksqlDB refuses. What an earlier release has accepted only gets a warning.

use ottla_sql::expressions::is_pseudo_column;
use ottla_sql::formats::Format;
use ottla_sql::functions;
use ottla_sql::parser::ast::{CreateAs, CreateSource, Properties, Query, SelectItem, SourceKind};
use ottla_sql::parser::expression::{Expr, ExprKind};
use ottla_sql::parser::{Result, Signature, StatementError};
use ottla_sql::plan::Source;
use ottla_sql::types::SqlType;

/// Warns if two properties of a `CREATE` set the same format.
fn format_warning(properties: &Properties) -> Option<String> {
    let names = || properties.iter().map(|(name, _)| name.text.as_str());
    let other = names().find(|name| ["KEY_FORMAT", "VALUE_FORMAT"].contains(name))?;
    let last = names().rfind(|name| [other, "FORMAT"].contains(name))?;
    names().any(|name| name == "FORMAT").then(|| {
        format!("FORMAT and {other} set the same format, and the later one, {last}, applies: use KEY_FORMAT and VALUE_FORMAT")
    })
}

/// The warnings about a declared stream or table.
pub(super) fn source_warnings(create: &CreateSource, source: &Source) -> Vec<String> {
    let mut warnings = Vec::from_iter(format_warning(&create.properties));
    if source.window.is_some() && source.key.columns.is_empty() {
        warnings
            .push("a window is part of the key, so WINDOW_TYPE should be used with a KEY column".to_owned());
    }
    warnings
}

/// Checks a query and the stream or table that it creates.
pub(super) fn check_result(create: &CreateAs, result: &Source) -> Result<()> {
    let error = |message: String| Err(StatementError::new(create.name.at, message));
    let keys = create.query.partition_by.as_deref();
    // Such a key has the value of the pseudo column that it hides.
    let is_partitioned_by = |name: &str| {
        keys.unwrap_or_default()
            .iter()
            .any(|key| matches!(&key.kind, ExprKind::Column { name: other, .. } if other == name))
    };
    let key_columns = result.key.columns.iter().filter(|column| !is_partitioned_by(&column.name));
    let mut names = key_columns.chain(&result.value.columns).map(|column| &column.name);
    if let Some(name) = names.find(|name| is_pseudo_column(name)) {
        return error(format!("{name} is a system column of every source: rename the result column with AS"));
    }
    if result.kind == SourceKind::Table && result.value.columns.is_empty() {
        return error(
            "the result has no value columns: select another column besides the key, or AS_VALUE of the key"
                .to_owned(),
        );
    }
    Ok(())
}

/// The warnings about a query and the stream or table that it creates.
pub(super) fn result_warnings(create: &CreateAs, result: &Source) -> Vec<String> {
    let mut warnings = Vec::from_iter(format_warning(&create.properties));
    let has_key_format = create.properties.iter().any(|(name, _)| name.text == "KEY_FORMAT");
    let has_no_key = create.query.partition_by.as_deref().is_some_and(<[Expr]>::is_empty);
    if has_no_key && has_key_format && result.key.format != Format::None {
        warnings
            .push("PARTITION BY NULL removes the key, so it has no format: leave KEY_FORMAT out".to_owned());
    }
    // In a view, a null is a text, as in PostgreSQL.
    for untyped in selected(&create.query).filter(|item| create.kind.is_some() && has_no_type(item)) {
        warnings.push(format!(
            "{untyped} does not determine the type of its column, which defaults to STRING: use a cast, as in CAST(NULL AS INT)"
        ));
    }
    warnings.extend(option_warning(&create.query));
    warnings
}

fn selected(query: &Query) -> impl Iterator<Item = &Expr> {
    query.select.iter().filter_map(|item| match item {
        SelectItem::One { expression, .. } => Some(expression),
        SelectItem::All { .. } | SelectItem::Fields(_) => None,
    })
}

/// Whether only nulls stand where the type of an expression, or of its items, comes from.
fn has_no_type(expression: &Expr) -> bool {
    match &expression.kind {
        ExprKind::Null => true,
        ExprKind::Array(items) => items.iter().all(has_no_type),
        ExprKind::Map(entries) => entries.iter().all(|(_, value)| has_no_type(value)),
        ExprKind::Call { name, arguments } => {
            let is_generic = |text: &&str| {
                Signature::parse(text).is_ok_and(|signature| matches!(signature.result, SqlType::Named(_)))
            };
            arguments.iter().all(has_no_type)
                && functions::function(name)
                    .is_some_and(|function| function.signatures.iter().all(is_generic))
        }
        _ => false,
    }
}

/// Warns of an option of an aggregate function, such as the number of its values, that may differ from row to row.
fn option_warning(query: &Query) -> Option<String> {
    let mut warning = None;
    for expression in selected(query).chain(&query.having) {
        expression.walk(&mut |call| {
            let ExprKind::Call { name, arguments } = &call.kind else { return };
            let first_option = match name.as_str() {
                "EARLIEST_BY_OFFSET" | "LATEST_BY_OFFSET" => 1,
                "TOPK" | "TOPKDISTINCT" => arguments.len().saturating_sub(1),
                _ => return,
            };
            for option in arguments.iter().skip(first_option) {
                option.walk(&mut |part| {
                    if matches!(part.kind, ExprKind::Column { .. }) {
                        warning.get_or_insert_with(|| {
                            format!("an option of {name} should be a constant, and {part} is a column")
                        });
                    }
                });
            }
        });
    }
    warning
}

#[cfg(test)]
mod tests {
    use ottla_sql::parser::ast::Statement;
    use ottla_sql::parser::parse;
    use ottla_sql::plan::{Settings, create_source, plan_create_as};
    use ottla_sql::testing::catalogue;

    use super::*;

    /// The first warning about a statement, or its refusal.
    fn checked(text: &str) -> Result<Option<String>> {
        let catalogue = catalogue(&[
            "CREATE STREAM sales (shop VARCHAR KEY, n INT) WITH (KAFKA_TOPIC='sales', VALUE_FORMAT='JSON');",
        ]);
        let warnings = match parse(text).unwrap().pop() {
            Some(Statement::CreateSource(create)) => {
                source_warnings(&create, &create_source(&catalogue, &create, text).unwrap().0)
            }
            Some(Statement::CreateAs(create)) => {
                let (_, sink) = plan_create_as(&catalogue, &create, text, Settings::DEFAULT).unwrap();
                check_result(&create, &sink.source)?;
                result_warnings(&create, &sink.source)
            }
            _ => panic!("{text}"),
        };
        Ok(warnings.into_iter().next())
    }

    fn warning(text: &str) -> Option<String> {
        checked(text).expect("an earlier release has accepted it")
    }

    #[test]
    fn contradicting_properties_get_a_warning() {
        for (text, expected) in [
            (
                "CREATE STREAM s (n INT) WITH (KAFKA_TOPIC='s', KEY_FORMAT='AVRO', FORMAT='JSON');",
                "the later one, FORMAT, applies",
            ),
            (
                "CREATE STREAM s (n INT) WITH (KAFKA_TOPIC='s', FORMAT='JSON', WINDOW_TYPE='SESSION');",
                "with a KEY column",
            ),
            (
                "CREATE STREAM s WITH (KEY_FORMAT='JSON') AS SELECT n FROM sales PARTITION BY NULL;",
                "leave KEY_FORMAT out",
            ),
        ] {
            assert!(warning(text).is_some_and(|message| message.contains(expected)), "{text}");
        }
        assert_eq!(
            warning("CREATE STREAM s WITH (FORMAT='JSON') AS SELECT n FROM sales PARTITION BY NULL;"),
            None
        );
    }

    #[test]
    fn column_without_a_type_gets_a_warning() {
        let is_named =
            |item| warning(&format!("CREATE STREAM s AS SELECT shop, {item} AS x FROM sales;")).is_some();
        assert_eq!(
            ["NULL", "ARRAY[]", "ARRAY[ARRAY[NULL]]", "MAP(shop := NULL)", "COALESCE(NULL, NULL)"]
                .map(is_named),
            [true; 5]
        );
        assert_eq!(
            ["CAST(NULL AS INT)", "ARRAY[NULL, n]", "UCASE(NULL)", "UUID()", "COALESCE(NULL, n)"]
                .map(is_named),
            [false; 5]
        );
    }

    #[test]
    fn options_of_aggregates_should_be_constants() {
        let warning =
            |call| warning(&format!("CREATE TABLE t AS SELECT shop, {call} FROM sales GROUP BY shop;"));
        assert_eq!(
            warning("TOPK(n, n + 1)").as_deref(),
            Some("an option of TOPK should be a constant, and N is a column")
        );
        assert!(warning("LATEST_BY_OFFSET(n, 2, n > 0)").is_some());
        assert_eq!(warning("TOPK(n, shop, 3)"), None);
    }

    #[test]
    fn pseudo_column_can_only_be_the_new_key() {
        assert_eq!(
            warning("CREATE STREAM s AS SELECT ROWOFFSET, n FROM sales PARTITION BY ROWOFFSET;"),
            None
        );
        assert!(checked("CREATE STREAM s AS SELECT n, ROWOFFSET FROM sales PARTITION BY n;").is_err());
    }
}
