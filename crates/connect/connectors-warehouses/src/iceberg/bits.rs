//! More bits than the memory holds.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

const PAGE_BYTES: usize = 512;
/// So many pages stay in memory: 8 million bits.
const SLOTS: usize = if cfg!(test) { 2 } else { 2048 };

/// Bits in a file, all clear at first.
#[derive(Debug)]
pub(super) struct Bits {
    file: File,
    /// Behind this the file has nothing.
    end: u64,
    /// A page has only one slot, given by its number.
    slots: Vec<Option<Box<Page>>>,
}

#[derive(Debug)]
struct Page {
    start: u64,
    is_changed: bool,
    bytes: [u8; PAGE_BYTES],
}

impl Bits {
    pub(super) fn new(file: File) -> Self {
        Self { file, end: 0, slots: std::iter::repeat_with(|| None).take(SLOTS).collect() }
    }

    pub(super) fn is_set(&mut self, bit: u64) -> io::Result<bool> {
        Ok(self.page(bit)?.bytes[(bit / 8) as usize % PAGE_BYTES] & 1 << (bit % 8) != 0)
    }

    pub(super) fn set(&mut self, bit: u64) -> io::Result<()> {
        let page = self.page(bit)?;
        page.bytes[(bit / 8) as usize % PAGE_BYTES] |= 1 << (bit % 8);
        page.is_changed = true;
        Ok(())
    }

    fn page(&mut self, bit: u64) -> io::Result<&mut Page> {
        let number = bit / 8 / PAGE_BYTES as u64;
        let start = number * PAGE_BYTES as u64;
        let slot = &mut self.slots[number as usize % SLOTS];
        if let Some(other) = slot.as_ref().filter(|page| page.start != start) {
            if other.is_changed {
                self.file.write_all_at(&other.bytes, other.start)?;
                self.end = self.end.max(other.start + PAGE_BYTES as u64);
            }
            *slot = None;
        }
        let page = match slot.take() {
            Some(page) => page,
            None => {
                let mut page = Box::new(Page { start, is_changed: false, bytes: [0; PAGE_BYTES] });
                if start < self.end {
                    self.file.read_exact_at(&mut page.bytes, start)?;
                }
                page
            }
        };
        Ok(slot.insert(page))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bits_outlast_their_time_in_memory() {
        let mut bits = Bits::new(tempfile::tempfile().unwrap());
        let set = [70_001, 3, 8192, 20_000, 4, 70_000];
        set.iter().for_each(|bit| bits.set(*bit).unwrap());
        let found: Vec<_> = (0..90_000).filter(|bit| bits.is_set(*bit).unwrap()).collect();
        assert_eq!(found, [3, 4, 8192, 20_000, 70_000, 70_001]);
    }
}
