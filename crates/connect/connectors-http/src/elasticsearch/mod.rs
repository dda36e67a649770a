//! Records as documents of Elasticsearch and OpenSearch, which take the same bulk requests.
//!
//! A document's version is the offset of its record. So a record that comes again, or late, changes nothing.
//!
//! # Where it differs from the connectors of Confluent and Aiven
//!
//! - Records without schemas need no `schema.ignore=true`: the server then guesses the types of new fields.
//! - An item of a bulk request that fails for a passing reason is repeated. Confluent's task stops there.
//! - A version conflict is a warning unless the record has only come again. Aiven's task stops by default.
//! - Null stays null, where those connectors write the default of the field.
//! - `upsert` repeats later updates and deletions of a document together with an earlier one, and deletes without a version.

mod bulk;
mod conflicts;
mod dates;
mod document;
mod index;
mod keys;
mod mapping;
mod names;
mod operation;
mod settings;
mod sink;

use ottla_connect_core::{
    BuiltIn, Checks, RecordCheck, Sink, StartTask, TaskContext, TaskError, Work, changed_without_effect,
};

use settings::SearchSettings;
use sink::SearchSink;

const OPENSEARCH_CHECKS: Checks = Checks {
    without_effect: |settings| changed_without_effect(keys::OPENSEARCH_KEYS, settings),
    records: |settings| SearchSettings::opensearch(settings).map(record_check),
    ..Checks::NONE
};

/// Confluent's connector for Elasticsearch as the runtime starts it.
pub const ELASTICSEARCH: BuiltIn = BuiltIn {
    class: keys::ELASTICSEARCH,
    start: StartTask::Sink(start_elasticsearch),
    checks: Checks {
        without_effect: |settings| changed_without_effect(keys::ELASTICSEARCH_KEYS, settings),
        records: |settings| SearchSettings::elasticsearch(settings).map(record_check),
        ..Checks::NONE
    },
};

/// Aiven's connector for OpenSearch, up to version 3.
pub const OPENSEARCH: BuiltIn =
    BuiltIn { class: keys::OPENSEARCH, start: StartTask::Sink(start_opensearch), checks: OPENSEARCH_CHECKS };

/// The same since version 4, whose class has another name.
pub const OPENSEARCH_4: BuiltIn = BuiltIn {
    class: keys::OPENSEARCH_4,
    start: StartTask::Sink(start_opensearch),
    checks: OPENSEARCH_CHECKS,
};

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
    Ok(Box::new(SearchSink::new(settings?, context)))
}

fn record_check(settings: SearchSettings) -> RecordCheck {
    let SearchSettings { mut rules, drops_invalid, .. } = settings;
    Box::new(move |record| match rules.operation(record, "") {
        Err(error) if !drops_invalid => Err(error.to_string()),
        Ok(_) if record.record.value.value.as_str().is_some() => {
            Err("the value is text, but a document requires fields".to_owned())
        }
        _ => Ok(()),
    })
}
