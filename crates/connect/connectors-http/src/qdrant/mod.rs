//! Records as points of Qdrant, by its REST API.
//!
//! `record` says what a record does to which point, `collection` which vectors a collection has, `rounds` what is sent next, and
//! `sink` is the shell. Each write replaces a whole point, so records that come again do no harm.
//!
//! # Where it differs from Qdrant's connector
//!
//! - It needs `qdrant.url`. Settings that have only the URL for gRPC run in Java, as they are.
//! - With `qdrant.record.format=row`, records are plain rows, and their keys identify the points.
//! - Several changes of a point within a batch become the last one. Qdrant's connector sends them in any order.
//! - A server that fails or is busy is asked for ever. Qdrant's connector makes dead letters of the records.
//! - Values may have schemas, and integers keep all their digits.

mod collection;
mod id;
mod keys;
mod record;
mod rounds;
mod settings;
mod sink;

use ottla_connect_core::{BuiltIn, Checks, Sink, StartTask, TaskContext, Work, changed_without_effect};

use self::sink::QdrantSink;

/// The connector as the runtime starts it.
pub const BUILT_IN: BuiltIn = BuiltIn {
    class: keys::CLASS,
    start: StartTask::Sink(start_task),
    checks: Checks {
        without_effect: |settings| changed_without_effect(keys::KEYS, settings),
        inspect: Some(|context| Box::pin(async move { QdrantSink::new(&context)?.inspect(&context).await })),
        records: |settings| {
            let mut reader = settings::QdrantSettings::read(settings)?.reader;
            Ok(Box::new(move |record| reader.read(&record.record).map(drop)))
        },
        ..Checks::NONE
    },
};

fn start_task(context: TaskContext) -> Work<'static, Box<dyn Sink>> {
    Box::pin(async move { Ok(Box::new(QdrantSink::new(&context)?) as Box<dyn Sink>) })
}
