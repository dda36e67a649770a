//! Checksums on writes to S3, where the store takes them.
//!
//! A bucket with Object Lock refuses writes without a checksum, and some stores refuse those with one, each in its own words. So after
//! any refusal of a request's form, the other form is tried. The checksum costs nothing: the signature needs the same hash.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::stream::BoxStream;
use futures_util::{FutureExt as _, TryFutureExt as _};
use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result, UploadPart,
};

use crate::error::is_form_refused;

/// A client of S3 that sends checksums unless the store refuses them.
#[derive(Debug)]
pub struct ChecksummedS3 {
    plain: AmazonS3,
    checksummed: AmazonS3,
    /// Whether the next whole object gets a checksum.
    on_objects: AtomicBool,
    /// The same for the next upload in parts. Some stores take only one of the two.
    on_parts: Arc<AtomicBool>,
}

impl ChecksummedS3 {
    /// Fails if the builder does.
    pub fn new(builder: AmazonS3Builder) -> Result<Self> {
        let plain = builder.clone().build()?;
        let builder = builder.with_credentials(Arc::clone(plain.credentials()));
        let checksummed = builder.with_checksum_algorithm(Checksum::SHA256).build()?;
        Ok(Self { plain, checksummed, on_objects: true.into(), on_parts: Arc::new(true.into()) })
    }

    /// The library's client, for requests without a body.
    pub const fn plain(&self) -> &AmazonS3 {
        &self.plain
    }

    /// Also returns whether the request that has succeeded had a checksum.
    async fn in_either_form<'a, T, F: Future<Output = Result<T>>>(
        &'a self,
        choice: &AtomicBool,
        request: impl Fn(&'a AmazonS3) -> F,
    ) -> Result<(T, bool)> {
        let client = |has_checksum| if has_checksum { &self.checksummed } else { &self.plain };
        let first = choice.load(Ordering::Relaxed);
        let refusal = match request(client(first)).await {
            Err(error) if is_form_refused(&error) => error,
            other => return Ok((other?, first)),
        };
        match request(client(!first)).await {
            Ok(answer) => {
                choice.store(!first, Ordering::Relaxed);
                Ok((answer, !first))
            }
            Err(error) => Err(if is_form_refused(&error) { refusal } else { error }),
        }
    }
}

impl fmt::Display for ChecksummedS3 {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.plain.fmt(out)
    }
}

#[async_trait::async_trait]
impl ObjectStore for ChecksummedS3 {
    async fn put_opts(&self, path: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        let put =
            self.in_either_form(&self.on_objects, |s3| s3.put_opts(path, payload.clone(), options.clone()));
        Ok(put.await?.0)
    }

    async fn put_multipart_opts(
        &self,
        path: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        let (upload, has_checksums) =
            self.in_either_form(&self.on_parts, |s3| s3.put_multipart_opts(path, options.clone())).await?;
        Ok(Box::new(WatchedUpload { upload, has_checksums, on_parts: Arc::clone(&self.on_parts) }))
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        self.plain.get_opts(path, options).await
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        self.plain.delete_stream(paths)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.plain.list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.plain.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.plain.copy_opts(from, to, options).await
    }
}

/// An upload cannot change its form. If the store refuses a part, the upload fails, and the caller's next one has the other form.
#[derive(Debug)]
struct WatchedUpload {
    upload: Box<dyn MultipartUpload>,
    has_checksums: bool,
    on_parts: Arc<AtomicBool>,
}

impl WatchedUpload {
    fn watcher(&self) -> impl FnOnce(&Error) + use<> {
        let (on_parts, other) = (Arc::clone(&self.on_parts), !self.has_checksums);
        move |error| {
            if is_form_refused(error) {
                on_parts.store(other, Ordering::Relaxed);
            }
        }
    }
}

#[async_trait::async_trait]
impl MultipartUpload for WatchedUpload {
    fn put_part(&mut self, payload: PutPayload) -> UploadPart {
        self.upload.put_part(payload).inspect_err(self.watcher()).boxed()
    }

    async fn complete(&mut self) -> Result<PutResult> {
        self.upload.complete().await.inspect_err(self.watcher())
    }

    async fn abort(&mut self) -> Result<()> {
        self.upload.abort().await
    }
}
