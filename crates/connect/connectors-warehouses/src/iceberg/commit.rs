//! Commits files together with the offsets of their records.
//!
//! Each commit moves the branch, and requires that no other writer has. So the offsets that a task read with the branch's head still hold
//! when its commit succeeds, and of several attempts on one head at most one does.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_core::TaskError;
use serde_json::{Value as Json, json};

use super::avro::Datum;
use super::index::TableFile;
use super::manifest::file;
use super::remote::Remote;
use super::snapshot::{Contents, Draft};
use super::upserts::{Upserts, table_file};
use crate::tables::Partition;

/// A member beside the partitions of a topic: the table lacked a row that a record deletes. A swap replaces it with the offsets.
const STALE: &str = "stale";

const ATTEMPTS_MAX: u32 = 12;

/// The files and offsets of a commit.
pub(super) struct Commit<'a> {
    pub(super) truncates: bool,
    /// The data files, each with its spec.
    pub(super) files: &'a [(i32, Datum)],
    pub(super) moves: &'a BTreeMap<Partition, Move>,
}

/// How a commit changes the offset of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Move {
    pub(super) from: Option<i64>,
    pub(super) to: i64,
}

/// The table's property with the next offset of each partition: `{"TOPIC":{"PARTITION":OFFSET}}`.
pub(super) struct Offsets(Json);

pub(super) fn offsets_property(connector: &str, is_fresh: bool) -> String {
    format!("ottla.{}offsets.{connector}", if is_fresh { "new." } else { "" })
}

impl Offsets {
    fn property(remote: &Remote) -> String {
        offsets_property(&remote.settings.connector, remote.is_fresh)
    }

    pub(super) fn of(remote: &Remote) -> Result<Self, TaskError> {
        let property = Self::property(remote);
        let text = remote.metadata.properties.get(&property).map_or("{}", String::as_str);
        match serde_json::from_str::<BTreeMap<String, BTreeMap<String, i64>>>(text) {
            Ok(offsets) => Ok(Self(json!(offsets))),
            Err(error) => Err(remote.stop(&format!(
                "its property {property} does not contain valid offsets: {error}; fix or remove it"
            ))),
        }
    }

    pub(super) fn is_stale(&self, (topic, _): &Partition) -> bool {
        !self.0[&**topic][STALE].is_null()
    }

    pub(super) fn next(&self, (topic, partition): &Partition) -> Option<i64> {
        self.0[&**topic][partition.to_string()].as_i64()
    }
}

impl Commit<'_> {
    pub(super) async fn run(
        &self,
        remote: &mut Remote,
        mut upserts: Option<&mut Upserts>,
    ) -> Result<(), TaskError> {
        // Attempts that the catalog may have taken, or may still take. Their files must stay.
        let mut doubtful: Vec<Draft> = Vec::new();
        let mut failure: Option<TaskError> = None;
        for attempt in 0.. {
            remote.reload().await?;
            if let Some(taken) = doubtful
                .iter()
                .position(|draft| remote.metadata.snapshots.contains_key(&draft.version.snapshot))
            {
                doubtful.remove(taken);
                break;
            }
            let mut offsets = Offsets::of(remote)?;
            if let Some(((topic, partition), _)) =
                self.moves.iter().find(|(partition, moved)| offsets.next(partition) != moved.from)
            {
                if doubtful.is_empty() {
                    remote.storage.discard(paths(self.files)).await;
                }
                let table = &remote.name;
                return Err(TaskError::retriable(format!(
                    "another task has written records of {topic}-{partition} to {table}; this task continues after them"
                )));
            }
            if let Some(failure) = failure.take().filter(|_| attempt >= ATTEMPTS_MAX) {
                return Err(failure);
            }
            let mut draft = Draft::new(remote)?;
            for lost in doubtful.extract_if(.., |earlier| earlier.parent != draft.parent).collect::<Vec<_>>()
            {
                remote.storage.discard(lost.written).await;
            }
            let (snapshot, deletes) = match self.prepare(remote, &mut draft, upserts.as_deref_mut()).await {
                Ok(prepared) => prepared,
                Err(error) => {
                    remote.storage.discard(draft.written).await;
                    // A reload brings new credentials, or a head whose files another task has not expired.
                    if attempt >= 2 || matches!(error, TaskError::Stop(_)) {
                        return Err(error);
                    }
                    continue;
                }
            };
            if let Some(upserts) = &upserts
                && upserts.lacks_rows().await?
            {
                self.moves.keys().for_each(|(topic, _)| offsets.0[&**topic][STALE] = 1.into());
            }
            failure = self.send(remote, snapshot, offsets).await?;
            let Some(TaskError::Again { after, .. }) = &failure else {
                if let Some(upserts) = upserts {
                    upserts.committed(draft.version.snapshot, self.table_files(), &deletes).await?;
                }
                break;
            };
            doubtful.push(draft);
            tokio::time::sleep(pause(attempt, *after)).await;
        }
        remote.storage.discard(doubtful.into_iter().flat_map(|draft| draft.written).collect()).await;
        Ok(())
    }

    /// Writes all but the data files. Returns the snapshot and its delete files.
    async fn prepare(
        &self,
        remote: &mut Remote,
        draft: &mut Draft,
        upserts: Option<&mut Upserts>,
    ) -> Result<(Json, Vec<(i32, Datum)>), TaskError> {
        let inherited = match &draft.parent {
            Some(parent) => remote.manifests(parent).await?,
            None => Vec::new(),
        };
        let mut deletes = Vec::new();
        if let Some(upserts) = upserts {
            match draft.parent.as_ref().filter(|_| !self.truncates) {
                Some(parent) => upserts.follow(remote, Some(parent.id), &inherited).await?,
                None => upserts.follow(remote, None, &[]).await?,
            }
            deletes = upserts.write_deletes(remote, &self.table_files()).await?;
            draft.written.extend(paths(&deletes));
        }
        let contents = Contents { truncates: self.truncates, data: self.files, deletes: &deletes };
        Ok((draft.write(remote, inherited, contents).await?, deletes))
    }

    async fn send(
        &self,
        remote: &mut Remote,
        snapshot: Json,
        Offsets(mut offsets): Offsets,
    ) -> Result<Option<TaskError>, TaskError> {
        for ((topic, partition), moved) in self.moves {
            offsets[&**topic][partition.to_string()] = moved.to.into();
        }
        let branch = remote.branch();
        // It keeps its rules of retention.
        let mut moved = remote
            .metadata
            .refs
            .get(branch)
            .filter(|json| json.is_object())
            .cloned()
            .unwrap_or_else(|| json!({ "type": "branch" }));
        if moved["type"] != "branch" {
            return Err(remote.stop(&format!("{branch} is a tag, not a branch")));
        }
        moved["action"] = "set-snapshot-ref".into();
        moved["ref-name"] = branch.into();
        moved["snapshot-id"] = snapshot["snapshot-id"].clone();
        let updates = vec![
            json!({ "action": "add-snapshot", "snapshot": snapshot }),
            moved,
            json!({ "action": "set-properties", "updates": { Offsets::property(remote): offsets.to_string() } }),
        ];
        remote.update(vec![remote.unmoved(branch)], updates).await
    }

    fn table_files(&self) -> Vec<Arc<TableFile>> {
        self.files.iter().map(|(spec, described)| table_file(*spec, described)).collect()
    }
}

pub(super) fn paths(files: &[(i32, Datum)]) -> Vec<String> {
    files.iter().map(|(_, described)| described.text(file::PATH).to_owned()).collect()
}

/// A random time, so that tasks that have met do not meet again.
pub(super) fn pause(attempt: u32, asked: Duration) -> Duration {
    let longest_ms = if cfg!(test) { 1 } else { 50_u64 << attempt.min(6) };
    Duration::from_millis(super::random() % longest_ms).max(asked.min(Duration::from_secs(5)))
}
