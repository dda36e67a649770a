//! Prints keys and values whose schemas are in a schema registry as JSON.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow};
use ottla_client::Address;
use ottla_client::schema_registry::{RegistryError, SchemaId, unframe_record};
use ottla_registry::{FetchError, Schemas};
use ottla_schema::{Form, Schema};
use ottla_service::ServiceClient;
use tokio::time::timeout;

use crate::Service;

/// The registry that `ottla` without options starts with its node.
pub fn url_beside(node: &Address) -> String {
    format!("http://{}", Address::new(node.host.clone(), Service::REGISTRY.port))
}

/// The same error with a remedy, if TLS, the login or a right is its cause.
pub fn explained(registry: &ServiceClient, error: anyhow::Error) -> anyhow::Error {
    let cause = match error.downcast_ref() {
        Some(FetchError::Registry(cause)) => Some(cause),
        _ => error.downcast_ref(),
    };
    let problem = match cause {
        Some(RegistryError::Unreachable { error, .. }) => Service::REGISTRY.mismatch(registry, error),
        Some(RegistryError::Refused { code, message }) => {
            // Confluent's codes of five digits begin with the status.
            let status = u16::try_from(if *code < 1000 { *code } else { code / 100 }).unwrap_or_default();
            Service::REGISTRY.denial(registry, status, message)
        }
        _ => None,
    };
    problem.map_or(error, |problem| anyhow!(problem))
}

/// Fetches each schema once, with the login of that moment: a token may expire while a tool runs.
#[derive(Debug)]
pub struct SchemaCache {
    registry: ServiceClient,
    known: HashMap<SchemaId, Arc<Schema>>,
}

impl SchemaCache {
    /// With this many schemas, the cache is emptied.
    const KNOWN_MAX: usize = 10_000;

    pub fn new(registry: ServiceClient) -> Self {
        Self { registry, known: HashMap::new() }
    }

    async fn get(&mut self, id: SchemaId) -> Result<Arc<Schema>, FetchError> {
        if let Some(known) = self.known.get(&id) {
            return Ok(Arc::clone(known));
        }
        let schema = Schemas::new(self.registry.registry().await?).get(id).await?;
        if self.known.len() >= Self::KNOWN_MAX {
            self.known.clear();
        }
        self.known.insert(id, Arc::clone(&schema));
        Ok(schema)
    }
}

/// The JSON text of a key or value that begins with the id of its schema, or has it in a header.
pub async fn text(schemas: &mut SchemaCache, bytes: &[u8], header: Option<&[u8]>) -> anyhow::Result<String> {
    let (id, payload) = unframe_record(bytes, header)?;
    let schema = schemas.get(id).await.map_err(|error| explained(&schemas.registry, error.into()))?;
    schema.decode(&payload, Form::Own).with_context(|| format!("schema {id}"))
}

/// Decodes keys and values by their schemas. Bytes of other formats may look like the id of a schema, so a failure is
/// no error.
#[derive(Debug)]
pub struct Decoder {
    /// `None` once the registry has not answered.
    schemas: Option<SchemaCache>,
    unknown: HashSet<SchemaId>,
    notice: Option<String>,
}

impl Decoder {
    /// How long to wait for a schema.
    const LIMIT: Duration = Duration::from_secs(5);

    /// After this many unknown ids the registry is not asked any more.
    const UNKNOWN_MAX: usize = 100;

    pub fn new(registry: ServiceClient) -> Self {
        Self { schemas: Some(SchemaCache::new(registry)), unknown: HashSet::new(), notice: None }
    }

    /// The JSON text of a key or value; `None` if the registry has no schema that fits.
    pub async fn text(&mut self, bytes: &[u8], header: Option<&[u8]>) -> Option<String> {
        let schemas = self.schemas.as_mut()?;
        let (id, payload) = unframe_record(bytes, header).ok()?;
        if self.unknown.contains(&id) {
            return None;
        }
        let why = match timeout(Self::LIMIT, schemas.get(id)).await {
            Ok(Ok(schema)) => return schema.decode(&payload, Form::Plain).ok(),
            Ok(Err(error)) => {
                let is_answer = error.is_answer();
                let why = explained(&schemas.registry, error.into()).to_string();
                self.unknown.insert(id);
                if !is_answer || self.unknown.len() >= Self::UNKNOWN_MAX {
                    self.schemas = None;
                }
                why
            }
            Err(_) => {
                let why = format!("the schema registry at {} does not answer", schemas.registry.url());
                self.schemas = None;
                why
            }
        };
        if self.unknown.len() <= 1 {
            self.notice = Some(why);
        }
        None
    }

    /// Why schemas could not be fetched; returned once.
    pub fn take_notice(&mut self) -> Option<String> {
        self.notice.take()
    }
}
