//! The syntax of Java's date patterns, such as `yyyy-MM-dd'T'HH:mm`, which `SimpleDateFormat` and
//! `DateTimeFormatter` share, and the English names in their texts.

/// A part of a pattern.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Piece {
    /// Text that stands for itself.
    Text(String),
    /// A letter and how often it is repeated.
    Field(char, usize),
    /// `[…]`: a section that may be missing in a text.
    Optional(Vec<Piece>),
}

/// What distinguishes the patterns of a class.
#[derive(Debug, Clone, Copy)]
pub struct Syntax {
    /// The letters that stand for fields. All others are refused.
    pub letters: &'static str,
    /// Whether brackets enclose optional sections. Otherwise they are text.
    pub has_sections: bool,
}

/// An invalid pattern, or a text that does not match its pattern.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PatternError(pub String);

/// The months.
pub const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];

/// The days of a week.
pub const DAYS: [&str; 7] = ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];

/// How deep sections may be nested.
const SECTIONS_MAX: usize = 50;

impl Syntax {
    /// Splits a pattern into its parts.
    ///
    /// # Errors
    ///
    /// A letter is none of this syntax, or a quote or a bracket lacks its partner.
    pub fn parse(&self, text: &str) -> Result<Vec<Piece>, PatternError> {
        let error = |what: &str| Err(PatternError(format!("the pattern {text} has {what}")));
        // The pieces of each open section. The first is the whole pattern.
        let mut open: Vec<Vec<Piece>> = vec![Vec::new()];
        let mut characters = text.chars().peekable();
        let mut literal = String::new();
        while let Some(character) = characters.next() {
            match character {
                '\'' if characters.peek() == Some(&'\'') => literal.extend(characters.next()),
                '\'' => loop {
                    match characters.next() {
                        Some('\'') if characters.peek() == Some(&'\'') => literal.extend(characters.next()),
                        Some('\'') => break,
                        Some(other) => literal.push(other),
                        None => return error("an unterminated quote"),
                    }
                },
                letter if letter.is_ascii_alphabetic() => {
                    if !self.letters.contains(letter) {
                        return Err(PatternError(format!(
                            "the letter {letter} in the pattern {text} is not supported"
                        )));
                    }
                    let mut count = 1;
                    while characters.next_if_eq(&letter).is_some() {
                        count += 1;
                    }
                    end_literal(&mut literal, &mut open);
                    add(Piece::Field(letter, count), &mut open);
                }
                '[' if self.has_sections && open.len() > SECTIONS_MAX => {
                    return error("too many nested sections");
                }
                '[' if self.has_sections => {
                    end_literal(&mut literal, &mut open);
                    open.push(Vec::new());
                }
                ']' if self.has_sections && open.len() == 1 => return error("a ] without a [ before it"),
                ']' if self.has_sections => {
                    end_literal(&mut literal, &mut open);
                    end_section(&mut open);
                }
                other => literal.push(other),
            }
        }
        end_literal(&mut literal, &mut open);
        while open.len() > 1 {
            end_section(&mut open);
        }
        Ok(open.pop().unwrap_or_default())
    }
}

fn add(piece: Piece, open: &mut [Vec<Piece>]) {
    if let Some(pieces) = open.last_mut() {
        pieces.push(piece);
    }
}

fn end_literal(literal: &mut String, open: &mut [Vec<Piece>]) {
    if !literal.is_empty() {
        add(Piece::Text(std::mem::take(literal)), open);
    }
}

fn end_section(open: &mut Vec<Vec<Piece>>) {
    if let Some(section) = open.pop() {
        add(Piece::Optional(section), open);
    }
}
