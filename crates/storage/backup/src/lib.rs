//! Backups of any Kafka cluster in an object store or a folder, and their restore.
//!
//! A backup is a chain of runs. Each run adds the batches that are new, as they are, and then a [`Manifest`] with all that is needed
//! to restore the cluster as it was at that run.
//!
//! | object | content |
//! | --- | --- |
//! | `data/RUN/TOKEN-NUMBER` | a chunk: [pieces](manifest::Piece) of many partitions, end to end |
//! | `data/RUN/checkpoint-…` | how far an attempt at the run has come, until the run counts |
//! | `runs/RUN` | the manifest. It is written last, and only if no other run has written it |
//! | `erasures/ID-CHECKSUM` | an order of `ottla forget`, which a restore applies to any run |
//! | `latest` | the number of the last run, so that the loss of its manifest shows |
//!
//! Where to start:
//! - [`Backup`] reads and writes these objects.
//! - [`back_up`] makes a run, as a client that only reads.
//! - [`verify`] reads everything, and names what is damaged.
//! - [`restore::Plan`] decides where each partition ends and which transactions count, and sends the batches. The cluster takes them
//!   as those of a mirror, which `ottla restore` starts and promotes.
//! - [`rules_of`], [`bindings_of`] and [`schemas`] read what must agree between two clusters beside the topics. Mirrors use them, too.
//!
//! With keys, each object but `latest` is encrypted. No object is ever changed, except `latest`. Memory does not grow with the records or with the number of runs.

mod backup;
mod bindings;
mod erasures;
mod error;
pub mod manifest;
mod marker;
pub mod restore;
mod rules;
mod run;
pub mod schemas;
#[cfg(test)]
mod testing;
mod verify;

pub use backup::Backup;
pub use bindings::{bindings_of, store_bindings};
pub use erasures::{orders_of, store_order};
pub use error::BackupError;
pub use manifest::Manifest;
pub use rules::rules_of;
pub use run::{FinishedRun, RunOptions, back_up};
pub use verify::{Verified, verify};

/// The topic in which brokers keep the committed offsets of groups.
const OFFSETS_TOPIC: &str = "__consumer_offsets";
