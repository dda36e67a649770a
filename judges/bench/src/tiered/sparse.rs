//! Bytes that are mostly zeros, in little memory.

use std::iter;

const BLOCK: usize = 32;

/// Any bytes. Only blocks that have something other than zeros take memory.
#[derive(Debug, Default)]
pub(super) struct Sparse {
    len: usize,
    /// The blocks with their positions, in order.
    blocks: Vec<(usize, [u8; BLOCK])>,
}

impl Sparse {
    pub(super) fn new(bytes: &[u8]) -> Self {
        let (whole, rest) = bytes.as_chunks::<BLOCK>();
        let mut last = [0; BLOCK];
        last[..rest.len()].copy_from_slice(rest);
        let blocks = (0..).step_by(BLOCK).zip(whole.iter().copied().chain(iter::once(last)));
        Self { len: bytes.len(), blocks: blocks.filter(|(_, block)| *block != [0; BLOCK]).collect() }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Adds the bytes of `other` at the end.
    pub(super) fn append(&mut self, other: &Self) {
        self.blocks.extend(other.blocks.iter().map(|(position, block)| (self.len + position, *block)));
        self.len += other.len;
    }

    /// Fills `out` with the bytes from `start` on.
    pub(super) fn read(&self, start: usize, out: &mut [u8]) {
        out.fill(0);
        let end = start + out.len();
        let first = self.blocks.partition_point(|(position, _)| position + BLOCK <= start);
        // The last block of an appended piece may overlap the next piece with zeros, which a later block overwrites.
        for (position, block) in self.blocks[first..].iter().take_while(|(position, _)| *position < end) {
            let (from, to) = (start.max(*position), end.min(position + BLOCK));
            out[from - start..to - start].copy_from_slice(&block[from - position..to - position]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_range_of_appended_pieces_is_read_back() {
        let bytes: Vec<u8> = (0..=255).map(|byte| if byte % 70 < 9 { byte } else { 0 }).collect();
        let mut sparse = Sparse::default();
        bytes.chunks(75).for_each(|piece| sparse.append(&Sparse::new(piece)));
        assert_eq!(sparse.len(), bytes.len());
        for start in 0..bytes.len() {
            for end in start..=bytes.len() {
                let mut read = vec![1; end - start];
                sparse.read(start, &mut read);
                assert_eq!(read, bytes[start..end]);
            }
        }
    }
}
