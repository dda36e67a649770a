//! Encodes values for keys of stores, and for topics that only this crate reads.
//!
//! A value is a tag and its content. Numbers are big-endian, and lengths have four bytes. No encoding is a prefix of
//! another one, so the end of a key is clear even if other bytes follow. A record of a topic begins with the version.

use ottla_decimal::Decimal;

use super::Stored;
use crate::Value;

/// The version of the encoding.
const VERSION: u8 = 1;

/// The maximum nesting of decoded values. Types are never nested deeper.
const DEPTH_MAX: u16 = 600;

/// Memory is reserved for at most this number of values before they are decoded.
const CAPACITY_MAX: usize = 64;

/// The bytes were not written by this crate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a query's stored state or internal topic has data that is corrupt or was not written by Ottla: {0}")]
pub struct CodecError(&'static str);

/// Appends the encoding of values.
pub fn write_values(out: &mut Vec<u8>, values: &[Value]) {
    for value in values {
        write(out, value);
    }
}

fn write_length(out: &mut Vec<u8>, length: usize) {
    out.extend((length as u32).to_be_bytes());
}

fn write_bytes(out: &mut Vec<u8>, tag: u8, bytes: &[u8]) {
    out.push(tag);
    write_length(out, bytes.len());
    out.extend(bytes);
}

fn write(out: &mut Vec<u8>, value: &Value) {
    match value {
        Value::Null => out.push(0),
        Value::Boolean(value) => out.extend([1, u8::from(*value)]),
        Value::Integer(value) => tagged(out, 2, &value.to_be_bytes()),
        Value::Bigint(value) => tagged(out, 3, &value.to_be_bytes()),
        Value::Double(value) => tagged(out, 4, &value.to_be_bytes()),
        Value::Decimal(value) => {
            tagged(out, 5, &value.digits.to_be_bytes());
            out.extend(value.scale.to_be_bytes());
        }
        Value::Text(value) => write_bytes(out, 6, value.as_bytes()),
        Value::Bytes(value) => write_bytes(out, 7, value),
        Value::Time(value) => tagged(out, 8, &value.to_be_bytes()),
        Value::Date(value) => tagged(out, 9, &value.to_be_bytes()),
        Value::Timestamp(value) => tagged(out, 10, &value.to_be_bytes()),
        Value::Array(items) => {
            out.push(11);
            write_length(out, items.len());
            write_values(out, items);
        }
        Value::Map(entries) => {
            out.push(12);
            write_length(out, entries.len());
            for (key, value) in entries {
                write(out, key);
                write(out, value);
            }
        }
        Value::Struct(fields) => {
            out.push(13);
            write_length(out, fields.len());
            write_values(out, fields);
        }
    }
}

fn tagged(out: &mut Vec<u8>, tag: u8, content: &[u8]) {
    out.push(tag);
    out.extend(content);
}

/// Decodes values from the start of a byte slice.
pub struct Reader<'a> {
    bytes: &'a [u8],
    depth: u16,
}

impl<'a> Reader<'a> {
    pub const fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, depth: 0 }
    }

    /// The remaining bytes.
    pub const fn rest(&self) -> &'a [u8] {
        self.bytes
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], CodecError> {
        let (taken, rest) =
            self.bytes.split_at_checked(length).ok_or(CodecError("unexpected end of data"))?;
        self.bytes = rest;
        Ok(taken)
    }

    fn number<const N: usize>(&mut self) -> Result<[u8; N], CodecError> {
        let (taken, rest) = self.bytes.split_first_chunk().ok_or(CodecError("unexpected end of data"))?;
        self.bytes = rest;
        Ok(*taken)
    }

    fn length(&mut self) -> Result<usize, CodecError> {
        Ok(u32::from_be_bytes(self.number()?) as usize)
    }

    /// Decodes `count` values. Each has at least one byte.
    pub fn values(&mut self, count: usize) -> Result<Vec<Value>, CodecError> {
        if count > self.bytes.len() {
            return Err(CodecError("unexpected end of data"));
        }
        let mut values = Vec::with_capacity(count.min(CAPACITY_MAX));
        for _ in 0..count {
            values.push(self.value()?);
        }
        Ok(values)
    }

    pub fn value(&mut self) -> Result<Value, CodecError> {
        if self.depth == DEPTH_MAX {
            return Err(CodecError("values are nested too deeply"));
        }
        self.depth += 1;
        let value = self.tagged();
        self.depth -= 1;
        value
    }

    fn tagged(&mut self) -> Result<Value, CodecError> {
        let [tag] = self.number()?;
        Ok(match tag {
            0 => Value::Null,
            1 => Value::Boolean(self.number::<1>()? != [0]),
            2 => Value::Integer(i32::from_be_bytes(self.number()?)),
            3 => Value::Bigint(i64::from_be_bytes(self.number()?)),
            4 => Value::Double(f64::from_be_bytes(self.number()?)),
            5 => {
                let digits = i128::from_be_bytes(self.number()?);
                Value::Decimal(Decimal { digits, scale: u32::from_be_bytes(self.number()?) })
            }
            6 => {
                let length = self.length()?;
                let text = std::str::from_utf8(self.take(length)?)
                    .map_err(|_| CodecError("a string is not valid UTF-8"))?;
                Value::text(text)
            }
            7 => {
                let length = self.length()?;
                Value::Bytes(self.take(length)?.into())
            }
            8 => Value::Time(i32::from_be_bytes(self.number()?)),
            9 => Value::Date(i32::from_be_bytes(self.number()?)),
            10 => Value::Timestamp(i64::from_be_bytes(self.number()?)),
            11 => {
                let length = self.length()?;
                Value::Array(self.values(length)?)
            }
            12 => {
                let length = self.length()?.checked_mul(2).ok_or(CodecError("unexpected end of data"))?;
                let values = self.values(length)?;
                Value::Map(
                    values
                        .as_chunks::<2>()
                        .0
                        .iter()
                        .map(|entry| (entry[0].clone(), entry[1].clone()))
                        .collect(),
                )
            }
            13 => {
                let length = self.length()?;
                Value::Struct(self.values(length)?)
            }
            _ => return Err(CodecError("unknown type tag")),
        })
    }
}

/// Encodes values and their time as the value of a record.
pub fn record(time: i64, values: &[Value]) -> Vec<u8> {
    let mut out = Vec::with_capacity(32);
    out.push(VERSION);
    out.extend(time.to_be_bytes());
    write_length(&mut out, values.len());
    write_values(&mut out, values);
    out
}

/// Decodes the result of [`record`].
pub fn read_record(bytes: &[u8]) -> Result<Stored, CodecError> {
    let mut reader = Reader::new(bytes);
    if reader.number()? != [VERSION] {
        return Err(CodecError("they were written by another version, or by ksqlDB"));
    }
    let time = i64::from_be_bytes(reader.number()?);
    let count = reader.length()?;
    let values = reader.values(count)?;
    if reader.rest().is_empty() {
        Ok(Stored { time, values })
    } else {
        Err(CodecError("unexpected trailing bytes"))
    }
}

/// The time in the result of [`record`].
pub(crate) fn time_of(record: &[u8]) -> i64 {
    record.get(1..).and_then(<[u8]>::first_chunk).map_or(i64::MIN, |time| i64::from_be_bytes(*time))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trip() {
        let values = vec![
            Value::Null,
            Value::Boolean(true),
            Value::Integer(-1),
            Value::Decimal(Decimal { digits: -150, scale: 2 }),
            Value::Map(vec![(Value::text("a"), Value::Array(vec![Value::Bigint(1)]))]),
            Value::Struct(vec![Value::Double(0.5), Value::Bytes([1, 2].as_slice().into())]),
        ];
        let bytes = record(7, &values);
        assert_eq!(read_record(&bytes), Ok(Stored { time: 7, values }));
        for end in 0..bytes.len() {
            assert!(read_record(&bytes[..end]).is_err(), "{end}");
        }
    }

    #[test]
    fn invalid_length_and_depth() {
        let mut bytes = record(0, &[]);
        bytes.truncate(9);
        bytes.extend([0xff; 4]);
        assert_eq!(read_record(&bytes), Err(CodecError("unexpected end of data")));
        let mut deep = record(0, &[]);
        deep[12] = 1;
        deep.extend([11, 0, 0, 0, 1].repeat(100_000));
        assert_eq!(read_record(&deep), Err(CodecError("values are nested too deeply")));
    }
}
