//! Keys and values whose schema is in a registry, with the property `schema.registry.url`.

use std::thread;

use ottla_cli_frame::schemas::{SchemaCache, text};
use ottla_cli_frame::{ClientProperties, Service, Stop};
use ottla_client::consumer::ConsumerRecord;
use ottla_client::schema_registry::Part;
use tokio::runtime::{Builder, Runtime};

/// Decodes data by its schema. Requests to the registry, one for each schema, run on a separate thread, since a
/// formatter is not asynchronous.
#[derive(Debug)]
pub(super) struct SchemaReader {
    schemas: SchemaCache,
    /// `None` only while being dropped: a runtime must not end within another one, so it is shut down in the background.
    runtime: Option<Runtime>,
}

impl SchemaReader {
    pub(super) fn new(settings: &ClientProperties) -> Result<Option<Self>, Stop> {
        let Some(url) = settings.get("schema.registry.url") else { return Ok(None) };
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| Stop::Failed(error.into()))?;
        Ok(Some(Self {
            schemas: SchemaCache::new(Service::REGISTRY.client(Some(url), settings)?),
            runtime: Some(runtime),
        }))
    }

    /// The JSON text of a key or value.
    pub(super) fn text(
        &mut self,
        part: Part,
        record: &ConsumerRecord<'_>,
        bytes: &[u8],
    ) -> Result<String, String> {
        let name: &[u8] = if part == Part::Key { b"__key_schema_id" } else { b"__value_schema_id" };
        let header = record.headers().find(|(key, _)| *key == name).and_then(|(_, value)| value);
        let Self { schemas, runtime } = self;
        let Some(runtime) = runtime else { return Err("the schema reader has ended".to_owned()) };
        let read = thread::scope(|scope| {
            let reading = scope.spawn(|| runtime.block_on(text(schemas, bytes, header)));
            reading.join().map_err(|_| "the schema could not be read".to_owned())
        });
        read?.map_err(|error| format!("{error:#}"))
    }
}

impl Drop for SchemaReader {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
