//! A leader copies its segments, oldest first.
//!
//! | step | what a crash after it leaves |
//! | --- | --- |
//! | record "started" | the record |
//! | batches, indexes, manifest | some objects of a copy that does not count; the next leader copies anew, and [deletes](crate::expire) them |
//! | record "finished" | a copy that counts, whether the writer has heard of it or not |

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use ottla_io::DiskFile;
use ottla_log::leader_epoch::{EpochEntry, epochs_text};
use ottla_log::log::{FilePart, SegmentToCopy};
use ottla_record::Offset;

use crate::check::check_batches;
use crate::delete::{delete_objects, finish_deletion};
use crate::erase::stamp::{may_hold, stamped, touches};
use crate::erase::{Filtered, filter_local, is_finished};
use crate::layout::{Format, INDEX_FILES, INDEXES, LOG, MANIFEST};
use crate::lineage::{LogView, note_copies};
use crate::manifest::{Compressed, Manifest};
use crate::segment::{RemoteSegment, SegmentState};
use crate::tier::{Tier, TierError};

/// The least size of each part of an upload but the last. S3 wants 5 MiB.
const PART_BYTES: usize = 8 << 20;

/// The position of the codec in a batch of any format version but the current one, and in that one.
const CODEC_POSITIONS: [usize; 2] = [17, 22];

/// The batches of a segment, as the parts of an upload. They are checked on the way: once the copy counts, all replicas delete theirs.
#[derive(Debug)]
pub struct LogParts {
    file: Arc<dyn DiskFile>,
    segment: RemoteSegment,
    position: u32,
    checked: u32,
    compressed: Option<Compressed>,
    /// Compressed bytes that did not fit the last part. Some stores want parts of equal size.
    rest: Vec<u8>,
}

impl LogParts {
    /// Whether no part is left.
    pub fn is_done(&self) -> bool {
        self.position == self.segment.size && self.rest.is_empty()
    }

    /// Reads the next part. Waits for the disk.
    ///
    /// # Errors
    ///
    /// If the file cannot be read, or a batch is damaged.
    pub fn next_part(&mut self) -> Result<Bytes, TierError> {
        self.read_part().map_err(|error| {
            let offset = self.segment.start_offset;
            TierError::Failed(format!("the segment at offset {offset} cannot be read from the disk: {error}"))
        })
    }

    fn read_part(&mut self) -> io::Result<Bytes> {
        let Some(chunk_bytes) = self.compressed.as_ref().map(|compressed| compressed.chunk_bytes) else {
            return self.read(PART_BYTES as u32).map(Bytes::from);
        };
        let mut part = std::mem::take(&mut self.rest);
        while part.len() < PART_BYTES && self.position < self.segment.size {
            let chunk = zstd::bulk::compress(&self.read(chunk_bytes)?, 0)?;
            self.compressed.iter_mut().for_each(|compressed| compressed.sizes.push(chunk.len() as u32));
            part.extend(chunk);
        }
        self.rest = part.split_off(part.len().min(PART_BYTES));
        Ok(part.into())
    }

    fn read(&mut self, len_max: u32) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; len_max.min(self.segment.size - self.position) as usize];
        self.file.read_exact_at(&mut bytes, self.position.into())?;
        self.position += bytes.len() as u32;
        let mut unchecked = self.checked..self.position;
        check_batches(&*self.file, &self.segment, &mut unchecked)?;
        self.checked = unchecked.start;
        Ok(bytes)
    }
}

/// What is copied.
#[derive(Debug, Clone)]
pub(crate) enum Source {
    Local(SegmentToCopy),
    Filtered(Filtered),
}

impl Source {
    fn log(&self) -> &FilePart {
        match self {
            Self::Local(SegmentToCopy { log, .. }) | Self::Filtered(Filtered { log, .. }) => log,
        }
    }

    /// The indexes, and whether the first batch is compressed.
    fn read(self) -> io::Result<([Vec<u8>; 5], bool)> {
        let is_compressed = is_compressed(self.log())?;
        match self {
            Self::Local(source) => Ok((read_indexes(&source)?, is_compressed)),
            Self::Filtered(filtered) => Ok((filtered.indexes, is_compressed)),
        }
    }
}

/// A copy that has begun.
#[derive(Debug)]
pub(crate) struct Begun {
    source: Source,
    segment: RemoteSegment,
    /// The remote segment that it is made from; `None` if it is from the log.
    original: Option<Arc<RemoteSegment>>,
    has_objects: bool,
    /// Whether the record "finished" was sent. From then on replicas may rely on the copy, even if the write has failed.
    may_count: bool,
}

/// Copies the segments of one partition while the node leads it.
///
/// After a failure it goes on with the same copy, so that a store that is away adds no records to the metadata topic.
#[derive(Debug, Default)]
pub struct Copier {
    begun: Option<Begun>,
}

impl Copier {
    /// Copies the next segment that is due. Returns its size, or `None` if there is none.
    ///
    /// # Errors
    ///
    /// If a step fails. Call it again later, unless the error is [`TierError::NotLeader`].
    pub async fn copy_next(&mut self, tier: &impl Tier) -> Result<Option<u32>, TierError> {
        loop {
            let begun = match &mut self.begun {
                Some(begun) => begun,
                none => match begin(tier).await? {
                    Some(begun) => none.insert(begun),
                    None => return Ok(None),
                },
            };
            let copied = begun.copy(tier).await;
            if let Err(error @ (TierError::Failed(_) | TierError::Missing(_))) = copied {
                return Err(error);
            }
            let Some(begun) = self.begun.take() else { return Ok(None) };
            if copied == Ok(true) {
                return Ok(Some(begun.segment.size));
            }
            let discarded = begun.discard(tier).await;
            copied.and(discarded)?;
        }
    }
}

async fn begin(tier: &impl Tier) -> Result<Option<Begun>, TierError> {
    let (segments, now) = (tier.segments(), tier.now());
    let due = tier.with_leader_log(move |log| {
        note_copies(log, &segments);
        log.segment_to_copy(now)
    });
    let Some(source) = due.await?.map_err(TierError::failed)? else { return Ok(None) };
    let first =
        source.epochs.partition_point(|entry| entry.start_offset <= source.base_offset).saturating_sub(1);
    let within = |entry: &EpochEntry| EpochEntry {
        start_offset: entry.start_offset.max(source.base_offset),
        ..*entry
    };
    let epochs: Vec<_> = source.epochs[first..].iter().map(within).collect();
    if epochs.is_empty() {
        return Err(TierError::Failed(format!(
            "the records below offset {} are from before Kafka 0.11 and have no leader epoch; delete them with ottla delete-records",
            source.next_offset
        )));
    }
    let (partition, topic) = tier.partition();
    let segment = RemoteSegment {
        topic: topic.clone(),
        partition,
        id: tier.new_id(),
        start_offset: source.base_offset,
        end_offset: Offset(source.next_offset.0 - 1),
        max_timestamp: source.largest_timestamp,
        epochs,
        size: source.log.len,
        has_no_aborts: source.transaction_index.is_none(),
        custom_metadata: None,
        state: SegmentState::CopyStarted,
        broker: tier.settings().broker,
        changed: now,
    };
    let erased = tier.erased();
    if !touches(&segment, &erased) {
        return Ok(Some(Begun::new(Source::Local(source), segment, None)));
    }
    let filtered = filter_local(tier, source, &segment, &erased).await?;
    let (id, size) = (stamped(segment.id, &segment, &erased), filtered.log.len);
    let segment = RemoteSegment { id, size, changed: tier.now(), ..segment };
    Ok(Some(Begun::new(Source::Filtered(filtered), segment, None)))
}

impl Begun {
    pub(crate) fn new(source: Source, segment: RemoteSegment, original: Option<Arc<RemoteSegment>>) -> Self {
        Self { source, segment, original, has_objects: false, may_count: false }
    }

    /// Returns whether the copy counts; false if it is no longer wanted.
    pub(crate) async fn copy(&mut self, tier: &impl Tier) -> Result<bool, TierError> {
        if !self.has_objects {
            if !self.is_wanted(tier).await? {
                return Ok(false);
            }
            if self.state(tier).is_none() {
                // Another broker may have deleted it as abandoned. Its id must not come back: a slower one may still delete the objects.
                if tier.now() - self.segment.changed >= tier.settings().abandoned_copy_ms / 2 {
                    return Ok(false);
                }
                tier.write(vec![self.segment.first_record()]).await?;
            }
            // If an order comes after this look, this broker's catalogue shows it the copy, and it does not report the order as done.
            if self.state(tier) != Some(SegmentState::CopyStarted) || may_hold(&self.segment, &tier.erased())
            {
                return Ok(false);
            }
            self.segment.custom_metadata = self.write_objects(tier).await?;
            self.has_objects = true;
        }
        if !self.is_wanted(tier).await? {
            return Ok(false);
        }
        self.may_count = true;
        tier.write(vec![self.segment.update(SegmentState::CopyFinished, self.segment.broker, tier.now())])
            .await?;
        Ok(self.state(tier) == Some(SegmentState::CopyFinished))
    }

    fn state(&self, tier: &impl Tier) -> Option<SegmentState> {
        tier.segments().get(self.segment.id).map(|segment| segment.state)
    }

    /// Whether the log is still copied, and still has the segment's records, and no more of them are erased.
    async fn is_wanted(&self, tier: &impl Tier) -> Result<bool, TierError> {
        let log = tier.with_leader_log(|log| LogView::of(log)).await?;
        let has_records = match &self.original {
            Some(original) => is_finished(tier, original),
            None => {
                log.lineage(&tier.segments()).common_end(&self.segment) == Some(self.segment.next_offset())
            }
        };
        Ok(log.config.tiering.copying().is_some() && has_records && !may_hold(&self.segment, &tier.erased()))
    }

    /// Returns the custom metadata.
    async fn write_objects(&self, tier: &impl Tier) -> Result<Option<Bytes>, TierError> {
        let (layout, segment, source) = (&tier.settings().layout, &self.segment, self.source.clone());
        if layout
            .custom_metadata(segment, u32::MAX.into())
            .is_some_and(|noted| noted.len() > layout.custom_bytes_max)
        {
            let remedy =
                "the custom metadata is too long; raise remote.log.metadata.custom.metadata.max.bytes";
            return Err(TierError::failed(remedy));
        }
        let read = tier.blocking(move || source.read()).await;
        let (indexes, is_compressed) = read.map_err(|error| {
            TierError::Failed(format!(
                "the segment at offset {} cannot be read: {error}",
                segment.start_offset
            ))
        })?;
        let compresses = layout.compresses && segment.size > 0 && !(layout.skips_compressed && is_compressed);
        let parts = LogParts {
            file: Arc::clone(&self.source.log().file),
            segment: segment.clone(),
            position: 0,
            checked: 0,
            compressed: compresses.then(|| Compressed { chunk_bytes: layout.chunk_bytes, sizes: Vec::new() }),
            rest: Vec::new(),
        };
        let LogParts { compressed, .. } = tier.upload(&layout.key(segment, LOG), parts).await?;
        if layout.format == Format::KafkaTests {
            let count = if segment.has_no_aborts { INDEX_FILES.len() - 1 } else { INDEX_FILES.len() };
            for (suffix, index) in INDEX_FILES.into_iter().zip(indexes).take(count) {
                tier.put(&layout.key(segment, suffix), index.into()).await?;
            }
            return Ok(None);
        }
        let sizes = compressed
            .as_ref()
            .map(|compressed| compressed.sizes.iter().copied().map(u64::from).sum::<u64>());
        let manifest = Manifest::new(segment.size, compressed, indexes.each_ref().map(Vec::len));
        let (indexes, manifest) =
            (indexes.concat(), manifest.to_json(segment, layout.chunk_bytes).map_err(TierError::failed)?);
        let size = sizes.unwrap_or_else(|| segment.size.into()) + (indexes.len() + manifest.len()) as u64;
        tier.put(&layout.key(segment, INDEXES), indexes.into()).await?;
        tier.put(&layout.key(segment, MANIFEST), manifest.into()).await?;
        Ok(layout.custom_metadata(segment, size))
    }

    /// Deletes a copy that cannot count any more. Any other is left to the leader's next round of retention.
    pub(crate) async fn discard(self, tier: &impl Tier) -> Result<(), TierError> {
        tier.read_to_end().await?;
        match self.state(tier) {
            Some(SegmentState::CopyStarted) if !self.may_count => {
                tier.write(vec![self.segment.update(
                    SegmentState::DeleteStarted,
                    self.segment.broker,
                    tier.now(),
                )])
                .await?;
                finish_deletion(tier, &self.segment).await
            }
            Some(SegmentState::CopyStarted | SegmentState::CopyFinished) => Ok(()),
            // Another broker has taken it for abandoned, perhaps before the last object was written.
            _ => delete_objects(tier, &self.segment).await,
        }
    }
}

fn read(part: &FilePart) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; part.len as usize];
    part.file.read_exact_at(&mut bytes, 0)?;
    Ok(bytes)
}

pub(crate) fn read_indexes(source: &SegmentToCopy) -> io::Result<[Vec<u8>; 5]> {
    Ok([
        read(&source.offset_index)?,
        read(&source.time_index)?,
        source.producer_snapshot.clone(),
        epochs_text(&source.epochs).into_bytes(),
        source.transaction_index.as_ref().map(read).transpose()?.unwrap_or_default(),
    ])
}

/// Whether the first batch is compressed.
fn is_compressed(log: &FilePart) -> io::Result<bool> {
    let front = read(&FilePart { len: log.len.min(23), ..log.clone() })?;
    let position = CODEC_POSITIONS[usize::from(front.get(16) == Some(&2))];
    Ok(front.get(position).is_some_and(|attributes| attributes & 7 != 0))
}
