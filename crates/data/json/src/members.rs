//! Reads the members of a JSON object in one pass, without copies of names and values.

use std::borrow::Cow;

use crate::{Dialect, HalfPairs, Kind, Tokenizer, is_plain};

/// Calls `each` with the name of each member, and its value as JSON text. Returns `None` if the text is not a valid object.
pub fn each<'a>(text: &'a str, mut each: impl FnMut(Cow<'a, str>, &'a str)) -> Option<()> {
    let mut tokens = open(text, Kind::Object)?;
    let mut is_first = true;
    while tokens.next_key(is_first).ok()? {
        let name = tokens.string(HalfPairs::Refused).ok()?;
        tokens.colon().ok()?;
        is_first = false;
        each(name, tokens.skip_value().ok()?);
    }
    tokens.end().ok()
}

/// The value of the last member with this name, as JSON text.
pub fn member<'a>(text: &'a str, wanted: &str) -> Option<&'a str> {
    let mut found = None;
    each(text, |name, value| {
        if name == wanted {
            found = Some(value);
        }
    })?;
    found
}

/// The content of a JSON text in quotes; `None` if it is not valid.
#[inline]
pub fn text_of(quoted: &str) -> Option<Cow<'_, str>> {
    match quoted.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(content) if is_plain(content.as_bytes()) => Some(Cow::Borrowed(content)),
        _ => {
            let mut tokens = open(quoted, Kind::String)?;
            tokens.string(HalfPairs::Refused).ok().filter(|_| tokens.end().is_ok())
        }
    }
}

#[inline]
fn open(text: &str, kind: Kind) -> Option<Tokenizer<'_>> {
    let mut tokens = Tokenizer::new(text, Dialect::Strict);
    (tokens.value().ok()?.0 == kind).then_some(tokens)
}
