//! Tells a store in a folder from the bare mount point of its file system, where copies would succeed and then be hidden.
//!
//! The store has a marker. It is an empty directory, so that no listing takes it for an object, and it names no cluster.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use ottla_object_stores::{StoreError, missing_mount};
use ottla_record::Offset;
use ottla_tiered::{METADATA_TOPIC, TierError};

use super::store::{Requests, blocking};
use super::tasks::Worker;

/// The longest name in common file systems.
pub(super) const NAME_BYTES_MAX: usize = 255;

const MARKER: &str = ".ottla-store";

/// So many copies are looked for in a folder without a marker.
const SAMPLES_MAX: usize = 16;

/// Marks the folder of a cluster that has never used it, so that the first copy is checked, too.
pub(super) async fn mark_unused(worker: &Worker) {
    if let Some(root) = worker.remote.settings.store.folder_path().map(Path::to_owned)
        && Box::pin(worker.confirm_metadata()).await.is_ok()
        && worker.broker.metadata.peek().topics().topic_id(METADATA_TOPIC).is_none()
    {
        // The first copy reports a failure.
        if let Some(Ok(device)) = blocking(move || missing_mount(&root).is_none().then(|| mark(&root))).await
        {
            worker.marker_device.set(device);
        }
    }
}

fn marker_device(root: &Path) -> io::Result<Option<u64>> {
    match fs::metadata(root.join(MARKER)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        found => found.map(|marker| Some(marker.dev())),
    }
}

/// Returns the device of the marker.
fn mark(root: &Path) -> io::Result<Option<u64>> {
    fs::create_dir_all(root.join(MARKER))?;
    // Writers of objects sync only the directories that they find missing. Those further up may not be readable.
    let root = std::path::absolute(root)?;
    root.ancestors()
        .skip(1)
        .for_each(|parent| drop(fs::File::open(parent).and_then(|parent| parent.sync_all())));
    fs::File::open(&root)?.sync_all()?;
    marker_device(&root)
}

impl Requests {
    /// Writes or deletes an object. That counts only if the store was there before and after.
    pub(super) async fn change<T>(
        &self,
        change: impl Future<Output = Result<T, TierError>>,
    ) -> Result<T, TierError> {
        let Some(root) = self.worker.remote.settings.store.folder_path() else { return change.await };
        let device = Box::pin(self.check_marker(root)).await?;
        let changed = change.await?;
        match Box::pin(self.check_marker(root)).await? == device {
            true => Ok(changed),
            false => {
                Err(TierError::failed("the store's file system was mounted or unmounted during the request"))
            }
        }
    }

    /// Returns the device of the marker.
    async fn check_marker(&self, root: &Path) -> Result<Option<u64>, TierError> {
        let worker = &self.worker;
        let (known, found) = (worker.marker_device.get(), self.in_folder(root, marker_device).await?);
        if found.is_some() && found == known {
            return Ok(found);
        }
        let copies = self.some_copies(root);
        let is_unused = worker.remote.metadata.is_ready() && copies.is_empty();
        let doubt = match (self.in_folder(root, |root| Ok(missing_mount(root))).await?, known, found) {
            (Some(point), ..) => Some(format!("/etc/fstab lists {}, which is not mounted; mount it", point.display())),
            (None, None, Some(_)) => None,
            (None, None, None) | (None, Some(_), Some(_)) if is_unused => None,
            (None, Some(_), Some(_)) => Some(
                "the store is on another device now and lacks the uploaded segments, so its file system is probably not mounted; mount \
                 it, or if this is the correct folder, restart the broker".to_owned(),
            ),
            (None, _, None) => Some(format!(
                "the store's marker directory is missing, so its file system is probably not mounted; \
                 mount it, or if this is the correct folder, create the directory {}",
                root.join(MARKER).display()
            )),
        };
        // Earlier releases and Apache Kafka write no marker, and each mount may be another device. The copies prove such a folder.
        if let Some(doubt) = doubt
            && !self.in_folder(root, move |_| Ok(copies.iter().any(|copy| copy.exists()))).await?
        {
            return Err(TierError::Failed(doubt));
        }
        let device = if found.is_some() { found } else { self.in_folder(root, mark).await? };
        worker.marker_device.set(device);
        Ok(device)
    }

    fn some_copies(&self, root: &Path) -> Vec<PathBuf> {
        let (all, layout) = (self.worker.remote.metadata.all(), &self.worker.remote.settings.tier.layout);
        let oldest = all.values().flat_map(|segments| segments.finished_from(Offset(0)).take(2));
        oldest.take(SAMPLES_MAX).map(|segment| root.join(layout.key(segment, "log"))).collect()
    }

    /// As a request, which is reported if the share hangs.
    async fn in_folder<T: Send + 'static>(
        &self,
        root: &Path,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, TierError> {
        let root = root.to_owned();
        self.run("get", blocking(move || work(&root).map_err(StoreError::from))).await
    }
}
