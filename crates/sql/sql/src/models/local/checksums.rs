//! Checksums of a model's files.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader};
use std::path::Path;

use ottla_embedding::{FILES, LoadError, WEIGHTS};
use sha2::{Digest, Sha256};

/// Identifies the vectors of a model: the start of the SHA-256 of what `sha256sum` prints for those of the [`FILES`] that it has.
pub(super) fn fingerprint(folder: &Path) -> Result<String, LoadError> {
    let mut all = Sha256::new();
    for file in FILES {
        match of_file(Sha256::new(), &folder.join(file)) {
            Ok(checksum) => all.update(format!("{checksum}  {file}\n")),
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(LoadError::Unreadable { file, error });
            }
            Err(_) if file == WEIGHTS => return Err(LoadError::Missing { file }),
            Err(_) => {}
        }
    }
    Ok(hex::encode(&all.finalize()[..16]))
}

/// Adds a file to a digest, and finishes it.
pub(super) fn of_file(mut digest: impl Digest, path: &Path) -> io::Result<String> {
    // A pipe or a device might never end.
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut reader = BufReader::with_capacity(1 << 20, File::open(path)?);
    loop {
        let part = reader.fill_buf()?;
        if part.is_empty() {
            return Ok(hex::encode(digest.finalize()));
        }
        digest.update(part);
        let length = part.len();
        reader.consume(length);
    }
}
