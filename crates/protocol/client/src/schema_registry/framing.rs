//! The bytes that identify the schema of a key or value.

use std::borrow::Cow;
use std::fmt;

/// The first byte of data with a schema id of four bytes.
const MAGIC_ID: u8 = 0;

/// The first byte of a schema GUID, which is in a header or before the data.
const MAGIC_GUID: u8 = 1;

/// Identifies a schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SchemaId {
    /// The id within the registry's context.
    Id(i32),
    /// Its GUID, the same in all registries.
    Guid([u8; 16]),
}

/// A value without its schema id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Framed<'a> {
    /// The schema that the value was written with.
    pub schema: SchemaId,
    /// The data itself. For Protobuf it begins with the message index.
    pub payload: &'a [u8],
}

/// A value without a schema id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the value does not begin with a schema id: expected a zero magic byte and a 4-byte id")]
pub struct Unframed;

/// Puts a schema id before a value.
pub fn frame(id: i32, payload: &[u8]) -> Vec<u8> {
    let mut framed = Vec::with_capacity(5 + payload.len());
    framed.push(MAGIC_ID);
    framed.extend_from_slice(&id.to_be_bytes());
    framed.extend_from_slice(payload);
    framed
}

/// Splits a value into schema id and data. `header` is the record's `__key_schema_id` or `__value_schema_id`, if it has one.
///
/// If a header has the schema of a Protobuf value, the message index is there, too, and not in the payload: [`unframe_record`]
/// joins them.
///
/// # Errors
///
/// Neither of them has a schema id.
pub fn unframe<'a>(value: &'a [u8], header: Option<&[u8]>) -> Result<Framed<'a>, Unframed> {
    if let Some((guid, _)) = header.and_then(split_guid) {
        return Ok(Framed { schema: SchemaId::Guid(guid), payload: value });
    }
    match value.split_first_chunk::<5>() {
        Some(([MAGIC_ID, id @ ..], payload)) => {
            Ok(Framed { schema: SchemaId::Id(i32::from_be_bytes(*id)), payload })
        }
        _ => Err(Unframed),
    }
}

/// Splits a value as [`unframe`] does, but the payload of Protobuf always begins with the message index.
///
/// # Errors
///
/// Neither the value nor the header has a schema id.
pub fn unframe_record<'a>(
    value: &'a [u8],
    header: Option<&[u8]>,
) -> Result<(SchemaId, Cow<'a, [u8]>), Unframed> {
    let framed = unframe(value, header)?;
    let payload = match header.and_then(split_guid) {
        Some((_, index)) if !index.is_empty() => Cow::Owned([index, framed.payload].concat()),
        _ => Cow::Borrowed(framed.payload),
    };
    Ok((framed.schema, payload))
}

fn split_guid(bytes: &[u8]) -> Option<([u8; 16], &[u8])> {
    let (guid, rest) = bytes.strip_prefix(&[MAGIC_GUID])?.split_first_chunk()?;
    Some((*guid, rest))
}

/// Encodes the index of a Protobuf message: its position among the messages of each level, the outermost first.
pub fn message_index(positions: &[u32]) -> Vec<u8> {
    if positions == [0] {
        return vec![0];
    }
    let mut index = Vec::new();
    for number in std::iter::once(positions.len() as u64).chain(positions.iter().copied().map(u64::from)) {
        let mut zigzag = number << 1;
        while zigzag >= 0x80 {
            index.push(zigzag as u8 | 0x80);
            zigzag >>= 7;
        }
        index.push(zigzag as u8);
    }
    index
}

/// Splits the message index from a Protobuf payload; `None` if there is none.
pub fn split_message_index(payload: &[u8]) -> Option<(Vec<u32>, &[u8])> {
    let (count, mut rest) = split_zigzag(payload)?;
    if count == 0 {
        return Some((vec![0], rest));
    }
    let mut positions = Vec::new();
    for _ in 0..count {
        let (position, after) = split_zigzag(rest)?;
        positions.push(position);
        rest = after;
    }
    Some((positions, rest))
}

/// Splits a non-negative number from the bytes.
fn split_zigzag(bytes: &[u8]) -> Option<(u32, &[u8])> {
    let end = bytes.iter().take(5).position(|byte| byte & 0x80 == 0)?;
    let (number, rest) = bytes.split_at(end + 1);
    let zigzag = number.iter().rev().fold(0, |value: u64, byte| (value << 7) | u64::from(byte & 0x7f));
    let number = u32::try_from(zigzag >> 1).ok()?;
    (zigzag & 1 == 0).then_some((number, rest))
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => write!(f, "{id}"),
            Self::Guid(guid) => {
                let digits = format!("{:032x}", u128::from_be_bytes(*guid));
                let parts = [&digits[..8], &digits[8..12], &digits[12..16], &digits[16..20], &digits[20..]];
                f.write_str(&parts.join("-"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_carry_their_schema() {
        let framed = frame(258, b"xy");
        assert_eq!(framed, [0, 0, 0, 1, 2, b'x', b'y']);
        assert_eq!(unframe(&framed, None), Ok(Framed { schema: SchemaId::Id(258), payload: b"xy" }));
        assert_eq!(unframe(&framed[..4], None), Err(Unframed));
        assert_eq!(unframe(b"{\"a\":1}", None), Err(Unframed));
    }

    #[test]
    fn header_names_a_guid() {
        let header: Vec<u8> = std::iter::once(1).chain(0..16).collect();
        let framed = unframe(b"xy", Some(&header)).map(|framed| (framed.schema.to_string(), framed.payload));
        assert_eq!(framed, Ok(("00010203-0405-0607-0809-0a0b0c0d0e0f".to_owned(), &b"xy"[..])));
    }

    #[test]
    fn header_holds_the_index_of_a_protobuf_message() {
        let header: Vec<u8> = std::iter::once(1).chain(0..16).chain(message_index(&[1])).collect();
        let guid = SchemaId::Guid(std::array::from_fn(|byte| byte as u8));
        assert_eq!(unframe(b"xy", Some(&header)), Ok(Framed { schema: guid, payload: b"xy" }));
        let read =
            unframe_record(b"xy", Some(&header)).map(|(schema, payload)| (schema, payload.into_owned()));
        assert_eq!(read, Ok((guid, [&message_index(&[1])[..], b"xy"].concat())));
    }

    #[test]
    fn header_without_guid_keeps_the_id() {
        let framed = frame(7, b"xy");
        for header in [None, Some(&b""[..]), Some(&[1, 2]), Some(&[0; 17])] {
            assert_eq!(unframe_record(&framed, header), Ok((SchemaId::Id(7), Cow::Borrowed(&b"xy"[..]))));
        }
    }

    #[test]
    fn message_indexes_are_zigzag_numbers() {
        assert_eq!(message_index(&[0]), [0]);
        assert_eq!(message_index(&[1, 0, 70]), [6, 2, 0, 0x8c, 1]);
    }

    #[test]
    fn message_indexes_are_read_back() {
        for positions in [&[0][..], &[1], &[0, 0], &[1, 0, 70], &[i32::MAX as u32]] {
            let payload = [&message_index(positions)[..], b"xy"].concat();
            assert_eq!(split_message_index(&payload), Some((positions.to_vec(), &b"xy"[..])));
        }
    }

    #[test]
    fn payloads_without_message_index() {
        let endless = [0xff; 20];
        for payload in [&b""[..], &[2], &[1], &[0xfe, 0xff, 0xff, 0xff, 0x0f], &endless] {
            assert_eq!(split_message_index(payload), None, "{payload:?}");
        }
    }
}
