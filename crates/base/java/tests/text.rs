//! Text files in all usual encodings.

use std::borrow::Cow;

use ottla_java::text::{StreamDecoder, decode, decode_lossy, lines};

fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(unit).collect()
}

/// The text in every encoding that editors and spreadsheets use.
fn forms(text: &str) -> Vec<(&'static str, Vec<u8>)> {
    let marked = format!("\u{feff}{text}");
    vec![
        ("UTF-8", text.as_bytes().to_vec()),
        ("UTF-8 with a mark", marked.as_bytes().to_vec()),
        ("UTF-16LE with a mark", utf16(&marked, u16::to_le_bytes)),
        ("UTF-16BE with a mark", utf16(&marked, u16::to_be_bytes)),
        ("UTF-16LE", utf16(text, u16::to_le_bytes)),
        ("UTF-16BE", utf16(text, u16::to_be_bytes)),
    ]
}

const TEXT: &str = "topic,0,5\r\nZürich,€😀\n";

#[test]
fn all_encodings_give_the_same_text() {
    for (form, bytes) in forms(TEXT) {
        assert_eq!(decode(&bytes).as_deref(), Ok(TEXT), "{form}");
    }
    assert_eq!(decode(b"").as_deref(), Ok(""));
}

#[test]
fn pieces_of_any_size_give_the_same_text() {
    for (form, bytes) in forms(TEXT) {
        for size in 1..=bytes.len() {
            let mut decoder = StreamDecoder::default();
            let mut text: Vec<u8> =
                bytes.chunks(size).flat_map(|piece| decoder.decode(piece).into_owned()).collect();
            text.extend(decoder.finish());
            assert_eq!(String::from_utf8(text).as_deref(), Ok(TEXT), "{form}, pieces of {size}");
            assert_eq!(decoder.is_utf16(), form.starts_with("UTF-16"), "{form}");
        }
    }
}

#[test]
fn typed_lines_are_returned_at_once() {
    let mut decoder = StreamDecoder::default();
    for typed in ["\n", "a\n", "\n"] {
        assert_eq!(decoder.decode(typed.as_bytes()), Cow::Borrowed(typed.as_bytes()));
    }
    let mut decoder = StreamDecoder::default();
    assert!(decoder.decode(b"a").is_empty());
    assert_eq!(decoder.finish(), b"a");
}

#[test]
fn errors_name_line_and_column() {
    let error = |bytes: &[u8]| decode(bytes).expect_err("no text").to_string();
    assert_eq!(
        error(b"a\r\n\xc3\xa4Z\xfcrich"),
        "line 2, column 3: the byte 0xFC is not valid UTF-8; save the file as UTF-8"
    );
    assert!(error(b"a\n\xfc").starts_with("line 2, column 1:"));
    assert!(error(b"\xfc").starts_with("line 1, column 1:"));
    assert!(error(b"\xff\xfea\0b").starts_with("line 1, column 2: incomplete UTF-16 character"));
    assert!(error(b"\xff\xfe\x00\xd8a\0").starts_with("line 1, column 1: incomplete UTF-16 character"));
    assert!(error(b"\xff\xfe\0\0a\0\0\0").contains("UTF-32"));
}

#[test]
fn lines_end_as_on_unix_windows_and_macs() {
    let found: Vec<_> = lines("a\r\nb\rc\n\nd").collect();
    assert_eq!(found, [(1, "a"), (2, "b"), (3, "c"), (4, ""), (5, "d")]);
    assert_eq!(lines("a\n").count(), 1);
    assert_eq!(lines("").count(), 0);
}

/// Java 17 decodes these bytes to the same text.
#[test]
fn malformed_text_is_decoded_as_in_java() {
    let check = |bytes: &[u8], text: &str| assert_eq!(decode_lossy(bytes), text, "{bytes:02x?}");
    check(b"plain", "plain");
    check("Käse €😀".as_bytes(), "Käse €😀");
    check(b"\xff\xfe", "\u{fffd}\u{fffd}");
    check(b"\xc0\x80", "\u{fffd}\u{fffd}");
    check(b"a\xc3", "a\u{fffd}");
    check(b"\xc3(", "\u{fffd}(");
    check(b"\xed\xa0\x80", "\u{fffd}");
    check(b"\xe0\x80\x80", "\u{fffd}\u{fffd}\u{fffd}");
    check(b"\xe2\x82", "\u{fffd}");
    check(b"\xe2\x82(", "\u{fffd}(");
    check(b"\xe2(\xa1", "\u{fffd}(\u{fffd}");
    check(b"\xf0\x9f\x98", "\u{fffd}");
    check(b"\xf0\x9f", "\u{fffd}");
    check(b"\xf0\x9f(", "\u{fffd}(");
    check(b"\xf4\x90\x80\x80", "\u{fffd}\u{fffd}\u{fffd}\u{fffd}");
    check(b"\xf8\x88\x80\x80\x80", "\u{fffd}\u{fffd}\u{fffd}\u{fffd}\u{fffd}");
}
