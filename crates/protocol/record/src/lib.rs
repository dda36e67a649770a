//! Record batches in Kafka's format for network and disk, byte for byte.
//!
//! The crate reads batches of magic 2 and legacy messages of magic 0 and 1, checks them, changes the fields that a
//! leader sets, builds new batches and control batches, and compresses and decompresses records.
//!
//! It never accesses files, sockets, clocks or threads; never trusts a length or count before the bytes are there;
//! never panics on any input; and never allocates to read or change an uncompressed batch. Which batches a leader
//! accepts is decided in `ottla-log`, and most control records are defined in `ottla-wire`.
//!
//! Start with [`Batches`] and [`Batch`] to read, [`BatchMut`] to patch, [`BatchBuilder`] to write.

mod attributes;
mod batch;
mod batches;
mod builder;
mod bytes;
mod compression;
mod control;
mod crc;
mod error;
#[cfg(test)]
mod golden;
mod header;
mod ids;
mod legacy;
mod now;
mod patch;
mod record;
mod records;
mod sequence;
mod skim;
mod survey;
mod varint;

pub use attributes::{Attributes, TimestampType};
pub use batch::Batch;
pub use batches::{Batches, BatchesError, BatchesMut};
pub use builder::{AppendError, BatchBuilder, BatchSettings, BuildError, NewRecord, write_empty_batch};
pub use compression::{
    Codec, CompressError, Compression, Compressor, DecompressError, Decompressor, InvalidLevel, UnknownCodec,
    UnknownCodecName,
};
pub use control::{
    ControlRecordType, EndTxnMarker, InvalidControlRecord, MarkerSettings, TransactionResult, control_record,
};
pub use crc::{crc32, crc32c};
pub use error::{BatchError, CrcMismatch, Field, InvalidRecord, RecordDefect, RecordsError};
pub use header::{
    BatchHeader, BatchPrefix, HEADER_SIZE, LEGACY_V0_OVERHEAD, LEGACY_V1_OVERHEAD, LOG_OVERHEAD, Magic,
    NO_PRODUCER_EPOCH, NO_SEQUENCE, PREFIX_SIZE,
};
pub use ids::{LeaderEpoch, Offset, ProducerId, Timestamp};
pub use now::Now;
pub use patch::BatchMut;
pub use record::{Header, Headers, HeadersIter, Record};
pub use records::Records;
pub use sequence::{decrement_sequence, increment_sequence};
pub use skim::{RecordSummary, Skim};
pub use survey::RecordsSurvey;
