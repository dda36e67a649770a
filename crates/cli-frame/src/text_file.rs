//! Text files that tools read: plans in JSON, offsets in CSV.

use std::fs;

use ottla_java::text::{decode, lines};
use serde_json::Value;
use serde_json::error::Category;

/// Reads a text file in any common encoding. The error names the file and the place in it.
pub fn read_text(file: &str) -> Result<String, String> {
    let bytes = fs::read(file).map_err(|error| format!("cannot read {file}: {error}"))?;
    let text = decode(&bytes).map_err(|error| format!("{file}: {error}"))?;
    Ok(text.into_owned())
}

/// Parses a text that is one JSON document. The error names the line and column.
pub fn parse_json(text: &str) -> Result<Value, String> {
    serde_json::from_str(text).map_err(|error| {
        let place = place(text, &error);
        if error.classify() == Category::Syntax && is_complete(text) {
            return format!(
                "{place}: the JSON document has ended, but more text follows; a file holds one document"
            );
        }
        let message = error.to_string();
        let message = message.rsplit_once(" at line ").map_or(message.as_str(), |(message, _)| message);
        format!("{place}: {message}")
    })
}

/// Whether the text starts with a complete document.
fn is_complete(text: &str) -> bool {
    matches!(serde_json::Deserializer::from_str(text).into_iter::<Value>().next(), Some(Ok(_)))
}

/// The line and column of an error. The parser counts bytes, people count characters.
fn place(text: &str, error: &serde_json::Error) -> String {
    // The parser does not count a carriage return alone as the end of a line, so the place is computed from the start.
    let before_line: usize =
        text.split_inclusive('\n').take(error.line().saturating_sub(1)).map(str::len).sum();
    let position = match error.classify() {
        Category::Eof => text.len(),
        _ => (before_line + error.column().saturating_sub(1)).min(text.len()),
    };
    let position = (0..=position).rev().find(|position| text.is_char_boundary(*position)).unwrap_or(0);
    let (before, found) = text.split_at(position);
    let (line, column) = match lines(before).last() {
        Some((line, _)) if before.ends_with(['\n', '\r']) => (line + 1, 1),
        Some((line, text)) => (line, text.chars().count() + 1),
        None => (1, 1),
    };
    match found.chars().next().filter(|letter| !letter.is_whitespace()) {
        Some(letter) => format!("line {line}, column {column}, at `{letter}`"),
        None => format!("line {line}, column {column}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_the_place() {
        let error = |text: &str| parse_json(text).expect_err("no JSON");
        assert_eq!(error("{\"a\": 1,\r\n}"), "line 2, column 1, at `}`: trailing comma");
        assert_eq!(error("{\"ä\": “b”}"), "line 1, column 7, at `“`: expected value");
        assert_eq!(
            error("{}\n{}\n"),
            "line 2, column 1, at `{`: the JSON document has ended, but more text follows; a file holds one document"
        );
        assert_eq!(error("{"), "line 1, column 2: EOF while parsing an object");
    }

    #[test]
    fn files_are_read_in_any_encoding() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("plan.json");
        let name = file.to_str().unwrap();
        let read = |bytes: &[u8]| {
            fs::write(&file, bytes).unwrap();
            read_text(name)
        };
        assert_eq!(read("\u{feff}[1]\r\n".as_bytes()).as_deref(), Ok("[1]\r\n"));
        let error = read(b"{\n\"note\": \"Z\xfcrich\"}").expect_err("Latin-1");
        assert!(
            error.starts_with(&format!("{name}: line 2, column 11: the byte 0xFC is not valid UTF-8")),
            "{error}"
        );
        fs::remove_file(&file).unwrap();
        assert!(read_text(name).expect_err("gone").starts_with(&format!("cannot read {name}: ")));
    }
}
