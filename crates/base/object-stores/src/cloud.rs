//! The library's clients, for [`Store`](crate::Store) and for connectors, which need more of the library than it offers.
//!
//! Without credentials, the library would ask the cloud's metadata address for some. It gets them in any case, so that this happens
//! only with a login `Machine`.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::AmazonS3Builder;
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::{BackoffConfig, ClientOptions, RetryConfig};

pub use crate::checksums::ChecksummedS3;
pub use crate::key_file::KeyFile;

/// A text that `Debug` does not show.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("[hidden]")
    }
}

/// Where requests go, and how they are repeated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Requests {
    /// The store's URL, if it is not the cloud's own.
    pub endpoint: Option<String>,
    /// For so long one attempt may take.
    pub timeout: Duration,
    /// So often a request is repeated at most.
    pub retries: usize,
    /// The first pause between two attempts.
    pub pause: Duration,
    /// After this time no further attempt begins.
    pub retry_timeout: Duration,
    /// Whether the store's certificate must be valid.
    pub checks_certificate: bool,
}

impl Default for Requests {
    fn default() -> Self {
        Self {
            endpoint: None,
            timeout: Duration::from_secs(30),
            retries: 8,
            pause: Duration::from_millis(100),
            retry_timeout: Duration::from_secs(15),
            checks_certificate: true,
        }
    }
}

impl Requests {
    /// The options of the library's HTTP client.
    pub fn client(&self) -> ClientOptions {
        ClientOptions::new()
            .with_allow_http(self.endpoint().is_some_and(|url| url.starts_with("http://")))
            .with_allow_invalid_certificates(!self.checks_certificate)
            .with_timeout(self.timeout)
    }

    fn retry(&self) -> RetryConfig {
        let max_backoff = BackoffConfig::default().max_backoff.min(self.retry_timeout / 3);
        RetryConfig {
            backoff: BackoffConfig { init_backoff: self.pause, max_backoff, ..BackoffConfig::default() },
            max_retries: self.retries,
            retry_timeout: self.retry_timeout,
        }
    }

    fn endpoint(&self) -> Option<&str> {
        self.endpoint.as_deref().map(|url| url.trim_end_matches('/'))
    }
}

/// A bucket of S3, or of a store that speaks its protocol.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct S3 {
    /// Its name.
    pub bucket: String,
    /// Part of each signature.
    pub region: String,
    /// Whether the bucket is in the path of URLs, and not in their host.
    pub is_path_style: bool,
    /// Who we are.
    pub login: S3Login,
}

/// Credentials for S3.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum S3Login {
    /// An access key.
    Keys {
        /// Its id.
        id: String,
        /// Its secret.
        secret: Secret,
        /// The session of a temporary key.
        token: Option<Secret>,
    },
    /// A file with an access key, which may change at any time.
    File(KeyFile),
    /// The library finds out, from the environment or the cloud's metadata address.
    Machine,
}

impl S3 {
    /// The URL of the bucket itself.
    pub fn url(&self, requests: &Requests) -> String {
        let endpoint = self.endpoint(requests);
        if self.is_path_style { format!("{endpoint}/{}", self.bucket) } else { format!("{endpoint}/") }
    }

    fn endpoint(&self, requests: &Requests) -> String {
        let domain = if self.region.starts_with("cn-") { "amazonaws.com.cn" } else { "amazonaws.com" };
        let url =
            requests.endpoint().map_or_else(|| format!("https://s3.{}.{domain}", self.region), str::to_owned);
        match url.split_once("://") {
            Some((scheme, host)) if !self.is_path_style => format!("{scheme}://{}.{host}", self.bucket),
            _ => url,
        }
    }

    /// The library's builder, to which a caller may add.
    pub fn builder(&self, requests: &Requests) -> AmazonS3Builder {
        let builder = match &self.login {
            S3Login::Machine => AmazonS3Builder::from_env(),
            S3Login::File(file) => AmazonS3Builder::new().with_credentials(Arc::new(file.clone())),
            S3Login::Keys { id, secret, token } => {
                let builder = AmazonS3Builder::new().with_access_key_id(id).with_secret_access_key(&secret.0);
                match token {
                    Some(token) => builder.with_token(&token.0),
                    None => builder,
                }
            }
        };
        builder
            .with_bucket_name(&self.bucket)
            .with_region(&self.region)
            .with_endpoint(self.endpoint(requests))
            .with_virtual_hosted_style_request(!self.is_path_style)
            .with_client_options(requests.client())
            .with_retry(requests.retry())
    }
}

/// A bucket of Google Cloud Storage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gcs {
    /// Its name.
    pub bucket: String,
    /// Who we are.
    pub login: GcsLogin,
}

/// Credentials for Google Cloud Storage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GcsLogin {
    /// The key of a service account.
    Json(Secret),
    /// A file with such a key.
    File(String),
    /// No credentials, for emulators.
    Anonymous,
    /// The library finds out, from the environment or the cloud's metadata address.
    Machine,
}

impl Gcs {
    /// The library's builder, to which a caller may add.
    pub fn builder(&self, requests: &Requests) -> GoogleCloudStorageBuilder {
        let builder = match &self.login {
            GcsLogin::Json(json) => GoogleCloudStorageBuilder::new().with_service_account_key(&json.0),
            GcsLogin::File(path) => GoogleCloudStorageBuilder::new().with_service_account_path(path),
            GcsLogin::Anonymous => {
                GoogleCloudStorageBuilder::new().with_bearer_token("").with_skip_signature(true)
            }
            GcsLogin::Machine => GoogleCloudStorageBuilder::from_env(),
        };
        let builder = builder
            .with_bucket_name(&self.bucket)
            .with_client_options(requests.client())
            .with_retry(requests.retry());
        match requests.endpoint() {
            Some(url) => builder.with_base_url(url),
            None => builder,
        }
    }
}

/// A container of Azure Blob Storage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Azure {
    /// The storage account. With the machine's login, the environment may name it.
    pub account: Option<String>,
    /// The container's name.
    pub container: String,
    /// Who we are.
    pub login: AzureLogin,
}

/// Credentials for Azure Blob Storage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AzureLogin {
    /// The account's key.
    Key(Secret),
    /// A shared access signature.
    Signature(Secret),
    /// The library finds out, from the environment or the cloud's metadata address.
    Machine,
}

impl Azure {
    /// The library's builder, to which a caller may add.
    pub fn builder(&self, requests: &Requests) -> MicrosoftAzureBuilder {
        let mut builder = match &self.login {
            AzureLogin::Key(key) => MicrosoftAzureBuilder::new().with_access_key(&key.0),
            AzureLogin::Signature(token) => {
                MicrosoftAzureBuilder::new().with_config(AzureConfigKey::SasKey, &token.0)
            }
            AzureLogin::Machine => MicrosoftAzureBuilder::from_env(),
        };
        if let Some(account) = &self.account {
            builder = builder.with_account(account);
        }
        if let Some(url) = requests.endpoint() {
            builder = builder.with_endpoint(url.to_owned());
        }
        builder
            .with_container_name(&self.container)
            .with_client_options(requests.client())
            .with_retry(requests.retry())
    }
}
