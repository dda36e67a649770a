//! The connection to a store.

use std::time::Duration;

use object_store::aws::AmazonS3ConfigKey;
use object_store::path::Path;
use object_store::{Error, ObjectStore, ObjectStoreExt as _};
use ottla_connect_core::{KeyValues, TaskError};
use ottla_object_stores::cloud::{
    Azure, AzureLogin, ChecksummedS3, Gcs, GcsLogin, Requests, S3, S3Login, Secret,
};
use ottla_object_stores::shown;

use super::leftovers::Leftovers;
use super::settings::Retries;

/// For so long a request may take, with all its repetitions.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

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
        let failed = |error: Error| retriable_error(&error);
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
        if upload.put_part("ottla".into()).await.is_err() {
            // If the store has refused the part's checksum, the second upload has none. Any other failure comes again.
            _ = upload.abort().await;
            upload = self.files.put_multipart(&file).await.map_err(failed)?;
            upload.put_part("ottla".into()).await.map_err(failed)?;
        }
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
        "the object store requires {}: set it in the connector, or {} in the environment of ottla",
        missing.join(" and "),
        variables.join(" and ")
    )))
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

fn requests(values: &KeyValues<'_>, retries: Retries) -> Requests {
    Requests {
        endpoint: values.optional("store.url").map(str::to_owned),
        timeout: REQUEST_TIMEOUT,
        retries: retries.count,
        pause: retries.pause,
        retry_timeout: REQUEST_TIMEOUT,
        checks_certificate: true,
    }
}

fn stop(error: &Error) -> TaskError {
    TaskError::Stop(shown(error))
}

/// A bucket of S3, or of a store that speaks its protocol.
pub(super) fn s3(values: &KeyValues<'_>, retries: Retries) -> Result<Store, TaskError> {
    let sources =
        [("aws.access.key.id", "AWS_ACCESS_KEY_ID"), ("aws.secret.access.key", "AWS_SECRET_ACCESS_KEY")];
    let login = match login(values, sources, variable)? {
        Login::Machine => S3Login::Machine,
        Login::Keys([id, secret]) => {
            // The token belongs to the key in the environment.
            let is_from_environment = variable("AWS_ACCESS_KEY_ID").as_ref() == Some(&id)
                && variable("AWS_SECRET_ACCESS_KEY").as_ref() == Some(&secret);
            let token = variable("AWS_SESSION_TOKEN").filter(|_| is_from_environment).map(Secret);
            S3Login::Keys { id, secret: Secret(secret), token }
        }
    };
    let requests = requests(values, retries);
    let s3 = S3 {
        bucket: values.text("s3.bucket.name").to_owned(),
        region: values.text("s3.region").to_owned(),
        is_path_style: values.is_true("s3.path.style.access.enabled"),
        login,
    };
    let mut builder = s3.builder(&requests);
    match (values.text("s3.ssea.name"), values.text("s3.sse.kms.key.id")) {
        ("", _) => {}
        ("aws:kms", key) if !key.is_empty() => builder = builder.with_sse_kms_encryption(key),
        (name, _) => {
            let key: AmazonS3ConfigKey =
                "aws_server_side_encryption".parse().map_err(|error| stop(&error))?;
            builder = builder.with_config(key, name);
        }
    }
    let files = ChecksummedS3::new(builder).map_err(|error| stop(&error))?;
    let leftovers = Leftovers::new(files.plain().clone(), &requests.client(), &s3.region, s3.url(&requests));
    Ok(Store { leftovers: Some(leftovers.map_err(|error| stop(&error))?), ..Store::new(files) })
}

/// A bucket of Google Cloud Storage.
pub(super) fn gcs(values: &KeyValues<'_>, retries: Retries) -> Result<Store, TaskError> {
    let login = match values.optional("gcs.credentials.json") {
        Some(json) => GcsLogin::Json(Secret(json.to_owned())),
        None => {
            match login(values, [("gcs.credentials.path", "GOOGLE_APPLICATION_CREDENTIALS")], variable)? {
                Login::Machine => GcsLogin::Machine,
                Login::Keys([path]) => GcsLogin::File(path),
            }
        }
    };
    let gcs = Gcs { bucket: values.text("gcs.bucket.name").to_owned(), login };
    Ok(Store::new(gcs.builder(&requests(values, retries)).build().map_err(|error| stop(&error))?))
}

/// A container of Azure Blob Storage.
pub(super) fn azure(values: &KeyValues<'_>, retries: Retries) -> Result<Store, TaskError> {
    let sources = [
        ("azblob.account.name", "AZURE_STORAGE_ACCOUNT_NAME"),
        ("azblob.account.key", "AZURE_STORAGE_ACCOUNT_KEY"),
    ];
    let (account, login) = match login(values, sources, variable)? {
        Login::Machine => (values.optional("azblob.account.name").map(str::to_owned), AzureLogin::Machine),
        Login::Keys([account, key]) => (Some(account), AzureLogin::Key(Secret(key))),
    };
    let azure = Azure { account, container: values.text("azblob.container.name").to_owned(), login };
    Ok(Store::new(azure.builder(&requests(values, retries)).build().map_err(|error| stop(&error))?))
}

/// What a failed request means for the task. Buckets, rights and regions can be mended while it waits.
pub(super) fn retriable_error(error: &Error) -> TaskError {
    TaskError::retriable(shown(error))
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
        assert_eq!(found(&[], &[]), stop(&format!("the object store requires id and secret: {remedy}")));
        assert_eq!(
            found(&[("id", "a")], &[("SECRET", " ")]),
            stop(&format!("the object store requires secret: {remedy}"))
        );
    }

    #[test]
    fn identity_of_the_machine_needs_its_setting() {
        assert_eq!(found(&[("ottla.credentials", "machine")], &[]), Ok(Login::Machine));
    }
}
