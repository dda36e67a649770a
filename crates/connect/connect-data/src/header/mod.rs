//! `SimpleHeaderConverter`: values as text whose type can be guessed when it is read.

mod parse;
mod tokens;
mod write;

pub use parse::parse_header;
pub use write::header_text;
