//! Compressed parts of events.

use std::io::Read;

use bytes::Bytes;
use flate2::read::{DeflateDecoder, ZlibDecoder};

use crate::databases::DecodeError;
use crate::databases::reader::Reader;

/// The server's own limit of an event, `max_allowed_packet`, is 1 GiB.
const SIZE_MAX: u64 = 1 << 30;
const ZSTD: u64 = 0;
const NONE: u64 = 255;

/// Columns of MariaDB with the attribute `COMPRESSED`: a byte with the method, the size, and zlib with or without its header.
pub(super) fn column(bytes: &Bytes) -> Result<Bytes, DecodeError> {
    const EVENT: &str = "Rows";
    let mut reader = Reader::new(EVENT, bytes.clone());
    // Empty texts have no method.
    let head = if reader.left() == 0 { 0 } else { reader.u8("compression")? };
    if head == 0 {
        return Ok(reader.rest());
    }
    if head >> 4 != 8 {
        return Err(reader.error("compression", format!("the compression method {head:#x} is unknown")));
    }
    let size = sized(&mut reader, head)?;
    let compressed = reader.rest();
    let is_bare = head & 8 != 0;
    if is_bare {
        read(EVENT, DeflateDecoder::new(&*compressed), size)
    } else {
        read(EVENT, ZlibDecoder::new(&*compressed), size)
    }
}

/// The size has as many bytes as the lowest three bits say, the highest first.
fn sized(reader: &mut Reader, head: u8) -> Result<u64, DecodeError> {
    let size = reader.bytes("size", usize::from(head & 7))?;
    Ok(size.iter().fold(0, |size, byte| size << 8 | u64::from(*byte)))
}

/// `log_bin_compress` of MariaDB: a byte with the length of the size, the size with the highest byte first, and zlib.
pub(super) fn inflate(event: &'static str, bytes: &Bytes) -> Result<Bytes, DecodeError> {
    let mut reader = Reader::new(event, bytes.clone());
    let head = reader.u8("compression")?;
    if head & 0xF0 != 0x80 {
        return Err(reader.error("compression", format!("the compression method {head:#x} is unknown")));
    }
    let size = sized(&mut reader, head)?;
    let compressed = reader.rest();
    read(event, ZlibDecoder::new(&*compressed), size)
}

/// The events of a compressed transaction.
pub(super) fn payload(method: u64, size: Option<usize>, bytes: Bytes) -> Result<Bytes, DecodeError> {
    const EVENT: &str = "Transaction_payload";
    let failed = |problem: String| Reader::new(EVENT, Bytes::new()).error("compression", problem);
    match method {
        NONE => Ok(bytes),
        ZSTD if size.is_some_and(|size| size as u64 >= SIZE_MAX) => Err(failed(
            "the transaction exceeds the maximum of 1 GiB: write such transactions with binlog_transaction_compression=OFF".to_owned(),
        )),
        ZSTD => {
            let decoder =
                zstd::stream::read::Decoder::new(&*bytes).map_err(|error| failed(error.to_string()))?;
            read(EVENT, decoder, size.map_or(SIZE_MAX, |size| size as u64))
        }
        other => Err(failed(format!("the compression method {other} is unknown"))),
    }
}

/// Memory grows with what comes out, not with the size that is announced.
fn read(event: &'static str, source: impl Read, size: u64) -> Result<Bytes, DecodeError> {
    let mut bytes = Vec::new();
    let read = source.take(size.min(SIZE_MAX)).read_to_end(&mut bytes);
    let problem = match read {
        Ok(length) if length as u64 == size || size == SIZE_MAX => return Ok(bytes.into()),
        Ok(length) => format!("decompressed to {length} bytes, expected {size}"),
        Err(error) => error.to_string(),
    };
    Err(Reader::new(event, Bytes::new()).error("compressed bytes", problem))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn size_must_be_right() {
        let zlib = |size: u8| {
            let mut bytes = vec![0x81, size];
            bytes.extend_from_slice(&[0x78, 0x9c, 0x4b, 0x4c, 0x4a, 0x06, 0x00, 0x02, 0x4d, 0x01, 0x27]);
            Bytes::from(bytes)
        };
        assert_eq!(inflate("Query", &zlib(3)).unwrap(), "abc");
        inflate("Query", &zlib(4)).unwrap_err();
        inflate("Query", &Bytes::from_static(b"\x91\x03abc")).unwrap_err();
    }

    #[test]
    fn column_with_and_without_zlib_header() {
        let text = |bytes: &'static [u8]| column(&Bytes::from_static(bytes)).unwrap();
        assert_eq!(text(b"\x89\x03\x4b\x4c\x4a\x06\x00"), "abc");
        assert_eq!(text(b"\x81\x03\x78\x9c\x4b\x4c\x4a\x06\x00\x02\x4d\x01\x27"), "abc");
        assert_eq!(text(b"\0abc"), "abc");
    }
}
