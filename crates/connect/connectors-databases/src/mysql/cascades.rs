//! Makes events for the rows that `ON DELETE CASCADE` and `SET NULL` change, which the log lacks.
//!
//! The [index](super::child_index) names the children of a deleted row, and a query tells what has become of each. Where the index
//! cannot tell, the table gets a new snapshot, which fills it.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use bytes::Bytes;
use bytestring::ByteString;
use ottla_connect_core::TaskError;
use ottla_connect_data::{SourceRecord, Value, name_uuid};
use ottla_debezium::RowChange;
use ottla_debezium::clock::now;

use super::child_index::{ChildIndex, Coverage, join};
use super::chunk::ChunkTable;
use super::definition::{Cascade, Definition};
use super::snapshot::SnapshotTable;
use super::statement::TableName;
use super::stream::Stream;
use super::table::Table;
use crate::databases::mysql::{Connection, ServerError};

/// The keys of so many rows are in memory for one event. A larger cascade costs a new snapshot.
const ROWS_MAX: usize = 500_000;

/// The rows of one query.
const QUERY_ROWS: usize = 200;

/// InnoDB's limit for a key. Only one with a prefix has longer values.
const KEY_BYTES_MAX: usize = 3072;

/// What the stream has found.
#[derive(Debug)]
pub(super) enum Note {
    /// Rows before and after their changes.
    Rows { table: Arc<Table>, rows: Vec<[Option<Vec<Value>>; 2]>, was_empty: bool, cascades: bool },
    /// A snapshot has read all rows of this table.
    Read(String),
    /// Rows of this table have changed without events.
    Changed(String),
}

/// A table with a key, whose rows change when others are deleted.
struct Child {
    name: String,
    definition: Arc<Definition>,
    table: ChunkTable,
    /// Each foreign key with the start of its entries.
    links: Vec<(Cascade, Vec<u8>)>,
    signature: String,
}

/// Deleted rows of one table.
enum Deleted {
    Rows(Arc<Table>, Vec<Vec<Value>>),
    /// Only their keys are known.
    Keys(Arc<Child>, Vec<Vec<Bytes>>),
}

impl Deleted {
    fn table(&self) -> &Table {
        match self {
            Self::Rows(table, _) => table,
            Self::Keys(child, _) => &child.table.table,
        }
    }

    /// The [`texts`] of each row; none if one is unknown.
    fn texts(&self, columns: &[String]) -> Option<Vec<Vec<Bytes>>> {
        match self {
            Self::Rows(table, rows) => rows.iter().map(|row| texts(table, columns, row)).collect(),
            Self::Keys(child, keys) => {
                let place = |column: &String| {
                    child.definition.key.iter().position(|own| own.eq_ignore_ascii_case(column))
                };
                keys.iter()
                    .map(|key| columns.iter().map(|column| key.get(place(column)?).cloned()).collect())
                    .collect()
            }
        }
    }
}

pub(super) struct Cascades {
    pub(super) index: ChildIndex,
    children: HashMap<TableName, Arc<Child>>,
    /// The rows that wait for their query, by their tables and keys.
    queue: Vec<(Arc<Child>, Vec<Bytes>)>,
    /// The rows whose children are not in the queue yet.
    deleted: Vec<Deleted>,
}

fn name_of(table: &Table) -> TableName {
    (table.database.clone(), table.name.clone())
}

/// None if a value is unknown, and no texts if one is null.
fn texts(table: &Table, columns: &[impl AsRef<str>], row: &[Value]) -> Option<Vec<Bytes>> {
    let texts = columns.iter().map(|name| table.key_text(name.as_ref(), row)).collect::<Option<Vec<_>>>()?;
    let texts = texts.into_iter().collect::<Option<Vec<_>>>().unwrap_or_default();
    (texts.iter().map(Bytes::len).sum::<usize>() <= KEY_BYTES_MAX).then_some(texts)
}

/// One form for all texts that a collation may take as equal; none if that is not known.
fn folded(text: &[u8]) -> Option<Vec<u8>> {
    text.iter().all(|byte| (b' '..=b'~').contains(byte)).then(|| text.trim_ascii_end().to_ascii_lowercase())
}

impl Child {
    fn new(name: &TableName, definition: Arc<Definition>, stream: &Stream) -> Option<Self> {
        let link = |cascade: &Cascade| {
            let id = name_uuid(format!("{name:?}{:?}{:?}", definition.key, cascade.own_columns).as_bytes());
            (cascade.clone(), id.as_bytes()[id.len() - 12..].to_vec())
        };
        let links =
            Vec::from_iter(definition.cascades.iter().filter(|cascade| cascade.follows_deletes).map(link));
        let signature = links.iter().map(|(_, id)| String::from_utf8_lossy(id)).collect();

        let described =
            SnapshotTable { name: name.clone(), statement: String::new(), definition: (*definition).clone() };
        let table = ChunkTable::new(
            described,
            Table::of_definition([&name.0, &name.1], &definition, &stream.settings).into(),
        )?;
        // A deletion needs the records' key, which a user may have chosen.
        let has_key = table
            .table
            .events
            .key_places()
            .iter()
            .all(|place| definition.key.contains(&definition.columns[*place].name));
        has_key.then(|| Self { name: table.table.full_name(), definition, table, links, signature })
    }

    /// The start of the entries for the rows that have these values in a foreign key.
    fn prefix(&self, cascade: &Cascade, values: &[Bytes]) -> Option<Vec<u8>> {
        let (_, id) = self.links.iter().find(|(own, _)| own == cascade)?;
        let form = |(name, value): (&ByteString, &Bytes)| match self
            .definition
            .column(name)?
            .type_name
            .contains("BINARY")
        {
            true => Some(value.to_vec()),
            false => folded(value),
        };
        Some(join(id.clone(), cascade.own_columns.iter().zip(values).map(form).collect::<Option<Vec<_>>>()?))
    }

    fn entries(&self, table: &Table, row: Option<&[Value]>) -> Option<Vec<Vec<u8>>> {
        let mut entries = Vec::new();
        let Some(row) = row else { return Some(entries) };

        let key = texts(table, &self.definition.key, row).filter(|key| !key.is_empty())?;
        for (cascade, _) in &self.links {
            let values = texts(table, &cascade.own_columns, row)?;
            if !values.is_empty() {
                entries.push(join(self.prefix(cascade, &values)?, &key));
            }
        }
        Some(entries)
    }
}

/// These snapshots remove rows, so the index stays right.
fn request_snapshots(stream: &mut Stream, parent: &TableName, children: Vec<TableName>) {
    stream.inventory.report_cascades(parent, children);
    for (table, need) in stream.inventory.take_needs() {
        stream.progress.position.requests.need(&table, need);
    }
}

impl Cascades {
    pub(super) fn new(index: ChildIndex) -> Self {
        Self { index, children: HashMap::new(), queue: Vec::new(), deleted: Vec::new() }
    }

    pub(super) const fn is_busy(&self) -> bool {
        !self.queue.is_empty()
    }

    fn child(&mut self, name: &TableName, stream: &Stream) -> Option<Arc<Child>> {
        let definition = stream.inventory.definition(name).filter(|definition| {
            stream.notes.is_some()
                && !definition.key.is_empty()
                && definition.cascades.iter().any(|cascade| cascade.follows_deletes)
        })?;
        if !self.children.get(name).is_some_and(|known| Arc::ptr_eq(&known.definition, &definition)) {
            self.children.insert(name.clone(), Child::new(name, definition, stream)?.into());
        }
        self.children.get(name).cloned()
    }

    /// A snapshot of the table begins.
    pub(super) fn begin_table(&mut self, table: &Table, stream: &mut Stream) -> Result<(), TaskError> {
        if let Some(child) = self.child(&name_of(table), stream) {
            self.index.begin_table(&child.name, &child.signature)?;
            stream.progress.position.index = self.index.stamp().map(Into::into);
        }
        Ok(())
    }

    /// Takes rows before and after their changes.
    pub(super) fn index_rows<'a>(
        &mut self,
        table: &Table,
        rows: impl Iterator<Item = [Option<&'a [Value]>; 2]>,
        stream: &Stream,
    ) -> Result<(), TaskError> {
        let child = self.child(&name_of(table), stream);
        let Some(child) =
            child.filter(|child| self.index.coverage(&child.name, &child.signature) != Coverage::None)
        else {
            return self.index.forget_table(&table.full_name());
        };

        for row in rows {
            let [Some(before), Some(after)] = row.map(|row| child.entries(table, row)) else {
                return self.index.forget_table(&child.name);
            };
            before.into_iter().for_each(|entry| self.index.remove(entry));
            after.iter().try_for_each(|entry| self.index.insert(entry))?;
        }
        Ok(())
    }

    /// Takes the stream's notes.
    pub(super) fn follow(&mut self, stream: &mut Stream) -> Result<(), TaskError> {
        for note in stream.notes.as_mut().map(std::mem::take).unwrap_or_default() {
            match note {
                Note::Read(table) => self.index.end_table(&table)?,
                Note::Changed(table) => self.index.forget_table(&table)?,
                Note::Rows { table, rows, was_empty, cascades } => {
                    if was_empty {
                        self.begin_table(&table, stream)?;
                        self.index.end_table(&table.full_name())?;
                    }
                    self.index_rows(
                        &table,
                        rows.iter().map(|row| row.each_ref().map(Option::as_deref)),
                        stream,
                    )?;

                    let deleted = Vec::from_iter(
                        rows.into_iter()
                            .filter_map(|[before, after]| before.filter(|_| cascades && after.is_none())),
                    );
                    self.deleted.extend((!deleted.is_empty()).then_some(Deleted::Rows(table, deleted)));
                    while let Some(deleted) = self.deleted.pop() {
                        self.find_children(&deleted, stream)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Queues the children of deleted rows.
    fn find_children(&mut self, deleted: &Deleted, stream: &mut Stream) -> Result<(), TaskError> {
        let parent = name_of(deleted.table());
        let mut unknown = Vec::new();
        for (name, cascade) in stream.inventory.children(&parent) {
            if !cascade.follows_deletes || stream.inventory.is_empty(name) {
                continue;
            }

            let coverage = match self.child(name, stream).zip(deleted.texts(&cascade.columns)) {
                Some((child, parents)) => self.queue_rows(&child, cascade, &parents)?,
                None => Coverage::None,
            };
            // SET NULL is an update of the child, which may cascade in turn.
            let is_set = |column: &String| {
                !cascade.deletes_rows
                    && cascade.own_columns.iter().any(|own| own.eq_ignore_ascii_case(column))
            };
            let updated = stream
                .inventory
                .children(name)
                .iter()
                .filter(|(_, next)| next.follows_updates && next.columns.iter().any(is_set));
            unknown.extend(updated.map(|(name, _)| name.clone()));

            match coverage {
                Coverage::None => unknown.push(name.clone()),
                // A row that the snapshot has not reached may have had children.
                Coverage::Sent if cascade.deletes_rows => {
                    unknown.extend(stream.inventory.children(name).iter().map(|(name, _)| name.clone()))
                }
                Coverage::Sent | Coverage::All => {}
            }
        }

        request_snapshots(stream, &parent, unknown);
        Ok(())
    }

    /// Returns which of the rows with these parents it has found.
    fn queue_rows(
        &mut self,
        child: &Arc<Child>,
        cascade: &Cascade,
        parents: &[Vec<Bytes>],
    ) -> Result<Coverage, TaskError> {
        let coverage = self.index.coverage(&child.name, &child.signature);
        for values in parents.iter().filter(|values| coverage != Coverage::None && !values.is_empty()) {
            let Some(prefix) = child.prefix(cascade, values) else { return Ok(Coverage::None) };
            let Some(keys) = self.index.take(&prefix, ROWS_MAX)? else { return Ok(Coverage::None) };

            self.queue.extend(keys.iter().map(|key| (Arc::clone(child), key.clone())));
            match self.deleted.last_mut() {
                _ if keys.is_empty() || !cascade.deletes_rows => {}
                Some(Deleted::Keys(own, earlier)) if Arc::ptr_eq(own, child) => earlier.extend(keys),
                _ => self.deleted.push(Deleted::Keys(Arc::clone(child), keys)),
            }
        }
        Ok(coverage)
    }

    /// The records of the next rows in the queue. Queries must see the transaction at hand.
    pub(super) async fn next(
        &mut self,
        queries: &mut Connection,
        stream: &mut Stream,
    ) -> Result<Vec<SourceRecord>, TaskError> {
        let mut records = Vec::new();
        let Some((child, _)) = self.queue.last().cloned() else { return Ok(records) };
        let count =
            self.queue.iter().rev().take(QUERY_ROWS).take_while(|(own, _)| Arc::ptr_eq(own, &child)).count();
        let keys = Vec::from_iter(self.queue.drain(self.queue.len() - count..).map(|(_, key)| key));
        let table = &child.table.table;

        match queries.query(&child.table.lookup_statement(keys.iter().map(Vec::as_slice))).await {
            // The table was altered or dropped since.
            Err(error) if error.server().is_some_and(ServerError::is_refusal) => {
                self.index.forget_table(&child.name)?;
                request_snapshots(stream, &name_of(table), vec![name_of(table)]);
            }
            rows => {
                let values = |row| table.copied_values(&row, &stream.settings);
                let current = rows?.into_iter().map(values).collect::<Result<Vec<_>, _>>()?;
                let former = keys
                    .iter()
                    .map(|key| values(child.table.row_of_key(key)))
                    .collect::<Result<Vec<_>, _>>()?;
                let existing: HashSet<_> =
                    current.iter().filter_map(|row| texts(table, &child.definition.key, row)).collect();

                let gone = keys
                    .iter()
                    .zip(&former)
                    .filter(|(key, _)| !existing.contains(*key))
                    .map(|(_, row)| RowChange::Delete(row));
                for change in gone.chain(current.iter().map(|row| RowChange::Update(None, row))) {
                    stream.emit_cascaded(&child.table, change, now(), &mut records);
                }
                self.index_rows(table, current.iter().map(|row| [None, Some(&row[..])]), stream)?;
            }
        }

        if self.queue.is_empty() {
            self.index.end_cascade();
        }
        Ok(records)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_that_collations_take_as_equal_have_one_form() {
        assert_eq!(folded(b"Ab-1  "), Some(b"ab-1".into()));
        assert_eq!(folded("café".as_bytes()), None);
    }
}
