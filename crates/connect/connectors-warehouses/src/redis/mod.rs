//! Records as strings, hashes, JSON documents, streams, lists, sets and time series of Redis.
//!
//! What has a key of its own is written again without harm. Streams and lists get each record at least once.
//!
//! # Where it differs from Redis's connector
//!
//! - Commands keep the order of the records. That connector deletes first, and then writes.
//! - A tombstone also removes its key from a set, a sorted set or a list, as that connector's manual says.
//! - `STRING` takes any value: what is neither text nor bytes is written as JSON.
//! - The task starts at the offsets of its consumer group. Those in Redis are written for the way back to Java, and never read.
//!   If Redis refuses them, the task goes on with a warning.
//! - A field that is null is absent from a hash or a stream's entry. That connector writes an empty text, the default, or `null`.
//! - A hash keeps a field that Debezium marks as unavailable.
//! - The older settings `redis.command` and `redis.key` work, too.

mod address;
mod command;
mod connection;
mod judge;
mod keys;
mod resp;
mod settings;
mod sink;
mod swap;
mod target;

use ottla_connect_core::{BuiltIn, Checks, Sink, StartTask, TaskContext, Work, changed_without_effect};

/// The connector as the runtime starts it.
pub const BUILT_IN: BuiltIn = BuiltIn {
    class: keys::CLASS,
    start: StartTask::Sink(start_task),
    checks: Checks {
        without_effect: |settings| changed_without_effect(keys::KEYS, settings),
        records: |settings| {
            let mut rules = settings::RedisSettings::read(settings)?.rules;
            Ok(Box::new(move |record| rules.commands(record).map(drop).map_err(|error| error.to_string())))
        },
        ..Checks::NONE
    },
};

/// The connector that keeps a hash for each row of a table.
pub const TABLES: BuiltIn = crate::tables::warehouse::built_in::<target::Redis>(keys::TABLE_CLASS);

fn start_task(context: TaskContext) -> Work<'static, Box<dyn Sink>> {
    Box::pin(async move { Ok(Box::new(sink::RedisSink::new(&context)?) as Box<dyn Sink>) })
}
