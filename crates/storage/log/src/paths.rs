//! The names of all files and directories in a log directory. No other module spells them.

use std::fmt;
use std::path::{Path, PathBuf};

use ottla_record::Offset;

/// Leader epochs of a partition and their start offsets.
pub const LEADER_EPOCH_CHECKPOINT: &str = "leader-epoch-checkpoint";
/// Topic id of a partition's directory.
pub const PARTITION_METADATA: &str = "partition.metadata";
/// Exists if a sync of a partition's files has failed. Kafka ignores it.
pub const FAILED_SYNC: &str = "failed-sync";
/// Exists while a partition's log [lacks records](crate::log::Damage) that it once had. Kafka ignores it.
pub const MISSING_RECORDS: &str = "missing-records";
/// Lists the offsets of a partition that no replica could restore. Kafka ignores it.
pub const LOST_RECORDS: &str = "lost-records";
/// Exists once a partition's log has copied batches with a gap between them, which then does not indicate damage. Kafka ignores it.
pub const COPIED_GAPS: &str = "copied-gaps";
/// The folder in a partition's directory with damaged and truncated files. Kafka ignores it.
pub const QUARANTINE: &str = "quarantine";
/// Lists the rolled segments of a partition. It is named like a deleted snapshot for the same reason as the
/// [checkpoints](RECOVERY_CHECKPOINTS).
pub const SEGMENT_INVENTORY: &str = "09000000000000000002.snapshot.deleted";
/// The segments of a log directory at its last clean shutdown. Kafka ignores it.
pub const CLOSED_SEGMENTS: &str = "ottla-segments";
/// The name of that file from the start until each log has its own list again.
pub const LOADING_SEGMENTS: &str = "ottla-segments.loading";
/// Identifies the run of the machine in which a log directory was last opened. Kafka ignores it.
pub const LAST_RUN: &str = "ottla-last-run";
/// The [checksums of the last batches](crate::header_checksums) in a log directory. Kafka ignores it.
pub const HEADER_CHECKSUMS: &str = "ottla-last-batches";
/// The position of the scrubber in a log directory. Kafka ignores it.
pub const SCRUB_POSITION: &str = "ottla-scrub";
/// The checkpoints from which the recovery of a partition resumes.
///
/// They are named like deleted snapshots, at offsets that no log reaches. So Apache Kafka and releases that do not know them remove
/// them when they open the log, before they can truncate or rewrite it.
pub const RECOVERY_CHECKPOINTS: [&str; 2] = [LATEST_RECOVERY_CHECKPOINT, DURABLE_RECOVERY_CHECKPOINT];
/// The checkpoint that is written often, and never synced.
pub(crate) const LATEST_RECOVERY_CHECKPOINT: &str = "09000000000000000001.snapshot.deleted";
/// The checkpoint that is synced with its indexes.
pub(crate) const DURABLE_RECOVERY_CHECKPOINT: &str = "09000000000000000000.snapshot.deleted";
/// File in a partition's directory with its highest leader epoch at `ottla recover rejoin`. Apache Kafka ignores it.
pub const REJOINED: &str = "rejoined";
/// The [journal](crate::journal) of a log directory. Kafka ignores it. Another format would need another name.
pub const JOURNAL: &str = "ottla-journal";
/// Tokens of the journal are below this number.
pub(crate) const JOURNAL_TOKENS: u64 = 100_000_000_000_000_000;
const FIRST_JOURNAL_MARK: i64 = 9_100_000_000_000_000_000;
/// Identity of a log directory.
pub const META_PROPERTIES: &str = "meta.properties";
/// Locked by the process that uses the log directory.
pub const LOCK: &str = ".lock";
/// Exists if the log directory was closed cleanly.
pub const CLEAN_SHUTDOWN: &str = ".kafka_cleanshutdown";
/// Offset up to which each partition is on stable storage.
pub const RECOVERY_POINT_CHECKPOINT: &str = "recovery-point-offset-checkpoint";
/// Start offset of each partition that does not start at its first segment.
pub const LOG_START_CHECKPOINT: &str = "log-start-offset-checkpoint";
/// Each partition's high watermark.
pub const REPLICATION_CHECKPOINT: &str = "replication-offset-checkpoint";
/// First dirty offset of each cleaned partition.
pub const CLEANER_CHECKPOINT: &str = "cleaner-offset-checkpoint";

/// Longest file name, in bytes.
const NAME_LEN_MAX: usize = 255;

/// Content of a file of a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FileKind {
    /// Record batches: `.log`.
    Log,
    /// Offset to position: `.index`.
    OffsetIndex,
    /// Timestamp to offset: `.timeindex`.
    TimeIndex,
    /// Aborted transactions: `.txnindex`.
    TransactionIndex,
    /// State of the producers at an offset: `.snapshot`.
    ProducerSnapshot,
}

impl FileKind {
    const ALL: [Self; 5] =
        [Self::Log, Self::OffsetIndex, Self::TimeIndex, Self::TransactionIndex, Self::ProducerSnapshot];

    const fn suffix(self) -> &'static str {
        match self {
            Self::Log => ".log",
            Self::OffsetIndex => ".index",
            Self::TimeIndex => ".timeindex",
            Self::TransactionIndex => ".txnindex",
            Self::ProducerSnapshot => ".snapshot",
        }
    }

    /// Whether this is an index, which can be rebuilt from the log file.
    pub const fn is_index(self) -> bool {
        matches!(self, Self::OffsetIndex | Self::TimeIndex | Self::TransactionIndex)
    }
}

/// State of a file, shown by a second suffix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum FileState {
    /// In use.
    #[default]
    Live,
    /// Due to be removed: `.deleted`.
    Deleted,
    /// Being written by compaction: `.cleaned`.
    Cleaned,
    /// Compacted, and about to replace its segment: `.swap`.
    Swap,
}

impl FileState {
    const SUFFIXED: [Self; 3] = [Self::Deleted, Self::Cleaned, Self::Swap];

    const fn suffix(self) -> &'static str {
        match self {
            Self::Live => "",
            Self::Deleted => ".deleted",
            Self::Cleaned => ".cleaned",
            Self::Swap => ".swap",
        }
    }
}

/// Name of a file in a partition's directory that belongs to an offset.
///
/// Twenty digits of the offset, the file's kind, and its state: `00000000000000000042.index.deleted`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FileName {
    /// Base offset of the segment, or end offset of a snapshot.
    pub offset: Offset,
    /// Its content.
    pub kind: FileKind,
    /// Its state.
    pub state: FileState,
}

/// The empty file in a partition's directory by which the journal's entries with this token count. It is named like a deleted snapshot for
/// the same reason as the [checkpoints](RECOVERY_CHECKPOINTS).
pub(crate) const fn journal_mark(token: u64) -> FileName {
    let offset = Offset(FIRST_JOURNAL_MARK + (token % JOURNAL_TOKENS) as i64);
    FileName { offset, kind: FileKind::ProducerSnapshot, state: FileState::Deleted }
}

impl FileName {
    /// Whether it is a [`journal_mark`].
    pub(crate) fn is_journal_mark(&self) -> bool {
        let token = u64::try_from(self.offset.0.saturating_sub(FIRST_JOURNAL_MARK));
        token.is_ok_and(|token| journal_mark(token) == *self)
    }

    /// Name of a live file.
    pub const fn live(offset: Offset, kind: FileKind) -> Self {
        Self { offset, kind, state: FileState::Live }
    }

    /// Parses a name; `None` if it is not one of these files.
    pub fn parse(name: &str) -> Option<Self> {
        let (rest, state) = FileState::SUFFIXED
            .iter()
            .find_map(|state| Some((name.strip_suffix(state.suffix())?, *state)))
            .unwrap_or((name, FileState::Live));
        let (digits, kind) =
            FileKind::ALL.iter().find_map(|kind| Some((rest.strip_suffix(kind.suffix())?, *kind)))?;
        let all_digits = digits.len() == 20 && digits.bytes().all(|b| b.is_ascii_digit());
        let offset = digits.parse().ok().filter(|_| all_digits)?;
        Some(Self { offset: Offset(offset), kind, state })
    }

    /// The file of this name in `dir`.
    pub fn in_dir(&self, dir: &Path) -> PathBuf {
        dir.join(self.to_string())
    }
}

impl fmt::Display for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:020}{}{}", self.offset.0, self.kind.suffix(), self.state.suffix())
    }
}

/// A partition by its topic's name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// Name of the topic.
    pub topic: String,
    /// Number of the partition.
    pub partition: i32,
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// State of a partition's directory, shown by a suffix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PartitionDirState {
    /// In use: `topic-0`.
    Live,
    /// Its topic was deleted: `topic-0.<id>-delete`.
    Delete,
    /// The cluster does not know the partition: `topic-0.<id>-stray`.
    Stray,
    /// A copy that will replace the log in another log directory: `topic-0.<id>-future`.
    Future,
}

impl PartitionDirState {
    const SUFFIXED: [Self; 3] = [Self::Delete, Self::Stray, Self::Future];

    const fn suffix(self) -> &'static str {
        match self {
            Self::Live => "",
            Self::Delete => "-delete",
            Self::Stray => "-stray",
            Self::Future => "-future",
        }
    }
}

/// Name of a partition's directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionDir {
    /// The partition. The topic of a deleted or stray directory may be shortened to fit the file system's limit.
    pub partition: TopicPartition,
    /// Its state.
    pub state: PartitionDirState,
}

impl PartitionDir {
    /// Parses the name of a directory; `None` if it is no partition's.
    pub fn parse(name: &str) -> Option<Self> {
        let marked = PartitionDirState::SUFFIXED
            .iter()
            .find_map(|state| Some((name.strip_suffix(state.suffix())?, *state)));
        let (name, state) = match marked {
            Some((rest, state)) => (without_unique_id(rest)?, state),
            None => (name, PartitionDirState::Live),
        };
        let (topic, partition) = name.rsplit_once('-')?;
        let partition = partition.parse().ok()?;
        if topic.is_empty() {
            return None;
        }
        Some(Self { partition: TopicPartition { topic: topic.to_owned(), partition }, state })
    }
}

/// Removes `.<id>`, where the id is not empty and has no blank.
fn without_unique_id(name: &str) -> Option<&str> {
    let (rest, id) = name.rsplit_once('.')?;
    let well_formed = !id.is_empty() && !name.contains(char::is_whitespace);
    well_formed.then_some(rest)
}

/// Name of a partition's directory in another state than in use. `unique` must be random for each rename.
///
/// The topic is shortened in deleted and stray names so that the name has at most 255 bytes. It is not in future names,
/// since they must be parsed back.
pub fn partition_dir_name(partition: &TopicPartition, state: PartitionDirState, unique: u128) -> String {
    if state == PartitionDirState::Live {
        return partition.to_string();
    }
    let rest = format!("-{}.{unique:032x}{}", partition.partition, state.suffix());
    let topic = &partition.topic;
    let topic = match state {
        PartitionDirState::Future => topic,
        _ => &topic[..topic.floor_char_boundary(NAME_LEN_MAX - rest.len())],
    };
    format!("{topic}{rest}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_round_trip() {
        for kind in FileKind::ALL {
            for state in [FileState::Live, FileState::Deleted, FileState::Cleaned, FileState::Swap] {
                for offset in [0, 42, i64::MAX] {
                    let name = FileName { offset: Offset(offset), kind, state };
                    assert_eq!(FileName::parse(&name.to_string()), Some(name));
                }
            }
        }
        let name = FileName { offset: Offset(42), kind: FileKind::OffsetIndex, state: FileState::Deleted };
        assert_eq!(name.to_string(), "00000000000000000042.index.deleted");
    }

    #[test]
    fn other_names_are_rejected() {
        for name in [
            "",
            ".log",
            "42.log",
            "00000000000000000042",
            "00000000000000000042.logs",
            "0000000000000000004x.log",
            "-0000000000000000042.log",
            "99999999999999999999.log",
            "00000000000000000042.log.swap.deleted",
            "00000000000000000042-0000000001.checkpoint",
            "leader-epoch-checkpoint",
        ] {
            assert_eq!(FileName::parse(name), None, "{name}");
        }
    }

    fn parsed(name: &str) -> Option<(String, i32, PartitionDirState)> {
        PartitionDir::parse(name).map(|dir| (dir.partition.topic, dir.partition.partition, dir.state))
    }

    #[test]
    fn partition_directories_are_parsed() {
        let check = |name, topic: &str, partition, state| {
            assert_eq!(parsed(name), Some((topic.to_owned(), partition, state)), "{name}");
        };
        check("a-0", "a", 0, PartitionDirState::Live);
        check("a.b-c-12", "a.b-c", 12, PartitionDirState::Live);
        check("a-0.beef-delete", "a", 0, PartitionDirState::Delete);
        check("a.b-3.beef-stray", "a.b", 3, PartitionDirState::Stray);
        check("__consumer_offsets-49.beef-future", "__consumer_offsets", 49, PartitionDirState::Future);
        for name in [
            "a",
            "-0",
            "a-",
            "a-x",
            "a-0-delete",
            "a-0.-delete",
            "a-0. -delete",
            "remote-log-index-cache",
            "",
        ] {
            assert_eq!(parsed(name), None, "{name}");
        }
    }

    #[test]
    fn long_topics_are_shortened_in_directory_names() {
        let long = TopicPartition { topic: "t".repeat(249), partition: 1234 };
        let unique = 0xbeef;
        let delete = partition_dir_name(&long, PartitionDirState::Delete, unique);
        assert_eq!(delete.len(), 255);
        assert!(delete.ends_with("-1234.0000000000000000000000000000beef-delete"));
        assert_eq!(partition_dir_name(&long, PartitionDirState::Stray, unique).len(), 255);
        let future = partition_dir_name(&long, PartitionDirState::Future, unique);
        assert_eq!(PartitionDir::parse(&future).map(|dir| dir.partition), Some(long.clone()));
        assert_eq!(partition_dir_name(&long, PartitionDirState::Live, unique), long.to_string());
    }
}
