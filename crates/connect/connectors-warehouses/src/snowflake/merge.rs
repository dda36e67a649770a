//! The statements that move rows from a table of changes into the table with the key.
//!
//! They need no transaction. A merge takes all changes of its channels, so one that is repeated, or comes late from a task that has lost
//! them, gives the newest rows. Only then are changes deleted, up to offsets that were committed before the merge.

use std::collections::{BTreeSet, HashMap};

use ottla_connectors_databases::databases::postgres::quoted;

use crate::tables::names::{listed, literal, split_type};
use crate::tables::{Column, Table, Type};

pub(super) const CHANNEL: &str = "CHANNEL";
pub(super) const OFFSET: &str = "KAFKA_OFFSET";
pub(super) const STAMP: &str = "STAMP";
pub(super) const DELETED: &str = "IS_DELETED";
/// The row as an object, so that the table of changes never needs new columns.
pub(super) const DATA: &str = "ROW_DATA";
/// An object with the names of the columns that stay as they are.
pub(super) const KEPT: &str = "KEPT";

/// The table of changes for a table.
pub(super) fn changes_of(table: &str) -> String {
    format!("{table}__CHANGES")
}

pub(super) fn creation(changes: &str) -> String {
    format!(
        "CREATE TABLE IF NOT EXISTS {changes} ({CHANNEL} VARCHAR, {OFFSET} NUMBER(38,0), {STAMP} NUMBER(38,0), {DELETED} BOOLEAN, \
         {DATA} VARIANT, {KEPT} VARIANT) ERROR_LOGGING = TRUE"
    )
}

/// What a merge needs to know.
pub(super) struct Merge<'a> {
    pub(super) table: &'a Table,
    /// Its full name, and that of its changes.
    pub(super) names: [String; 2],
    /// The expressions of its columns with defaults.
    pub(super) defaults: &'a HashMap<String, String>,
    /// The columns that some changes leave as they are.
    pub(super) kept: &'a BTreeSet<String>,
    /// Each channel with its committed offset.
    pub(super) channels: &'a [(String, i64)],
}

impl Merge<'_> {
    pub(super) fn statement(&self) -> String {
        let (table, [target, changes]) = (self.table, &self.names);
        let key = listed(table.columns.iter().filter(|column| table.is_key(column)).map(value));
        let newest = format!("{STAMP} DESC, {OFFSET} DESC");
        let (mut selected, mut matches, mut updates, mut inserted) =
            (vec![DELETED.to_owned()], Vec::new(), Vec::new(), Vec::new());
        for (place, column) in table.columns.iter().enumerate() {
            let (name, value) = (quoted(&column.name), value(column));
            if table.is_key(column) {
                selected.push(format!("{value} AS V{place}"));
                matches.push(format!("T.{name} = S.V{place}"));
                inserted.push(format!("S.V{place}"));
                continue;
            }
            let is_kept = format!("IFF({KEPT}[{}] IS NULL, 0, 1)", literal(&column.name));
            // A row that comes back after its deletion starts with the default.
            let latest = self
                .defaults
                .get(&column.name)
                .map_or_else(|| value.clone(), |default| format!("IFF({DELETED}, {default}, {value})"));
            selected.push(match self.kept.contains(&column.name) {
                // An earlier change may have the value that the last one lacks. Each such column costs a sort.
                true => format!(
                    "FIRST_VALUE({latest}) OVER (PARTITION BY {key} ORDER BY {is_kept}, {newest}) AS V{place}, \
                     MIN({is_kept}) OVER (PARTITION BY {key}) AS K{place}"
                ),
                false => format!("{value} AS V{place}, {is_kept} AS K{place}"),
            });
            updates.push(format!("{name} = IFF(S.K{place} = 1, T.{name}, S.V{place})"));
            inserted.push(match self.defaults.get(&column.name) {
                Some(default) => format!("IFF(S.K{place} = 1, {default}, S.V{place})"),
                None => format!("S.V{place}"),
            });
        }
        let update = if updates.is_empty() {
            String::new()
        } else {
            format!(" WHEN MATCHED THEN UPDATE SET {}", listed(updates))
        };
        format!(
            "MERGE INTO {target} AS T USING (SELECT {} FROM {changes} WHERE {CHANNEL} IN ({}) \
             QUALIFY ROW_NUMBER() OVER (PARTITION BY {key} ORDER BY {newest}) = 1) AS S ON {} \
             WHEN MATCHED AND S.{DELETED} THEN DELETE{update} WHEN NOT MATCHED AND NOT S.{DELETED} THEN INSERT ({}) VALUES ({})",
            listed(selected),
            listed(self.channels.iter().map(|(name, _)| literal(name))),
            matches.join(" AND "),
            listed(table.columns.iter().map(|column| quoted(&column.name))),
            listed(inserted),
        )
    }
}

/// Deletes the changes of each channel up to an offset.
pub(super) fn deletion(changes: &str, channels: &[(String, i64)]) -> String {
    let merged =
        channels.iter().map(|(name, last)| format!("({CHANNEL} = {} AND {OFFSET} <= {last})", literal(name)));
    format!("DELETE FROM {changes} WHERE {}", merged.collect::<Vec<_>>().join(" OR "))
}

/// Has a row for each set of columns that the changes of a channel keep, and none if it has no changes.
pub(super) fn leftovers(changes: &str, channel: &str) -> String {
    format!("SELECT DISTINCT {KEPT}::VARCHAR FROM {changes} WHERE {CHANNEL} = {}", literal(channel))
}

/// The expression for a column's value in a change.
fn value(column: &Column) -> String {
    let member = format!("{DATA}[{}]", literal(&column.name));
    match (&column.kind, split_type(&column.spelling).0) {
        (_, "VARIANT") => member,
        (Type::Json, _) => format!("{member}::{}", column.spelling),
        (Type::Text, _) => format!("{member}::VARCHAR"),
        (Type::Bytes, _) => format!("TO_BINARY({member}::VARCHAR, 'HEX')"),
        _ => format!("{member}::VARCHAR::{}", column.spelling),
    }
}
