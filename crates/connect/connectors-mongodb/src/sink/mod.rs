//! Records as documents of MongoDB.
//!
//! `write` decides what a record does, `plan` makes few commands of many writes, and `task` sends them.
//!
//! # Where it differs from MongoDB's connector
//!
//! - A new ObjectId is made of the record's time and place, so that a repeated record is the same document.
//! - An insert of a document that the collection has, with all its values, is no error.
//! - A field that is null stays null. That connector writes the default of its schema.
//! - A column that Debezium marks as unavailable keeps its value.
//! - An update of MongoDB without the whole document is applied field by field, and a truncate empties the collection.

mod document;
pub mod keys;
mod plan;
mod settings;
mod task;
mod write;

use ottla_connect_core::{BuiltIn, Checks, Sink, StartTask, TaskContext, Warnings, Work};

use self::task::MongoSink;

/// The sink as the runtime starts it.
pub const SINK: BuiltIn = BuiltIn {
    class: keys::CLASS,
    start: StartTask::Sink(start_task),
    checks: Checks {
        inspect: Some(|context| Box::pin(task::inspect(context))),
        records: |settings| {
            let (settings, warnings) = (settings::Settings::read(settings)?, Warnings::default());
            Ok(Box::new(move |record| {
                let rules = settings.rules(&record.record.topic);
                write::Writer { record, rules, warnings: &warnings, is_ordered: true }.writes().map(drop)
            }))
        },
        ..Checks::NONE
    },
};

fn start_task(context: TaskContext) -> Work<'static, Box<dyn Sink>> {
    Box::pin(async move { Ok(Box::new(MongoSink::start(&context, None).await?) as Box<dyn Sink>) })
}
