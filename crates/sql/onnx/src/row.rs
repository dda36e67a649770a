//! What goes into a model and what comes out.

use std::fmt;

/// One scalar that a row needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Feature {
    /// The input's name, with an index from 0 if the input has several scalars: `amount`, `X[2]`.
    pub name: String,
    /// What the model takes there.
    pub kind: Kind,
}

/// The type of a scalar.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A number of 32 or 64 bits with a fraction.
    Float,
    /// A whole number.
    Integer,
    /// A string.
    Text,
    /// True or false.
    Boolean,
}

/// One result of a model.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Output {
    /// The name in the file.
    pub name: String,
    /// The type of its values.
    pub kind: Kind,
    /// How many values it has for a row.
    pub shape: Shape,
}

/// The form of an output for one row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// One value, such as a label.
    Scalar,
    /// Several values.
    List,
    /// A score for each class label, from `ZipMap`.
    Map,
}

/// A scalar of a row or of a prediction.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// A missing value: NaN for a [`Kind::Float`], an error for other features. No prediction has it.
    Null,
    /// A number with a fraction.
    Float(f64),
    /// A whole number. A [`Kind::Float`] takes it too.
    Integer(i64),
    /// A string.
    Text(String),
    /// True or false.
    Boolean(bool),
}

/// What one output gives for one row, in the output's [`Shape`].
#[derive(Debug, Clone, PartialEq)]
pub enum Prediction {
    /// One value.
    Scalar(Value),
    /// Several values.
    List(Vec<Value>),
    /// Class labels with their scores, in the file's order.
    Map(Vec<(String, f64)>),
}

impl fmt::Display for Kind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Float => "a number",
            Self::Integer => "an integer",
            Self::Text => "text",
            Self::Boolean => "a boolean",
        })
    }
}
