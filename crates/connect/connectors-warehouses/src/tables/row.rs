//! Makes the row for a table of a change, or says how the table must grow.

use std::collections::HashMap;

use ottla_columns::{NumberType, Shape};

use super::batch::Row;
use super::cell::Cell;
use super::change::{Action, Change, Field};
use super::column::{Alteration, Column, Table, Type};
use super::convert::{Conversion, Flaw};
use super::numeric::decimal_type;
use super::settings::TableSettings;
use super::target::Target;

/// Records without schemas can bring new names for ever. No target has fewer columns.
const COLUMNS_MAX: usize = 1500;

/// The column for a key that has no fields.
const PLAIN_KEY: &str = "_key";

pub(super) const NO_FIELDS: &str =
    "the record has no fields: it must be a struct or a JSON object; check value.converter";

/// A table with the columns of the fields that it has seen.
#[derive(Debug, Clone)]
pub(super) struct Layout {
    pub(super) table: Table,
    pub(super) key_places: Vec<usize>,
    /// By the names of the columns, in small letters if the target ignores capitals.
    places: HashMap<String, usize>,
    /// The fields of the last row with their places. Most rows have the same.
    last: Vec<(String, Option<usize>)>,
}

/// What a table makes of a change.
#[derive(Debug, Default)]
pub(super) struct Reading {
    pub(super) row: Row,
    /// If there are any, the change must be read again after them.
    pub(super) alterations: Vec<Alteration>,
    /// Each with its column; that is empty for a field without one.
    pub(super) flaws: Vec<(String, Flaw)>,
}

/// What decides about a row besides its table.
#[derive(Clone, Copy)]
pub(super) struct Rules<'a> {
    pub(super) target: &'a dyn Target,
    pub(super) settings: &'a TableSettings,
    /// Alterations that have had no effect.
    pub(super) tried: &'a [Alteration],
}

impl Layout {
    pub(super) fn new(table: Table, target: &dyn Target) -> Self {
        let places =
            table.columns.iter().enumerate().map(|(place, column)| (folded(target, &column.name), place));
        Self { key_places: table.key_places(), places: places.collect(), last: Vec::new(), table }
    }

    /// The place of the column with this name.
    pub(super) fn place(&self, target: &dyn Target, column: &str) -> Option<usize> {
        self.places.get(&folded(target, column)).copied()
    }

    fn place_of_field(&mut self, target: &dyn Target, index: usize, field: &str) -> Option<usize> {
        if let Some((_, place)) = self.last.get(index).filter(|(name, _)| name == field) {
            return *place;
        }
        let place = self.place(target, &target.column_name(field));
        match self.last.get_mut(index) {
            Some(known) => *known = (field.to_owned(), place),
            None => self.last.push((field.to_owned(), place)),
        }
        place
    }

    /// The row for a change that writes or deletes one.
    pub(super) fn read(
        &mut self,
        rules: Rules<'_>,
        change: &Change<'_>,
        offset: i64,
    ) -> Result<Reading, String> {
        let is_deletion = matches!(change.action, Action::Delete | Action::Tombstone);
        let cells = vec![Cell::Absent; self.table.columns.len()];
        let mut reading = Reading { row: Row { offset, is_deletion, cells }, ..Reading::default() };
        // A deleted row may be known only by its key; its other values are then made up.
        let row = if is_deletion && change.key.iter().any(|field| !field.name.is_empty()) {
            &[]
        } else {
            &change.row[..]
        };
        for (index, field) in row.iter().enumerate() {
            if field.name.is_empty() {
                return Err(NO_FIELDS.to_owned());
            }
            match self.place_of_field(rules.target, index, &field.name) {
                place if is_deletion && !place.is_some_and(|place| self.key_places.contains(&place)) => {}
                Some(place) if reading.row.cells[place] != Cell::Absent => {
                    let column = &self.table.columns[place].name;
                    return Err(format!(
                        "two fields map to the column {column}: rename one with a transform"
                    ));
                }
                Some(place) => self.fill(rules, change, field, place, &mut reading)?,
                None => self.add(rules, change, field, &mut reading)?,
            }
        }
        if self.key_places.iter().any(|place| reading.row.cells[*place].is_null()) {
            self.fill_key(rules, change, &mut reading)?;
        }
        let needs_value = |column: &Column| !is_deletion && !column.is_nullable && !column.has_default;
        for (column, cell) in self.table.columns.iter().zip(&reading.row.cells) {
            if needs_value(column) && *cell == Cell::Absent {
                let alteration = rules
                    .relaxed(column)
                    .ok_or_else(|| self.misfit(column, "the record has no value for it"))?;
                reading.alterations.push(alteration);
            }
        }
        Ok(reading)
    }

    /// Takes the values that the row lacks from the record's key.
    fn fill_key(&self, rules: Rules<'_>, change: &Change<'_>, reading: &mut Reading) -> Result<(), String> {
        for &place in &self.key_places {
            let is_it = |field: &&Field<'_>| match field.name.is_empty() {
                true => self.key_places.len() == 1,
                false => self.place(rules.target, &rules.target.column_name(&field.name)) == Some(place),
            };
            if reading.row.cells[place].is_null() {
                let Some(field) = change.key.iter().find(is_it).filter(|field| !field.value.is_null()) else {
                    let (table, column) = (&self.table.name, &self.table.columns[place].name);
                    return Err(format!(
                        "the record has no value for {column}, which belongs to the key of {table}"
                    ));
                };
                self.fill(rules, change, field, place, reading)?;
            }
        }
        Ok(())
    }

    fn fill(
        &self,
        rules: Rules<'_>,
        change: &Change<'_>,
        field: &Field<'_>,
        place: usize,
        reading: &mut Reading,
    ) -> Result<(), String> {
        let (column, cell) = (&self.table.columns[place], &mut reading.row.cells[place]);
        let is_key = self.key_places.contains(&place);
        if !self.key_places.is_empty() && rules.settings.placeholder.is(&field.value) {
            *cell = Cell::Unavailable;
            return Ok(());
        }
        if field.value.is_null() && is_key {
            return Ok(());
        }
        // The table may be the user's, and most targets cannot change a column of numbers to text.
        if rules.settings.guesses_columns
            && field.schema.is_none()
            && !change.is_event
            && field.value.as_str().is_some_and(|text| loses_start(&column.kind, text))
        {
            return Err(self.misfit(
                column,
                "the text would lose its leading 0 or +: change the column to a text type, or send a number",
            ));
        }
        let convert = |column: &Column| {
            let (target, is_exact, is_event) = (rules.target, rules.settings.is_exact, change.is_event);
            let mut conversion = Conversion { target, is_exact, is_event, flaw: None };
            conversion.cell(field.schema, &field.value, column).map(|cell| (cell, conversion.flaw))
        };
        let converted = convert(column);
        if !matches!(converted, Ok((_, None | Some(Flaw::Guessed)))) {
            let alteration = match field.value.is_null() {
                true => rules.relaxed(column),
                false => {
                    rules.widened(column, field).filter(|wider| convert(wider).is_ok()).map(Alteration::Widen)
                }
            };
            if let Some(alteration) = alteration.filter(|alteration| !rules.tried.contains(alteration)) {
                *cell = Cell::Null;
                reading.alterations.push(alteration);
                return Ok(());
            }
        }
        let (converted, flaw) = converted.map_err(|cause| self.misfit(column, &cause))?;
        match flaw {
            Some(Flaw::LeftOut(part)) if rules.settings.refuses_unknown => {
                return Err(self.misfit(column, &format!("the column has no nested field {part}")));
            }
            // Two keys would become one.
            Some(Flaw::Cut(_)) if is_key => return Err(self.misfit(column, "the key is too long")),
            Some(Flaw::Rounded) if is_key => return Err(self.misfit(column, "the key has too many digits")),
            _ => reading.flaws.extend(flaw.map(|flaw| (column.name.clone(), flaw))),
        }
        *cell = converted;
        Ok(())
    }

    /// For a field without a column.
    fn add(
        &self,
        rules: Rules<'_>,
        change: &Change<'_>,
        field: &Field<'_>,
        reading: &mut Reading,
    ) -> Result<(), String> {
        let has_room = self.table.columns.len() + reading.alterations.len() < COLUMNS_MAX;
        let column = (rules.settings.evolves && has_room).then(|| rules.new_column(change, field)).flatten();
        match column.map(Alteration::Add).filter(|alteration| !rules.tried.contains(alteration)) {
            Some(alteration) => {
                let name = |alteration: &Alteration| folded(rules.target, &alteration.column().name);
                if reading.alterations.iter().all(|other| name(other) != name(&alteration)) {
                    reading.alterations.push(alteration);
                }
            }
            None if field.value.is_null() => {}
            None if rules.settings.refuses_unknown => {
                let remedy = if has_room {
                    "add the column, or set ottla.table.evolve=true"
                } else {
                    "the table already has too many columns"
                };
                return Err(format!(
                    "the table {} has no column for the field {}: {remedy}",
                    self.table.name, field.name
                ));
            }
            None => reading.flaws.push((String::new(), Flaw::LeftOut(field.name.to_string()))),
        }
        Ok(())
    }

    fn misfit(&self, column: &Column, cause: &str) -> String {
        let (table, kind) = (&self.table.name, column.type_name());
        format!("the column {} of {table}, of the type {kind}, cannot hold the value: {cause}", column.name)
    }
}

impl Rules<'_> {
    /// The table for the first change that writes a row.
    pub(super) fn new_table(self, name: &str, change: &Change<'_>) -> Result<Table, String> {
        if change.row.iter().any(|field| field.name.is_empty()) {
            return Err(NO_FIELDS.to_owned());
        }
        let key = if change.is_keyed { self.key_names(change)? } else { Vec::new() };
        let mut table = Table { name: name.to_owned(), columns: Vec::new(), key };
        let is_own =
            |key: &&Field<'_>| change.is_keyed && change.row.iter().all(|field| field.name != key.name);
        let columns = change
            .key
            .iter()
            .filter(is_own)
            .chain(&change.row)
            .filter_map(|field| self.new_column(change, field));
        for column in columns.take(COLUMNS_MAX) {
            if table
                .columns
                .iter()
                .all(|other| folded(self.target, &other.name) != folded(self.target, &column.name))
            {
                table.columns.push(Column { is_nullable: !table.is_key(&column), ..column });
            }
        }
        match table.key.iter().find(|name| table.place(name).is_none()) {
            Some(column) => Err(format!("the record has no value for {column}, which is a key column")),
            None if table.columns.is_empty() => {
                Err(format!("the record has no values from which to create the table {name}"))
            }
            None => Ok(table),
        }
    }

    /// The columns for the record's key.
    pub(super) fn key_names(self, change: &Change<'_>) -> Result<Vec<String>, String> {
        if change.key.is_empty() {
            return Err("the record has no key to identify the row to replace: add a key, or set ottla.table.mode=append".to_owned());
        }
        Ok(change.key.iter().map(|field| self.column_name(field)).collect())
    }

    fn column_name(self, field: &Field<'_>) -> String {
        self.target.column_name(if field.name.is_empty() { PLAIN_KEY } else { &field.name })
    }

    /// None for a null without a schema.
    pub(super) fn column(self, field: &Field<'_>) -> Option<Column> {
        let kind = match decimal_type(self.settings, field) {
            Some(kind) => kind.clone(),
            None => Type::of(field.schema, &field.value, self.settings.is_exact)?,
        };
        Some(Column::new(self.column_name(field), self.stored(kind)))
    }

    /// The same, but a whole number of plain JSON gets room for a fraction if the target cannot add that later.
    fn new_column(self, change: &Change<'_>, field: &Field<'_>) -> Option<Column> {
        let column = self.column(field)?;
        let is_guessed = self.settings.guesses_columns
            && field.schema.is_none()
            && !change.is_event
            && change.key.iter().all(|key| key.name != field.name);
        if let Some(number) = field.value.as_i64().filter(|_| is_guessed)
            && self.widened(&column, &Field::added("", None, 0.5)).is_none()
            && let Shape::Number(numbers) = Shape::of(&number.to_string())
            && let NumberType::Decimal { scale } = numbers.open(&field.name)
        {
            return Some(Column {
                kind: self.stored(Type::Decimal { precision: 38, scale: scale.into() }),
                ..column
            });
        }
        Some(column)
    }

    fn stored(self, kind: Type) -> Type {
        let part = |part: Column| Column {
            name: self.target.column_name(&part.name),
            kind: self.stored(part.kind.clone()),
            ..part
        };
        self.target.stored_type(kind.with_parts(&part))
    }

    fn relaxed(self, column: &Column) -> Option<Alteration> {
        let alteration = Alteration::AllowNull(Column { is_nullable: true, ..column.clone() });
        Some(alteration).filter(|alteration| self.settings.relaxes && !self.tried.contains(alteration))
    }

    fn widened(self, column: &Column, field: &Field<'_>) -> Option<Column> {
        let kind = column.kind.widened(&self.column(field).filter(|_| self.settings.evolves)?.kind);
        let kind = if kind.is_nested() { kind } else { self.target.stored_type(kind) };
        let is_wider = kind != column.kind && self.target.can_widen(column, &kind);
        is_wider.then(|| Column { kind, spelling: String::new(), ..column.clone() })
    }
}

/// Whether a column would make a number of a code, such as a postcode or a telephone number.
fn loses_start(kind: &Type, text: &str) -> bool {
    matches!(kind, Type::Integer { .. } | Type::Decimal { .. } | Type::Float32 | Type::Float64)
        && matches!(text.as_bytes(), [b'0' | b'+', b'0'..=b'9', ..])
}

fn folded(target: &dyn Target, name: &str) -> String {
    if target.abilities().ignores_case { name.to_lowercase() } else { name.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_do_not_become_numbers() {
        let lost = ["01234", "+4930123", "1234", "0", "0.5"].map(|text| loses_start(&Type::INT64, text));
        assert_eq!(lost, [true, true, false, false, false]);
        assert!(!loses_start(&Type::Text, "01234"));
    }
}
