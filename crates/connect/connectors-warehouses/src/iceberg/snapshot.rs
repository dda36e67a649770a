//! Writes the manifests and the manifest list of a new snapshot.

use std::collections::BTreeMap;

use ottla_connect_core::TaskError;
use serde_json::{Map, Value as Json, json};

use super::avro::Datum;
use super::manifest::{DATA, DELETES, Entry, Manifest, ManifestWriter, Status, Version, file, write_list};
use super::metadata::{Snapshot, TOTALS, WRITER};
use super::remote::Remote;

/// A snapshot that the catalog does not have yet.
pub(super) struct Draft {
    pub(super) version: Version,
    pub(super) parent: Option<Snapshot>,
    /// The files that were written for it alone.
    pub(super) written: Vec<String>,
}

/// What a snapshot does. Each file has its spec.
#[derive(Clone, Copy)]
pub(super) struct Contents<'a> {
    pub(super) truncates: bool,
    pub(super) data: &'a [(i32, Datum)],
    pub(super) deletes: &'a [(i32, Datum)],
}

impl Draft {
    pub(super) fn new(remote: &Remote) -> Result<Self, TaskError> {
        let version = Version {
            snapshot: (super::random() >> 1).max(1) as i64,
            sequence: remote.metadata.last_sequence + 1,
        };
        Ok(Self { version, parent: remote.head()?, written: Vec::new() })
    }

    /// Writes its files, and returns it as the catalog takes it. `inherited` has the manifests of the parent.
    pub(super) async fn write(
        &mut self,
        remote: &mut Remote,
        inherited: Vec<Manifest>,
        contents: Contents<'_>,
    ) -> Result<Json, TaskError> {
        let mut manifests = Vec::new();
        for (content, files) in [(DATA, contents.data), (DELETES, contents.deletes)] {
            for (spec, files) in grouped(files.iter().map(|(spec, file)| (*spec, file))) {
                let mut writer = self.writer(remote, spec, content)?;
                for file in files {
                    let entry = Entry::added(file.clone(), self.version);
                    writer.add(Status::Added, entry).map_err(|cause| remote.stop(&cause))?;
                }
                manifests.push(self.upload(remote, writer).await?);
            }
        }
        let inherited = inherited.into_iter().filter(Manifest::has_files);
        for ((content, spec), same) in
            grouped(inherited.map(|manifest| ((manifest.content(), manifest.spec()), manifest)))
        {
            // Those who expire snapshots learn from the entries of deleted files what to remove from the store.
            let status = if contents.truncates { Status::Deleted } else { Status::Existing };
            for bin in bins(same, Merging::of(remote, contents.truncates), Manifest::bytes) {
                if bin.len() == 1 && !contents.truncates {
                    manifests.extend(bin);
                    continue;
                }
                let mut writer = self.writer(remote, spec, content)?;
                for manifest in &bin {
                    remote.read_manifest(manifest, |entry| writer.add(status, entry)).await?;
                }
                manifests.push(self.upload(remote, writer).await?);
            }
        }
        let parent = self.parent.as_ref().map(|parent| parent.id);
        let list = write_list(&manifests, self.version, parent).map_err(|cause| remote.stop(&cause))?;
        let path = remote.metadata_path(&format!("snap-{}-", self.version.snapshot));
        self.written.push(path.clone());
        remote.storage.put(&path, list).await?;
        // A catalog refuses a snapshot that is much older than the table's last change.
        let mut snapshot = json!({
            "snapshot-id": self.version.snapshot,
            "sequence-number": self.version.sequence,
            "timestamp-ms": super::now_ms().max(remote.metadata.updated_ms),
            "manifest-list": path,
            "schema-id": remote.metadata.schema().id,
            "summary": self.summary(&remote.settings.connector, contents),
        });
        if let Some(parent) = parent {
            snapshot["parent-snapshot-id"] = parent.into();
        }
        Ok(snapshot)
    }

    fn writer(&self, remote: &Remote, spec: i32, content: i64) -> Result<ManifestWriter, TaskError> {
        let metadata = &remote.metadata;
        let writer = metadata.spec(spec).and_then(|spec| {
            // Readers bind the spec to this schema, and an old spec may name a column that was dropped.
            let schema =
                metadata.schemas.iter().find(|schema| spec.paths(schema).iter().all(Option::is_some));
            ManifestWriter::new(schema.unwrap_or_else(|| metadata.schema()), spec, content, self.version)
        });
        writer.map_err(|cause| remote.stop(&cause))
    }

    async fn upload(&mut self, remote: &mut Remote, writer: ManifestWriter) -> Result<Manifest, TaskError> {
        let path = remote.metadata_path("");
        let (bytes, manifest) = writer.finish(&path).map_err(|cause| remote.stop(&cause))?;
        self.written.push(path.clone());
        remote.storage.put(&path, bytes).await?;
        Ok(manifest)
    }

    fn summary(
        &self,
        connector: &str,
        Contents { truncates, data, deletes }: Contents<'_>,
    ) -> Map<String, Json> {
        let operation = match (truncates || !deletes.is_empty(), data.is_empty()) {
            (false, _) => "append",
            (true, true) => "delete",
            (true, false) => "overwrite",
        };
        let mut summary = Map::from_iter([
            ("operation".to_owned(), operation.into()),
            (WRITER.to_owned(), connector.into()),
        ]);
        let sum =
            |files: &[(i32, Datum)], id| files.iter().filter_map(|(_, file)| file.long(id)).sum::<i64>();
        let bytes = sum(data, file::BYTES) + sum(deletes, file::BYTES);
        let added = [
            data.len() as i64,
            sum(data, file::ROWS),
            deletes.len() as i64,
            sum(deletes, file::ROWS),
            0,
            bytes,
        ];
        let before = self.parent.as_ref().filter(|_| !truncates).map_or([Some(0); 6], |parent| parent.totals);
        for (((total_name, added_name), added), before) in TOTALS.into_iter().zip(added).zip(before) {
            summary.extend(before.map(|before| (total_name.to_owned(), (before + added).to_string().into())));
            summary.extend((added > 0).then(|| (added_name.to_owned(), added.to_string().into())));
        }
        summary
    }
}

fn grouped<K: Ord, V>(pairs: impl Iterator<Item = (K, V)>) -> BTreeMap<K, Vec<V>> {
    let mut groups = BTreeMap::<K, Vec<V>>::new();
    pairs.for_each(|(key, value)| groups.entry(key).or_default().push(value));
    groups
}

/// When manifests become one.
#[derive(Debug, Clone, Copy)]
struct Merging {
    /// So many must be small.
    count_min: usize,
    target_bytes: i64,
}

impl Merging {
    fn of(remote: &Remote, truncates: bool) -> Self {
        let metadata = &remote.metadata;
        let count_min = match metadata.property("commit.manifest-merge.enabled") {
            _ if truncates => 0,
            Some(false) => usize::MAX,
            _ => metadata.property("commit.manifest.min-count-to-merge").unwrap_or(100),
        };
        Self {
            count_min,
            target_bytes: metadata.property("commit.manifest.target-size-bytes").unwrap_or(8 << 20),
        }
    }
}

/// Groups of manifests, each of which becomes one.
fn bins<T>(manifests: Vec<T>, merging: Merging, bytes: impl Fn(&T) -> i64) -> Vec<Vec<T>> {
    let is_small = |manifest: &T| bytes(manifest) < merging.target_bytes / 2;
    let merges = manifests.iter().filter(|manifest| is_small(manifest)).count() >= merging.count_min;
    let (small, others): (Vec<_>, Vec<_>) =
        manifests.into_iter().partition(|manifest| merges && is_small(manifest));
    let (mut bins, mut room) = (Vec::<Vec<T>>::new(), 0);
    for manifest in small {
        room -= bytes(&manifest);
        match bins.last_mut() {
            Some(bin) if room >= 0 => bin.push(manifest),
            _ => {
                room = merging.target_bytes - bytes(&manifest);
                bins.push(vec![manifest]);
            }
        }
    }
    bins.extend(others.into_iter().map(|manifest| vec![manifest]));
    bins
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_manifests_merge_once_there_are_enough() {
        let merged =
            |count_min| bins(vec![4, 9, 4, 1, 3], Merging { count_min, target_bytes: 10 }, |bytes| *bytes);
        assert_eq!(merged(5), [[4], [9], [4], [1], [3]]);
        assert_eq!(merged(4), [vec![4, 4, 1], vec![3], vec![9]]);
    }
}
