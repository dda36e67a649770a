//! Turns fetched batches into pieces, and writes those in chunks.

use std::collections::{BTreeSet, VecDeque};
use std::hash::{BuildHasher as _, RandomState};

use bytes::Bytes;
use ottla_object_stores::StoreError;
use ottla_record::{Batches, Magic, crc32c};
use ottla_wire::KafkaString;
use tokio::task::JoinHandle;

use super::checkpoint::Checkpoint;
use crate::manifest::{Partition, Piece};
use crate::marker::{follow, marker_of};
use crate::{Backup, BackupError};

/// A chunk is written once it has this size.
const CHUNK_BYTES: usize = 8 << 20;
const UPLOADS_MAX: usize = 4;

/// A checkpoint follows once this share of the run's bytes has none, so that a long run has few of them.
const CHECKPOINT_SHARE: i64 = 64;
const CHECKPOINT_BYTES_MAX: i64 = 1 << 30;
/// A checkpoint lists all partitions, and must stay small beside the records.
const CHECKPOINT_BYTES_PER_PARTITION: i64 = 4 << 10;

/// The chunks of one run.
#[derive(Debug)]
pub(crate) struct Chunks {
    backup: Backup,
    run: i64,
    token: i64,
    /// The chunk that is being filled, and its number.
    buffer: Vec<u8>,
    number: i32,
    /// The numbers of the chunks of earlier attempts.
    inherited: BTreeSet<i32>,
    saved: Saved,
    uploads: VecDeque<JoinHandle<Result<(), StoreError>>>,
    pub(crate) pieces: Vec<Piece>,
    /// The bytes of all pieces.
    pub(crate) bytes: i64,
    /// The time of the newest marker that was below the floor of its partition.
    pub(crate) marker_time_ms: i64,
}

/// The last checkpoint, and what it covers.
#[derive(Debug, Default)]
struct Saved {
    name: KafkaString,
    pieces: usize,
    bytes: i64,
}

impl Chunks {
    pub(crate) fn new(backup: &Backup, run: i64, token: i64) -> Self {
        let (buffer, uploads, pieces, inherited, saved) = Default::default();
        Self {
            backup: backup.clone(),
            run,
            token,
            buffer,
            number: 0,
            inherited,
            saved,
            uploads,
            pieces,
            bytes: 0,
            marker_time_ms: -1,
        }
    }

    /// Takes over the pieces up to a checkpoint, before any is added.
    pub(crate) fn continue_after(&mut self, name: KafkaString, token: i64, pieces: Vec<Piece>) {
        self.inherited = pieces.iter().map(|piece| piece.chunk).collect();
        self.bytes = pieces.iter().map(|piece| i64::from(piece.size)).sum();
        self.saved = Saved { name, pieces: pieces.len(), bytes: self.bytes };
        (self.token, self.pieces) = (token, pieces);
        // The process of the checkpoint may still write chunks, and so may another one that continues it.
        self.number = (1 << 29) + (RandomState::new().hash_one(token) >> 34) as i32;
        self.take_next_number();
    }

    fn take_next_number(&mut self) {
        self.number += 1;
        while self.inherited.contains(&self.number) {
            self.number += 1;
        }
    }

    /// Adds the batches before the offset `limit`, and moves the partition's end behind them. `records` is the answer to a fetch at
    /// that end. Returns the new piece, if there is one, or says what is wrong with a batch.
    pub(crate) fn add(
        &mut self,
        partition: &mut Partition,
        records: &[u8],
        limit: i64,
    ) -> Result<Option<&Piece>, String> {
        let (start, open) = (self.buffer.len(), partition.open.clone());
        let mut piece =
            Piece { series: partition.series, start_offset: partition.end_offset, ..Piece::default() };
        for batch in Batches::new(records) {
            let (batch, end) = match batch {
                Ok(batch) => (batch, partition.end_offset),
                Err(error) if error.is_truncated() => break,
                Err(error) => return Err(format!("after offset {}: {error}", partition.end_offset)),
            };
            if batch.next_offset().0 <= end {
                continue;
            }
            // A message of the old formats has only the offset of its last record.
            let is_current = batch.magic == Magic::V2;
            piece.has_holes |= is_current && batch.base_offset.0 > end;
            if is_current && batch.base_offset.0 >= limit {
                partition.end_offset = end.max(limit);
                break;
            }
            batch.verify().map_err(|error| format!("at offset {}: {error}", batch.base_offset))?;
            piece.has_holes |= is_current && i64::from(batch.records_count) < batch.offset_count();
            piece.max_timestamp = piece.max_timestamp.max(batch.max_timestamp.0);
            piece.end_offset = batch.next_offset().0;
            if marker_of(&batch).is_some() {
                let time = batch.max_timestamp.0.max(0);
                piece.first_marker_ms =
                    if piece.first_marker_ms < 0 { time } else { piece.first_marker_ms.min(time) };
                (piece.last_marker_ms, piece.marker_end_offset) =
                    (piece.last_marker_ms.max(time), piece.end_offset);
                if batch.base_offset.0 < partition.floor_offset {
                    self.marker_time_ms = self.marker_time_ms.max(time);
                }
            }
            follow(&mut partition.open, &batch);
            (partition.end_offset, partition.last_epoch) = (piece.end_offset, batch.partition_leader_epoch.0);
            self.buffer.extend_from_slice(batch.as_bytes());
            if partition.end_offset >= limit {
                break;
            }
        }
        let bytes = &self.buffer[start..];
        if bytes.is_empty() {
            return Ok(None);
        }
        let number = |size: usize| i32::try_from(size).map_err(|_| "the data is too large".to_owned());
        (piece.chunk, piece.position, piece.size) = (self.number, number(start)?, number(bytes.len())?);
        piece.checksum = crc32c(bytes).into();
        piece.open = if piece.last_marker_ms < 0 { Vec::new() } else { open };
        self.bytes += i64::from(piece.size);
        self.pieces.push(piece);
        Ok(self.pieces.last())
    }

    pub(crate) const fn is_full(&self) -> bool {
        self.buffer.len() >= CHUNK_BYTES
    }

    pub(crate) fn is_checkpoint_due(&self, partitions: usize) -> bool {
        let interval = (self.bytes / CHECKPOINT_SHARE).min(CHECKPOINT_BYTES_MAX);
        self.bytes - self.saved.bytes >= interval.max(partitions as i64 * CHECKPOINT_BYTES_PER_PARTITION)
    }

    /// Whether the run is so large that the next attempt should not copy it again.
    pub(crate) const fn is_worth_saving(&self) -> bool {
        self.bytes >= CHUNK_BYTES as i64
    }

    /// Begins to write the chunk, and a checkpoint with this state of the run. Waits while too many are being written.
    pub(crate) async fn write(&mut self, state: Option<Checkpoint>) -> Result<(), BackupError> {
        self.wait_until(UPLOADS_MAX - 1).await?;
        let mut objects: Vec<(String, Bytes)> = Vec::new();
        if !self.buffer.is_empty() {
            objects.push((
                self.backup.chunk_key(self.run, self.token, self.number),
                std::mem::take(&mut self.buffer).into(),
            ));
            self.take_next_number();
        }
        if let (Some(state), pieces @ [.., last]) = (state, &self.pieces[self.saved.pieces..]) {
            let name = Checkpoint::name(self.token, self.bytes, last.chunk);
            let checkpoint = Checkpoint {
                previous: self.saved.name.clone(),
                token: self.token,
                pieces: pieces.to_vec(),
                ..state
            };
            objects.push((format!("{}{name}", self.backup.data_directory(self.run)), checkpoint.object()?));
            self.saved = Saved { name, pieces: self.pieces.len(), bytes: self.bytes };
        }
        let backup = self.backup.clone();
        self.uploads.push_back(tokio::spawn(async move {
            for (key, bytes) in objects {
                backup.store.put(&key, backup.sealed(&key, bytes)).await?;
            }
            Ok(())
        }));
        Ok(())
    }

    /// Writes the rest, and waits until the store has all.
    pub(crate) async fn finish(&mut self) -> Result<(), BackupError> {
        self.write(None).await?;
        self.wait_until(0).await
    }

    /// Ends the writes after one has failed. Those after it are of no use to the next attempt.
    pub(crate) fn abort(self) {
        self.uploads.iter().for_each(JoinHandle::abort);
    }

    /// Deletes the chunks that no checkpoint covers. If that fails, the run that counts deletes them.
    pub(crate) async fn discard_unsaved(mut self) {
        while self.wait_until(0).await.is_err() {}
        let chunks = self.pieces[self.saved.pieces..].iter().map(|piece| piece.chunk);
        let written: BTreeSet<i32> = chunks.filter(|chunk| *chunk != self.number).collect();
        let _ = self
            .backup
            .delete(written.into_iter().map(|chunk| self.backup.chunk_key(self.run, self.token, chunk)))
            .await;
    }

    async fn wait_until(&mut self, uploads: usize) -> Result<(), BackupError> {
        while self.uploads.len() > uploads
            && let Some(upload) = self.uploads.pop_front()
        {
            upload
                .await
                .map_err(|error| BackupError::Refused(format!("cannot write a chunk: {error}")))??;
        }
        Ok(())
    }
}
