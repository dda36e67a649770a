//! A rule that does not hold. Alternatives fail all the time, so words and the path are only made for the last failure.

use std::cmp::Ordering;
use std::collections::HashSet;

use super::evaluate::{DEPTH_MAX, STEPS_PER_BYTE};
use super::node::{ANY_KIND, Members, Node, Rule, TYPES};
use super::tape::{Kind, Tape};
use crate::Violation;

#[derive(Debug, Clone, Copy)]
pub(super) struct Failure<'a> {
    /// The token of the value, or of the key.
    pub(super) at: usize,
    pub(super) cause: Cause<'a>,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Cause<'a> {
    Type(&'a Node),
    Rule(&'a Rule),
    Missing(&'a Members),
    /// `propertyNames` refuses the key.
    Name,
    /// Several alternatives of `oneOf` match.
    Ambiguous,
    Steps,
    Depth,
}

impl Failure<'_> {
    /// How far an alternative got within the value `start`; 0 if it is for another type.
    pub(super) fn progress(&self, start: usize, tape: &Tape<'_>) -> usize {
        match self.cause {
            Cause::Type(_) if self.at == start => 0,
            Cause::Missing(_) => 2 * tape.after(self.at) - 1,
            _ => 2 * self.at + 1,
        }
    }

    pub(super) fn explain(&self, nodes: &[Node], tape: &Tape<'_>) -> Violation {
        let found = tape.tokens[self.at].kind;
        let violation = match self.cause {
            Cause::Type(node) if node.kinds == 0 => Violation::new("the schema does not allow it"),
            Cause::Type(node) => Violation::new(wrong_type(node.kinds, found)),
            Cause::Rule(rule) => Violation::new(broken(rule, nodes, found)),
            Cause::Missing(members) => {
                let present: HashSet<&str> = tape.keys(self.at).map(|key| tape.text(key)).collect();
                let missing = members.required.iter().find(|name| !present.contains(name.as_str()));
                Violation::new("the field is required, but missing")
                    .in_field(missing.map_or("", String::as_str))
            }
            Cause::Name => Violation::new("'propertyNames' does not allow this name"),
            Cause::Ambiguous => Violation::new("it matches more than one alternative of 'oneOf'"),
            Cause::Steps => Violation::new(format_args!(
                "validation exceeds the limit of {STEPS_PER_BYTE} steps per byte: simplify the schema's \
                 alternatives or patterns"
            )),
            Cause::Depth => Violation::new(format_args!(
                "subschema nesting exceeds the limit of {DEPTH_MAX}: check for a circular '$ref'"
            )),
        };
        tape.locate(violation, self.at)
    }
}

fn wrong_type(mut kinds: u8, found: Kind) -> String {
    let mut names = Vec::new();
    for (name, bits) in TYPES {
        if kinds & bits == bits {
            kinds &= !bits;
            names.push(name);
        }
    }
    let found = match found {
        Kind::Null => "null",
        Kind::Boolean => "a boolean",
        Kind::Integer => "an integer",
        Kind::Fraction => "a number with a fraction",
        Kind::String => "a string",
        Kind::Array => "an array",
        Kind::Object => "an object",
    };
    format!("the schema has the type {}, but the record has {found}", names.join(" or "))
}

fn broken(rule: &Rule, nodes: &[Node], found: Kind) -> String {
    match rule {
        Rule::Values(values) => format!("the value is not one of the allowed values: {}", values.shown),
        Rule::Bound { limit, side, is_exclusive } => {
            let relation = match (side, is_exclusive) {
                (Ordering::Less, true) => "below",
                (Ordering::Less, false) => "at most",
                (_, true) => "above",
                (_, false) => "at least",
            };
            format!("the number must be {relation} {limit}")
        }
        Rule::MultipleOf(_, text) => format!("the number must be a multiple of {text}"),
        Rule::Size { kind: Kind::String, min, max } => {
            format!("the number of characters must be {}", range(*min, *max))
        }
        Rule::Size { kind: Kind::Array, min, max } => {
            format!("the number of items must be {}", range(*min, *max))
        }
        Rule::Size { min, max, .. } => format!("the number of fields must be {}", range(*min, *max)),
        Rule::Pattern(pattern) => format!("the string does not match the pattern '{}'", pattern.shown()),
        Rule::Format(format) => format!("the string does not have the format '{}'", format.name),
        Rule::Contains { min, max, .. } => {
            format!("the number of items that match 'contains' must be {}", range(*min, *max))
        }
        Rule::UniqueItems => "two items are equal, but they must be unique".to_owned(),
        Rule::AnyOf(alternatives) | Rule::OneOf(alternatives) => {
            let kinds = alternatives.iter().fold(0, |kinds, node| kinds | nodes[*node].kinds);
            if kinds & ANY_KIND != 0 && kinds & found as u8 == 0 {
                return wrong_type(kinds, found);
            }
            let keyword = if matches!(rule, Rule::AnyOf(_)) { "anyOf" } else { "oneOf" };
            format!("it matches no alternative of '{keyword}'")
        }
        Rule::Not(_) => "it matches the schema under 'not'".to_owned(),
        // These only pass on the failures of their subschemas.
        Rule::Items { .. }
        | Rule::Members(_)
        | Rule::PropertyNames(_)
        | Rule::Dependent(..)
        | Rule::Also(_)
        | Rule::If { .. }
        | Rule::Unevaluated(..) => "it does not match the schema".to_owned(),
    }
}

fn range(min: usize, max: usize) -> String {
    match (min, max) {
        (_, usize::MAX) => format!("at least {min}"),
        _ if min == max => min.to_string(),
        (0, _) => format!("at most {max}"),
        _ => format!("from {min} to {max}"),
    }
}
