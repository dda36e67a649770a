//! Writes responses: bytes with `writev`, parts of files with `sendfile`.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::os::fd::AsFd;
use std::sync::Arc;

use bytes::Buf;
use ottla_broker::io_pool::BULK_BYTES;
use ottla_io::DiskFile;
use rustix::io::Errno;
use socket2::SockRef;
use tokio::io::Interest;
use tokio::net::TcpStream;

use crate::api::{FilePiece, Piece};

/// The most pieces in one `writev`.
const PIECES_PER_WRITE: usize = 64;

/// Bytes read at once from a file that has no descriptor for `sendfile`.
const COPY_BYTES: usize = 64 << 10;

/// Why a response cannot be written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WriteError {
    /// The connection failed.
    #[error(transparent)]
    Socket(#[from] io::Error),
    /// Part of a file cannot be read, or is missing.
    #[error("cannot send {len} bytes from position {position} of {file:?}: {source}")]
    File {
        /// The file, which prints its path.
        file: Arc<dyn DiskFile>,
        /// Position in the file of the next byte to send.
        position: u64,
        /// Number of bytes left to send.
        len: usize,
        /// The cause.
        source: io::Error,
    },
}

impl WriteError {
    fn of_file(piece: &FilePiece, source: io::Error) -> Self {
        Self::File { file: Arc::clone(&piece.file), position: piece.position, len: piece.len, source }
    }
}

/// The parts of responses that are not written yet.
#[derive(Debug, Default)]
pub(crate) struct Outgoing {
    pieces: VecDeque<Piece>,
    /// Bytes of the pieces that are in memory.
    memory_bytes: usize,
}

impl Outgoing {
    /// Adds a piece at the end.
    pub(crate) fn push(&mut self, piece: Piece) {
        if piece.len() > 0 {
            if let Piece::Bytes(bytes) = &piece {
                self.memory_bytes += bytes.len();
            }
            self.pieces.push_back(piece);
        }
    }

    /// Bytes of the pieces that are in memory.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    /// Whether all is written.
    pub(super) fn is_empty(&self) -> bool {
        self.pieces.is_empty()
    }

    /// Moves bytes from the front into a buffer, and returns their number.
    ///
    /// # Errors
    ///
    /// If a file is shorter than its piece.
    pub(super) fn take(&mut self, buffer: &mut [u8]) -> Result<usize, WriteError> {
        let mut filled = 0;
        while let Some(piece) = self.pieces.front_mut().filter(|_| filled < buffer.len()) {
            let len = piece.len().min(buffer.len() - filled);
            let room = &mut buffer[filled..filled + len];
            match piece {
                Piece::Bytes(bytes) => {
                    bytes.copy_to_slice(room);
                    self.memory_bytes -= len;
                    filled += len;
                }
                Piece::File(piece) => {
                    let read = piece.file.read_at(room, piece.position);
                    let read = read.map_err(|error| WriteError::of_file(piece, error))?;
                    if read == 0 {
                        return Err(WriteError::of_file(piece, io::ErrorKind::UnexpectedEof.into()));
                    }
                    piece.position += read as u64;
                    piece.len -= read;
                    filled += read;
                }
            }
            self.drop_written();
        }
        Ok(filled)
    }

    /// Writes until the socket takes no more, or has got [`BULK_BYTES`] of files. Returns whether all is written.
    ///
    /// # Errors
    ///
    /// If the connection failed, or a file is shorter than its piece.
    pub(crate) fn write(&mut self, stream: &TcpStream) -> Result<bool, WriteError> {
        let has_file = self.pieces.iter().any(|piece| matches!(piece, Piece::File(_)));
        if self.pieces.len() == 1 || !has_file {
            return self.write_pieces(stream);
        }
        // Each part of a file is a system call of its own. Without the cork each would also be a packet, which wakes the
        // client.
        let socket = SockRef::from(stream);
        socket.set_tcp_cork(true)?;
        let is_written = self.write_pieces(stream)?;
        socket.set_tcp_cork(false)?;
        Ok(is_written)
    }

    fn write_pieces(&mut self, stream: &TcpStream) -> Result<bool, WriteError> {
        let mut left = BULK_BYTES;
        while let Some(piece) = self.pieces.front_mut() {
            let written = match piece {
                Piece::Bytes(_) => self.write_bytes(stream).map_err(WriteError::from),
                Piece::File(_) if left == 0 => return Ok(false),
                Piece::File(piece) => send_file(stream, piece, left).map(|sent| left -= sent),
            };
            match written {
                Ok(()) => self.drop_written(),
                Err(WriteError::Socket(error)) if error.kind() == io::ErrorKind::WouldBlock => {
                    return Ok(false);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }

    /// Writes the bytes at the front, up to the next part of a file.
    fn write_bytes(&mut self, stream: &TcpStream) -> io::Result<()> {
        let mut slices = [IoSlice::new(&[]); PIECES_PER_WRITE];
        let mut count = 0;
        for (slice, piece) in slices.iter_mut().zip(&self.pieces) {
            let Piece::Bytes(bytes) = piece else { break };
            *slice = IoSlice::new(bytes);
            count += 1;
        }
        let mut written = stream.try_write_vectored(&slices[..count])?;
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        self.memory_bytes -= written;
        for piece in &mut self.pieces {
            let Piece::Bytes(bytes) = piece else { break };
            let of_this = written.min(bytes.len());
            bytes.advance(of_this);
            written -= of_this;
            if written == 0 {
                break;
            }
        }
        Ok(())
    }

    fn drop_written(&mut self) {
        while self.pieces.front().is_some_and(|piece| piece.len() == 0) {
            self.pieces.pop_front();
        }
    }
}

/// Sends up to `max` bytes, and returns their number.
fn send_file(stream: &TcpStream, piece: &mut FilePiece, max: usize) -> Result<usize, WriteError> {
    let len = piece.len.min(max);
    let sent = match piece.file.as_fd() {
        Some(_) => {
            let send = || piece.file.send_to(stream.as_fd(), piece.position, len);
            let sent = stream.try_io(Interest::WRITABLE, send);
            // Sockets never fail with this error.
            let is_of_file = |error: &io::Error| error.raw_os_error() == Some(Errno::IO.raw_os_error());
            sent.map_err(|error| match is_of_file(&error) {
                true => WriteError::of_file(piece, error),
                false => error.into(),
            })?
        }
        None => copy(stream, piece, len)?,
    };
    if sent == 0 {
        return Err(WriteError::of_file(piece, io::ErrorKind::UnexpectedEof.into()));
    }
    piece.position += sent as u64;
    piece.len -= sent;
    Ok(sent)
}

/// For in-memory disks, whose files have no descriptor.
fn copy(stream: &TcpStream, piece: &FilePiece, len: usize) -> Result<usize, WriteError> {
    let mut buffer = vec![0; len.min(COPY_BYTES)];
    let read = piece.file.read_at(&mut buffer, piece.position);
    match read.map_err(|error| WriteError::of_file(piece, error))? {
        0 => Ok(0),
        read => Ok(stream.try_write(&buffer[..read])?),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use ottla_io::sim::{SimClock, SimDisk};
    use ottla_io::{Disk, OpenMode, RealDisk};
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn short_file_is_a_file_error() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        stream.writable().await.unwrap();
        let dir = tempfile::tempdir().unwrap();
        let disks: [&dyn Disk; 2] = [&RealDisk, &SimDisk::new(7, &SimClock::new(0))];
        for (disk, dir) in disks.into_iter().zip([dir.path(), Path::new("/")]) {
            let file = disk.open(&dir.join("log"), OpenMode::Truncate).unwrap();
            file.write_all_at(b"abc", 0).unwrap();
            let mut outgoing = Outgoing::default();
            outgoing.push(Piece::File(FilePiece { file, position: 1, len: 3 }));
            let error = outgoing.write(&stream).unwrap_err();
            assert!(matches!(error, WriteError::File { position: 3, len: 1, .. }), "{error}");
        }
    }

    #[tokio::test]
    async fn large_response_is_written_in_pieces() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        stream.writable().await.unwrap();
        let dir = tempfile::tempdir().unwrap();
        let file = RealDisk.open(&dir.path().join("log"), OpenMode::Truncate).unwrap();
        file.set_len(8 << 20).unwrap();
        let mut outgoing = Outgoing::default();
        outgoing.push(Piece::File(FilePiece { file, position: 0, len: 8 << 20 }));
        assert!(!outgoing.write(&stream).unwrap());
        assert!((1..=BULK_BYTES).contains(&((8 << 20) - outgoing.pieces[0].len())));
    }
}
