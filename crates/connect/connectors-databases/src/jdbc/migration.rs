//! Repeats a migration of the source on the sink's own table.

use ottla_connect_core::{Migration, RowSet, TaskError};
use ottla_connect_data::SinkRecord;

use super::capacity::Capacity;
use super::change::{self, Change};
use super::copies::{failed, fresh_name};
use super::creation::column_name;
use super::database::{FailureKind, limited};
use super::dialect::Dialect;
use super::postgres;
use super::settings::Settings;
use super::sink::JdbcSink;
use super::table::Table;
use super::text::{Form, text};

/// What a migration needs.
#[derive(Debug, PartialEq, Eq)]
enum Remedy {
    Nothing,
    Alter(String),
    Delete(String),
    Snapshot,
}

impl JdbcSink {
    /// See [`TableCopies::migrate`](ottla_connect_core::TableCopies::migrate).
    pub(super) async fn migrate_table(
        &mut self,
        sample: &SinkRecord,
        migration: &Migration,
    ) -> Result<bool, TaskError> {
        let keyed = self.keyed(sample);
        let Ok(Some(mut change)) = change::read(&self.settings, &keyed) else { return Ok(false) };

        self.tables.clear();
        self.choose_table(&mut change).await?;
        if self.route(sample).is_fresh {
            change.table = fresh_name(&change.table);
        }
        let table = self.table(&change.table).await?;
        let Some(table) = table.filter(|table| self.obstacle(table, &change).is_none()) else {
            return Ok(false);
        };

        let timeout = self.settings.target.timeout;
        let outcome = match remedy(&self.settings, &table, &change, migration) {
            Remedy::Snapshot => return Ok(false),
            Remedy::Nothing => Ok(()),
            Remedy::Alter(statement) => limited(timeout, self.connection.alter(&statement)).await,
            Remedy::Delete(statement) => limited(timeout, self.connection.define(&statement)).await,
        };
        self.tables.clear();
        self.schemas.remove(&sample.original);

        match outcome {
            Ok(()) => Ok(true),
            // Waiting for a lock costs less than a snapshot, which would need the same lock at its end.
            Err(failure) if failure.kind == FailureKind::Conflict || !self.is_trouble_of_table().await => {
                Err(failed(failure))
            }
            Err(failure) => {
                tracing::info!(table = %table.name, cause = failure.cause, "the database rejected a schema migration");
                Ok(false)
            }
        }
    }
}

fn remedy(settings: &Settings, table: &Table, sample: &Change<'_>, migration: &Migration) -> Remedy {
    let dialect = settings.dialect;
    let name = dialect.table(&table.name);
    let quoted = |place: usize| dialect.quoted(&table.columns[place].name);
    let exact =
        |field: &str| table.columns.iter().position(|column| column.name == column_name(settings, field));
    let is_absent = |field: &str| table.columns.iter().all(|column| !column.name.eq_ignore_ascii_case(field));

    match migration {
        _ if !settings.filter.wants_all() => Remedy::Snapshot,
        Migration::RenameColumn { from, to } => match (exact(from), exact(to)) {
            (Some(place), None) => {
                let new = dialect.quoted(&column_name(settings, to));
                Remedy::Alter(format!("ALTER TABLE {name} RENAME COLUMN {} TO {new}", quoted(place)))
            }
            (None, Some(_)) if is_absent(from) => Remedy::Nothing,
            _ => Remedy::Snapshot,
        },
        Migration::DropColumn(field) => match exact(field) {
            // A server would drop the key with it, or keep a shorter one.
            Some(place) if table.unique.iter().any(|key| key.contains(&place)) => Remedy::Snapshot,
            Some(place) => Remedy::Alter(format!("ALTER TABLE {name} DROP COLUMN {}", quoted(place))),
            None if is_absent(field) => Remedy::Nothing,
            None => Remedy::Snapshot,
        },
        Migration::DeleteRows { column, rows } => {
            let condition =
                exact(column).and_then(|place| condition(dialect, table, place, sample, column, rows));
            condition.map_or(Remedy::Snapshot, |condition| {
                Remedy::Delete(format!("DELETE FROM {name} WHERE {condition}"))
            })
        }
    }
}

/// None unless the column compares its values as the source does.
fn condition(
    dialect: Dialect,
    table: &Table,
    place: usize,
    sample: &Change<'_>,
    field: &str,
    rows: &RowSet,
) -> Option<String> {
    let column = &table.columns[place];
    let is_ordered = matches!(column.capacity, Capacity::Integer { .. })
        || matches!(column.form, Form::Date | Form::Timestamp(_));
    // MySQL's collations ignore capitals, or spaces at the end.
    let has_equality =
        dialect == Dialect::Postgres && !column.ignores_case && matches!(rows, RowSet::List(_));
    if !is_ordered && !has_equality {
        return None;
    }

    let schema = sample.fields().find(|(known, _)| known.name == field)?.0.schema?;
    let literals = rows.values(schema)?.convert(|value| {
        let text = text(Some(schema), value, &column.form, sample.origin).ok()??;
        match dialect {
            Dialect::Postgres => Some(postgres::literal(&text)),
            Dialect::MySql(_) => dialect.cell(&column.form, text).ok().map(String::from),
        }
    })?;
    Some(literals.condition(&dialect.quoted(&column.name)))
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::{Field, Kind, Schema};

    use super::super::change::test_change;
    use super::super::settings::test_settings;
    use super::super::table::test_table;
    use super::*;

    fn remedy_of(migration: &Migration) -> Remedy {
        let mut table = test_table(&[
            ("id", "integer", Form::Number(Some(0)), true),
            ("day", "date", Form::Date, false),
            ("note", "text", Form::Text, false),
        ]);
        table.unique = vec![vec![0]];
        let schema = Schema::of_fields([
            Field::new("id", Schema::new(Kind::Int32)),
            Field::new("day", Schema::new(Kind::Int32).named("io.debezium.time.Date")),
            Field::new("note", Schema::new(Kind::String)),
        ])
        .shared();

        remedy(
            &test_settings(&[]),
            &table,
            &test_change(&schema, vec![1.into(), 1.into(), "".into()]),
            migration,
        )
    }

    #[test]
    fn rename_can_be_repeated_but_joins_no_columns() {
        let rename =
            |from: &str, to: &str| remedy_of(&Migration::RenameColumn { from: from.into(), to: to.into() });

        assert_eq!(
            rename("note", "Text"),
            Remedy::Alter(r#"ALTER TABLE "orders" RENAME COLUMN "note" TO "text""#.into())
        );
        assert_eq!(rename("old", "note"), Remedy::Nothing);
        assert_eq!(rename("day", "note"), Remedy::Snapshot);
        assert_eq!(rename("a", "b"), Remedy::Snapshot);
    }

    #[test]
    fn column_of_the_key_is_not_dropped() {
        let drop = |column: &str| remedy_of(&Migration::DropColumn(column.into()));

        assert_eq!(drop("note"), Remedy::Alter(r#"ALTER TABLE "orders" DROP COLUMN "note""#.into()));
        assert_eq!(drop("old"), Remedy::Nothing);
        assert_eq!(drop("id"), Remedy::Snapshot);
    }

    #[test]
    fn ranges_need_a_column_without_a_collation() {
        let delete = |column: &str, rows| remedy_of(&Migration::DeleteRows { column: column.into(), rows });

        let Remedy::Delete(statement) = delete("day", RowSet::Range([None, Some(31.into())])) else {
            panic!()
        };
        assert!(
            statement.contains(r#"WHERE "day" IS NOT NULL AND "day" < "#)
                && statement.ends_with("'1970-02-01'")
        );
        assert!(matches!(delete("note", RowSet::List(vec![Some("a".into())])), Remedy::Delete(_)));
        assert_eq!(delete("note", RowSet::Range([None, Some("a".into())])), Remedy::Snapshot);
    }
}
