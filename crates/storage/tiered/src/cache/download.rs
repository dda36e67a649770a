//! Brings a piece of a segment from the store to the disk.

use std::collections::BTreeMap;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::{try_join, try_join_all};
use ottla_io::OpenMode;
use ottla_log::producer_state::decode_snapshot;
use ottla_record::Offset;
use parking_lot::Mutex;

use super::{Cache, Key, Piece, Place};
use crate::layout::{Format, INDEX_FILES, INDEXES, LOG, MANIFEST};
use crate::manifest::{Compressed, Index, Manifest};
use crate::segment::RemoteSegment;
use crate::tier::{Objects, TierError};

/// The most buffers that one system call writes.
const BUFFERS_MAX: usize = 1024;

/// What the manifest and the indexes say about a segment.
#[derive(Debug)]
pub(super) struct Contents {
    pub(super) segment: Arc<RemoteSegment>,
    pub(super) manifest: Manifest,
    /// The size of each piece of its batches but the last.
    pub(super) piece_bytes: u32,
    /// The first offset of the oldest transaction that is open at its end.
    pub(super) open_from: Option<Offset>,
    /// Starts and ends of the parts whose batches were found sound. Each end is that of a batch.
    checked: Mutex<BTreeMap<u32, u32>>,
}

impl Contents {
    /// The positions of a piece within the segment.
    pub(super) fn positions(&self, number: u32) -> Range<u32> {
        let start = number.saturating_mul(self.piece_bytes);
        start..start.saturating_add(self.piece_bytes).min(self.manifest.size)
    }

    /// The end of the sound batches from this position on.
    pub(super) fn checked_end(&self, position: u32) -> u32 {
        self.checked.lock().range(..=position).next_back().map_or(position, |(_, end)| position.max(*end))
    }

    pub(super) fn note_checked(&self, positions: Range<u32>) {
        let mut checked = self.checked.lock();
        let (mut start, mut end) = (positions.start, positions.end);
        for (from, to) in checked.extract_if(..=positions.end, |_, to| *to >= positions.start) {
            (start, end) = (start.min(from), end.max(to));
        }
        checked.insert(start, end);
    }

    /// The next download of this piece must be checked again.
    pub(super) fn forget_checked(&self, number: u32) {
        let (piece, mut checked) = (self.positions(number), self.checked.lock());
        let end = checked.extract_if(..piece.end, |_, to| *to > piece.start).map(|(_, to)| to).max();
        checked.extend(end.filter(|end| *end > piece.end).map(|end| (piece.end, end)));
    }
}

/// A piece to download.
#[derive(Debug, Clone)]
pub struct Download(Wanted);

#[derive(Debug, Clone)]
enum Wanted {
    Indexes(Arc<RemoteSegment>),
    Batches(Arc<Contents>, u32),
}

impl Download {
    pub(super) fn indexes(segment: &Arc<RemoteSegment>) -> Self {
        Self(Wanted::Indexes(Arc::clone(segment)))
    }

    pub(super) fn batches(contents: &Arc<Contents>, number: u32) -> Self {
        Self(Wanted::Batches(Arc::clone(contents), number))
    }

    /// Its segment.
    pub fn segment(&self) -> &Arc<RemoteSegment> {
        match &self.0 {
            Wanted::Indexes(segment) => segment,
            Wanted::Batches(contents, _) => &contents.segment,
        }
    }

    pub(super) fn key(&self) -> Key {
        match &self.0 {
            Wanted::Indexes(segment) => (segment.id, Piece::Indexes),
            Wanted::Batches(contents, number) => (contents.segment.id, Piece::Batches(*number)),
        }
    }

    /// Its size on the disk, as far as that is known before.
    pub(super) fn len(&self) -> u64 {
        match &self.0 {
            Wanted::Indexes(_) => 0,
            Wanted::Batches(contents, number) => contents.positions(*number).len() as u64,
        }
    }
}

impl Cache {
    /// Runs a download from [`Cache::next_download`]. Returns the size of the piece.
    ///
    /// # Errors
    ///
    /// If the store or the disk fails, or an object is missing or damaged. Readers of the piece get the same text.
    pub async fn download(
        self: &Arc<Self>,
        store: &impl Objects,
        download: &Download,
    ) -> Result<u64, TierError> {
        let segment = download.segment();
        let name = format!("{}_{}.{}.tmp", segment.start_offset, segment.id, self.next_serial());
        let path: Arc<Path> = self.options.dir.join(name).into();
        let stored = async {
            let (bytes, contents) = match &download.0 {
                Wanted::Indexes(segment) => {
                    let (indexes, contents) = self.fetch_indexes(store, segment).await?;
                    (vec![indexes], Some(contents))
                }
                Wanted::Batches(contents, number) => (fetch_batches(store, contents, *number).await?, None),
            };
            let (cache, path) = (Arc::clone(self), Arc::clone(&path));
            let written = store.blocking(move || cache.write(&path, &bytes)).await;
            let dir = self.options.dir.display();
            Ok((
                written.map_err(|error| {
                    TierError::Failed(format!("cannot write to the cache in {dir}: {error}"))
                })?,
                contents,
            ))
        };
        let stored = stored.await.map_err(|error| explained(segment, error));
        let (state, now) = (&mut *self.state.lock(), store.now());
        let Some(entry) = state.entries.get_mut(&download.key()) else { return stored.map(|(len, _)| len) };
        state.counts.bytes -= entry.len;
        match stored {
            Ok((len, contents)) => {
                (entry.place, entry.len, entry.used, entry.failure) =
                    (Place::There { path, is_read: false }, len, now, None);
                state.counts.bytes += len;
                state.contents.extend(contents.map(|contents| (segment.id, Arc::new(contents))));
                Ok(len)
            }
            Err(error) => {
                (entry.place, entry.len, entry.failure) = (Place::Absent, 0, Some((error.to_string(), now)));
                state.evicted.push(path);
                Err(error)
            }
        }
    }

    /// Begins to read all of a segment. Nothing of it is cached.
    pub(crate) async fn fetch_whole(
        &self,
        store: &impl Objects,
        segment: &Arc<RemoteSegment>,
    ) -> Result<WholeSegment, TierError> {
        let (all, contents) =
            self.fetch_indexes(store, segment).await.map_err(|error| explained(segment, error))?;
        let indexes = contents
            .manifest
            .indexes
            .clone()
            .map(|place| all[place.start as usize..place.end as usize].to_vec());
        Ok(WholeSegment { indexes, contents: Arc::new(contents), number: 0 })
    }

    async fn fetch_indexes(
        &self,
        store: &impl Objects,
        segment: &Arc<RemoteSegment>,
    ) -> Result<(Bytes, Contents), TierError> {
        let layout = &store.settings().layout;
        let get = |suffix| async move {
            match store.get(&layout.key(segment, suffix)).await {
                Err(TierError::Missing(_)) if suffix == INDEX_FILES[Index::Transactions as usize] => {
                    Ok(Bytes::new())
                }
                got => got,
            }
        };
        let damaged = |suffix, what: String| {
            TierError::Missing(format!("{} is of no use: {what}", layout.key(segment, suffix)))
        };
        let (manifest, indexes) = match layout.format {
            Format::Aiven => {
                let (manifest, indexes) = try_join(get(MANIFEST), get(INDEXES)).await?;
                (Manifest::parse(&manifest).map_err(|what| damaged(MANIFEST, what))?, indexes)
            }
            Format::KafkaTests => {
                let files = try_join_all(INDEX_FILES.map(get)).await?;
                (
                    Manifest::new(segment.size, None, std::array::from_fn(|index| files[index].len())),
                    files.concat().into(),
                )
            }
        };
        if manifest.size != segment.size {
            return Err(damaged(
                MANIFEST,
                format!("it describes {} bytes instead of {}", manifest.size, segment.size),
            ));
        }
        if manifest.indexes.iter().any(|index| index.end as usize > indexes.len()) {
            return Err(damaged(INDEXES, format!("it has only {} bytes", indexes.len())));
        }
        let snapshot = manifest.index(Index::Producers);
        let open_from =
            match decode_snapshot(Path::new(""), &indexes[snapshot.start as usize..snapshot.end as usize]) {
                Ok(producers) => {
                    producers.iter().filter_map(|producer| producer.current_transaction_first_offset()).min()
                }
                Err(_) => Some(segment.start_offset),
            };
        let piece_bytes = match &manifest.compressed {
            Some(Compressed { chunk_bytes, .. }) => {
                (self.options.piece_bytes / chunk_bytes).max(1) * chunk_bytes
            }
            None => self.options.piece_bytes,
        };
        let contents = Contents {
            segment: Arc::clone(segment),
            manifest,
            piece_bytes,
            open_from,
            checked: Mutex::default(),
        };
        Ok((indexes, contents))
    }

    fn write(&self, path: &Path, pieces: &[Bytes]) -> io::Result<u64> {
        self.remove_evicted();
        let file = self.disk.open(path, OpenMode::Truncate).or_else(|_| {
            self.disk.create_dir_all(&self.options.dir)?;
            self.disk.open(path, OpenMode::Truncate)
        })?;
        let mut buffers: Vec<_> =
            pieces.iter().filter(|piece| !piece.is_empty()).map(|piece| IoSlice::new(piece)).collect();
        let (mut rest, mut len) = (&mut buffers[..], 0);
        while !rest.is_empty() {
            let written = file.write_vectored_at(&rest[..rest.len().min(BUFFERS_MAX)], len)?;
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            IoSlice::advance_slices(&mut rest, written);
            len += written as u64;
        }
        Ok(len)
    }
}

/// A segment that is read from its start to its end.
#[derive(Debug)]
pub(crate) struct WholeSegment {
    /// By [`Index`].
    pub(crate) indexes: [Vec<u8>; 5],
    contents: Arc<Contents>,
    number: u32,
}

impl WholeSegment {
    /// The next piece of its batches; `None` after the last.
    pub(crate) async fn next_piece(&mut self, store: &impl Objects) -> Result<Option<Vec<Bytes>>, TierError> {
        if self.contents.positions(self.number).is_empty() {
            return Ok(None);
        }
        self.number += 1;
        let piece = fetch_batches(store, &self.contents, self.number - 1).await;
        piece.map(Some).map_err(|error| explained(&self.contents.segment, error))
    }
}

async fn fetch_batches(
    store: &impl Objects,
    contents: &Arc<Contents>,
    number: u32,
) -> Result<Vec<Bytes>, TierError> {
    let (key, positions) = (store.settings().layout.key(&contents.segment, LOG), contents.positions(number));
    let Some(Compressed { chunk_bytes, sizes }) = &contents.manifest.compressed else {
        return store.get_range(&key, positions.start.into()..positions.end.into()).await;
    };
    let position_of = |chunk: u32| sizes[..chunk as usize].iter().copied().map(u64::from).sum::<u64>();
    let range = position_of(positions.start / chunk_bytes)..position_of(positions.end.div_ceil(*chunk_bytes));
    let (frames, len) = (store.get_range(&key, range).await?, positions.len());
    match store.blocking(move || zstd::bulk::decompress(&frames.concat(), len)).await {
        Ok(bytes) if bytes.len() == len => Ok(vec![bytes.into()]),
        Ok(bytes) => Err(TierError::Missing(format!(
            "{key} is damaged: a range of it decompresses to {} bytes instead of {len}",
            bytes.len()
        ))),
        Err(error) => Err(TierError::Missing(format!("{key} is damaged: {error}"))),
    }
}

fn explained(segment: &RemoteSegment, error: TierError) -> TierError {
    match error {
        TierError::Missing(cause) => TierError::Missing(lost(segment, &cause)),
        error => error,
    }
}

/// The message for records that will not come back by themselves.
pub(crate) fn lost(segment: &RemoteSegment, cause: &str) -> String {
    let RemoteSegment { topic, partition, start_offset, end_offset, .. } = segment;
    let cause = cause.trim_end_matches('.');
    format!(
        "offsets {start_offset} to {end_offset} of {topic}-{} cannot be read: {cause}. Check that the \
         store is the one that they were copied to. Otherwise, restore the object, or delete all \
         records below offset {} with ottla delete-records",
        partition.index,
        segment.next_offset()
    )
}
