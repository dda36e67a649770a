//! Regular expressions, `SIMILAR TO`, and the escapes of `LIKE`.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;

use regex::{Captures, Regex, RegexBuilder};

use super::{Context, Definition, count, text};
use crate::cells::Cell;
use crate::error::{QueryError, Result, code};

const COMPILED_MAX: usize = 32;

thread_local! {
    /// The patterns that this thread has used last, by their texts and flags.
    static COMPILED: RefCell<HashMap<String, HashMap<String, Rc<Regex>>>> = RefCell::default();
}

pub(super) const FUNCTIONS: &[Definition] = &[
    ("~(text, text) bool", |a, _| is_match(a, "", true)),
    ("~*(text, text) bool", |a, _| is_match(a, "i", true)),
    ("!~(text, text) bool", |a, _| is_match(a, "", false)),
    ("!~*(text, text) bool", |a, _| is_match(a, "i", false)),
    ("regexp_like(text, text, text?) bool", |a, _| is_match(a, flags(a, 2), true)),
    ("regexp_count(text, text) int4", |a, _| count(compile(a[1].str(), "")?.find_iter(a[0].str()).count())),
    ("regexp_substr(text, text) text", |a, _| Ok(group(compile(a[1].str(), "")?.find(a[0].str())))),
    ("substring(text, text) text", |a, _| {
        let found = compile(a[1].str(), "")?.captures(a[0].str());
        Ok(found.map_or(Cell::Null, |found| groups(&found).swap_remove(0)))
    }),
    ("regexp_match(text, text, text?) _text", |a, _| {
        Ok(compile(a[1].str(), flags(a, 2))?
            .captures(a[0].str())
            .map_or(Cell::Null, |found| Cell::List(groups(&found))))
    }),
    ("regexp_matches(text, text, text?) setof _text", |a, _| {
        let (regex, flags) = (compile(a[1].str(), flags(a, 2))?, flags(a, 2));
        Ok(Cell::List(
            matches(&regex, a[0].str(), flags).iter().map(|found| Cell::List(groups(found))).collect(),
        ))
    }),
    ("regexp_replace(text, text, text, text?) text", replace),
    ("regexp_split_to_array(text, text, text?) _text", split),
    ("regexp_split_to_table(text, text, text?) setof text", split),
    ("like_escape(text, text) text", |a, _| {
        let mut pattern = String::new();
        for (character, is_escaped) in escaped(a[0].str(), a[1].str())? {
            pattern.extend((character == '\\' || is_escaped && "%_".contains(character)).then_some('\\'));
            pattern.push(character);
        }
        text(pattern)
    }),
    ("similar_to_escape(text, text) text", |a, _| {
        let (mut regex, mut is_in_class) = ("^(?:".to_owned(), false);
        for (character, is_escaped) in escaped(a[0].str(), a[1].str())? {
            is_in_class =
                if is_escaped { is_in_class } else { (is_in_class || character == '[') && character != ']' };
            match character {
                _ if is_escaped => regex.extend(['\\', character]),
                '%' if !is_in_class => regex.push_str(".*"),
                '_' if !is_in_class => regex.push('.'),
                '.' | '^' | '$' | '\\' if !is_in_class => regex.extend(['\\', character]),
                _ => regex.push(character),
            }
        }
        text(regex + ")$")
    }),
];

/// Each character of a pattern, with whether the escape character stands before it.
fn escaped(pattern: &str, escape: &str) -> Result<Vec<(char, bool)>> {
    let wrong =
        || QueryError::new(code::DATA, "ESCAPE must be one character, and the pattern must not end with it");
    if escape.chars().count() > 1 {
        return Err(wrong());
    }
    let (mut characters, mut read) = (pattern.chars(), Vec::new());
    while let Some(next) = characters.next() {
        read.push(if escape.starts_with(next) {
            (characters.next().ok_or_else(wrong)?, true)
        } else {
            (next, false)
        });
    }
    Ok(read)
}

fn flags<'a>(a: &'a [Cell<'a>], index: usize) -> &'a str {
    a.get(index).map_or("", Cell::str)
}

fn compile(pattern: &str, flags: &str) -> Result<Rc<Regex>> {
    COMPILED.with_borrow_mut(|compiled| {
        if let Some(known) = compiled.get(pattern).and_then(|by_flags| by_flags.get(flags)) {
            return Ok(Rc::clone(known));
        }
        if let Some(flag) = flags.chars().find(|flag| !"gcimnsx".contains(*flag)) {
            return Err(QueryError::unsupported(format!("the regular expression flag {flag}")));
        }
        let has_lines = flags.contains(['m', 'n']);
        let regex = RegexBuilder::new(&translated(pattern)?)
            .case_insensitive(flags.rfind('i') > flags.rfind('c'))
            .multi_line(has_lines)
            .dot_matches_new_line(!has_lines)
            .ignore_whitespace(flags.contains('x'))
            .build()
            .map_err(|error| {
                QueryError::new(code::DATA, format!("invalid regular expression: {error:.500}"))
            })?;
        if compiled.len() >= COMPILED_MAX {
            compiled.clear();
        }
        let by_flags = compiled.entry(pattern.to_owned()).or_default();
        Ok(Rc::clone(by_flags.entry(flags.to_owned()).or_insert_with(|| regex.into())))
    })
}

/// The classes of the crate `regex` have only ASCII.
const CLASSES: [(&str, &str); 8] = [
    ("alpha", r"\p{Alphabetic}"),
    ("alnum", r"\p{Alphabetic}0-9"),
    ("word", r"\p{Alphabetic}0-9_"),
    ("upper", r"\p{Uppercase}"),
    ("lower", r"\p{Lowercase}"),
    ("space", r"\s"),
    ("print", r"\P{Cc}"),
    ("graph", r"[^\p{Cc}\s]"),
];

/// Writes the escapes and classes that mean something else in PostgreSQL than in the crate `regex`.
fn translated(pattern: &str) -> Result<String> {
    let pattern = pattern.replace("[[:<:]]", r"\m").replace("[[:>:]]", r"\M");
    let (mut out, mut characters) = (String::new(), pattern.chars());
    // Within brackets, where their first member is in `out`.
    let mut members = None;
    while let Some(character) = characters.next() {
        if character != '\\' {
            let rest = characters.as_str();
            match (character, members) {
                ('[', None) => {
                    out.push('[');
                    out.extend(rest.starts_with('^').then(|| characters.next()).flatten());
                    members = Some(out.len());
                }
                ('[', Some(_)) if rest.starts_with([':', '.', '=']) => {
                    let (name, after) = rest[1..]
                        .split_once(":]")
                        .ok_or_else(|| QueryError::unsupported("a collating element"))?;
                    let class = CLASSES.iter().find(|(known, _)| *known == name);
                    out.push_str(
                        &class.map_or_else(|| format!("[:{name}:]"), |(_, class)| (*class).to_owned()),
                    );
                    characters = after.chars();
                }
                (']', Some(first)) if out.len() > first => {
                    out.push(']');
                    members = None;
                }
                // The crate has nested brackets, and operators such as && and -- in them.
                ('[' | ']' | '&' | '~', Some(_)) => out.extend(['\\', character]),
                ('-', Some(first)) if out.len() == first || out.ends_with('-') || rest.starts_with(']') => {
                    out.push_str(r"\x2d")
                }
                ('{', None)
                    if !rest.starts_with(|next: char| next.is_ascii_digit()) && !out.ends_with(r"\p") =>
                {
                    out.push_str(r"\{")
                }
                _ => out.push(character),
            }
            continue;
        }
        match characters.next() {
            Some('m') => out.push_str(r"\b{start}"),
            Some('M') => out.push_str(r"\b{end}"),
            Some('y') => out.push_str(r"\b"),
            Some('Y') => out.push_str(r"\B"),
            Some('Z') => out.push_str(r"\z"),
            Some('d') => out.push_str("[0-9]"),
            Some('b' | 'B') => {
                let message =
                    r"\b is a backspace in PostgreSQL's regular expressions; use \y for a word boundary";
                return Err(QueryError::new(code::UNSUPPORTED, message));
            }
            Some(plain) if !plain.is_ascii_alphanumeric() => out.push_str(&regex::escape(&plain.to_string())),
            other => out.extend(['\\'].into_iter().chain(other)),
        }
    }
    Ok(out)
}

fn is_match(a: &[Cell<'_>], flags: &str, wanted: bool) -> Result<Cell<'static>> {
    Ok(Cell::Bool(compile(a[1].str(), flags)?.is_match(a[0].str()) == wanted))
}

/// The first match, or all with the flag `g`. Unlike in the crate, an empty match may follow another one at once.
fn matches<'a>(regex: &Regex, text: &'a str, flags: &str) -> Vec<Captures<'a>> {
    let after = |last: &Captures<'a>| {
        let last = last.get(0).filter(|_| flags.contains('g'))?;
        let skipped = if last.is_empty() { text[last.end()..].chars().next()?.len_utf8() } else { 0 };
        regex.captures_at(text, last.end() + skipped)
    };
    std::iter::successors(regex.captures(text), after).collect()
}

fn group(found: Option<regex::Match<'_>>) -> Cell<'_> {
    found.map_or(Cell::Null, |found| Cell::Text(found.as_str().into()))
}

/// The groups of a match, or the whole of it if it has none.
fn groups<'a>(found: &Captures<'a>) -> Vec<Cell<'a>> {
    found.iter().skip(usize::from(found.len() > 1)).map(group).collect()
}

fn replace<'a>(a: &'a [Cell<'a>], _: &Context) -> Result<Cell<'a>> {
    let (source, flags) = (a[0].str(), flags(a, 3));
    let (mut out, mut copied) = (String::new(), 0);
    for found in matches(&*compile(a[1].str(), flags)?, source, flags) {
        let range = found.get(0).map_or(0..0, |whole| whole.range());
        out.push_str(&source[copied..range.start]);
        copied = range.end;
        let mut characters = a[2].str().chars().peekable();
        while let Some(character) = characters.next() {
            match characters.next_if(|next| character == '\\' && "123456789&\\".contains(*next)) {
                Some('\\') | None => out.push(character),
                Some(number) => {
                    out.push_str(group(found.get(number.to_digit(10).unwrap_or(0) as usize)).str())
                }
            }
        }
    }
    text(out + &source[copied..])
}

fn split<'a>(a: &'a [Cell<'a>], _: &Context) -> Result<Cell<'a>> {
    let source = a[0].str();
    let (mut parts, mut start) = (Vec::new(), 0);
    for found in compile(a[1].str(), flags(a, 2))?.find_iter(source) {
        // An empty match splits nothing at the ends, or right after another match.
        if found.start() < source.len() && found.end() > start {
            parts.push(Cell::Text(source[start..found.start()].into()));
            start = found.end();
        }
    }
    parts.push(Cell::Text(source[start..].into()));
    Ok(Cell::List(parts))
}
