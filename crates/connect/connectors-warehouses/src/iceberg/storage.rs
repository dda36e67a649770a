//! The files of a table, in whichever store their paths name.

use std::collections::HashMap;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use bytes::Bytes;
use ottla_connect_core::TaskError;
use ottla_http::percent::encode;
use ottla_object_stores::{Store, StoreError, StoreSettings};

use super::metadata::Properties;

/// Larger files are uploaded in parts of this size, the least that S3 takes.
const PART_BYTES: u64 = 5 << 20;

const S3_KEY_ID: &str = "s3.access-key-id";
const S3_TOKEN: &str = "s3.session-token";

/// Opens stores as they are needed.
#[derive(Debug, Default)]
pub(super) struct Storage {
    access: Access,
    /// By the start of their paths, and the prefix of their vended credentials.
    stores: HashMap<(String, String), Store>,
}

/// How the task gets into the stores of a table.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Access {
    pub(super) properties: Properties,
    /// What the catalog has vended for the paths that begin with a prefix.
    pub(super) vended: Vec<(String, Properties)>,
    /// Whether the cloud may be asked for the identity of the machine.
    pub(super) asks_machine: bool,
}

impl std::fmt::Debug for Access {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_list().entries(self.properties.keys()).finish()
    }
}

/// Puts properties over others. A session's token belongs to its key.
pub(super) fn overlay(properties: &mut Properties, newer: &Properties) {
    if newer.contains_key(S3_KEY_ID) {
        properties.remove(S3_TOKEN);
    }
    properties.extend(newer.clone());
}

fn failed(error: StoreError) -> TaskError {
    TaskError::retriable(error.message)
}

impl Storage {
    /// Vended credentials expire, and each load of the table may bring others.
    pub(super) fn renew(&mut self, access: Access) {
        if access != self.access {
            *self = Self { access, stores: HashMap::new() };
        }
    }

    pub(super) async fn get(&mut self, path: &str) -> Result<Bytes, TaskError> {
        let (store, key) = self.locate(path)?;
        store.get(key).await.map_err(failed)
    }

    pub(super) async fn get_range(&mut self, path: &str, range: Range<u64>) -> Result<Vec<Bytes>, TaskError> {
        let (store, key) = self.locate(path)?;
        store.get_range(key, range).await.map_err(failed)
    }

    pub(super) async fn put(&mut self, path: &str, bytes: Vec<u8>) -> Result<(), TaskError> {
        let (store, key) = self.locate(path)?;
        store.put(key, bytes.into()).await.map_err(failed)
    }

    /// Copies a file of the node's disk.
    pub(super) async fn upload(&mut self, path: &str, file: &File) -> Result<(), TaskError> {
        let disk = |error| TaskError::retriable(format!("cannot read the local copy of {path}: {error}"));
        let size = file.metadata().map_err(disk)?.len();
        let part = |start: u64| {
            let mut bytes = vec![0; PART_BYTES.min(size - start) as usize];
            file.read_exact_at(&mut bytes, start).map(|()| bytes).map_err(disk)
        };
        if size <= PART_BYTES {
            return self.put(path, part(0)?).await;
        }
        let (store, key) = self.locate(path)?;
        let mut upload = store.upload(key).await.map_err(failed)?;
        for start in (0..size).step_by(PART_BYTES as usize) {
            let sent = async { upload.part(part(start)?.into()).await.map_err(failed) };
            if let Err(error) = sent.await {
                // The first error is the one to tell.
                _ = upload.abort().await;
                return Err(error);
            }
        }
        upload.finish().await.map_err(failed)
    }

    /// Deletes files that no snapshot has. One that remains does no harm.
    pub(super) async fn discard(&mut self, paths: Vec<String>) {
        for path in paths {
            let deleted = async {
                let (store, key) = self.locate(&path)?;
                store.delete(key).await.map_err(failed)
            };
            if let Err(error) = deleted.await {
                tracing::warn!(?error, path, "unused files of the table remain in the object store");
                return;
            }
        }
    }

    fn locate<'a>(&mut self, path: &'a str) -> Result<(Store, &'a str), TaskError> {
        let (root, key) = split(path);
        let vended = self.access.vended.iter().filter(|(prefix, _)| path.starts_with(prefix));
        let vended = vended.max_by_key(|(prefix, _)| prefix.len());
        let name = (root.to_owned(), vended.map(|(prefix, _)| prefix.clone()).unwrap_or_default());
        if let Some(store) = self.stores.get(&name) {
            return Ok((store.clone(), key));
        }
        let mut properties = self.access.properties.clone();
        vended.into_iter().for_each(|(_, vended)| overlay(&mut properties, vended));
        let settings =
            settings(root, &properties, self.access.asks_machine, &|name| std::env::var(name).ok());
        let settings = settings
            .map_err(|cause| TaskError::Stop(format!("cannot open {root}, the table's location: {cause}")))?;
        let store = Store::open(&settings).map_err(failed)?;
        self.stores.insert(name, store.clone());
        Ok((store, key))
    }
}

/// Such as `s3://bucket` or `file:`, and the key there. Paths have no escapes.
fn split(path: &str) -> (&str, &str) {
    match path.split_once("://") {
        Some((scheme, rest)) if scheme != "file" => {
            let (bucket, key) = rest.split_once('/').unwrap_or((rest, ""));
            (&path[..scheme.len() + 3 + bucket.len()], key)
        }
        _ => ("file:", path.strip_prefix("file:").unwrap_or(path).trim_start_matches('/')),
    }
}

/// The store for Iceberg's properties. What they lack comes from the environment, which `variable` reads.
fn settings(
    root: &str,
    properties: &Properties,
    asks_machine: bool,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<StoreSettings, String> {
    let Some((scheme, bucket)) = root.split_once("://") else { return Ok(StoreSettings::folder("/".into())) };
    let property = |name: &str| properties.get(name).filter(|value| !value.is_empty()).cloned();
    if property("s3.sse.type").is_some_and(|kind| !kind.eq_ignore_ascii_case("none")) {
        return Err(
            "the catalog requires s3.sse.type, which is not built in: set ottla.runtime=java".to_owned()
        );
    }
    let mut parameters = vec![("timeout.ms", Some("120000".to_owned()))];
    // The variables that stand for the properties with credentials, those of the environment that would do, and what to set.
    let (url, login, fallbacks, remedy): (_, Vec<_>, &[&str], _) = match scheme {
        "s3" | "s3a" | "s3n" => {
            let region = property("s3.region").or_else(|| property("client.region"));
            let known =
                ["AWS_REGION", "AWS_DEFAULT_REGION", "AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"].map(variable);
            if region.is_none() && property("s3.endpoint").is_none() && known.iter().all(Option::is_none) {
                return Err("S3 requires the bucket's region: set iceberg.catalog.client.region".to_owned());
            }
            let style = property("s3.path-style-access");
            parameters.extend([
                ("region", region),
                ("endpoint", property("s3.endpoint")),
                ("path.style", style),
            ]);
            let login = vec![
                ("AWS_ACCESS_KEY_ID", property(S3_KEY_ID)),
                ("AWS_SECRET_ACCESS_KEY", property("s3.secret-access-key")),
                ("AWS_SESSION_TOKEN", property(S3_TOKEN)),
            ];
            let remedy = "set iceberg.catalog.s3.access-key-id and iceberg.catalog.s3.secret-access-key";
            (format!("s3://{bucket}"), login, &["AWS_ACCESS_KEY_ID"], remedy)
        }
        "gs" => {
            parameters.push(("endpoint", property("gcs.service.host")));
            let remedy = "set GOOGLE_APPLICATION_CREDENTIALS in the environment of ottla";
            (root.to_owned(), Vec::new(), &["GOOGLE_APPLICATION_CREDENTIALS"], remedy)
        }
        "abfs" | "abfss" | "wasb" | "wasbs" => {
            let (container, host) =
                bucket.split_once('@').ok_or("the path does not contain CONTAINER@ACCOUNT")?;
            let account = host.split('.').next().unwrap_or(host);
            let endpoint = format!("https://{}", host.replacen(".dfs.", ".blob.", 1));
            parameters.extend([("account", Some(account.to_owned())), ("endpoint", Some(endpoint))]);
            let signature =
                [host, account].iter().find_map(|name| property(&format!("adls.sas-token.{name}")));
            let key = property("adls.auth.shared-key.account.key").filter(|_| signature.is_none());
            let login = vec![
                ("AZURE_STORAGE_SAS_TOKEN", signature),
                ("AZURE_STORAGE_ACCOUNT_KEY", key),
                ("AZURE_STORAGE_KEY", None),
            ];
            let remedy = "set iceberg.catalog.adls.auth.shared-key.account.key";
            (
                format!("az://{container}"),
                login,
                &["AZURE_STORAGE_ACCOUNT_KEY", "AZURE_STORAGE_SAS_TOKEN"],
                remedy,
            )
        }
        _ => return Err(format!("{scheme}:// is not built in: set ottla.runtime=java")),
    };
    let has_login = login.iter().any(|(_, value)| value.is_some());
    if !has_login && asks_machine {
        parameters.push(("credentials", Some("instance".to_owned())));
    } else if !has_login && fallbacks.iter().all(|name| variable(name).is_none()) {
        return Err(format!(
            "the catalog vends no usable credentials: {remedy}, or ottla.credentials=machine"
        ));
    }
    let query =
        parameters.into_iter().filter_map(|(name, value)| Some(format!("{name}={}", encode(&value?))));
    let variable = |name: &str| match login.iter().find(|(known, _)| *known == name) {
        Some((_, value)) if has_login => value.clone(),
        _ => variable(name),
    };
    StoreSettings::from_url(&format!("{url}?{}", query.collect::<Vec<_>>().join("&")), &variable)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn properties(pairs: &[(&str, &str)]) -> Properties {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn paths_of_each_store() {
        assert_eq!(split("s3://b/a%20b/c"), ("s3://b", "a%20b/c"));
        assert_eq!(split("abfss://c@a.dfs.core.windows.net/t"), ("abfss://c@a.dfs.core.windows.net", "t"));
        for path in ["/lake/t", "file:/lake/t", "file:///lake/t"] {
            assert_eq!(split(path), ("file:", "lake/t"));
        }
    }

    #[test]
    fn vended_key_is_not_mixed_with_other_tokens() {
        let mut all =
            properties(&[(S3_KEY_ID, "own"), (S3_TOKEN, "own"), ("s3.endpoint", "http://127.0.0.1:1")]);
        overlay(&mut all, &properties(&[(S3_KEY_ID, "k"), ("s3.secret-access-key", "s")]));
        let found = settings("s3a://b", &all, true, &|name| {
            (name == "AWS_SESSION_TOKEN").then(|| "other".to_owned())
        });
        let keys = |name: &str| {
            [("AWS_ACCESS_KEY_ID", "k"), ("AWS_SECRET_ACCESS_KEY", "s")]
                .iter()
                .find(|(known, _)| *known == name)
                .map(|(_, value)| (*value).to_owned())
        };
        assert_eq!(
            found,
            StoreSettings::from_url("s3://b?endpoint=http://127.0.0.1:1&timeout.ms=120000", &keys)
        );
    }

    #[test]
    fn signature_of_azure_is_found_by_its_host() {
        let all = properties(&[("adls.sas-token.acme.dfs.core.windows.net", "sig=1")]);
        let url = "az://lake?account=acme&endpoint=https://acme.blob.core.windows.net&timeout.ms=120000";
        let signature = |name: &str| (name == "AZURE_STORAGE_SAS_TOKEN").then(|| "sig=1".to_owned());
        let found = settings("abfss://lake@acme.dfs.core.windows.net", &all, false, &|_| None).unwrap();
        assert_eq!(found, StoreSettings::from_url(url, &signature).unwrap());
    }

    #[test]
    fn missing_credentials_are_an_error_and_no_request() {
        let error = settings("s3://b", &properties(&[("client.region", "r")]), false, &|_| None).unwrap_err();
        assert!(error.contains("set iceberg.catalog.s3.access-key-id"), "{error}");
        assert_eq!(
            settings("hdfs://a", &Properties::new(), false, &|_| None).unwrap_err(),
            "hdfs:// is not built in: set ottla.runtime=java"
        );
    }
}
