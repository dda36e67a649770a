//! Keeps the [index of keys](super::index) at a table's head, and writes the position deletes of a commit.

use std::collections::{HashMap, HashSet};
use std::io;
use std::ops::Range;
use std::sync::Arc;

use ottla_connect_core::TaskError;
use parking_lot::Mutex;

use super::avro::Datum;
use super::columns::Layout;
use super::data_file::{DELETED_PATH, DELETED_ROW, OpenFile};
use super::index::{Deletes, KeyIndex, Matching, TableFile, position};
use super::manifest::{DATA, DELETES, Manifest, file};
use super::reader::{Extract, unreadable};
use super::remote::Remote;
use super::runs::{Entry, Runs};
use super::scalar::Scalar;
use super::schema::{Field, Kind};
use super::scratch::Scratch;

/// A row group of deletes ends once its paths have so many bytes.
const GROUP_BYTES: usize = 2 << 20;

/// What a task knows about the keys of a table.
pub(super) struct Upserts {
    /// The columns of the key.
    pub(super) key: Vec<Field>,
    pub(super) matching: Matching,
    scratch: Scratch,
    /// Only [`Self::on_disk`] locks it.
    disk: Arc<Mutex<Disk>>,
    /// The snapshot that the index follows, and whether it has all of it. None if the index is empty.
    snapshot: Option<(i64, bool)>,
    /// The data files or position deletes of each manifest.
    manifests: HashMap<String, Vec<Arc<TableFile>>>,
    /// The delete files that the index has followed.
    followed: HashSet<String>,
}

struct Disk {
    index: KeyIndex,
    /// The keys of the rows that wait for a commit; see [`KeyIndex::resolve`].
    changes: Runs,
    /// Those of the last attempt to commit.
    deletes: Option<Deletes>,
}

pub(super) fn delete_fields() -> [Field; 2] {
    [
        Field::required(DELETED_PATH, "file_path", Kind::String),
        Field::required(DELETED_ROW, "pos", Kind::Long),
    ]
}

impl Upserts {
    pub(super) fn new(key: Vec<Field>, matching: Matching, scratch: &Scratch) -> Result<Self, TaskError> {
        let index = KeyIndex::new(scratch).map_err(|error| scratch.failed(&error))?;
        let disk = Arc::new(Mutex::new(Disk { index, changes: Runs::new(scratch), deletes: None }));
        Ok(Self {
            key,
            matching,
            scratch: scratch.clone(),
            disk,
            snapshot: None,
            manifests: HashMap::new(),
            followed: HashSet::new(),
        })
    }

    /// Merging runs may take minutes, which a thread of the runtime does not have.
    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Disk) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let disk = Arc::clone(&self.disk);
        tokio::task::spawn_blocking(move || work(&mut disk.lock())).await?
    }

    async fn on_own_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Disk) -> io::Result<T> + Send + 'static,
    ) -> Result<T, TaskError> {
        self.on_disk(work).await.map_err(|error| self.scratch.failed(&error))
    }

    pub(super) async fn add_changes(&self, changes: Vec<Entry>) -> Result<(), TaskError> {
        self.on_own_disk(|disk| changes.into_iter().try_for_each(|change| disk.changes.push(change))).await
    }

    pub(super) async fn forget_changes(&self) -> Result<(), TaskError> {
        let empty = Runs::new(&self.scratch);
        self.on_own_disk(|disk| {
            (disk.changes, disk.deletes) = (empty, None);
            Ok(())
        })
        .await
    }

    /// Brings the index to the snapshot with these manifests; none stands for an empty table.
    pub(super) async fn follow(
        &mut self,
        remote: &mut Remote,
        head: Option<i64>,
        manifests: &[Manifest],
    ) -> Result<(), TaskError> {
        if self.snapshot == head.map(|head| (head, true)) {
            return Ok(());
        }
        // After a rollback, deleted rows may be back.
        let descends = |(known, _): (i64, bool)| {
            let mut ancestors = head.into_iter().flat_map(|head| remote.metadata.ancestors(head));
            ancestors.any(|snapshot| snapshot.id == known || snapshot.parent == Some(known))
        };
        if !self.snapshot.is_none_or(descends) {
            let scratch = self.scratch.clone();
            self.on_own_disk(move |disk| KeyIndex::new(&scratch).map(|empty| disk.index = empty)).await?;
            self.followed.clear();
        }
        self.snapshot = head.map(|head| (head, false));
        let (data, deletes) = self.files(remote, manifests).await?;
        let unknown = self.on_own_disk(move |disk| {
            let live: HashSet<&str> = data.iter().map(|file| &*file.path).collect();
            disk.index.retain(|path| live.contains(path));
            Ok(data.iter().filter(|file| !disk.index.has(&file.path)).cloned().collect::<Vec<_>>())
        });
        for file in unknown.await? {
            let keys =
                Extract::fetch(&mut remote.storage, &self.scratch, (&file.path, file.bytes), &self.key)
                    .await?;
            let added = Arc::clone(&file);
            self.on_disk(move |disk| disk.index.add_file(&added, &keys))
                .await
                .map_err(|error| unreadable(&file.path, &error))?;
        }
        let live: HashSet<&str> = deletes.iter().map(|file| &*file.path).collect();
        self.followed.retain(|path| live.contains(&**path));
        for file in &deletes {
            if !self.followed.contains(&file.path) {
                let rows = Extract::fetch(
                    &mut remote.storage,
                    &self.scratch,
                    (&file.path, file.bytes),
                    &delete_fields(),
                )
                .await?;
                self.on_disk(move |disk| disk.index.add_deletes(&rows))
                    .await
                    .map_err(|error| unreadable(&file.path, &error))?;
                self.followed.insert(file.path.clone());
            }
        }
        self.snapshot = head.map(|head| (head, true));
        Ok(())
    }

    /// The data files and the position deletes. Equality deletes of other writers do not matter: a row may be deleted twice.
    async fn files(
        &mut self,
        remote: &mut Remote,
        manifests: &[Manifest],
    ) -> Result<(Vec<Arc<TableFile>>, Vec<Arc<TableFile>>), TaskError> {
        let live: HashSet<&str> = manifests.iter().map(Manifest::path).collect();
        self.manifests.retain(|path, _| live.contains(&**path));
        let (mut data, mut deletes) = (Vec::new(), Vec::new());
        for manifest in manifests {
            if !self.manifests.contains_key(manifest.path()) {
                let mut files = Vec::new();
                let read = remote.read_manifest(manifest, |entry| {
                    let described = entry.file();
                    if described.long(file::CONTENT) > Some(DELETES) {
                        return Ok(());
                    }
                    if !described.text(file::FORMAT).eq_ignore_ascii_case("parquet") {
                        let path = described.text(file::PATH);
                        return Err(format!(
                            "upserts require Parquet files, but {path} is not a Parquet file: rewrite the table's files"
                        ));
                    }
                    files.push(table_file(manifest.spec(), described));
                    Ok(())
                });
                read.await?;
                self.manifests.insert(manifest.path().to_owned(), files);
            }
            let all = if manifest.content() == DATA { &mut data } else { &mut deletes };
            all.extend(self.manifests[manifest.path()].iter().cloned());
        }
        Ok((data, deletes))
    }

    /// Uploads a file of position deletes for each partition that loses rows, and returns each with its spec. `files` has the new
    /// data files.
    pub(super) async fn write_deletes(
        &self,
        remote: &mut Remote,
        files: &[Arc<TableFile>],
    ) -> Result<Vec<(i32, Datum)>, TaskError> {
        let files = files.to_vec();
        let matching = self.matching;
        let partitions = self.on_own_disk(move |disk| {
            let deletes = disk.deletes.insert(disk.index.resolve(&mut disk.changes, &files, matching)?);
            Ok(partitions(&deletes.files))
        });
        let layout = Arc::new(Layout::new(&delete_fields()).map_err(TaskError::Stop)?);
        let mut written = Vec::new();
        for (sample, places) in partitions.await? {
            let (path, properties) = (remote.data_path("-deletes"), remote.write_properties());
            let open = OpenFile::new(&self.scratch, &layout, DELETES, &properties)
                .map_err(|error| self.scratch.failed(&error))?;
            let layout = Arc::clone(&layout);
            let open = self.on_own_disk(move |disk| match &mut disk.deletes {
                Some(deletes) => fill(open, &layout, deletes, places),
                None => Ok(open),
            });
            let finished = open.await?.finish(&path, sample.partition.clone(), &properties);
            let (file, described) = finished.map_err(|error| self.scratch.failed(&error))?;
            remote.storage.upload(&path, &file).await?;
            written.push((sample.spec, described));
        }
        Ok(written)
    }

    /// See [`Deletes::lacks_rows`].
    pub(super) async fn lacks_rows(&self) -> Result<bool, TaskError> {
        self.on_own_disk(|disk| Ok(disk.deletes.as_ref().is_some_and(|deletes| deletes.lacks_rows))).await
    }

    /// The last attempt has made this snapshot. The index takes its keys without reading the files again.
    pub(super) async fn committed(
        &mut self,
        snapshot: i64,
        files: Vec<Arc<TableFile>>,
        delete_files: &[(i32, Datum)],
    ) -> Result<(), TaskError> {
        self.on_own_disk(move |disk| match &mut disk.deletes {
            Some(deletes) => disk.index.apply(&mut disk.changes, &files, &mut deletes.rows),
            None => Ok(()),
        })
        .await?;
        self.followed.extend(delete_files.iter().map(|(_, described)| described.text(file::PATH).to_owned()));
        self.snapshot = Some((snapshot, true));
        Ok(())
    }
}

pub(super) fn table_file(spec: i32, described: &Datum) -> Arc<TableFile> {
    let size = |id| described.long(id).unwrap_or_default().max(0).unsigned_abs();
    let (path, partition) = (described.text(file::PATH).to_owned(), described.field(file::PARTITION).clone());
    Arc::new(TableFile { path, bytes: size(file::BYTES), rows: size(file::ROWS), spec, partition })
}

/// For each partition that loses rows, one of its files and the places of all.
fn partitions(files: &[(Arc<TableFile>, bool)]) -> Vec<(Arc<TableFile>, Range<usize>)> {
    let (mut found, mut start) = (Vec::new(), 0);
    for same in
        files.chunk_by(|(one, _), (other, _)| one.spec == other.spec && one.partition == other.partition)
    {
        if same.iter().any(|(_, loses_rows)| *loses_rows) {
            found.push((Arc::clone(&same[0].0), start..start + same.len()));
        }
        start += same.len();
    }
    found
}

fn fill(
    mut open: OpenFile,
    layout: &Layout,
    deletes: &mut Deletes,
    places: Range<usize>,
) -> io::Result<OpenFile> {
    let mut rows = deletes.rows.cursor()?;
    rows.seek(position(places.start, 0))?;
    let (mut group, mut bytes) = (layout.group(), 0);
    while let Some(entry) = rows.next_up_to(position(places.end - 1, u32::MAX))? {
        let path = deletes.files[(entry.key >> 32) as usize].0.path.as_bytes();
        group
            .add_plain(&[Scalar::Bytes(path), Scalar::Integer(entry.row.into())])
            .map_err(io::Error::other)?;
        bytes += path.len();
        if bytes >= GROUP_BYTES {
            open.add(std::mem::replace(&mut group, layout.group()))?;
            bytes = 0;
        }
    }
    if group.rows > 0 {
        open.add(group)?;
    }
    Ok(open)
}
