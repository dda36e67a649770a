//! Expressions in `--tables` such as `order.*`, which may mean a schema or the start of some tables' names.

use ottla_cli_frame::Stop;
use ottla_connect::connector_config::ConnectorConfig;
use regex::Regex;
use serde_json::Value;

use super::super::{Worker, create};

pub(crate) const TABLE_LIST: &str = "table.include.list";

/// The list as one expression; none if it may name tables whose topics have other names.
pub(super) fn selection(list: &str) -> Option<Regex> {
    let is_plain = !list.is_empty()
        && list
            .replace(r"\.", ".")
            .bytes()
            .all(|sign| sign.is_ascii_alphanumeric() || b"_-.,*+|()".contains(&sign));
    Regex::new(&format!("(?i)^({})$", list.replace(',', "|"))).ok().filter(|_| is_plain)
}

/// Whether the source no longer reads a table, whose copy stays.
pub(super) fn is_left_out(selection: &Regex, table: &str) -> bool {
    !selection.is_match(table)
}

fn may_lack_schema(expression: &str) -> bool {
    expression.split('.').skip(1).all(|part| part.starts_with(['*', '+', '?']))
}

/// The source's list, with the default schema before each such expression that matches no table as it is.
pub(crate) async fn qualified(worker: &Worker, source: &ConnectorConfig) -> Result<Option<String>, Stop> {
    let text = |key: &str| source.settings.get(key).and_then(Value::as_str);
    let Some(mut list) = text(TABLE_LIST).map(str::to_owned) else { return Ok(None) };
    let schema = text("database.include.list").unwrap_or("public");

    for expression in list.clone().split(',').filter(|expression| may_lack_schema(expression)) {
        let mut probe = source.clone();
        probe.settings.insert(TABLE_LIST.to_owned(), expression.into());
        let found = create::checked(worker, &probe).await.unwrap_or_default();
        let mut warnings = found["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str);
        if warnings.any(|warning| warning.starts_with("no table ")) {
            list = format!("{list},{schema}.{expression}");
        }
    }
    Ok(Some(list))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_plain_dot_separates_a_schema() {
        assert_eq!(["order.*", "crm.people", r"crm\..*"].map(may_lack_schema), [true, false, false]);
    }

    #[test]
    fn a_table_outside_the_list_is_left_out() {
        let chosen = selection(r"public.a,crm\..*").unwrap();
        assert_eq!(
            ["public.A", "crm.b", "public.ab"].map(|table| is_left_out(&chosen, table)),
            [false, false, true]
        );
        assert!(selection("public.order items").is_none());
    }
}
