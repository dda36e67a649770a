//! Fetching records.
//!
//! Nothing here does IO: [`Fetcher`] creates requests and handles responses. It reads ahead: while little is buffered of a
//! broker, the next fetch continues after the buffered records.

mod fetched;
mod fetcher;
mod session;
#[cfg(test)]
mod tests;

pub(crate) use fetched::read_all;
pub(crate) use fetcher::{ClusterNews, DECOMPRESSED_BYTES_MAX, FetchAnswer, FetchCall, Fetcher};
