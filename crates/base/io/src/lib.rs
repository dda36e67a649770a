//! Disk and clock: traits, the machine's own, and simulated ones.
//!
//! All access to files and to the time goes through [`Disk`] or [`Clock`], so that the same code runs on the machine's
//! own and on simulated ones. This crate never depends on Kafka's formats, and never retries, caches or hides a failure
//! of the machine.
//!
//! Start with [`Disk`]. [`RealDisk`] is the machine's file system; [`MemoryDisk`] is in memory and ends with its process;
//! [`sim::SimDisk`] is in memory, too, and loses power, fills up and fails on request.

mod backoff;
mod clock;
mod disk;
mod image;
mod memory;
mod real;
pub mod sim;
mod writeback;

pub use backoff::Backoff;
pub use clock::{Clock, SystemClock, now_ms};
pub use disk::{DirEntry, Disk, DiskFile, DiskLock, DiskSpace, EntryKind, OpenMode, is_out_of_files};
pub use memory::MemoryDisk;
pub use real::RealDisk;
