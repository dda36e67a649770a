//! Topics as tables of Snowflake, by Snowpipe Streaming.
//!
//! Each partition has a channel, whose token is the offset of its last row. Rows for a table with a key stream into a table of changes,
//! from which a statement merges them.

mod channel;
mod client;
pub mod keys;
mod merge;
mod naming;
mod rows;
mod target;
mod types;

use ottla_connect_core::{BuiltIn, Checks, Sink, StartTask, TaskContext, Work};

use self::target::Snowflake;
use crate::tables::service::Purpose;
use crate::tables::{self, settings::without_effect};

/// The connector as the runtime starts it.
pub const BUILT_IN: BuiltIn = BuiltIn {
    class: keys::CLASS,
    start: StartTask::Sink(start_task),
    checks: Checks {
        without_effect: |settings| without_effect(settings, keys::WITHOUT_EFFECT),
        inspect: Some(inspect),
        drop_resources: None,
    },
};

fn start_task(context: TaskContext) -> Work<'static, Box<dyn Sink>> {
    Box::pin(async move {
        let (target, settings) = Snowflake::open(&context, Purpose::Writing).await?;
        Ok(tables::start(Box::new(target), settings, &context))
    })
}

fn inspect(context: TaskContext) -> Work<'static, ()> {
    Box::pin(async move { Snowflake::open(&context, Purpose::Inspection).await.map(drop) })
}
