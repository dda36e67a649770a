//! LZ4 frames in Kafka's format.
//!
//! A frame has the magic `04 22 4d 18`, flags, a block descriptor, the content size if the flags say so, and a checksum
//! of these three. Then come the blocks. Each has its length (the high bit is set if it is not compressed), its data,
//! and a checksum if the flags say so. A length of 0 ends the frame. Numbers are little-endian. Blocks must be
//! independent. We write blocks of 64 KiB, without content size and without checksums except that of the header.

use lz4_flex::block::{CompressTable, compress_into_with_table, decompress_into, get_maximum_output_size};
use twox_hash::XxHash32;

use super::decode::{Decode, Step};
use super::output::{Failure, Output};

const MAGIC: [u8; 4] = [0x04, 0x22, 0x4d, 0x18];
const STORED_BIT: u32 = 0x8000_0000;

const VERSION_BITS: u8 = 0xc0;
const VERSION_1: u8 = 0x40;
const INDEPENDENT_BLOCKS: u8 = 0x20;
const BLOCK_CHECKSUM: u8 = 0x10;
const CONTENT_SIZE: u8 = 0x08;
const CONTENT_CHECKSUM: u8 = 0x04;
const RESERVED_FLAGS: u8 = 0x03;

/// Block descriptor for blocks of 64 KiB.
const BLOCKS_OF_64_KIB: u8 = 0x40;
const BLOCK_SIZE: usize = 64 * 1024;
/// Maximum expansion: a length byte of 255 adds 255 bytes.
const MAX_EXPANSION: usize = 255;

/// How the checksum of the frame header is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HeaderChecksum {
    Verified,
    /// Producers of magic 0 included too many bytes in it.
    Ignored,
}

#[derive(Clone, Copy, Debug)]
struct Frame {
    block_size_max: usize,
    has_block_checksums: bool,
    has_content_checksum: bool,
}

/// An LZ4 frame.
#[derive(Debug)]
pub(super) struct Lz4Stream<'a> {
    checksum: HeaderChecksum,
    frame: Option<Frame>,
    rest: &'a [u8],
}

impl<'a> Lz4Stream<'a> {
    pub(super) const fn new(checksum: HeaderChecksum, input: &'a [u8]) -> Self {
        Self { checksum, frame: None, rest: input }
    }

    fn take(&mut self, size: usize) -> Result<&'a [u8], Failure> {
        let (taken, rest) = self.rest.split_at_checked(size).ok_or(Failure::Truncated)?;
        self.rest = rest;
        Ok(taken)
    }

    fn take_u32(&mut self) -> Result<u32, Failure> {
        let (taken, rest) = self.rest.split_first_chunk().ok_or(Failure::Truncated)?;
        self.rest = rest;
        Ok(u32::from_le_bytes(*taken))
    }

    /// Kafka requires the content checksum but does not check it. Bytes after the frame are ignored.
    fn end(&mut self, frame: Frame) -> Result<Step, Failure> {
        if frame.has_content_checksum {
            self.take_u32()?;
        }
        Ok(Step::End)
    }
}

impl Decode for Lz4Stream<'_> {
    fn step(&mut self, output: &mut Output<'_>) -> Result<Step, Failure> {
        let Some(frame) = self.frame else {
            let (frame, rest) = read_header(self.rest, self.checksum)?;
            (self.frame, self.rest) = (Some(frame), rest);
            return Ok(Step::More);
        };
        let length = self.take_u32()?;
        let size = (length & !STORED_BIT) as usize;
        if size == 0 {
            return self.end(frame);
        }
        if size > frame.block_size_max {
            return Err(Failure::Corrupt("a block is larger than the frame allows"));
        }
        let block = self.take(size)?;
        if frame.has_block_checksums && self.take_u32()? != XxHash32::oneshot(0, block) {
            return Err(Failure::Corrupt("a block does not match its checksum"));
        }
        if length & STORED_BIT == 0 {
            read_block(block, frame.block_size_max, output)?;
        } else {
            output.append(block)?;
        }
        Ok(Step::More)
    }
}

fn read_block(block: &[u8], block_size_max: usize, output: &mut Output<'_>) -> Result<(), Failure> {
    let most = block_size_max.min(block.len().saturating_mul(MAX_EXPANSION));
    let is_cut = output.is_cut(most);
    let room = output.room(most);
    // The reference library, which Kafka uses too, is the faster one. The other tells why a block fails.
    let size = i32::try_from(room.len()).unwrap_or(i32::MAX);
    match lz4::block::decompress_to_buffer(block, Some(size), room).or_else(|_| decompress_into(block, room))
    {
        Ok(written) => output.advance(written),
        Err(lz4_flex::block::DecompressError::OutputTooSmall { .. }) if is_cut => Err(Failure::TooLarge),
        Err(_) => Err(Failure::Corrupt("a block is invalid")),
    }
}

fn read_header(input: &[u8], checksum: HeaderChecksum) -> Result<(Frame, &[u8]), Failure> {
    let (magic, descriptor) = input.split_first_chunk::<4>().ok_or(Failure::Truncated)?;
    if *magic != MAGIC {
        return Err(Failure::Corrupt("its lz4 frame magic number is wrong"));
    }
    let [flags, block] = *descriptor.first_chunk::<2>().ok_or(Failure::Truncated)?;
    if flags & VERSION_BITS != VERSION_1 || flags & RESERVED_FLAGS != 0 {
        return Err(Failure::Corrupt("its version or flags are unknown"));
    }
    if flags & INDEPENDENT_BLOCKS == 0 {
        return Err(Failure::Corrupt("dependent blocks are not supported"));
    }
    let size_exponent = block >> 4;
    if block & 0x0f != 0 || !(4..=7).contains(&size_exponent) {
        return Err(Failure::Corrupt("its block size is unknown"));
    }
    let size = if flags & CONTENT_SIZE == 0 { 2 } else { 10 };
    let (descriptor, rest) = descriptor.split_at_checked(size).ok_or(Failure::Truncated)?;
    let (stored, rest) = rest.split_first().ok_or(Failure::Truncated)?;
    if checksum == HeaderChecksum::Verified && *stored != header_checksum(descriptor) {
        return Err(Failure::Corrupt("its header does not match its checksum"));
    }
    let frame = Frame {
        block_size_max: 1 << (2 * size_exponent + 8),
        has_block_checksums: flags & BLOCK_CHECKSUM != 0,
        has_content_checksum: flags & CONTENT_CHECKSUM != 0,
    };
    Ok((frame, rest))
}

fn header_checksum(descriptor: &[u8]) -> u8 {
    (XxHash32::oneshot(0, descriptor) >> 8) as u8
}

pub(super) struct Lz4Encoder {
    table: CompressTable,
}

impl Lz4Encoder {
    pub(super) fn new() -> Self {
        Self { table: CompressTable::large() }
    }

    pub(super) fn compress(&mut self, input: &[u8], output: &mut Vec<u8>) {
        let descriptor = [VERSION_1 | INDEPENDENT_BLOCKS, BLOCKS_OF_64_KIB];
        output.extend_from_slice(&MAGIC);
        output.extend_from_slice(&descriptor);
        output.push(header_checksum(&descriptor));
        for block in input.chunks(BLOCK_SIZE) {
            self.block(block, output);
        }
        output.extend_from_slice(&[0; 4]);
    }

    fn block(&mut self, block: &[u8], output: &mut Vec<u8>) {
        let length_at = output.len();
        let block_at = length_at + 4;
        output.resize(block_at + get_maximum_output_size(block.len()), 0);
        let written = compress_into_with_table(block, &mut output[block_at..], &mut self.table);
        let written = written.expect("a block fits the room that the library asks for");
        let length = if written < block.len() {
            output.truncate(block_at + written);
            written as u32
        } else {
            output.truncate(block_at);
            output.extend_from_slice(block);
            block.len() as u32 | STORED_BIT
        };
        output[length_at..block_at].copy_from_slice(&length.to_le_bytes());
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(block: &[u8], mut space: Vec<u8>) -> Result<Vec<u8>, Failure> {
        let mut output = Output::new(&mut space, BLOCK_SIZE);
        read_block(block, BLOCK_SIZE, &mut output)?;
        Ok(output.finish().to_vec())
    }

    proptest! {
        #[test]
        fn damaged_block_reads_as_with_either_library(
            text in proptest::collection::vec(0_u8..4, 1..2000),
            damage in proptest::collection::vec(any::<(prop::sample::Index, u8)>(), 0..3),
        ) {
            let mut block = lz4_flex::block::compress(&text);
            for (at, byte) in damage {
                *at.get_mut(&mut block) = byte;
            }
            let found = read(&block, Vec::new());
            if let Ok(expected) = lz4_flex::block::decompress(&block, BLOCK_SIZE) {
                prop_assert_eq!(&found, &Ok(expected));
            }
            prop_assert_eq!(found, read(&block, vec![0xff; BLOCK_SIZE]), "bytes of an earlier batch must not show");
        }
    }

    #[test]
    fn match_at_distance_0_shows_no_earlier_bytes() {
        let block = [&[0x1f, b'a', 0, 0, 200, 0xf0, 85][..], &[b'b'; 100]].concat();
        assert_eq!(read(&block, vec![0xff; BLOCK_SIZE]), read(&block, Vec::new()));
    }
}
