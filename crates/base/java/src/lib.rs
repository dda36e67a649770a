//! Text files ([`text`]) and Java's `.properties` files, such as Kafka's `server.properties` and
//! `meta.properties`. Properties are read like `Properties.load` and written like `Properties.store`.
//!
//! It also has what Kafka's bytes and texts owe to Java's library: the order of its hash maps
//! ([`order`]), its text of dates ([`date`]), of UUIDs ([`uuid`]) and of floating-point numbers ([`number`]), its
//! date patterns ([`SimpleDateFormat`]) and regular expressions ([`regex`]), and the way in which Jackson
//! writes text as JSON ([`json`]).
//!
//! The crate never opens files (it reads and writes bytes) or interprets keys.
//!
//! Start with [`text::decode`] for text files, [`Properties::parse`] to read properties, and [`Writer`] to
//! write them.

pub mod date;
pub mod duration;
pub mod json;
mod lines;
pub mod number;
pub mod order;
mod parse;
pub mod pattern;
pub mod regex;
mod simple_date_format;
pub mod text;
pub mod uuid;
mod write;

pub use parse::{Entry, Misread, ParseError, Problem, Properties};
pub use simple_date_format::SimpleDateFormat;
pub use write::Writer;
