//! Integers in big-endian two's complement, as Avro, Connect, Parquet and Iceberg store the digits of decimals.

/// The integer; `None` if there are no bytes, or it needs more than 128 bits.
pub fn decode(bytes: &[u8]) -> Option<i128> {
    let bytes = shortest(bytes);
    let mut all = [if *bytes.first()? < 0x80 { 0 } else { 0xff }; 16];
    all[16_usize.checked_sub(bytes.len())?..].copy_from_slice(bytes);
    Some(i128::from_be_bytes(all))
}

/// The fewest bytes for an integer.
pub fn encode(integer: i128) -> Vec<u8> {
    shortest(&integer.to_be_bytes()).to_vec()
}

/// Drops the bytes that only repeat the sign.
pub(crate) fn shortest(mut bytes: &[u8]) -> &[u8] {
    while let [0, ..0x80, ..] | [0xff, 0x80..=0xff, ..] = bytes {
        bytes = &bytes[1..];
    }
    bytes
}
