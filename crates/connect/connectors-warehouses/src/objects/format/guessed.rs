//! Files of Avro or Parquet for JSON without a schema. The columns are chosen when the file ends, so they hold all of its records.

use std::sync::Arc;

use ottla_columns::{FIELDS_MAX, IsoTime, NumberType, Shape};
use ottla_connect_core::avro_name;
use ottla_connect_data::json::read_in_order;
use ottla_connect_data::{Bytes, Field, Kind, Schema, Struct, Value, logical};

use super::{EarlierTypes, Encoder, Format};
use crate::tables::json;

/// The only column of a file whose records have no fields, or more than [`FIELDS_MAX`].
const WHOLE: &str = "value";

/// A file that collects its records as JSON.
pub(in super::super) struct GuessedFile {
    format: Format,
    name: String,
    shape: Shape,
    earlier: EarlierTypes,
    records: Vec<Bytes>,
    waiting_bytes: usize,
    bytes: Vec<u8>,
}

impl GuessedFile {
    pub(in super::super) fn new(format: &Format, name: &str, earlier: EarlierTypes) -> Self {
        let (shape, records, bytes) = Default::default();
        Self {
            format: format.clone(),
            name: name.to_owned(),
            shape,
            earlier,
            records,
            waiting_bytes: 0,
            bytes,
        }
    }

    /// `structs` counts the structs so far, each of which needs a name in Avro.
    fn schema(&self, name: &str, shape: &Shape, structs: &mut usize) -> Schema {
        match shape {
            Shape::Boolean => Schema::new(Kind::Boolean),
            // Readers want the same type in all files.
            Shape::Number(numbers) => match numbers.open(name) {
                NumberType::Integer => Schema::new(Kind::Int64),
                NumberType::Decimal { scale } => {
                    logical::decimal(scale.into()).with_parameter("connect.decimal.precision", "38")
                }
                NumberType::Double => Schema::new(Kind::Float64),
                NumberType::Text => Schema::new(Kind::String),
            },
            Shape::Date => logical::date(),
            Shape::Instant => logical::timestamp(),
            Shape::Array(item) => Schema::array_of(self.schema(name, item, structs).optional()),
            Shape::Object(fields) if !fields.is_empty() => {
                *structs += 1;
                let own = format!("Row{structs}");
                let mut columns: Vec<Field> = Vec::new();
                for (name, shape) in fields {
                    let is_avro = matches!(self.format, Format::Avro { .. });
                    let mut column = if is_avro { avro_name(name, '_', false) } else { name.clone() };
                    while column.is_empty()
                        || column != *name
                            && (fields.contains_key(&column)
                                || columns.iter().any(|other| other.name == column))
                    {
                        column.push('_');
                    }
                    columns.push(Field::new(column, self.schema(name, shape, structs).optional()));
                }
                Schema::of_fields(columns).named(own)
            }
            Shape::Unknown | Shape::Text(_) | Shape::DateTime | Shape::Object(_) | Shape::Mixed(_) => {
                Schema::new(Kind::String)
            }
        }
    }
}

impl Encoder for GuessedFile {
    fn add(&mut self, _: Option<&Arc<Schema>>, value: &Value) -> Result<(), String> {
        if !matches!(value, Value::Map(fields) if fields.len() <= FIELDS_MAX) {
            return Err(format!(
                "column inference requires a JSON object with at most {FIELDS_MAX} fields; format.class=JsonFormat accepts any value"
            ));
        }
        let text = json_of(value)?;
        self.shape.add(&text);
        keep_fine_times(&mut self.shape, value);
        self.waiting_bytes += text.len() + size_of::<Bytes>();
        self.records.push(text.into_bytes().into_boxed_slice().into());
        Ok(())
    }

    fn finish(&mut self) -> Result<(), String> {
        // A column of nulls would have another type than in the next file.
        drop_unknown(&mut self.shape);
        self.earlier.keep(&mut self.shape);
        let own = self.schema("", &self.shape, &mut 0).shared();
        let whole = own
            .fields()
            .is_empty()
            .then(|| Schema::of_fields([Field::new(WHOLE, Arc::clone(&own))]).shared());
        let schema = whole.as_ref().unwrap_or(&own);
        let mut file = self.format.encoder(&self.name, Some(schema))?;
        for record in self.records.drain(..) {
            let mut row =
                typed(read_in_order(&record).map_err(|error| error.to_string())?, &self.shape, &own)?;
            if whole.is_some() {
                row = Struct::new(Arc::clone(schema), vec![row]).into();
            }
            file.add(Some(schema), &row)?;
        }
        file.finish()?;
        (self.bytes, self.waiting_bytes) = (std::mem::take(file.ready()), 0);
        Ok(())
    }

    fn ready(&mut self) -> &mut Vec<u8> {
        &mut self.bytes
    }

    fn waiting_bytes(&self) -> usize {
        self.waiting_bytes
    }
}

fn json_of(value: &Value) -> Result<String, String> {
    let mut text = String::new();
    json::write(&mut text, None, value, true).map(|()| text)
}

/// Connect's timestamps end at milliseconds, so a column with finer times stays text.
fn keep_fine_times(shape: &mut Shape, value: &Value) {
    match (&mut *shape, value) {
        (Shape::Instant, Value::String(text)) => {
            let fraction = text.split_once(['.', ',']).map_or("", |(_, fraction)| fraction);
            if fraction.bytes().take_while(u8::is_ascii_digit).count() > 3 {
                *shape = Shape::Text(ottla_columns::Mixture::default());
            }
        }
        (Shape::Array(item), Value::Array(values)) => {
            values.iter().for_each(|value| keep_fine_times(item, value))
        }
        (Shape::Object(fields), Value::Map(entries)) => {
            for (name, value) in entries {
                if let Some(field) = name.as_str().and_then(|name| fields.get_mut(name)) {
                    keep_fine_times(field, value);
                }
            }
        }
        _ => {}
    }
}

fn drop_unknown(shape: &mut Shape) {
    match shape {
        Shape::Array(item) => drop_unknown(item),
        Shape::Object(fields) => {
            fields.retain(|_, field| *field != Shape::Unknown);
            fields.values_mut().for_each(drop_unknown);
        }
        _ => {}
    }
}

/// A value that the shape holds, in the schema for that shape.
fn typed(value: Value, shape: &Shape, schema: &Arc<Schema>) -> Result<Value, String> {
    Ok(match (value, shape, schema.kind()) {
        (Value::Null, ..) => Value::Null,
        (Value::Map(entries), Shape::Object(shapes), Kind::Struct(fields)) => {
            let mut values = vec![Value::Null; fields.len()];
            for (name, value) in entries {
                if let Some((place, _, shape)) = name.as_str().and_then(|name| shapes.get_full(name)) {
                    values[place] = typed(value, shape, &fields[place].schema)?;
                }
            }
            Struct::new(Arc::clone(schema), values).into()
        }
        (Value::Array(values), Shape::Array(item), Kind::Array(schema)) => Value::Array(
            values.into_iter().map(|value| typed(value, item, schema)).collect::<Result<_, _>>()?,
        ),
        (Value::String(text), Shape::Date, _) => IsoTime::parse(&text).map(IsoTime::days).into(),
        (Value::String(text), Shape::Instant, _) => IsoTime::parse(&text).map(IsoTime::millis).into(),
        (text @ Value::String(_), ..) => text,
        (Value::Int64(number), _, Kind::Float64) => (number as f64).into(),
        (number, _, Kind::Bytes) => {
            let number = json_of(&number)?.parse().map_err(|_| "a number is not a decimal")?;
            logical::decimal_value(schema, number).map_err(|error| error.to_string())?
        }
        (value, _, Kind::String) => json_of(&value)?.into(),
        (value, ..) => value,
    })
}

#[cfg(test)]
mod tests {
    use ::parquet::file::reader::{FileReader, SerializedFileReader};
    use expect_test::expect;

    use super::super::{AvroCodec, ParquetCodec};
    use super::*;

    fn rows(records: &[&'static str]) -> String {
        rows_after(&EarlierTypes::default(), records)
    }

    /// The rows of Parquet. Avro must take the records, too.
    fn rows_after(earlier: &EarlierTypes, records: &[&'static str]) -> String {
        let formats = [
            Format::Avro { codec: AvroCodec::ALL[0], settings: Arc::default() },
            Format::Parquet { codec: ParquetCodec::None, settings: Arc::default() },
        ];
        let [_, parquet] = formats.map(|format| {
            let mut file = GuessedFile::new(&format, "a", earlier.clone());
            for record in records {
                file.add(None, &read_in_order(&Bytes::from(*record)).unwrap()).unwrap();
            }
            file.finish().unwrap();
            Bytes::from(file.bytes)
        });
        let file = SerializedFileReader::new(parquet).unwrap();
        file.get_row_iter(None).unwrap().map(|row| row.unwrap().to_string() + "\n").collect()
    }

    #[test]
    fn later_files_keep_the_types_while_the_values_fit() {
        let earlier = EarlierTypes::default();
        for (record, row) in [
            (
                r#"{"lat":52.520008,"at":"","o":{"n":[1.5]}}"#,
                r#"{lat: 52.520008, at: "", o: {n: [1.500000000]}}"#,
            ),
            (r#"{"o":{}}"#, "{o: {n: null}}"),
            (
                r#"{"lat":52.5,"at":"2026-03-02T05:30:00Z","o":{"n":[1.123456]}}"#,
                r#"{lat: 52.5, at: "2026-03-02T05:30:00Z", o: {n: [1.123456000]}}"#,
            ),
            (r#"{"lat":"north","o":{"n":[1.0123456789]}}"#, r#"{lat: "north", o: {n: [1.0123456789]}}"#),
            (r#"{"lat":1,"at":[1],"o":{"n":[1.5]}}"#, r#"{lat: "1", at: "[1]", o: {n: [1.5]}}"#),
        ] {
            assert_eq!(rows_after(&earlier, &[record]).trim_end(), row);
        }
    }

    #[test]
    fn later_records_widen_the_columns() {
        expect![[r#"
            {id: 1, price: 20.000000000, note: null, at: 2026-03-02 05:30:00.000 +00:00, new: null, fine: null}
            {id: 2, price: 19.990000000, note: "a", at: null, new: {tags: ["b", null]}, fine: "2026-03-02T05:30:00.000000001Z"}
        "#]].assert_eq(&rows(&[
            r#"{"id":1,"price":20,"note":null,"at":"2026-03-02T06:30:00+01:00","never":null}"#,
            r#"{"id":2,"price":19.99,"note":"a","new":{"tags":["b",null]},"fine":"2026-03-02T05:30:00.000000001Z"}"#,
        ]));
    }

    #[test]
    fn odd_records_lose_nothing() {
        expect![[r#"
            {a-b: "1", a_b: "{}", _: [], 1.x: 9007199254740993.000000000, l: [[1E300], []]}
            {a-b: "x", a_b: null, _: null, 1.x: 0.500000000, l: null}
        "#]]
        .assert_eq(&rows(&[
            r#"{"a-b":1,"a_b":{},"":[],"1.x":9007199254740993,"l":[[1e300],[]]}"#,
            r#"{"a-b":"x","1.x":0.5}"#,
        ]));
        assert_eq!(rows(&["{}"]), "{value: \"{}\"}\n");
    }
}
