//! JSON's grammar, for readers that need the text of numbers or cannot afford copies.
//!
//! The crate builds no values and does no IO. Start with [`Tokenizer`]; [`members`] picks members out of an object.

mod compact;
mod error;
pub mod members;
mod tokenizer;

pub use compact::compact;
pub use error::{Problem, SyntaxError};
pub use tokenizer::{Dialect, HalfPairs, Kind, Tokenizer, escape, is_plain};
