//! Reading files and writing lines like Java.

use std::collections::BTreeMap;

use ottla_java::{Properties, Writer};
use proptest::prelude::*;
use serde_json::Value;

fn latin_1(text: &str) -> Vec<u8> {
    text.chars().map(|c| u8::try_from(u32::from(c)).expect("a byte")).collect()
}

/// The last value of each key.
fn effective(properties: &Properties) -> BTreeMap<&str, &str> {
    properties.entries.iter().map(|entry| (entry.key.as_str(), entry.value.as_str())).collect()
}

/// Each line of the fixture is a file and its entries according to `java.util.Properties`.
#[test]
fn files_are_read_as_in_java() {
    for line in include_str!("fixtures/load.jsonl").lines() {
        let case: Value = serde_json::from_str(line).expect("JSON");
        let read = Properties::parse(&latin_1(case["file"].as_str().expect("text")));
        match case["entries"].as_object() {
            Some(expected) => {
                let expected: BTreeMap<&str, &str> = expected
                    .iter()
                    .map(|(key, value)| (key.as_str(), value.as_str().expect("text")))
                    .collect();
                assert_eq!(effective(&read.expect("valid")), expected, "{line}");
            }
            None => {
                let refused = read.expect_err("Java refuses it").to_string();
                assert!(refused.contains("malformed \\uxxxx encoding"), "{line}: {refused}");
            }
        }
    }
}

#[test]
fn entries_have_their_line_numbers() {
    let read = Properties::parse(b"# first\n\na=1\r\nb=\\\n 2\nc=3\r\ra=4\n").expect("valid");
    let places: Vec<_> =
        read.entries.iter().map(|entry| (entry.key.as_str(), entry.value.as_str(), entry.line)).collect();
    assert_eq!(places, [("a", "1", 3), ("b", "2", 4), ("c", "3", 6), ("a", "4", 8)]);
    assert_eq!(read.get("a").map(|entry| entry.line), Some(8));
}

#[test]
fn errors_name_the_line_without_its_text() {
    let refused = Properties::parse(b"a=1\npassword=\\\n \\u12x4").expect_err("malformed").to_string();
    assert_eq!(refused, "line 2: malformed \\uxxxx encoding, four hexadecimal digits must follow \\u");
    let refused = Properties::parse(b"a=\\ud83d").expect_err("half a character").to_string();
    assert_eq!(refused, "line 1: incomplete surrogate pair: a second \\u escape must follow");
}

/// The expected lines were written by `Properties.store`.
#[test]
fn lines_are_written_as_in_java() {
    let mut writer = Writer::new();
    writer.comment("two\nlines é");
    writer.entry("a b:c=d#e!f", "  x y=z:#!\\");
    writer.entry("tab\t", "\n\r\u{c}\u{1}~\u{7f}é€😀");
    writer.entry("", "");
    let expected = [
        "#two",
        "#lines \\u00E9",
        "a\\ b\\:c\\=d\\#e\\!f=\\  x y\\=z\\:\\#\\!\\\\",
        "tab\\t=\\n\\r\\f\\u0001~\\u007F\\u00E9\\u20AC\\uD83D\\uDE00",
        "=",
    ];
    let written = writer.into_text();
    assert_eq!(written.lines().collect::<Vec<_>>(), expected);
}

/// Java takes the mark for a part of the first key, and cannot read UTF-16.
#[test]
fn byte_order_marks_are_skipped() {
    let text = "\u{feff}node.id=1\r\nlog.dirs=/data/\u{17e} \\\u{17e}\\u017e\r\n";
    let utf16 = |unit: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(unit).collect::<Vec<u8>>();
    for bytes in [utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
        let read = Properties::parse(&bytes).expect("valid");
        let expected = [("node.id", "1"), ("log.dirs", "/data/\u{17e} \u{17e}\u{17e}")];
        assert_eq!(effective(&read), expected.into());
        assert_eq!(read.misread, []);
    }
    let read = Properties::parse("\u{feff}node.id=1\n".as_bytes()).expect("valid");
    assert_eq!(effective(&read), [("node.id", "1")].into());
}

/// The value stays as Java reads it, so that existing directories with such names are found.
#[test]
fn utf8_is_read_as_in_java_and_reported() {
    let read = Properties::parse("# Zürich\na=1\ngroup.id=Zürich\n".as_bytes()).expect("valid");
    assert_eq!(effective(&read)["group.id"], "ZÃ¼rich");
    let misread: Vec<_> = read.misread.iter().map(ToString::to_string).collect();
    assert_eq!(
        misread,
        [
            "line 3: group.id is encoded in UTF-8, but is read as ISO 8859-1 as in Java, which changes its non-ASCII characters; write them as \\uXXXX"
        ]
    );
    for plain in [latin_1("group.id=Zürich"), b"group.id=Z\\u00fcrich".to_vec()] {
        let read = Properties::parse(&plain).expect("valid");
        assert_eq!((effective(&read)["group.id"], read.misread.len()), ("Zürich", 0));
    }
}

proptest! {
    #[test]
    fn written_entries_round_trip(entries in prop::collection::btree_map(".*", ".*", 0..8)) {
        let mut writer = Writer::new();
        entries.iter().for_each(|(key, value)| writer.entry(key, value));
        let read = Properties::parse(writer.into_text().as_bytes()).expect("written by us");
        let expected: Vec<_> = entries.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        let found: Vec<_> =
            read.entries.iter().map(|entry| (entry.key.as_str(), entry.value.as_str())).collect();
        prop_assert_eq!(found, expected);
    }

    #[test]
    fn random_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        if let Ok(read) = Properties::parse(&bytes) {
            prop_assert!(read.entries.len() <= bytes.len());
        }
    }
}
