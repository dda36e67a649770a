//! Large values that an update did not touch. The log lacks them, so they are selected from the table where a placeholder will not do.
//!
//! The table has the value of now, which may be newer than the event. The change that made it newer follows in the topic.

use super::chunk::name;
use super::pgoutput::{Datum, Relation, Tuple};
use super::settings::Settings;
use super::table::Table;
use crate::databases::postgres::{Row, literal, quoted};

/// What the table says of the row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Selected {
    /// The values.
    Values(Row),
    /// A later change has deleted the row or changed its key.
    Gone,
    /// Why the server refuses the query.
    Refused(String),
}

/// The values that an update lacks.
#[derive(Debug)]
pub(super) struct Lacking<'a> {
    relation: &'a Relation,
    old: Option<&'a Tuple>,
    new: &'a Tuple,
    /// The places of all of them.
    places: Vec<usize>,
    /// The places of those to select.
    wanted: Vec<usize>,
    /// The event is then an insert, and a consumer has no value that it could keep.
    pub(super) has_new_key: bool,
    /// Whether one of them has no placeholder, so that the event would have null.
    needs_value: bool,
}

impl<'a> Lacking<'a> {
    /// None if the event has all its values.
    pub(super) fn of(
        relation: &'a Relation,
        table: &Table,
        (old, new): (Option<&'a Tuple>, &'a Tuple),
        settings: &Settings,
    ) -> Option<Self> {
        let is_lacking = |place: &usize| {
            new.0.get(*place) == Some(&Datum::Unchanged)
                && text(old, *place).is_none()
                && table.events.has_column(*place)
        };
        let places: Vec<_> = (0..relation.columns.len()).filter(is_lacking).collect();
        places.first()?;
        let differs = |place: &usize| {
            text(old, *place).zip(text(Some(new), *place)).is_some_and(|(old, new)| old != new)
        };
        let has_new_key = table.events.key_places().iter().any(differs);
        let wants_all = settings.is_consistent()
            && (has_new_key || settings.is_flattened || settings.events.anew.is_on());
        let wanted = places
            .iter()
            .copied()
            .filter(|place| wants_all || !table.has_placeholder(*place, settings))
            .collect();
        let needs_value = places.iter().any(|place| !table.has_placeholder(*place, settings));
        Some(Self { relation, old, new, places, wanted, has_new_key, needs_value })
    }

    /// The query for the wanted values; none if there are none, or if the log does not name the row.
    pub(super) fn statement(&self) -> Option<String> {
        let columns = &self.relation.columns;
        let condition = |place: usize| {
            let value = text(Some(self.new), place).or_else(|| text(self.old, place))?;
            Some(format!("{} = {}", quoted(&columns[place].name), literal(value)))
        };
        let key = (0..columns.len()).filter(|place| columns[*place].is_identity).map(condition);
        let key = key.collect::<Option<Vec<_>>>().filter(|key| !key.is_empty() && !self.wanted.is_empty())?;
        let wanted: Vec<_> = self.wanted.iter().map(|place| quoted(&columns[*place].name)).collect();
        // A table that inherits from this one may have the same key.
        let (table, id) = (name(self.relation), self.relation.id);
        Some(format!(
            "SELECT {} FROM {table} WHERE {} ORDER BY tableoid <> {id} LIMIT 1",
            wanted.join(", "),
            key.join(" AND ")
        ))
    }

    /// Whether the new row has no event, since it would have null for a value. The later change that has removed the row makes
    /// copies right all the same. Warns if so.
    pub(super) fn leaves_out(&self, selected: Option<&Selected>, settings: &Settings) -> bool {
        let is_left_out = self.needs_value && settings.is_consistent() && selected == Some(&Selected::Gone);
        if is_left_out {
            let table = self.relation.full_name();
            let columns: Vec<_> =
                self.wanted.iter().map(|place| &*self.relation.columns[*place].name).collect();
            let text = format!(
                "{table} ({}): an update produced no event, since the WAL does not contain the large (TOAST) values that it left unchanged, \
                 and a later change has removed the row: run ALTER TABLE {} REPLICA IDENTITY FULL",
                columns.join(", "),
                name(self.relation)
            );
            settings.warnings.incident(format!("left-out-update:{table}"), text);
        }
        is_left_out
    }

    /// The new row with the selected values. Warns of placeholders that consumers cannot replace.
    pub(super) fn filled(&self, selected: Option<Selected>, settings: &Settings) -> Tuple {
        let mut row = self.new.clone();
        let cause = match selected {
            Some(Selected::Values(values)) => {
                for (place, value) in self.wanted.iter().zip(values) {
                    row.0[*place] = value.map_or(Datum::Null, Datum::Text);
                }
                String::new()
            }
            // The event of that later change replaces this one.
            Some(Selected::Gone) => return row,
            Some(Selected::Refused(cause)) => format!(" ({cause})"),
            None => String::new(),
        };
        let table = self.relation.full_name();
        let is_harmful = self.has_new_key || !cause.is_empty() && settings.is_flattened;
        for place in self.places.iter().filter(|place| is_harmful && row.0[**place] == Datum::Unchanged) {
            let column = &self.relation.columns[*place].name;
            let text = format!(
                "{table}.{column}: a whole row was sent with a placeholder for a large (TOAST) value that is not in the WAL{cause}: run \
                 ALTER TABLE {} REPLICA IDENTITY FULL, and ottla connector snapshot {} {table}",
                name(self.relation),
                settings.connector
            );
            settings.warnings.incident(format!("placeholder:{table}.{column}"), text);
        }
        row
    }
}

fn text(row: Option<&Tuple>, place: usize) -> Option<&str> {
    match row?.0.get(place)? {
        Datum::Text(text) => Some(text),
        Datum::Null | Datum::Unchanged => None,
    }
}
