//! Text in JSON as Jackson writes it.

/// Appends the text in quotes, with the escapes of Jackson's writer of characters: control characters have
/// capital letters, all others stay as they are.
pub fn write_string(json: &mut String, text: &str) {
    write_escaped(json, text, false);
}

/// The same for Jackson's writer of bytes, which also escapes characters of four bytes.
pub fn write_string_as_bytes(json: &mut String, text: &str) {
    write_escaped(json, text, true);
}

fn write_escaped(json: &mut String, text: &str, escapes_pairs: bool) {
    json.push('"');
    let mut written = 0;
    for (at, byte) in text.bytes().enumerate() {
        let (length, escape) = match byte {
            b'"' => (1, "\\\""),
            b'\\' => (1, "\\\\"),
            8 => (1, "\\b"),
            b'\t' => (1, "\\t"),
            b'\n' => (1, "\\n"),
            12 => (1, "\\f"),
            b'\r' => (1, "\\r"),
            0..b' ' => (1, ""),
            0xf0.. if escapes_pairs => (4, ""),
            _ => continue,
        };
        json.push_str(&text[written..at]);
        written = at + length;
        json.push_str(escape);
        if escape.is_empty() {
            let units = text[at..written].encode_utf16();
            units.for_each(|unit| json.push_str(&format!("\\u{unit:04X}")));
        }
    }
    json.push_str(&text[written..]);
    json.push('"');
}
