//! The pieces of a remote segment as the files of a local one, so that the same code reads both.

use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use ottla_io::{DirEntry, Disk, DiskFile, DiskLock, DiskSpace, OpenMode};
use ottla_log::paths::FileState;
use ottla_log::segment::{FoundSegment, Segment, SegmentConfig};
use ottla_record::Timestamp;
use parking_lot::Mutex;

use super::download::{Contents, Download};
use super::{Cache, Unavailable};
use crate::manifest::Index;

/// A remote segment whose indexes are in the cache.
#[derive(Debug)]
pub(super) struct OpenSegment {
    pub(super) segment: Segment,
    pub(super) batches: Arc<Batches>,
    indexes: Arc<dyn DiskFile>,
}

impl OpenSegment {
    pub(super) fn new(
        cache: &Arc<Cache>,
        contents: Arc<Contents>,
        indexes: Arc<dyn DiskFile>,
        now: Timestamp,
    ) -> Self {
        let found = FoundSegment {
            base_offset: contents.segment.start_offset,
            state: FileState::Live,
            log_len: contents.manifest.size.into(),
            modified: contents.segment.max_timestamp,
            has_transaction_index: !contents.manifest.index(Index::Transactions).is_empty(),
        };
        let pieces =
            (0..contents.manifest.size.div_ceil(contents.piece_bytes)).map(|_| OnceLock::new()).collect();
        let batches =
            Arc::new(Batches { cache: Arc::clone(cache), contents, pieces, miss: Mutex::default(), now });
        let disk: Arc<dyn Disk> =
            Arc::new(SegmentFiles { batches: Arc::clone(&batches), indexes: Arc::clone(&indexes) });
        let config = SegmentConfig { index_interval_bytes: 0, index_bytes_max: u32::MAX };
        Self { segment: Segment::open(&disk, &Path::new("").into(), found, config, now), batches, indexes }
    }

    pub(super) fn contents(&self) -> &Arc<Contents> {
        &self.batches.contents
    }

    pub(super) fn read_index(&self, index: Index) -> io::Result<Vec<u8>> {
        let place = self.contents().manifest.index(index);
        let mut bytes = vec![0; place.len()];
        self.indexes.read_exact_at(&mut bytes, place.start.into())?;
        Ok(bytes)
    }
}

/// The batches of a segment. Pieces are opened at first use, and stay open. A read of a piece that is not there fails, and queues its
/// download.
pub(super) struct Batches {
    cache: Arc<Cache>,
    contents: Arc<Contents>,
    pieces: Vec<OnceLock<Arc<dyn DiskFile>>>,
    miss: Mutex<Option<Unavailable>>,
    now: Timestamp,
}

impl std::fmt::Debug for Batches {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the cached segment {}", self.contents.segment.id)
    }
}

impl Batches {
    /// Why a piece could not be opened, since the last call.
    pub(super) fn take_miss(&self) -> Option<Unavailable> {
        self.miss.lock().take()
    }

    /// The numbers of the open pieces.
    pub(super) fn opened(&self) -> impl Iterator<Item = u32> {
        (0..).zip(&self.pieces).filter_map(|(number, piece)| piece.get().map(|_| number))
    }

    /// Opens the pieces with these positions, up to the first that is not there. Returns the end of those that are open.
    pub(super) fn open(&self, positions: Range<u32>) -> u32 {
        let mut end = positions.start;
        while end < positions.end
            && let Ok(Some((_, _, left))) = self.piece_at(end.into())
        {
            end += left as u32;
        }
        end.min(positions.end)
    }

    /// The file with this position of the segment, the position within it, and its bytes from there on. `None` at the end.
    fn piece_at(&self, position: u64) -> io::Result<Option<(&dyn DiskFile, u64, usize)>> {
        if position >= self.contents.manifest.size.into() {
            return Ok(None);
        }
        let number = position as u32 / self.contents.piece_bytes;
        let (slot, positions) = (&self.pieces[number as usize], self.contents.positions(number));
        let file = match slot.get() {
            Some(file) => file,
            None => match self.cache.open_piece(&Download::batches(&self.contents, number), self.now) {
                Ok(file) => slot.get_or_init(|| file),
                Err(miss) => {
                    *self.miss.lock() = Some(miss);
                    return Err(io::ErrorKind::NotFound.into());
                }
            },
        };
        Ok(Some((
            &**file,
            position - u64::from(positions.start),
            (u64::from(positions.end) - position) as usize,
        )))
    }
}

fn unsupported<T>() -> io::Result<T> {
    Err(io::ErrorKind::Unsupported.into())
}

/// The methods of a file that is only read.
macro_rules! read_only {
    () => {
        fn write_vectored_at(&self, _: &[IoSlice<'_>], _: u64) -> io::Result<usize> {
            unsupported()
        }

        fn modified_ms(&self) -> io::Result<i64> {
            unsupported()
        }

        fn set_modified_ms(&self, _: i64) -> io::Result<()> {
            unsupported()
        }

        fn set_len(&self, _: u64) -> io::Result<()> {
            unsupported()
        }

        fn sync(&self) -> io::Result<()> {
            unsupported()
        }
    };
}

impl DiskFile for Batches {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let Some((file, position, left)) = self.piece_at(offset)? else { return Ok(0) };
        let len = buf.len().min(left);
        file.read_at(&mut buf[..len], position)
    }

    fn send_to(&self, socket: BorrowedFd<'_>, offset: u64, len: usize) -> io::Result<usize> {
        let Some((file, position, left)) = self.piece_at(offset)? else { return Ok(0) };
        file.send_to(socket, position, len.min(left))
    }

    /// That of any piece: it only shows that [`DiskFile::send_to`] works.
    fn as_fd(&self) -> Option<BorrowedFd<'_>> {
        self.pieces.iter().find_map(OnceLock::get)?.as_fd()
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.contents.manifest.size.into())
    }

    read_only!();
}

/// One index within the file that has all of them.
#[derive(Debug)]
struct IndexFile {
    indexes: Arc<dyn DiskFile>,
    place: Range<u32>,
}

impl DiskFile for IndexFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let len = buf.len().min(self.place.len().saturating_sub(offset as usize));
        self.indexes.read_at(&mut buf[..len], u64::from(self.place.start) + offset)
    }

    fn as_fd(&self) -> Option<BorrowedFd<'_>> {
        None
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.place.len() as u64)
    }

    read_only!();
}

/// A disk that has nothing but the files of one segment.
#[derive(Debug)]
struct SegmentFiles {
    batches: Arc<Batches>,
    indexes: Arc<dyn DiskFile>,
}

impl Disk for SegmentFiles {
    fn open(&self, path: &Path, _: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let index = match path.extension().and_then(|extension| extension.to_str()) {
            Some("index") => Index::Offset,
            Some("timeindex") => Index::Time,
            Some("txnindex") => Index::Transactions,
            _ => return Ok(Arc::<Batches>::clone(&self.batches)),
        };
        Ok(Arc::new(IndexFile {
            indexes: Arc::clone(&self.indexes),
            place: self.batches.contents.manifest.index(index),
        }))
    }

    fn exists(&self, _: &Path) -> io::Result<bool> {
        Ok(true)
    }

    fn create_dir_all(&self, _: &Path) -> io::Result<()> {
        unsupported()
    }

    fn list(&self, _: &Path) -> io::Result<Vec<DirEntry>> {
        unsupported()
    }

    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        unsupported()
    }

    fn remove_file(&self, _: &Path) -> io::Result<()> {
        unsupported()
    }

    fn remove_dir_all(&self, _: &Path) -> io::Result<()> {
        unsupported()
    }

    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        unsupported()
    }

    fn try_lock(&self, _: &Path) -> io::Result<Option<Box<dyn DiskLock>>> {
        unsupported()
    }

    fn space(&self, _: &Path) -> io::Result<DiskSpace> {
        unsupported()
    }
}
