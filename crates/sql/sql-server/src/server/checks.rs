//! Refuses new statements whose meaning would be a guess. Stored statements are not checked, since earlier releases accepted these.

use ottla_sql::expressions::is_pseudo_column;
use ottla_sql::formats::Format;
use ottla_sql::functions;
use ottla_sql::parser::ast::{CreateAs, CreateSource, Properties, Query, SelectItem, SourceKind};
use ottla_sql::parser::expression::{Expr, ExprKind};
use ottla_sql::parser::{Result, Signature, StatementError};
use ottla_sql::plan::Source;
use ottla_sql::types::SqlType;

/// Checks the properties of a `CREATE`.
pub(super) fn check_properties(properties: &Properties) -> Result<()> {
    let find = |names: &[&str]| {
        properties.iter().map(|(name, _)| name).find(|name| names.contains(&name.text.as_str()))
    };
    let (Some(_), Some(other)) = (find(&["FORMAT"]), find(&["KEY_FORMAT", "VALUE_FORMAT"])) else {
        return Ok(());
    };
    let message = format!(
        "FORMAT sets both formats, so {} contradicts it: use KEY_FORMAT and VALUE_FORMAT",
        other.text
    );
    Err(StatementError::new(other.at, message))
}

/// Checks a declared stream or table.
pub(super) fn check_source(create: &CreateSource, source: &Source) -> Result<()> {
    if source.window.is_some() && source.key.columns.is_empty() {
        let message = "a window is part of the key, so WINDOW_TYPE needs a KEY column";
        return Err(StatementError::new(create.name.at, message));
    }
    Ok(())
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
        return error(format!("every source has a column {name}: rename the column of the result with AS"));
    }
    if result.kind == SourceKind::Table && result.value.columns.is_empty() {
        return error(
            "the result has no value columns: select another column besides the key, or AS_VALUE of the key"
                .to_owned(),
        );
    }
    let has_key_format = create.properties.iter().any(|(name, _)| name.text == "KEY_FORMAT");
    if keys.is_some_and(<[Expr]>::is_empty) && has_key_format && result.key.format != Format::None {
        return error(
            "PARTITION BY NULL removes the key, so it has no format: leave KEY_FORMAT out".to_owned(),
        );
    }
    // In a view, a null is a text, as in PostgreSQL.
    if let Some(untyped) = selected(&create.query).find(|item| create.kind.is_some() && has_no_type(item)) {
        let message = format!(
            "{untyped} does not tell the type of its column: use a cast, as in CAST(NULL AS VARCHAR)"
        );
        return Err(StatementError::new(untyped.at(), message));
    }
    check_options(&create.query)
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

/// Refuses an option of an aggregate function, such as the number of its values, that may differ from row to row.
fn check_options(query: &Query) -> Result<()> {
    let mut error = None;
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
                        let message =
                            format!("this argument of {name} must be a constant, and {part} is a column");
                        error.get_or_insert_with(|| StatementError::new(part.at(), message));
                    }
                });
            }
        });
    }
    error.map_or(Ok(()), Err)
}

#[cfg(test)]
mod tests {
    use ottla_sql::parser::ast::Statement;
    use ottla_sql::parser::parse;
    use ottla_sql::plan::{Settings, create_source, plan_create_as};
    use ottla_sql::testing::catalogue;

    use super::*;

    /// The refusal of a statement. It must have a plan, since an earlier release may have stored it.
    fn refusal(text: &str) -> Option<String> {
        let catalogue = catalogue(&[
            "CREATE STREAM sales (shop VARCHAR KEY, n INT) WITH (KAFKA_TOPIC='sales', VALUE_FORMAT='JSON');",
        ]);
        let checked = match parse(text).unwrap().pop() {
            Some(Statement::CreateSource(create)) => {
                let (source, _) = create_source(&catalogue, &create, text).unwrap();
                check_properties(&create.properties).and_then(|()| check_source(&create, &source))
            }
            Some(Statement::CreateAs(create)) => {
                let (_, sink) = plan_create_as(&catalogue, &create, text, Settings::DEFAULT).unwrap();
                check_result(&create, &sink.source)
            }
            _ => panic!("{text}"),
        };
        checked.err().map(|error| error.message)
    }

    #[test]
    fn contradicting_properties_are_refused() {
        for (text, expected) in [
            (
                "CREATE STREAM s (n INT) WITH (KAFKA_TOPIC='s', KEY_FORMAT='AVRO', FORMAT='JSON');",
                "so KEY_FORMAT contradicts it",
            ),
            (
                "CREATE STREAM s (n INT) WITH (KAFKA_TOPIC='s', FORMAT='JSON', WINDOW_TYPE='SESSION');",
                "needs a KEY column",
            ),
            (
                "CREATE STREAM s WITH (KEY_FORMAT='JSON') AS SELECT n FROM sales PARTITION BY NULL;",
                "leave KEY_FORMAT out",
            ),
        ] {
            assert!(refusal(text).is_some_and(|message| message.contains(expected)), "{text}");
        }
        assert_eq!(
            refusal("CREATE STREAM s WITH (FORMAT='JSON') AS SELECT n FROM sales PARTITION BY NULL;"),
            None
        );
    }

    #[test]
    fn column_needs_a_type() {
        let is_refused =
            |item| refusal(&format!("CREATE STREAM s AS SELECT shop, {item} AS x FROM sales;")).is_some();
        assert_eq!(
            ["NULL", "ARRAY[]", "ARRAY[ARRAY[NULL]]", "MAP(shop := NULL)", "COALESCE(NULL, NULL)"]
                .map(is_refused),
            [true; 5]
        );
        assert_eq!(
            ["CAST(NULL AS INT)", "ARRAY[NULL, n]", "UCASE(NULL)", "UUID()", "COALESCE(NULL, n)"]
                .map(is_refused),
            [false; 5]
        );
    }

    #[test]
    fn options_of_aggregates_are_constants() {
        let refusal =
            |call| refusal(&format!("CREATE TABLE t AS SELECT shop, {call} FROM sales GROUP BY shop;"));
        assert_eq!(
            refusal("TOPK(n, n + 1)").as_deref(),
            Some("this argument of TOPK must be a constant, and N is a column")
        );
        assert!(refusal("LATEST_BY_OFFSET(n, 2, n > 0)").is_some());
        assert_eq!(refusal("TOPK(n, shop, 3)"), None);
    }

    #[test]
    fn pseudo_column_can_only_be_the_new_key() {
        assert_eq!(
            refusal("CREATE STREAM s AS SELECT ROWOFFSET, n FROM sales PARTITION BY ROWOFFSET;"),
            None
        );
        assert!(refusal("CREATE STREAM s AS SELECT n, ROWOFFSET FROM sales PARTITION BY n;").is_some());
    }
}
