//! Exact search for the nearest vectors.
//!
//! [`Vectors`] keeps a copy of each vector in 8 bits a number, with the length of its rounding error. For a query, that gives a
//! distance below which the real one cannot be. The caller reads the real vectors in the order of these [`Candidates`], until the
//! next bound is beyond the worst result that it keeps. So it reads few vectors, and still misses none.

mod candidates;
mod compact;
mod metric;
#[cfg(test)]
mod tests;

pub use self::candidates::Candidates;
pub use self::compact::Vectors;
pub use self::metric::{DIMENSIONS_MAX, Metric, Unfit, check};
