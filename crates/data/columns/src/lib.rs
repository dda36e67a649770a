//! Guesses the types of columns from JSON values, for streaming SQL, queries, files and sinks.
//!
//! A guessed type holds every value that was seen, with all its digits. The crate converts no values and does no IO.
//! Start with [`Shape`]; [`IsoTime`] reads the texts that it takes for times.

mod mixture;
mod numbers;
mod shape;
mod time;

pub use mixture::Mixture;
pub use numbers::{NumberType, Numbers, OPEN_SCALE};
pub use shape::{FIELDS_MAX, Shape};
pub use time::{IsoTime, time_of_day};
