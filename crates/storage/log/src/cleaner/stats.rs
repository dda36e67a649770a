//! Counters of a cleaning.

/// What cleaning one log read and wrote.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct CleanStats {
    /// Bytes of batches that were read to decide which records to keep.
    pub bytes_read: u64,
    /// Bytes of batches that were kept.
    pub bytes_written: u64,
    /// Records among those read.
    pub messages_read: u64,
    /// Records among those kept.
    pub messages_written: u64,
    /// Records without a key, which were dropped.
    pub invalid_messages_read: u64,
    /// Segments that were cleaned.
    pub segments_read: u64,
    /// Segments that took their place.
    pub segments_written: u64,
    /// Entries of the map divided by the entries that its memory can hold.
    pub buffer_utilization: f64,
}
