//! The four codecs in Kafka's formats.
//!
//! Kafka and this module can read each other's streams, though the compressed bytes may differ. Sizes in a stream are
//! never trusted: the buffer grows with the actual output, up to the limit of the [`Decompressor`].

mod codec;
mod compressor;
mod decode;
mod decompressor;
mod gzip;
mod lz4;
mod output;
mod snappy;
mod stream;
mod zstandard;

pub use codec::{Codec, Compression, InvalidLevel, UnknownCodec, UnknownCodecName};
pub use compressor::{CompressError, Compressor};
pub(crate) use decompressor::Chunks;
pub use decompressor::{DecompressError, Decompressor};
