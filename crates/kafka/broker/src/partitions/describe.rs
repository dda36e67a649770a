//! Descriptions of the log directories, for DescribeLogDirs.

use ottla_io::DiskSpace;
use ottla_log::manager::{LogHandle, LogKind, lock};
use ottla_log::paths::TopicPartition;

use super::Partitions;
use super::directory::Directory;

/// One log of a directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogDescription {
    /// Its partition.
    pub partition: TopicPartition,
    /// Its size in bytes.
    pub size: u64,
    /// How many records a copy is behind the log that it will replace, or the log behind the high watermark. -1 if the
    /// partition is not in use.
    pub offset_lag: i64,
    /// Whether it is the copy of a log that is moving here from another directory.
    pub is_future: bool,
}

/// The description of a log directory.
#[derive(Debug)]
pub struct DirectoryDescription {
    /// The space of its volume; `None` if it is unknown.
    pub space: Option<DiskSpace>,
    /// Its logs.
    pub logs: Vec<LogDescription>,
}

impl Partitions {
    /// Describes a log directory; `None` if it is offline. Blocks while its set of logs is being changed.
    pub fn describe(&self, directory: &Directory) -> Option<DirectoryDescription> {
        if !directory.is_online() {
            return None;
        }
        let space = self.disk.space(directory.path()).ok();
        let mut logs: Vec<LogDescription> = {
            let guard = directory.manager();
            let manager = guard.as_ref()?;
            let described = |(partition, handle): (&TopicPartition, &LogHandle), is_future| {
                let log = lock(handle);
                let (partition, size, end) = (partition.clone(), log.size(), log.log_end_offset());
                LogDescription { partition, size, offset_lag: end.0, is_future }
            };
            let current = manager.logs(LogKind::Current).map(|log| described(log, false));
            current.chain(manager.logs(LogKind::Future).map(|log| described(log, true))).collect()
        };
        for log in &mut logs {
            log.offset_lag = self.lag(log, log.offset_lag);
        }
        Some(DirectoryDescription { space, logs })
    }

    /// How many records a log with this end offset is behind; -1 if unknown.
    fn lag(&self, log: &LogDescription, end: i64) -> i64 {
        let Ok(partition) = self.partition(&log.partition.topic, log.partition.partition) else { return -1 };
        partition.with_log(|current| match log.is_future {
            true => current.log_end_offset().0 - end,
            false => (current.high_watermark().0 - end).max(0),
        })
    }
}
