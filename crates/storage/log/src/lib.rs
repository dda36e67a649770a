//! The log of one partition, and the logs of one log directory.
//!
//! A partition is a directory of segments; a segment is a log file and three indexes. The crate appends and reads
//! batches, and recovers them after a crash. It knows bytes and offsets only: it opens no sockets, reads no clock,
//! accesses files only through [`ottla_io::Disk`], and starts threads only to load, checkpoint and close log directories.
//!
//! Start at [`log::Log`], the log of a partition. [`manager`] holds all logs of a log directory, and its
//! [`journal`] flushes many of them at once. [`cleaner`] compacts a log or erases records, [`repair`] restores damaged ones, and [`copy`] copies one to another disk. Their parts are [`segment::Segment`], the files of one segment;
//! [`producer_state`], what a log knows of its producers; [`leader_epoch`] and [`checkpoint`], the small files beside
//! the segments; [`validate`], the checks of a leader on a batch; and [`paths`], the names of all files.
//! `judges/sim/src/log` and `judges/sim/src/compaction` crash this crate on a simulated disk.

pub mod checkpoint;
pub mod clean_shutdown;
pub mod cleaner;
pub mod config;
pub mod copy;
pub mod error;
mod failed_sync;
pub mod header_checksums;
pub mod index;
pub mod journal;
pub mod leader_epoch;
pub mod log;
pub mod manager;
pub mod meta_properties;
pub mod offsets;
pub mod partition_metadata;
pub mod paths;
mod place;
pub mod producer_state;
pub mod repair;
pub mod segment;
#[cfg(test)]
mod testing;
pub mod validate;

pub use place::Place;
