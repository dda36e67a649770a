//! Settings from a URL such as `s3://bucket/prefix?region=eu-west-1`.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;

use super::{
    Place, StoreSettings, boolean, check_prefix, endpoint, is_path_style_by_default, milliseconds, word,
};
use crate::cloud::{Azure, AzureLogin, Gcs, GcsLogin, KeyFile, Requests, S3, S3Login, Secret};

const S3_PARAMETERS: &[&str] = &[
    "endpoint",
    "region",
    "path.style",
    "storage.class",
    "checksums",
    "credentials",
    "credentials.file",
    "profile",
    "timeout.ms",
];
const GCS_PARAMETERS: &[&str] = &["endpoint", "credentials", "credentials.file", "timeout.ms"];
const AZURE_PARAMETERS: &[&str] = &["endpoint", "account", "credentials", "timeout.ms"];

const NO_KEYS: &str = "the URL must not contain access keys, because it appears in logs and process \
                       lists: use environment variables such as AWS_ACCESS_KEY_ID and \
                       AWS_SECRET_ACCESS_KEY";
const OR_INSTANCE: &str = "or add credentials=instance to the URL to use this machine's instance role";

impl StoreSettings {
    /// Reads `s3://bucket/prefix`, `gs://bucket/prefix`, `az://container/prefix`, each with parameters, `file:///path`, or the path of
    /// a folder. `variable` reads the environment, which has the credentials.
    ///
    /// # Errors
    /// A sentence that says what is wrong or missing.
    pub fn from_url(url: &str, variable: &dyn Fn(&str) -> Option<String>) -> Result<Self, String> {
        let Some((scheme, rest)) = url.split_once("://") else {
            if url.is_empty() || ["s3:", "gs:", "az:", "file:"].iter().any(|scheme| url.starts_with(scheme)) {
                return Err(
                    "expected an object store URL such as s3://bucket/prefix, or the path of a folder"
                        .to_owned(),
                );
            }
            return Ok(Self::folder(url.into()));
        };
        let known = match scheme {
            "s3" => S3_PARAMETERS,
            "gs" => GCS_PARAMETERS,
            "az" => AZURE_PARAMETERS,
            "file" if rest.starts_with('/') && !rest.contains('?') => {
                return Ok(Self::folder(decoded(rest)?.into()));
            }
            "file" => {
                return Err("a file URL must have three slashes and no parameters: file:///path".to_owned());
            }
            _ => {
                return Err(format!(
                    "{scheme}:// is not a supported object store: use s3://, gs://, az://, file:// or the \
                     path of a folder. For an S3-compatible server, use \
                     s3://bucket/prefix?endpoint=https://host:port"
                ));
            }
        };
        let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
        // A secret key may have slashes, so its `@` may come after the first one.
        if bucket.contains('@') || (bucket.contains(':') && rest.contains('@')) {
            return Err(NO_KEYS.to_owned());
        }
        let bucket = word("the bucket", bucket)?;
        let mut prefix = decoded(prefix)?;
        if !prefix.is_empty() && !prefix.ends_with('/') {
            prefix.push('/');
        }
        check_prefix("the prefix", &prefix)?;

        let source = Source { parameters: parameters(query, known)?, variable };
        let mut requests =
            Requests { endpoint: source.checked("endpoint", endpoint)?, ..Requests::default() };
        requests.timeout = source.checked("timeout.ms", milliseconds)?.unwrap_or(requests.timeout);
        let place = match scheme {
            "s3" => Place::S3(source.s3(bucket, &mut requests)?),
            "gs" => Place::Gcs(source.gcs(bucket)?),
            _ => Place::Azure(source.azure(bucket)?),
        };
        let storage_class = source.checked("storage.class", word)?;
        let sends_checksums = source.checked("checksums", boolean)?.unwrap_or(true);
        Ok(Self { prefix, requests, storage_class, sends_checksums, ..Self::new(place) })
    }
}

fn decoded(text: &str) -> Result<String, String> {
    let text = percent_decode_str(text).decode_utf8();
    text.map(String::from).map_err(|_| "the percent-encoded characters in the URL are not UTF-8".to_owned())
}

fn parameters(query: &str, known: &[&str]) -> Result<BTreeMap<String, String>, String> {
    let mut parameters = BTreeMap::new();
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        if !known.contains(&name) {
            let lower = name.to_ascii_lowercase();
            if ["key", "secret", "token", "password", "sig"].iter().any(|word| lower.contains(word)) {
                return Err(NO_KEYS.to_owned());
            }
            return Err(format!(
                "the URL has the unknown parameter '{name}': the supported parameters are {}",
                known.join(", ")
            ));
        }
        if parameters.insert(name.to_owned(), decoded(value)?).is_some() {
            return Err(format!("the URL has the parameter '{name}' twice"));
        }
    }
    Ok(parameters)
}

/// The URL's parameters and the environment.
struct Source<'a> {
    parameters: BTreeMap<String, String>,
    variable: &'a dyn Fn(&str) -> Option<String>,
}

impl Source<'_> {
    fn checked<T>(
        &self,
        name: &str,
        check: fn(&str, &str) -> Result<T, String>,
    ) -> Result<Option<T>, String> {
        self.parameters.get(name).map(|value| check(name, value)).transpose()
    }

    /// The first of these variables that has a value.
    fn variable(&self, names: &[&str]) -> Option<String> {
        // A secret that was made from a file often ends in a line break.
        names
            .iter()
            .filter_map(|name| Some((self.variable)(name)?.trim().to_owned()))
            .find(|value| !value.is_empty())
    }

    fn is_instance(&self) -> Result<bool, String> {
        match self.parameters.get("credentials").map(String::as_str) {
            None => Ok(false),
            Some("instance") if !self.parameters.contains_key("credentials.file") => Ok(true),
            Some("instance") => {
                Err("the URL has both credentials and credentials.file: remove one".to_owned())
            }
            Some(_) => {
                Err("the parameter credentials can only be 'instance'; access keys are read from environment variables"
                    .to_owned())
            }
        }
    }

    fn s3(&self, bucket: String, requests: &mut Requests) -> Result<S3, String> {
        if requests.endpoint.is_none() {
            let url = self.variable(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]);
            requests.endpoint = url.map(|url| endpoint("AWS_ENDPOINT_URL", &url)).transpose()?;
        }
        let region = self.parameters.get("region").cloned();
        let region = match region.or_else(|| self.variable(&["AWS_REGION", "AWS_DEFAULT_REGION"])) {
            Some(region) => word("the region", &region)?,
            // Other stores than Amazon's take this one unless they are told otherwise.
            None if requests.endpoint.is_some() => "us-east-1".to_owned(),
            None => {
                return Err("S3 requires the bucket's region: add ?region=… to the URL, or set AWS_REGION. \
                            For another S3-compatible store, add ?endpoint=https://host:port"
                    .to_owned());
            }
        };
        let profile = self.parameters.get("profile").cloned();
        if profile.is_some() && !self.parameters.contains_key("credentials.file") {
            return Err(
                "the URL specifies a profile, which requires a credentials file: add credentials.file=PATH"
                    .to_owned(),
            );
        }
        let keys = self.variable(&["AWS_ACCESS_KEY_ID"]).zip(self.variable(&["AWS_SECRET_ACCESS_KEY"]));
        let login = if self.is_instance()? {
            S3Login::Machine
        } else if let Some(file) = self.parameters.get("credentials.file") {
            let profile = profile.or_else(|| self.variable(&["AWS_PROFILE"]));
            S3Login::File(KeyFile { path: file.into(), profile })
        } else if let Some((id, secret)) = keys {
            S3Login::Keys {
                id,
                secret: Secret(secret),
                token: self.variable(&["AWS_SESSION_TOKEN"]).map(Secret),
            }
        } else {
            return Err(format!(
                "S3 requires access keys: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, {OR_INSTANCE}"
            ));
        };
        let is_path_style = self
            .checked("path.style", boolean)?
            .unwrap_or_else(|| is_path_style_by_default(&bucket, requests));
        Ok(S3 { bucket, region, is_path_style, login })
    }

    fn gcs(&self, bucket: String) -> Result<Gcs, String> {
        let file = self.parameters.get("credentials.file").cloned();
        let login = match file.or_else(|| self.variable(&["GOOGLE_APPLICATION_CREDENTIALS"])) {
            _ if self.is_instance()? => GcsLogin::Machine,
            Some(file) => GcsLogin::File(file),
            None => {
                return Err(format!(
                    "Google Cloud Storage requires a service account key: set \
                     GOOGLE_APPLICATION_CREDENTIALS to its file, {OR_INSTANCE}"
                ));
            }
        };
        Ok(Gcs { bucket, login })
    }

    fn azure(&self, container: String) -> Result<Azure, String> {
        let account = self.parameters.get("account").cloned();
        let account = account
            .or_else(|| self.variable(&["AZURE_STORAGE_ACCOUNT_NAME", "AZURE_STORAGE_ACCOUNT"]))
            .ok_or("Azure requires the storage account: add ?account=… to the URL, or set AZURE_STORAGE_ACCOUNT_NAME")?;
        let login = if self.is_instance()? {
            AzureLogin::Machine
        } else if let Some(key) = self.variable(&["AZURE_STORAGE_ACCOUNT_KEY", "AZURE_STORAGE_KEY"]) {
            AzureLogin::Key(Secret(key))
        } else if let Some(token) = self.variable(&["AZURE_STORAGE_SAS_TOKEN"]) {
            AzureLogin::Signature(Secret(token))
        } else {
            return Err(format!(
                "Azure requires a key: set AZURE_STORAGE_ACCOUNT_KEY or AZURE_STORAGE_SAS_TOKEN, {OR_INSTANCE}"
            ));
        };
        Ok(Azure { account: Some(word("the account", &account)?), container, login })
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn with_keys(url: &str) -> Result<StoreSettings, String> {
        StoreSettings::from_url(url, &|name| name.contains("_KEY").then(|| "hush".to_owned()))
    }

    fn bucket_url(url: &str) -> String {
        let settings = with_keys(url).expect(url);
        let Place::S3(s3) = &settings.place else { panic!("{settings:?}") };
        s3.url(&settings.requests)
    }

    #[test]
    fn prefix_ends_in_a_slash_and_secrets_stay_hidden() {
        let settings = with_keys("s3://logs/a/b%20c?region=eu-west-1").expect("valid");
        assert_eq!((settings.prefix.as_str(), settings.to_string().as_str()), ("a/b c/", "s3://logs/a/b c"));
        assert!(format!("{settings:?}").contains("secret: [hidden]"));
        assert_eq!(with_keys("az://logs/?account=a").expect("valid").prefix, "");
    }

    #[test]
    fn bucket_is_in_the_host_only_at_amazon() {
        assert_eq!(bucket_url("s3://logs?region=eu-west-1"), "https://logs.s3.eu-west-1.amazonaws.com/");
        assert_eq!(bucket_url("s3://a.b?region=eu-west-1"), "https://s3.eu-west-1.amazonaws.com/a.b");
        assert_eq!(bucket_url("s3://logs?endpoint=http://store:9000/"), "http://store:9000/logs");
        assert_eq!(bucket_url("s3://logs?endpoint=https://store&path.style=false"), "https://logs.store/");
    }

    #[test]
    fn folders() {
        assert_eq!(with_keys("file:///a/b%20c").expect("valid").folder_path(), Some(Path::new("/a/b c")));
        assert_eq!(with_keys("a/b%20c").expect("valid").folder_path(), Some(Path::new("a/b%20c")));
    }

    #[test]
    fn mistakes_are_named_without_keys() {
        for (url, expected) in [
            ("s3://id:hu/sh@logs", "must not contain access keys"),
            ("s3://logs?secretKey=hush", "must not contain access keys"),
            ("s3://logs?endpoint=http://id:hush@store", "without user"),
            ("s3://logs?regoin=a", "'regoin': the supported parameters are endpoint, region"),
            ("s3://logs?region=a&region=b", "twice"),
            ("s3://logs", "requires the bucket's region"),
            ("s3://logs?region=a&profile=b", "add credentials.file"),
            ("s3:///a", "the bucket is ''"),
            ("s3:/logs", "expected an object store URL"),
            ("s3://logs//a", "must not begin with a slash"),
            ("https://logs", "not a supported object store"),
            ("file://a/b", "three slashes"),
            ("gs://logs", "GOOGLE_APPLICATION_CREDENTIALS"),
        ] {
            let error = with_keys(url).expect_err(url);
            assert!(error.contains(expected) && !error.contains("hush"), "{url}: {error}");
        }
        let error = StoreSettings::from_url("s3://logs?region=a", &|_| None).expect_err("no keys");
        assert!(error.starts_with("S3 requires access keys"), "{error}");
    }
}
