//! Reads the segments in a store.

use std::collections::{BTreeMap, HashSet};
use std::path::Path;

use futures_util::{StreamExt as _, stream};
use ottla_log::leader_epoch::parse_epochs;
use ottla_object_stores::{Store, StoreErrorKind};
use ottla_record::Offset;
use ottla_tiered::recovery::Manifested;
use ottla_tiered::{Catalog, Format, Layout, PartitionId, RemoteSegment, SegmentState};

use crate::RecoverError;

const REQUESTS_AT_ONCE: usize = 32;
const MANIFEST_BYTES_MAX: u64 = 16 << 20;

/// The whole copies in a store that the cluster does not list as finished, or still holds.
#[derive(Debug, Default)]
pub struct Archive {
    pub(super) partitions: BTreeMap<PartitionId, Unlisted>,
    /// The number of all manifests.
    pub manifests: usize,
    /// The manifests that cannot be used, each with the cause.
    pub damaged: Vec<String>,
}

/// The copies of one partition.
#[derive(Debug, Default)]
pub(super) struct Unlisted {
    pub(super) segments: Vec<RemoteSegment>,
    /// Where the log started when the newest of them was made.
    pub(super) log_start: Option<Offset>,
}

impl Archive {
    /// Reads the manifests among `objects`. A copy writes its manifest last, and a deletion removes it first.
    ///
    /// `catalog` must be newer than the list of objects, so that it knows all running copies.
    ///
    /// # Errors
    ///
    /// If the store fails.
    pub async fn read(
        store: &Store,
        layout: &Layout,
        objects: &[(String, u64)],
        catalog: &Catalog,
    ) -> Result<Self, RecoverError> {
        if layout.format != Format::Aiven {
            return Err(RecoverError::of(
                "LocalTieredStorage does not write manifests, so the list of its segments cannot be \
                 rebuilt",
            ));
        }
        let known = catalog.partitions().flat_map(|(_, segments)| segments.iter());
        let settled = known
            .filter(|segment| segment.state != SegmentState::CopyStarted && segment.held_from().is_none());
        let settled: HashSet<String> = settled.flat_map(|segment| layout.keys(segment)).collect();
        let keys: HashSet<&String> = objects.iter().map(|(key, _)| key).collect();
        let manifests =
            objects.iter().filter(|(key, len)| Manifested::is_manifest(key) && *len <= MANIFEST_BYTES_MAX);
        let mut archive = Self { manifests: manifests.clone().count(), ..Self::default() };
        let reads = manifests
            .filter(|(key, _)| !settled.contains(key))
            .map(async |(key, _)| (key, store.get(key).await));
        let (mut reads, mut found) =
            (stream::iter(reads).buffered(REQUESTS_AT_ONCE), BTreeMap::<_, Vec<_>>::new());
        while let Some((key, json)) = reads.next().await {
            let parsed = match json {
                Err(error) if error.kind == StoreErrorKind::NotFound => continue,
                json => Manifested::parse(&json.map_err(RecoverError::of)?),
            };
            match parsed.map(|copy| (layout.keys(&copy.segment), copy)) {
                Err(cause) => archive.damaged.push(format!("{key}: {cause}")),
                // It belongs to a cluster with a longer prefix.
                Ok((own, _)) if !own.contains(key) => archive.manifests -= 1,
                Ok((own, copy)) => match own.iter().find(|key| !keys.contains(key)) {
                    Some(missing) => archive.damaged.push(format!("{missing}: it is missing")),
                    None => found.entry(copy.segment.partition).or_default().push(copy),
                },
            }
        }
        let reads =
            found.into_iter().map(async |(id, copies)| (id, log_start(store, layout, &copies).await, copies));
        let mut reads = stream::iter(reads).buffered(REQUESTS_AT_ONCE);
        while let Some((id, log_start, copies)) = reads.next().await {
            let segments = copies.into_iter().map(|copy| copy.segment).collect();
            archive.partitions.insert(id, Unlisted { segments, log_start: log_start? });
        }
        Ok(archive)
    }
}

async fn log_start(
    store: &Store,
    layout: &Layout,
    copies: &[Manifested],
) -> Result<Option<Offset>, RecoverError> {
    let Some(newest) = copies.iter().max_by_key(|copy| copy.segment.rank()) else { return Ok(None) };
    let (key, range) = newest.place_of_epochs(layout);
    let failed = |cause: String| {
        RecoverError(format!(
            "{cause}; if {key} is damaged, restore it, or move the manifest beside it out of the store"
        ))
    };
    let text = store.get_range(&key, range).await.map_err(|error| failed(error.message))?.concat();
    let epochs = parse_epochs(Path::new(&key), &String::from_utf8_lossy(&text))
        .map_err(|error| failed(error.to_string()))?;
    Ok(epochs.first().map(|first| first.start_offset))
}
