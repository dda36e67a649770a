//! UUIDs as Java prints them.

/// The text of 16 bytes, such as `123e4567-e89b-12d3-a456-426614174000`.
pub fn text(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(36);
    for (at, byte) in bytes.iter().enumerate() {
        if matches!(at, 4 | 6 | 8 | 10) {
            text.push('-');
        }
        let digits = [byte >> 4, byte & 15].map(|digit| char::from_digit(digit.into(), 16).unwrap_or('0'));
        text.extend(digits);
    }
    text
}
