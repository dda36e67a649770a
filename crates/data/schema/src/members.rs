//! Reads the members of a JSON object in one pass, without copies of names and values.

use std::borrow::Cow;

use serde_json::value::RawValue;

/// Calls `each` with the name of each member, and its value as JSON text. Returns `None` if the text is not a valid object.
pub fn each<'a>(text: &'a str, each: impl FnMut(Cow<'a, str>, &'a str)) -> Option<()> {
    Reader { text, at: 0 }.members(each)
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

/// Reads the text of a JSON object from its start. All methods return `None` if the text is not valid.
struct Reader<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Reader<'a> {
    /// Calls `each` with the name and value of each member.
    fn members(&mut self, mut each: impl FnMut(Cow<'a, str>, &'a str)) -> Option<()> {
        if self.next_token()? != b'{' {
            return None;
        }
        let mut token = self.next_token()?;
        while token != b'}' {
            if token != b'"' {
                return None;
            }
            self.at -= 1;
            let name = text_of(self.string()?)?;
            if self.next_token()? != b':' {
                return None;
            }
            each(name, self.value()?);
            token = self.next_token()?;
            if token == b',' {
                token = self.next_token().filter(|token| *token == b'"')?;
            } else if token != b'}' {
                return None;
            }
        }
        // Nothing may follow the object.
        self.next_token().is_none().then_some(())
    }

    /// The next byte that is not white space.
    #[inline]
    fn next_token(&mut self) -> Option<u8> {
        loop {
            let byte = *self.text.as_bytes().get(self.at)?;
            self.at += 1;
            if !matches!(byte, b' ' | b'\n' | b'\t' | b'\r') {
                return Some(byte);
            }
        }
    }

    /// The next `length` bytes.
    #[inline]
    fn take(&mut self, length: usize) -> Option<&'a str> {
        let taken = self.text.get(self.at..self.at + length)?;
        self.at += length;
        Some(taken)
    }

    #[inline]
    fn value(&mut self) -> Option<&'a str> {
        let first = self.next_token()?;
        self.at -= 1;
        match first {
            b'"' => self.string(),
            b'-' | b'0'..=b'9' => {
                let rest = &self.text.as_bytes()[self.at..];
                self.take(number_length(rest)?)
            }
            b't' => self.take(4).filter(|word| *word == "true"),
            b'f' => self.take(5).filter(|word| *word == "false"),
            b'n' => self.take(4).filter(|word| *word == "null"),
            _ => self.any_value(),
        }
    }

    /// A text with its quotes.
    #[inline]
    fn string(&mut self) -> Option<&'a str> {
        let rest = &self.text.as_bytes()[self.at + 1..];
        let content = &rest[..memchr::memchr(b'"', rest)?];
        if is_plain(content) { self.take(content.len() + 2) } else { self.any_value() }
    }

    /// A value that may have other values or escapes in it.
    fn any_value(&mut self) -> Option<&'a str> {
        let rest = &self.text[self.at..];
        let value = serde_json::Deserializer::from_str(rest).into_iter::<&RawValue>().next()?.ok()?;
        self.take(value.get().len())
    }
}

/// Whether a JSON text can have these bytes as they are, without escapes.
#[inline]
pub fn is_plain(bytes: &[u8]) -> bool {
    // Without an early end, the compiler checks many bytes at once.
    bytes.iter().fold(true, |is_plain, byte| is_plain & (*byte >= b' ') & (*byte != b'"') & (*byte != b'\\'))
}

/// The length of the number at the start of the bytes.
#[inline]
fn number_length(bytes: &[u8]) -> Option<usize> {
    let digits = |from: usize| bytes[from..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    let start = usize::from(bytes.first() == Some(&b'-'));
    let whole = digits(start);
    if whole == 0 || whole > 1 && bytes[start] == b'0' {
        return None;
    }
    let mut end = start + whole;
    if bytes.get(end) == Some(&b'.') {
        let fraction = digits(end + 1);
        end = (fraction > 0).then_some(end + 1 + fraction)?;
    }
    if let Some(b'e' | b'E') = bytes.get(end) {
        let sign = usize::from(matches!(bytes.get(end + 1), Some(b'+' | b'-')));
        let exponent = digits(end + 1 + sign);
        end = (exponent > 0).then_some(end + 1 + sign + exponent)?;
    }
    Some(end)
}

/// The content of a JSON text in quotes; `None` if it is not valid.
#[inline]
pub fn text_of(quoted: &str) -> Option<Cow<'_, str>> {
    match quoted.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(content) if is_plain(content.as_bytes()) => Some(Cow::Borrowed(content)),
        _ => serde_json::from_str(quoted).ok().map(Cow::Owned),
    }
}
