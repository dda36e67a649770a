//! How the columns of a table follow their records.
//!
//! Columns only grow. Records with an older schema come again after a crash, or later from another partition, and must still fit.

use ottla_connect_data::Schema;

use super::capacity::{Capacity, Digits, Length, SECOND_DIGITS_MAX};
use super::change::{Change, Field};
use super::definition::{Alteration, NewType};
use super::dialect::{ColumnType, Dialect};
use super::fault::{Fault, NEW_SNAPSHOT, Note};
use super::guess::{any_number, is_number};
use super::settings::Settings;
use super::table::{Column, Table};

/// MySQL's keys have a limit, so their columns grow in steps of this length.
const KEY_STEP: usize = 64;

/// The changes that a table needs for a change's values.
pub(super) struct Evolution<'a> {
    pub(super) settings: &'a Settings,
    pub(super) table: &'a Table,
}

impl Evolution<'_> {
    fn may_alter(&self, column: &Column) -> bool {
        (self.settings.adds_columns || self.table.is_own()) && column.attributes.is_some()
    }

    /// The end of a remedy, if a setting would let the sink do it.
    fn or_setting(&self) -> String {
        if self.settings.adds_columns {
            String::new()
        } else {
            format!(", or set {}", self.settings.adding_key())
        }
    }

    fn wanted(&self, schema: &Schema, is_key: bool) -> ColumnType {
        self.settings.dialect.column_type(schema, self.settings, is_key)
    }

    /// Lets a column be null. `reason` says what records have for it.
    pub(super) fn loosen(&self, place: usize, reason: &str) -> Result<Alteration, Fault> {
        let column = &self.table.columns[place];
        if self.may_alter(column) {
            return Ok(Alteration { place, kind: None });
        }
        Err(Fault::Table(format!(
            "the column '{}' of {} is NOT NULL, but records have {reason} for it: drop the constraint{}",
            column.name,
            self.table.name,
            self.or_setting()
        )))
    }

    /// Gives a column a type that keeps a field's value, whose text has this length.
    pub(super) fn widen(
        &self,
        place: usize,
        field: &Field<'_>,
        length: usize,
        is_key: bool,
        notes: &mut Vec<Note>,
    ) -> Result<Alteration, Fault> {
        let (dialect, column) = (self.settings.dialect, &self.table.columns[place]);
        let wanted = field.schema.map(|schema| self.wanted(schema, is_key).sql);
        let is_guessed =
            self.table.is_own() && (self.settings.guesses_columns || !self.settings.vector_fields.is_empty());
        let wanted =
            wanted.or_else(|| (is_guessed && is_number(&field.value)).then(|| any_number(dialect).sql));
        let wider = longer(dialect, &column.capacity, is_key.then_some(length))
            .or_else(|| joined(dialect, &column.capacity, wanted.as_deref()?));
        let kind = match (wider, wanted) {
            (Some(sql), _) if self.may_alter(column) => NewType { sql, is_by_text: false },
            (None, Some(wanted)) if self.may_alter(column) && self.table.is_own() => {
                let sql = common(dialect, &column.capacity, &wanted, is_key);
                let text = format!(
                    "the column '{}' of {} was changed to the type {sql}, since {} cannot store all values of its field. If the source has \
                     changed the type, existing rows may differ from the source: {NEW_SNAPSHOT}",
                    column.name, self.table.name, column.kind
                );
                notes.push(Note::incident("type", &column.name, text));
                NewType { sql, is_by_text: true }
            }
            (wider, wanted) => {
                let setting = if wider.is_some() { self.or_setting() } else { String::new() };
                let kind = wider
                    .or(wanted)
                    .map_or_else(|| "a wider type".to_owned(), |sql| format!("the type {sql}"));
                return Err(Fault::Table(format!(
                    "the column '{}' of {} has the type {}, which would round, shorten or reject a value: change the column to {kind}{setting}",
                    column.name, self.table.name, column.kind
                )));
            }
        };
        Ok(Alteration { place, kind: Some(kind) })
    }

    /// Changes a guessed column to text, since its field has values of several types.
    pub(super) fn widen_to_text(
        &self,
        place: usize,
        is_key: bool,
        notes: &mut Vec<Note>,
    ) -> Result<Alteration, Fault> {
        let column = &self.table.columns[place];
        let sql = common(self.settings.dialect, &column.capacity, "text", is_key);
        let (name, table, kind) = (&column.name, &self.table.name, &column.kind);
        // The server spells times and JSON in its own way, so later records would miss the rows of their keys.
        let changes_keys =
            is_key && matches!(column.capacity, Capacity::Timestamp { .. } | Capacity::Other(_));
        if changes_keys || !self.may_alter(column) {
            return Err(Fault::Record(format!(
                "the column '{name}' of {table} has the type {kind}, which would change or reject the value: correct the record, or change \
                 the column type to {sql}"
            )));
        }
        let text = format!(
            "the column '{name}' of {table} was changed to the type {sql}, since a record has a value that {kind} would change or reject: \
             queries may need a cast"
        );
        notes.push(Note::incident("type", name, text));
        Ok(Alteration { place, kind: Some(NewType { sql, is_by_text: true }) })
    }

    /// Compares the schema of a change with the one before it in its partition, if the task has seen that.
    pub(super) fn follow(
        &self,
        change: &Change<'_>,
        before: Option<&Schema>,
        notes: &mut Vec<Note>,
    ) -> Vec<Alteration> {
        let (dialect, table) = (self.settings.dialect, self.table);
        let before = before.filter(|_| change.is_copy);
        for field in before.map_or(&[][..], Schema::fields) {
            let is_gone = change.schema.is_some_and(|schema| schema.field(&field.name).is_none());
            if let Some(place) = table.place(self.settings, &field.name).filter(|_| is_gone) {
                let name = &table.columns[place].name;
                let text = format!(
                    "the source has dropped or renamed the column '{}', which keeps its old values in {}: drop the column from the target table too",
                    field.name, table.name
                );
                notes.push(Note::incident("dropped", name, text));
            }
        }
        let mut alterations = Vec::new();
        for (field, is_key) in change.fields() {
            let (Some(schema), Some(place)) = (field.schema, table.place(self.settings, &field.name)) else {
                continue;
            };
            let (column, wanted) = (&table.columns[place], self.wanted(schema, is_key).sql);
            let new = Capacity::of(dialect, &wanted);
            let mut is_retyped = false;
            if let Some((_, former)) = before.and_then(|before| before.field(&field.name)) {
                let old = Capacity::of(dialect, &self.wanted(former, is_key).sql);
                is_retyped = old != new && column.capacity == old;
                if changes_rows((former, &old), (schema, &new)) {
                    let text = format!(
                        "the source has changed the type of the column '{}', and sends no events for the converted rows, so {} may still \
                         contain the old values: {NEW_SNAPSHOT}",
                        field.name, table.name
                    );
                    notes.push(Note::incident("retyped", &column.name, text));
                }
            }
            // Other differences may be the user's work, and stay for as long as the values fit.
            let has_grown = new.element().is_number() && new.includes(&column.capacity);
            let is_due = table.is_own() && self.may_alter(column) && (is_retyped || has_grown);
            if !is_due || column.capacity.includes(&new) || column.capacity == Capacity::Text(Length::Any) {
                continue;
            }
            let kind = match joined(dialect, &column.capacity, &wanted) {
                Some(sql) => NewType { sql, is_by_text: false },
                None if takes(&column.capacity, &new) => continue,
                None => NewType { sql: common(dialect, &column.capacity, &wanted, is_key), is_by_text: true },
            };
            alterations.push(Alteration { place, kind: Some(kind) });
        }
        alterations
    }
}

/// Whether the source's rows may have other values after a change between these types.
fn changes_rows((former, old): (&Schema, &Capacity), (schema, new): (&Schema, &Capacity)) -> bool {
    let has_micros = |schema: &Schema| schema.name().is_some_and(|name| name.contains(".time.Micro"));
    // The source refuses to narrow an integer that does not fit.
    let are_integers = matches!((old, new), (Capacity::Integer { .. }, Capacity::Integer { .. }));
    let has_lost_label = match (former.parameter("allowed"), schema.parameter("allowed")) {
        (Some(old), Some(new)) => old.split(',').any(|label| !new.split(',').any(|known| known == label)),
        _ => false,
    };
    !are_integers && !new.includes(old) || has_micros(former) && !has_micros(schema) || has_lost_label
}

/// Whether a column takes the values of another type as they come, so that only one that does not fit makes it change.
fn takes(have: &Capacity, wanted: &Capacity) -> bool {
    have.is_number() && wanted.is_number()
        || matches!(
            (have, wanted),
            (Capacity::Timestamp { .. }, Capacity::Timestamp { .. } | Capacity::Date)
                | (Capacity::Text(_), Capacity::Text(_) | Capacity::Labels { .. })
        )
}

/// The same type with a greater length or more digits of a second. A key in MySQL gets what a text of `key_length` needs.
fn longer(dialect: Dialect, have: &Capacity, key_length: Option<usize>) -> Option<String> {
    let is_postgres = dialect == Dialect::Postgres;
    let zone = |is_zoned: bool| if is_zoned { " with time zone" } else { "" };
    Some(match (have, key_length) {
        (Capacity::Array(element), _) => longer(dialect, element, None)? + "[]",
        (Capacity::Text(_), _) if is_postgres => "text".to_owned(),
        (Capacity::Text(_), Some(length)) => format!("varchar({})", length.next_multiple_of(KEY_STEP)),
        (Capacity::Text(_), None) => "longtext".to_owned(),
        (Capacity::Bytes(_), Some(length)) => {
            format!("varbinary({})", (length / 2).next_multiple_of(KEY_STEP))
        }
        (Capacity::Bytes(_), None) => "longblob".to_owned(),
        (Capacity::Time { is_zoned, .. }, _) => format!("time(6){}", zone(*is_zoned)),
        (Capacity::Timestamp { is_zoned, .. }, _) if is_postgres => {
            format!("timestamp(6){}", zone(*is_zoned))
        }
        (Capacity::Timestamp { digits, is_zoned: true }, _) if *digits < SECOND_DIGITS_MAX => {
            "timestamp(6)".to_owned()
        }
        (Capacity::Timestamp { .. }, _) => "datetime(6)".to_owned(),
        _ => return None,
    })
}

/// A wider type of the same kind that also has the values of the wanted one.
fn joined(dialect: Dialect, have: &Capacity, wanted: &str) -> Option<String> {
    let new = Capacity::of(dialect, wanted);
    let is_postgres = dialect == Dialect::Postgres;
    match (have, &new) {
        _ if have.includes(&new) => None,
        _ if new.includes(have) => Some(wanted.to_owned()),
        (Capacity::Array(element), Capacity::Array(_)) => {
            Some(joined(dialect, element, wanted.trim_end_matches("[]"))? + "[]")
        }
        (Capacity::Date, Capacity::Timestamp { .. }) => {
            Some(if is_postgres { wanted } else { "datetime(6)" }.to_owned())
        }
        (Capacity::Bits(_), Capacity::Bits(_)) if is_postgres => Some("bit varying".to_owned()),
        (Capacity::Bits(own), Capacity::Bits(length)) => Some(format!("bit({})", own.max(length))),
        _ => {
            let (own, other) = (have.digits()?, new.digits()?);
            let Digits { whole, scale } =
                Digits { whole: own.whole.max(other.whole).max(0), scale: own.scale.max(other.scale).max(0) };
            match whole + scale {
                precision @ ..=65 if scale <= 30 => {
                    Some(format!("{}({precision},{scale})", decimal(dialect)))
                }
                _ => is_postgres.then(|| "numeric".to_owned()),
            }
        }
    }
}

const fn decimal(dialect: Dialect) -> &'static str {
    if matches!(dialect, Dialect::Postgres) { "numeric" } else { "decimal" }
}

/// A type for the values of two kinds.
fn common(dialect: Dialect, have: &Capacity, wanted: &str, is_key: bool) -> String {
    match (dialect, have, Capacity::of(dialect, wanted)) {
        (Dialect::Postgres, Capacity::Array(element), Capacity::Array(_)) => {
            common(dialect, element, wanted.trim_end_matches("[]"), is_key) + "[]"
        }
        (Dialect::Postgres, _, new) if have.is_number() && new.is_number() => "numeric".to_owned(),
        (Dialect::Postgres, ..) => "text".to_owned(),
        (Dialect::MySql(_), ..) if is_key => "varchar(255)".to_owned(),
        (Dialect::MySql(_), ..) => "longtext".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::{Kind, Value, logical};

    use super::*;
    use crate::databases::mysql::Product;
    use crate::jdbc::change::test_change;
    use crate::jdbc::settings::test_settings;
    use crate::jdbc::table::{own_comment, test_table};
    use crate::jdbc::text::Form;

    #[test]
    fn joined_type_has_the_values_of_both() {
        let mysql = Dialect::MySql(Product::MariaDb);
        for (dialect, have, wanted, expected) in [
            (Dialect::Postgres, "integer", "bigint", "bigint"),
            (Dialect::Postgres, "numeric(10,2)", "numeric(12,4)", "numeric(12,4)"),
            (Dialect::Postgres, "numeric(10,2)", "numeric(6,4)", "numeric(12,4)"),
            (Dialect::Postgres, "numeric(10,2)[]", "numeric(6,4)[]", "numeric(12,4)[]"),
            (Dialect::Postgres, "bigint", "numeric(5,2)", "numeric(21,2)"),
            (Dialect::Postgres, "bigint", "integer", ""),
            (Dialect::Postgres, "integer", "text", ""),
            (mysql, "bigint(20) unsigned", "int", "decimal(20,0)"),
            (mysql, "decimal(65,0)", "decimal(5,2)", ""),
            (mysql, "enum('a')", "enum('b','a')", "enum('b','a')"),
        ] {
            let joined = joined(dialect, &Capacity::of(dialect, have), wanted);
            assert_eq!(joined.unwrap_or_default(), expected, "{have} {wanted}");
        }
    }

    /// The new type of a column in the sink's own table, and the kinds of notes, when the schema of its field changes.
    fn followed(kind: &str, before: Option<Schema>, now: Option<Schema>) -> (String, Vec<String>) {
        let mut table = test_table(&[("id", "integer", Form::Text, true), ("a", kind, Form::Text, false)]);
        table.comment = own_comment(None);
        let row = |schema: Option<Schema>| {
            let id = ottla_connect_data::Field::new("id", Schema::new(Kind::Int32));
            let a = schema.map(|schema| ottla_connect_data::Field::new("a", schema));
            Schema::of_fields(std::iter::once(id).chain(a)).shared()
        };
        let (before, now) = (before.map(|schema| row(Some(schema))), row(now));
        let change = test_change(&now, vec![Value::Null; now.fields().len()]);
        let (settings, mut notes) = (test_settings(&[]), Vec::new());
        let evolution = Evolution { settings: &settings, table: &table };
        let alterations = evolution.follow(&change, before.as_deref(), &mut notes);
        let kinds = alterations.into_iter().filter_map(|alteration| alteration.kind).map(|kind| kind.sql);
        (kinds.collect(), notes.into_iter().map(|note| note.key).collect())
    }

    #[test]
    fn own_table_follows_the_source() {
        let of = |kind| Some(Schema::new(kind));
        let decimal = |scale| Some(logical::decimal(scale).with_parameter("connect.decimal.precision", "10"));
        let uuid = Some(Schema::new(Kind::String).named("io.debezium.data.Uuid"));
        for (kind, before, now, expected, note) in [
            ("integer", of(Kind::Int32), of(Kind::Int64), "bigint", None),
            ("integer", None, of(Kind::Int64), "bigint", None),
            ("bigint", of(Kind::Int64), of(Kind::Int32), "", None),
            ("numeric(10,4)", decimal(4), decimal(2), "numeric(12,4)", Some("retyped:a")),
            ("uuid", uuid, of(Kind::String), "text", Some("retyped:a")),
            // The user has chosen this type.
            ("uuid", None, of(Kind::String), "", None),
            ("text", of(Kind::String), None, "", Some("dropped:a")),
        ] {
            let notes = note.into_iter().map(str::to_owned).collect();
            assert_eq!(followed(kind, before, now), (expected.to_owned(), notes), "{kind}");
        }
    }
}
