//! Converts data between Avro's binary encoding and JSON. In Avro's JSON encoding, a union value is an object with the name of its type.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_decimal::{PRECISION_MAX, twos_complement};

use super::binary::{AvroReader, put_avro_bytes, put_avro_long};
use super::decimal::{from_bytes, to_digits};
use super::{Data, Form, InvalidData, Logical, Result, entries_of, entry, float, integer, nested};
use crate::avro::{Avro, Field, Kind, Type};
use crate::json::Json;

/// Values in one record. Without the limit, a list of nulls of any length would take no bytes.
const VALUES_MAX: usize = 10_000_000;

pub(super) fn encode(schema: &Avro, json: &Json, form: Form) -> Result<Vec<u8>> {
    let mut out = Vec::new();
    Writer { schema, form }.write(schema.root, json, 0, &mut out)?;
    Ok(out)
}

impl Avro {
    /// Writes the default of a field.
    ///
    /// # Errors
    ///
    /// It has none.
    pub fn write_default(&self, field: &Field, out: &mut Vec<u8>) -> Result<()> {
        let missing = || InvalidData::new(format!("the field '{}' is missing", field.name));
        let default = field.default.as_ref().ok_or_else(missing)?;
        let writer = Writer { schema: self, form: Form::Own };
        writer.write(field.schema, default, 0, out).map_err(|error| error.at(&field.name))
    }
}

struct Writer<'a> {
    schema: &'a Avro,
    form: Form,
}

impl Writer<'_> {
    fn write(&self, id: usize, json: &Json, depth: usize, out: &mut Vec<u8>) -> Result<()> {
        let depth = nested(depth)?;
        let (schema, form) = (self.schema, self.form);
        let ty = &schema.types[id];
        match &ty.kind {
            Kind::Null if *json == Json::Null => {}
            Kind::Null => return Err(InvalidData::expected("null", json)),
            Kind::Boolean => match json {
                Json::Bool(value) => out.push(u8::from(*value)),
                other => return Err(InvalidData::expected("true or false", other)),
            },
            Kind::Int => put_avro_long(integer::<i32>(json, "a 32-bit integer")?.into(), out),
            Kind::Long => put_avro_long(integer(json, "a 64-bit integer")?, out),
            Kind::Float => out.extend_from_slice(&(float(json)? as f32).to_le_bytes()),
            Kind::Double => out.extend_from_slice(&float(json)?.to_le_bytes()),
            Kind::String => put_avro_bytes(text(json)?.as_bytes(), out),
            Kind::Bytes => put_avro_bytes(&bytes(json, ty, form)?, out),
            Kind::Fixed { size, .. } => {
                let bytes = fixed(bytes(json, ty, form)?, *size, ty, form);
                if bytes.len() != *size {
                    return Err(InvalidData::new(format!("expected {size} bytes, not {}", bytes.len())));
                }
                out.extend_from_slice(&bytes);
            }
            Kind::Enum { symbols, .. } => {
                let symbol = text(json)?;
                let index = symbols.iter().position(|known| known == symbol);
                let unknown = || InvalidData::new(format!("'{symbol}' is not one of {}", symbols.join(", ")));
                put_avro_long(index.ok_or_else(unknown)? as i64, out);
            }
            Kind::Array(items) => {
                let entries = if form == Form::Plain { entries_of(json) } else { None };
                let json = entries.as_ref().unwrap_or(json);
                let values = json.as_array().ok_or_else(|| InvalidData::expected("a list", json))?;
                if !values.is_empty() {
                    put_avro_long(values.len() as i64, out);
                }
                for (index, value) in values.iter().enumerate() {
                    self.write(*items, value, depth, out).map_err(|error| error.at(index))?;
                }
                out.push(0);
            }
            Kind::Map(values) => {
                let entries = json.as_object().ok_or_else(|| InvalidData::expected("an object", json))?;
                if !entries.is_empty() {
                    put_avro_long(entries.len() as i64, out);
                }
                for (key, value) in entries {
                    put_avro_bytes(key.as_bytes(), out);
                    self.write(*values, value, depth, out).map_err(|error| error.at(key))?;
                }
                out.push(0);
            }
            Kind::Union(branches) => return self.write_union(branches, json, depth, out),
            Kind::Record { fields, named, .. } => {
                let entries = json.as_object().ok_or_else(|| InvalidData::expected("an object", json))?;
                let fits = |name: &str, key: &str| {
                    name == key || form == Form::Plain && name.eq_ignore_ascii_case(key)
                };
                let stranger = entries.keys().find(|key| !fields.iter().any(|field| fits(&field.name, key)));
                if let Some(key) = stranger {
                    return Err(InvalidData::new(format!(
                        "'{key}' is not a field of '{}'",
                        named.name.full()
                    )));
                }
                for field in fields {
                    let missing = || InvalidData::new(format!("the field '{}' is missing", field.name));
                    let given = entry(entries, &field.name, form);
                    // A null that the schema does not allow counts as a missing value.
                    let given = given.filter(|value| {
                        form == Form::Own || **value != Json::Null || self.takes_null(field.schema)
                    });
                    let (value, form) = match (given, &field.default) {
                        (Some(value), _) => (value, form),
                        (None, Some(default)) => (default, Form::Own),
                        (None, None) if form == Form::Plain && self.takes_null(field.schema) => {
                            (&Json::Null, form)
                        }
                        _ => return Err(missing()),
                    };
                    let writer = Writer { schema, form };
                    writer.write(field.schema, value, depth, out).map_err(|error| error.at(&field.name))?;
                }
            }
        }
        Ok(())
    }

    fn takes_null(&self, id: usize) -> bool {
        let is_null = |id: &usize| matches!(self.schema.types[*id].kind, Kind::Null);
        match &self.schema.types[id].kind {
            Kind::Union(branches) => branches.iter().any(is_null),
            _ => is_null(&id),
        }
    }

    /// Accepts `{"string": "x"}`, and only the value if just one branch matches it.
    fn write_union(&self, branches: &[usize], json: &Json, depth: usize, out: &mut Vec<u8>) -> Result<()> {
        let schema = self.schema;
        if let Some(branch) = self.only_branch(branches, json) {
            put_avro_long(branch as i64, out);
            return self.write(branches[branch], json, depth, out);
        }
        let wrapped =
            json.as_object().filter(|entries| entries.len() == 1).and_then(|entries| entries.first());
        let name = |id: usize| branch_name(schema, id);
        if let Some((key, value)) = wrapped
            && let Some(index) = branches.iter().position(|branch| name(*branch) == *key)
        {
            put_avro_long(index as i64, out);
            return self.write(branches[index], value, depth, out).map_err(|error| error.at(key));
        }
        let start = out.len();
        for (index, branch) in branches.iter().enumerate() {
            put_avro_long(index as i64, out);
            if self.write(*branch, json, depth, out).is_ok() {
                return Ok(());
            }
            out.truncate(start);
        }
        let names: Vec<String> = branches.iter().map(|branch| name(*branch)).collect();
        Err(InvalidData::new(format!(
            "{} matches none of the union's types {}",
            json.kind(),
            names.join(", ")
        )))
    }

    /// In plain JSON, the branch of a value in a union of null and one other type.
    fn only_branch(&self, branches: &[usize], json: &Json) -> Option<usize> {
        let is_null = |id: &usize| matches!(self.schema.types[*id].kind, Kind::Null);
        let fits = self.form == Form::Plain && branches.len() == 2 && branches.iter().any(is_null);
        if !fits {
            return None;
        }
        branches.iter().position(|branch| is_null(branch) == (*json == Json::Null))
    }
}

fn branch_name(schema: &Avro, id: usize) -> String {
    let kind = &schema.types[id].kind;
    kind.named().map_or_else(|| kind.word().to_owned(), |named| named.name.full())
}

fn text(json: &Json) -> Result<&str> {
    json.as_str().ok_or_else(|| InvalidData::expected("a string", json))
}

/// The scale of a decimal; none for other types.
pub(super) fn decimal_scale(ty: &Type) -> Option<u32> {
    let is_decimal = ty.own.get("logicalType").and_then(Json::as_str) == Some("decimal");
    let scale = ty.own.get("scale").map_or(Some(0), |scale| integer(scale, "a scale").ok());
    scale.filter(|scale| is_decimal && *scale <= PRECISION_MAX)
}

/// Reads bytes from a string of characters with the same codes. In plain JSON they are base64, or a number for a decimal.
fn bytes(json: &Json, ty: &Type, form: Form) -> Result<Vec<u8>> {
    if form == Form::Plain {
        return match (decimal_scale(ty), json) {
            (Some(scale), Json::Number(number) | Json::String(number)) => {
                Ok(twos_complement::encode(to_digits(number, scale)?))
            }
            _ => STANDARD
                .decode(text(json)?)
                .map_err(|error| InvalidData::new(format!("the bytes are not base64: {error}"))),
        };
    }
    let byte = |character: char| {
        let wrong = |_| {
            InvalidData::new(format!(
                "{character:?} is not a byte: only characters up to \\u00ff are allowed"
            ))
        };
        u8::try_from(u32::from(character)).map_err(wrong)
    };
    text(json)?.chars().map(byte).collect()
}

/// Extends a decimal to a fixed number of bytes with its sign.
fn fixed(bytes: Vec<u8>, size: usize, ty: &Type, form: Form) -> Vec<u8> {
    if form == Form::Own || decimal_scale(ty).is_none() || bytes.len() >= size {
        return bytes;
    }
    let sign = if bytes.first().is_some_and(|first| *first >= 0x80) { 0xff } else { 0 };
    [vec![sign; size - bytes.len()], bytes].concat()
}

pub(super) fn decode<'a>(schema: &'a Avro, bytes: &'a [u8], form: Form) -> Result<Data<'a>> {
    let mut reader = Reader { schema, form, input: AvroReader::new(bytes), values: 0 };
    let data = reader.read(schema.root, 0)?;
    reader.input.end()?;
    Ok(data)
}

struct Reader<'a> {
    schema: &'a Avro,
    form: Form,
    input: AvroReader<'a>,
    values: usize,
}

impl<'a> Reader<'a> {
    fn read(&mut self, id: usize, depth: usize) -> Result<Data<'a>> {
        let depth = nested(depth)?;
        self.values += 1;
        if self.values > VALUES_MAX {
            return Err(InvalidData::new(format!("the record contains more than {VALUES_MAX} values")));
        }
        let (schema, form) = (self.schema, self.form);
        let ty = &schema.types[id];
        Ok(match &ty.kind {
            Kind::Null => Data::Null,
            Kind::Boolean => Data::Bool(self.input.take(1)?[0] != 0),
            Kind::Int | Kind::Long => match schema.logicals[id].and_then(Logical::steps_per_millisecond) {
                Some(per_millisecond @ 2..) => Data::FineTime { steps: self.input.long()?, per_millisecond },
                _ => Data::Integer(self.input.long()?),
            },
            Kind::Float => {
                let value = f32::from_le_bytes(self.input.array()?);
                // Converted to a double, it would get more digits.
                if value.is_finite() {
                    Data::Number(format!("{value:?}"))
                } else {
                    Data::Double(value.into())
                }
            }
            Kind::Double => Data::Double(f64::from_le_bytes(self.input.array()?)),
            Kind::String => {
                let text = std::str::from_utf8(self.input.sized()?);
                Data::Text(text.map_err(|_| InvalidData::new("a string is not UTF-8"))?.into())
            }
            Kind::Bytes => bytes_to_data(self.input.sized()?, ty, form)?,
            Kind::Fixed { size, .. } => bytes_to_data(self.input.take(*size)?, ty, form)?,
            Kind::Enum { symbols, .. } => {
                let index = self.input.index(symbols.len(), "the enum's symbols")?;
                Data::Text(symbols[index].as_str().into())
            }
            Kind::Array(items) => {
                let mut values = Vec::new();
                while let Some(count) = self.input.block()? {
                    for _ in 0..count {
                        values.push(self.read(*items, depth).map_err(|error| error.at(values.len()))?);
                    }
                }
                Data::List(values)
            }
            Kind::Map(inner) => {
                let mut entries = Vec::new();
                while let Some(count) = self.input.block()? {
                    for _ in 0..count {
                        let key = String::from_utf8_lossy(self.input.sized()?);
                        let value = self.read(*inner, depth).map_err(|error| error.at(&key))?;
                        entries.push((key, value));
                    }
                }
                Data::Object(entries)
            }
            Kind::Union(branches) => {
                let branch = branches[self.input.index(branches.len(), "the union's types")?];
                let value = self.read(branch, depth)?;
                if matches!(schema.types[branch].kind, Kind::Null)
                    || form == Form::Plain && branches.len() <= 2
                {
                    return Ok(value);
                }
                Data::Object(vec![(branch_name(schema, branch).into(), value)])
            }
            Kind::Record { fields, .. } => {
                let mut entries = Vec::with_capacity(fields.len());
                for field in fields {
                    let value = self.read(field.schema, depth).map_err(|error| error.at(&field.name))?;
                    entries.push((field.name.as_str().into(), value));
                }
                for (schema, added) in schema.added_fields(id) {
                    let mut default =
                        Self { schema, form, input: AvroReader::new(&added.bytes), values: self.values };
                    entries.push((added.name.as_str().into(), default.read(added.schema, depth)?));
                    self.values = default.values;
                }
                Data::Object(entries)
            }
        })
    }
}

fn bytes_to_data<'a>(bytes: &'a [u8], ty: &Type, form: Form) -> Result<Data<'a>> {
    Ok(match (form, decimal_scale(ty)) {
        (Form::Own, _) => Data::Text(bytes.iter().map(|byte| char::from(*byte)).collect()),
        (Form::Plain, Some(scale)) => Data::Number(from_bytes(bytes, scale)?),
        (Form::Plain, None) => Data::Bytes(bytes),
    })
}
