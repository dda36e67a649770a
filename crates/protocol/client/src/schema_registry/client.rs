//! A client of the schema registry that caches schemas.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use ottla_http::HttpRequest;
use ottla_sasl::Secret;
use ottla_tls::rustls::ClientConfig;
use ottla_tls::{TlsError, TlsSettings};
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::framing::SchemaId;

/// The most entries in each cache; beyond that the cache is cleared.
const CACHE_MAX: usize = 10_000;

/// The time limit of a request.
const TIMEOUT: Duration = Duration::from_secs(30);

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";

/// A schema as the registry stores it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SchemaText {
    /// `AVRO`, `JSON` or `PROTOBUF`.
    pub schema_type: String,
    /// The text of the schema.
    pub text: String,
    /// Other schemas that it refers to.
    pub references: Vec<SchemaReference>,
}

/// A reference to another schema.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SchemaReference {
    /// The name that the schema uses for it.
    pub name: String,
    /// Its subject.
    pub subject: String,
    /// Its version.
    pub version: i32,
}

/// A schema with its id and version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegisteredSchema {
    /// Its id.
    pub id: i32,
    /// Its version in the subject.
    pub version: i32,
    /// The schema.
    pub schema: SchemaText,
}

/// Why a request to the registry has failed.
#[derive(Debug, thiserror::Error)]
pub enum RegistryError {
    /// None of the registries could be reached.
    #[error("the schema registry at {url} cannot be reached: {error}")]
    Unreachable {
        /// The last one that was tried.
        url: String,
        /// The error.
        error: std::io::Error,
    },
    /// The registry returned an error.
    #[error("the schema registry refused the request: {message} (error {code})")]
    Refused {
        /// Confluent's error code, or the HTTP status of an answer without one.
        code: i64,
        /// The error message.
        message: String,
    },
    /// The response lacks required data.
    #[error("the schema registry's response is missing '{0}'")]
    Incomplete(&'static str),
    /// The address is not valid.
    #[error("schema.registry.url: '{0}' is invalid; expected http://HOST:PORT")]
    Address(String),
    /// A key store or trust store cannot be read.
    #[error("schema.registry.ssl: {0}")]
    Tls(#[from] TlsError),
}

impl RegistryError {
    /// Whether the same request may succeed later: no registry answers, or it has a problem of its own.
    pub const fn is_temporary(&self) -> bool {
        match self {
            Self::Unreachable { .. } => true,
            Self::Refused { code, .. } => matches!(*code, 429 | 500..600 | 42_900..43_000 | 50_000..60_000),
            _ => false,
        }
    }
}

/// One or several registries with the same schemas. Cheap to clone; clones share their caches.
#[derive(Debug, Clone)]
pub struct SchemaRegistry {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    places: Vec<Place>,
    /// The header `Authorization`.
    authorization: Option<Secret>,
    /// For addresses with `https`.
    tls: Option<Arc<ClientConfig>>,
    schemas: Mutex<HashMap<SchemaId, Arc<SchemaText>>>,
    ids: Mutex<HashMap<(String, SchemaText), i32>>,
}

/// The address of a registry.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Place {
    is_encrypted: bool,
    /// With the port.
    host: String,
    /// The prefix of all paths.
    path: String,
}

impl Place {
    fn read(url: &str, takes_tls: bool) -> Result<Self, RegistryError> {
        let wrong = || RegistryError::Address(url.to_owned());
        let url = url.trim();
        let (is_encrypted, rest) = match url.strip_prefix("https://").filter(|_| takes_tls) {
            Some(rest) => (true, rest),
            None => (false, url.strip_prefix("http://").ok_or_else(wrong)?),
        };
        let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
        if host.is_empty() || host.contains(['@', ' ', '\r', '\n']) {
            return Err(wrong());
        }
        let has_port = host.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
        let port = if is_encrypted { 443 } else { 80 };
        let host = if has_port { host.to_owned() } else { format!("{host}:{port}") };
        let path = path.trim_end_matches('/');
        let path = if path.is_empty() { String::new() } else { format!("/{path}") };
        Ok(Self { is_encrypted, host, path })
    }

    fn url(&self) -> String {
        let protocol = if self.is_encrypted { "https" } else { "http" };
        format!("{protocol}://{}{}", self.host, self.path)
    }
}

impl SchemaText {
    /// A schema without references.
    pub fn new(schema_type: impl Into<String>, text: impl Into<String>) -> Self {
        Self { schema_type: schema_type.into(), text: text.into(), references: Vec::new() }
    }

    fn to_json(&self) -> Value {
        let references = self.references.iter().map(|reference| {
            json!({"name": reference.name, "subject": reference.subject, "version": reference.version})
        });
        json!({"schemaType": self.schema_type, "schema": self.text, "references": references.collect::<Vec<_>>()})
    }

    fn read(answer: &Value) -> Result<Self, RegistryError> {
        let text = |value: &Value, key: &str| value[key].as_str().map(str::to_owned);
        let references = answer["references"].as_array().into_iter().flatten().map(|reference| {
            Some(SchemaReference {
                name: text(reference, "name")?,
                subject: text(reference, "subject")?,
                version: i32::try_from(reference["version"].as_i64()?).ok()?,
            })
        });
        Ok(Self {
            schema_type: text(answer, "schemaType").unwrap_or_else(|| "AVRO".to_owned()),
            text: text(answer, "schema").ok_or(RegistryError::Incomplete("schema"))?,
            references: references.collect::<Option<_>>().ok_or(RegistryError::Incomplete("references"))?,
        })
    }
}

impl SchemaRegistry {
    /// A client for the registries in `schema.registry.url`, which are tried in this order.
    ///
    /// # Errors
    ///
    /// An address is not an `http://` address.
    pub fn new(urls: &str) -> Result<Self, RegistryError> {
        Self::with_tls(urls, None, None)
    }

    /// The same for registries that may want a login and may have `https://` addresses. `authorization` is the header of this
    /// name; `ssl` returns the values of Kafka's keys `ssl.*`.
    ///
    /// # Errors
    ///
    /// An address is wrong, or a key store or trust store cannot be read.
    pub fn protected(
        urls: &str,
        authorization: Option<Secret>,
        ssl: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, RegistryError> {
        // Without a trust store there may be no certificates at all, which plain addresses do not need.
        if !urls.split(',').any(|url| url.trim().starts_with("https://")) {
            return Self::with_tls(urls, authorization, None);
        }
        let settings = TlsSettings::from_keys(|key| Ok::<_, TlsError>(ssl(key)))?;
        Self::with_tls(urls, authorization, Some(settings.client()?))
    }

    /// The same with settings of TLS that are read already.
    ///
    /// # Errors
    ///
    /// An address is wrong.
    pub fn with_tls(
        urls: &str,
        authorization: Option<Secret>,
        tls: Option<Arc<ClientConfig>>,
    ) -> Result<Self, RegistryError> {
        let places = urls.split(',').map(|url| Place::read(url, tls.is_some())).collect::<Result<_, _>>()?;
        let (schemas, ids) = (Mutex::default(), Mutex::default());
        Ok(Self { inner: Arc::new(Inner { places, authorization, tls, schemas, ids }) })
    }

    /// Sends any request of the API; `target` is an escaped path with its query.
    ///
    /// # Errors
    ///
    /// No registry responds, or it returns an error.
    pub fn request<'a>(
        &'a self,
        method: &'a str,
        target: &'a str,
        body: Option<&'a Value>,
    ) -> BoxFuture<'a, Result<Value, RegistryError>> {
        Box::pin(async move {
            let body = body.map(ToString::to_string).unwrap_or_default();
            let Inner { places, authorization, tls, .. } = &*self.inner;
            let mut headers = vec![("Content-Type", MEDIA_TYPE), ("Accept", MEDIA_TYPE)];
            headers.extend(authorization.iter().map(|value| ("Authorization", value.expose())));
            let mut failure = RegistryError::Address(String::new());
            for place in places {
                let target = format!("{}{target}", place.path);
                let request = HttpRequest {
                    method,
                    host: &place.host,
                    target: &target,
                    headers: &headers,
                    body: body.as_bytes(),
                };
                let tls = if place.is_encrypted { tls } else { &None };
                match request.send_outside(tls, TIMEOUT).await {
                    Err(error) => failure = RegistryError::Unreachable { url: place.url(), error },
                    Ok(response) => {
                        let answer: Value = serde_json::from_slice(&response.body).unwrap_or_default();
                        if response.status < 300 {
                            return Ok(answer);
                        }
                        let message = answer["message"].as_str();
                        let message =
                            message.map_or_else(|| format!("HTTP status {}", response.status), str::to_owned);
                        return Err(RegistryError::Refused {
                            code: answer["error_code"].as_i64().unwrap_or_else(|| response.status.into()),
                            message,
                        });
                    }
                }
            }
            Err(failure)
        })
    }

    /// The schema with this id.
    ///
    /// # Errors
    ///
    /// As for [`request`](Self::request).
    pub async fn schema(&self, id: SchemaId) -> Result<Arc<SchemaText>, RegistryError> {
        if let Some(known) = self.inner.schemas.lock().get(&id) {
            return Ok(Arc::clone(known));
        }
        let kind = if matches!(id, SchemaId::Id(_)) { "ids" } else { "guids" };
        let answer = self.request("GET", &format!("/schemas/{kind}/{id}"), None).await?;
        let schema = Arc::new(SchemaText::read(&answer)?);
        remember(&mut self.inner.schemas.lock(), id, Arc::clone(&schema));
        Ok(schema)
    }

    /// The id of a schema in a subject. With `registers`, the schema is registered as a new version if it is missing.
    ///
    /// # Errors
    ///
    /// As for [`request`](Self::request). The schema may be incompatible or missing.
    pub async fn id(
        &self,
        subject: &str,
        schema: &SchemaText,
        registers: bool,
        normalizes: bool,
    ) -> Result<i32, RegistryError> {
        let key = (subject.to_owned(), schema.clone());
        if let Some(id) = self.inner.ids.lock().get(&key) {
            return Ok(*id);
        }
        let versions = if registers { "/versions" } else { "" };
        let target = format!("/subjects/{}{versions}?normalize={normalizes}", escape(subject));
        let answer = self.request("POST", &target, Some(&schema.to_json())).await?;
        let id = answer["id"].as_i64().and_then(|id| i32::try_from(id).ok());
        let id = id.ok_or(RegistryError::Incomplete("id"))?;
        remember(&mut self.inner.ids.lock(), key, id);
        Ok(id)
    }

    /// A version of a subject, by its number or as `latest`.
    ///
    /// # Errors
    ///
    /// As for [`request`](Self::request).
    pub async fn version(&self, subject: &str, version: &str) -> Result<RegisteredSchema, RegistryError> {
        let target = format!("/subjects/{}/versions/{}", escape(subject), escape(version));
        RegisteredSchema::read(&self.request("GET", &target, None).await?)
    }

    /// The version of a subject that has this schema.
    ///
    /// # Errors
    ///
    /// As for [`request`](Self::request). No version may have it.
    pub async fn version_of(
        &self,
        subject: &str,
        schema: &SchemaText,
    ) -> Result<RegisteredSchema, RegistryError> {
        let target = format!("/subjects/{}?deleted=true", escape(subject));
        RegisteredSchema::read(&self.request("POST", &target, Some(&schema.to_json())).await?)
    }
}

impl RegisteredSchema {
    fn read(answer: &Value) -> Result<Self, RegistryError> {
        let number = |key: &'static str| {
            let number = answer[key].as_i64().and_then(|number| i32::try_from(number).ok());
            number.ok_or(RegistryError::Incomplete(key))
        };
        Ok(Self { id: number("id")?, version: number("version")?, schema: SchemaText::read(answer)? })
    }
}

pub(super) fn remember<K: std::hash::Hash + Eq, V>(cache: &mut HashMap<K, V>, key: K, value: V) {
    if cache.len() >= CACHE_MAX {
        cache.clear();
    }
    cache.insert(key, value);
}

/// Escapes a part of a path.
pub(super) fn escape(text: &str) -> String {
    ottla_http::percent::encode(text).replace("%3A", ":")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_registries() {
        let urls =
            |registry: SchemaRegistry| registry.inner.places.iter().map(Place::url).collect::<Vec<_>>();
        let registry = SchemaRegistry::new("http://a:8081/, http://b/registry").expect("two addresses");
        assert_eq!(urls(registry), ["http://a:8081", "http://b:80/registry"]);
        for wrong in ["https://a:8081", "a:8081", "http://", "http://user:secret@a:8081"] {
            assert!(SchemaRegistry::new(wrong).is_err(), "{wrong}");
        }
        let protected = SchemaRegistry::protected("https://a,http://b:1", Some("Basic x".into()), |_| None);
        let protected = protected.expect("two addresses");
        assert!(!format!("{protected:?}").contains("Basic x"));
        assert_eq!(urls(protected), ["https://a:443", "http://b:1"]);
    }

    #[test]
    fn errors_that_pass() {
        let refused = |code| RegistryError::Refused { code, message: String::new() }.is_temporary();
        assert_eq!([503, 50_001, 429].map(refused), [true; 3]);
        assert_eq!([0, 404, 409, 40_403, 42_201].map(refused), [false; 5]);
    }

    #[test]
    fn special_characters_in_subjects_are_escaped() {
        assert_eq!(escape(":.team:a b/ä"), ":.team:a%20b%2F%C3%A4");
    }
}
