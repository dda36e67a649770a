//! What the table writer asks of a warehouse or a lake.

use ottla_connect_core::Work;
use ottla_connect_data::SinkRecord;

use super::batch::{Batch, Partition};
use super::cell::Cell;
use super::change::Change;
use super::column::{Alteration, Column, Table, Type};
use super::migration::TableMigration;
use super::sums::Hashing;

/// A system with tables.
///
/// After an error the task ends, and the next one begins at the offsets that were committed.
pub(crate) trait Target: Send {
    /// What it can do.
    fn abilities(&self) -> Abilities;

    /// The tables for a record; none leaves it out.
    fn route(&mut self, record: &SinkRecord) -> Result<Vec<String>, String>;

    /// Whether the settings let more than one topic go into this table.
    fn is_shared(&self, table: &str) -> bool {
        let _ = table;
        false
    }

    /// Whether the values of records choose their tables, so that an old topic may bring a new table.
    fn routes_by_value(&self) -> bool {
        false
    }

    /// Adds to a change, or takes from it, what the keys of the Java class ask for.
    fn adapt<'a>(
        &mut self,
        table: &str,
        record: &'a SinkRecord,
        change: &mut Change<'a>,
    ) -> Result<(), String> {
        let _ = (table, record, change);
        Ok(())
    }

    /// The column for a field.
    fn column_name(&self, field: &str) -> String {
        field.to_owned()
    }

    /// The type of a new column, or a new part of one, for values of this type.
    fn stored_type(&self, wanted: Type) -> Type;

    /// Whether a column that has values can get this type, which holds all of them.
    fn can_widen(&self, column: &Column, wider: &Type) -> bool;

    /// Says why the system would refuse or change a value that has the column's type. It sees the parts of lists, maps and structs,
    /// each with its own column, and no null.
    fn check(&self, column: &Column, cell: &Cell) -> Result<(), String>;

    /// A longer text of an event is cut: without its row, the copy would keep older values in all columns.
    fn text_bytes_max(&self, column: &Column) -> usize {
        let _ = column;
        usize::MAX
    }

    /// The table as it is now, without the columns that the target fills itself. Its key is the one that it declares.
    fn describe<'a>(&'a mut self, name: &'a str) -> Work<'a, Option<Table>>;

    /// Creates a table, unless another task has just done so.
    fn create<'a>(&'a mut self, table: &'a Table) -> Work<'a, ()>;

    /// Changes a table. Another task may have done the same. [`Target::describe`] follows.
    fn alter<'a>(&'a mut self, table: &'a Table, alterations: &'a [Alteration]) -> Work<'a, ()>;

    /// Comes once before the first rows for a table, which are upserts by its key if it has one here.
    fn adopt<'a>(&'a mut self, table: &'a Table) -> Work<'a, ()>;

    /// The offset behind the last record of a partition that the table has, if the target stores it. Comes once before the first rows
    /// of a partition for a table, and again if the task has lost the partition and got it back.
    fn position<'a>(&'a mut self, table: &'a Table, partition: &'a Partition) -> Work<'a, Option<i64>> {
        let _ = (table, partition);
        Box::pin(async { Ok(None) })
    }

    /// For [`Abilities::announces`]: what a task must know to write this batch once more. It has no white space.
    fn handle<'a>(&'a mut self, table: &'a Table, batch: &'a Batch) -> Work<'a, String> {
        let _ = (table, batch);
        Box::pin(async { Ok(String::new()) })
    }

    /// Writes batches of different partitions, and returns an outcome for each.
    fn write<'a>(&'a mut self, table: &'a Table, batches: &'a [&'a Batch]) -> Work<'a, Vec<Outcome>>;

    /// Returns which [pending](Outcome::Pending) batches have been stored since the last call. Comes about once a second.
    fn settle(&mut self, flush_mode: FlushMode) -> Work<'_, Vec<Stored>> {
        let _ = flush_mode;
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Other tasks have these partitions now. None of their batches is pending.
    fn revoked(&mut self, partitions: &[Partition]) {
        let _ = partitions;
    }

    /// For targets that can be verified.
    fn hashing(&mut self) -> Option<&mut dyn Hashing> {
        None
    }

    /// For targets that can put a fresh table in the place of another.
    fn replacing(&mut self) -> Option<&mut dyn Replacing> {
        None
    }
}

/// A target that knows the tables which it has created for one topic, and can replace them.
///
/// The name of a fresh table ends in [`FRESH`](super::FRESH). The calls of [`Target`] take it as that of any other.
pub(crate) trait Replacing: Send {
    /// That topic, as of the table's last description.
    fn owner(&self, table: &str) -> Option<String>;

    /// As [`Target::create`].
    fn create_own<'a>(&'a mut self, table: &'a Table, topic: &'a str) -> Work<'a, ()>;

    /// The table gets rows of another topic, so it must never be replaced.
    fn disown<'a>(&'a mut self, table: &'a str) -> Work<'a, ()>;

    /// Readers see the old rows or the new ones, and never none. It can be repeated after a crash. Returns false if it finds no fresh table.
    fn swap<'a>(&'a mut self, table: &'a str, fresh: &'a str) -> Work<'a, bool>;

    /// Drops a fresh table if it is there.
    fn discard<'a>(&'a mut self, fresh: &'a str) -> Work<'a, ()>;

    /// Changes a table that it has just described. Returns false if the table needs a new snapshot instead.
    fn migrate<'a>(&'a mut self, table: &'a Table, migration: &'a TableMigration) -> Work<'a, bool> {
        let _ = (table, migration);
        Box::pin(async { Ok(false) })
    }

    /// Whether it takes deletions for this table without a key, which is its own. Each removes one row that has the same cells.
    fn removes_equal_rows(&self, table: &Table) -> bool {
        let _ = table;
        false
    }

    /// The partitions whose tables could not follow such deletions, or have lost rows, since the last call. After a crash, it names them again if
    /// their records come again.
    fn take_stale(&mut self) -> Vec<Partition> {
        Vec::new()
    }

    /// Looks whether the target has lost rows of these partitions, which [`Self::take_stale`] then names. Comes before each commit.
    fn find_losses(&mut self, partitions: Vec<Partition>) -> Work<'_, ()> {
        drop(partitions);
        Box::pin(async { Ok(()) })
    }

    /// Whether views see only what is written to the table under this name, so that it needs the changes during a new snapshot, too.
    fn feeds_views<'a>(&'a mut self, table: &'a str) -> Work<'a, bool> {
        let _ = table;
        Box::pin(async { Ok(false) })
    }
}

/// What a target can do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Abilities {
    /// Its name in messages.
    pub(crate) name: &'static str,
    /// Whether each batch is noted with the group's offset before it is written, so that the next task builds the same one. Otherwise
    /// the target stores its [position](Target::position).
    pub(crate) announces: bool,
    /// Whether an upsert can leave a column as it is. Only then do rows have [`Cell::Unavailable`].
    pub(crate) keeps_unavailable: bool,
    /// Whether rows are written each second, and the interval only says when [`Target::settle`] is due.
    pub(crate) streams: bool,
    /// Whether a field goes into a column whose name differs only in capitals.
    pub(crate) ignores_case: bool,
    /// Whether columns of text hold any bytes. Only then do they get [`Cell::Bytes`].
    pub(crate) has_raw_text: bool,
    /// A batch ends once its rows have so many bytes.
    pub(crate) batch_bytes: usize,
    /// Whether that limit holds for the sum of a table's batches in all partitions. This suits a target that gains nothing from
    /// larger writes: its memory then does not depend on whether the partitions fill their batches at the same time.
    pub(crate) joins_batches: bool,
}

/// What has become of a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The table has it.
    Stored,
    /// It has left the memory, and [`Target::settle`] will name it.
    Pending,
    /// Nothing of it was written, because of the rows with these offsets. It comes again without them.
    Refused(Vec<(i64, String)>),
}

/// How soon pending batches must be stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FlushMode {
    /// The interval has not ended.
    None,
    /// The interval has ended.
    Due,
    /// The task pauses, stops or gives up partitions: the target waits until all are stored.
    Last,
}

/// A table has all batches of a partition up to the one whose [last offset](Batch::last) this is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Stored {
    pub(crate) table: String,
    pub(crate) partition: Partition,
    pub(crate) last: i64,
}
