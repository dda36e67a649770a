//! Records as documents of Elasticsearch and OpenSearch, which take the same bulk requests.
//!
//! A document's version is the offset of its record. So a record that comes again, or late, changes nothing.
//!
//! # Where it differs from the connectors of Confluent and Aiven
//!
//! - Records without schemas need no `schema.ignore=true`: the server then guesses the types of new fields.
//! - An item of a bulk request that fails for a passing reason is repeated. Confluent's task stops there.
//! - A version conflict never stops the task: the document is as new as the record, or newer. Aiven's task stops by default.
//! - `upsert` repeats later updates of a document together with an earlier one.

mod bulk;
mod document;
mod index;
mod keys;
mod mapping;
mod names;
mod operation;
mod settings;
mod sink;

use ottla_connect_core::{BuiltIn, Checks, Sink, StartTask, TaskContext, TaskError, Work};

use settings::SearchSettings;
use sink::SearchSink;

/// Confluent's connector for Elasticsearch as the runtime starts it.
pub const ELASTICSEARCH: BuiltIn =
    BuiltIn { class: keys::ELASTICSEARCH, start: StartTask::Sink(start_elasticsearch), checks: Checks::NONE };

/// Aiven's connector for OpenSearch, up to version 3.
pub const OPENSEARCH: BuiltIn =
    BuiltIn { class: keys::OPENSEARCH, start: StartTask::Sink(start_opensearch), checks: Checks::NONE };

/// The same since version 4, whose class has another name.
pub const OPENSEARCH_4: BuiltIn =
    BuiltIn { class: keys::OPENSEARCH_4, start: StartTask::Sink(start_opensearch), checks: Checks::NONE };

fn start_elasticsearch(context: TaskContext) -> Work<'static, Box<dyn Sink>> {
    Box::pin(async move { started(SearchSettings::elasticsearch(&context.settings), &context) })
}

fn start_opensearch(context: TaskContext) -> Work<'static, Box<dyn Sink>> {
    Box::pin(async move { started(SearchSettings::opensearch(&context.settings), &context) })
}

fn started(
    settings: Result<SearchSettings, TaskError>,
    context: &TaskContext,
) -> Result<Box<dyn Sink>, TaskError> {
    Ok(Box::new(SearchSink::new(settings?, context.leaves_out)))
}
