//! Tells a store in a folder from the bare mount point of its file system, where copies would succeed and then be hidden.
//!
//! The store has a marker. It is an empty directory, so that no listing takes it for an object, and it names no cluster.

use std::path::{Path, PathBuf};
use std::{fs, io};

use ottla_object_stores::StoreError;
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
        if blocking(move || mark(&root)).await.is_ok() {
            worker.has_seen_marker.set(true);
        }
    }
}

fn mark(root: &Path) -> io::Result<()> {
    fs::create_dir_all(root.join(MARKER))?;
    // Writers of objects sync only the directories that they find missing. Those further up may not be readable.
    let root = std::path::absolute(root)?;
    root.ancestors()
        .skip(1)
        .for_each(|parent| drop(fs::File::open(parent).and_then(|parent| parent.sync_all())));
    fs::File::open(root)?.sync_all()
}

impl Requests {
    /// Writes or deletes an object. That counts only if the store was there before and after.
    pub(super) async fn change<T>(
        &self,
        change: impl Future<Output = Result<T, TierError>>,
    ) -> Result<T, TierError> {
        let Some(root) = self.worker.remote.settings.store.folder_path() else { return change.await };
        Box::pin(self.check_marker(root)).await?;
        let changed = change.await?;
        Box::pin(self.check_marker(root)).await.map(|()| changed)
    }

    async fn check_marker(&self, root: &Path) -> Result<(), TierError> {
        let (worker, marker) = (&self.worker, root.join(MARKER));
        if !self.in_folder(root, |root| root.join(MARKER).try_exists()).await? {
            // Earlier releases and Apache Kafka write no marker. Their folder is known by its copies.
            let (is_list_read, copies) = (worker.remote.metadata.is_ready(), self.some_copies(root));
            let is_unused = is_list_read && copies.is_empty() && !worker.has_seen_marker.get();
            if !is_unused
                && !self.in_folder(root, move |_| Ok(copies.iter().any(|copy| copy.exists()))).await?
            {
                return Err(TierError::Failed(format!(
                    "the store lacks its marker, so its file system is probably not mounted; mount it, or if this folder is the right \
                     one, create the directory {}",
                    marker.display()
                )));
            }
            self.in_folder(root, mark).await?;
        }
        worker.has_seen_marker.set(true);
        Ok(())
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
