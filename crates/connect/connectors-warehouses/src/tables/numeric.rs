//! Decimal columns for numbers that have no declared precision, such as PostgreSQL's plain `numeric`.
//!
//! No decimal type holds all of them. A value that does not fit brings a new snapshot, in which its column is text.

use ottla_connect_core::TroubleKind;
use ottla_connect_data::{Schema, SinkRecord};

use super::change::{Change, Field};
use super::column::{Type, VARIABLE_DECIMAL};
use super::copies::{FRESH, TEXT_HINT, hint_line};
use super::meaning::Meaning;
use super::number;
use super::settings::TableSettings;
use super::writer::Writer;

/// The type that the settings choose for a field with such numbers. Those within lists and structs stay text.
pub(super) fn decimal_type<'a>(settings: &'a TableSettings, field: &Field<'_>) -> Option<&'a Type> {
    let is_numeric = field.schema.and_then(Schema::name) == Some(VARIABLE_DECIMAL);
    settings.numeric_type.as_ref().filter(|_| is_numeric && settings.is_exact)
}

/// The decimal type for the field, if its value has too many digits for that.
fn exceeded_type<'a>(settings: &'a TableSettings, field: &Field<'_>) -> Option<&'a Type> {
    let kind = decimal_type(settings, field)?;
    let Ok(Some(Meaning::Decimal(value))) = Meaning::of(field.schema, &field.value, true) else {
        return None;
    };
    number::of_decimal(value, kind).is_err().then_some(kind)
}

impl Writer {
    /// The trouble if decimal columns cannot hold numbers of this event, and a new table can have text in their place.
    pub(super) fn outgrown_numeric(
        &mut self,
        name: &str,
        record: &SinkRecord,
        change: &Change<'_>,
    ) -> Option<TroubleKind> {
        let layout = &self.tables.get(name)?.layout;
        let exceeded_column = |field: &Field<'_>| {
            let kind = exceeded_type(&self.settings, field)?;
            let place = layout.place(&*self.target, &self.target.column_name(&field.name))?;
            Some(&layout.table.columns[place]).filter(|column| column.kind == *kind).cloned()
        };
        let mut columns: Vec<_> = change.row.iter().chain(&change.key).filter_map(exceeded_column).collect();
        columns.sort_by(|left, right| left.name.cmp(&right.name));
        columns.dedup();
        if columns.is_empty() || !self.is_replaceable(name, record) {
            return None;
        }

        let table = name.trim_end_matches(FRESH);
        let mut hints = String::new();
        for column in &columns {
            let text = format!(
                "the column {} of {table} is changed to text by a new snapshot, since a value does not fit {}: cast it in queries",
                column.name,
                column.type_name()
            );
            // The key does not end in the table, so the warning outlasts the swap.
            self.warnings.incident(format!("{table}:{}:numeric", column.name), text);
            hints += &hint_line(&column.name, TEXT_HINT);
        }

        let names: Vec<_> = columns.iter().map(|column| &*column.name).collect();
        let cause = format!("the source has numbers with too many digits for {}", names.join(", "));
        Some(TroubleKind::Outgrown { cause, hints })
    }
}
