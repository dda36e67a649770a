//! What the text of a cell may stand for. The reader asks this to find the type of a column, and the CSV writer to
//! protect a text that would read back as something else.

mod dates;
mod numbers;

use std::borrow::Cow;

use jiff::civil::Time;
use ottla_schema::{Comments, Json};

pub use self::dates::DateOrder;
pub(crate) use self::dates::DateText;
pub use self::numbers::DecimalMark;
pub(crate) use self::numbers::NumberText;

/// Null in the exports of databases. It also keeps a row of nulls apart from an empty row.
pub(crate) const NULL: &str = "\\N";

/// What spreadsheets show for a formula that has failed, in English and German.
const ERRORS: &[&str] = &[
    "#DIV/0!",
    "#N/A",
    "#NV",
    "#NAME?",
    "#NULL!",
    "#NUM!",
    "#ZAHL!",
    "#REF!",
    "#BEZUG!",
    "#VALUE!",
    "#WERT!",
    "#SPILL!",
    "#ÜBERLAUF!",
    "#CALC!",
    "#KALK!",
    "#ERROR!",
];

/// Labels of a row that sums up those above it.
const TOTALS: &[&str] = &[
    "total",
    "totals",
    "grand total",
    "sum",
    "summe",
    "gesamt",
    "gesamtsumme",
    "gesamtergebnis",
    "insgesamt",
];

/// The meaning of a cell's text.
#[derive(Debug)]
pub(crate) enum Spelling<'a> {
    Boolean(bool),
    Number(NumberText<'a>),
    /// Digits that a number would change, such as `007` and `+4930123`.
    Code,
    Date(DateText),
    Time(Time),
    /// A list or an object.
    Nested(Json),
    /// A formula has failed, or a column was too narrow for its number.
    Error,
    Text,
}

impl<'a> Spelling<'a> {
    pub(crate) fn of(text: &'a str) -> Self {
        let text = text.trim();
        if text.starts_with(['{', '[']) {
            return Json::parse(text, Comments::Refused).map_or(Self::Text, Self::Nested);
        }
        if is_error(text) {
            return Self::Error;
        }
        for (word, value) in [("true", true), ("false", false), ("wahr", true), ("falsch", false)] {
            if text.eq_ignore_ascii_case(word) {
                return Self::Boolean(value);
            }
        }
        if !text.bytes().any(|byte| byte.is_ascii_digit()) {
            return Self::Text;
        }
        if is_code(text) {
            return Self::Code;
        }
        NumberText::parse(text)
            .map(Self::Number)
            .or_else(|| DateText::parse(text).map(Self::Date))
            .or_else(|| dates::parse_time(text).map(Self::Time))
            .unwrap_or(Self::Text)
    }
}

fn is_code(text: &str) -> bool {
    text.strip_prefix(['0', '+']).is_some_and(is_digits)
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_error(text: &str) -> bool {
    if text.starts_with('#') {
        return ERRORS.contains(&text) || (text.len() >= 3 && text.bytes().all(|byte| byte == b'#'));
    }
    // LibreOffice numbers the errors that Excel lacks.
    let number = text.strip_prefix("Err:").or_else(|| text.strip_prefix("Fehler:"));
    number.is_some_and(|number| number.len() == 3 && is_digits(number))
}

pub(crate) fn is_total(text: &str) -> bool {
    let text = text.trim().trim_end_matches(':');
    TOTALS.iter().any(|total| text.eq_ignore_ascii_case(total))
}

/// Whether CSV can hold a text only in quotes.
pub(crate) fn needs_quotes(text: &str, delimiter: u8) -> bool {
    text.bytes().any(|byte| byte == delimiter || matches!(byte, b'"' | b'\n' | b'\r'))
}

/// Whether a text would read back changed if it stood in CSV without quotes.
pub(crate) fn is_changed_without_quotes(text: &str) -> bool {
    text.is_empty()
        || text == NULL
        || text.trim().len() < text.len()
        || text.contains([';', '\t', '|', '\u{feff}'])
        || text.starts_with("sep=")
        || is_total(text)
        || !matches!(Spelling::of(text), Spelling::Text)
}

/// Whether a text gets an apostrophe before it in CSV, as people type it in a spreadsheet: it would run as a formula,
/// or it looks like another type and has quotes anyway, so that they cannot mark it as text.
///
/// Apostrophes that the text has already do not count. Thus the reader drops one exactly if the writer has added one.
pub(crate) fn needs_apostrophe(text: &str) -> bool {
    let text = text.trim_start_matches('\'');
    let is_formula = text.starts_with(['\t', '\r']) || text.trim_start().starts_with(['=', '+', '-', '@']);
    is_formula
        || (needs_quotes(text, b',') && (is_total(text) || !matches!(Spelling::of(text), Spelling::Text)))
}

/// Where a spreadsheet that does not split at commas starts a cell. It ignores quotes that open after a comma.
const CELL_BREAKS: [char; 4] = [';', '\t', '\r', '\n'];

/// Whether the text after a break would run. Its apostrophes do not count, as in [`needs_apostrophe`].
fn is_inner_formula(part: &str) -> bool {
    part.trim_start_matches(|c: char| c.is_whitespace() || matches!(c, '\'' | '"' | '\u{feff}'))
        .starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠'])
}

/// The text with an apostrophe before each formula that follows a break: `a;'=1+1`.
pub(crate) fn with_inner_apostrophes(text: &str) -> Cow<'_, str> {
    with_inner_formulas(text, |part| ["'", part])
}

/// Undoes [`with_inner_apostrophes`].
pub(crate) fn without_inner_apostrophes(text: &str) -> Cow<'_, str> {
    if !text.contains('\'') {
        return Cow::Borrowed(text);
    }
    with_inner_formulas(text, |part| ["", part.strip_prefix('\'').unwrap_or(part)])
}

fn with_inner_formulas(text: &str, change: fn(&str) -> [&str; 2]) -> Cow<'_, str> {
    let parts = || text.split_inclusive(CELL_BREAKS);
    if !parts().skip(1).any(is_inner_formula) {
        return Cow::Borrowed(text);
    }
    let mut changed = String::new();
    for (index, part) in parts().enumerate() {
        changed.extend(if index > 0 && is_inner_formula(part) { change(part) } else { ["", part] });
    }
    Cow::Owned(changed)
}
