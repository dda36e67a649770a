//! Turns fetched batches into pieces, and writes those in chunks.

use std::collections::VecDeque;

use ottla_object_stores::StoreError;
use ottla_record::{Batches, Magic, crc32c};
use tokio::task::JoinHandle;

use crate::manifest::{Partition, Piece};
use crate::marker::{follow, marker_of};
use crate::{Backup, BackupError};

/// A chunk is written once it has this size.
const CHUNK_BYTES: usize = 8 << 20;
const UPLOADS_MAX: usize = 4;

/// The chunks of one run.
#[derive(Debug)]
pub(crate) struct Chunks {
    backup: Backup,
    run: i64,
    token: i64,
    /// The chunk that is being filled, and its number.
    buffer: Vec<u8>,
    number: i32,
    uploads: VecDeque<JoinHandle<Result<(), StoreError>>>,
    pub(crate) pieces: Vec<Piece>,
    /// The bytes of all pieces.
    pub(crate) bytes: i64,
    /// The time of the newest marker that was below the floor of its partition.
    pub(crate) marker_time_ms: i64,
}

impl Chunks {
    pub(crate) fn new(backup: &Backup, run: i64, token: i64) -> Self {
        let (buffer, uploads, pieces) = Default::default();
        Self {
            backup: backup.clone(),
            run,
            token,
            buffer,
            number: 0,
            uploads,
            pieces,
            bytes: 0,
            marker_time_ms: -1,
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
        let number = |size: usize| i32::try_from(size).map_err(|_| "that is too large".to_owned());
        (piece.chunk, piece.position, piece.size) = (self.number, number(start)?, number(bytes.len())?);
        piece.checksum = crc32c(bytes).into();
        piece.open = if piece.last_marker_ms < 0 { Vec::new() } else { open };
        self.bytes += i64::from(piece.size);
        self.pieces.push(piece);
        Ok(self.pieces.last())
    }

    /// Begins to write the chunk if it is full. Waits while too many are being written.
    pub(crate) async fn write_if_full(&mut self) -> Result<(), BackupError> {
        if self.buffer.len() >= CHUNK_BYTES {
            self.wait_until(UPLOADS_MAX - 1).await?;
            self.write();
        }
        Ok(())
    }

    /// Writes the rest, and waits until the store has all.
    pub(crate) async fn finish(&mut self) -> Result<(), BackupError> {
        if !self.buffer.is_empty() {
            self.write();
        }
        self.wait_until(0).await
    }

    /// Deletes what was written.
    pub(crate) async fn discard(mut self) {
        while self.wait_until(0).await.is_err() {}
        if self.number > 0 {
            self.backup.discard(self.run, self.token).await;
        }
    }

    fn write(&mut self) {
        let (store, key) =
            (self.backup.store.clone(), self.backup.chunk_key(self.run, self.token, self.number));
        let bytes = std::mem::take(&mut self.buffer).into();
        self.uploads.push_back(tokio::spawn(async move { store.put(&key, bytes).await }));
        self.number += 1;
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
