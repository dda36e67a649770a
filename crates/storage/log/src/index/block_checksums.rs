//! The checksums of a file that only grows or is truncated, for a format that has none of its own.

use crc_fast::{CrcAlgorithm, Digest};

/// Continues the CRC-32C of earlier bytes, which is 0 for none.
pub(crate) fn extend_crc(crc: u32, bytes: &[u8]) -> u32 {
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc32Iscsi, u64::from(!crc));
    digest.update(bytes);
    digest.finalize() as u32
}

/// The CRC-32C of a file up to the end of each of its blocks, so that a reader can verify any one of them. The last block may be shorter.
#[derive(Debug, Default)]
pub(super) struct BlockChecksums(Vec<u32>);

impl BlockChecksums {
    /// The CRC-32C of the whole file.
    pub(super) fn total(&self) -> u32 {
        self.before(self.0.len())
    }

    /// Appends bytes to the last block, or begins the next one with them.
    pub(super) fn append(&mut self, block: usize, bytes: &[u8]) {
        let crc = extend_crc(self.total(), bytes);
        self.0.truncate(block);
        self.0.push(crc);
    }

    /// Makes `block` the last one, with only these bytes.
    pub(super) fn truncate(&mut self, block: usize, bytes: &[u8]) {
        self.0.truncate(block);
        self.append(block, bytes);
    }

    pub(super) fn matches(&self, block: usize, bytes: &[u8]) -> bool {
        self.0.get(block) == Some(&extend_crc(self.before(block), bytes))
    }

    fn before(&self, block: usize) -> u32 {
        self.0[..block].last().copied().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use ottla_record::crc32c;

    use super::*;

    #[test]
    fn each_block_is_verified_alone() {
        let mut checksums = BlockChecksums::default();
        for (block, bytes) in [(0, b"ab"), (0, b"cd"), (1, b"ef"), (1, b"gh"), (2, b"ij")] {
            checksums.append(block, bytes);
        }
        assert_eq!(checksums.total(), crc32c(b"abcdefghij"));
        assert!(checksums.matches(1, b"efgh") && !checksums.matches(1, b"efgH"));

        checksums.truncate(1, b"e");
        assert_eq!(checksums.total(), crc32c(b"abcde"));
        checksums.truncate(1, b"");
        assert_eq!(checksums.total(), crc32c(b"abcd"));
    }
}
