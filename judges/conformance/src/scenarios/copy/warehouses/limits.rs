//! Values for which a warehouse has no form. The copy may lack them only if the sink names the table, the column and the cause.

use ottla_rival::Kind;

use super::super::rows::{Row, difference};
use super::super::table::{Column, Table};
use super::super::verdict::{Notice, Verdict};
use super::Warehouse::{self, BigQuery, ClickHouse, Iceberg, Redshift};

/// What a sink says if it has refused whole rows.
pub(super) const REFUSED: &str = "dead-letter";

struct Limit {
    of: &'static [Warehouse],
    applies: fn(&Table, &Column) -> bool,
    /// A message names it if it has one of these words.
    words: &'static [&'static str],
}

const LIMITS: &[Limit] = &[
    // They replace whole rows, and PostgreSQL's log lacks a large value that has not changed.
    Limit {
        of: &[ClickHouse, BigQuery, Iceberg],
        applies: |table, column| table.kind == Kind::Postgres && column.name == "large",
        words: &["replica identity"],
    },
    // A list is never null there, and BigQuery's have no null among their elements.
    Limit {
        of: &[ClickHouse, BigQuery],
        applies: |_, column| column.kind.sql.ends_with("[]"),
        words: &["null"],
    },
    Limit {
        of: &[Redshift],
        applies: |_, column| column.name == "large" || column.name == "filler",
        words: &["the limit is"],
    },
    Limit {
        of: &[Redshift],
        applies: |_, column| column.kind.values.iter().any(|value| value.contains(r"a\0")),
        words: &["character nul"],
    },
];

/// The columns of the table that have a limit of which the notice speaks.
pub(super) fn meant<'a>(warehouse: Warehouse, table: &'a Table, notice: &Notice) -> Vec<&'a str> {
    let is_meant = |column: &&Column| {
        let mut limits = LIMITS.iter().filter(|limit| limit.of.contains(&warehouse));
        limits.any(|limit| (limit.applies)(table, column) && notice.has_any(limit.words))
    };
    let columns = table.columns.iter().filter(|_| notice.is_of_sink && notice.has_any(&[&table.mention]));
    columns.filter(is_meant).map(|column| column.name.as_str()).collect()
}

/// Judges again a table whose quirk does not explain how it differs.
pub(in super::super) fn judge(
    warehouse: Warehouse,
    table: &Table,
    [source, copy]: [&[Row]; 2],
    notices: &[Notice],
) -> Verdict {
    let mut ignored = Vec::new();
    for notice in notices {
        let mut columns = meant(warehouse, table, notice);
        // A sink may have replaced the odd characters of a name.
        columns
            .retain(|name| notice.has_any(&[name]) || !name.chars().all(|sign| sign.is_ascii_alphanumeric()));
        if !columns.is_empty() && notice.has_any(&[REFUSED]) {
            return Verdict::Named;
        }
        ignored.extend(columns);
        ignored.extend(table.quirk.filter(|_| notice.fits(table)).and_then(|quirk| quirk.harms));
    }
    difference(table, source, copy, &ignored).map_or(Verdict::Named, Verdict::Wrong)
}

#[cfg(test)]
mod tests {
    use super::super::super::table::Role;
    use super::super::super::types::NOTE;
    use super::super::super::verdict::Level;
    use super::*;

    /// Whether the warning excuses this row in place of the row 1 with the large value `x`.
    fn excuses(warehouse: Warehouse, copy: [&str; 2], warning: &str) -> bool {
        let mut table = Table::new(Kind::Postgres, 1, "");
        table.columns.push(Column::new("large", NOTE, Role::Nullable));
        let rows = |row: [&str; 2]| vec![row.map(|value| Some(value.to_owned())).to_vec()];
        let notices = [Notice { is_of_sink: true, level: Level::Warning, text: warning.to_owned() }];
        judge(warehouse, &table, [&rows(["1", "x"]), &rows(copy)], &notices) == Verdict::Named
    }

    #[test]
    fn limit_excuses_only_its_column_in_its_warehouse() {
        let warning = "tab01: large is unavailable; set REPLICA IDENTITY FULL";
        assert!(excuses(ClickHouse, ["1", "y"], warning));
        assert!(!excuses(ClickHouse, ["2", "x"], warning));
        assert!(!excuses(Warehouse::Snowflake, ["1", "y"], warning));
        assert!(!excuses(ClickHouse, ["1", "y"], "tab01: set REPLICA IDENTITY FULL"));
    }
}
