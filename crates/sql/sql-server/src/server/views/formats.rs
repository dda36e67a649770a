//! Registers the schema of a view whose values are Avro or Protobuf.

use ottla_client::schema_registry::{RegistryError, SchemaText};
use ottla_service::Caller;
use ottla_sql_state::views::{Definition, RowSchema};

use super::View;
use super::statements::invalid;
use crate::server::engine::Engine;
use crate::server::error::ApiError;

/// Gives a new build the schemas of the records in its topic, with its own as the last one.
pub(super) async fn register(
    engine: &Engine,
    owner: &Caller,
    definition: &mut Definition,
    old: Option<&View>,
) -> Result<(), ApiError> {
    let Definition { name, shape, value_format, .. } = definition;
    shape.schemas = old.map(|old| old.latest().definition().shape.schemas.clone()).unwrap_or_default();
    let Some(format) = *value_format else { return Ok(()) };

    let mut schema = RowSchema::new(format, &shape.columns, &shape.schemas);
    let text = SchemaText {
        schema_type: format.schema_type().name().to_owned(),
        text: schema.text(name).map_err(invalid)?,
        references: Vec::new(),
    };
    let subject = format!("{name}-value");
    let store = engine.clients.new_schemas(owner)?;
    let registry = store.registry().ok_or_else(|| {
        invalid(format!("{format:?} requires a schema registry; set ksql.schema.registry.url"))
    })?;
    schema.id = registry.id(&subject, &text, true, false).await.map_err(|error| {
        let message = format!("cannot register the schema of {subject}: {error}");
        match error {
            RegistryError::Refused { code: 409 | 40900..41000, .. } => {
                ApiError::new(super::INCOMPATIBLE, format!("the schema registry rejects the new types as incompatible; if the consumers can read them, set the compatibility of {subject} to NONE"))
            }
            _ if error.is_temporary() => ApiError::failed(message),
            _ => invalid(message),
        }
    })?;

    shape.schemas.retain(|known| known.id != schema.id);
    shape.schemas.push(schema);
    Ok(())
}
