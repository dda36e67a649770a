//! Repeats a migration of the source on the sink's own table, as far as the target can.

use ottla_connect_core::{Migration, RowSet, TaskError};
use ottla_connect_data::SinkRecord;

use super::cell::Cell;
use super::change;
use super::column::Table;
use super::convert::Conversion;
use super::copies::fresh_name;
use super::writer::Writer;

/// A [`Migration`] with the places of its columns in the table. No column of the key is renamed or dropped.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum TableMigration {
    Rename(usize, String),
    Drop(usize),
    Delete(usize, RowSet<Cell>),
}

/// What a migration needs.
#[derive(Debug, PartialEq)]
enum Remedy {
    Nothing,
    Apply(TableMigration),
    Snapshot,
}

impl Writer {
    /// See [`TableCopies::migrate`](ottla_connect_core::TableCopies::migrate).
    pub(super) async fn migrate(
        &mut self,
        sample: &SinkRecord,
        migration: &Migration,
    ) -> Result<bool, TaskError> {
        let names = self.target.route(sample).unwrap_or_default();
        let [name] = &names[..] else { return Ok(false) };
        let name = if self.route(sample).is_fresh { fresh_name(name) } else { name.clone() };
        let Some(table) = self.target.describe(&name).await? else { return Ok(false) };
        if self.obstacle(&name, sample).is_some() {
            return Ok(false);
        }

        let remedy = self.remedy(&table, sample, migration);
        let outcome = match (remedy, self.target.replacing()) {
            (Remedy::Apply(migration), Some(target)) => target.migrate(&table, &migration).await,
            (remedy, _) => Ok(remedy == Remedy::Nothing),
        };
        self.tables.remove(&name);

        // A statement whose answer was lost may still run later, so it must not be repeated on this table.
        Ok(outcome.unwrap_or_else(|error| {
            tracing::info!(table = name, ?error, "the target rejected a schema change");
            false
        }))
    }

    fn remedy(&self, table: &Table, sample: &SinkRecord, migration: &Migration) -> Remedy {
        let column_name = |field: &str| self.target.column_name(field);
        match migration {
            Migration::RenameColumn { from, to } => rename(table, &column_name(from), column_name(to)),
            Migration::DropColumn(field) => drop_column(table, &column_name(field)),
            Migration::DeleteRows { column, rows } => {
                self.deletion(table, sample, column, rows).map_or(Remedy::Snapshot, Remedy::Apply)
            }
        }
    }

    fn deletion(
        &self,
        table: &Table,
        sample: &SinkRecord,
        field: &str,
        rows: &RowSet,
    ) -> Option<TableMigration> {
        let change = change::read(&self.settings, sample).ok()?;
        let schema = change.row.iter().chain(&change.key).find(|known| known.name == field)?.schema?;
        let place = table.place(&self.target.column_name(field))?;

        let mut conversion = Conversion {
            target: &*self.target,
            is_exact: self.settings.is_exact,
            is_event: true,
            flaw: None,
        };
        let cells = rows
            .values(schema)?
            .convert(|value| conversion.cell(Some(schema), value, &table.columns[place]).ok())?;
        conversion.flaw.is_none().then_some(TableMigration::Delete(place, cells))
    }
}

fn rename(table: &Table, from: &str, to: String) -> Remedy {
    match (table.place(from), table.place(&to)) {
        (Some(place), None) if !table.is_key(&table.columns[place]) => {
            Remedy::Apply(TableMigration::Rename(place, to))
        }
        (None, Some(_)) if is_absent(table, from) => Remedy::Nothing,
        _ => Remedy::Snapshot,
    }
}

fn drop_column(table: &Table, name: &str) -> Remedy {
    match table.place(name) {
        Some(place) if !table.is_key(&table.columns[place]) => Remedy::Apply(TableMigration::Drop(place)),
        None if is_absent(table, name) => Remedy::Nothing,
        _ => Remedy::Snapshot,
    }
}

/// A statement of MySQL may spell a column with other capitals than its events.
fn is_absent(table: &Table, name: &str) -> bool {
    table.columns.iter().all(|column| column.name.to_lowercase() != name.to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::super::column::{Column, Type};
    use super::*;

    fn table() -> Table {
        let columns = vec![Column::new("id", Type::INT64), Column::new("note", Type::Text)];
        Table { name: "t".to_owned(), columns, key: vec!["id".to_owned()] }
    }

    #[test]
    fn rename_can_be_repeated_but_keeps_the_key() {
        let rename = |from, to: &str| rename(&table(), from, to.to_owned());

        assert_eq!(rename("note", "text"), Remedy::Apply(TableMigration::Rename(1, "text".to_owned())));
        assert_eq!(rename("old", "note"), Remedy::Nothing);
        assert_eq!(rename("id", "number"), Remedy::Snapshot);
        assert_eq!(rename("note", "id"), Remedy::Snapshot);
    }

    #[test]
    fn drop_is_sure_of_its_column() {
        assert_eq!(drop_column(&table(), "note"), Remedy::Apply(TableMigration::Drop(1)));
        assert_eq!(drop_column(&table(), "old"), Remedy::Nothing);
        assert_eq!(drop_column(&table(), "Note"), Remedy::Snapshot);
    }
}
