//! How many rows of a table are read at a time.

/// So many bytes a chunk may have: its rows wait in memory.
const BYTES_MAX: usize = 4 << 20;
/// The first chunk of a table shows how large its rows are.
const FIRST_ROWS: usize = 64;

/// Grows up to `incremental.snapshot.chunk.size`, unless the rows are large.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChunkSize {
    pub rows: usize,
    rows_max: usize,
}

impl ChunkSize {
    /// The size of a table's first chunk.
    pub const fn first(rows_max: usize) -> Self {
        let rows = if rows_max < FIRST_ROWS { rows_max } else { FIRST_ROWS };
        Self { rows, rows_max }
    }

    /// The size of the next chunk, after a read of so many rows and bytes.
    #[must_use]
    pub fn after_rows(self, rows: usize, bytes: usize) -> Self {
        bytes.checked_div(rows).map_or(self, |row_bytes| self.after(row_bytes * self.rows))
    }

    /// The size of the next chunk, after one with so many bytes.
    pub fn after(self, bytes: usize) -> Self {
        let row_bytes = (bytes / self.rows).max(1);
        let rows = (self.rows * 4).min(BYTES_MAX / row_bytes).clamp(1, self.rows_max);
        Self { rows, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_rows_come_in_full_chunks() {
        let size = ChunkSize::first(1024).after(6_400);
        assert_eq!((size.rows, size.after(25_600).rows), (256, 1024));
        assert_eq!(size.after(25_600).after(102_400).rows, 1024);
        assert_eq!(ChunkSize::first(5).after(0).rows, 5);
    }

    #[test]
    fn large_rows_come_one_by_one() {
        let size = ChunkSize::first(1024).after(64 << 20);
        assert_eq!((size.rows, size.after(100 << 20).rows), (4, 1));
    }
}
