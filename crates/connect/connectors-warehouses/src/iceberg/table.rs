//! The rows of one table between two commits.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use ottla_connect_core::{TaskError, Warnings};
use serde_json::json;

use super::avro::Datum;
use super::columns::Layout;
use super::commit::{Commit, Move, Offsets, paths, pause};
use super::data_file::OpenFile;
use super::expiry::expire;
use super::fresh;
use super::index::{Matching, NO_FILE, hash};
use super::manifest::DATA;
use super::metadata::MAIN;
use super::partitioning::Spec;
use super::remote::Remote;
use super::runs::Entry;
use super::scalar::Scalar;
use super::schema::Schema;
use super::upserts::Upserts;
use crate::tables::{Alteration, Batch, FRESH, Partition, Row, Stored, Table};

/// So many files of a table are open at most, one for each of its partitions.
const OPEN_FILES_MAX: usize = if cfg!(test) { 3 } else { 64 };
const USUAL_FILE_BYTES: u64 = 512 << 20;
const ALTER_ATTEMPTS_MAX: u32 = 8;

/// Writes to a table.
pub(super) struct TableWriter {
    remote: Remote,
    /// That of the last [description](Self::describe), which the rows have. The table may have a newer one.
    schema: Schema,
    spec: Spec,
    layout: Arc<Layout>,
    /// None if rows are appended.
    upserts: Option<Upserts>,
    /// The offsets that the table had when this task last read or wrote them.
    positions: HashMap<Partition, Option<i64>>,
    pending: Pending,

    /// What has been committed, and not yet reported.
    pub(super) stored: Vec<Stored>,
    /// See [`Replacing::take_stale`](crate::tables::Replacing::take_stale).
    pub(super) stale: Vec<Partition>,
}

/// What the next commit has.
#[derive(Default)]
struct Pending {
    truncates: bool,
    /// Each data file with its spec. The description is null until the file is uploaded.
    files: Vec<(i32, Datum)>,
    /// The one that has waited longest for rows comes first.
    open: Vec<Open>,
    moves: BTreeMap<Partition, Move>,
}

struct Open {
    partition: Datum,
    /// Its place in [`Pending::files`].
    place: usize,
    file: OpenFile,
}

impl TableWriter {
    pub(super) fn new(remote: Remote) -> Result<Self, TaskError> {
        let (schema, spec) = (remote.metadata.schema().clone(), remote.metadata.specs[0].clone());
        let layout = Layout::new(&schema.fields).map_err(|cause| remote.stop(&cause))?.into();
        Ok(Self {
            remote,
            schema,
            spec,
            layout,
            upserts: None,
            positions: HashMap::new(),
            pending: Pending::default(),
            stored: Vec::new(),
            stale: Vec::new(),
        })
    }

    /// Takes the table's newest columns for the rows that follow.
    pub(super) async fn refresh(&mut self) -> Result<(), TaskError> {
        self.remote.reload().await?;
        if *self.remote.metadata.schema() != self.schema {
            self.upload_all().await?;
            self.schema = self.remote.metadata.schema().clone();
            self.spec = self.remote.metadata.specs[0].clone();
            self.layout = Layout::new(&self.schema.fields).map_err(|cause| self.remote.stop(&cause))?.into();
        }
        Ok(())
    }

    pub(super) fn describe(&self) -> Table {
        self.schema.table(&self.name())
    }

    pub(super) const fn remote(&self) -> &Remote {
        &self.remote
    }

    fn name(&self) -> String {
        format!("{}{}", self.remote.name, if self.remote.is_fresh { FRESH } else { "" })
    }

    /// See [`Replacing::owner`](crate::tables::Replacing::owner).
    pub(super) fn owner(&self) -> Option<&String> {
        let is_main = self.remote.settings.branch(&self.remote.name) == MAIN;
        self.remote.metadata.properties.get(fresh::OWNER).filter(|_| is_main)
    }

    pub(super) async fn alter(&mut self, alterations: &[Alteration]) -> Result<(), TaskError> {
        for attempt in 1.. {
            self.remote.reload().await?;
            let metadata = &self.remote.metadata;
            let (mut schema, mut last_id) = (metadata.schema().clone(), metadata.last_field_id);
            schema.alter(alterations, &mut last_id);
            if schema == *metadata.schema() {
                break;
            }
            let mut requirements = vec![
                json!({ "type": "assert-current-schema-id", "current-schema-id": schema.id }),
                json!({ "type": "assert-last-assigned-field-id", "last-assigned-field-id": metadata.last_field_id }),
            ];
            schema.id = metadata.schemas.iter().map(|schema| schema.id).max().unwrap_or_default() + 1;
            let mut updates = vec![
                json!({ "action": "add-schema", "schema": schema.json(), "last-column-id": last_id }),
                json!({ "action": "set-current-schema", "schema-id": -1 }),
            ];
            if self.remote.is_fresh {
                requirements.remove(0);
                updates = fresh::schema_updates(metadata, &schema, last_id);
            }
            match self.remote.update(requirements, updates).await? {
                None => break,
                Some(TaskError::Again { after, .. }) if attempt < ALTER_ATTEMPTS_MAX => {
                    tokio::time::sleep(pause(attempt, after)).await
                }
                Some(failure) => return Err(failure),
            }
        }
        Ok(())
    }

    /// From now on rows replace others by the table's key, if it has one.
    pub(super) fn adopt(&mut self, table: &Table) -> Result<(), TaskError> {
        let key: Vec<_> =
            table.key_places().into_iter().map(|place| self.schema.fields[place].clone()).collect();
        if let Some(nested) = key.iter().find(|field| !field.kind.parts().is_empty()) {
            return Err(self.remote.stop(&format!(
                "its key includes {}, which is a list, map or struct: set id-columns to other columns",
                nested.name
            )));
        }
        if !key.is_empty() && self.upserts.is_none() {
            self.upserts = Some(Upserts::new(key, Matching::Key, &self.remote.settings.scratch)?);
        }
        Ok(())
    }

    pub(super) async fn position(&mut self, partition: &Partition) -> Result<Option<i64>, TaskError> {
        self.remote.reload().await?;
        let offsets = Offsets::of(&self.remote)?;
        self.stale.extend(offsets.is_stale(partition).then(|| partition.clone()));

        let next = offsets.next(partition);
        self.positions.insert(partition.clone(), next);
        Ok(next)
    }

    /// A table without a key gets an index of whole rows at its first deletion, and loses it when its columns change.
    pub(super) async fn prepare_removals(
        &mut self,
        batches: &[&Batch],
        warnings: &Warnings,
    ) -> Result<(), TaskError> {
        let removes = batches.iter().flat_map(|batch| &batch.rows).any(|row| row.is_deletion);
        if self.upserts.as_ref().map_or(!removes, |upserts| upserts.key == self.schema.fields) {
            return Ok(());
        }

        // The new index learns of the pending rows from their files.
        self.commit(warnings).await?;
        let new = || {
            Upserts::new(
                self.schema.fields.iter().filter(|field| field.kind.parts().is_empty()).cloned().collect(),
                Matching::Values,
                &self.remote.settings.scratch,
            )
        };
        self.upserts = removes.then(new).transpose()?;
        Ok(())
    }

    pub(super) async fn write(&mut self, table: &Table, batches: &[&Batch]) -> Result<(), TaskError> {
        // Rows that came before a truncation go with it.
        let first = batches.iter().rposition(|batch| batch.truncates);
        if first.is_some() {
            self.truncate().await?;
        }
        let rows: Vec<_> =
            batches[first.unwrap_or_default()..].iter().flat_map(|batch| &batch.rows).collect();
        let mut changes = self.changes(table, &rows).map_err(|cause| self.remote.stop(&cause))?;
        for (partition, places) in self.partitions(&rows).map_err(|cause| self.remote.stop(&cause))? {
            let (file, first_row) = self.add_group(partition, &rows, &places).await?;
            for (row, place) in (first_row..).zip(places) {
                if let Some(change) = changes.get_mut(place) {
                    (change.file, change.row) = (file, row);
                }
            }
        }
        if let Some(upserts) = &self.upserts {
            upserts.add_changes(changes).await?;
        }
        for batch in batches {
            let from = self.positions.get(&batch.partition).copied().flatten();
            self.pending.moves.insert(batch.partition.clone(), Move { from, to: batch.last + 1 });
        }
        Ok(())
    }

    async fn truncate(&mut self) -> Result<(), TaskError> {
        let moves = std::mem::take(&mut self.pending.moves);
        let mut earlier =
            std::mem::replace(&mut self.pending, Pending { truncates: true, moves, ..Pending::default() });
        earlier.files.retain(|(_, described)| *described != Datum::Null);
        self.remote.storage.discard(paths(&earlier.files)).await;
        match &self.upserts {
            Some(upserts) => upserts.forget_changes().await,
            None => Ok(()),
        }
    }

    /// For upserts the key of each row, as yet without a file.
    fn changes(&self, table: &Table, rows: &[&Row]) -> Result<Vec<Entry>, String> {
        let places = match self.upserts.as_ref().map(|upserts| upserts.matching) {
            None => return Ok(Vec::new()),
            Some(Matching::Key) => table.key_places(),
            Some(Matching::Values) => {
                (0..table.columns.len()).filter(|place| !table.columns[*place].kind.is_nested()).collect()
            }
        };

        let mut values = Vec::new();
        let mut buffer = Vec::new();
        let mut changes = Vec::with_capacity(rows.len());
        for row in rows {
            for place in &places {
                values.push(Scalar::of(&self.schema.fields[*place].kind, &row.cells[*place])?);
            }
            changes.push(Entry { key: hash(values.drain(..), &mut buffer), file: NO_FILE, row: 0 });
        }
        Ok(changes)
    }

    /// The places of the rows that are written to each partition of the table.
    fn partitions(&self, rows: &[&Row]) -> Result<BTreeMap<Datum, Vec<usize>>, String> {
        let (paths, mut partitions) = (self.spec.paths(&self.schema), BTreeMap::<_, Vec<_>>::new());
        for (place, row) in rows.iter().enumerate().filter(|(_, row)| !row.is_deletion) {
            partitions.entry(self.spec.partition(&paths, &row.cells)?).or_default().push(place);
        }
        Ok(partitions)
    }

    /// Adds a row group to the file of a partition. Returns the place of the file, and the number of the first row.
    async fn add_group(
        &mut self,
        partition: Datum,
        rows: &[&Row],
        places: &[usize],
    ) -> Result<(u32, u32), TaskError> {
        let (scratch, properties) = (self.remote.settings.scratch.clone(), self.remote.write_properties());
        let disk = |error| scratch.failed(&error);
        let Pending { files, open: all, .. } = &mut self.pending;
        let mut open = match all.iter().position(|open| open.partition == partition) {
            Some(found) => all.remove(found),
            None => {
                files.push((self.spec.id, Datum::Null));
                Open {
                    partition,
                    place: files.len() - 1,
                    file: OpenFile::new(&scratch, &self.layout, DATA, &properties).map_err(disk)?,
                }
            }
        };
        let start = (open.place as u32, open.file.rows);
        let mut group = self.layout.group();
        places
            .iter()
            .try_for_each(|place| group.add(&rows[*place].cells))
            .map_err(|cause| self.remote.stop(&cause))?;
        open.file.add(group).map_err(disk)?;
        let is_full = open.file.is_full();
        all.push(open);
        // All open files together stay within the size of one, which bounds the use of the disk.
        let target = properties
            .get("write.target-file-size-bytes")
            .and_then(|bytes| bytes.parse().ok())
            .unwrap_or(USUAL_FILE_BYTES);
        let ended = if is_full {
            Some(all.len() - 1)
        } else if all.iter().map(|open| open.file.bytes()).sum::<u64>() >= target {
            (0..all.len()).max_by_key(|place| all[*place].file.bytes())
        } else {
            (all.len() > OPEN_FILES_MAX).then_some(0)
        };
        if let Some(ended) = ended.map(|place| all.remove(place)) {
            self.upload(ended).await?;
        }
        Ok(start)
    }

    async fn upload(&mut self, open: Open) -> Result<(), TaskError> {
        self.remote.renew_credentials().await?;
        let path = self.remote.data_path("");
        let finished = open.file.finish(&path, open.partition, &self.remote.write_properties());
        let (file, described) = finished.map_err(|error| self.remote.settings.scratch.failed(&error))?;
        if self.remote.storage.upload(&path, &file).await.is_err() {
            // Credentials may have ended early.
            self.remote.reload().await?;
            self.remote.storage.upload(&path, &file).await?;
        }
        self.pending.files[open.place].1 = described;
        Ok(())
    }

    async fn upload_all(&mut self) -> Result<(), TaskError> {
        while let Some(open) = self.pending.open.pop() {
            self.upload(open).await?;
        }
        Ok(())
    }

    /// Commits what is pending.
    pub(super) async fn commit(&mut self, warnings: &Warnings) -> Result<(), TaskError> {
        if self.pending.moves.is_empty() {
            return Ok(());
        }
        self.upload_all().await?;
        let Pending { truncates, files, moves, .. } = std::mem::take(&mut self.pending);
        Commit { truncates, files: &files, moves: &moves }
            .run(&mut self.remote, self.upserts.as_mut())
            .await?;
        if let Some(upserts) = &self.upserts {
            upserts.forget_changes().await?;
        }
        self.positions.extend(moves.iter().map(|(partition, moved)| (partition.clone(), Some(moved.to))));
        let offsets = Offsets::of(&self.remote)?;
        self.stale.extend(moves.keys().filter(|partition| offsets.is_stale(partition)).cloned());

        let newest = &self.remote.metadata.specs[0];
        if newest.paths(&self.schema) == newest.paths(self.remote.metadata.schema()) {
            self.spec = newest.clone();
        }
        let (table, warning) = (self.name(), format!("expiry:{}", self.remote.name));
        match expire(&mut self.remote, super::now_ms()).await {
            Ok(()) => warnings.end_condition(&warning),
            Err(TaskError::Again { cause, .. } | TaskError::Stop(cause)) => warnings.condition(
                warning,
                format!("old snapshots of {table} do not expire: {cause}; if another process expires them, set ottla.iceberg.expire=false"),
            ),
        }
        self.stored.extend(moves.into_iter().map(|(partition, moved)| Stored {
            table: table.clone(),
            partition,
            last: moved.to - 1,
        }));
        Ok(())
    }
}
