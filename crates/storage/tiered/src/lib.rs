//! Tiered storage (KIP-405): older segments of a log lie in a store of objects.
//!
//! The crate has no sockets, threads or clock. Its steps run on a [`Tier`], which the broker and the simulator implement. It writes
//! Kafka's records to [`METADATA_TOPIC`], and the objects of Aiven's plugin. Five rules hold throughout:
//!
//! 1. The metadata topic says what exists. No decision comes from listing a bucket, which two clusters may share.
//! 2. A segment's record is written before its first object, and its last record after the objects are gone.
//! 3. A segment leaves the disk only when a finished copy has its records.
//! 4. Only the log start offset makes an offset out of range. All else is an error that clients retry.
//! 5. The code that reads local segments reads remote ones, too.
//!
//! Start at [`Catalog`], which the records build, and [`Lineage`], which finds the segments of one log in it. [`Copier`],
//! [`expire`] and [`erase()`] are a leader's work. [`Cache`] reads.

mod cache;
mod catalog;
mod check;
mod copy;
mod delete;
mod erase;
mod layout;
mod lineage;
mod manifest;
pub mod recovery;
pub mod report;
mod segment;
mod tier;

pub use cache::{Cache, CacheCounts, CacheOptions, Download, RemoteRead, RemoteRecords, Unavailable};
pub use catalog::{Catalog, Segments};
pub use copy::{Copier, LogParts};
pub use delete::{Expired, expire, sweep_deleted_topic};
pub use erase::{ErasureView, contains, copies_to_erase, erase};
pub use layout::{CustomField, Format, Layout};
pub use lineage::{Lineage, LogView, Span, note_copies};
pub use segment::{METADATA_TOPIC, PartitionId, RemoteSegment, SegmentState};
pub use tier::{Objects, Tier, TierError, TierSettings};
