//! The three indexes of a segment.
//!
//! An index holds only what can be rebuilt from the log. Its file is opened at first use, since most partitions of a
//! node are idle. The latest entries of an active index are kept in memory and written together.

mod block_checksums;
mod entries;
mod offset;
mod search;
#[cfg(test)]
mod tests;
mod time;
mod transaction;

pub(crate) use block_checksums::extend_crc;
pub use offset::{OffsetIndex, OffsetPosition};
pub use time::{TimeIndex, TimestampOffset};
pub use transaction::{AbortedTransaction, AbortedTransactions, TransactionIndex};
