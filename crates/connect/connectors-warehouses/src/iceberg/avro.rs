//! Avro's files as Iceberg uses them: fields count by their ids, whatever their names and order.

use std::collections::HashMap;
use std::io::Read as _;

use flate2::read::DeflateDecoder;
use ottla_schema::avro::{Avro, Kind};
use ottla_schema::{AvroReader, InvalidData, Json, Schema, SchemaType, put_avro_bytes, put_avro_long};

use super::scalar::signed;
use crate::objects::format::avro::{AvroCodec, Blocks, MAGIC};

/// No schema of Iceberg is deeper, and one that contains itself would have no end.
const DEPTH_MAX: usize = 12;

/// A value of a manifest or a manifest list.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Datum {
    #[default]
    Null,
    Boolean(bool),
    Long(i64),
    /// The bits of a double.
    Float(u64),
    /// Also text.
    Bytes(Vec<u8>),
    List(Vec<Datum>),
    /// Each value with the id of its field.
    Record(Vec<(i32, Datum)>),
}

impl Datum {
    /// Null if the record has no such field.
    pub(super) fn field(&self, id: i32) -> &Self {
        let Self::Record(fields) = self else { return &Self::Null };
        fields.iter().find(|(known, _)| *known == id).map_or(&Self::Null, |(_, value)| value)
    }

    pub(super) fn set(&mut self, id: i32, value: impl Into<Self>) {
        if let Self::Record(fields) = self {
            fields.retain(|(known, _)| *known != id);
            fields.push((id, value.into()));
        }
    }

    pub(super) fn long(&self, id: i32) -> Option<i64> {
        if let Self::Long(number) = self.field(id) { Some(*number) } else { None }
    }

    pub(super) fn text(&self, id: i32) -> &str {
        if let Self::Bytes(bytes) = self.field(id) { str::from_utf8(bytes).unwrap_or_default() } else { "" }
    }
}

impl From<i64> for Datum {
    fn from(number: i64) -> Self {
        Self::Long(number)
    }
}

impl From<&str> for Datum {
    fn from(text: &str) -> Self {
        Self::Bytes(text.into())
    }
}

/// What a schema says about the bytes.
#[derive(Debug)]
enum Shape {
    Null,
    Boolean,
    Long,
    Float,
    Double,
    Bytes,
    Fixed(usize),
    List(Box<Shape>),
    Union(Vec<Shape>),
    Record(Vec<(i32, Shape)>),
}

impl Shape {
    fn parse(schema: &str) -> Result<Self, String> {
        match Schema::parse(SchemaType::Avro, schema, &[]).map_err(|error| error.to_string())? {
            Schema::Avro(avro) => Self::of(&avro, avro.root, 0),
            _ => Err("the schema is not an Avro schema".to_owned()),
        }
    }

    fn of(avro: &Avro, index: usize, depth: usize) -> Result<Self, String> {
        if depth > DEPTH_MAX {
            return Err("the schema is nested too deeply".to_owned());
        }
        let part = |index: &usize| Self::of(avro, *index, depth + 1);
        Ok(match &avro.types[index].kind {
            Kind::Null => Self::Null,
            Kind::Boolean => Self::Boolean,
            Kind::Int | Kind::Long | Kind::Enum { .. } => Self::Long,
            Kind::Float => Self::Float,
            Kind::Double => Self::Double,
            Kind::Bytes | Kind::String => Self::Bytes,
            Kind::Fixed { size, .. } => Self::Fixed(*size),
            Kind::Array(items) => Self::List(part(items)?.into()),
            Kind::Map(values) => Self::List(Self::Record(vec![(0, Self::Bytes), (1, part(values)?)]).into()),
            Kind::Union(branches) => Self::Union(branches.iter().map(part).collect::<Result<_, _>>()?),
            Kind::Record { fields, .. } => {
                let mut shapes = Vec::new();
                for field in fields {
                    let id = if let Some(Json::Number(id)) = field.own.get("field-id") {
                        id.parse().ok()
                    } else {
                        None
                    };
                    shapes.push((
                        id.ok_or_else(|| format!("the field {} has no id", field.name))?,
                        part(&field.schema)?,
                    ));
                }
                Self::Record(shapes)
            }
        })
    }

    fn read(&self, input: &mut AvroReader<'_>) -> Result<Datum, InvalidData> {
        Ok(match self {
            Self::Null => Datum::Null,
            Self::Boolean => Datum::Boolean(input.array()? != [0]),
            Self::Long => Datum::Long(input.long()?),
            Self::Float => Datum::Float(f64::from(f32::from_le_bytes(input.array()?)).to_bits()),
            Self::Double => Datum::Float(u64::from_le_bytes(input.array()?)),
            Self::Bytes => Datum::Bytes(input.sized()?.into()),
            Self::Fixed(size) => Datum::Bytes(input.take(*size)?.into()),
            Self::List(element) => {
                let mut elements = Vec::new();
                while let Some(count) = input.block()? {
                    for _ in 0..count {
                        elements.push(element.read(input)?);
                    }
                }
                Datum::List(elements)
            }
            Self::Union(branches) => {
                branches[input.index(branches.len(), "the union's types")?].read(input)?
            }
            Self::Record(fields) => {
                let fields = fields.iter().map(|(id, shape)| Ok((*id, shape.read(input)?)));
                Datum::Record(fields.collect::<Result<_, InvalidData>>()?)
            }
        })
    }

    fn write(&self, value: &Datum, out: &mut Vec<u8>) -> Result<(), String> {
        match (self, value) {
            (Self::Null, Datum::Null) => {}
            (Self::Boolean, Datum::Boolean(value)) => out.push((*value).into()),
            (Self::Long, Datum::Long(number)) => put_avro_long(*number, out),
            (Self::Float, Datum::Float(bits)) => out.extend((f64::from_bits(*bits) as f32).to_le_bytes()),
            (Self::Double, Datum::Float(bits)) => out.extend(bits.to_le_bytes()),
            (Self::Bytes, Datum::Bytes(bytes)) => put_avro_bytes(bytes, out),
            (Self::Fixed(size), Datum::Bytes(bytes)) if bytes.len() == *size => out.extend(bytes),
            // A decimal from the time before its column was widened.
            (Self::Fixed(size @ ..=16), Datum::Bytes(bytes)) if bytes.len() < *size => {
                out.extend(&signed(bytes).to_be_bytes()[16 - size..]);
            }
            (Self::List(element), Datum::List(elements)) => {
                if !elements.is_empty() {
                    put_avro_long(elements.len() as i64, out);
                }
                elements.iter().try_for_each(|value| element.write(value, out))?;
                out.push(0);
            }
            (Self::Union(branches), _) => {
                let suits = |branch: &Self| matches!(branch, Self::Null) == (*value == Datum::Null);
                let index = branches
                    .iter()
                    .position(suits)
                    .ok_or("the value does not match any type of the union")?;
                put_avro_long(index as i64, out);
                branches[index].write(value, out)?;
            }
            (Self::Record(fields), Datum::Record(_)) => {
                for (id, shape) in fields {
                    shape.write(value.field(*id), out).map_err(|error| format!("field {id}: {error}"))?;
                }
            }
            (_, Datum::Null) => return Err("the value is missing".to_owned()),
            _ => return Err("the value has the wrong type".to_owned()),
        }
        Ok(())
    }
}

/// A file that is being written.
pub(super) struct FileWriter {
    shape: Shape,
    blocks: Blocks,
}

impl FileWriter {
    pub(super) fn new(schema: &str, metadata: &[(&str, &str)]) -> Result<Self, String> {
        let blocks = Blocks::new(&super::unique_name(), schema, AvroCodec::Deflate, metadata);
        Ok(Self { shape: Shape::parse(schema)?, blocks })
    }

    pub(super) fn add(&mut self, record: &Datum) -> Result<(), String> {
        self.blocks.add(|out| self.shape.write(record, out))
    }

    pub(super) fn finish(self) -> Result<Vec<u8>, String> {
        self.blocks.into_bytes()
    }
}

/// Calls `visit` with each record of a file.
pub(super) fn read_file(
    file: &[u8],
    mut visit: impl FnMut(Datum) -> Result<(), String>,
) -> Result<(), String> {
    let text = |error: InvalidData| error.to_string();
    let mut input = AvroReader::new(file.strip_prefix(MAGIC).ok_or("it is not an Avro file")?);
    let mut metadata = HashMap::new();
    while let Some(count) = input.block().map_err(text)? {
        for _ in 0..count {
            metadata.insert(input.sized().map_err(text)?, input.sized().map_err(text)?);
        }
    }
    let entry =
        |name: &str| String::from_utf8_lossy(metadata.get(name.as_bytes()).copied().unwrap_or_default());
    let (shape, codec) = (Shape::parse(&entry("avro.schema"))?, entry("avro.codec"));
    let marker = input.take(16).map_err(text)?;
    while input.end().is_err() {
        let count = input.long().map_err(text)?;
        let block = unpacked(&codec, input.sized().map_err(text)?)?;
        if input.take(16).map_err(text)? != marker {
            return Err("a block is missing its sync marker".to_owned());
        }
        let mut records = AvroReader::new(&block);
        for _ in 0..count {
            visit(shape.read(&mut records).map_err(text)?)?;
        }
        records.end().map_err(text)?;
    }
    Ok(())
}

fn unpacked(codec: &str, block: &[u8]) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    match codec {
        "" | "null" => Ok(block.to_vec()),
        "deflate" => DeflateDecoder::new(block).read_to_end(&mut bytes).map(|_| bytes),
        "snappy" => snap::raw::Decoder::new()
            .decompress_vec(&block[..block.len().saturating_sub(4)])
            .map_err(Into::into),
        "zstandard" => zstd::decode_all(block),
        _ => return Err(format!("the codec {codec} is unknown")),
    }
    .map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCHEMA: &str = r#"{"type":"record","name":"r","fields":[
        {"name":"b","field-id":2,"type":["null",{"type":"fixed","name":"f","size":3}]},
        {"name":"a","field-id":1,"type":{"type":"array","items":"long"}}]}"#;

    fn records(file: &[u8]) -> Result<Vec<Datum>, String> {
        let mut records = Vec::new();
        read_file(file, |record| {
            records.push(record);
            Ok(())
        })?;
        Ok(records)
    }

    #[test]
    fn fields_are_found_by_id_and_decimals_widened() {
        let list = Datum::List(vec![7.into()]);
        let mut writer = FileWriter::new(SCHEMA, &[("format-version", "2")]).unwrap();
        writer
            .add(&Datum::Record(vec![(1, list.clone()), (9, "other".into()), (2, Datum::Bytes(vec![0x80]))]))
            .unwrap();
        assert_eq!(writer.add(&Datum::Record(Vec::new())).unwrap_err(), "field 1: the value is missing");
        let file = writer.finish().unwrap();
        assert_eq!(
            records(&file).unwrap(),
            [Datum::Record(vec![(2, Datum::Bytes(vec![255, 255, 0x80])), (1, list)])]
        );
        assert!(
            records(&file[..file.len() - 1]).is_err(),
            "a file that is cut off is not taken for a shorter one"
        );
    }
}
