//! Why a file or a row is refused.

/// Why a file or a row is refused. The text gives cause and remedy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The file is of another format.
    #[error("the file is {found}, not an ONNX model; {remedy}")]
    Format {
        /// What the file seems to be.
        found: &'static str,
        /// How to get a model.
        remedy: &'static str,
    },
    /// The file breaks a rule of ONNX.
    #[error("the model is damaged: {0}; export it again and copy the whole file")]
    Damaged(String),
    /// The file uses a part of ONNX that this crate lacks.
    #[error("{what} is not supported; {remedy}")]
    Unsupported {
        /// The operator, attribute, opset or type.
        what: String,
        /// How to do without.
        remedy: &'static str,
    },
    /// The model exceeds a limit.
    #[error(
        "the model exceeds the limit of {limit} {unit}; train a smaller one, or call it on a model server"
    )]
    TooLarge {
        /// The most that is allowed.
        limit: usize,
        /// What the limit counts.
        unit: &'static str,
    },
    /// The row does not fit the model. Other rows may.
    #[error("{0}")]
    Row(String),
}

pub(crate) type Result<T> = std::result::Result<T, Error>;

impl Error {
    pub(crate) fn unsupported(what: impl Into<String>) -> Self {
        let remedy = "export the model without it, or call the model on a model server";
        Self::Unsupported { what: what.into(), remedy }
    }

    /// Says in which operator, input or tensor the cause lies.
    pub(crate) fn within(self, place: &str) -> Self {
        match self {
            Self::Damaged(cause) => Self::Damaged(format!("{cause} in {place}")),
            Self::Unsupported { what, remedy } => {
                Self::Unsupported { what: format!("{what} in {place}"), remedy }
            }
            Self::Format { .. } | Self::TooLarge { .. } | Self::Row(_) => self,
        }
    }
}

macro_rules! damaged {
    ($($cause:tt)*) => { $crate::Error::Damaged(format!($($cause)*)) };
}

/// Returns [`Error::Damaged`] unless the condition holds.
macro_rules! require {
    ($condition:expr, $($cause:tt)*) => {
        if !$condition {
            return Err($crate::error::damaged!($($cause)*));
        }
    };
}

pub(crate) use {damaged, require};
