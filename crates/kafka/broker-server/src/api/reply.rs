//! The reply to a request.

use std::sync::Arc;

use bytes::Bytes;
use ottla_io::DiskFile;
use ottla_wire::api::ResponseBody;

/// The reply to a request.
#[derive(Debug)]
pub(crate) enum Reply {
    /// A message, to be encoded at the request's version.
    Message(Box<ResponseBody>),
    /// An encoded response with its header, but without the size before it.
    Pieces(Vec<Piece>),
    /// Nothing: the client expects no response.
    Nothing,
    /// Closes the connection, for this reason.
    Close(String),
}

/// A part of a response.
#[derive(Debug, Clone)]
pub(crate) enum Piece {
    /// Bytes in memory.
    Bytes(Bytes),
    /// Bytes of a file, which the kernel copies to the socket.
    File(FilePiece),
}

/// A part of a file.
#[derive(Debug, Clone)]
pub(crate) struct FilePiece {
    /// The file.
    pub(crate) file: Arc<dyn DiskFile>,
    /// The start of the part, in bytes.
    pub(crate) position: u64,
    /// Its length in bytes.
    pub(crate) len: usize,
}

impl Reply {
    /// A message as a reply.
    pub(crate) fn message(body: impl Into<ResponseBody>) -> Self {
        Self::Message(Box::new(body.into()))
    }
}

impl Piece {
    /// Length in bytes.
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Bytes(bytes) => bytes.len(),
            Self::File(piece) => piece.len,
        }
    }
}
