//! [`MetadataCache`]: the image of the cluster for all threads of the node.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use arc_swap::{ArcSwap, Guard};
use ottla_controller::image::{ClusterImage, MetadataImage};
use ottla_record::{LeaderEpoch, Offset};

/// The newest published image. Reading it takes no lock.
pub struct MetadataCache {
    image: ArcSwap<MetadataImage>,
    quorum: ArcSwap<QuorumStatus>,
    registrations: ArcSwap<ClusterImage>,
    /// Offset of the last record that all publishers have applied. The image may be ahead.
    applied: AtomicI64,
}

/// The state of the metadata quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QuorumStatus {
    /// The leader's epoch.
    pub epoch: LeaderEpoch,
    /// `kraft.version`.
    pub kraft_version: i16,
    /// All records below this offset are committed.
    pub high_watermark: Offset,
}

impl Default for QuorumStatus {
    fn default() -> Self {
        Self { epoch: LeaderEpoch(0), kraft_version: 0, high_watermark: Offset(0) }
    }
}

impl Default for MetadataCache {
    fn default() -> Self {
        Self {
            image: ArcSwap::default(),
            quorum: ArcSwap::default(),
            registrations: ArcSwap::default(),
            applied: AtomicI64::new(-1),
        }
    }
}

impl MetadataCache {
    /// The newest image, for long use.
    pub fn image(&self) -> Arc<MetadataImage> {
        self.image.load_full()
    }

    /// The newest image, for short use. Cheaper, since it changes no reference count.
    pub fn peek(&self) -> Guard<Arc<MetadataImage>> {
        self.image.load()
    }

    /// The state of the metadata quorum.
    pub fn quorum(&self) -> QuorumStatus {
        **self.quorum.load()
    }

    /// The brokers as this node's controller knows them; none if it has no controller. Unlike the image, they do not fall
    /// behind while the publishers wait for a disk.
    pub fn registrations(&self) -> Guard<Arc<ClusterImage>> {
        self.registrations.load()
    }

    pub(crate) fn publish_registrations(&self, cluster: &Arc<ClusterImage>) {
        if !Arc::ptr_eq(&self.registrations.load(), cluster) {
            self.registrations.store(Arc::clone(cluster));
        }
    }

    /// Offset of the last record that partitions and coordinators have applied; -1 before the first.
    pub fn applied(&self) -> Offset {
        Offset(self.applied.load(Ordering::Acquire))
    }

    pub(crate) fn set_applied(&self, offset: Offset) {
        self.applied.store(offset.0, Ordering::Release);
    }

    /// Replaces the image.
    pub fn publish(&self, image: Arc<MetadataImage>) {
        self.image.store(image);
    }

    pub(crate) fn publish_quorum(&self, status: QuorumStatus) {
        self.quorum.store(Arc::new(status));
    }
}

impl fmt::Debug for MetadataCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let provenance = self.peek().provenance;
        f.debug_struct("MetadataCache").field("provenance", &provenance).finish_non_exhaustive()
    }
}
