//! How large the values of a row may become. A failed allocation would end the whole node.
//!
//! Each evaluation of an expression adds its result to the bytes that its row holds, so no nesting or repetition gets past
//! [`ROW_BYTES_MAX`]. That is enough for a function whose result is at most a few times its arguments. Any other one calls
//! `check_text` or `array_of` before it allocates.

use crate::functions::Fault;
use crate::types::{SqlType, Value};

/// The longest text or bytes that an expression returns. Functions that parse a text need many times its size.
pub(crate) const TEXT_BYTES_MAX: usize = 16 << 20;

/// The columns of a row, with the arguments that are in use. Also the state of an aggregate.
pub const ROW_BYTES_MAX: usize = 64 << 20;

/// The rows that table functions make of one row.
pub const EXPLODED_BYTES_MAX: usize = 256 << 20;

/// The rows that wait for the client of a push or pull query.
pub const RESULT_BYTES_MAX: usize = 1 << 30;

pub const TOO_LARGE: &str = "a value is too large: the limits are 16 MiB per string, 64 MiB per row, and 256 MiB for the rows \
    that table functions produce from one row; shorten the arguments with SUBSTRING or SLICE";

impl Fault {
    /// Null in place of the value, as in ksqlDB. A limit stays a fault, since ksqlDB would have had a value.
    pub(crate) fn into_null(self) -> Result<Value, Self> {
        if self.0.ends_with(TOO_LARGE) { Err(self) } else { Ok(Value::Null) }
    }

    /// Names the function that has passed a limit, unless one in its arguments is named already.
    pub(crate) fn within(self, function: Option<&str>) -> Self {
        match function {
            Some(function) if self.0 == TOO_LARGE => Self(format!("{function} fails: {TOO_LARGE}")),
            _ => self,
        }
    }
}

pub(crate) fn check_text(bytes: usize) -> Result<(), Fault> {
    if bytes > TEXT_BYTES_MAX { Err(Fault::new(TOO_LARGE)) } else { Ok(()) }
}

pub(crate) fn check_row(bytes: usize) -> Result<(), Fault> {
    if bytes > ROW_BYTES_MAX { Err(Fault::new(TOO_LARGE)) } else { Ok(()) }
}

/// Checks the trees that a parser would build of these JSON texts.
pub(crate) fn check_json(texts: &[Value]) -> Result<(), Fault> {
    const VALUE_BYTES: usize = 64;
    if bytes_of(texts) * VALUE_BYTES <= ROW_BYTES_MAX {
        return Ok(());
    }
    let values = texts.iter().filter_map(Value::as_text).flat_map(|text| text.matches([',', '[', '{']));
    check_row(values.count() * VALUE_BYTES)
}

/// The parts with a separator between them.
pub(crate) fn joined(parts: &[&str], separator: &str) -> Result<Value, Fault> {
    let separators = separator.len().saturating_mul(parts.len().saturating_sub(1));
    check_text(parts.iter().map(|part| part.len()).fold(separators, usize::saturating_add))?;
    Ok(Value::text(parts.join(separator)))
}

/// Collects an array, and stops at the first item that does not fit.
pub(crate) fn array_of(items: impl Iterator<Item = Result<Value, Fault>>) -> Result<Value, Fault> {
    let (mut array, mut bytes) = (Vec::new(), 0);
    for item in items {
        let item = item?;
        bytes += size_of::<Value>() + bytes_inside(&item);
        check_row(bytes)?;
        array.push(item);
    }
    Ok(Value::Array(array))
}

/// The same for texts.
pub(crate) fn array_of_texts(texts: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Value, Fault> {
    array_of(texts.into_iter().map(|text| Ok(Value::text(text))))
}

/// About how much memory values use besides their vector. A shared text counts each time, as it does in a record.
pub fn bytes_of(values: &[Value]) -> usize {
    size_of_val(values) + values.iter().map(bytes_inside).sum::<usize>()
}

/// The same for one value, without its place in a vector.
pub(crate) fn bytes_inside(value: &Value) -> usize {
    /// The counters of an `Arc`, and what the allocator adds.
    const ALLOCATION: usize = 32;
    match value {
        Value::Text(text) => ALLOCATION + text.len(),
        Value::Bytes(bytes) => ALLOCATION + bytes.len(),
        Value::Array(items) | Value::Struct(items) => ALLOCATION + bytes_of(items),
        Value::Map(entries) => {
            let sides = entries.iter().map(|(key, value)| bytes_inside(key) + bytes_inside(value));
            ALLOCATION + size_of_val(&entries[..]) + sides.sum::<usize>()
        }
        _ => 0,
    }
}

/// What the type `to` adds to each struct in a value of the type `from`: new fields, and the names, which JSON repeats.
pub(crate) fn field_bytes(value: &Value, from: &SqlType, to: &SqlType) -> usize {
    match (value, from, to) {
        (Value::Array(items), SqlType::Array(from), SqlType::Array(to)) if !from.is_number() => {
            items.iter().map(|item| field_bytes(item, from, to)).sum()
        }
        (Value::Map(entries), SqlType::Map(from_key, from), SqlType::Map(to_key, to)) => entries
            .iter()
            .map(|(key, value)| key_bytes(key, from_key, to_key) + field_bytes(value, from, to))
            .sum(),
        (Value::Struct(values), SqlType::Struct(fields), _) if std::ptr::eq(from, to) => fields
            .iter()
            .zip(values)
            .map(|((name, own), value)| name.len() + field_bytes(value, own, own))
            .sum(),
        (Value::Struct(values), SqlType::Struct(from), SqlType::Struct(to)) => {
            let field = |(index, (name, to)): (usize, &(String, SqlType))| {
                let fields = || from.iter().zip(values);
                // Most fields keep their place.
                let mut candidates = fields().nth(index).into_iter().chain(fields());
                let known = candidates.find(|((other, _), _)| other == name);
                name.len()
                    + known.map_or(size_of::<Value>(), |((_, from), value)| field_bytes(value, from, to))
            };
            to.iter().enumerate().map(field).sum()
        }
        _ => 0,
    }
}

/// JSON has a nested key as JSON within a text, so each map around it doubles its escapes.
fn key_bytes(key: &Value, from: &SqlType, to: &SqlType) -> usize {
    if !matches!(key, Value::Array(_) | Value::Map(_) | Value::Struct(_)) {
        return 0;
    }
    (bytes_inside(key) + 2 * field_bytes(key, from, to)).min(ROW_BYTES_MAX)
}
