//! The rows of a view in its topic: JSON objects, as `to_jsonb` writes them, but with instants in UTC.

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::DataType;
use ottla_columns::{IsoTime, time_of_day};
use ottla_decimal::Decimal;
use ottla_json::members::{self, text_of};
use ottla_json::{Dialect, Tokenizer};
use ottla_sql_state::views::Shape;
use serde_json::{Value, json};

use crate::cells::{Cell, Cells, JSONB, postgres_type};
use crate::error::{QueryError, Result, code};
use crate::functions::builder::Builder;
use crate::functions::types::{list_of, record_of};
use crate::functions::{Context, bytes, intervals};
use crate::times::{DAY, SECOND, Zone, civil, write_two_digits};

/// The columns of a view.
pub(crate) type Fields = Vec<(String, DataType)>;

/// A type as a definition stores it.
pub(crate) fn type_json(data_type: &DataType) -> Value {
    match data_type {
        DataType::Decimal128(precision, scale) => json!({ "numeric": [precision, scale] }),
        DataType::List(item) => json!({ "array": type_json(item.data_type()) }),
        DataType::Struct(fields) => {
            let fields = fields.iter().map(|field| json!([field.name(), type_json(field.data_type())]));
            json!({ "record": fields.collect::<Value>() })
        }
        other => postgres_type(other).name().into(),
    }
}

pub(crate) fn read_type(json: &Value, context: &Context) -> Option<DataType> {
    if let Some(name) = json.as_str() {
        return context.type_named(name);
    }
    if let Ok((precision, scale)) = serde_json::from_value(json["numeric"].clone()) {
        return Some(DataType::Decimal128(precision, scale));
    }
    let Some(fields) = json["record"].as_array() else {
        return read_type(json.get("array")?, context).map(list_of);
    };
    let fields = fields.iter().map(|field| Some((field[0].as_str()?, read_type(&field[1], context)?)));
    fields.collect::<Option<Vec<_>>>().map(record_of)
}

pub(crate) fn fields_of(shape: &Shape, context: &Context) -> Result<Fields> {
    let field = |(name, json): &(String, Value)| {
        let unknown = || {
            QueryError::new(
                code::UNSUPPORTED,
                format!("this release does not support the type {json}, which a view uses"),
            )
        };
        Ok((name.clone(), read_type(json, context).ok_or_else(unknown)?))
    };
    shape.columns.iter().map(field).collect()
}

/// The fields with these names, in their order, if all exist.
pub(super) fn fields_named(fields: &Fields, names: &[String]) -> Option<Fields> {
    names.iter().map(|name| fields.iter().find(|(own, _)| own == name).cloned()).collect()
}

/// Writes rows as objects.
pub(crate) struct ObjectWriter {
    /// Each column with the text before its values.
    columns: Vec<(String, Cells, bool)>,
    zone: Zone,
}

impl ObjectWriter {
    pub(crate) fn new<'a>(columns: impl Iterator<Item = (&'a String, &'a ArrayRef)>) -> Result<Self> {
        let column = |(name, array): (&String, &ArrayRef)| {
            let mut label = String::new();
            write_text(&mut label, name);
            Ok((label + ":", Cells::new(array)?, *array.data_type() == JSONB))
        };
        Ok(Self { columns: columns.map(column).collect::<Result<_>>()?, zone: Zone::default() })
    }

    pub(crate) fn write(&self, out: &mut String, row: usize) {
        out.clear();
        for (label, cells, is_json) in &self.columns {
            let cell = cells.get(row);
            // In a column of JSON, `null` is a value.
            if !(*is_json && cell.is_null()) {
                out.push(if out.is_empty() { '{' } else { ',' });
                out.push_str(label);
                write_cell(out, &cell, &self.zone);
            }
        }
        out.push_str(if out.is_empty() { "{}" } else { "}" });
    }
}

fn write_text(out: &mut String, text: &str) {
    // A loop without a branch is vectorised.
    if text.bytes().fold(false, |has, byte| has | (byte < b' ') | (byte == b'"') | (byte == b'\\')) {
        return out.push_str(&Value::from(text).to_string());
    }
    out.push('"');
    out.push_str(text);
    out.push('"');
}

pub(crate) fn write_cell(out: &mut String, cell: &Cell<'_>, zone: &Zone) {
    match cell {
        Cell::Null => out.push_str("null"),
        Cell::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
        Cell::Integer(_) | Cell::Decimal(..) => cell.write(out, zone),
        Cell::Real(_) | Cell::Double(_) if cell.float().is_finite() => cell.write(out, zone),
        Cell::Text(text) => write_text(out, text),
        Cell::Json(json) => out.push_str(json),
        Cell::Date(_) | Cell::Timestamp(_) | Cell::Instant(_) => write_time(out, cell),
        Cell::List(items) => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                out.extend((index > 0).then_some(','));
                write_cell(out, item, zone);
            }
            out.push(']');
        }
        Cell::Record(fields) => {
            out.push('{');
            for (index, (name, value)) in fields.iter().filter(|(_, value)| !value.is_null()).enumerate() {
                out.extend((index > 0).then_some(','));
                write_text(out, name);
                out.push(':');
                write_cell(out, value, zone);
            }
            out.push('}');
        }
        other => write_text(out, &other.text(zone).unwrap_or_default()),
    }
}

/// A time outside the years of ISO 8601 is a number.
fn write_time(out: &mut String, cell: &Cell<'_>) {
    let is_date = matches!(cell, Cell::Date(_));
    let micros = cell.int().saturating_mul(if is_date { DAY } else { 1 });
    let Some(time) = civil(micros).filter(|time| time.year() > 0) else {
        return out.push_str(&cell.int().to_string());
    };
    out.push('"');
    write_two_digits(out, (time.year() / 100) as u8);
    write_two_digits(out, (time.year() % 100) as u8);
    let parts = [
        ('-', time.month()),
        ('-', time.day()),
        ('T', time.hour()),
        (':', time.minute()),
        (':', time.second()),
    ];
    for &(mark, number) in &parts[..if is_date { 2 } else { parts.len() }] {
        out.push(mark);
        write_two_digits(out, number as u8);
    }

    let fraction = micros.rem_euclid(SECOND);
    if fraction > 0 {
        out.push('.');
        for pair in [fraction / 10_000, fraction / 100 % 100, fraction % 100] {
            write_two_digits(out, pair as u8);
        }
        out.truncate(out.trim_end_matches('0').len());
    }
    out.push_str(if matches!(cell, Cell::Instant(_)) { "Z\"" } else { "\"" });
}

/// The columns of some objects, and the number of values that have not fitted and are null.
pub(super) fn read_objects<'a>(
    objects: impl Iterator<Item = Option<&'a str>>,
    fields: &[(String, DataType)],
) -> Result<(Vec<ArrayRef>, i64)> {
    let room = objects.size_hint().0;
    let mut columns: Vec<Builder<'_>> =
        fields.iter().map(|(_, data_type)| Builder::new(data_type, room)).collect();
    let (mut found, mut misfits) = (vec![None; fields.len()], 0);
    for object in objects {
        found.fill(None);
        let note = |name: std::borrow::Cow<'_, str>, value| {
            fields
                .iter()
                .position(|(own, _)| *own == name)
                .into_iter()
                .for_each(|index| found[index] = Some(value));
        };
        misfits += i64::from(object.is_some_and(|object| members::each(object, note).is_none()));
        for ((column, (_, data_type)), json) in columns.iter_mut().zip(fields).zip(&found) {
            let cell = match json {
                Some(json) if *data_type == JSONB => Some(Cell::Json((*json).into())),
                Some(json) => read_cell(json, data_type),
                None => Some(Cell::Null),
            };
            misfits += i64::from(cell.is_none());
            column.push(&cell.unwrap_or(Cell::Null))?;
        }
    }
    Ok((columns.into_iter().map(Builder::finish).collect::<Result<_>>()?, misfits))
}

pub(crate) fn read_cell<'a>(json: &'a str, data_type: &DataType) -> Option<Cell<'a>> {
    let text = || if json.starts_with('"') { text_of(json) } else { None };
    let time = || IsoTime::parse(&text()?).map(IsoTime::micros);
    Some(match data_type {
        _ if json == "null" => Cell::Null,
        DataType::Boolean => Cell::Bool(json.parse().ok()?),
        DataType::Int16 => Cell::Integer(json.parse::<i16>().ok()?.into()),
        DataType::Int32 => Cell::Integer(json.parse::<i32>().ok()?.into()),
        DataType::Int64 => Cell::Integer(json.parse().ok()?),
        DataType::Float32 | DataType::Float64 => Cell::Double(json.trim_matches('"').parse().ok()?),
        &DataType::Decimal128(precision, scale) => {
            let scale = scale.unsigned_abs();
            Cell::Decimal(
                Decimal::parse(json)
                    .filter(|number| number.scale <= scale.into())?
                    .rescaled(precision.into(), scale.into())?
                    .digits,
                scale,
            )
        }
        DataType::LargeUtf8 => Cell::Json(json.into()),
        DataType::Binary => Cell::Bytes(bytes(&text()?)?.into()),
        DataType::Date32 => Cell::Date(json.parse().ok().or_else(|| Some(time()?.div_euclid(DAY) as i32))?),
        DataType::Time64(_) if json == "\"24:00:00\"" => Cell::Time(DAY),
        DataType::Time64(_) => Cell::Time(time_of_day(&text()?)?),
        DataType::Timestamp(..) => Cell::Timestamp(time().or_else(|| json.parse().ok())?),
        DataType::Interval(_) => intervals::parse(&text()?)?,
        DataType::List(item) if json.starts_with('[') => {
            let (mut tokens, mut items) = (Tokenizer::new(json, Dialect::Strict), Vec::new());
            tokens.value().ok()?;
            while tokens.next_item(items.is_empty()).ok()? {
                items.push(read_cell(tokens.skip_value().ok()?, item.data_type())?);
            }
            Cell::List(items)
        }
        DataType::Struct(fields) if json.starts_with('{') => {
            let value = |name: &str| members::member(json, name).unwrap_or("null");
            let fields =
                fields.iter().map(|field| Some(("", read_cell(value(field.name()), field.data_type())?)));
            Cell::Record(fields.collect::<Option<_>>()?)
        }
        DataType::Utf8 => Cell::Text(text()?),
        _ => return None,
    })
}
