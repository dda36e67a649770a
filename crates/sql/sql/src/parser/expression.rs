//! The syntax tree of expressions.

use std::fmt;

use crate::types::SqlType;

/// An expression with its position, which is ignored by `==`.
#[derive(Debug, Clone)]
pub struct Expr {
    pub kind: ExprKind,
    /// Byte offset of its start in the text.
    pub(crate) at: u32,
    /// Levels of nested expressions, including this one. The parser limits them, so that recursion cannot overflow the stack.
    pub(crate) height: u16,
}

/// An expression without its position.
#[derive(Debug, Clone, PartialEq)]
pub enum ExprKind {
    Null,
    Boolean(bool),
    /// Only digits.
    Integer(i64),
    /// Digits with a decimal point, or more of them than a `BIGINT` has, as written.
    Decimal(String),
    /// A number with an exponent.
    Double(f64),
    Text(String),
    /// The model of `ML_PREDICT`, which the planner puts in the place of its name.
    Model(std::sync::Arc<crate::predictions::Predictor>),
    Column {
        source: Option<String>,
        name: String,
    },
    /// `struct->field`
    Field(Box<Expr>, String),
    /// `array[1]`, `map['key']`
    Index(Box<Expr>, Box<Expr>),
    Not(Box<Expr>),
    Negate(Box<Expr>),
    Binary(Operator, Box<Expr>, Box<Expr>),
    IsNull {
        of: Box<Expr>,
        negated: bool,
    },
    Between {
        of: Box<Expr>,
        low: Box<Expr>,
        high: Box<Expr>,
        negated: bool,
    },
    In {
        of: Box<Expr>,
        list: Vec<Expr>,
        negated: bool,
    },
    Like {
        of: Box<Expr>,
        pattern: Box<Expr>,
        escape: Option<char>,
        negated: bool,
    },
    /// `CASE`: conditions with their results, and the result of `ELSE`.
    Case {
        when: Vec<(Expr, Expr)>,
        otherwise: Option<Box<Expr>>,
    },
    Cast(Box<Expr>, SqlType),
    Call {
        name: String,
        arguments: Vec<Expr>,
    },
    Array(Vec<Expr>),
    Map(Vec<(Expr, Expr)>),
    Struct(Vec<(String, Expr)>),
    /// `(x, y) => …`
    Lambda(Vec<String>, Box<Expr>),
    /// `DISTINCT x`, as the first argument of a function.
    Distinct(Box<Expr>),
    /// `INTERVAL '1 hour'`. Months are apart, since their length varies.
    Interval {
        months: i32,
        milliseconds: i64,
    },
    /// `json -> 'name'`, or with `->>` as text.
    Member {
        of: Box<Expr>,
        key: Box<Expr>,
        as_text: bool,
    },
}

/// An operator between two expressions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operator {
    Or,
    And,
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    IsDistinct,
    IsNotDistinct,
    Add,
    Subtract,
    Concat,
    Multiply,
    Divide,
    Modulo,
}

impl Operator {
    /// The operator in SQL.
    pub(crate) const fn symbol(self) -> &'static str {
        match self {
            Self::Or => "OR",
            Self::And => "AND",
            Self::Equal => "=",
            Self::NotEqual => "<>",
            Self::Less => "<",
            Self::LessOrEqual => "<=",
            Self::Greater => ">",
            Self::GreaterOrEqual => ">=",
            Self::IsDistinct => "IS DISTINCT FROM",
            Self::IsNotDistinct => "IS NOT DISTINCT FROM",
            Self::Add => "+",
            Self::Subtract => "-",
            Self::Concat => "||",
            Self::Multiply => "*",
            Self::Divide => "/",
            Self::Modulo => "%",
        }
    }
}

impl PartialEq for Expr {
    fn eq(&self, other: &Self) -> bool {
        self.kind == other.kind
    }
}

impl Expr {
    pub fn new(kind: ExprKind, at: usize) -> Self {
        let mut height = 0;
        kind.each_part(&mut |part| height = height.max(part.height));
        Self { kind, at: at as u32, height: height.saturating_add(1) }
    }

    pub(crate) fn column(name: impl Into<String>, at: usize) -> Self {
        Self::new(ExprKind::Column { source: None, name: name.into() }, at)
    }

    pub fn at(&self) -> usize {
        self.at as usize
    }

    /// A copy in which each part is replaced for which `replace` returns another, outer parts first.
    pub fn replaced(&self, replace: &mut dyn FnMut(&Self) -> Option<Self>) -> Self {
        let mut expression = self.clone();
        expression.replace(replace);
        expression
    }

    fn replace(&mut self, replace: &mut dyn FnMut(&Self) -> Option<Self>) {
        match replace(self) {
            Some(other) => *self = other,
            None => self.kind.each_part_mut(&mut |part| part.replace(replace)),
        }
    }

    /// The conditions that `AND` joins, from left to right.
    pub(crate) fn conjuncts(&self) -> Vec<&Self> {
        let (mut found, mut open) = (Vec::new(), vec![self]);
        while let Some(part) = open.pop() {
            match &part.kind {
                ExprKind::Binary(Operator::And, left, right) => open.extend([&**right, &**left]),
                _ => found.push(part),
            }
        }
        found
    }

    /// Whether it calls a function for whose name `is_wanted` is true.
    pub(crate) fn calls(&self, is_wanted: impl Fn(&str) -> bool) -> bool {
        let mut found = false;
        self.walk(&mut |part| found |= matches!(&part.kind, ExprKind::Call { name, .. } if is_wanted(name)));
        found
    }

    /// Calls `look` with this expression and all its parts, outer parts first.
    pub fn walk<'a>(&'a self, look: &mut dyn FnMut(&'a Self)) {
        look(self);
        self.kind.each_part(&mut |part| part.walk(look));
    }
}

/// Calls `$call` with each direct part of an expression: by reference or by mutable reference, as `$kind` is.
macro_rules! for_each_part {
    ($kind:expr, $call:ident) => {
        match $kind {
            ExprKind::Null
            | ExprKind::Boolean(_)
            | ExprKind::Integer(_)
            | ExprKind::Decimal(_)
            | ExprKind::Double(_)
            | ExprKind::Text(_)
            | ExprKind::Model(_)
            | ExprKind::Interval { .. }
            | ExprKind::Column { .. } => {}
            ExprKind::Field(of, _)
            | ExprKind::Not(of)
            | ExprKind::Negate(of)
            | ExprKind::IsNull { of, .. }
            | ExprKind::Cast(of, _)
            | ExprKind::Distinct(of)
            | ExprKind::Lambda(_, of) => $call(of),
            ExprKind::Member { of: left, key: right, .. }
            | ExprKind::Index(left, right)
            | ExprKind::Binary(_, left, right) => {
                $call(left);
                $call(right);
            }
            ExprKind::Between { of, low, high, .. } => {
                $call(of);
                $call(low);
                $call(high);
            }
            ExprKind::In { of, list, .. } => {
                $call(of);
                for item in list {
                    $call(item);
                }
            }
            ExprKind::Like { of, pattern, .. } => {
                $call(of);
                $call(pattern);
            }
            ExprKind::Case { when, otherwise } => {
                for (condition, result) in when {
                    $call(condition);
                    $call(result);
                }
                if let Some(otherwise) = otherwise {
                    $call(otherwise);
                }
            }
            ExprKind::Call { arguments: parts, .. } | ExprKind::Array(parts) => {
                for part in parts {
                    $call(part);
                }
            }
            ExprKind::Map(entries) => {
                for (key, value) in entries {
                    $call(key);
                    $call(value);
                }
            }
            ExprKind::Struct(fields) => {
                for (_, value) in fields {
                    $call(value);
                }
            }
        }
    };
}

impl ExprKind {
    fn each_part<'a>(&'a self, look: &mut dyn FnMut(&'a Expr)) {
        for_each_part!(self, look);
    }

    fn each_part_mut(&mut self, change: &mut dyn FnMut(&mut Expr)) {
        for_each_part!(self, change);
    }
}

fn list<T: fmt::Display>(f: &mut fmt::Formatter<'_>, items: impl IntoIterator<Item = T>) -> fmt::Result {
    for (index, item) in items.into_iter().enumerate() {
        write!(f, "{}{item}", if index == 0 { "" } else { ", " })?;
    }
    Ok(())
}

/// The expression in SQL.
impl fmt::Display for Expr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let not = |negated: bool| if negated { " NOT" } else { "" };
        match &self.kind {
            ExprKind::Null => write!(f, "null"),
            ExprKind::Boolean(value) => write!(f, "{value}"),
            ExprKind::Integer(value) => write!(f, "{value}"),
            ExprKind::Decimal(value) => write!(f, "{value}"),
            ExprKind::Double(value) => write!(f, "{value:E}"),
            ExprKind::Model(model) => write!(f, "'{}'", model.name.replace('\'', "''")),
            ExprKind::Text(value) => write!(f, "'{}'", value.replace('\'', "''")),
            ExprKind::Column { source: Some(source), name } => write!(f, "{source}.{name}"),
            ExprKind::Column { source: None, name } => write!(f, "{name}"),
            ExprKind::Field(of, name) => write!(f, "{of}->{name}"),
            ExprKind::Index(of, index) => write!(f, "{of}[{index}]"),
            ExprKind::Not(of) => write!(f, "(NOT {of})"),
            ExprKind::Negate(of) => write!(f, "-{of}"),
            ExprKind::Binary(operator, left, right) => write!(f, "({left} {} {right})", operator.symbol()),
            ExprKind::IsNull { of, negated } => write!(f, "({of} IS{} NULL)", not(*negated)),
            ExprKind::Between { of, low, high, negated } => {
                write!(f, "({of}{} BETWEEN {low} AND {high})", not(*negated))
            }
            ExprKind::In { of, list: items, negated } => {
                write!(f, "({of}{} IN (", not(*negated))?;
                list(f, items)?;
                write!(f, "))")
            }
            ExprKind::Like { of, pattern, escape, negated } => {
                write!(f, "({of}{} LIKE {pattern}", not(*negated))?;
                escape.map_or(Ok(()), |escape| write!(f, " ESCAPE '{escape}'"))?;
                write!(f, ")")
            }
            ExprKind::Case { when, otherwise } => {
                write!(f, "(CASE")?;
                for (condition, result) in when {
                    write!(f, " WHEN {condition} THEN {result}")?;
                }
                if let Some(otherwise) = otherwise {
                    write!(f, " ELSE {otherwise}")?;
                }
                write!(f, " END)")
            }
            ExprKind::Cast(of, sql_type) => write!(f, "CAST({of} AS {sql_type})"),
            ExprKind::Call { name, arguments } => {
                write!(f, "{name}(")?;
                list(f, arguments)?;
                write!(f, ")")
            }
            ExprKind::Array(items) => {
                write!(f, "ARRAY[")?;
                list(f, items)?;
                write!(f, "]")
            }
            ExprKind::Map(entries) => {
                write!(f, "MAP(")?;
                list(f, entries.iter().map(|(key, value)| format!("{key}:={value}")))?;
                write!(f, ")")
            }
            ExprKind::Struct(fields) => {
                write!(f, "STRUCT(")?;
                list(f, fields.iter().map(|(name, value)| format!("{name}:={value}")))?;
                write!(f, ")")
            }
            ExprKind::Lambda(names, body) => write!(f, "({}) => {body}", names.join(", ")),
            ExprKind::Distinct(of) => write!(f, "DISTINCT {of}"),
            ExprKind::Interval { months: 0, milliseconds } => {
                write!(f, "INTERVAL '{milliseconds} milliseconds'")
            }
            ExprKind::Interval { months, milliseconds } => {
                write!(f, "INTERVAL '{months} months {milliseconds} milliseconds'")
            }
            ExprKind::Member { of, key, as_text } => {
                write!(f, "{of}{}{key}", if *as_text { "->>" } else { "->" })
            }
        }
    }
}
