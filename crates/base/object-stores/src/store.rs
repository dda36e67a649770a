//! The requests to a store.

use std::io;
use std::ops::Range;
use std::path::Path as FilePath;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, TryStreamExt as _};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    Attribute, Attributes, Error, GetOptions, MultipartUpload, ObjectStore, ObjectStoreExt as _, PutMode,
    PutOptions,
};

use crate::cloud::{ChecksummedS3, S3Login};
use crate::folder::{self, NewFile};
use crate::settings::{Place, is_usable_key};
use crate::{Patience, StoreError, StoreErrorKind, StoreSettings};

/// With [`Patience`], the library only bridges single failures, so that a list of many pages need not begin again for each.
const PATIENT_RETRIES: usize = 3;

/// In a store without conditional writes: the time for the write of another process that has also found no object.
const RIVAL_WRITE_TIME: Duration = Duration::from_secs(2);

/// A bucket or a folder. Its methods take whole keys: the caller puts [`StoreSettings::prefix`] before its own.
///
/// Each method fails with a [`StoreError`] after what may pass was tried again for a few seconds, or with [`Patience`]. What was
/// written is durable, and readers see all of an object or nothing.
#[derive(Debug, Clone)]
pub struct Store {
    backend: Backend,
    /// Such as `s3://bucket`.
    address: Arc<str>,
    /// Of new objects.
    attributes: Attributes,
    /// Of new directories in a folder.
    mode: u32,
    patience: Option<Arc<Patience>>,
    /// Whether the store has refused a conditional write, and taken it without the condition.
    lacks_conditions: Arc<AtomicBool>,
}

#[derive(Clone)]
enum Backend {
    Library(Arc<dyn ObjectStore>),
    Folder(Arc<FilePath>),
}

/// The library's clients would show their credentials.
impl std::fmt::Debug for Backend {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(if matches!(self, Self::Folder(_)) { "Folder" } else { "Library" })
    }
}

impl Store {
    /// Sends no request, and creates nothing. Fails if a file with credentials cannot be read.
    pub fn open(settings: &StoreSettings) -> Result<Self, StoreError> {
        let address = settings.place.to_string();
        let backend =
            Self::backend(settings).map_err(|error| error.without_not_found().during("open", &address))?;
        let attributes =
            settings.storage_class.iter().map(|class| (Attribute::StorageClass, class.clone())).collect();
        Ok(Self {
            backend,
            address: address.into(),
            attributes,
            mode: 0o777,
            patience: None,
            lacks_conditions: Arc::default(),
        })
    }

    /// As [`Self::open`], for a caller that waits for the store. Uploads in parts do not wait.
    pub fn open_patient(settings: &StoreSettings, patience: Patience) -> Result<Self, StoreError> {
        let mut settings = settings.clone();
        settings.requests.retries = PATIENT_RETRIES;
        Ok(Self { patience: Some(Arc::new(patience)), ..Self::open(&settings)? })
    }

    #[cfg(test)]
    pub(crate) fn of_client(client: impl ObjectStore, patience: Patience) -> Self {
        let store = Self::open_patient(&StoreSettings::memory(), patience).unwrap();
        Self { backend: Backend::Library(Arc::new(client)), ..store }
    }

    async fn repeated<T, F: Future<Output = Result<T, StoreError>>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<T, StoreError> {
        match &self.patience {
            Some(patience) => Box::pin(patience.repeat(request)).await,
            None => request().await,
        }
    }

    /// In a folder, only their owner may read new files and directories. Without this the umask decides.
    #[must_use]
    pub fn private(self) -> Self {
        Self { mode: 0o700, ..self }
    }

    fn backend(settings: &StoreSettings) -> Result<Backend, StoreError> {
        let requests = &settings.requests;
        Ok(match &settings.place {
            Place::S3(s3) => {
                if let S3Login::File(file) = &s3.login {
                    file.read().map_err(StoreError::other)?;
                }
                // Not all stores can delete many objects with one request, and we never do.
                let builder = s3.builder(requests).with_disable_bulk_delete(true);
                match settings.sends_checksums {
                    true => Backend::Library(Arc::new(ChecksummedS3::new(builder)?)),
                    false => Backend::Library(Arc::new(builder.build()?)),
                }
            }
            Place::Gcs(gcs) => Backend::Library(Arc::new(gcs.builder(requests).build()?)),
            Place::Azure(azure) => Backend::Library(Arc::new(azure.builder(requests).build()?)),
            Place::Folder(path) => Backend::Folder(std::path::absolute(path)?.into()),
            Place::Memory => Backend::Library(Arc::new(InMemory::new())),
        })
    }

    /// Writes an object, or replaces it.
    pub async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        self.repeated(|| self.write(key, bytes.clone(), PutMode::Overwrite)).await.map(|_| ())
    }

    /// Writes an object unless it exists, and returns whether it did. If an answer was lost, the object that exists may be this one.
    /// A few stores that speak S3 ignore or refuse the condition. There, two writers at once may both succeed, and a read tells whose
    /// object it is.
    pub async fn put_if_absent(&self, key: &str, bytes: Bytes) -> Result<bool, StoreError> {
        if !self.lacks_conditions.load(Ordering::Relaxed) {
            match self.repeated(|| self.write(key, bytes.clone(), PutMode::Create)).await {
                Err(error) if error.kind == StoreErrorKind::Unsupported => {}
                other => return other,
            }
        }
        // Each attempt looks again, since minutes may lie between two.
        let written = || async {
            Ok(!self.exists(key).await? && self.write(key, bytes.clone(), PutMode::Overwrite).await?)
        };
        let is_written = self.repeated(written).await?;
        self.lacks_conditions.fetch_or(is_written, Ordering::Relaxed);
        tokio::time::sleep(RIVAL_WRITE_TIME).await;
        Ok(is_written)
    }

    async fn exists(&self, key: &str) -> Result<bool, StoreError> {
        match self.read(key).await {
            Ok(_) => Ok(true),
            Err(error) if error.kind == StoreErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    async fn write(&self, key: &str, bytes: Bytes, mode: PutMode) -> Result<bool, StoreError> {
        let written = async {
            let path = path(key)?;
            match &self.backend {
                Backend::Library(store) => {
                    let is_conditional = mode == PutMode::Create;
                    let options =
                        PutOptions { mode, attributes: self.attributes.clone(), ..PutOptions::default() };
                    match store.put_opts(&path, bytes.into(), options).await {
                        Ok(_) => Ok(true),
                        Err(Error::AlreadyExists { .. }) if is_conditional => Ok(false),
                        Err(error) => Err(error.into()),
                    }
                }
                Backend::Folder(root) => {
                    let (root, file_mode) = (Arc::clone(root), self.mode);
                    blocking(move || {
                        let file = NewFile::create(&root, path.as_ref(), file_mode)?;
                        file.write(0, &bytes)?;
                        if mode == PutMode::Create {
                            file.finish_if_absent()
                        } else {
                            file.finish().map(|()| true)
                        }
                    })
                    .await
                }
            }
        };
        written.await.map_err(|error| error.without_not_found().during("write", &self.address(key)))
    }

    /// Reads a whole object.
    pub async fn get(&self, key: &str) -> Result<Bytes, StoreError> {
        self.repeated(|| self.read(key)).await
    }

    async fn read(&self, key: &str) -> Result<Bytes, StoreError> {
        let read = async {
            let path = path(key)?;
            match &self.backend {
                Backend::Library(store) => Ok(store.get(&path).await?.bytes().await?),
                Backend::Folder(root) => {
                    let file = root.join(key);
                    blocking(move || std::fs::read(file).map(Bytes::from)).await
                }
            }
        };
        read.await.map_err(|error| error.during("read", &self.address(key)))
    }

    /// Reads a part of an object, in the pieces in which it arrives. An object that ends before the range does is an error. An empty
    /// range needs no request.
    pub async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Vec<Bytes>, StoreError> {
        if range.is_empty() {
            return Ok(Vec::new());
        }
        let read = || async {
            let path = path(key)?;
            let pieces: Vec<Bytes> = match &self.backend {
                Backend::Library(store) => {
                    let options = GetOptions { range: Some(range.clone().into()), ..GetOptions::default() };
                    store.get_opts(&path, options).await?.into_stream().try_collect().await?
                }
                Backend::Folder(root) => {
                    let (file, range) = (root.join(key), range.clone());
                    vec![blocking(move || folder::read_range(&file, &range)).await?]
                }
            };
            let found: u64 = pieces.iter().map(|piece| piece.len() as u64).sum();
            let wanted = range.end - range.start;
            if found == wanted {
                return Ok(pieces);
            }
            let message = format!(
                "the object has only {found} bytes from position {}, but {wanted} were requested",
                range.start
            );
            Err(StoreError { kind: StoreErrorKind::TooShort, message })
        };
        self.repeated(read).await.map_err(|error| error.during("read", &self.address(key)))
    }

    /// Deletes an object, if it exists. In a folder, directories go with their last file.
    pub async fn delete(&self, key: &str) -> Result<(), StoreError> {
        let deleted = || async {
            let path = path(key)?;
            match &self.backend {
                Backend::Library(store) => match store.delete(&path).await.map_err(StoreError::from) {
                    Err(error) if error.kind == StoreErrorKind::NotFound => Ok(()),
                    other => other,
                },
                Backend::Folder(root) => {
                    let root = Arc::clone(root);
                    blocking(move || folder::delete(&root, path.as_ref())).await
                }
            }
        };
        self.repeated(deleted)
            .await
            .map_err(|error| error.without_not_found().during("delete", &self.address(key)))
    }

    /// The whole keys that begin with this text, in order, with the sizes of their objects.
    pub async fn list(&self, prefix: &str) -> Result<Vec<(String, u64)>, StoreError> {
        let listed = || async {
            // The library lists whole directories only.
            let directory = prefix.rsplit_once('/').map(|(directory, _)| path(directory)).transpose()?;
            let mut found: Vec<(String, u64)> = match &self.backend {
                Backend::Library(store) => {
                    let objects = store
                        .list(directory.as_ref())
                        .map_ok(|object| (String::from(object.location), object.size));
                    objects
                        .try_filter(|(key, _)| std::future::ready(key.starts_with(prefix)))
                        .try_collect()
                        .await?
                }
                Backend::Folder(root) => {
                    let (root, prefix) = (Arc::clone(root), prefix.to_owned());
                    blocking(move || folder::list(&root, &prefix)).await?
                }
            };
            found.sort_unstable();
            Ok(found)
        };
        self.repeated(listed)
            .await
            .map_err(|error: StoreError| error.without_not_found().during("list", &self.address(prefix)))
    }

    /// In a folder, the keys that begin with this text and whose writers are at work or have died. [`Self::delete`] removes what they
    /// have written, if the key has no object.
    pub async fn list_unfinished(&self, prefix: &str) -> Result<Vec<String>, StoreError> {
        let Backend::Folder(root) = &self.backend else { return Ok(Vec::new()) };
        let listed = async {
            prefix.rsplit_once('/').map(|(directory, _)| path(directory)).transpose()?;
            let (root, prefix) = (Arc::clone(root), prefix.to_owned());
            blocking(move || folder::list_unfinished(&root, &prefix)).await
        };
        listed.await.map_err(|error| error.without_not_found().during("list", &self.address(prefix)))
    }

    /// Begins an object that is written in parts.
    pub async fn upload(&self, key: &str) -> Result<Upload, StoreError> {
        let begun = async {
            let path = path(key)?;
            Ok(match &self.backend {
                Backend::Library(store) => {
                    Parts::Library(store.put_multipart_opts(&path, self.attributes.clone().into()).await?)
                }
                Backend::Folder(root) => {
                    let (folder, mode) = (Arc::clone(root), self.mode);
                    let file = blocking(move || NewFile::create(&folder, path.as_ref(), mode)).await?;
                    Parts::Folder { file: Arc::new(file), root: Arc::clone(root), size: 0 }
                }
            })
        };
        let address: Arc<str> = self.address(key).into();
        let parts =
            begun.await.map_err(|error: StoreError| error.without_not_found().during("write", &address))?;
        Ok(Upload { parts, address, unwritten: Arc::default() })
    }

    fn address(&self, key: &str) -> String {
        format!("{}/{key}", self.address)
    }
}

/// An object that appears when it is finished. If this is dropped, a cloud keeps the parts until a rule of the bucket removes them.
#[derive(Debug)]
pub struct Upload {
    parts: Parts,
    address: Arc<str>,
    /// Parts that are in flight, have failed or were dropped.
    unwritten: Arc<AtomicUsize>,
}

enum Parts {
    Library(Box<dyn MultipartUpload>),
    Folder { file: Arc<NewFile>, root: Arc<FilePath>, size: u64 },
}

/// The library's uploads would show their credentials.
impl std::fmt::Debug for Parts {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(if matches!(self, Self::Folder { .. }) { "Folder" } else { "Library" })
    }
}

impl Upload {
    /// Adds a part after those of earlier calls. Several may be in flight. Clouds want at least 5 MiB in each but the last.
    pub fn part(
        &mut self,
        bytes: Bytes,
    ) -> impl Future<Output = Result<(), StoreError>> + Send + 'static + use<> {
        let written: BoxFuture<'static, Result<(), StoreError>> = match &mut self.parts {
            Parts::Library(upload) => upload.put_part(bytes.into()).map(|result| Ok(result?)).boxed(),
            Parts::Folder { file, size, .. } => {
                let (file, position) = (Arc::clone(file), *size);
                *size += bytes.len() as u64;
                blocking(move || file.write(position, &bytes)).boxed()
            }
        };
        let (address, unwritten) = (Arc::clone(&self.address), Arc::clone(&self.unwritten));
        unwritten.fetch_add(1, Ordering::SeqCst);
        async move {
            written.await.map_err(|error| error.without_not_found().during("write", &address))?;
            unwritten.fetch_sub(1, Ordering::SeqCst);
            Ok(())
        }
    }

    /// Lets the object appear. Fails unless all parts are written.
    pub async fn finish(self) -> Result<(), StoreError> {
        let finished = match self.parts {
            _ if self.unwritten.load(Ordering::SeqCst) > 0 => Err(StoreError::other("a part is missing")),
            Parts::Library(mut upload) => match upload.complete().await {
                Ok(_) => Ok(()),
                Err(error) => {
                    // The caller cannot do so any more, and the first error is the one to tell.
                    _ = upload.abort().await;
                    Err(error.into())
                }
            },
            Parts::Folder { file, .. } => blocking(move || file.finish()).await,
        };
        finished.map_err(|error| error.without_not_found().during("write", &self.address))
    }

    /// Removes the parts.
    pub async fn abort(self) -> Result<(), StoreError> {
        let aborted = match self.parts {
            Parts::Library(mut upload) => upload.abort().await.map_err(StoreError::from),
            Parts::Folder { file, root, .. } => blocking(move || file.abort(&root)).await,
        };
        aborted.map_err(|error| error.without_not_found().during("abort the upload of", &self.address))
    }
}

/// The key as it is: `Path::from` would escape some characters.
fn path(key: &str) -> Result<Path, StoreError> {
    if !is_usable_key(key) {
        return Err(StoreError::other(
            "an object key must not contain control characters, or a path segment that is empty, '.' or '..'",
        ));
    }
    Ok(Path::parse(key).map_err(Error::from)?)
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, StoreError> {
    Ok(tokio::task::spawn_blocking(work).await.map_err(io::Error::other)??)
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn suite(store: &Store) -> Result<(), StoreError> {
        let key = "p-t+ü%2F/0/a.log";
        assert_eq!(store.list("").await?, []);
        assert_eq!(store.get(key).await.map_err(|error| error.kind), Err(StoreErrorKind::NotFound));
        store.put(key, "old".into()).await?;
        store.put(key, "012345".into()).await?;
        assert!(!store.put_if_absent(key, "new".into()).await?);
        assert!(store.put_if_absent("q", "new".into()).await?);
        assert_eq!(store.get(key).await?, "012345");
        assert_eq!(store.get_range(key, 2..6).await?.concat(), b"2345");
        assert_eq!(
            store.get_range(key, 2..7).await.map_err(|error| error.kind),
            Err(StoreErrorKind::TooShort)
        );
        assert!(store.get_range(key, 6..7).await.is_err());
        assert!(store.put("../a", "".into()).await.is_err());

        let mut upload = store.upload("p-u/b").await?;
        let (first, second) = (upload.part("ab".into()), upload.part("c".into()));
        second.await?;
        first.await?;
        assert_eq!(store.list("p-").await?, [(key.to_owned(), 6)]);
        upload.finish().await?;
        assert_eq!(store.get("p-u/b").await?, "abc");
        assert_eq!(store.list("p-u/").await?, [("p-u/b".to_owned(), 3)]);

        store.upload("r/aborted").await?.abort().await?;
        let mut upload = store.upload("holed").await?;
        drop(upload.part("ab".into()));
        assert!(upload.finish().await.is_err());
        for key in [key, key, "p-u/b", "q"] {
            store.delete(key).await?;
        }
        assert_eq!(store.list("").await?, []);
        Ok(())
    }

    #[tokio::test]
    async fn memory() -> Result<(), StoreError> {
        suite(&Store::open(&StoreSettings::memory())?).await
    }

    #[tokio::test]
    async fn private_folder_is_closed_to_others() -> Result<(), StoreError> {
        use std::os::unix::fs::MetadataExt as _;
        let directory = tempfile::tempdir()?;
        let store = Store::open(&StoreSettings::folder(directory.path().to_owned()))?.private();
        store.put("a/b", "x".into()).await?;
        for (name, mode) in [("a", 0o700), ("a/b", 0o600)] {
            assert_eq!(std::fs::metadata(directory.path().join(name))?.mode() & 0o777, mode);
        }
        Ok(())
    }

    #[tokio::test]
    async fn folder_is_empty_afterwards() -> Result<(), StoreError> {
        let directory = tempfile::tempdir()?;
        let root = directory.path().join("new/root");
        let store = Store::open(&StoreSettings::folder(root.clone()))?;
        suite(&store).await?;
        // As if the writer had been killed.
        std::mem::forget(store.upload("a/b").await?);
        assert_eq!(store.list_unfinished("a/").await?, ["a/b"]);
        store.delete("a/b").await?;
        assert_eq!(std::fs::read_dir(root)?.count(), 0);
        Ok(())
    }
}
