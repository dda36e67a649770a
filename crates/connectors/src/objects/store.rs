//! The connection to a store.
//!
//! Without keys, the library would ask the cloud's metadata address for some. It gets keys in any case, so that this happens
//! only with `ottla.credentials=machine`.

use std::error::Error as _;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::path::Path;
use object_store::{BackoffConfig, ClientOptions, Error, ObjectStore, ObjectStoreExt as _, RetryConfig};
use ottla_connect_core::{KeyValues, TaskError};

use super::leftovers::{Leftovers, element};
use super::settings::Retries;

/// For so long a request may take, with all its repetitions.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

/// So much of an error stands in messages.
const SHOWN_CHARS: usize = 600;

/// Where files go.
#[derive(Debug)]
pub(super) struct Store {
    pub(super) files: Box<dyn ObjectStore>,
    /// Azure ends forgotten uploads itself, and Google Cloud Storage by a rule of the bucket.
    pub(super) leftovers: Option<Leftovers>,
}

impl Store {
    pub(super) fn new(files: impl ObjectStore) -> Self {
        Self { files: Box::new(files), leftovers: None }
    }

    /// Fails if the task may not write to this directory. Otherwise users would hear of a wrong key only when the first file is
    /// complete, perhaps after hours.
    pub(super) async fn check(&self, directory: &str) -> Result<(), TaskError> {
        let failed = |error: Error| again(&error);
        let file = Path::parse(format!("{directory}/ottla-check")).map_err(|error| stop(&error.into()))?;
        // It never ends, so that no file appears. Azure only asks for rights with the first part.
        let mut upload = match self.files.put_multipart(&file).await {
            Ok(upload) => upload,
            // Emulators of Google Cloud Storage know no uploads in parts, and small files need none.
            Err(error) if self.leftovers.is_none() && shown(&error).contains("400 Bad Request") => {
                return Ok(());
            }
            Err(error) => return Err(failed(error)),
        };
        upload.put_part("ottla".into()).await.map_err(failed)?;
        if let Err(error) = upload.abort().await {
            tracing::debug!(%error, %file, "an unfinished upload remains in the store");
        }
        Ok(())
    }
}

/// Who the task is for the store.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Login<T> {
    Keys(T),
    /// `ottla.credentials=machine`: the library finds out.
    Machine,
}

/// A setting or, without it, an environment variable.
type Source<'a> = (&'a str, &'a str);

/// The values of settings that a store needs. `variable` reads the environment.
fn login<const N: usize>(
    values: &KeyValues<'_>,
    sources: [Source<'_>; N],
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Login<[String; N]>, TaskError> {
    if values.text("ottla.credentials") == "machine" {
        return Ok(Login::Machine);
    }
    let value = |(key, name): Source<'_>| {
        let set = values.optional(key).map(str::to_owned);
        set.or_else(|| variable(name).filter(|value| !value.trim().is_empty())).unwrap_or_default()
    };
    let found = sources.map(value);
    let missing: Vec<&str> =
        sources.iter().zip(&found).filter(|(_, value)| value.is_empty()).map(|((key, _), _)| *key).collect();
    if missing.is_empty() {
        return Ok(Login::Keys(found));
    }
    let variables: Vec<&str> = sources.iter().map(|(_, name)| *name).collect();
    Err(TaskError::Stop(format!(
        "the store needs {}: set it in the connector, or {} in the environment of ottla",
        missing.join(" and "),
        variables.join(" and ")
    )))
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

fn retry(retries: Retries) -> RetryConfig {
    RetryConfig {
        backoff: BackoffConfig { init_backoff: retries.pause, ..BackoffConfig::default() },
        max_retries: retries.count,
        retry_timeout: REQUEST_TIMEOUT,
    }
}

fn client(url: Option<&str>) -> ClientOptions {
    let is_plain = url.is_some_and(|url| url.starts_with("http://"));
    ClientOptions::new().with_allow_http(is_plain).with_timeout(REQUEST_TIMEOUT)
}

fn stop(error: &Error) -> TaskError {
    TaskError::Stop(shown(error))
}

/// A bucket of S3, or of a store that speaks its protocol.
pub(super) fn s3(values: &KeyValues<'_>, retries: Retries) -> Result<Store, TaskError> {
    let sources =
        [("aws.access.key.id", "AWS_ACCESS_KEY_ID"), ("aws.secret.access.key", "AWS_SECRET_ACCESS_KEY")];
    let builder = match login(values, sources, variable)? {
        Login::Machine => AmazonS3Builder::from_env(),
        Login::Keys([id, secret]) => {
            let mut builder = AmazonS3Builder::new().with_access_key_id(&id).with_secret_access_key(&secret);
            // The token belongs to the key in the environment.
            if let Some(token) = variable("AWS_SESSION_TOKEN")
                && variable("AWS_ACCESS_KEY_ID") == Some(id)
                && variable("AWS_SECRET_ACCESS_KEY").as_ref() == Some(&secret)
            {
                builder = builder.with_token(token);
            }
            builder
        }
    };
    let (bucket, region) = (values.text("s3.bucket.name"), values.text("s3.region"));
    let url = values.optional("store.url").map(|url| url.trim_end_matches('/'));
    let host = url.map_or_else(|| format!("https://s3.{region}.amazonaws.com"), str::to_owned);
    let (endpoint, bucket_url, has_bucket_in_host) = match host.split_once("://") {
        Some((scheme, host)) if !values.is_true("s3.path.style.access.enabled") => {
            let url = format!("{scheme}://{bucket}.{host}");
            (url.clone(), format!("{url}/"), true)
        }
        _ => (host.clone(), format!("{host}/{bucket}"), false),
    };
    let options = client(url);
    let mut builder = builder
        .with_bucket_name(bucket)
        .with_region(region)
        .with_endpoint(endpoint)
        .with_virtual_hosted_style_request(has_bucket_in_host)
        .with_client_options(options.clone())
        .with_retry(retry(retries));
    match (values.text("s3.ssea.name"), values.text("s3.sse.kms.key.id")) {
        ("", _) => {}
        ("aws:kms", key) if !key.is_empty() => builder = builder.with_sse_kms_encryption(key),
        (name, _) => {
            let key: AmazonS3ConfigKey =
                "aws_server_side_encryption".parse().map_err(|error| stop(&error))?;
            builder = builder.with_config(key, name);
        }
    }
    let files = builder.build().map_err(|error| stop(&error))?;
    let leftovers = Leftovers::new(files.clone(), &options, region, bucket_url);
    Ok(Store { leftovers: Some(leftovers.map_err(|error| stop(&error))?), ..Store::new(files) })
}

/// A bucket of Google Cloud Storage.
pub(super) fn gcs(values: &KeyValues<'_>, retries: Retries) -> Result<Store, TaskError> {
    let builder = match values.optional("gcs.credentials.json") {
        Some(json) => GoogleCloudStorageBuilder::new().with_service_account_key(json),
        None => {
            let sources = [("gcs.credentials.path", "GOOGLE_APPLICATION_CREDENTIALS")];
            match login(values, sources, variable)? {
                Login::Machine => GoogleCloudStorageBuilder::from_env(),
                Login::Keys([path]) => GoogleCloudStorageBuilder::new().with_service_account_path(path),
            }
        }
    };
    let url = values.optional("store.url");
    let mut builder = builder
        .with_bucket_name(values.text("gcs.bucket.name"))
        .with_client_options(client(url))
        .with_retry(retry(retries));
    if let Some(url) = url {
        builder = builder.with_base_url(url.trim_end_matches('/'));
    }
    Ok(Store::new(builder.build().map_err(|error| stop(&error))?))
}

/// A container of Azure Blob Storage.
pub(super) fn azure(values: &KeyValues<'_>, retries: Retries) -> Result<Store, TaskError> {
    let sources = [
        ("azblob.account.name", "AZURE_STORAGE_ACCOUNT_NAME"),
        ("azblob.account.key", "AZURE_STORAGE_ACCOUNT_KEY"),
    ];
    let builder = match login(values, sources, variable)? {
        Login::Machine => match values.optional("azblob.account.name") {
            Some(account) => MicrosoftAzureBuilder::from_env().with_account(account),
            None => MicrosoftAzureBuilder::from_env(),
        },
        Login::Keys([account, key]) => {
            MicrosoftAzureBuilder::new().with_account(account).with_access_key(key)
        }
    };
    let url = values.optional("store.url");
    let mut builder = builder
        .with_container_name(values.text("azblob.container.name"))
        .with_client_options(client(url))
        .with_retry(retry(retries));
    if let Some(url) = url {
        builder = builder.with_endpoint(url.trim_end_matches('/').to_owned());
    }
    Ok(Store::new(builder.build().map_err(|error| stop(&error))?))
}

/// What a failed request means for the task. Buckets, rights and regions can be mended while it waits.
pub(super) fn again(error: &Error) -> TaskError {
    TaskError::Again { cause: shown(error), after: Duration::ZERO }
}

/// The error with its causes, each once, or only what the store itself says.
fn shown(error: &Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        let cause_text = cause.to_string();
        if !text.contains(&cause_text) {
            text = format!("{text}: {cause_text}");
        }
        source = cause.source();
    }
    answer(&text).unwrap_or(text).chars().take(SHOWN_CHARS).collect()
}

/// `PUT http://…: NoSuchBucket: The specified bucket does not exist`, if that is the cause.
fn answer(text: &str) -> Option<String> {
    let request = text.split_once("Error performing ")?.1.split_once(" in ")?.0.split('?').next()?;
    let (code, message) = (element(text, "Code")?, element(text, "Message").unwrap_or_default());
    Some(format!("{request}: {code}: {}", message.lines().next().unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use ottla_connect_core::{ConfigKey, ConfigType};
    use ottla_connect_data::topics::Settings;

    use super::*;

    const KEYS: &[ConfigKey] = &[
        ConfigKey::new("id", ConfigType::String, ""),
        ConfigKey::new("secret", ConfigType::Password, ""),
        ConfigKey::new("ottla.credentials", ConfigType::String, "").with_default("settings"),
    ];

    fn found(pairs: &[(&str, &str)], variables: &[(&str, &str)]) -> Result<Login<[String; 2]>, TaskError> {
        let settings: Settings =
            pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let variable = |name: &str| {
            variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned())
        };
        login(&KeyValues::new(KEYS, &settings)?, [("id", "ID"), ("secret", "SECRET")], variable)
    }

    fn keys(id: &str, secret: &str) -> Result<Login<[String; 2]>, TaskError> {
        Ok(Login::Keys([id.to_owned(), secret.to_owned()]))
    }

    #[test]
    fn keys_come_from_settings_or_variables() {
        let variables = [("ID", "x"), ("SECRET", "y")];
        assert_eq!(found(&[("id", "a"), ("secret", "b")], &variables), keys("a", "b"));
        assert_eq!(found(&[], &variables), keys("x", "y"));
    }

    #[test]
    fn missing_key_is_an_error_and_no_request() {
        let stop = |cause: &str| Err(TaskError::Stop(cause.to_owned()));
        let remedy = "set it in the connector, or ID and SECRET in the environment of ottla";
        assert_eq!(found(&[], &[]), stop(&format!("the store needs id and secret: {remedy}")));
        assert_eq!(
            found(&[("id", "a")], &[("SECRET", " ")]),
            stop(&format!("the store needs secret: {remedy}"))
        );
    }

    #[test]
    fn identity_of_the_machine_needs_its_setting() {
        assert_eq!(found(&[("ottla.credentials", "machine")], &[]), Ok(Login::Machine));
    }

    #[test]
    fn answer_of_the_store_is_the_cause() {
        let text = "Object at location a not found: Error performing PUT http://x/missing/a in 97.2ms - Server returned \
                    non-2xx status code: 404 Not Found: <?xml version=\"1.0\"?><Error><Code>NoSuchBucket</Code>\
                    <Message>The specified bucket does not exist\nRequestId:1</Message></Error>";
        let expected = "PUT http://x/missing/a: NoSuchBucket: The specified bucket does not exist";
        assert_eq!(answer(text).as_deref(), Some(expected));
        assert_eq!(answer("Error performing PUT http://x in 1ms - connection refused"), None);
    }
}
