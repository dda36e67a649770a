//! Makes the cell for a column of a value, or says why the column cannot hold it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_connect_data::{Schema, Value};

use super::cell::Cell;
use super::change::fields;
use super::column::{Column, Type};
use super::meaning::Meaning;
use super::target::Target;
use super::time::{DAY_MICROS, DAYS, read_time, read_timestamp};
use super::{json, number};

const DAY_NANOS: i128 = DAY_MICROS as i128 * 1000;

/// How a cell differs from its value. Users are told of each.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Flaw {
    /// There is no column or part for the field with this name.
    LeftOut(String),
    /// The column has fewer digits.
    Rounded,
    /// The column holds only so many bytes of a text.
    Cut(usize),
    /// The column has its default in place of a null.
    Defaulted,
    /// A number without a unit has become a time.
    Guessed,
    /// The source has not sent the value.
    Unavailable,
}

/// Makes cells.
pub(super) struct Conversion<'a> {
    pub(super) target: &'a dyn Target,
    /// See [`TYPES`](super::settings::TYPES).
    pub(super) is_exact: bool,
    /// Whether values without schemas have Debezium's forms.
    pub(super) is_event: bool,
    /// The first flaw since it was last taken.
    pub(super) flaw: Option<Flaw>,
}

impl Conversion<'_> {
    /// The cell for a value, which may be null.
    pub(super) fn cell(
        &mut self,
        schema: Option<&Schema>,
        value: &Value,
        column: &Column,
    ) -> Result<Cell, String> {
        if value.is_null() {
            return match (column.is_nullable, column.has_default) {
                (true, _) => Ok(Cell::Null),
                (false, true) if is_all_null(&column.kind) => Ok(Cell::Absent),
                (false, true) => Ok(self.flawed(Flaw::Defaulted, Cell::Absent)),
                (false, false) => Err("the column does not accept null".to_owned()),
            };
        }
        let (key_schema, inner) = json::parts(schema);
        let cell = match (&column.kind, value) {
            (Type::Text, Value::Bytes(bytes)) if Meaning::of(schema, value, true)?.is_none() => {
                match (str::from_utf8(bytes), self.target.abilities().has_raw_text) {
                    (_, true) => Cell::Bytes(bytes.to_vec()),
                    (Ok(text), false) => Cell::Text(text.to_owned()),
                    (Err(_), false) => return Err("the bytes are not valid UTF-8 text".to_owned()),
                }
            }
            (Type::Text, _) => {
                let (mut text, most) =
                    (json::text(schema, value, self.is_exact)?, self.target.text_bytes_max(column));
                if self.is_event && text.len() > most {
                    text.truncate(text.floor_char_boundary(most));
                    self.flawed(Flaw::Cut(most), Cell::Text(text))
                } else {
                    Cell::Text(text)
                }
            }
            (Type::Json, _) => Cell::Json(self.json(schema, value)?),
            (Type::Boolean, _) => Cell::Boolean(boolean(value).ok_or("the value is not true or false")?),
            (Type::Integer { .. } | Type::Decimal { .. }, _) => self.number(schema, value, &column.kind)?,
            (Type::Float32 | Type::Float64, _) => self.float(schema, value, &column.kind)?,
            (Type::Bytes, Value::Bytes(bytes)) => Cell::Bytes(bytes.to_vec()),
            (Type::Bytes, Value::String(text)) if schema.is_some() => Cell::Bytes(text.as_bytes().to_vec()),
            (Type::Bytes, Value::String(text)) => {
                Cell::Bytes(STANDARD.decode(text.as_bytes()).map_err(|_| "the text is not base64")?)
            }
            (Type::Date | Type::Timestamp { .. }, _) => self.moment(schema, value, &column.kind)?,
            (Type::Time, _) => self.time(schema, value)?,
            (Type::List(element), Value::Array(values)) => Cell::List(
                values.iter().map(|value| self.part(inner, value, element)).collect::<Result<_, _>>()?,
            ),
            (Type::Map(keys, values), Value::Map(entries)) => {
                let entry = |(key, value): &(Value, Value)| {
                    Ok((self.part(key_schema, key, keys)?, self.part(inner, value, values)?))
                };
                Cell::Map(entries.iter().map(entry).collect::<Result<_, String>>()?)
            }
            // Targets without maps have lists of pairs.
            (Type::List(pair), Value::Map(entries)) => {
                let Type::Struct(parts) = &pair.kind else { return Err(other_kind(value)) };
                let [keys, values] = &parts[..] else { return Err(other_kind(value)) };
                if keys.name != "key" || values.name != "value" {
                    return Err(other_kind(value));
                }
                let entry = |(key, value): &(Value, Value)| {
                    Ok(Cell::Struct(vec![
                        self.part(key_schema, key, keys)?,
                        self.part(inner, value, values)?,
                    ]))
                };
                Cell::List(entries.iter().map(entry).collect::<Result<_, String>>()?)
            }
            (Type::Struct(parts), Value::Struct(_) | Value::Map(_)) => self.record(schema, value, parts)?,
            (Type::Bytes | Type::List(_) | Type::Map(..) | Type::Struct(_), _) => {
                return Err(other_kind(value));
            }
        };
        self.target.check(column, &cell).map(|()| cell)
    }

    fn part(&mut self, schema: Option<&Schema>, value: &Value, part: &Column) -> Result<Cell, String> {
        self.cell(schema, value, part).map_err(|cause| format!("{}: {cause}", part.name))
    }

    fn flawed(&mut self, flaw: Flaw, cell: Cell) -> Cell {
        self.flaw.get_or_insert(flaw);
        cell
    }

    fn record(&mut self, schema: Option<&Schema>, value: &Value, parts: &[Column]) -> Result<Cell, String> {
        let mut cells = vec![Cell::Absent; parts.len()];
        let ignores_case = self.target.abilities().ignores_case;
        for field in fields(schema, value)? {
            let name = self.target.column_name(&field.name);
            match parts
                .iter()
                .position(|part| part.name == name || ignores_case && part.name.eq_ignore_ascii_case(&name))
            {
                Some(place) if cells[place] != Cell::Absent => {
                    return Err(format!("two fields are named {name}"));
                }
                Some(place) => cells[place] = self.part(field.schema, &field.value, &parts[place])?,
                None if field.value.is_null() => {}
                None => self.flaw = Some(Flaw::LeftOut(field.name.into_owned())),
            }
        }
        match parts
            .iter()
            .zip(&cells)
            .find(|(part, cell)| cell.is_null() && !part.is_nullable && !part.has_default)
        {
            Some((part, _)) => Err(format!("{}: the column does not accept null", part.name)),
            None => Ok(Cell::Struct(cells)),
        }
    }

    fn json(&self, schema: Option<&Schema>, value: &Value) -> Result<String, String> {
        let text =
            value.as_str().filter(|text| schema.is_none() && self.is_event && text.starts_with(['{', '[']));
        if let Some(json) = text.and_then(|text| json::checked(text).ok()) {
            return Ok(json);
        }
        let mut json = String::new();
        json::write(&mut json, schema, value, self.is_exact || value.as_str().is_some())?;
        Ok(json)
    }

    fn number(&self, schema: Option<&Schema>, value: &Value, kind: &Type) -> Result<Cell, String> {
        if let Some(integer) = value.as_i64() {
            return number::of_integer(integer, kind);
        }
        match (Meaning::of(schema, value, true)?, value, kind) {
            (Some(Meaning::Decimal(decimal)), ..) => number::of_decimal(decimal, kind),
            (_, Value::Boolean(value), _) => number::of_integer((*value).into(), kind),
            (_, Value::Float32(float), _) => number::of_text(&format!("{float:e}"), kind),
            (_, Value::Float64(float), _) => number::of_text(&format!("{float:e}"), kind),
            (_, Value::String(text), _) => {
                // The scale of a decimal in base64 is only in its schema.
                let hint = if self.is_event && schema.is_none() {
                    "; for decimals in base64, create the source and the sink with --with-schemas"
                } else {
                    ""
                };
                number::of_text(text, kind).map_err(|cause| cause + hint)
            }
            _ => Err(other_kind(value)),
        }
    }

    fn float(&mut self, schema: Option<&Schema>, value: &Value, kind: &Type) -> Result<Cell, String> {
        let float = match value {
            Value::Float32(float) => return Ok(Cell::Float((*float).into())),
            Value::Float64(float) => *float,
            _ => match self.number(schema, value, &Type::Float64)? {
                Cell::Float(float) => float,
                _ => return Err(other_kind(value)),
            },
        };
        let stored = if *kind == Type::Float32 { f64::from(float as f32) } else { float };
        if stored.is_infinite() && float.is_finite() {
            return Err("the number is out of range".to_owned());
        }
        // A short number such as 0.1 comes out of the column as it went in.
        let is_kept = match value.as_i64() {
            Some(integer) => stored as i128 == i128::from(integer),
            None => stored == float || float.is_nan() || (float as f32).to_string().parse() == Ok(float),
        };
        Ok(if is_kept { Cell::Float(stored) } else { self.flawed(Flaw::Rounded, Cell::Float(stored)) })
    }

    /// For dates and timestamps.
    fn moment(&mut self, schema: Option<&Schema>, value: &Value, kind: &Type) -> Result<Cell, String> {
        let nanos = match (Meaning::of(schema, value, true)?, value.as_i64(), value.as_str()) {
            (Some(Meaning::Date(days)), ..) => i128::from(days) * DAY_NANOS,
            (Some(Meaning::Timestamp(nanos)), ..) => nanos,
            (Some(Meaning::Infinity(name)), ..) => {
                return Err(format!("the column type does not support {name}"));
            }
            (None, Some(days), _) if *kind == Type::Date => i128::from(days) * DAY_NANOS,
            (None, Some(count), _) => {
                self.flaw.get_or_insert(Flaw::Guessed);
                // With each unit, the years 1973 to 5138 have numbers of their own.
                let digits = count.unsigned_abs().checked_ilog10().unwrap_or_default().clamp(8, 17);
                i128::from(count) * 1000_i128.pow(3 - (digits - 8) / 3)
            }
            (None, _, Some(text)) => {
                read_timestamp(text).ok_or("the text is not an ISO 8601 date or time")?
            }
            _ => return Err(other_kind(value)),
        };
        let days = i64::try_from(nanos.div_euclid(DAY_NANOS)).ok().filter(|days| DAYS.contains(days));
        let days = days.ok_or("the year is not between 1 and 9999")?;
        let (step, cell) = match kind {
            Type::Timestamp { digits, .. } => {
                let step = 10_i128.pow(9 - digits.min(&6));
                (step, Cell::Timestamp(((nanos - nanos.rem_euclid(step)) / 1000) as i64))
            }
            _ => (DAY_NANOS, Cell::Date(days as i32)),
        };
        Ok(if nanos % step == 0 { cell } else { self.flawed(Flaw::Rounded, cell) })
    }

    fn time(&mut self, schema: Option<&Schema>, value: &Value) -> Result<Cell, String> {
        let nanos = match (Meaning::of(schema, value, true)?, value.as_i64(), value.as_str()) {
            (Some(Meaning::Time(nanos)), ..) => nanos,
            (None, Some(count), _) => {
                self.flaw.get_or_insert(Flaw::Guessed);
                i128::from(count) * if self.is_event { 1000 } else { 1_000_000 }
            }
            (None, _, Some(text)) => read_time(text).ok_or("the text is not a time of day")?,
            _ => return Err(other_kind(value)),
        };
        if !(0..DAY_NANOS).contains(&nanos) {
            return Err("the time is not between 00:00 and 23:59:59".to_owned());
        }
        let cell = Cell::Time((nanos / 1000) as i64);
        Ok(if nanos % 1000 == 0 { cell } else { self.flawed(Flaw::Rounded, cell) })
    }
}

/// Whether it is a struct whose default has no made-up values. ClickHouse's tuples take no null, but their parts do.
fn is_all_null(kind: &Type) -> bool {
    matches!(kind, Type::Struct(parts) if parts.iter().all(|part| part.is_nullable || part.kind.is_nested()))
}

fn boolean(value: &Value) -> Option<bool> {
    match (value, value.as_i64()) {
        (Value::Boolean(value), _) => Some(*value),
        (Value::String(text), _) => text.trim().to_ascii_lowercase().parse().ok(),
        (_, Some(bit @ (0 | 1))) => Some(bit == 1),
        _ => None,
    }
}

fn other_kind(value: &Value) -> String {
    let kind = match value {
        Value::Boolean(_) => "true or false",
        Value::String(_) => "text",
        Value::Bytes(_) => "bytes",
        Value::Array(_) => "a list",
        Value::Map(_) | Value::Struct(_) => "an object",
        _ => "a number",
    };
    format!("the value is {kind}")
}
