//! `last-committed`: the file that names the newest batch of the metadata log that this node knows to be committed.
//!
//! It has the base offset, the epoch and the checksum, big-endian, and then the same 16 bytes inverted. The node overwrites it in
//! place and never syncs it, so that commits take no longer; a torn file counts as missing. Apache Kafka ignores it.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Buf;
use ottla_io::{Disk, DiskFile, OpenMode};
use ottla_log::error::DiskError;
use ottla_raft::BatchId;
use ottla_record::{LeaderEpoch, Offset};

use super::MetadataLog;

const FILE: &str = "last-committed";
const FILE_LEN: usize = 32;

impl MetadataLog {
    pub(super) fn read_last_committed(&self) -> Result<Option<BatchId>, DiskError> {
        let path = self.dir.join(FILE);
        match self.disk.read(&path, FILE_LEN as u64) {
            Ok(bytes) => Ok(decode(&bytes)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(source) => Err(DiskError { action: "read", path, source }),
        }
    }

    pub(crate) fn write_last_committed(&mut self, batch: BatchId) -> Result<(), DiskError> {
        overwrite(&*self.disk, self.dir.join(FILE), &mut self.last_committed, &encode(batch))
    }
}

/// Overwrites a file, and keeps it open. If the volume is full or the process is out of files, a later commit does.
pub(super) fn overwrite(
    disk: &dyn Disk,
    path: PathBuf,
    open: &mut Option<Arc<dyn DiskFile>>,
    bytes: &[u8],
) -> Result<(), DiskError> {
    let file = open.take().map_or_else(|| disk.open(&path, OpenMode::Create), Ok);
    let written = file.and_then(|file| open.insert(file).write_all_at(bytes, 0));
    match written.map_err(|source| DiskError { action: "write", path, source }) {
        Err(error) if error.is_full() || error.is_out_of_files() => Ok(()),
        written => written,
    }
}

fn encode(BatchId { base_offset, epoch, crc }: BatchId) -> Vec<u8> {
    let fields = [&base_offset.0.to_be_bytes()[..], &epoch.0.to_be_bytes(), &crc.to_be_bytes()].concat();
    fields.iter().copied().chain(fields.iter().map(|byte| !byte)).collect()
}

fn decode(bytes: &[u8]) -> Option<BatchId> {
    let mut rest = bytes.get(..FILE_LEN)?;
    let batch = BatchId {
        base_offset: Offset(rest.get_i64()),
        epoch: LeaderEpoch(rest.get_i32()),
        crc: rest.get_u32(),
    };
    (encode(batch) == bytes).then_some(batch)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn torn_file_counts_as_missing() {
        let old = BatchId { base_offset: Offset(7), epoch: LeaderEpoch(2), crc: 0xdead_beef };
        let new = BatchId { base_offset: Offset(9), crc: 1, ..old };
        assert_eq!(decode(&encode(new)), Some(new));
        assert_eq!(decode(&[0; FILE_LEN]), None);
        for len in 8..FILE_LEN {
            assert_eq!(decode(&encode(new)[..len]), None);
            assert_eq!(decode(&[&encode(new)[..len], &encode(old)[len..]].concat()), None);
        }
    }
}
