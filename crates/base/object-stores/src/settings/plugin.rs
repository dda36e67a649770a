//! Settings from the keys of Aiven's plugin for tiered storage.

use std::collections::BTreeMap;

use super::{
    Place, StoreSettings, boolean, check_prefix, endpoint, is_path_style_by_default, milliseconds, word,
};
use crate::cloud::{Azure, AzureLogin, Gcs, GcsLogin, KeyFile, Requests, S3, S3Login, Secret};

/// These only tune Java's clients, or have no effect in the plugin itself.
const IGNORED: &[&str] = &[
    "storage.overwrite.enabled",
    "storage.s3.multipart.upload.part.size",
    "storage.s3.legacy.md5.plugin.enabled",
    "storage.gcs.resumable.upload.chunk.size",
    "storage.azure.upload.block.size",
];

/// The providers of Amazon's SDK whose sources the library asks, too.
const MACHINE_PROVIDERS: &[&str] = &[
    "DefaultCredentialsProvider",
    "EnvironmentVariableCredentialsProvider",
    "InstanceProfileCredentialsProvider",
    "ContainerCredentialsProvider",
    "WebIdentityTokenFileCredentialsProvider",
];

impl StoreSettings {
    /// Reads `key.prefix` and `storage.*` of the plugin's keys, given without `rsm.config.`. Without credentials they mean the role of
    /// the machine, as they do for the plugin.
    ///
    /// # Errors
    /// A sentence that names the key which is wrong, missing or not supported.
    pub fn from_plugin_keys(keys: &BTreeMap<String, String>) -> Result<Self, String> {
        let prefix = keys.get("key.prefix").map_or("", |prefix| prefix.trim()).to_owned();
        check_prefix("rsm.config.key.prefix", &prefix)?;
        let unread =
            keys.iter().filter(|(key, _)| key.starts_with("storage.") && !IGNORED.contains(&key.as_str()));
        let mut keys = Keys(unread.map(|(key, value)| (key.as_str(), value.trim())).collect());
        if let Some(key) = keys.0.keys().find(|key| key.starts_with("storage.proxy.")) {
            return Err(format!(
                "rsm.config.{key} is not supported: Ottla cannot reach a store through a SOCKS proxy"
            ));
        }
        let class = keys.needed("storage.backend.class", text)?;
        let backend = last_part(&class);
        let settings = match backend {
            "S3Storage" => keys.s3()?,
            "GcsStorage" => keys.gcs()?,
            "AzureBlobStorage" => keys.azure()?,
            "FileSystemStorage" => Self::folder(keys.needed("storage.root", text)?.into()),
            _ => {
                return Err(format!(
                    "rsm.config.storage.backend.class is '{class}': its last part must be S3Storage, GcsStorage, AzureBlobStorage or FileSystemStorage"
                ));
            }
        };
        match keys.0.keys().next() {
            Some(key) => Err(format!(
                "rsm.config.{key} is not a setting of {backend} that Ottla supports: correct or remove it"
            )),
            None => Ok(Self { prefix, ..settings }),
        }
    }
}

/// The keys that have not been read yet.
struct Keys<'a>(BTreeMap<&'a str, &'a str>);

type Check<T> = fn(&str, &str) -> Result<T, String>;

impl Keys<'_> {
    fn take<T>(&mut self, key: &str, check: Check<T>) -> Result<Option<T>, String> {
        self.0.remove(key).map(|value| check(&format!("rsm.config.{key}"), value)).transpose()
    }

    fn needed<T>(&mut self, key: &str, check: Check<T>) -> Result<T, String> {
        self.take(key, check)?.ok_or_else(|| format!("rsm.config.{key} is missing"))
    }

    fn s3(&mut self) -> Result<StoreSettings, String> {
        let usual = Requests::default();
        let requests = Requests {
            endpoint: self.take("storage.s3.endpoint.url", endpoint)?,
            timeout: self.take("storage.s3.api.call.attempt.timeout", milliseconds)?.unwrap_or(usual.timeout),
            retry_timeout: self
                .take("storage.s3.api.call.timeout", milliseconds)?
                .unwrap_or(usual.retry_timeout),
            checks_certificate: self.take("storage.aws.certificate.check.enabled", boolean)?.unwrap_or(true),
            ..usual
        };
        let bucket = self.needed("storage.s3.bucket.name", word)?;
        let is_path_style = self
            .take("storage.s3.path.style.access.enabled", boolean)?
            .unwrap_or_else(|| is_path_style_by_default(&bucket, &requests));
        let s3 = S3 {
            bucket,
            region: self.needed("storage.s3.region", word)?,
            is_path_style,
            login: self.s3_login()?,
        };
        Ok(StoreSettings {
            requests,
            storage_class: self.take("storage.s3.storage.class", word)?,
            sends_checksums: self.take("storage.aws.checksum.check.enabled", boolean)?.unwrap_or(true),
            ..StoreSettings::new(Place::S3(s3))
        })
    }

    fn s3_login(&mut self) -> Result<S3Login, String> {
        let id = self.take("storage.aws.access.key.id", text)?;
        let secret = self.take("storage.aws.secret.access.key", text)?.map(Secret);
        let token = self.take("storage.aws.session.token", text)?.map(Secret);
        let file = self.take("storage.aws.credentials.file", text)?;
        let provider = self.take("storage.aws.credentials.provider.class", text)?;
        match (id, secret, file, provider) {
            (Some(id), Some(secret), None, None) => Ok(S3Login::Keys { id, secret, token }),
            (None, None, Some(file), None) => Ok(S3Login::File(KeyFile { path: file.into(), profile: None })),
            (None, None, None, Some(class)) if !MACHINE_PROVIDERS.contains(&last_part(&class)) => Err(format!(
                "rsm.config.storage.aws.credentials.provider.class is '{class}': Ottla cannot run Java \
                 classes, and supports only {}",
                MACHINE_PROVIDERS.join(", ")
            )),
            (None, None, None, _) => Ok(S3Login::Machine),
            _ => Err("S3 accepts only one of these under rsm.config.storage.aws: access.key.id together with secret.access.key, \
                credentials.file, or credentials.provider.class"
                .to_owned()),
        }
    }

    fn gcs(&mut self) -> Result<StoreSettings, String> {
        let json = self.take("storage.gcs.credentials.json", text)?;
        let path = self.take("storage.gcs.credentials.path", text)?;
        let login = match (json, path, self.take("storage.gcs.credentials.default", boolean)?) {
            (Some(json), None, None) => GcsLogin::Json(Secret(json)),
            (None, Some(path), None) => GcsLogin::File(path),
            (None, None, Some(false)) => GcsLogin::Anonymous,
            (None, None, _) => GcsLogin::Machine,
            _ => {
                return Err(
                    "set only one of json, path and default under rsm.config.storage.gcs.credentials"
                        .to_owned(),
                );
            }
        };
        let gcs = Gcs { bucket: self.needed("storage.gcs.bucket.name", word)?, login };
        let requests =
            Requests { endpoint: self.take("storage.gcs.endpoint.url", endpoint)?, ..Requests::default() };
        Ok(StoreSettings { requests, ..StoreSettings::new(Place::Gcs(gcs)) })
    }

    fn azure(&mut self) -> Result<StoreSettings, String> {
        let connection = self.take("storage.azure.connection.string", text)?.unwrap_or_default();
        let part = |name: &str| {
            let mut pairs = connection.split(';').filter_map(|pair| pair.trim().split_once('='));
            pairs.find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.to_owned())
        };
        let account = self.take("storage.azure.account.name", text)?.or_else(|| part("AccountName"));
        let key = self.take("storage.azure.account.key", text)?.or_else(|| part("AccountKey"));
        let token = self.take("storage.azure.sas.token", text)?.or_else(|| part("SharedAccessSignature"));
        let login = match (key, token) {
            (Some(key), _) => AzureLogin::Key(Secret(key)),
            (None, Some(token)) => AzureLogin::Signature(Secret(token)),
            (None, None) if connection.is_empty() => AzureLogin::Machine,
            (None, None) => {
                return Err("rsm.config.storage.azure.connection.string has neither AccountKey nor SharedAccessSignature".to_owned());
            }
        };
        let by_suffix = part("EndpointSuffix").zip(account.as_ref()).map(|(suffix, account)| {
            format!(
                "{}://{account}.blob.{suffix}",
                part("DefaultEndpointsProtocol").as_deref().unwrap_or("https")
            )
        });
        let url =
            self.take("storage.azure.endpoint.url", text)?.or_else(|| part("BlobEndpoint")).or(by_suffix);
        let url = url.map(|url| endpoint("the endpoint of Azure", &url)).transpose()?;
        let account = match account {
            Some(account) => word("rsm.config.storage.azure.account.name", &account)?,
            // The library wants a name, though only a key signs with it.
            None if url.is_some() && matches!(login, AzureLogin::Signature(_)) => "unnamed".to_owned(),
            None => return Err("rsm.config.storage.azure.account.name is missing".to_owned()),
        };
        let azure = Azure {
            account: Some(account),
            container: self.needed("storage.azure.container.name", word)?,
            login,
        };
        Ok(StoreSettings {
            requests: Requests { endpoint: url, ..Requests::default() },
            ..StoreSettings::new(Place::Azure(azure))
        })
    }
}

fn text(name: &str, value: &str) -> Result<String, String> {
    if value.is_empty() { Err(format!("{name} is empty")) } else { Ok(value.to_owned()) }
}

fn last_part(class: &str) -> &str {
    class.rsplit('.').next().unwrap_or(class)
}

#[cfg(test)]
mod tests {
    use super::*;

    const S3: &str = "storage.backend.class=io.aiven.S3Storage storage.s3.bucket.name=logs storage.s3.region=r \
                      storage.s3.endpoint.url=http://store storage.aws.access.key.id=a storage.aws.secret.access.key=hush";

    fn read(lines: &str) -> Result<StoreSettings, String> {
        let pairs = lines.split(' ').filter_map(|line| line.split_once('='));
        StoreSettings::from_plugin_keys(
            &pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
        )
    }

    #[test]
    fn prefix_stays_as_it_is() {
        let settings =
            read(&format!("{S3} key.prefix=one- chunk.size=4 storage.s3.multipart.upload.part.size=9"))
                .expect("valid");
        assert_eq!((settings.prefix.as_str(), settings.to_string().as_str()), ("one-", "s3://logs/one-"));
        assert!(!format!("{settings:?}").contains("hush"));
        let folder =
            read("storage.backend.class=FileSystemStorage storage.root=/a storage.overwrite.enabled=true");
        assert_eq!(folder, Ok(StoreSettings::folder("/a".into())));
    }

    #[test]
    fn connection_string_of_azure() {
        let settings = read(
            "storage.backend.class=AzureBlobStorage storage.azure.container.name=c \
             storage.azure.connection.string=AccountName=a;AccountKey=aGk=;EndpointSuffix=example.net",
        )
        .expect("valid");
        assert_eq!(settings.requests.endpoint.as_deref(), Some("https://a.blob.example.net"));
        let login = AzureLogin::Key(Secret("aGk=".to_owned()));
        assert_eq!(
            settings.place,
            Place::Azure(Azure { account: Some("a".to_owned()), container: "c".to_owned(), login })
        );
    }

    #[test]
    fn wrong_keys_are_named() {
        for (line, expected) in [
            ("storage.proxy.host=h", "storage.proxy.host is not supported"),
            ("storage.s3.bucket=b", "storage.s3.bucket is not a setting of S3Storage"),
            ("storage.s3.path.style.access.enabled=yes", "must be true or false"),
            ("storage.aws.credentials.file=f", "only one of these"),
            ("storage.backend.class=Hdfs", "must be S3Storage"),
            ("key.prefix=/a", "must not begin with a slash"),
        ] {
            let error = read(&format!("{S3} {line}")).expect_err(line);
            assert!(error.contains(expected), "{line}: {error}");
        }
        assert_eq!(read(""), Err("rsm.config.storage.backend.class is missing".to_owned()));
    }
}
