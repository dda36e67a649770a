//! Uploads that a killed task has begun in S3. Their parts cost money, and no list of files shows them.

use std::error::Error;

use object_store::ClientOptions;
use object_store::aws::{AmazonS3, AwsAuthorizer};
use object_store::client::{HttpClient, HttpConnector as _, HttpRequest, HttpRequestBody, ReqwestConnector};
use object_store::multipart::MultipartStore as _;
use object_store::path::Path;
use ottla_http::percent;
use ottla_object_stores::element;

/// Finds and ends such uploads.
#[derive(Debug)]
pub(super) struct Leftovers {
    store: AmazonS3,
    client: HttpClient,
    region: String,
    /// The URL of the bucket.
    bucket: String,
}

impl Leftovers {
    pub(super) fn new(
        store: AmazonS3,
        options: &ClientOptions,
        region: &str,
        bucket: String,
    ) -> object_store::Result<Self> {
        let client = ReqwestConnector::default().connect(options)?;
        Ok(Self { store, client, region: region.to_owned(), bucket })
    }

    /// Ends all uploads of a file. It is about to be uploaded anew.
    pub(super) async fn end(&self, file: &Path) {
        if let Err(error) = self.try_end(file).await {
            tracing::debug!(error, %file, "older uploads of this file may remain in the store");
        }
    }

    async fn try_end(&self, file: &Path) -> Result<(), Box<dyn Error + Send + Sync>> {
        let mut request = HttpRequest::new(HttpRequestBody::empty());
        *request.uri_mut() =
            format!("{}?prefix={}&uploads=", self.bucket, percent::encode(file.as_ref())).parse()?;
        let credential = self.store.credentials().get_credential().await?;
        AwsAuthorizer::new(&credential, "s3", &self.region).try_authorize(&mut request, None)?;
        let response = self.client.execute(request).await?;
        if !response.status().is_success() {
            return Err(format!("listing the uploads failed with status {}", response.status()).into());
        }
        let list = response.into_body().bytes().await?;
        for id in uploads(&String::from_utf8_lossy(&list), file.as_ref()) {
            self.store.abort_multipart(file, &id).await?;
        }
        Ok(())
    }
}

/// The ids of a file's uploads in S3's list, which also has those of files whose names only begin like it.
fn uploads(list: &str, file: &str) -> Vec<String> {
    let uploads = list.split("<Upload>").skip(1);
    let is_of_file = |upload: &&str| element(upload, "Key").as_deref() == Some(file);
    uploads.filter(is_of_file).filter_map(|upload| element(upload, "UploadId")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_uploads_of_the_file_itself_end() {
        let upload =
            |key: &str, id: &str| format!("<Upload><Key>{key}</Key><UploadId>{id}</UploadId></Upload>");
        let list = ["a&amp;b.json", "a&amp;b.json.gz", "a&amp;b.json"]
            .map(|key| upload(key, &key.len().to_string()));
        let list = format!(
            "<ListMultipartUploadsResult><Prefix>a</Prefix>{}</ListMultipartUploadsResult>",
            list.concat()
        );
        assert_eq!(uploads(&list, "a&b.json"), ["12", "12"]);
        assert!(uploads("<Error/>", "a").is_empty());
    }

    #[test]
    fn names_in_queries() {
        assert_eq!(percent::encode("t/a=ü+0.json"), "t%2Fa%3D%C3%BC%2B0.json");
    }
}
