//! Who is looked for, and how the value is recognised.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use serde_json::{Value, json};
use unicode_normalization::UnicodeNormalization as _;

/// How many encodings may lie around each other, as with a URL in JSON within JSON.
const LAYERS_MAX: usize = 4;

/// A shorter value would be found in the Base64 of random data.
const BASE64_BYTES_MIN: usize = 8;

/// How the records of a person are told from others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Search {
    /// The key is the value.
    Key(Wanted),
    /// The field at a path is the value.
    Field(Vec<PathStep>, Wanted),
    /// The value is part of any text.
    Text(Wanted),
}

/// A step of a path into a record's value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PathStep {
    /// The field with this name.
    Name(String),
    /// Any field or item.
    Each,
    /// A field with this name at any depth.
    Anywhere(String),
}

/// The value that names a person.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wanted {
    text: String,
    folded: String,
    is_address: bool,
    ignores_case: bool,
}

impl Search {
    /// The value.
    pub fn wanted(&self) -> &Wanted {
        let (Self::Key(wanted) | Self::Field(_, wanted) | Self::Text(wanted)) = self;
        wanted
    }

    /// Lets an id in another letter case be the same.
    pub fn ignore_case(&mut self) {
        let (Self::Key(wanted) | Self::Field(_, wanted) | Self::Text(wanted)) = self;
        wanted.ignores_case = true;
    }

    /// Whether free text, such as a message or a question to a model, may name the person.
    pub fn is_mentioned(&self, bytes: &[u8]) -> bool {
        match self {
            Self::Text(wanted) => wanted.is_in(bytes),
            Self::Key(wanted) | Self::Field(_, wanted) => wanted.is_word_in(bytes),
        }
    }

    /// Whether a mention is sure to mean the person. An id such as 42 may be an amount, too.
    pub fn is_distinctive(&self) -> bool {
        matches!(self, Self::Text(_)) || self.wanted().is_address
    }

    /// Its form in a request to the SQL server.
    pub fn to_json(&self) -> Value {
        let step = |step: &PathStep| match step {
            PathStep::Name(name) => json!(name),
            PathStep::Each => Value::Null,
            PathStep::Anywhere(name) => json!([name]),
        };
        let (kind, path) = match self {
            Self::Key(_) => ("key", Vec::new()),
            Self::Field(path, _) => ("field", path.iter().map(step).collect()),
            Self::Text(_) => ("text", Vec::new()),
        };
        let Wanted { text, ignores_case, .. } = self.wanted();
        json!({ "kind": kind, "path": path, "value": text, "ignoresCase": ignores_case })
    }

    /// Reads what [`to_json`](Self::to_json) has written. An empty text, which all records have, is refused.
    pub fn from_json(json: &Value) -> Option<Self> {
        let step = |step: &Value| match step {
            Value::Null => Some(PathStep::Each),
            Value::String(name) => Some(PathStep::Name(name.clone())),
            _ => Some(PathStep::Anywhere(step[0].as_str()?.to_owned())),
        };
        let mut wanted = Wanted::new(json["value"].as_str()?);
        wanted.ignores_case |= json["ignoresCase"] == true;
        match json["kind"].as_str()? {
            "key" => Some(Self::Key(wanted)),
            "field" => {
                Some(Self::Field(json["path"].as_array()?.iter().map(step).collect::<Option<_>>()?, wanted))
            }
            "text" if !wanted.text.is_empty() => Some(Self::Text(wanted)),
            _ => None,
        }
    }
}

impl Wanted {
    /// Whether it is an integer in another spelling than the usual one, such as `0042`.
    pub fn is_respelled_integer(&self) -> bool {
        self.text.trim().parse::<f64>().is_ok()
            && !self.text.parse::<i64>().is_ok_and(|number| number.to_string() == self.text)
    }

    /// Letter case counts unless it is a mail address or a UUID: `aB3` and `Ab3` may be two customers.
    pub fn new(text: &str) -> Self {
        let is_address =
            text.split_once('@').is_some_and(|(name, host)| !name.is_empty() && host.contains('.'))
                && !text.contains(char::is_whitespace);
        let is_uuid = text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
            && text.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit());
        Self { text: text.to_owned(), folded: folded(text), is_address, ignores_case: is_address || is_uuid }
    }

    /// The value as it was given.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether a whole key or field is this value.
    pub fn is(&self, text: &str) -> bool {
        if self.is_address {
            any_layer(text, &|text| folded(text.trim()) == self.folded)
        } else if self.ignores_case {
            self.is_similar(text)
        } else {
            text == self.text || text.nfc().eq(self.text.nfc())
        }
    }

    /// Whether it differs at most by letter case.
    pub fn is_similar(&self, text: &str) -> bool {
        folded(text) == self.folded
    }

    /// Whether the value is anywhere in these bytes, in any letter case.
    pub fn is_in(&self, bytes: &[u8]) -> bool {
        self.any_reading(bytes, &|text| text.contains(&self.folded))
    }

    /// The same, but not as a part of a longer word, number or address.
    pub fn is_word_in(&self, bytes: &[u8]) -> bool {
        let is_word = |text: &str, start: usize| {
            let (before, after) = (&text[..start], &text[start + self.folded.len()..]);
            let continues = |rest: &str| rest.starts_with(char::is_alphanumeric);
            !before.ends_with(|letter: char| letter.is_alphanumeric() || "._+-".contains(letter))
                && !continues(after.strip_prefix(['.', '_', '-']).unwrap_or(after))
        };
        !self.folded.is_empty()
            && self.any_reading(bytes, &|text| {
                text.match_indices(&self.folded).any(|(start, _)| is_word(text, start))
            })
    }

    /// Whether a test holds for the folded form of any text that the bytes may encode.
    fn any_reading(&self, bytes: &[u8], test: &dyn Fn(&str) -> bool) -> bool {
        let has_space = self.folded.contains(' ');
        let plain = |text: &str| {
            let text = folded(text);
            // Forms write a space as a plus.
            test(&text) || has_space && test(&text.replace('+', " "))
        };
        let with_base64 = |text: &str| {
            plain(text)
                || self.text.len() >= BASE64_BYTES_MIN
                    && base64_texts(text, self.text.len()).any(|text| any_layer(&text, &plain))
        };
        match std::str::from_utf8(bytes) {
            Ok(text) => any_layer(text, &with_base64),
            // Most binary formats keep texts as they are, and old programs write Latin-1.
            Err(_) => {
                any_layer(&String::from_utf8_lossy(bytes), &with_base64)
                    || !self.text.is_ascii()
                        && plain(&bytes.iter().map(|byte| char::from(*byte)).collect::<String>())
            }
        }
    }
}

/// The text in lower case, with composed letters.
fn folded(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    // A capital sigma has two small forms.
    text.to_lowercase().nfc().map(|letter| if letter == 'ς' { 'σ' } else { letter }).collect()
}

/// Whether a test holds for a text, or for what is left after its escapes are resolved, once or more often.
fn any_layer(text: &str, test: &dyn Fn(&str) -> bool) -> bool {
    let mut text = Cow::Borrowed(text);
    for _ in 0..LAYERS_MAX {
        if test(&text) {
            return true;
        }
        let Some(inner) = unescaped(&text) else { return false };
        text = Cow::Owned(inner);
    }
    test(&text)
}

/// Resolves the escapes of JSON, URLs and HTML. `None` if there are none.
fn unescaped(text: &str) -> Option<String> {
    let (mut bytes, mut rest, mut has_changed) = (Vec::<u8>::new(), text, false);
    while let Some(start) = rest.find(['\\', '%', '&']) {
        bytes.extend(&rest.as_bytes()[..start]);
        let (sign, after) = (rest.as_bytes()[start], &rest[start + 1..]);
        let of_letter = |(letter, length): (char, usize)| (letter.to_string().into_bytes(), length);
        let escape = match sign {
            b'\\' => json_escape(after).map(of_letter),
            b'&' => html_escape(after).map(of_letter),
            _ => hexadecimal(after.get(..2)).map(|byte| (vec![byte as u8], 2)),
        };
        has_changed |= escape.is_some();
        let (meant, length) = escape.unwrap_or_else(|| (vec![sign], 0));
        bytes.extend(meant);
        rest = &after[length..];
    }
    has_changed.then(|| String::from_utf8_lossy(&bytes).into_owned() + rest)
}

fn hexadecimal(digits: Option<&str>) -> Option<u32> {
    u32::from_str_radix(digits.filter(|digits| !digits.starts_with('+'))?, 16).ok()
}

/// The letter that the text after a backslash stands for, and the length of that text.
fn json_escape(text: &str) -> Option<(char, usize)> {
    match text.chars().next()? {
        'u' => {
            let first = hexadecimal(text.get(1..5))?;
            char::from_u32(first).map(|letter| (letter, 5)).or_else(|| {
                let second = hexadecimal(text.get(5..)?.strip_prefix("\\u")?.get(..4))?;
                Some((char::decode_utf16([first as u16, second as u16]).next()?.ok()?, 11))
            })
        }
        'n' => Some(('\n', 1)),
        'r' => Some(('\r', 1)),
        't' => Some(('\t', 1)),
        letter @ ('"' | '\'' | '\\' | '/') => Some((letter, 1)),
        _ => None,
    }
}

/// The same after an ampersand.
fn html_escape(text: &str) -> Option<(char, usize)> {
    let name = &text[..text.bytes().take(9).position(|byte| byte == b';')?];
    let letter = match name {
        "amp" => '&',
        "lt" => '<',
        "gt" => '>',
        "quot" => '"',
        "apos" => '\'',
        _ => {
            let number = name.strip_prefix('#')?;
            char::from_u32(hexadecimal(number.strip_prefix(['x', 'X'])).or_else(|| number.parse().ok())?)?
        }
    };
    Some((letter, name.len() + 1))
}

/// What the words of a text that are Base64 stand for, in either alphabet, if that has at least so many bytes.
fn base64_texts(text: &str, bytes_min: usize) -> impl Iterator<Item = String> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && !"+/-_".contains(letter));
    words.filter(move |word| word.len() / 4 * 3 + 2 >= bytes_min).filter_map(|word| {
        let bytes = STANDARD_NO_PAD.decode(word.replace('-', "+").replace('_', "/")).ok()?;
        Some(String::from_utf8_lossy(&bytes).into_owned())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_found_in_the_usual_encodings() {
        let cases: [(&str, &[u8]); 11] = [
            ("eva+shop@example.com", b"EVA+SHOP@EXAMPLE.COM"),
            ("eva+shop@example.com", br#"INFO {"mail":"eva\u002Bshop@example.com"}"#),
            ("eva+shop@example.com", b"From=eva%2Bshop%40example.com"),
            ("eva+shop@example.com", b"next=%2Fjoin%3Fmail%3Deva%252Bshop%2540example.com"),
            ("eva+shop@example.com", b"eva&#43;shop&#x40;example.com"),
            ("eva+shop@example.com", br#"{"body":"dG86IGV2YStzaG9wQGV4YW1wbGUuY29t"}"#),
            ("Zoë Müller", br#"{"a":"{\"name\": \"Zo\\u00eb M\\u00fcller\"}"}"#),
            ("Zoë Müller", b"name=Zo%C3%AB+M%C3%BCller"),
            ("Zoë Müller", "Zoe\u{308} Mu\u{308}ller".as_bytes()),
            ("Zoë Müller", b"Zo\xeb M\xfcller"),
            ("𠮷田", br"\ud842\udfb7\u7530"),
        ];
        for (wanted, bytes) in cases {
            assert!(Wanted::new(wanted).is_in(bytes), "{}", String::from_utf8_lossy(bytes));
        }
        for other in ["Zoe\u{308}", "100% &; \\u12 \\ü %ü &#xü; \\ud842 \\"] {
            assert!(!Wanted::new("zoe").is_in(other.as_bytes()), "{other}");
        }
    }

    #[test]
    fn letter_case_counts_only_in_ids() {
        assert!(Wanted::new("ann@example.com").is("Ann%40Example.com"));
        assert!(
            Wanted::new("0a1b2c3d-0000-4000-8000-00000000000f").is("0A1B2C3D-0000-4000-8000-00000000000F")
        );
        let mut id = Search::Key(Wanted::new("aB3"));
        assert!(!id.wanted().is("Ab3") && id.wanted().is_similar("Ab3"));
        id.ignore_case();
        assert!(id.wanted().is("Ab3"));
    }

    #[test]
    fn word_is_no_part_of_a_longer_address() {
        let has = |text: &str| Wanted::new("ann@example.com").is_word_in(text.as_bytes());
        assert_eq!(
            ["Write to 'ann@example.com'.", "ann@example.com.", r"a\nann@example.com"].map(has),
            [true; 3]
        );
        assert_eq!(["joann@example.com", "jo.ann@example.com", "ann@example.com.au"].map(has), [false; 3]);
    }

    #[test]
    fn search_survives_its_json_unless_it_finds_all() {
        let path = vec![PathStep::Anywhere("a".into()), PathStep::Each, PathStep::Name("b".into())];
        let mut search = Search::Field(path, Wanted::new("x"));
        search.ignore_case();
        assert_eq!(Search::from_json(&search.to_json()), Some(search));
        assert_eq!(Search::from_json(&Search::Text(Wanted::new("")).to_json()), None);
    }
}
