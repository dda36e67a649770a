//! The value of a field as the text for its column, unless the column would change it.

use bytestring::ByteString;
use ottla_connect_data::{Schema, Value};
use ottla_java::number::double;

use super::capacity::{Capacity, Digits, Misfit};
use super::change::{Change, Field};
use super::dialect::Dialect;
use super::fault::{Fault, Note};
use super::guess::infers_types;
use super::pgvector;
use super::settings::{Settings, TIME_UNITS};
use super::table::{Column, Table};
use super::text::{Form, Origin, element_schema, guessed_unit, text};
use super::time::Unit;

/// A floating-point number keeps each decimal of so many digits.
const FLOAT_DIGITS: i64 = f64::DIGITS as i64;
/// The seconds since 1970 at which the years 1971 and 10000 begin.
const YEAR_1971: i64 = 31_536_000;
const YEAR_10000: i64 = 253_402_300_800;

/// What a column gets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Cell {
    /// A text as statements take it, or null.
    Fit(Option<ByteString>),
    /// The column must first allow null.
    NeedsNull,
    /// It must first have a wider type, for a text of this length.
    NeedsWidth(usize),
}

/// A field on its way to a column.
pub(super) struct Filling<'a> {
    pub(super) settings: &'a Settings,
    pub(super) table: &'a Table,
    pub(super) column: &'a Column,
    pub(super) change: &'a Change<'a>,
    pub(super) field: &'a Field<'a>,
}

impl Filling<'_> {
    /// The cell. If the table follows its records, a value that does not fit is the table's fault; otherwise it is the record's.
    pub(super) fn cell(&self, notes: &mut Vec<Note>) -> Result<Cell, Fault> {
        let Self { settings, table, column, field, .. } = self;
        let follows = table.follows(self.change);
        let origin = self.origin(notes)?;
        let Some(text) = self.text(origin)? else { return self.null() };
        self.check_digits(&text)?;
        let misfit = self.misfit(field.schema, &field.value, &text, origin);
        match misfit {
            None => {}
            Some(Misfit::TooFine) => notes.push(self.rounding()),
            // The type came from an earlier value, and one odd record must not stop all others.
            Some(Misfit::Foreign) if field.schema.is_none() && infers_types(settings, self.change) => {}
            Some(_) if follows => return Ok(Cell::NeedsWidth(text.chars().count())),
            Some(Misfit::Rounded) if self.is_measure() => notes.push(self.rounding()),
            // The server reads more forms of a value than the sink, and refuses the others.
            Some(Misfit::Foreign) => {}
            Some(Misfit::Rounded | Misfit::TooLarge) => {
                let kind = &column.kind;
                return Err(
                    self.refused(&format!("the column type {kind} would round, shorten or reject the value"))
                );
            }
        }
        let text = match (&*field.value, &column.capacity) {
            // The shortest digits of the largest number are beyond MySQL's range. A column that has grown has the others exactly.
            (Value::Float32(number), Capacity::Float32) => double((*number).into()).into(),
            (Value::Float32(number), Capacity::Float64) if table.is_own() => double((*number).into()).into(),
            // PostgreSQL does not read 11.0 as an integer.
            (_, Capacity::Integer { .. }) if misfit.is_none() && text.contains(['.', 'e', 'E']) => {
                let whole = ottla_decimal::Decimal::parse(&text)
                    .and_then(|number| number.rescaled(ottla_decimal::PRECISION_MAX, 0));
                whole.map_or(text, |whole| whole.to_string().into())
            }
            _ => text,
        };
        let cell = settings.dialect.cell(&column.form, text).map_err(|problem| self.refused(&problem))?;
        Ok(Cell::Fit(Some(cell)))
    }

    fn refused(&self, problem: &str) -> Fault {
        Fault::Record(format!("field '{}': {problem}", self.field.name))
    }

    fn null(&self) -> Result<Cell, Fault> {
        if self.column.is_nullable {
            return Ok(Cell::Fit(None));
        }
        let is_replaced = self.settings.dialect != Dialect::Postgres
            && matches!(self.column.capacity, Capacity::Timestamp { is_zoned: true, .. });
        let is_key = self.change.key.iter().any(|key| key.name == self.field.name);
        if self.table.follows(self.change) && !is_key && (is_replaced || !self.table.has_triggers) {
            Ok(Cell::NeedsNull)
        } else if is_replaced {
            Err(self.refused("the value is null, which the server would replace with the current time"))
        } else {
            Ok(Cell::Fit(None))
        }
    }

    fn text(&self, origin: Origin) -> Result<Option<ByteString>, Fault> {
        let Self { table, column, field, .. } = self;
        if let (Dialect::Postgres, Form::Vector, Value::Array(values)) =
            (self.settings.dialect, &column.form, &*field.value)
        {
            // No other type of the column would help.
            let text = (!values.is_empty()).then(|| pgvector::text(column, values)).transpose();
            return Ok(text.map_err(|problem| self.refused(&problem))?.map(Into::into));
        }
        // The column may have had bytes before it became one for all values.
        let is_bytes = matches!((&*field.value, &column.capacity), (Value::Bytes(_), Capacity::Text(_)));
        let form = if is_bytes && table.is_own() { &Form::Bytes } else { &column.form };
        text(field.schema, &field.value, form, origin).map_err(|problem| match field.schema {
            Some(schema) if table.follows(self.change) => Fault::Table(format!(
                "the column '{}' of {} has the type {}, and {problem}: change the column type to {}",
                column.name,
                table.name,
                column.kind,
                self.settings.dialect.column_type(schema, self.settings, false).sql
            )),
            _ => self.refused(&problem),
        })
    }

    /// Says what a number for a time counts, if no schema does.
    fn origin(&self, notes: &mut Vec<Note>) -> Result<Origin, Fault> {
        let Self { settings, table, column, change, field } = self;
        let first = match &*field.value {
            Value::Array(values) => values.iter().find(|value| !value.is_null()),
            value => Some(value),
        };
        let (None, Some(Value::Int64(count)), Some(unit)) =
            (field.schema, first, guessed_unit(column.form.element(), change.origin))
        else {
            return Ok(change.origin);
        };
        if let Some(unit) = settings.time_unit(&field.name) {
            return Ok(Origin::Counted(unit));
        }
        let numbers = format!(
            "records without a schema contain numbers for the column '{}' of {}, but do not specify the time unit",
            column.name, table.name
        );
        let remedy = format!(
            "write the records with schemas (--with-schemas), or specify the unit, as in {TIME_UNITS}={}:microseconds",
            field.name
        );
        if matches!(column.form.element(), Form::Timestamp(_)) && !is_likely(*count, unit) {
            let name = unit.name();
            return Err(Fault::Table(format!(
                "{numbers}. Read as {name}, a value falls in 1970 or after 9999: {remedy}"
            )));
        }
        let text = format!("{numbers}. They are read as {}: {remedy}", unit.name());
        notes.push(Note::condition("unit", &column.name, text));
        Ok(Origin::Counted(unit))
    }

    /// Without a schema, the converter has made a floating-point number of a decimal.
    fn check_digits(&self, text: &str) -> Result<(), Fault> {
        let capacity = &self.column.capacity;
        let is_exact = matches!(capacity, Capacity::Decimal(_) | Capacity::Integer { .. });
        // A guessed column takes the digits that the record shows.
        let is_guessed = self.table.is_own() && infers_types(self.settings, self.change);
        if !is_exact
            || is_guessed
            || self.field.schema.is_some()
            || !matches!(*self.field.value, Value::Float64(_))
        {
            return Ok(());
        }
        let Some(Digits { whole, scale }) = Digits::of(text) else { return Ok(()) };
        let kept = capacity.digits().map_or(scale, |digits| digits.scale.min(scale)).max(0);
        if whole + kept <= FLOAT_DIGITS {
            return Ok(());
        }
        Err(self.refused(&format!(
            "without a schema, a number with a fraction keeps only {FLOAT_DIGITS} digits, and this value has more: write the records with \
             schemas (--with-schemas), or send the number as a string"
        )))
    }

    fn misfit(
        &self,
        schema: Option<&Schema>,
        value: &Value,
        written: &str,
        origin: Origin,
    ) -> Option<Misfit> {
        let Column { capacity, form, .. } = self.column;
        match (capacity, value) {
            (Capacity::Array(_), Value::Array(values)) => self.element_misfit(schema, values, origin),
            // The text of a whole list says nothing about an element.
            (Capacity::Array(_), _) => None,
            _ if *form == Form::Vector => None,
            _ => capacity.misfit(self.settings.dialect, value, written),
        }
    }

    fn element_misfit(&self, schema: Option<&Schema>, values: &[Value], origin: Origin) -> Option<Misfit> {
        let (capacity, schema) = (self.column.capacity.element(), element_schema(schema));
        values.iter().find_map(|value| match (value, capacity) {
            (_, Capacity::Other(_)) | (Value::Float64(_), Capacity::Float64) => None,
            (Value::Array(inner), _) => self.element_misfit(schema, inner, origin),
            _ => {
                let written = text(schema, value, self.column.form.element(), origin).ok()??;
                capacity.misfit(self.settings.dialect, value, &written)
            }
        })
    }

    /// Whether the value is a time or a floating-point number, whose last digits the owner of a table may not want.
    fn is_measure(&self) -> bool {
        let capacity = self.column.capacity.element();
        !capacity.is_number()
            || matches!(capacity, Capacity::Float32 | Capacity::Float64)
            || matches!(*self.field.value, Value::Float32(_) | Value::Float64(_))
    }

    fn rounding(&self) -> Note {
        let Column { name, kind, .. } = self.column;
        let text = format!(
            "values for the column '{name}' of {} were rounded, since its type {kind} has fewer digits: change the column to a wider type, \
             or round the values upstream",
            self.table.name
        );
        Note::incident("rounded", name, text)
    }
}

/// A number in a smaller unit than the guessed one lands after 9999, and one in a larger unit in 1970.
fn is_likely(count: i64, unit: Unit) -> bool {
    let seconds = (count / unit.per_second()).saturating_abs();
    count == 0 || unit.infinities().contains(&count) || (YEAR_1971..YEAR_10000).contains(&seconds)
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::{Kind, logical};

    use super::*;
    use crate::jdbc::change::test_change;
    use crate::jdbc::settings::test_settings;
    use crate::jdbc::table::test_table;

    /// What becomes of a value in a column that is NOT NULL, with the keys of the notes.
    fn filled(
        (kind, form): (&str, Form),
        (schema, value): (Option<Schema>, Value),
        origin: Origin,
        settings: &[(&str, &str)],
    ) -> String {
        let (table, settings) = (test_table(&[("a", kind, form, true)]), test_settings(settings));
        let row = Schema::of_fields([]).shared();
        let change = Change { origin, is_copy: origin != Origin::Plain, ..test_change(&row, Vec::new()) };
        let field =
            Field { name: "a".into(), schema: schema.as_ref(), value: std::borrow::Cow::Owned(value) };
        let column = &table.columns[0];
        let mut notes = Vec::new();
        let filling = Filling { settings: &settings, table: &table, column, change: &change, field: &field };
        let shown = match filling.cell(&mut notes) {
            Ok(Cell::Fit(text)) => text.as_deref().unwrap_or("null").to_owned(),
            Ok(other) => format!("{other:?}"),
            Err(Fault::Record(_)) => "refused".to_owned(),
            Err(_) => "waits".to_owned(),
        };
        notes.iter().fold(shown, |shown, note| format!("{shown} {}", note.key))
    }

    #[test]
    fn whole_double_fits_a_column_of_integers() {
        for (number, text) in [(11.0, "11"), (-1e15, "-1000000000000000")] {
            let value = (Some(Schema::new(Kind::Float64)), Value::from(number));
            assert_eq!(filled(("bigint", Form::Number(Some(0))), value, Origin::Plain, &[]), text);
        }
    }

    #[test]
    fn nothing_is_rounded_in_silence() {
        let column = || ("numeric(10,2)", Form::Number(Some(2)));
        let decimal = || (Some(logical::decimal(4)), Value::from(vec![0x30_u8, 0x39]));
        assert_eq!(filled(column(), decimal(), Origin::Event, &[]), "NeedsWidth(6)");
        assert_eq!(filled(column(), decimal(), Origin::Plain, &[]), "refused");
        let float = (Some(Schema::new(Kind::Float64)), Value::from(1.2345));
        assert_eq!(filled(column(), float, Origin::Plain, &[]), "1.2345 rounded:a");
        let list =
            (Some(Schema::array_of(logical::decimal(4))), Value::Array(vec![Value::Null, decimal().1]));
        let lists = ("numeric(10,2)[]", Form::Array(Box::new(Form::Number(Some(2)))));
        assert!(filled(lists, list, Origin::Event, &[]).starts_with("NeedsWidth"));
        assert_eq!(filled(column(), (None, Value::Null), Origin::Event, &[]), "NeedsNull");
        assert_eq!(filled(column(), (None, Value::Null), Origin::Plain, &[]), "null");
    }

    #[test]
    fn decimals_without_a_schema_have_fifteen_digits() {
        let filled = |number: f64| {
            filled(("numeric(20,2)", Form::Number(Some(2))), (None, number.into()), Origin::Plain, &[])
        };
        assert_eq!(filled(1234.91), "1234.91");
        assert_eq!(filled(1.234_567_890_123_456_8e17), "refused");
        assert_eq!(filled(1e17), "refused");
    }

    #[test]
    fn unit_of_a_bare_number_is_named_or_asked_for() {
        let filled = |count: i64, origin, settings: &[(&str, &str)]| {
            filled(("timestamp", Form::Timestamp(6)), (None, count.into()), origin, settings)
        };
        let (millis, micros) = (1_714_979_289_000, 1_714_979_289_000_000);
        assert_eq!(filled(millis, Origin::Plain, &[]), "2024-05-06 07:08:09 unit:a");
        assert_eq!(filled(micros, Origin::Plain, &[]), "waits");
        assert_eq!(filled(millis, Origin::MySqlEvent, &[]), "waits");
        assert_eq!(
            filled(micros, Origin::Plain, &[(TIME_UNITS, "seconds,a:microseconds")]),
            "2024-05-06 07:08:09"
        );
        assert_eq!(filled(millis / 1000, Origin::Plain, &[(TIME_UNITS, "seconds")]), "2024-05-06 07:08:09");
    }
}
