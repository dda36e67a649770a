//! Encrypts secrets at rest, with the keys of a file.
//!
//! The file has one key of 32 bytes in base64 on each line. The first one encrypts, and all decrypt. [`Keys`] read it again for each
//! encryption, and for a value whose key they lack, so a new key needs no restart.
//!
//! ```text
//! "\0ottla-sealed-1\0"   id of the key (8 bytes)   salt (24)   AES-256-GCM of the value, with its tag (16)
//! ```
//!
//! Each value has a key of its own, which HKDF-SHA-256 derives from the file's key and the salt. Its name is authenticated, so it cannot
//! be put in the place of another.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::{digest, hkdf, rand};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use parking_lot::Mutex;

const MAGIC: &[u8] = b"\0ottla-sealed-1\0";
const ID_BYTES: usize = 8;
const SALT_BYTES: usize = 24;

type Key = [u8; 32];

/// The keys of a file. Cheap to clone.
#[derive(Clone)]
pub struct Keys {
    path: PathBuf,
    /// Never empty.
    known: Arc<Mutex<Vec<Key>>>,
}

/// Why a key or a value cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SecretError {
    /// The file is missing or malformed.
    #[error("the key file {} cannot be used: {problem}", path.display())]
    File {
        /// Its path.
        path: PathBuf,
        /// The cause.
        problem: String,
    },
    /// The value is encrypted, and no file is given.
    #[error("it is encrypted, and no key file is given")]
    NoKeys,
    /// The value is encrypted with another key.
    #[error("it is encrypted with a key that is not in {}", .0.display())]
    UnknownKey(PathBuf),
    /// The value, or its name, was changed.
    #[error("it was changed after it was encrypted")]
    Damaged,
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Keys").field(&self.path).finish()
    }
}

fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    rand::fill(&mut bytes).expect("the machine gives random bytes");
    bytes
}

/// The line for a new key.
pub fn new_key() -> String {
    BASE64_STANDARD.encode(random::<32>())
}

/// Whether [`Keys::seal`] has made these bytes.
pub fn is_sealed(bytes: &[u8]) -> bool {
    bytes.starts_with(MAGIC)
}

/// A value that may be encrypted or not.
///
/// # Errors
///
/// It cannot be decrypted.
pub fn unseal(keys: Option<&Keys>, name: &[u8], bytes: &[u8]) -> Result<Vec<u8>, SecretError> {
    let Some(sealed) = bytes.strip_prefix(MAGIC) else { return Ok(bytes.to_vec()) };
    let keys = keys.ok_or(SecretError::NoKeys)?;
    let (id, rest) = sealed.split_first_chunk::<ID_BYTES>().ok_or(SecretError::Damaged)?;
    let (salt, rest) = rest.split_first_chunk().ok_or(SecretError::Damaged)?;
    let find = || keys.known.lock().iter().find(|key| id_of(key) == *id).copied();
    let key = find().or_else(|| keys.read_again().and_then(|_| find()));
    let key = key.ok_or_else(|| SecretError::UnknownKey(keys.path.clone()))?;
    let mut value = rest.to_vec();
    let opened = derived(&key, salt).open_in_place(nonce(), Aad::from(name), &mut value);
    let len = opened.map_err(|_| SecretError::Damaged)?.len();
    value.truncate(len);
    Ok(value)
}

impl Keys {
    /// Reads the file.
    ///
    /// # Errors
    ///
    /// It cannot be read, or has no key.
    pub fn open(path: impl Into<PathBuf>) -> Result<Self, SecretError> {
        let path = path.into();
        Ok(Self { known: Arc::new(Mutex::new(read(&path)?)), path })
    }

    /// Encrypts a value that is stored under this name.
    pub fn seal(&self, name: &[u8], value: &[u8]) -> Vec<u8> {
        let (key, salt) = (self.read_again().unwrap_or_else(|| self.known.lock()[0]), random());
        let mut sealed = [MAGIC, &id_of(&key), &salt, value].concat();
        let start = sealed.len() - value.len();
        let tag =
            derived(&key, &salt).seal_in_place_separate_tag(nonce(), Aad::from(name), &mut sealed[start..]);
        sealed.extend_from_slice(tag.expect("a value has less than 64 GB").as_ref());
        sealed
    }

    /// Returns the first key. A file that is being replaced leaves the keys as they are.
    fn read_again(&self) -> Option<Key> {
        let keys = read(&self.path).ok()?;
        let first = keys[0];
        *self.known.lock() = keys;
        Some(first)
    }
}

fn read(path: &Path) -> Result<Vec<Key>, SecretError> {
    let wrong = |problem: String| SecretError::File { path: path.to_owned(), problem };
    let bytes = std::fs::read(path).map_err(|error| wrong(error.to_string()))?;
    let text = ottla_java::text::decode(&bytes).map_err(|_| {
        wrong("it is not a text file; create a key file with ottla secrets add-key".to_owned())
    })?;
    let lines =
        (1..).zip(text.lines().map(str::trim)).filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    let key = |(number, line): (usize, &str)| {
        let key = BASE64_STANDARD.decode(line).ok().and_then(|key| Key::try_from(key).ok());
        key.ok_or_else(|| wrong(format!("line {number} is not 32 bytes in base64")))
    };
    let keys = lines.map(key).collect::<Result<Vec<_>, _>>()?;
    if keys.is_empty() {
        Err(wrong("it has no key; add a key with ottla secrets add-key".to_owned()))
    } else {
        Ok(keys)
    }
}

fn id_of(key: &Key) -> [u8; ID_BYTES] {
    let hash = digest::digest(&digest::SHA256, &[MAGIC, key].concat());
    std::array::from_fn(|place| hash.as_ref()[place])
}

fn derived(key: &Key, salt: &[u8; SALT_BYTES]) -> LessSafeKey {
    let secret = hkdf::Salt::new(hkdf::HKDF_SHA256, salt).extract(key);
    LessSafeKey::new(UnboundKey::from(secret.expand(&[MAGIC], &AES_256_GCM).expect("HKDF gives 32 bytes")))
}

/// A derived key encrypts only once.
fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; 12])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(text: &str) -> (tempfile::NamedTempFile, Result<Keys, SecretError>) {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        let keys = Keys::open(file.path());
        (file, keys)
    }

    #[test]
    fn new_key_counts_without_a_restart() {
        let (old, new) = (new_key(), new_key());
        let (file, opened) = keys(&old);
        let (writer, reader) = (opened.unwrap(), Keys::open(file.path()).unwrap());
        let before = writer.seal(b"a", b"secret");
        std::fs::write(&file, format!("\u{feff}# keys\r\n{new}\r\n{old}\r\n")).unwrap();
        let after = writer.seal(b"a", b"secret");
        for sealed in [&before, &after] {
            assert_eq!(unseal(Some(&reader), b"a", sealed).unwrap(), b"secret");
        }
        let only_new = keys(&new).1.unwrap();
        assert!(unseal(Some(&only_new), b"a", &after).is_ok());
        assert!(matches!(unseal(Some(&only_new), b"a", &before), Err(SecretError::UnknownKey(_))));
    }

    #[test]
    fn changed_byte_or_name_is_refused() {
        let keys = keys(&new_key()).1.unwrap();
        let sealed = keys.seal(b"a", b"secret");
        assert!(!sealed.windows(6).any(|bytes| bytes == b"secret"));
        assert_eq!(unseal(Some(&keys), b"b", &sealed), Err(SecretError::Damaged));
        assert_eq!(unseal(None, b"a", &sealed), Err(SecretError::NoKeys));
        for place in MAGIC.len()..sealed.len() {
            let mut changed = sealed.clone();
            changed[place] ^= 1;
            assert!(
                unseal(Some(&keys), b"a", &changed).is_err()
                    && unseal(Some(&keys), b"a", &sealed[..place]).is_err()
            );
        }
    }

    #[test]
    fn file_without_a_key() {
        for text in ["", "# none", "c2hvcnQ="] {
            assert!(matches!(keys(text).1, Err(SecretError::File { .. })), "{text}");
        }
    }
}
