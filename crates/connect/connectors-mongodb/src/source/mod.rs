//! Changes of MongoDB, as Debezium writes them.
//!
//! `task` is the shell, with `server` and `snapshot`. All else is pure: `stream` follows the server's answers, `event` makes records of
//! them, and `json` the text of their documents.
//!
//! # Where it differs from Debezium
//!
//! - A change above 16 MB is read in parts without being asked.
//! - The position of a quiet stream is stored without heartbeats.
//! - A snapshot that begins again keeps the first one's position, so that documents deleted meanwhile get their events.
//! - Snapshots leave out views, time series and `system.` collections, of which no changes would follow.
//! - An excluded field is removed from all paths of an update, and the removal of its parent is told.

mod change;
mod escaped;
mod event;
mod fields;
mod inspection;
mod json;
pub mod keys;
mod position;
mod reread;
mod server;
mod settings;
mod snapshot;
mod stream;
mod task;

use ottla_connect_core::{BuiltIn, Checks, Source, StartTask, TaskContext, Work};

use self::task::MongoSource;

/// The source as the runtime starts it.
pub const SOURCE: BuiltIn = BuiltIn {
    class: keys::CLASS,
    start: StartTask::Source(start_task),
    checks: Checks {
        without_effect: keys::without_effect,
        inspect: Some(|context| Box::pin(task::inspect(context))),
        ..Checks::NONE
    },
};

/// How users get the documents of a collection that had no snapshot.
const READ_AGAIN: &str = "to read it, set snapshot.mode=always and snapshot.include.collection.list to its name until the snapshot has ended";

fn start_task(context: TaskContext) -> Work<'static, Box<dyn Source>> {
    Box::pin(async move { Ok(Box::new(MongoSource::start(context).await?) as Box<dyn Source>) })
}
