//! Reads of records within the process.

use std::sync::{Arc, Weak};

use ottla_log::log::FetchIsolation;
use ottla_record::Offset;

use super::read::{Found, Read, Reader};
use crate::broker::Broker;

/// Limit of one read in bytes, unless the first batch is larger. It fits the processor's cache.
const READ_BYTES: u32 = 512 << 10;

/// Reads partitions that this node leads, without network and quotas. It does not check whether the user may read a
/// topic.
#[derive(Debug, Clone)]
pub struct LocalLogs(Weak<Broker>);

impl LocalLogs {
    /// The logs of a node, as long as it runs.
    pub fn new(broker: &Arc<Broker>) -> Self {
        Self(Arc::downgrade(broker))
    }

    /// Reads batches into the front of `buffer`, which grows as needed, starting with the one that contains `offset`.
    /// The last one may be incomplete. Returns the number of bytes: 0 at the high watermark. Returns `None` if the node
    /// does not lead the partition or cannot read it. Blocks for as long as the disk takes.
    pub fn read(&self, topic: &str, partition: i32, offset: Offset, buffer: &mut Vec<u8>) -> Option<usize> {
        let broker = self.0.upgrade()?;
        let read = Read {
            reader: Reader::OfLeader,
            offset,
            bytes_max: READ_BYTES,
            min_one_message: true,
            isolation: FetchIsolation::HighWatermark,
            current_leader_epoch: None,
            last_fetched_epoch: None,
        };
        let read = broker.partitions.partition(topic, partition).ok()?.read(&read).ok()?;
        let Found::Records { read, .. } = read.found else { return None };
        let Some(slice) = read.slice else { return Some(0) };
        let len = slice.len as usize;
        if buffer.len() < len {
            buffer.resize(len, 0);
        }
        slice.file.read_exact_at(&mut buffer[..len], slice.position.into()).ok()?;
        Some(len)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Rig, TOPIC, batch};

    #[test]
    fn read_ends_at_high_watermark() {
        let rig = Rig::new();
        rig.create_topic(1);
        rig.append(0, 3);
        rig.append(0, 2);
        let logs = LocalLogs::new(&rig.broker);
        let mut buffer = Vec::new();
        let mut read = |offset| logs.read(TOPIC, 0, Offset(offset), &mut buffer);
        assert_eq!(read(0), Some(batch(3).len() + batch(2).len()));
        assert_eq!((read(4), read(5)), (Some(batch(2).len()), Some(0)));
        assert_eq!((read(6), logs.read(TOPIC, 1, Offset(0), &mut Vec::new())), (None, None));
        drop(rig);
        assert_eq!(logs.read(TOPIC, 0, Offset(0), &mut buffer), None);
    }
}
