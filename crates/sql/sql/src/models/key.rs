//! References to the keys of models. Statements are stored in Kafka, where many can read them, so they never have the keys themselves.

use std::collections::BTreeMap;
use std::fmt;
use std::net::ToSocketAddrs as _;

use ottla_client::{ConfigError, ConfigProviders};

const HINT: &str = "KEY must be a reference, since statements are stored in Kafka: '${env:NAME}' for a variable of the server's \
                    environment, '${file:/PATH}' for the content of a file, or '${file:/PATH:NAME}' for a property in one";

const NOT_ALLOWED: &str = "other machines can reach this SQL server, so KEY may refer only to variables \
                           and files that config.providers allows in its configuration, such as \
                           config.providers=env, \
                           config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider \
                           and config.providers.env.param.allowlist.pattern=MODEL_KEY_.*";

/// `${env:NAME}`, `${file:/PATH}` or `${file:/PATH:NAME}`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct KeyReference(String);

impl fmt::Display for KeyReference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl KeyReference {
    /// Reads a reference. An error says what would be right, and never repeats the text, which may be a key.
    pub(crate) fn parse(text: &str) -> Result<Self, &'static str> {
        let inner = text.trim().strip_prefix("${").and_then(|text| text.strip_suffix('}')).ok_or(HINT)?;
        let (provider, of) = inner.split_once(':').ok_or(HINT)?;
        let is_plain = !provider.is_empty() && !of.is_empty() && !inner.contains(['{', '}', '$', '\n']);
        is_plain.then(|| Self(text.trim().to_owned())).ok_or(HINT)
    }
}

/// Finds the keys that references stand for.
#[derive(Debug)]
pub struct Keys {
    /// `None` if no references are allowed.
    providers: Option<ConfigProviders>,
    /// Whether a provider is called `directory`, which reads whole files.
    has_directory: bool,
}

/// Who can send statements to the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Callers {
    ThisMachine,
    Network,
}

impl Callers {
    /// The callers of a server that listens on `HOST:PORT`.
    pub fn of(listener: &str) -> Self {
        let addresses: Vec<_> = listener.to_socket_addrs().into_iter().flatten().collect();
        let is_loopback = addresses.iter().all(|address| address.ip().to_canonical().is_loopback());
        if is_loopback && !addresses.is_empty() { Self::ThisMachine } else { Self::Network }
    }
}

impl Keys {
    /// `providers` has the keys `config.providers…` of the server. Without them, callers on this machine may name all files and
    /// variables that the server can read, and others none: a statement could have any of them sent to its `URL`.
    pub fn new(providers: &BTreeMap<String, String>, callers: Callers) -> Result<Self, ConfigError> {
        if providers.is_empty() && callers == Callers::Network {
            return Ok(Self { providers: None, has_directory: false });
        }
        let package = "org.apache.kafka.common.config.provider";
        let classes = [("env", "EnvVar"), ("file", "File"), ("directory", "Directory")];
        let class = |(name, class): (&str, &str)| {
            (format!("config.providers.{name}.class"), format!("{package}.{class}ConfigProvider"))
        };
        let mut usual = BTreeMap::from(classes.map(class));
        usual.insert("config.providers".to_owned(), "env,file,directory".to_owned());
        let entries = if providers.is_empty() { &usual } else { providers };
        let has_directory = entries.contains_key("config.providers.directory.class");
        let entries = entries.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        Ok(Self { providers: Some(ConfigProviders::new(entries)?), has_directory })
    }

    /// Refuses all references if the server allows none.
    pub(crate) fn check_allowed(&self) -> Result<(), &'static str> {
        self.providers.as_ref().map(drop).ok_or(NOT_ALLOWED)
    }

    /// The key that a reference stands for, or why there is none.
    pub(crate) fn find(&self, reference: &KeyReference) -> Result<String, String> {
        let providers = self.providers.as_ref().ok_or(NOT_ALLOWED)?;
        let text = &reference.0;
        let path = text.strip_prefix("${file:").and_then(|path| path.strip_suffix('}'));
        let directory = path.filter(|path| self.has_directory && !path.contains(':'));
        let (text, file) = match directory.and_then(|path| path.rsplit_once('/')) {
            Some(("", file)) => (format!("${{directory:/:{file}}}"), true),
            Some((directory, file)) => (format!("${{directory:{directory}:{file}}}"), true),
            None => (text.clone(), false),
        };
        let key = providers.resolve(&text).map_err(|unknown| match file {
            true => format!("cannot resolve {reference}: {}", unknown.reason),
            false => unknown.to_string(),
        })?;
        let key = key.trim();
        if key == text {
            return Err(format!(
                "cannot resolve {reference}: the server has no provider of this name in config.providers"
            ));
        }
        if key.is_empty() {
            return Err(format!("cannot resolve {reference}: it is empty"));
        }
        if !key.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(format!(
                "{reference} resolves to text with spaces, line breaks or non-ASCII characters, which is \
                 not a valid API key"
            ));
        }
        Ok(key.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(keys: &Keys, reference: &str) -> Result<String, String> {
        keys.find(&KeyReference::parse(reference).unwrap())
    }

    #[test]
    fn references_and_keys() {
        for reference in ["${env:A}", " ${file:/run/secrets/a} ", "${file:/etc/keys.properties:a}"] {
            assert_eq!(KeyReference::parse(reference).unwrap().to_string(), reference.trim());
        }
        for wrong in ["sk-123", "", "${}", "${A}", "${env:}", "Bearer ${env:A}", "${env:A}${env:B}"] {
            assert_eq!(KeyReference::parse(wrong), Err(HINT), "{wrong}");
        }
    }

    #[test]
    fn variables_and_files() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
        for (name, content) in [("key", "k1\n"), ("p.properties", "a=k2"), ("two", "a b"), ("empty", "\n")] {
            std::fs::write(path(name), content).unwrap();
        }
        let keys = Keys::new(&BTreeMap::new(), Callers::ThisMachine).unwrap();
        assert_eq!(find(&keys, "${env:CARGO_PKG_NAME}").as_deref(), Ok("ottla-sql"));
        assert_eq!(find(&keys, &format!("${{file:{}}}", path("key"))).as_deref(), Ok("k1"));
        assert_eq!(find(&keys, &format!("${{file:{}:a}}", path("p.properties"))).as_deref(), Ok("k2"));
        for (reference, reason) in [
            ("${env:NO_SUCH_NAME}".to_owned(), "variable NO_SUCH_NAME is not set"),
            (format!("${{file:{}}}", path("no")), "has no file no"),
            (format!("${{file:{}}}", path("two")), "is not a valid API key"),
            (format!("${{file:{}}}", path("empty")), "it is empty"),
            ("${vault:a}".to_owned(), "no provider of this name"),
        ] {
            let error = find(&keys, &reference).unwrap_err();
            assert!(error.contains(reason), "{reference}: {error}");
        }
    }

    #[test]
    fn no_references_on_the_network_by_default() {
        for listener in ["127.0.0.1:8088", "[::1]:8088", "[::ffff:127.0.0.1]:8088"] {
            assert_eq!(Callers::of(listener), Callers::ThisMachine, "{listener}");
        }
        for listener in ["0.0.0.0:8088", "[::]:8088", "192.0.2.1:8088", "8088"] {
            assert_eq!(Callers::of(listener), Callers::Network, "{listener}");
        }
        let keys = Keys::new(&BTreeMap::new(), Callers::Network).unwrap();
        assert_eq!(keys.check_allowed(), Err(NOT_ALLOWED));
        let manifest = concat!("${file:", env!("CARGO_MANIFEST_DIR"), "/Cargo.toml:name}");
        for reference in ["${env:CARGO_PKG_NAME}", manifest] {
            assert_eq!(find(&keys, reference), Err(NOT_ALLOWED.to_owned()));
        }
    }

    #[test]
    fn providers_of_the_server_limit_references() {
        let class = "org.apache.kafka.common.config.provider.EnvVarConfigProvider";
        let entries = [
            ("config.providers", "env"),
            ("config.providers.env.class", class),
            ("config.providers.env.param.allowlist.pattern", "CARGO_PKG_.*"),
        ];
        let entries = entries.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let keys = Keys::new(&entries, Callers::Network).unwrap();
        assert_eq!(find(&keys, "${env:CARGO_PKG_NAME}").as_deref(), Ok("ottla-sql"));
        assert!(find(&keys, "${env:PATH}").unwrap_err().contains("does not allow PATH"));
        assert!(find(&keys, "${file:/etc/hostname}").is_err());
    }
}
