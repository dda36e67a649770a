//! Variables of the form `${PROVIDER:[PATH:]KEY}` in configuration values, and the providers of `config.providers` that resolve
//! them (KIP-297, KIP-421).

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{env, fs};

use fancy_regex::Regex;
use ottla_java::Properties;
use ottla_java::text::decode;

use super::error::ConfigError;

const PROVIDERS: &str = "config.providers";
const PACKAGE: &str = "org.apache.kafka.common.config.provider.";
const KUBERNETES_SECRET: &str = "io.strimzi.kafka.KubernetesSecretConfigProvider";
const CLASSES: &str = "FileConfigProvider, DirectoryConfigProvider or EnvVarConfigProvider";

/// The config providers of a configuration.
#[derive(Debug, Default)]
pub struct ConfigProviders {
    providers: BTreeMap<String, Provider>,
    read_secret: Option<ReadSecret>,
}

/// Returns the value of a key in the Kubernetes secret `NAMESPACE/NAME`, or why there is none.
pub type ReadSecret = fn(secret: &str, key: &str) -> Result<String, String>;

/// The source of values.
#[derive(Debug)]
enum Provider {
    /// Keys of a properties file; the path names the file.
    File(AllowedPaths),
    /// The contents of files in a directory; the path names the directory, the key the file.
    Directory(AllowedPaths),
    /// Environment variables whose names match.
    Environment(Regex),
    /// Keys of a secret in Kubernetes; the path names the secret.
    KubernetesSecret,
    /// The provider is listed, but `config.providers.NAME.class` is missing.
    Unset,
}

/// A variable that cannot be resolved.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("${{{variable}}} cannot be resolved: {reason}")]
pub struct UnknownVariable {
    /// The text between the braces.
    pub variable: String,
    /// Why it has no value.
    pub reason: String,
}

impl ConfigProviders {
    /// Creates the providers that `config.providers` lists.
    ///
    /// # Errors
    ///
    /// The class of a provider is unknown, or one of its parameters is not valid.
    pub fn new<'a>(entries: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<Self, ConfigError> {
        let keys: BTreeMap<&str, &str> =
            entries.into_iter().filter(|(key, _)| key.starts_with(PROVIDERS)).collect();
        let names = keys.get(PROVIDERS).copied().unwrap_or_default().split(',').map(str::trim);
        let mut providers = BTreeMap::new();
        for name in names.filter(|name| !name.is_empty()) {
            providers.insert(name.to_owned(), Provider::new(name, &keys)?);
        }
        Ok(Self { providers, read_secret: None })
    }

    /// The same providers, of which Strimzi's `KubernetesSecretConfigProvider` now has values. It has the rights of the whole
    /// pod, so this is not for texts that clients send.
    #[must_use]
    pub fn with_secrets(self, read_secret: ReadSecret) -> Self {
        Self { read_secret: Some(read_secret), ..self }
    }

    /// The file whose content a text stands for, if the text is one variable of a `DirectoryConfigProvider`.
    pub fn file_of(&self, text: &str) -> Option<String> {
        let variable =
            text.trim().strip_prefix("${")?.strip_suffix('}').filter(|inner| !inner.contains('}'))?;
        let (name, place) = variable.split_once(':')?;
        let (path, key) = place.split_once(':')?;
        matches!(self.providers.get(name)?, Provider::Directory(_)).then(|| format!("{path}/{key}"))
    }

    /// Replaces the variables in a text. Those of unknown providers are left unchanged, as in Kafka.
    ///
    /// # Errors
    ///
    /// A provider has no value for a variable. Kafka would use the variable itself as the value.
    pub fn resolve<'a>(&self, text: &'a str) -> Result<Cow<'a, str>, UnknownVariable> {
        if self.providers.is_empty() || !text.contains("${") {
            return Ok(Cow::Borrowed(text));
        }
        let (mut resolved, mut rest) = (String::new(), text);
        while let Some(start) = rest.find("${") {
            let (before, variable) = rest.split_at(start);
            resolved.push_str(before);
            let end = variable.find('}');
            let parts = end.and_then(|end| Some((end, variable[2..end].split_once(':')?)));
            let provider = parts.and_then(|(end, (name, of))| Some((end, self.providers.get(name)?, of)));
            let Some((end, provider, of)) = provider else {
                resolved.push_str("${");
                rest = &variable[2..];
                continue;
            };
            let (path, key) = of.split_once(':').unwrap_or(("", of));
            let value = provider.value(path, key, self.read_secret);
            resolved.push_str(
                &value.map_err(|reason| UnknownVariable { variable: variable[2..end].to_owned(), reason })?,
            );
            rest = &variable[end + 1..];
        }
        resolved.push_str(rest);
        Ok(Cow::Owned(resolved))
    }
}

impl Provider {
    fn new(name: &str, keys: &BTreeMap<&str, &str>) -> Result<Self, ConfigError> {
        let class_key = format!("{PROVIDERS}.{name}.class");
        let Some(class) = keys.get(class_key.as_str()).map(|class| class.trim()) else {
            return Ok(Self::Unset);
        };
        let parameter = |parameter: &str| {
            let key = format!("{PROVIDERS}.{name}.param.{parameter}");
            let value = keys.get(key.as_str()).copied();
            (key, value.map(str::trim).filter(|value| !value.is_empty()))
        };
        let allowed_paths = || {
            let (key, value) = parameter("allowed.paths");
            AllowedPaths::new(value)
                .map_err(|expected| ConfigError::new(key, value.unwrap_or_default(), expected))
        };
        match class.strip_prefix(PACKAGE) {
            Some("FileConfigProvider") => allowed_paths().map(Self::File),
            Some("DirectoryConfigProvider") => allowed_paths().map(Self::Directory),
            Some("EnvVarConfigProvider") => {
                let (key, pattern) = parameter("allowlist.pattern");
                let pattern = pattern.unwrap_or(".*");
                let whole_name = Regex::new(&format!("^(?:{pattern})$"));
                let wrong = |_| ConfigError::new(key, pattern, "expected a regular expression");
                whole_name.map(Self::Environment).map_err(wrong)
            }
            _ if class == KUBERNETES_SECRET => Ok(Self::KubernetesSecret),
            _ => {
                let expected =
                    format!("this provider is not supported; expected {CLASSES}, prefixed with {PACKAGE}");
                Err(ConfigError::new(class_key, class, expected))
            }
        }
    }

    /// The value of a key, or why there is none.
    fn value(&self, path: &str, key: &str, read_secret: Option<ReadSecret>) -> Result<String, String> {
        match self {
            Self::File(allowed) => {
                let file = allowed.check(path)?;
                let bytes = fs::read(&file).map_err(|error| format!("cannot read {path}: {error}"))?;
                let text = decode(&bytes).map_err(|error| format!("{path}: {error}"))?;
                let properties = Properties::parse_text(&text).map_err(|error| format!("{path}: {error}"))?;
                let entry = properties.get(key).ok_or_else(|| format!("{path} has no key {key}"))?;
                Ok(entry.value.clone())
            }
            Self::Directory(allowed) => {
                let directory = allowed.check(path)?;
                let file = directory.join(key);
                // The key must be a file name that does not lead out of the directory.
                if key.is_empty() || key.contains('/') || !file.is_file() {
                    return Err(format!("{path} has no file {key}"));
                }
                let bytes =
                    fs::read(&file).map_err(|error| format!("cannot read {}: {error}", file.display()))?;
                let text = decode(&bytes).map_err(|error| format!("{}: {error}", file.display()))?;
                Ok(text.into_owned())
            }
            Self::Environment(_) if !path.is_empty() => {
                Err("environment variables have no path, expected ${PROVIDER:NAME}".to_owned())
            }
            Self::Environment(names) if !names.is_match(key).unwrap_or(false) => {
                Err(format!("allowlist.pattern does not allow {key}"))
            }
            Self::Environment(_) => {
                env::var(key).map_err(|_| format!("the environment variable {key} is not set"))
            }
            Self::KubernetesSecret => match read_secret {
                Some(read) => read(path, key),
                None => {
                    Err("Kubernetes secrets can be used only for the configuration file of a node".to_owned())
                }
            },
            Self::Unset => {
                Err(format!("config.providers.NAME.class is not set for this provider; set it to {CLASSES}"))
            }
        }
    }
}

/// The paths that a provider may read; `None` for all.
#[derive(Debug)]
struct AllowedPaths(Option<Vec<PathBuf>>);

impl AllowedPaths {
    fn new(list: Option<&str>) -> Result<Self, String> {
        let allowed = |path: &str| match Path::new(path) {
            path if !path.is_absolute() => Err(format!("{} is not absolute", path.display())),
            path => path.canonicalize().map_err(|error| format!("{}: {error}", path.display())),
        };
        let paths = |list: &str| list.split(',').map(str::trim).map(allowed).collect();
        Ok(Self(list.map(paths).transpose()?))
    }

    /// The path after resolving links, if it may be read.
    fn check(&self, path: &str) -> Result<PathBuf, String> {
        if path.is_empty() {
            return Err("the path is missing, expected ${PROVIDER:PATH:KEY}".to_owned());
        }
        let Some(allowed) = &self.0 else { return Ok(PathBuf::from(path)) };
        let real = Path::new(path).canonicalize().map_err(|error| format!("cannot read {path}: {error}"))?;
        match allowed.iter().any(|allowed| real.starts_with(allowed)) {
            true => Ok(real),
            false => Err(format!("allowed.paths does not allow {path}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(entries: &[(&str, &str)], text: &str) -> Result<String, String> {
        let providers = ConfigProviders::new(entries.iter().copied()).map_err(|error| error.to_string())?;
        providers.resolve(text).map(Cow::into_owned).map_err(|error| error.to_string())
    }

    #[test]
    fn files_and_directories() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().to_str().unwrap();
        fs::write(directory.path().join("values.properties"), "\u{feff}group=Zürich\r\n").unwrap();
        fs::write(directory.path().join("token"), "secret\n").unwrap();
        let entries = [
            ("config.providers", "file, dir"),
            ("config.providers.file.class", "org.apache.kafka.common.config.provider.FileConfigProvider"),
            ("config.providers.dir.class", "org.apache.kafka.common.config.provider.DirectoryConfigProvider"),
        ];
        let text = format!("a ${{file:{path}/values.properties:group}} ${{dir:{path}:token}}${{x}} ${{y:z}}");
        assert_eq!(resolve(&entries, &text).unwrap(), "a Zürich secret\n${x} ${y:z}");
        let error = resolve(&entries, &format!("${{file:{path}/values.properties:no}}")).unwrap_err();
        assert!(error.ends_with("values.properties has no key no"), "{error}");
        let error = resolve(&entries, &format!("${{dir:{path}/x:../token}}")).unwrap_err();
        assert!(error.ends_with("/x has no file ../token"), "{error}");

        let elsewhere = tempfile::tempdir().unwrap();
        let allowed = ("config.providers.dir.param.allowed.paths", elsewhere.path().to_str().unwrap());
        let error =
            resolve(&[&entries[..], &[allowed]].concat(), &format!("${{dir:{path}:token}}")).unwrap_err();
        assert!(error.ends_with(&format!("allowed.paths does not allow {path}")), "{error}");
        let allowed = ("config.providers.dir.param.allowed.paths", path);
        let allowed = resolve(&[&entries[..], &[allowed]].concat(), &format!("${{dir:{path}:token}}"));
        assert_eq!(allowed.unwrap(), "secret\n");
    }

    #[test]
    fn variables_of_the_environment() {
        let entries = [
            ("config.providers", "env"),
            ("config.providers.env.class", "org.apache.kafka.common.config.provider.EnvVarConfigProvider"),
        ];
        assert_eq!(resolve(&entries, "${env:CARGO_PKG_NAME}").unwrap(), "ottla-client");
        assert_eq!(
            resolve(&entries, "${env:NO_SUCH_NAME}").unwrap_err(),
            "${env:NO_SUCH_NAME} cannot be resolved: the environment variable NO_SUCH_NAME is not set"
        );
        let only = ("config.providers.env.param.allowlist.pattern", "CARGO");
        let error = resolve(&[&entries[..], &[only]].concat(), "${env:CARGO_PKG_NAME}").unwrap_err();
        assert!(error.ends_with("allowlist.pattern does not allow CARGO_PKG_NAME"), "{error}");
    }

    #[test]
    fn secrets_of_kubernetes_need_a_reader() {
        let entries =
            [("config.providers", "secrets"), ("config.providers.secrets.class", KUBERNETES_SECRET)];
        let text = "${secrets:shop/kafka-0:tls.key}";
        assert!(resolve(&entries, text).unwrap_err().ends_with("only for the configuration file of a node"));
        let providers = ConfigProviders::new(entries).unwrap();
        let providers = providers.with_secrets(|secret, key| Ok(format!("{key} of {secret}")));
        assert_eq!(providers.resolve(text).unwrap(), "tls.key of shop/kafka-0");
    }

    #[test]
    fn unknown_provider_classes_are_refused() {
        let entries = [("config.providers", "vault"), ("config.providers.vault.class", "com.shop.Vault")];
        let error = resolve(&entries, "").unwrap_err();
        assert!(
            error.starts_with("invalid value com.shop.Vault for configuration config.providers.vault.class")
        );
        let error = resolve(&entries[..1], "${vault:a:b}").unwrap_err();
        assert!(error.contains("class is not set for this provider"), "{error}");
    }
}
