//! What the runtime asks of a connector that is built in.

use std::fmt::Debug;
use std::pin::Pin;
use std::sync::Arc;

use bytestring::ByteString;
use ottla_connect_data::topics::Settings;
use ottla_connect_data::{Bytes, SinkRecord, SourceOffset, SourceRecord};

use crate::{Batches, ConnectorClass, Deliveries, TableCopies, TaskError, Trouble, Warnings};

/// The outcome of work that may wait for another system.
pub type Work<'a, T> = Pin<Box<dyn Future<Output = Result<T, TaskError>> + Send + 'a>>;

/// Where each partition of a topic is done: the offset of the next record to read.
pub type SinkOffsets = Vec<((ByteString, i32), i64)>;

/// A connector that is built in.
#[derive(Debug, Clone, Copy)]
pub struct BuiltIn {
    /// Its class, with its settings.
    pub class: ConnectorClass,
    /// How its tasks start.
    pub start: StartTask,
    /// What it does outside of tasks.
    pub checks: Checks,
}

/// What a connector does when a user validates, creates or deletes it.
#[derive(Debug, Clone, Copy)]
pub struct Checks {
    /// The keys among these settings that are accepted, but have no effect.
    pub without_effect: fn(&Settings) -> Vec<String>,
    /// Looks at the other system as a task does at its start, and changes nothing there. It adds to [`TaskContext::warnings`].
    /// [`TaskError::Stop`] makes the settings invalid; [`TaskError::Again`] is only a warning.
    pub inspect: Option<fn(TaskContext) -> Work<'static, ()>>,
    /// Removes what the connector has created in the other system for its own use, such as a replication slot.
    pub drop_resources: Option<DropResources>,
    /// For sinks: what these settings demand of each record. It does not ask the other system.
    pub records: fn(&Settings) -> Result<RecordCheck, TaskError>,
    /// Whether the sink looks at keys. Otherwise they are read only for transforms.
    pub uses_keys: bool,
}

/// Says why a sink would refuse a record.
pub type RecordCheck = Box<dyn FnMut(&SinkRecord) -> Result<(), String> + Send>;

/// The name of the schema of keys from a table of SQL.
pub const TABLE_KEY: &str = "io.ottla.sql.TableKey";

/// Whether a record comes from a table of SQL, where it replaces or deletes the row with its key.
pub fn is_table_row(record: &SinkRecord) -> bool {
    record
        .record
        .key
        .schema
        .as_ref()
        .is_some_and(|schema| matches!(schema.name(), Some(TABLE_KEY | VIEW_KEY)))
}

/// The name of the schema of keys from a materialized view whose rows change.
pub const VIEW_KEY: &str = "io.ottla.sql.ViewKey";

/// See [`Checks::drop_resources`]. Returns a sentence for each resource that was removed or left.
pub type DropResources = fn(TaskContext) -> Work<'static, Vec<String>>;

impl Checks {
    /// For a connector that has nothing to check.
    pub const NONE: Self = Self {
        without_effect: |_| Vec::new(),
        inspect: None,
        drop_resources: None,
        records: |_| Ok(Box::new(|_| Ok(()))),
        uses_keys: true,
    };
}

/// Starts a task. It may wait for the other system; an error counts as one of the task.
#[derive(Debug, Clone, Copy)]
pub enum StartTask {
    /// A task that reads the other system.
    Source(fn(TaskContext) -> Work<'static, Box<dyn Source>>),
    /// A task that writes to it.
    Sink(fn(TaskContext) -> Work<'static, Box<dyn Sink>>),
}

/// What a task knows when it starts.
#[derive(Debug, Clone, Default)]
pub struct TaskContext {
    /// The name of the connector.
    pub connector: String,
    /// The number of the task.
    pub task: u32,
    /// Differs at each start.
    pub run_id: String,
    /// The task's settings, with defaults left out and variables replaced.
    pub settings: Settings,
    /// The partitions that the source has stored, each with its offset. Empty for sinks.
    pub offsets: Vec<(SourceOffset, SourceOffset)>,
    /// For sinks: whether the task goes on after records that the other system refuses. Otherwise it ends with the first of them.
    pub leaves_out: bool,
    /// For sinks: whether the runtime [takes troubles](Sink::take_troubles). Otherwise each of them ends the task.
    pub holds_tables: bool,
    /// For sources that also take records from Kafka, such as signals of users. None for sinks.
    pub topics: Option<Arc<dyn Topics>>,
    /// Where a source may keep files that it can rebuild. The directory need not exist, and another worker has another one.
    pub directory: Option<std::path::PathBuf>,
    /// Whether users may have the task connect to addresses that only the worker's network reaches.
    pub allows_private_addresses: bool,
    /// Where the task names what it cannot handle rightly. Users see it in the status.
    pub warnings: Warnings,
}

/// The topics of the cluster to which a source writes.
pub trait Topics: Debug + Send + Sync {
    /// Follows the first partition of a topic, which need not exist yet, from this offset on. Without one, only records
    /// that come later count.
    fn follow(&self, topic: &str, next: Option<i64>) -> Work<'static, Box<dyn TopicReader>>;

    /// Opens a topic of one partition that keeps its records for ever, and creates it if it is missing. `client` has settings of the
    /// producer. If they name the worker's own cluster and no login, it has the login of the task.
    fn open_log(&self, topic: &str, client: &Settings) -> Work<'static, Box<dyn TopicWriter>>;

    /// Whether a sink connector of the cluster reads this topic into a store, where a new snapshot corrects its rows.
    fn has_sink(&self, topic: &str) -> bool;
}

/// Writes to the first partition of a topic.
pub trait TopicWriter: Send {
    /// Writes records without keys, and returns once Kafka has them.
    fn append<'a>(&'a mut self, values: &'a [String]) -> Work<'a, ()>;
}

/// Reads the first partition of a topic.
pub trait TopicReader: Send {
    /// The offset of the next record.
    fn next_offset(&self) -> i64;

    /// Waits for the next record. A dropped future loses nothing.
    fn next(&mut self) -> Pin<Box<dyn Future<Output = TopicRecord> + Send + '_>>;
}

/// A record as Kafka has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicRecord {
    /// Its offset.
    pub offset: i64,
    /// Its key.
    pub key: Option<Bytes>,
    /// Its value.
    pub value: Option<Bytes>,
}

/// The field that marks the partition of [`Source::notes`].
pub const NOTES: &str = "ottla.notes";

/// Reads another system for one task.
pub trait Source: Send {
    /// The next records, about as many as have `room` in bytes. Waits some seconds for the first, and returns none if
    /// none comes.
    fn next(&mut self, room: usize) -> Work<'_, Vec<SourceRecord>>;

    /// The records up to this offset, and the offset itself, are in Kafka for good.
    fn committed(&mut self, offset: &SourceOffset);

    /// An offset to store although there are no records, so that the other system may delete its log.
    fn idle_offset(&mut self) -> Option<SourceOffset> {
        None
    }

    /// The partition of that offset. Without it, the one of the last record counts.
    fn idle_partition(&self) -> Option<SourceOffset> {
        None
    }

    /// What else the source must know at its next start, if that has changed: a partition with the field [`NOTES`], and its
    /// offset. It is stored together with the last batch, and is not shown among the offsets.
    fn notes(&mut self) -> Option<(SourceOffset, SourceOffset)> {
        None
    }

    /// Whether it has returned only some of the records of a transaction in the other system. They are committed together with the rest.
    fn splits_transaction(&self) -> bool {
        false
    }

    /// The topics of all tables that it captures, if it was started for a verification.
    fn table_topics(&self) -> Vec<String> {
        Vec::new()
    }

    /// Whether it was to take only a snapshot, and has returned all of that.
    fn has_ended(&self) -> bool {
        false
    }

    /// The user has paused the task. The source lets go of what would hold up the other system, until [`Source::next`] is called again.
    fn pause(&mut self) {}

    /// Ends reading.
    fn stop(self: Box<Self>) -> Work<'static, ()>;
}

/// A record that the other system refuses, and would refuse again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refused {
    /// Its place in the batch.
    pub index: usize,
    /// The cause.
    pub cause: String,
}

/// What a target makes of the offsets of records.
///
/// A topic that was created again or restored uses offsets a second time. If they matter, the runtime
/// [shifts](ottla_connect_data::topics::Shifts) all that the sink gets, and shifts back all that it returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffsetUse {
    /// Nothing depends on them. It must be so for sinks with [`Deliveries`].
    None,
    /// A record with an offset that the target has seen is skipped, or replaces the earlier one.
    Records,
    /// A file replaces the one that begins at the same offset, whichever records follow in it.
    Files,
}

/// Writes to another system for one task.
///
/// The runtime stops the task after an error, and starts a new one at the last offsets that it has committed.
pub trait Sink: Send {
    /// Takes records of several partitions, each partition's in the order of its offsets. They may wait in memory.
    ///
    /// Returns the refused records in their order. All others are taken. Without [`TaskContext::leaves_out`] the task ends after a
    /// refusal, so those behind the first refused record need not be taken.
    fn put(&mut self, records: Vec<SinkRecord>) -> Work<'_, Vec<Refused>>;

    /// Writes what waits in memory, and returns up to where each partition is done. Partitions that are left out keep
    /// their offsets. Comes at intervals, and when the records since the last flush fill the task's memory.
    fn flush(&mut self) -> Work<'_, SinkOffsets>;

    /// The task is about to read partitions of a topic that has so many. Kafka has no order between them.
    fn partitioned(&mut self, topic: &ByteString, count: usize) {
        let _ = (topic, count);
    }

    /// Other tasks read these partitions from now on. [`Sink::flush`] ran before.
    fn revoked(&mut self, partitions: &[(ByteString, i32)]) {
        let _ = partitions;
    }

    /// For sinks that hold records beyond a flush on purpose: the end of the sentence "they wait until".
    fn waits_until(&self) -> Option<String> {
        None
    }

    /// What the target makes of offsets.
    fn offset_use(&self) -> OffsetUse {
        OffsetUse::None
    }

    /// The sink must hold nothing beyond a flush from now on, since a topic is gone and its records cannot be read again.
    fn stop_holding(&mut self) {}

    /// This sink gets only the records of dead letters, whose neighbours are written already. It must replace none of those, and
    /// hold nothing beyond a flush. Comes before the first record.
    fn begin_retry(&mut self) {}

    /// For sinks whose records are still on their way when [`Sink::put`] returns.
    fn deliveries(&mut self) -> Option<&mut dyn Deliveries> {
        None
    }

    /// The troubles of single tables in the last [`Sink::put`].
    fn take_troubles(&mut self) -> Vec<Trouble> {
        Vec::new()
    }

    /// Whether the target has the rows of its source, and not each of their changes.
    fn keeps_rows(&mut self) -> bool {
        self.copies().is_some()
    }

    /// For such sinks, if they know what becomes of a new copy.
    fn copies(&mut self) -> Option<&mut dyn TableCopies> {
        None
    }

    /// For sinks that write batches exactly once.
    fn batches(&mut self) -> Option<&mut dyn Batches> {
        None
    }
}
