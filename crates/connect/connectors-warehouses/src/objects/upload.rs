//! Files on their way to the store.

use object_store::path::Path;
use object_store::{MultipartUpload, ObjectStoreExt as _, Result};

use super::format::Encoder;
use super::store::Store;

/// A file that gets records, or waits to be uploaded.
pub(super) struct File {
    path: Path,
    pub(super) encoder: Box<dyn Encoder>,
    parts: Option<Parts>,
    /// So much has left the memory.
    sent_bytes: usize,
}

/// An upload in parts. The store shows the file only when it has them all.
#[derive(Debug)]
struct Parts(Option<Box<dyn MultipartUpload>>);

impl Drop for Parts {
    /// The parts of a file that never ends would cost money for ever.
    fn drop(&mut self) {
        if let (Some(mut upload), Ok(runtime)) = (self.0.take(), tokio::runtime::Handle::try_current()) {
            runtime.spawn(async move {
                if let Err(error) = upload.abort().await {
                    tracing::warn!(%error, "the parts of an unfinished file remain in the store");
                }
            });
        }
    }
}

impl File {
    pub(super) const fn new(path: Path, encoder: Box<dyn Encoder>) -> Self {
        Self { path, encoder, parts: None, sent_bytes: 0 }
    }

    /// About the memory that the file takes between uploads. It depends on the records alone, and not on when uploads were.
    pub(super) fn held_bytes(&mut self, part_bytes: usize) -> usize {
        let produced = self.sent_bytes + self.encoder.ready().len();
        self.encoder.waiting_bytes() + produced % part_bytes
    }

    /// Whether there is more than a part to upload.
    pub(super) fn has_part(&mut self, part_bytes: usize) -> bool {
        self.encoder.ready().len() > part_bytes
    }

    /// Uploads all full parts.
    pub(super) async fn upload_parts(&mut self, store: &Store, part_bytes: usize) -> Result<()> {
        while self.has_part(part_bytes) {
            let bytes = self.encoder.ready();
            let rest = bytes.split_off(part_bytes);
            let part = std::mem::replace(bytes, rest);
            self.upload_part(store, part).await?;
        }
        Ok(())
    }

    async fn upload_part(&mut self, store: &Store, part: Vec<u8>) -> Result<()> {
        self.sent_bytes += part.len();
        if self.parts.is_none() {
            if let Some(leftovers) = &store.leftovers {
                leftovers.end(&self.path).await;
            }
            self.parts = Some(Parts(Some(store.files.put_multipart(&self.path).await?)));
        }
        match self.parts.as_mut().and_then(|parts| parts.0.as_mut()) {
            Some(upload) => upload.put_part(part.into()).await,
            None => Ok(()),
        }
    }

    /// Uploads what is left of a finished file. Then the store shows it.
    pub(super) async fn upload_rest(&mut self, store: &Store, part_bytes: usize) -> Result<()> {
        self.upload_parts(store, part_bytes).await?;
        let rest = std::mem::take(self.encoder.ready());
        if self.parts.is_none() {
            return store.files.put(&self.path, rest.into()).await.map(|_| ());
        }
        self.upload_part(store, rest).await?;
        if let Some(upload) = self.parts.as_mut().and_then(|parts| parts.0.as_mut()) {
            upload.complete().await?;
        }
        // A complete upload needs no end.
        if let Some(mut parts) = self.parts.take() {
            parts.0 = None;
        }
        Ok(())
    }
}
