//! A table in its catalog and its store.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_connect_core::TaskError;
use serde_json::{Value as Json, json};

use super::catalog::{Catalog, Loaded, Update};
use super::fresh;
use super::manifest::{Entry, Manifest, read_list};
use super::metadata::{Metadata, Properties, Snapshot};
use super::settings::Settings;
use super::storage::Storage;
use super::unique_name;

/// The names of our data files and delete files begin with this.
pub(super) const FILE_PREFIX: &str = "ottla-";

/// Vended credentials last for at least 15 minutes.
const CREDENTIALS_AGE_MAX: Duration = Duration::from_secs(120);

pub(super) struct Remote {
    pub(super) name: String,
    pub(super) settings: Arc<Settings>,
    /// As of the last answer of the catalog.
    pub(super) metadata: Metadata,
    pub(super) storage: Storage,
    catalog: Arc<Catalog>,
    loaded: Instant,
    /// Whether it stands for the branch of a new copy, whose schema then counts as the current one.
    pub(super) is_fresh: bool,
}

impl Remote {
    /// None if there is no such table.
    pub(super) async fn open(
        catalog: &Arc<Catalog>,
        settings: &Arc<Settings>,
        name: &str,
    ) -> Result<Option<Self>, TaskError> {
        let Some(Loaded { metadata, access }) = catalog.load(name).await? else { return Ok(None) };
        let mut storage = Storage::default();
        storage.renew(access);
        let (catalog, settings) = (Arc::clone(catalog), Arc::clone(settings));
        Ok(Some(Self {
            name: name.to_owned(),
            settings,
            metadata,
            storage,
            catalog,
            loaded: Instant::now(),
            is_fresh: false,
        }))
    }

    pub(super) fn become_fresh(&mut self) -> Result<(), TaskError> {
        self.is_fresh = true;
        self.choose_schema()
    }

    fn choose_schema(&mut self) -> Result<(), TaskError> {
        if self.is_fresh {
            let place = fresh::schema_place(&self.metadata);
            let place = place.ok_or_else(|| {
                TaskError::retriable(format!("the new snapshot of {} was removed", self.name))
            })?;
            self.metadata.schemas[..=place].rotate_right(1);
        }
        Ok(())
    }

    pub(super) async fn reload(&mut self) -> Result<(), TaskError> {
        let loaded =
            self.catalog.load(&self.name).await?.filter(|loaded| loaded.metadata.uuid == self.metadata.uuid);
        let Loaded { metadata, access } = loaded
            .ok_or_else(|| TaskError::retriable(format!("the table {} was dropped or renamed", self.name)))?;
        self.storage.renew(access);
        (self.metadata, self.loaded) = (metadata, Instant::now());
        self.choose_schema()
    }

    pub(super) async fn renew_credentials(&mut self) -> Result<(), TaskError> {
        if self.loaded.elapsed() > CREDENTIALS_AGE_MAX { self.reload().await } else { Ok(()) }
    }

    /// Changes the table. Returns the cause if it is [doubtful](Update::Doubtful) whether that has happened.
    pub(super) async fn update(
        &mut self,
        mut requirements: Vec<Json>,
        updates: Vec<Json>,
    ) -> Result<Option<TaskError>, TaskError> {
        requirements.push(json!({ "type": "assert-table-uuid", "uuid": self.metadata.uuid }));
        match self.catalog.update(&self.name, requirements, updates).await? {
            Update::Done(metadata) => self.metadata = *metadata,
            Update::Doubtful(cause) => return Ok(Some(cause)),
        }
        self.choose_schema().map(|()| None)
    }

    /// The requirement that a branch or a tag has not moved.
    pub(super) fn unmoved(&self, name: &str) -> Json {
        json!({ "type": "assert-ref-snapshot-id", "ref": name, "snapshot-id": self.metadata.reference(name) })
    }

    pub(super) fn branch(&self) -> &str {
        if self.is_fresh { fresh::BRANCH } else { self.settings.branch(&self.name) }
    }

    pub(super) fn head(&self) -> Result<Option<Snapshot>, TaskError> {
        self.metadata.head(self.branch()).map(Option::<&Snapshot>::cloned).map_err(|cause| self.stop(&cause))
    }

    pub(super) async fn manifests(&mut self, snapshot: &Snapshot) -> Result<Vec<Manifest>, TaskError> {
        if snapshot.manifest_list.is_empty() {
            return Err(self
                .stop(&format!("the snapshot {} has no manifest list: rewrite its manifests", snapshot.id)));
        }
        let bytes = self.storage.get(&snapshot.manifest_list).await?;
        read_list(&bytes).map_err(|cause| self.stop(&format!("{}: {cause}", snapshot.manifest_list)))
    }

    pub(super) async fn read_manifest(
        &mut self,
        manifest: &Manifest,
        visit: impl FnMut(Entry) -> Result<(), String> + Send,
    ) -> Result<(), TaskError> {
        let bytes = self.storage.get(manifest.path()).await?;
        manifest.read(&bytes, visit).map_err(|cause| self.stop(&format!("{}: {cause}", manifest.path())))
    }

    /// The table's properties for files, with those of the connector over them.
    pub(super) fn write_properties(&self) -> Properties {
        let all = self.metadata.properties.iter().chain(&self.settings.write_properties);
        all.filter(|(key, _)| key.starts_with("write."))
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect()
    }

    /// The path for a new file of Parquet. Readers find partitions in manifests, so files need no directories.
    pub(super) fn data_path(&self, suffix: &str) -> String {
        format!("{}/{FILE_PREFIX}{}{suffix}.parquet", self.directory("data"), unique_name())
    }

    /// That for a new file of Avro.
    pub(super) fn metadata_path(&self, prefix: &str) -> String {
        format!("{}/{prefix}{}.avro", self.directory("metadata"), unique_name())
    }

    fn directory(&self, kind: &str) -> String {
        let own = self.metadata.properties.get(&format!("write.{kind}.path"));
        own.map_or_else(
            || format!("{}/{kind}", self.metadata.location),
            |path| path.trim_end_matches('/').to_owned(),
        )
    }

    pub(super) fn stop(&self, cause: &str) -> TaskError {
        TaskError::Stop(format!("cannot write to {}: {cause}", self.name))
    }
}
