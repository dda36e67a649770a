//! Lines of CSV that no spreadsheet runs, and that read back with their types.
//!
//! Null is an empty field. Quotes that CSV does not need mark a text: `""`, `"007"`, `"true"`. Where that is not enough,
//! an apostrophe does.

use ottla_schema::Json;

use crate::Cell;
use crate::spelling::{
    NULL, is_changed_without_quotes, needs_apostrophe, needs_quotes, with_inner_apostrophes,
};

pub(super) fn line(cells: &[Cell<'_>]) -> String {
    let mut line = String::new();
    if cells.iter().all(|cell| *cell == Cell::Null) {
        // Readers skip a row without any value.
        line.push_str(NULL);
    }
    for (index, cell) in cells.iter().enumerate() {
        if index > 0 {
            line.push(',');
        }
        let is_dated = matches!(cell, Cell::Date(_) | Cell::Time(_) | Cell::Timestamp(_) | Cell::DateTime(_));
        match cell.to_json() {
            Json::Null => {}
            Json::Bool(value) => line.push_str(if value { "true" } else { "false" }),
            Json::Number(number) => push_number(&mut line, &number),
            Json::String(time) if is_dated => line.push_str(&time),
            Json::String(text) if needs_apostrophe(&text) => {
                push_field(&mut line, &format!("'{text}"), is_changed_without_quotes)
            }
            Json::String(text) => push_field(&mut line, &text, is_changed_without_quotes),
            nested => push_field(&mut line, &nested.to_string(), |_| false),
        }
    }
    line.push('\n');
    line
}

/// Writes exponents as `e+5`: to the reader, `1E5` is a code, and `1E+15` a number that a spreadsheet has cut.
fn push_number(line: &mut String, number: &str) {
    match number.split_once(['e', 'E']) {
        Some((digits, power)) => {
            line.extend([digits, if power.starts_with(['+', '-']) { "e" } else { "e+" }, power])
        }
        None => line.push_str(number),
    }
}

fn push_field(line: &mut String, text: &str, wants_quotes: fn(&str) -> bool) {
    let text: &str = &with_inner_apostrophes(text);
    if needs_quotes(text, b',') || wants_quotes(text) {
        line.extend(["\"", &text.replace('"', "\"\""), "\""]);
    } else {
        line.push_str(text);
    }
}
