//! Regular expressions for topic names in the syntax of RE2/J, which Kafka's brokers use.
//!
//! An expression is translated for the crate `regex`, which has other names for some classes, accepts some expressions that RE2/J
//! refuses, and does not support quoting with `\Q` and `\E`. Topic names are ASCII, so Unicode properties are reduced to their
//! ASCII characters.

use std::iter::Peekable;
use std::str::Chars;

use regex::{Regex, RegexBuilder};

/// The longest expression in bytes; a record cannot hold more.
const LENGTH_MAX: usize = i16::MAX as usize;
/// The most memory for a compiled expression, in bytes.
const COMPILED_SIZE_MAX: usize = 1 << 20;
/// The most repetitions that an expression may ask for.
const REPETITIONS_MAX: u32 = 1000;

/// An expression that must match the whole name of a topic.
#[derive(Debug)]
pub(super) struct TopicExpression(Regex);

impl TopicExpression {
    /// # Errors
    /// What is wrong with the expression.
    pub(super) fn new(text: &str) -> Result<Self, String> {
        if text.len() > LENGTH_MAX {
            return Err(format!("its length of {} bytes exceeds the maximum of {LENGTH_MAX}", text.len()));
        }
        let translated = Translator::new(text).translate()?;
        let compiled = RegexBuilder::new(&format!(r"\A(?:{translated})\z"))
            .size_limit(COMPILED_SIZE_MAX)
            .dfa_size_limit(COMPILED_SIZE_MAX)
            .build();
        compiled.map(Self).map_err(|error| match error {
            regex::Error::CompiledTooBig(_) => "it requires too much memory".to_owned(),
            _ => "its parentheses or repetition operators are invalid".to_owned(),
        })
    }

    pub(super) fn matches(&self, topic: &str) -> bool {
        self.0.is_match(topic)
    }
}

struct Translator<'a> {
    rest: Peekable<Chars<'a>>,
    out: String,
    /// Whether the last element was a repetition, which must not be repeated again.
    is_repeated: bool,
    /// How many parentheses are open.
    depth: usize,
}

impl<'a> Translator<'a> {
    fn new(text: &'a str) -> Self {
        let out = String::with_capacity(text.len() + 16);
        Self { rest: text.chars().peekable(), out, is_repeated: false, depth: 0 }
    }

    fn translate(mut self) -> Result<String, String> {
        while let Some(next) = self.rest.next() {
            let was_repeated = std::mem::take(&mut self.is_repeated);
            match next {
                '*' | '+' | '?' => self.repeat(&next.to_string(), was_repeated)?,
                '{' => match self.repetition()? {
                    Some(repetition) => self.repeat(&repetition, was_repeated)?,
                    None => self.put_char('{'),
                },
                '(' => self.open_group()?,
                '[' => self.class()?,
                '\\' => self.escape()?,
                ')' => {
                    self.depth = self
                        .depth
                        .checked_sub(1)
                        .ok_or("a closing parenthesis has no matching opening parenthesis")?;
                    self.out.push(next);
                }
                '|' | '.' | '^' | '$' => self.out.push(next),
                other => self.put_char(other),
            }
        }
        Ok(self.out)
    }

    fn take_if(&mut self, wanted: char) -> bool {
        self.rest.next_if_eq(&wanted).is_some()
    }

    fn put_char(&mut self, character: char) {
        match character.is_ascii_alphanumeric() {
            true => self.out.push(character),
            false => self.out.push_str(&format!(r"\x{{{:X}}}", u32::from(character))),
        }
    }

    fn repeat(&mut self, repetition: &str, was_repeated: bool) -> Result<(), String> {
        if was_repeated {
            return Err(format!("`{repetition}` follows another repetition operator"));
        }
        self.out.push_str(repetition);
        if self.take_if('?') {
            self.out.push('?');
        }
        self.is_repeated = true;
        Ok(())
    }

    /// Parses `n}`, `n,}` or `n,m}`. If anything else follows a brace, the brace is an ordinary character.
    fn repetition(&mut self) -> Result<Option<String>, String> {
        let inner: String = self.rest.clone().take_while(|&character| character != '}').collect();
        let is_closed = self.rest.clone().nth(inner.chars().count()) == Some('}');
        let (least, most) = inner.split_once(',').unwrap_or((&inner, &inner));
        let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        if !is_closed || !is_number(least) || !(most.is_empty() || is_number(most)) {
            return Ok(None);
        }
        let number = |text: &str| text.parse().unwrap_or(u32::MAX);
        let (least, most) = (number(least), if most.is_empty() { REPETITIONS_MAX } else { number(most) });
        if least > REPETITIONS_MAX || most > REPETITIONS_MAX || least > most {
            return Err(format!(
                "`{{{inner}}}` is not a valid repetition count; the maximum is {REPETITIONS_MAX}"
            ));
        }
        self.rest.nth(inner.chars().count());
        Ok(Some(format!("{{{inner}}}")))
    }

    /// Parses an opening parenthesis, with a name or flags if there are any.
    fn open_group(&mut self) -> Result<(), String> {
        self.out.push('(');
        self.depth += 1;
        if !self.take_if('?') {
            return Ok(());
        }
        let has_letter = self.take_if('P');
        if self.take_if('<') {
            let name: String = std::iter::from_fn(|| self.rest.next_if(|&next| next != '>')).collect();
            let is_name =
                !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
            return match is_name && self.take_if('>') {
                // The name of a group does not change what matches.
                true => Ok(()),
                false => Err("a capture group has an invalid name".to_owned()),
            };
        }
        self.out.push('?');
        while !has_letter && let Some(next) = self.rest.next() {
            match next {
                'i' | 'm' | 's' | 'U' | '-' => self.out.push(next),
                ':' | ')' => {
                    self.out.push(next);
                    self.depth -= usize::from(next == ')');
                    return Ok(());
                }
                _ => break,
            }
        }
        Err("what follows `(?` is neither a name nor a flag".to_owned())
    }

    /// Parses the characters after a backslash, outside of brackets.
    fn escape(&mut self) -> Result<(), String> {
        match self.rest.peek() {
            Some('A' | 'z' | 'b' | 'B') => {
                self.out.push('\\');
                self.out.extend(self.rest.next());
            }
            Some('Q') => {
                self.rest.next();
                self.quoted();
            }
            _ => match self.class_escape()? {
                Some(class) => self.out.push_str(&class),
                None => {
                    let character = self.escaped_char()?;
                    self.put_char(character);
                }
            },
        }
        Ok(())
    }

    /// Copies all characters up to `\E` literally.
    fn quoted(&mut self) {
        while let Some(next) = self.rest.next() {
            if next == '\\' && self.take_if('E') {
                return;
            }
            self.put_char(next);
        }
    }

    /// Parses classes such as `\d` and Unicode properties.
    fn class_escape(&mut self) -> Result<Option<String>, String> {
        let Some(letter) = self.rest.next_if(|next| "dDsSwWpP".contains(*next)) else { return Ok(None) };
        if !matches!(letter, 'p' | 'P') {
            return Ok(Some(format!(r"\{letter}")));
        }
        let name = match self.take_if('{') {
            true => {
                let name: String = std::iter::from_fn(|| self.rest.next_if(|&next| next != '}')).collect();
                self.take_if('}').then_some(name)
            }
            false => self.rest.next().map(String::from),
        };
        let name = name.ok_or("a Unicode property name is missing")?;
        let is_negated = name.starts_with('^') != (letter == 'P');
        let characters = property(name.trim_start_matches('^'));
        let characters = characters
            .ok_or_else(|| format!("the Unicode property `{name}` is not supported for topic names"))?;
        Ok(Some(if is_negated { format!("[^[{characters}]]") } else { format!("[{characters}]") }))
    }

    /// Parses an escaped character.
    fn escaped_char(&mut self) -> Result<char, String> {
        let next = self.rest.next().ok_or("it ends in a backslash")?;
        let invalid = || format!(r"`\{next}` means nothing");
        let is_octal = |next: &char| ('0'..='7').contains(next);
        Ok(match next {
            // A single digit would be a back-reference, which RE2/J does not support.
            '1'..='7' if !self.rest.peek().is_some_and(is_octal) => return Err(invalid()),
            '0'..='7' => {
                let more: String =
                    [self.rest.next_if(is_octal), self.rest.next_if(is_octal)].iter().flatten().collect();
                let code = u32::from_str_radix(&format!("{next}{more}"), 8).ok();
                code.and_then(char::from_u32).ok_or_else(invalid)?
            }
            'x' => self.hexadecimal().ok_or_else(invalid)?,
            'a' => '\x07',
            'f' => '\x0c',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\x0b',
            other if !other.is_ascii_alphanumeric() => other,
            _ => return Err(invalid()),
        })
    }

    fn hexadecimal(&mut self) -> Option<char> {
        let digits: String = match self.take_if('{') {
            true => {
                let digits = std::iter::from_fn(|| self.rest.next_if(char::is_ascii_hexdigit)).collect();
                self.rest.next_if_eq(&'}')?;
                digits
            }
            false => [self.rest.next()?, self.rest.next()?].iter().collect(),
        };
        char::from_u32(u32::from_str_radix(&digits, 16).ok()?)
    }

    /// Parses a character class in brackets.
    fn class(&mut self) -> Result<(), String> {
        self.out.push('[');
        if self.take_if('^') {
            self.out.push('^');
        }
        let mut is_first = true;
        loop {
            let next = self.rest.next().ok_or("a bracket is not closed")?;
            match next {
                ']' if !is_first => break,
                '[' if self.rest.peek() == Some(&':') => self.named_class()?,
                '\\' => match self.class_escape()? {
                    Some(class) => self.out.push_str(&class),
                    None => {
                        let first = self.escaped_char()?;
                        self.range_from(first)?;
                    }
                },
                first => self.range_from(first)?,
            }
            is_first = false;
        }
        self.out.push(']');
        Ok(())
    }

    /// Parses classes such as `[:alpha:]`; without the closing colon the bracket is an ordinary character.
    fn named_class(&mut self) -> Result<(), String> {
        let text: String = self.rest.clone().skip(1).take_while(|&next| next != ':').collect();
        let length = text.chars().count() + 1;
        let mut behind = self.rest.clone().skip(length);
        if (behind.next(), behind.next()) != (Some(':'), Some(']')) {
            return self.range_from('[');
        }
        const NAMES: [&str; 14] = [
            "alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct",
            "space", "upper", "word", "xdigit",
        ];
        if !NAMES.contains(&text.trim_start_matches('^')) {
            return Err(format!("`{text}` is not a known character class"));
        }
        self.rest.nth(length + 1);
        self.out.push_str(&format!("[:{text}:]"));
        Ok(())
    }

    /// Parses a character in brackets, or a range that begins with it.
    fn range_from(&mut self, first: char) -> Result<(), String> {
        let mut ahead = self.rest.clone();
        let is_range = ahead.next() == Some('-') && ahead.next().is_some_and(|last| last != ']');
        self.put_char(first);
        if !is_range {
            return Ok(());
        }
        self.rest.next();
        let last = match self.rest.next() {
            Some('\\') => self.escaped_char()?,
            Some(last) => last,
            None => return Err("a bracket is not closed".to_owned()),
        };
        if last < first {
            return Err(format!("the character range `{first}-{last}` is in reverse order"));
        }
        self.out.push('-');
        self.put_char(last);
        Ok(())
    }
}

/// The ASCII characters of a Unicode property; none if the property is unknown.
fn property(name: &str) -> Option<&'static str> {
    /// Matches no character.
    const NOTHING: &str = r"^\x{0}-\x{10FFFF}";
    Some(match name {
        "Any" => r"\x{0}-\x{10FFFF}",
        "L" | "Latin" => "a-zA-Z",
        "Ll" => "a-z",
        "Lu" => "A-Z",
        "N" | "Nd" => "0-9",
        "P" => r"\x{2D}\x{2E}\x{5F}",
        "Pc" => r"\x{5F}",
        "Pd" => r"\x{2D}",
        "Po" => r"\x{2E}",
        "Common" => r"0-9\x{2D}\x{2E}\x{5F}",
        "C" | "Cc" | "Cf" | "Co" | "Cs" | "Lm" | "Lo" | "Lt" | "M" | "Mc" | "Me" | "Mn" | "Nl" | "No"
        | "Pe" | "Pf" | "Pi" | "Ps" | "S" | "Sc" | "Sk" | "Sm" | "So" | "Z" | "Zl" | "Zp" | "Zs"
        | "Arabic" | "Cyrillic" | "Greek" | "Han" | "Hebrew" | "Hiragana" | "Katakana" => NOTHING,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expressions_match_whole_names() {
        for (text, matching, others) in [
            ("foo", &["foo"][..], &["foobar", "a.foo"][..]),
            ("foo|bar", &["foo", "bar"], &["foobar"]),
            ("foo*", &["fo", "foooo"], &["foo.1"]),
            ("t.pic", &["topic", "t.pic"], &["tpic"]),
            (r"\Qa.b*\E.*", &["a.b*c"], &["a-b", "aab"]),
            (r"\Qa.b", &["a.b"], &["a-b"]),
            ("(?i)Orders-[0-9]{2}", &["ORDERS-17"], &["orders-1"]),
            ("(?P<name>a)(?<other>b)(?:c)", &["abc"], &["ab"]),
            (r"[[:alpha:]_]+\.\d+", &["a_b.12"], &["1.12"]),
            ("[]a-]+", &["]a-"], &["b"]),
            ("[a&&b]+", &["a&b"], &["c"]),
            ("x{,2}", &["x{,2}"], &["xx"]),
            (r"\p{Lu}\pL*\x2D\x{2e}\056", &["Ab-.."], &["ab-.."]),
            (r"\PL+[\p{^L}]", &["123", "1-."], &["a1"]),
        ] {
            let expression = TopicExpression::new(text).unwrap_or_else(|error| panic!("{text}: {error}"));
            matching.iter().for_each(|name| assert!(expression.matches(name), "{text} matches {name}"));
            others.iter().for_each(|name| assert!(!expression.matches(name), "{text} does not match {name}"));
        }
    }

    #[test]
    fn invalid_expressions_are_refused_with_a_reason() {
        for (text, reason) in [
            ("[", "bracket"),
            ("[b-a]", "reverse order"),
            ("a**", "follows another repetition"),
            ("a{2}{3}", "follows another repetition"),
            ("a{1001}", "repetition count"),
            ("*a", "repetition operators"),
            ("(a", "parentheses"),
            ("a)|(b", "parenthesis"),
            (r"(a)\1", "means nothing"),
            (r"a\", "backslash"),
            (r"\Z", "means nothing"),
            ("(?=a)", "neither a name nor a flag"),
            ("(?x)a", "neither a name nor a flag"),
            ("[[:letters:]]", "not a known character class"),
            (r"\p{Klingon}", "is not supported for topic names"),
            ("(a{1000}){1000}", "memory"),
        ] {
            let error = TopicExpression::new(text).unwrap_err();
            assert!(error.contains(reason), "{text}: {error}");
        }
        assert!(TopicExpression::new(&"a".repeat(LENGTH_MAX + 1)).is_err());
    }
}
