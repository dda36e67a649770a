//! What the target of a sink has acknowledged.

use std::collections::BTreeMap;

use bytestring::ByteString;
use ottla_connect_data::SinkRecord;

use crate::SinkOffsets;

/// Up to where a sink has written each partition.
#[derive(Debug, Default)]
pub struct Progress {
    /// For each partition, the offset behind its last record that is written or refused.
    next: BTreeMap<(ByteString, i32), i64>,
}

impl Progress {
    /// Notes that all records of a batch are written or refused. Smaller offsets than before mean that the topic was deleted and
    /// created again.
    pub fn handle_done(&mut self, records: &[SinkRecord]) {
        for record in records {
            match self.next.get_mut(&record.original) {
                Some(next) => *next = record.offset + 1,
                None => _ = self.next.insert(record.original.clone(), record.offset + 1),
            }
        }
    }

    /// Forgets partitions that other tasks read now.
    pub fn forget(&mut self, partitions: &[(ByteString, i32)]) {
        self.next.retain(|partition, _| !partitions.contains(partition));
    }

    /// The offsets to commit.
    pub fn offsets(&self) -> SinkOffsets {
        self.next.iter().map(|(partition, offset)| (partition.clone(), *offset)).collect()
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::{Record, TimestampType};

    use super::*;

    fn record(offset: i64) -> SinkRecord {
        let original = ("a".into(), 0);
        SinkRecord { record: Record::default(), offset, timestamp_type: TimestampType::CreateTime, original }
    }

    #[test]
    fn offsets_follow_a_topic_that_is_created_again() {
        let mut progress = Progress::default();
        progress.handle_done(&[record(5), record(6)]);
        assert_eq!(progress.offsets(), [(("a".into(), 0), 7)]);
        progress.handle_done(&[record(0)]);
        assert_eq!(progress.offsets(), [(("a".into(), 0), 1)]);
        progress.forget(&[("a".into(), 0)]);
        assert_eq!(progress.offsets(), []);
    }
}
