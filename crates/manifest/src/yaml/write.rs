//! Writes YAML in block style, with quotes only where a reader could misunderstand a text.

use std::fmt::Write as _;

use serde_json::Value;

use crate::secrets;
use crate::variables::escaped;

/// A list of scalars up to this length stays in the line of its key.
const INLINE_BYTES_MAX: usize = 80;

/// Words that YAML 1.1 or 1.2 reads as something other than text.
const KEYWORDS: [&str; 9] = ["true", "false", "null", "yes", "no", "on", "off", "y", "n"];

/// The text of a file with this mapping. Texts read back unchanged, also if they look like variables.
pub fn to_yaml(document: &Value) -> String {
    let mut text = String::new();
    write_block(&mut text, document, 0, false);
    text
}

/// With `continues_line`, the first line already has its indentation and a dash.
fn write_block(text: &mut String, value: &Value, indent: usize, continues_line: bool) {
    let margin = |index| " ".repeat(if index == 0 && continues_line { 0 } else { indent });
    for (index, (key, value)) in value.as_object().into_iter().flatten().enumerate() {
        let _ = write!(text, "{}{}:", margin(index), quoted_if_needed(key));
        write_value(text, value, indent + 2);
    }

    for (index, item) in value.as_array().into_iter().flatten().enumerate() {
        // Entries of several lines are easier to tell apart with an empty line between them.
        if index > 0 && indent == 2 && item.is_object() {
            text.push('\n');
        }
        let _ = write!(text, "{}-", margin(index));
        if item.as_object().is_some_and(|members| !members.is_empty()) {
            text.push(' ');
            write_block(text, item, indent + 2, true);
        } else {
            write_value(text, item, indent + 2);
        }
    }
}

/// Writes what follows a colon or a dash.
fn write_value(text: &mut String, value: &Value, indent: usize) {
    if let Some(lines) = value.as_str().map(source_of).filter(|lines| fits_literal_block(lines)) {
        text.push_str(if lines.ends_with('\n') { " |\n" } else { " |-\n" });
        for line in lines.lines() {
            let _ = writeln!(text, "{:1$}{line}", "", if line.is_empty() { 0 } else { indent });
        }
    } else if let Some(line) = inline(value) {
        let _ = writeln!(text, " {line}");
    } else {
        text.push('\n');
        write_block(text, value, indent, false);
    }
}

/// `None` if the value needs lines of its own.
fn inline(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(quoted_if_needed(&source_of(text))),
        Value::Object(members) => members.is_empty().then(|| "{}".to_owned()),
        Value::Array(items) => {
            let item = |item: &Value| inline(item).filter(|text| !text.contains([',', '[', ']', '{', '}']));
            let line = items.iter().map(item).collect::<Option<Vec<_>>>()?.join(", ");
            (line.len() <= INLINE_BYTES_MAX).then(|| format!("[{line}]"))
        }
        other => Some(other.to_string()),
    }
}

fn source_of(text: &str) -> String {
    secrets::shown(&escaped(text))
}

fn is_printable(character: char) -> bool {
    !character.is_control()
        && !['\u{2028}', '\u{2029}', '\u{feff}', '\u{fffe}', '\u{ffff}'].contains(&character)
}

fn fits_literal_block(text: &str) -> bool {
    text.contains('\n')
        && !text.starts_with(char::is_whitespace)
        && !text.ends_with("\n\n")
        && text.lines().all(|line| !line.ends_with(char::is_whitespace))
        && text.chars().all(|character| character == '\n' || is_printable(character))
}

fn quoted_if_needed(text: &str) -> String {
    if is_plain(text) {
        return text.to_owned();
    }
    if text.chars().all(is_printable) {
        return format!("'{}'", text.replace('\'', "''"));
    }

    let escape = |character| match character {
        '"' | '\\' => format!("\\{character}"),
        '\n' => "\\n".to_owned(),
        _ if is_printable(character) => character.to_string(),
        _ => format!("\\u{:04x}", u32::from(character)),
    };
    format!("\"{}\"", text.chars().map(escape).collect::<String>())
}

fn is_plain(text: &str) -> bool {
    let unit = text.trim_start_matches(|character: char| character.is_ascii_digit());
    let is_quantity =
        unit.len() < text.len() && ["s", "m", "h", "d", "KiB", "MiB", "GiB", "TiB"].contains(&unit);
    let has_safe_start =
        text.starts_with(|character: char| character.is_alphabetic() || "/_$".contains(character));

    (is_quantity || has_safe_start)
        && text.chars().all(is_printable)
        && !text.ends_with(|character: char| character == ':' || character.is_whitespace())
        && !text.contains(": ")
        && !text.contains(" #")
        && !KEYWORDS.iter().any(|word| word.eq_ignore_ascii_case(text))
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;
    use crate::shape::{Checker, Shape};
    use crate::variables::Variables;
    use crate::yaml::read::documents;

    #[test]
    fn layout_is_that_of_a_person() {
        let document = json!({"boards": [
            {"name": "sales", "tiles": [{"title": "No: 1", "sql": "select 1\nfrom t", "wide": true}]},
            {"name": "007", "users": ["ann", "no"], "secret": secrets::reference("KEY"), "every": "7d"},
        ]});
        expect![[r#"
            boards:
              - name: sales
                tiles:
                  - title: 'No: 1'
                    sql: |-
                      select 1
                      from t
                    wide: true

              - name: '007'
                users: [ann, 'no']
                secret: ${secret.KEY}
                every: 7d
        "#]]
        .assert_eq(&to_yaml(&document));
    }

    fn text() -> impl Strategy<Value = String> {
        let special = [
            "${var.a}",
            "$${secret.B}",
            "$",
            ": ",
            " #",
            "\n",
            "\r",
            "\t",
            " ",
            "null",
            "- ",
            "'",
            "\"",
            "<<",
            "1",
        ];
        let part = prop_oneof![
            prop::sample::select(special.to_vec()).prop_map(str::to_owned),
            "[^\0]{0,3}",
            "[a-z]{1,3}"
        ];
        prop::collection::vec(part, 0..5).prop_map(|parts| parts.concat())
    }

    proptest! {
        #[test]
        fn texts_read_back_unchanged(key in text(), one in text(), other in text()) {
            let document = json!({"a": [{key: one, "list": [one, other], "deep": [[other], {"b": {}}]}]});
            let yaml = to_yaml(&document);

            let variables = Variables::default();
            let mut checker = Checker::new("a.yaml", &variables);
            let read = checker.value(&Shape::Any, &documents(&yaml).unwrap()[0], "");
            prop_assert_eq!(read, document, "{}", yaml);
        }
    }
}
