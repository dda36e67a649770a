//! Prints keys and values whose schemas are in a schema registry as JSON.

use std::collections::HashSet;
use std::time::Duration;

use anyhow::Context;
use ottla_client::Address;
use ottla_client::schema_registry::{SchemaId, SchemaRegistry, unframe_record};
use ottla_registry::Schemas;
use ottla_schema::Form;
use tokio::time::timeout;

/// The registry that tools use unless an option names another.
pub(crate) const DEFAULT_URL: &str = "http://127.0.0.1:8081";

/// The port of the registry in a node that `ottla` starts without a configuration.
const DEFAULT_PORT: u16 = 8081;

/// The registry that `ottla` without options starts with its node.
pub(crate) fn url_beside(node: &Address) -> String {
    format!("http://{}", Address::new(node.host.clone(), DEFAULT_PORT))
}

/// A client for the registry at a URL.
pub(crate) fn schemas(url: &str) -> anyhow::Result<Schemas> {
    Ok(Schemas::new(SchemaRegistry::new(url)?))
}

/// The JSON text of a key or value that begins with the id of its schema, or has it in a header.
pub(crate) async fn text(schemas: &Schemas, bytes: &[u8], header: Option<&[u8]>) -> anyhow::Result<String> {
    let (id, payload) = unframe_record(bytes, header)?;
    let schema = schemas.get(id).await?;
    schema.decode(&payload, Form::Own).with_context(|| format!("schema {id}"))
}

/// Decodes keys and values by their schemas. Bytes of other formats may look like the id of a schema, so a failure is
/// no error.
#[derive(Debug)]
pub(crate) struct Decoder {
    /// `None` once the registry has not answered.
    schemas: Option<Schemas>,
    url: String,
    unknown: HashSet<SchemaId>,
    notice: Option<String>,
}

impl Decoder {
    /// How long to wait for a schema.
    const LIMIT: Duration = Duration::from_secs(5);

    /// After this many unknown ids the registry is not asked any more.
    const UNKNOWN_MAX: usize = 100;

    pub(crate) fn new(url: &str) -> anyhow::Result<Self> {
        Ok(Self { schemas: Some(schemas(url)?), url: url.to_owned(), unknown: HashSet::new(), notice: None })
    }

    /// The JSON text of a key or value; `None` if the registry has no schema that fits.
    pub(crate) async fn text(&mut self, bytes: &[u8], header: Option<&[u8]>) -> Option<String> {
        let schemas = self.schemas.as_ref()?;
        let (id, payload) = unframe_record(bytes, header).ok()?;
        if self.unknown.contains(&id) {
            return None;
        }
        let why = match timeout(Self::LIMIT, schemas.get(id)).await {
            Ok(Ok(schema)) => return schema.decode(&payload, Form::Plain).ok(),
            Ok(Err(error)) => {
                let is_answer = error.is_answer();
                self.unknown.insert(id);
                if !is_answer || self.unknown.len() >= Self::UNKNOWN_MAX {
                    self.schemas = None;
                }
                error.to_string()
            }
            Err(_) => {
                self.schemas = None;
                format!("the schema registry at {} does not answer", self.url)
            }
        };
        if self.unknown.len() <= 1 {
            self.notice = Some(why);
        }
        None
    }

    /// Why schemas could not be fetched; returned once.
    pub(crate) fn take_notice(&mut self) -> Option<String> {
        self.notice.take()
    }
}
