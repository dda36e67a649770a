//! A schema that the reader chooses for values without one: `?schema=SUBJECT&message=NAME`.

use std::sync::Arc;

use ottla_registry::api::Request;
use ottla_schema::{Form, Schema};

use super::Context;
use super::schemas::latest_schema;
use crate::server::error::ApiError;

/// The latest schema of a subject.
#[derive(Debug, Clone)]
pub(super) struct ChosenSchema {
    schema: Arc<Schema>,
    /// The message of a Protobuf schema; none for its first one.
    message: Option<String>,
}

impl ChosenSchema {
    /// The schema that a request names, if it does.
    ///
    /// # Errors
    ///
    /// The registry does not have it, or the user may not read it, or the topic has hidden fields.
    pub(super) async fn of(
        context: &Context,
        topic: &str,
        request: &Request,
    ) -> Result<Option<Self>, ApiError> {
        let filled = |name| request.parameter(name).filter(|text| !text.is_empty());
        let Some(subject) = filled("schema") else { return Ok(None) };
        // Another schema could give a hidden field another name.
        if !context.mask(topic).is_empty() {
            let problem = format!(
                "messages of {topic} have hidden fields, so choosing their schema needs the role administer: see ottla.console.masks"
            );
            return Err(ApiError::new(403, problem));
        }
        let (_, schema) = latest_schema(context, subject).await?;
        Ok(Some(Self { schema: Arc::new(schema), message: filled("message").map(str::to_owned) }))
    }

    /// A value as JSON.
    ///
    /// # Errors
    ///
    /// It does not match the schema.
    pub(super) fn decode(&self, bytes: &[u8]) -> Result<String, String> {
        let decoded = self.schema.decode_bare(bytes, self.message.as_deref(), Form::Plain);
        decoded.map_err(|error| error.to_string())
    }
}
