//! Fetching records.
//!
//! [`Fetcher`] does no IO: it creates requests and handles responses. It reads ahead: while little is buffered of a
//! broker, the next fetch continues after the buffered records. A consumer of [`SharedReads`] leaves both to that layer.

mod fetched;
mod fetcher;
mod session;
mod shared;
#[cfg(test)]
mod tests;

pub(crate) use fetched::read_all;
pub(crate) use fetcher::{ClusterNews, DECOMPRESSED_BYTES_MAX, FetchAnswer, FetchCall, Fetcher};
pub use shared::{
    MemoryAccount, MemoryCharge, MemoryGate, ReadUsage, ReaderKind, ReaderOptions, ServiceUsage, SharedReads,
    Sharing,
};
