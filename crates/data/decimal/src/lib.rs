//! Exact decimal numbers, without IO. Three forms share one parser, one printer and one [`twos_complement`]:
//!
//! - [`Decimal`] has 128 bits, and calculates without allocating.
//! - [`BigDecimal`] has any length, and Java's text and bytes.
//! - [`Number`] borrows a text, and compares it by value.

mod big;
mod fixed;
mod number;
mod text;
pub mod twos_complement;

pub use big::{BigDecimal, DecimalError};
pub use fixed::{Decimal, PRECISION_MAX};
pub use number::{Divisor, Number};
