//! From the fields of a change to the columns of its table, and what the table lacks for them.

use std::sync::Arc;

use ottla_debezium::unavailable::FULL_IDENTITY;

use super::cell::{Cell, Filling};
use super::cells::Cells;
use super::change::{Action, Change, Field};
use super::creation::{is_undecided, shared_column};
use super::definition::Alteration;
use super::dialect::Dialect;
use super::evolution::Evolution;
use super::fault::{Fault, NEW_SNAPSHOT, Note};
use super::guess::{infers_types, needs_text};
use super::original;
use super::pgvector::{self, waits_for_value};
use super::settings::{InsertMode, Settings};
use super::table::Table;
use super::text::{Form, Origin};

/// A change of an existing table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) table: Arc<Table>,
    pub(super) action: Action,
    /// The columns of the primary key.
    pub(super) key: Vec<usize>,
    pub(super) cells: Cells,
}

/// The columns for a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Placed {
    Row(Row),
    /// These fields tell their types, but have no columns.
    Missing(Vec<String>),
    /// These columns must change first.
    Unfit(Vec<Alteration>),
}

/// A field with the place of its column.
struct Match<'a> {
    place: usize,
    field: &'a Field<'a>,
    is_key: bool,
}

/// Finds the columns for a change. Fields without a schema and without a column are left out, with a note.
pub(super) fn place(
    settings: &Settings,
    table: &Arc<Table>,
    change: &Change<'_>,
    notes: &mut Vec<Note>,
) -> Result<Placed, Fault> {
    let (matches, missing) = matches(settings, table, change, notes)?;
    if !missing.is_empty() {
        return Ok(Placed::Missing(missing));
    }
    let key: Vec<_> = matches.iter().filter(|found| found.is_key).map(|found| found.place).collect();
    if change.action == Action::Write && settings.insert_mode == InsertMode::Upsert {
        check_key(table, change, &key, notes)?;
    }
    if change.action == Action::Write {
        notes.extend(pgvector::notes(settings, table, change));
    }
    let evolution = Evolution { settings, table };
    let is_guessed = settings.guesses_columns && table.is_own() && infers_types(settings, change);
    let mut alterations = Vec::new();
    let mut cells = Vec::with_capacity(matches.len());
    for Match { place, field, is_key } in &matches {
        let column = &table.columns[*place];
        if !is_key && column.is_generated {
            continue;
        }
        if !is_key && settings.placeholder.is(&field.value) {
            if change.is_new || settings.insert_mode == InsertMode::Insert {
                notes.push(lost_value(table, &column.name));
            }
            continue;
        }
        if is_guessed && field.schema.is_none() && needs_text(column, &field.value) {
            alterations.push(evolution.widen_to_text(*place, *is_key, notes)?);
            continue;
        }

        let original =
            change.originals.iter().find(|(name, _)| !is_key && table.is_own() && *name == field.name);
        let original =
            original.and_then(|(_, original)| original::cell(settings.dialect, column, field, original));
        match (Filling { settings, table, column, change, field }).cell(notes)? {
            Cell::Fit(text) => cells.push((*place, original.or(text))),
            Cell::NeedsNull => alterations.push(evolution.loosen(*place, "null")?),
            Cell::NeedsWidth(length) => {
                alterations.push(evolution.widen(*place, field, length, *is_key, notes)?)
            }
        }
    }
    if change.action == Action::Write && !change.is_copy && !settings.vector_fields.is_empty() {
        // Producers leave nulls out, and the old vector would not belong to the new text.
        let lacking = table.columns.iter().enumerate().filter(|(place, column)| {
            column.form == Form::Vector
                && !column.is_required
                && !column.is_generated
                && matches.iter().all(|found| found.place != *place)
        });
        cells.extend(lacking.map(|(place, _)| (place, None)));
        cells.sort_by_key(|(place, _)| *place);
    }
    if needs_all_columns(settings, table, change) {
        let has_field = |place: usize| matches.binary_search_by_key(&place, |found| found.place).is_ok();
        for (place, column) in table.columns.iter().enumerate() {
            if column.is_required && !column.is_generated && !has_field(place) {
                alterations.push(evolution.loosen(place, "no field")?);
            }
        }
    }
    if !alterations.is_empty() {
        return Ok(Placed::Unfit(alterations));
    }
    if cells.is_empty() && change.action == Action::Write {
        return Err(Fault::Record(format!("no field of the record matches a column of {}", table.name)));
    }
    Ok(Placed::Row(Row {
        table: Arc::clone(table),
        action: change.action,
        key,
        cells: cells.into_iter().collect(),
    }))
}

/// The fields that have columns, in the order of those, and the names of the fields that need one.
fn matches<'a>(
    settings: &Settings,
    table: &Table,
    change: &'a Change<'a>,
    notes: &mut Vec<Note>,
) -> Result<(Vec<Match<'a>>, Vec<String>), Fault> {
    let (mut matches, mut missing) = (Vec::with_capacity(change.key.len() + change.rest.len()), Vec::new());
    let name = &table.name;
    // The user's own table may leave out fields on purpose.
    let takes_guesses = settings.adds_columns && (table.is_own() || !settings.vector_fields.is_empty());
    for (field, is_key) in change.fields() {
        match (table.place(settings, &field.name), field.schema) {
            (Some(place), _) => matches.push(Match { place, field, is_key }),
            // A new column would not tell the older rows apart.
            (None, schema) if is_key && (schema.is_none() || settings.insert_mode != InsertMode::Insert) => {
                let cause = format!("{name} has no column for the primary key field '{}'", field.name);
                return Err(match schema.is_some() || change.is_copy {
                    true => Fault::Table(cause + ": add or rename it, and make it part of the table's key"),
                    false => Fault::Record(cause),
                });
            }
            (None, _) if waits_for_value(settings, change, field) => {}
            (None, None) if takes_guesses && infers_types(settings, change) => {
                missing.push(field.name.to_string())
            }
            (None, Some(_)) if is_undecided(settings, field) => {
                let text = format!(
                    "{name} gets the column '{}' when the first value arrives, since that value determines the geometry type",
                    field.name
                );
                notes.push(Note::condition("field", &field.name, text));
            }
            (None, Some(_)) => missing.push(field.name.to_string()),
            (None, None) => {
                let text = format!(
                    "{name} has no column for the field '{}', which is skipped: add the column, or exclude the field",
                    field.name
                );
                notes.push(Note::condition("field", &field.name, text));
            }
        }
    }
    matches.sort_by_key(|found| found.place);
    if let Some(pair) = matches.windows(2).find(|pair| pair[0].place == pair[1].place) {
        let (first, second) = (pair[0].field, pair[1].field);
        let cause = shared_column(settings, change, [&first.name, &second.name]);
        let column = &table.columns[pair[0].place].name;
        let others = [first, second].into_iter().filter(|field| field.name != *column);
        let others: Vec<_> = others.map(|field| field.name.to_string()).collect();
        let has_type = first.schema.is_some() || takes_guesses && infers_types(settings, change);
        match first.schema {
            _ if has_type
                && settings.keeps_case
                && settings.dialect == Dialect::Postgres
                && others.len() == 1 =>
            {
                missing.extend(others);
            }
            None => return Err(Fault::Record(cause)),
            Some(_) => return Err(Fault::Table(cause)),
        }
    }
    Ok((matches, missing))
}

/// Whether the server would refuse each new row that lacks a required column. Other upserts may bring parts of rows that exist.
fn needs_all_columns(settings: &Settings, table: &Table, change: &Change<'_>) -> bool {
    let is_whole = match settings.insert_mode {
        InsertMode::Insert => table.follows(change) || change.schema.is_some(),
        InsertMode::Upsert => table.follows(change),
        InsertMode::Update => false,
    };
    is_whole && change.action == Action::Write && !table.has_triggers
}

/// Checks that the table tells rows apart as the key does. The catalogue has no indexes for a view, so there the server decides.
fn check_key(table: &Table, change: &Change<'_>, key: &[usize], notes: &mut Vec<Note>) -> Result<(), Fault> {
    let columns = || key.iter().map(|place| &table.columns[*place]);
    if !table.unique.is_empty() && !table.unique.iter().any(|unique| unique == key) {
        return Err(Fault::Table(format!(
            "{} has no primary key or unique index with exactly the columns of the record's key: {}. If the source has changed its primary \
             key, give the table the same key",
            table.name,
            columns().map(|column| &*column.name).collect::<Vec<_>>().join(", ")
        )));
    }
    for column in columns().filter(|column| column.ignores_case && change.origin == Origin::Event) {
        let text = format!(
            "the key column '{}' of {} ignores letter case and accents, so rows whose keys differ only in case or accents overwrite each \
             other: use a binary collation",
            column.name, table.name
        );
        notes.push(Note::condition("collation", &column.name, text));
    }
    Ok(())
}

fn lost_value(table: &Table, column: &str) -> Note {
    let text = format!(
        "a new row of {} is missing its value for '{column}', since the source does not send large (TOAST) values that an update did not \
         modify, even if the key changed: {FULL_IDENTITY}, {NEW_SNAPSHOT}",
        table.name
    );
    Note::incident("unavailable", column, text)
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::{Kind, Schema, Value};

    use super::*;
    use crate::jdbc::change::test_change;
    use crate::jdbc::definition::alter_columns;
    use crate::jdbc::settings::test_settings;
    use crate::jdbc::table::test_table;
    use crate::jdbc::text::Form;

    const UPSERT: [(&str, &str); 3] = [
        ("insert.mode", "upsert"),
        ("primary.key.mode", "record_key"),
        ("unavailable.value.placeholder", "N/A"),
    ];

    /// What becomes of an event in a table with `id` and `note`, which are NOT NULL, and the keys of its notes.
    fn placed(fields: &[(&'static str, Value)], evolution: &str, edit: fn(&mut Change<'_>)) -> String {
        let mut table =
            test_table(&[("id", "integer", Form::Number(None), true), ("note", "text", Form::Text, true)]);
        table.unique = vec![vec![0]];
        let table = Arc::new(table);
        let settings = test_settings(&[&UPSERT[..], &[("schema.evolution", evolution)]].concat());
        let field = |(name, value): &(&'static str, Value)| {
            let kind = if value.as_i64().is_some() { Kind::Int64 } else { Kind::String };
            ottla_connect_data::Field::new(*name, Schema::new(kind).optional())
        };
        let schema = Schema::of_fields(fields.iter().map(field)).shared();
        let mut change = test_change(&schema, fields.iter().map(|(_, value)| value.clone()).collect());
        edit(&mut change);
        let mut notes = Vec::new();
        let shown = match place(&settings, &table, &change, &mut notes) {
            Ok(Placed::Row(row)) => format!("{} cells", row.cells.len()),
            Ok(Placed::Missing(names)) => format!("missing {}", names.join(",")),
            Ok(Placed::Unfit(alterations)) => alter_columns(Dialect::Postgres, &table, &alterations),
            Err(fault) => format!("{fault:?}"),
        };
        notes.iter().fold(shown, |shown, note| format!("{shown} {}", note.key))
    }

    #[test]
    fn fields_find_their_columns() {
        let fields = [("ID", 1_i64.into()), ("note", "N/A".into()), ("more", "x".into())];
        assert_eq!(placed(&fields, "none", |_| {}), "missing more");
        assert_eq!(placed(&fields, "none", |change| change.rest[1].schema = None), "1 cells field:more");
        assert_eq!(placed(&fields[..2], "none", |change| change.is_new = true), "1 cells unavailable:note");
    }

    #[test]
    fn table_that_refuses_each_row_is_mended_or_waited_for() {
        let loosened = r#"ALTER TABLE "orders" ALTER COLUMN "note" DROP NOT NULL"#;
        let id = || ("id", Value::from(1_i64));
        assert_eq!(placed(&[id()], "basic", |_| {}), loosened);
        assert_eq!(placed(&[id(), ("note", Value::Null)], "basic", |_| {}), loosened);
        let large = [("id", Value::from(1_i64 << 40)), ("note", "x".into())];
        assert_eq!(placed(&large, "basic", |_| {}), r#"ALTER TABLE "orders" ALTER COLUMN "id" TYPE bigint"#);
        for (fields, remedy) in [
            (&[id()][..], "drop the constraint, or set schema.evolution=basic"),
            (&large, "change the column to the type bigint"),
            (&[("note", "x".into()), id()], "give the table the same"),
            (&[("number", 1_i64.into())], "add or rename it"),
            (&[id(), ("note", "x".into()), ("Note", "y".into())], "quote.identifiers=true"),
        ] {
            let fault = placed(fields, "none", |_| {});
            assert!(fault.starts_with("Table(") && fault.contains(remedy), "{fault}");
        }
    }

    #[test]
    fn constraints_of_users_stay_for_records_of_applications() {
        let fields = [("id", Value::from(1_i64)), ("note", Value::Null)];
        assert_eq!(placed(&fields, "basic", |change| change.is_copy = false), "2 cells");
    }
}
