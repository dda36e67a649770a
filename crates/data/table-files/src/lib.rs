//! Tables in files: CSV, workbooks, JSON and Parquet become JSON records, and rows become CSV, JSON lines and Parquet.
//!
//! The reader never guesses between two meanings of a cell: [`TableFile::check`] goes through the whole file, and fails
//! with the line and the option that decides. What [`TableWriter`] writes, the reader reads back equal. Neither holds
//! more than a row, or a row group of Parquet, in memory; for workbooks see [`TableFile`].
//!
//! The crate knows nothing of Kafka. Start with [`TableFile`] and [`TableWriter`]; [`ObjectTable`] finds the columns of
//! JSON objects first.

mod cell;
mod read;
mod spelling;
mod write;

#[cfg(test)]
mod tests;

pub use cell::{Cell, Column, ColumnType};
pub use read::{Progress, ReadError, ReadOptions, Record, TableFile};
pub use spelling::{DateOrder, DecimalMark};
pub use write::{Format, ObjectTable, TableWriter};
