//! Fetches schemas from a registry, together with the schemas that they reference.

use std::collections::HashMap;
use std::sync::Arc;

use ottla_client::schema_registry::{RegistryError, SchemaId, SchemaReference, SchemaRegistry, SchemaText};
use parking_lot::Mutex;

use ottla_schema::{InvalidSchema, Referenced, Schema, SchemaType};

/// How many schemas one schema may reference, directly or indirectly.
const REFERENCED_MAX: usize = 1000;

/// Schemas in the cache; when it is full, it is emptied.
const KNOWN_MAX: usize = 10_000;

/// A registry's schemas. Each is fetched and parsed once; clones share the cache.
#[derive(Debug, Clone)]
pub struct Schemas {
    registry: SchemaRegistry,
    known: Arc<Mutex<HashMap<SchemaId, Arc<Schema>>>>,
}

/// Why a schema cannot be fetched.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// The registry refuses or does not answer.
    #[error(transparent)]
    Registry(#[from] RegistryError),
    /// The schema is invalid.
    #[error(transparent)]
    Invalid(#[from] InvalidSchema),
    /// Its language is not one of [`SchemaType`].
    #[error("the schema type {0} is unknown")]
    Type(String),
    /// It references too many schemas.
    #[error("the schema has more than {REFERENCED_MAX} references, or a circular reference")]
    References,
}

impl FetchError {
    /// Whether the registry has answered. Then another request would fail, too.
    pub const fn is_answer(&self) -> bool {
        !matches!(self, Self::Registry(RegistryError::Unreachable { .. }))
    }
}

impl Schemas {
    /// Schemas of this registry.
    pub fn new(registry: SchemaRegistry) -> Self {
        Self { registry, known: Arc::default() }
    }

    /// The registry.
    pub const fn registry(&self) -> &SchemaRegistry {
        &self.registry
    }

    /// The schema of an id.
    ///
    /// # Errors
    ///
    /// The registry does not know it, or does not answer.
    pub async fn get(&self, id: SchemaId) -> Result<Arc<Schema>, FetchError> {
        if let Some(known) = self.known.lock().get(&id) {
            return Ok(Arc::clone(known));
        }
        let schema = Arc::new(self.read(&*self.registry.schema(id).await?).await?);
        let mut known = self.known.lock();
        if known.len() >= KNOWN_MAX {
            known.clear();
        }
        known.insert(id, Arc::clone(&schema));
        Ok(schema)
    }

    /// Parses a schema after it has fetched the referenced ones.
    ///
    /// # Errors
    ///
    /// The schema is invalid, or a referenced one cannot be fetched.
    pub async fn read(&self, schema: &SchemaText) -> Result<Schema, FetchError> {
        let kind = SchemaType::of(&schema.schema_type);
        let kind = kind.ok_or_else(|| FetchError::Type(schema.schema_type.clone()))?;
        let mut referenced: Vec<Referenced> = Vec::new();
        let mut waiting: Vec<(SchemaReference, bool)> =
            schema.references.iter().rev().map(|reference| (reference.clone(), false)).collect();
        let mut fetched: HashMap<(String, i32), String> = HashMap::new();
        // A reference is fetched when it is first on the stack. When it is there again, the schemas that it references are done.
        while let Some((reference, is_fetched)) = waiting.pop() {
            let place = (reference.subject.clone(), reference.version);
            if is_fetched {
                let text = fetched.get(&place).cloned().unwrap_or_default();
                referenced.push(Referenced { name: reference.name, place, text });
                continue;
            }
            if referenced.iter().any(|known| known.name == reference.name && known.place == place) {
                continue;
            }
            if fetched.len() >= REFERENCED_MAX {
                return Err(FetchError::References);
            }
            let found = self.registry.version(&place.0, &place.1.to_string()).await?.schema;
            waiting.push((reference, true));
            if fetched.insert(place, found.text).is_none() {
                waiting.extend(found.references.into_iter().rev().map(|reference| (reference, false)));
            }
        }
        Ok(Schema::parse(kind, &schema.text, &referenced)?)
    }
}
