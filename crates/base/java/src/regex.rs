//! Regular expressions with the syntax and results of Java, for patterns that were written for Kafka or ksqlDB.

use fancy_regex::{Captures, Regex};

/// A pattern of `java.util.regex.Pattern`: `\w`, `\d` and `\s` match only ASCII characters.
#[derive(Debug, Clone)]
pub struct JavaRegex {
    regex: Regex,
}

/// A pattern that is not valid, or whose match takes too long.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct JavaRegexError(String);

/// A match in a text.
#[derive(Debug)]
pub struct JavaMatch<'t> {
    captures: Captures<'t, str>,
}

/// The replacement for a match: text with `$1`, `${name}`, and `\` before a literal character.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replacement {
    pieces: Vec<Piece>,
}

/// How to treat `$3` in the replacement for a pattern with two groups.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnknownGroup {
    /// An error, as in Java.
    Refused,
    /// The literal text `$3`, as in Kafka's rules for certificate names. A name of a missing group is replaced by nothing.
    Literal,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Piece {
    Text(String),
    Group(usize),
    NamedGroup(String),
}

/// Character classes that have another meaning in this regex engine. In upper case they are negated.
const CLASSES: [(char, &str); 5] = [
    ('d', "0-9"),
    ('w', "0-9A-Za-z_"),
    ('s', r"\x09-\x0D\x20"),
    ('h', r"\x09\x20\x{A0}\x{1680}\x{180E}\x{2000}-\x{200A}\x{202F}\x{205F}\x{3000}"),
    ('v', r"\x0A-\x0D\x{85}\x{2028}\x{2029}"),
];

/// POSIX classes such as `\p{Alpha}`, which match only ASCII characters.
const NAMED_CLASSES: [(&str, &str); 13] = [
    ("Lower", "a-z"),
    ("Upper", "A-Z"),
    ("ASCII", r"\x00-\x7F"),
    ("Alpha", "A-Za-z"),
    ("Digit", "0-9"),
    ("Alnum", "0-9A-Za-z"),
    ("Punct", r"\x21-\x2F\x3A-\x40\x5B-\x60\x7B-\x7E"),
    ("Graph", r"\x21-\x7E"),
    ("Print", r"\x20-\x7E"),
    ("Blank", r"\x09\x20"),
    ("Cntrl", r"\x00-\x1F\x7F"),
    ("XDigit", "0-9A-Fa-f"),
    ("Space", r"\x09-\x0D\x20"),
];

impl JavaRegex {
    /// Compiles a pattern.
    ///
    /// # Errors
    /// If it is not valid.
    pub fn new(pattern: &str) -> Result<Self, JavaRegexError> {
        let regex = Regex::new(&translated(pattern)).map_err(|error| JavaRegexError(error.to_string()))?;
        Ok(Self { regex })
    }

    /// How many groups the pattern has.
    pub fn groups(&self) -> usize {
        self.regex.captures_len() - 1
    }

    /// Whether the pattern matches somewhere in the text.
    ///
    /// # Errors
    /// If the match takes too long.
    pub fn is_match(&self, text: &str) -> Result<bool, JavaRegexError> {
        self.regex.is_match(text).map_err(too_long)
    }

    /// All matches, as Java's `Matcher.find` returns them: an empty match may follow directly after another match, so `.*`
    /// matches twice. The iterator ends after an error.
    pub fn matches<'t>(&self, text: &'t str) -> impl Iterator<Item = Result<JavaMatch<'t>, JavaRegexError>> {
        let mut next = Some(0);
        std::iter::from_fn(move || {
            let position = next.take().filter(|position| *position <= text.len())?;
            let captures = match self.regex.captures_from_pos(text, position) {
                Ok(captures) => captures?,
                Err(error) => return Some(Err(too_long(error))),
            };
            let found = captures.get(0)?;
            let end = found.end();
            let is_empty = found.start() == end;
            let step = if is_empty { text[end..].chars().next().map_or(1, char::len_utf8) } else { 0 };
            next = Some(end + step);
            Some(Ok(JavaMatch { captures }))
        })
    }

    /// Replaces all matches, as `String.replaceAll` does.
    ///
    /// # Errors
    /// If a match takes too long.
    pub fn replace_all(&self, text: &str, replacement: &Replacement) -> Result<String, JavaRegexError> {
        Self::replace(text, self.matches(text), replacement)
    }

    /// Replaces the first match, as `String.replaceFirst` does.
    ///
    /// # Errors
    /// If the match takes too long.
    pub fn replace_first(&self, text: &str, replacement: &Replacement) -> Result<String, JavaRegexError> {
        Self::replace(text, self.matches(text).take(1), replacement)
    }

    fn replace<'t>(
        text: &'t str,
        matches: impl Iterator<Item = Result<JavaMatch<'t>, JavaRegexError>>,
        replacement: &Replacement,
    ) -> Result<String, JavaRegexError> {
        let mut replaced = String::new();
        let mut copied = 0;
        for found in matches {
            let found = found?;
            replaced.push_str(&text[copied..found.start()]);
            replacement.pieces.iter().for_each(|piece| replaced.push_str(found.text_of(piece)));
            copied = found.end();
        }
        replaced.push_str(&text[copied..]);
        Ok(replaced)
    }
}

fn too_long(error: fancy_regex::Error) -> JavaRegexError {
    JavaRegexError(format!("the pattern takes too long to match: {error}"))
}

impl<'t> JavaMatch<'t> {
    /// Start of the match, in bytes.
    pub fn start(&self) -> usize {
        self.captures.get(0).map_or(0, |found| found.start())
    }

    /// End of the match, in bytes.
    pub fn end(&self) -> usize {
        self.captures.get(0).map_or(0, |found| found.end())
    }

    /// The text of a group; group 0 is the whole match. None if the group did not take part.
    pub fn group(&self, number: usize) -> Option<&'t str> {
        self.captures.get(number).map(|found| found.as_str())
    }

    fn text_of<'a>(&self, piece: &'a Piece) -> &'a str
    where
        't: 'a,
    {
        match piece {
            Piece::Text(text) => text,
            Piece::Group(group) => self.group(*group).unwrap_or_default(),
            Piece::NamedGroup(name) => self.captures.name(name).map_or("", |found| found.as_str()),
        }
    }
}

/// Translates the pattern into the engine's syntax.
fn translated(pattern: &str) -> String {
    let mut translated = String::with_capacity(pattern.len());
    let mut rest = pattern;
    while let Some((before, escaped)) = rest.split_once('\\') {
        translated.push_str(before);
        let Some(letter) = escaped.chars().next() else {
            rest = "\\";
            break;
        };
        let after = &escaped[letter.len_utf8()..];
        if letter == 'Q' {
            let (literal, after) = after.split_once("\\E").unwrap_or((after, ""));
            for character in literal.chars() {
                translated.extend(character.is_ascii_punctuation().then_some('\\'));
                translated.push(character);
            }
            rest = after;
            continue;
        }
        let named = || {
            let (name, after) =
                after.strip_prefix('{').filter(|_| matches!(letter, 'p' | 'P'))?.split_once('}')?;
            let (_, class) = NAMED_CLASSES.iter().find(|(other, _)| *other == name)?;
            Some((*class, after))
        };
        let by_letter = CLASSES.iter().find(|(other, _)| *other == letter.to_ascii_lowercase());
        rest = match by_letter.map(|(_, class)| (*class, after)).or_else(named) {
            Some((class, after)) => {
                let not = if letter.is_ascii_uppercase() { "^" } else { "" };
                translated.push_str(&format!("[{not}{class}]"));
                after
            }
            None => {
                translated.push('\\');
                translated.push(letter);
                after
            }
        };
    }
    translated.push_str(rest);
    translated
}

impl Replacement {
    /// Parses a replacement for matches of `pattern`.
    ///
    /// # Errors
    /// If `$` is not followed by a group, or by one that the pattern does not have.
    pub fn new(text: &str, pattern: &JavaRegex, unknown: UnknownGroup) -> Result<Self, JavaRegexError> {
        let invalid = |reason: &str| Err(JavaRegexError(reason.to_owned()));
        let mut pieces = Vec::new();
        let mut literal = String::new();
        let mut rest = text;
        while let Some(character) = rest.chars().next() {
            rest = &rest[character.len_utf8()..];
            let piece = match character {
                '\\' => {
                    let Some(escaped) = rest.chars().next() else {
                        return invalid("expected a character after \\ in the replacement");
                    };
                    literal.push(escaped);
                    rest = &rest[escaped.len_utf8()..];
                    None
                }
                '$' if rest.starts_with('{') => {
                    let Some((name, after)) = rest[1..].split_once('}') else {
                        return invalid("expected } after ${ in the replacement");
                    };
                    let has_group = pattern.regex.capture_names().flatten().any(|other| other == name);
                    if !has_group && unknown == UnknownGroup::Refused {
                        return invalid(&format!("the pattern has no group {name}"));
                    }
                    rest = after;
                    Some(Piece::NamedGroup(name.to_owned()))
                }
                '$' if rest.starts_with(|digit: char| digit.is_ascii_digit()) => {
                    let (group, length) = group_number(rest, pattern.groups());
                    if group.is_none() && unknown == UnknownGroup::Refused {
                        return invalid(&format!("the pattern has no group {}", &rest[..1]));
                    }
                    rest = &rest[length..];
                    if group.is_none() {
                        literal.push('$');
                    }
                    group.map(Piece::Group)
                }
                '$' => return invalid("expected the number of a group after $ in the replacement, or \\$"),
                other => {
                    literal.push(other);
                    None
                }
            };
            if let Some(piece) = piece {
                if !literal.is_empty() {
                    pieces.push(Piece::Text(std::mem::take(&mut literal)));
                }
                pieces.push(piece);
            }
        }
        if !literal.is_empty() {
            pieces.push(Piece::Text(literal));
        }
        Ok(Self { pieces })
    }
}

/// The longest number at the start of the text that is the number of a group, and its count of digits.
fn group_number(text: &str, groups: usize) -> (Option<usize>, usize) {
    let mut found = (None, 0);
    let mut number: usize = 0;
    for (index, digit) in text.bytes().take_while(u8::is_ascii_digit).enumerate() {
        number = number.saturating_mul(10).saturating_add(usize::from(digit - b'0'));
        if number > groups {
            break;
        }
        found = (Some(number), index + 1);
    }
    found
}
