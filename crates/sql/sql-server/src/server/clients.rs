//! The clients of Kafka and of the schema registry that act for the callers of statements.

use std::collections::HashMap;
use std::fmt;

use ottla_client::Admin;
use ottla_client::producer::Producer;
use ottla_service::{Caller, KafkaLogin, ServiceContext};
use parking_lot::Mutex;

use super::connectors::ConnectAddress;
use super::error::ApiError;
use super::standalone::RegistrySettings;
use crate::tasks::SchemaStore;

/// The clients of this many callers are kept. Then all are dropped, and made again when they are needed.
const CALLERS_MAX: usize = 64;

/// The clients of recent callers. No two callers share one, since each has the rights of its caller and remembers what it has seen.
pub(super) struct Clients {
    context: ServiceContext,
    /// The registry of a standalone server.
    registry: Option<RegistrySettings>,
    pub(super) connect: Option<ConnectAddress>,
    admins: Cache<Admin>,
    /// They write inserted rows.
    producers: Cache<Producer>,
    schemas: Cache<SchemaStore>,
}

struct Cache<T>(Mutex<HashMap<Caller, T>>);

impl fmt::Debug for Clients {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Clients").field(&self.context.cluster).finish()
    }
}

impl Clients {
    pub(super) fn new(
        context: ServiceContext,
        registry: Option<RegistrySettings>,
        connect: Option<ConnectAddress>,
    ) -> Self {
        Self {
            context,
            registry,
            connect,
            admins: Cache::new(),
            producers: Cache::new(),
            schemas: Cache::new(),
        }
    }

    pub(super) const fn context(&self) -> &ServiceContext {
        &self.context
    }

    pub(super) fn login(&self, caller: &Caller) -> KafkaLogin {
        self.context.cluster.acting_for(caller)
    }

    pub(super) fn admin(&self, caller: &Caller) -> Result<Admin, ApiError> {
        self.admins.of(caller, &|| Ok(self.login(caller).admin(&[("client.id", "ottla-sql")])?))
    }

    pub(super) fn producer(&self, caller: &Caller) -> Result<Producer, ApiError> {
        self.producers
            .of(caller, &|| Ok(self.login(caller).producer(&[("client.id", "ottla-sql-inserts")])?))
    }

    /// Drops a producer that has failed. After some errors, such as a missing right, it would never write again.
    pub(super) fn forget_producer(&self, caller: &Caller) {
        self.producers.0.lock().remove(caller);
    }

    pub(super) fn schemas(&self, caller: &Caller) -> Result<SchemaStore, ApiError> {
        self.schemas.of(caller, &|| self.new_schemas(caller))
    }

    /// A client of the registry with an empty cache.
    pub(super) fn new_schemas(&self, caller: &Caller) -> Result<SchemaStore, ApiError> {
        let registry = match (&self.context.registry, &self.registry) {
            (Some(peer), _) => peer.registry(caller).map_err(|error| error.to_string()),
            (None, Some(settings)) => settings.client().map_err(|error| error.to_string()),
            (None, None) => return Ok(SchemaStore::default()),
        };
        registry.map(SchemaStore::new).map_err(ApiError::failed)
    }

    /// Drops the cached schemas. If a subject was deleted, its schemas get new ids when they are registered again.
    pub(super) fn forget_schemas(&self) {
        self.schemas.0.lock().clear();
    }
}

impl<T: Clone> Cache<T> {
    fn new() -> Self {
        Self(Mutex::default())
    }

    fn of(&self, caller: &Caller, new: &dyn Fn() -> Result<T, ApiError>) -> Result<T, ApiError> {
        let mut clients = self.0.lock();
        if let Some(client) = clients.get(caller) {
            return Ok(client.clone());
        }
        if clients.len() >= CALLERS_MAX {
            clients.clear();
        }
        let client = new()?;
        clients.insert(caller.clone(), client.clone());
        Ok(client)
    }
}
