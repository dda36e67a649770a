//! The regular expressions of ECMA 262, translated for an engine that matches in linear time. Back-references and most look-arounds need
//! one that backtracks, and its work is paid from the record's budget of steps.

use std::sync::Arc;

use fancy_regex::Expr;
use ottla_json::{HalfPairs, escape};
use regex::{Regex, RegexBuilder};

/// The size of a compiled expression. The worst time for a character grows with it.
const COMPILED_BYTES_MAX: usize = 4 << 20;

const LOOK_AHEADS_MAX: usize = 8;

/// The backtracks that successive attempts may take. The engine does not tell how many it took, so each attempt is paid in full.
const BACKTRACKS: [usize; 4] = [64, 512, 4096, 32_768];

/// The size of an expression that backtracks, with its counted repetitions written out. These take time without a backtrack.
const EXPANDED_MAX: usize = 1000;

const SPACES: &str = r"\t-\r \x{a0}\x{1680}\x{2000}-\x{200a}\x{2028}\x{2029}\x{202f}\x{205f}\x{3000}\x{feff}";

#[derive(Debug, Clone)]
pub(super) struct Pattern(Arc<Compiled>);

#[derive(Debug)]
struct Compiled {
    text: String,
    /// Expressions, and whether each must match or must not. A look-ahead at the start is one of its own.
    parts: Vec<(Engine, bool)>,
}

#[derive(Debug)]
enum Engine {
    Linear(Regex),
    /// The expression with each limit of [`BACKTRACKS`], and its expanded size.
    Backtracking(Vec<fancy_regex::Regex>, usize),
}

impl Pattern {
    pub(super) fn new(text: &str) -> Result<Self, String> {
        let mut parts = Vec::new();
        let mut rest = text.to_owned();
        // A split would change the numbers of groups.
        let may_split = !has_back_reference(&translate(text)?);
        while may_split
            && parts.len() < LOOK_AHEADS_MAX
            && let Some((ahead, after)) = split_look_ahead(&rest)
        {
            parts.push((build(&format!("^(?:{ahead})"))?, rest.starts_with("^(?=")));
            rest = format!("^{after}");
        }
        parts.push((build(&rest)?, true));
        Ok(Self(Arc::new(Compiled { text: text.to_owned(), parts })))
    }

    /// Takes the cost of backtracking from `steps`. `None` if they do not suffice.
    pub(super) fn is_match(&self, text: &str, steps: &mut usize) -> Option<bool> {
        for (engine, must_match) in &self.0.parts {
            if engine.is_match(text, steps)? != *must_match {
                return Some(false);
            }
        }
        Some(true)
    }

    /// The start of the pattern, for messages.
    pub(super) fn shown(&self) -> String {
        let text = &self.0.text;
        text.chars().take(100).chain(text.chars().nth(100).map(|_| '…')).collect()
    }
}

impl Engine {
    fn is_match(&self, text: &str, steps: &mut usize) -> Option<bool> {
        let (attempts, size) = match self {
            Self::Linear(regex) => return Some(regex.is_match(text)),
            Self::Backtracking(attempts, size) => (attempts, *size),
        };
        for (regex, backtracks) in attempts.iter().zip(BACKTRACKS) {
            // At each character and each backtrack, a look-around may scan the whole text.
            *steps =
                steps.checked_sub((size + backtracks + text.len()).saturating_mul(1 + text.len() / 64))?;
            if let Ok(is_match) = regex.is_match(text) {
                return Some(is_match);
            }
        }
        None
    }
}

/// The parentheses and bars of a pattern that are neither escaped nor in a class.
fn structure(pattern: &str) -> impl Iterator<Item = (usize, u8)> {
    let (mut is_escaped, mut is_in_class) = (false, false);
    pattern.bytes().enumerate().filter(move |(_, byte)| {
        if std::mem::take(&mut is_escaped) {
            return false;
        }
        match byte {
            b'\\' => is_escaped = true,
            b'[' | b']' => is_in_class = *byte == b'[',
            _ => {}
        }
        !is_in_class && matches!(byte, b'(' | b')' | b'|')
    })
}

/// Whether all groups, classes and escapes end. This is all that the format `regex` asks, since compiling a record's text would be dear.
pub(super) fn is_balanced(pattern: &str) -> bool {
    let closed = format!("({pattern})");
    let mut depth = 0_usize;
    let end = structure(&closed).find(|(_, byte)| {
        depth = depth + usize::from(*byte == b'(') - usize::from(*byte == b')');
        depth == 0
    });
    end.is_some_and(|(at, _)| at == closed.len() - 1)
}

/// Splits `^(?=a)b` or `^(?!a)b` into `a` and `b`, unless an alternative or a repetition could bypass the look-ahead.
fn split_look_ahead(pattern: &str) -> Option<(&str, &str)> {
    let inner = pattern.strip_prefix("^(?=").or_else(|| pattern.strip_prefix("^(?!"))?;
    let (mut depth, mut end) = (1_usize, None);
    for (at, byte) in structure(inner) {
        match byte {
            b'(' => depth += 1,
            b')' => depth = depth.checked_sub(1)?,
            _ if depth == 0 => return None,
            _ => {}
        }
        end = end.or_else(|| (depth == 0).then_some(at));
    }
    let (ahead, after) = (&inner[..end?], &inner[end? + 1..]);
    (!after.starts_with(['*', '+', '?', '{'])).then_some((ahead, after))
}

fn build(pattern: &str) -> Result<Engine, String> {
    let translated = translate(pattern)?;
    let looks_around = ["(?=", "(?!", "(?<=", "(?<!"].iter().any(|start| translated.contains(start));
    if looks_around || has_back_reference(&translated) {
        // This engine has only Unicode's word boundaries.
        return backtracking(&translated.replace(r"(?-u:\b)", r"\b").replace(r"(?-u:\B)", r"\B"));
    }
    RegexBuilder::new(&translated).size_limit(COMPILED_BYTES_MAX).build().map(Engine::Linear).map_err(
        |error| {
            // The lines before the last one quote the translation, which the user did not write.
            error.to_string().lines().last().unwrap_or_default().trim_start_matches("error: ").to_owned()
        },
    )
}

/// A translation has no escaped backslash, so each one begins an escape.
fn has_back_reference(translated: &str) -> bool {
    translated.split('\\').skip(1).any(|escape| escape.starts_with(|first| matches!(first, '1'..='9' | 'k')))
}

fn backtracking(translated: &str) -> Result<Engine, String> {
    let size = expanded_size(&Expr::parse_tree(translated).map_err(|error| error.to_string())?.expr)?;
    if size > EXPANDED_MAX {
        return Err(format!("it expands to more than {EXPANDED_MAX} parts because of its repetitions"));
    }
    let attempts = BACKTRACKS.into_iter().map(|limit| {
        let mut builder = fancy_regex::RegexBuilder::new(translated);
        let regex = builder.backtrack_limit(limit).delegate_size_limit(COMPILED_BYTES_MAX).build();
        regex.map_err(|error| error.to_string())
    });
    Ok(Engine::Backtracking(attempts.collect::<Result<_, _>>()?, size))
}

/// Refuses the parts whose time the limit of backtracks does not bound.
fn expanded_size(expr: &Expr) -> Result<usize, String> {
    let times = match expr {
        Expr::LookAround(inner, _) if has_look_around(inner) => {
            return Err("a nested look-around is not supported".to_owned());
        }
        Expr::Repeat { lo, .. } => (*lo).max(1),
        Expr::Empty
        | Expr::Any { .. }
        | Expr::Assertion(_)
        | Expr::Literal { .. }
        | Expr::Delegate { .. }
        | Expr::Backref { .. }
        | Expr::Concat(_)
        | Expr::Alt(_)
        | Expr::Group(_)
        | Expr::LookAround(..) => 1,
        _ => return Err("it has a group or repetition that ECMA 262 does not have".to_owned()),
    };
    let add = |sum: usize, child: &Expr| expanded_size(child).map(|size| sum.saturating_add(size));
    Ok(expr.children_iter().try_fold(0, add)?.max(1).saturating_mul(times))
}

fn has_look_around(expr: &Expr) -> bool {
    matches!(expr, Expr::LookAround(..)) || expr.children_iter().any(has_look_around)
}

fn translate(mut rest: &str) -> Result<String, String> {
    let mut out = String::new();
    while let Some(first) = rest.chars().next() {
        let mut length = first.len_utf8();
        match first {
            '\\' if rest.starts_with(r"\b") || rest.starts_with(r"\B") => {
                length = 2;
                out.push_str(&format!("(?-u:{})", &rest[..2]));
            }
            '\\' if rest[1..].starts_with(|next| matches!(next, '1'..='9' | 'k')) => {
                length = 2;
                out.push_str(&rest[..2]);
            }
            '\\' => {
                out.push_str(&Atom::take(&mut rest)?.written());
                continue;
            }
            '[' => {
                rest = class(&rest[1..], &mut out)?;
                continue;
            }
            '.' => out.push_str(r"[^\n\r\x{2028}\x{2029}]"),
            '{' => match repetition(rest) {
                Some(counts) => {
                    length = counts.len();
                    out.push_str(counts);
                }
                None => out.push_str(r"\{"),
            },
            other => out.push(other),
        }
        rest = &rest[length..];
    }
    Ok(out)
}

/// The `{2,5}` that a text begins with. Any other brace is a character.
fn repetition(text: &str) -> Option<&str> {
    let end = 1 + text[1..].find(|character: char| !character.is_ascii_digit() && character != ',')?;
    (text[end..].starts_with('}') && text.as_bytes()[1].is_ascii_digit()).then(|| &text[..=end])
}

/// Translates the class after a `[`, and returns what follows it.
fn class<'a>(text: &'a str, out: &mut String) -> Result<&'a str, String> {
    let (is_negated, mut rest) = text.strip_prefix('^').map_or((false, text), |rest| (true, rest));
    if let Some(after) = rest.strip_prefix(']') {
        out.push_str(if is_negated { "(?s:.)" } else { "[a&&b]" });
        return Ok(after);
    }
    out.push_str(if is_negated { "[^" } else { "[" });
    while !rest.starts_with(']') {
        let first = Atom::take(&mut rest)?;
        out.push_str(&first.written());
        if let Some(after) = rest.strip_prefix('-').filter(|after| !after.starts_with(']')) {
            rest = after;
            let last = Atom::take(&mut rest)?;
            let is_range = matches!((&first, &last), (Atom::Character(_), Atom::Character(_)));
            out.push_str(if is_range { "-" } else { r"\-" });
            out.push_str(&last.written());
        }
    }
    out.push(']');
    Ok(&rest[1..])
}

/// An escape, or a member of a class.
enum Atom {
    Character(char),
    Class(String),
}

impl Atom {
    fn take(rest: &mut &str) -> Result<Self, String> {
        let text = *rest;
        let mut characters = text.chars();
        let first = characters.next().ok_or("a character class is not closed")?;
        if first != '\\' {
            *rest = characters.as_str();
            return Ok(Self::Character(first));
        }
        let letter = characters.next().ok_or("it ends with a backslash")?;
        let after = characters.as_str();
        let invalid = || format!("the escape '\\{letter}' is invalid or not supported");
        let code = |digits: Option<&str>| {
            digits
                .and_then(|digits| char::from_u32(u32::from_str_radix(digits, 16).ok()?))
                .ok_or_else(invalid)
        };
        let class = |members: &str| {
            Self::Class(format!("[{}{members}]", if letter.is_uppercase() { "^" } else { "" }))
        };
        let (atom, length) = match letter {
            'd' | 'D' => (class("0-9"), 0),
            'w' | 'W' => (class("0-9A-Za-z_"), 0),
            's' | 'S' => (class(SPACES), 0),
            'p' | 'P' | 'u' if after.starts_with('{') => {
                let end = after.find('}').ok_or_else(invalid)?;
                let atom = if letter == 'u' {
                    Self::Character(code(Some(&after[1..end]))?)
                } else {
                    Self::Class(text[..end + 3].to_owned())
                };
                (atom, end + 1)
            }
            'b' | 'f' | 'n' | 'r' | 't' | 'u' => {
                let (character, length) =
                    escape(text.as_bytes(), HalfPairs::Replaced).map_err(|_| invalid())?;
                if character == char::REPLACEMENT_CHARACTER && !after[..4].eq_ignore_ascii_case("fffd") {
                    return Err("an incomplete surrogate pair is not supported".to_owned());
                }
                (Self::Character(character), length - 2)
            }
            'v' => (Self::Character('\u{b}'), 0),
            '0' if !after.starts_with(|next: char| next.is_ascii_digit()) => (Self::Character('\0'), 0),
            'x' => (Self::Character(code(after.get(..2))?), 2),
            'c' => {
                let control = after.bytes().next().filter(u8::is_ascii_alphabetic).ok_or_else(invalid)?;
                (Self::Character(char::from(control % 32)), 1)
            }
            // Java gives meanings to other letters, such as `\Z`, and ECMA 262 gives them none.
            _ if letter.is_ascii_alphanumeric() => return Err(invalid()),
            _ => (Self::Character(letter), 0),
        };
        *rest = &after[length..];
        Ok(atom)
    }

    fn written(&self) -> String {
        match self {
            Self::Character(character) => format!(r"\x{{{:x}}}", u32::from(*character)),
            Self::Class(class) => class.clone(),
        }
    }
}
