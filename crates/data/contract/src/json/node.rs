//! A compiled subschema.

use std::cmp::Ordering;

use ottla_decimal::Divisor;

use super::format::Format;
use super::names::Names;
use super::pattern::Pattern;
use super::tape::Kind;

/// The position of a node in the checker's list.
pub(super) type NodeId = usize;

/// The names of types with their kinds of tokens.
pub(super) const TYPES: [(&str, u8); 7] = [
    ("object", Kind::Object as u8),
    ("array", Kind::Array as u8),
    ("string", Kind::String as u8),
    ("number", Kind::Integer as u8 | Kind::Fraction as u8),
    ("integer", Kind::Integer as u8),
    ("boolean", Kind::Boolean as u8),
    ("null", Kind::Null as u8),
];

pub(super) const ANY_KIND: u8 = 0x7f;

#[derive(Debug, Default)]
pub(super) struct Node {
    /// The kinds of tokens that `type` allows; none for the schema `false`.
    pub(super) kinds: u8,
    /// Whether `1.0` is an integer, as from draft 6 on.
    pub(super) takes_whole_fractions: bool,
    /// Whether the last rule needs to know what the others have evaluated.
    pub(super) has_unevaluated: bool,
    pub(super) rules: Vec<Rule>,
}

/// One keyword, or several that depend on each other. A rule about one kind of value accepts all other kinds.
#[derive(Debug)]
pub(super) enum Rule {
    Values(Box<Values>),
    /// The number is on this side of the limit, or equal to it unless that is exclusive.
    Bound {
        limit: String,
        side: Ordering,
        is_exclusive: bool,
    },
    MultipleOf(Divisor, String),
    /// The number of characters, items or members.
    Size {
        kind: Kind,
        min: usize,
        max: usize,
    },
    Pattern(Pattern),
    Format(Format),
    Items {
        first: Vec<NodeId>,
        rest: Option<NodeId>,
    },
    Contains {
        node: NodeId,
        min: usize,
        max: usize,
        marks_items: bool,
    },
    UniqueItems,
    Members(Box<Members>),
    PropertyNames(NodeId),
    /// An object with this key satisfies the node.
    Dependent(String, NodeId),
    /// `allOf` and all kinds of `$ref`.
    Also(NodeId),
    AnyOf(Vec<NodeId>),
    OneOf(Vec<NodeId>),
    Not(NodeId),
    If {
        condition: NodeId,
        then: Option<NodeId>,
        otherwise: Option<NodeId>,
    },
    Unevaluated(Kind, NodeId),
}

/// `enum` or `const`.
#[derive(Debug)]
pub(super) struct Values {
    pub(super) strings: Names,
    /// The canonical bytes of the other values.
    pub(super) others: Names,
    /// The start of the list, for messages.
    pub(super) shown: String,
}

/// `properties`, `patternProperties`, `additionalProperties` and `required`.
#[derive(Debug, Default)]
pub(super) struct Members {
    pub(super) names: Names,
    /// By the position of the name.
    pub(super) properties: Vec<Property>,
    pub(super) required: Vec<String>,
    pub(super) patterns: Vec<(Pattern, NodeId)>,
    pub(super) additional: Option<NodeId>,
}

#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Property {
    pub(super) node: Option<NodeId>,
    pub(super) is_required: bool,
}
